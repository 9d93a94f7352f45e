//! The consumer role: receives messages from a transport, measures their latencies, and counts
//! lost, duplicated and reordered ones. It stores neither messages nor single latencies, so its
//! memory doesn't grow with the run.

mod batch_stages;
mod commits;
mod files;
mod outcome;
mod pause;
mod recovery;
mod tally;
mod warmup;

use std::io;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::Timeout;
use super::bench_link::BenchLink;
use crate::exit::Failure;
use crate::model::events::{Consumed, ConsumerSummary, Ended, Event, progress_ticks};
use crate::model::lease::LeaseLoss;
use crate::model::settings::ConsumerSettings;
use crate::system::machine::paused_within;
use crate::transport::{Delivery, Health, Received, Receiver, Seen, Topic, Until};

pub(crate) use files::{Files, Sink};
pub(crate) use outcome::outcome;
use tally::Tally;

/// Waits until the bench has said when its first message is due; `None` without a bench.
async fn first_due_us(bench: Option<&mut BenchLink>, stop: &CancellationToken) -> Option<i64> {
    stop.run_until_cancelled(bench?.start_us()).await?
}

/// Runs a consumer of `topic` to its end.
pub(crate) async fn run<T: Topic>(
    settings: &ConsumerSettings,
    topic: &T,
    stop: &CancellationToken,
    mut bench: Option<BenchLink>,
    mut files: Files<T::Batch>,
) -> Result<ConsumerSummary, Failure> {
    let started_ns = s3mq_clock::monotonic_ns();
    let mut report = |event| files.report(event);
    let receiver = topic
        .receiver(&settings.receiver, &settings.anchor, stop, &mut report)
        .await?;

    let consumed = consume(
        settings,
        receiver,
        started_ns,
        stop,
        bench.as_mut(),
        &mut files,
    )
    .await;
    // A bench goes on without a consumer that lost its lease, and needs its files. The first error
    // says more.
    let consumed = consumed
        .inspect_err(|_| drop(files.end(false)))
        .map_err(Into::into)?;
    let summary = consumed.summary.clone();
    let is_whole = !matches!(summary.ended, Ended::Interrupted | Ended::StillSending);
    // A bench gives the files their names itself, once the whole rate is finished.
    files
        .end(is_whole && bench.is_none())
        .map_err(|error| T::Error::from(error).into())?;
    files.report(Event::Consumed(Box::new(consumed)));
    Ok(summary)
}

/// Counts what `receiver` yields, until it has all, nothing more comes, or `stop` is cancelled.
/// `started_ns` is when the consumer began to connect, on the monotonic clock.
pub(crate) async fn consume<Batch: Delivery, Error: From<io::Error> + Send>(
    settings: &ConsumerSettings,
    mut receiver: Box<dyn Receiver<Batch = Batch, Error = Error>>,
    started_ns: u64,
    stop: &CancellationToken,
    mut bench: Option<&mut BenchLink>,
    sink: &mut impl Sink<Batch = Batch>,
) -> Result<Consumed, Error> {
    let until = match settings.expected_messages {
        Some(messages) => Until::Messages(messages),
        None => Until::Producers(settings.producers),
    };
    let mut tally = Tally::new(settings, receiver.follows(), started_ns);
    if bench.is_some() {
        tally.track_lateness();
    }
    tally.ledger.expect_order(receiver.keeps_order());
    let mut tick = progress_ticks();
    let mut idle = Idle::begin(settings.receiver.wait_timeout, receiver.health());
    let mut limit = settings.receiver.wait_timeout;
    let mut given_up = Ended::WaitTimeout;
    let mut is_warmup_placed = false;
    let ended = loop {
        let (mut is_tick, mut is_alive) = (false, false);
        let deadline = idle.deadline(receiver.health());
        tokio::select! {
            received = receiver.next() => match received {
                Err(error) => break Err(error),
                Ok(Received::Batch(batch)) => match tally.begin_pause(batch.head().position, sink)? {
                    Some(pause) => {
                        receiver.restart(batch, pause);
                        idle = Idle::Paused;
                    }
                    None => {
                        if !is_warmup_placed {
                            let told_us = first_due_us(bench.take(), stop).await;
                            let has_subscription = settings.has_subscription();
                            warmup::place(&mut tally.meter, &batch, told_us, has_subscription);
                            is_warmup_placed = true;
                        }
                        tally.take(&batch, receiver.health(), sink)?;
                        receiver.acknowledge(batch);
                        is_alive = true;
                    }
                },
                Ok(Received::Lost(lost)) => {
                    tally.record_lost(lost);
                    is_alive = true;
                }
                Ok(Received::Resumed(at_us)) => {
                    tally.end_pause(at_us);
                    is_alive = true;
                }
                Ok(Received::Skipped(stream, numbers)) => tally.ledger.skipped(&stream, numbers),
                Ok(Received::End(end)) => tally.end(&end),
                Ok(Received::Nothing) if matches!(idle, Idle::Asking) => break Ok(given_up),
                Ok(Received::Nothing) => {}
            },
            () = stop.cancelled() => break Ok(Ended::Interrupted),
            () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                // An outage may have extended the deadline meanwhile.
                if idle.deadline(receiver.health()) <= Some(Instant::now()) {
                    if !receiver.ask_for_more() {
                        break Ok(given_up);
                    }
                    idle = Idle::Asking;
                }
            }
            _ = tick.tick() => {
                is_tick = true;
                tally.report_progress(receiver.health(), sink)?;
                if let Some(summary) = receiver.subscription() {
                    sink.report(Event::Subscription(Box::new(summary)));
                }
            }
        }
        if is_alive {
            (limit, given_up) = (settings.drain_timeout, Ended::DrainTimeout);
        }
        if is_alive || (is_tick && receiver.is_standby()) {
            idle = Idle::begin(limit, receiver.health());
        }
        let seen = Seen {
            messages: tally.accounted_for(),
            ended_streams: tally.ledger.ended(),
            is_tick,
        };
        // Finding out may take requests, for which a consumer that is asked to end has no time.
        let has_all = tokio::select! {
            biased;
            has_all = receiver.has_all(until, seen) => has_all,
            () = stop.cancelled() => break Ok(Ended::Interrupted),
        };
        match (has_all, until) {
            (Ok(false), _) => {}
            (Ok(true), Until::Messages(_)) => break Ok(Ended::Expected),
            (Ok(true), Until::Producers(_)) => break Ok(Ended::EndOfStream),
            (Err(error), _) => break Err(error),
        }
    };
    let error = match ended {
        Ok(ended) => return close(receiver, tally, ended, sink).await,
        Err(error) => receiver.fail(error).await,
    };
    if let Some(lease) = receiver.lost_lease() {
        let loss = LeaseLoss::new(settings.anchor.now_us(), lease, paused_within);
        tracing::warn!("this consumer {loss}");
        let consumed = Box::new(close(receiver, tally, Ended::Interrupted, sink).await?);
        sink.report(Event::LostLease { loss, consumed });
    }
    Err(error)
}

/// Closes the receiver, and sums up what it yielded.
async fn close<Batch: Delivery, Error: From<io::Error> + Send>(
    mut receiver: Box<dyn Receiver<Batch = Batch, Error = Error>>,
    mut tally: Tally<'_>,
    ended: Ended,
    sink: &mut impl Sink<Batch = Batch>,
) -> Result<Consumed, Error> {
    if !ended.has_all() {
        receiver
            .deleted_unread()
            .await
            .into_iter()
            .for_each(|lost| tally.record_lost(lost));
    }
    Event::limited(receiver.health().limits())
        .into_iter()
        .for_each(|event| sink.report(event));
    let mut closed = receiver.close(ended).await?;
    closed
        .traffic
        .loads
        .take()
        .into_iter()
        .for_each(|loads| sink.report(Event::Loads(loads)));
    closed
        .traffic
        .transfers
        .into_iter()
        .for_each(|transfers| sink.report(Event::Transfers(transfers)));
    closed.ends.iter().for_each(|end| tally.end(end));
    tally.last_row(sink)?;
    tally.end_interval(sink)?;
    tally.report_lateness(sink);
    Ok(tally.into_summary(ended, closed))
}

/// A consumer's wait for the next message.
enum Idle {
    Waiting(Timeout),
    /// The timeout has passed, and the server is asked once more.
    Asking,
    Paused,
}

impl Idle {
    fn begin(limit: Duration, health: &dyn Health) -> Self {
        Self::Waiting(Timeout::begin(
            limit,
            health.stall_timeout(),
            health.unanswered(),
        ))
    }

    fn deadline(&self, health: &dyn Health) -> Option<Instant> {
        match self {
            Self::Waiting(timeout) => Some(timeout.ends(health.unanswered())),
            Self::Asking | Self::Paused => None,
        }
    }
}
