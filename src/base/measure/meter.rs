//! The latencies of one run without the warm-up: cumulative percentiles at any time, and the
//! latencies of each interval.

use std::ops::Range;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::latency::Latencies;
use super::repeats::Repeats;
use super::stages::{Stage, Waterfall};

/// The percentiles in a `{rate}.csv`, in the order of its columns.
pub(crate) const REPORTED_PERCENTILES: [f64; 5] = [50.0, 75.0, 85.0, 95.0, 99.0];

/// One row of a `{rate}.csv`: cumulative since the warm-up.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct PercentileRow {
    /// Seconds since the consumer started.
    pub time_from_start_seconds: f64,
    /// The values of [`REPORTED_PERCENTILES`], in seconds.
    pub percentiles_seconds: [f64; 5],
}

impl PercentileRow {
    /// The row for these latencies; `None` if there are none.
    pub(crate) fn of(latencies: &Latencies, time_from_start_seconds: f64) -> Option<Self> {
        let mut percentiles_seconds = [0.0; 5];
        for (value, percentile) in percentiles_seconds.iter_mut().zip(REPORTED_PERCENTILES) {
            *value = latencies.percentile_us(percentile)? as f64 / 1e6;
        }
        Some(Self {
            time_from_start_seconds,
            percentiles_seconds,
        })
    }
}

/// Latencies and stages of the same messages.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Sample {
    /// The latencies from due to delivered.
    pub latencies: Latencies,
    /// The same latencies by stage.
    pub stages: Waterfall,
    /// The latencies from handed over to delivered, for messages with a known hand-over.
    pub since_handed_over: Latencies,
}

impl Sample {
    /// Adds the messages of `other`.
    pub(crate) fn merge(&mut self, other: &Self) {
        self.latencies.merge(&other.latencies);
        self.stages.merge(&other.stages);
        self.since_handed_over.merge(&other.since_handed_over);
    }
}

/// Collects the latency of each message, and the time that it spent in each stage.
#[derive(Clone, Debug, Default)]
pub(crate) struct Meter {
    /// A message is measured if its due time lies in this range, in microseconds after
    /// `first_due_us`.
    window: Range<i64>,
    first_due_us: Option<i64>,
    warmup_messages: u64,
    messages_beyond_window: u64,
    /// The merged measurements of all completed intervals.
    ended: Sample,
    /// The measurements of the current interval, except those still in `pending`.
    interval: Sample,
    /// The most recent latencies, which all have the same value and are not yet in a histogram.
    pending: Repeats,
    /// The buffer of `so_far()`, kept to reuse its memory.
    so_far: Latencies,
}

impl Meter {
    /// Creates a meter for the messages that are due within `window`. The window is given in
    /// microseconds after the first message's due time.
    pub(crate) fn new(window: Range<i64>) -> Self {
        Self {
            window,
            ..Self::default()
        }
    }

    /// Sets the due time from which the measurement window is counted. This is needed because the
    /// run's first message may go to another consumer.
    pub(crate) fn begin_at(&mut self, first_due_us: i64) {
        self.first_due_us = Some(first_due_us);
    }

    /// Disables the warm-up, for a consumer that is assumed to have joined after the run's warm-up.
    pub(crate) fn skip_warmup(&mut self) {
        self.window.start = 0;
    }

    /// Records that `count` messages due at `due_us` were received at `received_us`, both in Unix
    /// microseconds. Returns whether they are measured. That depends on when they were *due*,
    /// however late they came.
    pub(crate) fn record(&mut self, due_us: i64, received_us: i64, count: u64) -> bool {
        let first_due_us = *self.first_due_us.get_or_insert(due_us);
        let since_first_us = due_us.saturating_sub(first_due_us);
        // `since_first_us` is negative for a message that a later message has overtaken. Such a
        // message belongs to the warm-up if there is a warm-up, and is measured otherwise.
        if since_first_us < self.window.start && self.window.start > 0 {
            self.warmup_messages += count;
            return false;
        }
        if since_first_us >= self.window.end {
            self.messages_beyond_window += count;
            return false;
        }

        let latency_us = received_us.saturating_sub(due_us);
        if let Some((earlier_us, earlier_count)) = self.pending.add(latency_us, count) {
            self.interval.latencies.record(earlier_us, earlier_count);
        }
        true
    }

    /// Records that `count` measured messages spent `us` microseconds in a stage.
    pub(crate) fn record_stage(&mut self, stage: Stage, us: i64, count: u64) {
        self.interval.stages.record(stage, us, count);
    }

    /// Records that `count` measured messages took `us` microseconds from being handed over to
    /// being delivered.
    pub(crate) fn record_since_handed_over(&mut self, us: i64, count: u64) {
        self.interval.since_handed_over.record(us, count);
    }

    fn flush_pending(&mut self) {
        if let Some((latency_us, count)) = self.pending.end() {
            self.interval.latencies.record(latency_us, count);
        }
    }

    /// Ends an interval of the timeline and returns what was measured in it.
    pub(crate) fn end_interval(&mut self) -> Sample {
        self.flush_pending();
        let interval = std::mem::take(&mut self.interval);
        self.ended.merge(&interval);
        interval
    }

    /// Messages left out as warm-up.
    pub(crate) fn warmup_messages(&self) -> u64 {
        self.warmup_messages
    }

    /// Messages left out because they were due after the window.
    pub(crate) fn messages_beyond_window(&self) -> u64 {
        self.messages_beyond_window
    }

    /// The cumulative percentiles so far, as a row of `{rate}.csv`; `None` if nothing was measured
    /// yet.
    pub(crate) fn row(&mut self, time_from_start_seconds: f64) -> Option<PercentileRow> {
        PercentileRow::of(self.so_far(), time_from_start_seconds)
    }

    /// All latencies that were measured so far.
    pub(crate) fn so_far(&mut self) -> &Latencies {
        self.flush_pending();
        // The histograms are added up here, a few times a second, and not with every message.
        let latencies = &mut self.so_far;
        latencies.clear();
        latencies.merge(&self.ended.latencies);
        latencies.merge(&self.interval.latencies);
        latencies
    }

    /// Everything that was measured.
    pub(crate) fn into_total(mut self) -> Sample {
        self.end_interval();
        self.ended
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_goes_by_due_time() {
        let mut meter = Meter::new(1_000..3_000);

        assert!(!meter.record(10_000, 99_000, 1)); // first: the warm-up ends at 11,000
        assert!(!meter.record(10_999, 99_000, 1)); // due within it, came long after: left out
        assert!(meter.row(0.0).is_none());

        assert!(meter.record(11_000, 11_500, 1)); // due at its end: counts
        assert!(meter.record(12_000, 11_900, 1)); // a clock ran back: counted apart
        assert!(!meter.record(13_000, 13_001, 1)); // due at the end of the window: left out

        assert_eq!(meter.warmup_messages(), 2);
        assert_eq!(meter.messages_beyond_window(), 1);
        assert_eq!(meter.row(2.5).unwrap().percentiles_seconds, [0.0005; 5]);
        let total = meter.into_total().latencies;
        assert_eq!(total.count(), 1);
        assert_eq!(total.negative(), 1);
    }

    #[test]
    fn without_a_warm_up_every_message_counts() {
        let mut meter = Meter::new(0..i64::MAX);
        meter.record(10_000, 10_400, 1);
        assert!(meter.record(9_000, 9_400, 1)); // another producer's, due before the first that came
        assert_eq!(meter.warmup_messages(), 0);
        assert_eq!(meter.into_total().latencies.summary().unwrap().p50_us, 400);
    }

    #[test]
    fn the_intervals_add_up_to_the_total() {
        let mut meter = Meter::new(0..i64::MAX);
        let mut sum = Sample::default();

        for interval in 0..4 {
            for message in 0..1_000 {
                let due_us = interval * 1_000 + message;
                let latency_us = 100 + message / 7 * interval;
                assert!(meter.record(due_us, due_us + latency_us, 1));
                meter.record_stage(Stage::Sealed, latency_us - 40, 1);
                meter.record_stage(Stage::Delivered, 40, 1);
            }
            sum.merge(&meter.end_interval());
        }

        let total = meter.into_total();
        assert_eq!(total.latencies.summary(), sum.latencies.summary());
        assert_eq!(total.stages.summary(), sum.stages.summary());
        let stages: f64 = total
            .stages
            .summary()
            .iter()
            .map(|stage| stage.mean_us)
            .sum();
        assert!((stages - total.latencies.summary().unwrap().mean_us).abs() < 1e-6);
    }
}
