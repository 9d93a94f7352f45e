//! The options of a transactional producer.

use std::time::Duration;

use s3mq_rows::Schema;

use super::TransactionalProducer;
use crate::data::parquet_file::{DataCompression, DataEncoding};
use crate::lease::Lease;
use crate::produce::transactions::TransactionWriter;
use crate::queue::producer_builder::WritableTable;
use crate::queue::{Error, ProducerBuilder, check_duration};
use crate::table::open::open;
use crate::table::producer_lease::take_when_free;

/// The options of a [`TransactionalProducer`].
///
/// ```no_run
/// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
/// use std::time::Duration;
///
/// let producer = queue
///     .transactional_producer(["import/lines"])
///     .lease(Duration::from_secs(3))
///     .open()
///     .await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct TransactionalProducerBuilder {
    /// The options that any producer has.
    producer: ProducerBuilder,
    identifiers: Vec<String>,
    lease: Option<Duration>,
}

impl TransactionalProducerBuilder {
    pub(in crate::queue) fn new(producer: ProducerBuilder, identifiers: Vec<String>) -> Self {
        Self {
            producer,
            identifiers,
            lease: None,
        }
    }

    /// Lets one of several processes work while the others stand by. Opening then waits until no
    /// other producer with the same first identifier holds a lease. A producer that has crashed or
    /// is frozen loses its lease after this time, which must be at least 100 ms.
    ///
    /// By default there is no lease. Two producers then still commit nothing twice, but one of them
    /// fails. A lease costs three PUTs in each of its durations.
    pub fn lease(mut self, lease: Duration) -> Self {
        self.lease = Some(lease);
        self
    }

    /// See [`ProducerBuilder::schema`].
    pub fn schema(mut self, schema: Schema) -> Self {
        self.producer = self.producer.schema(schema);
        self
    }

    /// See [`ProducerBuilder::key`].
    pub fn key(mut self, column: &str) -> Self {
        self.producer = self.producer.key(column);
        self
    }

    /// See [`ProducerBuilder::keys`].
    pub fn keys(mut self, keys: bool) -> Self {
        self.producer = self.producer.keys(keys);
        self
    }

    /// See [`ProducerBuilder::compression`].
    pub fn compression(mut self, compression: DataCompression) -> Self {
        self.producer = self.producer.compression(compression);
        self
    }

    /// See [`ProducerBuilder::encoding`].
    pub fn encoding(mut self, encoding: DataEncoding) -> Self {
        self.producer = self.producer.encoding(encoding);
        self
    }

    /// See [`ProducerBuilder::checkpoint_interval`].
    pub fn checkpoint_interval(mut self, versions: u64) -> Self {
        self.producer = self.producer.checkpoint_interval(versions);
        self
    }

    /// See [`ProducerBuilder::id`].
    pub fn id(mut self, id: i32) -> Self {
        self.producer = self.producer.id(id);
        self
    }

    /// See [`ProducerBuilder::append_to_existing`].
    pub fn append_to_existing(mut self, append_to_existing: bool) -> Self {
        self.producer = self.producer.append_to_existing(append_to_existing);
        self
    }

    /// Opens the producer, and reads its progress. Creates the table if there is none.
    pub async fn open(self) -> Result<TransactionalProducer, Error> {
        let Some(first_identifier) = self.identifiers.first() else {
            return Err(Error::invalid(
                "a transactional producer needs an identifier for its progress".to_owned(),
            ));
        };
        if let Some(duration) = self.lease {
            check_duration("lease", duration, Lease::MIN_DURATION)?;
        }

        let WritableTable {
            lake,
            mut opened,
            options,
        } = self.producer.open_writable().await?;
        let mut lease = None;
        if let Some(duration) = self.lease {
            lease = Some(take_when_free(&lake, first_identifier, duration).await?);
            // The previous holder may have committed during the wait.
            opened = open(&lake).await?;
        }

        let mut writer = TransactionWriter::new(lake, options, &opened);
        let progress = writer.read_progress(&self.identifiers).await?;
        Ok(TransactionalProducer::new(writer, progress, lease))
    }
}
