//! A message queue over a Delta Lake table on S3, without a broker. Begin with [`Queue`].
//!
//! ```no_run
//! use s3mq_queue::{Error, Queue};
//!
//! #[tokio::main]
//! async fn main() -> Result<(), Error> {
//!     let queue = Queue::open("orders").await?; // or s3://my-bucket/orders
//!     let producer = queue.producer().open().await?;
//!     producer.send_keyed("ann", "paid").await?;
//!     producer.close().await?; // returns once everything is committed
//!
//!     let mut billing = queue.subscription("billing").open().await?;
//!     let message = billing.receive().await?;
//!     println!("{}", String::from_utf8_lossy(message.data()));
//!     message.ack();
//!     billing.close().await
//! }
//! ```
//!
//! # Where to look
//!
//! | to | call | which leads to |
//! |---|---|---|
//! | connect | [`Queue::open`], [`Queue::builder`] | [`Queue`] |
//! | send | [`Queue::producer`] | [`QueueProducer`], [`Confirmation`] |
//! | read all messages | [`Queue::consumer`] | [`QueueConsumer`], [`Message`], [`MessageBatch`] |
//! | acknowledge, resume and share work | [`Queue::subscription`] | [`QueueSubscription`] |
//! | watch a backlog | [`Queue::statistics`] | [`Statistics`] |
//! | handle a failure | [`Error::kind`] | [`ErrorKind`] |
//!
//! # How it works
//!
//! A producer collects messages in batches: each batch becomes one small Parquet file, and its
//! commit one conditional PUT of a log entry. Consumers follow the table's versions. Any number of
//! producers and consumers may use one table; the store's conditional PUT is the only thing that
//! orders them.
//!
//! A message is committed exactly once, or its producer reports an error. The messages of one
//! producer come in order. Messages of different producers come in the order of their commits. No
//! committed message is skipped silently.
//!
//! In a queue of bytes, each message is the value of the column `data`. In any other table, each
//! message is a row. Calls that take or return bytes use the row's JSON.
//! [`MessageBatch::rows`] returns rows as Arrow batches, in the version of Arrow that this crate
//! re-exports.
//!
//! # The low-level API
//!
//! [`low_level`] is a frozen API, and [`storage`] has its connection to the store. A new program
//! needs them only for transactions, for making checkpoints itself, and for deleting tables.

mod backup;
mod blocking;
mod compat;
mod consume;
mod data;
#[doc(hidden)]
pub mod duration;
mod error;
#[doc(hidden)]
pub mod fixtures;
#[doc(hidden)]
pub mod fuzz;
mod lease;
mod log;
mod produce;
mod queue;
mod retention;
#[cfg(test)]
mod simulation;
pub mod storage;
mod subscription;
mod subscription_spec;
mod table;

pub use consume::dead_letter::DeadLetter;
pub use consume::position::{ParsePositionError, Position};
pub use consume::start_at::{BeforeOldest, ParseStartError, ResolvedStart, StartAt};
pub use data::parquet_file::{DataCompression, DataEncoding};
pub use error::ErrorKind;
#[doc(hidden)]
pub use lease::leases_released;
#[doc(no_inline)]
pub use low_level::*;
pub use queue::{
    Confirmation, ConsumerBuilder, ConsumerControl, ConsumerMetrics, Error, Message, MessageBatch,
    ProducerBuilder, ProducerMetrics, Queue, QueueBuilder, QueueConsumer, QueueProducer,
    QueueSubscription, Receipt, Statistics, StoreMetrics, SubscriptionBuilder, SubscriptionControl,
    prometheus_text,
};
#[doc(hidden)]
pub use queue::{Loss, command};
pub use s3mq_rows as rows;
pub use s3mq_rows::Schema;
pub use storage::remedy::Remedy;
pub use subscription::CloseReason;
pub use subscription_spec::SubscriptionType;
pub use {arrow_array, arrow_schema};

/// The frozen low-level API. New programs begin with [`Queue`] instead.
///
/// This API offers zero-copy batches, transactions, checkpoints, retention, and the deletion of
/// tables. All of its names are also exported at the root of the crate.
pub mod low_level {
    pub use crate::compat::{
        CheckpointAnswer, CheckpointBy, Consumer, ConsumerOptions, Dispatcher, Lake, LeaseError,
        Owned, Producer, ProducerOptions, QueueError, Receiver, Subscription, SubscriptionError,
        SubscriptionMonitor, SubscriptionOptions, TransactionalProducer, delete_subscription,
        delete_tables, empty_directory, find_owned, list_subscriptions, lock_out_benches,
        lock_prefix, maintain, make_checkpoint, mark_directory, preload, preload_as,
        refuse_foreign, seek_subscription, subscription_stats, what_is_left,
    };
    pub use crate::consume::discovery::Poll;
    pub use crate::consume::options::Start;
    pub use crate::consume::received::{BatchPart, LostFile, Received, ReceivedBatch};
    pub use crate::consume::tail::IDLE_LIST_INTERVAL;
    pub use crate::data::batch::Batch;
    pub use crate::data::columns::OptionalColumn;
    pub use crate::data::parquet_file::DataFormat;
    pub use crate::data::stamps::{ProducerStamps, Stamps};
    pub use crate::error::{Foreign, Obstacle};
    pub use crate::lease::Lease;
    pub use crate::log::entry::{EndOfStream, Origin, ProducerEpoch};
    pub use crate::log::lake::Discovery;
    #[doc(hidden)]
    pub use crate::produce::cadence::Cadence;
    pub use crate::produce::notice::Notice;
    pub use crate::produce::notice::{Checkpoint, CheckpointOutcome};
    pub use crate::produce::preload::{PreloadOptions, Preloaded, Writers};
    pub use crate::produce::progress::Appended;
    pub use crate::produce::transactional_producer::Transaction;
    pub use crate::retention::{Maintained, RetentionOptions, SubscriptionBehind};
    pub use crate::subscription::{
        Activity, Delivery, Messages, SubscriptionHandle, SubscriptionStats, WaitReason,
    };
    pub use crate::subscription_spec::SubscriptionName;
    pub use crate::table::checkpoint::CheckpointOptions;
    pub use deltalake::crate_version as deltalake_version;
}
