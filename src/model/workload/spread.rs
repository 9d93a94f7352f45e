//! Keeps a sparse schedule out of step with the commits.
//!
//! With one message a second and a commit every second, all messages would wait equally long for
//! their commit: not at all, or a whole second. Real senders don't know when commits are made. So
//! the messages of each commit interval are moved within that interval, by a different amount each
//! time. No message changes its batch, so the requests stay the same.

/// With this many messages in an interval, their phase changes no latency by more than 2 % of the
/// interval.
const DENSE: f64 = 50.0;
/// The pacer's own tick blurs a smaller shift.
const MIN_SHIFT_US: f64 = 2_000.0;
/// The multiples of the golden ratio's fraction cover the range from 0 to 1 evenly, however few
/// they are.
const GOLDEN: f64 = 0.618_033_988_749_895;

/// Times are microseconds after the start of the schedule.
#[derive(Clone, Copy, Debug)]
pub(super) struct Spread {
    /// The time between two messages or bursts of this producer.
    pub(super) gap_us: f64,
    pub(super) interval_us: i64,
    /// How long before the schedule the first commit interval begins.
    pub(super) ahead_us: i64,
    /// The share of a gap by which this producer's messages are moved further than the first
    /// producer's.
    pub(super) shift: f64,
}

impl Spread {
    /// `turns` is the number of producers that take turns. They mostly fill each other's gaps.
    pub(super) fn is_needed(&self, turns: u64) -> bool {
        self.gap_us * DENSE / turns.min(5) as f64 > self.interval_us as f64
            && self.gap_us.min(self.interval_us as f64) > MIN_SHIFT_US
    }

    /// Moves a due time, unless the schedule begins or ends within its commit interval.
    pub(super) fn moved(&self, us: i64, schedule_us: i64) -> i64 {
        let Self {
            gap_us,
            interval_us,
            ahead_us,
            shift,
        } = *self;
        let (interval, into_us) = ((us + ahead_us) / interval_us, (us + ahead_us) % interval_us);
        if interval == 0 || us - into_us + interval_us > schedule_us {
            return us;
        }
        // Due times are rounded down to microseconds.
        let gaps = |us: i64| ((us as f64 + 0.999) / gap_us).floor();
        let (before, after) = (
            gaps(into_us),
            ((interval_us - 1 - into_us) as f64 / gap_us).floor(),
        );
        let phase = (gaps(us).min(interval as f64) * GOLDEN + shift).fract();
        us - into_us + ((before + phase) / (before + 1.0 + after) * interval_us as f64) as i64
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
            assert!(moved.is_sorted());
            assert!(
                even.iter()
                    .zip(&moved)
                    .all(|(even, moved)| (even + ahead_us) / 1_000_000 == moved / 1_000_000)
            );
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
