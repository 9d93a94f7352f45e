//! A set of sequence numbers, stored as a run-length encoded bitmap.
//!
//! Most consumers receive long runs of numbers. A consumer of a `key_shared` subscription receives
//! scattered numbers instead, for which a set of ranges would take about ten bytes a message.

use std::ops::Range;

use rangemap::RangeMap;

/// A word of the bitmap has a bit for each of this many consecutive numbers.
const WORD_BITS: u64 = u128::BITS as u64;
const FULL_WORD: u128 = u128::MAX;

#[derive(Clone, Debug, Default)]
pub(super) struct NumberSet {
    /// The words that aren't zero, by their index. Equal neighbours share an entry.
    words: RangeMap<u64, u128>,
}

impl NumberSet {
    pub(super) fn insert(&mut self, mut numbers: Range<u64>) {
        while let Some(Span { indexes, mask }) = Span::take_from(&mut numbers) {
            // A span of several words has a full mask, so their old bits don't matter.
            let old_word = self.words.get(&indexes.start).copied().unwrap_or(0);
            self.words.insert(indexes, old_word | mask);
        }
    }

    /// The highest number in the set, plus one.
    pub(super) fn end(&self) -> u64 {
        let Some((indexes, word)) = self.words.last_range_value() else {
            return 0;
        };
        let highest_bit = u64::from(word.ilog2());
        (indexes.end - 1) * WORD_BITS + highest_bit + 1
    }

    /// How many of `numbers` are in the set.
    pub(super) fn count(&self, mut numbers: Range<u64>) -> u64 {
        let mut count = 0;
        while let Some(span) = Span::take_from(&mut numbers) {
            for (indexes, word) in self.words.overlapping(&span.indexes) {
                let shared = intersection(indexes, &span.indexes);
                let bits = u64::from((word & span.mask).count_ones());
                count += (shared.end - shared.start) * bits;
            }
        }
        count
    }

    /// The set as ascending ranges; `None` if that takes more than `max_ranges`.
    pub(super) fn to_ranges(&self, max_ranges: usize) -> Option<Vec<Range<u64>>> {
        let ranges = self.first_ranges(0..u64::MAX, max_ranges);
        if ranges.len() > max_ranges {
            return None;
        }
        Some(ranges)
    }

    /// The ranges of `numbers` that aren't in the set.
    pub(super) fn gaps(&self, numbers: Range<u64>) -> Vec<Range<u64>> {
        let mut gaps = Vec::new();
        let mut gap_start = numbers.start;
        for present in self.first_ranges(numbers.clone(), usize::MAX) {
            append(&mut gaps, gap_start..present.start);
            gap_start = present.end;
        }
        append(&mut gaps, gap_start..numbers.end);
        gaps
    }

    /// The ranges of `numbers` that are in the set. May stop once it has more than `max_ranges`.
    fn first_ranges(&self, mut numbers: Range<u64>, max_ranges: usize) -> Vec<Range<u64>> {
        let mut ranges = Vec::new();
        while let Some(span) = Span::take_from(&mut numbers) {
            for (indexes, word) in self.words.overlapping(&span.indexes) {
                let shared = intersection(indexes, &span.indexes);
                let word = word & span.mask;
                if word == FULL_WORD {
                    append(
                        &mut ranges,
                        shared.start * WORD_BITS..shared.end * WORD_BITS,
                    );
                    continue;
                }
                for index in shared {
                    append_word(&mut ranges, index, word);
                    if ranges.len() > max_ranges {
                        return ranges;
                    }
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

fn intersection(a: &Range<u64>, b: &Range<u64>) -> Range<u64> {
    a.start.max(b.start)..a.end.min(b.end)
}

/// Appends the numbers of the word with this index to ascending ranges.
fn append_word(ranges: &mut Vec<Range<u64>>, index: u64, word: u128) {
    for bit in 0..WORD_BITS {
        if word & (1 << bit) != 0 {
            let number = index * WORD_BITS + bit;
            append(ranges, number..number + 1);
        }
    }
}

/// Appends `numbers` to ascending ranges, and joins them to the last range if they touch it.
fn append(ranges: &mut Vec<Range<u64>>, numbers: Range<u64>) {
    if numbers.is_empty() {
        return;
    }
    match ranges.last_mut() {
        Some(last) if last.end == numbers.start => last.end = numbers.end,
        _ => ranges.push(numbers),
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
        assert_eq!(set.words.len(), 100);
        for number in 0..12_800 {
            set.insert(number..number + 1);
        }
        assert_eq!(set.words.len(), 1);
    }
}
