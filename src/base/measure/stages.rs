//! The stages of a message's latency. The durations of the stages add up to the latency, and their
//! means add up to the mean latency. Percentiles do not add up.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::{IntoStaticStr, VariantArray};

use super::latency::{Latencies, unsupported_percentiles};

/// The stages in chronological order. Each is named after the stamp that ends it, and begins where
/// the previous one ends.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    Serialize,
    Deserialize,
    IntoStaticStr,
    VariantArray,
    JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Stage {
    /// From when the message was due until the producer has handed it over.
    HandedOver,
    /// Until the batch is closed: waiting for the commit interval to end and, beyond that, for the
    /// store to take earlier batches.
    Sealed,
    /// Until the encoding of the Parquet file begins: waiting for the producer to take another
    /// batch, a thread, or the processor.
    Queued,
    /// Until the Parquet file is encoded, and hashed if its upload needs that: processor time.
    Encoded,
    /// Until the store has acknowledged the file.
    Stored,
    /// Until the commit is sent: waiting for the previous commit.
    CommitSent,
    /// Until the consumer has the log entry: the commit PUT, the wait for the next poll, and the
    /// GET.
    Discovered,
    /// Until the consumer has the file.
    Fetched,
    /// Until the file is decoded: processor time.
    Decoded,
    /// Until the message is delivered: waiting for a thread, the processor, the files before it,
    /// and the earlier messages of its own file.
    Delivered,
}

/// The time spent in each stage, over many messages.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Waterfall {
    stages: [Latencies; Stage::VARIANTS.len()],
}

impl Waterfall {
    /// Records that `count` messages spent `us` in a stage.
    pub(crate) fn record(&mut self, stage: Stage, us: i64, count: u64) {
        self.stages[stage as usize].record(us, count);
    }

    /// Adds the durations that `other` has recorded, stage by stage.
    pub(crate) fn merge(&mut self, other: &Self) {
        for (times, other_times) in self.stages.iter_mut().zip(&other.stages) {
            times.merge(other_times);
        }
    }

    /// The histogram of the time spent in `stage`.
    pub(crate) fn stage(&self, stage: Stage) -> &Latencies {
        &self.stages[stage as usize]
    }

    /// The figures of each stage; empty if nothing was recorded.
    pub(crate) fn summary(&self) -> Vec<StageSummary> {
        Stage::VARIANTS
            .iter()
            .filter_map(|&stage| self.summary_of(stage))
            .collect()
    }

    fn summary_of(&self, stage: Stage) -> Option<StageSummary> {
        let times = self.stage(stage);
        let figures = times.summary()?;
        Some(StageSummary {
            stage,
            count: figures.count,
            negative: times.negative(),
            mean_us: figures.mean_us,
            p50_us: figures.p50_us,
            p99_us: figures.p99_us,
            unsupported_percentiles: unsupported_percentiles(figures.count, &[50, 99]),
        })
    }
}

/// The figures of one stage.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct StageSummary {
    /// The stage.
    pub stage: Stage,
    /// Messages with a time of 0 or more. All figures are calculated from these.
    pub count: u64,
    /// Messages with a negative time, because the stamps are of two clocks that disagree. They are
    /// not part of `count`.
    pub negative: u64,
    /// Mean, in microseconds; the stages' means add up to the mean latency.
    pub mean_us: f64,
    /// Median, in microseconds.
    pub p50_us: u64,
    /// 99th percentile, in microseconds.
    pub p99_us: u64,
    /// Which of the two percentiles (`[99]`) have fewer than ten values beyond them and say little.
    pub unsupported_percentiles: Vec<u8>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stages_are_in_pipeline_order() {
        let mut waterfall = Waterfall::default();
        waterfall.record(Stage::Fetched, 700, 10);
        waterfall.record(Stage::HandedOver, 300, 10);
        let summary = waterfall.summary();
        assert_eq!(
            summary
                .iter()
                .map(|row| row.stage.into())
                .collect::<Vec<&str>>(),
            ["handed_over", "fetched"]
        );
        assert_eq!(summary.iter().map(|row| row.mean_us).sum::<f64>(), 1000.0);
    }
}
