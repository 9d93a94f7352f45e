//! A proxy in front of a server, seen from clients of it. A proxy forwards only through real
//! sockets, so the tests of its timeouts stop the clock.

use std::assert_matches;
use std::sync::Arc;
use std::time::Duration;

use aws_sdk_s3::Client;
use aws_sdk_s3::types::{CompletedMultipartUpload, CompletedPart};
use bytes::Bytes;
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt, PutMode, PutOptions, PutPayload};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::advance;

use super::super::{Config, Faults, Limits, Server, Upstream};
use super::{
    BUCKET, Payload, TestServer, object_store_at, refusal, sdk, sdk_at, stopped_clock,
    without_retries,
};
use crate::proxy::Forwarder;

const IDLE_TIMEOUT: Duration = Duration::from_secs(2);

/// A proxy with these rules in front of a server, and a client of the proxy that doesn't retry.
async fn before(s: &TestServer, rules: Option<&str>) -> (Server, Client) {
    let proxy = proxy(&s.server.endpoint(), rules).await;
    let client = sdk_at(&proxy.endpoint(), s.server.credentials());
    (proxy, without_retries(&client))
}

async fn proxy(upstream: &str, rules: Option<&str>) -> Server {
    let faults = rules.map(|rules| Faults::parse(rules).unwrap());
    Server::start(Config {
        faults,
        ..Config::proxy(upstream.parse().unwrap())
    })
    .await
    .unwrap()
}

/// A store whose answers the test writes.
struct MockStore(TcpListener);

impl MockStore {
    async fn start() -> Self {
        Self(TcpListener::bind("127.0.0.1:0").await.unwrap())
    }

    fn upstream(&self) -> Upstream {
        format!("http://{}", self.0.local_addr().unwrap())
            .parse()
            .unwrap()
    }

    fn proxy_config(&self, idle_timeout: Duration) -> Config {
        Config {
            limits: Limits {
                idle_timeout,
                ..Limits::default()
            },
            ..Config::proxy(self.upstream())
        }
    }

    /// Accepts a connection, and reads its request up to the body.
    async fn request(&self) -> TcpStream {
        let (mut connection, _) = self.0.accept().await.unwrap();
        read_head(&mut connection).await;
        connection
    }
}

async fn read_head(connection: &mut TcpStream) -> String {
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        head.push(connection.read_u8().await.unwrap().into());
    }
    head
}

#[test]
fn a_store_that_accepts_and_never_answers_is_a_gateway_timeout() {
    stopped_clock::run(async {
        let store = MockStore::start().await;
        let proxy = TestServer::start(store.proxy_config(IDLE_TIMEOUT)).await;
        let get = tokio::spawn(proxy.sdk.get_object().bucket(BUCKET).key("key").send());
        let _open = store.request().await;
        advance(IDLE_TIMEOUT).await;
        assert_eq!(
            refusal(&get.await.unwrap().unwrap_err()),
            (504, "GatewayTimeout")
        );
    });
}

#[test]
fn a_store_that_stops_reading_a_body_is_a_gateway_timeout() {
    stopped_clock::run(async {
        let store = MockStore::start().await;
        // The clock moves while the body is under way. Only the store gets a short timeout, so the
        // client can't seem idle.
        let config = store.proxy_config(Duration::from_secs(365 * 86_400));
        let forwarder = Arc::new(Forwarder::new(store.upstream(), IDLE_TIMEOUT));
        let forward: crate::Forward = Arc::new(move |request| {
            let forwarder = forwarder.clone();
            Box::pin(async move { Ok(forwarder.forward(request).await) })
        });
        let proxy = Server::start_in_front_of(config, Some(forward))
            .await
            .unwrap();
        let client = without_retries(&sdk(&proxy, proxy.credentials()));

        // The body is larger than all buffers on the way.
        let put = tokio::spawn(
            client
                .put_object()
                .bucket(BUCKET)
                .key("key")
                .body(vec![0; 32 << 20].into())
                .send(),
        );
        let _open = store.request().await;
        tokio::spawn(stopped_clock::tick());
        let put = put.await.unwrap().unwrap_err();

        // The client's connection may be reset before the answer is read.
        assert!(
            put.raw_response()
                .is_none_or(|answer| answer.status().as_u16() == 504),
            "{put:?}"
        );
    });
}

#[test]
fn an_answer_that_stops_halfway_ends() {
    stopped_clock::run(async {
        let store = MockStore::start().await;
        let proxy = TestServer::start(store.proxy_config(IDLE_TIMEOUT)).await;
        let get = tokio::spawn(proxy.sdk.get_object().bucket(BUCKET).key("key").send());
        let mut request = store.request().await;
        request
            .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nx")
            .await
            .unwrap();
        let mut body = get.await.unwrap().unwrap().body;
        assert_eq!(body.next().await.unwrap().unwrap(), "x");
        advance(IDLE_TIMEOUT).await;
        assert!(body.collect().await.is_err());
    });
}

/// The whole upload takes longer than the idle timeout.
#[test]
fn a_slow_upload_that_goes_on_is_no_timeout() {
    stopped_clock::run(async {
        let store = MockStore::start().await;
        let proxy = Server::start(store.proxy_config(IDLE_TIMEOUT))
            .await
            .unwrap();
        let mut client = TcpStream::connect(proxy.address).await.unwrap();
        client
            .write_all(b"PUT /bucket/key HTTP/1.1\r\nHost: x\r\nContent-Length: 10\r\n\r\n")
            .await
            .unwrap();
        let mut request = store.request().await;
        for byte in 0..10 {
            advance(IDLE_TIMEOUT - Duration::from_millis(1)).await;
            client.write_u8(byte).await.unwrap();
            assert_eq!(request.read_u8().await.unwrap(), byte);
        }
        request
            .write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
            .await
            .unwrap();
        let answer = read_head(&mut client).await;
        assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_upload_comes_whole_through_a_bandwidth_limit() {
    let s = TestServer::in_memory().await;
    let rules = "[[rule]]\nmethod = 'PUT'\naction = 'bandwidth'\nbytes_per_second = 100_000_000";
    let (_proxy, client) = before(&s, Some(rules)).await;
    let body = vec![7; 4 << 20];
    client
        .put_object()
        .bucket(BUCKET)
        .key("key")
        .body(body.clone().into())
        .send()
        .await
        .unwrap();
    assert!(s.get("key").await.unwrap() == body);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn everything_goes_through_a_proxy_unchanged() {
    let s = TestServer::in_memory().await;
    let (proxy, client) = before(&s, None).await;

    // Larger than any buffer on the way, small, and empty.
    for (key, size) in [("a/b c", 20 << 20), ("ü/%2e%2e//+?&=", 10), ("empty", 0)] {
        let body: Bytes = (0..size).map(|n: u32| (n % 251) as u8).collect();
        let put = client
            .put_object()
            .bucket(BUCKET)
            .key(key)
            .body(body.clone().into());
        let put = put
            .content_type("text/plain")
            .metadata("colour", "blue")
            .send()
            .await
            .unwrap();
        assert!(s.get(key).await.unwrap() == body, "{key}");

        let got = client
            .get_object()
            .bucket(BUCKET)
            .key(key)
            .send()
            .await
            .unwrap();
        assert_eq!(got.e_tag(), put.e_tag(), "{key}");
        assert_eq!(got.content_length(), Some(i64::from(size)), "{key}");
        assert_eq!(got.content_type(), Some("text/plain"), "{key}");
        assert_eq!(got.metadata().unwrap()["colour"].as_str(), "blue", "{key}");
        assert!(
            got.body.collect().await.unwrap().into_bytes() == body,
            "{key}"
        );

        let head = client
            .head_object()
            .bucket(BUCKET)
            .key(key)
            .send()
            .await
            .unwrap();
        assert_eq!(head.content_length(), Some(i64::from(size)));

        let again = client
            .put_object()
            .bucket(BUCKET)
            .key(key)
            .if_none_match("*")
            .send()
            .await
            .unwrap_err();
        assert_eq!(refusal(&again), (412, "PreconditionFailed"));
    }

    let part = client
        .get_object()
        .bucket(BUCKET)
        .key("a/b c")
        .range("bytes=5-8")
        .send()
        .await
        .unwrap();
    assert_eq!(
        part.body.collect().await.unwrap().into_bytes(),
        vec![5, 6, 7, 8]
    );

    let list = client
        .list_objects_v2()
        .bucket(BUCKET)
        .prefix("ü/")
        .send()
        .await
        .unwrap();
    assert_eq!(list.contents()[0].key(), Some("ü/%2e%2e//+?&="));

    let absent = client
        .get_object()
        .bucket(BUCKET)
        .key("absent")
        .send()
        .await
        .unwrap_err();
    assert_eq!(refusal(&absent), (404, "NoSuchKey"));

    client
        .delete_object()
        .bucket(BUCKET)
        .key("empty")
        .send()
        .await
        .unwrap();
    assert_eq!(s.get("empty").await, None);

    let upload = client
        .create_multipart_upload()
        .bucket(BUCKET)
        .key("parts")
        .send()
        .await
        .unwrap();
    let id = upload.upload_id().unwrap();
    let part = client
        .upload_part()
        .bucket(BUCKET)
        .key("parts")
        .upload_id(id)
        .part_number(1);
    let part = part.body(Bytes::from("part").into()).send().await.unwrap();
    let part = CompletedPart::builder()
        .part_number(1)
        .e_tag(part.e_tag().unwrap())
        .build();
    let parts = CompletedMultipartUpload::builder().parts(part).build();
    let done = client
        .complete_multipart_upload()
        .bucket(BUCKET)
        .key("parts")
        .upload_id(id);
    done.multipart_upload(parts).send().await.unwrap();
    assert_eq!(s.get("parts").await.unwrap(), "part");

    for payload in [Payload::Signed, Payload::Unsigned] {
        let store = object_store_at(&proxy.endpoint(), s.server.credentials(), payload);
        let key = Path::from(format!("os/{payload:?}"));
        let create = || PutOptions::from(PutMode::Create);

        store
            .put_opts(&key, PutPayload::from_static(b"value"), create())
            .await
            .unwrap();
        let again = store
            .put_opts(&key, PutPayload::from_static(b"value"), create())
            .await
            .unwrap_err();

        assert_matches!(again, object_store::Error::AlreadyExists { .. });
        assert_eq!(
            store.get(&key).await.unwrap().bytes().await.unwrap(),
            "value"
        );
    }
    proxy.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_upstream_still_checks_credentials() {
    let s = TestServer::in_memory().await;
    let proxy = proxy(&s.server.endpoint(), None).await;
    let wrong = super::Credentials {
        access_key: "wrong".to_owned(),
        secret_key: "wrong".to_owned(),
    };
    let list = sdk_at(&proxy.endpoint(), &wrong)
        .list_buckets()
        .send()
        .await
        .unwrap_err();
    assert_eq!(refusal(&list), (403, "InvalidAccessKeyId"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fault_rules_apply_in_a_proxy() {
    let s = TestServer::in_memory().await;
    let rules = "[[rule]]\nkey = 'lost'\nnth = 1\naction = 'apply-then-reset'\n\
                 [[rule]]\nkey = 'reset'\naction = 'reset'\n\
                 [[rule]]\nkey = 'slow'\naction = 'status'\nstatus = 503\n\
                 [[rule]]\nkey = 'hidden'\naction = 'hide'\nreads = 1\n\
                 [[rule]]\nkey = 'cut'\naction = 'truncate'\nbytes = 3";
    let (proxy, client) = before(&s, Some(rules)).await;
    let put = |key: &str| {
        client
            .put_object()
            .bucket(BUCKET)
            .key(key)
            .body(Bytes::from("value").into())
            .send()
    };
    let get = |key: &str| client.get_object().bucket(BUCKET).key(key).send();

    for (key, is_there) in [("lost", true), ("reset", false)] {
        assert!(
            put(key).await.unwrap_err().raw_response().is_none(),
            "{key} was answered"
        );
        assert_eq!(s.get(key).await.is_some(), is_there, "{key}");
    }

    assert_eq!(refusal(&put("slow").await.unwrap_err()), (503, "SlowDown"));
    assert_eq!(s.get("slow").await, None);

    put("hidden").await.unwrap();
    assert_eq!(
        refusal(&get("hidden").await.unwrap_err()),
        (404, "NoSuchKey")
    );
    get("hidden").await.unwrap();

    put("cut").await.unwrap();
    assert!(get("cut").await.unwrap().body.collect().await.is_err());

    let fired: Vec<_> = proxy
        .fault_counts()
        .iter()
        .map(|count| count.fired)
        .collect();
    assert_eq!(fired, [1, 1, 1, 1, 1]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_store_that_cannot_be_reached_is_a_bad_gateway() {
    let s = TestServer::in_memory().await;
    let (proxy, client) = before(&s, None).await;
    client.list_buckets().send().await.unwrap();
    s.server.shutdown().await;
    for _ in 0..2 {
        let list = client.list_buckets().send().await.unwrap_err();
        assert_eq!(refusal(&list), (502, "BadGateway"));
    }
    proxy.shutdown().await;
}
