//! Another Delta client. It writes its own Parquet files and log entries.

use std::sync::Arc;

use arrow_array::{ArrayRef, BinaryArray, Int32Array, Int64Array, RecordBatch, StringArray};
use parquet::arrow::ArrowWriter;
use s3mq_queue::admin::{CheckpointOptions, RetentionOptions};
use serde_json::{Value, json};

use super::World;
use crate::history::{MILLISECOND, Operation};
use crate::record::{Id, Message};

/// The key of the appended rows, which producers use too.
const KEY: &str = "0";

pub(super) async fn operate(world: &World, process: usize, operation: Operation) {
    let files = world.record().live_files.clone();
    // Paths are random, so this isn't the order of the commits.
    let adds: Vec<Value> = files.into_values().map(|file| file.add).collect();
    match operation {
        Operation::Append => append(world, Id { process, number: 0 }),
        Operation::Delete => commit(world, "DELETE", adds.iter().take(1).map(removal)),
        Operation::DeleteAndRestore => {
            commit(world, "DELETE", adds.iter().map(removal));
            commit(world, "RESTORE", adds.iter().map(restoration));
        }
        Operation::CleanLog => clean_log(world).await,
    }
}

fn append(world: &World, id: Id) {
    let content = format!("{id:?}");
    let message = Message {
        key: Some(KEY.to_owned()),
        bytes: content.len(),
        sent_at: world.record().now(),
        ..Message::default()
    };
    world.record().messages.insert(id, message);

    let path = format!("appended-{content}.parquet");
    let file = file_of_one_row(&content);
    let add = json!({ "add": {
        "path": path,
        "size": file.len(),
        "partitionValues": {},
        "modificationTime": now_ms(),
        "dataChange": true,
        "stats": r#"{"numRecords":1}"#,
    }});
    world.bucket.lock().put(&format!("t/{path}"), file.into());
    commit(world, "WRITE", [add]);
}

fn file_of_one_row(content: &str) -> Vec<u8> {
    let columns: [(&str, ArrayRef); 4] = [
        ("data", Arc::new(BinaryArray::from_iter_values([content]))),
        ("producer", Arc::new(Int32Array::from(vec![99]))),
        ("seq", Arc::new(Int64Array::from(vec![0]))),
        ("key", Arc::new(StringArray::from(vec![KEY]))),
    ];
    let rows = RecordBatch::try_from_iter(columns).unwrap();
    let mut writer = ArrowWriter::try_new(Vec::new(), rows.schema(), None).unwrap();
    writer.write(&rows).unwrap();
    writer.into_inner().unwrap()
}

fn removal(add: &Value) -> Value {
    json!({ "remove": { "path": add["path"], "dataChange": true, "deletionTimestamp": now_ms() } })
}

fn restoration(add: &Value) -> Value {
    let mut add = add.clone();
    add["dataChange"] = true.into();
    json!({ "add": add })
}

/// Commits the next version. That takes no time, so the client never loses a race.
fn commit(world: &World, operation: &str, actions: impl IntoIterator<Item = Value>) {
    let info = json!({ "commitInfo": { "operation": operation, "timestamp": now_ms() } });
    let mut entry = info.to_string();
    for action in actions {
        entry += &format!("\n{action}");
    }
    let key = format!("{}.json", log_key(world.record().latest_version + 1));
    world.bucket.lock().put(&key, entry.into());
}

/// Makes a checkpoint, and deletes the log before it once that is as old as the shortest retention.
/// Producers rely on younger entries being there.
async fn clean_log(world: &World) {
    let client = world.connect(MILLISECOND).await;
    let kept = world.record().latest_version;
    let options = CheckpointOptions::default();
    let (_, made) = client.queue.make_checkpoint(kept, options).await;
    if made.is_err() {
        return;
    }
    tokio::time::sleep(RetentionOptions::MIN_RETENTION).await;

    let bucket = &mut *world.bucket.lock();
    let record = &mut bucket.ledger;
    record.foreign_cleanup_at = Some(record.note("the other client cleans the log"));
    let old = log_key(0)..log_key(kept);
    bucket.objects.retain(|key, _| !old.contains(key));
    for version in 0..kept {
        for id in record.clean_entry(version) {
            record.message(id).is_cleaned_by_other_client = true;
        }
    }
}

/// How the keys of a version's entry and checkpoint begin.
fn log_key(version: u64) -> String {
    format!("t/_delta_log/{version:020}")
}

fn now_ms() -> i64 {
    s3mq_clock::wall_us() / 1_000
}
