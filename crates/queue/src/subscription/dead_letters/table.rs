//! The dead-letter table `{table}-dead-letter`: messages that were buried or delivered too often,
//! with their position, the number of deliveries and the reason.
//!
//! A row is stored as JSON, so that the dead-letter table's schema doesn't depend on the queue's
//! columns.
//!
//! Each dead letter sets a transaction identifier, which keeps any consumer from adding it again.
//! The identifiers never expire, because a consumer may be frozen for any length of time between
//! checking its lease and reading the identifiers.
//!
//! After a restore, another message may have the same position. So the transaction's version is a
//! fingerprint of the message's data file. Earlier releases ignore that version, and write 1.

use std::collections::BTreeMap;
use std::iter;
use std::sync::Arc;

use arrow_array::{
    ArrayRef, BinaryArray, Int32Array, Int64Array, RecordBatch, StringArray, new_null_array,
};
use arrow_schema::{ArrowError, DataType, Schema};
use bytes::Bytes;
use parquet::arrow::ArrowWriter;
use parquet::errors::ParquetError;
use parquet::file::properties::WriterProperties;
use s3mq_seam::random;

use super::contents::{ContentHashes, hash_letters, read_contents};
use crate::consume::position::Position;
use crate::data::columns::{
    DATA, DEAD_LETTER, DELIVERIES, KEY, ORIGIN_FILE, ORIGIN_MESSAGE, ORIGIN_VERSION, PRODUCER,
    REASON, SEQ, SUBSCRIPTION,
};
use crate::data::parquet_file::{CREATED_BY, checksum};
use crate::data::rows::JsonRows;
use crate::error::CoreError;
use crate::log::entry::{PlainFile, Txn};
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::produce::checkpointer::Checkpointer;
use crate::produce::options::ProducerOptions;
use crate::subscription::messages::Messages;
use crate::table::append_once::append_once;
use crate::table::checkpoint::RecentEntries;
use crate::table::commit::Committer;
use crate::table::create::{NewTable, create_if_absent};
use crate::table::open_to_append::open_for_bytes;
use crate::table::ownership::IfForeign;
use crate::table::transaction::find_transactions;

/// How many bytes of messages are encoded at a time. The limit is low, because the JSON of rows may
/// be many times larger than the rows, and an Arrow array holds at most 2 GiB.
const PART_BYTES: usize = 1 << 20;

/// The transaction version of the dead letters of releases up to 0.1.8.
const NO_FINGERPRINT: i64 = 1;
/// Marks such a letter if it was written while this consumer ran, so that no restore lies between.
const OF_THIS_HISTORY: i64 = 0;

/// Messages for the dead-letter table. Here `redeliveries` counts all deliveries, including the
/// first.
#[derive(Clone, Debug)]
pub(super) struct PendingDeadLetters {
    pub messages: Messages,
    /// Why the messages were buried; `None` if they were delivered too often.
    pub reason: Option<Arc<str>>,
}

impl PendingDeadLetters {
    /// Identifies the data file. It has 52 bits, so that any reader of JSON keeps it exact.
    fn fingerprint(&self) -> i64 {
        NO_FINGERPRINT + 1 + (self.messages.part().batch.fingerprint >> 12) as i64
    }

    fn singles(&self) -> impl Iterator<Item = Self> {
        self.messages.singles().map(|messages| Self {
            messages,
            reason: self.reason.clone(),
        })
    }

    /// Splits the messages into parts of at most [`PART_BYTES`], or of one message.
    fn parts(&self) -> impl Iterator<Item = Self> {
        let mut rest = self.messages.clone();
        iter::from_fn(move || {
            let (messages, later) = rest.clone().split_at(rest.within_bytes(PART_BYTES));
            rest = later;
            if messages.is_empty() {
                return None;
            }
            Some(Self {
                messages,
                reason: self.reason.clone(),
            })
        })
    }
}

/// Converts between a dead letter's position and its transaction identifier,
/// `SUBSCRIPTION/TABLE_ID/VERSION.FILE.MESSAGE`. If the subscription was ever moved or deleted, the
/// identifier ends in `/SEEKS`.
#[derive(Clone, Debug, PartialEq)]
struct TransactionIds {
    prefix: String,
    suffix: String,
}

impl TransactionIds {
    fn new(subscription: &SubscriptionName, origin: &Lake, seeks: u64) -> Self {
        let table_id = origin.table_id().unwrap_or_default();
        let prefix = format!("{subscription}/{table_id}/");
        let suffix = if seeks == 0 {
            String::new()
        } else {
            format!("/{seeks}")
        };
        Self { prefix, suffix }
    }

    fn txn(&self, position: Position, fingerprint: i64) -> Txn {
        let Position {
            version,
            file,
            message,
        } = position;
        Txn {
            app_id: format!("{}{version}.{file}.{message}{}", self.prefix, self.suffix),
            version: fingerprint,
        }
    }

    fn position(&self, app_id: &str) -> Option<Position> {
        app_id
            .strip_prefix(&self.prefix)?
            .strip_suffix(&self.suffix)?
            .replace('.', "/")
            .parse()
            .ok()
    }
}

/// The open dead-letter table. Its log is searched once for existing dead letters. After that, each
/// commit only reads the entries that other consumers have added since.
#[derive(Debug)]
struct OpenDeadLetterTable {
    committer: Committer,
    names: TransactionIds,
    /// The original positions of the dead letters in the table with their fingerprints, as of the
    /// committer's latest version. Positions before `known_from` are left out.
    letters: BTreeMap<Position, i64>,
    known_from: Position,
    /// The content of the letters without a fingerprint, as far as it was needed.
    contents: ContentHashes,
}

impl OpenDeadLetterTable {
    /// Whether the table has no letter at any position of these messages.
    fn lacks_positions(&self, dead: &PendingDeadLetters) -> bool {
        let mut positions = dead.messages.positions();
        positions.all(|position| !self.letters.contains_key(&position))
    }

    /// Notes a letter that was committed after the table was opened.
    fn note(&mut self, txn: &Txn) {
        let fingerprint = match txn.version {
            NO_FINGERPRINT => OF_THIS_HISTORY,
            fingerprint => fingerprint,
        };
        if let Some(position) = self.names.position(&txn.app_id) {
            self.letters.insert(position, fingerprint);
        }
    }
}

#[derive(Debug)]
pub(super) struct DeadLetterTable {
    lake: Lake,
    /// The table that the messages are from.
    origin: Lake,
    subscription: SubscriptionName,
    /// `None` until the first dead letter, since the table is opened lazily.
    opened: Option<OpenDeadLetterTable>,
    pub(super) checkpoints: Checkpointer,
}

impl DeadLetterTable {
    pub(super) fn new(lake: &Lake, subscription: &SubscriptionName) -> Result<Self, CoreError> {
        let origin = lake.clone();
        let lake = origin.dead_letters()?.bound_to_one_table();
        let options = ProducerOptions::default();
        let recent = RecentEntries::new(options.checkpoint_interval);
        let checkpoints = Checkpointer::new(lake.clone(), &options, recent);
        Ok(Self {
            lake,
            origin,
            subscription: subscription.clone(),
            opened: None,
            checkpoints,
        })
    }

    /// Adds messages in one commit. A message is left out if it was already added with the same
    /// count of `seeks`. To bound the memory, the positions before the consumer's `mark_delete` are
    /// forgotten.
    pub(super) async fn add(
        &mut self,
        dead: &[PendingDeadLetters],
        seeks: u64,
        mark_delete: Position,
    ) -> Result<(), CoreError> {
        let Some(first) = dead
            .iter()
            .filter_map(|dead| dead.messages.positions().next())
            .min()
        else {
            return Ok(());
        };
        // Check that the dead-letter table still exists. The messages are acknowledged after the
        // commit, so a commit to a deleted table would lose them.
        if let Some(table) = &mut self.opened {
            match table.committer.check_table().await {
                Err(CoreError::MadeAnew { .. }) => {
                    *self = Self::new(&self.origin, &self.subscription)?
                }
                checked => checked?,
            }
        }
        let names = TransactionIds::new(&self.subscription, &self.origin, seeks);
        loop {
            // If this call fails or is cancelled, `opened` stays `None`, and the next call reopens
            // the table. That is needed because the commit may have succeeded anyway.
            let mut table = match self.opened.take() {
                Some(table) if table.names == names && table.known_from <= first => table,
                _ => self.open(names.clone(), mark_delete.min(first)).await?,
            };
            match self.add_missing(&mut table, dead).await {
                // An earlier owner has already committed some of these dead letters.
                Err(CoreError::TxnConflict { .. }) => continue,
                added => added?,
            }
            table.known_from = table.known_from.max(mark_delete);
            table.letters = table.letters.split_off(&table.known_from);
            self.opened = Some(table);
            let count: usize = dead.iter().map(|dead| dead.messages.len()).sum();
            tracing::info!("{count} dead letters went to {}", self.lake.describe());
            return Ok(());
        }
    }

    async fn open(
        &mut self,
        names: TransactionIds,
        known_from: Position,
    ) -> Result<OpenDeadLetterTable, CoreError> {
        let columns = [&[(KEY, "string")][..], &DEAD_LETTER].concat();
        create_if_absent(
            &self.lake,
            NewTable::DeadLetters(&columns),
            IfForeign::Refuse,
        )
        .await?;
        let cached_lake = self.lake.with_log_cache();
        let table = open_for_bytes(&cached_lake, &[], IfForeign::Refuse).await?;
        self.checkpoints.opened((&table).into());

        let wanted = names.clone();
        let is_wanted = move |app_id: &str| wanted.position(app_id) >= Some(known_from);
        let found = find_transactions(&cached_lake, table.version, usize::MAX, is_wanted).await?;
        let letters = found
            .into_iter()
            .filter_map(|(app_id, fingerprint)| Some((names.position(&app_id)?, fingerprint)))
            .collect();
        let committer = Committer::of_table(&self.lake, &table);
        Ok(OpenDeadLetterTable {
            committer,
            names,
            letters,
            known_from,
            contents: ContentHashes::new(),
        })
    }

    /// Whether the table has the letter of a single `message`.
    async fn has_letter(
        &self,
        table: &mut OpenDeadLetterTable,
        message: &PendingDeadLetters,
    ) -> Result<bool, CoreError> {
        let position = message.messages.positions().next().unwrap_or_default();
        match table.letters.get(&position).copied() {
            None => return Ok(false),
            Some(OF_THIS_HISTORY) => return Ok(true),
            Some(NO_FINGERPRINT) => {}
            Some(fingerprint) => return Ok(fingerprint == message.fingerprint()),
        }

        if !table.contents.contains_key(&position) {
            let mut wanted = table.letters.clone();
            wanted.retain(|_, fingerprint| *fingerprint == NO_FINGERPRINT);
            let positions = wanted.into_keys().collect();
            table.contents = read_contents(
                &self.lake,
                table.committer.tip(),
                &self.subscription,
                positions,
            )
            .await?;
        }
        let Some(Some(stored)) = table.contents.get(&position) else {
            return Ok(false);
        };
        let rows = self.rows(message).ok();
        let own = rows.and_then(|rows| hash_letters(&rows, &self.subscription.to_string()));
        Ok(own.is_some_and(|own| own.get(&position) == Some(stored)))
    }

    /// Commits the messages that the table doesn't have.
    async fn add_missing(
        &mut self,
        table: &mut OpenDeadLetterTable,
        dead: &[PendingDeadLetters],
    ) -> Result<(), CoreError> {
        let mut missing = Vec::new();
        for run in dead {
            if table.lacks_positions(run) {
                missing.push(run.clone());
                continue;
            }
            for message in Vec::from_iter(run.singles()) {
                if !self.has_letter(table, &message).await? {
                    missing.push(message);
                }
            }
        }
        if missing.is_empty() {
            return Ok(());
        }

        let file = self.encode(&missing).map_err(|error| {
            CoreError::Batch(format!("could not be encoded as Parquet: {error}"))
        })?;
        let path = format!("part-{}.parquet", random::id());
        let size = file.len() as u64;
        self.lake.write_file(&path, file.into()).await?;

        let mut transactions = Vec::new();
        for run in &missing {
            for position in run.messages.positions() {
                transactions.push(table.names.txn(position, run.fingerprint()));
            }
        }
        let file = PlainFile {
            path: &path,
            size,
            rows: transactions.len() as u64,
        };
        let appended =
            append_once(&self.lake, &mut table.committer, transactions.clone(), file).await?;
        for txn in appended.transactions_of_others.iter().chain(&transactions) {
            table.note(txn);
        }
        self.checkpoints.committed(appended.version);
        Ok(())
    }

    /// Encodes the data file for these dead letters.
    fn encode(&self, dead: &[PendingDeadLetters]) -> Result<Bytes, ParquetError> {
        let mut parts = dead
            .iter()
            .flat_map(PendingDeadLetters::parts)
            .map(|dead| self.rows(&dead))
            .peekable();
        let first = parts.peek().and_then(|rows| rows.as_ref().ok());
        let schema = first.map_or_else(|| Arc::new(Schema::empty()), RecordBatch::schema);
        let properties = WriterProperties::builder()
            .set_created_by(CREATED_BY.to_owned())
            .build();
        let mut writer = ArrowWriter::try_new(Vec::new(), schema, Some(properties))?;
        for rows in parts {
            writer.write(&rows?)?;
        }
        checksum::finish(writer)
    }

    fn rows(
        &self,
        PendingDeadLetters { messages, reason }: &PendingDeadLetters,
    ) -> Result<RecordBatch, ArrowError> {
        let part = messages.part();
        let count = messages.len();

        let positions: Vec<_> = messages.positions().collect();
        let versions: Int64Array = positions.iter().map(|at| at.version as i64).collect();
        let files: Int32Array = positions.iter().map(|at| at.file as i32).collect();
        let indexes: Int64Array = positions.iter().map(|at| at.message as i64).collect();

        let numbers: Vec<i64> = part.sequences().flatten().copied().collect();
        let numbers: ArrayRef = if numbers.len() == count {
            Arc::new(Int64Array::from(numbers))
        } else {
            new_null_array(&DataType::Int64, count)
        };
        let producer = part.batch.origin.map(|origin| origin.by.producer);
        let deliveries = messages.redeliveries as i32;
        let exhausted = format!("not acknowledged after {deliveries} deliveries");
        let text = |text: &str| -> ArrayRef { Arc::new(StringArray::from(vec![text; count])) };
        let json = part.rows().map(|(rows, range)| rows.json(range));
        let data = part.messages().chain(json.iter().flat_map(JsonRows::iter));
        let columns: [(&str, ArrayRef); 10] = [
            (DATA, Arc::new(data.map(Some).collect::<BinaryArray>())),
            (PRODUCER, Arc::new(Int32Array::from(vec![producer; count]))),
            (SEQ, numbers),
            (KEY, Arc::new(part.keys().collect::<StringArray>())),
            (SUBSCRIPTION, text(&self.subscription.to_string())),
            (ORIGIN_VERSION, Arc::new(versions)),
            (ORIGIN_FILE, Arc::new(files)),
            (ORIGIN_MESSAGE, Arc::new(indexes)),
            (
                DELIVERIES,
                Arc::new(Int32Array::from_value(deliveries, count)),
            ),
            (REASON, text(reason.as_deref().unwrap_or(&exhausted))),
        ];
        RecordBatch::try_from_iter_with_nullable(columns.map(|(name, column)| (name, column, true)))
    }
}
