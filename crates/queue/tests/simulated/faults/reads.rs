//! What a reader makes of keys that the store refuses, or answers wrongly.

use std::time::Duration;

use object_store::path::Path;
use s3mq_queue::storage::Purpose;
use s3mq_queue::{
    CheckpointOptions, Consumer, ConsumerOptions, LostFile, Poll, QueueError, Received,
    make_checkpoint,
};

use super::{Faulty, behind, six_batches, six_batches_retried_for};
use crate::common::TestStore;
use crate::common::streams::*;

#[s3mq_testkit::test]
async fn a_key_that_is_refused_to_a_lone_consumer_is_named_and_no_silence_of_the_store() {
    let key = "queue/_delta_log/00000000000000000003.json";
    let rules =
        format!("[[rule]]\nmethod = \"GET\"\nkey = \"{key}\"\naction = \"status\"\nstatus = 500");
    let faulty =
        Faulty::with_timeouts(&rules, Duration::from_secs(30), Duration::from_secs(2)).await;
    let mut consumer = Consumer::open(&faulty.lake, options()).await.unwrap();
    send_each(&faulty.lake, 5).await;
    // The producer has finished: nothing else is asked of the store.
    let error = error_of(&mut consumer).await;
    assert!(
        matches!(&error, QueueError::Unreadable { lost, .. } if *lost == (3..=6)),
        "{error}"
    );
    let text = error.to_string();
    let said = "(InternalError: A fault rule answers this.)";
    let named = text.contains(&format!("GET of version 3, s3://s3mq/{key} {said} failed"));
    assert!(
        named && text.contains("nothing but status 500 to it for 2 s"),
        "{text}"
    );
    assert!(!text.contains("has not answered"), "{text}");
}

#[s3mq_testkit::test]
async fn a_file_that_is_refused_while_others_come_is_named() {
    let rules =
        "[[rule]]\nmethod = \"GET\"\nkey = \"*.parquet\"\naction = \"status\"\nstatus = 500";
    let faulty =
        Faulty::with_timeouts(rules, Duration::from_secs(2), Duration::from_secs(30)).await;
    let mut consumer = Consumer::open(&faulty.lake, options()).await.unwrap();
    send_each(&faulty.lake, 1).await;
    // The consumer's polls for the next version are answered. A caller that asks for a check of the
    // log gets the error too.
    consumer.ask();
    let error = consumer.next_or_nothing().await.unwrap_err();
    assert!(matches!(error, QueueError::Request { .. }), "{error}");
    let text = error.to_string();
    assert!(
        text.starts_with("GET of data file s3://s3mq/queue/part-") && text.contains("answers 500"),
        "{text}"
    );
    assert!(text.contains("check the store's health"), "{text}");
}

#[s3mq_testkit::test]
async fn no_failure_of_the_store_advises_deleting_a_file() {
    for (status, blames_the_store) in [
        ("503\ncode = 'SlowDownRead'", true),
        ("503\ncode = 'SlowDown'", false),
        ("403", false),
    ] {
        let rules = format!(
            "[[rule]]\nmethod = 'GET'\nkey = '*.parquet'\naction = 'status'\nstatus = {status}"
        );
        let faulty =
            Faulty::with_timeouts(&rules, Duration::from_secs(2), Duration::from_secs(2)).await;
        send_each(&faulty.lake, 1).await;
        // No polls, so that the file's failures look like an outage.
        let poll = Poll::Fixed {
            interval: Duration::from_secs(3_600),
        };
        let mut consumer = Consumer::open(&faulty.lake, ConsumerOptions { poll, ..options() })
            .await
            .unwrap();
        let text = error_of(&mut consumer).await.to_string();
        assert!(
            text.contains("s3://s3mq/queue/part-") && !text.contains("delete"),
            "{text}"
        );
        assert_eq!(
            text.contains("the store's health"),
            blames_the_store,
            "{text}"
        );
    }
}

#[s3mq_testkit::test]
async fn a_404_that_proves_no_absence_keeps_the_stores_code() {
    for code in ["NoRoute", "NoSuchVersion"] {
        let rules = format!(
            "[[rule]]\nmethod = 'GET'\nkey = '*.parquet'\naction = 'status'\nstatus = 404\ncode = '{code}'"
        );
        let faulty =
            Faulty::with_timeouts(&rules, Duration::from_secs(2), Duration::from_secs(2)).await;
        send_each(&faulty.lake, 1).await;
        let poll = Poll::Fixed {
            interval: Duration::from_secs(3_600),
        };
        let mut consumer = Consumer::open(&faulty.lake, ConsumerOptions { poll, ..options() })
            .await
            .unwrap();
        let text = next(&mut consumer).await.unwrap_err().to_string();
        assert!(text.contains(code), "{text}");
    }
}

/// Reads six batches whose data files meet these faults. Returns how much came, the lost files and
/// the number of GETs.
async fn files_behind(faults: &str) -> (usize, Vec<LostFile>, u64) {
    let rules = format!("[[rule]]\nmethod = \"GET\"\nkey = \"*.parquet\"\n{faults}\n");
    let faulty = six_batches_retried_for(&rules, DEADLINE).await;
    let asked = || faulty.lake.store().requests().attempts(Purpose::DataGet);
    let before = asked();
    // With a fixed poll, no file is prefetched.
    let poll = Poll::Fixed {
        interval: Duration::from_millis(20),
    };
    let mut consumer = Consumer::open(
        &unhedged(&faulty.lake),
        ConsumerOptions { poll, ..options() },
    )
    .await
    .unwrap();
    let (mut came, mut lost) = (0, Vec::new());
    loop {
        match next(&mut consumer).await.unwrap() {
            Received::Batch(batch) => came += batch.len(),
            Received::Lost(file) => lost.push(file),
            Received::End(_) => break,
        }
    }
    faulty.all_fired();
    (came, lost, asked() - before)
}

#[s3mq_testkit::test]
async fn a_file_that_one_answer_has_wrong_is_asked_for_once_more() {
    for wrong in [
        // The faults: a missing file, a wrong body, and each file missing once.
        "nth = [2]\naction = \"status\"\nstatus = 404",
        "nth = [2]\naction = \"status\"\nstatus = 200",
        "action = \"hide\"\nreads = 1",
    ] {
        let (came, lost, asked) = files_behind(wrong).await;
        assert_eq!((came, lost.len()), (50, 0), "{wrong}: {lost:?}");
        assert!((6..=10).contains(&asked), "{wrong}: {asked} GETs");
    }
}

#[s3mq_testkit::test]
async fn a_file_that_many_answers_have_wrong_still_comes() {
    let gateway = "times = 30\naction = 'status'\nstatus = 404\ncode = 'NoRoute'";
    for wrong in [
        gateway,
        "times = 55\naction = 'status'\nstatus = 200",
        "action = 'hide'\nreads = 11",
    ] {
        let (came, lost, _) = files_behind(wrong).await;
        assert_eq!((came, lost.len()), (50, 0), "{wrong}: {lost:?}");
    }
}

#[s3mq_testkit::test]
async fn a_listed_file_that_the_store_keeps_calling_absent_is_lost() {
    let (came, lost, asked) = files_behind("action = 'status'\nstatus = 404").await;
    assert_eq!((came, lost.len(), asked), (0, 5, 5 * 40), "{lost:?}");
    assert!(
        lost.iter()
            .all(|file| file.rows == Some(10) && file.reason.contains("no longer there")),
        "{lost:?}"
    );
}

#[s3mq_testkit::test]
async fn another_page_in_the_place_of_a_file_is_an_error_and_no_loss() {
    let faulty =
        six_batches("[[rule]]\nmethod = 'GET'\nkey = '*.parquet'\naction = 'status'\nstatus = 200")
            .await;
    let error = Consumer::open(&faulty.lake, options())
        .await
        .unwrap()
        .next()
        .await
        .unwrap_err();
    assert!(
        !error.is_loss()
            && error
                .to_string()
                .contains("not the object that the store lists"),
        "{error}"
    );
}

/// The table's checkpoint can't be read, with or without the hint. The entries could be read, but
/// must be listed first.
#[s3mq_testkit::test]
async fn a_store_that_falls_silent_while_a_table_is_opened_has_a_stall() {
    let store = TestStore::embedded().await;
    let lake = lake(&store, "silent");
    send_each(&lake, 8).await;
    make_checkpoint(&lake, 4, CheckpointOptions::default())
        .await
        .1
        .unwrap();
    let checkpoint = format!("{}/_delta_log/{:020}.checkpoint.parquet", prefix(&lake), 4);
    put(&store, &Path::from(checkpoint), "no Parquet").await;
    // The first LIST is the consumer's own, and each attempt with the checkpoint sends one more.
    let fourth_and_later: Vec<_> = (4..100).collect();
    let rules =
        format!("[[rule]]\nmethod = \"LIST\"\nnth = {fourth_and_later:?}\naction = \"stall\"");
    let (proxy, behind) = behind(&lake, &rules).await;
    let error = Consumer::open(&behind, options()).await.unwrap_err();
    assert!(matches!(error, QueueError::Stalled { .. }), "{error}");
    assert!(proxy.fault_counts()[0].fired > 0, "{error}");
}

#[s3mq_testkit::test]
async fn compaction_leaves_out_a_file_that_is_refused_unless_many_are() {
    for (which, expected) in [
        ("nth = [2]", Some(4)),
        ("nth = [2, 3, 4]", None),
        ("", None),
    ] {
        let rules = format!(
            "[[rule]]\nmethod = 'GET'\nkey = '*/part-*'\n{which}\naction = 'status'\nstatus = 403"
        );
        let faulty = six_batches_retried_for(&rules, DEADLINE).await;
        let options = s3mq_queue::RetentionOptions {
            retention: Duration::from_secs(3_600),
            deleted_file_retention: Duration::from_secs(3_600),
            compact: true,
            files_a_commit: 5,
            keep_unacknowledged: false,
            clear_append_only: true,
        };
        let round = s3mq_queue::maintain(&unhedged(&faulty.lake), &options).await;
        assert_eq!(
            round.as_ref().ok().map(|round| round.compacted_files),
            expected,
            "{round:?}"
        );
    }
}
