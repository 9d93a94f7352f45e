//! The clients that can write and read a bench's Delta tables.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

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
