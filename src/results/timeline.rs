//! Merges the timelines of all processes of a step. Every process counts its intervals from the
//! same clock anchor, so intervals with the same index cover the same time. Their counts are
//! summed, and their histograms merged. An interval is closed once every running process has
//! reported it. Only open intervals keep separate histograms.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::measure::{
    CommitHistory, Latencies, LatencySummary, PercentileRow, Percentiles, Sections,
};
use crate::results::events::{Averaged, ReceivedInterval, SentInterval};
use crate::results::groups::received_by_all;
use crate::results::result::{BesidePause, PauseEffect};

/// The figures of one interval of the timeline, merged over all processes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct TimelineRow {
    /// The end of the interval, in seconds since the start of the first one.
    pub(crate) time_from_start_seconds: f64,
    /// Messages handed over in the interval.
    pub(crate) sent: u64,
    /// Messages delivered in the interval, summed over all consumers.
    pub(crate) received: u64,
    /// The number of sent messages that at least one consumer group had not received by the end of
    /// the interval.
    pub(crate) backlog: u64,
    /// The same backlog, on average over the interval's time. A backlog rises and falls with each
    /// commit, so its value at one moment depends on where in a commit interval that moment lies.
    pub(crate) mean_backlog: f64,
    /// The messages that were due at the end of the interval, and that no producer had taken yet.
    pub(crate) overdue: u64,
    /// Latencies of the messages delivered in the interval, without the warm-up.
    pub(crate) latency: Option<LatencySummary>,
    /// The latency at each percentile that the user chose, in microseconds; empty if nothing was
    /// measured.
    pub(crate) percentiles_us: Vec<u64>,
    /// The largest lag of any consumer at the end of the interval, in microseconds: how long ago
    /// its last delivered message was due.
    pub(crate) lag_us: Option<i64>,
    /// Whether a consumer was paused, or still catching up after its pause, at the start or the end
    /// of the interval.
    pub(crate) is_paused: bool,
    /// For the messages handed over in the interval, the delays between due time and hand-over.
    pub(crate) send_delay: Option<LatencySummary>,
    /// Checkpoints that began in the interval.
    pub(crate) checkpoints: u64,
    /// The largest resident set size of any producer at the end of the interval; 0 if unknown.
    pub(crate) producer_rss_bytes: u64,
    /// The largest resident set size of any consumer at the end of the interval; 0 if unknown.
    pub(crate) consumer_rss_bytes: u64,
}

/// The index of the consumer that `--consumer-pause` pauses.
const PAUSING_CONSUMER: usize = 0;

/// Builds a step's timeline from the intervals that its running processes report.
pub(crate) struct Timeline {
    interval_us: i64,
    percentiles: Percentiles,
    /// The intervals that are not closed yet, by index.
    open: BTreeMap<i64, Interval>,
    /// The index of the first closed interval.
    first_index: Option<i64>,
    /// The messages handed over in all closed intervals.
    sent: u64,
    /// The messages that were due and not handed over at the end of the last closed interval.
    overdue: u64,
    consumers: Vec<ConsumerProgress>,
    /// The latencies of all closed intervals.
    latencies: Latencies,
    /// The latency histograms of consecutive periods, from which confidence intervals are
    /// calculated.
    pub(crate) sections: Sections,
    /// Whether the pausing consumer was paused or catching up at the end of the last closed
    /// interval.
    is_behind: bool,
    during_pause: PauseLatencies,
    outside_pause: PauseLatencies,
    commits: CommitHistory,
    rows: Vec<TimelineRow>,
    cumulative: Vec<PercentileRow>,
}

/// Accumulates the processes' reports for an open interval. Histograms are merged on arrival.
/// Otherwise, one late process would keep the histograms of all other processes in memory.
#[derive(Default)]
struct Interval {
    /// The row, without the values that are computed when the interval is closed.
    row: TimelineRow,
    /// The sum of the producers' [`Averaged::mean_messages`].
    mean_sent: f64,
    overdue_change: i64,
    send_delays: Latencies,
    put_times: Latencies,
    latencies: Latencies,
    pause_latencies: PauseLatencies,
    /// Whether the pausing consumer is paused or catching up; `None` if it has not reported.
    is_behind: Option<bool>,
    has_producer_report: bool,
    consumer_reports: Vec<ConsumerReport>,
}

/// One consumer's message count and lag in an interval.
struct ConsumerReport {
    /// The consumer's index.
    consumer: usize,
    messages: u64,
    mean_messages: f64,
    lag_us: Option<i64>,
}

/// The latencies and commit durations that show whether pausing one consumer slows down the other
/// processes.
#[derive(Default)]
struct PauseLatencies {
    /// The latencies of the consumers that don't pause.
    latencies: Latencies,
    commit_times: Latencies,
}

impl PauseLatencies {
    fn merge(&mut self, other: &Self) {
        self.latencies.merge(&other.latencies);
        self.commit_times.merge(&other.commit_times);
    }

    fn summary(&self) -> BesidePause {
        BesidePause {
            other_consumers: self.latencies.summary(),
            commit_time: self.commit_times.summary(),
        }
    }
}

/// A consumer's cumulative message count and its lag, as of the last closed interval.
struct ConsumerProgress {
    group: usize,
    messages: u64,
    lag_us: Option<i64>,
    /// The index of the interval in which the consumer lost its lease, if it has.
    left_in: Option<i64>,
}

impl ConsumerProgress {
    fn has_left_before(&self, index: i64) -> bool {
        self.left_in.is_some_and(|left_in| left_in < index)
    }
}

/// A finished timeline.
pub(crate) struct WholeTimeline {
    /// One row for each interval.
    pub(crate) rows: Vec<TimelineRow>,
    /// Cumulative percentiles at the end of each interval, starting with the first in which
    /// something was measured.
    pub(crate) cumulative: Vec<PercentileRow>,
    /// The start of the first interval, in microseconds since the anchor; `None` if nothing was
    /// sent.
    pub(crate) start_us: Option<i64>,
    /// How pausing a consumer affected the other processes; `None` if no consumer paused.
    pub(crate) pause_effect: Option<PauseEffect>,
    pub(crate) sections: Sections,
    pub(crate) commits: CommitHistory,
}

impl Timeline {
    /// Creates an empty timeline. `groups` gives the group of each consumer.
    pub(crate) fn new(
        interval: Duration,
        percentiles: Percentiles,
        groups: impl Iterator<Item = usize>,
        sections: Sections,
    ) -> Self {
        Self {
            interval_us: (interval.as_micros() as i64).max(1),
            percentiles,
            open: BTreeMap::new(),
            first_index: None,
            sent: 0,
            overdue: 0,
            consumers: groups
                .map(|group| ConsumerProgress {
                    group,
                    messages: 0,
                    lag_us: None,
                    left_in: None,
                })
                .collect(),
            sections,
            latencies: Latencies::default(),
            is_behind: false,
            during_pause: PauseLatencies::default(),
            outside_pause: PauseLatencies::default(),
            commits: CommitHistory::default(),
            rows: Vec::new(),
            cumulative: Vec::new(),
        }
    }

    /// Adds an interval that a producer reported.
    pub(crate) fn sent(&mut self, sent: Averaged<SentInterval>) {
        let SentInterval {
            index,
            messages,
            overdue_change,
            send_delays,
            commit_times,
            put_times,
            rss_bytes,
        } = sent.interval;
        let open = self.open.entry(index).or_default();
        open.has_producer_report = true;
        open.mean_sent += sent.mean_messages;
        open.row.sent += messages;
        open.overdue_change += overdue_change;
        open.row.producer_rss_bytes = open.row.producer_rss_bytes.max(rss_bytes);
        open.send_delays.merge(&send_delays);
        open.put_times.merge(&put_times);
        open.pause_latencies.commit_times.merge(&commit_times);
    }

    /// Adds an interval that a consumer reported. Consumers are counted from 0.
    pub(crate) fn received(&mut self, consumer: usize, received: Averaged<ReceivedInterval>) {
        let ReceivedInterval {
            index,
            messages,
            latencies,
            lag_us,
            is_behind,
            rss_bytes,
        } = received.interval;
        let open = self.open.entry(index).or_default();
        open.row.received += messages;
        open.row.consumer_rss_bytes = open.row.consumer_rss_bytes.max(rss_bytes);
        open.latencies.merge(&latencies);
        if consumer == PAUSING_CONSUMER {
            open.is_behind = Some(is_behind);
        } else {
            open.pause_latencies.latencies.merge(&latencies);
        }
        open.consumer_reports.push(ConsumerReport {
            consumer,
            messages,
            mean_messages: received.mean_messages,
            lag_us,
        });
    }

    /// Notes that a consumer has lost its lease in the interval `index`.
    pub(crate) fn lost_lease(&mut self, consumer: usize, index: i64) {
        self.consumers[consumer].left_in = Some(index);
    }

    /// The last closed interval.
    pub(crate) fn last(&self) -> Option<&TimelineRow> {
        self.rows.last()
    }

    /// Whether messages are waiting for more than twice the p99 so far. The latencies and the trend
    /// show such a stall only once it is over.
    pub(crate) fn is_stalled(&self) -> bool {
        let (Some(row), Some(latency)) = (self.last(), self.latencies.summary()) else {
            return false;
        };
        let is_late = row
            .lag_us
            .is_some_and(|lag_us| lag_us as f64 > 2.0 * latency.p99_us as f64);
        // Rare messages make the lag long too, but they are delivered before the next is sent.
        is_late && row.backlog > row.received.max(1)
    }

    /// Whether a consumer was paused or catching up in the last closed interval in which messages
    /// were sent.
    pub(crate) fn is_paused_while_sending(&self) -> bool {
        self.rows
            .iter()
            .rfind(|row| row.sent > 0)
            .is_some_and(|row| row.is_paused)
    }

    /// Closes the intervals up to `last_index`, which all running processes have reported.
    /// Consumers start before producers, so intervals before a producer's first report are dropped.
    pub(crate) fn close_through(&mut self, last_index: i64) {
        while let Some(oldest) = self.open.first_entry()
            && *oldest.key() <= last_index
        {
            let (index, interval) = oldest.remove_entry();
            if self.first_index.is_none() && !interval.has_producer_report {
                continue;
            }

            let first_index = *self.first_index.get_or_insert(index);
            // An interval that no process reported still gets a row.
            while first_index + (self.rows.len() as i64) < index {
                self.close(Interval::default());
            }
            self.close(interval);
        }
    }

    /// Closes the oldest open interval: appends its row to the timeline, and adds it to the
    /// cumulative figures.
    fn close(&mut self, interval: Interval) {
        let mean_backlog = self.mean_backlog(&interval);
        self.sent += interval.row.sent;
        self.overdue = self.overdue.saturating_add_signed(interval.overdue_change);
        self.advance_consumers(&interval.consumer_reports);
        let was_behind = self.is_behind;
        self.is_behind = interval.is_behind.unwrap_or(was_behind);

        let mut row = self.next_row(&interval);
        row.mean_backlog = mean_backlog;
        row.is_paused = was_behind || self.is_behind;
        self.accumulate_latencies(&interval, &row);
        self.commits
            .add_interval(&interval.pause_latencies.commit_times, &interval.put_times);
        self.rows.push(row);
    }

    /// Builds the row of the interval that is being closed. The cumulative message counts must
    /// already include that interval.
    fn next_row(&self, interval: &Interval) -> TimelineRow {
        let end_seconds = (self.rows.len() + 1) as f64 * self.interval_us as f64 / 1e6;
        let percentiles = self.percentiles.of(&interval.latencies);
        TimelineRow {
            time_from_start_seconds: end_seconds,
            backlog: self.backlog(),
            overdue: self.overdue,
            lag_us: self.largest_lag_us(),
            send_delay: interval.send_delays.summary(),
            latency: interval.latencies.summary(),
            percentiles_us: percentiles.iter().map(|chosen| chosen.us).collect(),
            ..interval.row.clone()
        }
    }

    /// Merges an interval's histograms into those of the whole step. `row` is the interval's row,
    /// which must not have been appended yet.
    fn accumulate_latencies(&mut self, interval: &Interval, row: &TimelineRow) {
        // An interval of the warm-up has no latencies.
        let is_measured = row.latency.is_some();
        if row.is_paused {
            self.during_pause.merge(&interval.pause_latencies);
        } else if is_measured {
            self.outside_pause.merge(&interval.pause_latencies);
        }

        if is_measured {
            let length = Duration::from_micros(self.interval_us as u64);
            let start = length * self.rows.len() as u32;
            self.sections
                .interval(start, length)
                .merge(&interval.latencies);
        }

        self.latencies.merge(&interval.latencies);
        if let Some(cumulative) = PercentileRow::of(&self.latencies, row.time_from_start_seconds) {
            self.cumulative.push(cumulative);
        }
    }

    /// Updates each consumer's cumulative message count and lag from one interval's `reports`.
    fn advance_consumers(&mut self, reports: &[ConsumerReport]) {
        // A consumer's lag grows while nothing is delivered to it.
        for consumer in &mut self.consumers {
            if let Some(lag_us) = &mut consumer.lag_us {
                *lag_us += self.interval_us;
            }
        }
        for report in reports {
            let consumer = &mut self.consumers[report.consumer];
            consumer.messages += report.messages;
            consumer.lag_us = report.lag_us.or(consumer.lag_us);
        }
    }

    /// The largest lag in the interval that is being closed. A consumer that has lost its lease
    /// doesn't count while another consumer is left to take its messages.
    fn largest_lag_us(&self) -> Option<i64> {
        let index = self.first_index? + self.rows.len() as i64;
        let mut largest_us = None;
        for consumer in &self.consumers {
            let is_successor = |other: &ConsumerProgress| {
                other.group == consumer.group && !other.has_left_before(index)
            };
            let is_replaced =
                consumer.has_left_before(index) && self.consumers.iter().any(is_successor);
            if !is_replaced {
                largest_us = largest_us.max(consumer.lag_us);
            }
        }
        largest_us
    }

    /// The messages handed over so far that not every group of consumers has received.
    fn backlog(&self) -> u64 {
        let received = self
            .consumers
            .iter()
            .map(|consumer| (consumer.group, consumer.messages));
        self.sent.saturating_sub(received_by_all(received))
    }

    /// The mean backlog during the interval that is being closed. The cumulative message counts must
    /// not include that interval yet.
    fn mean_backlog(&self, interval: &Interval) -> f64 {
        let mut received = Vec::new();
        for consumer in &self.consumers {
            received.push((consumer.group, consumer.messages as f64));
        }
        for report in &interval.consumer_reports {
            let group = self.consumers[report.consumer].group;
            received.push((group, report.mean_messages));
        }
        let sent = self.sent as f64 + interval.mean_sent;
        (sent - received_by_all(received.into_iter())).max(0.0)
    }

    /// Closes all intervals and returns the timeline. `checkpoints` has the start of each
    /// checkpoint, in microseconds since the anchor.
    pub(crate) fn end(mut self, checkpoints: impl Iterator<Item = i64>) -> WholeTimeline {
        self.close_through(i64::MAX);

        let first_index = self.first_index.unwrap_or_default();
        for began_us in checkpoints {
            let index = began_us.div_euclid(self.interval_us);
            if let Ok(position) = usize::try_from(index - first_index)
                && let Some(row) = self.rows.get_mut(position)
            {
                row.checkpoints += 1;
            }
        }

        let start_us = self.first_index.map(|index| index * self.interval_us);
        let has_pause = self.rows.iter().any(|row| row.is_paused);
        let pause_effect = has_pause.then(|| PauseEffect {
            during_pause: self.during_pause.summary(),
            otherwise: self.outside_pause.summary(),
        });
        WholeTimeline {
            rows: self.rows,
            cumulative: self.cumulative,
            start_us,
            pause_effect,
            sections: self.sections,
            commits: self.commits,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::measure::Pacing;

    const SECOND: Duration = Duration::from_secs(1);

    fn latencies(values_us: &[i64]) -> Latencies {
        let mut latencies = Latencies::default();
        for &us in values_us {
            latencies.record(us, 1);
        }
        latencies
    }

    fn sent(index: i64, messages: u64) -> SentInterval {
        SentInterval {
            index,
            messages,
            overdue_change: 0,
            send_delays: latencies(&[]),
            commit_times: latencies(&[]),
            put_times: latencies(&[]),
            rss_bytes: 5_000,
        }
    }

    fn received(index: i64, messages: u64, lag_us: Option<i64>) -> ReceivedInterval {
        ReceivedInterval {
            index,
            messages,
            latencies: latencies(&[]),
            lag_us,
            is_behind: false,
            rss_bytes: 7_000,
        }
    }

    /// A timeline with this many consumers, each in a group of its own.
    fn timeline(consumers: usize) -> Timeline {
        let sections = Sections::new(SECOND, Pacing::Even);
        Timeline::new(SECOND, Percentiles::default(), 0..consumers, sections)
    }

    /// The main columns of each row, so that a test can write what it expects as a table.
    fn flat(rows: &[TimelineRow]) -> Vec<(f64, u64, u64, u64, Option<i64>)> {
        rows.iter()
            .map(|row| {
                (
                    row.time_from_start_seconds,
                    row.sent,
                    row.received,
                    row.backlog,
                    row.lag_us,
                )
            })
            .collect()
    }

    #[test]
    fn merges_intervals_by_time_and_fills_gaps_with_zeros() {
        let mut timeline = timeline(1);
        for interval in [
            received(8, 0, None),
            received(11, 120, Some(300_000)),
            received(14, 130, Some(90_000)),
        ] {
            timeline.received(0, interval.into());
        }
        timeline.close_through(9);
        for interval in [sent(10, 100), sent(11, 100), sent(12, 50)] {
            timeline.sent(interval.into());
        }

        let ended = timeline.end([11_500_000, 12_000_000, 12_999_999, 3].into_iter());

        assert_eq!(
            flat(&ended.rows),
            [
                (1.0, 100, 0, 100, None),
                (2.0, 100, 120, 80, Some(300_000)),
                (3.0, 50, 0, 130, Some(1_300_000)),
                (4.0, 0, 0, 130, Some(2_300_000)),
                (5.0, 0, 130, 0, Some(90_000)),
            ]
        );
        let checkpoints: Vec<_> = ended.rows.iter().map(|row| row.checkpoints).collect();
        assert_eq!(checkpoints, [0, 1, 2, 0, 0]);
        assert_eq!(ended.start_us, Some(10_000_000));
    }

    #[test]
    fn the_backlog_is_that_of_the_slowest_consumer() {
        let mut timeline = timeline(2);
        timeline.sent(sent(0, 100).into());
        timeline.sent(sent(0, 100).into());
        for (consumer, messages, lag_us) in [(0, 190, 10), (1, 70, 30)] {
            timeline.received(consumer, received(0, messages, Some(lag_us)).into());
        }
        let rows = timeline.end(std::iter::empty()).rows;
        assert_eq!(flat(&rows), [(1.0, 200, 260, 130, Some(30))]);
    }

    #[test]
    fn percentiles_come_from_merged_histograms() {
        let mut timeline = timeline(2);
        timeline.sent(sent(0, 6).into());
        for (consumer, us) in [(0, [10, 20, 30]), (1, [500, 600, 700])] {
            let latencies = latencies(&us);
            timeline.received(
                consumer,
                ReceivedInterval {
                    latencies,
                    ..received(0, 3, None)
                }
                .into(),
            );
        }
        timeline.received(0, received(1, 0, None).into());
        let ended = timeline.end(std::iter::empty());
        // The latencies are 10, 20, 30, 500, 600 and 700.
        assert_eq!(ended.rows[0].percentiles_us, [30, 600, 700, 700, 700]);
        assert!(ended.rows[1].percentiles_us.is_empty());
        let p50: Vec<_> = ended
            .cumulative
            .iter()
            .map(|row| row.percentiles_seconds[0])
            .collect();
        assert_eq!(p50, [30e-6, 30e-6]);
    }

    #[test]
    fn separates_latencies_during_a_pause_from_the_rest() {
        let mut timeline = timeline(2);
        for index in 0..9 {
            let us = 1_000 * (index + 1);
            timeline.sent(
                SentInterval {
                    commit_times: latencies(&[us]),
                    ..sent(index, 10)
                }
                .into(),
            );

            // The consumer pauses in interval 2, reports nothing in 4, and has caught up in 6.
            let is_behind = (2..6).contains(&index);
            if index != 4 {
                timeline.received(
                    0,
                    ReceivedInterval {
                        is_behind,
                        ..received(index, 10, None)
                    }
                    .into(),
                );
            }

            // Interval 0 is within the warm-up.
            let latencies = latencies(if index == 0 {
                &[]
            } else {
                std::slice::from_ref(&us)
            });
            timeline.received(
                1,
                ReceivedInterval {
                    latencies,
                    ..received(index, 10, None)
                }
                .into(),
            );
        }

        let ended = timeline.end(std::iter::empty());

        let paused: Vec<_> = ended.rows.iter().map(|row| row.is_paused).collect();
        assert_eq!(
            paused,
            [false, false, true, true, true, true, true, false, false]
        );

        let PauseEffect {
            during_pause,
            otherwise,
        } = ended.pause_effect.unwrap();
        for (beside, count, min_us, max_us) in [
            (during_pause, 5, 3_000, 7_000),
            (otherwise, 3, 2_000, 9_000),
        ] {
            for figures in [beside.other_consumers, beside.commit_time] {
                let figures = figures.unwrap();
                assert_eq!(figures.count, count);
                assert_eq!(figures.min_us, min_us);
                assert_eq!(figures.max_us, max_us);
            }
        }
    }

    #[test]
    fn a_closed_interval_holds_no_histogram() {
        let mut timeline = timeline(1);
        for index in 0..1_000 {
            timeline.sent(sent(index, 1).into());
            timeline.close_through(index);
            assert!(timeline.open.is_empty());
        }
        assert_eq!(
            timeline
                .end(std::iter::empty())
                .rows
                .last()
                .map(|row| row.backlog),
            Some(1_000)
        );
    }

    #[test]
    fn nothing_sent_has_no_timeline() {
        let mut timeline = timeline(1);
        timeline.received(0, received(3, 0, None).into());

        let ended = timeline.end(std::iter::empty());

        assert!(ended.rows.is_empty());
        assert!(ended.start_us.is_none());
    }
}
