//! How each request about a table ends on a store that fails.

use std::assert_matches;
use std::time::Duration;

use bytes::Bytes;
use object_store::path::Path;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{create, open};
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::log::requests::Written;
use crate::storage::{Config, Store};

/// A stall timeout that no test reaches.
const PATIENT: Duration = Duration::from_secs(20);

/// A table on a store that gives this answer to a request line, and then closes the connection.
async fn lake(stall_timeout: Duration, answer: fn(&str) -> &'static str) -> Lake {
    let (address, mut connections) = s3mq_testkit::listen();
    let endpoint = format!("http://{address}");
    tokio::spawn(async move {
        while let Some(mut connection) = connections.recv().await {
            tokio::spawn(async move {
                let mut request = [0; 4096];
                let read = connection.read(&mut request).await.unwrap_or(0);
                let request = String::from_utf8_lossy(&request[..read]);
                let status = answer(request.lines().next().unwrap_or_default());
                if !status.is_empty() {
                    let head = format!(
                        "HTTP/1.1 {status}\r\nContent-Length: 0\r\nConnection: close\r\n\r\n"
                    );
                    let _ = connection.write_all(head.as_bytes()).await;
                }
            });
        }
    });
    let config = Config {
        retry_timeout: Duration::from_millis(100),
        stall_timeout,
        ..Config::of_server(&endpoint, "s3mq", "key", "secret").unwrap()
    };
    Lake::new(
        &Store::connect(config).await.unwrap(),
        "queue".parse().unwrap(),
    )
    .unwrap()
}

/// Sends every kind of request that the queue makes, and returns the error of each.
async fn errors(lake: &Lake) -> Vec<(&'static str, CoreError)> {
    let key = Path::from("queue/part");
    let body = Bytes::from_static(b"body");
    vec![
        (
            "GET of an entry",
            lake.read_entry(1).await.map(drop).unwrap_err(),
        ),
        (
            "PUT of an entry",
            lake.write_entry(1, body.clone())
                .await
                .map(drop)
                .unwrap_err(),
        ),
        (
            "LIST",
            lake.list_versions(None, 1).await.map(drop).unwrap_err(),
        ),
        (
            "GET of a file",
            lake.read_file(&key).await.map(drop).unwrap_err(),
        ),
        ("HEAD", lake.head(&key).await.map(drop).unwrap_err()),
        (
            "LIST of files",
            lake.list_files("files", "a", PATIENT)
                .await
                .map(drop)
                .unwrap_err(),
        ),
        (
            "PUT of a file",
            lake.write_file("part", body.into()).await.unwrap_err(),
        ),
        (
            "creating",
            create::create(lake, create::NewTable::Bytes(&[]))
                .await
                .unwrap_err(),
        ),
        ("opening", open::open(lake).await.map(drop).unwrap_err()),
    ]
}

#[s3mq_testkit::test]
async fn what_is_retryable_is_asked_until_the_stall_timeout() {
    let answers = [
        |_: &str| "",
        |_: &str| "503 Slow Down",
        |_: &str| "500 Oops",
        |_: &str| "429 Too Many",
    ];
    for answer in answers {
        let said = match answer("").split(' ').next() {
            None | Some("") => "the store has not answered for".to_owned(),
            Some(status) => format!("the store has answered nothing but status {status} for"),
        };
        for (what, error) in errors(&lake(Duration::from_millis(500), answer).await).await {
            assert_matches!(
                error,
                CoreError::Stalled { seconds: 0.5.., .. },
                "{what}: {error}"
            );
            assert!(error.to_string().starts_with(&said), "{what}: {error}");
            assert!(
                error.to_string().contains("s3://s3mq/queue"),
                "{what} doesn't name the table: {error}"
            );
        }
    }
}

#[s3mq_testkit::test]
async fn what_is_not_retryable_ends_at_once() {
    for answer in [
        |_: &str| "403 Forbidden",
        |_: &str| "400 Bad Request",
        |_: &str| "301 Elsewhere",
    ] {
        let lake = lake(PATIENT, answer).await;
        let body = Bytes::from_static(b"body");

        let refused = lake.write_entry(1, body.clone()).await.unwrap();
        assert_matches!(refused, (Written::Refused(_), 1));

        for error in [
            lake.read_entry(1).await.map(drop).unwrap_err(),
            lake.list_versions(None, 1).await.map(drop).unwrap_err(),
            lake.read_file(&Path::from("queue/part"))
                .await
                .map(drop)
                .unwrap_err(),
            lake.write_file("part", body.into()).await.unwrap_err(),
            create::create(&lake, create::NewTable::Bytes(&[]))
                .await
                .unwrap_err(),
            open::open(&lake).await.map(drop).unwrap_err(),
        ] {
            assert!(!matches!(error, CoreError::Stalled { .. }), "{error}");
        }
    }
}

#[s3mq_testkit::test]
async fn one_request_that_fails_while_others_are_answered_ends_with_its_own_timeout() {
    let lake = lake(PATIENT, |line| {
        if line.contains("part") {
            "500 Oops"
        } else {
            "404 Not Found"
        }
    })
    .await;
    let others = tokio::spawn({
        let lake = lake.clone();
        async move {
            loop {
                lake.poll_entry(1).await.unwrap();
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        }
    });
    let error = lake.read_file(&Path::from("queue/part")).await.unwrap_err();
    others.abort();
    assert_matches!(error, CoreError::Request { .. });
}
