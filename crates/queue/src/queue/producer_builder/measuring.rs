//! The options of a producer that only the `s3mq` command needs.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use s3mq_clock::Anchor;
use tokio::sync::mpsc::UnboundedSender;

use super::ProducerBuilder;
use crate::data::columns::OptionalColumn;
use crate::error::CoreError;
use crate::produce::notice::Notice;
use crate::produce::options::{CHECKPOINT_INTERVAL, CheckpointHook, ProducerOptions};
use crate::queue::Error;
use crate::queue::producer::PacedProducer;
use crate::storage::Requests;
use crate::table::access::Access;
use crate::table::checkpoint::CheckpointOptions;

/// How long a paced producer's closing waits for a checkpoint. Its table is usually deleted next.
const PACED_CLOSING_PATIENCE: Duration = Duration::from_secs(2);

/// A callback that writes the checkpoint of a version outside the producer, and returns the
/// requests that it sent. Its future may be cancelled.
pub type MakeCheckpoint = Arc<
    dyn Fn(u64, CheckpointOptions) -> BoxFuture<'static, (Requests, Result<(), String>)>
        + Send
        + Sync,
>;

#[doc(hidden)]
impl ProducerBuilder {
    pub const DEFAULT_CHECKPOINT_INTERVAL: u64 = CHECKPOINT_INTERVAL;

    /// Makes the producer call `make` for each checkpoint, instead of making the checkpoint itself.
    pub fn checkpoints_by(mut self, make: MakeCheckpoint) -> Self {
        let hook = move |version, options| {
            make(version, options)
                .map(|(requests, made)| (requests, made.map_err(CoreError::Checkpoint)))
                .boxed()
        };
        self.options.checkpoint_hook = Some(CheckpointHook(Arc::new(hook)));
        self
    }

    /// The clock that stamps the stages of each batch.
    pub fn stamps(mut self, anchor: Anchor) -> Self {
        self.options.anchor = anchor;
        self
    }

    /// A channel that receives a notice of each commit and each checkpoint.
    pub fn notices(mut self, notices: UnboundedSender<Notice>) -> Self {
        self.options.notices = Some(notices);
        self
    }

    /// Gives a new table of bytes the column `due_us`, and requires it of an existing one.
    pub fn with_due_times(mut self) -> Self {
        self.options.columns = vec![OptionalColumn::DueUs];
        self
    }

    /// Like [`open`](Self::open), for a caller that fills its own batches.
    pub fn open_paced(self) -> BoxFuture<'static, Result<PacedProducer, Error>> {
        Box::pin(async {
            self.check()?;
            let table = self.open_writable().await?;
            let opened = &table.opened;
            // Other producers turn their messages into the table's rows, but a batch is taken as it
            // is.
            let access = Access::to_write(self.schema.as_ref());
            access.check(&table.lake, Some(&opened.protocol), Some(&opened.metadata))?;
            let cold_open = opened.took;
            PacedProducer::new(self.start(table, PACED_CLOSING_PATIENCE), cold_open).await
        })
    }

    /// The options of a table of bytes, for a client that opens the table by itself.
    pub(in crate::queue) fn into_options(mut self) -> ProducerOptions {
        if self.keys == Some(true) {
            self.options.columns.insert(0, OptionalColumn::Key);
        }
        self.options
    }
}
