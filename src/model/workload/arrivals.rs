//! When messages are due, and which of them a producer sends.

use std::fmt;
use std::str::FromStr;

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::keys::{Keys, producer_of};
use super::poisson::Poisson;
use super::spread::Spread;
use crate::model::units::Rate;

/// How the messages of a schedule are spread over time.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Arrival {
    /// Evenly
    #[default]
    Uniform,
    /// As independent senders would: exponential times between messages, drawn from --seed
    Poisson,
    /// All of a second's messages at once
    Burst,
}

/// A producer's share of a schedule: every `of`-th message, starting with the `number`-th, or all
/// messages of some of the keys. The shares of `of` producers together are the schedule of a single
/// one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Share {
    number: u64,
    of: u64,
    /// The keys, if they decide which producer sends a message.
    keys: Option<Keys>,
}

impl Share {
    /// The whole schedule.
    pub const WHOLE: Self = Self {
        number: 1,
        of: 1,
        keys: None,
    };
    /// The largest number of producers of one schedule; more are unlikely.
    const MAX: u64 = 10_000;

    /// The share of producer `number` of `of`, counted from 1.
    pub(crate) fn new(number: u16, of: u16) -> Self {
        Self {
            number: number.into(),
            of: of.into(),
            keys: None,
        }
    }

    /// The same share, but with the schedule divided by key: all messages of a key are sent by one
    /// producer.
    pub fn by_key(self, keys: Keys) -> Self {
        // A single producer sends the messages of all keys anyway.
        Self {
            keys: (self.of > 1).then_some(keys),
            ..self
        }
    }

    /// The number of messages in this share, of a schedule with `messages`; `None` if keys decide,
    /// since all of them would have to be drawn.
    pub fn messages_of(self, messages: u64) -> Option<u64> {
        let by_turns = messages / self.of + u64::from(messages % self.of >= self.number);
        self.keys.is_none().then_some(by_turns)
    }

    /// Like `messages_of`, but draws all keys if necessary. This takes 5 ns a message, or 25 ns
    /// with Zipf's distribution.
    pub(crate) fn count_messages_of(self, messages: u64) -> u64 {
        let is_own = |number: &u64| self.is_own(*number);
        self.messages_of(messages)
            .unwrap_or_else(|| (0..messages).filter(is_own).count() as u64)
    }

    /// How long before the schedule's start this producer's first commit interval begins, in
    /// nanoseconds. The offsets of all producers are spread evenly over `interval_ns`, so that few
    /// commit at the same time.
    pub(crate) fn commit_offset_ns(self, interval_ns: u64) -> u64 {
        (u128::from(interval_ns) * u128::from(self.number - 1) / u128::from(self.of)) as u64
    }

    /// The number of the first message that may be in this share, and the distance to the next such
    /// message.
    fn first_and_step(self) -> (u64, u64) {
        if self.keys.is_some() {
            (0, 1)
        } else {
            (self.number - 1, self.of)
        }
    }

    /// Whether a message that [`first_and_step`](Self::first_and_step) leads to is in this share.
    #[inline]
    fn is_own(&self, number: u64) -> bool {
        self.keys
            .as_ref()
            .is_none_or(|keys| producer_of(keys.key_at(number), self.of) == self.number - 1)
    }
}

impl FromStr for Share {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let numbers = text
            .split_once('/')
            .and_then(|(number, of)| number.parse().ok().zip(of.parse().ok()));
        match numbers {
            Some((number, of @ 1..=Self::MAX)) if (1..=of).contains(&number) => Ok(Self {
                number,
                of,
                keys: None,
            }),
            _ => Err(format!(
                "must be I/P, I from 1 to P and P at most {}, such as 2/3",
                Self::MAX
            )),
        }
    }
}

impl fmt::Display for Share {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.number, self.of)
    }
}

/// A message of a schedule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Due {
    /// The message's number in the schedule, counted from 0.
    pub number: u64,
    /// When the message is due, in microseconds after the schedule's start.
    pub us: i64,
}

/// The messages of a producer's share of a schedule, in order.
#[derive(Debug)]
pub(crate) struct Arrivals {
    rate: Rate,
    /// The number of messages in the whole schedule.
    messages: u64,
    /// The length of the schedule, in microseconds.
    length_us: i64,
    arrival: Arrival,
    share: Share,
    /// The distance between two messages that may be in this share.
    step: u64,
    /// How many messages of this share were taken.
    pub(crate) past: u64,
    /// The next message that may be in this share.
    pub(crate) next: Due,
    poisson: Poisson,
    spread: Option<Spread>,
}

impl Arrivals {
    /// All producers of a schedule have the same seed, and so draw the same Poisson arrivals. Each
    /// producer takes the arrivals of its share.
    pub(crate) fn new(
        rate: Rate,
        messages: u64,
        arrival: Arrival,
        seed: u64,
        share: Share,
    ) -> Self {
        let (first, step) = share.first_and_step();
        let mut arrivals = Self {
            rate,
            messages,
            length_us: rate.due_us(messages),
            arrival,
            share,
            step,
            past: 0,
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

    /// [Spreads](Spread) the messages over commit intervals that begin `ahead_ns` before the
    /// schedule. Returns whether they are sparse enough to need it.
    pub(crate) fn spread_over(&mut self, interval_ns: u64, ahead_ns: u64) -> bool {
        let gap_seconds = self.step as f64 / self.rate.per_second();
        let (gap_seconds, turns) = match self.arrival {
            Arrival::Uniform => (gap_seconds, self.step),
            Arrival::Burst => (gap_seconds.floor().max(1.0), 1),
            Arrival::Poisson => return false,
        };
        let shift = self.next.number as f64 / turns as f64;
        let [interval_us, ahead_us] = [interval_ns, ahead_ns].map(|ns| (ns / 1_000) as i64);
        self.spread = Some(Spread {
            gap_us: 1e6 * gap_seconds,
            interval_us,
            ahead_us,
            shift,
        })
        .filter(|spread| spread.is_needed(turns));
        self.spread.is_some()
    }

    /// Shortens the schedule to the time that `max` messages take at its rate. Returns its new
    /// length, in microseconds.
    pub(crate) fn end_after(&mut self, max: u64) -> i64 {
        if max < self.messages {
            self.length_us = self.length_us.min(self.rate.due_us(max));
            // Random arrivals may have more or fewer messages in that time.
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

    /// Takes the next message of this share that is due by `elapsed_us`, if there is one. Messages
    /// of other producers are skipped when they are due and not in advance, which spreads this work
    /// over time.
    #[inline]
    pub(crate) fn take_due(&mut self, elapsed_us: i64) -> Option<Due> {
        while !self.is_over() && self.next.us <= elapsed_us {
            let due = self.next;
            let number = due.number + self.step;
            self.next = Due {
                number,
                us: self.due_us(number),
            };
            if self.share.is_own(due.number) {
                self.past += 1;
                return Some(due);
            }
        }
        None
    }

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

    use super::super::keys::KeyDistribution;
    use super::*;
    use proptest::prelude::*;

    fn times(rate: &str, arrival: Arrival, count: usize) -> Vec<i64> {
        seeded_times(rate, arrival, 7, count)
    }

    fn seeded_times(rate: &str, arrival: Arrival, seed: u64, count: usize) -> Vec<i64> {
        times_of(Share::WHOLE, rate, arrival, seed, count)
    }

    fn times_of(share: Share, rate: &str, arrival: Arrival, seed: u64, count: usize) -> Vec<i64> {
        let messages = count as u64;
        let mut arrivals = Arrivals::new(rate.parse().unwrap(), messages, arrival, seed, share);
        (0..count)
            .map(|_| arrivals.take_due(i64::MAX).unwrap().us)
            .collect()
    }

    #[test]
    fn producers_take_turns_to_commit() {
        assert_eq!(
            [1, 2, 3, 4].map(|number| Share::new(number, 4).commit_offset_ns(1_000)),
            [0, 250, 500, 750]
        );
        assert_eq!(
            (Share {
                number: 3,
                of: 3,
                keys: None
            })
            .messages_of(u64::MAX),
            Some(u64::MAX / 3)
        );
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
            let (mut together, mut sent_by) = (Vec::new(), BTreeMap::new());
            for number in 1..=producers {
                let share: Share = format!("{number}/{producers}").parse().unwrap();
                let share = keys.map_or(share, |keys| share.by_key(keys));
                let mut arrivals = Arrivals::new(rate.parse().unwrap(), messages, arrival, seed, share);
                let own: Vec<_> = std::iter::from_fn(|| arrivals.take_due(i64::MAX)).collect();
                prop_assert!(own.is_sorted_by_key(|due| (due.us, due.number)));
                let count = own.len() as u64;
                prop_assert_eq!((arrivals.past, share.count_messages_of(messages)), (count, count));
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
    fn an_out_of_range_share_is_refused() {
        for text in [
            "", "1", "0/1", "2/1", "1/0", "-1/2", "1/2/3", "1/10001", "a/b", "1.5/2",
        ] {
            assert!(text.parse::<Share>().is_err(), "{text}");
        }
        assert_eq!("2/3".parse::<Share>().unwrap().to_string(), "2/3");
    }

    #[test]
    fn the_same_seed_gives_the_same_times() {
        let of = |seed| seeded_times("1000", Arrival::Poisson, seed, 100);
        assert_eq!(of(1), of(1));
        assert_ne!(of(1), of(2));
    }
}
