//! The one conversion between a [`RunSpec`] and its JSON. The JSON is flat, and has the same fields
//! for every target, because `compare`, `--resume` and users' scripts go by their names.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use super::{
    ClientSpec, Features, GroupCommit, QueueSpec, RunSpec, TableSpec, Target, Timing, Topic,
};
use crate::spec::client::Client;
use crate::spec::kafka::KafkaInfo;
use crate::spec::options::{CommitInterval, PollPolicy};
use s3mq_queue::DataEncoding;

#[derive(Serialize, Deserialize, JsonSchema)]
pub(super) struct StoredSpec {
    #[serde(flatten)]
    topic: Topic,
    #[serde(flatten)]
    timing: Timing,
    /// The client that writes and reads the tables. Older results lack it, and mean `s3mq`. It is
    /// null for Kafka.
    client: Option<Client>,
    #[serde(flatten)]
    table: StoredTable,
    /// The features as they ran.
    #[serde(flatten)]
    features: Features,
    /// What the topic asked for, if Kafka or the library ran it with other features. The run's cost
    /// is for this topic. Results before 0.3.0 lack the field.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    asked_for: Option<AskedFor>,
    /// The cluster and the client's settings, if Kafka carried the messages. The options of tables
    /// and stores then have no meaning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kafka: Option<KafkaInfo>,
}

/// How a table is written and read.
#[derive(Serialize, Deserialize, JsonSchema)]
struct StoredTable {
    /// How often each producer commits. A full data file is committed sooner.
    #[serde(rename = "autocommit_duration_ms")]
    commit_interval: CommitInterval,
    /// The least number of versions between two checkpoints; 0 for no checkpoints.
    checkpoint_interval: u64,
    /// Whether `checkpoint_interval` was given although it has its default value. Any given
    /// interval turns extra checkpoints off.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    names_default_checkpoint_interval: bool,
    /// The number of versions that are added to the table before a run. They are not measured.
    preload_versions: u64,
    /// The encoding of the Parquet column `data`.
    data_encoding: DataEncoding,
    /// How the consumer polled.
    poll: PollPolicy,
    /// Pause between two polls of the fixed policy; the expected commit interval of the adaptive
    /// one.
    poll_interval_ms: f64,
    /// Whether the producers of a table share their commits. With `chooses_group_commit`, that is
    /// only expected of producers that send in every interval.
    #[serde(default, deserialize_with = "null_as_default")]
    #[schemars(with = "Option<bool>")]
    group_commit: bool,
    /// Whether each producer chose by itself. The result's `grouped_files` shows the choice.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    chooses_group_commit: bool,
    /// Whether the roles were allowed to use notifications of the store.
    notifications: bool,
    /// Whether slow requests were hedged.
    hedging: bool,
}

impl RunSpec {
    /// The table's settings as files store them. Their fields are the same for every target, so
    /// Kafka gets placeholders.
    pub(crate) fn stored_table(&self) -> TableSpec {
        if let Some(table) = self.table() {
            return table.clone();
        }
        // With the defaults of a table, a comparison doesn't list these as differences.
        let queue = QueueSpec {
            group_commit: GroupCommit::Off,
            notifications: true,
            hedging: true,
        };
        TableSpec {
            given_checkpoint_interval: Some(0),
            ..TableSpec::new(ClientSpec::S3mq(queue), CommitInterval::Auto)
        }
    }
}

impl StoredTable {
    fn of(spec: &RunSpec) -> Self {
        let table = spec.stored_table();
        let queue = table.queue().cloned().unwrap_or_default();
        let default_interval = table.client().default_checkpoint_interval();
        Self {
            commit_interval: table.commit_interval,
            checkpoint_interval: table.checkpoint_interval(),
            names_default_checkpoint_interval: table.given_checkpoint_interval
                == Some(default_interval),
            preload_versions: table.preload_versions,
            data_encoding: table.data_encoding,
            poll: table.poll,
            poll_interval_ms: table.poll_interval_ms,
            group_commit: spec.expects_group_commit(),
            chooses_group_commit: spec.group_commit() == GroupCommit::Auto,
            notifications: queue.notifications,
            hedging: queue.hedging,
        }
    }

    fn into_spec(self, client: Client) -> TableSpec {
        let given_group_commit = (!self.chooses_group_commit).then_some(self.group_commit);
        let queue = QueueSpec {
            group_commit: GroupCommit::of_option(given_group_commit),
            notifications: self.notifications,
            hedging: self.hedging,
        };
        let is_interval_given = self.names_default_checkpoint_interval
            || self.checkpoint_interval != client.default_checkpoint_interval();
        TableSpec {
            client: ClientSpec::new(client, queue),
            commit_interval: self.commit_interval,
            given_checkpoint_interval: is_interval_given.then_some(self.checkpoint_interval),
            preload_versions: self.preload_versions,
            data_encoding: self.data_encoding,
            poll: self.poll,
            poll_interval_ms: self.poll_interval_ms,
        }
    }
}

/// The parts of a topic that a run may have in another form, or not at all.
#[derive(Serialize, Deserialize, JsonSchema)]
struct AskedFor {
    /// The number of consumers. With subscriptions, each subscription has this many.
    consumers: u16,
    #[serde(flatten)]
    features: Features,
}

impl From<RunSpec> for StoredSpec {
    fn from(spec: RunSpec) -> Self {
        let mut asked_for = None;
        if spec.queue().is_none() && !spec.topic.features.parts().is_empty() {
            asked_for = Some(AskedFor {
                consumers: spec.topic.consumers,
                features: spec.topic.features.clone(),
            });
        }
        Self {
            client: spec.client(),
            table: StoredTable::of(&spec),
            features: Features {
                retention: spec.retention(),
                subscription: spec.subscription(),
                rows: spec.rows().cloned(),
            },
            asked_for,
            kafka: spec.kafka().cloned(),
            topic: Topic {
                consumers: spec.consumers(),
                ..spec.topic
            },
            timing: spec.timing,
        }
    }
}

impl From<StoredSpec> for RunSpec {
    fn from(stored: StoredSpec) -> Self {
        let mut topic = stored.topic;
        topic.features = stored.features;
        if let Some(asked_for) = stored.asked_for {
            topic.consumers = asked_for.consumers;
            topic.features = asked_for.features;
        }
        let target = match stored.kafka {
            Some(cluster) => Target::Kafka(cluster),
            None => Target::delta(stored.table.into_spec(stored.client.unwrap_or_default())),
        };
        Self {
            topic,
            timing: stored.timing,
            target,
        }
    }
}

/// Reads null as the default, such as `false` or 0. Older results may have null for a flag that
/// wasn't given.
pub(super) fn null_as_default<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Ok(Option::deserialize(deserializer)?.unwrap_or_default())
}
