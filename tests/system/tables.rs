//! Commands that are frozen or interrupted while others change the store, and roles whose timeouts
//! run out on MinIO.

use std::time::Duration;

use rustix::process::{Pid, Signal, WaitOptions, waitpid};

use crate::snapshot_of_every_store;
use crate::support::common::streams::*;
use crate::support::common::{TestStore, fresh_path};
use crate::support::harness::{Finished, Running, event};
use crate::support::snapshots::masked;
use crate::support::tables::{objects, put_all, s3mq_on};
use crate::support::vanishing::*;

on_every_store!(
    a_stopped_process_is_told_what_is_gone_and_exits_with_3,
    a_bench_that_is_interrupted_leaves_what_others_put_there,
    a_check_that_is_interrupted_leaves_only_what_others_have,
);

async fn a_stopped_process_is_told_what_is_gone_and_exits_with_3(store: &TestStore) {
    let lake = lake(store, "slow-process");
    // Versions 1 to 50 and no end of stream.
    let (mut producer, mut committed) = telling(&lake).await;
    append_one_by_one(&mut producer, &mut committed, 50).await;

    let mut consumer = s3mq_on(store, "consumer --autocommit-duration-ms 20 --lake-path")
        .arg(prefix(&lake))
        .spawn();
    consumer.has_received(500).await;
    consumer.signal(Signal::STOP);
    waitpid(Pid::from_raw(consumer.pid() as i32), WaitOptions::UNTRACED).unwrap();

    append_one_by_one(&mut producer, &mut committed, 50).await;
    lake.make_checkpoint(100, Default::default())
        .await
        .1
        .unwrap();
    clean(store, &lake, 0..100).await;
    consumer.signal(Signal::CONT);

    let ended = consumer.finish();
    let last = event(ended.exits(3).stdout.lines().last().unwrap(), "failed");
    ended.check(
        last.is_some_and(|failed| failed["exit_code"] == 3),
        "its last event is not the failure",
    );
    // A GET that was on its way may still have found version 51.
    snapshot_of_every_store!([masked(
        &ended.errors(),
        "versions 5[12]-",
        "versions [51 OR 52]-"
    )]);
}

async fn a_bench_that_is_interrupted_leaves_what_others_put_there(store: &TestStore) {
    let prefix = fresh_path("interrupted");
    let long = s3mq_on(
        store,
        "bench --range-start 100 --range-end 100 --range-step 1 --seconds-to-stream 50",
    );
    let mut bench = long.args(["--quiet", "--prefix", &prefix]).spawn();
    let table = format!("{prefix}/100");
    while objects(store, &table).await.len() < 3 {
        assert!(!bench.has_ended(), "it ended early");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let theirs = format!("{table}/report.txt");
    put_all(store, [theirs.clone()]).await;
    bench.signal(Signal::INT);
    bench.finish().exits(130);
    assert_eq!(
        objects(store, &prefix)
            .await
            .into_keys()
            .collect::<Vec<_>>(),
        [theirs]
    );
}

async fn a_check_that_is_interrupted_leaves_only_what_others_have(store: &TestStore) {
    let prefix = fresh_path("check");
    put_all(
        store,
        [
            format!("{prefix}/raw/data-0"),
            format!("{prefix}/queue/x.parquet"),
        ],
    )
    .await;
    let before = objects(store, &prefix).await;
    let mut check = s3mq_on(
        store,
        &format!("check --round-trips 60000 --prefix {prefix}"),
    )
    .spawn();
    while objects(store, &prefix).await.len() < before.len() + 50 {
        assert!(!check.has_ended(), "it ended early");
    }
    check.signal(Signal::INT);
    check.finish().exits(130);
    assert_eq!(objects(store, &prefix).await, before);
}

impl Role for Running {
    fn start(store: &TestStore, arguments: &str) -> Self {
        s3mq_on(store, arguments).spawn()
    }

    async fn has_received(&mut self, messages: u64) {
        self.wait_for_event("progress", |event| event["messages"] == messages);
    }

    async fn ended(self) -> Finished {
        self.finish()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MinIO"]
async fn a_gap_is_told_before_a_consumer_gives_up() {
    snapshot!(consumers_at_a_gap::<Running>(&TestStore::of_minio().await).await);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MinIO"]
async fn a_log_made_anew_is_told_before_a_consumer_gives_up() {
    snapshot!([consumer_of_a_log_made_anew::<Running>(&TestStore::of_minio().await).await]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MinIO"]
async fn a_producer_whose_table_was_deleted_exits_with_1() {
    let errors = producer_of_a_deleted_table::<Running>(&TestStore::of_minio().await).await;
    // The producer may notice before all of the versions are deleted.
    snapshot!([masked(
        &errors,
        r"versions? [\d-]+ (is|are) gone",
        "[VERSIONS] are gone"
    )]);
}
