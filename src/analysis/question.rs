//! What a run was meant to find out, and on which kind of store.

use super::assertion::{Assertion, is_open, unmet};
use super::blame::waiting_us;
use super::doubt::{Decision, decision};
use super::kafka_cost::{KafkaCost, KafkaTopic};
use super::production::Production;
use super::saving::spare_seconds;
use super::{Deployment, Saving, Traffic};
use crate::model::config::CommitInterval;
use crate::model::cost::PRICED_REGION;
use crate::model::kafka::KafkaInfo;
use crate::model::result::{Outcome, RunInfo, StepReport};
use crate::model::store::StoreTraits;
use crate::model::units::Seconds;
use crate::model::workload::Arrival;
use s3mq_queue::DataCompression;

/// The settings of a run that its answer depends on.
#[derive(Clone, Debug)]
#[cfg_attr(test, derive(Default))]
pub(crate) struct Question {
    /// What a rate has to meet besides being sustained.
    pub(crate) objective: Vec<Assertion>,
    /// What a broker would cost, in US dollars a month.
    pub(crate) broker_usd: Option<f64>,
    /// `None` unless Kafka carried the messages.
    pub(crate) kafka: Option<KafkaInfo>,
    /// The name of the price table.
    pub(crate) prices: String,
    /// Whether the prices are those of the store that was measured. Prices that the user gave are.
    pub(super) is_billed: bool,
    pub(super) store: StoreTraits,
    pub(super) region: Option<String>,
    /// The store's region, if the prices are its provider's for another one.
    pub(super) other_region: Option<String>,
    pub(super) topic: KafkaTopic,
    pub(super) key_bytes: f64,
    /// Whether Kafka's client or the data files compress messages.
    pub(super) compresses: bool,
    /// A warning if these messages compress better than real ones.
    pub(super) flattered: Option<String>,
    /// `None` if messages are kept forever.
    pub(super) retention_seconds: Option<f64>,
    pub(super) deployment: Deployment,
    /// The commit interval; `None` for `auto`.
    pub(super) interval_ms: Option<u64>,
    /// Whether messages come in bursts, instead of being spread over a commit interval.
    pub(super) has_bursts: bool,
    pub(super) warmup_seconds: f64,
    /// Whether `--duration auto` wasn't given, and could be.
    pub(super) may_run_auto: bool,
    /// How to get these figures in production; `None` for Kafka.
    pub(super) production: Option<Production>,
}

impl Question {
    pub(crate) fn of(info: &RunInfo) -> Self {
        let kind = info.store_traits.kind;
        let has_its_prices = info.priced_store == Some(kind);
        let is_elsewhere =
            has_its_prices && kind.is_of_aws() && info.region.as_deref() != Some(PRICED_REGION);
        let records = info.payload_file.as_ref().map(|file| (file.records, file.mean_bytes));
        Self {
            objective: info.objective.iter().filter_map(|one| one.parse().ok()).collect(),
            broker_usd: info.broker_usd_per_month,
            kafka: info.kafka.clone(),
            prices: info.prices.name.clone(),
            is_billed: info.priced_store.is_none() || (has_its_prices && !is_elsewhere),
            store: info.store_traits,
            region: info.region.clone(),
            other_region: info.region.clone().filter(|_| is_elsewhere),
            topic: KafkaTopic::of(info),
            key_bytes: info.mean_key_bytes(),
            compresses: match &info.kafka {
                Some(kafka) => codec(kafka).is_some(),
                None => info.message.data_compression != DataCompression::None,
            },
            flattered: match &info.kafka {
                Some(kafka) => codec(kafka).and_then(|codec| {
                    info.message.compression_warning(&format!("Kafka's compression.type={codec}"), records)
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

    /// Whether a rate is sustained and meets the objective.
    pub(crate) fn is_met(&self, step: &StepReport) -> bool {
        unmet(&self.objective, step).is_none()
    }

    /// The same, as far as its run can tell. Without an objective, a rate is what it was measured to be.
    pub(crate) fn decision(&self, step: &StepReport) -> Decision {
        match self.is_met(step) {
            false if self.is_excused(step) || is_open(&self.objective, step) => Decision::Undecided,
            true if self.objective.is_empty() => Decision::Met,
            false if self.objective.is_empty() || step.verdict.outcome == Outcome::Lossy => Decision::Missed,
            _ => decision(&self.objective, step),
        }
    }

    /// Whether a rate fails, and might not without a limit of Kafka's client or a quota.
    pub(super) fn is_excused(&self, step: &StepReport) -> bool {
        let limits = step.kafka_limits;
        if limits.is_empty() || self.is_met(step) || step.verdict.outcome == Outcome::Lossy {
            return false;
        }
        if step.verdict.outcome != Outcome::Sustained {
            return limits.may_bound_the_rate(step.producer.sending_seconds);
        }
        let added_us = limits.max_added_us();
        let mut without = step.clone();
        for percentile in &mut without.consumer.percentiles {
            percentile.us = percentile.us.saturating_sub(added_us);
        }
        if let Some(latency) = &mut without.consumer.latency {
            (latency.max_us, latency.mean_us) =
                (latency.max_us.saturating_sub(added_us), latency.mean_us - added_us as f64);
        }
        self.is_met(&without)
    }

    /// Whether a rate may fail because of s3mq, its machine or a quota, and not because of the transport.
    pub(super) fn is_held_back(&self, step: &StepReport) -> bool {
        self.is_excused(step) || (step.verdict.harness_bound && step.kafka_limits.held_back_ms == 0)
    }

    /// Whether a rate costs more than the objective allows.
    pub(super) fn is_too_dear(&self, step: &StepReport) -> bool {
        self.objective.iter().any(|one| one.max_usd().is_some() && one.failure(step).is_some())
    }

    /// What a rate has to meet besides being sustained.
    pub(crate) fn limits(&self, step: &StepReport) -> Vec<&Assertion> {
        self.objective.iter().filter(|one| one.is_limit() && one.applies_to(Some(step.rate))).collect()
    }

    /// The same within a sentence; `None` if there is nothing.
    pub(super) fn objective_name(&self, step: &StepReport) -> Option<String> {
        match self.limits(step)[..] {
            [] => None,
            [one] => Some(format!("{one:#}")),
            [one, other] => Some(format!("{one:#} and {other:#}")),
            _ => Some("the objective".to_owned()),
        }
    }

    /// The name of the prices, without their region unless the store has another.
    pub(super) fn price_list(&self) -> &str {
        self.prices
            .split_once(',')
            .filter(|_| self.other_region.is_none())
            .map_or(&self.prices, |(name, _)| name)
    }

    /// The percentiles that the objective limits at a rate, each once, lowest first.
    pub(super) fn percentiles(&self, step: &StepReport) -> Vec<f64> {
        let limits = self.objective.iter().filter(|one| one.applies_to(Some(step.rate)));
        let mut percentiles: Vec<_> = limits.filter_map(Assertion::bounded_percentile).collect();
        percentiles.sort_by(f64::total_cmp);
        percentiles.dedup();
        percentiles
    }

    /// Whether a run of length `max` may decide a rate. An objective is met only with upper ends, which may take longer.
    pub(crate) fn can_be_decided(&self, step: &StepReport, max: Seconds) -> bool {
        let mut bounds = self.percentiles(step).into_iter().filter_map(|percentile| step.bounds(percentile));
        step.tentative || !self.is_met(step) || bounds.all(|bounds| bounds.needs_seconds < max.as_f64())
    }

    /// The name of what carried the messages, within a sentence.
    pub(super) fn name(&self, step: &StepReport) -> &'static str {
        if step.has_store() { self.store.kind.name(step.producer.store_server.as_deref()) } else { "Kafka" }
    }

    /// The same before a colon, or in a legend.
    pub(super) fn label(&self, step: &StepReport) -> &'static str {
        self.name(step).trim_start_matches("the ")
    }

    /// The same with what its figures depend on most: where the store is, or how many brokers Kafka has.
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

    /// What a rate would cost on Kafka; `None` if a price was given, or the compressed bytes are unknown.
    pub(crate) fn kafka_estimate(&self, step: &StepReport) -> Option<KafkaCost> {
        let producer = &step.producer;
        let is_unknown = producer.file_bytes == 0 && self.kafka.as_ref().and_then(codec).is_some();
        if self.broker_usd.is_some() || is_unknown || producer.committed == 0 {
            return None;
        }
        // Where compression saves nothing, files and requests have more than the messages, and that isn't the topic's.
        let [values, files] = [producer.data_bytes, producer.file_bytes]
            .map(|bytes| (bytes > 0).then(|| bytes as f64 / producer.committed as f64));
        let bytes = values.map(|values| values + self.key_bytes).into_iter().chain(files).reduce(f64::min)?;
        let rate = self.deployment.billed_rate(step.rate);
        Some(self.topic.cost(bytes * rate.per_second()))
    }

    /// The changes that would lower the bill of a rate, the largest saving first. There are none unless it is steady, and
    /// meets the objective but for its cost.
    pub(crate) fn savings(&self, step: &StepReport) -> Vec<Saving> {
        let limits = Vec::from_iter(self.objective.iter().filter(|one| one.max_usd().is_none()).cloned());
        let is_steady = step.verdict.outcome == Outcome::Sustained && step.has_steady_state();
        if step.bill.is_none() || !is_steady || unmet(&limits, step).is_some() {
            return Vec::new();
        }
        let deployment = self.deployment.paced_like(step);
        let spare = spare_seconds(&limits, step.rate, |limit, _| limit.highest_seconds(step));
        let traffic = Traffic::billed(step, &deployment);
        deployment.savings(traffic, |_, measured| measured, deployment.billed_rate(step.rate), spare)
    }

    /// The end of a note on storage or cost: the average rate, if that is what they go by.
    pub(super) fn on_average(&self, step: &StepReport) -> String {
        let average = self.deployment.average_rate.filter(|&average| average < step.rate);
        average.map(|average| format!(", at {}/s on average", average.grouped())).unwrap_or_default()
    }

    /// How to get the figures of a rate in production; nothing if it doesn't meet the objective.
    pub(super) fn production(&self, step: &StepReport) -> Option<Production> {
        self.production.clone().filter(|_| self.is_met(step))
    }

    pub(crate) fn commit_interval(&self) -> CommitInterval {
        self.interval_ms.map_or(CommitInterval::Auto, CommitInterval::Ms)
    }

    pub(crate) fn has_group_commit(&self) -> bool {
        self.deployment.is_group
    }

    /// What `tune` varies: `500 ms`, `500 ms with group commit`.
    pub(crate) fn commits_name(&self) -> String {
        let group = if self.has_group_commit() { " with group commit" } else { "" };
        interval_name(self.commit_interval()) + group
    }

    /// The time between two data files of a producer, in seconds: the commit interval, or less if files were full earlier.
    pub(crate) fn file_interval_seconds(&self, step: &StepReport) -> f64 {
        let producers = step.producers.len() as u64;
        // A producer's first and last file may share one interval.
        let files = step.producer.files.saturating_sub(producers).max(1);
        let measured = step.producer.sending_seconds * producers as f64 / files as f64;
        self.interval_ms.map_or(measured, |ms| measured.min(ms as f64 / 1e3))
    }

    /// About the lowest value of a percentile that the commit interval and the store's round trips allow, in seconds.
    /// `None` if the round trips weren't measured, or messages aren't spread over the interval.
    pub(crate) fn floor_seconds(&self, step: &StepReport, percentile: f64) -> Option<f64> {
        let trips = step.round_trips_us? as f64 / 1e6;
        if self.interval_ms.is_none() {
            return Some(trips);
        }
        let is_spread = !self.has_bursts && step.producer.committed >= 10 * step.producer.files;
        is_spread.then(|| percentile / 100.0 * self.file_interval_seconds(step) + trips)
    }

    /// The same for the mean, in microseconds.
    pub(crate) fn mean_floor_us(&self, step: &StepReport) -> Option<f64> {
        Some(waiting_us(step, self.interval_ms.unwrap_or(0) as f64 * 1e3)? + step.round_trips_us? as f64)
    }
}

/// How Kafka's client compresses, if it does.
fn codec(kafka: &KafkaInfo) -> Option<&String> {
    kafka.settings.get("compression.type").filter(|codec| !codec.eq_ignore_ascii_case("none"))
}

/// A commit interval with its unit: `500 ms`, `auto`.
pub(crate) fn interval_name(interval: CommitInterval) -> String {
    match interval {
        CommitInterval::Ms(ms) => format!("{ms} ms"),
        CommitInterval::Auto => "auto".to_owned(),
    }
}
