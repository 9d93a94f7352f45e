//! Records how far behind schedule each commit is delivered. The trend of this lateness decides the
//! verdict.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::base::measure::{Commit, Lateness, Pacing};
use crate::transport::Head;
use s3mq_clock::Anchor;

/// The producer that closed a batch, and the time at which it did.
#[derive(Clone, Copy)]
pub(super) struct Sealed {
    producer: i32,
    at_us: i64,
}

impl Sealed {
    /// Returns `None` for a batch without stamps, as on a transport that has no commits.
    pub(super) fn of(head: &Head<'_>) -> Option<Self> {
        Some(Self {
            producer: head.stream?.producer,
            at_us: head.stamps?.producer.sealed_us,
        })
    }
}

/// Records the lateness of each commit that a bench's consumer receives.
pub(super) struct LatenessTracker {
    interval_us: i64,
    /// When the first batch of each producer was closed. The producer's later commit intervals end
    /// at multiples of the interval after this time.
    first_sealed_us: BTreeMap<i32, i64>,
    received: u64,
    pub(super) lateness: Lateness,
}

impl LatenessTracker {
    pub(super) fn new(interval: Duration) -> Self {
        Self {
            interval_us: (interval.as_micros() as i64).max(1),
            first_sealed_us: BTreeMap::new(),
            received: 0,
            // The pacing doesn't matter here. It only affects the trend, which the bench
            // calculates.
            lateness: Lateness::new(interval, Pacing::Even),
        }
    }

    /// Notes that a batch was delivered just now. Its newest message was due at `due_us`.
    pub(super) fn delivered(
        &mut self,
        anchor: &Anchor,
        messages: u64,
        due_us: i64,
        sealed: Option<Sealed>,
    ) {
        let ready_us = match sealed {
            Some(sealed) => self.ready_us(due_us, sealed),
            None => due_us,
        };
        self.received += messages;
        self.lateness.add(Commit {
            messages: messages as f64,
            ready: anchor.since_us(ready_us) as f64 / 1e6,
            delivered: anchor.since_us(anchor.now_us()) as f64 / 1e6,
            received: self.received as f64,
        });
    }

    /// When a batch should have been closed: at the end of the commit interval in which its newest
    /// message was due, unless it was closed earlier.
    ///
    /// The wait for the end of the interval doesn't count as lateness, because it is part of the
    /// schedule. With few messages, that wait drifts from commit to commit, and would look like a
    /// trend.
    fn ready_us(&mut self, due_us: i64, sealed: Sealed) -> i64 {
        let first_end_us = *self
            .first_sealed_us
            .entry(sealed.producer)
            .or_insert(sealed.at_us);
        let wait_us = (first_end_us - due_us).rem_euclid(self.interval_us);
        let interval_end_us = (due_us + wait_us).max(first_end_us);
        interval_end_us.min(sealed.at_us)
    }
}
