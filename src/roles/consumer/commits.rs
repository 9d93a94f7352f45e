//! How late each commit comes, for the trend that decides the verdict.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::measure::{Commit, Lateness};
use s3mq_clock::Anchor;

/// Follows the commits that a consumer of a bench gets.
pub(super) struct Commits {
    interval_us: i64,
    /// When the first batch of each producer was closed. Its commit intervals end at whole
    /// intervals from then.
    first_sealed_us: BTreeMap<i32, i64>,
    received: u64,
    pub(super) lateness: Lateness,
}

impl Commits {
    pub(super) fn new(interval: Duration) -> Self {
        Self {
            interval_us: (interval.as_micros() as i64).max(1),
            first_sealed_us: BTreeMap::new(),
            received: 0,
            // The consumer only collects the points. The bench calculates their trend.
            lateness: Lateness::new(interval, false),
        }
    }

    /// Notes that a batch was delivered just now. Its newest message was due at `due_us`. If the
    /// transport has commits, `sealed` is the batch's producer and the time at which the batch was
    /// closed.
    pub(super) fn delivered(
        &mut self,
        anchor: &Anchor,
        messages: u64,
        due_us: i64,
        sealed: Option<(i32, i64)>,
    ) {
        // The wait for the end of the interval is part of the schedule. With few messages, it
        // drifts from commit to commit.
        let ready_us = sealed.map_or(due_us, |(producer, sealed_us)| {
            let first_us = *self.first_sealed_us.entry(producer).or_insert(sealed_us);
            sealed_us
                .min(due_us + (first_us - due_us).rem_euclid(self.interval_us))
                .max(first_us.min(sealed_us))
        });
        self.received += messages;
        let [ready, delivered] =
            [ready_us, anchor.now_us()].map(|us| anchor.since_us(us) as f64 / 1e6);
        self.lateness.add(Commit {
            messages: messages as f64,
            ready,
            delivered,
            received: self.received as f64,
        });
    }
}
