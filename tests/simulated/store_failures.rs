//! How soon a command ends if its store can't be used.

use std::time::Duration;

use s3mq_queue::storage::Config;
use s3mq_testkit::{ACCESS_KEY, BUCKET, S3, SECRET_KEY};
use tempfile::{TempDir, tempdir};
use tokio::time::{sleep, timeout};

use crate::support::common::TestStore;
use crate::support::stalls::LIMIT;
use crate::world;

fn commands(results: &TempDir) -> [String; 6] {
    [
        "producer --lake-path queue --rate 1 --messages 1",
        "consumer --lake-path queue",
        "producer --lake-path queue --rate 1 --messages 1 --no-preflight",
        "consumer --lake-path queue --no-preflight",
        "check",
        &format!("bench --rate 100 --output-dir {}", results.path().display()),
    ]
    .map(str::to_owned)
}

#[s3mq_testkit::test]
async fn permanent_errors_fail_fast() {
    let server = S3::default().start().await;
    let results = tempdir().unwrap();

    for (bucket, access_key, secret_key) in [
        (BUCKET, ACCESS_KEY, "wrong"),
        (BUCKET, "nobody", SECRET_KEY),
        ("no-such-bucket", ACCESS_KEY, SECRET_KEY),
    ] {
        let config = Config::of_server(&server.endpoint(), bucket, access_key, secret_key).unwrap();
        let store = TestStore {
            store: crate::support::common::connect(config).await,
            server: None,
        };

        for command in commands(&results) {
            timeout(LIMIT, store.run(&command))
                .await
                .expect(&command)
                .failure(1);
        }
    }
}

#[s3mq_testkit::test]
async fn a_role_that_waits_for_a_store_in_vain_can_be_interrupted() {
    let store = world::start(S3::default().rule("action = 'stall'")).await;
    let results = tempdir().unwrap();

    for command in commands(&results) {
        let running = store.spawn(&command);
        sleep(Duration::from_millis(100)).await;
        running.terminate();
        timeout(Duration::from_secs(15), running.finish())
            .await
            .expect(&command)
            .exits(130);
    }
}
