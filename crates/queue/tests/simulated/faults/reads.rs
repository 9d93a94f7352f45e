//! What a reader makes of keys that the store refuses, or answers wrongly.

use std::time::Duration;

use s3mq_queue::admin::RetentionOptions;
use s3mq_queue::measure::{LostFile, Received};
use s3mq_queue::storage::Purpose;
use s3mq_queue::{ErrorKind, Queue, QueueConsumer};

use super::proxy::behind_with_short_timeouts;
use super::{Faulty, file_gets, gets_of_entry, is_failed_request, rule};
use crate::common::TestStore;
use crate::common::retention::compaction;
use crate::support::*;

/// Creates a table behind these rules. Its versions 1 to 5 have a batch each, and version 6 ends
/// the stream.
async fn five_batches(rules: &str, timeout: Duration) -> Faulty {
    let faulty = Faulty::new(rules, timeout).await;
    send_each(&faulty.queue, 5).await;
    faulty
}

/// Opens a consumer that doesn't poll during a test. The store then answers no other request, so
/// the failures of one file look like an outage.
async fn open_without_polls(queue: &Queue) -> QueueConsumer {
    let builder = queue.consumer().poll_interval(Duration::from_secs(3_600));
    builder.open().await.unwrap()
}

#[s3mq_testkit::test]
async fn an_entry_that_can_never_be_read_ends_the_queue_with_what_is_lost() {
    let rules = gets_of_entry(3, "action = 'status'\nstatus = 500");
    let faulty = Faulty::new(&rules, Duration::from_secs(1)).await;
    // The consumer follows the commits as they come, since opening the table later would read the
    // faulty entry too.
    let mut consumer = open_consumer(&faulty.queue).await;
    send_each(&faulty.queue, 5).await;
    for version in 1..3 {
        let batch = next_batch(&mut consumer).await.unwrap();
        assert_eq!(batch.position().version, version);
    }
    let error = next_batch(&mut consumer).await.unwrap_err();
    let text = error.to_string();
    assert_eq!(error.kind(), ErrorKind::Broken, "{text}");
    assert!(text.starts_with("versions 3-6 are not delivered"), "{text}");
    assert!(faulty.server.fault_counts()[0].fired > 1, "no retry");

    // Both timeouts are a second, so the consumer may give up on the entry or on the whole store.
    let error = consumer_builder(&faulty.queue).open().await.unwrap_err();
    assert!(
        is_stall(&error) || error.to_string().contains("version 3"),
        "{error}"
    );
}

#[s3mq_testkit::test]
async fn nothing_comes_after_a_file_that_the_store_does_not_give() {
    // The files' names are random, so the rule counts GETs: all fail from the third on.
    let third_and_later: Vec<_> = (3..200).collect();
    let fault = format!("nth = {third_and_later:?}\naction = 'status'\nstatus = 500");
    let faulty = five_batches(&file_gets(&fault), Duration::from_secs(1)).await;
    let mut consumer = open_consumer(&faulty.queue).await;
    let mut batches = 0;
    let error = loop {
        match next_batch(&mut consumer).await {
            Ok(_) => batches += 1,
            Err(error) => break error,
        }
    };
    assert!(batches <= 2, "{batches}: {error}");
    assert!(is_failed_request(&error) || is_stall(&error), "{error}");
    // The store may be well again, but delivering the next file would leave a gap.
    for _ in 0..3 {
        let again = next_batch(&mut consumer).await.unwrap_err();
        assert_eq!(again.to_string(), error.to_string());
    }
}

#[s3mq_testkit::test]
async fn a_key_that_is_refused_to_a_lone_consumer_is_named_and_no_silence_of_the_store() {
    let key = "queue/_delta_log/00000000000000000003.json";
    let rules = rule("GET", key, "action = 'status'\nstatus = 500");
    let faulty =
        Faulty::with_timeouts(&rules, Duration::from_secs(30), Duration::from_secs(2)).await;
    let mut consumer = open_consumer(&faulty.queue).await;
    send_each(&faulty.queue, 5).await;

    // The producer has finished: nothing else is asked of the store.
    let error = error_of(&mut consumer).await;

    assert_error(&error, ErrorKind::Broken, "versions 3-6 are not delivered");
    let text = error.to_string();
    let answer = "(InternalError: A fault rule answers this.)";
    let failure = format!("GET of version 3, s3://s3mq/{key} {answer} failed");
    assert!(text.contains(&failure), "{text}");
    assert!(
        text.contains("nothing but status 500 to it for 2 s"),
        "{text}"
    );
    assert!(!text.contains("has not answered"), "{text}");
}

#[s3mq_testkit::test]
async fn a_file_that_is_refused_while_others_come_is_named() {
    let rules = file_gets("action = 'status'\nstatus = 500");
    let faulty =
        Faulty::with_timeouts(&rules, Duration::from_secs(2), Duration::from_secs(30)).await;
    let mut consumer = open_consumer(&faulty.queue).await;
    send_each(&faulty.queue, 1).await;

    // The consumer's polls for the next version are answered. A caller that asks for a check of the
    // log gets the error too.
    consumer.check_log();
    let error = consumer.receive_stamped().await.unwrap_err();

    assert!(is_failed_request(&error), "{error}");
    let text = error.to_string();
    assert!(
        text.starts_with("GET of data file s3://s3mq/queue/part-"),
        "{text}"
    );
    assert!(text.contains("answers 500"), "{text}");
    assert!(text.contains("check the store's health"), "{text}");
}

#[s3mq_testkit::test]
async fn no_failure_of_the_store_advises_deleting_a_file() {
    for (status, blames_the_store) in [
        ("503\ncode = 'SlowDownRead'", true),
        ("503\ncode = 'SlowDown'", false),
        ("403", false),
    ] {
        let rules = file_gets(&format!("action = 'status'\nstatus = {status}"));
        let faulty = Faulty::new(&rules, Duration::from_secs(2)).await;
        send_each(&faulty.queue, 1).await;

        let mut consumer = open_without_polls(&faulty.queue).await;
        let text = error_of(&mut consumer).await.to_string();

        assert!(text.contains("s3://s3mq/queue/part-"), "{text}");
        assert!(!text.contains("delete"), "{text}");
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
        let rules = file_gets(&format!("action = 'status'\nstatus = 404\ncode = '{code}'"));
        let faulty = Faulty::new(&rules, Duration::from_secs(2)).await;
        send_each(&faulty.queue, 1).await;
        let mut consumer = open_without_polls(&faulty.queue).await;
        let text = next_stamped(&mut consumer).await.unwrap_err().to_string();
        assert!(text.contains(code), "{text}");
    }
}

/// What a consumer has made of five data files.
#[derive(Debug, Default)]
struct FilesRead {
    messages: usize,
    lost: Vec<LostFile>,
    /// How many GETs of data files it sent.
    gets: u64,
}

/// Reads five batches whose data files meet this fault.
async fn read_files(fault: &str) -> FilesRead {
    let faulty = five_batches(&file_gets(fault), DEADLINE).await;
    let queue = unhedged(&faulty.queue);
    let before = queue.requests();
    // With a fixed poll, no file is prefetched.
    let builder = queue.consumer().poll_interval(Duration::from_millis(20));
    let mut consumer = builder.open().await.unwrap();

    let mut read = FilesRead::default();
    loop {
        match next_stamped(&mut consumer).await.unwrap() {
            Received::Batch(batch) => read.messages += batch.len(),
            Received::Lost(file) => read.lost.push(file),
            Received::End(_) => break,
        }
    }
    faulty.assert_all_fired();
    read.gets = queue.requests().since(&before).attempts(Purpose::DataGet);
    read
}

#[s3mq_testkit::test]
async fn a_file_that_one_answer_has_wrong_is_asked_for_once_more() {
    for wrong in [
        // The faults: a missing file, a wrong body, and each file missing once.
        "nth = [2]\naction = 'status'\nstatus = 404",
        "nth = [2]\naction = 'status'\nstatus = 200",
        "action = 'hide'\nreads = 1",
    ] {
        let FilesRead {
            messages,
            lost,
            gets,
        } = read_files(wrong).await;

        assert_eq!(messages, 50, "{wrong}: {lost:?}");
        assert_eq!(lost.len(), 0, "{wrong}: {lost:?}");
        assert!((6..=10).contains(&gets), "{wrong}: {gets} GETs");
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
        let FilesRead { messages, lost, .. } = read_files(wrong).await;

        assert_eq!(messages, 50, "{wrong}: {lost:?}");
        assert_eq!(lost.len(), 0, "{wrong}: {lost:?}");
    }
}

#[s3mq_testkit::test]
async fn a_listed_file_that_the_store_keeps_calling_absent_is_lost() {
    let FilesRead {
        messages,
        lost,
        gets,
    } = read_files("action = 'status'\nstatus = 404").await;

    assert_eq!(messages, 0, "{lost:?}");
    assert_eq!(lost.len(), 5, "{lost:?}");
    assert_eq!(gets, 5 * 40, "{lost:?}");
    for file in &lost {
        assert_eq!(file.rows, Some(10), "{lost:?}");
        assert!(file.reason.contains("no longer there"), "{lost:?}");
    }
}

#[s3mq_testkit::test]
async fn another_page_in_the_place_of_a_file_is_an_error_and_no_loss() {
    let rules = file_gets("action = 'status'\nstatus = 200");
    let faulty = five_batches(&rules, Duration::from_secs(1)).await;
    let mut consumer = open_consumer(&faulty.queue).await;
    let error = consumer.receive().await.unwrap_err();
    let text = error.to_string();
    assert!(
        !matches!(error.kind(), ErrorKind::Lost | ErrorKind::Broken),
        "{text}"
    );
    assert!(
        text.contains("not the object that the store lists"),
        "{text}"
    );
}

/// The table's checkpoint can't be read, with or without the hint. The entries could be read, but
/// must be listed first.
#[s3mq_testkit::test]
async fn a_store_that_falls_silent_while_a_table_is_opened_has_a_stall() {
    let store = TestStore::embedded().await;
    let queue = new_queue(&store, "silent");
    send_each(&queue, 8).await;
    checkpoint(&queue, 4).await;
    put(&store, &checkpoint_key(&queue, 4), "no Parquet").await;
    // Each of the two attempts with the checkpoint sends one LIST.
    let third_and_later: Vec<_> = (3..100).collect();
    let rules = format!("[[rule]]\nmethod = 'LIST'\nnth = {third_and_later:?}\naction = 'stall'");
    let (proxy, proxied) = behind_with_short_timeouts(&queue, &rules).await;
    let error = consumer_builder(&proxied).open().await.unwrap_err();
    assert!(is_stall(&error), "{error}");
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
        let faulty = five_batches(&rules, DEADLINE).await;
        let options = RetentionOptions {
            clear_append_only: true,
            ..compaction(5)
        };
        let round = unhedged(&faulty.queue).maintain(&options).await;
        assert_eq!(
            round.as_ref().ok().map(|round| round.compacted_files),
            expected,
            "{round:?}"
        );
    }
}
