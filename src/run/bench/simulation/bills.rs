//! The parts of a bill match the requests that were sent.

use futures::future::join_all;
use s3mq_queue::{Queue, storage};

use s3mq_queue::measure::Poll;

use super::tables::Bench;
use super::*;
use crate::cost::Deployment;
use crate::results::cost::Load;
use crate::transport::delta::connect_store;

/// The monthly price of one PUT or LIST a second, and of one GET a second.
const PUT: f64 = 13.14;
const GET: f64 = 1.0512;

/// Opens the queue with a connection of its own, which counts its requests.
async fn connect(config: &storage::Config) -> Queue {
    let store = connect_store(config.clone()).await.unwrap();
    Queue::at(&store, "t".parse().unwrap()).unwrap()
}

/// All requests that these queues have sent so far, divided by the length of `period`.
fn load_over(queues: &[Queue], period: Duration) -> Load {
    queues
        .iter()
        .map(|queue| Load::per_second(&queue.store().requests(), period.as_secs_f64()))
        .sum()
}

#[test]
fn leases_are_billed_apart_from_data() {
    let roles = "--subscription a --subscription-type key_shared --consumers 2 --keys 100";
    let bench = Bench::at(
        100,
        &format!("{roles} --seconds-to-stream 15 --autocommit-duration-ms 500"),
    );
    let finished = bench.run();
    finished.has_about("/bill/parts/data", 2.0 * PUT + 4.0 * GET, 0.1);
    finished.has_about("/bill/parts/commits", 2.0 * PUT, 0.02);
    finished.has("/bill/parts/finding_commits", 3.8 * GET..=30.0 * GET);
    let [puts, gets, lists] = bench.info.spec.subscribed()[0].requests_a_second(2, Duration::ZERO);
    finished.has_about(
        "/bill/parts/subscriptions",
        (puts + lists) * PUT + gets * GET,
        0.15,
    );
    let requests = ["data", "commits", "finding_commits", "subscriptions"];
    let requests = requests.map(|part| finished.number(&format!("/bill/parts/{part}")));
    finished.has_about("/cost/requests_usd_per_month", requests.iter().sum(), 1e-6);
    finished.says("finding commits");
}

#[test]
fn a_gate_on_the_cost_includes_retention_although_no_round_ran() {
    let mut bench = Bench::at(10, "--seconds-to-stream 4 --autocommit-duration-ms 500");
    let plain = bench.run().number("/bill/usd_per_month");
    bench.info.spec.topic.features.retention = "7d".parse().ok();
    bench.info.goals.objective = vec![format!("cost<{}", plain + 2.0)];
    let finished = bench.run();
    assert!(finished.result["cost"]["retention_usd_per_month"].is_null());
    // This bench makes no checkpoints, so each round reads the entries of its hour.
    finished.has("/bill/parts/retention", 2.0..=3.0);
    finished.says("may miss cost < ");
}

/// The requests a second of a bench's consumers, after they have had a message and then none for a
/// while.
async fn idle_load(bench: &Bench) -> Load {
    let (_server, config) = bench.serve().await;
    let spec = &bench.info.spec;
    let producer = Box::pin(connect(&config).await.producer().keys(false).open())
        .await
        .unwrap();
    producer.send("a").await.unwrap();
    producer.flush().await.unwrap();

    let subscribed = spec.subscribed().remove(0);
    let queues = join_all((0..spec.topic.consumers).map(|_| connect(&config))).await;
    for queue in &queues {
        let mut builder = queue
            .subscription("a")
            .subscription_type(subscribed.subscription_type)
            .ack_interval(subscribed.ack_interval);
        if let Some(lease) = subscribed.lease {
            builder = builder.lease(lease);
        }
        builder = match spec.table().unwrap().polling() {
            Poll::Adaptive { expected } => builder.commit_interval(expected),
            Poll::Fixed { interval } => builder.poll_interval(interval),
        };
        tokio::spawn(async move {
            let mut subscription = Box::pin(builder.open()).await.unwrap();
            // An unacknowledged message would keep its key's hand-over going, and that isn't idle.
            while let Ok(message) = subscription.receive().await {
                message.ack();
            }
        });
    }

    // The default lease has its full length after eight minutes.
    let settling_seconds = if subscribed.lease.is_some() { 120 } else { 480 };
    sleep(Duration::from_secs(settling_seconds)).await;
    let period = Duration::from_secs(120);
    let before = load_over(&queues, period);
    sleep(period).await;
    load_over(&queues, period).combine(before, |now, then| now - then)
}

#[track_caller]
fn check_idling(flags: &str) {
    let bench = Bench::at(
        1,
        &format!("--autocommit-duration-ms 500 --consumers 2 --subscription a {flags}"),
    );
    let sent = s3mq_testkit::run(idle_load(&bench));
    let calculated = Deployment::of_run(&bench.info).unwrap().idle_load();
    let ratio = bench.info.pricing.prices.usd_per_second(calculated)
        / bench.info.pricing.prices.usd_per_second(sent);
    assert!(
        (0.9..=1.1).contains(&ratio),
        "sent {sent:?}, calculated {calculated:?}"
    );
}

#[test]
fn idle_consumers_save_no_acknowledgements_and_a_standby_does_not_poll() {
    check_idling("--subscription-type failover --lease-seconds 45 --ack-interval-ms 5000");
}

#[test]
fn an_idle_consumer_with_the_default_lease_costs_what_is_calculated() {
    check_idling("--subscription-type failover");
}

#[test]
#[ignore = "slow"]
fn idle_members_cost_what_is_calculated() {
    check_idling("--subscription-type key_shared");
}

#[test]
fn idle_members_with_a_long_lease_cost_what_is_calculated() {
    check_idling("--subscription-type key_shared --lease-seconds 45 --ack-interval-ms 5000");
}
