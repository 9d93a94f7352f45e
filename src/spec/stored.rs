//! The one conversion between a [`RunSpec`] and its JSON. The JSON is flat, and has the same fields
//! for every target, because `compare`, `--resume` and users' scripts go by their names.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use super::{Features, QueueSpec, RunSpec, TableSpec, Target, Timing, Topic};
use crate::spec::client::Client;
use crate::spec::kafka::KafkaInfo;
use crate::spec::options::CommitInterval;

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
    table: TableSpec,
    #[serde(flatten)]
    queue: QueueSpec,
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

/// The parts of a topic that a run may have in another form, or not at all.
#[derive(Serialize, Deserialize, JsonSchema)]
struct AskedFor {
    /// The number of consumers on each table. With subscriptions, each subscription has this many.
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
        let mut queue = spec.queue().cloned().unwrap_or_default();
        if spec.kafka().is_some() {
            // With the defaults of a table, a comparison doesn't list these as differences.
            queue.notifications = true;
            queue.hedging = true;
        }
        let table = spec.table().cloned();

        Self {
            client: spec.client(),
            table: table.unwrap_or_else(|| TableSpec::new(CommitInterval::Auto)),
            queue,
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
            None => Target::delta(
                stored.table,
                stored.client.unwrap_or_default(),
                stored.queue,
            ),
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
