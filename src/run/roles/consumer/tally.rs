//! A consumer's statistics. They consist of counters, histograms and ranges, so no message is kept.

use std::io;
use std::ops::Range;
use std::time::Duration;

use super::Files;
use super::batch_stages::BatchStages;
use super::epochs::Epochs;
use super::lateness::{LatenessTracker, Sealed};
use super::opening::current_interval;
use super::pause::CatchUp;
use super::recovery::Recovery;
use crate::base::measure::{Follows, Ledger, Meter};
use crate::base::system::machine::{ResourceUsage, rss_bytes};
use crate::results::events::{
    Averaged, Consumed, ConsumerSummary, Ended, Event, ProducerEpoch, ReceivedInterval, share_left,
};
use crate::spec::settings::ConsumerSettings;
use crate::spec::workload::{UNSTAMPED_PRODUCER, due_us};
use crate::transport::{Closed, Delivery, EndOfStream, Head, Health, Lost};
use s3mq_clock::{Anchor, monotonic_ns};

/// Within a batch, the clock is read again after at most this many messages.
const MAX_CHUNK_MESSAGES: u64 = 1_000;

/// Everything that is counted during a run.
pub(super) struct Tally<'a> {
    settings: &'a ConsumerSettings,
    /// When the consumer began to connect, on the monotonic clock.
    started_ns: u64,
    anchor: &'a Anchor,
    interval_us: i64,
    interval_index: i64,
    interval_messages: u64,
    interval_mean_messages: f64,
    /// When the last delivered message was due, in Unix microseconds.
    last_due_us: Option<i64>,
    pub(super) meter: Meter,
    pub(super) ledger: Ledger<ProducerEpoch>,
    pub(super) received: u64,
    /// The number of messages that remain until the next row of percentiles is written.
    until_row: u64,
    /// The number of messages from s3mq's producers whose due time is missing or can't be parsed.
    unreadable: u64,
    /// The number of messages from other writers that have no due time, which is no error.
    unstamped: u64,
    retractions: u64,
    lost_files: u64,
    /// Messages in the lost data files, according to the log.
    lost_rows: u64,
    /// How many of `lost_rows` belong to no producer epoch, and so aren't in the ledger.
    lost_untracked: u64,
    epochs: Epochs,
    last_position: Option<u64>,
    first_delivery_ns: Option<u64>,
    last_delivery_ns: u64,
    recovery: Recovery,
    /// The lateness of each commit; `None` outside a bench.
    lateness: Option<LatenessTracker>,
    /// The progress of catching up after the consumer's pause; `None` until the pause begins.
    catch_up: Option<CatchUp>,
}

impl<'a> Tally<'a> {
    pub(super) fn new(settings: &'a ConsumerSettings, follows: Follows, started_ns: u64) -> Self {
        let interval_us = settings.interval_us();
        Self {
            settings,
            started_ns,
            anchor: &settings.anchor,
            until_row: settings.log_frequency.max(1),
            interval_us,
            interval_index: current_interval(settings),
            interval_messages: 0,
            interval_mean_messages: 0.0,
            last_due_us: None,
            meter: Meter::new(settings.window_us()),
            ledger: Ledger::new(follows),
            received: 0,
            unreadable: 0,
            unstamped: 0,
            retractions: 0,
            lost_files: 0,
            lost_rows: 0,
            lost_untracked: 0,
            epochs: Epochs::default(),
            last_position: None,
            first_delivery_ns: None,
            last_delivery_ns: started_ns,
            recovery: Recovery::default(),
            lateness: None,
            catch_up: None,
        }
    }

    /// Enables the tracking of each commit's lateness, which a bench needs for its verdict.
    pub(super) fn track_lateness(&mut self) {
        self.lateness = Some(LatenessTracker::new(self.settings.spec.batch_interval()));
    }

    /// Counts and measures a batch, and passes it on to `outputs`.
    pub(super) fn record_batch<Batch: Delivery>(
        &mut self,
        batch: &Batch,
        health: &dyn Health,
        outputs: &mut Files<Batch>,
    ) -> io::Result<()> {
        let received_us = self.anchor.now_us();
        // A redelivery is not counted, because a message's latency is that of its first delivery.
        if !batch.head().is_redelivery {
            if let Some(due_times_us) = batch.due_us() {
                self.record_first_delivery(batch, due_times_us, health, outputs)?;
            } else {
                let due_times_us = batch.messages().map(due_us);
                self.record_first_delivery(batch, due_times_us, health, outputs)?;
            }
        }
        outputs.delivered(batch, received_us)
    }

    /// Counts and measures a batch that isn't a redelivery. `due_times_us` yields each message's
    /// due time, or `None` for a message that has none.
    fn record_first_delivery(
        &mut self,
        batch: &impl Delivery,
        due_times_us: impl Iterator<Item = Option<i64>>,
        health: &dyn Health,
        outputs: &mut Files<impl Delivery>,
    ) -> io::Result<()> {
        let head = batch.head();
        self.last_position = Some(head.position);
        let unreadable_before = self.unreadable;
        // A batch may be delivered in several parts. Count its omitted rows (retractions and nulls)
        // only once, with the first part.
        if head.indexes.start == 0 {
            self.retractions += head.retractions;
            self.unreadable += head.nulls;
        }
        if self.received == 0 && !head.indexes.is_empty() {
            outputs.first_message(generated_message_bytes(batch), health.server())?;
        }

        self.measure_in_chunks(&head, due_times_us, outputs)?;
        self.record_lateness(&head);
        if let Some(catch_up) = &mut self.catch_up
            && catch_up.is_behind()
            && !health.has_backlog()
        {
            catch_up.end_batch(rss_bytes());
        }
        self.last_delivery_ns = monotonic_ns();
        self.recovery
            .delivered(health, self.anchor, self.last_due_us, self.last_delivery_ns);

        let is_from_other_writer = head
            .stream
            .is_none_or(|by| by.producer == UNSTAMPED_PRODUCER);
        if is_from_other_writer {
            // Other writers need not include a due time. So count this batch's messages without one
            // as unstamped, and not as unreadable.
            self.unstamped += self.unreadable - unreadable_before;
            self.unreadable = unreadable_before;
        }
        self.record_in_stream(batch, &head);
        Ok(())
    }

    /// Measures a batch in chunks, and reads the clock once per chunk. A chunk ends early where a
    /// row of percentiles must be written.
    fn measure_in_chunks(
        &mut self,
        head: &Head<'_>,
        mut due_times_us: impl Iterator<Item = Option<i64>>,
        outputs: &mut Files<impl Delivery>,
    ) -> io::Result<()> {
        let mut stages = head.stamps.map(BatchStages::new);
        let mut index = head.indexes.start as u64;
        let end = head.indexes.end as u64;
        while index < end {
            let now_ns = monotonic_ns();
            self.first_delivery_ns.get_or_insert(now_ns);
            if let Some(stages) = &mut stages {
                stages.flush(&mut self.meter);
            }
            let received_us = self.anchor.at_us(now_ns);
            self.advance(received_us, outputs)?;

            let count = MAX_CHUNK_MESSAGES.min(end - index).min(self.until_row);
            let chunk = due_times_us.by_ref().take(count as usize);
            self.measure_chunk(index, chunk, received_us, &mut stages, outputs)?;
            index += count;

            self.until_row -= count;
            if self.until_row == 0 {
                self.until_row = self.settings.log_frequency.max(1);
                self.write_row(outputs)?;
            }
        }
        if let Some(stages) = &mut stages {
            stages.flush(&mut self.meter);
        }
        Ok(())
    }

    /// Records how late a batch came, unless the consumer's own pause has made it late.
    fn record_lateness(&mut self, head: &Head<'_>) {
        if head.indexes.is_empty() || self.is_catching_up() {
            return;
        }
        let Some(tracker) = &mut self.lateness else {
            return;
        };
        let Some(due_us) = self.last_due_us else {
            return;
        };
        tracker.delivered(
            self.anchor,
            head.indexes.len() as u64,
            due_us,
            Sealed::of(head),
        );
    }

    /// Records a batch's commit time and sequence numbers, if the batch belongs to a producer's
    /// stream.
    fn record_in_stream(&mut self, batch: &impl Delivery, head: &Head<'_>) {
        let Some(stream) = head.stream else {
            return;
        };
        // With several handlers, an epoch's last messages may arrive after its end-of-stream
        // marker. They must not reopen the epoch.
        if let Some(stamps) = head.stamps
            && !self.ledger.has_ended(&stream)
        {
            self.epochs.record_commit(stream, stamps.commit_sent_us);
        }
        for numbers in batch.numbers() {
            for (first, length) in runs(&numbers) {
                self.ledger.record(&stream, first..first + length);
            }
        }
    }

    pub(super) fn is_catching_up(&self) -> bool {
        self.catch_up.as_ref().is_some_and(CatchUp::is_behind)
    }

    /// Begins the pause if it is due, and returns its length. A pause only begins with the first
    /// batch at a `position`: all earlier positions have then been delivered, and this position is
    /// read again after the pause.
    pub(super) fn begin_pause(
        &mut self,
        position: u64,
        outputs: &mut Files<impl Delivery>,
    ) -> io::Result<Option<Duration>> {
        let Some(pause) = self.settings.pause else {
            return Ok(None);
        };
        let Some(first_ns) = self.first_delivery_ns else {
            return Ok(None);
        };
        let now_ns = monotonic_ns();
        let is_due = Duration::from_nanos(now_ns - first_ns) >= pause.after;
        if !is_due || self.catch_up.is_some() || self.last_position == Some(position) {
            return Ok(None);
        }
        // Catching up is judged against the p99 from before the pause, so postpone the pause until
        // a latency has been measured.
        let Some(usual_latency_us) = self.meter.so_far().percentile_us(99.0) else {
            return Ok(None);
        };

        let now_us = self.anchor.at_us(now_ns);
        self.advance(now_us, outputs)?;
        self.catch_up = Some(CatchUp::begin(now_us, usual_latency_us));
        Ok(Some(pause.length))
    }

    /// Records that the pause ended at `now_us`.
    pub(super) fn end_pause(&mut self, now_us: i64) {
        if let Some(catch_up) = &mut self.catch_up {
            catch_up.resume(now_us);
        }
    }

    /// Records the end of a producer epoch.
    pub(super) fn record_end(&mut self, end: &EndOfStream) {
        self.ledger.end(&end.by, end.count);
        self.epochs.record_end(end);
    }

    /// Records a committed data file that can't be delivered.
    pub(super) fn record_lost(&mut self, lost: Lost) {
        self.last_position = Some(lost.position);
        self.lost_files += 1;
        self.lost_rows = self.lost_rows.saturating_add(lost.messages);
        match lost.numbers {
            Some(range) => self.ledger.skipped(&range.stream, range.numbers),
            None => self.lost_untracked = self.lost_untracked.saturating_add(lost.messages),
        }
    }

    /// Reports any losses so far, so that they are known even if this process is killed.
    pub(super) fn report_losses(&self, outputs: &mut Files<impl Delivery>) {
        let numbered = self.ledger.integrity().lost();
        let messages = numbered.saturating_add(self.lost_untracked);
        if messages > 0 || self.lost_files > 0 {
            outputs.report(Event::Lost { messages });
        }
    }

    /// The number of messages that were either received or are known to be lost.
    pub(super) fn accounted_for(&self) -> u64 {
        self.received.saturating_add(self.lost_rows)
    }

    /// Measures a chunk of messages that were all received at `received_us`. The chunk starts at
    /// `first_index` of its batch. Consecutive messages with the same due time are recorded
    /// together.
    fn measure_chunk(
        &mut self,
        first_index: u64,
        due_times_us: impl Iterator<Item = Option<i64>>,
        received_us: i64,
        stages: &mut Option<BatchStages<'_>>,
        outputs: &mut Files<impl Delivery>,
    ) -> io::Result<()> {
        let mut index = first_index;
        let mut run_start = first_index;
        let mut run_due_us = None;
        for due_us in due_times_us {
            if due_us != run_due_us {
                self.measure_run(run_start..index, run_due_us, received_us, stages);
                run_start = index;
                run_due_us = due_us;
            }
            if let Some(due_us) = due_us {
                outputs.write_message(due_us, received_us)?;
            }
            index += 1;
        }
        self.measure_run(run_start..index, run_due_us, received_us, stages);

        let count = index - first_index;
        let share_left = share_left(self.anchor.since_us(received_us), self.interval_us);
        self.received += count;
        self.interval_messages += count;
        self.interval_mean_messages += count as f64 * share_left;
        Ok(())
    }

    /// Records consecutive messages of a batch that share a due time. If `due_us` is `None`, they
    /// count as unreadable.
    fn measure_run(
        &mut self,
        indices: Range<u64>,
        due_us: Option<i64>,
        received_us: i64,
        stages: &mut Option<BatchStages<'_>>,
    ) {
        let count = indices.end - indices.start;
        let Some(due_us) = due_us else {
            self.unreadable += count;
            return;
        };
        if count == 0 {
            return;
        }
        self.last_due_us = Some(due_us);
        if let Some(catch_up) = &mut self.catch_up
            && catch_up.is_behind()
        {
            catch_up.record(due_us, received_us, count);
            return;
        }

        let is_measured = self.meter.record(due_us, received_us, count);
        if is_measured && let Some(stages) = stages {
            stages.record(&mut self.meter, indices, due_us, received_us);
        }
    }

    /// Writes a row of cumulative percentiles, unless nothing has been measured yet.
    fn write_row(&mut self, outputs: &mut Files<impl Delivery>) -> io::Result<()> {
        let seconds = (monotonic_ns() - self.started_ns) as f64 / 1e9;
        if let Some(row) = self.meter.row(seconds) {
            outputs.write_row(&row)?;
        }
        Ok(())
    }

    /// Reports the progress, about once a second.
    pub(super) fn report_progress(
        &mut self,
        health: &dyn Health,
        outputs: &mut Files<impl Delivery>,
    ) -> io::Result<()> {
        self.advance(self.anchor.now_us(), outputs)?;
        outputs.report(Event::progress(self.received, health.unanswered()));
        self.report_lateness(outputs);
        Ok(())
    }

    pub(super) fn report_lateness(&self, outputs: &mut Files<impl Delivery>) {
        if let Some(tracker) = &self.lateness {
            outputs.report(Event::Lateness {
                commits: tracker.lateness.points(),
            });
        }
    }

    /// Ends the interval of the timeline if it is over at `now_us`.
    pub(super) fn advance(
        &mut self,
        now_us: i64,
        outputs: &mut Files<impl Delivery>,
    ) -> io::Result<()> {
        let index = self.anchor.since_us(now_us).div_euclid(self.interval_us);
        if index != self.interval_index {
            self.end_interval(outputs)?;
            self.interval_index = index;
        }
        Ok(())
    }

    /// Reports the current interval of the timeline, complete or not.
    pub(super) fn end_interval(&mut self, outputs: &mut Files<impl Delivery>) -> io::Result<()> {
        let start_us = self.anchor.origin_us() + self.interval_index * self.interval_us;
        let end_us = start_us + self.interval_us;
        let sample = self.meter.end_interval();
        let interval = ReceivedInterval {
            index: self.interval_index,
            messages: std::mem::take(&mut self.interval_messages),
            latencies: sample.latencies.clone(),
            lag_us: self.last_due_us.map(|due_us| end_us - due_us),
            is_behind: self.is_catching_up(),
            rss_bytes: rss_bytes(),
        };
        outputs.report(Event::Received(Box::new(Averaged {
            interval,
            mean_messages: std::mem::take(&mut self.interval_mean_messages),
        })));
        outputs.write_interval(start_us, self.interval_us, &sample)
    }

    /// Writes a final row of percentiles, unless no message has arrived since the previous row.
    pub(super) fn write_last_row(&mut self, outputs: &mut Files<impl Delivery>) -> io::Result<()> {
        if self.until_row == self.settings.log_frequency.max(1) {
            return Ok(());
        }
        self.write_row(outputs)
    }

    pub(super) fn into_summary(self, ended: Ended, closed: Closed) -> Consumed {
        // A consumer that shares the messages with others can't tell which streams are still open,
        // since another consumer may have received a stream's end.
        let knows_ends = ended == Ended::EndOfStream && !self.ledger.is_part();
        let open_streams = if knows_ends {
            self.epochs
                .open_streams(self.settings.spec.batch_interval())
        } else {
            Vec::new()
        };
        let is_any_sending = open_streams.iter().any(|open| open.is_sending);
        let ended = if is_any_sending {
            Ended::StillSending
        } else {
            ended
        };

        let warmup = self.meter.warmup_messages();
        let beyond_window = self.meter.messages_beyond_window();
        let total = self.meter.into_total();
        let receiving_ns =
            self.last_delivery_ns - self.first_delivery_ns.unwrap_or(self.last_delivery_ns);
        let summary = ConsumerSummary {
            ended,
            received: self.received,
            warmup,
            beyond_window,
            latency: total.latencies.summary(),
            percentiles: self.settings.spec.timing.percentiles.of(&total.latencies),
            latency_since_handed_over: total.since_handed_over.summary(),
            stages: total.stages.summary(),
            negative_latencies: total.latencies.negative(),
            unreadable: self.unreadable,
            unstamped: self.unstamped,
            lost_untracked: self.lost_untracked,
            lost_files: self.lost_files,
            retractions: self.retractions,
            open_streams,
            integrity: self.ledger.integrity(),
            cold_open_seconds: closed.cold_open.map(|took| took.as_secs_f64()),
            discovery: closed.discovery,
            first_version: closed.first_position,
            last_version: self.last_position,
            receiving_seconds: receiving_ns as f64 / 1e9,
            wall_clock_step_us: self.anchor.wall_clock_step_us(),
            store_clock: closed.traffic.clock,
            store_stalls: closed.traffic.stalls,
            recovery_seconds: self.recovery.longest_seconds(),
            pause: self.catch_up.and_then(|catch_up| catch_up.summary()),
            subscription: closed.subscription,
            resources: ResourceUsage::so_far(),
            running_requests: closed.traffic.running_requests,
            requests: closed.traffic.requests,
            steady_load: closed.traffic.steady_load,
        };
        Consumed {
            summary,
            sample: Some(total),
        }
    }
}

/// The size of a batch's generated messages. It is 0 for the user's own messages, which differ in
/// size, and are recognised by their column of due times.
fn generated_message_bytes(batch: &impl Delivery) -> usize {
    match batch.messages().next() {
        Some(message) if batch.due_us().is_none() => message.len(),
        _ => 0,
    }
}

/// Splits sequence numbers into consecutive ranges, each as `(first, length)`. A whole file from an
/// s3mq producer gives a single range.
fn runs(numbers: &[i64]) -> impl Iterator<Item = (u64, u64)> {
    numbers
        .chunk_by(|a, b| a.checked_add(1) == Some(*b))
        .filter_map(|run| {
            let first = u64::try_from(*run.first()?).ok()?;
            Some((first, run.len() as u64))
        })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequences_are_split_where_they_break() {
        assert_eq!(runs(&[5, 6, 7]).collect::<Vec<_>>(), [(5, 3)]);
        assert_eq!(
            runs(&[5, 6, 6, 9]).collect::<Vec<_>>(),
            [(5, 2), (6, 1), (9, 1)]
        );
        assert_eq!(runs(&[]).count(), 0);
    }
}
