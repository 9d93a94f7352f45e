//! How long the batches of Kafka's producers get at a rate, and how many bytes a message then takes
//! in a broker's log.
//!
//! A batch has the messages that one producer sends to one partition while it lingers.

use super::batch_sizes::{BATCH_HEADER_BYTES, REQUEST_BYTES, full_batch_messages};
use super::cluster::ClusterName;
use crate::base::units::Rate;
use crate::cost::Messages;
use crate::results::result::StepReport;
use crate::spec::info::RunInfo;
use crate::spec::kafka::{BatchSample, KafkaBatches, default_partitions};
use crate::spec::options::CommitInterval;
use crate::spec::workload::{Arrival, PartitionBy};

/// The default `linger.ms` of Kafka's clients.
const DEFAULT_LINGER_MS: f64 = 5.0;

/// With `--commit-interval auto`, the store's producers commit as often as S3 lets them, which is
/// about this often.
const AUTO_INTERVAL_MS: u64 = 100;

#[derive(Clone, Debug)]
pub(crate) struct Batching {
    /// The sizes of compressed batches; `None` if none were sampled.
    sampled: Option<KafkaBatches>,
    /// The sizes that zstd would give to batches that aren't compressed, if those are known.
    sampled_with_zstd: Option<KafkaBatches>,
    arrival: Arrival,
    producers: f64,
    /// The number of partitions that a producer fills at the same time.
    open_partitions: f64,
    linger_seconds: f64,
    /// The tuned cluster's producers may linger for this long, so that they delay messages no more
    /// than the store's producers do.
    pub(super) store_interval: CommitInterval,
    /// The bytes that a run on Kafka has counted, divided by those calculated for that run.
    correction: f64,
}

impl Batching {
    pub(super) fn new(info: &RunInfo) -> Self {
        let sampled = info.compression.kafka_batches.clone();
        let store_interval = sampled.as_ref().and_then(|batches| batches.store_interval);
        let store_interval = store_interval.or(info.spec.commit_interval());
        Self {
            sampled,
            sampled_with_zstd: info.compression.kafka_batches_with_zstd.clone(),
            arrival: info.spec.topic.arrival,
            producers: info.spec.topic.producers.into(),
            open_partitions: open_partitions(info, partitions(info) as f64),
            linger_seconds: linger_ms(info).unwrap_or(DEFAULT_LINGER_MS) / 1e3,
            store_interval: store_interval.unwrap_or(CommitInterval::Auto),
            correction: 1.0,
        }
    }

    /// The same batches with zstd; `None` if their sizes are unknown.
    pub(super) fn with_zstd(&self) -> Option<Self> {
        Some(Self {
            sampled: Some(self.sampled_with_zstd.clone()?),
            sampled_with_zstd: None,
            correction: 1.0,
            ..*self
        })
    }

    /// The linger in milliseconds, unless it is Kafka's default.
    pub(crate) fn unusual_linger_ms(&self) -> Option<f64> {
        let is_default = self.linger_seconds == DEFAULT_LINGER_MS / 1e3;
        (!is_default).then_some((self.linger_seconds * 1e6).round() / 1e3)
    }

    /// Makes the calculation agree with the bytes that Kafka's client has sent in a run. Those
    /// include the bench's own header, which is no part of the topic's price.
    pub(super) fn calibrate(&mut self, step: &StepReport) {
        let Some(sent) = step.kafka_batches.as_ref().or(self.sampled.as_ref()) else {
            return;
        };
        let messages = self.batch_messages(step.rate, self.linger_seconds);
        if let Some(calculated) = bytes_per_message(&sent.samples_with_header, messages)
            && step.producer.file_bytes > 0
        {
            let counted = step.producer.file_bytes as f64 / step.producer.committed as f64;
            self.correction = counted / calculated;
        }
    }

    /// The factor by which compression shrinks a cluster's log; `None` if no batches were sampled.
    pub(super) fn ratio(
        &self,
        messages: &Messages,
        cluster: ClusterName,
        rate: Rate,
    ) -> Option<f64> {
        self.sampled.as_ref()?;
        let plain = Self {
            sampled: None,
            sampled_with_zstd: None,
            ..*self
        };
        let plain_bytes = plain.log_bytes(&messages.with_ratio(1.0), cluster, rate);
        Some(plain_bytes / self.log_bytes(messages, cluster, rate))
    }

    /// The bytes that a message takes in the log of a cluster's broker.
    pub(super) fn log_bytes(&self, messages: &Messages, cluster: ClusterName, rate: Rate) -> f64 {
        let lingers = self.lingers(cluster).into_iter();
        let sizes = lingers.map(|linger| self.log_bytes_with(messages, rate, linger));
        sizes.fold(f64::INFINITY, f64::min)
    }

    /// The lingers among which a cluster chooses the cheapest. That isn't always the longest,
    /// because the records of a long batch have longer offsets and timestamps.
    fn lingers(&self, cluster: ClusterName) -> Vec<Linger> {
        let mut lingers = vec![Linger {
            seconds: self.linger_seconds,
            correction: self.correction,
        }];
        if cluster != ClusterName::Tuned {
            return lingers;
        }
        let mut ms = match self.store_interval {
            CommitInterval::Ms(ms) => ms,
            CommitInterval::Auto => AUTO_INTERVAL_MS,
        };
        while ms > 0 {
            lingers.push(Linger {
                seconds: ms as f64 / 1e3,
                correction: 1.0,
            });
            ms /= 2;
        }
        lingers
    }

    fn log_bytes_with(&self, messages: &Messages, rate: Rate, linger: Linger) -> f64 {
        let unlimited = self.batch_messages(rate, linger.seconds);
        let length = unlimited.min(full_batch_messages(messages.raw_bytes()) as f64);
        let span_ms = 1e3 * linger.seconds * (length - 1.0) / unlimited;
        let header = BATCH_HEADER_BYTES as f64 / length;
        let plain = record_bytes(messages, length, span_ms) + header;

        match self.sent_bytes(rate, linger).or(messages.counted_bytes()) {
            // A broker doesn't store the request around a batch. The client sends a batch
            // uncompressed if the codec doesn't shrink it.
            Some(sent) => (sent - REQUEST_BYTES as f64 / length).clamp(header, plain),
            None => plain / messages.ratio(),
        }
    }

    /// The bytes that the client sends for a compressed message; `None` without samples.
    fn sent_bytes(&self, rate: Rate, linger: Linger) -> Option<f64> {
        let messages = self.batch_messages(rate, linger.seconds);
        let bytes = bytes_per_message(&self.sampled.as_ref()?.samples, messages)?;
        Some(bytes * linger.correction)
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

/// How long a producer lingers, and the factor that corrects the sampled sizes for that time.
#[derive(Clone, Copy)]
struct Linger {
    seconds: f64,
    correction: f64,
}

/// The mean size of an uncompressed record, in a batch of this `length` whose timestamps
/// span `span_ms`.
fn record_bytes(messages: &Messages, length: f64, span_ms: f64) -> f64 {
    const ATTRIBUTES: f64 = 1.0;
    const HEADER_COUNT: f64 = 1.0;
    let deltas = mean_varint_bytes(span_ms) + mean_varint_bytes(length);
    let lengths = varint_bytes(messages.key_bytes) + varint_bytes(messages.message_bytes);
    let body = ATTRIBUTES + deltas + lengths + messages.raw_bytes() + HEADER_COUNT;
    varint_bytes(body) + body
}

/// The numbers from which a varint takes one more byte.
const VARINT_STEPS: [f64; 3] = [64.0, 8_192.0, 1_048_576.0];

fn varint_bytes(number: f64) -> f64 {
    let steps = VARINT_STEPS.iter().filter(|step| number >= **step);
    1.0 + steps.count() as f64
}

/// The mean size of the varints from 0 up to `limit`.
fn mean_varint_bytes(limit: f64) -> f64 {
    let shares = VARINT_STEPS.map(|step| 1.0 - step / limit.max(step));
    1.0 + shares.iter().sum::<f64>()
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

/// The `linger.ms` that a run on Kafka had, or else the one that the user gave.
fn linger_ms(info: &RunInfo) -> Option<f64> {
    match info.spec.kafka() {
        Some(kafka) => kafka.settings.get("linger.ms")?.parse().ok(),
        None => info.price_basis.kafka_linger_ms,
    }
}

/// The partitions of the topic.
fn partitions(info: &RunInfo) -> usize {
    if let Some(kafka) = info.spec.kafka() {
        return kafka.partitions;
    }
    if let Some(batches) = &info.compression.kafka_batches {
        return batches.partitions;
    }
    let given = info.price_basis.kafka_partitions;
    usize::from(given.unwrap_or(default_partitions(info.spec.members())))
}

/// The expected number of partitions that have one of a producer's keys. Messages without keys
/// stick to one partition at a time.
fn open_partitions(info: &RunInfo, partitions: f64) -> f64 {
    let Some(profile) = info.key_profile() else {
        return 1.0;
    };
    let mut keys = f64::from(profile.count());
    if info.spec.topic.partition_by == PartitionBy::Key {
        keys /= f64::from(info.spec.topic.producers);
    }
    let chance_of_no_key = (1.0 - 1.0 / partitions).powf(keys);
    (partitions * (1.0 - chance_of_no_key)).max(1.0)
}
