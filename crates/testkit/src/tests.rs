//! What tests rely on in the simulated world.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::client::{HttpClient, HttpConnector};
use object_store::{ClientOptions, ObjectStoreExt, RetryConfig};
use parking_lot::Mutex;
use s3mq_seam::{block_on, random, spawn_blocking};
use s3mq_server::Server;
use tokio::time::sleep;

use crate::bucket::{Bucket, Connection};
use crate::{ACCESS_KEY, BUCKET, S3, SECRET_KEY, elapsed, network, process, run, run_seeded};

const SECOND: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug)]
struct Connector;

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(network::client(TIMEOUT))
    }
}

fn client(server: &Server) -> AmazonS3 {
    client_of(&server.endpoint())
}

fn client_of(endpoint: &str) -> AmazonS3 {
    AmazonS3Builder::new()
        .with_endpoint(endpoint)
        .with_bucket_name(BUCKET)
        .with_access_key_id(ACCESS_KEY)
        .with_secret_access_key(SECRET_KEY)
        .with_retry(RetryConfig {
            max_retries: 0,
            ..RetryConfig::default()
        })
        .with_http_connector(Connector)
        .build()
        .unwrap()
}

/// Stores an object of this size, and returns whether the PUT succeeded.
async fn put(server: &Server, bytes: usize) -> bool {
    client(server)
        .put(&"key".into(), vec![0; bytes].into())
        .await
        .is_ok()
}

#[test]
fn a_seed_decides_the_ids_the_faults_and_the_times() {
    let [first, again, other] = [1, 1, 2].map(|seed| {
        run_seeded(seed, async {
            let server = S3::default()
                .model("s3-standard")
                .rule("probability = 0.5\naction = 'reset'")
                .start()
                .await;
            (
                join_all([1; 40].map(|bytes| put(&server, bytes))).await,
                elapsed(),
                random::id(),
            )
        })
    });

    assert_eq!(first, again);

    let (first_puts, first_elapsed, first_id) = first;
    let (other_puts, other_elapsed, other_id) = other;
    assert_ne!(first_puts, other_puts);
    assert_ne!(first_elapsed, other_elapsed);
    assert_ne!(first_id, other_id);
}

#[test]
fn transfers_share_the_line_in_each_direction() {
    run(async {
        let server = S3::default().line(100_000).start().await;
        assert_eq!(
            join_all([100_000; 4].map(|bytes| put(&server, bytes))).await,
            [true; 4]
        );
        assert_eq!(elapsed().as_millis() / 100, 40);
        let get = async {
            client(&server)
                .get(&"key".into())
                .await
                .unwrap()
                .bytes()
                .await
                .unwrap()
                .len()
        };
        assert_eq!(tokio::join!(get, put(&server, 100_000)), (100_000, true));
        assert_eq!(elapsed().as_millis() / 100, 50);
    });
}

#[test]
fn a_stalled_request_ends_with_its_timeout() {
    run(async {
        assert!(!put(&S3::default().rule("action = 'stall'").start().await, 1).await);
        assert_eq!(elapsed(), 30 * SECOND);
    });
}

#[test]
fn faults_apply_in_front_of_a_bucket() {
    run(async {
        let bucket = Arc::<Mutex<Bucket>>::default();
        let store = S3::default().rule("nth = [1]\naction = 'apply-then-reset'");
        let server = store.start_in_front_of(Connection::open(&bucket)).await;
        assert!(!put(&server, 3).await);
        assert_eq!(bucket.lock().objects["key"].body.len(), 3);
        assert!(put(&server, 3).await);
    });
}

#[test]
fn answers_are_dated_by_the_clock_of_the_objects() {
    run(async {
        let server = S3::default().start().await;
        let request = http::Request::get(server.endpoint())
            .body(String::new().into())
            .unwrap();
        let answer = network::client(TIMEOUT).execute(request).await.unwrap();
        assert_eq!(answer.headers()["date"], "Fri, 01 Jan 2100 00:00:00 GMT");
    });
}

#[test]
fn blocking_work_waits_in_simulated_time() {
    run(async {
        let work = [3, 2].map(|seconds| {
            spawn_blocking(move || {
                block_on(sleep(seconds * SECOND));
                s3mq_clock::sleep_until_ns(s3mq_clock::monotonic_ns() + 3_600_000_000_000);
                elapsed().as_secs()
            })
        });
        assert_eq!(
            Vec::from_iter(join_all(work).await.into_iter().flatten()),
            [3_603, 3_602]
        );
    });
}

#[test]
fn blocking_work_ends_with_its_world() {
    let held = Arc::new(());
    run(async {
        let held = held.clone();
        spawn_blocking(move || (block_on(std::future::pending::<()>()), held));
        sleep(SECOND).await;
    });
    assert_eq!(Arc::strong_count(&held), 1);
    assert!(!s3mq_seam::is_simulated());
}

#[test]
#[should_panic = "never happens"]
fn a_deadlock_fails_its_test() {
    run(std::future::pending::<()>());
}

#[test]
fn a_task_sends_no_request_after_its_process_has_ended() {
    run(async {
        let server = S3::default().start().await;
        process::set_program(|arguments| {
            Box::pin(async move {
                let store = client_of(&arguments[0]);
                store.put(&"early".into(), "".into()).await.unwrap();
                tokio::spawn(async move {
                    sleep(SECOND).await;
                    store.put(&"late".into(), "".into()).await
                });
                0
            })
        });
        let _process = process::start(&[server.endpoint()], &[]);
        sleep(2 * SECOND).await;

        let store = client(&server);
        assert!(store.head(&"early".into()).await.is_ok());
        assert!(store.head(&"late".into()).await.is_err());
    });
}
