//! The clients that can write and read a bench's Delta tables.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::workload::MAX_BATCH_BYTES;
use s3mq_queue::ProducerBuilder;
use s3mq_queue::deltalake_client::DELTALAKE_MAX_BATCH_BYTES;

/// The code that writes and reads a Delta table.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    Serialize,
    Deserialize,
    JsonSchema,
    clap::ValueEnum,
    strum::Display,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Client {
    /// The queue of s3mq
    #[default]
    S3mq,
    /// The ordinary calls of the deltalake library (delta-rs)
    Deltalake,
}

impl Client {
    /// The number of versions between two checkpoints, unless the user chooses one.
    pub(crate) fn default_checkpoint_interval(self) -> u64 {
        match self {
            Self::S3mq => ProducerBuilder::DEFAULT_CHECKPOINT_INTERVAL,
            // A longer log since the checkpoint slows each of the library's commits.
            Self::Deltalake => 100,
        }
    }

    /// The size to which a batch may grow while it waits for the previous commit, in bytes.
    pub(crate) fn max_batch_bytes(self) -> usize {
        match self {
            Self::S3mq => MAX_BATCH_BYTES,
            Self::Deltalake => DELTALAKE_MAX_BATCH_BYTES,
        }
    }

    /// Whether this client's commits slow down as the log grows. A run of such a client describes
    /// only itself: it predicts neither a longer run nor a month's cost.
    pub(crate) fn ages(self) -> bool {
        self == Self::Deltalake
    }
}
