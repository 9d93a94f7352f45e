//! Delays by fault rules, seen from a client.

use std::time::Duration;

use s3mq_testkit::elapsed;
use tokio::time::{sleep, timeout};

use super::stopwatch;
use crate::tests::faults::with_rules;
use crate::tests::{BUCKET, TestServer};

const ENTRY: &str = "q/_delta_log/00000000000000000000.json";
const DATA: &str = "q/part-1.parquet";

/// The kinds of requests that a queue makes.
const DATA_PUT: &str = "method = 'PUT'\nkey = '*/part-*.parquet'";
const COMMIT_PUT: &str = "method = 'PUT'\nkey = '*/_delta_log/*.json'";
const COMMIT_GET: &str = "method = 'GET'\nkey = '*/_delta_log/*.json'";
const DATA_GET: &str = "method = 'GET'\nkey = '*/part-*.parquet'";
const LIST: &str = "method = 'LIST'";

async fn with_delay(kind: &str, delay: Duration) -> TestServer {
    let rule = format!(
        "[[rule]]\n{kind}\naction = 'delay'\ndelay_ms = {}",
        delay.as_millis()
    );
    with_rules(&rule).await
}

#[s3mq_testkit::test]
async fn a_delay_affects_only_matching_requests() {
    let s = with_delay(COMMIT_PUT, Duration::from_secs(600)).await;
    let moment = Duration::from_millis(300);
    assert!(timeout(moment, s.put(ENTRY, "entry")).await.is_err());
    s.put(DATA, "data").await;
    s.put(
        "q/_delta_log/00000000000000000007.checkpoint.parquet",
        "checkpoint",
    )
    .await;
    assert_eq!(s.get(DATA).await.unwrap(), "data");
    // The delayed write never took effect, and holds nothing that a read of its key would need.
    assert_eq!(s.get(ENTRY).await, None);
    s.sdk.list_objects_v2().bucket(BUCKET).send().await.unwrap();
    assert_eq!(elapsed(), moment, "another request was delayed");
}

#[s3mq_testkit::test]
async fn requests_of_every_kind_take_their_delay() {
    let delay = Duration::from_millis(50);
    for kind in [DATA_PUT, COMMIT_PUT, COMMIT_GET, DATA_GET, LIST] {
        let s = with_delay(kind, delay).await;
        let mut lap_ms = stopwatch();
        let mut takes = |request: &str| {
            let expected_ms = if request == kind {
                delay.as_millis()
            } else {
                0
            };
            assert_eq!(lap_ms(), expected_ms, "{request}");
        };

        s.put(DATA, "data").await;
        takes(DATA_PUT);

        assert_eq!(s.get(ENTRY).await, None);
        takes(COMMIT_GET);

        s.put(ENTRY, "entry").await;
        takes(COMMIT_PUT);

        assert_eq!(s.get(ENTRY).await.unwrap(), "entry");
        takes(COMMIT_GET);

        assert_eq!(s.get(DATA).await.unwrap(), "data");
        takes(DATA_GET);

        s.sdk.list_objects_v2().bucket(BUCKET).send().await.unwrap();
        takes(LIST);
    }
}

#[s3mq_testkit::test]
async fn a_write_takes_effect_after_its_delay_and_a_read_finds_what_was_there_before_it() {
    let delay = Duration::from_millis(800);
    let moment = Duration::from_millis(200);
    let amid_the_delay = async |s: &TestServer| {
        sleep(moment).await;
        assert_eq!(s.server.fault_counts()[0].fired, 1);
    };

    let s = with_delay("key = 'slow'", delay).await;
    // The read comes while the write waits.
    let (_, early) = tokio::join!(s.put("slow", "1"), async {
        amid_the_delay(&s).await;
        s.get("slow").await
    });
    assert_eq!(early, None);
    assert_eq!(elapsed(), delay + moment);

    // The write takes effect while the read's answer waits.
    let s = with_delay("key = 'slow'\nmethod = 'GET'", delay).await;
    let (late, _) = tokio::join!(s.get("slow"), async {
        amid_the_delay(&s).await;
        s.put("slow", "1").await
    });
    assert_eq!(late, None);
}
