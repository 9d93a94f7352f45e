//! Notifications, prefetches and hedges save time and requests, and their failures lose nothing. The store is the embedded
//! server with MinIO's key lock and notifications.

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

/// A store of no known name whose writes and reads take these times.
fn model(head: &str, write_ms: u32, read_ms: u32) -> Model {
    let times = ["get", "get-absent", "head", "put", "put-conditional", "list", "delete"].map(|name| {
        let ms = if name.starts_with("put") { write_ms } else { read_ms };
        format!("[operations.{name}]\np50_ms = {ms}\np99_ms = {ms}.5\n")
    });
    Model::parse(&format!("name = 'other'\n{head}\n{}", times.concat())).unwrap()
}

/// The table, over a connection with counts of its own.
async fn connect(store: &TestStore) -> Lake {
    Lake::new(&Store::connect(store.store.config().clone()).await.unwrap(), "queue".parse().unwrap()).unwrap()
}

fn producing(group_commit: Option<Duration>) -> ProducerOptions {
    ProducerOptions { append_to_existing: true, group_commit, ..ProducerOptions::default() }
}

async fn consumer(lake: &Lake, start: Start) -> Consumer {
    Consumer::open(lake, ConsumerOptions { start, poll: Poll::Adaptive { expected: INTERVAL }, ..options() })
        .await
        .unwrap()
}

/// Sends a batch in each interval.
async fn paced(mut producer: Producer, batches: usize) -> Appended {
    let mut ticks = tokio::time::interval(INTERVAL);
    for batch in 0..batches {
        ticks.tick().await;
        producer.append(Batch::from_iter((0..10).map(|n| format!("{batch}.{n}")))).await.unwrap();
    }
    producer.finish().await.unwrap()
}

/// Streams batches from each of `writers` to `reader`, and checks that each message comes once and in order.
async fn through(writers: &[Lake], reader: &Lake, batches: usize) -> Vec<Appended> {
    let mut sending = Vec::new();
    for writer in writers {
        let options = producing((writers.len() > 1).then_some(INTERVAL));
        sending.push(paced(Producer::open(writer, options).await.unwrap(), batches));
    }
    let mut consumer = consumer(reader, Start::Latest).await;
    let (sent, (received, others)) =
        tokio::join!(futures::future::join_all(sending), receive(&mut consumer, writers.len()));
    assert!(others.is_empty(), "{others:?}");
    assert_eq!(received.values().map(Vec::len).collect::<Vec<_>>(), vec![10 * batches; writers.len()]);
    received.values().for_each(|messages| assert_in_order(messages));
    sent
}

fn sent(lake: &Lake, purpose: Purpose) -> u64 {
    lake.store().requests().attempts(purpose)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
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
    assert!(sent(&reader, Purpose::CommitGetMiss) < 30, "{:?}", reader.store().requests());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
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
    assert!(denied.0.why_no_notifications.unwrap().contains("s3:ListenBucketNotification"));
    assert!(dying.0.notified > 5 && dying.1 > 1, "it connects again: {dying:?}");
    assert!(late.0.polled > 5 * late.0.notified, "{late:?}");
    assert_eq!(held_back.0.notified, 0);
}

/// A poll that aims at the commit meets its lock nearly each time, and then sleeps.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn polls_stay_out_of_the_way_of_commits_where_keys_are_locked() {
    let store = store(minio(), None).await;
    let reader = connect(&store).await.without_notifications();
    through(&[connect(&store).await], &reader, 100).await;
    assert_eq!(sent(&reader, Purpose::Listen), 1);
    let collisions = store.server.as_ref().unwrap().lock_collisions();
    assert!(collisions < 40, "{collisions}");
}

/// Commits take long, so that a consumer has the time to fetch each file before.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_file_is_fetched_before_its_commit_and_not_delivered_without_it() {
    for notifies in [true, false] {
        let fetched = async { while !fetches_the_file_of_a_refused_commit(notifies).await {} };
        tokio::time::timeout(5 * DEADLINE, fetched).await.unwrap();
    }
}

/// Returns false only if the consumer had a reason not to, as it may on a busy machine.
async fn fetches_the_file_of_a_refused_commit(notifies: bool) -> bool {
    let refused = commits("nth = 12\naction = 'status'\nstatus = 403");
    let store = store(model(&format!("notifications = {notifies}"), 30, 5), Some(&refused)).await;
    let (writer, reader) = (connect(&store).await, unhedged(&connect(&store).await));
    let mut producer = Producer::open(&writer, producing(None)).await.unwrap();
    let mut consumer = consumer(&reader, Start::Latest).await;
    let (mut notified, mut gets) = ([0; 10], [0; 10]);
    for batch in 0..10 {
        producer.append(Batch::from_iter(["committed"])).await.unwrap();
        next(&mut consumer).await.unwrap();
        (notified[batch], gets[batch]) = (reader.discovery().notified, sent(&reader, Purpose::DataGet));
    }
    let has_to = match notifies {
        // It relies on notifications if no poll has overtaken the last three.
        true => notified[9] - notified[6] == 3,
        // It has one of its four guesses left; one of these GETs was that of the last file.
        false => gets[9] - gets[8] <= 4,
    };
    producer.append(Batch::from_iter(["refused"])).await.unwrap();
    producer.finish().await.unwrap_err();
    let fetched = async {
        while sent(&reader, Purpose::DataGet) == gets[9] {
            tokio::time::sleep(INTERVAL / 10).await;
        }
    };
    let is_fetched =
        tokio::time::timeout(if has_to { DEADLINE } else { 10 * INTERVAL }, fetched).await.is_ok();
    assert!(is_fetched || !has_to, "{notifies}: {notified:?} {gets:?}");
    consumer.ask();
    assert!(consumer.next_or_nothing().await.unwrap().is_none());
    is_fetched
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_put_that_lost_to_its_hedge_writes_no_file_of_the_table() {
    let slow = "[[rule]]\nmethod = 'PUT'\nkey = '*.parquet'\nnth = 12\naction = 'delay'\ndelay_ms = 4000";
    let store = store(minio(), Some(slow)).await;
    let writer = connect(&store).await;
    through(std::slice::from_ref(&writer), &connect(&store).await, 15).await;
    let hedges = sent(&writer, Purpose::HedgedPut);
    assert!(hedges > 0);
    // Each PUT had a key of its own, and has ended with the producer.
    assert_eq!(data_files(&store, &writer).await.len() as u64, 15 + hedges);
    assert_eq!(s3mq_queue::empty_directory(&writer).await.unwrap(), None);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_lists_only_if_notifications_fail() {
    let held_back = "[[rule]]\nmethod = 'LIST'\nkey = 'queue/batches/'\naction = 'stall'";
    let mut failed = Vec::new();
    // A leader also lists for a producer that is late, and on a busy machine all may be.
    for _ in 0..5 {
        let (commits, lists) = commits_and_lists(None).await;
        let (commits_unnotified, lists_unnotified) = commits_and_lists(Some(held_back)).await;
        if commits.max(commits_unnotified) < 80 && lists + 15 < lists_unnotified {
            return;
        }
        failed.push([(commits, lists), (commits_unnotified, lists_unnotified)]);
    }
    panic!("commits and LISTs, with notifications and without: {failed:?}");
}

/// What three producers need to commit 40 batches each.
async fn commits_and_lists(rules: Option<&str>) -> (u64, u64) {
    let store = store(minio(), rules).await;
    let writers = [connect(&store).await, connect(&store).await, connect(&store).await];
    let appended = through(&writers, &connect(&store).await, 40).await;
    let lists = writers.iter().map(|writer| sent(writer, Purpose::List)).sum();
    (appended.iter().map(|one| one.commits).sum(), lists)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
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
    let writers = Writers { producers: NonZeroU16::new(2).unwrap(), group_commit: true };
    preload_as(&writer, options, writers, || Some(vec![1]), drop).await.unwrap();
    let mut directories = BTreeMap::<_, u32>::new();
    for file in data_files(&store, &writer).await.iter().filter(|file| file.as_ref().contains("/batches/")) {
        *directories.entry(file.as_ref().rsplit_once('/').unwrap().0.to_owned()).or_default() += 1;
    }
    assert_eq!((directories.values().sum::<u32>(), directories.values().max()), (2_200, Some(&256)));

    let mut idle = consumer(&reader, Start::Latest).await;
    let lists = sent(&reader, Purpose::List);
    assert!(tokio::time::timeout(20 * INTERVAL, idle.next()).await.is_err());
    assert_eq!(sent(&reader, Purpose::List), lists);
    // It notices a gap all the same, and that the table is gone.
    let mut before_a_gap = consumer(&reader, Start::Latest).await;
    put(&store, &entry(&writer, 1_103), "{}").await;
    assert!(matches!(error_of(&mut before_a_gap).await, QueueError::Gap { next: 1_103, .. }));
    clean(&store, &writer, 1_103..1_104).await;
    let mut of_a_deleted_table = consumer(&reader, Start::Version(1_100)).await;
    for _ in 0..2 {
        next(&mut of_a_deleted_table).await.unwrap();
    }
    assert_eq!(s3mq_queue::empty_directory(&writer).await.unwrap(), None);
    assert!(matches!(error_of(&mut of_a_deleted_table).await, QueueError::MadeAnew { .. }));
}
