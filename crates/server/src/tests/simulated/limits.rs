//! How long a client may take, and how much memory it may fill. A refusal depends on time too,
//! since the server stops reading a refused body at its first pause.

use std::time::Duration;

use aws_sdk_s3::types::{CompletedMultipartUpload, CompletedPart};
use bytes::Bytes;
use tokio::io::AsyncWriteExt;
use tokio::time::sleep;

use super::{connect, stopwatch};
use crate::Limits;
use crate::tests::limits::{MIB, answer, presigned, with_limits};
use crate::tests::{BUCKET, TestServer, refusal};

fn idle_timeout_ms(ms: u64) -> Limits {
    Limits {
        idle_timeout: Duration::from_millis(ms),
        ..Limits::default()
    }
}

#[s3mq_testkit::test]
async fn a_request_that_stops_halfway_ends_its_connection() {
    let s = with_limits(idle_timeout_ms(200), false).await;
    let path = presigned(&s, "PUT").await;
    let host = s.server.address;
    for half in [
        String::new(),
        "PUT /buck".to_owned(),
        format!("PUT {path} HTTP/1.1\r\nHost: {host}\r\n"),
        format!("PUT {path} HTTP/1.1\r\nHost: {host}\r\nContent-Length: 10\r\n\r\nhalf"),
        format!("PUT {path} HTTP/1.1\r\nHost: {host}\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nha"),
    ] {
        let mut stream = connect(&s);
        stream.write_all(half.as_bytes()).await.unwrap();
        let mut lap_ms = stopwatch();
        let answer = answer(&mut stream).await;
        assert_eq!(lap_ms(), 200, "{half:?}: {answer}");
        assert!(!answer.starts_with("HTTP/1.1 2"), "{half:?}: {answer}");
    }
    assert_eq!(s.get("key").await, None);
}

#[s3mq_testkit::test]
async fn a_client_that_does_not_read_is_disconnected() {
    let s = with_limits(idle_timeout_ms(800), false).await;
    // More than a connection buffers.
    let size = MIB;
    s.put("key", vec![0; size]).await;
    let path = presigned(&s, "GET").await;
    let mut stream = connect(&s);
    let head = format!("GET {path} HTTP/1.1\r\nHost: {}\r\n\r\n", s.server.address);

    stream.write_all(head.as_bytes()).await.unwrap();
    sleep(Duration::from_millis(801)).await;
    let answer = answer(&mut stream).await;

    assert!(
        answer.starts_with("HTTP/1.1 200 "),
        "{} bytes came",
        answer.len()
    );
    assert!(answer.len() < size, "{} bytes came", answer.len());

    // A client that keeps reading gets the whole object.
    assert_eq!(s.get("key").await, Some(Bytes::from(vec![0; size])));
}

#[s3mq_testkit::test]
async fn a_slow_client_that_goes_on_is_served() {
    let s = with_limits(idle_timeout_ms(800), false).await;
    let path = presigned(&s, "PUT").await;
    let mut stream = connect(&s);
    let head = format!(
        "PUT {path} HTTP/1.1\r\nHost: {}\r\nConnection: close\r\nContent-Length: 20\r\n\r\n",
        s.server.address
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    for _ in 0..20 {
        // The whole transfer exceeds the idle timeout, but no single piece does.
        sleep(Duration::from_millis(799)).await;
        stream.write_all(b"x").await.unwrap();
    }
    let answer = answer(&mut stream).await;
    assert!(answer.starts_with("HTTP/1.1 200 "), "{answer}");
    assert_eq!(s.get("key").await.unwrap(), "x".repeat(20));
}

/// A server that may hold `mib` MiB in memory.
async fn with_memory(mib: u64, on_disk: bool) -> TestServer {
    with_limits(
        Limits {
            max_memory_bytes: mib << 20,
            ..Limits::default()
        },
        on_disk,
    )
    .await
}

const FULL: (u16, &str) = (400, "InsufficientStorage");

#[s3mq_testkit::test]
async fn limits_the_total_size_of_objects_in_memory() {
    let s = with_memory(10, false).await;
    let put = |key: &'static str, size: usize| {
        s.sdk
            .put_object()
            .bucket(BUCKET)
            .key(key)
            .body(vec![0; size].into())
            .send()
    };

    put("first", 4 * MIB).await.unwrap();
    put("second", 4 * MIB).await.unwrap();
    assert_eq!(refusal(&put("third", 2 * MIB).await.unwrap_err()), FULL);
    assert_eq!(refusal(&put("third", 20 * MIB).await.unwrap_err()), FULL);
    let copy = s
        .sdk
        .copy_object()
        .bucket(BUCKET)
        .key("third")
        .copy_source("bucket/first")
        .send();
    assert_eq!(refusal(&copy.await.unwrap_err()), FULL);
    assert_eq!(s.get("third").await, None);
    assert_eq!(
        s.get("first").await.unwrap().len(),
        4 * MIB,
        "what was there is still there"
    );

    // Overwriting or deleting an object frees its memory.
    put("second", MIB).await.unwrap();
    put("third", 4 * MIB).await.unwrap();
    s.sdk
        .delete_object()
        .bucket(BUCKET)
        .key("first")
        .send()
        .await
        .unwrap();
    put("fourth", 4 * MIB).await.unwrap();
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn objects_on_disk_count_only_their_index_entry() {
    let s = with_memory(1, true).await;
    for n in 0..4 {
        s.put(&format!("{n}"), vec![0; MIB / 2]).await;
    }
    // Even empty objects take memory, so their number is limited.
    let mut refused = None;
    for n in 0..1024 {
        let put = s
            .sdk
            .put_object()
            .bucket(BUCKET)
            .key(format!("empty/{n}"))
            .send()
            .await;
        if let Err(error) = put {
            refused = Some((n, error));
            break;
        }
    }
    let (n, error) = refused.expect("it takes everything");
    assert_eq!(refusal(&error), FULL);
    assert!(n > 500, "only {n} came");
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn limits_the_total_size_of_unfinished_uploads() {
    for on_disk in [false, true] {
        let s = with_memory(16, on_disk).await;
        let begin = || {
            s.sdk
                .create_multipart_upload()
                .bucket(BUCKET)
                .key("key")
                .send()
        };
        let part = async |id: &str, number: i32, size: usize| {
            let part = s
                .sdk
                .upload_part()
                .bucket(BUCKET)
                .key("key")
                .upload_id(id)
                .part_number(number);
            part.body(vec![0; size].into()).send().await
        };

        let first = begin().await.unwrap().upload_id.unwrap();
        let second = begin().await.unwrap().upload_id.unwrap();
        part(&first, 1, 5 * MIB).await.unwrap();
        let uploaded = part(&second, 1, 8 * MIB).await.unwrap();
        assert_eq!(refusal(&part(&first, 2, 5 * MIB).await.unwrap_err()), FULL);

        // An upload that is given up makes room.
        let abort = s
            .sdk
            .abort_multipart_upload()
            .bucket(BUCKET)
            .key("key")
            .upload_id(&first);
        abort.send().await.unwrap();

        // The parts become the object, which takes memory unless the server is on disk.
        let done = CompletedPart::builder()
            .part_number(1)
            .e_tag(uploaded.e_tag().unwrap())
            .build();
        let done = CompletedMultipartUpload::builder().parts(done).build();
        let complete = s
            .sdk
            .complete_multipart_upload()
            .bucket(BUCKET)
            .key("key")
            .upload_id(&second);
        complete.multipart_upload(done).send().await.unwrap();
        let put = s
            .sdk
            .put_object()
            .bucket(BUCKET)
            .key("more")
            .body(vec![0; 10 * MIB].into())
            .send()
            .await;
        assert_eq!(put.is_ok(), on_disk, "{put:?}");

        // Uploads without a part take memory too. A large part leaves room for only a few of them.
        let large = begin().await.unwrap().upload_id.unwrap();
        let free_mib = if on_disk { 16 } else { 8 };
        part(&large, 1, free_mib * MIB - MIB / 16).await.unwrap();
        let mut begun = 0;
        let error = loop {
            match begin().await {
                Ok(_) => begun += 1,
                Err(error) => break error,
            }
            assert!(begun < 64, "it takes everything");
        };
        assert_eq!(refusal(&error), FULL);
    }
}

/// A body counts with its announced length as soon as it has begun.
#[s3mq_testkit::test]
async fn bodies_in_flight_count_against_the_memory_limit() {
    let s = with_memory(10, false).await;
    let path = presigned(&s, "PUT").await;
    let mut stream = connect(&s);
    let head = format!(
        "PUT {path} HTTP/1.1\r\nHost: {}\r\nContent-Length: 8000000\r\n\r\nhalf",
        s.server.address
    );
    stream.write_all(head.as_bytes()).await.unwrap();
    let put = || {
        s.sdk
            .put_object()
            .bucket(BUCKET)
            .key("other")
            .body(vec![0; 4 * MIB].into())
            .send()
    };
    sleep(Duration::from_millis(1)).await;
    assert_eq!(refusal(&put().await.unwrap_err()), FULL);
    drop(stream);
    sleep(Duration::from_millis(1)).await;
    put().await.unwrap();
}
