//! What services that use the library send to the store, and that a bench bills the same.

use futures::future::join_all;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use s3mq_queue::storage::{self, Purpose, Store};
use s3mq_queue::{Queue, SubscriptionType};

use super::tables::Bench;
use super::*;
use crate::results::cost::Load;
use crate::run::roles::producer::{Shutdown, produce};
use crate::spec::settings::ProducerSettings;
use crate::spec::workload::{Arrival, Schedule, Share};
use crate::transport::delta::{TableSender, connect_store};

/// A store whose requests take about as long as those of S3 Standard, once everybody has opened the
/// table.
fn like_s3(flags: &str) -> Bench {
    let delay =
        |method, ms| format!("method = '{method}'\nafter = 2\naction = 'delay'\ndelay_ms = {ms}");
    Bench::at(1, flags)
        .rule(&delay("PUT", 50))
        .rule(&delay("GET", 20))
}

/// A queue with a connection of its own, which counts its requests.
async fn connect(config: &storage::Config) -> (Store, Queue) {
    let store = connect_store(config.clone()).await.unwrap();
    let queue = Queue::at(&store, "t".parse().unwrap()).unwrap();
    (store, queue)
}

/// Starts three producers at once. Each sends at random times, `rate` messages a second.
async fn start_producers(queue: &Queue, rate: f64) {
    let interval = Duration::from_millis(500);
    let opening = (0..3).map(|_| Box::pin(queue.producer().commit_interval(interval).open()));
    let producers = join_all(opening).await;

    for (seed, producer) in (0..).zip(producers) {
        let producer = producer.unwrap();
        let mut random = SmallRng::seed_from_u64(seed);
        tokio::spawn(async move {
            loop {
                let key = random.random_range(0..1_000).to_string();
                drop(producer.send_keyed(&key, [0; 400]).await.unwrap());
                // The gaps are exponentially distributed, as in a Poisson process.
                let gap_seconds = -(1.0 - random.random::<f64>()).ln() / rate;
                sleep(Duration::from_secs_f64(gap_seconds)).await;
            }
        });
    }
}

/// Starts a member of a `key_shared` subscription with Kafka's timing.
fn start_consumer(queue: &Queue, name: &str) {
    let builder = queue
        .subscription(name)
        .subscription_type(SubscriptionType::KeyShared);
    let builder = builder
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
fn producers_that_start_together_stop_racing_for_versions() {
    let bench = like_s3("");
    let sent = s3mq_testkit::run(async {
        let (_server, config) = bench.serve().await;
        let (store, queue) = connect(&config).await;
        start_producers(&queue, 20.0).await;
        sleep(Duration::from_secs(60)).await;
        let settled = store.requests();
        sleep(Duration::from_secs(20)).await;
        store.requests().since(&settled)
    });
    let puts = sent.attempts(Purpose::CommitPut);
    assert!((115..=126).contains(&puts), "{puts} PUTs for 120 commits");
}

#[test]
fn producer_roles_that_start_together_stop_racing_too() {
    let bench = like_s3("");
    let rate = "4".parse().unwrap();
    let stop = CancellationToken::new();

    let conflicts: u64 = s3mq_testkit::run(async {
        let schedule = Schedule::Paced {
            rate,
            messages: 200,
            arrival: Arrival::Uniform,
            seed: 0,
            share: Share::WHOLE,
        };
        let spec = info_of("--interval-seconds 10").spec;
        let settings = ProducerSettings {
            grace: Duration::from_secs(10),
            ..ProducerSettings::new(spec, s3mq_clock::Anchor::now(), schedule)
        };

        let (_server, config) = bench.serve().await;
        let (_, queue) = connect(&config).await;
        let table = settings.spec.table().unwrap();
        let builder = queue.producer().group_commit(false);
        let open = |_| TableSender::open(&queue, table, builder.clone(), Duration::ZERO);
        let senders = join_all((0..2).map(open)).await.into_iter();
        let roles = senders.map(|sender| {
            let shutdown = Shutdown {
                stop: &stop,
                stop_grace: Duration::ZERO,
                early_end: Default::default(),
            };
            produce(&settings, sender.unwrap(), shutdown, None, drop)
        });
        join_all(roles)
            .await
            .into_iter()
            .map(|produced| produced.unwrap().summary.conflicts)
            .sum()
    });

    assert!(
        (1..25).contains(&conflicts),
        "{conflicts} lost races in 50 intervals"
    );
}

#[test]
#[ignore = "slow"]
fn quiet_services_cost_little_more_than_their_messages_need_and_what_a_bench_says() {
    const SECONDS: u32 = 150;
    let flags = format!(
        "--seconds-to-stream {SECONDS} --autocommit-duration-ms 500 --arrival poisson --message-size 400 --keys 1000 \
         --partition-by key --producers 3 --group-commit=false --consumers 2 --subscription a --subscription b \
         --subscription-type key_shared --lease-seconds 45 --ack-interval-ms 5000"
    );
    let mut bench = like_s3(&flags);
    bench.rate = "4.5".parse().unwrap();

    let load = s3mq_testkit::run(async {
        let (_server, config) = bench.serve().await;
        let (producers, written) = connect(&config).await;
        let (consumers, read) = connect(&config).await;
        start_producers(&written, 1.5).await;
        for name in ["a", "a", "b", "b"] {
            start_consumer(&read, name);
        }
        sleep(Duration::from_secs(30)).await;

        let stores = [producers, consumers].map(|store| (store.requests(), store));
        sleep(Duration::from_secs(SECONDS.into())).await;
        let load = |(settled, store): &(_, Store)| {
            Load::per_second(&store.requests().since(settled), SECONDS.into())
        };
        stores.iter().map(load).sum::<Load>()
    });
    let services = bench.info.pricing.prices.usd_per_second(load) * 730.0 * 3_600.0;
    let benched = bench.run().number("/cost/requests_usd_per_month");

    // The minimum cost is $86.
    assert!(services <= 160.0, "${services}: {load:?}");
    assert!(
        (0.9..=1.1).contains(&(benched / services)),
        "${benched} against ${services}"
    );
}
