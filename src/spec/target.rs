//! What carries a run's messages, with the settings that only it has.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::stored::null_as_default;
use super::{RunSpec, TopicPart};
use crate::base::units::Seconds;
use crate::spec::client::Client;
use crate::spec::kafka::KafkaInfo;
use crate::spec::options::{CommitInterval, FormatArgs, PollPolicy, Subscribed, SubscriptionArgs};
use crate::spec::workload::RowsInfo;
use s3mq_queue::command::Poll;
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
    Delta(Box<DeltaSpec>),
    /// The cluster and the client's settings. A bench fills them in when it has connected.
    Kafka(KafkaInfo),
}

#[derive(Clone, Debug)]
pub(crate) struct DeltaSpec {
    pub(crate) table: TableSpec,
    pub(crate) client: ClientSpec,
}

/// The code that writes and reads the tables.
#[derive(Clone, Debug)]
pub(crate) enum ClientSpec {
    S3mq(QueueSpec),
    Deltalake,
}

/// How any client writes and reads a table.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct TableSpec {
    /// How often each producer commits. A full data file is committed sooner.
    #[serde(rename = "autocommit_duration_ms")]
    pub(crate) commit_interval: CommitInterval,
    /// The least number of versions between two checkpoints; 0 for no checkpoints.
    pub(crate) checkpoint_interval: u64,
    /// Whether `checkpoint_interval` was given although it has its default value. Any given
    /// interval turns extra checkpoints off.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) names_default_checkpoint_interval: bool,
    /// The number of versions that are added to each table before a run. They are not measured.
    pub(crate) preload_versions: u64,
    /// The encoding of the Parquet column `data`.
    pub(crate) data_encoding: DataEncoding,
    /// How the consumer polled.
    pub(crate) poll: PollPolicy,
    /// Pause between two polls of the fixed policy; the expected commit interval of the adaptive
    /// one.
    pub(crate) poll_interval_ms: f64,
}

/// The settings that only s3mq's own client has. The default turns them all off.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct QueueSpec {
    /// Whether the producers of a table share their commits.
    #[serde(rename = "group_commit", default, deserialize_with = "null_as_default")]
    #[schemars(with = "Option<bool>")]
    pub(crate) has_group_commit: bool,
    /// Whether the roles were allowed to use notifications of the store.
    pub(crate) notifications: bool,
    /// Whether slow requests were hedged.
    pub(crate) hedging: bool,
}

impl Target {
    /// A table with this `client`. Only s3mq's own takes the settings of `queue`.
    pub(crate) fn delta(table: TableSpec, client: Client, queue: QueueSpec) -> Self {
        let client = match client {
            Client::S3mq => ClientSpec::S3mq(queue),
            Client::Deltalake => ClientSpec::Deltalake,
        };
        Self::Delta(Box::new(DeltaSpec { table, client }))
    }
}

impl TableSpec {
    /// A table without checkpoints, whose consumers learn when commits come.
    pub(crate) fn new(commit_interval: CommitInterval) -> Self {
        let mut table = Self {
            commit_interval,
            checkpoint_interval: 0,
            names_default_checkpoint_interval: false,
            preload_versions: 0,
            data_encoding: DataEncoding::Plain,
            poll: PollPolicy::Adaptive,
            poll_interval_ms: 0.0,
        };
        table.set_poll_interval(None);
        table
    }

    /// Sets the interval that the user gave, or else the default of `client`.
    pub(crate) fn set_checkpoint_interval(&mut self, given: Option<u64>, client: Client) {
        let default = client.default_checkpoint_interval();
        self.checkpoint_interval = given.unwrap_or(default);
        self.names_default_checkpoint_interval = given == Some(default);
    }

    /// Sets the interval that the user gave, or else the one that follows from the commit interval.
    pub(crate) fn set_poll_interval(&mut self, given_ms: Option<u64>) {
        let poll = self.poll.polling(self.commit_interval, given_ms);
        self.poll_interval_ms = poll.interval().as_secs_f64() * 1e3;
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

    fn delta(&self) -> Option<&DeltaSpec> {
        match &self.target {
            Target::Delta(delta) => Some(delta),
            Target::Kafka(_) => None,
        }
    }

    pub(crate) fn table(&self) -> Option<&TableSpec> {
        Some(&self.delta()?.table)
    }

    pub(crate) fn table_mut(&mut self) -> Option<&mut TableSpec> {
        match &mut self.target {
            Target::Delta(delta) => Some(&mut delta.table),
            Target::Kafka(_) => None,
        }
    }

    /// `None` unless s3mq's own client writes the tables.
    pub(crate) fn queue(&self) -> Option<&QueueSpec> {
        match &self.delta()?.client {
            ClientSpec::S3mq(queue) => Some(queue),
            ClientSpec::Deltalake => None,
        }
    }

    pub(crate) fn queue_mut(&mut self) -> Option<&mut QueueSpec> {
        if let Target::Delta(delta) = &mut self.target
            && let ClientSpec::S3mq(queue) = &mut delta.client
        {
            return Some(queue);
        }
        None
    }

    /// The client of the tables; `None` for Kafka.
    pub(crate) fn client(&self) -> Option<Client> {
        Some(match self.delta()?.client {
            ClientSpec::S3mq(_) => Client::S3mq,
            ClientSpec::Deltalake => Client::Deltalake,
        })
    }

    /// See [`Client::ages`].
    pub(crate) fn ages(&self) -> bool {
        self.client().is_some_and(Client::ages)
    }

    /// It is `auto` on Kafka, whose client alone makes the batches.
    pub(crate) fn commit_interval(&self) -> CommitInterval {
        self.table()
            .map_or(CommitInterval::Auto, |table| table.commit_interval)
    }

    pub(crate) fn has_group_commit(&self) -> bool {
        self.queue().is_some_and(|queue| queue.has_group_commit)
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

    pub(crate) fn format_args(&self) -> FormatArgs {
        FormatArgs {
            data_encoding: self
                .table()
                .map(|table| table.data_encoding)
                .unwrap_or_default(),
            data_compression: self.topic.compression,
        }
    }

    pub(crate) fn preload_versions(&self) -> u64 {
        self.table().map_or(0, |table| table.preload_versions)
    }

    /// The least number of versions between two checkpoints; 0 for no checkpoints.
    pub(crate) fn checkpoint_interval(&self) -> u64 {
        self.table().map_or(0, |table| table.checkpoint_interval)
    }

    /// The checkpoint interval that the user has chosen; `None` if the queue decides.
    pub(crate) fn given_checkpoint_interval(&self) -> Option<u64> {
        let table = self.table()?;
        let is_default = table.checkpoint_interval == self.client()?.default_checkpoint_interval();
        let is_given = !is_default || table.names_default_checkpoint_interval;
        is_given.then_some(table.checkpoint_interval)
    }

    pub(crate) fn poll_policy(&self) -> PollPolicy {
        self.table()
            .map_or(PollPolicy::Adaptive, |table| table.poll)
    }

    pub(crate) fn polls_at_fixed_times(&self) -> bool {
        self.poll_policy() == PollPolicy::Fixed
    }

    /// How the consumers poll.
    pub(crate) fn polling(&self) -> Poll {
        // The flag takes whole milliseconds, so an interval with a fraction must be the default.
        let stored_ms = self.table().map(|table| table.poll_interval_ms);
        let whole_ms = stored_ms.filter(|ms| (ms - ms.round()).abs() < 1e-3);
        let given_ms = whole_ms.map(|ms| ms.round() as u64);
        self.poll_policy().polling(self.commit_interval(), given_ms)
    }

    /// The time between two polls of a consumer while no messages are sent.
    pub(crate) fn idle_pause(&self) -> Duration {
        self.polling().longest_pause()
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
