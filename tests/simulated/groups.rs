//! Several subscriptions, each of which is checked by itself, and handlers that refuse messages.

use std::time::Duration;

use futures::future::join;
use s3mq_testkit::S3;
use serde_json::json;
use tokio::time::sleep;

use crate::bench::{Bench, Measured};
use crate::support::common::TestStore;
use crate::support::tables::objects;
use crate::world;

const TWO: &str = "--subscription billing --subscription search";

#[test]
fn each_subscription_gets_each_message_once() {
    for kind in ["shared", "key_shared", "failover"] {
        let roles = "--producers 2 --consumers 2 --keys 50 --duration 3";

        let two = Bench::at(30, &format!("{TWO} --subscription-type {kind} {roles}")).run();

        two.is("sustained");
        two.received(180);
        for (index, name, consumers) in [(0, "billing", [1, 2]), (1, "search", [3, 4])] {
            let own = &two.result["subscriptions"][index];
            assert_eq!(own["name"], name, "{kind}");
            assert_eq!(own["consumers"], json!(consumers), "{kind}: {name}");
            assert_eq!(own["received"], 90, "{kind}: {name}");
            assert_eq!(own["subscription"]["acknowledged"], 90, "{kind}: {name}");
        }
        two.says("2 producers, 4 consumers");
        assert_eq!(two.summary["consumers"], "2", "{kind}");
        assert_eq!(two.summary["subscriptions"], "2", "{kind}");
    }
}

/// Runs a bench of both subscriptions. After 2.5 s, the consumer of `search` is cut off for 8 s.
async fn with_search_cut_off(store: &TestStore, flags: &str) -> Measured {
    let bench = Bench::at(10, TWO).with(flags);
    bench.run_with_partition(store, "2", 2.5..10.5).await
}

#[s3mq_testkit::test]
async fn neither_the_backlog_nor_a_loss_of_one_subscription_is_masked_by_another() {
    let store = world::start(S3::default()).await;
    let delete_the_file_of_one_second = async {
        sleep(Duration::from_millis(4_700)).await;
        let earlier = objects(&store, "p").await;
        sleep(Duration::from_secs(1)).await;
        for key in objects(&store, "p").await.into_keys() {
            if key.ends_with(".parquet") && !earlier.contains_key(&key) {
                store.delete(&key.into()).await;
            }
        }
    };

    let bench = with_search_cut_off(&store, "--duration 6 --lease-seconds 45");
    let (bench, ()) = join(bench, delete_the_file_of_one_second).await;

    bench.finished.exits(3);
    assert_eq!(bench.result["subscriptions"][0]["received"], 60);
    assert_eq!(bench.result["subscriptions"][1]["received"], 50);
    assert_eq!(bench.summary["lost"], "10");
    let reason = bench.result["verdict"]["reasons"][0].as_str().unwrap();
    assert!(reason.ends_with("the subscription `search`"), "{reason}");
    bench.says("`search`: 10 committed messages were lost");
    let timeline = bench.finished.rows("10.intervals.csv");
    assert_eq!(timeline[7]["backlog"], "40");
}

#[s3mq_testkit::test]
async fn no_consumer_takes_over_for_one_of_another_subscription() {
    let store = world::start(S3::default()).await;
    // A consumer that isn't part of the bench takes the lease of `search`.
    let failover = "--subscription-type failover --lease-seconds 3";
    let rival = async {
        sleep(Duration::from_secs(3)).await;
        store.spawn(&format!(
            "consumer --lake-path p/10 --subscription search {failover}"
        ))
    };

    let flags = format!("--duration 12 {failover}");
    let (bench, _rival) = join(with_search_cut_off(&store, &flags), rival).await;

    assert_eq!(bench.result["lost_leases"][0]["consumer"], 2);
    bench.is("collapsed");
}

#[test]
fn subscriptions_share_the_table_of_dead_letters() {
    let refusing = "--nack-rate 1 --nack-delay-ms 10 --max-redeliveries 1 --duration 2";

    let bench = Bench::at(5, &format!("{TWO} {refusing}")).run();

    bench.received(20);
    for own in bench.result["subscriptions"].as_array().unwrap() {
        assert_eq!(own["subscription"]["dead_lettered"], 10);
    }
}

#[test]
fn handlers_that_refuse_messages_carry_the_rate_and_lose_nothing() {
    // The rate keeps four of the eight handlers busy.
    let handlers = "--duration 15 --keys 1000 --receivers 8 --work-time-us 100000 --nack-rate 0.05";
    for kind in ["shared", "key_shared"] {
        let flags = format!("{handlers} --subscription a --subscription-type {kind}");

        let bench = Bench::at(40, &flags).run();

        bench.is("sustained");
        bench.has("/consumer/subscription/acknowledged", 600.0..=600.0);
        bench.has("/consumer/subscription/redelivered", 15.0..=50.0);
    }
}
