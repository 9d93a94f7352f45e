//! What the queue promises, tested on every store.

use std::assert_matches;
use std::time::Duration;

use futures::FutureExt;
use s3mq_queue::measure::{LostFile, Received};
use s3mq_queue::{DataEncoding, ErrorKind, ProducerBuilder, Queue, QueueProducer, StartAt};
use serde_json::json;
use tokio::task::JoinSet;

use crate::common::TestStore;
use crate::support::*;

on_every_store!(
    simulated:
    an_append_that_is_cancelled_leaves_no_gap,
    messages_come_as_they_were_sent,
    a_consumer_may_start_before_the_table_exists,
    two_producers_with_one_id_are_two_epochs,
    eight_producers_lose_and_double_nothing,
    producers_that_commit_together_share_their_commits,
    a_producer_that_others_wait_for_is_replaced,
    consumers_start_where_they_are_told,
    a_gap_in_the_log_is_named,
    cleaned_versions_are_named,
    a_vanished_data_file_is_reported_and_the_rest_comes,
    a_broken_data_file_is_reported_and_the_rest_comes,
    a_broken_log_entry_is_named,
    files_that_are_no_commits_are_passed_over,
    a_version_that_removes_rows_stops_the_queue_unless_told_otherwise,
    a_table_of_unknown_features_is_refused_by_name,
    a_writer_that_changes_the_schema_is_noticed,
    a_producer_whose_log_was_deleted_says_so,
    a_producer_whose_log_was_cleaned_has_lost_nothing,
    bounds_do_not_block_files_larger_than_they_are,
    prefix_encoding_carries_the_same_messages,
    a_dead_table_costs_few_requests_to_watch,
);

async fn an_append_that_is_cancelled_leaves_no_gap(store: &TestStore) {
    let queue = new_queue(store, "cancelled");
    let producer = open_producer(&queue, 1).await;
    // The first call yields in any case. A later call is cancelled while it waits for room.
    producer.send("one").await.unwrap();
    let mut sent = 1;
    while let Some(taken) = producer.send("one").now_or_never() {
        taken.unwrap();
        sent += 1;
    }
    producer.send("one").await.unwrap();
    producer.close().await.unwrap();

    let mut consumer = open_consumer(&queue).await;
    let mut next_seq = 0;
    while let Received::Batch(batch) = next_stamped(&mut consumer).await.unwrap() {
        let origin = batch.part().batch.origin.unwrap();
        assert_eq!(origin.first_seq, next_seq);
        next_seq += origin.rows;
    }
    assert_eq!(next_seq, sent + 1);
}

async fn messages_come_as_they_were_sent(store: &TestStore) {
    let queue = new_queue(store, "plain");
    send(&queue, 7, 25).await;
    let mut consumer = open_consumer(&queue).await;
    assert_eq!(receive(&mut consumer, 1).await.of(7), whole_stream(25));
}

async fn a_consumer_may_start_before_the_table_exists(store: &TestStore) {
    for start in [StartAt::Earliest, StartAt::Latest] {
        let queue = new_queue(store, "early");
        let mut consumer = open_consumer_at(&queue, start).await;
        let (streams, ()) = tokio::join!(receive(&mut consumer, 1), send(&queue, 0, 5));
        assert_eq!(streams.of(0), whole_stream(5));
    }
}

async fn two_producers_with_one_id_are_two_epochs(store: &TestStore) {
    let queue = new_queue(store, "restart");
    send(&queue, 3, 4).await;
    send(&queue, 3, 4).await;
    let mut consumer = open_consumer(&queue).await;
    let streams = receive(&mut consumer, 2).await;
    assert_eq!(streams.producers(), [3, 3]);
    for messages in streams.by_epoch.values() {
        assert_eq!(*messages, whole_stream(4));
    }
}

async fn eight_producers_lose_and_double_nothing(store: &TestStore) {
    let queue = new_queue(store, "contended");
    send(&queue, -1, 1).await;
    let mut consumer = open_consumer(&queue).await;
    let mut producers = JoinSet::new();
    for id in 0..8 {
        let queue = queue.clone();
        producers.spawn(async move { send(&queue, id, 15).await });
    }
    let streams = receive(&mut consumer, 9).await;
    producers.join_all().await;
    for id in 0..8 {
        assert_eq!(streams.of(id), whole_stream(15));
    }
}

const INTERVAL: Duration = Duration::from_millis(50);

/// Sends a batch in each interval. All producers send at the same instants.
async fn send_steadily(builder: ProducerBuilder, batches: usize) -> ProducerReport {
    let mut producer = ReportingProducer::open(builder).await;
    for number in 0..batches {
        producer.append(number).await;
        let into_interval_ns = s3mq_clock::monotonic_ns() % INTERVAL.as_nanos() as u64;
        tokio::time::sleep(INTERVAL - Duration::from_nanos(into_interval_ns)).await;
    }
    producer.close().await
}

/// Prepares a producer that commits by itself.
fn alone(queue: &Queue, producer_id: i32) -> ProducerBuilder {
    writing(queue).id(producer_id)
}

/// Prepares a producer with group commit.
fn in_group(queue: &Queue, producer_id: i32) -> ProducerBuilder {
    let builder = alone(queue, producer_id);
    builder.group_commit(true).commit_interval(INTERVAL)
}

async fn producers_that_commit_together_share_their_commits(store: &TestStore) {
    let queue = new_queue(store, "together");
    send(&queue, -1, 1).await;
    let mut consumer = open_consumer(&queue).await;
    // A producer without group commit works beside the group.
    let outsider = tokio::spawn(send_steadily(alone(&queue, 6), 15));
    let mut group = JoinSet::new();
    for id in 0..6 {
        group.spawn(send_steadily(in_group(&queue, id), 15));
    }
    let streams = receive(&mut consumer, 8).await;

    let mut commits = 0;
    for report in group.join_all().await {
        assert_eq!(report.totals.messages, 150);
        assert_eq!(streams.by_epoch[&report.epoch], whole_stream(15));
        commits += report.totals.commits;
    }
    let outsider = outsider.await.unwrap();
    assert_eq!(streams.by_epoch[&outsider.epoch], whole_stream(15));
    // Without group commit, each producer would make fifteen commits, and one for the end of its
    // stream.
    assert!(commits < 6 * 16 * 3 / 4, "{commits} commits");
}

/// The producer that commits for all has nothing more to send, and doesn't end.
async fn a_producer_that_others_wait_for_is_replaced(store: &TestStore) {
    let queue = new_queue(store, "replaced");
    let builder = producer_builder(&queue, 0).commit_interval(INTERVAL);
    let silent = builder.group_commit(true).open().await.unwrap();
    silent.send("first").await.unwrap();
    silent.flush().await.unwrap();
    let others = [1, 2, 3].map(|id| send_steadily(in_group(&queue, id), 10));
    for report in futures::future::join_all(others).await {
        assert_eq!(report.totals.messages, 100);
    }
    silent.close().await.unwrap();
    assert_eq!(silent.committed_messages(), 1);
    let mut consumer = open_consumer(&queue).await;
    assert_eq!(receive(&mut consumer, 4).await.message_count(), 301);
}

async fn consumers_start_where_they_are_told(store: &TestStore) {
    let queue = new_queue(store, "start");
    send(&queue, 1, 3).await;
    let mut latest = open_consumer_at(&queue, StartAt::Latest).await;
    let version = latest.first_version();
    send(&queue, 2, 3).await;
    assert_eq!(receive(&mut latest, 1).await.producers(), [2]);

    let mut at_version = open_consumer_at(&queue, StartAt::Version(version)).await;
    assert_eq!(receive(&mut at_version, 1).await.producers(), [2]);

    let mut earliest = open_consumer(&queue).await;
    assert_eq!(earliest.first_version(), 0);
    assert_eq!(earliest.missing_history(), None);
    assert_eq!(receive(&mut earliest, 2).await.producers(), [1, 2]);
}

async fn a_gap_in_the_log_is_named(store: &TestStore) {
    let queue = new_queue(store, "gap");
    for _ in 0..4 {
        send(&queue, 0, 1).await;
    }
    store.delete(&entry(&queue, 3)).await;
    // Open the consumer at a version: delta-rs itself refuses to open a log with a gap.
    let error = error_at_open_or_later(consumer_builder(&queue).start(StartAt::Version(0))).await;
    assert_error(&error, ErrorKind::Broken, "version 3 is missing");
}

async fn cleaned_versions_are_named(store: &TestStore) {
    let queue = new_queue(store, "cleaned");
    send(&queue, 0, 1).await;
    // The consumer waits for version 3, which never comes.
    let mut slow = open_consumer_at(&queue, StartAt::Latest).await;
    assert_eq!(slow.first_version(), 3);
    put(store, &entry(&queue, 6), r#"{"commitInfo":{}}"#).await;
    clean(store, &queue, 0..3).await;
    let error = error_of(&mut slow).await;
    assert_error(
        &error,
        ErrorKind::Broken,
        "versions 3-5 are gone, the oldest that is left is 6;",
    );
}

/// Asserts that the only file of the first stream is reported as lost, and that a second stream
/// comes whole. Returns the report.
async fn loses_one_file_and_goes_on(queue: &Queue) -> LostFile {
    send(queue, 2, 1).await;
    let mut consumer = open_consumer(queue).await;
    let lost = next_lost(&mut consumer).await;
    assert_eq!(lost.version, 1);
    assert_eq!(lost.rows, Some(10));

    let end = next_stamped(&mut consumer).await.unwrap();
    assert_matches!(end, Received::End(end) if end.count == 10);
    assert_eq!(receive(&mut consumer, 1).await.of(2), whole_stream(1));
    lost
}

async fn a_vanished_data_file_is_reported_and_the_rest_comes(store: &TestStore) {
    let queue = new_queue(store, "vanished");
    send(&queue, 1, 1).await;
    store.delete(&data_files(store, &queue).await[0]).await;
    let lost = loses_one_file_and_goes_on(&queue).await;
    assert!(lost.reason.contains("no longer there"), "{lost}");
}

async fn a_broken_data_file_is_reported_and_the_rest_comes(store: &TestStore) {
    let queue = new_queue(store, "broken-file");
    send(&queue, 1, 1).await;
    put(
        store,
        &data_files(store, &queue).await[0],
        "these are no Parquet bytes",
    )
    .await;
    loses_one_file_and_goes_on(&queue).await;
}

async fn a_broken_log_entry_is_named(store: &TestStore) {
    let queue = new_queue(store, "broken-entry");
    send(&queue, 1, 1).await;
    let mut consumer = open_consumer(&queue).await;
    put(store, &entry(&queue, 3), "{\"add\": half a line").await;
    let error = error_of(&mut consumer).await;
    assert_error(
        &error,
        ErrorKind::Broken,
        "version 3 of the log can't be read",
    );
}

async fn files_that_are_no_commits_are_passed_over(store: &TestStore) {
    let queue = new_queue(store, "stray");
    send(&queue, 1, 1).await;
    // Open the table first: delta-rs itself fails on some of these stray files.
    let mut consumer = open_consumer(&queue).await;
    let producer = open_producer(&queue, 2).await;
    for stray in [
        "00000000000000000009.crc",
        "00000000000000000000.00000000000000000009.compacted.json",
        "_commit_9b2c.json.tmp",
        "00000000000000000009.json.tmp",
        "9.json",
    ] {
        put(store, &log_key(&queue, stray), "stray").await;
    }
    receive(&mut consumer, 1).await;
    // Wait long enough for the idle log to be listed, which must not take a stray file for a
    // version.
    assert_quiet(&mut consumer, Duration::from_secs(3)).await;
    producer.send("after").await.unwrap();
    producer.close().await.unwrap();
    assert_eq!(receive(&mut consumer, 1).await.of(2), ["after"]);
}

async fn a_version_that_removes_rows_stops_the_queue_unless_told_otherwise(store: &TestStore) {
    let queue = new_queue(store, "remove");
    send(&queue, 1, 1).await;
    let mut strict = open_consumer(&queue).await;
    let mut lenient = consumer_builder(&queue)
        .ignore_removes(true)
        .open()
        .await
        .unwrap();
    let compacted = r#"{"remove":{"path":"x","dataChange":false}}"#;
    let removed = r#"{"remove":{"path":"x","dataChange":true}}"#;
    put(store, &entry(&queue, 3), compacted).await;
    put(store, &entry(&queue, 4), removed).await;
    let error = error_of(&mut strict).await;
    assert_error(&error, ErrorKind::Unsupported, "version 4 removes rows");

    let end = json!({ "producer": 5, "epoch": "67e55044-10b1-426f-9247-bb680e5fe0c8", "count": 0 });
    let end_of_stream = json!({ "commitInfo": { "s3mq.end": end } });
    put(store, &entry(&queue, 5), &end_of_stream.to_string()).await;
    receive(&mut lenient, 2).await;
}

async fn a_table_of_unknown_features_is_refused_by_name(store: &TestStore) {
    let queue = new_queue(store, "features");
    let mut early = open_consumer(&queue).await;
    let first_entry = table(&protocol_with("madeUp"), &[("data", "binary")], "[]", "{}");
    put(store, &entry(&queue, 0), &first_entry).await;
    for error in [
        error_of(&mut early).await,
        queue.consumer().open().await.unwrap_err(),
        queue.producer().open().await.unwrap_err(),
    ] {
        assert_error(&error, ErrorKind::Unsupported, "madeUp");
    }
}

async fn a_writer_that_changes_the_schema_is_noticed(store: &TestStore) {
    let queue = new_queue(store, "schema");
    send(&queue, 1, 1).await;
    let mut consumer = open_consumer(&queue).await;
    let producer = open_producer(&queue, 2).await;
    let change = metadata_line(&[("other", "long")], "[]", "{}");
    put(store, &entry(&queue, 3), &change).await;
    producer.send("x").await.unwrap();
    let error = producer.close().await.unwrap_err();
    assert_error(&error, ErrorKind::Unsupported, "cannot write to s3://");
    let error = error_of(&mut consumer).await;
    assert_error(&error, ErrorKind::Unsupported, "cannot read s3://");
}

async fn a_producer_whose_log_was_deleted_says_so(store: &TestStore) {
    // The log is deleted after the producer's last batch, or while the producer goes on.
    for (before, after) in [(3, 0), (2, 2)] {
        let queue = new_queue(store, "deleted");
        let producer = open_producer(&queue, 0).await;
        commit_batches(&producer, before).await;
        clean(store, &queue, 0..before as u64 + 1).await;
        commit_batches(&producer, after).await;
        assert_closing_reports(&producer, &format!("versions 1-{before} are gone")).await;
    }

    // The table is deleted with its data files, key by key, while a checkpoint is being made.
    let queue = new_queue(store, "deleted-but-for-a-checkpoint");
    let producer = open_producer(&queue, 0).await;
    commit_batches(&producer, 4).await;
    checkpoint(&queue, 3).await;
    for file in data_files(store, &queue).await {
        store.delete(&file).await;
    }
    clean(store, &queue, 0..4).await;
    assert_closing_reports(&producer, "versions 1-3 are gone").await;

    // Another writer creates the table again meanwhile.
    let queue = new_queue(store, "deleted-and-made-anew");
    let producer = open_producer(&queue, 0).await;
    commit_batches(&producer, 5).await;
    clean(store, &queue, 0..6).await;
    send(&queue, 2, 1).await;
    assert_closing_reports(&producer, "version 1 is gone").await;
}

/// Asserts that closing fails because versions that the producer committed were deleted.
async fn assert_closing_reports(producer: &QueueProducer, versions_gone: &str) {
    let error = producer.close().await.unwrap_err();
    assert!(error.to_string().starts_with(versions_gone), "{error}");
    assert_error(
        &error,
        ErrorKind::Broken,
        "was deleted or made anew while it ran",
    );
}

async fn a_producer_whose_log_was_cleaned_has_lost_nothing(store: &TestStore) {
    let queue = new_queue(store, "cleaned-under-a-producer");
    let producer = open_producer(&queue, 0).await;
    commit_batches(&producer, 4).await;
    checkpoint(&queue, 3).await;
    clean(store, &queue, 0..3).await;
    commit_batches(&producer, 1).await;
    producer.close().await.unwrap();
    assert_eq!(producer.committed_messages(), 50);
}

async fn bounds_do_not_block_files_larger_than_they_are(store: &TestStore) {
    let queue = new_queue(store, "permits");
    send(&queue, 1, 12).await;
    let narrow = narrow_consumer(&queue, 3).max_inflight_bytes(10);
    let mut consumer = narrow.open().await.unwrap();
    assert_eq!(receive(&mut consumer, 1).await.of(1), whole_stream(12));
}

async fn prefix_encoding_carries_the_same_messages(store: &TestStore) {
    let queue = new_queue(store, "prefix");
    let builder = producer_builder(&queue, 0).encoding(DataEncoding::Prefix);
    let producer = builder.open().await.unwrap();
    commit_batches(&producer, 1).await;
    producer.close().await.unwrap();
    let mut consumer = open_consumer(&queue).await;
    assert_eq!(receive(&mut consumer, 1).await.of(0), whole_stream(1));
}

async fn a_dead_table_costs_few_requests_to_watch(store: &TestStore) {
    let queue = new_queue(store, "idle");
    send(&queue, 1, 1).await;
    let watched = unhedged(&reconnected(&queue).await);
    let builder = watched.consumer().poll_interval(Duration::from_millis(100));
    let mut consumer = builder.open().await.unwrap();
    receive(&mut consumer, 1).await;

    let began = tokio::time::Instant::now();
    let before = watched.requests().total();
    assert_quiet(&mut consumer, Duration::from_secs(2)).await;
    let asked = watched.requests().total() - before;
    let intervals = began.elapsed().as_millis() as u64 / 100;
    // A GET in each interval, and the listings of the idle log.
    assert!(
        asked <= intervals + 4,
        "{asked} requests in {intervals} intervals: {:?}",
        watched.requests()
    );
}
