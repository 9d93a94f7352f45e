//! How long the batches of Kafka's producers get at a rate, and how well they then compress.
//!
//! A batch has the messages that one producer sends to one partition while it lingers.

use super::cluster::ClusterName;
use crate::model::config::CommitInterval;
use crate::model::info::RunInfo;
use crate::model::kafka::{BatchSample, KafkaBatches};
use crate::model::units::Rate;
use crate::model::workload::{Arrival, PartitionBy};

/// The default `linger.ms` of Kafka's clients.
const DEFAULT_LINGER_MS: f64 = 5.0;

/// With `--commit-interval auto`, the store's producers commit as often as S3 lets them, which is
/// about this often.
const AUTO_INTERVAL_MS: u64 = 100;

#[derive(Clone, Debug)]
pub(crate) struct Batching {
    samples: Vec<BatchSample>,
    samples_with_header: Vec<BatchSample>,
    /// The mean size of the sampled messages with their keys, before compression.
    raw_bytes: f64,
    arrival: Arrival,
    producers: f64,
    /// The number of partitions that a producer fills at the same time.
    open_partitions: f64,
    linger_seconds: f64,
    /// The tuned cluster's producers linger for this long, so that they delay messages no more than
    /// the store's producers do.
    pub(super) store_interval: CommitInterval,
    /// The ratio that a run on Kafka has counted, divided by the ratio calculated for that run.
    correction: f64,
}

impl Batching {
    /// Returns `None` unless the run has sampled Kafka's batches.
    pub(super) fn new(info: &RunInfo) -> Option<Self> {
        let batches = info.compression.kafka_batches.as_ref()?;
        Some(Self {
            samples: batches.samples.clone(),
            samples_with_header: batches.samples_with_header.clone(),
            raw_bytes: info.mean_message_bytes() + info.mean_key_bytes(),
            arrival: info.settings.arrival,
            producers: info.settings.producers.into(),
            open_partitions: open_partitions(info, batches.partitions as f64),
            linger_seconds: linger_ms(info).unwrap_or(DEFAULT_LINGER_MS) / 1e3,
            store_interval: batches
                .store_interval
                .unwrap_or(info.settings.commit_interval),
            correction: 1.0,
        })
    }

    /// Uses the `batches` of other messages, which have `raw_bytes` on average.
    pub(super) fn resample(&mut self, batches: &KafkaBatches, raw_bytes: f64) {
        self.samples.clone_from(&batches.samples);
        self.samples_with_header
            .clone_from(&batches.samples_with_header);
        self.raw_bytes = raw_bytes;
    }

    /// Makes the calculation agree with the `ratio` that Kafka's client has reached at `rate`. That
    /// ratio suffers from the bench's own header, which is no part of the topic's price.
    pub(super) fn calibrate(&mut self, rate: Rate, ratio: f64) {
        let messages = self.batch_messages(rate, self.linger_seconds);
        self.correction = ratio / self.ratio_in(&self.samples_with_header, messages);
    }

    /// The factor by which the messages shrink on a cluster.
    pub(super) fn ratio(&self, cluster: ClusterName, rate: Rate) -> f64 {
        let usual = (self.correction * self.calculated_ratio(rate, self.linger_seconds)).max(1.0);
        if cluster != ClusterName::Tuned {
            return usual;
        }
        let linger_ms = match self.store_interval {
            CommitInterval::Ms(ms) => ms,
            CommitInterval::Auto => AUTO_INTERVAL_MS,
        };
        usual.max(self.calculated_ratio(rate, linger_ms as f64 / 1e3))
    }

    fn calculated_ratio(&self, rate: Rate, linger_seconds: f64) -> f64 {
        self.ratio_in(&self.samples, self.batch_messages(rate, linger_seconds))
    }

    /// The ratio in batches of this mean length. It is at least 1, because the estimate for
    /// uncompressed messages has no overhead either.
    fn ratio_in(&self, samples: &[BatchSample], messages: f64) -> f64 {
        match bytes_per_message(samples, messages) {
            Some(bytes) => (self.raw_bytes / bytes).max(1.0),
            None => 1.0,
        }
    }

    /// The mean number of messages in a batch, if batches never got full.
    fn batch_messages(&self, rate: Rate, linger_seconds: f64) -> f64 {
        let per_second = rate.per_second() / self.producers;
        // A batch begins with a message. These are the producer's further messages until it ends.
        let further = match self.arrival {
            Arrival::Poisson => per_second * linger_seconds,
            // On average, the linger ends halfway between two messages.
            Arrival::Uniform => per_second * linger_seconds - 0.5,
            // Bursts come once a second.
            Arrival::Burst => per_second * linger_seconds.ceil().max(1.0) - 1.0,
        };
        1.0 + further.max(0.0) / self.open_partitions
    }
}

/// The bytes that are sent for each message in batches of this mean length, if there are samples.
fn bytes_per_message(samples: &[BatchSample], messages: f64) -> Option<f64> {
    for (shorter, longer) in samples.iter().zip(samples.iter().skip(1)) {
        if messages < longer.messages as f64 {
            let span = longer.messages as f64 - shorter.messages as f64;
            let share = (messages - shorter.messages as f64) / span;
            let bytes = (1.0 - share) * shorter.bytes as f64 + share * longer.bytes as f64;
            return Some(bytes / messages);
        }
    }
    let full = samples.last()?;
    Some(full.bytes as f64 / full.messages as f64)
}

/// The `linger.ms` of a run on Kafka.
fn linger_ms(info: &RunInfo) -> Option<f64> {
    info.environment
        .kafka
        .as_ref()?
        .settings
        .get("linger.ms")?
        .parse()
        .ok()
}

/// The expected number of partitions that have one of a producer's keys. Messages without keys
/// stick to one partition at a time.
fn open_partitions(info: &RunInfo, partitions: f64) -> f64 {
    let Some(key_count) = info.settings.key_count else {
        return 1.0;
    };
    let mut keys = f64::from(key_count);
    if info.settings.partition_by == PartitionBy::Key {
        keys /= f64::from(info.settings.producers);
    }
    let chance_of_no_key = (1.0 - 1.0 / partitions).powf(keys);
    (partitions * (1.0 - chance_of_no_key)).max(1.0)
}
