//! The settings of a run that its answer depends on, and their names within a sentence.

use super::kafka_cost::KafkaTopic;
use super::workload::Workload;
use super::{Assertion, Deployment, Production};
use crate::model::config::CommitInterval;
use crate::model::cost::PRICED_REGION;
use crate::model::kafka::KafkaInfo;
use crate::model::result::{RunInfo, StepReport, TransportKind};
use crate::model::store::StoreTraits;
use crate::model::workload::Arrival;
use s3mq_queue::DataCompression;

/// The settings of a run that its answer depends on.
#[derive(Clone, Debug)]
#[cfg_attr(test, derive(Default))]
pub(crate) struct RunContext {
    /// What a rate has to meet besides being sustained.
    pub(crate) objective: Vec<Assertion>,
    /// What a broker would cost, in US dollars a month.
    pub(crate) broker_usd: Option<f64>,
    /// `None` unless Kafka carried the messages.
    pub(crate) kafka: Option<KafkaInfo>,
    /// The name of the price table.
    pub(crate) prices: String,
    /// Whether the prices belong to the store that was measured. The user's own prices always count
    /// as such.
    pub(super) is_billed: bool,
    pub(super) store: StoreTraits,
    pub(super) region: Option<String>,
    /// The store's region, if the prices are for another region of the same provider.
    pub(super) other_region: Option<String>,
    pub(super) topic: KafkaTopic,
    pub(super) workload: Workload,
    pub(super) key_bytes: f64,
    /// The mean size of a message as JSON, in bytes, if the messages are rows.
    pub(super) json_bytes: Option<f64>,
    /// Whether Kafka's client or the data files compress messages.
    pub(super) compresses: bool,
    /// A warning if these messages compress better than real ones.
    pub(super) compression_warning: Option<String>,
    /// `None` if messages are kept forever.
    pub(super) retention_seconds: Option<f64>,
    pub(super) deployment: Deployment,
    /// The commit interval; `None` for `auto`.
    pub(super) interval_ms: Option<u64>,
    /// Whether messages come in bursts, instead of being spread over a commit interval.
    pub(super) has_bursts: bool,
    pub(super) warmup_seconds: f64,
    /// Whether the answer may suggest `--duration auto`: it wasn't given, and no option rules it
    /// out.
    pub(super) may_run_auto: bool,
    /// How to get these figures in production; `None` for Kafka.
    pub(super) production: Option<Production>,
}

impl RunContext {
    pub(crate) fn new(info: &RunInfo) -> Self {
        let kind = info.store_traits.kind;
        let has_its_prices = info.priced_store == Some(kind);
        let is_elsewhere =
            has_its_prices && kind.is_of_aws() && info.region.as_deref() != Some(PRICED_REGION);
        let records = info
            .payload_file
            .as_ref()
            .map(|file| (file.records, file.mean_bytes));
        Self {
            objective: info
                .objective
                .iter()
                .filter_map(|one| one.parse().ok())
                .collect(),
            broker_usd: info.broker_usd_per_month,
            kafka: info.kafka.clone(),
            prices: info.prices.name.clone(),
            is_billed: info.priced_store.is_none() || (has_its_prices && !is_elsewhere),
            store: info.store_traits,
            region: info.region.clone(),
            other_region: info.region.clone().filter(|_| is_elsewhere),
            topic: KafkaTopic::new(info),
            workload: Workload::new(info),
            key_bytes: info.mean_key_bytes(),
            json_bytes: info.rows.as_ref().map(|_| info.mean_message_bytes()),
            compresses: compresses(info),
            compression_warning: match &info.kafka {
                Some(kafka) => codec(kafka).and_then(|codec| {
                    info.message
                        .compression_warning(&format!("Kafka's compression.type={codec}"), records)
                }),
                None => info.message.data_file_warning(records),
            },
            retention_seconds: info.run.retention.retention.map(|kept| kept.as_f64()),
            deployment: Deployment::new(info),
            interval_ms: match info.run.commit.autocommit_duration_ms {
                CommitInterval::Ms(ms) => Some(ms),
                CommitInterval::Auto => None,
            },
            has_bursts: info.run.arrival.arrival == Arrival::Burst,
            warmup_seconds: info.run.warmup_seconds.unwrap_or(0.0),
            may_run_auto: !info.until_decided && info.run.consumer_pause.is_none(),
            production: info.kafka.is_none().then(|| Production::new(info)),
        }
    }

    /// The name of the prices, without their region unless the store has another.
    pub(super) fn price_list(&self) -> &str {
        self.prices
            .split_once(',')
            .filter(|_| self.other_region.is_none())
            .map_or(&self.prices, |(name, _)| name)
    }

    /// The name of what carried the messages, within a sentence.
    pub(super) fn name(&self, step: &StepReport) -> &'static str {
        match step.transport {
            TransportKind::Delta => self.store.kind.name(step.producer.store_server.as_deref()),
            TransportKind::Kafka => "Kafka",
        }
    }

    /// The name without its article, for use before a colon or in a legend.
    pub(super) fn label(&self, step: &StepReport) -> &'static str {
        self.name(step).trim_start_matches("the ")
    }

    /// The name with the detail that the figures depend on most: where the store is, or how many
    /// brokers Kafka has.
    pub(super) fn place(&self, step: &StepReport) -> String {
        let name = self.name(step);
        match (&self.kafka, &self.region) {
            (Some(KafkaInfo { brokers: 1, .. }), _) => format!("{name} with one broker"),
            (Some(KafkaInfo { brokers, .. }), _) => format!("{name} with {brokers} brokers"),
            _ if self.store.is_on_loopback => format!("{name} over loopback"),
            (None, Some(region)) => format!("{name} in {region}"),
            (None, None) => name.to_owned(),
        }
    }

    /// The end of a note on storage or cost. It names the average rate if they were calculated for
    /// that rate.
    pub(super) fn on_average(&self, step: &StepReport) -> String {
        let average = self
            .deployment
            .average_rate
            .filter(|&average| average < step.rate);
        average
            .map(|average| format!(", at {}/s on average", average.grouped()))
            .unwrap_or_default()
    }

    /// How to get the figures of a rate in production; nothing if it doesn't meet the objective.
    pub(super) fn production(&self, step: &StepReport) -> Option<Production> {
        self.production.clone().filter(|_| self.is_met(step))
    }

    /// Whether the bill is too low for the store whose prices it has: consumers were notified, and
    /// there they would poll.
    pub(super) fn bill_lacks_polls(&self, step: &StepReport) -> bool {
        !self.is_billed
            && step
                .consumer
                .discovery
                .as_ref()
                .is_some_and(|found| found.notified > 0)
    }

    /// The value of [`StepReport::polling_usd_per_month`].
    pub(crate) fn polling_usd(&self, step: &StepReport) -> Option<f64> {
        let has_traffic = step.producer.files > 0;
        (self.bill_lacks_polls(step) && has_traffic).then(|| self.deployment.polling_usd(step))
    }

    pub(crate) fn commit_interval(&self) -> CommitInterval {
        self.interval_ms
            .map_or(CommitInterval::Auto, CommitInterval::Ms)
    }

    pub(crate) fn has_group_commit(&self) -> bool {
        self.deployment.is_group
    }

    /// What `tune` varies: `500 ms`, `500 ms with group commit`.
    pub(crate) fn commits_name(&self) -> String {
        let group = if self.has_group_commit() {
            " with group commit"
        } else {
            ""
        };
        interval_name(self.commit_interval()) + group
    }
}

/// Whether Kafka's client or the data files compress messages.
pub(super) fn compresses(info: &RunInfo) -> bool {
    match &info.kafka {
        Some(kafka) => codec(kafka).is_some(),
        None => info.message.data_compression != DataCompression::None,
    }
}

/// How Kafka's client compresses, if it does.
fn codec(kafka: &KafkaInfo) -> Option<&String> {
    kafka
        .settings
        .get("compression.type")
        .filter(|codec| !codec.eq_ignore_ascii_case("none"))
}

/// A commit interval with its unit: `500 ms`, `auto`.
pub(crate) fn interval_name(interval: CommitInterval) -> String {
    match interval {
        CommitInterval::Ms(ms) => format!("{ms} ms"),
        CommitInterval::Auto => "auto".to_owned(),
    }
}
