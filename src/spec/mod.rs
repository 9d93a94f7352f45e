//! What a run does. Flags, files, variants, plans and the roles that users start all make a
//! [`RunSpec`], and each role receives it as it is.

pub(crate) mod assertion;
pub(crate) mod client;
mod duration_advice;
pub(crate) mod figure;
pub(crate) mod info;
pub(crate) mod kafka;
pub(crate) mod kafka_file;
pub(crate) mod options;
pub(crate) mod prices;
mod resolve;
pub(crate) mod role;
pub(crate) mod setting;
pub(crate) mod settings;
pub(crate) mod store;
mod stored;
mod target;
#[cfg(test)]
pub(crate) mod tests;
mod topic;
pub(crate) mod variant;
pub(crate) mod workload;

use std::path::Path;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use self::stored::{StoredSpec, null_as_default};
use crate::base::measure::Percentiles;
use crate::base::units::Seconds;
use crate::spec::workload::{Keys, MessageKeys, Records};

pub(crate) use duration_advice::{duration_flag, round_duration};
pub(crate) use resolve::{GivenTiming, usual_warmup_seconds};
pub(crate) use target::{ClientSpec, GroupCommit, QueueSpec, TableSpec, Target, TransportKind};
pub(crate) use topic::{Features, PayloadFile, Topic, TopicPart};

/// A topic, how long it is sent, and the candidate that carries it. It is the same for all rates
/// of a sweep.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(from = "StoredSpec", into = "StoredSpec")]
pub(crate) struct RunSpec {
    pub(crate) topic: Topic,
    pub(crate) timing: Timing,
    pub(crate) target: Target,
}

/// How long a run lasts, and what of it is measured.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Timing {
    /// How long messages are sent at each rate.
    #[serde(rename = "seconds_to_stream")]
    pub(crate) duration: Seconds,
    /// Whether a rate ended once its objective was decided, so that `seconds_to_stream` and
    /// `measured_seconds` were only limits. The producers' `sending_seconds` is its length.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) until_decided: bool,
    /// With `until_decided`, no rate ended before this many seconds.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub(crate) least_seconds: f64,
    /// The warm-up, which is not measured. It is rounded up to whole commit intervals.
    #[serde(default, deserialize_with = "null_as_default")]
    #[schemars(with = "Option<f64>")]
    pub(crate) warmup_seconds: f64,
    /// How long after the warm-up messages are measured: to the end of the last whole commit
    /// interval.
    pub(crate) measured_seconds: f64,
    /// The length of the intervals in which figures over time are reported.
    #[serde(rename = "interval_seconds")]
    pub(crate) timeline_interval: Seconds,
    /// The percentiles that `{rate}.intervals.csv`, the JSON and the summary report.
    #[serde(with = "crate::base::text")]
    #[schemars(with = "String")]
    pub(crate) percentiles: Percentiles,
}

fn is_zero(seconds: &f64) -> bool {
    *seconds == 0.0
}

/// A run without an end, all of which is measured.
impl Default for Timing {
    fn default() -> Self {
        Self {
            duration: Seconds::MAX,
            until_decided: false,
            least_seconds: 0.0,
            warmup_seconds: 0.0,
            measured_seconds: f64::INFINITY,
            timeline_interval: Seconds::whole(1),
            percentiles: Percentiles::default(),
        }
    }
}

impl RunSpec {
    /// A run of this topic, without an end.
    pub(crate) fn new(topic: Topic, target: Target) -> Self {
        Self {
            topic,
            timing: Timing::default(),
            target,
        }
    }

    pub(crate) fn has_keys(&self) -> bool {
        self.topic.key_count.is_some() || self.topic.key_field.is_some()
    }

    /// The keys of the messages, which may be these `records`; `None` if messages have no keys.
    pub(crate) fn keys(&self, records: Option<&Records>) -> Option<MessageKeys> {
        match records.and_then(|records| records.keys.clone()) {
            Some(keys) => Some(MessageKeys::OfRecords(keys)),
            None => self.drawn_keys().map(MessageKeys::Drawn),
        }
    }

    /// Reads this run's payload file from `path`; `None` if that fails, or the run has no such file.
    pub(crate) fn reread_records(&self, path: &Path) -> Option<Records> {
        let format = self.topic.payload_file.as_ref()?.format;
        Records::read(path, format, self.topic.key_field.as_deref()).ok()
    }

    fn drawn_keys(&self) -> Option<Keys> {
        let topic = &self.topic;
        Some(Keys::new(
            topic.key_count?,
            topic.key_distribution,
            topic.seed,
        ))
    }

    pub(crate) fn has_subscription(&self) -> bool {
        !self.subscription_names().is_empty()
    }

    /// The number of consumer groups, which is how many times each message is delivered. Each
    /// subscription is a group. Without subscriptions, each consumer is a group of its own.
    pub(crate) fn consumer_groups(&self) -> u16 {
        match self.topic.subscription_names().len() {
            0 => self.topic.consumers,
            subscriptions => u16::try_from(subscriptions).unwrap_or(u16::MAX),
        }
    }

    /// The number of consumers, or of those in each subscription. A client without subscriptions
    /// has one plain consumer in place of each.
    pub(crate) fn consumers(&self) -> u16 {
        if self.has_subscription() {
            self.topic.consumers
        } else {
            self.consumer_groups()
        }
    }

    /// How many consumers one group has. They share the messages.
    pub(crate) fn members(&self) -> u16 {
        if self.has_subscription() {
            self.topic.consumers
        } else {
            1
        }
    }

    /// The total number of consumers, over all groups, and over all tables of a stored result.
    pub(crate) fn all_consumers(&self) -> u16 {
        self.consumer_groups() * self.members() * self.topic.tables
    }

    /// The group of the consumer with this number. Consumers are numbered group by group, from 1.
    /// Groups are counted from 0, in the order of the subscriptions.
    pub(crate) fn group_of(&self, consumer: u16) -> usize {
        usize::from((consumer - 1) / self.members())
    }
}
