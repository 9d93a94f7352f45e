//! Builds the log entries that s3mq commits. Each begins with its `commitInfo`.

use std::time::Duration;

use bytes::Bytes;
use object_store::PutPayload;
use serde_json::{Value, json};
use uuid::Uuid;

use super::{ENGINE_INFO, EndOfStream, Origin, Txn, Writer};
use crate::data::stamps::ProducerStamps;

/// The field of a `commitInfo` that marks a commit as ours, and tells it from any other.
pub(crate) const COMMIT_ID: &str = "s3mq.commitId";
/// The field of a `commitInfo` with the id of the table that its writer had opened.
pub(crate) const TABLE_ID: &str = "s3mq.tableId";
/// The field of a `commitInfo` with the time at which the commit began, in Unix microseconds.
pub(crate) const COMMIT_SENT_US: &str = "s3mq.commitSentUs";
/// The field of a `commitInfo` with the producer's stamps of each data file.
pub(crate) const STAMPS: &str = "s3mq.stamps";
/// The field of a `commitInfo` with the commit interval of producers that are in a group commit, or
/// would join one, in microseconds.
const GROUP_INTERVAL_US: &str = "s3mq.groupIntervalUs";
/// The field of a `commitInfo` that ends a producer's stream.
pub(crate) const END: &str = "s3mq.end";

/// The tag of a `remove` with the latest time at which its file may have been stored, in Unix
/// milliseconds of the store's clock.
pub(crate) const STORED_BY_TAG: &str = "s3mq.storedByMs";

/// Whether an `add` or a `remove` changes the table's rows, or only moves them between files.
#[derive(Clone, Copy, PartialEq)]
enum DataChange {
    Yes,
    No,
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
    /// `None` for another producer's file.
    pub upload: Option<Upload>,
}

/// What a producer keeps of its own data file, so that it can store the file again.
#[derive(Clone, Debug)]
pub(crate) struct Upload {
    pub body: PutPayload,
    /// When the PUT was sent, on the boot-time clock.
    pub sent_ns: u64,
}

/// The bytes of a commit that adds `files`. The files of each producer epoch must be adjacent and
/// in the order of its messages. The version of an epoch's `txn` is the number of messages that it
/// has committed, including these.
pub(crate) fn commit_of_files(commit_id: Uuid, now_us: i64, files: &[StoredFile]) -> Vec<u8> {
    commit_of_group(commit_id, now_us, files, None)
}

/// Like [`commit_of_files`], and invites producers with this `interval` to a group commit.
pub(crate) fn commit_of_group(
    commit_id: Uuid,
    now_us: i64,
    files: &[StoredFile],
    interval: Option<Duration>,
) -> Vec<u8> {
    let now_ms = now_us.div_euclid(1_000);
    let mut info = commit_info("WRITE", commit_id, now_ms);
    if let Some(interval) = interval {
        info[GROUP_INTERVAL_US] = json!(interval.as_micros() as u64);
    }
    info["operationParameters"] = json!({ "mode": "Append" });
    info[COMMIT_SENT_US] = json!(now_us);
    // The stamps aren't in the tags of each `add`, because every checkpoint would keep them.
    info[STAMPS] = files.iter().map(|file| file.stamps.to_text()).collect();
    let mut lines = Vec::with_capacity(1024 * (files.len() + 1));
    push_line(&mut lines, &json!({ "commitInfo": info }));

    for files_of_epoch in files.chunk_by(|a, b| a.origin.by == b.origin.by) {
        let Some(last) = files_of_epoch.last() else {
            continue;
        };
        let Origin {
            by,
            first_seq,
            rows,
        } = last.origin;
        let txn = json!({ "txn": {
            "appId": format!("{}/{}", by.producer, by.epoch),
            "version": first_seq + rows,
            "lastUpdated": now_ms,
        }});
        push_line(&mut lines, &txn);
    }

    for file in files {
        let origin = file.origin;
        let stats = stats_or_count(file.stats.as_deref(), origin.rows);
        let mut add = add_action(&file.path, file.size, stats, now_ms, DataChange::Yes);
        add["add"]["tags"] = tags_of_origin(origin).into_iter().collect();
        push_line(&mut lines, &add);
    }
    lines
}

/// The names and values of the tags with which an `add` states its file's origin.
pub(crate) fn tags_of_origin(origin: Origin) -> [(&'static str, String); 4] {
    [
        ("s3mq.producer", origin.by.producer.to_string()),
        ("s3mq.epoch", origin.by.epoch.to_string()),
        ("s3mq.firstSeq", origin.first_seq.to_string()),
        ("s3mq.rows", origin.rows.to_string()),
    ]
}

/// A stored data file that belongs to no producer, such as a file of dead letters.
pub(crate) struct PlainFile<'a> {
    pub path: &'a str,
    pub size: u64,
    pub rows: u64,
}

/// The bytes of a commit that adds one file without an origin.
pub(crate) fn commit_of_file(commit_id: Uuid, now_ms: i64, file: PlainFile<'_>) -> Vec<u8> {
    let mut info = commit_info("WRITE", commit_id, now_ms);
    info["operationParameters"] = json!({ "mode": "Append" });
    let stats = count_only_stats(file.rows);
    let add = add_action(file.path, file.size, stats, now_ms, DataChange::Yes);

    let mut lines = Vec::with_capacity(1024);
    push_line(&mut lines, &json!({ "commitInfo": info }));
    push_line(&mut lines, &add);
    lines
}

/// Adds `txn` actions to the bytes of a commit.
pub(crate) fn push_transactions(lines: &mut Vec<u8>, transactions: &[Txn]) {
    for txn in transactions {
        push_line(lines, &json!({ "txn": txn }));
    }
}

/// The bytes of a commit that ends a stream: a `commitInfo` alone.
pub(crate) fn commit_of_end(commit_id: Uuid, end: EndOfStream, now_us: i64) -> Vec<u8> {
    let mut info = commit_info("END OF STREAM", commit_id, now_us.div_euclid(1_000));
    info[END] = json!(end);
    json!({ "commitInfo": info }).to_string().into_bytes()
}

/// The bytes of a commit that only takes up its version.
pub(crate) fn commit_of_nothing(commit_id: Uuid, now_ms: i64) -> Vec<u8> {
    json!({ "commitInfo": commit_info("EMPTY COMMIT", commit_id, now_ms) })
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
    fn remove(&self, now_ms: i64, stored_by_ms: i64, data_change: DataChange) -> Value {
        json!({ "remove": {
            "path": self.path,
            "deletionTimestamp": now_ms,
            "dataChange": data_change == DataChange::Yes,
            "extendedFileMetadata": true,
            "partitionValues": {},
            "size": self.size,
            "tags": { STORED_BY_TAG: stored_by_ms.to_string() },
        }})
    }
}

/// The bytes of a commit that removes files with expired messages. Consumers recognise it by
/// `s3mq.expired` and ignore its `remove` actions.
///
/// The producers' batches among `files` must have been stored before `expires_ms`.
pub(crate) fn commit_of_expired(
    commit_id: Uuid,
    now_ms: i64,
    expires_ms: i64,
    files: &[&LiveFile],
) -> Vec<u8> {
    let mut info = commit_info("DELETE", commit_id, now_ms);
    info["isBlindAppend"] = json!(false);
    info["s3mq.expired"] = json!(true);
    let mut lines = Vec::with_capacity(256 * (files.len() + 1));
    push_line(&mut lines, &json!({ "commitInfo": info }));
    for file in files {
        // A merged file expires with its rows, but was stored later than they were.
        let stored_by_ms = if file.origin.is_some() {
            expires_ms
        } else {
            now_ms
        };
        push_line(
            &mut lines,
            &file.remove(now_ms, stored_by_ms, DataChange::Yes),
        );
    }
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
    /// The file's `modificationTime` in the log, in Unix milliseconds. It decides when the file
    /// expires, and where it sorts among the table's files.
    pub dated_ms: i64,
}

/// The bytes of a commit that replaces files and changes no row.
pub(crate) fn commit_of_compaction(
    commit_id: Uuid,
    now_ms: i64,
    removed: &[&LiveFile],
    added: &[CompactedFile],
) -> Vec<u8> {
    // A commit that adds an existing file again must not be called OPTIMIZE. Delta's kernels count
    // each `add` of an OPTIMIZE as one more file, and write that count into their checksum files.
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
        let add = add_action(&file.path, file.size, stats, file.dated_ms, DataChange::No);
        push_line(&mut lines, &add);
    }
    for file in removed {
        let stored_by_ms = now_ms;
        push_line(
            &mut lines,
            &file.remove(now_ms, stored_by_ms, DataChange::No),
        );
    }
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

/// What a commit says about its table and its writer. [`Entry`](super::Entry) explains the fields.
pub(crate) struct TableInfo<'a> {
    pub table_id: Option<&'a str>,
    pub appends_since: u64,
    pub last_deletion: Option<u64>,
    pub writer: Writer,
}

/// Adds `info` to a commit that this module built. All such commits begin with their `commitInfo`.
pub(crate) fn with_table_info(entry: Bytes, info: TableInfo<'_>) -> Bytes {
    const START: &str = r#"{"commitInfo":{"#;
    let TableInfo {
        table_id,
        appends_since,
        last_deletion,
        writer,
    } = info;
    let Some(id) = table_id else {
        return entry;
    };
    let Some(rest) = entry.strip_prefix(START.as_bytes()) else {
        return entry;
    };
    let id = json!(id);
    let mut start = format!(r#"{START}"{TABLE_ID}":{id},"s3mq.appendsSince":{appends_since},"#);
    if let Some(version) = last_deletion {
        start += &format!(r#""s3mq.lastDeletion":{version},"#);
    }
    start += &format!(r#""s3mq.writer":{},"#, json!(writer));
    [start.as_bytes(), rest].concat().into()
}

fn commit_info(operation: &str, commit_id: Uuid, now_ms: i64) -> Value {
    json!({
        "timestamp": now_ms,
        "operation": operation,
        "operationParameters": {},
        "engineInfo": ENGINE_INFO,
        "isBlindAppend": true,
        COMMIT_ID: commit_id,
    })
}

/// The action that adds a data file. `data_change` says whether its rows are new to the table.
fn add_action(
    path: &str,
    size: u64,
    stats: String,
    modified_ms: i64,
    data_change: DataChange,
) -> Value {
    json!({ "add": {
        "path": path,
        "partitionValues": {},
        "size": size,
        "modificationTime": modified_ms,
        "dataChange": data_change == DataChange::Yes,
        "stats": stats,
    }})
}

fn stats_or_count(stats: Option<&str>, rows: u64) -> String {
    match stats {
        Some(stats) => stats.to_owned(),
        None => count_only_stats(rows),
    }
}

/// Statistics that have only the number of rows.
fn count_only_stats(rows: u64) -> String {
    format!("{{\"numRecords\":{rows}}}")
}

fn push_line(lines: &mut Vec<u8>, action: &Value) {
    if !lines.is_empty() {
        lines.push(b'\n');
    }
    lines.extend_from_slice(action.to_string().as_bytes());
}
