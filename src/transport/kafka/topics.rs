//! The topics and groups of a bench. A bench deletes a topic or group only if it generated the
//! name.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use rdkafka::Offset;
use rdkafka::admin::ResourceSpecifier;
use rdkafka::error::RDKafkaErrorCode as Code;

use super::admin::{Admin, cannot_delete};
use super::client::{Refusal, TIMEOUT, cannot, lock};
use super::names::Address;
use super::native::CreateMode;
use super::probe::Probe;
use super::settings::Settings;
use super::{Cluster, KafkaTopic, TopicReceiver, TopicSender};
use crate::base::exit::Failure;
use crate::base::units::Rate;
use crate::console::advice::repeating;
use crate::console::terminal::{eprint_warning, print_verbatim};
use crate::spec::RunSpec;
use crate::spec::info::RunInfo;
use crate::spec::kafka::KafkaInfo;
use crate::spec::options::Cleanup;
use crate::spec::settings::ConsumerSettings;
use crate::transport::{Batch, Received, Receiver, Sender, Transport};
use s3mq_clock::Anchor;

const DEFAULT_REPLICAS: usize = 3;
const ABANDON_TIMEOUT: Duration = Duration::from_secs(4);

/// What a trial writes between the markers that begin and end its streams.
pub(super) enum TrialStream {
    Empty,
    OneMessage { bytes: usize },
}

pub(super) struct Topics {
    pub(super) info: KafkaInfo,
    /// The setting by which messages are compressed, if they are.
    pub(super) compression: Option<String>,
    settings: Settings,
    probe: Probe,
    admin: Admin,
    /// The user's `--kafka-topic`, which takes the place of new topics and is never deleted.
    existing_topic: Option<String>,
    /// The topics that no rate uses yet. A topic is added here before it is created, so that it is
    /// still deleted if the bench is interrupted during the creation.
    unused: Mutex<Vec<Address>>,
    addresses_by_rate: Mutex<BTreeMap<Rate, Vec<Address>>>,
}

impl Topics {
    /// Finds out what the topics will be like, for a group with this many `members`.
    pub(super) async fn open(cluster: &Cluster, members: u16) -> Result<Self, Failure> {
        let Cluster { args, settings } = cluster;
        let probe = Probe::new(settings)?;
        let admin = Admin::new(settings)?;
        let brokers = probe.brokers().await?;

        let partitions;
        let replicas;
        let resource;
        if let Some(topic) = &args.kafka_topic {
            let layout = probe.layout(topic).await?;
            partitions = layout.leaders.len();
            replicas = layout.replicas;
            resource = ResourceSpecifier::Topic(topic);
        } else {
            let default_replicas = DEFAULT_REPLICAS.min(brokers.len());
            partitions = usize::from(args.partitions(members));
            replicas = args
                .kafka_replication_factor
                .map_or(default_replicas, usize::from);
            // A new topic inherits the configuration of the brokers.
            resource = ResourceSpecifier::Broker(brokers.first().copied().unwrap_or(0));
        }

        let configuration = admin.configuration(resource).await;
        let compression = settings.compression(&configuration);
        let settings = settings.for_topic_config(&configuration);
        let durability = durability(&settings, replicas, &configuration);
        let info = KafkaInfo {
            librdkafka_version: rdkafka::util::get_rdkafka_version().1,
            brokers: brokers.len(),
            partitions,
            replication_factor: replicas,
            settings: settings.recorded(),
            durability: durability.description,
            is_durable: durability.is_durable,
        };

        if args.kafka_topic.is_none() {
            let topic = Address::in_new_topic().topic;
            admin
                .create_topic(&topic, &info, CreateMode::ValidateOnly)
                .await
                .map_err(|refusal| cannot_create(&topic, refusal))?;
        }
        if configuration.is_empty() && cluster.settings.get("batch.size").is_empty() {
            print_verbatim(
                "the topic's max.message.bytes can't be read, so batches are small; for high \
                 rates, give --kafka-config batch.size",
            );
        }

        Ok(Self {
            info,
            compression,
            settings,
            probe,
            admin,
            existing_topic: args.kafka_topic.clone(),
            unused: Mutex::default(),
            addresses_by_rate: Mutex::default(),
        })
    }

    /// Fails with this `advice` if a new topic could never be deleted. Finds out by asking to
    /// delete a topic that doesn't exist.
    pub(super) async fn check_deletion(&self, advice: &str) -> Result<(), Failure> {
        if self.existing_topic.is_some() {
            return Ok(());
        }
        let absent_topic = Address::in_new_topic().topic;
        let why = match self.admin.delete_topic(&absent_topic).await {
            Err(Code::TopicDeletionDisabled) => {
                "the cluster has delete.topic.enable=false".to_owned()
            }
            Err(code @ (Code::TopicAuthorizationFailed | Code::PolicyViolation)) => {
                code.to_string()
            }
            _ => return Ok(()),
        };
        Err(Failure::runtime(format!(
            "s3mq wouldn't be able to delete its topics: {why}; {advice}"
        )))
    }

    /// Writes a stream to each partition of an unused topic, and lets each consumer read it back.
    pub(super) async fn write_and_read(
        &self,
        consumers: &[ConsumerSettings],
        stream: TrialStream,
    ) -> Result<(), Failure> {
        let topic = KafkaTopic {
            settings: self.settings.clone(),
            address: self.ensure_topic().await?,
        };

        let opening = consumers
            .iter()
            .map(|consumer| TopicReceiver::open(&topic, consumer));
        // Wait for all consumers even if one fails, so that none joins a group after it was
        // deleted.
        let opened = join_all(opening).await;
        let receivers = opened.into_iter().collect::<Result<Vec<_>, _>>()?;

        let producer_id = 1;
        let mut sender = TopicSender::open(&topic, producer_id).await?;
        let mut batch = Batch::default();
        if let TrialStream::OneMessage { bytes } = stream {
            batch.push(&vec![b'x'; bytes]);
        }
        sender.send(batch).await?;
        sender.finish().await?;

        for receiver in receivers {
            self.read_to_end(receiver).await?;
        }
        Ok(())
    }

    /// Reads until the stream of each partition has ended.
    async fn read_to_end(&self, mut receiver: TopicReceiver) -> Result<(), Failure> {
        let mut open_streams = self.info.partitions;
        while open_streams > 0 {
            let Ok(received) = tokio::time::timeout(TIMEOUT, receiver.next()).await else {
                return Err(cannot("read what was written", Code::OperationTimedOut));
            };
            match received? {
                Received::Batch(records) => receiver.acknowledge(records),
                Received::End(_) => open_streams -= 1,
                _ => {}
            }
        }
        Ok(())
    }

    /// Returns the address of a new run, once all partitions of its topic have a leader. Creates
    /// the topic, unless the user has named one.
    async fn ensure_topic(&self) -> Result<Address, Failure> {
        let address = match &self.existing_topic {
            Some(topic) => Address::in_existing_topic(topic),
            None => Address::in_new_topic(),
        };
        lock(&self.unused).push(address.clone());

        if self.existing_topic.is_none() {
            let created = self
                .admin
                .create_topic(&address.topic, &self.info, CreateMode::Create)
                .await;
            if let Err(refusal) = created {
                // A topic that exists already is someone else's, and must not be deleted.
                if refusal.code == Code::TopicAlreadyExists {
                    lock(&self.unused).pop();
                }
                return Err(cannot_create(&address.topic, refusal));
            }
        }

        self.probe.offsets(&address.topic, Offset::End).await?;
        Ok(address)
    }

    pub(super) async fn delete_unused(&self) -> Result<(), Failure> {
        let unused = std::mem::take(&mut *lock(&self.unused));
        self.delete_topics(&unused).await
    }

    /// Whether a group may exist, according to the broker's list. A failed deletion proves nothing:
    /// a user without permission to join a group is refused its deletion even if the group doesn't
    /// exist.
    async fn group_may_exist(&self, name: &str) -> bool {
        match self.probe.groups().await {
            Ok(groups) => groups.iter().any(|group| group.name == name),
            Err(_) => true,
        }
    }

    async fn delete_topics(&self, addresses: &[Address]) -> Result<(), Failure> {
        if self.existing_topic.is_some() {
            return Ok(());
        }
        let deletions = addresses.iter().map(|Address { topic, .. }| async move {
            self.admin
                .delete_topic(topic)
                .await
                .map_err(|code| cannot_delete(topic, code))
        });
        join_all(deletions).await.into_iter().collect()
    }

    async fn delete_topics_and_groups(
        &self,
        spec: &RunSpec,
        addresses: &[Address],
    ) -> Result<(), Failure> {
        let deleted = self.delete_topics(addresses).await;
        let groups: Vec<_> = addresses
            .iter()
            .flat_map(|address| {
                spec.subscription_names()
                    .iter()
                    .map(|name| address.group(name))
            })
            .collect();
        for group in groups {
            // A failure here is no reason to end a sweep: a group holds no messages.
            if let Err(failure) = self.admin.delete_group(&group).await
                && self.group_may_exist(&group).await
            {
                eprint_warning(&format!(
                    "{}; Kafka removes it when its offsets expire",
                    failure.message
                ));
            }
        }
        deleted
    }
}

#[async_trait]
impl Transport for Topics {
    async fn rehearse(&self, info: &RunInfo, cleanup: Cleanup) -> Result<(), Failure> {
        // Every group is tried, because each may have permissions of its own.
        let mut consumers = Vec::new();
        for group in 0..info.spec.subscription_names().len().max(1) {
            consumers.push(ConsumerSettings::new(
                info.spec.clone(),
                Anchor::now(),
                group,
            ));
        }
        let stream = TrialStream::OneMessage {
            bytes: info.spec.topic.message.bytes(),
        };
        let trial = self.write_and_read(&consumers, stream).await;

        let addresses = lock(&self.unused).clone();
        let deletion = self.delete_topics_and_groups(&info.spec, &addresses).await;
        lock(&self.unused).clear();

        trial?;
        // A user who keeps the data needs no permission to delete it.
        match cleanup {
            Cleanup::KeepData => Ok(()),
            Cleanup::DeleteData => deletion,
        }
    }

    async fn prepare(&self, _: &RunSpec, rate: Rate) -> Result<String, Failure> {
        let address = self.ensure_topic().await?;
        let addresses = std::mem::take(&mut *lock(&self.unused));
        lock(&self.addresses_by_rate).insert(rate, addresses);
        Ok(address.to_string())
    }

    async fn clean_up(&self, spec: &RunSpec, rate: Rate) -> Result<(), Failure> {
        let addresses = lock(&self.addresses_by_rate)
            .get(&rate)
            .cloned()
            .unwrap_or_default();
        self.delete_topics_and_groups(spec, &addresses).await
    }

    async fn abandon(&self, spec: &RunSpec, rate: Rate) {
        with_short_timeout(self.clean_up(spec, rate)).await;
    }

    async fn release(self: Box<Self>) {
        with_short_timeout(self.delete_unused()).await;
    }
}

/// Gives a deletion a short time, and only warns if the deletion fails or takes longer.
async fn with_short_timeout(deletion: impl Future<Output = Result<(), Failure>>) {
    match tokio::time::timeout(ABANDON_TIMEOUT, deletion).await {
        Ok(Ok(())) => {}
        Ok(Err(failure)) => warn_of_leftovers(&failure.message),
        Err(_) => warn_of_leftovers("Kafka doesn't answer"),
    }
}

/// Warns that topics or groups could not be deleted because of `problem`.
fn warn_of_leftovers(problem: &str) {
    let clean = repeating(
        "s3mq clean --transport kafka",
        &["kafka-bootstrap", "kafka-properties", "kafka-config"],
    );
    eprint_warning(&format!("{problem}; `{clean}` removes what is left"));
}

fn cannot_create(topic: &str, refusal: Refusal) -> Failure {
    cannot(&format!("create the topic `{topic}`"), refusal)
}

/// The values of [`KafkaInfo::durability`] and [`KafkaInfo::is_durable`].
struct Durability {
    description: String,
    is_durable: bool,
}

/// How safe an acknowledged message is, given the `configuration` of a topic or a broker.
fn durability(
    settings: &Settings,
    replicas: usize,
    configuration: &BTreeMap<String, String>,
) -> Durability {
    if settings.get("acks") == "0" {
        return Durability {
            description: "no acknowledgement (acks=0)".to_owned(),
            is_durable: false,
        };
    }

    let flush_interval = configuration
        .get("flush.messages")
        .or_else(|| configuration.get("log.flush.interval.messages"));
    let is_synced = flush_interval.is_some_and(|messages| messages == "1");
    let fsync = match flush_interval {
        Some(_) if is_synced => "with fsync",
        Some(_) => "without fsync",
        None => "with an unknown fsync setting",
    };
    if replicas == 1 {
        return Durability {
            description: format!("one replica {fsync}"),
            is_durable: is_synced,
        };
    }
    if !settings.waits_for_replicas() {
        // Even fsync doesn't help, because a follower that lacks the message may become the leader.
        return Durability {
            description: format!("one of {replicas} replicas (acks=1) {fsync}"),
            is_durable: false,
        };
    }

    let min_in_sync = configuration
        .get("min.insync.replicas")
        .map_or("unknown", String::as_str);
    let is_replicated = min_in_sync.parse::<u16>().is_ok_and(|count| count > 1);
    Durability {
        description: format!("{replicas} replicas (min.insync.replicas {min_in_sync}) {fsync}"),
        is_durable: is_replicated || is_synced,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::kafka::KafkaArgs;

    #[test]
    fn durability_needs_a_second_replica_or_fsync() {
        for (acks, replicas, (key, value), is_durable) in [
            ("acks=all", 3, ("min.insync.replicas", "2"), true),
            ("acks=all", 3, ("min.insync.replicas", "1"), false),
            ("acks=all", 3, ("", ""), false),
            ("acks=1", 3, ("min.insync.replicas", "2"), false),
            ("acks=all", 1, ("flush.messages", "1"), true),
            ("acks=0", 1, ("flush.messages", "1"), false),
        ] {
            let kafka_config = vec![acks.into(), "bootstrap.servers=unused".into()];
            let settings = Settings::new(&KafkaArgs {
                kafka_config,
                ..KafkaArgs::default()
            })
            .unwrap();
            let found = durability(
                &settings,
                replicas,
                &[(key.to_owned(), value.to_owned())].into(),
            );
            assert_eq!(found.is_durable, is_durable, "{}", found.description);
        }
    }
}
