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
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::table::checkpoint::{CheckpointAnswer, CheckpointOptions};
use crate::table::open::OpenedTable;
use crate::table::open_to_append::{open_for_bytes, open_for_rows};
use crate::table::ownership::IfForeign;

/// The options of the pipeline that commits a producer's batches.
#[derive(Clone, Debug)]
pub struct ProducerOptions {
    /// The producer's id, which its rows carry.
    pub producer_id: i32,
    /// How data files are written.
    pub data_format: DataFormat,
    /// The optional columns that the producer's messages have.
    pub columns: Vec<OptionalColumn>,
    /// The table's schema, if its messages are rows.
    pub schema: Option<Schema>,
    /// The column with the keys of the rows.
    pub key: Option<String>,
    /// How many batches may at first be encoding, uploading or waiting for their commit. The limit
    /// grows as long as that raises the throughput.
    pub max_inflight_batches: usize,
    /// The clock that timestamps the stages of each batch.
    pub anchor: Anchor,
    /// The minimum number of versions between two checkpoints; 0 disables checkpoints.
    pub checkpoint_interval: u64,
    /// Whether a maintained table gets checkpoints between those of `checkpoint_interval`.
    pub makes_extra_checkpoints: bool,
    pub(crate) checkpoint_hook: Option<CheckpointHook>,
    /// Turns group commit on, with the commit interval of the group.
    pub group_commit: Option<Duration>,
    /// Lets the producer join and leave group commit by itself, unless `group_commit` is set.
    pub(crate) membership: Option<Arc<Membership>>,
    /// Whether to write to a table that s3mq didn't create, or beside other programs' files.
    pub append_to_existing: bool,
    /// A channel that receives a notice of each commit and each checkpoint.
    pub notices: Option<mpsc::UnboundedSender<Notice>>,
    /// Whether a [`EpochFence`](super::fence::EpochFence) and another epoch may follow a failure.
    pub(crate) may_be_fenced: bool,
    /// How long closing waits for a checkpoint; `None` for two seconds.
    pub(crate) patience: Option<CloseDeadline>,
}

impl ProducerOptions {
    /// Opens the table for appending, and creates it if it doesn't exist.
    pub(crate) fn open_table<'a>(
        &'a self,
        lake: &'a Lake,
    ) -> BoxFuture<'a, Result<OpenedTable, CoreError>> {
        let if_foreign = IfForeign::append_if(self.append_to_existing);
        match &self.schema {
            Some(schema) => open_for_rows(lake, schema, self.key.as_deref(), if_foreign),
            None => open_for_bytes(lake, &self.columns, if_foreign),
        }
    }
}

impl Default for ProducerOptions {
    fn default() -> Self {
        Self {
            producer_id: 0,
            data_format: DataFormat::default(),
            columns: Vec::new(),
            schema: None,
            key: None,
            max_inflight_batches: 4,
            anchor: Anchor::now().following_sleep(),
            checkpoint_interval: 1000,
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
