//! Everything that is counted while a consumer runs. It consists of histograms and ranges, and
//! keeps no message.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::time::Duration;

use super::Sink;
use super::batch_stages::BatchStages;
use super::commits::Commits;
use super::pause::CatchUp;
use super::recovery::Recovery;
use crate::measure::{Follows, Ledger, Meter};
use crate::model::events::{
    Consumed, ConsumerSummary, Ended, Event, OpenStream, ProducerEpoch, ReceivedInterval,
};
use crate::model::settings::ConsumerSettings;
use crate::model::workload::{UNSTAMPED_PRODUCER, due_us};
use crate::system::machine::{ResourceUsage, rss_bytes};
use crate::transport::{Closed, Delivery, EndOfStream, Head, Health, Lost};
use s3mq_clock::{Anchor, monotonic_ns};

/// The most messages of a batch that share one reading of the clock.
const MESSAGES_A_CLOCK_READ: u64 = 1_000;

/// Everything that is counted during a run.
pub(super) struct Tally<'a> {
    settings: &'a ConsumerSettings,
    /// When the consumer began to connect, on the monotonic clock.
    started_ns: u64,
    anchor: &'a Anchor,
    interval_us: i64,
    interval_index: i64,
    interval_messages: u64,
    /// When the last delivered message was due, in Unix microseconds.
    last_due_us: Option<i64>,
    pub(super) meter: Meter,
    pub(super) ledger: Ledger<ProducerEpoch>,
    pub(super) received: u64,
    /// Messages until the next row of percentiles.
    until_row: u64,
    unreadable: u64,
    unstamped: u64,
    retractions: u64,
    lost_files: u64,
    /// Messages in the lost data files, according to the log.
    lost_rows: u64,
    /// The part of `lost_rows` that belongs to no producer epoch.
    lost_untracked: u64,
    /// The first and the last commit of messages of each producer epoch that has not ended, in Unix
    /// microseconds of the producers' clocks.
    commits: BTreeMap<ProducerEpoch, (i64, i64)>,
    /// The first commit of the producer epochs that have ended, and the last end, in Unix
    /// microseconds of the producers' clocks.
    ended: Option<(i64, i64)>,
    last_position: Option<u64>,
    first_delivery_ns: Option<u64>,
    last_delivery_ns: u64,
    recovery: Recovery,
    deliveries: Option<Commits>,
    /// The pause, once it has begun.
    catch_up: Option<CatchUp>,
}

impl<'a> Tally<'a> {
    pub(super) fn new(settings: &'a ConsumerSettings, follows: Follows, started_ns: u64) -> Self {
        let interval_us = (settings.timeline_interval.as_micros() as i64).max(1);
        Self {
            settings,
            started_ns,
            anchor: &settings.anchor,
            until_row: settings.log_frequency.max(1),
            interval_us,
            interval_index: settings
                .anchor
                .since_us(settings.anchor.now_us())
                .div_euclid(interval_us),
            interval_messages: 0,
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
            commits: BTreeMap::new(),
            ended: None,
            last_position: None,
            first_delivery_ns: None,
            last_delivery_ns: started_ns,
            recovery: Recovery::default(),
            deliveries: None,
            catch_up: None,
        }
    }

    /// Also notes how late each commit comes, which a bench needs for its verdict.
    pub(super) fn track_lateness(&mut self) {
        self.deliveries = Some(Commits::new(self.settings.receiver.commit_interval));
    }

    pub(super) fn take<S: Sink>(
        &mut self,
        batch: &S::Batch,
        health: &dyn Health,
        sink: &mut S,
    ) -> io::Result<()> {
        let received_us = self.anchor.now_us();
        match batch.due_us() {
            // A message's latency is that of its first delivery.
            _ if batch.head().is_redelivery => {}
            Some(due_us) => self.take_due(batch, due_us, health, sink)?,
            None => self.take_due(batch, batch.messages().map(due_us), health, sink)?,
        }
        sink.delivered(batch, received_us)
    }

    /// Counts messages that were due at these times; `None` is a message without a due time.
    fn take_due(
        &mut self,
        batch: &impl Delivery,
        mut due_us: impl Iterator<Item = Option<i64>>,
        health: &dyn Health,
        sink: &mut impl Sink,
    ) -> io::Result<()> {
        let Head {
            position,
            indexes: messages,
            stream,
            stamps,
            retractions,
            nulls,
            ..
        } = batch.head();
        self.last_position = Some(position);
        let unreadable = self.unreadable;
        if messages.start == 0 {
            self.retractions += retractions;
            self.unreadable += nulls;
        }
        let mut stages = stamps.map(BatchStages::new);
        if self.received == 0 && !messages.is_empty() {
            // The user's own messages have their due times in a column, and differ in size.
            let generated = batch.messages().next().filter(|_| batch.due_us().is_none());
            sink.first_message(generated.map_or(0, <[u8]>::len), health.server())?;
        }
        let (mut index, count) = (messages.start as u64, messages.end as u64);
        while index < count {
            let now_ns = monotonic_ns();
            self.first_delivery_ns.get_or_insert(now_ns);
            if let Some(stages) = &mut stages {
                stages.settle(&mut self.meter);
            }
            let received_us = self.anchor.at_us(now_ns);
            self.advance(received_us, sink)?;
            let some = MESSAGES_A_CLOCK_READ.min(count - index).min(self.until_row);
            self.take_some(
                index,
                due_us.by_ref().take(some as usize),
                received_us,
                &mut stages,
                sink,
            )?;
            index += some;
            self.until_row -= some;
            if self.until_row == 0 {
                self.until_row = self.settings.log_frequency.max(1);
                self.row(sink)?;
            }
        }
        if let Some(stages) = &mut stages {
            stages.settle(&mut self.meter);
        }
        if let Some((deliveries, due_us)) = self.deliveries.as_mut().zip(self.last_due_us)
            && !messages.is_empty()
            && !self.catch_up.as_ref().is_some_and(CatchUp::is_behind)
        {
            let sealed = stream
                .zip(stamps)
                .map(|(by, stamps)| (by.producer, stamps.producer.sealed_us));
            deliveries.delivered(self.anchor, messages.len() as u64, due_us, sealed);
        }
        if let Some(catch_up) = self
            .catch_up
            .as_mut()
            .filter(|catch_up| catch_up.is_behind() && !health.has_backlog())
        {
            catch_up.end_batch(rss_bytes());
        }
        self.last_delivery_ns = monotonic_ns();
        self.recovery
            .delivered(health, self.anchor, self.last_due_us, self.last_delivery_ns);
        if stream.is_none_or(|by| by.producer == UNSTAMPED_PRODUCER) {
            // The batch is from another writer, whose messages need no stamp.
            self.unstamped += std::mem::replace(&mut self.unreadable, unreadable) - unreadable;
        }
        if let Some(stream) = stream {
            // With several handlers, the last messages of an epoch may come after its end.
            if let Some(stamps) = stamps.filter(|_| !self.ledger.has_ended(&stream)) {
                let at_us = stamps.commit_sent_us;
                self.commits.entry(stream).or_insert((at_us, at_us)).1 = at_us;
            }
            for numbers in batch.numbers() {
                runs(&numbers)
                    .for_each(|(first, length)| self.ledger.record(&stream, first..first + length));
            }
        }
        Ok(())
    }

    /// Begins the pause if it is due and a batch is the first at its `position`. Then everything
    /// before it was delivered, and the position is read again after the pause. Returns the length
    /// of the pause.
    pub(super) fn begin_pause(
        &mut self,
        position: u64,
        sink: &mut impl Sink,
    ) -> io::Result<Option<Duration>> {
        let Some((pause, first_ns)) = self.settings.pause.zip(self.first_delivery_ns) else {
            return Ok(None);
        };
        let now_ns = monotonic_ns();
        let is_due = Duration::from_nanos(now_ns - first_ns) >= pause.after;
        if !is_due || self.catch_up.is_some() || self.last_position == Some(position) {
            return Ok(None);
        }
        // Without any latency from before the pause, it can't be decided when the consumer has
        // caught up.
        let Some(usual_latency_us) = self.meter.so_far().percentile_us(99.0) else {
            return Ok(None);
        };
        let now_us = self.anchor.at_us(now_ns);
        self.advance(now_us, sink)?;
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
    pub(super) fn end(&mut self, end: &EndOfStream) {
        self.ledger.end(&end.by, end.count);
        let commits = self.commits.remove(&end.by);
        let Some(ended_us) = end.committed_us else {
            return;
        };
        let began_us = commits.map_or(ended_us, |(first_us, _)| first_us);
        let (first_us, last_us) = self.ended.unwrap_or((began_us, ended_us));
        self.ended = Some((first_us.min(began_us), last_us.max(ended_us)));
    }

    /// The producer epochs that had not ended when the last end came.
    fn open_streams(&self) -> Vec<OpenStream> {
        let Some((began_us, ended_us)) = self.ended else {
            return Vec::new();
        };
        let max_seconds = (10.0 * self.settings.receiver.commit_interval.as_secs_f64()).max(1.0);
        let open = self.commits.iter().map(|(by, (_, committed_us))| {
            let seconds_before_end = ended_us.saturating_sub(*committed_us) as f64 / 1e6;
            // If an epoch committed nothing since the first commit of the epochs that ended, it is
            // from a preload, or from a producer that was restarted since.
            let is_sending = *committed_us >= began_us && seconds_before_end <= max_seconds;
            OpenStream {
                by: *by,
                seconds_before_end,
                is_sending,
            }
        });
        open.collect()
    }

    /// Records a committed data file that can't be delivered.
    pub(super) fn record_lost(&mut self, lost: Lost) {
        self.last_position = Some(lost.position);
        self.lost_files += 1;
        self.lost_rows = self.lost_rows.saturating_add(lost.messages);
        match lost.numbers {
            Some((stream, numbers)) => self.ledger.skipped(&stream, numbers),
            None => self.lost_untracked = self.lost_untracked.saturating_add(lost.messages),
        }
    }

    /// Committed messages that are no longer waited for, because they were received or are lost.
    pub(super) fn accounted_for(&self) -> u64 {
        self.received.saturating_add(self.lost_rows)
    }

    /// Counts the messages from `index` of the batch on, which were due at these times and all
    /// received at `received_us`.
    fn take_some(
        &mut self,
        mut index: u64,
        due_times_us: impl Iterator<Item = Option<i64>>,
        received_us: i64,
        stages: &mut Option<BatchStages<'_>>,
        sink: &mut impl Sink,
    ) -> io::Result<()> {
        let (mut due_us, mut from) = (None, index);
        let begin = index;
        for this_due_us in due_times_us {
            if this_due_us != due_us {
                self.measure(from..index, due_us, received_us, stages);
                (due_us, from) = (this_due_us, index);
            }
            if let Some(due_us) = this_due_us {
                sink.message(due_us, received_us)?;
            }
            index += 1;
        }
        self.measure(from..index, due_us, received_us, stages);
        self.received += index - begin;
        self.interval_messages += index - begin;
        Ok(())
    }

    /// Counts messages of a batch that were due at the same time; `None` if they have no due time.
    fn measure(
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
        if let Some(catch_up) = self
            .catch_up
            .as_mut()
            .filter(|catch_up| catch_up.is_behind())
        {
            catch_up.take(due_us, received_us, count);
            return;
        }
        if self.meter.record(due_us, received_us, count)
            && let Some(stages) = stages
        {
            stages.record(&mut self.meter, indices, due_us, received_us);
        }
    }

    fn row(&mut self, sink: &mut impl Sink) -> io::Result<()> {
        let seconds = (monotonic_ns() - self.started_ns) as f64 / 1e9;
        self.meter.row(seconds).map_or(Ok(()), |row| sink.row(&row))
    }

    /// Reports the progress, about once a second.
    pub(super) fn report_progress(
        &mut self,
        health: &dyn Health,
        sink: &mut impl Sink,
    ) -> io::Result<()> {
        self.advance(self.anchor.now_us(), sink)?;
        sink.report(Event::progress(self.received, health.unanswered()));
        self.report_lateness(sink);
        Ok(())
    }

    pub(super) fn report_lateness(&self, sink: &mut impl Sink) {
        if let Some(deliveries) = &self.deliveries {
            sink.report(Event::Lateness {
                commits: deliveries.lateness.points(),
            });
        }
    }

    /// Ends the interval of the timeline if it is over at `now_us`.
    pub(super) fn advance(&mut self, now_us: i64, sink: &mut impl Sink) -> io::Result<()> {
        let index = self.anchor.since_us(now_us).div_euclid(self.interval_us);
        if index != self.interval_index {
            self.end_interval(sink)?;
            self.interval_index = index;
        }
        Ok(())
    }

    pub(super) fn end_interval(&mut self, sink: &mut impl Sink) -> io::Result<()> {
        let start_us = self.anchor.origin_us() + self.interval_index * self.interval_us;
        let end_us = start_us + self.interval_us;
        let sample = self.meter.end_interval();
        sink.report(Event::Received(ReceivedInterval {
            index: self.interval_index,
            messages: std::mem::take(&mut self.interval_messages),
            latencies: sample.latencies.clone(),
            lag_us: self.last_due_us.map(|due_us| end_us - due_us),
            is_behind: self.catch_up.as_ref().is_some_and(CatchUp::is_behind),
            rss_bytes: rss_bytes(),
        }));
        sink.interval(start_us, self.interval_us, &sample)
    }

    /// Writes a row with the final values, unless the last message already had one.
    pub(super) fn last_row(&mut self, sink: &mut impl Sink) -> io::Result<()> {
        if self.until_row == self.settings.log_frequency.max(1) {
            Ok(())
        } else {
            self.row(sink)
        }
    }

    pub(super) fn into_summary(self, ended: Ended, closed: Closed) -> Consumed {
        let (warmup, beyond_window) = (
            self.meter.warmup_messages(),
            self.meter.messages_beyond_window(),
        );
        // If the consumer got only a part of the messages, another one may have received the end of
        // a stream.
        let knows_ends = ended == Ended::EndOfStream && !self.ledger.is_part();
        let open_streams = if knows_ends {
            self.open_streams()
        } else {
            Vec::new()
        };
        let is_any_sending = open_streams.iter().any(|open| open.is_sending);
        let ended = if is_any_sending {
            Ended::StillSending
        } else {
            ended
        };
        let total = self.meter.into_total();
        let receiving_ns =
            self.last_delivery_ns - self.first_delivery_ns.unwrap_or(self.last_delivery_ns);
        let summary = ConsumerSummary {
            ended,
            received: self.received,
            warmup,
            beyond_window,
            latency: total.latencies.summary(),
            percentiles: self.settings.percentiles.of(&total.latencies),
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

/// Splits sequence numbers into runs of consecutive ones: (first, length). A whole file of an s3mq
/// producer is one run.
fn runs(numbers: &[i64]) -> impl Iterator<Item = (u64, u64)> {
    numbers
        .chunk_by(|a, b| a.checked_add(1) == Some(*b))
        .filter_map(|run| Some((u64::try_from(*run.first()?).ok()?, run.len() as u64)))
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
