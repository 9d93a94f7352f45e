//! Estimates how large batches of a payload file's records are once they are encoded.
//!
//! Records may differ in size and in how well they compress, so no single place of the file stands
//! for the whole. One pass over the file is therefore cut into batches. If they are few, all are
//! encoded. Otherwise the sample is spread evenly over the file's bytes, so that a rare large
//! record counts as much as it does in the bill.

use std::ops::Range;

use super::Records;

/// A sample has about this many bytes, within the limits on its batches.
const SAMPLE_BYTES: f64 = (16 << 20) as f64;
/// The fewest batches of a sample. Like [`Sampling::max_batches`], it should be a prime, so that a
/// pattern in the file doesn't recur in step with the sample.
const MIN_BATCHES: f64 = 31.0;
/// The bytes that hold the length of an encoded record.
const LENGTH_BYTES: u64 = 4;
/// Batches are in the same size class if their sizes have the same number of bits.
const SIZE_CLASSES: usize = u64::BITS as usize;

/// Which batches are sampled.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sampling {
    /// The number of messages in a batch.
    pub(crate) messages: u64,
    /// The number of producers that take turns. Each has every nth record in its batches.
    pub(crate) producers: u16,
    /// About the size of an encoded batch without messages.
    pub(crate) overhead_bytes: u64,
    /// The most batches that are encoded.
    pub(crate) max_batches: u32,
}

impl Sampling {
    /// Estimates the mean size of an encoded batch, over a long run. `encode` returns the size of
    /// the batch that has the messages with the given numbers.
    pub(crate) fn mean_batch_bytes<E>(
        self,
        records: &Records,
        mut encode: impl FnMut(&[u64]) -> Result<u64, E>,
    ) -> Result<f64, E> {
        let pass = Pass::new(records, self);
        let mut total_bytes = 0.0;
        for pick in pass.sample() {
            let numbers: Vec<_> = pass.numbers(pick.batch).collect();
            total_bytes += pick.stands_for * encode(&numbers)? as f64;
        }

        // The batches of a pass have only about the wanted number of messages.
        let overhead_bytes = self.overhead_bytes as f64;
        let content_bytes = total_bytes - pass.batches as f64 * overhead_bytes;
        let bytes_per_message = content_bytes / pass.messages as f64;
        Ok(overhead_bytes + bytes_per_message * self.messages as f64)
    }
}

/// How many different records a producer sends, if `producers` take turns with `records` records.
pub(crate) fn records_per_producer(records: u64, producers: u16) -> u64 {
    // This is Euclid's algorithm for the greatest common divisor.
    let mut divisor = records;
    let mut remainder = u64::from(producers);
    while remainder > 0 {
        let next = divisor % remainder;
        divisor = remainder;
        remainder = next;
    }
    records / divisor
}

/// All records, cut into batches of nearly equal length. If a batch has more messages than the
/// file, the pass is one batch in which all records repeat equally often.
struct Pass<'a> {
    records: &'a Records,
    sampling: Sampling,
    records_per_producer: u64,
    messages: u64,
    batches: u64,
}

/// A batch of the sample.
struct Pick {
    batch: u64,
    /// How many batches of the pass it represents.
    stands_for: f64,
}

impl<'a> Pass<'a> {
    fn new(records: &'a Records, sampling: Sampling) -> Self {
        let count = records.count() as u64;
        let batches_per_file = count as f64 / sampling.messages.max(1) as f64;
        let repetitions = batches_per_file.recip().round().max(1.0) as u64;
        Self {
            records,
            sampling,
            records_per_producer: records_per_producer(count, sampling.producers),
            messages: count * repetitions,
            batches: batches_per_file.round().max(1.0) as u64,
        }
    }

    fn positions(&self, batch: u64) -> Range<u64> {
        let start = batch * self.messages / self.batches;
        let end = (batch + 1) * self.messages / self.batches;
        start..end
    }

    /// The numbers of a batch's messages. The pass has the first producer's records first. Once
    /// those would repeat, it goes on with the next producer's.
    fn numbers(&self, batch: u64) -> impl Iterator<Item = u64> {
        let count = self.records.count() as u64;
        self.positions(batch).map(move |position| {
            let producer = position % count / self.records_per_producer;
            position * u64::from(self.sampling.producers) + producer
        })
    }

    /// About the size of a batch without compression. It is never 0.
    fn plain_bytes(&self, batch: u64) -> u64 {
        let mut bytes = self.sampling.overhead_bytes;
        for number in self.numbers(batch) {
            bytes += self.records.message_at(number).len() as u64 + LENGTH_BYTES;
        }
        bytes
    }

    fn sample(&self) -> Vec<Pick> {
        let batch_bytes = self.records.mean_bytes() * self.sampling.messages as f64;
        let affordable = (SAMPLE_BYTES / batch_bytes).max(MIN_BATCHES);
        let size = affordable.min(self.sampling.max_batches.into()).floor();
        if self.batches as f64 > size {
            return self.spread_sample(size);
        }
        let stands_for = 1.0;
        (0..self.batches)
            .map(|batch| Pick { batch, stands_for })
            .collect()
    }

    /// Lays the batches end to end, and picks those at `size` evenly spaced bytes. They are laid
    /// out class by class, so that small and large batches each get their share of the sample.
    fn spread_sample(&self, size: f64) -> Vec<Pick> {
        let mut class_bytes = [0; SIZE_CLASSES];
        for batch in 0..self.batches {
            let bytes = self.plain_bytes(batch);
            class_bytes[bytes.ilog2() as usize] += bytes;
        }

        // For each class, this is the byte at which its next batch is laid.
        let mut next_byte = [0; SIZE_CLASSES];
        let mut total_bytes = 0;
        for (start, bytes) in next_byte.iter_mut().zip(class_bytes) {
            *start = total_bytes;
            total_bytes += bytes;
        }

        let spacing = total_bytes as f64 / size;
        let points_before = |byte: u64| (byte as f64 / spacing).round();
        let mut picks = Vec::new();
        for batch in 0..self.batches {
            let bytes = self.plain_bytes(batch);
            let start = &mut next_byte[bytes.ilog2() as usize];
            let points = points_before(*start + bytes) - points_before(*start);
            *start += bytes;
            if points > 0.0 {
                let stands_for = points * spacing / bytes as f64;
                picks.push(Pick { batch, stands_for });
            }
        }
        picks
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::*;

    const OVERHEAD_BYTES: u64 = 300;

    /// Long records shrink to half, and short ones to a tenth.
    fn encoded_bytes(message: &[u8]) -> u64 {
        let ratio = if message.len() >= 1_000 { 2 } else { 10 };
        message.len() as u64 / ratio
    }

    #[test]
    fn a_long_batch_repeats_a_record_only_after_all_others() {
        let records = Records::of(&[vec![0], vec![1], vec![2], vec![3], vec![4]]);
        let sampling = Sampling {
            messages: 10,
            producers: 3,
            overhead_bytes: OVERHEAD_BYTES,
            max_batches: 1,
        };

        let pass = Pass::new(&records, sampling);
        let numbers = pass.numbers(0);
        let batch: Vec<_> = numbers.map(|number| records.message_at(number)).collect();

        assert_eq!(batch.concat(), [0, 3, 1, 4, 2, 0, 3, 1, 4, 2]);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn a_sample_stands_for_the_whole_file(
            stretches in vec((1..400_usize, select(&[0, 40, 200, 5_000][..])), 1..6),
            messages in select(&[1, 2, 7, 300, 5_000_u64][..]),
            producers in 1..=4_u16,
        ) {
            let mut all = Vec::new();
            for (count, bytes) in stretches {
                all.extend(std::iter::repeat_n(vec![b'x'; bytes], count));
            }
            let whole: u64 = all.iter().map(|message| encoded_bytes(message)).sum();
            let exact = OVERHEAD_BYTES as f64 + (whole * messages) as f64 / all.len() as f64;
            let sampling = Sampling {
                messages,
                producers,
                overhead_bytes: OVERHEAD_BYTES,
                max_batches: 199,
            };

            let records = Records::of(&all);
            let estimate = sampling.mean_batch_bytes(&records, |numbers| {
                let batch = numbers.iter().map(|&number| records.message_at(number));
                let content: u64 = batch.map(encoded_bytes).sum();
                Ok::<_, TestCaseError>(OVERHEAD_BYTES + content)
            })?;

            prop_assert!((estimate / exact - 1.0).abs() < 0.025, "{estimate} for {exact}");
        }
    }
}
