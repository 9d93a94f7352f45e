//! A message queue over a Delta Lake table, without a broker.
//!
//! A [`Producer`] appends batches: each becomes one small Parquet file, and its commit one conditional
//! PUT of a log entry. A [`Consumer`] follows the table's versions with one GET each. Any number of
//! producers and consumers may use one table; the store's conditional PUT is the only thing that
//! orders them.
//!
//! Guarantees: a batch is committed exactly once or its producer reports an error; messages of one producer come in order;
//! no committed message is skipped silently. Messages of different producers come in the order of their commits. Changes by
//! other writers that a queue can't follow, such as deleted rows, are detected and reported as errors.
//!
//! ```no_run
//! use s3mq_queue::{Batch, Consumer, ConsumerOptions, Lake, Producer, ProducerOptions, Received};
//! use s3mq_queue::storage::{Backend, Config, Overrides, Store};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let config = Config::resolve(Backend::Minio, &Overrides::default(), |name| std::env::var(name).ok())?;
//! let lake = Lake::new(&Store::connect(config).await?, "queues/orders".parse()?)?;
//!
//! let mut producer = Producer::open(&lake, ProducerOptions::default()).await?;
//! producer.append(Batch::from_iter(["first", "second"])).await?;
//! producer.finish().await?;
//!
//! let mut consumer = Consumer::open(&lake, ConsumerOptions::default()).await?;
//! loop {
//!     match consumer.next().await? {
//!         Received::Batch(batch) => {
//!             batch.messages().for_each(|message| println!("{}", String::from_utf8_lossy(message)));
//!         }
//!         Received::Lost(file) => eprintln!("{file}"),
//!         Received::End(_) => break,
//!     }
//! }
//! # Ok(())
//! # }
//! ```

mod blocking;
mod consume;
mod data;
mod error;
#[doc(hidden)]
pub mod fuzz;
#[doc(hidden)]
pub mod hot;
mod lease;
mod log;
mod produce;
mod retention;
#[cfg(test)]
mod simulation;
pub mod storage;
mod subscription;
mod table;

pub use consume::consumer::{Consumer, ConsumerOptions, Start};
pub use consume::discovery::Poll;
pub use consume::position::Position;
pub use consume::received::{BatchPart, LostFile, Received, ReceivedBatch};
pub use consume::start_at::{BeforeOldest, ParseStartError, ResolvedStart, StartAt};
pub use consume::tail::IDLE_LIST_INTERVAL;
pub use data::batch::Batch;
pub use data::columns::OptionalColumn;
pub use data::parquet_file::{DataCompression, DataEncoding, DataFormat};
pub use data::stamps::{ProducerStamps, Stamps};
pub use deltalake::crate_version as deltalake_version;
pub use error::{Foreign, Obstacle, QueueError};
pub use lease::{Lease, LeaseError};
pub use log::entry::{EndOfStream, Origin, ProducerEpoch};
pub use log::lake::{Discovery, Lake};
pub use log::subscription_keys::SubscriptionName;
#[doc(hidden)]
pub use produce::cadence::Cadence;
pub use produce::checkpointer::{Checkpoint, CheckpointBy, CheckpointOutcome};
pub use produce::notice::Notice;
pub use produce::preload::{PreloadOptions, Preloaded, Writers, preload, preload_as};
pub use produce::producer::{Appended, Producer, ProducerOptions};
pub use produce::transactional_producer::{Transaction, TransactionalProducer};
pub use retention::{Maintained, RetentionOptions, maintain};
pub use storage::remedy::Remedy;
pub use subscription::{
    Activity, Delivery, Dispatcher, Messages, Receiver, Subscription, SubscriptionError, SubscriptionHandle,
    SubscriptionOptions, SubscriptionStats, SubscriptionType, WaitReason, delete_subscription,
    list_subscriptions, seek_subscription, subscription_stats,
};
pub use table::checkpoint::{CheckpointAnswer, CheckpointOptions, make_checkpoint};
pub use table::clean::{delete_tables, empty_directory};
pub use table::ownership::{
    Owned, find_owned, lock_out_benches, lock_prefix, mark_directory, refuse_foreign, what_is_left,
};
