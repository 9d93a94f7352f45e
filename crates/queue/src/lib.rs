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
//! | process each input exactly once | [`Queue::transactional_producer`] | [`TransactionalProducer`] |
//! | expire, checkpoint or delete | [`Queue::maintenance`], [`Queue::checkpoint`], [`Queue::delete`] | [`Maintained`] |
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

mod backup;
mod blocking;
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
#[doc(hidden)]
pub mod storage;
mod subscription;
mod subscription_spec;
mod table;

pub use consume::dead_letter::DeadLetter;
pub use consume::position::{ParsePositionError, Position};
pub use consume::start_at::{ParseStartError, StartAt};
pub use data::parquet_file::{DataCompression, DataEncoding};
pub use error::ErrorKind;
pub use queue::{
    Confirmation, ConsumerBuilder, ConsumerControl, ConsumerMetrics, Error, MaintenanceBuilder,
    Message, MessageBatch, ProducerBuilder, ProducerMetrics, Queue, QueueBuilder, QueueConsumer,
    QueueProducer, QueueSubscription, Receipt, Statistics, StoreMetrics, SubscriptionBuilder,
    SubscriptionControl, TransactionalProducer, TransactionalProducerBuilder, prometheus_text,
};
#[doc(hidden)]
pub use queue::{admin, deltalake_client, measure};
pub use retention::{Maintained, SubscriptionBehind};
pub use s3mq_rows as rows;
pub use s3mq_rows::Schema;
pub use storage::Requests;
pub use storage::remedy::Remedy;
pub use subscription::{CloseReason, WaitReason};
pub use subscription_spec::{SubscriptionName, SubscriptionType};
pub use {arrow_array, arrow_schema};

/// The examples of the README are compiled as tests.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
