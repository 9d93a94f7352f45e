//! The keys of messages.
//!
//! A key is drawn with a seed, or taken from a record of the payload file. Either way, it follows
//! from the message's number in the schedule. Every producer can therefore find the key of any
//! message, without drawing those of the messages before it.

use std::sync::Arc;

use clap::ValueEnum;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::record_keys::{KeyStats, RecordKeys};
use s3mq_queue::measure::Batch;

/// How often each key is drawn.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub(crate) enum KeyDistribution {
    /// All keys are equally frequent
    #[default]
    Uniform,
    /// Key 1 comes twice as often as key 2, three times as often as key 3, and so on (exponent 1)
    Zipf,
}

/// Which producer of a schedule sends which of its messages.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PartitionBy {
    /// The producers take turns, one message each
    #[default]
    #[value(alias = "round_robin")]
    RoundRobin,
    /// One producer sends all messages of a key, chosen by the key's hash
    Key,
}

/// Drawn keys, which are numbers from 1 to `count`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Keys {
    count: u32,
    distribution: KeyDistribution,
    seed: u64,
    zipf: Zipf,
}

impl Keys {
    /// Creates a generator of `count` distinct keys; `count` must be at least 1. The same seed
    /// always gives the same sequence of keys.
    pub(crate) fn new(count: u32, distribution: KeyDistribution, seed: u64) -> Self {
        // Without mixing, seeds that differ by a multiple of `GOLDEN_GAMMA` would give the same
        // keys, shifted by some messages.
        Self {
            count,
            distribution,
            seed: mix(seed),
            zipf: Zipf::new(count),
        }
    }

    /// The key of the schedule's message `number`, which counts from 0.
    #[inline]
    pub(crate) fn key_at(&self, number: u64) -> u32 {
        let random_bits = mix(self.seed.wrapping_add(number.wrapping_mul(GOLDEN_GAMMA)));
        match self.distribution {
            KeyDistribution::Uniform => {
                // The upper 32 bits are a fraction of 2^32, which is scaled to the number of keys.
                let index = ((random_bits >> 32) * u64::from(self.count)) >> 32;
                index as u32 + 1
            }
            KeyDistribution::Zipf => self.zipf.draw(random_bits),
        }
    }

    /// The mean length of a key in bytes, estimated from the first messages.
    pub(crate) fn mean_bytes(&self) -> f64 {
        const SAMPLES: u32 = 1_000;
        let mut digits = 0;
        for number in 0..SAMPLES {
            let key = self.key_at(number.into());
            digits += key.max(1).ilog10() + 1;
        }
        f64::from(digits) / f64::from(SAMPLES)
    }

    /// The fraction of all messages that each producer sends if they are partitioned by key,
    /// estimated from the first messages.
    pub(crate) fn shares_of(&self, producers: u16) -> Vec<f64> {
        const SAMPLES_PER_PRODUCER: u64 = 2_000;
        let samples = SAMPLES_PER_PRODUCER * u64::from(producers);
        let mut counts = vec![0.0; producers.into()];
        for number in 0..samples {
            let producer = producer_of(self.key_at(number), producers.into());
            counts[producer as usize] += 1.0;
        }
        counts.iter().map(|count| count / samples as f64).collect()
    }

    pub(crate) fn count(&self) -> u32 {
        self.count
    }
}

/// The key of each message of a schedule.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum MessageKeys {
    Drawn(Keys),
    OfRecords(Arc<RecordKeys>),
}

impl MessageKeys {
    /// The key of the schedule's message `number`, which counts from 0.
    pub(crate) fn text_at(&self, number: u64) -> Option<String> {
        match self {
            Self::Drawn(keys) => Some(keys.key_at(number).to_string()),
            Self::OfRecords(keys) => keys.key_at(number).map(str::to_owned),
        }
    }

    /// The key for the column that a bench adds to rows; `None` if the rows have their own keys.
    pub(crate) fn drawn_at(&self, number: u64) -> Option<u32> {
        match self {
            Self::Drawn(keys) => Some(keys.key_at(number)),
            Self::OfRecords(_) => None,
        }
    }

    /// The index of the producer that sends this message if the messages are divided by key.
    #[inline]
    pub(crate) fn producer_at(&self, number: u64, producers: u64) -> u64 {
        let key = match self {
            Self::Drawn(keys) => keys.key_at(number),
            Self::OfRecords(keys) => keys.hash_at(number),
        };
        producer_of(key, producers)
    }

    /// Sets the key of the last message in `batch`, as text. This function isn't inlined, because
    /// inlining would slow down messages without keys.
    #[inline(never)]
    pub(crate) fn push(&self, number: u64, batch: &mut Batch) {
        match self {
            Self::Drawn(keys) => batch.push_key(keys.key_at(number)),
            Self::OfRecords(keys) => match keys.key_at(number) {
                Some(key) => batch.push_key(key),
                None => batch.push_no_key(),
            },
        }
    }
}

/// What a cost needs to know about the keys. A report has this even without the payload file.
#[derive(Clone, Debug)]
pub(crate) enum KeyProfile {
    Drawn(Keys),
    OfRecords(KeyStats),
}

impl KeyProfile {
    /// The number of different keys.
    pub(crate) fn count(&self) -> u32 {
        match self {
            Self::Drawn(keys) => keys.count(),
            Self::OfRecords(stats) => stats.count,
        }
    }

    pub(crate) fn mean_bytes(&self) -> f64 {
        match self {
            Self::Drawn(keys) => keys.mean_bytes(),
            Self::OfRecords(stats) => stats.mean_bytes,
        }
    }

    /// The fraction of all messages that each producer sends if they are divided by key.
    pub(crate) fn shares_of(&self, producers: u16) -> Vec<f64> {
        match self {
            Self::Drawn(keys) => keys.shares_of(producers),
            Self::OfRecords(stats) => stats.shares_of(producers),
        }
    }
}

/// Hashes a key to the zero-based index of the producer that sends it. The mapping is the same in
/// every run.
#[inline]
pub(crate) fn producer_of(key: u32, producers: u64) -> u64 {
    mix(u64::from(key)) % producers
}

/// 2^64 divided by the golden ratio, and odd.
const GOLDEN_GAMMA: u64 = 0x9e37_79b9_7f4a_7c15;

/// SplitMix64's mixing function. The generator's n-th number is the mix of its seed plus n times
/// [`GOLDEN_GAMMA`] (G. L. Steele, D. Lea, C. H. Flood: Fast splittable pseudorandom number
/// generators, OOPSLA 2014).
#[inline]
fn mix(value: u64) -> u64 {
    let value = (value ^ (value >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let value = (value ^ (value >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    value ^ (value >> 31)
}

/// Samples Zipf's distribution with exponent 1 by rejection-inversion, which needs no lookup table
/// and about one attempt per sample (W. Hörmann, G. Derflinger: Rejection-inversion to generate
/// variates from monotone discrete distributions, ACM TOMACS 6(3), 1996).
///
/// The density 1 / x has the integral ln x. A value of the integral is drawn uniformly and inverted
/// to x, which is rounded to k. It is rejected if it lies in the part of k's interval that exceeds
/// k's probability.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Zipf {
    count: u32,
    /// The bounds between which a value of the integral is drawn. The lower bound gives key 1
    /// exactly its probability, so key 1 is never rejected.
    min_integral: f64,
    max_integral: f64,
    /// The threshold of the fast path: a sample that is at most this far below its rounded key is
    /// accepted without computing a logarithm.
    safe_distance: f64,
}

impl Zipf {
    fn new(count: u32) -> Self {
        Self {
            count,
            min_integral: 1.5f64.ln() - 1.0,
            max_integral: (f64::from(count) + 0.5).ln(),
            safe_distance: 2.0 - (2.5f64.ln() - 0.5).exp(),
        }
    }

    /// Turns random bits into a key. After a rejection, the bits are mixed for another try.
    #[inline]
    fn draw(&self, mut random_bits: u64) -> u32 {
        loop {
            // Make a fraction from 0 to 1 out of 53 bits, which is the precision of an `f64`.
            let share = (random_bits >> 11) as f64 / (1u64 << 53) as f64;
            let integral = self.max_integral + share * (self.min_integral - self.max_integral);
            let x = integral.exp();
            let key = x.round().clamp(1.0, self.count.into());
            if key - x <= self.safe_distance || integral >= (key + 0.5).ln() - 1.0 / key {
                return key as u32;
            }
            random_bits = mix(random_bits.wrapping_add(GOLDEN_GAMMA));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DRAWN: u64 = 1_000_000;

    /// How often each of `count` keys came, from key 1 on.
    fn counts(count: u32, distribution: KeyDistribution, seed: u64) -> Vec<f64> {
        let keys = Keys::new(count, distribution, seed);
        let mut counts = vec![0.0; count as usize];
        for number in 0..DRAWN {
            counts[keys.key_at(number) as usize - 1] += 1.0;
        }
        counts
    }

    #[test]
    fn keys_come_as_often_as_their_distribution_says() {
        for count in [1, 2, 3, 10, 1_000] {
            let harmonic: f64 = (1..=count).map(|key| 1.0 / f64::from(key)).sum();
            for (distribution, probability) in [
                (
                    KeyDistribution::Uniform,
                    Box::new(|_| 1.0 / f64::from(count)) as Box<dyn Fn(f64) -> f64>,
                ),
                (KeyDistribution::Zipf, Box::new(|key| 1.0 / key / harmonic)),
            ] {
                let counts = counts(count, distribution, 7);

                let expected = (1..=count).map(|key| DRAWN as f64 * probability(key.into()));
                let chi_squared: f64 = counts
                    .iter()
                    .zip(expected)
                    .map(|(count, expected)| (count - expected).powi(2) / expected)
                    .sum();

                // The mean of chi-squared is the degrees of freedom, and its variance is twice
                // that.
                let freedom = f64::from(count - 1);
                let deviations = (chi_squared - freedom) / (2.0 * freedom).sqrt().max(1.0);
                assert!(
                    deviations < 5.0,
                    "{count} {distribution:?}: {deviations} standard deviations"
                );
            }
        }
    }

    #[test]
    fn the_same_seed_gives_the_same_keys() {
        for distribution in [KeyDistribution::Uniform, KeyDistribution::Zipf] {
            let of = |seed| {
                let keys = Keys::new(1_000, distribution, seed);
                (0..100)
                    .map(|number| keys.key_at(number))
                    .collect::<Vec<_>>()
            };
            assert_eq!(of(1), of(1));
            assert_ne!(of(1), of(2));
            // Another seed doesn't just shift the same keys by a few messages.
            assert!((1..50).all(|later| of(1)[later..] != of(2)[..100 - later]));
        }
    }

    #[test]
    fn the_key_partitioning_is_stable() {
        let producers: Vec<_> = (1..=12).map(|key| producer_of(key, 4)).collect();
        assert_eq!(producers, [1, 2, 0, 0, 0, 0, 0, 0, 3, 1, 1, 0]);
        let of_the_first = (1..=100_000)
            .filter(|key| producer_of(*key, 4) == 0)
            .count();
        assert!((24_000..26_000).contains(&of_the_first), "{of_the_first}");
    }
}
