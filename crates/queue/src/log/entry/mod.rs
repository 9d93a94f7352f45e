//! Log entries: files of JSON lines, one
//! [action](https://github.com/delta-io/delta/blob/master/PROTOCOL.md#actions) per line. The parser
//! ignores unknown actions and fields. A producer's commit has a `commitInfo`, one `txn` for each
//! producer epoch and one `add` for each data file. An end of stream is a `commitInfo` alone.
//! Expired data files leave the table by `remove`.

use std::collections::HashMap;
use std::ops::Range;

use bytes::Bytes;
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use uuid::Uuid;

use crate::data::columns::PartitionValues;
use crate::data::stamps::ProducerStamps;
use crate::error::shortened;

/// The program and version that our commits and tables name as their creator.
pub(crate) const ENGINE_INFO: &str = concat!("s3mq/", env!("CARGO_PKG_VERSION"));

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
        (self.epoch.get_version() == Some(uuid::Version::Custom)).then_some(began_ms * 1_000)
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
        let (first_seq, rows) = (
            self.first_seq.saturating_add(row),
            self.rows.saturating_sub(row),
        );
        Self {
            first_seq,
            rows,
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
        self.origin.filter(|_| self.deletion_vector.is_none())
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
    pub commit_sent_us: Option<i64>,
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

    /// Whether the table supports a writer feature that versions from `since` on imply. The
    /// feature's properties count only then (Delta protocol, "Table Features").
    pub(crate) fn supports(&self, feature: &str, since: i32) -> bool {
        has_feature(
            self.min_writer_version,
            since..7,
            &self.writer_features,
            feature,
        )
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
    let is_listed = || {
        listed
            .iter()
            .flatten()
            .any(|name| name.eq_ignore_ascii_case(feature))
    };
    implied_by.contains(&version) || (version >= implied_by.end && is_listed())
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

    pub(crate) fn value(&self) -> Option<i64> {
        Some(self.version).filter(|version| *version != Self::UNSET)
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

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Line {
    add: Option<AddLine>,
    txn: Option<Txn>,
    remove: Option<RemoveLine>,
    commit_info: Option<CommitInfoLine>,
    protocol: Option<Protocol>,
    #[serde(rename = "metaData")]
    metadata: Option<Metadata>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct AddLine {
    path: String,
    size: u64,
    #[serde(default = "yes")]
    data_change: bool,
    stats: Option<String>,
    /// Normally a map of strings. Any JSON is accepted, so that a malformed value doesn't stop a
    /// reader of bytes, which ignores it.
    #[serde(default)]
    partition_values: Value,
    tags: Option<HashMap<String, Option<String>>>,
    deletion_vector: Option<Box<DeletionVector>>,
}

/// All that a queue needs of the statistics.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct StatsLine {
    num_records: u64,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct RemoveLine {
    #[serde(default)]
    path: String,
    #[serde(default = "yes")]
    data_change: bool,
}

pub(crate) fn yes() -> bool {
    true
}

#[derive(Deserialize)]
struct CommitInfoLine {
    #[serde(default)]
    operation: Value,
    /// Unix milliseconds in our commits. Other writers may put anything here.
    timestamp: Option<Value>,
    /// Takes the place of `timestamp` in tables with that feature.
    #[serde(rename = "inCommitTimestamp")]
    in_commit_timestamp: Option<Value>,
    #[serde(rename = "s3mq.commitId")]
    commit_id: Option<Uuid>,
    #[serde(rename = "s3mq.tableId")]
    table_id: Option<String>,
    #[serde(rename = "s3mq.commitSentUs")]
    commit_sent_us: Option<i64>,
    #[serde(rename = "s3mq.end")]
    end: Option<EndOfStream>,
    #[serde(default, rename = "s3mq.expired")]
    expired: bool,
    /// One text for each `add`, in the order of the adds.
    #[serde(default, rename = "s3mq.stamps")]
    stamps: Vec<String>,
}

impl Entry {
    /// Whether `skip_change_commits` passes over this version.
    pub(crate) fn is_change(&self) -> bool {
        self.removes_rows || self.is_restore
    }

    /// Parses an entry. The error names the line that isn't a JSON object or lacks a field that the
    /// protocol demands, or says that the entry is empty, as after an interrupted write.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, String> {
        let wrong =
            |line: usize, problem: &str| shortened(&format!("line {}: {problem}", line + 1));
        let text =
            std::str::from_utf8(bytes).map_err(|error| format!("it is not UTF-8 ({error})"))?;
        let mut entry = Self::default();
        let (mut stamps, mut expired) = (Vec::new(), false);
        let lines = text
            .split('\n')
            .enumerate()
            .filter(|(_, line)| !line.trim_ascii().is_empty());
        let mut is_empty = true;
        for (number, line) in lines {
            is_empty = false;
            if !line.trim_ascii_start().starts_with('{') {
                return Err(wrong(number, "it is not a JSON object"));
            }
            let line: Line =
                serde_json::from_str(line).map_err(|error| wrong(number, &error.to_string()))?;
            entry.has_deletion_vectors |= line
                .add
                .as_ref()
                .is_some_and(|add| add.deletion_vector.is_some());
            if let Some(add) = line.add.filter(|add| add.data_change) {
                entry
                    .adds
                    .push(add.resolve().map_err(|error| wrong(number, &error))?);
            }
            entry.transactions.extend(line.txn);
            entry.removes.extend(
                line.remove
                    .as_ref()
                    .map(|remove| decode_path(&remove.path).unwrap_or_default()),
            );
            entry.removes_rows |= line.remove.is_some_and(|remove| remove.data_change);
            if let Some(info) = line.commit_info {
                entry.commit_id = entry.commit_id.or(info.commit_id);
                entry.is_restore |= info.operation == "RESTORE";
                entry.is_foreign = entry.commit_id.is_none();
                entry.table_id = entry.table_id.or(info.table_id);
                entry.commit_sent_us = entry.commit_sent_us.or(info.commit_sent_us);
                let committed_ms = info
                    .in_commit_timestamp
                    .or(info.timestamp)
                    .and_then(|ms| ms.as_i64());
                entry.committed_ms = entry.committed_ms.or(committed_ms);
                let committed_us = committed_ms.and_then(|ms| ms.checked_mul(1_000));
                entry.end = entry.end.or(info.end.map(|end| EndOfStream {
                    committed_us,
                    ..end
                }));
                (stamps, expired) = (info.stamps, info.expired);
            }
            entry.protocol = line.protocol.or(entry.protocol);
            entry.metadata = line.metadata.or(entry.metadata);
        }
        if is_empty {
            return Err("it is empty".to_owned());
        }
        entry.removes_rows &= !expired;
        entry.missing_adds = stamps.len().saturating_sub(entry.adds.len());
        if stamps.len() == entry.adds.len() {
            for (add, text) in entry.adds.iter_mut().zip(stamps) {
                add.stamps = ProducerStamps::parse(&text);
            }
        }
        Ok(entry)
    }
}

/// The scheme of a URI and the part after its colon (RFC 3986, section 3); `None` for a relative
/// path. A colon in the name of a partition directory comes after a `=`, which a scheme can't
/// contain.
pub(crate) fn split_uri(path: &str) -> Option<(&str, &str)> {
    path.split_once(':').filter(|(scheme, _)| {
        scheme.starts_with(|first: char| first.is_ascii_alphabetic())
            && scheme
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
    })
}

pub(crate) fn decode_path(path: &str) -> Result<String, String> {
    let decoded = percent_decode_str(path)
        .decode_utf8()
        .map_err(|_| format!("the path `{path}` is not UTF-8"))?;
    // An encoded colon is part of a file name. After decoding, a leading `./` keeps the path from
    // being read as a URI (RFC 3986, section 4.2).
    Ok(match (split_uri(path), split_uri(&decoded)) {
        (None, Some(_)) => format!("./{decoded}"),
        _ => decoded.into_owned(),
    })
}

impl AddLine {
    pub(crate) fn resolve(self) -> Result<Add, String> {
        let path = decode_path(&self.path)?;
        let stats = self
            .stats
            .and_then(|stats| serde_json::from_str::<StatsLine>(&stats).ok());
        let rows = stats.map(|stats| stats.num_records);
        let origin = self.tags.as_ref().and_then(origin_of_tags);
        let text = |value: &Value| match value {
            Value::Null => None,
            Value::String(text) => Some(text.clone()),
            other => Some(other.to_string()),
        };
        let values = self.partition_values.as_object().into_iter().flatten();
        let partition_values = values
            .map(|(column, value)| (column.clone(), text(value)))
            .collect();
        let Self {
            size,
            deletion_vector,
            ..
        } = self;
        Ok(Add {
            path,
            size,
            rows,
            origin,
            stamps: None,
            partition_values,
            deletion_vector,
        })
    }
}

pub(crate) fn origin_of_tags(tags: &HashMap<String, Option<String>>) -> Option<Origin> {
    let tag = |name: &str| tags.get(name)?.as_deref();
    let producer = tag("s3mq.producer")?.parse().ok()?;
    let by = ProducerEpoch {
        producer,
        epoch: tag("s3mq.epoch")?.parse().ok()?,
    };
    let first_seq = tag("s3mq.firstSeq")?.parse().ok()?;
    Some(Origin {
        by,
        first_seq,
        rows: tag("s3mq.rows")?.parse().ok()?,
    })
}

/// A data file of ours that is stored and waits to be committed.
#[derive(Clone, Debug)]
pub(crate) struct StoredFile {
    pub path: String,
    pub size: u64,
    /// The size of the file's messages in bytes.
    pub data_bytes: u64,
    pub origin: Origin,
    pub stamps: ProducerStamps,
    /// The statistics of a file of rows, if they are known.
    pub stats: Option<String>,
    /// The file's contents, and when their PUT was sent on the boot-time clock; `None` for another
    /// producer's file.
    pub upload: Option<(Bytes, u64)>,
}

/// The bytes of a commit that adds `files`. The files of each producer epoch must be adjacent and
/// in the order of its messages. The version of an epoch's `txn` is the number of messages that it
/// has committed, including these.
pub(crate) fn commit_of_files(commit_id: Uuid, now_us: i64, files: &[StoredFile]) -> Vec<u8> {
    let now_ms = now_us.div_euclid(1_000);
    let mut info = commit_info("WRITE", commit_id, now_ms);
    info["operationParameters"] = json!({ "mode": "Append" });
    info["s3mq.commitSentUs"] = json!(now_us);
    // The stamps aren't in the tags of each `add`, since checkpoints keep those.
    info["s3mq.stamps"] = files.iter().map(|file| file.stamps.to_text()).collect();
    let mut lines = Vec::with_capacity(1024 * (files.len() + 1));
    push_line(&mut lines, &json!({ "commitInfo": info }));
    for of_one in files.chunk_by(|a, b| a.origin.by == b.origin.by) {
        let Some(Origin {
            by,
            first_seq,
            rows,
        }) = of_one.last().map(|file| file.origin)
        else {
            continue;
        };
        let txn = json!({ "txn": {
            "appId": format!("{}/{}", by.producer, by.epoch),
            "version": first_seq + rows,
            "lastUpdated": now_ms,
        }});
        push_line(&mut lines, &txn);
    }
    for StoredFile {
        path,
        size,
        origin,
        stats,
        ..
    } in files
    {
        let mut add = add_action(
            path,
            *size,
            stats_or_count(stats.as_deref(), origin.rows),
            now_ms,
            true,
        );
        add["add"]["tags"] = json!({
            "s3mq.producer": origin.by.producer.to_string(),
            "s3mq.epoch": origin.by.epoch,
            "s3mq.firstSeq": origin.first_seq.to_string(),
            "s3mq.rows": origin.rows.to_string(),
        });
        push_line(&mut lines, &add);
    }
    lines
}

/// The bytes of a commit that adds a file of no producer.
pub(crate) fn commit_of_file(
    commit_id: Uuid,
    now_ms: i64,
    (path, size, rows): (&str, u64, u64),
) -> Vec<u8> {
    let mut info = commit_info("WRITE", commit_id, now_ms);
    info["operationParameters"] = json!({ "mode": "Append" });
    let mut lines = Vec::with_capacity(1024);
    push_line(&mut lines, &json!({ "commitInfo": info }));
    push_line(
        &mut lines,
        &add_action(path, size, stats_or_count(None, rows), now_ms, true),
    );
    lines
}

/// Adds `txn` actions to the bytes of a commit.
pub(crate) fn push_transactions(lines: &mut Vec<u8>, transactions: &[Txn]) {
    transactions
        .iter()
        .for_each(|txn| push_line(lines, &json!({ "txn": txn })));
}

/// The bytes of a commit that ends a stream: a `commitInfo` alone.
pub(crate) fn commit_of_end(commit_id: Uuid, end: EndOfStream, now_us: i64) -> Vec<u8> {
    let mut info = commit_info("END OF STREAM", commit_id, now_us.div_euclid(1_000));
    info["s3mq.end"] = json!(end);
    json!({ "commitInfo": info }).to_string().into_bytes()
}

/// The bytes of a commit that only takes up its version.
pub(crate) fn commit_of_nothing(commit_id: Uuid, now_ms: i64) -> Vec<u8> {
    json!({ "commitInfo": commit_info("FILL GAP", commit_id, now_ms) })
        .to_string()
        .into_bytes()
}

/// A data file in the current state of the table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LiveFile {
    /// The path as written in the log.
    pub path: String,
    pub size: u64,
    /// When the file's rows were committed, in Unix milliseconds. For a compacted file, when its
    /// youngest row was.
    pub committed_ms: i64,
    /// The batch of one of our producers that the file holds; `None` for any other file.
    pub origin: Option<Origin>,
}

impl LiveFile {
    /// The action that removes the file from the table. `data_change` says whether its rows leave
    /// the table too.
    fn remove(&self, now_ms: i64, data_change: bool) -> Value {
        json!({ "remove": {
            "path": self.path,
            "deletionTimestamp": now_ms,
            "dataChange": data_change,
            "extendedFileMetadata": true,
            "partitionValues": {},
            "size": self.size,
        }})
    }
}

/// The bytes of a commit that removes files with expired messages. Consumers recognise it by
/// `s3mq.expired` and ignore its `remove` actions.
pub(crate) fn commit_of_expired(commit_id: Uuid, now_ms: i64, files: &[&LiveFile]) -> Vec<u8> {
    let mut info = commit_info("DELETE", commit_id, now_ms);
    info["isBlindAppend"] = json!(false);
    info["s3mq.expired"] = json!(true);
    let mut lines = Vec::with_capacity(256 * (files.len() + 1));
    push_line(&mut lines, &json!({ "commitInfo": info }));
    files
        .iter()
        .for_each(|file| push_line(&mut lines, &file.remove(now_ms, true)));
    lines
}

/// A file that a compaction adds: a merged one, or one that the table has already.
#[derive(Debug)]
pub(crate) struct CompactedFile {
    pub is_new: bool,
    pub path: String,
    pub size: u64,
    pub rows: u64,
    pub stats: Option<String>,
    /// The time by which the file expires and is sorted, in Unix milliseconds.
    pub dated_ms: i64,
}

/// The bytes of a commit that replaces files and changes no row.
pub(crate) fn commit_of_compaction(
    commit_id: Uuid,
    now_ms: i64,
    removed: &[&LiveFile],
    added: &[CompactedFile],
) -> Vec<u8> {
    // Delta's kernels take each `add` of an OPTIMIZE for one more file, and write that count into
    // checksums.
    let operation = if added.iter().all(|file| file.is_new) {
        "OPTIMIZE"
    } else {
        "COMPACT AND REORDER"
    };
    let mut info = commit_info(operation, commit_id, now_ms);
    info["isBlindAppend"] = json!(false);
    let mut lines = Vec::with_capacity(256 * (removed.len() + added.len() + 1));
    push_line(&mut lines, &json!({ "commitInfo": info }));
    for file in added {
        let stats = stats_or_count(file.stats.as_deref(), file.rows);
        let add = add_action(&file.path, file.size, stats, file.dated_ms, false);
        push_line(&mut lines, &add);
    }
    removed
        .iter()
        .for_each(|file| push_line(&mut lines, &file.remove(now_ms, false)));
    lines
}

/// The bytes of a commit that changes the table's `metaData`.
pub(crate) fn commit_of_metadata(
    operation: &str,
    commit_id: Uuid,
    now_ms: i64,
    metadata: &Value,
) -> Vec<u8> {
    let mut info = commit_info(operation, commit_id, now_ms);
    info["isBlindAppend"] = json!(false);
    let mut lines = Vec::new();
    push_line(&mut lines, &json!({ "commitInfo": info }));
    push_line(&mut lines, &json!({ "metaData": metadata }));
    lines
}

/// Adds the table's id to a commit that this module built. All such commits begin with their
/// `commitInfo`.
pub(crate) fn naming_table(entry: Bytes, table_id: Option<&str>) -> Bytes {
    const START: &str = r#"{"commitInfo":{"#;
    let Some((rest, id)) = entry.strip_prefix(START.as_bytes()).zip(table_id) else {
        return entry;
    };
    [
        format!(r#"{START}"s3mq.tableId":{},"#, json!(id)).as_bytes(),
        rest,
    ]
    .concat()
    .into()
}

fn commit_info(operation: &str, commit_id: Uuid, now_ms: i64) -> Value {
    json!({
        "timestamp": now_ms,
        "operation": operation,
        "operationParameters": {},
        "engineInfo": ENGINE_INFO,
        "isBlindAppend": true,
        "s3mq.commitId": commit_id,
    })
}

/// The action that adds a data file. `data_change` says whether its rows are new to the table.
fn add_action(path: &str, size: u64, stats: String, modified_ms: i64, data_change: bool) -> Value {
    json!({ "add": {
        "path": path,
        "partitionValues": {},
        "size": size,
        "modificationTime": modified_ms,
        "dataChange": data_change,
        "stats": stats,
    }})
}

fn stats_or_count(stats: Option<&str>, rows: u64) -> String {
    stats.map_or_else(|| format!("{{\"numRecords\":{rows}}}"), str::to_owned)
}

fn push_line(lines: &mut Vec<u8>, action: &Value) {
    if !lines.is_empty() {
        lines.push(b'\n');
    }
    lines.extend_from_slice(action.to_string().as_bytes());
}

#[cfg(test)]
mod tests;
