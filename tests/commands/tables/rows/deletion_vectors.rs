//! Tables in which deletion vectors mark rows as deleted.

use std::time::Duration;

use object_store::ObjectStoreExt;
use s3mq_queue::{ErrorKind, Position, RetentionOptions, StartAt, maintain};

use super::erasing::{TYPES, take};
use super::following::{Foreign, plain};
use super::*;
use crate::support::common::streams::{entry, lake, put, put_bytes, send_each};

/// The rows of ten that the vectors of these tests leave.
const LEFT: [usize; 6] = [2, 3, 4, 6, 7, 8];
/// A vector as a file has it: its size, a Roaring bitmap of the rows 0, 1, 5 and 9, and its checksum.
const STORED: &[u8] = b"\0\0\0\x28\
    \xd1\xd3\x39\x64\x01\0\0\0\0\0\0\0\0\0\0\0\x3a\x30\0\0\x01\0\0\0\0\0\x03\0\x10\0\0\0\0\0\x01\0\x05\0\x09\0\
    \x97\x28\x13\x38";
/// The same bitmap in Z85.
const INLINE: &str = "^Bg9^0rr910000000000iXQKl0rr91000935c8Xg000311PO&e";
/// A file of vectors, and how the log abbreviates its path.
const FILE: &str = "ab/deletion_vector_d2c639aa-8816-431a-aaf6-d3fe2512ff61.bin";
const RELATIVE: &str = "ab^-aqEH.-t@S}K{vb[*k^";

fn vector(storage_type: &str, text: &str) -> Value {
    let offset = (storage_type != "i").then_some(4);
    json!({ "storageType": storage_type, "pathOrInlineDv": text, "offset": offset, "sizeInBytes": 40, "cardinality": 4 })
}

/// The actions that give a file a vector.
fn deletion(mut add: Value, vector: Value) -> [Value; 2] {
    add["add"]["deletionVector"] = vector;
    [json!({ "remove": { "path": add["add"]["path"], "dataChange": true } }), add]
}

/// Version 1 has ten orders, and version 2 gives their file a vector.
async fn table(store: &TestStore, has_stats: bool, vector: impl Fn(&Lake) -> Value) -> Foreign<'_> {
    let mut table = Foreign::new(store, plain(&orders())).await;
    let mut add = table.store_rows(&orders(), (0..10).map(order)).await;
    add["add"]["stats"] = json!(has_stats.then_some(r#"{"numRecords":10}"#));
    let features = ["deletionVectors"];
    let protocol = json!({
        "minReaderVersion": 3, "minWriterVersion": 7, "readerFeatures": features, "writerFeatures": features,
    });
    table.commit(&[json!({ "protocol": protocol }), add.clone()]).await;
    put_bytes(
        store,
        &format!("{}/{FILE}", prefix(&table.lake)).into(),
        [b"\x01...", STORED, b"..."].concat(),
    )
    .await;
    table.commit(&deletion(add, vector(&table.lake))).await;
    table
}

#[tokio::test(flavor = "multi_thread")]
async fn each_kind_of_vector_is_applied_to_each_part_of_its_file() {
    let store = &TestStore::embedded().await;
    let kinds: [fn(&Lake) -> Value; 3] = [
        |_| vector("i", INLINE),
        |_| vector("u", RELATIVE),
        |lake| vector("p", &format!("{}/{FILE}", lake.describe())),
    ];
    for kind in kinds {
        let queue = queue(store, &table(store, true, kind).await.lake).await;
        // With room for one byte, a file is decoded row by row.
        for (start, room) in [(StartAt::Snapshot, 1), (StartAt::Earliest, 1 << 20), (StartAt::Version(2), 60)]
        {
            let builder = queue.consumer().start(start).ignore_removes(true).max_inflight_bytes(room);
            let mut consumer = builder.open().await.unwrap();
            consumer.end_after(2);
            for (index, number) in (0..).zip(LEFT) {
                let message = consumer.receive().await.unwrap();
                assert_eq!((text(&message), message.position().message), (&*order(number), index), "{start}");
            }
            assert_eq!(consumer.receive().await.unwrap_err().kind(), ErrorKind::Closed);
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cursors_and_backlogs_count_only_the_rows_that_are_left() {
    let store = &TestStore::embedded().await;
    for (kind, has_stats) in TYPES.into_iter().zip([true, false, true]) {
        let mut table = table(store, has_stats, |_| vector("u", RELATIVE)).await;
        let queue = queue(store, &table.lake).await;
        let consume = async |count| {
            let builder =
                queue.subscription("s").subscription_type(kind).key("customer").max_inflight_bytes(1);
            let mut subscription =
                builder.start(StartAt::Snapshot).skip_change_commits(true).open().await.unwrap();
            let taken = take(&mut subscription, count).await;
            subscription.close().await.unwrap();
            (taken, queue.statistics("s").await.unwrap().backlog)
        };
        assert_eq!(consume(2).await, ([2, 3].map(order).into(), 4), "{kind}");

        // The saved position stays in the snapshot of version 2, whatever happens to the file later.
        let remove =
            json!({ "path": "1.parquet", "dataChange": true, "deletionVector": vector("u", RELATIVE) });
        table.commit(&[json!({ "remove": remove })]).await;
        table.add(&orders(), [order(10)]).await;
        assert_eq!(consume(5).await, ([4, 6, 7, 8, 10].map(order).into(), 0), "{kind}");

        let at = |message| Position { version: 2, file: 1 << 30, message };
        assert_eq!(queue.seek_position("s", at(7)).await.is_err(), has_stats);
        queue.seek_position("s", at(4)).await.unwrap();
        assert_eq!(consume(1).await, (vec![order(7)], 2), "{kind}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_vector_stops_the_consumer_before_any_row_of_its_file() {
    let store = &TestStore::embedded().await;
    let with = |mut vector: Value, field: &str, value: i32| {
        vector[field] = json!(value);
        vector
    };
    let cases = [
        (vector("i", ""), "cut off"),
        (vector("x", INLINE), "Unsupported"),
        (with(vector("i", INLINE), "cardinality", 3), "4 rows instead of 3"),
        (vector("i", &INLINE.replace("1PO&e", "1PP&e")), "beyond the end"),
        (with(vector("u", RELATIVE), "offset", 5), "size mismatch"),
        (with(vector("u", RELATIVE), "sizeInBytes", -1), "negative"),
        (vector("u", &RELATIVE[2..]), "is not there"),
        (vector("p", "s3://other/vector.bin"), "outside the bucket"),
    ];
    let check = async |(vector, reason): (Value, &str)| {
        let queue = queue(store, &table(store, true, |_| vector.clone()).await.lake).await;
        let error = queue.consumer().open().await.unwrap().receive().await.unwrap_err();
        assert!(
            error.kind() == ErrorKind::Unsupported && error.to_string().contains(reason),
            "{reason}: {error}"
        );
    };
    futures::future::join_all(cases.map(check)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_file_counts_only_the_rows_that_were_left() {
    let store = &TestStore::embedded().await;
    let lake = table(store, true, |_| vector("i", INLINE)).await.lake;
    store.store.objects().delete(&format!("{}/1.parquet", prefix(&lake)).into()).await.unwrap();
    let (code, _, errors) = s3mq(store, &lake, &["receive"], b"");
    assert!(code == 3 && errors.contains("): 6 messages"), "{errors}");
}

/// The protocol doesn't declare the feature here, so nothing but the vector itself can stop the round.
#[tokio::test(flavor = "multi_thread")]
async fn retention_brings_back_no_deleted_message_of_a_queue() {
    let store = &TestStore::embedded().await;
    let lake = &lake(store, "vector");
    send_each(lake, 2).await;
    let first = store.store.objects().get(&entry(lake, 1)).await.unwrap().bytes().await.unwrap();
    let add = serde_json::from_slice(first.rsplit(|byte| *byte == b'\n').next().unwrap()).unwrap();
    let [remove, add] = deletion(add, vector("i", INLINE));
    put(store, &entry(lake, 4), &format!("{remove}\n{add}")).await;

    let day = Duration::from_secs(86_400);
    let options = RetentionOptions {
        retention: day,
        deleted_file_retention: day,
        compact: true,
        files_a_commit: 2,
        keep_unacknowledged: false,
        clear_append_only: false,
    };
    let error = maintain(lake, &options).await.unwrap_err();
    assert!(error.to_string().contains("deletion vector"), "{error}");

    // The round has written a checkpoint, from which the snapshot is read.
    let left = LEFT.map(|row| format!("0.{row}"));
    let all: Vec<_> = left.iter().cloned().chain((0..10).map(|row| format!("1.{row}"))).collect();
    assert_eq!(receive(store, lake, &["--subscription", "s", "--count", "1"]), all[..1]);
    assert_eq!(queue(store, lake).await.statistics("s").await.unwrap().backlog, 15);
    assert_eq!(receive(store, lake, &["--subscription", "s"]), all[1..]);
    assert_eq!(receive(store, lake, &["--start", "4", "--ignore-removes"]), left);
}
