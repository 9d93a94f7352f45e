//! The producer and consumer calls that only the `s3mq` command needs.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;

use super::{ConsumerOptions, ProducerOptions};
use crate::consume::received::Received;
use crate::error::CoreError;
use crate::produce::options::CheckpointHook;
use crate::queue::{Error, ProducerBuilder, Queue, QueueConsumer};
use crate::storage::Requests;
use crate::table::checkpoint::CheckpointOptions;
use crate::table::reading::Reading;

/// A callback that writes the checkpoint of a version outside the producer, and returns the
/// requests that it sent. Its future may be cancelled.
pub type MakeCheckpoint = Arc<
    dyn Fn(u64, CheckpointOptions) -> BoxFuture<'static, (Requests, Result<(), String>)>
        + Send
        + Sync,
>;

impl ProducerOptions {
    /// Makes the producer call `make` for each checkpoint, instead of making the checkpoint itself.
    #[must_use]
    pub fn checkpoints_by(self, make: MakeCheckpoint) -> Self {
        let hook = move |version, options| {
            make(version, options)
                .map(|(requests, made)| (requests, made.map_err(CoreError::Checkpoint)))
                .boxed()
        };
        Self {
            checkpoint_hook: Some(CheckpointHook(Arc::new(hook))),
            ..self
        }
    }
}

#[doc(hidden)]
impl ProducerBuilder {
    pub fn checkpoints_by(mut self, make: MakeCheckpoint) -> Self {
        self.options = self.options.checkpoints_by(make);
        self
    }
}

impl ConsumerOptions {
    /// The defaults, for a table of bytes or of rows.
    pub fn for_any_table() -> Self {
        Self {
            reading: Reading::ANY,
            ..Self::default()
        }
    }
}

#[doc(hidden)]
impl Queue {
    /// Opens a consumer that waits for a missing table without a warning, since a bench starts its
    /// consumers first.
    pub async fn consumer_with(&self, settings: ConsumerOptions) -> Result<QueueConsumer, Error> {
        let mut consumer = self
            .open_consumer(self.lake.bound_to_one_table(), settings)
            .await?;
        consumer.has_waited = true;
        Ok(consumer)
    }
}

#[doc(hidden)]
impl QueueConsumer {
    /// Waits for the next item of the table: a whole batch with its stamps, a lost file or the end
    /// of a stream. Returns `None` after [`check_log`](Self::check_log) if nothing is left. Cancel
    /// safe.
    pub async fn receive_stamped(&mut self) -> Result<Option<Received>, Error> {
        Ok(self.next(usize::MAX).await?)
    }

    /// Checks the log for a missing version now, and not only after some idle seconds.
    pub fn check_log(&self) {
        self.consumer.ask();
    }

    /// How long it took to open the table; `None` if there was none.
    pub fn cold_open(&self) -> Option<Duration> {
        self.consumer.cold_open()
    }
}
