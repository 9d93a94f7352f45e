//! Groups consecutive equal values, so that a histogram is updated once for all of them.

/// A run-length encoder: the latest value, and how often it has been repeated. At a million
/// messages a second, most messages have the same time in microseconds as a neighbour.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Repeats {
    value: i64,
    count: u64,
}

impl Repeats {
    /// Adds `count` repetitions of `value`. If `value` differs from the previous value, returns the
    /// previous value and its count.
    #[inline]
    #[must_use]
    pub(crate) fn add(&mut self, value: i64, count: u64) -> Option<(i64, u64)> {
        if value == self.value {
            self.count += count;
            return None;
        }
        let ended = self.end();
        *self = Self { value, count };
        ended
    }

    /// Takes the pending value and its count; `None` if nothing is pending.
    pub(crate) fn end(&mut self) -> Option<(i64, u64)> {
        let count = std::mem::take(&mut self.count);
        (count > 0).then_some((self.value, count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn run_length_encoding_keeps_the_order(values in proptest::collection::vec((-3i64..3, 0u64..4), 0..50)) {
            let mut run = Repeats::default();
            let mut ended = Vec::new();

            for &(value, count) in &values {
                ended.extend(run.add(value, count));
            }
            ended.extend(run.end());

            prop_assert_eq!(run.end(), None);
            prop_assert!(ended.iter().all(|&(_, count)| count > 0));
            let flat = |runs: &[(i64, u64)]| -> Vec<i64> {
                runs.iter().flat_map(|&(value, count)| std::iter::repeat_n(value, count as usize)).collect()
            };
            prop_assert_eq!(flat(&ended), flat(&values));
        }
    }
}
