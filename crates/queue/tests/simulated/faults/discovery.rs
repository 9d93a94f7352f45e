//! Notifications, prefetches and hedges save time and requests, and their failures lose nothing.
//! The store is the embedded server with MinIO's key lock and notifications.

use std::collections::BTreeMap;
use std::num::NonZeroU16;
use std::time::Duration;

use s3mq_queue::storage::Purpose;
use s3mq_queue::{ErrorKind, Queue, QueueConsumer, StartAt};
use s3mq_server::{Faults, Model};

use crate::common::TestStore;
use crate::support::*;

const INTERVAL: Duration = Duration::from_millis(100);
/// Matches the consumer's request for notifications, and no LIST once the table exists.
const STREAM: &str = "[[rule]]\nmethod = 'LIST'\nkey = 'queue/'\n";

/// The configuration of an embedded server that behaves like MinIO.
pub(super) fn like_minio() -> s3mq_server::Config {
    let model = Model::built_in("minio-lan").unwrap().unwrap();
    s3mq_server::Config {
        model: Some(model),
        ..s3mq_server::Config::in_memory("s3mq")
    }
}

pub(super) async fn faulty_minio(rules: &str) -> TestStore {
    let mut config = like_minio();
    config.faults = Some(Faults::parse(rules).unwrap());
    TestStore::of(config).await
}

/// The table, over a connection with counts of its own.
async fn connect(store: &TestStore) -> Queue {
    reconnected(&queue_at(&store.store, "queue")).await
}

async fn consumer(queue: &Queue, start: StartAt) -> QueueConsumer {
    let builder = queue.consumer().commit_interval(INTERVAL);
    builder.start(start).open().await.unwrap()
}

/// Sends a batch in each interval.
async fn send_paced(mut producer: ReportingProducer, batches: usize) {
    let mut ticks = tokio::time::interval(INTERVAL);
    for number in 0..batches {
        ticks.tick().await;
        producer.append(number).await;
    }
    producer.close().await;
}

/// Streams batches from `writer` to `reader`, and checks that each message comes once and in order.
async fn stream(writer: &Queue, reader: &Queue, batches: usize) {
    let producer = ReportingProducer::open(writing(writer).append_to_existing(true)).await;
    let mut consumer = consumer(reader, StartAt::Latest).await;
    let ((), received) = tokio::join!(send_paced(producer, batches), receive(&mut consumer, 1));
    assert_eq!(received.producers(), [0]);
    assert_eq!(received.of(0), whole_stream(batches));
}

/// Streams batches to a reader whose request for notifications meets this fault, and returns the
/// reader.
async fn reader_after(fault: &str) -> Queue {
    let store = faulty_minio(&format!("{STREAM}{fault}")).await;
    let reader = connect(&store).await;
    stream(&connect(&store).await, &reader, 30).await;
    reader
}

fn sent(queue: &Queue, purpose: Purpose) -> u64 {
    queue.requests().attempts(purpose)
}

#[s3mq_testkit::test]
async fn notifications_take_the_place_of_polls() {
    assert_notified(TestStore::of(like_minio()).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs MinIO"]
async fn notifications_of_minio_take_the_place_of_polls() {
    assert_notified(TestStore::of_minio().await).await;
}

async fn assert_notified(store: TestStore) {
    let writer = new_queue(&store, "a b+c&é");
    let reader = reconnected(&writer).await;
    stream(&writer, &reader, 30).await;
    let found = reader.discovery();
    assert!(found.notified > 2 * found.polled, "{found:?}");
    assert!(
        sent(&reader, Purpose::CommitGetMiss) < 30,
        "{:?}",
        reader.requests()
    );
}

#[s3mq_testkit::test]
async fn a_stream_that_fails_loses_nothing() {
    let denied = reader_after("action = 'status'\nstatus = 403").await;
    assert_eq!(denied.discovery().notified, 0);
    assert_eq!(sent(&denied, Purpose::Listen), 1);
    let reason = denied.discovery().why_no_notifications.unwrap();
    assert!(reason.contains("s3:ListenBucketNotification"), "{reason}");

    let dying = reader_after("action = 'truncate'\nbytes = 1500").await;
    assert!(dying.discovery().notified > 5, "{:?}", dying.discovery());
    assert!(sent(&dying, Purpose::Listen) > 1, "it didn't connect again");

    let late = reader_after("action = 'slow-body'\nbytes_per_second = 300").await;
    let found = late.discovery();
    assert!(found.polled > 5 * found.notified, "{found:?}");

    let held_back = reader_after("action = 'stall'").await;
    assert_eq!(held_back.discovery().notified, 0);
}

/// A poll that aims at the commit meets its lock nearly each time, and then sleeps.
#[s3mq_testkit::test]
async fn polls_stay_out_of_the_way_of_commits_where_keys_are_locked() {
    let store = TestStore::of(like_minio()).await;
    let reader = connect(&store).await.without_notifications();
    stream(&connect(&store).await, &reader, 100).await;
    assert_eq!(sent(&reader, Purpose::Listen), 1);
    let collisions = store.server.as_ref().unwrap().lock_collisions();
    assert!(collisions < 40, "{collisions}");
}

#[s3mq_testkit::test]
async fn a_put_that_lost_to_its_hedge_writes_no_file_of_the_table() {
    let slow =
        "[[rule]]\nmethod = 'PUT'\nkey = '*.parquet'\nnth = 12\naction = 'delay'\ndelay_ms = 4000";
    let store = faulty_minio(slow).await;
    let writer = connect(&store).await;
    stream(&writer, &connect(&store).await, 15).await;
    let hedges = sent(&writer, Purpose::HedgedPut);
    assert!(hedges > 0);
    // Each PUT had a key of its own, and has ended with the producer.
    assert_eq!(data_files(&store, &writer).await.len() as u64, 15 + hedges);
    assert_eq!(writer.empty_directory().await.unwrap(), None);
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn an_old_table_has_small_directories_and_its_idle_log_is_not_listed() {
    let store = TestStore::embedded().await;
    let writer = connect(&store).await;
    let reader = connect(&store).await;
    let options = s3mq_queue::measure::PreloadOptions {
        producers: NonZeroU16::new(2).unwrap(),
        group_commit: true,
        ..preload_options(1_100, 1_000)
    };
    writer
        .preload(options, || Some(vec![1]), drop)
        .await
        .unwrap();

    let mut files_by_directory = BTreeMap::<_, u32>::new();
    for file in data_files(&store, &writer).await {
        if file.as_ref().contains("/batches/") {
            let (directory, _name) = file.as_ref().rsplit_once('/').unwrap();
            *files_by_directory.entry(directory.to_owned()).or_default() += 1;
        }
    }
    assert_eq!(files_by_directory.values().sum::<u32>(), 2_200);
    assert_eq!(files_by_directory.values().max(), Some(&256));

    let mut idle = consumer(&reader, StartAt::Latest).await;
    let lists = sent(&reader, Purpose::List);
    assert_quiet(&mut idle, 20 * INTERVAL).await;
    assert_eq!(sent(&reader, Purpose::List), lists);

    // A consumer notices a gap all the same, and that the table is gone.
    let mut before_a_gap = consumer(&reader, StartAt::Latest).await;
    put(&store, &entry(&writer, 1_103), "{}").await;
    let error = error_of(&mut before_a_gap).await;
    assert_error(&error, ErrorKind::Broken, "missing, while 1103 exists");

    clean(&store, &writer, 1_103..1_104).await;
    let mut of_a_deleted_table = consumer(&reader, StartAt::Version(1_100)).await;
    for _ in 0..2 {
        next_batch(&mut of_a_deleted_table).await.unwrap();
    }
    assert_eq!(writer.empty_directory().await.unwrap(), None);
    let error = error_of(&mut of_a_deleted_table).await;
    assert_error(
        &error,
        ErrorKind::Broken,
        "deleted or made anew: its version",
    );
}
