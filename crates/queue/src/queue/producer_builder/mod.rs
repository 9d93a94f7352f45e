//! The options of a producer.

mod measuring;
mod table;

use std::sync::Arc;
use std::time::Duration;

use s3mq_rows::Schema;

pub use self::measuring::MakeCheckpoint;
use self::table::FoundTable;
use super::producer::{Epochs, QueueProducer, Rules};
use super::{Error, ErrorKind, Queue, check_duration};
use crate::data::columns::OptionalColumn;
use crate::data::parquet_file::{DataCompression, DataEncoding};
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::produce::cadence::Cadence;
use crate::produce::group_commit::membership::Membership;
use crate::produce::options::ProducerOptions;
use crate::produce::patience::CloseDeadline;
use crate::produce::progress::LogTip;
use crate::retention::{RetentionOptions, RetentionTask};
use crate::table::access::{check_columns, is_append_only};
use crate::table::open::OpenedTable;
use crate::table::ownership::{IfForeign, check_writable};

/// The default producer id, which distinguishes real messages from a bench's test messages.
/// `s3mq consumer` doesn't expect due times in real messages, and a bench never deletes them.
pub(super) const DEFAULT_PRODUCER_ID: i32 = -1;

/// How long closing waits for a checkpoint or a round of retention.
const CLOSING_PATIENCE: Duration = Duration::from_secs(30);

/// The options of a [`QueueProducer`]. Their defaults are also those of `s3mq bench`.
///
/// ```no_run
/// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
/// use std::time::Duration;
/// use s3mq_queue::DataCompression;
///
/// let producer = queue
///     .producer()
///     .commit_interval(Duration::from_millis(100))
///     .compression(DataCompression::Zstd)
///     .open()
///     .await?;
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct ProducerBuilder {
    pub(super) queue: Queue,
    pub(crate) options: ProducerOptions,
    commit_interval: Duration,
    /// `None` lets the producer choose.
    group_commit: Option<bool>,
    max_batch_bytes: usize,
    keys: Option<bool>,
    schema: Option<Schema>,
    add_columns: bool,
    key: Option<String>,
    retention: Option<Duration>,
    keep_unacknowledged: bool,
    compact: bool,
    /// The result of [`Self::prepare`].
    found: Option<FoundTable>,
}

/// A table that a producer may write to.
pub(super) struct WritableTable {
    /// A handle that is bound to the table.
    pub lake: Lake,
    pub opened: OpenedTable,
    /// The producer's options, with the table's columns.
    pub options: ProducerOptions,
}

impl ProducerBuilder {
    pub(super) fn new(queue: Queue) -> Self {
        Self {
            queue,
            options: ProducerOptions {
                producer_id: DEFAULT_PRODUCER_ID,
                ..ProducerOptions::default()
            },
            commit_interval: Duration::from_secs(1),
            group_commit: None,
            max_batch_bytes: Cadence::MAX_BATCH_BYTES,
            keys: None,
            schema: None,
            add_columns: false,
            key: None,
            retention: None,
            keep_unacknowledged: true,
            compact: false,
            found: None,
        }
    }

    /// How often a batch is committed; every second by default. With zero (the bench's `auto`), a
    /// batch is committed as soon as the previous commit is done.
    pub fn commit_interval(self, commit_interval: Duration) -> Self {
        Self {
            commit_interval,
            ..self
        }
    }

    /// Whether to share commits with the table's other producers. In each interval, one producer
    /// then commits the data files of the whole group. All need the same commit interval. A message
    /// may then be committed after its producer has failed, but never twice.
    ///
    /// By default, the producer joins such a group while that pays: while it and enough others send
    /// in nearly every interval. [`ProducerMetrics`](crate::ProducerMetrics) shows its choice. With
    /// `true`, even `flush` and `close` may wait for the group's next commit.
    pub fn group_commit(self, group_commit: bool) -> Self {
        Self {
            group_commit: Some(group_commit),
            ..self
        }
    }

    /// Lets the producer outlive an outage of the store. By default, an outage that lasts for the
    /// [stall timeout](super::QueueBuilder::stall_timeout) ends the producer, and nothing is
    /// committed after a message that has failed.
    ///
    /// With `true`, a message fails once it has waited for the stall timeout after its commit
    /// interval. Later messages are committed when the store is back, in a new epoch, and consumers
    /// report no loss. [`QueueProducer::flush`] and [`QueueProducer::close`] report the failures
    /// too. A message that has failed may still have been committed, but never twice, and never
    /// after a later one. Other errors, such as refused credentials, still end the producer.
    ///
    /// Such a producer keeps a copy of each batch until its commit. In an outage, it buffers at
    /// least two full batches before senders have to wait.
    pub fn continue_after_outage(mut self, continue_after_outage: bool) -> Self {
        self.options.may_be_fenced = continue_after_outage;
        self
    }

    /// Expires the table's messages that are older than `retention`, which must be at least 10 s.
    /// By default nothing expires.
    ///
    /// The pause between two rounds of retention is a tenth of `retention`, but at least 5 s and at
    /// most an hour. An overdue round runs 5 s after the producer has opened, or when the producer
    /// closes, whichever comes first. Closing waits up to 30 s for the round.
    ///
    /// Only one producer of a table needs this option. Opening fails if the table is append-only,
    /// or s3mq didn't create it.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), s3mq_queue::Error> {
    /// use std::time::Duration;
    ///
    /// let week = Duration::from_secs(7 * 86_400);
    /// let producer = queue.producer().retention(week).open().await?;
    /// # Ok(()) }
    /// ```
    pub fn retention(self, retention: Duration) -> Self {
        Self {
            retention: Some(retention),
            ..self
        }
    }

    /// Whether [`retention`](Self::retention) keeps messages that a subscription hasn't
    /// acknowledged, however old they are. It does by default, and warns of each such subscription.
    pub fn keep_unacknowledged(self, keep_unacknowledged: bool) -> Self {
        Self {
            keep_unacknowledged,
            ..self
        }
    }

    /// Makes each round of [`retention`](Self::retention) merge small data files, a thousand into
    /// one, so that queries stay fast. Rounds may then come sooner: the next round is due after a
    /// thousand commit intervals. To limit their cost, compaction never shortens the pause below a
    /// minute, or below twenty times the last round's duration.
    pub fn compact(self, compact: bool) -> Self {
        Self { compact, ..self }
    }

    /// Whether messages may have keys. With `true`, opening fails if the table has no key column.
    /// With `false`, a new table gets no key column, and messages with keys are refused. By
    /// default, a new table gets a key column, and keys are accepted if the table has that column.
    pub fn keys(self, keys: bool) -> Self {
        Self {
            keys: Some(keys),
            ..self
        }
    }

    /// Creates a table whose messages are rows with these columns. An existing table keeps its own
    /// schema and doesn't need this option. If the option is given, opening fails unless the table
    /// has these columns with the same types, and its other columns are nullable.
    ///
    /// ```no_run
    /// # async fn f(queue: s3mq_queue::Queue) -> Result<(), Box<dyn std::error::Error>> {
    /// use s3mq_queue::Schema;
    ///
    /// let schema = Schema::from_json(
    ///     r#"{"type": "struct", "fields": [
    ///         {"name": "customer", "type": "string", "nullable": false, "metadata": {}},
    ///         {"name": "cents", "type": "long", "nullable": true, "metadata": {}}
    ///     ]}"#,
    /// )?;
    /// let producer = queue.producer().schema(schema).key("customer").open().await?;
    /// producer.send(r#"{"customer": "ann", "cents": 1250}"#).await?;
    /// producer.close().await?;
    /// # Ok(()) }
    /// ```
    pub fn schema(self, schema: Schema) -> Self {
        Self {
            schema: Some(schema),
            ..self
        }
    }

    /// Evolves the table's schema when the producer opens: adds the nullable columns and struct
    /// fields of [`schema`](Self::schema) that the table lacks. Opening fails if the table would
    /// have to change in any other way. Several producers may add columns concurrently.
    pub fn add_columns(self, add_columns: bool) -> Self {
        Self {
            add_columns,
            ..self
        }
    }

    /// The column of the [`schema`](Self::schema) whose values are the keys of the rows. A new
    /// table records this choice for its consumers; opening fails if an existing table has another
    /// key column.
    pub fn key(self, column: &str) -> Self {
        Self {
            key: Some(column.to_owned()),
            ..self
        }
    }

    /// The size at which a batch is committed before its interval is over; 8 MiB by default,
    /// 256 MiB at most. Only the messages' contents count. A batch is also full with 1,048,576
    /// messages, or 32 MiB of keys.
    pub fn max_batch_bytes(self, max_batch_bytes: usize) -> Self {
        Self {
            max_batch_bytes,
            ..self
        }
    }

    /// How data files are compressed; not at all by default.
    pub fn compression(mut self, compression: DataCompression) -> Self {
        self.options.data_format.compression = compression;
        self
    }

    /// How bytes are encoded in data files; plain by default.
    pub fn encoding(mut self, encoding: DataEncoding) -> Self {
        self.options.data_format.encoding = encoding;
        self
    }

    /// The least number of versions between two checkpoints. With 0, none are made. By default it
    /// is 1,000, and a queue with retention gets extra checkpoints where they are cheap.
    pub fn checkpoint_interval(mut self, versions: u64) -> Self {
        self.options.checkpoint_interval = versions;
        self.options.makes_extra_checkpoints = false;
        self
    }

    /// The value of the column `producer` in this producer's rows; -1 by default.
    pub fn id(mut self, id: i32) -> Self {
        self.options.producer_id = id;
        self
    }

    /// Allows writing to a table that s3mq didn't create, and creating a table at a path that has
    /// other programs' files.
    pub fn append_to_existing(mut self, append_to_existing: bool) -> Self {
        self.options.append_to_existing = append_to_existing;
        self
    }

    /// Does the first part of opening ahead, for `s3mq send`: checks the store and reads the table.
    #[doc(hidden)]
    pub async fn prepare(mut self) -> Result<Self, Error> {
        self.found = Some(self.find_table().await?);
        Ok(self)
    }

    /// Opens the producer, and creates the table if there is none.
    pub async fn open(self) -> Result<QueueProducer, Error> {
        self.check()?;
        let table = self.open_writable().await?;
        Ok(self.start(table, CLOSING_PATIENCE))
    }

    /// Starts the producer, whose closing waits this long for a checkpoint or a round of retention.
    fn start(self, table: WritableTable, closing_patience: Duration) -> QueueProducer {
        let WritableTable {
            lake,
            opened,
            mut options,
        } = table;
        let interval = self.commit_interval.max(Cadence::MIN_INTERVAL);
        let patience = CloseDeadline::new(closing_patience);
        let is_in_group = self.group_commit == Some(true);
        options.group_commit = is_in_group.then_some(interval);
        if self.group_commit.is_none() && interval > Cadence::MIN_INTERVAL {
            let membership = Membership::new(interval, options.anchor.clone());
            options.membership = Some(Arc::new(membership));
        }
        options.patience = Some(patience.clone());
        let retention = self.retention_options();
        let rounds =
            retention.map(|options| RetentionTask::start(&lake, &opened, options, interval));

        let rules = Rules {
            patience,
            interval,
            is_in_group,
            max_batch_bytes: self.max_batch_bytes,
            has_keys: options.columns.contains(&OptionalColumn::Key),
            schema: options.schema.clone(),
            anchor: self.options.anchor,
            message_timeout: options
                .may_be_fenced
                .then_some(lake.store().config().stall_timeout),
            lake,
        };
        let epochs = Epochs {
            options,
            tip: LogTip::from(&opened),
        };
        QueueProducer::start(epochs, rules, rounds, &self.queue.registry)
    }

    /// Opens or creates the table, and checks it against the options.
    pub(super) async fn open_writable(&self) -> Result<WritableTable, Error> {
        let FoundTable { lake, existing, .. } = self.find_table().await?;
        let (opened, schema) = self.open_table(&lake, existing).await?;
        let has_keys = schema.is_none()
            && self.keys != Some(false)
            && OptionalColumn::of(&opened.metadata).contains(&OptionalColumn::Key);
        if self.keys == Some(true) && !has_keys {
            return Err(Error::no_keys(&lake));
        }

        check_columns(&lake, &opened.metadata, &self.options.columns)?;

        let mut options = self.options.clone();
        options.schema = schema;
        if has_keys {
            options.columns.push(OptionalColumn::Key);
        }
        Ok(WritableTable {
            lake,
            opened,
            options,
        })
    }

    fn retention_options(&self) -> Option<RetentionOptions> {
        self.retention.map(|retention| RetentionOptions {
            compact: self.compact,
            keep_unacknowledged: self.keep_unacknowledged,
            ..RetentionOptions::new(retention)
        })
    }

    /// Refuses options that are out of range or don't go together.
    fn check(&self) -> Result<(), Error> {
        check_duration("commit_interval", self.commit_interval, Duration::ZERO)?;
        if let Some(retention) = self.retention {
            check_duration("retention", retention, RetentionOptions::MIN_RETENTION)?;
        }
        if self.add_columns && self.schema.is_none() {
            return Err(Error::invalid("add_columns needs a schema".to_owned()));
        }
        if self.compact && self.retention.is_none() {
            return Err(Error::invalid(
                "compact needs a retention, which may be up to 100 years".to_owned(),
            ));
        }
        if self.group_commit == Some(true) && self.commit_interval < Cadence::MIN_INTERVAL {
            return Err(Error::invalid(
                "group_commit needs a commit_interval of at least 1 ms".to_owned(),
            ));
        }
        if self.max_batch_bytes > QueueProducer::MAX_SEND_BYTES {
            return Err(Error::invalid(
                "max_batch_bytes must be at most 256 MiB".to_owned(),
            ));
        }
        Ok(())
    }
}

/// Refuses a table on which every round of retention would fail.
async fn check_expirable(lake: &Lake, opened: &OpenedTable) -> Result<(), Error> {
    let writable = check_writable(lake, &opened.protocol, &opened.metadata, IfForeign::Refuse);
    let problem = match writable.await {
        Err(CoreError::ForeignTable(_)) => "it was not created by s3mq; leave retention out",
        Err(error) => return Err(error.into()),
        Ok(()) if is_append_only(&opened.protocol, &opened.metadata) => {
            "it is append-only; leave retention out, or maintain it once with clear_append_only"
        }
        Ok(()) => return Ok(()),
    };
    let message = format!(
        "cannot expire messages of the table at {}: {problem}",
        lake.describe()
    );
    Err(Error::new(ErrorKind::Unsupported, message))
}
