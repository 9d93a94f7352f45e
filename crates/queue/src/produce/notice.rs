//! The events that a producer reports about its commits and checkpoints.

use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use crate::storage::Requests;

/// A commit or a checkpoint, as reported by a producer.
#[derive(Clone, Debug, PartialEq)]
pub enum Notice {
    /// Messages, or the end of the stream, are committed.
    Committed {
        /// The version of the commit.
        version: u64,
        /// The commit's latency, from its start until its success was known, in microseconds;
        /// `None` if another producer committed the messages.
        took_us: Option<i64>,
    },
    /// The outcome of a checkpoint that was due: made, failed, skipped or abandoned.
    Checkpoint(Checkpoint),
}

/// A report on a checkpoint that was due, whether or not it was made.
#[derive(Clone, Debug, PartialEq)]
pub struct Checkpoint {
    /// The checkpoint's version.
    pub version: u64,
    /// When the checkpoint began, in Unix microseconds of the producer's clock.
    pub started_us: i64,
    /// How long the checkpoint took, in seconds.
    pub seconds: f64,
    /// How the checkpoint ended.
    pub outcome: CheckpointOutcome,
    /// The requests that the checkpoint sent. The producer's store doesn't count them.
    pub requests: Requests,
}

/// How a checkpoint ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum CheckpointOutcome {
    /// The checkpoint exists.
    Made,
    /// The store or delta-rs failed; a warning says why.
    Failed,
    /// The previous checkpoint was still being made.
    Skipped,
    /// The producer had finished and didn't wait any longer.
    Abandoned,
}

/// Sends a notice if there is a channel for it.
pub(crate) fn notify(notices: &Option<mpsc::UnboundedSender<Notice>>, notice: Notice) {
    if let Some(notices) = notices {
        let _ = notices.send(notice);
    }
}
