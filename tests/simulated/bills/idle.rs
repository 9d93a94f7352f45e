//! Idle consumers and quiet services cost what a plan or a bench says. The store counts their
//! requests.

use std::time::Duration;

use futures::future::join_all;
use rand::prelude::*;
use s3mq_queue::{Queue, SubscriptionType};
use s3mq_testkit::{S3, run};
use tokio::time::sleep;

use super::{GET, PUT, REQUESTS};
use crate::bench::{Bench, number};
use crate::support::common::TestStore;
use crate::support::common::streams::lake;
use crate::world;

/// Starts a store with two further fault rules, which never fire and only count requests.
async fn counting(store: S3) -> TestStore {
    let never = "nth = 999999999\naction = 'delay'\ndelay_ms = 1";
    let store = store
        .rule(&format!("method = ['PUT', 'LIST']\n{never}"))
        .rule(&format!("method = ['GET', 'HEAD']\n{never}"));
    world::start(store).await
}

/// What the requests of the next `seconds` would cost in a month.
async fn usd_per_month(store: &TestStore, seconds: u32) -> f64 {
    let spent = || {
        let counts = store.server.as_ref().unwrap().fault_counts();
        let [.., puts, gets] = &counts[..] else {
            panic!("the store doesn't count");
        };
        PUT * puts.matched as f64 + GET * gets.matched as f64
    };
    let before = spent();
    sleep(Duration::from_secs(seconds.into())).await;
    (spent() - before) / f64::from(seconds)
}

/// Checks the cost of two consumers that have had a message, and then none for `settling_seconds`.
#[track_caller]
fn check_idling(flags: &str, settling_seconds: u64) {
    let flags = format!("--commit-interval 500ms --subscription a {flags}");
    let plan = Bench::at(1, &flags).with("--consumers 2").plan();
    let planned = number(&plan, "/bill/0/idle_usd_per_month");

    let counted = run(async {
        let store = counting(S3::default()).await;
        let producer = "producer --lake-path t --rate max --messages 1";
        store.run(producer).await.exits(0);
        // The consumers wait for a second producer, which never comes.
        let consumer = format!(
            "consumer --lake-path t --start earliest --producers 2 --quiet {flags} \
             --wait-timeout-seconds 900 --drain-timeout-seconds 900"
        );
        let _consumers = [store.spawn(&consumer), store.spawn(&consumer)];
        sleep(Duration::from_secs(settling_seconds)).await;
        usd_per_month(&store, 120).await
    });

    assert!(
        (0.9..=1.1).contains(&(planned / counted)),
        "{flags}: planned ${planned}, counted ${counted}"
    );
}

const KAFKAS_TIMING: &str = "--lease-seconds 45 --ack-interval-ms 5000";

#[test]
fn idle_consumers_save_no_acknowledgements_and_a_standby_does_not_poll() {
    for kind in ["failover", "key_shared"] {
        check_idling(&format!("--subscription-type {kind} {KAFKAS_TIMING}"), 120);
    }
}

#[test]
#[ignore = "slow"]
fn idle_consumers_with_the_default_lease_cost_what_is_planned() {
    for kind in ["failover", "key_shared"] {
        // The default lease has its full length after eight minutes.
        check_idling(&format!("--subscription-type {kind}"), 480);
    }
}

/// Starts three producers at once. Each sends at random times, 1.5 messages a second.
async fn start_producers(queue: &Queue) {
    let interval = Duration::from_millis(500);
    let opening = (0..3).map(|_| Box::pin(queue.producer().commit_interval(interval).open()));
    for (seed, producer) in (0..).zip(join_all(opening).await) {
        let producer = producer.unwrap();
        let mut random = SmallRng::seed_from_u64(seed);
        tokio::spawn(async move {
            loop {
                let key = random.random_range(0..1_000).to_string();
                drop(producer.send_keyed(&key, [0; 400]).await.unwrap());
                // The gaps are exponentially distributed, as in a Poisson process.
                let gap_seconds = -(1.0 - random.random::<f64>()).ln() / 1.5;
                sleep(Duration::from_secs_f64(gap_seconds)).await;
            }
        });
    }
}

/// Starts a member of a `key_shared` subscription with Kafka's timing.
fn start_member(queue: &Queue, name: &str) {
    let builder = queue
        .subscription(name)
        .subscription_type(SubscriptionType::KeyShared)
        .lease(Duration::from_secs(45))
        .ack_interval(Duration::from_secs(5));
    tokio::spawn(async move {
        let mut subscription = Box::pin(builder.open()).await.unwrap();
        loop {
            subscription.receive().await.unwrap().ack();
        }
    });
}

#[test]
#[ignore = "slow"]
fn quiet_services_cost_little_more_than_their_messages_need_and_what_a_bench_says() {
    let slow_puts = "method = 'PUT'\nafter = 2\naction = 'delay'\ndelay_ms = 50";
    let slow_gets = "method = 'GET'\nafter = 2\naction = 'delay'\ndelay_ms = 20";
    let services_usd = run(async {
        let store = counting(S3::default().rule(slow_puts).rule(slow_gets)).await;
        let queue = lake(&store, "t");
        start_producers(&queue).await;
        for name in ["a", "a", "b", "b"] {
            start_member(&queue, name);
        }
        sleep(Duration::from_secs(30)).await;
        usd_per_month(&store, 150).await
    });

    let bench = Bench::at(
        4.5,
        "--duration 150 --commit-interval 500ms --arrival poisson",
    )
    .with("--message-size 400 --keys 1000 --partition-by key")
    .with("--producers 3 --group-commit=false")
    .with("--consumers 2 --subscription a,b --subscription-type key_shared")
    .with(KAFKAS_TIMING);
    let bench = bench.rule(slow_puts).rule(slow_gets).run();

    // The minimum cost is $86.
    assert!(services_usd <= 160.0, "${services_usd}");
    bench.has_about(REQUESTS, services_usd, 0.1);
}
