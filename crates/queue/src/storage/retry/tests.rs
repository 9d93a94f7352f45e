use std::assert_matches;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::*;
use crate::storage::{Config, RequestFailed, Store};

/// A store that gives each request the next of these answers, and then the last one for ever. Also
/// returns the count of answers given.
async fn answering(answers: Vec<(&'static str, &'static str)>) -> (Store, Arc<AtomicUsize>) {
    let (address, mut connections) = s3mq_testkit::listen();
    let endpoint = format!("http://{address}");
    let given = Arc::new(AtomicUsize::new(0));
    let count = given.clone();
    tokio::spawn(async move {
        while let Some(mut connection) = connections.recv().await {
            let mut request = [0; 8192];
            let _ = connection.read(&mut request).await;
            let number = count.fetch_add(1, Ordering::Relaxed);
            let (status, body) = answers[number.min(answers.len() - 1)];
            let head = format!(
                "HTTP/1.1 {status}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
                body.len()
            );
            let _ = connection.write_all((head + body).as_bytes()).await;
        }
    });
    let config = Config {
        retry_timeout: Duration::from_secs(20),
        stall_timeout: Duration::from_secs(20),
        ..Config::of_server(&endpoint, "s3mq", "key", "secret").unwrap()
    };
    (Store::connect(config).await.unwrap(), given)
}

const DENIED: &str = "<DeleteResult><Error><Key>a</Key><Code>AccessDenied</Code>\
    <Message>no</Message></Error></DeleteResult>";
const SLOW: &str = "<DeleteResult><Error><Key>a</Key><Code>SlowDown</Code>\
    <Message>later</Message></Error></DeleteResult>";
const DELETED: &str = "<DeleteResult><Deleted><Key>a</Key></Deleted></DeleteResult>";

async fn delete(store: Store) -> Result<Vec<Path>> {
    let keys = stream::iter(["a", "b"].map(|key| Ok(Path::from(key)))).boxed();
    store.objects().delete_stream(keys).try_collect().await
}

#[s3mq_testkit::test]
async fn a_key_that_may_not_be_deleted_is_not_asked_for_again_and_one_that_is_refused_for_now_is() {
    let (store, given) = answering(vec![("200 OK", DENIED)]).await;
    let error = delete(store).await.unwrap_err();
    let failed = RequestFailed::among_causes(&error).unwrap();
    assert_eq!(failed.attempts, 1, "{error}");
    assert_eq!(given.load(Ordering::Relaxed), 1, "{error}");
    assert_eq!(failed.outcome.code.as_deref(), Some("AccessDenied"));

    let (store, given) = answering(vec![
        ("200 OK", SLOW),
        ("200 OK", SLOW),
        ("200 OK", DELETED),
    ])
    .await;
    delete(store).await.unwrap();
    assert_eq!(given.load(Ordering::Relaxed), 3);
}

/// A permanent error is reported before any temporary error, and an absent key counts as deleted.
#[s3mq_testkit::test]
async fn of_many_keys_the_error_that_stays_counts_and_an_absent_key_is_none() {
    let error = |key: &str, code: &str| {
        format!("<Error><Key>{key}</Key><Code>{code}</Code><Message>said</Message></Error>")
    };
    let result =
        |errors: [String; 2]| &*format!("<DeleteResult>{}</DeleteResult>", errors.concat()).leak();
    let mixed = result([error("a", "SlowDown"), error("b", "AccessDenied")]);
    let (store, given) = answering(vec![("200 OK", mixed)]).await;
    let refused = delete(store).await.unwrap_err();
    assert_eq!(given.load(Ordering::Relaxed), 1);
    let outcome = &RequestFailed::among_causes(&refused).unwrap().outcome;
    assert_eq!(outcome.code.as_deref(), Some("AccessDenied"));
    let absent = result([error("a", "NoSuchKey"), error("b", "SlowDown")]);
    let (store, given) = answering(vec![
        ("200 OK", absent),
        (
            "200 OK",
            result([error("a", "NoSuchKey"), error("b", "NoSuchKey")]),
        ),
    ])
    .await;
    assert_eq!(delete(store).await.unwrap(), ["a", "b"].map(Path::from));
    assert_eq!(given.load(Ordering::Relaxed), 2);
}

/// A caller would take "not found" for an empty directory, and the kernel for a missing file.
#[s3mq_testkit::test]
async fn a_listing_of_a_missing_bucket_fails_with_the_stores_reason() {
    let no_bucket = "<Error><Code>NoSuchBucket</Code></Error>";
    let (store, _) = answering(vec![("404 Not Found", no_bucket)]).await;

    let listed = store.objects().list(None).try_collect::<Vec<_>>().await;

    let error = listed.unwrap_err();
    assert_matches!(error, Error::Generic { .. });
    let failed = RequestFailed::among_causes(&error).unwrap();
    assert_eq!(failed.outcome.code.as_deref(), Some("NoSuchBucket"));
}

#[s3mq_testkit::test]
async fn a_request_that_cannot_be_built_is_not_retried() {
    let (store, given) = answering(vec![("200 OK", "")]).await;
    let options = GetOptions::new().with_if_match(Some("two\nlines"));

    let got = store.objects().get_opts(&Path::from("a"), options).await;

    let error = got.unwrap_err();
    assert_eq!(RequestFailed::among_causes(&error).unwrap().attempts, 1);
    assert_eq!(given.load(Ordering::Relaxed), 0);
}

#[s3mq_testkit::test]
async fn a_code_that_means_not_now_is_retried_whatever_its_status() {
    use object_store::ObjectStoreExt;
    let answers = || {
        vec![
            (
                "400 Bad Request",
                "<Error><Code>RequestTimeout</Code></Error>",
            ),
            (
                "409 Conflict",
                "<Error><Code>OperationAborted</Code></Error>",
            ),
            (
                "400 Bad Request",
                "<Error><Code>ThrottlingException</Code></Error>",
            ),
            ("403 Forbidden", "<Error><Code>AccessDenied</Code></Error>"),
        ]
    };
    let key = Path::from("a");

    for method in ["GET", "PUT", "LIST", "DELETE"] {
        let (store, given) = answering(answers()).await;

        let error = match method {
            "GET" => store.objects().get(&key).await.map(drop).unwrap_err(),
            "PUT" => store
                .objects()
                .put(&key, "x".into())
                .await
                .map(drop)
                .unwrap_err(),
            "LIST" => store
                .objects()
                .list(None)
                .try_collect::<Vec<_>>()
                .await
                .map(drop)
                .unwrap_err(),
            _ => delete(store).await.map(drop).unwrap_err(),
        };

        assert_eq!(given.load(Ordering::Relaxed), 4, "{method}: {error}");
    }
}

/// The error says what was asked, how often and for how long, and how it ended.
#[s3mq_testkit::test]
async fn a_request_that_failed_for_good_tells_its_attempts() {
    let (store, given) = answering(vec![
        ("503 Slow Down", ""),
        ("500 Oops", ""),
        ("403 No", "<Error><Code>AccessDenied</Code></Error>"),
    ])
    .await;

    let error = object_store::ObjectStoreExt::get(store.objects(), &Path::from("a"))
        .await
        .unwrap_err();

    let failed = RequestFailed::among_causes(&error).unwrap();
    assert_matches!(error, Error::PermissionDenied { .. });
    assert_eq!(failed.attempts, 3);
    assert_eq!(given.load(Ordering::Relaxed), 3);
    assert!(!failed.is_retryable);
    assert_eq!(failed.outcome.status, Some(403));
    assert_eq!(failed.outcome.code.as_deref(), Some("AccessDenied"));
    assert!(error.to_string().contains("GET a, 3 attempts"), "{error}");
}

const GATEWAY: (&str, &str) = ("404 Not Found", "404 page not found");
const NO_SUCH_KEY: (&str, &str) = ("404 Not Found", "<Error><Code>NoSuchKey</Code></Error>");
const UNLISTED: (&str, &str) = ("200 OK", "<ListBucketResult></ListBucketResult>");
const LISTED: (&str, &str) = (
    "200 OK",
    "<ListBucketResult><Contents><Key>a</Key><Size>1</Size>\
     <LastModified>2026-01-01T00:00:00Z</LastModified></Contents></ListBucketResult>",
);

#[s3mq_testkit::test]
async fn a_404_without_the_stores_code_needs_another_request() {
    let get = GetOptions::default;
    let head = || GetOptions {
        head: true,
        ..GetOptions::default()
    };

    // The answers, all of which are needed, and whether the object is found.
    for (options, answers, is_found) in [
        (get(), vec![NO_SUCH_KEY], false),
        (poll_options(), vec![GATEWAY], false),
        (get(), vec![GATEWAY, UNLISTED], false),
        (get(), vec![GATEWAY, LISTED, ("200 OK", "x")], true),
        (
            get(),
            vec![GATEWAY, LISTED, GATEWAY, GATEWAY, ("200 OK", "x")],
            true,
        ),
        (head(), vec![("404 Not Found", ""), NO_SUCH_KEY], false),
        (head(), vec![("404 Not Found", ""), ("200 OK", "x")], true),
    ] {
        let (store, given) = answering(answers.clone()).await;

        let found = match store.objects().get_opts(&Path::from("a"), options).await {
            Err(Error::NotFound { .. }) => false,
            found => found.map(|_| true).unwrap(),
        };

        assert_eq!(found, is_found, "{answers:?}");
        assert_eq!(given.load(Ordering::Relaxed), answers.len(), "{answers:?}");
    }
}

#[s3mq_testkit::test]
async fn a_gateways_404_is_retried_but_not_for_long_at_the_start() {
    let (store, _) = answering(vec![GATEWAY]).await;
    let error = store
        .objects()
        .get_opts(&Path::from("a"), GetOptions::default())
        .await
        .unwrap_err();
    assert_matches!(error, Error::Generic { .. });
    assert!(error.to_string().contains("gateway"), "{error}");
    assert!(
        !RequestFailed::among_causes(&error).unwrap().is_retryable,
        "it waited for no timeout: {error}"
    );

    let (store, given) = answering(vec![
        GATEWAY,
        ("200 OK", DELETED),
        GATEWAY,
        GATEWAY,
        ("200 OK", DELETED),
    ])
    .await;
    for requests in [2, 5] {
        delete(store.clone()).await.unwrap();
        assert_eq!(given.load(Ordering::Relaxed), requests);
    }
}

#[s3mq_testkit::test]
async fn work_that_sends_no_request_is_no_outage() {
    let (store, _) = answering(vec![("200 OK", DELETED)]).await;
    let work = tokio::time::sleep(Duration::from_secs(600));

    assert_eq!(store.unless_stalled(work).await, Ok(()));
    assert_eq!(store.availability().unanswered(), Duration::ZERO);
}

#[s3mq_testkit::test]
async fn work_that_ignores_failed_requests_ends_at_the_first_stall() {
    let (store, _) = answering(vec![("503 Service Unavailable", "")]).await;
    let work = async {
        for _ in 0..10 {
            let _ = delete(store.clone()).await;
        }
    };

    let outage = store.unless_stalled(work).await.unwrap_err();
    assert_eq!(outage.as_secs(), 20);
    assert_eq!(s3mq_testkit::elapsed().as_secs(), 20);
}
