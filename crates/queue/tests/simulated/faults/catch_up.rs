//! Consumers and producers that are far behind.

use std::time::{Duration, UNIX_EPOCH};

use object_store::ObjectStoreExt;
use s3mq_queue::storage::Purpose::{CommitGetHit, CommitGetMiss, DataGet};
use s3mq_queue::{
    Batch, Consumer, ConsumerOptions, Lake, Poll, PreloadOptions, QueueError, Received,
    RetentionOptions, Start, maintain, preload,
};
use s3mq_server::Server;
use tokio::time::{Instant, sleep};

use crate::common::TestStore;
use crate::common::streams::*;

/// Adds versions of one message each, which are numbered from 0.
async fn fill(lake: &Lake, versions: u64, checkpoint_interval: u64) {
    let (columns, anchor) = (Vec::new(), s3mq_clock::Anchor::now());
    let options = PreloadOptions {
        versions,
        checkpoint_interval,
        columns,
        append_to_existing: false,
        anchor,
    };
    let mut numbers = 0..;
    preload(
        lake,
        options,
        || numbers.next().map(|n: u64| n.to_string().into_bytes()),
        drop,
    )
    .await
    .unwrap();
}

/// The same table through a proxy with these rules.
async fn behind(lake: &Lake, rules: &str) -> (Server, Lake) {
    super::proxy::through(lake, lake.store().config().clone(), rules).await
}

async fn take(consumer: &mut Consumer, numbers: std::ops::Range<u64>) {
    for number in numbers {
        let Received::Batch(batch) = next(consumer).await.unwrap() else {
            panic!("{number} is no batch")
        };
        assert_eq!(
            batch.messages().collect::<Vec<_>>(),
            [number.to_string().as_bytes()]
        );
        assert!(batch.commit_time() > Some(UNIX_EPOCH));
    }
}

/// Polls so rarely that a test sees only its first miss.
fn from(start: Start) -> ConsumerOptions {
    ConsumerOptions {
        start,
        poll: Poll::Fixed {
            interval: Duration::from_secs(600),
        },
        ..options()
    }
}

async fn until(holds: impl Fn() -> bool) {
    let deadline = Instant::now() + DEADLINE;
    while !holds() {
        assert!(Instant::now() < deadline, "it didn't happen");
        sleep(Duration::from_millis(10)).await;
    }
}

#[s3mq_testkit::test]
async fn a_backlog_takes_one_get_for_each_entry_and_file_and_none_beyond_its_end() {
    let store = TestStore::embedded().await;
    for checkpoint_interval in [0, 200] {
        let lake = unhedged(&lake(&store, "backlog"));
        fill(&lake, 300, checkpoint_interval).await;
        let before = lake.store().requests();
        let sent = |purpose| lake.store().requests().since(&before).attempts(purpose);
        let mut consumer = Consumer::open(&lake, from(Start::Earliest)).await.unwrap();
        take(&mut consumer, 0..300).await;
        until(|| sent(CommitGetMiss) > 0).await;
        assert_eq!([DataGet, CommitGetMiss].map(sent), [300, 1]);
        assert!(
            (301..=303).contains(&sent(CommitGetHit)),
            "{}",
            sent(CommitGetHit)
        );
    }
}

#[s3mq_testkit::test]
async fn a_consumer_reads_a_small_checkpoint_with_one_get() {
    let store = TestStore::embedded().await;
    let lake = lake(&store, "checkpoint");
    fill(&lake, 12, 10).await;
    let count =
        "[[rule]]\nmethod = 'GET'\nkey = '*.checkpoint.parquet'\naction = 'delay'\ndelay_ms = 1";
    let (proxy, counted) = behind(&lake, count).await;
    let mut consumer = Consumer::open(&counted, from(Start::Earliest))
        .await
        .unwrap();
    take(&mut consumer, 0..12).await;
    assert_eq!(proxy.fault_counts()[0].fired, 1);
}

/// The entry of version 150 is held back.
const STALL: &str =
    "[[rule]]\nmethod = 'GET'\nkey = '*/00000000000000000150.json'\naction = 'stall'\n";
/// Counts the GETs of versions 160 to 169.
const COUNT: &str =
    "[[rule]]\nmethod = 'GET'\nkey = '*/0000000000000000016*.json'\naction = 'delay'\ndelay_ms = 1";

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn entries_are_read_ahead_whether_the_backlog_was_there_at_first_or_not() {
    let store = TestStore::embedded().await;
    for was_there in [true, false] {
        let lake = lake(&store, "ahead");
        fill(&lake, if was_there { 400 } else { 1 }, 400).await;
        let (proxy, slow) = behind(&lake, &format!("{STALL}{COUNT}")).await;
        let mut consumer = Consumer::open(&slow, from(Start::Version(1)))
            .await
            .unwrap();
        if !was_there {
            until(|| slow.store().requests().attempts(CommitGetMiss) > 0).await;
            fill(&lake, 400, 400).await;
            take(&mut consumer, 0..1).await;
            consumer.ask();
        }
        take(&mut consumer, 0..148).await;
        until(|| proxy.fault_counts()[1].fired >= 10).await;
    }
}

#[s3mq_testkit::test]
async fn a_producer_that_comes_back_reads_what_it_missed_and_commits_after_it() {
    let store = TestStore::embedded().await;
    let lake = lake(&store, "back");
    fill(&lake, 1, 0).await;
    let (proxy, slow) = behind(&lake, &format!("{}{}", STALL.replace("150", "130"), COUNT)).await;
    let (mut held_up, mut free) = (producer(&slow, 1).await, producer(&lake, 2).await);
    fill(&lake, 400, 0).await;
    free.append(Batch::from_iter(["back"])).await.unwrap();
    assert_eq!(free.finish().await.unwrap().last_version, Some(403));
    // These entries are more than a round of 16 beyond the entry that the producer waits for.
    held_up.append(Batch::from_iter(["back"])).await.unwrap();
    until(|| proxy.fault_counts()[1].fired >= 10).await;
}

#[s3mq_testkit::test]
async fn a_gap_within_a_backlog_is_named_after_all_that_came_before_it() {
    let store = TestStore::embedded().await;
    let lake = lake(&store, "gap");
    fill(&lake, 60, 60).await;
    clean(&store, &lake, 40..42).await;
    let mut consumer = Consumer::open(&lake, options()).await.unwrap();
    take(&mut consumer, 0..39).await;
    let error = next(&mut consumer).await.unwrap_err();
    assert!(
        matches!(&error, QueueError::Gap { missing, next: 42 } if *missing == (40..=41)),
        "{error}"
    );
}

#[s3mq_testkit::test]
async fn entries_that_were_read_ahead_are_not_believed_after_a_pause() {
    let store = TestStore::embedded().await;
    let lake = lake(&store, "paused");
    fill(&lake, 40, 40).await;
    let before = lake.store().requests();
    let one_at_a_time = ConsumerOptions {
        max_inflight_messages: 1,
        ..options()
    };
    let mut consumer = Consumer::open(&lake, one_at_a_time).await.unwrap();
    let first = next(&mut consumer).await.unwrap();
    until(|| {
        lake.store()
            .requests()
            .since(&before)
            .attempts(CommitGetHit)
            > 15
    })
    .await;
    clean(&store, &lake, 0..40).await;
    for file in data_files(&store, &lake)
        .await
        .iter()
        .filter(|file| !file.as_ref().contains("_delta_log"))
    {
        store.store.objects().delete(file).await.unwrap();
    }
    sleep(Duration::from_millis(2_100)).await;
    drop(first);
    // The consumer had passed version 2 already.
    assert!(matches!(
        next(&mut consumer).await.unwrap(),
        Received::Lost(_)
    ));
    let error = next(&mut consumer).await.unwrap_err();
    assert!(
        matches!(&error, QueueError::CleanedAway { gone, oldest: 40 } if *gone == (3..=39)),
        "{error}"
    );
}

#[s3mq_testkit::test]
async fn throttled_and_missing_answers_change_nothing_that_is_delivered() {
    let store = TestStore::embedded().await;
    let lake = lake(&store, "throttled");
    fill(&lake, 150, 150).await;
    let rules = "[[rule]]\nmethod = 'GET'\nkey = '*/0000000000000000005*.json'\naction = 'hide'\nreads = 1\n\
                 [[rule]]\nmethod = 'GET'\nevery = 7\naction = 'status'\nstatus = 503";
    let (proxy, throttled) = behind(&lake, rules).await;
    take(
        &mut Consumer::open(&throttled, options()).await.unwrap(),
        0..150,
    )
    .await;
    assert!(proxy.fault_counts().iter().all(|count| count.fired > 0));
}

#[s3mq_testkit::test]
async fn an_entry_that_listings_omit_is_neither_skipped_nor_missed() {
    let store = TestStore::embedded().await;
    for (omitted, checkpoint_interval) in [(0, 0), (1, 0), (5, 0), (0, 5), (5, 5)] {
        let lake = lake(&store, "omitted");
        fill(&lake, 5, checkpoint_interval).await;
        let rules = format!("[[rule]]\naction = 'omit'\nlisted = '*/{omitted:020}.json'");
        let (proxy, omitting) = behind(&lake, &rules).await;
        for start in [Start::Earliest, Start::Version(0)] {
            let mut consumer = Consumer::open(&omitting, from(start)).await.unwrap();
            assert_eq!(
                (consumer.first_version(), consumer.missing_history()),
                (0, None)
            );
            consumer.ask();
            take(&mut consumer, 0..5).await;
            assert!(consumer.next_or_nothing().await.unwrap().is_none());
        }
        assert!(proxy.fault_counts()[0].fired > 0);
    }
}

/// Retention leaves a large file as it is, so the first file of the log shows nothing.
#[s3mq_testkit::test]
async fn files_that_retention_compacted_and_another_client_vacuumed_come_from_a_snapshot() {
    let store = TestStore::embedded().await;
    let lake = lake(&store, "vacuumed");
    let mut large = producer(&lake, 0).await;
    large
        .append(Batch::from_iter([vec![0; 5 << 20]]))
        .await
        .unwrap();
    large.finish().await.unwrap();
    let kept = data_files(&store, &lake).await;
    fill(&lake, 2, 0).await;
    let small = data_files(&store, &lake).await;
    let day = Duration::from_secs(86_400);
    let retention = RetentionOptions {
        retention: day,
        deleted_file_retention: day,
        compact: true,
        files_a_commit: 2,
        keep_unacknowledged: false,
        clear_append_only: false,
    };
    assert_eq!(
        maintain(&lake, &retention).await.unwrap().compacted_files,
        2
    );
    assert_eq!(
        Consumer::open(&lake, options()).await.unwrap().snapshot(),
        None
    );
    for file in small.iter().filter(|file| !kept.contains(file)) {
        store.store.objects().delete(file).await.unwrap();
    }
    let mut consumer = Consumer::open(&lake, options()).await.unwrap();
    for messages in [1, 2] {
        let received = next(&mut consumer).await.unwrap();
        assert!(matches!(&received, Received::Batch(batch) if batch.len() == messages));
    }
}
