//! Decides when a [`Batcher`](super::batcher::Batcher) closes its batch.
//!
//! Commit intervals follow each other without gaps. A batch is closed when its interval is over and
//! all earlier batches have progressed far enough towards their commit (see `Cadence::progress`);
//! until then it grows. A full batch is closed at once.

use std::time::Duration;

use s3mq_clock::Anchor;
use s3mq_seam::random;

/// A batch that is held up by earlier batches is checked again after a tenth of the commit
/// interval, but within these limits.
const MIN_RETRY_NS: u64 = 100_000;
const MAX_RETRY_NS: u64 = 1_000_000;

/// The commit intervals of one producer. Times are those of the monotonic clock.
#[derive(Clone, Copy, Debug)]
pub struct Cadence {
    /// The start of the first interval.
    start_ns: u64,
    interval_ns: u64,
    boundary_ns: u64,
    /// Whether the intervals stay in place after a lost race, since they are agreed with other
    /// producers.
    pub is_fixed: bool,
}

impl Cadence {
    /// The shortest commit interval. At this interval, a batch is closed as soon as the previous
    /// batch is committed.
    pub const MIN_INTERVAL: Duration = Duration::from_millis(1);

    /// The default size limit of a batch, in bytes. Only a single message may be larger. The limit
    /// is low so that one file is stored and fetched while the next fills. At 400 MB/s, a limit of
    /// 32 MiB doubled the p99 latency.
    pub const MAX_BATCH_BYTES: usize = 8 << 20;

    /// The most messages in a batch. Each message has a fixed memory overhead, so the size limit
    /// alone wouldn't bound the memory of a batch of tiny messages.
    pub const MAX_BATCH_MESSAGES: usize = 1 << 20;

    /// Creates a schedule whose first interval begins at `start_ns`.
    pub fn new(start_ns: u64, interval_ns: u64) -> Self {
        Self {
            start_ns,
            interval_ns: interval_ns.max(1),
            boundary_ns: start_ns + interval_ns,
            is_fixed: false,
        }
    }

    /// The intervals of group commit, from the one that `now_ns` is in. They begin at multiples of
    /// their length in Unix time, so all producers share them.
    pub fn of_group(anchor: &Anchor, now_ns: u64, interval_ns: u64) -> Self {
        let interval_us = (interval_ns / 1_000).max(1) as i64;
        let passed_us = anchor.at_us(now_ns).rem_euclid(interval_us) as u64;
        Self {
            is_fixed: true,
            ..Self::new(now_ns.saturating_sub(passed_us * 1_000), interval_ns)
        }
    }

    /// When the first interval began.
    pub fn start_ns(&self) -> u64 {
        self.start_ns
    }

    /// When to call [`Cadence::closes`] next.
    pub fn boundary_ns(&self) -> u64 {
        self.boundary_ns
    }

    /// Moves on to the interval that `now_ns` is in.
    pub fn start_interval(&mut self, now_ns: u64) {
        let passed = now_ns.saturating_sub(self.start_ns) / self.interval_ns;
        self.boundary_ns = self.start_ns + (passed + 1) * self.interval_ns;
    }

    /// Adds jitter: delays the end of this interval and of all later intervals by up to a tenth of
    /// an interval. Producers that began together would otherwise race for each version. The jitter
    /// is never negative, since moving the loser of a race earlier could just swap winner and
    /// loser.
    pub(crate) fn postpone(&mut self, now_ns: u64) {
        // Don't add a delay while an earlier one still applies. Full or flushed batches may lose
        // many races in one interval, and their delays would accumulate.
        if self.is_fixed || self.boundary_ns > now_ns + self.interval_ns {
            return;
        }
        let delay_ns = (self.interval_ns as f64 * random::fraction() / 10.0) as u64;
        tracing::debug!(delay_ns, "postponing the next batch after a lost race");
        self.boundary_ns += delay_ns;
        self.start_ns = self.boundary_ns.saturating_sub(self.interval_ns);
    }

    /// Decides whether to close a batch whose interval is over, and schedules the next check.
    /// `is_held_up` signals backpressure: an earlier batch isn't far enough towards its commit.
    pub fn closes(&mut self, now_ns: u64, is_empty: bool, is_held_up: bool) -> bool {
        if is_held_up && !is_empty {
            self.boundary_ns = now_ns + (self.interval_ns / 10).clamp(MIN_RETRY_NS, MAX_RETRY_NS);
            return false;
        }
        self.start_interval(now_ns);
        !is_empty
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    #[test]
    fn many_lost_races_postpone_a_batch_by_a_tenth_of_the_interval_at_most() {
        let mut cadence = Cadence::new(0, 100 * MS);
        for now_ns in (0..1_000).map(|ms| ms * MS) {
            cadence.postpone(now_ns);
            assert!(cadence.boundary_ns() <= now_ns + 110 * MS);
        }
    }

    #[test]
    fn a_batch_that_is_held_up_does_not_shift_later_intervals() {
        let mut cadence = Cadence::new(7 * MS, 100 * MS);
        assert!(!cadence.closes(107 * MS, true, true));
        assert_eq!(cadence.boundary_ns(), 207 * MS);
        assert!(!cadence.closes(207 * MS, false, true));
        assert_eq!(cadence.boundary_ns(), 208 * MS);
        assert!(cadence.closes(350 * MS, false, false));
        assert_eq!(cadence.boundary_ns(), 407 * MS);
    }
}
