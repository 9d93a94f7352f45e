//! The faults that take no time, seen from a client.

use bytes::Bytes;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::super::{Faults, Server};
use super::{BUCKET, Config, TestServer, refusal, sdk};

/// A server with these rules, whose client doesn't retry.
pub(super) async fn with_rules(rules: &str) -> TestServer {
    let faults = Some(Faults::parse(rules).unwrap());
    TestServer::start(Config {
        faults,
        ..Config::in_memory(BUCKET)
    })
    .await
}

pub(super) fn counts(s: &TestServer) -> Vec<(u64, u64)> {
    s.server
        .fault_counts()
        .iter()
        .map(|count| (count.matched, count.fired))
        .collect()
}

/// Sends a PUT, and asserts that it gets no answer.
async fn fails_to_put(s: &TestServer, key: &str, body: &'static str) {
    let put = s
        .sdk
        .put_object()
        .bucket(BUCKET)
        .key(key)
        .body(Bytes::from(body).into())
        .send()
        .await;
    assert!(put.unwrap_err().raw_response().is_none(), "it was answered");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_status_is_answered_as_s3_would_and_nothing_is_written() {
    let cases = [
        ("status = 500", (500, "InternalError")),
        ("status = 503", (503, "SlowDown")),
        ("status = 429", (429, "TooManyRequests")),
        ("status = 403\ncode = 'ExpiredToken'", (403, "ExpiredToken")),
        ("status = 409", (409, "ConditionalRequestConflict")),
        ("status = 418\ncode = 'Teapot'", (418, "Teapot")),
    ];

    for (rule, expected) in cases {
        let s = with_rules(&format!(
            "[[rule]]\naction = 'status'\nnth = [1, 2]\n{rule}"
        ))
        .await;

        // The body is larger than a connection's buffers.
        let body = Bytes::from(vec![0; 9 << 20]);
        let put = s
            .sdk
            .put_object()
            .bucket(BUCKET)
            .key("key")
            .body(body.into())
            .send()
            .await
            .unwrap_err();
        assert_eq!(refusal(&put), expected);

        let head = s
            .sdk
            .head_object()
            .bucket(BUCKET)
            .key("key")
            .send()
            .await
            .unwrap_err();
        assert_eq!(head.raw_response().unwrap().status().as_u16(), expected.0);

        assert_eq!(s.get("key").await, None);
        assert_eq!(counts(&s), [(3, 2)]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_304_has_no_body() {
    let s = with_rules("[[rule]]\naction = 'status'\nstatus = 304").await;
    let put = s
        .sdk
        .put_object()
        .bucket(BUCKET)
        .key("key")
        .send()
        .await
        .unwrap_err();
    assert_eq!(put.raw_response().unwrap().status().as_u16(), 304);
    assert_eq!(put.raw_response().unwrap().body().bytes(), Some(&b""[..]));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reset_comes_before_the_write() {
    let s = with_rules("[[rule]]\nmethod = 'PUT'\nnth = 1\naction = 'reset'").await;
    fails_to_put(&s, "key", "value").await;
    assert_eq!(s.get("key").await, None);
    s.put("key", "value").await;
    assert_eq!(s.get("key").await.unwrap(), "value");
    assert_eq!(counts(&s), [(2, 1)]);
}

/// The client's system sees a reset, not an orderly close.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reset_sends_tcp_rst() {
    let s = with_rules("[[rule]]\naction = 'reset'").await;
    let mut stream = TcpStream::connect(s.server.address).await.unwrap();
    stream
        .write_all(b"GET /bucket/key HTTP/1.1\r\nHost: localhost\r\n\r\n")
        .await
        .unwrap();
    let error = stream.read(&mut [0; 64]).await.unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_can_apply_and_lose_its_response() {
    let s = with_rules(
        "[[rule]]\nmethod = 'PUT'\nnth = 1\naction = 'apply-then-reset'\n\
         [[rule]]\nmethod = 'PUT'\nnth = 2\naction = 'apply-then-status'\nstatus = 500",
    )
    .await;

    fails_to_put(&s, "a", "reset").await;
    assert_eq!(s.get("a").await.unwrap(), "reset");

    let body = Bytes::from("refused");
    let put = s
        .sdk
        .put_object()
        .bucket(BUCKET)
        .key("b")
        .body(body.into())
        .send()
        .await
        .unwrap_err();
    assert_eq!(refusal(&put), (500, "InternalError"));
    assert_eq!(s.get("b").await.unwrap(), "refused");

    let again = s
        .sdk
        .put_object()
        .bucket(BUCKET)
        .key("a")
        .if_none_match("*")
        .send()
        .await
        .unwrap_err();
    assert_eq!(refusal(&again), (412, "PreconditionFailed"));

    assert_eq!(counts(&s), [(3, 1), (3, 1)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_byte_of_a_body_can_be_corrupt() {
    for offset in [0, 300_000, 1_000_000] {
        let s = with_rules(&format!("[[rule]]\naction = 'corrupt'\noffset = {offset}")).await;
        s.put("key", Bytes::from(vec![0; 1_000_000])).await;
        let answer = s
            .sdk
            .get_object()
            .bucket(BUCKET)
            .key("key")
            .send()
            .await
            .unwrap();
        let body = answer.body.collect().await.unwrap().to_vec();
        let changed: Vec<_> = (0..1_000_000).filter(|at| body[*at] != 0).collect();
        assert_eq!(
            changed,
            Vec::from_iter((offset < 1_000_000).then_some(offset))
        );
        assert_eq!(counts(&s), [(1, changed.len() as u64)]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_body_can_break_off() {
    for bytes in [0, 1, 7, 300_000, 999_999] {
        let s = with_rules(&format!("[[rule]]\naction = 'truncate'\nbytes = {bytes}")).await;
        let body: Bytes = (0..1_000_000).map(|n| n as u8).collect();
        s.put("key", body.clone()).await;

        let mut answer = s
            .sdk
            .get_object()
            .bucket(BUCKET)
            .key("key")
            .send()
            .await
            .unwrap();
        assert_eq!(
            answer.content_length(),
            Some(1_000_000),
            "the promise is whole"
        );

        let mut got = Vec::new();
        let mut failed = false;
        while let Some(chunk) = answer.body.next().await {
            match chunk {
                Ok(chunk) => got.extend_from_slice(&chunk),
                Err(_) => {
                    failed = true;
                    break;
                }
            }
        }

        assert!(failed, "{} bytes of {bytes}", got.len());
        assert!(got == body[..bytes], "{} bytes of {bytes}", got.len());

        // An object that is shorter, or absent, has nothing to cut off.
        s.put("key", &b"short"[..bytes.min(5)]).await;
        assert_eq!(s.get("key").await.unwrap().len(), bytes.min(5));
        assert_eq!(s.get("absent").await, None);
        assert_eq!(counts(&s), [(3, 1)]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_condition_can_be_ignored() {
    let s = with_rules("[[rule]]\naction = 'ignore-condition'\nkey = 'a'").await;

    for key in ["a", "b"] {
        s.put(key, "old").await;

        let put = s
            .sdk
            .put_object()
            .bucket(BUCKET)
            .key(key)
            .body(Bytes::from("new").into());
        let put = put.if_none_match("*").send().await;
        assert_eq!(put.is_ok(), key == "a", "{key}");
        assert_eq!(
            s.get(key).await.unwrap(),
            if key == "a" { "new" } else { "old" }
        );

        let delete = s
            .sdk
            .delete_object()
            .bucket(BUCKET)
            .key(key)
            .if_match("\"other\"")
            .send()
            .await;
        assert_eq!(delete.is_ok(), key == "a", "{key}");
    }

    assert_eq!(counts(&s), [(3, 3)]);
}

/// The keys and common prefixes of a listing.
pub(super) async fn listed(s: &TestServer, delimiter: &str) -> String {
    let list = s
        .sdk
        .list_objects_v2()
        .bucket(BUCKET)
        .delimiter(delimiter)
        .send()
        .await
        .unwrap();
    let keys = list.contents().iter().filter_map(|object| object.key());
    let names: Vec<_> = keys
        .chain(list.common_prefixes().iter().filter_map(|one| one.prefix()))
        .collect();
    assert_eq!(list.key_count(), Some(names.len() as i32));
    names.join(" ")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_listing_can_omit_keys_by_a_pattern() {
    let s = with_rules("[[rule]]\naction = 'omit'\nlisted = 'a&/*'\ntimes = 2").await;
    s.put("b", "value").await;
    assert_eq!(
        listed(&s, "").await,
        "b",
        "there is nothing to omit, and that doesn't count"
    );
    tokio::join!(s.put("a&/1", "value"), s.put("a&/2", "value"));
    assert_eq!([listed(&s, "").await, listed(&s, "/").await], ["b", "b"]);
    assert_eq!(listed(&s, "").await, "a&/1 a&/2 b");
    assert_eq!(counts(&s), [(4, 2)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overwritten_keys_take_turns_at_being_omitted_also_by_a_proxy() {
    let behind = TestServer::in_memory().await;
    let faults =
        Some(Faults::parse("[[rule]]\naction = 'omit'\noverwritten = true\nkeys = 1").unwrap());
    let upstream = behind.server.endpoint().parse().unwrap();
    let server = Server::start(Config {
        faults,
        ..Config::proxy(upstream)
    })
    .await
    .unwrap();
    let s = TestServer {
        sdk: sdk(&server, behind.server.credentials()),
        server,
        dir: None,
    };

    for key in ["a", "a", "b"] {
        s.put(key, "value").await;
    }
    let put = |key| s.sdk.put_object().bucket(BUCKET).key(key);
    put("b").if_none_match("*").send().await.unwrap_err();
    put("c")
        .if_match(behind.put("c", "value").await)
        .send()
        .await
        .unwrap();

    assert_eq!(listed(&s, "").await, "b c");
    assert_eq!(listed(&s, "").await, "a b");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_can_be_hidden_from_its_first_readers() {
    let s = with_rules("[[rule]]\naction = 'hide'\nreads = 2").await;
    assert_eq!(
        s.get("key").await,
        None,
        "it isn't there yet, and that doesn't count"
    );

    s.put("key", "value").await;
    // The condition of a write sees the hidden object.
    let put = s
        .sdk
        .put_object()
        .bucket(BUCKET)
        .key("key")
        .if_none_match("*")
        .send()
        .await
        .unwrap_err();
    assert_eq!(refusal(&put), (412, "PreconditionFailed"));

    assert_eq!(s.get("key").await, None);
    let head = s
        .sdk
        .head_object()
        .bucket(BUCKET)
        .key("key")
        .send()
        .await
        .unwrap_err();
    assert_eq!(head.raw_response().unwrap().status().as_u16(), 404);
    assert_eq!(s.get("key").await.unwrap(), "value");
    assert_eq!(counts(&s), [(4, 2)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_list_rule_matches_the_prefix() {
    let s = with_rules("[[rule]]\nmethod = 'LIST'\nkey = 'a b/*'\naction = 'status'\nstatus = 500")
        .await;
    let list = |prefix: &str| s.sdk.list_objects_v2().bucket(BUCKET).prefix(prefix).send();
    assert_eq!(
        refusal(&list("a b/c").await.unwrap_err()),
        (500, "InternalError")
    );
    list("a").await.unwrap();
    s.put("a b/c", "value").await;
    assert_eq!(s.get("a b/c").await.unwrap(), "value");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn awkward_keys_are_matched_decoded() {
    let s = with_rules("[[rule]]\nkey = 'ü /%*'\naction = 'status'\nstatus = 500").await;
    let put = s
        .sdk
        .put_object()
        .bucket(BUCKET)
        .key("ü /%2e")
        .send()
        .await
        .unwrap_err();
    assert_eq!(refusal(&put), (500, "InternalError"));
}
