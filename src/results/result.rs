//! The result of one rate of a sweep, with its whole configuration.
//!
//! Add new fields to the groups of [`RunInfo`] and to [`StepReport`].

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use super::cause::Cause;
use super::hosts::WorkerReport;
use crate::base::measure::{Aging, Bounds, LatencySummary};
use crate::base::system::machine::MachineLoad;
use crate::base::units::Rate;
use crate::results::bandwidth::{BandwidthLimit, ClientLimit};
use crate::results::cost::Cost;
use crate::results::cost::bill::{Bill, Loads};
use crate::results::events::{
    Consumed, ConsumerSummary, MaintenanceRound, Mark, Produced, ProducerSummary,
};
use crate::results::fleet::FleetReport;
use crate::results::groups::SubscriptionReport;
use crate::results::kafka_limits::KafkaLimits;
use crate::results::lease::LostLease;
use crate::spec::TransportKind;
use crate::spec::client::Client;
use crate::spec::info::PricedFit;
use crate::spec::info::RunInfo;
use crate::spec::kafka::KafkaBatches;

/// The version of the results that this build writes. Added fields don't change it.
pub(crate) const FORMAT_VERSION: u64 = 3;
/// The field that has the version, in `{rate}.json` and in the run comment of an interval log.
pub(crate) const FORMAT_FIELD: &str = "format_version";

/// The version that a file states, or why this build can't read the file.
pub(crate) fn readable_format(version: &serde_json::Value) -> Result<u64, FormatError> {
    match version.as_u64() {
        Some(version @ 1..=FORMAT_VERSION) => Ok(version),
        Some(0) | None => Err(FormatError::NotAVersion(version.to_string())),
        Some(version) => Err(FormatError::TooNew(version)),
    }
}

/// Why this build can't read the format that a file states.
#[derive(Debug, thiserror::Error)]
pub(crate) enum FormatError {
    #[error("its {FORMAT_FIELD}, {0}, is not a version number; run the bench again")]
    NotAVersion(String),
    #[error("it has {FORMAT_FIELD} {0}, and this s3mq reads up to {FORMAT_VERSION}; upgrade s3mq")]
    TooNew(u64),
}

/// How the store coped with a rate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, IntoStaticStr, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum Outcome {
    /// The store sustains the rate.
    Sustained,
    /// All messages were received in the end, but the store fell behind the schedule.
    Degrading,
    /// The consumer had not caught up when the drain deadline passed.
    Collapsed,
    /// Committed messages were lost, unreadable, duplicated or reordered.
    Lossy,
}

/// An outcome with its reasons.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Verdict {
    /// The outcome.
    pub outcome: Outcome,
    /// Whether the figures may be limited by the benchmark or its machine instead of the store.
    pub harness_bound: bool,
    /// Why the outcome isn't `sustained`, and why the figures are harness-bound, in words.
    pub reasons: Vec<String>,
}

impl std::fmt::Display for Verdict {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mark = if self.harness_bound {
            " (slow client)"
        } else {
            ""
        };
        write!(f, "{}{mark}", <&str>::from(self.outcome))
    }
}

/// The result of one rate.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct StepReport {
    /// The target, in messages a second.
    pub(crate) rate: Rate,
    /// What carried the messages. Kafka has no files, commits, stages or requests, and its only
    /// cost is `machines_usd_per_month`, which is 0 if it wasn't given.
    #[serde(default)]
    pub(crate) transport: TransportKind,
    /// A copy of the run's client, for the rules that see only this result. A file has it in `run`.
    /// Kafka has none.
    #[serde(skip)]
    pub(crate) client: Option<Client>,
    /// The hosts of the roles, if these ran on workers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) fleet: Option<FleetReport>,
    /// The verdict on this rate.
    pub(crate) verdict: Verdict,
    /// The causes of the verdict, in the order of its `reasons`. Older results lack them.
    #[serde(default, deserialize_with = "super::cause::known_causes")]
    pub(crate) causes: Vec<Cause>,
    /// Whether more messages may be lost than were counted. Older results lack it.
    #[serde(default)]
    pub(crate) lost_is_incomplete: bool,
    /// The transfers that were too slow, if they are why the rate isn't sustained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) bandwidth_limit: Option<BandwidthLimit>,
    /// The limit of s3mq itself, if that is why the rate isn't sustained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) client_limit: Option<ClientLimit>,
    /// A lasting change of the latency during a run that is sustained. The percentiles then mix the
    /// times before and after it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) latency_shift: Option<LatencyShift>,
    /// How the commits of the client `deltalake` changed as the log grew. `None` if the run was too
    /// short to tell, and for other clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) aging: Option<Aging>,
    /// How well the sent records compress in Kafka's batches, if a run on Kafka has sent only a
    /// part of the payload file. Otherwise `run.kafka_batches` holds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) kafka_batches: Option<KafkaBatches>,
    /// How many times larger the data files would be with all records of the payload file, and not
    /// only those that were sent. The cost is for that size. `None` without a payload file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) whole_file_factor: Option<f64>,
    /// Whether the run was too short to tell `sustained` from `degrading`.
    #[serde(default)]
    pub(crate) tentative: bool,
    /// The 95 % confidence intervals of the latency's percentiles. Empty in older results, and
    /// unless the rate is sustained: otherwise its latency depends on the length of the run.
    #[serde(default)]
    pub(crate) confidence_intervals: Vec<Bounds>,
    /// The cost of the run's requests and of storing its data files, at `average_rate` if that is
    /// lower than this rate.
    pub(crate) cost: Cost,
    /// The whole bill, at the same rate: `cost` with retention calculated, and with the storage of
    /// log entries and checkpoints. `None` for Kafka, and in older results.
    #[serde(default)]
    pub(crate) bill: Option<Bill>,
    /// The bill by the requests of each third of the run. If one differs from `bill` by more than
    /// 8 %, the bill is rough. `None` for Kafka, and in older results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) thirds_usd_per_month: Option<[f64; 3]>,
    /// Set if the run made clearly fewer commits than it would on the priced store. Limits on the
    /// cost, rankings and comparisons then use the bill with all commits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) fewer_commits: Option<FewerCommits>,
    /// What polling would add to the bill at most, as `s3mq plan` estimates it. It is set if the
    /// store notified its clients, and the prices are those of another store. Limits on the cost and
    /// comparisons add it to the bill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) polling_usd_per_month: Option<f64>,
    /// Requests a second of all producers and consumers in the steady state, without checkpoints;
    /// `None` whenever `bill` is `None`.
    #[serde(default)]
    pub(crate) loads: Option<Loads>,
    /// The sum of the median times of a PUT, a conditional PUT and two GETs of small objects, in
    /// microseconds. They are measured before the first rate; `None` if they weren't. In a fleet,
    /// they are those of the nearest producer and the nearest consumer.
    pub(crate) round_trips_us: Option<u64>,
    /// Messages planned and never committed.
    pub(crate) unsent: u64,
    /// When the first message was due, in Unix microseconds. The warm-up of all consumers begins
    /// then. Older results lack it.
    #[serde(default)]
    pub(crate) first_due_us: Option<i64>,
    /// The start of the first interval of `{rate}.intervals.csv`, in Unix microseconds of the same
    /// clock as the raw output; `null` if the file has no rows.
    pub(crate) timeline_start_us: Option<i64>,
    /// Events that may affect latencies, such as checkpoints, in the order in which they ended.
    pub(crate) marks: Vec<Mark>,
    /// The rounds of retention.
    pub(crate) retention: Vec<MaintenanceRound>,
    /// The faults that the store injected, by rule; empty if it had no rules.
    pub(crate) faults: Vec<FaultCount>,
    /// The longest time that the bench process, and with it an embedded store, stood still, in
    /// seconds.
    pub(crate) bench_pause_seconds: f64,
    /// How busy the machine was, if the roles ran on the same machine as the bench. Older results
    /// lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) machine_load: Option<MachineLoad>,
    /// The load and the round trips of each worker. Empty without a fleet, and in older results.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) workers: Vec<WorkerReport>,
    /// The processor time that the producers took to hash their uploads, for a signature or a
    /// checksum. `None` unless they hashed files of over 16 KiB, and in older results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) hashing_seconds: Option<f64>,
    /// How much the memory of each role grew.
    pub(crate) rss_growth: RssGrowth,
    /// How a consumer's pause affected the others; `None` if none paused.
    pub(crate) pause_effect: Option<PauseEffect>,
    /// The consumers of a subscription that lost their lease and ended early. The others went on.
    #[serde(default)]
    pub(crate) lost_leases: Vec<LostLease>,
    /// How Kafka's client or a quota slowed the roles down, if they did.
    #[serde(default, skip_serializing_if = "KafkaLimits::is_empty")]
    pub(crate) kafka_limits: KafkaLimits,
    /// The summary of all producers together.
    pub(crate) producer: ProducerSummary,
    /// The summary of all consumers together.
    pub(crate) consumer: ConsumerSummary,
    /// The summary of each subscription's consumers; empty without one, and in older results.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) subscriptions: Vec<SubscriptionReport>,
    /// The result of each producer.
    pub(crate) producers: Vec<Process<Produced>>,
    /// The result of each consumer.
    pub(crate) consumers: Vec<Process<Consumed>>,
}

impl StepReport {
    /// How many times larger the sent messages were than `expected_bytes`, on average; 1 if that is
    /// unknown. A run may send only a part of a payload file, whose records differ from the rest.
    pub(crate) fn size_factor(&self, expected_bytes: f64) -> f64 {
        let expected_total = expected_bytes * self.producer.committed as f64;
        if expected_total == 0.0 || self.producer.data_bytes == 0 {
            return 1.0;
        }
        self.producer.data_bytes as f64 / expected_total
    }

    /// The first lossy step with a worse fault than duplicates, or else the first lossy step.
    pub(crate) fn worst_lossy<'a>(steps: impl IntoIterator<Item = &'a Self>) -> Option<&'a Self> {
        let mut first = None;
        for step in steps {
            if step.verdict.outcome != Outcome::Lossy {
                continue;
            }
            if !step.consumer.has_only_duplicates() {
                return Some(step);
            }
            first = first.or(Some(step));
        }
        first
    }

    /// Whether committed messages were lost, unreadable, duplicated or reordered.
    pub(crate) fn is_lossy(&self) -> bool {
        self.verdict.outcome == Outcome::Lossy
    }

    /// Whether an object store carried the messages, so that there are requests and files.
    pub(crate) fn has_store(&self) -> bool {
        self.transport == TransportKind::Delta
    }

    /// See [`Client::ages`].
    pub(crate) fn ages(&self) -> bool {
        self.client.is_some_and(Client::ages)
    }

    /// The p99 of the latency; `None` if nothing was measured.
    pub(crate) fn p99_us(&self) -> Option<u64> {
        Some(self.consumer.latency.as_ref()?.p99_us)
    }

    /// The 95 % confidence interval of a percentile, if it has one.
    pub(crate) fn bounds(&self, percentile: f64) -> Option<&Bounds> {
        self.confidence_intervals
            .iter()
            .find(|bounds| bounds.percentile == percentile)
    }

    /// Whether all roles reached a steady state. The cost then excludes the requests that they sent
    /// while starting and stopping.
    pub(crate) fn has_steady_state(&self) -> bool {
        if self.producer.steady_load.is_none() {
            return false;
        }
        self.consumers.iter().all(|consumer| {
            let summary = &consumer.account.summary;
            // A standby that received no messages is exempt, because it has few such requests to
            // exclude.
            summary.received == 0 || summary.steady_load.is_some()
        })
    }

    /// By how much the hosts' clocks can make a latency too high or too low; `None` on one host.
    pub(crate) fn uncertainty_seconds(&self) -> Option<f64> {
        self.fleet
            .as_ref()
            .map(|fleet| fleet.uncertainty_us as f64 / 1e6)
    }

    /// The number of messages that all consumers together should receive. Each consumer should
    /// receive all messages of its table, except that the consumers of a subscription share them.
    pub(crate) fn to_receive(&self) -> u64 {
        // Consumers of a subscription share the messages. Older results have one subscription, and
        // don't list it.
        if self.consumer.subscription.is_some() {
            return self.producer.planned * self.subscriptions.len().max(1) as u64;
        }
        self.consumers
            .iter()
            .map(|consumer| planned_for_table(&self.producers, consumer.table))
            .sum()
    }
}

impl RunInfo {
    /// Megabytes of messages (10^6 bytes, without Parquet's overhead) that were handed over per
    /// second.
    pub(crate) fn megabytes_per_second(&self, step: &StepReport) -> Option<f64> {
        step.producer
            .achieved_rate
            .map(|rate| rate * self.sent_message_bytes(step) / 1e6)
    }

    /// Like [`Self::mean_message_bytes`], for the messages that a run has sent.
    pub(crate) fn sent_message_bytes(&self, step: &StepReport) -> f64 {
        if self.spec.topic.payload_file.is_none() {
            return self.mean_message_bytes();
        }
        self.mean_message_bytes() * step.size_factor(self.expected_data_bytes())
    }
}

/// The number of messages that the producers of `table` were asked to send.
fn planned_for_table(producers: &[Process<Produced>], table: u16) -> u64 {
    producers
        .iter()
        .filter(|producer| producer.table == table)
        .map(|producer| producer.account.summary.planned)
        .sum()
}

/// A slow or stalled store stretches the commit interval, and a fast store gets a longer one from
/// `fit`. Both make a run seem cheap.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct FewerCommits {
    pub(crate) measured_per_second: f64,
    /// What the settings ask for, within what the priced store can take.
    pub(crate) expected_per_second: f64,
    /// The bill with the expected commits. It is calculated.
    pub(crate) usd_per_month: f64,
    /// Set if the expected commits are those of the shorter interval that the priced store needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) priced_fit: Option<PricedFit>,
}

/// A change of the latency from one level to another, as when the store gets slower and stays so.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct LatencyShift {
    /// About when it happened, in seconds after the start of the schedule.
    pub(crate) after_seconds: f64,
    /// By how much the latency rose; negative if it fell.
    pub(crate) by_seconds: f64,
}

/// The result of one process.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Process<Account> {
    /// The process's display name, such as `producer 2 of 6`.
    #[serde(skip)]
    pub name: String,
    /// The process's number within its role, counted from 1.
    pub number: u16,
    /// The number of the table that the process wrote to or read. It is 1 unless `run.tables` is
    /// more.
    pub table: u16,
    /// What the process reported.
    #[serde(flatten)]
    pub account: Account,
}

/// How often a fault rule matched and had an effect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct FaultCount {
    /// The rule's place in its file, counted from 1.
    pub position: usize,
    /// The rule's name.
    pub rule: String,
    /// Which requests the rule applies to, as written in the fault file.
    pub matcher: String,
    /// What the rule does, as written in the fault file.
    pub action: String,
    /// Requests that the rule matched.
    pub matched: u64,
    /// Requests that the rule had an effect on.
    pub fired: u64,
}

impl FaultCount {
    /// The difference between `counts` and the `earlier` counts of the same rules.
    pub(crate) fn since(counts: Vec<Self>, earlier: &[Self]) -> Vec<Self> {
        counts
            .into_iter()
            .zip(earlier)
            .map(|(count, earlier)| count.minus(earlier))
            .collect()
    }

    fn minus(self, earlier: &Self) -> Self {
        Self {
            matched: self.matched - earlier.matched,
            // `fired` can decrease: a fault that was counted in `earlier` is withdrawn if it turns
            // out to have had no effect on its request.
            fired: self.fired.saturating_sub(earlier.fired),
            ..self
        }
    }
}

/// How much more memory a role's largest process held in the last tenth of the sending than in the
/// first tenth after the warm-up: 0.05 is 5 % more. `None` if there are fewer than ten intervals,
/// or the system doesn't report memory.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct RssGrowth {
    /// The growth of the largest producer.
    pub producer: Option<f64>,
    /// The growth of the largest consumer.
    pub consumer: Option<f64>,
}

/// Latencies of the other consumers and commit times, while a consumer paused and caught up, and in
/// the other intervals in which something was measured.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct PauseEffect {
    /// The times from the interval in which the pause began to the one in which the consumer had
    /// caught up.
    pub during_pause: BesidePause,
    /// The times in the other intervals.
    pub otherwise: BesidePause,
}

/// Times that a consumer's pause may affect.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct BesidePause {
    /// Latencies of the consumers that don't pause; `None` if there are none.
    pub other_consumers: Option<LatencySummary>,
    /// The time from a commit's PUT to its acknowledgement.
    pub commit_time: Option<LatencySummary>,
}

/// `{rate}.json`: the result of one rate with everything it was run with. Fields ending in `_us`
/// are microseconds, `_ms` milliseconds.
#[derive(Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(title = "Result of one rate of s3mq bench")]
pub(crate) struct ResultFile {
    /// The version of this format.
    pub(crate) format_version: u64,
    pub(crate) run: RunInfo,
    pub(crate) result: StepReport,
}
