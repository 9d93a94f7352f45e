//! Entries that can't be read, checkpoints that are stale or half-written, and what doesn't belong
//! into a log.

use std::assert_matches;
use std::time::Duration;

use s3mq_queue::admin::CheckpointOptions;
use s3mq_queue::measure::Received;
use s3mq_queue::storage::Purpose;
use s3mq_queue::{ErrorKind, Queue, StartAt};

use crate::common::TestStore;
use crate::support::*;

on_every_store!(
    simulated:
    entries_that_cannot_be_parsed_are_named,
    an_entry_of_many_megabytes_is_read,
    entries_without_rows_or_commit_info_are_passed,
    a_gap_is_named_at_open_too,
    a_beginning_that_is_missing_is_named,
    a_stale_or_broken_hint_of_the_last_checkpoint_is_no_hindrance,
    a_broken_checkpoint_of_a_whole_log_is_no_hindrance,
    a_cleaned_log_without_its_checkpoint_is_refused,
    strays_in_the_log_are_neither_versions_nor_hindrances,
    a_table_that_was_made_anew_is_noticed,
    #[ignore = "slow"]
    requests_per_version_do_not_grow_with_the_table,
    #[ignore = "slow"]
    no_checkpoint_is_made_that_nobody_asked_for,
);

async fn entries_that_cannot_be_parsed_are_named(store: &TestStore) {
    let broken: [(&str, &[u8]); 9] = [
        ("garbage", b"\x00\x01\xfe\xff garbage \x80"),
        ("cut off", b"{\"add\":{\"path\":\"part-1.parq"),
        ("empty", b""),
        ("only white space", b" \n\n"),
        (
            "invalid UTF-8",
            b"{\"commitInfo\":{\"operation\":\"\xff\xfe\"}}",
        ),
        ("not an object", b"[1,2]"),
        (
            "a file without a size",
            b"{\"add\":{\"path\":\"no-size.parquet\"}}",
        ),
        (
            "a path that is a number",
            b"{\"add\":{\"path\":7,\"size\":7}}",
        ),
        (
            "a path that decodes to invalid UTF-8",
            b"{\"commitInfo\":{}}\n{\"add\":{\"path\":\"%ff\",\"size\":7,\"dataChange\":true}}",
        ),
    ];
    let expected = "version 3 of the log can't be read";

    for (case, bytes) in broken {
        println!("{case}: {}", bytes.escape_ascii());
        let queue = new_queue(store, "unparsable");
        send(&queue, 0, 1).await;
        let mut early = open_consumer(&queue).await;

        put_bytes(store, &entry(&queue, 3), bytes.to_vec()).await;
        let error = error_of(&mut early).await;
        assert_error(&error, ErrorKind::Broken, expected);

        // A consumer that opens the table later gets an error with the version's number, at once or
        // when it reaches that version.
        let error = error_at_open_or_later(consumer_builder(&queue)).await;
        assert_error(&error, ErrorKind::Broken, expected);
    }
}

async fn an_entry_of_many_megabytes_is_read(store: &TestStore) {
    let queue = new_queue(store, "huge-entry");
    send(&queue, 0, 1).await;
    let huge = format!(
        r#"{{"commitInfo":{{"userMetadata":"{}"}}}}"#,
        "x".repeat(12 << 20)
    );
    put(store, &entry(&queue, 3), &huge).await;
    send(&queue, 1, 2).await;
    let mut consumer = open_consumer(&queue).await;
    assert_eq!(receive(&mut consumer, 2).await.of(1), whole_stream(2));
}

async fn entries_without_rows_or_commit_info_are_passed(store: &TestStore) {
    let queue = new_queue(store, "empty-commits");
    send(&queue, 0, 1).await;
    for (version, text) in [
        (3, r#"{"commitInfo":{"operation":"WRITE"}}"#),
        (4, r#"{"txn":{"appId":"x","version":1}}"#),
        (5, r#"{"somethingNew":{"a":1}}"#),
        (6, r#"{}"#),
    ] {
        put(store, &entry(&queue, version), text).await;
    }
    send(&queue, 1, 2).await;
    let mut consumer = open_consumer(&queue).await;
    assert_eq!(receive(&mut consumer, 2).await.of(1), whole_stream(2));
}

async fn a_gap_is_named_at_open_too(store: &TestStore) {
    let queue = new_queue(store, "gap-at-open");
    send(&queue, 0, 1).await;
    send(&queue, 0, 1).await;
    clean(store, &queue, 3..4).await;
    let gap = "version 3 is missing, while 4 exists";
    let error = error_at_open_or_later(consumer_builder(&queue)).await;
    assert_error(&error, ErrorKind::Broken, gap);
    let error = queue.producer().open().await.unwrap_err();
    assert_error(&error, ErrorKind::Broken, gap);
}

async fn a_beginning_that_is_missing_is_named(store: &TestStore) {
    for (gone, said) in [
        (0..1, "version 0 is missing, while 1 exists"),
        (0..3, "versions 0-2 are missing, while 3 exists"),
    ] {
        let queue = new_queue(store, "no-beginning");
        send_each(&queue, 3).await;
        clean(store, &queue, gone).await;
        for start in [StartAt::Earliest, StartAt::Latest, StartAt::Version(4)] {
            let error = queue.consumer().start(start).open().await.unwrap_err();
            assert_error(&error, ErrorKind::Broken, said);
        }
    }
}

/// A table of versions 0 to 4, with the checkpoint of version 2.
async fn checkpointed(store: &TestStore, name: &str) -> Queue {
    let queue = new_queue(store, name);
    send(&queue, 0, 1).await;
    checkpoint(&queue, 2).await;
    send(&queue, 0, 1).await;
    queue
}

/// Asserts that a table with this many streams takes one more, and delivers them all.
async fn assert_usable(queue: &Queue, streams: usize, case: &str) {
    let producer = queue.producer().id(9).open().await.expect(case);
    producer.send("0.0").await.unwrap();
    producer.close().await.unwrap();

    let mut consumer = consumer_builder(queue).open().await.expect(case);
    let received = receive(&mut consumer, streams + 1).await;
    assert_eq!(received.of(9), ["0.0"], "{case}");
}

async fn a_stale_or_broken_hint_of_the_last_checkpoint_is_no_hindrance(store: &TestStore) {
    for hint in [
        "not JSON",
        "",
        "{\"version\":",
        r#"{"version":9999,"size":7}"#,
        r#"{"version":3,"size":7}"#,
        r#"{"version":1,"size":7}"#,
        r#"{"version":2,"size":7,"parts":3}"#,
        r#"{"version":-1,"size":-7}"#,
    ] {
        let queue = checkpointed(store, "stale-hint").await;
        put(store, &log_key(&queue, "_last_checkpoint"), hint).await;
        assert_usable(&queue, 2, hint).await;
    }
}

async fn a_broken_checkpoint_of_a_whole_log_is_no_hindrance(store: &TestStore) {
    let name = format!("{:020}.checkpoint.parquet", 2);
    let part = |part: u32| format!("{:020}.checkpoint.{part:010}.0000000002.parquet", 4);
    let whole = checkpointed(store, "whole-checkpoint").await;
    let file = store.get(&log_key(&whole, &name)).await;
    for (about, name, bytes) in [
        ("cut off", name.clone(), file[..file.len() / 2].to_vec()),
        ("empty", name.clone(), vec![]),
        (
            "no Parquet",
            name.clone(),
            b"no Parquet bytes at all, but some of them".to_vec(),
        ),
        ("one part of two", part(1), file.to_vec()),
    ] {
        let queue = checkpointed(store, "broken-checkpoint").await;
        put_bytes(store, &log_key(&queue, &name), bytes).await;
        assert_usable(&queue, 2, about).await;
    }
}

async fn a_cleaned_log_without_its_checkpoint_is_refused(store: &TestStore) {
    let queue = checkpointed(store, "cleaned-blind").await;
    put(store, &checkpoint_key(&queue, 2), "no Parquet").await;
    clean(store, &queue, 0..2).await;
    // The table's schema and protocol can no longer be found.
    let error = consumer_builder(&queue).open().await.unwrap_err();
    assert_error(&error, ErrorKind::Other, "cannot open the table at");
    let text = error.to_string();
    assert!(text.contains("its log begins at version 2"), "{text}");
    assert!(text.ends_with("restore it from a backup"), "{text}");

    let error = queue.producer().open().await.unwrap_err();
    assert_error(&error, ErrorKind::Other, "cannot open the table at");
}

async fn strays_in_the_log_are_neither_versions_nor_hindrances(store: &TestStore) {
    let queue = new_queue(store, "strays");
    send(&queue, 1, 1).await;
    let mut early = open_consumer(&queue).await;

    let whole = format!("{:020}.json", 9);
    for stray in [
        "00000000000000000009.crc",
        "00000000000000000000.00000000000000000002.compacted.json",
        "_commit_9b2c.json.tmp",
        ".s3-optimization-0",
        "9.json",
        "notes.txt",
        // A copy that somebody kept.
        &format!("backup/{whole}"),
        &format!(
            "_staged_commits/{:020}.8b1a7c57-3b6a-4cf5-8d5b-6a4bd6bd1f2e.json",
            9
        ),
        &format!("000/{whole}"),
    ] {
        put(store, &log_key(&queue, stray), "stray").await;
    }

    receive(&mut early, 1).await;
    // Wait long enough for the idle log to be listed, which must not take a stray file for a
    // version.
    assert_quiet(&mut early, Duration::from_secs(5)).await;
    assert_usable(&queue, 1, "with strays").await;
    assert_eq!(receive(&mut early, 1).await.producers(), [9]);
}

async fn a_table_that_was_made_anew_is_noticed(store: &TestStore) {
    let queue = new_queue(store, "anew");
    send_each(&queue, 3).await;
    let mut consumer = open_consumer(&queue).await;
    receive(&mut consumer, 1).await;
    clean(store, &queue, 0..5).await;
    send(&queue, 2, 1).await;
    // The new table's versions 0 to 2 are behind the consumer, which would wait for version 5 in
    // silence.
    let error = error_of(&mut consumer).await;
    assert_error(
        &error,
        ErrorKind::Broken,
        "made anew: its version 4 is gone",
    );
}

async fn requests_per_version_do_not_grow_with_the_table(store: &TestStore) {
    const COMMITS: usize = 20;
    let mut asked = Vec::new();
    for versions in [100, 1_100] {
        let queue = new_queue(store, "aged");
        fill(&queue, versions, 0).await;
        let options = CheckpointOptions {
            requests_at_once: 16,
            ..Default::default()
        };
        checkpoint_with(&queue, versions, options).await;
        let producer = ReportingProducer::open(writing(&queue).checkpoint_interval(0)).await;
        let commits = producer.send_each(COMMITS).await.totals.commits;

        let counted = unhedged(&reconnected(&queue).await);
        let builder = counted
            .consumer()
            .start(StartAt::Version(versions + 1))
            .poll_interval(Duration::from_secs(60));
        let mut consumer = builder.open().await.unwrap();
        receive(&mut consumer, 1).await;
        // Opening reads the checkpoint and what is after it; following begins at once, so the two
        // are counted together.
        let requests = counted.requests();
        assert_eq!(requests.attempts(Purpose::DataGet), COMMITS as u64);
        assert!(
            (commits..=2 * commits).contains(&requests.attempts(Purpose::CommitGetHit)),
            "{requests:?}"
        );
        asked.push(requests.total());
    }
    assert!(
        asked[1] <= asked[0] + 10,
        "opening and following took {asked:?} requests"
    );
}

async fn no_checkpoint_is_made_that_nobody_asked_for(store: &TestStore) {
    let queue = new_queue(store, "no-checkpoints");
    // The log grows past 10 and 100 versions, which are the checkpoint intervals of other writers.
    for _ in 0..55 {
        let producer = queue
            .producer()
            .checkpoint_interval(0)
            .open()
            .await
            .unwrap();
        producer.send("x").await.unwrap();
        producer.close().await.unwrap();
    }
    let mut consumer = open_consumer(&queue).await;
    for _ in 0..110 {
        let received = next_stamped(&mut consumer).await.unwrap();
        assert_matches!(received, Received::Batch(_) | Received::End(_));
    }
    let entries: Vec<_> = (0..=110).map(|version| entry(&queue, version)).collect();
    assert_eq!(
        store.keys_below(&key_in(&queue, "_delta_log")).await,
        entries
    );
}
