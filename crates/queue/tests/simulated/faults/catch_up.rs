//! Consumers and producers that are far behind.

use std::ops::Range;
use std::time::{Duration, UNIX_EPOCH};

use s3mq_queue::admin::RetentionOptions;
use s3mq_queue::storage::Purpose::{CommitGetHit, CommitGetMiss, DataGet};
use s3mq_queue::{ErrorKind, Queue, QueueConsumer, StartAt};
use tokio::time::sleep;

use super::discovery::faulty_minio;
use super::proxy::behind;
use super::{gets_of_entry, rule};
use crate::common::TestStore;
use crate::support::*;

/// Expects the messages of [`fill`] with these numbers next, each in a batch of its own.
async fn take(consumer: &mut QueueConsumer, numbers: Range<u64>) {
    for number in numbers {
        let batch = next_batch(consumer).await.unwrap();
        assert_eq!(texts(&batch), [number.to_string()]);
        assert!(batch.commit_time() > Some(UNIX_EPOCH));
    }
}

/// Opens a consumer that polls so rarely that a test sees only its first miss.
async fn open_polling_once(queue: &Queue, start: StartAt) -> QueueConsumer {
    let builder = queue.consumer().poll_interval(Duration::from_secs(600));
    builder.start(start).open().await.unwrap()
}

#[s3mq_testkit::test]
async fn a_backlog_takes_one_get_for_each_entry_and_file_and_none_beyond_its_end() {
    let store = TestStore::embedded().await;
    for checkpoint_interval in [0, 200] {
        let queue = unhedged(&new_queue(&store, "backlog"));
        fill(&queue, 300, checkpoint_interval).await;
        let before = queue.requests();
        let sent = |purpose| queue.requests().since(&before).attempts(purpose);
        let mut consumer = open_polling_once(&queue, StartAt::Earliest).await;
        take(&mut consumer, 0..300).await;
        until(|| sent(CommitGetMiss) > 0).await;
        assert_eq!([DataGet, CommitGetMiss].map(sent), [300, 1]);
        // Version 0 is read once more, to see that the log begins there.
        assert!(
            (302..=304).contains(&sent(CommitGetHit)),
            "{}",
            sent(CommitGetHit)
        );
    }
}

#[s3mq_testkit::test]
async fn a_consumer_reads_a_small_checkpoint_with_one_get() {
    let store = TestStore::embedded().await;
    let queue = new_queue(&store, "checkpoint");
    fill(&queue, 12, 10).await;
    let count =
        "[[rule]]\nmethod = 'GET'\nkey = '*.checkpoint.parquet'\naction = 'delay'\ndelay_ms = 1";
    let (proxy, counted) = behind(&queue, count).await;
    let mut consumer = open_polling_once(&counted, StartAt::Earliest).await;
    take(&mut consumer, 0..12).await;
    assert_eq!(proxy.fault_counts()[0].fired, 1);
}

/// Two rules: the first holds back the entry of `version`, and the second counts the GETs of the
/// versions 160 to 169.
fn stall_and_count(version: u64) -> String {
    let stall = gets_of_entry(version, "action = 'stall'");
    let count = rule(
        "GET",
        "*/0000000000000000016*.json",
        "action = 'delay'\ndelay_ms = 1",
    );
    stall + &count
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn entries_are_read_ahead_whether_the_backlog_was_there_at_first_or_not() {
    let store = TestStore::embedded().await;
    for was_there in [true, false] {
        let queue = new_queue(&store, "ahead");
        fill(&queue, if was_there { 400 } else { 1 }, 400).await;
        let (proxy, slow) = behind(&queue, &stall_and_count(150)).await;
        let mut consumer = open_polling_once(&slow, StartAt::Version(1)).await;
        if !was_there {
            until(|| slow.requests().attempts(CommitGetMiss) > 0).await;
            fill(&queue, 400, 400).await;
            take(&mut consumer, 0..1).await;
            consumer.check_log();
        }
        take(&mut consumer, 0..148).await;
        until(|| proxy.fault_counts()[1].fired >= 10).await;
    }
}

#[s3mq_testkit::test]
async fn a_producer_that_comes_back_reads_what_it_missed_and_commits_after_it() {
    let store = TestStore::embedded().await;
    let queue = new_queue(&store, "back");
    fill(&queue, 1, 0).await;
    let (proxy, slow) = behind(&queue, &stall_and_count(130)).await;
    let held_up = open_producer(&slow, 1).await;
    let mut free = ReportingProducer::open(writing(&queue)).await;
    fill(&queue, 400, 0).await;
    free.append(0).await;
    assert_eq!(free.close().await.totals.last_version, Some(403));
    // The counted entries are more than a round of 16 beyond the entry that the producer waits for.
    held_up.send("back").await.unwrap();
    until(|| proxy.fault_counts()[1].fired >= 10).await;
}

/// On MinIO, a producer reads the log before each commit.
#[s3mq_testkit::test]
async fn slow_reads_cost_a_lone_producer_no_further_gets() {
    const MESSAGES: u64 = 10;
    let delay = "action = 'delay'\ndelay_ms = 600";
    let store = faulty_minio(&rule("GET", "*/_delta_log/*.json", delay)).await;
    let queue = new_queue(&store, "alone");
    let producer = open_producer(&queue, 1).await;
    let before = queue.requests();

    for _ in 0..MESSAGES {
        producer.send("alone").await.unwrap();
        producer.flush().await.unwrap();
    }

    let misses = queue.requests().since(&before).attempts(CommitGetMiss);
    assert!((MESSAGES..3 * MESSAGES).contains(&misses), "{misses}");
}

#[s3mq_testkit::test]
async fn a_gap_within_a_backlog_is_named_after_all_that_came_before_it() {
    let store = TestStore::embedded().await;
    let queue = new_queue(&store, "gap");
    fill(&queue, 60, 60).await;
    clean(&store, &queue, 40..42).await;
    let mut consumer = open_consumer(&queue).await;
    take(&mut consumer, 0..39).await;
    let error = next_batch(&mut consumer).await.unwrap_err();
    assert_error(
        &error,
        ErrorKind::Broken,
        "versions 40-41 are missing, while 42 exists",
    );
}

#[s3mq_testkit::test]
async fn entries_that_were_read_ahead_are_not_believed_after_a_pause() {
    let store = TestStore::embedded().await;
    let queue = new_queue(&store, "paused");
    fill(&queue, 40, 40).await;

    let before = queue.requests();
    let mut consumer = narrow_consumer(&queue, 1).open().await.unwrap();
    let first = next_batch(&mut consumer).await.unwrap();
    until(|| queue.requests().since(&before).attempts(CommitGetHit) > 15).await;

    clean(&store, &queue, 0..40).await;
    for file in data_files(&store, &queue).await {
        if !file.as_ref().contains("_delta_log") {
            store.delete(&file).await;
        }
    }
    sleep(Duration::from_millis(2_100)).await;
    drop(first);

    // The consumer had passed version 2 already.
    let error = next_batch(&mut consumer).await.unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Lost, "{error}");
    let error = next_batch(&mut consumer).await.unwrap_err();
    assert_error(
        &error,
        ErrorKind::Broken,
        "versions 3-39 are gone, the oldest that is left is 40;",
    );
}

#[s3mq_testkit::test]
async fn throttled_and_missing_answers_change_nothing_that_is_delivered() {
    let store = TestStore::embedded().await;
    let queue = new_queue(&store, "throttled");
    fill(&queue, 150, 150).await;
    let rules = "[[rule]]\nmethod = 'GET'\nkey = '*/0000000000000000005*.json'\n\
                 action = 'hide'\nreads = 1\n\
                 [[rule]]\nmethod = 'GET'\nevery = 7\naction = 'status'\nstatus = 503";
    let (proxy, throttled) = behind(&queue, rules).await;
    take(&mut open_consumer(&throttled).await, 0..150).await;
    assert!(proxy.fault_counts().iter().all(|count| count.fired > 0));
}

#[s3mq_testkit::test]
async fn an_entry_that_listings_omit_is_neither_skipped_nor_missed() {
    let store = TestStore::embedded().await;
    for (omitted, checkpoint_interval) in [(0, 0), (1, 0), (5, 0), (0, 5), (5, 5)] {
        let case = format!("version {omitted} omitted, checkpoint interval {checkpoint_interval}");
        let queue = new_queue(&store, "omitted");
        fill(&queue, 5, checkpoint_interval).await;
        let rules = format!("[[rule]]\naction = 'omit'\nlisted = '*/{omitted:020}.json'");
        let (proxy, omitting) = behind(&queue, &rules).await;

        for start in [StartAt::Earliest, StartAt::Version(0)] {
            let mut consumer = open_polling_once(&omitting, start).await;
            assert_eq!(consumer.first_version(), 0, "{case}, {start}");
            assert_eq!(consumer.missing_history(), None, "{case}, {start}");

            consumer.check_log();
            take(&mut consumer, 0..5).await;
            let more = consumer.receive_stamped().await.unwrap();
            assert!(more.is_none(), "{case}, {start}");
        }

        // No listing reaches back before the checkpoint.
        let is_listed = omitted >= checkpoint_interval;
        assert_eq!(proxy.fault_counts()[0].fired > 0, is_listed, "{case}");
    }
}

/// Without version 0 and without a note of the cut, only a listing finds the oldest version.
#[s3mq_testkit::test]
async fn the_first_entry_of_a_cleaned_log_is_found_although_listings_omit_it() {
    let store = TestStore::embedded().await;
    let queue = new_queue(&store, "omitted");
    fill(&queue, 10, 5).await;
    clean(&store, &queue, 0..5).await;
    let rules = "[[rule]]\naction = 'omit'\nlisted = '*/00000000000000000005.json'";
    let (proxy, omitting) = behind(&queue, rules).await;
    let mut consumer = open_polling_once(&omitting, StartAt::Version(5)).await;
    assert_eq!(consumer.first_version(), 5);
    take(&mut consumer, 4..10).await;
    assert!(proxy.fault_counts()[0].fired > 0);
}

/// Retention leaves a large file as it is, so the log's first file doesn't reveal the VACUUM.
#[s3mq_testkit::test]
async fn files_that_retention_compacted_and_another_client_vacuumed_come_from_a_snapshot() {
    let store = TestStore::embedded().await;
    let queue = new_queue(&store, "vacuumed");
    let large = open_producer(&queue, 0).await;
    large.send(vec![0; 5 << 20]).await.unwrap();
    large.close().await.unwrap();
    let kept = data_files(&store, &queue).await;
    fill(&queue, 2, 0).await;
    let small = data_files(&store, &queue).await;

    let day = Duration::from_secs(86_400);
    let retention = RetentionOptions {
        retention: day,
        deleted_file_retention: day,
        compact: true,
        files_a_commit: 2,
        keep_unacknowledged: false,
        clear_append_only: false,
    };
    assert_eq!(queue.maintain(&retention).await.unwrap().compacted_files, 2);
    let first = open_consumer(&queue).await.receive().await.unwrap();
    assert_eq!(snapshot_of(first.position()), None);

    for file in small.iter().filter(|file| !kept.contains(file)) {
        store.delete(file).await;
    }
    let mut consumer = open_consumer(&queue).await;
    for messages in [1, 2] {
        assert_eq!(next_batch(&mut consumer).await.unwrap().len(), messages);
    }
}
