//! Producers.

use std::fmt;
use std::num::NonZeroU16;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use s3mq_clock::Anchor;
use s3mq_rows::Schema;
use tokio::sync::{mpsc, watch};

use super::{CheckpointAnswer, Lake, QueueError};
use crate::data::batch::Batch;
use crate::data::columns::OptionalColumn;
use crate::data::parquet_file::DataFormat;
use crate::error::CoreError;
use crate::log::entry::ProducerEpoch;
use crate::produce::cadence::Cadence;
use crate::produce::notice::Notice;
use crate::produce::options;
use crate::produce::options::CheckpointHook;
use crate::produce::preload::{self, PreloadOptions, Preloaded, Writers};
use crate::produce::producer::{self};
use crate::produce::progress::Appended;
use crate::produce::transactional_producer::{self, Transaction};
use crate::queue::ProducerBuilder;
use crate::storage::Requests;
use crate::table::checkpoint::CheckpointOptions;

/// The options of a [`Producer`].
#[derive(Clone, Debug)]
pub struct ProducerOptions {
    /// The producer's id; its rows carry it.
    pub producer_id: i32,
    /// How data files are written.
    pub data_format: DataFormat,
    /// The optional columns that the producer's messages have.
    pub columns: Vec<OptionalColumn>,
    /// How many batches may be encoding, uploading or waiting for their commit.
    /// [`Producer::append`] waits if there are more.
    pub max_inflight_batches: usize,
    /// The clock that timestamps the stages of each batch.
    pub anchor: Anchor,
    /// The minimum number of versions between two checkpoints; 0 disables checkpoints. In a table
    /// with a long history, the interval grows to a twentieth of the number of versions. A
    /// checkpoint is made by the producer that commits its version.
    pub checkpoint_interval: u64,
    /// Where checkpoints are made.
    pub checkpoint_by: CheckpointBy,
    /// Turns group commit on: the producers of the table that use it share commits, and one of them
    /// commits the data files of all. The value is their commit interval. Each producer should
    /// append about once per interval, best when Unix time is a multiple of the interval. After a
    /// producer has failed or was killed, another producer may still commit its stored data files.
    pub group_commit: Option<Duration>,
    /// Whether to allow writing to a table that s3mq didn't create, and creating a table at a path
    /// that has other programs' files.
    pub append_to_existing: bool,
    /// A channel that receives a notice of each commit and each checkpoint.
    pub notices: Option<mpsc::UnboundedSender<Notice>>,
}

impl Default for ProducerOptions {
    fn default() -> Self {
        with_fields! {
            options::ProducerOptions::default() =>
            producer_id, data_format, columns, max_inflight_batches, anchor, checkpoint_interval,
            group_commit, append_to_existing, notices;
            checkpoint_by: CheckpointBy::Thread
        }
    }
}

impl From<ProducerOptions> for options::ProducerOptions {
    fn from(options: ProducerOptions) -> Self {
        with_fields! {
            options =>
            producer_id, data_format, columns, max_inflight_batches, anchor, checkpoint_interval,
            group_commit, append_to_existing, notices;
            checkpoint_hook: options.checkpoint_by.into_hook(), widens: false,
            makes_extra_checkpoints: false, ..Self::default()
        }
    }
}

impl ProducerOptions {
    fn with_schema(self, schema: &Schema, key: Option<&str>) -> options::ProducerOptions {
        options::ProducerOptions {
            schema: Some(schema.clone()),
            key: key.map(str::to_owned),
            ..self.into()
        }
    }
}

/// Where a producer's checkpoints are made.
#[derive(Clone, Default)]
pub enum CheckpointBy {
    /// On a thread of this process. The checkpoint's memory adds to that of the process.
    #[default]
    Thread,
    /// By this callback, which must do the work of [`make_checkpoint`](crate::make_checkpoint), for
    /// example in a child process. Its future may be cancelled.
    Other(
        Arc<dyn Fn(u64, CheckpointOptions) -> BoxFuture<'static, CheckpointAnswer> + Send + Sync>,
    ),
}

impl fmt::Debug for CheckpointBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("CheckpointBy")
    }
}

impl CheckpointBy {
    fn into_hook(self) -> Option<CheckpointHook> {
        let Self::Other(make) = self else { return None };
        Some(CheckpointHook(Arc::new(move |version, options| {
            make(version, options).map(with_core_error).boxed()
        })))
    }
}

/// Converts the error of a program's own checkpoint function to the private type.
fn with_core_error((requests, made): CheckpointAnswer) -> (Requests, Result<(), CoreError>) {
    let made = made.map_err(|error| CoreError::Checkpoint(error.to_string()));
    (requests, made)
}

impl ProducerBuilder {
    /// Sets where checkpoints are made. The `s3mq` command makes them in child processes.
    #[doc(hidden)]
    pub fn checkpoint_by(mut self, by: CheckpointBy) -> Self {
        self.options.checkpoint_hook = by.into_hook();
        self
    }
}

/// Appends messages to a queue, as one epoch. Call [`Producer::finish`] at the end. If the producer
/// is dropped instead, it commits its remaining batches and the end of the stream in the
/// background. Errors then go unnoticed, and batches are lost if the runtime shuts down first.
#[derive(Debug)]
pub struct Producer(producer::Producer);

impl Producer {
    /// Opens the table for appending, and creates it if it doesn't exist. Fails if the store fails
    /// or we may not write to the table.
    pub async fn open(lake: &Lake, options: ProducerOptions) -> Result<Self, QueueError> {
        let inner = producer::Producer::open(&lake.inner, options.into()).await?;
        Ok(Self(inner))
    }

    /// Like [`open`](Self::open) for a table of rows, whose batches are made [with the same
    /// schema](Batch::with_schema). `key` is the column with their keys; `options.columns` doesn't
    /// apply. An existing table must have these columns and this key, and may have more columns
    /// that are nullable.
    pub async fn open_with_schema(
        lake: &Lake,
        options: ProducerOptions,
        schema: &Schema,
        key: Option<&str>,
    ) -> Result<Self, QueueError> {
        let inner = producer::Producer::open(&lake.inner, options.with_schema(schema, key)).await?;
        Ok(Self(inner))
    }

    /// The producer's id and its epoch.
    pub fn epoch(&self) -> ProducerEpoch {
        self.0.epoch()
    }

    /// How long it took to open the table, without creating it.
    pub fn cold_open(&self) -> Duration {
        self.0.cold_open()
    }

    /// How many of the producer's batches are committed or being committed; with group commit, how
    /// many are stored. Append the next batch once all earlier batches are counted here. A batch
    /// that is appended sooner only queues behind them, and misses the messages that arrive
    /// meanwhile.
    pub fn committing(&self) -> watch::Receiver<u64> {
        self.0.committing()
    }

    /// How many of the producer's batches are committed.
    pub fn committed(&self) -> watch::Receiver<u64> {
        self.0.committed()
    }

    /// Submits a batch, which becomes one data file. Returns once the pipeline has accepted the
    /// batch, before its commit. If an earlier batch failed, returns the error that ended the
    /// pipeline. Cancel safe: a call that is dropped appends nothing.
    pub async fn append(&mut self, batch: Batch) -> Result<(), QueueError> {
        Ok(self.0.append(batch).await?)
    }

    /// Commits what was appended and the end of the stream, checks that the log still has these
    /// commits, and returns the totals. Fails with the error that ended the pipeline, or with
    /// [`QueueError::Vanished`] if the log was deleted meanwhile.
    pub async fn finish(self) -> Result<Appended, QueueError> {
        Ok(self.0.finish().await?)
    }
}

impl Cadence {
    /// The number of a producer's batches that are far enough through the pipeline not to delay the
    /// next batch. Close a batch once all earlier batches are counted here.
    pub fn far_enough(
        producer: &Producer,
        interval: Duration,
        is_in_group: bool,
    ) -> watch::Receiver<u64> {
        Self::progress(&producer.0, interval, is_in_group)
    }
}

/// Appends batches one after the other, each with transaction identifiers.
///
/// If two programs use the same `app_id`, the second to commit gets [`QueueError::TxnConflict`] and
/// adds nothing to the table. This fences a program that was frozen while another took over its
/// work.
#[derive(Debug)]
pub struct TransactionalProducer(transactional_producer::TransactionalProducer);

impl TransactionalProducer {
    /// Opens the table for appending, and creates it if there is none. Each append is one commit:
    /// `max_inflight_batches`, `group_commit` and [`Notice::Committed`](crate::Notice::Committed)
    /// don't apply.
    ///
    /// # Errors
    /// When the store fails, or we may not write to the table.
    pub async fn open(lake: &Lake, options: ProducerOptions) -> Result<Self, QueueError> {
        let inner =
            transactional_producer::TransactionalProducer::open(&lake.inner, options.into())
                .await?;
        Ok(Self(inner))
    }

    /// Like [`open`](Self::open) for a table of rows; see [`Producer::open_with_schema`].
    ///
    /// # Errors
    /// Also when the table has other columns or another key.
    pub async fn open_with_schema(
        lake: &Lake,
        options: ProducerOptions,
        schema: &Schema,
        key: Option<&str>,
    ) -> Result<Self, QueueError> {
        let options = options.with_schema(schema, key);
        let inner =
            transactional_producer::TransactionalProducer::open(&lake.inner, options).await?;
        Ok(Self(inner))
    }

    /// The current version of each transaction identifier, or `None` if it was never set. Reads the
    /// log, unless the versions are cached.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn last_txns<const N: usize>(
        &mut self,
        app_ids: [&str; N],
    ) -> Result<[Option<i64>; N], QueueError> {
        Ok(self.0.last_txns(app_ids).await?)
    }

    /// Commits a batch as one data file, together with these transaction identifiers. Returns the
    /// version, which is durable by then. With an empty batch, it only sets the identifiers.
    ///
    /// # Errors
    /// [`QueueError::TxnConflict`] if an identifier isn't at the expected version, or another
    /// program sets it meanwhile; nothing is committed then. After any other error, the batch may
    /// be committed or not: [`TransactionalProducer::last_txns`] says which.
    pub async fn append(
        &mut self,
        batch: Batch,
        transactions: &[Transaction<'_>],
    ) -> Result<u64, QueueError> {
        Ok(self.0.append(batch, transactions).await?)
    }

    /// Commits the end of the stream, for consumers that wait for it.
    ///
    /// # Errors
    /// When the store fails.
    pub async fn finish(self) -> Result<(), QueueError> {
        Ok(self.0.finish().await?)
    }
}

/// Adds versions to a table, which is created if it doesn't exist. The callback `message` supplies
/// each version's message. If it returns `None`, the preload finishes the versions in flight and
/// stops. The callback `report` gets the number of versions added so far. Fails if the store fails,
/// the table isn't writable, another writer commits meanwhile, or a checkpoint can't be made.
pub async fn preload(
    lake: &Lake,
    options: PreloadOptions,
    message: impl FnMut() -> Option<Vec<u8>>,
    report: impl FnMut(u64),
) -> Result<Preloaded, QueueError> {
    let writers = Writers {
        producers: NonZeroU16::MIN,
        group_commit: false,
    };
    preload_as(lake, options, writers, message, report).await
}

/// Like [`preload`], but imitates the data files and log entries that `writers` would write.
pub async fn preload_as(
    lake: &Lake,
    options: PreloadOptions,
    writers: Writers,
    message: impl FnMut() -> Option<Vec<u8>>,
    report: impl FnMut(u64),
) -> Result<Preloaded, QueueError> {
    Ok(preload::preload(&lake.inner, options, writers, message, report).await?)
}
