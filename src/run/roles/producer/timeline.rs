//! A producer's timeline: the number of messages and their send delays in each interval.

use std::time::Duration;

use tokio::sync::mpsc::UnboundedSender;

use crate::measure::Latencies;
use crate::model::events::{Averaged, SentInterval, share_left};
use crate::system::machine::rss_bytes;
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
            share_left: 0.0,
            delays: Latencies::default(),
            ended_delays: Latencies::default(),
        }
    }

    /// Ends the current interval if it is over at `now_ns` of the monotonic clock.
    pub(super) fn advance(&mut self, now_ns: u64) {
        let since_anchor_us = self.anchor.since_us(self.anchor.at_us(now_ns));
        self.share_left = share_left(since_anchor_us, self.interval_us);
        let index = since_anchor_us.div_euclid(self.interval_us);
        if index != self.index {
            self.end();
            self.index = index;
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
        let interval = SentInterval {
            index: self.index,
            messages,
            send_delays: delays,
            commit_times: Latencies::default(),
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
