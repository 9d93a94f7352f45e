//! Adds jitter to a sparse schedule, so that its messages aren't in phase with the commits.
//!
//! With one message a second and a commit every second, all messages would wait equally long for
//! their commit: not at all, or a whole second. Real senders don't know when commits are made. So
//! the messages of each commit interval are moved within that interval, by a different amount each
//! time. No message changes its batch, so the requests stay the same.

/// A schedule with at least this many messages per commit interval needs no jitter. Its phase
/// relative to the commits then changes a latency by at most 2 % of the interval.
const DENSE_MESSAGES: f64 = 50.0;
/// The smallest useful jitter. A smaller shift would be lost in the resolution of the pacer's
/// timer.
const MIN_SHIFT_US: f64 = 2_000.0;
/// The fractional part of the golden ratio. Its multiples, modulo 1, cover the range from 0 to 1
/// evenly, even if only the first few are used.
const GOLDEN_FRACTION: f64 = 0.618_033_988_749_895;

/// Adds deterministic jitter to one producer's due times, which are in microseconds after the start
/// of the schedule.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spread {
    /// The time between two messages or bursts of this producer.
    pub(super) gap_us: f64,
    pub(super) interval_us: i64,
    /// How long before the schedule the first commit interval begins.
    pub(super) ahead_us: i64,
    /// The offset of this producer's messages from the first producer's, as a fraction of `gap_us`.
    pub(super) shift: f64,
}

impl Spread {
    /// Whether the messages are sparse enough to need jitter. Round-robin producers mostly fill
    /// each other's gaps, so the messages of up to five producers are counted together.
    pub(super) fn is_needed(&self, producers_in_turn: u64) -> bool {
        let interval_us = self.interval_us as f64;
        let producers = producers_in_turn.min(5) as f64;
        let is_sparse = self.gap_us * DENSE_MESSAGES / producers > interval_us;
        let max_shift_us = self.gap_us.min(interval_us);
        is_sparse && max_shift_us > MIN_SHIFT_US
    }

    /// Returns the due time with jitter. Times in the first commit interval, or in a partial last
    /// interval, are unchanged.
    pub(super) fn moved(&self, due_us: i64, schedule_us: i64) -> i64 {
        let interval_number = (due_us + self.ahead_us) / self.interval_us;
        let offset_us = (due_us + self.ahead_us) % self.interval_us;
        let interval_start_us = due_us - offset_us;
        if interval_number == 0 || interval_start_us + self.interval_us > schedule_us {
            return due_us;
        }

        // The interval is divided into equal slots, one for each of its messages.
        let remaining_us = self.interval_us - 1 - offset_us;
        let slots_before = self.whole_gaps_in(offset_us);
        let slots_after = (remaining_us as f64 / self.gap_us).floor();
        let slots = slots_before + 1.0 + slots_after;

        // The phase is the message's place in its slot. It advances with each interval, or with
        // each message if messages are rarer than intervals.
        let phase_steps = self.whole_gaps_in(due_us).min(interval_number as f64);
        let phase = (phase_steps * GOLDEN_FRACTION + self.shift).fract();
        let new_offset_us = (slots_before + phase) / slots * self.interval_us as f64;
        interval_start_us + new_offset_us as i64
    }

    /// Divides `us` by the gap between messages, and rounds down. Almost a microsecond is added
    /// first, because `us` comes from a due time that was truncated to whole microseconds.
    fn whole_gaps_in(&self, us: i64) -> f64 {
        ((us as f64 + 0.999) / self.gap_us).floor()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn messages_keep_their_order_and_their_interval_and_wait_for_every_part_of_it() {
        for (rate, ahead_us) in [0.2, 0.5, 1.0, 1.001, 1.1, 3.0, 10.0]
            .into_iter()
            .zip([0, 250_000].into_iter().cycle())
        {
            let spread = Spread {
                gap_us: 1e6 / rate,
                interval_us: 1_000_000,
                ahead_us,
                shift: 0.0,
            };
            let even = Vec::from_iter(
                (10..1_010).map(|number| number * 1_000_000_000 / (rate * 1e3).round() as i64),
            );

            let moved =
                Vec::from_iter(even.iter().map(|&us| spread.moved(us, i64::MAX) + ahead_us));

            assert!(moved.is_sorted(), "{rate}/s");
            for (even_us, moved_us) in even.iter().zip(&moved) {
                let interval = (even_us + ahead_us) / 1_000_000;
                assert_eq!(moved_us / 1_000_000, interval, "{rate}/s");
            }

            let mut phases = Vec::from_iter(moved.iter().map(|us| us % 1_000_000));
            phases.sort_unstable();
            for (rank, phase) in (0..).zip(phases) {
                assert!(
                    (phase - rank * 1_000_000 / 1_000_i64).abs() < 20_000,
                    "{rate}/s: {phase} at rank {rank}"
                );
            }
        }
    }
}
