//! What others may do below the prefix of a running bench.

use std::time::Duration;

use s3mq_testkit::S3;
use tempfile::{TempDir, tempdir};

use crate::support::common::TestStore;
use crate::support::contents::{has_data, keys, queue};
use crate::support::harness::Finished;
use crate::world::{self, Running};

fn bench(store: &TestStore, results: &TempDir, prefix: &str, seconds: u32) -> Running {
    let results = results.path().display();
    store.spawn(&format!(
        "bench --rate 10 --duration {seconds} --prefix {prefix} --output-dir {results}"
    ))
}

/// Starts a bench, and returns when it is sending.
async fn sending(store: &TestStore, results: &TempDir, prefix: &str, seconds: u32) -> Running {
    let bench = bench(store, results, prefix, seconds);
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert!(
        has_data(store, &format!("{prefix}/10/")).await,
        "{}",
        bench.finish().await
    );
    bench
}

async fn short_bench(store: &TestStore, prefix: &str) -> Finished {
    bench(store, &tempdir().unwrap(), prefix, 1).finish().await
}

#[s3mq_testkit::test]
async fn a_table_that_another_bench_is_deleting_is_not_called_foreign() {
    // The second bench lists the table, and reads its first entry once the first bench has ended.
    let rule = "method = 'GET'\nkey = '*00000.json'\nafter = 2.5\nuntil = 4.5\naction = 'stall'\nseconds = 5";
    let store = world::start(S3::default().rule(rule)).await;
    let results = tempdir().unwrap();

    let first = sending(&store, &results, "shared", 5).await;
    short_bench(&store, "shared").await.exits(0);
    first.finish().await.exits(0);
}

#[s3mq_testkit::test]
async fn messages_that_are_sent_to_the_table_of_a_running_bench_stay() {
    let store = world::start(S3::default()).await;
    let results = tempdir().unwrap();
    let bench = sending(&store, &results, "joined", 5).await;

    let table = queue(&store, "joined/10");
    let producer = table.producer().open().await.unwrap();
    producer.send("order").await.unwrap();
    producer.close().await.unwrap();

    snapshot!([bench.finish().await.errors()]);
    let mut subscription = table.subscription("s").open().await.unwrap();
    let found = async {
        loop {
            let message = subscription.receive().await.unwrap();
            if message.data() == b"order" {
                return;
            }
            message.ack();
        }
    };
    tokio::time::timeout(Duration::from_secs(5), found)
        .await
        .expect("the message is gone");
}

#[s3mq_testkit::test]
async fn a_second_bench_on_one_prefix_is_refused_and_told_who_is_there() {
    let store = world::start(S3::default()).await;
    let results = tempdir().unwrap();
    let first = sending(&store, &results, "shared", 50).await;

    let second = short_bench(&store, "shared").await;

    second.check(
        second
            .stderr
            .contains(&format!("process {} ", std::process::id())),
        "the holder's id",
    );
    snapshot!([second.failure(1)]);
    // Another prefix is free.
    short_bench(&store, "shared-not").await.exits(0);

    first.terminate();
    first.finish().await.exits(130);
    // The lock was given back by its holder, and the prefix is free again.
    short_bench(&store, "shared").await.exits(0);
}

#[s3mq_testkit::test]
async fn clean_refuses_a_prefix_in_use() {
    let store = world::start(S3::default()).await;
    let results = tempdir().unwrap();
    store
        .run("producer --rate max --messages 5 --lake-path used/queue")
        .await
        .exits(0);

    let mut errors = Vec::new();
    for (prefix, places) in [
        (
            "used",
            &["--prefix used", "--lake-path used/10", "--prefix used/10"][..],
        ),
        // A prefix is also in use if a bench runs below it.
        ("used/below", &["--prefix used"]),
    ] {
        let bench = sending(&store, &results, prefix, 50).await;
        for place in places {
            let clean = store.run(&format!("clean {place} --yes")).await;
            errors.push(clean.failure(1));
        }

        bench.terminate();
        bench.finish().await.exits(130);
        store.run("clean --prefix used --yes").await.exits(0);
        assert_eq!(keys(&store).await, [""; 0]);
    }

    snapshot!(errors);
}
