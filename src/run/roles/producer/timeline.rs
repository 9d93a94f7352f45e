//! A producer's timeline: the number of messages and their send delays in each interval.

use std::time::Duration;

use tokio::sync::mpsc::UnboundedSender;

use crate::base::measure::Latencies;
use crate::base::system::machine::rss_bytes;
use crate::results::events::{Averaged, SentInterval, share_left};
use s3mq_clock::Anchor;

/// Counts the messages that the pacer hands over, and reports them at the end of each interval.
#[derive(Debug)]
pub(super) struct Timeline {
    anchor: Anchor,
    interval_us: i64,
    /// The channel to which completed intervals are sent.
    ended: UnboundedSender<Averaged<SentInterval>>,
    /// The number of the current interval, counted from the anchor.
    index: i64,
    messages: u64,
    mean_messages: f64,
    /// The messages that are due and not handed over, now and at the start of the interval.
    pub(super) overdue: u64,
    overdue_before: u64,
    /// The share of the interval that was left at the last call of [`Self::advance`].
    share_left: f64,
    delays: Latencies,
    /// The merged send delays of all completed intervals.
    ended_delays: Latencies,
}

impl Timeline {
    /// Creates a timeline that starts at `start_ns` of the monotonic clock.
    pub(super) fn new(
        anchor: &Anchor,
        start_ns: u64,
        interval: Duration,
        ended: UnboundedSender<Averaged<SentInterval>>,
    ) -> Self {
        let interval_us = (interval.as_micros() as i64).max(1);
        let index = anchor
            .since_us(anchor.at_us(start_ns))
            .div_euclid(interval_us);
        Self {
            anchor: anchor.clone(),
            interval_us,
            ended,
            index,
            messages: 0,
            mean_messages: 0.0,
            overdue: 0,
            overdue_before: 0,
            share_left: 0.0,
            delays: Latencies::default(),
            ended_delays: Latencies::default(),
        }
    }

    /// Ends the intervals that are over at `now_ns` of the monotonic clock. `overdue_at` counts the
    /// messages that were due at a time in Unix microseconds, and still aren't handed over.
    pub(super) fn advance(&mut self, now_ns: u64, overdue_at: impl Fn(i64) -> u64) {
        let since_anchor_us = self.anchor.since_us(self.anchor.at_us(now_ns));
        self.share_left = share_left(since_anchor_us, self.interval_us);
        while self.index < since_anchor_us.div_euclid(self.interval_us) {
            let end_us = self.anchor.origin_us() + (self.index + 1) * self.interval_us;
            self.overdue = overdue_at(end_us - 1);
            self.end();
            self.index += 1;
        }
    }

    /// Records that `count` messages were handed over, each `delay_us` after it was due.
    pub(super) fn record(&mut self, delay_us: i64, count: u64) {
        self.record_unscheduled(count);
        self.delays.record(delay_us, count);
    }

    /// Records that `count` messages of a flood were handed over. They have no delay, because a
    /// flood has no schedule.
    pub(super) fn record_unscheduled(&mut self, count: u64) {
        self.messages += count;
        self.mean_messages += count as f64 * self.share_left;
    }

    /// The send delays of all intervals so far, including the current interval.
    pub(super) fn delays(&self) -> Latencies {
        let mut delays = self.ended_delays.clone();
        delays.merge(&self.delays);
        delays
    }

    /// Reports the current interval, complete or not.
    fn end(&mut self) {
        let delays = std::mem::take(&mut self.delays);
        self.ended_delays.merge(&delays);
        let messages = std::mem::take(&mut self.messages);
        let overdue_change = self.overdue as i64 - self.overdue_before as i64;
        self.overdue_before = self.overdue;
        let interval = SentInterval {
            index: self.index,
            messages,
            overdue_change,
            send_delays: delays,
            commit_times: Latencies::default(),
            put_times: Latencies::default(),
            rss_bytes: rss_bytes(),
        };
        // Sending fails only if the role has ended, and the interval is then no longer needed.
        let _ = self.ended.send(Averaged {
            interval,
            mean_messages: std::mem::take(&mut self.mean_messages),
        });
    }
}

impl Drop for Timeline {
    fn drop(&mut self) {
        self.end();
    }
}
