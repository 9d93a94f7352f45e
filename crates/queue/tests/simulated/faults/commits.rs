//! Each message is committed and received exactly once, or its producer reports an error.

use std::time::Duration;

use s3mq_queue::{Error, ErrorKind, Queue};
use tokio::task::JoinSet;

use super::proxy::behind_with_short_timeouts;
use super::{Faulty, commits, file_gets, gets_of_entry, is_failed_request, rule};
use crate::common::TestStore;
use crate::support::*;

/// Whether producers use group commit.
#[derive(Clone, Copy, PartialEq)]
enum Committing {
    Alone,
    InGroup,
}

/// Sends numbered batches one after the other, and the end of the stream.
async fn send_stream(queue: Queue, batches: usize, committing: Committing) -> ProducerReport {
    let mut builder = writing(&queue).id(7).checkpoint_interval(0);
    if committing == Committing::InGroup {
        let interval = Duration::from_millis(20);
        builder = builder.group_commit(true).commit_interval(interval);
    }
    let producer = ReportingProducer::open(builder).await;
    producer.send_each(batches).await
}

/// Runs `producers` with one id beside a consumer, and compares what was sent, stored and received.
async fn exactly_once(
    rules: &str,
    producers: usize,
    batches: usize,
    committing: Committing,
) -> Vec<ProducerReport> {
    let faulty = Faulty::new(rules, Duration::from_secs(30)).await;
    let mut consumer = open_consumer(&faulty.queue).await;
    let mut sending = JoinSet::new();
    for _ in 0..producers {
        sending.spawn(send_stream(faulty.queue.clone(), batches, committing));
    }
    let (reports, received) = tokio::join!(sending.join_all(), receive(&mut consumer, producers));

    let sequences: Vec<i64> = (0..batches as i64 * 10).collect();
    let stored = faulty.stored_sequences().await;
    assert_eq!(stored.len(), producers);
    assert_eq!(received.by_epoch.len(), producers);
    for ProducerReport { epoch, totals, .. } in &reports {
        assert_eq!(stored[epoch], sequences);
        assert_eq!(received.by_epoch[epoch], whole_stream(batches));
        assert_eq!(totals.messages, sequences.len() as u64);
        if committing == Committing::Alone {
            assert_eq!(totals.commits, batches as u64 + 1, "{totals:?}");
        }
    }

    // Version 0 creates the table, and each commit adds one version.
    let commits: u64 = reports.iter().map(|report| report.totals.commits).sum();
    assert_eq!(faulty.log().await.last().unwrap()["version"], commits);
    faulty.assert_all_fired();
    reports
}

/// A rule for the GETs of all log entries.
fn entry_gets(fault: &str) -> String {
    rule("GET", "*/_delta_log/*.json", fault)
}

/// Writes a test for each name, in which one producer, two producers and a group meet its rules.
macro_rules! exactly_once {
    ($($name:ident: $rules:expr,)+) => {
        $(#[s3mq_testkit::test]
        async fn $name() {
            for producers in [1, 2] {
                exactly_once(&$rules, producers, 12, Committing::Alone).await;
            }
            exactly_once(&$rules, 3, 12, Committing::InGroup).await;
        })+
    };
}

exactly_once!(
    commits_that_are_reset_before:
        commits("nth = [1, 3, 4, 8]\naction = 'reset'"),
    commits_that_are_reset_after:
        commits("nth = [1, 3, 5, 6, 9]\naction = 'apply-then-reset'"),
    commits_that_are_answered_500_after:
        commits("nth = [1, 3, 5, 6]\naction = 'apply-then-status'\nstatus = 500"),
    commits_that_are_answered_503_after:
        commits("nth = [3, 5, 6]\naction = 'apply-then-status'\nstatus = 503"),
    commits_that_are_answered_409_after:
        commits("nth = [3, 5, 6]\naction = 'apply-then-status'\nstatus = 409"),
    commits_that_are_answered_412_after:
        commits("nth = [3, 5, 6]\naction = 'apply-then-status'\nstatus = 412"),
    commits_that_are_answered_304_after:
        commits("nth = [3, 5, 6]\naction = 'apply-then-status'\nstatus = 304"),
    commits_that_are_answered_400_after:
        commits("nth = [1, 3, 5, 6]\naction = 'apply-then-status'\nstatus = 400"),
    conflicts_that_are_answered_304:
        commits("after = 0.0\nevery = 2\naction = 'apply-then-status'\nstatus = 304"),
    conflicts_that_are_answered_409:
        commits("every = 3\naction = 'apply-then-status'\nstatus = 409"),
    commits_that_are_answered_409_and_not_made:
        commits("nth = [3, 5, 6, 9]\naction = 'status'\nstatus = 409"),
    commits_that_are_answered_412_and_not_made:
        commits("nth = [3, 5, 6, 9]\naction = 'status'\nstatus = 412"),
    commits_that_are_answered_304_and_not_made:
        commits("nth = [3, 5, 6, 9]\naction = 'status'\nstatus = 304"),
    commits_that_are_throttled:
        commits("nth = [2, 3, 4, 9]\naction = 'status'\nstatus = 429"),
    commits_that_meet_a_storm:
        commits("probability = 0.5\ntimes = 40\naction = 'status'\nstatus = 503"),
    commits_that_stall_beyond_their_timeout:
        commits("nth = [3, 6]\naction = 'stall'\nseconds = 3"),
    commits_that_come_late:
        commits("every = 3\naction = 'delay'\ndelay_ms = 200"),
    entries_that_are_seen_late:
        entry_gets("action = 'hide'\nreads = 3"),
    entries_that_cannot_be_read_at_first:
        entry_gets("every = 4\naction = 'status'\nstatus = 500"),
    entries_that_are_cut_off:
        entry_gets("every = 5\naction = 'truncate'\nbytes = 100"),
    an_entry_that_is_cut_off_and_then_not_there:
        gets_of_entry(2, "times = 1\naction = 'truncate'\nbytes = 100")
            + &gets_of_entry(2, "action = 'hide'\nreads = 1"),
    files_that_are_cut_off:
        file_gets("every = 3\naction = 'truncate'\nbytes = 50"),
    files_that_are_reset:
        file_gets("every = 3\naction = 'reset'")
            + &rule("PUT", "*.parquet", "every = 4\naction = 'apply-then-reset'"),
    listings_that_fail:
        "[[rule]]\nmethod = 'LIST'\nevery = 2\naction = 'status'\nstatus = 503",
    everything_at_once:
        "[[rule]]\nmethod = ['GET', 'PUT', 'LIST']\nprobability = 0.15\n\
         action = 'status'\nstatus = 503\n\
         [[rule]]\nmethod = 'PUT'\nprobability = 0.2\naction = 'apply-then-reset'\n\
         [[rule]]\nprobability = 0.1\naction = 'reset'",
);

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn eight_producers_whose_answers_get_lost_commit_everything_once() {
    let rules = [
        commits("probability = 0.15\naction = 'apply-then-reset'"),
        commits("probability = 0.1\naction = 'reset'"),
        commits("probability = 0.1\naction = 'apply-then-status'\nstatus = 500"),
        commits("probability = 0.1\naction = 'status'\nstatus = 409"),
    ];

    let reports = exactly_once(&rules.concat(), 8, 25, Committing::Alone).await;

    for ProducerReport { totals, .. } in reports {
        assert!(totals.conflicts > 0, "{totals:?}");
        assert!(totals.commit_retries > 0, "{totals:?}");
    }
}

/// How a producer has failed.
#[derive(Debug)]
struct Failure {
    /// How many messages the producer reported as committed.
    confirmed: u64,
    /// How many messages the table has.
    stored: usize,
    error: Error,
}

/// Commits one message after the other until the producer fails.
async fn send_until_failure(rules: &str) -> Failure {
    let faulty = Faulty::new(rules, Duration::from_secs(2)).await;
    let producer = open_producer(&faulty.queue, 0).await;
    let mut confirmed = 0;
    loop {
        let confirmation = producer.send("x").await.unwrap();
        let Ok(version) = in_time(confirmation.version()).await else {
            break;
        };
        confirmed += 1;
        assert_eq!(version, confirmed);
    }
    let error = producer.close().await.unwrap_err();
    assert_eq!(producer.committed_messages(), confirmed);
    faulty.assert_all_fired();

    let streams = faulty.stored_sequences().await;
    let sequences: Vec<_> = streams.into_values().flatten().collect();
    let stored = sequences.len();
    assert_eq!(sequences, (0..stored as i64).collect::<Vec<_>>());
    Failure {
        confirmed,
        stored,
        error,
    }
}

/// Whether the producer gave up on the commit of version 5, on a request or on the store. Which of
/// these it reports depends on what else the store answered.
fn gave_up(error: &Error) -> bool {
    let text = error.to_string();
    text.starts_with("the commit of version 5 failed after")
        || is_failed_request(error)
        || is_stall(error)
}

#[s3mq_testkit::test]
async fn a_producer_that_gives_up_has_told_the_truth() {
    // The first match is the table's creation, so four batches come through.
    let from_the_sixth_on: Vec<_> = (6..400).collect();
    let later_commits = |fault: &str| commits(&format!("nth = {from_the_sixth_on:?}\n{fault}"));

    for refused in [
        "action = 'status'\nstatus = 503",
        "action = 'reset'",
        "action = 'status'\nstatus = 409",
    ] {
        let end = send_until_failure(&later_commits(refused)).await;
        assert_eq!(end.confirmed, 4, "{refused}: {end:?}");
        assert_eq!(end.stored, 4, "{refused}: {end:?}");
        assert!(gave_up(&end.error), "{refused}: {end:?}");
    }

    let end = send_until_failure(&later_commits("action = 'status'\nstatus = 403")).await;
    assert_eq!(end.confirmed, 4, "{end:?}");
    assert_eq!(end.stored, 4, "{end:?}");
    assert_error(
        &end.error,
        ErrorKind::Other,
        "the commit of version 5 failed after 1 attempt",
    );

    // If the entry can't be read either, the commit's outcome is unknown.
    let unreadable = gets_of_entry(5, "times = 1\naction = 'status'\nstatus = 403");
    let lost = later_commits("action = 'apply-then-status'\nstatus = 400");
    let end = send_until_failure(&(lost + &unreadable)).await;
    assert_eq!(end.confirmed, 4, "{end:?}");
    assert_eq!(end.stored, 5, "{end:?}");
    let text = end.error.to_string();
    assert!(text.contains("so the commit may have succeeded"), "{text}");

    // The fifth batch is committed, but the producer never learns that, and reports an unknown
    // outcome.
    for lost in [
        "action = 'apply-then-reset'",
        "action = 'apply-then-status'\nstatus = 500",
    ] {
        let end = send_until_failure(&later_commits(lost)).await;
        assert_eq!(end.confirmed, 4, "{lost}: {end:?}");
        assert_eq!(end.stored, 5, "{lost}: {end:?}");
        assert!(gave_up(&end.error), "{lost}: {end:?}");
    }
}

/// By the time the producer checks a version that the store refused, another producer has committed
/// that version.
#[s3mq_testkit::test]
#[ignore = "slow"]
async fn a_producer_that_is_refused_while_others_commit_soon_says_so() {
    for (status, code) in [(400, "InvalidRequest"), (403, "AccessDenied")] {
        let store = TestStore::embedded().await;
        let queue = new_queue(&store, "refused");
        let other = producer_builder(&queue, 0)
            .checkpoint_interval(0)
            .open()
            .await
            .unwrap();
        let slow = commits("action = 'delay'\ndelay_ms = 200");
        let refused = commits(&format!("action = 'status'\nstatus = {status}"));
        let (_proxy, proxied) = behind_with_short_timeouts(&queue, &(slow + &refused)).await;
        let producer = open_producer(&proxied, 0).await;
        let others = tokio::spawn(async move {
            loop {
                commit_batches(&other, 1).await;
            }
        });

        producer.send("x").await.unwrap();
        let error = producer.close().await.unwrap_err();
        others.abort();

        assert!(error.to_string().starts_with("the commit of"), "{error}");
        assert_error(&error, ErrorKind::Other, "failed after 5 attempts");
        assert!(error.to_string().contains(code), "{error}");
    }
}

#[s3mq_testkit::test]
async fn every_call_after_a_producers_failure_returns_it() {
    let rules = rule("PUT", "*.parquet", "action = 'status'\nstatus = 403");
    let faulty = Faulty::new(&rules, DEADLINE).await;
    let producer = open_producer(&faulty.queue, 0).await;
    let first = loop {
        if let Err(error) = producer.send("a").await {
            break error.to_string();
        }
    };
    assert_eq!(producer.send("b").await.unwrap_err().to_string(), first);
    assert_eq!(producer.close().await.unwrap_err().to_string(), first);
}
