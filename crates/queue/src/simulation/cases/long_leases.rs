//! A long lease makes only a crash slow, and costs little while nothing happens.

use tokio::sync::oneshot;

use super::*;

const SOON: Duration = Duration::from_secs(3);
/// After this rest, the default lease has its full length.
const LONG_REST: Duration = Duration::from_secs(480);

/// A consumer that acknowledges all messages.
struct Service {
    /// When each message came.
    received: Arc<Mutex<Vec<Instant>>>,
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Service {
    /// Starts with Kafka's timing.
    async fn start(world: &World) -> Self {
        let options = SubscriptionOptions {
            lease: LONG_LEASE,
            ack_interval: 5 * SECOND,
            ..SubscriptionOptions::default()
        };
        Self::start_with(world, options).await
    }

    async fn with_default_lease(world: &World) -> Self {
        Self::start_with(world, SubscriptionOptions::default()).await
    }

    async fn start_with(world: &World, mut options: SubscriptionOptions) -> Self {
        options.subscription_type = world.subscription_type;
        let (connection, lake) = table(&world.bucket).await;
        let bucket = world.bucket.clone();
        let (stop, mut stopped) = oneshot::channel();
        let received = Arc::new(Mutex::new(Vec::new()));

        let times = received.clone();
        let task = tokio::spawn(async move {
            let _connection = connection;
            let mut subscription = Subscription::open(&lake, name(), options).await.unwrap();
            loop {
                let delivery = tokio::select! {
                    biased;
                    _ = &mut stopped => return subscription.close().await.unwrap(),
                    delivery = subscription.receive(1) => delivery.unwrap(),
                };
                if let Delivery::Messages(message) = delivery {
                    for number in ledger::messages_in(message.iter().next().unwrap()) {
                        bucket.lock().ledger.acknowledge(number);
                    }
                    subscription.ack(&message);
                    times.lock().push(Instant::now());
                }
            }
        });
        Self {
            received,
            stop,
            task,
        }
    }

    async fn close(self) {
        self.stop.send(()).unwrap();
        self.task.await.unwrap();
    }

    fn has_received(&self) -> bool {
        !self.received.lock().is_empty()
    }
}

impl World {
    /// Fails unless all that is committed now is acknowledged within this time.
    async fn flows_within(&self, time: Duration) {
        let waiting = self.bucket.lock().ledger.missing();
        sleep(time).await;
        let missing = self.bucket.lock().ledger.missing();
        assert!(
            waiting.iter().all(|number| !missing.contains(number)),
            "{}",
            self.subscription_type
        );
    }

    /// How many requests with each of these texts are sent within this time.
    async fn count<const N: usize>(&self, time: Duration, texts: [&str; N]) -> [usize; N] {
        let before = self.bucket.lock().requests.len();
        sleep(time).await;
        let requests = &self.bucket.lock().requests[before..];
        texts.map(|text| {
            requests
                .iter()
                .filter(|request| request.contains(text))
                .count()
        })
    }
}

/// Runs a history with each type of subscription that allows several consumers. Each type gets two
/// seeds, so that events meet the consumers' timers at different moments.
fn with_several(history: impl AsyncFn(&mut World) + Copy) {
    for seed in (0..8).filter(|seed| seed % 4 != 0) {
        simulate(seed, history).unwrap_or_else(|problem| panic!("{problem}"));
    }
}

#[test]
#[ignore = "slow"]
fn messages_flow_soon_after_a_consumer_has_joined_or_closed() {
    with_several(async |world| {
        world.bucket.lock().is_a_cluster = true;
        world.produce_batches(Frozen::No, 260, SECOND / 4).await;
        let first = Service::start(world).await;
        sleep(SECOND * world.random.random_range(300..320) / 10).await;
        let second = Service::start(world).await;
        world.flows_within(SOON).await;
        assert_eq!(second.has_received(), world.subscription_type.has_members());
        world.flows_within(SOON).await;
        sleep(SECOND * world.random.random_range(200..220) / 10).await;
        // Either the coordinator or another member closes.
        let closes_first = !world.subscription_type.has_members() || world.random.random_bool(0.5);
        let (closing, staying) = if closes_first {
            (first, second)
        } else {
            (second, first)
        };
        closing.close().await;
        sleep(SECOND).await;
        world.flows_within(SOON - SECOND).await;
        staying.close().await;
    });
}

#[test]
#[ignore = "slow"]
fn consumers_that_start_together_all_get_messages_soon() {
    with_several(async |world| {
        if world.subscription_type.has_members() {
            world.produce_batches(Frozen::No, 100, SECOND / 10).await;
            let services = futures::future::join_all([(); 3].map(|()| Service::start(world))).await;
            sleep(SOON).await;
            assert!(services.iter().all(Service::has_received));
            futures::future::join_all(services.into_iter().map(Service::close)).await;
        }
    });
}

#[test]
#[ignore = "slow"]
fn without_the_change_marker_a_new_member_is_found_within_a_lease() {
    with_several(async |world| {
        if world.subscription_type.has_members() {
            world.bucket.lock().denied = Some(CHANGE_MARKER);
            world.produce_batches(Frozen::No, 80, SECOND).await;
            let first = Service::start(world).await;
            sleep(5 * SECOND).await;
            let second = Service::start(world).await;
            sleep(LONG_LEASE * 3 / 2).await;
            assert!(second.has_received());
            tokio::join!(first.close(), second.close());
            world.bucket.lock().denied = None;
        }
    });
}

#[test]
#[ignore = "slow"]
fn the_messages_of_a_killed_consumer_move_after_its_lease() {
    with_several(async |world| {
        world.produce_batches(Frozen::No, 40, SECOND).await;
        let first = Service::start(world).await;
        sleep(SOON).await;
        let second = Service::start(world).await;
        sleep(20 * SECOND).await;
        world.upset("the first consumer is killed");
        first.task.abort();
        sleep(LONG_LEASE / 2).await;
        assert!(
            !world.bucket.lock().ledger.missing().is_empty(),
            "its lease holds"
        );
        let leases = if world.subscription_type.has_members() {
            2
        } else {
            1
        };
        world
            .flows_within(leases * LONG_LEASE - LONG_LEASE / 2 + SOON)
            .await;
        second.close().await;
    });
}

#[test]
#[ignore = "slow"]
fn idle_consumers_write_only_to_renew_and_seldom_list() {
    with_several(async |world| {
        world.produce(Frozen::No).await;
        let services = [Service::start(world).await, Service::start(world).await];
        sleep(2 * LONG_LEASE).await;
        let [puts, of_members, of_the_log] = world
            .count(4 * LONG_LEASE, [": PUT ", "%2Fmembers%2F", "_delta_log%2F"])
            .await;
        // With members, there is a third lease: the coordinator's.
        let (leases, readers) = if world.subscription_type.has_members() {
            (3, 2)
        } else {
            (1, 1)
        };
        assert!(puts <= 12 * leases, "{puts}");
        assert!(of_members <= 4, "{of_members}");
        assert!((2..=3 * readers).contains(&of_the_log), "{of_the_log}");
        for service in services {
            service.close().await;
            sleep(SOON).await;
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_new_member_announces_itself_again_after_a_failure() {
    with_several(async |world| {
        if world.subscription_type.has_members() {
            world.produce_batches(Frozen::No, 100, SECOND / 4).await;
            let first = Service::start(world).await;
            sleep(10 * SECOND).await;
            world.bucket.lock().denied = Some(CHANGE_MARKER);
            let second = Service::start(world).await;
            sleep(2 * SECOND).await;
            world.bucket.lock().denied = None;
            sleep(2 * SOON).await;
            assert!(second.has_received());
            tokio::join!(first.close(), second.close());
        }
    });
}

impl World {
    /// Starts two consumers with the default lease, and leaves them without messages for a while.
    async fn two_after_a_rest(&mut self, rest: Duration) -> [Service; 2] {
        self.produce(Frozen::No).await;
        let first = Service::with_default_lease(self).await;
        sleep(SOON).await;
        let second = Service::with_default_lease(self).await;
        sleep(rest).await;
        [first, second]
    }

    /// Kills a consumer, sends messages, and returns when the other consumer has got all of them.
    async fn time_of_takeover(&mut self, killed: Service) -> Duration {
        self.upset("a consumer is killed");
        killed.task.abort();
        let killed_at = Instant::now();
        self.produce_batches(Frozen::No, 8, SECOND / 10).await;
        sleep(2 * SECOND).await;
        while !self.bucket.lock().ledger.missing().is_empty() {
            assert!(killed_at.elapsed() < 4 * LONG_LEASE, "nobody takes over");
            sleep(SECOND / 10).await;
        }
        let took = killed_at.elapsed();
        println!("{}: a takeover in {took:?}", self.subscription_type);
        took
    }
}

#[test]
fn the_default_lease_costs_little_after_a_rest_and_is_short_again_after_a_message() {
    with_several(async |world| {
        let [first, second] = world.two_after_a_rest(LONG_REST).await;
        let [puts] = world.count(2 * LONG_LEASE, [": PUT "]).await;
        // Each of at most three leases is renewed every 15 s.
        assert!(puts <= 3 * 6, "{puts}");

        world.produce_batches(Frozen::No, 8, SECOND / 10).await;
        sleep(SECOND).await;
        world.flows_within(SOON).await;
        sleep(10 * SECOND).await;
        assert!(world.time_of_takeover(first).await < 3 * SOON);
        second.close().await;
    });
}

#[test]
#[ignore = "slow"]
fn a_short_rest_does_not_delay_a_takeover() {
    with_several(async |world| {
        let [first, second] = world.two_after_a_rest(25 * SECOND).await;
        assert!(world.time_of_takeover(first).await < 3 * SOON);
        second.close().await;
    });
}

#[test]
#[ignore = "slow"]
fn after_a_long_rest_a_killed_consumer_is_replaced_when_its_lease_ends() {
    with_several(async |world| {
        let [first, second] = world.two_after_a_rest(LONG_REST).await;
        let took = world.time_of_takeover(first).await;
        // The coordinator's successor still has to find the killed member's own lease expired.
        let extra = if world.subscription_type.has_members() {
            20 * SECOND
        } else {
            SOON
        };
        assert!(
            (LONG_LEASE / 2..LONG_LEASE + extra).contains(&took),
            "{took:?}"
        );
        second.close().await;
    });
}

#[test]
#[ignore = "slow"]
fn after_a_long_rest_joining_and_closing_are_as_quick_as_ever() {
    with_several(async |world| {
        let [first, mut staying] = world.two_after_a_rest(LONG_REST).await;
        // With `failover`, the second consumer is the standby that takes over.
        if world.subscription_type.has_members() {
            let joining = Service::with_default_lease(world).await;
            sleep(SOON).await;
            staying.close().await;
            staying = joining;
        }
        first.close().await;
        world.produce_batches(Frozen::No, 8, SECOND / 10).await;
        sleep(SECOND).await;
        world.flows_within(SOON - SECOND).await;
        assert!(staying.has_received());
        staying.close().await;
    });
}
