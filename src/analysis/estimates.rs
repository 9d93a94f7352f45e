//! Applies the cost models to a run: its cost on Kafka, and the changes that would save money.

use super::cost_calculator::kafka::KafkaCost;
use super::cost_calculator::saving::{Baseline, TrafficSource};
use super::{Assertion, Assessment, RunContext, Saving, Traffic};
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;

/// A suggested commit interval may raise the latency to at most this fraction of its limit.
const USABLE_LATENCY: f64 = 0.9;

impl RunContext {
    /// The estimated cost on Kafka, for the answer; `None` unless the user ran on Kafka or gave
    /// Kafka's prices. Result files include the estimate regardless.
    pub(super) fn requested_estimate(&self, step: &StepReport) -> Option<KafkaCost> {
        let ran_on_kafka = !step.has_store();
        if ran_on_kafka || self.topic.prices.are_given() {
            self.kafka_estimate(step)
        } else {
            None
        }
    }

    /// Estimates the step's cost on Kafka. Returns `None` if the user gave the broker's monthly
    /// cost, or if the compressed size of the messages is unknown.
    pub(crate) fn kafka_estimate(&self, step: &StepReport) -> Option<KafkaCost> {
        if self.broker_usd.is_some() {
            return None;
        }
        let message_bytes = self.message_bytes_on_kafka(step)?;
        let rate = self.deployment.billed_rate(step.rate);
        Some(self.topic.cost(message_bytes * rate.per_second()))
    }

    /// The mean size that the step's messages would have in a Kafka topic; `None` if it is unknown.
    fn message_bytes_on_kafka(&self, step: &StepReport) -> Option<f64> {
        let producer = &step.producer;
        // Older results don't record the size of the messages after Kafka's client compressed them.
        let is_unknown = producer.file_bytes == 0 && self.kafka.is_some() && self.compresses;
        if is_unknown || producer.committed == 0 {
            return None;
        }
        let messages = producer.committed as f64;

        let mut sizes = Vec::new();
        if let Some(json_bytes) = self.json_bytes {
            sizes.push(json_bytes + self.key_bytes);
        } else if producer.data_bytes > 0 {
            sizes.push(producer.data_bytes as f64 / messages + self.key_bytes);
        }
        // For uncompressed rows, the size of the data files is ignored. Kafka would get the rows as
        // JSON, which is larger than even an uncompressed file.
        let has_uncompressed_rows = self.json_bytes.is_some() && !self.compresses;
        if producer.file_bytes > 0 && !has_uncompressed_rows {
            sizes.push(producer.file_bytes as f64 / messages);
        }

        // Take the smaller of the raw and the stored size. Without compression, the stored size
        // includes the overhead of files or requests, which a topic wouldn't have.
        sizes.into_iter().reduce(f64::min)
    }

    /// Lists the changes that would lower the step's bill, the largest saving first. The list is
    /// empty unless the run reached a steady state and meets the objective, apart from cost limits.
    pub(crate) fn savings(&self, step: &StepReport) -> Vec<Saving> {
        let mut limits = self.objective.clone();
        limits.retain(|limit| limit.max_usd().is_none());
        let is_steady = step.verdict.outcome == Outcome::Sustained
            && step.has_steady_state()
            && step.fewer_commits.is_none();
        if step.bill.is_none() || !is_steady || !Assessment::new(&limits, step).passes() {
            return Vec::new();
        }

        let deployment = self.deployment.paced_like(step);
        let measured_latency = |limit: &Assertion| limit.highest_seconds(step);
        let baseline = Baseline {
            deployment: &deployment,
            rate: deployment.billed_rate(step.rate),
            traffic: Traffic::billed(step, &deployment),
            source: TrafficSource::Measured,
            spare_seconds: spare_seconds(&limits, step.rate, measured_latency),
        };
        baseline.savings()
    }
}

/// By how many seconds the commit interval can grow within the latency limits of `objective`;
/// `None` if it has no such limit.
///
/// The callback `latency_seconds` returns the current value of the latency that a limit constrains,
/// such as the p99. If that value is unknown, the interval may not grow.
pub(super) fn spare_seconds(
    objective: &[Assertion],
    rate: Rate,
    latency_seconds: impl Fn(&Assertion) -> Option<f64>,
) -> Option<f64> {
    objective
        .iter()
        .filter(|limit| limit.applies_to(rate))
        .filter_map(|limit| {
            let share_of_interval = limit.share_of_interval()?;
            let usable_seconds = USABLE_LATENCY * limit.max_seconds()?;
            match latency_seconds(limit) {
                Some(seconds) => Some((usable_seconds - seconds) / share_of_interval),
                None => Some(0.0),
            }
        })
        .reduce(f64::min)
}
