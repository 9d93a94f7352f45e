//! Checkpoints, and the preloads that make a table old, on every store.

use std::time::Duration;

use arrow_select::concat::concat_batches;
use object_store::ObjectStoreExt;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use parquet::file::properties::WriterProperties;
use s3mq_queue::measure::{CheckpointOutcome, Notice, Received};
use s3mq_queue::storage::Purpose;
use s3mq_queue::{Queue, StartAt};
use serde_json::json;
use tokio::time::{Instant, sleep};

use crate::common::TestStore;
use crate::common::rows::file;
use crate::support::*;

on_every_store!(
    simulated:
    checkpoints_come_at_their_interval_and_are_counted_apart,
    two_producers_make_each_checkpoint_once,
    a_failing_checkpoint_does_not_fail_the_stream,
    a_checkpointed_table_goes_on_after_its_log_was_cleaned,
    a_checkpoint_follows_one_of_several_parts,
    a_preloaded_table_is_whole_and_goes_on_where_it_ends,
    a_preload_that_is_ended_early_leaves_no_holes,
);

/// Opens a producer that makes a checkpoint every `interval` versions.
async fn checkpointing(queue: &Queue, interval: u64) -> ReportingProducer {
    let mut producer = ReportingProducer::open(writing(queue).checkpoint_interval(interval)).await;
    producer.checkpoint_interval = interval;
    producer
}

/// The versions of the checkpoints that a producer has tried to make.
fn checkpoint_versions(report: &ProducerReport) -> Vec<u64> {
    let mut versions = Vec::new();
    for notice in &report.notices {
        if let Notice::Checkpoint(checkpoint) = notice {
            versions.push(checkpoint.version);
        }
    }
    versions
}

/// The versions that have a checkpoint file, in ascending order.
async fn checkpoint_files(store: &TestStore, queue: &Queue) -> Vec<u64> {
    let mut versions = Vec::new();
    for key in store.keys_below(&key_in(queue, "_delta_log")).await {
        if let Some(version) = key.filename().unwrap().strip_suffix(".checkpoint.parquet") {
            versions.push(version.parse().unwrap());
        }
    }
    versions.sort_unstable();
    versions
}

/// Replaces the checkpoint of a version by a checkpoint of three parts.
async fn split_checkpoint(store: &TestStore, queue: &Queue, version: u64) {
    const PARTS: usize = 3;
    let whole = checkpoint_key(queue, version);
    let reader = ParquetRecordBatchReaderBuilder::try_new(store.get(&whole).await).unwrap();
    let batches: Vec<_> = reader.build().unwrap().map(Result::unwrap).collect();
    let rows = concat_batches(&batches[0].schema(), &batches).unwrap();

    for part in 1..=PARTS {
        let start = (part - 1) * rows.num_rows() / PARTS;
        let end = part * rows.num_rows() / PARTS;
        let bytes = file(&rows.slice(start, end - start), WriterProperties::default());
        let name = format!("{version:020}.checkpoint.{part:010}.{PARTS:010}.parquet");
        put_bytes(store, &log_key(queue, &name), bytes).await;
    }

    store.delete(&whole).await;
    let hint = json!({ "version": version, "size": rows.num_rows(), "parts": PARTS });
    put(
        store,
        &log_key(queue, "_last_checkpoint"),
        &hint.to_string(),
    )
    .await;
}

async fn checkpoints_come_at_their_interval_and_are_counted_apart(store: &TestStore) {
    let queue = new_queue(store, "checkpoints");
    let counted = reconnected(&queue).await;
    let report = checkpointing(&counted, 5).await.send_each(12).await;

    // Version 0 creates the table, and version 13 ends the stream.
    let mut committed = Vec::new();
    for notice in &report.notices {
        if let Notice::Committed { version, took_us } = notice {
            assert!(took_us.is_some_and(|us| us > 0), "{notice:?}");
            committed.push(*version);
        }
    }
    assert_eq!(committed, (1..=13).collect::<Vec<_>>());

    assert_eq!(checkpoint_versions(&report), [5, 10]);
    assert_eq!(checkpoint_files(store, &queue).await, [5, 10]);
    for notice in &report.notices {
        let Notice::Checkpoint(made) = notice else {
            continue;
        };
        assert_eq!(made.outcome, CheckpointOutcome::Made, "{made:?}");
        assert!(made.requests.attempts(Purpose::Checkpoint) >= 2, "{made:?}");
        assert!(
            made.requests.attempts(Purpose::CommitGetHit) > 0,
            "{made:?}"
        );
    }

    // The producer's own requests are its data and its commits, and what opening the table took.
    let requests = counted.requests();
    assert_eq!(requests.attempts(Purpose::DataPut), 12);
    assert_eq!(requests.attempts(Purpose::CommitPut), 14);
    for row in requests.rows {
        assert!(
            row.purpose != Purpose::Checkpoint || row.bytes_sent == 0,
            "{row:?}"
        );
    }

    let mut consumer = open_consumer(&queue).await;
    assert!(consumer.cold_open().is_some());
    assert_eq!(receive(&mut consumer, 1).await.of(0), whole_stream(12));
}

async fn two_producers_make_each_checkpoint_once(store: &TestStore) {
    let queue = new_queue(store, "checkpoints-of-two");
    let first = checkpointing(&queue, 4).await;
    let second = checkpointing(&queue, 4).await;
    let (first, second) = tokio::join!(first.send_each(10), second.send_each(10));
    let mut versions = checkpoint_versions(&first);
    versions.extend(checkpoint_versions(&second));
    versions.sort_unstable();
    // The commits of both producers and their ends are the versions 1 to 22.
    assert_eq!(versions, [4, 8, 12, 16, 20]);
}

async fn a_failing_checkpoint_does_not_fail_the_stream(store: &TestStore) {
    let queue = new_queue(store, "failing-checkpoint");
    send(&queue, 1, 1).await;
    let producer = checkpointing(&queue, 4).await;
    // An entry that the next checkpoints need is missing.
    let missing = entry(&queue, 1);
    let content = store.get(&missing).await;
    store.delete(&missing).await;
    let report = producer.send_each(6).await;
    assert_eq!(checkpoint_versions(&report), [4, 8]);
    for notice in &report.notices {
        let Notice::Checkpoint(failed) = notice else {
            continue;
        };
        assert_eq!(failed.outcome, CheckpointOutcome::Failed);
    }

    put_bytes(store, &missing, content.to_vec()).await;
    let mut consumer = open_consumer(&queue).await;
    assert_eq!(receive(&mut consumer, 2).await.of(0), whole_stream(6));
}

async fn a_checkpointed_table_goes_on_after_its_log_was_cleaned(store: &TestStore) {
    let queue = new_queue(store, "cleaned-checkpoint");
    checkpointing(&queue, 5).await.send_each(7).await;
    clean(store, &queue, 0..5).await;
    // Only the checkpoint still has the table's schema.
    let mut consumer = open_consumer(&queue).await;
    // The rows of the cleaned versions are still in the table.
    let first = next_stamped_batch(&mut consumer).await.position();
    assert_eq!(snapshot_of(first), consumer.latest_version());
    assert_eq!(consumer.missing_history(), None);

    send(&queue, 2, 3).await;
    loop {
        match next_stamped(&mut consumer).await.unwrap() {
            Received::End(end) if end.by.producer == 2 => break,
            Received::Batch(_) | Received::End(_) => {}
            Received::Lost(file) => panic!("{file}"),
        }
    }
}

/// The previous checkpoint has more parts than the limit of concurrent requests.
async fn a_checkpoint_follows_one_of_several_parts(store: &TestStore) {
    let queue = new_queue(store, "parts");
    send_each(&queue, 11).await;
    checkpoint(&queue, 10).await;
    split_checkpoint(store, &queue, 10).await;
    clean(store, &queue, 0..10).await;
    send_each(&queue, 3).await;
    in_time(checkpoint(&queue, 14)).await;
    let hint = store.get_json(&log_key(&queue, "_last_checkpoint")).await;
    assert_eq!(hint["version"], 14, "{hint}");
    assert_eq!(hint["numOfAddFiles"], 13, "{hint}");
}

async fn a_preloaded_table_is_whole_and_goes_on_where_it_ends(store: &TestStore) {
    let queue = new_queue(store, "preloaded");
    let mut reported = Vec::new();
    let message = || Some(b"1724403133.066217".to_vec());
    let report = |versions| reported.push(versions);

    let done = queue
        .preload(preload_options(25, 10), message, report)
        .await
        .unwrap();
    assert_eq!(done.last_version, 25);
    assert_eq!(done.checkpoints, 3);
    assert_eq!(reported, (1..=25).collect::<Vec<_>>());
    assert_eq!(checkpoint_files(store, &queue).await, [10, 20, 25]);

    // A preload appends to an existing table.
    let done = queue
        .preload(preload_options(5, 0), message, drop)
        .await
        .unwrap();
    assert_eq!(done.last_version, 30);
    assert_eq!(done.checkpoints, 0);

    send(&queue, 1, 2).await;
    let mut after = open_consumer_at(&queue, StartAt::Version(31)).await;
    assert_eq!(receive(&mut after, 1).await.producers(), [1]);
    let mut whole = open_consumer(&queue).await;
    assert_eq!(receive(&mut whole, 1).await.message_count(), 25 + 5 + 20);
}

async fn a_preload_that_is_ended_early_leaves_no_holes(store: &TestStore) {
    let queue = new_queue(store, "preload-ended");
    let mut messages = std::iter::repeat_n(b"1724403133.066217".to_vec(), 33);
    let options = preload_options(100, 0);
    let done = queue
        .preload(options, || messages.next(), drop)
        .await
        .unwrap();
    assert_eq!(done.last_version, 33);
    for version in 0..=34 {
        let found = store.store.objects().head(&entry(&queue, version)).await;
        assert_eq!(found.is_ok(), version <= 33, "version {version}");
    }
}

/// The two ways in which MinIO serves an object that is corrupt on its drive.
const FAILED_READS: [&str; 2] = [
    "action = 'truncate'\nbytes = 1",
    "action = 'status'\nmethod = 'GET'\nstatus = 503\ncode = 'SlowDownRead'",
];

/// A store that applies a `fault` to some checkpoints from its tenth second on.
async fn failing_to_read(checkpoints: &str, fault: &str) -> TestStore {
    let key = format!("{checkpoints}.checkpoint.parquet");
    TestStore::injecting(&format!("[[rule]]\nafter = 10\nkey = '{key}'\n{fault}")).await
}

#[s3mq_testkit::test]
async fn a_checkpoint_that_the_store_cannot_read_is_passed_over_without_waiting() {
    for fault in FAILED_READS {
        let store = failing_to_read("*04", fault).await;
        let queue = new_queue(&store, "rotten");
        send_each(&queue, 4).await;
        checkpoint(&queue, 2).await;
        checkpoint(&queue, 4).await;
        sleep(Duration::from_secs(10)).await;
        let began = Instant::now();

        let received = receive(&mut open_consumer(&queue).await, 1).await;
        checkpoint(&queue, 5).await;

        assert_eq!(received.of(0), whole_stream(4));
        assert!(began.elapsed() < queue.store().config().retry_timeout);
    }
}

#[s3mq_testkit::test]
async fn the_only_checkpoint_is_waited_for_while_the_store_cannot_read_it() {
    for fault in FAILED_READS {
        let store = failing_to_read("*", &format!("{fault}\nuntil = 20")).await;
        let queue = new_queue(&store, "outage");
        send_each(&queue, 4).await;
        checkpoint(&queue, 4).await;
        clean(&store, &queue, 0..4).await;
        sleep(Duration::from_secs(10)).await;

        let consumer = queue.consumer().open().await.unwrap();

        assert_eq!(consumer.latest_version(), Some(5));
    }
}
