//! The consumer role: receives messages from a transport, measures their latencies, and counts
//! lost, duplicated and reordered ones. It stores neither messages nor single latencies, so its
//! memory doesn't grow with the run.

mod batch_stages;
mod epochs;
mod files;
mod lateness;
mod opening;
mod outcome;
mod pause;
mod recovery;
mod tally;
mod warmup;

use std::io;
use std::time::Duration;

use tokio::time::{Instant, Interval, sleep_until};
use tokio_util::sync::CancellationToken;

use super::Timeout;
use super::bench_link::BenchLink;
use crate::base::exit::Failure;
use crate::base::system::machine::paused_within;
use crate::results::events::{Consumed, ConsumerSummary, Ended, Event, progress_ticks};
use crate::results::lease::LeaseLoss;
use crate::spec::settings::ConsumerSettings;
use crate::transport::{Delivery, Health, Received, Receiver, Seen, Topic, Until};

pub(crate) use files::Files;
use opening::EmptyIntervals;
pub(crate) use outcome::{outcome, warn_of_unchecked_messages};
use tally::Tally;

/// Runs a consumer of `topic` to its end.
pub(crate) async fn run<T: Topic>(
    settings: &ConsumerSettings,
    topic: &T,
    stop: &CancellationToken,
    mut bench: Option<BenchLink>,
    mut files: Files<T::Batch>,
) -> Result<ConsumerSummary, Failure> {
    let started_ns = s3mq_clock::monotonic_ns();
    let mut empty_intervals = EmptyIntervals::begin(settings);
    let is_in_bench = bench.is_some();
    // A standby reports its progress every second while it waits.
    let mut report = |event| {
        files.report(event);
        if is_in_bench && let Some(interval) = empty_intervals.take_ended() {
            files.report(Event::Received(Box::new(interval.into())));
        }
    };
    let receiver = topic.receiver(settings, stop, &mut report).await?;

    let consumed = consume(
        settings,
        receiver,
        started_ns,
        stop,
        bench.as_mut(),
        &mut files,
    )
    .await;
    if consumed.is_err() {
        // Flush the files despite the error: if this consumer has lost its lease, the bench
        // continues and still reads them. A failure to flush is ignored, since the first error is
        // more useful.
        let _ = files.close_as_partial();
    }
    let consumed = consumed.map_err(Into::into)?;

    let summary = consumed.summary.clone();
    let is_complete = !matches!(summary.ended, Ended::Interrupted | Ended::StillSending);
    // In a bench, the files keep the suffix `.partial`. The bench renames them once all roles have
    // finished this rate.
    let closed = if is_complete && bench.is_none() {
        files.finish()
    } else {
        files.close_as_partial()
    };
    closed.map_err(|error| T::Error::from(error).into())?;
    files.report(Event::Consumed {
        consumed: Box::new(consumed),
        lost_is_incomplete: summary.lost_is_incomplete(),
    });
    Ok(summary)
}

/// Measures the messages of `receiver` until all have come, a timeout passes or `stop` is
/// cancelled. `started_ns` is when the consumer began to connect, on the monotonic clock.
pub(crate) async fn consume<Batch: Delivery, Error: From<io::Error> + Send>(
    settings: &ConsumerSettings,
    mut receiver: Box<dyn Receiver<Batch = Batch, Error = Error>>,
    started_ns: u64,
    stop: &CancellationToken,
    bench: Option<&mut BenchLink>,
    outputs: &mut Files<Batch>,
) -> Result<Consumed, Error> {
    let mut tally = Tally::new(settings, receiver.follows(), started_ns);
    if bench.is_some() {
        tally.track_lateness();
    }
    tally.ledger.expect_order(receiver.keeps_order());

    let consumer = Consumer {
        settings,
        stop,
        bench,
        ticks: progress_ticks(),
        idle: Idle::begin(settings.wait_timeout, receiver.health()),
        receiver: &mut receiver,
        tally: &mut tally,
        outputs: &mut *outputs,
        has_received: false,
        is_warmup_placed: false,
    };
    let error = match consumer.receive_all().await {
        Ok(ended) => return close(receiver, tally, ended, outputs).await,
        Err(ConsumeError::Output(error)) => return Err(error.into()),
        Err(ConsumeError::Receiver(error)) => receiver.fail(error).await,
    };

    if let Some(lease) = receiver.lost_lease() {
        let loss = LeaseLoss::new(settings.anchor.now_us(), lease, paused_within);
        tracing::warn!("this consumer {loss}");
        let consumed = Box::new(close(receiver, tally, Ended::Interrupted, outputs).await?);
        outputs.report(Event::LostLease { loss, consumed });
    }
    Err(error)
}

/// Shorter pauses of the process are the ordinary delays of a busy machine.
const MIN_SUSPENSION: Duration = Duration::from_secs(1);

/// An error in a consumer's loop, from either the transport or the output.
enum ConsumeError<Error> {
    Receiver(Error),
    Output(io::Error),
}

impl<Error> From<io::Error> for ConsumeError<Error> {
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

/// The state of a consumer's loop.
struct Consumer<'a, 'settings, Batch: Delivery, Error: Send> {
    settings: &'settings ConsumerSettings,
    stop: &'a CancellationToken,
    bench: Option<&'a mut BenchLink>,
    receiver: &'a mut Box<dyn Receiver<Batch = Batch, Error = Error>>,
    tally: &'a mut Tally<'settings>,
    outputs: &'a mut Files<Batch>,
    ticks: Interval,
    idle: Idle,
    /// Whether a batch or a loss has arrived. From then on, the drain timeout applies in place of
    /// the wait timeout.
    has_received: bool,
    is_warmup_placed: bool,
}

impl<Batch: Delivery, Error: Send> Consumer<'_, '_, Batch, Error> {
    /// Receives until the consumer has to end, and returns the reason.
    async fn receive_all(mut self) -> Result<Ended, ConsumeError<Error>> {
        loop {
            let mut is_tick = false;
            let deadline = self.idle.deadline(self.receiver.health());
            // The signal and the ticks come first, because a backlog is always ready.
            tokio::select! {
                biased;
                () = self.stop.cancelled() => return Ok(Ended::Interrupted),
                _ = self.ticks.tick() => {
                    is_tick = true;
                    self.on_tick()?;
                }
                received = self.receiver.next() => {
                    let received = received.map_err(ConsumeError::Receiver)?;
                    if matches!(received, Received::Nothing) && matches!(self.idle, Idle::Asking) {
                        return Ok(self.timeout_reason());
                    }
                    self.on_received(received).await?;
                }
                () = sleep_until(deadline.unwrap_or_else(Instant::now)), if deadline.is_some() => {
                    if let Some(ended) = self.on_deadline().await {
                        return Ok(ended);
                    }
                }
            }

            let seen = Seen {
                messages: self.tally.accounted_for(),
                ended_streams: self.tally.ledger.ended(),
                is_tick,
            };
            if let Some(ended) = self.check_end(seen).await? {
                return Ok(ended);
            }
            if is_tick {
                // The check may outlast a tick, and ticks that are always due would starve the rest.
                self.ticks.reset();
            }
        }
    }

    async fn on_received(&mut self, received: Received<Batch>) -> io::Result<()> {
        match received {
            Received::Batch(batch) => self.on_batch(batch).await?,
            Received::Lost(lost) => {
                self.tally.record_lost(lost);
                self.tally.report_losses(self.outputs);
                self.note_activity();
            }
            Received::Resumed(at_us) => {
                self.tally.end_pause(at_us);
                self.note_activity();
            }
            Received::Skipped(stream, numbers) => {
                self.tally.ledger.skipped(&stream, numbers);
                self.tally.report_losses(self.outputs);
            }
            Received::End(end) => {
                self.tally.record_end(&end);
                self.tally.report_losses(self.outputs);
            }
            Received::Nothing => {}
        }
        Ok(())
    }

    /// Measures and acknowledges a batch. If the consumer's pause is due, starts the pause instead,
    /// and the batch is read again afterwards.
    async fn on_batch(&mut self, batch: Batch) -> io::Result<()> {
        if let Some(pause) = self
            .tally
            .begin_pause(batch.head().position, self.outputs)?
        {
            self.receiver.restart(batch, pause);
            self.idle = Idle::Paused;
            return Ok(());
        }

        if !self.is_warmup_placed {
            if let Some(due_us) = self.first_due_us().await {
                self.tally.meter.begin_at(due_us);
            } else if self.settings.subscription.is_some() {
                warmup::place_for_subscription(&mut self.tally.meter, &batch);
            }
            self.is_warmup_placed = true;
        }

        if self.tally.is_catching_up() {
            self.receiver.restart_steady_state();
        }
        self.tally
            .record_batch(&batch, self.receiver.health(), self.outputs)?;
        self.receiver.acknowledge(batch);
        self.note_activity();
        Ok(())
    }

    /// Waits until the bench has said when its first message is due; `None` without a bench.
    async fn first_due_us(&mut self) -> Option<i64> {
        let bench = self.bench.as_mut()?;
        self.stop.run_until_cancelled(bench.start_us()).await?
    }

    /// Handles the expiry of the idle timeout. Returns the reason to end, or `None` if the consumer
    /// keeps waiting: the deadline has moved, the process was suspended, other consumers are still
    /// receiving, or the receiver polls the server one last time.
    async fn on_deadline(&mut self) -> Option<Ended> {
        // An outage may have extended the deadline meanwhile.
        let deadline = self.idle.deadline(self.receiver.health())?;
        if deadline > Instant::now() {
            return None;
        }

        // A process that was suspended has had no chance to receive what came meanwhile.
        let limit = self.timeout_length();
        if paused_within(limit) > MIN_SUSPENSION.max(limit / 2) {
            self.restart_timeout();
            return None;
        }

        let asking = self.receiver.have_others_advanced();
        let Some(have_others_advanced) = self.stop.run_until_cancelled(asking).await else {
            return Some(Ended::Interrupted);
        };
        if have_others_advanced {
            self.restart_timeout();
            return None;
        }

        let is_asking = self.receiver.ask_for_more();
        if !is_asking {
            return Some(self.timeout_reason());
        }
        self.idle = Idle::Asking;
        None
    }

    /// Reports the progress, and keeps a consumer that waits for others from timing out.
    fn on_tick(&mut self) -> io::Result<()> {
        self.tally
            .report_progress(self.receiver.health(), self.outputs)?;
        if let Some(summary) = self.receiver.subscription() {
            self.outputs.report(Event::Subscription(Box::new(summary)));
        }
        if self.receiver.waits_for_others() {
            self.restart_timeout();
        }
        Ok(())
    }

    /// Returns the reason to end if the consumer has received all messages, or if it is stopped
    /// during this check.
    async fn check_end(&mut self, seen: Seen) -> Result<Option<Ended>, ConsumeError<Error>> {
        let until = match self.settings.expected_messages {
            Some(messages) => Until::Messages(messages),
            None => Until::Producers(self.settings.producers()),
        };
        // `has_all` may send requests, and a consumer that was stopped has no time to await them.
        let has_all = tokio::select! {
            biased;
            has_all = self.receiver.has_all(until, seen) => {
                has_all.map_err(ConsumeError::Receiver)?
            }
            () = self.stop.cancelled() => return Ok(Some(Ended::Interrupted)),
        };
        if !has_all {
            return Ok(None);
        }
        match until {
            Until::Messages(_) => Ok(Some(Ended::Expected)),
            Until::Producers(_) => Ok(Some(Ended::EndOfStream)),
        }
    }

    fn note_activity(&mut self) {
        self.has_received = true;
        self.restart_timeout();
    }

    fn restart_timeout(&mut self) {
        self.idle = Idle::begin(self.timeout_length(), self.receiver.health());
    }

    fn timeout_length(&self) -> Duration {
        if self.has_received {
            self.settings.drain_timeout
        } else {
            self.settings.wait_timeout
        }
    }

    fn timeout_reason(&self) -> Ended {
        if self.has_received {
            Ended::DrainTimeout
        } else {
            Ended::WaitTimeout
        }
    }
}

/// Closes the receiver, reports the final events, and builds the consumer's summary.
async fn close<Batch: Delivery, Error: From<io::Error> + Send>(
    mut receiver: Box<dyn Receiver<Batch = Batch, Error = Error>>,
    mut tally: Tally<'_>,
    ended: Ended,
    outputs: &mut Files<Batch>,
) -> Result<Consumed, Error> {
    if !ended.has_all() {
        for lost in receiver.deleted_unread().await {
            tally.record_lost(lost);
        }
    }
    if let Some(event) = Event::limited(receiver.health().limits()) {
        outputs.report(event);
    }

    let mut closed = receiver.close(ended).await?;
    if let Some(loads) = closed.traffic.loads.take() {
        outputs.report(Event::Loads(loads));
    }
    if let Some(transfers) = closed.traffic.transfers {
        outputs.report(Event::Transfers(transfers));
    }

    tally.write_last_row(outputs)?;
    tally.end_interval(outputs)?;
    tally.report_lateness(outputs);
    Ok(tally.into_summary(ended, closed))
}

/// The state of a consumer's idle timeout.
enum Idle {
    Waiting(Timeout),
    /// The timeout has expired, and the receiver is polling the server one last time.
    Asking,
    /// The consumer is in its pause, where no timeout applies.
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

#[cfg(test)]
mod tests {
    use async_trait::async_trait;
    use tokio::time::{sleep, timeout};

    use super::*;
    use crate::base::measure::Follows;
    use crate::spec::tests::info_of;
    use crate::transport::Closed;
    use crate::transport::delta::Table;

    type Rows = <Table as Topic>::Batch;

    /// A receiver that has all once it was asked to receive. Its check outlasts a tick.
    struct SlowToCheck {
        was_asked: bool,
    }

    impl Health for SlowToCheck {}

    #[async_trait]
    impl Receiver for SlowToCheck {
        type Batch = Rows;
        type Error = io::Error;

        fn health(&self) -> &dyn Health {
            self
        }

        fn follows(&self) -> Follows {
            Follows::All
        }

        async fn next(&mut self) -> io::Result<Received<Rows>> {
            self.was_asked = true;
            Ok(Received::Nothing)
        }

        async fn has_all(&mut self, _: Until, _: Seen) -> io::Result<bool> {
            sleep(Duration::from_secs(2)).await;
            Ok(self.was_asked)
        }

        async fn close(self: Box<Self>, _: Ended) -> io::Result<Closed> {
            Ok(Closed::default())
        }
    }

    #[s3mq_testkit::test]
    async fn a_consumer_receives_although_each_check_of_its_end_outlasts_a_tick() {
        let settings = ConsumerSettings::new(info_of("").spec, s3mq_clock::Anchor::now(), 0);
        let mut files = Files::create(&settings, drop).unwrap();
        let receiver = Box::new(SlowToCheck { was_asked: false });
        let stop = CancellationToken::new();

        let consuming = consume(&settings, receiver, 0, &stop, None, &mut files);
        let consumed = timeout(Duration::from_secs(10), consuming).await.unwrap();

        assert_eq!(consumed.unwrap().summary.ended, Ended::EndOfStream);
    }
}
