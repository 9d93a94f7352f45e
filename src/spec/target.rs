//! What carries a run's messages, with the settings that only it has.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{RunSpec, Topic, TopicPart};
use crate::base::units::Seconds;
use crate::spec::client::Client;
use crate::spec::kafka::KafkaInfo;
use crate::spec::options::{
    AUTO_INTERVAL, CommitInterval, FormatArgs, PollPolicy, Subscribed, SubscriptionArgs,
};
use crate::spec::workload::RowsInfo;
use s3mq_queue::measure::{GroupRule, Poll};
use s3mq_queue::{DataEncoding, SubscriptionName};

/// What carries the messages.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    Serialize,
    Deserialize,
    JsonSchema,
    clap::ValueEnum,
    strum::Display,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
#[non_exhaustive]
pub(crate) enum TransportKind {
    /// Delta Lake tables on an S3 store
    #[default]
    Delta,
    /// Topics of an Apache Kafka cluster
    Kafka,
}

#[derive(Clone, Debug)]
pub(crate) enum Target {
    Delta(Box<TableSpec>),
    /// The cluster and the client's settings. A bench fills them in when it has connected.
    Kafka(KafkaInfo),
}

/// How a run's table is written and read. `stored` describes the fields.
#[derive(Clone, Debug)]
pub(crate) struct TableSpec {
    pub(crate) client: ClientSpec,
    pub(crate) commit_interval: CommitInterval,
    /// `None` if the client decides.
    pub(crate) given_checkpoint_interval: Option<u64>,
    pub(crate) preload_versions: u64,
    pub(crate) data_encoding: DataEncoding,
    pub(crate) poll: PollPolicy,
    pub(crate) poll_interval_ms: f64,
}

/// The code that writes and reads the tables.
#[derive(Clone, Debug)]
pub(crate) enum ClientSpec {
    S3mq(QueueSpec),
    Deltalake,
}

/// The settings that only s3mq's own client has.
#[derive(Clone, Debug, Default)]
pub(crate) struct QueueSpec {
    pub(crate) group_commit: GroupCommit,
    pub(crate) notifications: bool,
    pub(crate) hedging: bool,
}

/// Whether the producers of a table share their commits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum GroupCommit {
    /// Each producer joins a group while that pays.
    #[default]
    Auto,
    On,
    Off,
}

impl GroupCommit {
    pub(crate) fn of_option(given: Option<bool>) -> Self {
        match given {
            None => Self::Auto,
            Some(true) => Self::On,
            Some(false) => Self::Off,
        }
    }

    pub(crate) fn as_option(self) -> Option<bool> {
        match self {
            Self::Auto => None,
            Self::On => Some(true),
            Self::Off => Some(false),
        }
    }
}

impl Target {
    pub(crate) fn delta(table: TableSpec) -> Self {
        Self::Delta(Box::new(table))
    }
}

impl ClientSpec {
    /// Only s3mq's own client takes the settings of `queue`.
    pub(crate) fn new(client: Client, queue: QueueSpec) -> Self {
        match client {
            Client::S3mq => Self::S3mq(queue),
            Client::Deltalake => Self::Deltalake,
        }
    }
}

impl TableSpec {
    /// A table with the default settings, whose consumers learn when commits come.
    pub(crate) fn new(client: ClientSpec, commit_interval: CommitInterval) -> Self {
        let mut table = Self {
            client,
            commit_interval,
            given_checkpoint_interval: None,
            preload_versions: 0,
            data_encoding: DataEncoding::Plain,
            poll: PollPolicy::Adaptive,
            poll_interval_ms: 0.0,
        };
        table.set_poll_interval(None);
        table
    }

    /// Sets the interval that the user gave, or else the one that follows from the commit interval.
    pub(crate) fn set_poll_interval(&mut self, given_ms: Option<u64>) {
        let poll = self.poll.polling(self.commit_interval, given_ms);
        self.poll_interval_ms = poll.interval().as_secs_f64() * 1e3;
    }

    pub(crate) fn client(&self) -> Client {
        match self.client {
            ClientSpec::S3mq(_) => Client::S3mq,
            ClientSpec::Deltalake => Client::Deltalake,
        }
    }

    /// `None` unless s3mq's own client writes the tables.
    pub(crate) fn queue(&self) -> Option<&QueueSpec> {
        match &self.client {
            ClientSpec::S3mq(queue) => Some(queue),
            ClientSpec::Deltalake => None,
        }
    }

    /// The least number of versions between two checkpoints; 0 for no checkpoints.
    pub(crate) fn checkpoint_interval(&self) -> u64 {
        let default = self.client().default_checkpoint_interval();
        self.given_checkpoint_interval.unwrap_or(default)
    }

    pub(crate) fn format_args(&self, topic: &Topic) -> FormatArgs {
        FormatArgs {
            data_encoding: self.data_encoding,
            data_compression: topic.compression,
        }
    }

    /// How the consumers poll.
    pub(crate) fn polling(&self) -> Poll {
        // The flag takes whole milliseconds, so an interval with a fraction must be the default.
        let whole_ms = self.poll_interval_ms.round();
        let is_whole = (self.poll_interval_ms - whole_ms).abs() < 1e-3;
        let given_ms = is_whole.then_some(whole_ms as u64);
        self.poll.polling(self.commit_interval, given_ms)
    }
}

// The questions that have an answer on every target.
impl RunSpec {
    pub(crate) fn transport(&self) -> TransportKind {
        match self.target {
            Target::Delta(_) => TransportKind::Delta,
            Target::Kafka(_) => TransportKind::Kafka,
        }
    }

    pub(crate) fn kafka(&self) -> Option<&KafkaInfo> {
        match &self.target {
            Target::Delta(_) => None,
            Target::Kafka(kafka) => Some(kafka),
        }
    }

    pub(crate) fn kafka_mut(&mut self) -> Option<&mut KafkaInfo> {
        match &mut self.target {
            Target::Delta(_) => None,
            Target::Kafka(kafka) => Some(kafka),
        }
    }

    pub(crate) fn table(&self) -> Option<&TableSpec> {
        match &self.target {
            Target::Delta(table) => Some(table),
            Target::Kafka(_) => None,
        }
    }

    pub(crate) fn table_mut(&mut self) -> Option<&mut TableSpec> {
        match &mut self.target {
            Target::Delta(table) => Some(table),
            Target::Kafka(_) => None,
        }
    }

    /// `None` unless s3mq's own client writes the tables.
    pub(crate) fn queue(&self) -> Option<&QueueSpec> {
        self.table()?.queue()
    }

    pub(crate) fn queue_mut(&mut self) -> Option<&mut QueueSpec> {
        match &mut self.table_mut()?.client {
            ClientSpec::S3mq(queue) => Some(queue),
            ClientSpec::Deltalake => None,
        }
    }

    /// The client of the tables; `None` for Kafka.
    pub(crate) fn client(&self) -> Option<Client> {
        self.table().map(TableSpec::client)
    }

    /// See [`Client::ages`].
    pub(crate) fn ages(&self) -> bool {
        self.client().is_some_and(Client::ages)
    }

    /// `None` for Kafka, whose client alone makes the batches.
    pub(crate) fn commit_interval(&self) -> Option<CommitInterval> {
        self.table().map(|table| table.commit_interval)
    }

    /// The time between two commits, if the run has fixed one.
    pub(crate) fn commit_ms(&self) -> Option<u64> {
        self.commit_interval()?.ms()
    }

    /// How often a producer passes a batch on, unless its transport holds it up.
    pub(crate) fn batch_interval(&self) -> Duration {
        self.commit_ms()
            .map_or(AUTO_INTERVAL, Duration::from_millis)
    }

    /// Only s3mq's own client has group commit.
    pub(crate) fn group_commit(&self) -> GroupCommit {
        self.queue()
            .map_or(GroupCommit::Off, |queue| queue.group_commit)
    }

    /// Whether the producers share their commits if they send in every interval.
    pub(crate) fn expects_group_commit(&self) -> bool {
        match self.group_commit() {
            GroupCommit::Auto => {
                let producers = self.topic.producers / self.topic.tables;
                GroupRule::pays(producers.into(), self.batch_interval())
            }
            GroupCommit::On => true,
            GroupCommit::Off => false,
        }
    }

    /// How long the producers need to join a group by themselves; `None` if they won't.
    pub(crate) fn time_to_join(&self) -> Option<Duration> {
        let joins = self.group_commit() == GroupCommit::Auto && self.expects_group_commit();
        joins.then(|| GroupRule::time_to_join(self.batch_interval()))
    }

    pub(crate) fn uses_notifications(&self) -> bool {
        self.queue().is_some_and(|queue| queue.notifications)
    }

    pub(crate) fn hedges(&self) -> bool {
        self.queue().is_some_and(|queue| queue.hedging)
    }

    /// The parts of the topic that the candidate can't carry. Kafka has all of them in its own way.
    pub(crate) fn left_out(&self) -> Vec<TopicPart> {
        match self.client() {
            Some(Client::Deltalake) => self.topic.features.parts(),
            Some(Client::S3mq) | None => Vec::new(),
        }
    }

    /// The retention that the run's producers apply.
    pub(crate) fn retention(&self) -> Option<Seconds> {
        self.queue().and(self.topic.features.retention)
    }

    /// The rows that the run's producers send.
    pub(crate) fn rows(&self) -> Option<&RowsInfo> {
        self.queue().and(self.topic.features.rows.as_ref())
    }

    /// The subscriptions, or Kafka's consumer groups.
    pub(crate) fn subscription_names(&self) -> &[SubscriptionName] {
        match self.client() {
            Some(Client::Deltalake) => &[],
            Some(Client::S3mq) | None => self.topic.subscription_names(),
        }
    }

    /// What a consumer of each subscription needs.
    pub(crate) fn subscribed(&self) -> Vec<Subscribed> {
        self.subscription().map_or(Vec::new(), |all| all.each())
    }

    /// The options of the subscriptions, if there are any. A consumer group of Kafka counts as a
    /// shared subscription.
    pub(crate) fn subscription(&self) -> Option<SubscriptionArgs> {
        match &self.target {
            Target::Delta(_) => self.queue().and(self.topic.features.subscription.clone()),
            Target::Kafka(_) => SubscriptionArgs::of_groups(self.topic.subscription_names()),
        }
    }
}
