//! Parses the log entries of any Delta writer.

use std::collections::HashMap;
use std::error::Error;
use std::str::Utf8Error;

use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde_json::Value;
use uuid::Uuid;

use super::{
    Add, DeletionVector, EndOfStream, Entry, Metadata, Origin, ProducerEpoch, Protocol, Txn, Writer,
};
use crate::data::columns::PartitionValues;
use crate::data::stamps::ProducerStamps;
use crate::error::{CoreError, shortened};

/// Why some bytes aren't a log entry.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidEntry {
    #[error("it is not UTF-8 ({0})")]
    NotUtf8(Utf8Error),
    /// An interrupted write may leave an empty entry.
    #[error("it is empty")]
    Empty,
    /// A line isn't a JSON object, or lacks a field that the protocol demands.
    #[error("{}", describe_line(*.number, .problem))]
    Line { number: usize, problem: String },
}

/// The text for a broken line. It is shortened, since the problem may quote a value of any length.
fn describe_line(number: usize, problem: &str) -> String {
    shortened(&format!("line {number}: {problem}"))
}

/// A path in the log that isn't text once it is percent-decoded.
#[derive(Debug, thiserror::Error)]
#[error("the path `{0}` is not UTF-8")]
pub(crate) struct InvalidPath(String);

/// One line of an entry, which has one of these actions or an unknown one.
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
    #[serde(default = "default_data_change")]
    data_change: bool,
    stats: Option<String>,
    /// Normally a map of strings. Any JSON is accepted, so that a malformed value doesn't stop a
    /// reader of bytes, which ignores it.
    #[serde(default)]
    partition_values: Value,
    tags: Option<HashMap<String, Option<String>>>,
    deletion_vector: Option<Box<DeletionVector>>,
}

/// The only field of a file's statistics that the queue reads.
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
    #[serde(default = "default_data_change")]
    data_change: bool,
}

fn default_data_change() -> bool {
    true
}

#[derive(Deserialize)]
struct CommitInfoLine {
    #[serde(default)]
    operation: Value,
    /// Unix milliseconds in our commits. Other writers may put anything here.
    timestamp: Option<Value>,
    /// Replaces `timestamp` in tables that have Delta's in-commit timestamps enabled.
    #[serde(rename = "inCommitTimestamp")]
    in_commit_timestamp: Option<Value>,
    #[serde(rename = "s3mq.commitId")]
    commit_id: Option<Uuid>,
    #[serde(rename = "s3mq.tableId")]
    table_id: Option<String>,
    #[serde(rename = "s3mq.appendsSince")]
    appends_since: Option<u64>,
    #[serde(rename = "s3mq.lastDeletion")]
    last_deletion: Option<u64>,
    #[serde(rename = "s3mq.writer")]
    writer: Option<Writer>,
    #[serde(rename = "s3mq.commitSentUs")]
    commit_sent_us: Option<i64>,
    #[serde(rename = "s3mq.groupIntervalUs")]
    group_interval_us: Option<u64>,
    #[serde(rename = "s3mq.end")]
    end: Option<EndOfStream>,
    #[serde(default, rename = "s3mq.expired")]
    expired: bool,
    /// The producer's encoded timestamps for each `add` action, in the order of the actions.
    #[serde(default, rename = "s3mq.stamps")]
    stamps: Vec<String>,
}

impl Entry {
    /// Like [`Entry::parse`], with an error that names the entry's version.
    pub(crate) fn parse_version(version: u64, bytes: &[u8]) -> Result<Self, CoreError> {
        Self::parse(bytes).map_err(|error| CoreError::BadEntry {
            version,
            detail: error.to_string(),
        })
    }

    /// Parses an entry. Unknown actions and fields are ignored.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, InvalidEntry> {
        let text = std::str::from_utf8(bytes).map_err(InvalidEntry::NotUtf8)?;
        if text.trim_ascii().is_empty() {
            return Err(InvalidEntry::Empty);
        }

        let mut entry = Self::default();
        let mut notes = FileNotes::default();
        for (index, line) in text.split('\n').enumerate() {
            if line.trim_ascii().is_empty() {
                continue;
            }
            if let Err(problem) = entry.parse_line(line, &mut notes) {
                return Err(InvalidEntry::Line {
                    number: index + 1,
                    problem: problem.to_string(),
                });
            }
        }
        entry.apply_notes(notes);
        Ok(entry)
    }

    /// Adds the action on one line to the entry.
    fn parse_line(&mut self, line: &str, notes: &mut FileNotes) -> Result<(), Box<dyn Error>> {
        if !line.trim_ascii_start().starts_with('{') {
            return Err("it is not a JSON object".into());
        }
        let line: Line = serde_json::from_str(line)?;

        if let Some(add) = line.add {
            self.has_deletion_vectors |= add.deletion_vector.is_some();
            if add.data_change {
                self.adds.push(add.resolve()?);
            }
        }
        if let Some(txn) = line.txn {
            self.transactions.push(txn);
        }
        if let Some(remove) = line.remove {
            self.removes
                .push(decode_path(&remove.path).unwrap_or_default());
            self.removes_rows |= remove.data_change;
        }
        if let Some(info) = line.commit_info {
            *notes = self.add_commit_info(info);
        }
        if line.protocol.is_some() {
            self.protocol = line.protocol;
        }
        if line.metadata.is_some() {
            self.metadata = line.metadata;
        }
        Ok(())
    }

    /// Fills in the fields that no earlier `commitInfo` of the entry has set.
    fn add_commit_info(&mut self, info: CommitInfoLine) -> FileNotes {
        self.commit_id = self.commit_id.or(info.commit_id);
        self.is_restore |= info.operation == "RESTORE";
        self.is_foreign = self.commit_id.is_none();
        self.table_id = self.table_id.take().or(info.table_id);
        self.appends_since = self.appends_since.or(info.appends_since);
        self.last_deletion = self.last_deletion.or(info.last_deletion);
        self.writer = self.writer.or(info.writer);
        self.commit_sent_us = self.commit_sent_us.or(info.commit_sent_us);
        self.group_interval_us = self.group_interval_us.or(info.group_interval_us);
        let committed_ms = info
            .in_commit_timestamp
            .or(info.timestamp)
            .and_then(|ms| ms.as_i64());
        self.committed_ms = self.committed_ms.or(committed_ms);
        if self.end.is_none()
            && let Some(mut end) = info.end
        {
            end.committed_us = committed_ms.and_then(|ms| ms.checked_mul(1_000));
            self.end = Some(end);
        }
        FileNotes {
            stamps: info.stamps,
            removes_are_expired: info.expired,
        }
    }

    fn apply_notes(&mut self, notes: FileNotes) {
        if notes.removes_are_expired {
            self.removes_rows = false;
        }
        self.missing_adds = notes.stamps.len().saturating_sub(self.adds.len());
        if notes.stamps.len() == self.adds.len() {
            for (add, text) in self.adds.iter_mut().zip(notes.stamps) {
                add.stamps = ProducerStamps::parse(&text);
            }
        }
    }
}

/// The fields of a `commitInfo` that describe the entry's files. They are applied after the last
/// line is parsed, since the actions may come in any order.
#[derive(Default)]
struct FileNotes {
    stamps: Vec<String>,
    removes_are_expired: bool,
}

/// The scheme of a URI and the part after its colon (RFC 3986, section 3); `None` for a relative
/// path. A colon in the name of a partition directory comes after a `=`, which a scheme can't
/// contain.
pub(crate) fn split_uri(path: &str) -> Option<(&str, &str)> {
    path.split_once(':').filter(|(scheme, _)| is_scheme(scheme))
}

fn is_scheme(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphabetic())
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || b"+-.".contains(&byte))
}

/// Percent-decodes a path in the log.
pub(crate) fn decode_path(path: &str) -> Result<String, InvalidPath> {
    let decoded = percent_decode_str(path)
        .decode_utf8()
        .map_err(|_| InvalidPath(path.to_owned()))?;
    // An encoded colon is part of a file name. After decoding, a leading `./` keeps the path from
    // being read as a URI (RFC 3986, section 4.2).
    if split_uri(path).is_none() && split_uri(&decoded).is_some() {
        return Ok(format!("./{decoded}"));
    }
    Ok(decoded.into_owned())
}

impl AddLine {
    /// Decodes the action's path, statistics, tags and partition values.
    pub(crate) fn resolve(self) -> Result<Add, InvalidPath> {
        let path = decode_path(&self.path)?;
        let stats = self
            .stats
            .and_then(|stats| serde_json::from_str::<StatsLine>(&stats).ok());
        let rows = stats.map(|stats| stats.num_records);
        let origin = self.tags.as_ref().and_then(origin_of_tags);
        let partition_values = partition_values(&self.partition_values);

        Ok(Add {
            path,
            size: self.size,
            rows,
            origin,
            stamps: None,
            partition_values,
            deletion_vector: self.deletion_vector,
        })
    }
}

/// The `partitionValues` of an `add` as text. There are none unless `json` is an object.
fn partition_values(json: &Value) -> PartitionValues {
    let Some(object) = json.as_object() else {
        return Vec::new();
    };
    let mut values = Vec::with_capacity(object.len());
    for (column, value) in object {
        let text = match value {
            Value::Null => None,
            Value::String(text) => Some(text.clone()),
            other => Some(other.to_string()),
        };
        values.push((column.clone(), text));
    }
    values
}

/// The origin that the tags of an `add` state; `None` unless the file is a producer's batch.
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
