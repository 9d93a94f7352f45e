//! The store of a scenario: its latency, its limit, and how it changes while it is in use.

use std::time::Duration;

use rand::prelude::*;
use s3mq_server::{Config, Faults, Model};
use s3mq_testkit::process::cut_off;
use tokio::time::sleep;

use super::scenario::pick;
use super::workload::Workload;
use crate::support::common::TestStore;

/// What bounds the rate, besides the latency of each request.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Limit {
    Latency,
    /// The bandwidth that all uploads share.
    Uploads,
    /// The bandwidth that all downloads share.
    Downloads,
    /// The speed of each single upload.
    EachConnection,
    Requests,
    /// The time that the consumers take for a message.
    Handlers,
}

#[derive(Clone, Debug)]
pub(super) struct Store {
    pub(super) limit: Limit,
    /// The workload as a multiple of what the limit allows.
    pub(super) load: f64,
    pub(super) latency_ms: u32,
    /// Whether the store tells its clients of new objects, as MinIO does.
    pub(super) notifies: bool,
    pub(super) change: Option<Change>,
}

/// Something that happens to a store once.
#[derive(Clone, Copy, Debug)]
pub(super) struct Change {
    /// The seconds after the start of the store.
    pub(super) at: f64,
    pub(super) kind: ChangeKind,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum ChangeKind {
    /// The store holds all requests for a while.
    Stall,
    /// The store resets all connections for a while.
    Restart,
    /// The store refuses all writes for a while, as MinIO does without a quorum of drives.
    ReadOnly,
    /// The first consumer can't reach the store for a while, but all other roles can.
    Partition,
    /// Uploads take longer from then on.
    Slower,
    /// Uploads take longer until then.
    Faster,
}

/// How long an outage lasts, in seconds.
pub(super) const OUTAGE_SECONDS: f64 = 5.0;
/// How much longer an upload takes on one side of a lasting change.
pub(super) const SLOWDOWN_MS: u32 = 800;
/// How many uploads a producer has under way at first.
const USUAL_UPLOADS: f64 = 4.0;

impl Change {
    /// Draws a change within the first `seconds` of the store.
    pub(super) fn draw(random: &mut SmallRng, seconds: f64, kinds: &[ChangeKind]) -> Self {
        Self {
            at: (seconds * random.random_range(0.1..0.95)).round(),
            kind: pick(random, kinds),
        }
    }

    pub(super) fn is_outage(&self) -> bool {
        !matches!(self.kind, ChangeKind::Slower | ChangeKind::Faster)
    }

    /// When the change is complete, in seconds after the start of the store.
    pub(super) fn end(&self) -> f64 {
        if self.is_outage() {
            self.at + OUTAGE_SECONDS
        } else {
            self.at
        }
    }

    /// The fault rule that makes this change; `None` if the network makes it.
    fn rule(&self) -> Option<String> {
        let at = self.at;
        let end = self.end();
        let slow_uploads =
            format!(r#"method="PUT", key="*.parquet", action="delay", delay_ms={SLOWDOWN_MS}"#);
        let rule = match self.kind {
            ChangeKind::Partition => return None,
            ChangeKind::Stall => format!(r#"{{after={at}, until={end}, action="stall"}}"#),
            ChangeKind::Restart => format!(r#"{{after={at}, until={end}, action="reset"}}"#),
            ChangeKind::ReadOnly => {
                format!(r#"{{after={at}, until={end}, method="PUT", action="status", status=503}}"#)
            }
            ChangeKind::Slower => format!("{{after={at}, {slow_uploads}}}"),
            ChangeKind::Faster => format!("{{until={at}, {slow_uploads}}}"),
        };
        Some(rule)
    }
}

impl Store {
    /// Draws a store that doesn't change.
    pub(super) fn draw(random: &mut SmallRng) -> Self {
        use Limit::*;
        let limits = [
            (Latency, 8),
            (Uploads, 2),
            (Downloads, 2),
            (EachConnection, 1),
            (Requests, 2),
            (Handlers, 2),
        ];
        let (limit, _) = *limits
            .choose_weighted(random, |(_, weight)| *weight)
            .unwrap();
        let load = match limit {
            Latency => 0.0,
            EachConnection => pick(random, &[0.1, 0.8, 1.5]),
            _ => pick(random, &[0.1, 0.3, 0.6, 1.2, 3.0, 10.0]),
        };
        let latency_ms = match limit {
            Latency => pick(random, &[2, 2, 30, 30, 150, 400]),
            _ => pick(random, &[2, 30]),
        };
        Self {
            limit,
            load,
            latency_ms,
            notifies: random.random_bool(0.2),
            change: None,
        }
    }

    /// The bytes a second that a limited line carries. Each consumer of `key_shared` fetches all
    /// files.
    pub(super) fn bandwidth(&self, workload: &Workload) -> f64 {
        let all_fetch = matches!(workload.subscription, None | Some("key_shared"));
        let transfers = if self.limit == Limit::Downloads && all_fetch {
            workload.consumers
        } else {
            1
        };
        workload.bytes_per_second() * f64::from(transfers) / self.load
    }

    /// The bytes a second that a single limited connection carries.
    pub(super) fn connection_speed(&self, workload: &Workload) -> f64 {
        self.bandwidth(workload) / USUAL_UPLOADS
    }

    /// The option that makes the consumers the limit; empty for any other limit.
    pub(super) fn handler_option(&self, workload: &Workload) -> String {
        if self.limit != Limit::Handlers {
            return String::new();
        }
        let handlers = match workload.subscription {
            Some("shared") => workload.consumers,
            // The hottest key has about half of the messages.
            Some("key_shared") => workload.consumers.min(2),
            _ => 1,
        };
        let work_us = 1e6 * self.load * f64::from(handlers) / workload.rate;
        format!("--work-time-us {:.0}", work_us.min(6e7))
    }

    /// Whether a consumer may lose its lease. An outage of the whole store must not cost one,
    /// since the other consumers notice it too, and wait.
    pub(super) fn may_cost_a_lease(&self) -> bool {
        let is_throttled = self.limit == Limit::Requests && self.load > 1.0;
        is_throttled || self.partition().is_some()
    }

    fn partition(&self) -> Option<Change> {
        self.change
            .filter(|change| change.kind == ChangeKind::Partition)
    }

    /// The 99th percentile of the time that a request takes.
    pub(super) fn p99_ms(&self) -> u32 {
        3 * self.latency_ms / 2
    }

    /// The text of a file for `--store-model`.
    pub(super) fn model(&self, workload: &Workload) -> String {
        let times = format!("p50_ms={}, p99_ms={}", self.latency_ms, self.p99_ms());
        let mut put_times = times.clone();
        if self.limit == Limit::EachConnection {
            put_times += &format!(", bytes_per_second={:.0}", self.connection_speed(workload));
        }
        let mut operations = Vec::new();
        for name in ["get", "get-absent", "head", "list", "delete"] {
            operations.push(format!("{name}={{{times}}}"));
        }
        for name in ["put", "put-conditional"] {
            operations.push(format!("{name}={{{put_times}}}"));
        }
        format!(
            "name=\"drawn\"\nnotifications={}\noperations={{{}}}",
            self.notifies,
            operations.join(", ")
        )
    }

    /// The rules for `--faults`, each as an inline table.
    pub(super) fn rules(&self, workload: &Workload) -> Vec<String> {
        let mut rules = Vec::new();
        if let Some(change) = &self.change {
            rules.extend(change.rule());
        }
        match self.limit {
            Limit::Uploads => rules.push(self.bandwidth_limit("PUT", workload)),
            Limit::Downloads => rules.push(self.bandwidth_limit("GET", workload)),
            Limit::Requests => rules.push(self.request_limit(workload)),
            Limit::Latency | Limit::EachConnection | Limit::Handlers => {}
        }
        rules
    }

    /// The rule that makes all requests of this method share a bandwidth.
    fn bandwidth_limit(&self, method: &str, workload: &Workload) -> String {
        let bandwidth = self.bandwidth(workload);
        format!(r#"{{method="{method}", action="bandwidth", bytes_per_second={bandwidth:.0}}}"#)
    }

    /// The rule that throttles requests above a rate.
    fn request_limit(&self, workload: &Workload) -> String {
        let commits = (f64::from(workload.producers) / workload.interval).min(workload.rate);
        // This is about what the commits, the polls and the leases need.
        let needed = commits * 3.0 + (4.0 * commits + 5.0) * f64::from(workload.consumers);
        let allowed = (needed / self.load).max(5.0);
        format!(r#"{{above={allowed:.0}, action="status", status=503, code="SlowDown"}}"#)
    }

    /// Waits for the end of a restart that is under way or about to begin, since a command that
    /// can't connect ends at once. `started_us` is when the store was started.
    pub(super) async fn await_restart(&self, started_us: i64) {
        const CONNECTING_SECONDS: f64 = 3.0;
        let now = (s3mq_clock::wall_us() - started_us) as f64 / 1e6;
        if let Some(change) = self.change
            && change.kind == ChangeKind::Restart
            && (change.at - CONNECTING_SECONDS..change.end()).contains(&now)
        {
            sleep(Duration::from_secs_f64(change.end() - now)).await;
        }
    }

    /// Makes the partition at its time, if the store has one. No other store may be in use until
    /// then, since the oldest consumer of the whole simulation is cut off.
    pub(super) async fn play_partition(&self) {
        if let Some(partition) = self.partition() {
            sleep(Duration::from_secs_f64(partition.at)).await;
            cut_off("consumer", Duration::from_secs_f64(OUTAGE_SECONDS)).await;
        }
    }

    pub(super) async fn start(&self, workload: &Workload) -> TestStore {
        start_with(&self.model(workload), &self.rules(workload)).await
    }
}

/// Starts a store with a model and with fault rules.
pub(super) async fn start_with(model: &str, rules: &[String]) -> TestStore {
    let mut config = Config::in_memory("s3mq");
    config.model = Some(Model::parse(model).unwrap());
    if !rules.is_empty() {
        let file = format!("rule=[{}]", rules.join(", "));
        config.faults = Some(Faults::parse(&file).unwrap());
    }
    TestStore::of(config).await
}
