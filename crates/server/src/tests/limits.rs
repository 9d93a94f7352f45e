//! How large a request may be. The server stops reading a refused body at its first pause, so the
//! tests that send such a body and need the answer stop the clock.

use std::time::Duration;

use aws_sdk_s3::presigning::PresigningConfig;
use aws_sdk_s3::primitives::ByteStream;
use aws_sdk_s3::types::ChecksumAlgorithm;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::super::Limits;
use super::{BUCKET, Config, TestServer, config, refusal, stopped_clock};

pub(super) const MIB: usize = 1 << 20;

/// A server with these limits, in memory or on disk.
pub(super) async fn with_limits(limits: Limits, on_disk: bool) -> TestServer {
    let dir = on_disk.then(|| tempfile::tempdir().unwrap());
    let path = dir.as_ref().map(|dir| dir.path().join("data"));
    TestServer {
        dir,
        ..TestServer::start(Config {
            limits,
            ..config(path.as_deref())
        })
        .await
    }
}

fn small() -> Limits {
    Limits {
        max_object_bytes: 6 * MIB as u64,
        ..Limits::default()
    }
}

/// The path and query of a presigned request, which needs no secret key.
pub(super) async fn presigned(s: &TestServer, method: &str) -> String {
    let config = PresigningConfig::expires_in(Duration::from_secs(600)).unwrap();
    let uri = match method {
        "PUT" => s
            .sdk
            .put_object()
            .bucket(BUCKET)
            .key("key")
            .presigned(config)
            .await
            .unwrap(),
        _ => s
            .sdk
            .get_object()
            .bucket(BUCKET)
            .key("key")
            .presigned(config)
            .await
            .unwrap(),
    };
    uri.uri()
        .strip_prefix(&s.server.endpoint())
        .unwrap()
        .to_owned()
}

async fn connect(s: &TestServer) -> TcpStream {
    TcpStream::connect(s.server.address).await.unwrap()
}

/// Reads all that the server sends until the connection is closed or reset.
pub(super) async fn answer(stream: &mut (impl AsyncRead + Unpin)) -> String {
    let mut answer = Vec::new();
    let mut part = [0; 4096];
    while let Ok(length @ 1..) = stream.read(&mut part).await {
        answer.extend_from_slice(&part[..length]);
    }
    String::from_utf8_lossy(&answer).into_owned()
}

#[test]
fn an_object_that_is_too_large_is_refused() {
    stopped_clock::run(async {
        for on_disk in [false, true] {
            let s = with_limits(small(), on_disk).await;
            let put = |size: usize| {
                s.sdk
                    .put_object()
                    .bucket(BUCKET)
                    .key("key")
                    .body(vec![0; size].into())
                    .send()
            };
            put(6 * MIB).await.unwrap();
            assert_eq!(
                refusal(&put(6 * MIB + 1).await.unwrap_err()),
                (400, "EntityTooLarge")
            );
            assert_eq!(
                s.get("key").await.unwrap().len(),
                6 * MIB,
                "what was there is still there"
            );
        }
    });
}

/// The SDK sends a body that isn't in memory as chunks with a trailing checksum.
#[test]
fn an_oversized_chunked_upload_is_refused() {
    stopped_clock::run(async {
        let s = with_limits(small(), false).await;
        let file = tempfile::NamedTempFile::new().unwrap();
        let put = async |size: usize| {
            std::fs::write(file.path(), vec![7; size]).unwrap();
            let body = ByteStream::from_path(file.path()).await.unwrap();
            let put = s.sdk.put_object().bucket(BUCKET).key("key").body(body);
            put.checksum_algorithm(ChecksumAlgorithm::Crc32)
                .send()
                .await
        };
        put(6 * MIB).await.unwrap();
        assert_eq!(s.get("key").await.unwrap().len(), 6 * MIB);
        assert_eq!(
            refusal(&put(6 * MIB + 1).await.unwrap_err()),
            (400, "EntityTooLarge")
        );
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_oversized_content_length_is_refused_before_the_body() {
    let s = with_limits(small(), false).await;
    let path = presigned(&s, "PUT").await;
    let mut stream = connect(&s).await;
    let head = format!(
        "PUT {path} HTTP/1.1\r\nHost: {}\r\nContent-Length: 99999999999\r\n\r\n",
        s.server.address
    );

    stream.write_all(head.as_bytes()).await.unwrap();
    let answer = answer(&mut stream).await;

    assert!(answer.starts_with("HTTP/1.1 400 "), "{answer}");
    assert!(answer.contains("EntityTooLarge"), "{answer}");
}

/// Without a length the server has to count the bytes.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_body_without_an_end_is_cut_short() {
    let s = with_limits(small(), false).await;
    let path = presigned(&s, "PUT").await;
    let mut stream = connect(&s).await;
    let head = format!(
        "PUT {path} HTTP/1.1\r\nHost: {}\r\nTransfer-Encoding: chunked\r\n\r\n",
        s.server.address
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    let chunk = [b"10000\r\n".as_slice(), &[0; 0x10000], b"\r\n"].concat();
    let mut sent = 0;
    while stream.write_all(&chunk).await.is_ok() {
        sent += chunk.len();
        assert!(sent < 100 * MIB, "it takes everything");
    }
    assert_eq!(s.get("key").await, None);
}

#[test]
fn limits_the_total_size_of_parts() {
    stopped_clock::run(async {
        let s = with_limits(small(), false).await;
        let upload = s
            .sdk
            .create_multipart_upload()
            .bucket(BUCKET)
            .key("key")
            .send()
            .await
            .unwrap();
        let part = |number: i32, size: usize| {
            let part = s
                .sdk
                .upload_part()
                .bucket(BUCKET)
                .key("key")
                .upload_id(upload.upload_id().unwrap());
            part.part_number(number).body(vec![0; size].into()).send()
        };

        part(1, 5 * MIB).await.unwrap();
        part(2, MIB).await.unwrap();
        assert_eq!(
            refusal(&part(3, 1).await.unwrap_err()),
            (400, "EntityTooLarge")
        );

        // A part that replaces another one counts in its place.
        part(1, 5 * MIB).await.unwrap();
        part(2, 1).await.unwrap();
        part(3, MIB - 1).await.unwrap();

        let (one, two) = tokio::join!(part(2, MIB), part(3, MIB));
        assert!(one.is_err());
        assert!(two.is_err());
    });
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn limits_the_size_of_headers() {
    let s = TestServer::in_memory().await;
    let many: String = (0..200).map(|n| format!("X-{n}: 1\r\n")).collect();
    let long = format!("X-Long: {}\r\n", "x".repeat(100_000));
    for (path, headers) in [
        ("/bucket/key", many.as_str()),
        ("/bucket/key", &long),
        (&"/x".repeat(50_000), ""),
    ] {
        let mut stream = connect(&s).await;
        // The server may stop reading before the whole request has arrived.
        let _ = stream
            .write_all(format!("GET {path} HTTP/1.1\r\nHost: x\r\n{headers}\r\n").as_bytes())
            .await;
        let answer = answer(&mut stream).await;
        assert!(
            answer.is_empty() || answer.starts_with("HTTP/1.1 4"),
            "{answer}"
        );
    }
    s.put("key", "value").await;
}

/// By default, `s3s` would read the whole file of a form before it checks the signature.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unsigned_form_upload_is_refused() {
    let s = TestServer::in_memory().await;
    let mut stream = connect(&s).await;
    let head = "POST /bucket HTTP/1.1\r\nHost: x\r\n\
                Content-Type: multipart/form-data; boundary=b\r\n\
                Content-Length: 99999999999\r\n\r\n--b\r\n\
                Content-Disposition: form-data; name=\"key\"\r\n\r\nkey\r\n\
                --b\r\nContent-Disposition: form-data; name=\"file\"; filename=\"f\"\r\n\r\n";
    stream.write_all(head.as_bytes()).await.unwrap();
    let mut sent = 0;
    while stream.write_all(&[0; 0x10000]).await.is_ok() {
        sent += 0x10000;
        assert!(sent < 100 * MIB, "it takes everything");
    }
    assert_eq!(s.get("key").await, None);
}
