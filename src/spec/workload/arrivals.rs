//! When a producer's messages are due.

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::poisson::Poisson;
use super::share::Share;
use super::spread::Spread;
use crate::base::measure::Pacing;
use crate::base::units::Rate;

/// How the messages of a schedule are spread over time.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Arrival {
    /// Evenly
    #[default]
    Uniform,
    /// As independent senders would: exponential times between messages, drawn from --seed
    Poisson,
    /// All of a second's messages at once
    Burst,
}

impl Arrival {
    pub(crate) fn pacing(self) -> Pacing {
        match self {
            Self::Uniform => Pacing::Even,
            Self::Poisson => Pacing::Random,
            Self::Burst => Pacing::Bursts,
        }
    }
}

/// A scheduled message's number and due time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Due {
    /// The message's number in the schedule, counted from 0.
    pub number: u64,
    /// When the message is due, in microseconds after the schedule's start.
    pub us: i64,
}

/// Yields the messages that one producer sends from a schedule, ordered by due time.
#[derive(Debug)]
pub(crate) struct Arrivals {
    rate: Rate,
    /// The number of messages in the whole schedule.
    messages: u64,
    /// The length of the schedule, in microseconds.
    length_us: i64,
    arrival: Arrival,
    share: Share,
    /// The stride between the message numbers that this producer considers: the number of producers
    /// for round-robin, or 1 when partitioning by key.
    step: u64,
    /// How many messages `take_due` has returned.
    pub(crate) taken: u64,
    /// The next message to consider. When partitioning by key, it may belong to another producer.
    pub(crate) next: Due,
    poisson: Poisson,
    spread: Option<Spread>,
}

impl Arrivals {
    /// Starts at the beginning of the schedule. All producers use the same `seed`, so they draw the
    /// same Poisson arrivals, and `share` selects this producer's messages among them.
    pub(crate) fn new(
        rate: Rate,
        messages: u64,
        arrival: Arrival,
        seed: u64,
        share: Share,
    ) -> Self {
        let first = share.first_candidate();
        let mut arrivals = Self {
            rate,
            messages,
            length_us: rate.due_us(messages),
            arrival,
            step: share.candidate_step(),
            share,
            taken: 0,
            next: Due {
                number: first,
                us: 0,
            },
            poisson: Poisson::new(rate, messages, seed),
            spread: None,
        };
        arrivals.next.us = arrivals.due_us(first);
        arrivals
    }

    /// Turns on [jitter](Spread) of the due times within their commit intervals, if messages are
    /// sparse enough to need it. Returns whether jitter is on. The first commit interval begins
    /// `ahead_ns` before the schedule.
    pub(crate) fn spread_over(&mut self, interval_ns: u64, ahead_ns: u64) -> bool {
        let mut gap_seconds = self.step as f64 / self.rate.per_second();
        let mut producers_in_turn = self.step;
        match self.arrival {
            Arrival::Uniform => {}
            Arrival::Burst => {
                // Bursts are whole seconds apart, and the producers send them at the same time.
                gap_seconds = gap_seconds.floor().max(1.0);
                producers_in_turn = 1;
            }
            Arrival::Poisson => return false,
        }

        let spread = Spread {
            gap_us: 1e6 * gap_seconds,
            interval_us: (interval_ns / 1_000) as i64,
            ahead_us: (ahead_ns / 1_000) as i64,
            shift: self.next.number as f64 / producers_in_turn as f64,
        };
        let is_needed = spread.is_needed(producers_in_turn);
        self.spread = is_needed.then_some(spread);
        is_needed
    }

    /// Shortens the schedule to the time that `max` messages take at its rate. Returns its new
    /// length, in microseconds.
    pub(crate) fn end_after(&mut self, max: u64) -> i64 {
        if max < self.messages {
            self.length_us = self.length_us.min(self.rate.due_us(max));
            // A Poisson schedule is cut by time and not by count, because more or fewer than `max`
            // messages may be due in the shortened time.
            if self.arrival != Arrival::Poisson {
                self.messages = max;
            }
        }
        self.length_us
    }

    /// Whether the schedule has no more messages.
    pub(crate) fn is_over(&self) -> bool {
        let is_cut_off = self.arrival == Arrival::Poisson && self.next.us > self.length_us;
        self.next.number >= self.messages || is_cut_off
    }

    /// Takes this producer's next message, if it is due by `elapsed_us`. Other producers' messages
    /// are skipped lazily, as they become due, which spreads that work over time.
    #[inline]
    pub(crate) fn take_due(&mut self, elapsed_us: i64) -> Option<Due> {
        while !self.is_over() && self.next.us <= elapsed_us {
            let due = self.next;
            let number = due.number + self.step;
            self.next = Due {
                number,
                us: self.due_us(number),
            };
            if self.share.owns_candidate(due.number) {
                self.taken += 1;
                return Some(due);
            }
        }
        None
    }

    /// About how many of this producer's messages are due by `elapsed_us`, and not taken yet. The
    /// count follows from the rate, because going through them could take as long as sending them.
    pub(crate) fn overdue_at(&self, elapsed_us: i64) -> u64 {
        if self.is_over() || self.next.us > elapsed_us {
            return 0;
        }
        let rate = self.rate.per_second();
        let next = self.next.number as f64;
        let late_seconds = (elapsed_us - self.next.us) as f64 / 1e6;
        let due = match self.arrival {
            Arrival::Burst => ((next / rate).floor() + late_seconds.floor() + 1.0) * rate - next,
            Arrival::Uniform | Arrival::Poisson => (late_seconds * rate).floor() + 1.0,
        };
        let left = (self.messages - self.next.number) as f64;
        let own_share = (self.taken + 1) as f64 / (next + self.step as f64);
        (due.min(left) * own_share).round() as u64
    }

    /// When message `number` is due. The numbers must ascend from call to call.
    fn due_us(&mut self, number: u64) -> i64 {
        let us = match self.arrival {
            Arrival::Uniform => self.rate.due_us(number),
            Arrival::Burst => self.rate.due_us(number) / 1_000_000 * 1_000_000,
            Arrival::Poisson => self.poisson.due_us(number),
        };
        match &self.spread {
            Some(spread) => spread.moved(us, self.length_us),
            None => us,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::keys::{KeyDistribution, Keys, MessageKeys};
    use super::*;
    use proptest::prelude::*;

    fn times(rate: &str, arrival: Arrival, count: usize) -> Vec<i64> {
        seeded_times(rate, arrival, 7, count)
    }

    fn seeded_times(rate: &str, arrival: Arrival, seed: u64, count: usize) -> Vec<i64> {
        let rate = rate.parse().unwrap();
        let messages = count as u64;
        let mut arrivals = Arrivals::new(rate, messages, arrival, seed, Share::WHOLE);
        (0..count)
            .map(|_| arrivals.take_due(i64::MAX).unwrap().us)
            .collect()
    }

    #[test]
    fn uniform_arrivals_are_evenly_spread() {
        assert_eq!(
            times("4", Arrival::Uniform, 5),
            [0, 250_000, 500_000, 750_000, 1_000_000]
        );
        assert_eq!(times("0.5", Arrival::Uniform, 2), [0, 2_000_000]);
    }

    #[test]
    fn bursts_are_due_at_the_start_of_their_second() {
        assert_eq!(
            times("3", Arrival::Burst, 7),
            [0, 0, 0, 1_000_000, 1_000_000, 1_000_000, 2_000_000]
        );
        assert_eq!(times("0.4", Arrival::Burst, 3), [0, 2_000_000, 5_000_000]);
    }

    #[test]
    fn poisson_arrivals_have_the_rate_and_the_scatter_of_independent_senders() {
        let times = times("1000", Arrival::Poisson, 100_000);
        assert!(times.is_sorted());
        let seconds = times[times.len() - 1] as f64 / 1e6;
        assert!((99.0..101.0).contains(&seconds), "{seconds}");
        // The count in a window has its mean as its variance.
        let mut counts = [0f64; 90];
        times
            .iter()
            .filter_map(|us| counts.get_mut((us / 1_000_000) as usize).map(|c| *c += 1.0))
            .count();
        let mean = counts.iter().sum::<f64>() / 90.0;
        let variance = counts
            .iter()
            .map(|count| (count - mean).powi(2))
            .sum::<f64>()
            / 89.0;
        assert!((0.6..1.6).contains(&(variance / mean)), "{mean} {variance}");
    }

    #[test]
    fn poisson_arrivals_fill_their_schedule_even_if_it_is_shortened() {
        for seed in 0..100 {
            let whole = seeded_times("1", Arrival::Poisson, seed, 60);
            assert!((50_000_000..60_000_000).contains(&whole[59]), "{whole:?}");

            let rate = "1".parse().unwrap();
            let mut shortened = Arrivals::new(rate, 60, Arrival::Poisson, seed, Share::WHOLE);
            shortened.end_after(30);
            let sent = std::iter::from_fn(|| shortened.take_due(i64::MAX)).count();
            assert_eq!(sent, whole.partition_point(|us| *us <= 30_000_000));
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn the_parts_of_several_producers_interleave_to_the_schedule_of_one(
            producers in 1u64..20,
            messages in 0u64..300,
            per_second in 1u32..5_000,
            arrival in proptest::sample::select(Arrival::value_variants()),
            seed: u64,
            keys in proptest::option::of(1u32..50),
        ) {
            let rate = per_second.to_string();
            let keys = keys.map(|count| Keys::new(count, KeyDistribution::Zipf, seed));
            let mut together = Vec::new();
            let mut sent_by = BTreeMap::new();

            for number in 1..=producers {
                let share: Share = format!("{number}/{producers}").parse().unwrap();
                let share = keys.map_or(share.clone(), |keys| share.by_key(MessageKeys::Drawn(keys)));
                let mut arrivals = Arrivals::new(rate.parse().unwrap(), messages, arrival, seed, share.clone());
                let own: Vec<_> = std::iter::from_fn(|| arrivals.take_due(i64::MAX)).collect();

                prop_assert!(own.is_sorted_by_key(|due| (due.us, due.number)));
                let count = own.len() as u64;
                let of_share = share.count_messages_of(messages);
                prop_assert_eq!(arrivals.taken, count);
                prop_assert_eq!(of_share, count);
                for key in own.iter().flat_map(|due| keys.map(|keys| keys.key_at(due.number))) {
                    prop_assert_eq!(*sent_by.entry(key).or_insert(number), number);
                }
                together.extend(own.iter().map(|due| due.us));
            }

            together.sort_unstable();
            prop_assert_eq!(together, seeded_times(&rate, arrival, seed, messages as usize));
        }
    }

    #[test]
    fn the_same_seed_gives_the_same_times() {
        let of = |seed| seeded_times("1000", Arrival::Poisson, seed, 100);
        assert_eq!(of(1), of(1));
        assert_ne!(of(1), of(2));
    }
}
