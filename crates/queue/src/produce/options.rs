//! The settings of a producer.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use s3mq_clock::Anchor;
use s3mq_rows::Schema;
use tokio::sync::mpsc;

use super::group_commit::membership::Membership;
use super::notice::Notice;
use super::patience::CloseDeadline;
use crate::data::columns::OptionalColumn;
use crate::data::parquet_file::DataFormat;
use crate::table::checkpoint::{CheckpointAnswer, CheckpointOptions};

/// The default of [`ProducerOptions::checkpoint_interval`].
pub(crate) const CHECKPOINT_INTERVAL: u64 = 1000;

/// The options of the pipeline that commits a producer's batches.
#[derive(Clone, Debug)]
pub(crate) struct ProducerOptions {
    /// The producer's id, which its rows carry.
    pub producer_id: i32,
    /// How data files are written.
    pub data_format: DataFormat,
    /// The optional columns that the producer's messages have.
    pub columns: Vec<OptionalColumn>,
    /// The table's schema, if its messages are rows.
    pub schema: Option<Schema>,
    /// How many batches may at first be encoding, uploading or waiting for their commit. The limit
    /// grows as long as that raises the throughput.
    pub max_inflight_batches: usize,
    /// The clock that timestamps the stages of each batch.
    pub anchor: Anchor,
    /// The minimum number of versions between two checkpoints; 0 disables checkpoints.
    pub checkpoint_interval: u64,
    /// Whether a maintained table gets checkpoints between those of `checkpoint_interval`.
    pub makes_extra_checkpoints: bool,
    pub checkpoint_hook: Option<CheckpointHook>,
    /// Turns group commit on, with the commit interval of the group.
    pub group_commit: Option<Duration>,
    /// Lets the producer join and leave group commit by itself, unless `group_commit` is set.
    pub membership: Option<Arc<Membership>>,
    /// Whether to write to a table that s3mq didn't create, or beside other programs' files.
    pub append_to_existing: bool,
    /// A channel that receives a notice of each commit and each checkpoint.
    pub notices: Option<mpsc::UnboundedSender<Notice>>,
    /// Whether a [`EpochFence`](super::fence::EpochFence) and another epoch may follow a failure.
    pub may_be_fenced: bool,
    /// How long closing waits for a checkpoint; `None` for two seconds.
    pub patience: Option<CloseDeadline>,
}

impl Default for ProducerOptions {
    fn default() -> Self {
        Self {
            producer_id: 0,
            data_format: DataFormat::default(),
            columns: Vec::new(),
            schema: None,
            max_inflight_batches: 4,
            anchor: Anchor::now().following_sleep(),
            checkpoint_interval: CHECKPOINT_INTERVAL,
            makes_extra_checkpoints: true,
            checkpoint_hook: None,
            group_commit: None,
            membership: None,
            append_to_existing: false,
            notices: None,
            may_be_fenced: false,
            patience: None,
        }
    }
}

/// A replacement for `make_checkpoint`, which may use another process, for example. Its future is
/// dropped if the producer abandons the checkpoint.
#[derive(Clone)]
pub(crate) struct CheckpointHook(
    pub Arc<dyn Fn(u64, CheckpointOptions) -> BoxFuture<'static, CheckpointAnswer> + Send + Sync>,
);

impl fmt::Debug for CheckpointHook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CheckpointHook")
    }
}
