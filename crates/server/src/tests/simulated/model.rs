//! A latency model, seen from a client.

use std::time::Duration;

use s3mq_testkit::elapsed;
use tokio::time::sleep;

use super::stopwatch;
use crate::tests::{BUCKET, TestServer, config};
use crate::{Config, Model};

/// Constant times, far apart, in milliseconds; bodies of PUT and GET at 100 kB/s.
const TIMES_MS: [(&str, u64); 7] = [
    ("get", 60),
    ("get-absent", 20),
    ("head", 25),
    ("put", 40),
    ("put-conditional", 200),
    ("list", 35),
    ("delete", 30),
];

async fn with_model() -> TestServer {
    let tables = TIMES_MS.map(|(name, ms)| {
        let bandwidth = if ["get", "put"].contains(&name) {
            "bytes_per_second = 100_000\n"
        } else {
            ""
        };
        format!("[operations.{name}]\np50_ms = {ms}\np99_ms = {ms}\n{bandwidth}")
    });
    let model = Some(Model::parse(&format!("name = 'constant'\n{}", tables.concat())).unwrap());
    TestServer::start(Config {
        model,
        ..config(None)
    })
    .await
}

#[s3mq_testkit::test]
async fn requests_take_the_time_of_their_operation_and_that_of_their_body() {
    let s = with_model().await;
    let mut lap_ms = stopwatch();

    assert_eq!(s.get("key").await, None);
    assert_eq!(lap_ms(), 20);

    s.put("key", "small").await;
    // Five bytes take 0.05 ms, which the simulated clock rounds up.
    assert_eq!(lap_ms(), 41);

    assert_eq!(s.get("key").await.unwrap(), "small");
    assert_eq!(lap_ms(), 61);

    s.put("key", "x".repeat(10_000)).await;
    assert_eq!(lap_ms(), 140);

    s.get("key").await.unwrap();
    assert_eq!(lap_ms(), 160);

    s.sdk
        .head_object()
        .bucket(BUCKET)
        .key("key")
        .send()
        .await
        .unwrap();
    assert_eq!(lap_ms(), 25);

    s.sdk.list_objects_v2().bucket(BUCKET).send().await.unwrap();
    assert_eq!(lap_ms(), 35);

    s.sdk
        .put_object()
        .bucket(BUCKET)
        .key("new")
        .if_none_match("*")
        .send()
        .await
        .unwrap();
    assert_eq!(lap_ms(), 200);

    s.sdk
        .put_object()
        .bucket(BUCKET)
        .key("new")
        .if_none_match("*")
        .send()
        .await
        .unwrap_err();
    assert_eq!(lap_ms(), 200);

    s.sdk
        .delete_object()
        .bucket(BUCKET)
        .key("new")
        .send()
        .await
        .unwrap();
    assert_eq!(lap_ms(), 30);
}

#[s3mq_testkit::test]
async fn a_write_takes_effect_within_its_time() {
    let s = with_model().await;
    let put = s
        .sdk
        .put_object()
        .bucket(BUCKET)
        .key("entry")
        .if_none_match("*")
        .body("entry".to_owned().into_bytes().into());
    let acknowledged = async {
        put.send().await.unwrap();
        elapsed().as_millis()
    };
    // Each read looks for the object 10 ms after it was sent. The write takes effect after 100 ms.
    let is_there_at = async |ms: u64| {
        sleep(Duration::from_millis(ms - 10)).await;
        s.get("entry").await.is_some()
    };
    assert_eq!(
        tokio::join!(is_there_at(99), is_there_at(101), acknowledged),
        (false, true, 200)
    );
}

#[s3mq_testkit::test]
async fn of_many_writers_of_one_key_one_succeeds_under_a_model_too() {
    let s = with_model().await;
    let writers = (0..8).map(|_| {
        s.sdk
            .put_object()
            .bucket(BUCKET)
            .key("entry")
            .if_none_match("*")
            .send()
    });
    let answers = futures::future::join_all(writers).await;
    assert_eq!(answers.iter().filter(|answer| answer.is_ok()).count(), 1);
}
