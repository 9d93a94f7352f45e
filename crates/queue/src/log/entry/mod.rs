//! Log entries: files of JSON lines, one
//! [action](https://github.com/delta-io/delta/blob/master/PROTOCOL.md#actions) per line. The parser
//! ignores unknown actions and fields. A producer's commit has a `commitInfo`, one `txn` for each
//! producer epoch and one `add` for each data file. An end of stream is a `commitInfo` alone.
//! Expired data files leave the table by `remove`.

mod parse;
mod write;

use std::collections::HashMap;
use std::ops::Range;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

pub(crate) use self::parse::{AddLine, decode_path, origin_of_tags, split_uri};
pub(crate) use self::write::*;
use crate::data::columns::PartitionValues;
use crate::data::stamps::ProducerStamps;

/// The program and version that our commits and tables name as their creator.
pub(crate) const ENGINE_INFO: &str = concat!("s3mq/", env!("CARGO_PKG_VERSION"));

/// The table feature that a backup demands until it is complete. No client supports it.
pub(crate) const UNFINISHED_BACKUP: &str = "unfinishedBackup";

/// The writer of a batch: a producer and its current epoch. A restarted producer has a new epoch.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    Hash,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    schemars::JsonSchema,
)]
pub struct ProducerEpoch {
    /// The producer's id.
    pub producer: i32,
    /// The epoch's id, drawn at random when the producer is opened.
    #[schemars(with = "String")]
    pub epoch: Uuid,
}

/// The bits of an epoch's id that hold a time.
const TIME_BITS: u128 = (1 << 48) - 1;

impl ProducerEpoch {
    /// A new epoch of a producer, which begins at `now_us` in Unix microseconds. Its id is a UUID of
    /// version 8 that ends with that time in milliseconds. The start stays random, since file names
    /// and scripts use it to tell epochs apart.
    pub(crate) fn begin(producer: i32, now_us: i64) -> Self {
        let now_ms = u128::try_from(now_us / 1_000).unwrap_or(0);
        let random = s3mq_seam::random::id().as_u128();
        let bits = (random & !TIME_BITS) | (now_ms & TIME_BITS);
        let epoch = uuid::Builder::from_custom_bytes(bits.to_be_bytes()).into_uuid();
        Self { producer, epoch }
    }

    /// When the epoch began, in Unix microseconds; `None` if its id doesn't say.
    #[doc(hidden)]
    pub fn began_us(&self) -> Option<i64> {
        let began_ms = (self.epoch.as_u128() & TIME_BITS) as i64;
        if self.epoch.get_version() != Some(uuid::Version::Custom) {
            return None;
        }
        Some(began_ms * 1_000)
    }
}

/// The writer and the sequence numbers of one of our data files. The numbers are consecutive from
/// `first_seq`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// The producer epoch that wrote the file.
    pub by: ProducerEpoch,
    /// The sequence number of the file's first row.
    pub first_seq: u64,
    /// The number of rows in the file.
    pub rows: u64,
}

impl Origin {
    /// The origin of the rows from `row` on.
    pub(crate) fn skip(self, row: u64) -> Self {
        Self {
            first_seq: self.first_seq.saturating_add(row),
            rows: self.rows.saturating_sub(row),
            ..self
        }
    }
}

/// The last commit of a producer epoch. No more messages follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct EndOfStream {
    /// The producer epoch that ended.
    #[serde(flatten)]
    pub by: ProducerEpoch,
    /// How many messages the epoch committed in all.
    pub count: u64,
    /// When the commit was sent, in Unix microseconds of the producer's clock, if the log says so.
    #[serde(skip)]
    pub committed_us: Option<i64>,
    /// The version of this commit, set once it is read from a table.
    #[serde(skip)]
    pub version: u64,
}

/// The process that wrote an entry, as far as a consumer needs it to notice overwritten commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Writer {
    /// The id of the writer's first commit.
    pub id: Uuid,
    /// The version in which the writer has last added messages, before this entry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_append: Option<u64>,
}

/// A data file that a version adds. Not all writers set the optional fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Add {
    /// The path in the log, percent-decoded once: relative to the table, or a URI (see
    /// [`split_uri`]).
    pub path: String,
    pub size: u64,
    pub rows: Option<u64>,
    pub origin: Option<Origin>,
    pub stamps: Option<ProducerStamps>,
    pub partition_values: PartitionValues,
    pub deletion_vector: Option<Box<DeletionVector>>,
}

impl Add {
    /// How many of the file's rows are not deleted, if the log says so.
    pub(crate) fn live_rows(&self) -> Option<u64> {
        let deleted = self
            .deletion_vector
            .as_ref()
            .map_or(0, |vector| vector.cardinality);
        self.rows?.checked_sub(deleted.try_into().ok()?)
    }

    /// The file's origin, unless deleted rows leave gaps in its sequence numbers.
    pub(crate) fn whole_origin(&self) -> Option<Origin> {
        if self.deletion_vector.is_some() {
            return None;
        }
        self.origin
    }
}

/// Where the list of a data file's deleted rows is. The fields are checked only when that list is
/// read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct DeletionVector {
    pub storage_type: String,
    pub path_or_inline_dv: String,
    pub offset: Option<i32>,
    pub size_in_bytes: i32,
    pub cardinality: i64,
}

/// What the queue needs to know of a version. Not all entries have the optional fields.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Entry {
    pub commit_id: Option<Uuid>,
    /// The id of the table that the entry's writer had opened.
    pub table_id: Option<String>,
    /// The entry's writer knew that the versions from this one on, up to its own, are
    /// [plain appends](Entry::is_plain_append_to). Its own version isn't included.
    pub appends_since: Option<u64>,
    /// In a commit of retention, the last version in which another client has deleted rows.
    pub last_deletion: Option<u64>,
    pub writer: Option<Writer>,
    pub commit_sent_us: Option<i64>,
    /// The commit interval of the entry's producers, if they are in a group commit or would join one.
    pub group_interval_us: Option<u64>,
    /// When the entry was committed, in Unix milliseconds of its writer's clock.
    pub committed_ms: Option<i64>,
    pub end: Option<EndOfStream>,
    /// Data files with new rows. Files with `dataChange=false` (OPTIMIZE) are left out.
    pub adds: Vec<Add>,
    /// How many data files the `commitInfo` describes beyond `adds`. If there are any, the entry
    /// has lost lines.
    pub missing_adds: usize,
    /// The application versions that the entry sets (Delta protocol, "Transaction Identifiers").
    pub transactions: Vec<Txn>,
    /// The paths of the data files that the entry removes from the table, for any reason; decoded
    /// like [`Add::path`].
    pub removes: Vec<String>,
    /// Whether the entry removes rows (`remove` with `dataChange=true`) that haven't expired.
    pub removes_rows: bool,
    /// Whether the entry adds rows again that the table has had before.
    pub is_restore: bool,
    /// Whether the entry has the `commitInfo` of another client.
    pub is_foreign: bool,
    /// Whether the entry adds a file with a deletion vector, even if the table doesn't declare that
    /// feature.
    pub has_deletion_vectors: bool,
    pub protocol: Option<Protocol>,
    pub metadata: Option<Metadata>,
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Protocol {
    pub min_reader_version: i32,
    pub min_writer_version: i32,
    pub reader_features: Option<Vec<String>>,
    pub writer_features: Option<Vec<String>>,
}

impl Protocol {
    /// A protocol whose versions imply its features.
    pub(crate) const fn legacy(min_reader_version: i32, min_writer_version: i32) -> Self {
        Self {
            min_reader_version,
            min_writer_version,
            reader_features: None,
            writer_features: None,
        }
    }

    /// Whether the table supports a writer feature. The writer versions from `since` to 6 imply the
    /// feature. The table properties that configure a feature apply only if the feature is
    /// supported (Delta protocol, "Table Features").
    pub(crate) fn supports(&self, feature: &str, since: i32) -> bool {
        has_feature(
            self.min_writer_version,
            since..7,
            &self.writer_features,
            feature,
        )
    }

    pub(crate) fn is_of_unfinished_backup(&self) -> bool {
        let mut features = self.reader_features.iter().flatten();
        features.any(|feature| feature == UNFINISHED_BACKUP)
    }

    /// Whether readers have to honour `delta.columnMapping.mode`.
    pub(crate) fn supports_column_mapping(&self) -> bool {
        has_feature(
            self.min_reader_version,
            2..3,
            &self.reader_features,
            "columnMapping",
        )
    }
}

/// Whether a protocol has a feature. The versions in `implied_by` imply the feature, and later
/// versions must list it.
fn has_feature(
    version: i32,
    implied_by: Range<i32>,
    listed: &Option<Vec<String>>,
    feature: &str,
) -> bool {
    if version < implied_by.end {
        return implied_by.contains(&version);
    }
    listed
        .iter()
        .flatten()
        .any(|name| name.eq_ignore_ascii_case(feature))
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Metadata {
    /// The table's id, drawn when the table was created.
    #[serde(default)]
    pub id: String,
    /// When the table was created, in Unix milliseconds of its creator's clock.
    pub created_time: Option<i64>,
    /// `None` if the writer (Delta Live Tables) sets the schema in a later commit.
    #[serde(default)]
    pub schema_string: Option<String>,
    #[serde(default)]
    pub partition_columns: Vec<String>,
    #[serde(default)]
    pub configuration: HashMap<String, String>,
}

/// Converts a value of delta-rs to our type by way of its JSON form in the log. So there is one
/// type and one check, whether the value comes from delta-rs or from a log entry.
pub(crate) fn convert_via_json<T: DeserializeOwned>(
    value: &impl Serialize,
) -> serde_json::Result<T> {
    serde_json::from_value(serde_json::to_value(value)?)
}

/// A `txn` action.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Txn {
    pub app_id: String,
    pub version: i64,
}

impl Txn {
    /// The version of an identifier that counts as never set. The protocol has no way to remove
    /// one.
    pub(crate) const UNSET: i64 = i64::MIN;

    /// The application's version; `None` if it counts as never set.
    pub(crate) fn value(&self) -> Option<i64> {
        (self.version != Self::UNSET).then_some(self.version)
    }

    /// The producer epoch whose messages this action counts, with their number; `None` for another
    /// application.
    pub(crate) fn committed_messages(&self) -> Option<(ProducerEpoch, u64)> {
        let (producer, epoch) = self.app_id.split_once('/')?;
        let by = ProducerEpoch {
            producer: producer.parse().ok()?,
            epoch: epoch.parse().ok()?,
        };
        Some((by, self.version.try_into().ok()?))
    }
}

/// The number of producers in an entry, in which the files of each are adjacent.
pub(crate) fn count_producers(origins: impl Iterator<Item = Origin>) -> usize {
    let mut producers: Vec<_> = origins.map(|origin| origin.by).collect();
    producers.dedup();
    producers.len()
}

impl Entry {
    /// The origins of the files that producers of s3mq have added.
    pub(crate) fn origins(&self) -> impl Iterator<Item = Origin> {
        self.adds.iter().filter_map(|add| add.origin)
    }

    /// Whether s3mq wrote the entry for this table, and neither removed files nor changed the
    /// protocol or the metadata.
    pub(crate) fn is_plain_append_to(&self, table_id: Option<&str>) -> bool {
        self.is_for_table(table_id)
            && self.removes.is_empty()
            && self.protocol.is_none()
            && self.metadata.is_none()
    }

    /// Whether the entry names this table.
    pub(crate) fn is_for_table(&self, table_id: Option<&str>) -> bool {
        table_id.is_some() && self.table_id.as_deref() == table_id
    }

    /// Whether a consumer that misses this version has lost something.
    pub(crate) fn concerns_consumers(&self) -> bool {
        !self.adds.is_empty() || self.removes_rows
    }

    /// Whether `skip_change_commits` passes over this version.
    pub(crate) fn is_change(&self) -> bool {
        self.removes_rows || self.is_restore
    }
}

#[cfg(test)]
mod tests;
