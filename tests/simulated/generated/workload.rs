//! The messages of a scenario, and the roles that send and receive them.

use rand::prelude::*;

use super::scenario::pick;
use super::store::Limit;

#[derive(Clone, Debug)]
pub(super) struct Workload {
    pub(super) rate: f64,
    pub(super) seconds: f64,
    /// The commit interval, in seconds.
    pub(super) interval: f64,
    pub(super) arrival: &'static str,
    /// The value of `--seed`.
    pub(super) seed: u64,
    pub(super) message_bytes: u32,
    pub(super) producers: u32,
    pub(super) has_group_commit: bool,
    pub(super) consumers: u32,
    /// The type of the consumers' subscription, if they have one.
    pub(super) subscription: Option<&'static str>,
}

/// The bytes a second of a workload that fills its data files within seconds.
pub(super) const HEAVY_BYTES_PER_SECOND: f64 = 2.4e6;

impl Workload {
    /// Draws a workload that can reach `load` times the limit.
    pub(super) fn draw(random: &mut SmallRng, limit: Limit, load: f64) -> Self {
        let has_subscription = limit == Limit::Handlers || random.random_bool(0.6);
        let types = ["exclusive", "failover", "shared", "key_shared"];
        let subscription = has_subscription.then(|| pick(random, &types));
        let consumers = match subscription {
            Some("exclusive") => 1,
            Some("failover") => pick(random, &[1, 2, 2, 3]),
            Some(_) => pick(random, &[1, 2, 4, 6]),
            None => pick(random, &[1, 1, 2]),
        };
        let rate: f64 = pick(random, &[0.5, 1.0, 1.1, 2.0, 5.0, 20.0, 60.0, 200.0]);
        let interval: f64 = pick(random, &[0.1, 0.4, 0.5, 1.0, 1.0, 2.0, 5.0]);
        let seconds = pick(random, &[12.0, 30.0, 240.0]) * interval.max(1.0 / rate);
        let producers = pick(random, &[1, 1, 1, 2, 4]);
        let mut workload = Self {
            rate,
            seconds: seconds.clamp(12.0, 60.0).round(),
            interval,
            arrival: pick(random, &["uniform", "uniform", "poisson", "burst"]),
            seed: random.random_range(0..1_000),
            message_bytes: pick(random, &[17, 100, 1_000]),
            producers,
            has_group_commit: producers > 1 && random.random_bool(0.4),
            consumers,
            subscription,
        };
        match limit {
            Limit::Uploads | Limit::Downloads => {
                // The manual asks for a line of 50 kB/s for each producer.
                let least = 5e4 * load * f64::from(producers);
                workload.set_bytes_per_second(least.max(pick(random, &[2e5, 5e5])));
            }
            // A producer has several uploads under way only while its data files are full.
            Limit::EachConnection => {
                workload.set_bytes_per_second(HEAVY_BYTES_PER_SECOND);
                workload.seconds = workload.seconds.min(30.0);
                workload.producers = 1;
                workload.has_group_commit = false;
                workload.consumers = workload.consumers.min(2);
            }
            Limit::Latency | Limit::Requests | Limit::Handlers => {}
        }
        workload
    }

    fn set_bytes_per_second(&mut self, bytes: f64) {
        self.message_bytes = (bytes / self.rate) as u32;
    }

    pub(super) fn bytes_per_second(&self) -> f64 {
        self.rate * f64::from(self.message_bytes)
    }

    /// Whether the messages are so small that a run of many minutes is quick to simulate.
    pub(super) fn is_light(&self) -> bool {
        self.message_bytes <= 1_000
    }

    /// How many consumers get each message.
    pub(super) fn copies(&self) -> u32 {
        match self.subscription {
            Some(_) => 1,
            None => self.consumers,
        }
    }

    /// The options of the producers, apart from the rate and the duration.
    pub(super) fn sending_options(&self) -> String {
        format!(
            "--commit-interval {}s {}",
            self.interval,
            self.message_options()
        )
    }

    /// The options of the producers, apart from the rate, the duration and the commit interval.
    fn message_options(&self) -> String {
        let mut options = format!(
            "--arrival {} --seed {} --message-size {} --group-commit={}",
            self.arrival, self.seed, self.message_bytes, self.has_group_commit
        );
        if self.subscription.is_some() {
            options += " --keys 4 --key-distribution zipf";
        }
        options
    }

    pub(super) fn subscription_options(&self) -> String {
        match self.subscription {
            Some(kind) => format!("--subscription a --subscription-type {kind}"),
            None => String::new(),
        }
    }

    /// The options of a bench, apart from the rates, the duration and the commit intervals.
    pub(super) fn bench_options(&self) -> String {
        format!(
            "{} --producers {} --consumers {} {}",
            self.message_options(),
            self.producers,
            self.consumers,
            self.subscription_options()
        )
    }
}
