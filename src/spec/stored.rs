//! The one conversion between a [`RunSpec`] and its JSON. The JSON is flat, and has the same fields
//! for every target, because `compare`, `--resume` and users' scripts go by their names.

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};

use super::{ClientSpec, KafkaSpec, QueueSpec, RunSpec, TableSpec, Target, Timing, Topic};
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
    /// The cluster and the client's settings, if Kafka carried the messages. The options of tables
    /// and stores then have no meaning.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    kafka: Option<KafkaInfo>,
}

impl From<RunSpec> for StoredSpec {
    fn from(spec: RunSpec) -> Self {
        let mut stored = Self {
            client: spec.client(),
            table: TableSpec::new(CommitInterval::Auto),
            queue: QueueSpec {
                subscription: spec.subscription(),
                ..QueueSpec::default()
            },
            kafka: None,
            topic: spec.topic,
            timing: spec.timing,
        };
        match spec.target {
            Target::Delta(delta) => {
                stored.table = delta.table;
                if let ClientSpec::S3mq(queue) = delta.client {
                    stored.queue = *queue;
                }
            }
            Target::Kafka(kafka) => {
                // With the defaults of a table, a comparison doesn't list these as differences.
                stored.queue.notifications = true;
                stored.queue.hedging = true;
                stored.kafka = Some(kafka.cluster);
            }
        }
        stored
    }
}

impl From<StoredSpec> for RunSpec {
    fn from(stored: StoredSpec) -> Self {
        let target = match stored.kafka {
            Some(cluster) => {
                let groups = stored.queue.subscription.map(|all| all.names().to_vec());
                Target::Kafka(KafkaSpec {
                    groups: groups.unwrap_or_default(),
                    cluster,
                })
            }
            None => Target::delta(
                stored.table,
                stored.client.unwrap_or_default(),
                stored.queue,
            ),
        };
        Self {
            topic: stored.topic,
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
