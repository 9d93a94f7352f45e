//! Finds the size of a data file by encoding one as a producer would. The files of a payload file's
//! records may differ, so several of those are encoded.
//!
//! Encoding takes longer the more messages a file has. If every rate of a sweep encoded its own
//! file, a plan's time would grow with the square of the number of rates. So files that are nearly
//! alike share one sample in a long sweep.

use std::cell::RefCell;
use std::collections::HashMap;

use super::PlanError;
use crate::base::units::Rate;
use crate::cost::Deployment;
use crate::spec::TableSpec;
use crate::spec::info::RunInfo;
use crate::spec::options::FormatArgs;
use crate::spec::workload::compression::SAMPLE_START_US;
use crate::spec::workload::{MessageKeys, Payload, Records, Sampling, footer_bytes};
use s3mq_queue::measure::Batch;

/// The shortest interval at which a producer hands messages over, in microseconds.
const HAND_OVER_US: i64 = 1_000;
/// The most data files that are encoded to find the mean size for a payload file.
const MAX_SAMPLED_FILES: u32 = 199;

/// Estimates the sizes of a workload's data files, and caches the encoded samples.
pub(super) struct FileSizes<'a> {
    info: &'a RunInfo,
    table: &'a TableSpec,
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

/// The message count and the mean size of the files that were actually encoded.
struct Sample {
    messages: f64,
    bytes: f64,
}

impl<'a> FileSizes<'a> {
    /// Creates an empty cache. `records` are the messages of the user's payload file, if any.
    pub(super) fn new(
        info: &'a RunInfo,
        table: &'a TableSpec,
        records: Option<&'a Records>,
        bucket_ratio: Option<f64>,
    ) -> Self {
        Self {
            info,
            table,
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

        let bytes = match self.records {
            Some(records) => self.mean_bytes_with(records, rate, messages as u64)?,
            None => self.generated_bytes(rate, messages as u64)? as f64,
        };
        if let Some(bucket) = bucket {
            samples.insert(bucket, Sample { messages, bytes });
        }
        Ok(bytes)
    }

    /// The size of a file with this many generated messages.
    fn generated_bytes(&self, rate: Rate, messages: u64) -> Result<u64, PlanError> {
        let info = self.info;
        let mut payload = info.spec.topic.message.generator(info.spec.topic.seed);
        let mut file = SampleFile::new(info, self.table, None, rate, messages as usize);
        for _ in 0..messages {
            file.push_generated(&mut payload);
        }
        file.bytes()
    }

    /// The mean size of the files that have this many of the user's records.
    fn mean_bytes_with(
        &self,
        records: &Records,
        rate: Rate,
        messages: u64,
    ) -> Result<f64, PlanError> {
        let sampling = Sampling {
            messages,
            producers: self.info.spec.topic.producers,
            overhead_bytes: footer_bytes(self.info.spec.rows()),
            max_batches: MAX_SAMPLED_FILES,
        };
        sampling.mean_batch_bytes(records, |numbers| {
            let mut file =
                SampleFile::new(self.info, self.table, Some(records), rate, numbers.len());
            for &number in numbers {
                file.push_record(records.message_at(number), number)?;
            }
            file.bytes()
        })
    }
}

/// A data file that is filled as a producer would fill it at `rate`.
struct SampleFile<'a> {
    info: &'a RunInfo,
    rate: Rate,
    keys: Option<MessageKeys>,
    batch: Batch,
    format: FormatArgs,
    has_group_commit: bool,
    /// The time of the last hand-over, in units of [`HAND_OVER_US`].
    last_hand_over: i64,
}

impl<'a> SampleFile<'a> {
    fn new(
        info: &'a RunInfo,
        table: &TableSpec,
        records: Option<&Records>,
        rate: Rate,
        capacity: usize,
    ) -> Self {
        let batch = match info.spec.rows() {
            Some(rows) => rows.table.batch(),
            None => Batch::with_capacity(capacity, 0),
        };
        Self {
            info,
            rate,
            keys: info.spec.keys(records),
            batch,
            format: table.format_args(&info.spec.topic),
            has_group_commit: Deployment::new(info, table).has_group_commit(rate.per_second()),
            last_hand_over: 0,
        }
    }

    /// Hands the next message over, and returns its due time.
    fn hand_over(&mut self) -> i64 {
        let spec = &self.info.spec;
        let number = self.batch.len() as u64 * u64::from(spec.topic.producers);
        let due_us = SAMPLE_START_US + self.rate.due_us(number);

        // With group commit, the data file itself contains the times at which its messages were
        // handed over.
        if self.has_group_commit && due_us / HAND_OVER_US != self.last_hand_over {
            self.last_hand_over = due_us / HAND_OVER_US;
            self.batch.handed_over_at(due_us);
            self.batch.sealed_at(due_us);
        }
        due_us
    }

    fn push_generated(&mut self, payload: &mut Payload) {
        let number = self.batch.len() as u64;
        let due_us = self.hand_over();
        self.batch.push_with(|values| payload.write(due_us, values));
        if let Some(keys) = &self.keys {
            keys.push(number, &mut self.batch);
        }
    }

    fn push_record(&mut self, record: &[u8], number: u64) -> Result<(), PlanError> {
        let due_us = self.hand_over();

        // A row is pushed together with its key and its due time.
        if let Some(rows) = self.info.spec.rows() {
            let key = self.keys.as_ref().and_then(|keys| keys.drawn_at(number));
            let pushed = rows.table.push(&mut self.batch, record, due_us, key);
            return pushed.map_err(|error| PlanError::Encoding(error.to_string()));
        }

        self.batch.push(record);
        self.batch.push_due_us(due_us);
        if let Some(keys) = &self.keys {
            keys.push(number, &mut self.batch);
        }
        Ok(())
    }

    fn bytes(self) -> Result<u64, PlanError> {
        let format = self.format.data_format();
        self.batch.file_bytes(format).map_err(PlanError::Encoding)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cost::plan::BUCKET_RATIO;
    use crate::spec::tests::info_of;

    #[test]
    fn close_rates_may_share_a_sample() {
        let info = info_of("");
        let table = info.spec.table().unwrap();
        let shared = FileSizes::new(&info, table, None, Some(BUCKET_RATIO));
        let unshared = FileSizes::new(&info, table, None, None);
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
