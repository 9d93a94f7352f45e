//! A set of sequence numbers, stored as a bitmap whose full words are kept as ranges.
//!
//! Most consumers receive long runs of numbers. A consumer of a `key_shared` subscription receives
//! scattered numbers instead, for which a set of ranges would take about ten bytes a message.
//! A Roaring bitmap would grow with the length of a range, and `Ledger::record` accepts any range.

use std::collections::BTreeMap;
use std::ops::Range;

use rangemap::RangeSet;

/// A word of the bitmap has a bit for each of this many consecutive numbers.
const WORD_BITS: u64 = u128::BITS as u64;
const FULL_WORD: u128 = u128::MAX;

#[derive(Clone, Debug, Default)]
pub(super) struct NumberSet {
    /// The indexes of the words that have all their bits set.
    full: RangeSet<u64>,
    /// The other words that aren't zero, by their index.
    partial: BTreeMap<u64, u128>,
}

impl NumberSet {
    pub(super) fn insert(&mut self, mut numbers: Range<u64>) {
        while let Some(Span { indexes, mask }) = Span::take_from(&mut numbers) {
            if mask == FULL_WORD {
                self.fill(indexes);
            } else if !self.full.contains(&indexes.start) {
                let word = self.partial.entry(indexes.start).or_default();
                *word |= mask;
                if *word == FULL_WORD {
                    self.fill(indexes);
                }
            }
        }
    }

    /// Sets all bits of these words.
    fn fill(&mut self, indexes: Range<u64>) {
        while let Some((&index, _)) = self.partial.range(indexes.clone()).next() {
            self.partial.remove(&index);
        }
        self.full.insert(indexes);
    }

    /// The highest number in the set, plus one.
    pub(super) fn end(&self) -> u64 {
        let full_end = self
            .full
            .last()
            .map_or(0, |indexes| indexes.end * WORD_BITS);
        let Some((index, word)) = self.partial.last_key_value() else {
            return full_end;
        };
        let highest_bit = u64::from(word.ilog2());
        full_end.max(index * WORD_BITS + highest_bit + 1)
    }

    /// How many of `numbers` are in the set.
    pub(super) fn count(&self, mut numbers: Range<u64>) -> u64 {
        let mut count = 0;
        while let Some(Span { indexes, mask }) = Span::take_from(&mut numbers) {
            for full in self.full.overlapping(&indexes) {
                let words = full.end.min(indexes.end) - full.start.max(indexes.start);
                count += words * u64::from(mask.count_ones());
            }
            for (_, word) in self.partial.range(indexes) {
                count += u64::from((word & mask).count_ones());
            }
        }
        count
    }

    /// The set as ascending ranges; `None` if that takes more than `max_ranges`.
    pub(super) fn to_ranges(&self, max_ranges: usize) -> Option<Vec<Range<u64>>> {
        // A range has at most two partial words, one at each end.
        if self.partial.len() > 2 * max_ranges {
            return None;
        }
        let ranges = self.ranges_in_words(0..u64::MAX);
        if ranges.len() > max_ranges {
            return None;
        }
        Some(ranges.into_iter().collect())
    }

    /// The ranges of `numbers` that aren't in the set.
    pub(super) fn gaps(&self, numbers: Range<u64>) -> Vec<Range<u64>> {
        if numbers.is_empty() {
            return Vec::new();
        }
        let indexes = numbers.start / WORD_BITS..numbers.end.div_ceil(WORD_BITS);
        self.ranges_in_words(indexes).gaps(&numbers).collect()
    }

    /// The numbers of these words, and of the full words that continue them.
    fn ranges_in_words(&self, indexes: Range<u64>) -> RangeSet<u64> {
        let mut ranges = RangeSet::new();
        for full in self.full.overlapping(&indexes) {
            ranges.insert(full.start * WORD_BITS..full.end * WORD_BITS);
        }
        for (index, word) in self.partial.range(indexes) {
            for bit in 0..WORD_BITS {
                if word & (1 << bit) != 0 {
                    let number = index * WORD_BITS + bit;
                    ranges.insert(number..number + 1);
                }
            }
        }
        ranges
    }
}

/// Consecutive numbers in terms of the bitmap: either some bits of one word, or whole words.
struct Span {
    indexes: Range<u64>,
    mask: u128,
}

impl Span {
    /// Removes the longest span from the start of `numbers`; `None` if no number is left.
    fn take_from(numbers: &mut Range<u64>) -> Option<Self> {
        if numbers.is_empty() {
            return None;
        }
        let index = numbers.start / WORD_BITS;
        let first_bit = numbers.start % WORD_BITS;
        let length = numbers.end - numbers.start;

        if first_bit == 0 && length >= WORD_BITS {
            let words = length / WORD_BITS;
            numbers.start += words * WORD_BITS;
            return Some(Self {
                indexes: index..index + words,
                mask: FULL_WORD,
            });
        }
        let bits = length.min(WORD_BITS - first_bit);
        numbers.start += bits;
        Some(Self {
            indexes: index..index + 1,
            mask: ((1 << bits) - 1) << first_bit,
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use rangemap::RangeSet;

    use super::*;

    /// Short, long and huge ranges, at both ends of the numbers.
    fn any_range() -> impl Strategy<Value = Range<u64>> {
        let start = prop_oneof![4 => 0..2_000_u64, 1 => u64::MAX - 300..u64::MAX];
        let length = prop_oneof![20 => 1..4_u64, 10 => 1..500_u64, 1 => Just(u64::MAX)];
        (start, length).prop_map(|(start, length)| start..start.saturating_add(length))
    }

    proptest! {
        #[test]
        fn it_agrees_with_a_set_of_ranges(
            inserted in prop::collection::vec(any_range(), 1..20),
            asked in any_range(),
        ) {
            let mut set = NumberSet::default();
            let mut model = RangeSet::new();
            for numbers in inserted {
                set.insert(numbers.clone());
                model.insert(numbers);
            }

            let ranges: Vec<_> = model.iter().cloned().collect();
            let gaps: Vec<_> = model.gaps(&asked).collect();
            let missing: u64 = gaps.iter().map(|gap| gap.end - gap.start).sum();
            prop_assert_eq!(set.end(), model.last().unwrap().end);
            prop_assert_eq!(set.to_ranges(ranges.len() - 1), None);
            prop_assert_eq!(set.to_ranges(ranges.len()), Some(ranges));
            prop_assert_eq!(set.count(asked.clone()), asked.end - asked.start - missing);
            prop_assert_eq!(set.gaps(asked), gaps);
        }
    }

    #[test]
    fn scattered_numbers_take_an_entry_for_each_word_and_a_run_takes_one() {
        let mut set = NumberSet::default();
        for number in (0..12_800).step_by(3) {
            set.insert(number..number + 1);
        }
        assert_eq!(set.partial.len(), 100);
        for number in 0..12_800 {
            set.insert(number..number + 1);
        }
        assert_eq!(set.partial.len(), 0);
        assert_eq!(set.full.len(), 1);
    }
}
