//! The producer role: an open loop that sends messages when they are due, whatever the store does.
//!
//! A pacer thread hands messages over on an absolute schedule and cuts them into batches; a
//! [`Sender`] commits them. When the store is slower than the schedule, batches grow (up to
//! [`ProducerSettings::max_batch_bytes`]) and messages are handed over late, with the stamps of the
//! schedule: a consumer sees the wait as latency.

mod cutter;
mod pacer;
mod reporter;
mod summary;
mod timeline;

use std::time::Duration;

use s3mq_seam::spawn_blocking;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::bench_link::{BenchLink, EarlyEnd};
use super::process::STOP_GRACE;
use crate::base::exit::{Exit, Failure};
use crate::base::units::grouped;
use crate::results::events::{Event, Produced};
use crate::spec::settings::ProducerSettings;
use crate::spec::workload::Schedule;
use crate::transport::{Sender, Topic};
use s3mq_clock::Anchor;

use cutter::Content;
use pacer::{Paced, Pacer};
use reporter::Reporter;
use summary::FinishedRun;
use timeline::Timeline;

/// A producer that was stopped gives up its commits this long before it has to end, so that it can
/// still report.
const TIME_TO_REPORT: Duration = Duration::from_millis(500);

/// When a producer starts its schedule.
pub(crate) enum Start {
    WhenReady,
    /// `--start-on-stdin`: at the time in the first of these lines, in Unix microseconds.
    OnStdin(mpsc::UnboundedReceiver<String>),
    /// At the time that the bench gives.
    ByBench(BenchLink),
}

impl Start {
    /// Waits until the start is known, and returns it in nanoseconds of the monotonic clock.
    async fn monotonic_ns(self, anchor: &Anchor) -> Result<u64, Failure> {
        match self {
            Self::WhenReady => Ok(s3mq_clock::monotonic_ns()),
            Self::OnStdin(mut lines) => {
                let line = lines.recv().await.unwrap_or_default();
                let text = line.trim_start_matches('\u{feff}').trim();
                let start_ns = text.parse().ok().and_then(|us| anchor.ns_at(us));
                start_ns.ok_or_else(|| {
                    Failure::runtime(format!(
                        "--start-on-stdin: `{text}` is not a time in Unix microseconds, or is \
                         before this host booted"
                    ))
                })
            }
            Self::ByBench(mut bench) => {
                let start_ns = bench.start_us().await.and_then(|us| anchor.ns_at(us));
                start_ns.ok_or_else(|| Failure::runtime("the bench gave no valid start time"))
            }
        }
    }
}

/// How a producer can be ended before the end of its schedule.
pub(crate) struct Shutdown<'a> {
    pub(crate) stop: &'a CancellationToken,
    /// How long a producer that was stopped goes on committing.
    pub(crate) stop_grace: Duration,
    pub(crate) early_end: EarlyEnd,
}

/// Runs a producer of `topic` to its end.
pub(crate) async fn run(
    settings: &ProducerSettings,
    topic: &impl Topic,
    stop: &CancellationToken,
    start: Start,
    mut report: impl FnMut(Event),
) -> Result<Exit, Failure> {
    let early_end = match &start {
        Start::ByBench(bench) => bench.early_end.clone(),
        Start::WhenReady | Start::OnStdin(_) => EarlyEnd::default(),
    };
    let shutdown = Shutdown {
        stop,
        stop_grace: STOP_GRACE - TIME_TO_REPORT,
        early_end,
    };

    let sender = topic.sender(settings).await?;
    report(Event::Ready);
    let start_ns = stop
        .run_until_cancelled(start.monotonic_ns(&settings.anchor))
        .await
        .transpose()?;

    let produced = produce(settings, sender, shutdown, start_ns, &mut report)
        .await
        .map_err(Into::into)?;
    let exit = if produced.summary.interrupted {
        Exit::Interrupted
    } else {
        Exit::Ok
    };
    report(Event::Produced(Box::new(produced)));
    Ok(exit)
}

/// Sends from `start_ns` on, or from now, until all messages are sent or the producer is stopped,
/// and everything that was handed over is committed or given up.
pub(crate) async fn produce<S: Sender>(
    settings: &ProducerSettings,
    mut sender: S,
    shutdown: Shutdown<'_>,
    start_ns: Option<u64>,
    report: impl FnMut(Event),
) -> Result<Produced, S::Error> {
    let stop = shutdown.stop;
    let (batch_sender, batches) = mpsc::channel(1);
    let (interval_sender, mut intervals) = mpsc::unbounded_channel();
    let start_ns = start_ns.unwrap_or_else(s3mq_clock::monotonic_ns);
    let pacer = Pacer {
        interval: settings.spec.batch_interval(),
        settings: settings.clone(),
        start_ns,
        early_end: shutdown.early_end.clone(),
        timeline: Timeline::new(
            &settings.anchor,
            start_ns,
            settings.spec.timing.timeline_interval.as_duration(),
            interval_sender,
        ),
        content: Content::new(settings),
        stop: stop.clone(),
        batches: batch_sender,
        committing: sender.backpressure(),
    };
    let mut batcher = pacer.batcher();
    sender.attach(&mut batcher);
    let pacer = spawn_blocking(move || {
        if S::LINGERS {
            pacer.run_eagerly(batcher)
        } else {
            pacer.run(batcher)
        }
    });

    let mut reporter = Reporter::new(report);
    let is_finished = tokio::select! {
        biased;
        sent = reporter.send_all(&mut sender, batches, &mut intervals) => {
            sent?;
            true
        }
        () = given_up(stop, shutdown.stop_grace) => false,
    };
    let paced = joined(pacer).await;

    while let Ok(interval) = intervals.try_recv() {
        reporter.end_interval(sender.acknowledged(), interval);
    }
    if let Some(event) = Event::limited(sender.health().limits()) {
        reporter.report(event);
    }
    let store_server = sender.health().server();
    let mut sent = sender.into_sent();
    if sent.appended.messages < paced.handed_over && !is_finished {
        tracing::warn!(
            "this producer was stopped before the store had confirmed its last {} messages",
            grouped(paced.handed_over - sent.appended.messages)
        );
    }
    reporter.record(std::mem::take(&mut sent.acknowledged));
    reporter.report_traffic(&mut sent.traffic);

    let schedule = settings
        .schedule
        .clone()
        .at_most(shutdown.early_end.messages());
    let planned = planned_messages(schedule.clone(), &paced).await;
    let is_interrupted = !is_finished || (stop.is_cancelled() && paced.handed_over < planned);
    let run = FinishedRun {
        schedule,
        planned,
        paced,
        sent,
        commit_times: reporter.commit_times,
        store_server,
        is_interrupted,
    };
    Ok(run.into_summary(&settings.anchor))
}

/// How many messages this producer was to send. Counting them may take seconds, so it is left until
/// everything that was handed over is committed.
async fn planned_messages(schedule: Schedule, paced: &Paced) -> u64 {
    if paced.is_complete {
        return paced.handed_over;
    }
    if let Some(messages) = schedule.messages() {
        return messages;
    }
    let Schedule::Paced {
        messages, share, ..
    } = schedule
    else {
        return paced.handed_over;
    };
    joined(spawn_blocking(move || share.count_messages_of(messages))).await
}

/// Completes when `grace` has passed since `stop` was cancelled.
async fn given_up(stop: &CancellationToken, grace: Duration) {
    stop.cancelled().await;
    tokio::time::sleep(grace).await;
}

/// The result of a blocking task. Such a task can't be cancelled, so it fails only by a panic,
/// which is passed on.
async fn joined<T>(task: JoinHandle<T>) -> T {
    task.await
        .unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}
