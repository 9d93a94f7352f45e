//! Finds the size of a data file by encoding one as a producer would.
//!
//! Encoding takes longer the more messages a file has. If every rate of a sweep encoded its own
//! file, a plan's time would grow with the square of the number of rates. So files that are nearly
//! alike share one sample in a long sweep.

use std::cell::RefCell;
use std::collections::HashMap;

use super::PlanError;
use crate::cost::workload::compression::SAMPLE_START_US;
use crate::model::result::RunInfo;
use crate::model::units::Rate;
use crate::model::workload::{Payload, Records};
use s3mq_queue::Batch;

/// The shortest interval at which a producer hands messages over, in microseconds.
const HAND_OVER_US: i64 = 1_000;
/// In a long sweep, files share a sample if they differ by less than this factor.
const BUCKET_RATIO: f64 = 1.01;
/// A plan with up to this many rates shares no samples, because nearly equal rates can compress
/// very differently.
const MAX_EXACT_RATES: usize = 100;

/// Estimates the sizes of a workload's data files, and caches the encoded samples.
pub(super) struct FileSizes<'a> {
    info: &'a RunInfo,
    records: Option<&'a Records>,
    /// Files share a sample if their rates and their message counts each differ by less than this
    /// factor. `None` if no files do.
    bucket_ratio: Option<f64>,
    samples: RefCell<HashMap<Bucket, Sample>>,
}

/// The cache key of a sample. Both fields are logarithms to the base of the bucket ratio, so that
/// similar files get the same key.
#[derive(PartialEq, Eq, Hash)]
struct Bucket {
    /// The rate matters because it decides how well the due times compress.
    rate: i32,
    messages: i32,
}

impl Bucket {
    fn new(rate: Rate, messages: f64, ratio: f64) -> Self {
        Self {
            rate: rate.per_second().log(ratio).floor() as i32,
            messages: messages.log(ratio).floor() as i32,
        }
    }
}

/// The message count and the size of a file that was actually encoded.
struct Sample {
    messages: f64,
    bytes: f64,
}

impl<'a> FileSizes<'a> {
    /// Creates an empty cache. `records` are the messages of the user's payload file, if any.
    pub(super) fn new(info: &'a RunInfo, records: Option<&'a Records>, rate_count: usize) -> Self {
        let is_long_sweep = rate_count > MAX_EXACT_RATES;
        Self::with_buckets(info, records, is_long_sweep.then_some(BUCKET_RATIO))
    }

    pub(super) fn with_buckets(
        info: &'a RunInfo,
        records: Option<&'a Records>,
        bucket_ratio: Option<f64>,
    ) -> Self {
        Self {
            info,
            records,
            bucket_ratio,
            samples: RefCell::default(),
        }
    }

    /// Estimates the size of a file with this many messages at `rate`. If a similar file is cached,
    /// its size is scaled. Otherwise a sample is encoded.
    pub(super) fn bytes(&self, rate: Rate, messages: f64) -> Result<f64, PlanError> {
        let bucket = self
            .bucket_ratio
            .map(|ratio| Bucket::new(rate, messages, ratio));
        let mut samples = self.samples.borrow_mut();
        if let Some(bucket) = &bucket
            && let Some(sample) = samples.get(bucket)
        {
            return Ok(sample.bytes * messages / sample.messages);
        }

        let batch = self.sample_batch(rate, messages as u64)?;
        let format = self.info.message.data_format();
        let bytes = batch.file_bytes(format).map_err(PlanError::Encoding)? as f64;
        if let Some(bucket) = bucket {
            samples.insert(bucket, Sample { messages, bytes });
        }
        Ok(bytes)
    }

    /// Fills a batch with this many messages, as a producer would at `rate`.
    fn sample_batch(&self, rate: Rate, messages: u64) -> Result<Batch, PlanError> {
        let info = self.info;
        let producers = u64::from(info.run.producers);
        let seed = info.run.seed;
        let mut payload = Payload::with_ratio(
            info.message.message_size,
            info.message.payload,
            info.compression_ratio,
            seed,
        );
        let keys = info.run.keys();
        let table = info.rows.as_ref().map(|rows| &rows.table);
        let mut batch = match table {
            Some(table) => table.batch(),
            None => Batch::with_capacity(messages as usize, 0),
        };

        let mut last_hand_over = 0;
        for number in 0..messages {
            let due_us = SAMPLE_START_US + rate.due_us(number * producers);

            // With group commit, the data file itself contains the times at which its messages were
            // handed over.
            if info.run.has_group_commit && due_us / HAND_OVER_US != last_hand_over {
                last_hand_over = due_us / HAND_OVER_US;
                batch.handed_over_at(due_us);
                batch.sealed_at(due_us);
            }

            // A row is pushed together with its key and its due time.
            if let Some(records) = self.records
                && let Some(table) = table
            {
                let key = keys.map(|keys| keys.key_at(number));
                table
                    .push(&mut batch, records.message_at(number), due_us, key)
                    .map_err(|error| PlanError::Encoding(error.to_string()))?;
                continue;
            }

            if let Some(records) = self.records {
                batch.push(records.message_at(number));
                batch.push_due_us(due_us);
            } else {
                batch.push_with(|values| payload.write(due_us, values));
            }
            if let Some(keys) = &keys {
                keys.push(number, &mut batch);
            }
        }
        Ok(batch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::tests::info_of;

    #[test]
    fn close_rates_share_a_sample_only_in_a_long_sweep() {
        let info = info_of("");
        let shared = FileSizes::new(&info, None, MAX_EXACT_RATES + 1);
        let unshared = FileSizes::new(&info, None, MAX_EXACT_RATES);
        for messages in 1000..1100 {
            let rate = messages.to_string().parse().unwrap();
            let messages = f64::from(messages);
            let scaled = shared.bytes(rate, messages).unwrap();
            let exact = unshared.bytes(rate, messages).unwrap();
            assert!((scaled / exact - 1.0).abs() < 0.01, "{scaled} for {exact}");
        }
        assert!(shared.samples.borrow().len() <= 11);
        assert!(unshared.samples.borrow().is_empty());
    }
}
