//! Notifications, prefetches and hedges save time and requests, and their failures lose nothing.
//! The store is the embedded server with MinIO's key lock and notifications.

use std::num::NonZeroU16;

use s3mq_queue::storage::Purpose;
use s3mq_queue::{ConsumerOptions, Poll, PreloadOptions, Start, Writers, preload_as};
use s3mq_server::Model;

use super::*;

const INTERVAL: Duration = Duration::from_millis(100);
/// Matches the consumer's request for notifications, and no LIST once the table exists.
const STREAM: &str = "[[rule]]\nmethod = 'LIST'\nkey = 'queue/'\n";

async fn store(model: Model, rules: Option<&str>) -> TestStore {
    let faults = rules.map(|rules| Faults::parse(rules).unwrap());
    TestStore::of(s3mq_server::Config {
        model: Some(model),
        faults,
        ..s3mq_server::Config::in_memory("s3mq")
    })
    .await
}

fn minio() -> Model {
    Model::built_in("minio-lan").unwrap().unwrap()
}

/// The table, over a connection with counts of its own.
async fn connect(store: &TestStore) -> Lake {
    Lake::new(
        &Store::connect(store.store.config().clone()).await.unwrap(),
        "queue".parse().unwrap(),
    )
    .unwrap()
}

fn producing(group_commit: Option<Duration>) -> ProducerOptions {
    ProducerOptions {
        append_to_existing: true,
        group_commit,
        ..ProducerOptions::default()
    }
}

async fn consumer(lake: &Lake, start: Start) -> Consumer {
    Consumer::open(
        lake,
        ConsumerOptions {
            start,
            poll: Poll::Adaptive { expected: INTERVAL },
            ..options()
        },
    )
    .await
    .unwrap()
}

/// Sends a batch in each interval.
async fn paced(mut producer: Producer, batches: usize) -> Appended {
    let mut ticks = tokio::time::interval(INTERVAL);
    for batch in 0..batches {
        ticks.tick().await;
        producer
            .append(Batch::from_iter((0..10).map(|n| format!("{batch}.{n}"))))
            .await
            .unwrap();
    }
    producer.finish().await.unwrap()
}

/// Streams batches from each of `writers` to `reader`, and checks that each message comes once and
/// in order.
async fn through(writers: &[Lake], reader: &Lake, batches: usize) -> Vec<Appended> {
    let mut sending = Vec::new();
    for writer in writers {
        let options = producing((writers.len() > 1).then_some(INTERVAL));
        sending.push(paced(
            Producer::open(writer, options).await.unwrap(),
            batches,
        ));
    }
    let mut consumer = consumer(reader, Start::Latest).await;
    let (sent, (received, others)) = tokio::join!(
        futures::future::join_all(sending),
        receive(&mut consumer, writers.len())
    );
    assert!(others.is_empty(), "{others:?}");
    assert_eq!(
        received.values().map(Vec::len).collect::<Vec<_>>(),
        vec![10 * batches; writers.len()]
    );
    received
        .values()
        .for_each(|messages| assert_in_order(messages));
    sent
}

fn sent(lake: &Lake, purpose: Purpose) -> u64 {
    lake.store().requests().attempts(purpose)
}

#[s3mq_testkit::test]
async fn notifications_take_the_place_of_polls() {
    is_notified(store(minio(), None).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs MinIO"]
async fn notifications_of_minio_take_the_place_of_polls() {
    is_notified(TestStore::of_minio().await).await;
}

async fn is_notified(store: TestStore) {
    let path = crate::common::fresh_path("a b+c&é");
    let at = |lake: Lake| Lake::new(lake.store(), path.parse().unwrap()).unwrap();
    let (writer, reader) = (at(connect(&store).await), at(connect(&store).await));
    through(&[writer], &reader, 30).await;
    let found = reader.discovery();
    assert!(found.notified > 2 * found.polled, "{found:?}");
    assert!(
        sent(&reader, Purpose::CommitGetMiss) < 30,
        "{:?}",
        reader.store().requests()
    );
}

#[s3mq_testkit::test]
async fn a_stream_that_fails_loses_nothing() {
    let reader_after = async |action: &str| {
        let store = store(minio(), Some(&format!("{STREAM}{action}"))).await;
        let reader = connect(&store).await;
        through(&[connect(&store).await], &reader, 30).await;
        (reader.discovery(), sent(&reader, Purpose::Listen))
    };
    let (denied, dying, late, held_back) = tokio::join!(
        reader_after("action = 'status'\nstatus = 403"),
        reader_after("action = 'truncate'\nbytes = 1500"),
        reader_after("action = 'slow-body'\nbytes_per_second = 300"),
        reader_after("action = 'stall'"),
    );
    assert_eq!((denied.0.notified, denied.1), (0, 1));
    assert!(
        denied
            .0
            .why_no_notifications
            .unwrap()
            .contains("s3:ListenBucketNotification")
    );
    assert!(
        dying.0.notified > 5 && dying.1 > 1,
        "it connects again: {dying:?}"
    );
    assert!(late.0.polled > 5 * late.0.notified, "{late:?}");
    assert_eq!(held_back.0.notified, 0);
}

/// A poll that aims at the commit meets its lock nearly each time, and then sleeps.
#[s3mq_testkit::test]
async fn polls_stay_out_of_the_way_of_commits_where_keys_are_locked() {
    let store = store(minio(), None).await;
    let reader = connect(&store).await.without_notifications();
    through(&[connect(&store).await], &reader, 100).await;
    assert_eq!(sent(&reader, Purpose::Listen), 1);
    let collisions = store.server.as_ref().unwrap().lock_collisions();
    assert!(collisions < 40, "{collisions}");
}

#[s3mq_testkit::test]
async fn a_put_that_lost_to_its_hedge_writes_no_file_of_the_table() {
    let slow =
        "[[rule]]\nmethod = 'PUT'\nkey = '*.parquet'\nnth = 12\naction = 'delay'\ndelay_ms = 4000";
    let store = store(minio(), Some(slow)).await;
    let writer = connect(&store).await;
    through(std::slice::from_ref(&writer), &connect(&store).await, 15).await;
    let hedges = sent(&writer, Purpose::HedgedPut);
    assert!(hedges > 0);
    // Each PUT had a key of its own, and has ended with the producer.
    assert_eq!(data_files(&store, &writer).await.len() as u64, 15 + hedges);
    assert_eq!(s3mq_queue::empty_directory(&writer).await.unwrap(), None);
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn an_old_table_has_small_directories_and_its_idle_log_is_not_listed() {
    let store = TestStore::embedded().await;
    let (writer, reader) = (connect(&store).await, connect(&store).await);
    let options = PreloadOptions {
        versions: 1_100,
        checkpoint_interval: 1_000,
        columns: Vec::new(),
        append_to_existing: false,
        anchor: s3mq_clock::Anchor::now(),
    };
    let writers = Writers {
        producers: NonZeroU16::new(2).unwrap(),
        group_commit: true,
    };
    preload_as(&writer, options, writers, || Some(vec![1]), drop)
        .await
        .unwrap();
    let mut directories = BTreeMap::<_, u32>::new();
    for file in data_files(&store, &writer)
        .await
        .iter()
        .filter(|file| file.as_ref().contains("/batches/"))
    {
        *directories
            .entry(file.as_ref().rsplit_once('/').unwrap().0.to_owned())
            .or_default() += 1;
    }
    assert_eq!(
        (
            directories.values().sum::<u32>(),
            directories.values().max()
        ),
        (2_200, Some(&256))
    );

    let mut idle = consumer(&reader, Start::Latest).await;
    let lists = sent(&reader, Purpose::List);
    assert!(
        tokio::time::timeout(20 * INTERVAL, idle.next())
            .await
            .is_err()
    );
    assert_eq!(sent(&reader, Purpose::List), lists);
    // A consumer notices a gap all the same, and that the table is gone.
    let mut before_a_gap = consumer(&reader, Start::Latest).await;
    put(&store, &entry(&writer, 1_103), "{}").await;
    assert!(matches!(
        error_of(&mut before_a_gap).await,
        QueueError::Gap { next: 1_103, .. }
    ));
    clean(&store, &writer, 1_103..1_104).await;
    let mut of_a_deleted_table = consumer(&reader, Start::Version(1_100)).await;
    for _ in 0..2 {
        next(&mut of_a_deleted_table).await.unwrap();
    }
    assert_eq!(s3mq_queue::empty_directory(&writer).await.unwrap(), None);
    assert!(matches!(
        error_of(&mut of_a_deleted_table).await,
        QueueError::MadeAnew { .. }
    ));
}
