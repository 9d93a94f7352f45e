//! How long a server takes to stop.

use bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{connect, stopwatch};
use crate::tests::TestServer;
use crate::tests::limits::{answer, presigned};

#[s3mq_testkit::test]
async fn shutdown_ends_with_connections_open() {
    let s = TestServer::in_memory().await;
    s.put("key", "value").await;
    let address = s.server.address;

    // This connection stays open after a request, as those in a client's pool do.
    let mut pooled = connect(&s);
    pooled
        .write_all(b"GET /bucket/key HTTP/1.1\r\nHost: localhost\r\n\r\n")
        .await
        .unwrap();

    // This connection never sends anything.
    let mut idle = connect(&s);

    // This connection stops in the middle of a body.
    let path = presigned(&s, "PUT").await;
    let head = format!("PUT {path} HTTP/1.1\r\nHost: {address}\r\nContent-Length: 10\r\n\r\nhalf");
    let mut stuck = connect(&s);
    stuck.write_all(head.as_bytes()).await.unwrap();

    // The unfinished write doesn't block other requests for its key.
    s.put("key", "another").await;
    assert_eq!(s.get("key").await, Some(Bytes::from("another")));

    let mut lap_ms = stopwatch();
    s.server.shutdown().await;

    assert!(s3mq_testkit::connect(address).is_none(), "still listening");
    assert!(answer(&mut pooled).await.starts_with("HTTP/1.1 403 "));
    assert_eq!(
        idle.read(&mut [0]).await.unwrap_or(0),
        0,
        "the idle connection is still open"
    );
    assert_eq!(
        stuck.read(&mut [0]).await.unwrap_or(0),
        0,
        "the stuck request was answered"
    );
    assert_eq!(lap_ms(), 1000, "requests in flight get a second");
}
