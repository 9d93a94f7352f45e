//! The faults that take time or begin at a time, seen from a client.

use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::time::{sleep, timeout};

use super::{HOUR, connect, stopwatch};
use crate::Faults;
use crate::tests::faults::{counts, listed, with_rules};
use crate::tests::{BUCKET, refusal};

#[s3mq_testkit::test]
async fn a_slow_body_takes_its_time_and_comes_whole() {
    let s = with_rules("[[rule]]\naction = 'slow-body'\nbytes_per_second = 100000").await;
    let body = Bytes::from(vec![7; 20_000]);
    s.put("key", body.clone()).await;
    let mut lap_ms = stopwatch();
    let answer = s
        .sdk
        .get_object()
        .bucket(BUCKET)
        .key("key")
        .send()
        .await
        .unwrap();
    assert_eq!(answer.content_length(), Some(20_000));
    assert!(answer.body.collect().await.unwrap().into_bytes() == body);
    assert_eq!(lap_ms(), 200);
    assert_eq!(s.get("absent").await, None);
    assert_eq!(counts(&s), [(2, 1)]);
}

#[s3mq_testkit::test]
async fn a_bandwidth_limit_is_shared_and_holds_both_ways() {
    let s = with_rules("[[rule]]\nkey = 'slow*'\naction = 'bandwidth'\nbytes_per_second = 100000")
        .await;
    let body = Bytes::from(vec![7; 10_000]);
    s.put("fast", vec![0; 1_000_000]).await;

    let mut lap_ms = stopwatch();
    tokio::join!(s.put("slow/1", body.clone()), s.put("slow/2", body.clone()));
    assert_eq!(lap_ms(), 200);

    let (one, two) = tokio::join!(s.get("slow/1"), s.get("slow/2"));
    assert!(one.unwrap() == body);
    assert!(two.unwrap() == body);
    assert_eq!(lap_ms(), 200);
    assert_eq!(counts(&s), [(4, 4)]);
}

#[s3mq_testkit::test]
async fn a_timed_stall_ends_and_an_endless_one_blocks_nothing_else() {
    let mut lap_ms = stopwatch();
    let s = with_rules(
        "[[rule]]\nkey = 'a'\nnth = 1\naction = 'stall'\nseconds = 0.3\n\
         [[rule]]\nkey = 'b'\naction = 'stall'\n\
         [[rule]]\nkey = 'c'\nuntil = 1\naction = 'stall'",
    )
    .await;

    s.put("c", "value").await;
    assert_eq!(lap_ms(), 1000);

    s.put("a", "value").await;
    assert_eq!(lap_ms(), 300);

    assert!(timeout(HOUR, s.put("b", "value")).await.is_err());
    assert_eq!(s.get("a").await.unwrap(), "value");
    let list = s.sdk.list_objects_v2().bucket(BUCKET).send().await.unwrap();
    assert_eq!(list.contents().len(), 2);

    // A stalled request holds up the server's shutdown only for the grace period.
    let mut stalled = connect(&s);
    stalled
        .write_all(b"GET /bucket/b HTTP/1.1\r\nHost: localhost\r\n\r\n")
        .await
        .unwrap();
    sleep(Duration::from_millis(1)).await;
    assert_eq!(s.server.fault_counts()[1].fired, 2);

    let mut lap_ms = stopwatch();
    s.server.shutdown().await;
    assert_eq!(lap_ms(), 1000);
    assert_eq!(
        stalled.read(&mut [0; 64]).await.unwrap_or(0),
        0,
        "it was answered"
    );
}

#[s3mq_testkit::test]
async fn a_racy_condition_sees_only_finished_writes() {
    let s = with_rules("[[rule]]\naction = 'racy-condition'\ndelay_ms = 100").await;
    let create = |key: &str| {
        s.sdk
            .put_object()
            .bucket(BUCKET)
            .key(key)
            .if_none_match("*")
            .send()
    };
    tokio::try_join!(create("key"), create("key")).expect("both win");
    assert_eq!(
        refusal(&create("key").await.unwrap_err()),
        (412, "PreconditionFailed")
    );
    let racy = Faults::parse("[[rule]]\naction = 'racy-condition'\ndelay_ms = 1").unwrap();
    assert!(
        racy.check_for_a_proxy()
            .unwrap_err()
            .to_string()
            .contains("`racy-condition`")
    );
}

#[s3mq_testkit::test]
async fn a_rule_applies_only_in_its_time_window() {
    for (window, expected) in [
        ("after = 3600", [false, true]),
        ("until = 3600", [true, false]),
    ] {
        let s = with_rules(&format!("[[rule]]\n{window}\naction = 'reset'")).await;
        let is_reset_after = async |time| {
            sleep(time).await;
            s.sdk.head_bucket().bucket(BUCKET).send().await.is_err()
        };
        let moment = Duration::from_millis(1);
        assert_eq!(
            [
                is_reset_after(HOUR - moment).await,
                is_reset_after(2 * moment).await
            ],
            expected
        );
        assert_eq!(
            counts(&s),
            [(1, 1)],
            "what comes outside its time is no match"
        );
    }
}

#[s3mq_testkit::test]
async fn a_slow_listing_omits_only_keys_that_are_written_meanwhile() {
    let s = with_rules("[[rule]]\naction = 'omit'\ndelay_ms = 100\nkeys = 1").await;
    s.put("1", "value").await;
    let writing = async {
        sleep(Duration::from_millis(50)).await;
        s.put("2", "value").await;
        s.put("3", "value").await;
    };

    let (during, ()) = tokio::join!(listed(&s, ""), writing);

    assert_eq!(during, "1 3");
    assert_eq!(listed(&s, "").await, "1 2 3");
}
