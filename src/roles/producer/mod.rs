//! The producer role: an open loop that sends messages when they are due, whatever the store does.
//!
//! A pacer thread hands messages over on an absolute schedule and cuts them into batches; a
//! [`Sender`] commits them. When the store is slower than the schedule, batches grow (up to
//! [`ProducerSettings::max_batch_bytes`]) and messages are handed over late, with the stamps of the
//! schedule: a consumer sees the wait as latency.

mod cutter;
mod pacer;
mod timeline;

use std::time::Duration;

use s3mq_seam::spawn_blocking;
use tokio::sync::mpsc::{self, UnboundedReceiver};
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::Interval;
use tokio_util::sync::CancellationToken;

use super::bench_link::{BenchLink, EarlyEnd};
use super::process::STOP_GRACE;
use crate::exit::{Exit, Failure};
use crate::measure::Latencies;
use crate::model::events::{
    Event, Produced, ProducerSummary, ProducerTimes, Purpose, SentInterval, progress_ticks,
};
use crate::model::settings::ProducerSettings;
use crate::model::units::grouped;
use crate::model::workload::Schedule;
use crate::system::machine::ResourceUsage;
use crate::transport::{Acknowledged, Batch, Sender, Sent, Topic};
use s3mq_clock::Anchor;

use cutter::Content;
use pacer::Pacer;
use timeline::Timeline;

/// A producer that was stopped gives up its commits this long before it has to end, so that it can
/// still report.
const TIME_TO_REPORT: Duration = Duration::from_millis(500);

/// When a producer starts its schedule.
pub(crate) enum Start {
    WhenReady,
    /// `--start-on-stdin`: at the time in this line, which is a bare number of Unix microseconds.
    OnStdin(oneshot::Receiver<String>),
    /// At the time that the bench gives.
    ByBench(BenchLink),
}

impl Start {
    /// Waits until the start is known, and returns it in nanoseconds of the monotonic clock.
    async fn monotonic_ns(self, anchor: &Anchor) -> Result<u64, Failure> {
        match self {
            Self::WhenReady => Ok(s3mq_clock::monotonic_ns()),
            Self::OnStdin(line) => {
                let line = line.await.unwrap_or_default();
                let text = line.trim();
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
    /// How long a producer that was stopped goes on committing; `None` for as long as it takes.
    pub(crate) stop_grace: Option<Duration>,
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
        stop_grace: Some(STOP_GRACE - TIME_TO_REPORT),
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
    let (cut, batches) = mpsc::channel(1);
    let (intervals, mut ended) = mpsc::unbounded_channel();
    let start_ns = start_ns.unwrap_or_else(s3mq_clock::monotonic_ns);
    let pacer = Pacer {
        settings: settings.clone(),
        start_ns,
        end: shutdown.early_end.clone(),
        timeline: Timeline::new(
            &settings.anchor,
            start_ns,
            settings.timeline_interval,
            intervals,
        ),
        content: Content::new(settings),
        stop: stop.clone(),
        batches: cut,
        committing: sender.backpressure(),
        has_collided: sender.collision_flag(),
    };
    let pacer = spawn_blocking(move || {
        if S::LINGERS {
            pacer.run_eagerly()
        } else {
            pacer.run()
        }
    });

    let mut commits = Commits::new(report);
    let is_finished = tokio::select! {
        biased;
        sent = commits.send_all(&mut sender, batches, &mut ended) => {
            sent?;
            true
        }
        () = given_up(stop, shutdown.stop_grace) => false,
    };
    let paced = joined(pacer).await;
    while let Ok(interval) = ended.try_recv() {
        commits.end_interval(sender.acknowledged(), interval);
    }
    if let Some(event) = Event::limited(sender.health().limits()) {
        (commits.report)(event);
    }
    let store_server = sender.health().server();
    let Sent {
        by,
        appended,
        acknowledged,
        cold_open,
        checkpoints,
        checkpoint_requests,
        traffic,
    } = sender.into_sent();
    if appended.messages < paced.handed_over && !is_finished {
        tracing::warn!(
            "this producer was stopped before the store had confirmed its last {} messages",
            grouped(paced.handed_over - appended.messages)
        );
    }
    commits.take(acknowledged);
    if let Some(loads) = traffic.loads {
        (commits.report)(Event::Loads(loads));
    }
    if let Some(transfers) = traffic.transfers {
        (commits.report)(Event::Transfers(transfers));
    }
    let requests = traffic.running_requests;
    let schedule = settings.schedule.at_most(shutdown.early_end.messages());
    let planned = match (schedule.messages(), schedule) {
        _ if paced.is_through => paced.handed_over,
        (Some(messages), _) => messages,
        (
            None,
            Schedule::Paced {
                messages, share, ..
            },
        ) => {
            // Counting may take seconds. By now, everything that was handed over is committed.
            joined(spawn_blocking(move || share.count_messages_of(messages))).await
        }
        (None, _) => paced.handed_over,
    };
    // The schedule of n messages is n / rate long, though the last is due a little earlier.
    let scheduled_seconds = match schedule {
        Schedule::Paced { rate, messages, .. } if paced.handed_over == planned => {
            messages as f64 / rate.per_second()
        }
        _ => 0.0,
    };
    let sending_seconds = scheduled_seconds.max(paced.elapsed_ns as f64 / 1e9);
    let times = ProducerTimes {
        send_delay: paced.send_delays,
        commit_time: commits.all,
    };
    let summary = ProducerSummary {
        planned,
        committed: appended.messages,
        sending_seconds,
        achieved_rate: (sending_seconds > 0.0).then(|| appended.messages as f64 / sending_seconds),
        send_delay: times.send_delay.summary(),
        held_up_seconds: paced.held_up_ns as f64 / 1e9,
        files: appended.files,
        data_bytes: appended.data_bytes,
        file_bytes: appended.file_bytes,
        commits: appended.commits,
        commit_retries: appended.commit_retries,
        conflicts: appended.conflicts,
        wasted_data_puts: (requests.attempts(Purpose::DataPut)
            + requests.attempts(Purpose::HedgedPut))
        .saturating_sub(appended.files),
        wasted_commit_puts: requests
            .attempts(Purpose::CommitPut)
            .saturating_sub(appended.commits),
        commit_time: times.commit_time.summary(),
        cold_open_seconds: cold_open.as_secs_f64(),
        checkpoints,
        checkpoint_requests,
        resources: ResourceUsage::so_far(),
        interrupted: !is_finished || (stop.is_cancelled() && paced.handed_over < planned),
        store_server,
        wall_clock_step_us: settings.anchor.wall_clock_step_us(),
        store_clock: traffic.clock,
        store_stalls: traffic.stalls,
        running_requests: requests,
        requests: traffic.requests,
        steady_load: traffic.steady_load,
    };
    Ok(Produced {
        by,
        summary,
        times: Some(times),
    })
}

/// Completes `grace` after `stop` was cancelled, and never without a grace.
async fn given_up(stop: &CancellationToken, grace: Option<Duration>) {
    let Some(grace) = grace else {
        return std::future::pending().await;
    };
    stop.cancelled().await;
    tokio::time::sleep(grace).await;
}

/// The result of a blocking task. Such a task can't be cancelled, so it fails only by a panic,
/// which is passed on.
async fn joined<T>(task: JoinHandle<T>) -> T {
    task.await
        .unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()))
}

/// The times of the commits, and where they are reported.
struct Commits<Report> {
    report: Report,
    all: Latencies,
    of_interval: Latencies,
}

impl<Report: FnMut(Event)> Commits<Report> {
    fn new(report: Report) -> Self {
        Self {
            report,
            all: Latencies::default(),
            of_interval: Latencies::default(),
        }
    }

    /// Sends the pacer's batches until it ends, and then ends the stream. Meanwhile, it reports the
    /// intervals of the timeline that have `ended`.
    async fn send_all<S: Sender>(
        &mut self,
        sender: &mut S,
        mut batches: mpsc::Receiver<Batch>,
        ended: &mut UnboundedReceiver<SentInterval>,
    ) -> Result<(), S::Error> {
        let mut messages = 0;
        let mut tick = progress_ticks();
        loop {
            tokio::select! {
                batch = batches.recv() => {
                    let Some(batch) = batch else { break };
                    messages += batch.len() as u64;
                    let progress = Event::progress(messages, sender.health().unanswered());
                    self.waiting_for(sender.send(batch), &mut tick, progress).await?;
                }
                Some(interval) = ended.recv() => self.end_interval(sender.acknowledged(), interval),
                _ = tick.tick() => {
                    self.take(sender.acknowledged());
                    (self.report)(Event::progress(messages, sender.health().unanswered()));
                }
            }
        }
        while let Some(interval) = ended.recv().await {
            self.end_interval(sender.acknowledged(), interval);
        }
        let progress = Event::progress(messages, sender.health().unanswered());
        self.waiting_for(sender.finish(), &mut tick, progress).await
    }

    /// Repeats `progress` while the producer waits for a slow store, so that a bench doesn't take
    /// it for frozen.
    async fn waiting_for<T>(
        &mut self,
        work: impl Future<Output = T>,
        tick: &mut Interval,
        progress: Event,
    ) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                biased;
                done = &mut work => return done,
                _ = tick.tick() => (self.report)(progress.clone()),
            }
        }
    }

    fn take(&mut self, acknowledged: Acknowledged) {
        self.all.merge(&acknowledged.commit_times);
        self.of_interval.merge(&acknowledged.commit_times);
        acknowledged
            .marks
            .into_iter()
            .map(Event::Mark)
            .for_each(&mut self.report);
    }

    fn end_interval(&mut self, acknowledged: Acknowledged, interval: SentInterval) {
        self.take(acknowledged);
        let commit_times = std::mem::take(&mut self.of_interval);
        (self.report)(Event::Sent(Box::new(SentInterval {
            commit_times,
            ..interval
        })));
    }
}
