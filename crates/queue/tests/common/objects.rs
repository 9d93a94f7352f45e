//! The objects of a table, for tests that read, write or damage them behind the queue's back.

use std::ops::Range;
use std::time::Duration;

use bytes::Bytes;
use futures::TryStreamExt;
use object_store::path::Path;
use object_store::{ObjectStoreExt, PutPayload};
use s3mq_queue::Queue;
use serde_json::{Value, json};

use super::TestStore;

/// How long a test waits for something that must happen.
pub const DEADLINE: Duration = Duration::from_secs(60);

/// The protocol of a table without features.
pub const PLAIN_PROTOCOL: &str = r#"{"minReaderVersion":1,"minWriterVersion":2}"#;

impl TestStore {
    pub async fn get(&self, key: &Path) -> Bytes {
        let object = self.store.objects().get(key).await.unwrap();
        object.bytes().await.unwrap()
    }

    pub async fn get_json(&self, key: &Path) -> Value {
        serde_json::from_slice(&self.get(key).await).unwrap()
    }

    pub async fn delete(&self, key: &Path) {
        self.store.objects().delete(key).await.unwrap();
    }

    pub async fn keys_below(&self, directory: &Path) -> Vec<Path> {
        let objects = self.store.objects().list(Some(directory));
        let keys = objects.map_ok(|object| object.location);
        keys.try_collect().await.unwrap()
    }
}

/// The table's path within its bucket.
pub fn prefix(table: &Queue) -> String {
    let url = table.url();
    let bucket_and_path = url.strip_prefix("s3://").unwrap();
    let (_bucket, path) = bucket_and_path.split_once('/').unwrap();
    path.to_owned()
}

/// The key of an object in the table's directory.
pub fn key_in(table: &Queue, name: &str) -> Path {
    Path::from(format!("{}/{name}", prefix(table)))
}

/// The key of an object in the table's log.
pub fn log_key(table: &Queue, name: &str) -> Path {
    key_in(table, &format!("_delta_log/{name}"))
}

/// The key of a version's log entry.
pub fn entry(table: &Queue, version: u64) -> Path {
    log_key(table, &format!("{version:020}.json"))
}

/// The key of a version's checkpoint, if that checkpoint is a single file.
pub fn checkpoint_key(table: &Queue, version: u64) -> Path {
    log_key(table, &format!("{version:020}.checkpoint.parquet"))
}

pub async fn put(store: &TestStore, key: &Path, body: &str) {
    put_bytes(store, key, body.to_owned()).await;
}

pub async fn put_bytes(store: &TestStore, key: &Path, body: impl Into<PutPayload>) {
    store.store.objects().put(key, body.into()).await.unwrap();
}

/// Writes the marker with which s3mq claims a directory, as a run does before it has a table.
pub async fn put_marker(store: &TestStore, table: &Queue) {
    let marker = r#"{"createdBy":"s3mq/0.3.0","deleting":false}"#;
    put(store, &key_in(table, "_s3mq/marker.json"), marker).await;
}

/// The keys of the table's Parquet files, including its checkpoints.
pub async fn data_files(store: &TestStore, table: &Queue) -> Vec<Path> {
    let mut keys = store.keys_below(&Path::from(prefix(table))).await;
    keys.retain(|key| key.as_ref().ends_with(".parquet"));
    keys
}

/// Deletes the entries of these versions, as a cleanup of the log does.
pub async fn clean(store: &TestStore, table: &Queue, versions: Range<u64>) {
    for version in versions {
        store.delete(&entry(table, version)).await;
    }
}

/// The action with which another writer adds a data file. It states this number of rows and a size
/// of 1,000 bytes, whatever the file has. `path` goes into the JSON as it is.
pub fn add(path: &str, rows: u64) -> String {
    let stats = json!({ "numRecords": rows }).to_string();
    let fields = [
        &format!(r#""path":"{path}""#),
        r#""partitionValues":{},"size":1000,"modificationTime":1,"dataChange":true"#,
        &format!(r#""stats":{}"#, Value::String(stats)),
    ];
    format!(r#"{{"add":{{{}}}}}"#, fields.join(","))
}

/// The first entry of another writer's table: a line with the protocol, and a [`metadata_line`].
pub fn table(
    protocol: &str,
    columns: &[(&str, &str)],
    partitions: &str,
    properties: &str,
) -> String {
    let metadata = metadata_line(columns, partitions, properties);
    format!("{{\"protocol\":{protocol}}}\n{metadata}")
}

/// A `metaData` action. Each column is a name and a type; `partitions` and `properties` are JSON.
pub fn metadata_line(columns: &[(&str, &str)], partitions: &str, properties: &str) -> String {
    let mut declared = Vec::new();
    for (name, kind) in columns {
        declared.push(format!(
            r#"{{"name":"{name}","type":"{kind}","nullable":true,"metadata":{{}}}}"#
        ));
    }
    let schema = format!(r#"{{"type":"struct","fields":[{}]}}"#, declared.join(","));

    let fields = [
        r#""id":"x","format":{"provider":"parquet","options":{}}"#,
        &format!(r#""schemaString":{}"#, Value::String(schema)),
        &format!(r#""partitionColumns":{partitions}"#),
        &format!(r#""configuration":{properties}"#),
    ];
    format!(r#"{{"metaData":{{{}}}}}"#, fields.join(","))
}
