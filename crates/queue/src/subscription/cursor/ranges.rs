//! Ranges of offsets, each with a value. While messages are acknowledged in order, there is at most
//! one range. That case is stored without a tree, because changing a single range is much faster.

use std::ops::Range;

use rangemap::RangeMap;

/// A position as one number, so that a range of acknowledged messages can span data files.
pub(crate) type Offset = u128;

/// A map from ranges of offsets to values. Adjacent ranges with equal values are joined. The
/// methods accept empty ranges, and ignore them.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum OffsetRanges<V = ()> {
    #[default]
    Empty,
    One(Range<Offset>, V),
    /// Two or more ranges.
    Many(RangeMap<Offset, V>),
}

impl<V: Copy + Eq> OffsetRanges<V> {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Empty => 0,
            Self::One(..) => 1,
            Self::Many(many) => many.len(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        matches!(self, Self::Empty)
    }

    #[inline]
    pub(crate) fn insert(&mut self, new: Range<Offset>, value: V) {
        match self {
            _ if new.is_empty() => {}
            Self::Empty => *self = Self::One(new, value),
            Self::One(one, same)
                if *same == value && new.start <= one.end && one.start <= new.end =>
            {
                *one = one.start.min(new.start)..one.end.max(new.end);
            }
            _ => self.change_tree(|many| many.insert(new, value)),
        }
    }

    #[inline]
    pub(crate) fn remove(&mut self, gone: Range<Offset>) {
        match self {
            Self::Empty => {}
            _ if gone.is_empty() => {}
            Self::One(one, _) if gone.start <= one.start && one.end <= gone.end => {
                *self = Self::Empty
            }
            Self::One(one, _) if gone.start <= one.start => one.start = one.start.max(gone.end),
            Self::One(one, _) if one.end <= gone.end => one.end = one.end.min(gone.start),
            _ => self.change_tree(|many| many.remove(gone)),
        }
    }

    #[inline(never)]
    fn change_tree(&mut self, change: impl FnOnce(&mut RangeMap<Offset, V>)) {
        let mut many = match std::mem::replace(self, Self::Empty) {
            Self::Empty => RangeMap::new(),
            Self::One(one, value) => RangeMap::from_iter([(one, value)]),
            Self::Many(many) => many,
        };
        change(&mut many);

        if many.len() >= 2 {
            *self = Self::Many(many);
        } else if let Some((one, value)) = many.into_iter().next() {
            *self = Self::One(one, value);
        }
    }

    /// The range that contains this offset, and its value.
    pub(crate) fn get(&self, offset: Offset) -> Option<(&Range<Offset>, &V)> {
        match self {
            Self::Empty => None,
            Self::One(one, value) => one.contains(&offset).then_some((one, value)),
            Self::Many(many) => many.get_key_value(&offset),
        }
    }

    #[inline]
    pub(crate) fn overlaps(&self, offsets: &Range<Offset>) -> bool {
        match self {
            Self::Empty => false,
            Self::One(one, _) => {
                offsets.start < one.end && one.start < offsets.end && !offsets.is_empty()
            }
            Self::Many(many) => !offsets.is_empty() && many.overlaps(offsets),
        }
    }

    /// The whole ranges that overlap these offsets, including their parts outside the offsets.
    pub(crate) fn overlapping(
        &self,
        offsets: Range<Offset>,
    ) -> impl Iterator<Item = (&Range<Offset>, &V)> {
        let (one, many) = match self {
            Self::One(one, value) if self.overlaps(&offsets) => (Some((one, value)), None),
            Self::Many(many) if !offsets.is_empty() => (None, Some(many.overlapping(offsets))),
            _ => (None, None),
        };
        one.into_iter().chain(many.into_iter().flatten())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Range<Offset>, &V)> {
        self.overlapping(0..Offset::MAX)
    }

    /// The parts of these offsets that are in no range.
    pub(crate) fn gaps(&self, offsets: Range<Offset>) -> impl Iterator<Item = Range<Offset>> {
        let Range { mut start, end } = offsets;
        // Each range ends a gap. An empty range at the end closes the last gap.
        let taken = self
            .overlapping(offsets)
            .map(|(range, _)| range.clone())
            .chain(Some(end..end));
        taken
            .map(move |range| {
                let gap = start..range.start;
                start = range.end;
                gap
            })
            .filter(|gap| !gap.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::SmallRng;
    use rand::{RngExt, SeedableRng};

    use super::*;

    #[test]
    fn it_knows_what_a_value_for_each_offset_knows() {
        let mut random = SmallRng::seed_from_u64(0);
        let mut ranges = OffsetRanges::Empty;
        let mut model = [None; 6];

        for _ in 0..10_000 {
            let changed: Range<Offset> = random.random_range(0..6)..random.random_range(0..=6);
            let asked: Range<Offset> = random.random_range(0..6)..random.random_range(0..=6);
            let value = random.random_bool(0.5).then(|| random.random_bool(0.8));

            for offset in changed.clone() {
                model[offset as usize] = value;
            }
            match value {
                Some(value) => ranges.insert(changed, value),
                None => ranges.remove(changed),
            }

            let values = (0..6).map(|offset| ranges.get(offset).map(|(_, value)| *value));
            assert_eq!(Vec::from_iter(values), model);

            let count = model
                .chunk_by(PartialEq::eq)
                .filter(|same| same[0].is_some())
                .count();
            assert_eq!(ranges.len(), count);
            assert_eq!(ranges.iter().count(), count);
            assert_eq!(ranges.is_empty(), count == 0);

            let is_free = |offset: &Offset| model[*offset as usize].is_none();
            let is_all_free = asked.clone().all(|offset| is_free(&offset));
            assert_eq!(ranges.overlaps(&asked), !is_all_free, "{asked:?}");
            let in_gaps = Vec::from_iter(ranges.gaps(asked.clone()).flatten());
            assert_eq!(in_gaps, Vec::from_iter(asked.filter(is_free)));
        }
    }
}
