//! The topics and groups of a bench. It deletes only what it has named itself.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use rdkafka::Offset;
use rdkafka::admin::ResourceSpecifier;
use rdkafka::error::RDKafkaErrorCode as Code;

use super::admin::{Admin, Probe, cannot_delete};
use super::client::{Refusal, TIMEOUT, cannot, lock};
use super::names::Address;
use super::settings::Settings;
use super::{Cluster, KafkaTopic, TopicReceiver, TopicSender};
use crate::exit::Failure;
use crate::model::config::{ConsumerArgs, RunArgs, defaults};
use crate::model::kafka::KafkaInfo;
use crate::model::result::RunInfo;
use crate::model::units::Rate;
use crate::output::console::{say, warn};
use crate::transport::{Batch, Received, Receiver, Sender, Transport};
use s3mq_clock::Anchor;

const PARTITIONS: u16 = 6;
const REPLICAS: usize = 3;
const ABANDON_TIMEOUT: Duration = Duration::from_secs(4);
const CLEAN: &str = "`s3mq clean --transport kafka` removes what is left";

pub(super) struct Topics {
    pub(super) info: KafkaInfo,
    /// The setting by which messages are compressed, if they are.
    pub(super) compression: Option<String>,
    settings: Settings,
    probe: Probe,
    admin: Admin,
    existing: Option<String>,
    /// The topics that no rate uses yet. Each is noted before it is created, since an interruption
    /// may come in between.
    unused: Mutex<Vec<Address>>,
    rate_table: Mutex<BTreeMap<Rate, Vec<Address>>>,
}

impl Topics {
    /// Finds out what the topics will be like, for a group with this many `members`.
    pub(super) async fn open(cluster: &Cluster, members: u16) -> Result<Self, Failure> {
        let Cluster { args, settings } = cluster;
        let (probe, admin) = (Probe::new(settings)?, Admin::new(settings)?);
        let brokers = probe.brokers().await?;
        let (partitions, replicas, resource) = match &args.kafka_topic {
            Some(topic) => {
                let layout = probe.layout(topic).await?;
                (
                    layout.leaders.len(),
                    layout.replicas,
                    ResourceSpecifier::Topic(topic),
                )
            }
            None => (
                args.kafka_partitions
                    .unwrap_or(PARTITIONS.max(members))
                    .into(),
                args.kafka_replication_factor
                    .map_or(REPLICAS.min(brokers.len()), usize::from),
                ResourceSpecifier::Broker(brokers.first().copied().unwrap_or(0)),
            ),
        };
        let configuration = admin.configuration(resource).await;
        let (settings, compression) = (
            settings.for_topic_config(&configuration),
            settings.compression(&configuration),
        );
        let (durability, is_durable) = durability(&settings, replicas, &configuration);
        let info = KafkaInfo {
            librdkafka_version: rdkafka::util::get_rdkafka_version().1,
            brokers: brokers.len(),
            partitions,
            replication_factor: replicas,
            settings: settings.recorded(),
            durability,
            is_durable,
        };
        let existing = args.kafka_topic.clone();
        if existing.is_none() {
            let topic = Address::random(None).topic;
            admin
                .create_topic(&topic, &info, true)
                .await
                .map_err(|refusal| cannot_create(&topic, refusal))?;
        }
        if configuration.is_empty() && cluster.settings.get("batch.size").is_empty() {
            say(
                "the topic's max.message.bytes can't be read, so batches are small; for high rates, give --kafka-config batch.size",
            );
        }
        let (unused, rate_table) = Default::default();
        Ok(Self {
            info,
            compression,
            settings,
            probe,
            admin,
            existing,
            unused,
            rate_table,
        })
    }

    /// Fails with this `advice` if a new topic could never be deleted. Finds out by asking to
    /// delete a topic that doesn't exist.
    pub(super) async fn check_deletion(&self, advice: &str) -> Result<(), Failure> {
        if self.existing.is_some() {
            return Ok(());
        }
        let why = match self.admin.delete_topic(&Address::random(None).topic).await {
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
    /// The stream is empty, or has one message of the given size.
    pub(super) async fn write_and_read(
        &self,
        consumers: &[ConsumerArgs],
        bytes: Option<usize>,
    ) -> Result<(), Failure> {
        let topic = KafkaTopic {
            settings: self.settings.clone(),
            address: self.ensure_topic().await?,
        };
        let anchor = Anchor::now();
        // All consumers are awaited, so that none joins a group after it was deleted.
        let opened = join_all(
            consumers
                .iter()
                .map(|args| TopicReceiver::open(&topic, args, &anchor)),
        )
        .await;
        let receivers = opened.into_iter().collect::<Result<Vec<_>, _>>()?;
        let (mut sender, mut batch) = (TopicSender::open(&topic, 1).await?, Batch::default());
        bytes.inspect(|bytes| batch.push(&vec![b'x'; *bytes]));
        sender.send(batch).await?;
        sender.finish().await?;
        for mut receiver in receivers {
            let mut open = self.info.partitions;
            while open > 0 {
                let received = tokio::time::timeout(TIMEOUT, receiver.next()).await;
                match received
                    .map_err(|_| cannot("read what was written", Code::OperationTimedOut))??
                {
                    Received::Batch(records) => receiver.acknowledge(records),
                    Received::End(_) => open -= 1,
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Returns a topic whose partitions all have a leader.
    async fn ensure_topic(&self) -> Result<Address, Failure> {
        let address = Address::random(self.existing.as_deref());
        lock(&self.unused).push(address.clone());
        if self.existing.is_none()
            && let Err(refusal) = self
                .admin
                .create_topic(&address.topic, &self.info, false)
                .await
        {
            if refusal.code == Code::TopicAlreadyExists {
                lock(&self.unused).pop();
            }
            return Err(cannot_create(&address.topic, refusal));
        }
        self.probe.offsets(&address.topic, Offset::End).await?;
        Ok(address)
    }

    pub(super) async fn delete_unused(&self) -> Result<(), Failure> {
        let unused = std::mem::take(&mut *lock(&self.unused));
        self.delete(&unused).await
    }

    /// Whether a group may exist. A failed deletion doesn't tell: a user who may not join a group
    /// may not delete it either, even if it doesn't exist.
    async fn may_exist(&self, group: &str) -> bool {
        self.probe
            .groups()
            .await
            .map_or(true, |groups| groups.iter().any(|(name, _)| name == group))
    }

    async fn delete(&self, addresses: &[Address]) -> Result<(), Failure> {
        let own = addresses.iter().filter(|_| self.existing.is_none());
        let deletions = own.map(|Address { topic, .. }| async move {
            self.admin
                .delete_topic(topic)
                .await
                .map_err(|code| cannot_delete(topic, code))
        });
        join_all(deletions).await.into_iter().collect()
    }

    /// Deletes the topics and the groups of a `run`.
    async fn remove(&self, run: &RunArgs, addresses: &[Address]) -> Result<(), Failure> {
        let deleted = self.delete(addresses).await;
        let groups: Vec<_> = addresses
            .iter()
            .flat_map(|address| run.subscription.names().map(|name| address.group(name)))
            .collect();
        for group in groups {
            // A failure here is no reason to end a sweep: a group holds no messages.
            if let Err(failure) = self.admin.delete_group(&group).await
                && self.may_exist(&group).await
            {
                warn(&format!(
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
    async fn check(&self, run: &RunArgs, _: &[Rate]) -> Result<(), Failure> {
        match self.existing.is_some() && run.processes.tables > 1 {
            true => Err(Failure::usage(
                "--tables needs a topic for each table; leave out either --tables or --kafka-topic",
            )),
            false => Ok(()),
        }
    }

    async fn rehearse(&self, info: &RunInfo, keeps_data: bool) -> Result<(), Failure> {
        // Each group may have permissions of its own.
        let of_group = |subscription| ConsumerArgs {
            subscription,
            ..defaults()
        };
        let mut consumers: Vec<_> = info.run.subscription.each().map(of_group).collect();
        if consumers.is_empty() {
            consumers.push(defaults());
        }
        let tried = self
            .write_and_read(&consumers, Some(info.message.bytes()))
            .await;
        let used = lock(&self.unused).clone();
        let removed = self.remove(&info.run, &used).await;
        lock(&self.unused).clear();
        // Whoever keeps the data needn't be able to delete it.
        if keeps_data {
            tried
        } else {
            tried.and(removed)
        }
    }

    async fn prepare(&self, run: &RunArgs, rate: Rate) -> Result<Vec<String>, Failure> {
        let mut names = Vec::new();
        for _ in 0..run.processes.tables {
            names.push(self.ensure_topic().await?.to_string());
        }
        lock(&self.rate_table).insert(rate, std::mem::take(&mut *lock(&self.unused)));
        Ok(names)
    }

    async fn clean_up(&self, run: &RunArgs, rate: Rate) -> Result<(), Failure> {
        let addresses = lock(&self.rate_table)
            .get(&rate)
            .cloned()
            .unwrap_or_default();
        self.remove(run, &addresses).await
    }

    async fn abandon(&self, run: &RunArgs, rate: Rate) {
        with_short_timeout(self.clean_up(run, rate)).await;
    }

    async fn release(self: Box<Self>) {
        with_short_timeout(self.delete_unused()).await;
    }
}

async fn with_short_timeout(deletion: impl Future<Output = Result<(), Failure>>) {
    match tokio::time::timeout(ABANDON_TIMEOUT, deletion).await {
        Ok(Ok(())) => {}
        Ok(Err(failure)) => warn(&format!("{}; {CLEAN}", failure.message)),
        Err(_) => warn(&format!("Kafka doesn't answer; {CLEAN}")),
    }
}

fn cannot_create(topic: &str, refusal: Refusal) -> Failure {
    cannot(&format!("create the topic `{topic}`"), refusal)
}

/// [`KafkaInfo::durability`] and [`KafkaInfo::is_durable`], given the `configuration` of a topic or
/// a broker.
fn durability(
    settings: &Settings,
    replicas: usize,
    configuration: &BTreeMap<String, String>,
) -> (String, bool) {
    let flush = ["flush.messages", "log.flush.interval.messages"]
        .iter()
        .find_map(|key| configuration.get(*key));
    let is_synced = flush.map(|messages| messages == "1");
    let fsync = match is_synced {
        Some(true) => "with fsync",
        Some(false) => "without fsync",
        None => "with an unknown fsync setting",
    };
    match replicas {
        _ if settings.get("acks") == "0" => ("no acknowledgement (acks=0)".to_owned(), false),
        1 => (format!("one replica {fsync}"), is_synced == Some(true)),
        // A follower that lacks the message may become the leader.
        _ if !settings.waits_for_replicas() => (
            format!("one of {replicas} replicas (acks=1) {fsync}"),
            false,
        ),
        _ => {
            let least = configuration
                .get("min.insync.replicas")
                .map_or("unknown", String::as_str);
            let is_replicated = least.parse().is_ok_and(|least: u16| least > 1);
            (
                format!("{replicas} replicas (min.insync.replicas {least}) {fsync}"),
                is_replicated || is_synced == Some(true),
            )
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::kafka::KafkaArgs;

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
            let (words, found) = durability(
                &settings,
                replicas,
                &[(key.to_owned(), value.to_owned())].into(),
            );
            assert_eq!(found, is_durable, "{words}");
        }
    }
}
