//! Draws a workload, and a limit that the workload stays below or exceeds.

use rand::prelude::*;

/// What bounds the rate, besides the latency of each request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Limit {
    Latency,
    Uploads,
    Downloads,
    Requests,
    Handlers,
}

#[derive(Debug)]
pub(super) struct Bench {
    pub(super) rate: f64,
    pub(super) seconds: f64,
    pub(super) interval: f64,
    pub(super) arrival: &'static str,
    pub(super) consumers: u32,
    pub(super) subscription: Option<&'static str>,
    pub(super) limit: Limit,
    /// The workload as a multiple of what the limit allows.
    pub(super) load: f64,
    pub(super) latency_ms: u32,
    pub(super) producers: u32,
    pub(super) bytes: u32,
    drain_seconds: u32,
}

impl Bench {
    /// Benches that few seeds resemble: idle consumers, a backlog on a hot key, and requests that
    /// overlap.
    pub(super) fn rare() -> [Self; 3] {
        let plain = Self {
            rate: 200.0,
            seconds: 15.0,
            interval: 0.5,
            arrival: "uniform",
            consumers: 1,
            subscription: None,
            limit: Limit::Latency,
            load: 0.0,
            latency_ms: 2,
            producers: 1,
            bytes: 17,
            drain_seconds: 5,
        };
        [
            Self {
                seconds: 36.0,
                interval: 3.0,
                consumers: 6,
                subscription: Some("shared"),
                ..plain
            },
            Self {
                consumers: 4,
                subscription: Some("key_shared"),
                limit: Limit::Handlers,
                load: 1.2,
                ..plain
            },
            Self {
                latency_ms: 150,
                ..plain
            },
        ]
    }

    pub(super) fn draw(seed: u64) -> Self {
        use Limit::*;
        let random = &mut SmallRng::seed_from_u64(seed);
        fn pick<T: Copy>(random: &mut SmallRng, choices: &[T]) -> T {
            *choices.choose(random).unwrap()
        }
        let limit = pick(random, &[Latency, Uploads, Downloads, Requests, Handlers]);
        let types = [
            Some("exclusive"),
            Some("failover"),
            Some("shared"),
            Some("key_shared"),
            None,
            None,
            None,
        ];
        let subscription = pick(random, &types[..if limit == Handlers { 4 } else { 7 }]);
        let rate: f64 = pick(random, &[0.5, 1.0, 1.1, 2.0, 5.0, 20.0, 60.0, 200.0]);
        let interval: f64 = pick(random, &[0.1, 0.4, 0.5, 1.0, 1.0, 2.0, 5.0]);
        let seconds = (pick(random, &[12.0, 30.0]) * interval.max(1.0 / rate))
            .clamp(12.0, 60.0)
            .round();
        let producers = pick(random, &[1, 1, 1, 2, 4]);
        let load = if limit == Latency {
            0.0
        } else {
            pick(random, &[0.1, 0.3, 0.6, 1.2, 3.0, 10.0])
        };
        let bytes = match limit {
            // The manual asks for a line of 50 kB/s for each producer.
            Uploads | Downloads => {
                ((5e4 * load * f64::from(producers)).max(pick(random, &[2e5, 5e5])) / rate) as u32
            }
            _ => pick(random, &[17, 100, 1_000]),
        };
        let consumers = match subscription {
            Some("exclusive") => 1,
            Some("shared" | "key_shared") => pick(random, &[1, 2, 4, 6]),
            _ => pick(random, &[1, 1, 2]),
        };
        Self {
            rate,
            seconds,
            interval,
            consumers,
            subscription,
            limit,
            bytes,
            arrival: pick(random, &["uniform", "uniform", "poisson", "burst"]),
            load,
            latency_ms: pick(
                random,
                if limit == Latency {
                    &[2, 30, 150, 400]
                } else {
                    &[2, 30]
                },
            ),
            producers,
            drain_seconds: pick(random, &[15, 60]),
        }
    }

    /// How many consumers get each message.
    pub(super) fn copies(&self) -> u32 {
        if self.subscription.is_some() {
            1
        } else {
            self.consumers
        }
    }

    /// The bytes a second that a limited line carries. Each consumer of `key_shared` fetches all
    /// files.
    pub(super) fn bandwidth(&self) -> f64 {
        let all_fetch = self.limit == Limit::Downloads
            && matches!(self.subscription, None | Some("key_shared"));
        self.rate * f64::from(self.bytes * if all_fetch { self.consumers } else { 1 }) / self.load
    }

    pub(super) fn options(&self) -> String {
        let Self {
            rate,
            seconds,
            interval,
            arrival,
            consumers,
            producers,
            bytes,
            drain_seconds,
            ..
        } = self;
        let mut options = format!(
            "--rate {rate} --duration {seconds}s --commit-interval {interval}s --arrival {arrival} --message-size {bytes} \
             --producers {producers} --consumers {consumers} --drain-timeout-seconds {drain_seconds}"
        );
        if let Some(kind) = self.subscription {
            options += &format!(
                " --subscription a --subscription-type {kind} --keys 4 --key-distribution zipf"
            );
        }
        if self.limit == Limit::Handlers {
            let handlers = match self.subscription {
                Some("shared") => *consumers,
                // The hottest key has about half of the messages.
                Some("key_shared") => 2.min(*consumers),
                _ => 1,
            };
            options += &format!(
                " --work-time-us {:.0}",
                (1e6 * self.load * f64::from(handlers) / rate).min(6e7)
            );
        }
        options
    }

    /// The file for `--store-model`.
    pub(super) fn model(&self) -> String {
        let (p50, p99) = (self.latency_ms, 3 * self.latency_ms / 2);
        let operations = [
            "get",
            "get-absent",
            "head",
            "put",
            "put-conditional",
            "list",
            "delete",
        ];
        let times = operations
            .map(|name| format!("{name}={{p50_ms={p50}, p99_ms={p99}}}"))
            .join(", ");
        format!("name=\"drawn\"\noperations={{{times}}}")
    }

    /// The file for `--faults`.
    pub(super) fn faults(&self) -> Option<String> {
        let line = |method| {
            format!(
                r#"{{method="{method}", action="bandwidth", bytes_per_second={:.0}}}"#,
                self.bandwidth()
            )
        };
        let limit = match self.limit {
            Limit::Latency | Limit::Handlers => return None,
            Limit::Uploads => line("PUT"),
            Limit::Downloads => line("GET"),
            Limit::Requests => {
                // About what the commits, the polls and the leases need.
                let commits = (f64::from(self.producers) / self.interval).min(self.rate);
                let needed = commits * 3.0 + (4.0 * commits + 5.0) * f64::from(self.consumers);
                format!(
                    r#"{{above={:.0}, action="status", status=503, code="SlowDown"}}"#,
                    (needed / self.load).max(5.0)
                )
            }
        };
        Some(format!("rule=[{limit}]"))
    }

    /// The same bench for Bash, in real time.
    pub(super) fn command(&self) -> String {
        let faults = self
            .faults()
            .map(|rules| format!(" --faults <(echo '{rules}')"))
            .unwrap_or_default();
        let model = self.model().replace('\n', "\\n");
        format!(
            "s3mq bench --s3-backend embedded {}{faults} --store-model <(printf '{model}')",
            self.options()
        )
    }
}
