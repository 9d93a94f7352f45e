//! Apache Kafka as a transport, through librdkafka. BENCHMARKS.md describes what is measured.
//!
//! Kafka orders messages within a partition, so each producer has one stream of the ledger in each
//! partition.

mod admin;
mod client;
mod commands;
mod fetchers;
mod inspect;
mod limits;
mod names;
mod native;
mod partitions;
mod progress;
mod properties;
mod receiver;
mod record;
mod sender;
mod settings;
mod topics;
mod writer;

use std::io;

use async_trait::async_trait;
use rdkafka::admin::ResourceSpecifier;
use tokio_util::sync::CancellationToken;

use super::{ReceiverOf, Report, Topic, Transport};
use crate::exit::{Failure, interrupted};
use crate::model::config::{ConsumerArgs, ProducerArgs};
use crate::model::events::Event;
use crate::model::kafka::{KafkaArgs, KafkaInfo};
use crate::model::result::RunInfo;
use crate::output::console::warn;
use s3mq_clock::Anchor;

use admin::{Admin, Probe};
use names::Address;
use receiver::TopicReceiver;
use sender::TopicSender;
use settings::Settings;
use topics::Topics;

/// A cluster, and how to talk to it.
#[derive(Clone)]
pub(crate) struct Cluster {
    args: KafkaArgs,
    settings: Settings,
}

impl Cluster {
    /// Checks the options, without connecting.
    pub(crate) fn new(args: &KafkaArgs) -> Result<Self, Failure> {
        args.kafka_topic
            .as_deref()
            .map(names::check_topic)
            .transpose()?;
        Ok(Self {
            args: args.clone(),
            settings: Settings::new(args)?,
        })
    }

    /// The cluster of a worker, which chooses only how it connects.
    pub(crate) fn for_worker(args: &KafkaArgs) -> Result<Self, Failure> {
        let flags = [
            args.kafka_topic.as_ref().map(|_| "--kafka-topic"),
            args.kafka_partitions.map(|_| "--kafka-partitions"),
            args.kafka_replication_factor
                .map(|_| "--kafka-replication-factor"),
        ];
        let keys = args
            .kafka_config
            .iter()
            .filter_map(|property| Some(property.split()?.0));
        match flags
            .into_iter()
            .flatten()
            .chain(keys.filter(|key| !settings::is_of_connection(key)))
            .next()
        {
            Some(name) => Err(Failure::usage(format!(
                "{name} is the same for all workers; give it to the bench"
            ))),
            None => Self::new(args),
        }
    }

    /// The cluster of a process that was started with
    /// [`child_environment`](Self::child_environment).
    pub(crate) fn for_child(info: &KafkaInfo) -> Result<Self, Failure> {
        Ok(Self {
            args: KafkaArgs::default(),
            settings: Settings::for_child(&info.settings)?,
        })
    }

    /// The variables that give a child the address and the secrets.
    pub(crate) fn child_environment(&self) -> Vec<(String, String)> {
        vec![self.settings.connection_variable()]
    }

    pub(crate) fn describe(&self) -> String {
        format!("Kafka at {}", self.settings.bootstrap())
    }

    /// Tries the cluster out for a bench, without changing anything.
    pub(crate) async fn open(
        &self,
        info: &RunInfo,
        keeps_data: bool,
    ) -> Result<(KafkaInfo, Box<dyn Transport>), Failure> {
        let run = &info.run;
        let members = if run.subscription.subscription.is_some() {
            run.processes.consumers
        } else {
            0
        };
        let topics = Topics::open(self, members).await?;
        if !keeps_data {
            topics
                .check_deletion("give --kafka-topic, or --keep-data to leave a topic for each rate")
                .await?;
        }
        let records = info
            .payload_file
            .as_ref()
            .map(|file| (file.records, file.mean_bytes));
        let compression = topics.compression.as_deref();
        compression
            .and_then(|by| info.message.compression_warning(by, records))
            .inspect(|text| warn(text));
        Ok((topics.info.clone(), Box::new(topics)))
    }

    /// The topic for a role. `name` is the name of an existing topic, or what
    /// [`Transport::prepare`] has returned.
    pub(crate) fn topic(&self, name: &str) -> Result<KafkaTopic, Failure> {
        Ok(KafkaTopic {
            settings: self.settings.clone(),
            address: name.parse()?,
        })
    }
}

pub(crate) struct KafkaTopic {
    settings: Settings,
    address: Address,
}

#[async_trait]
impl Topic for KafkaTopic {
    type Sender = TopicSender;
    type Batch = record::Records;
    type Error = ReceiveError;

    async fn sender(&self, args: &ProducerArgs, _: &Anchor) -> Result<TopicSender, Failure> {
        // A bench has done this for its producers.
        if self.address.is_of_a_bench() {
            return TopicSender::open(self, args.producer_id).await;
        }
        Probe::new(&self.settings)?
            .layout(&self.address.topic)
            .await?;
        let configuration = Admin::new(&self.settings)?
            .configuration(ResourceSpecifier::Topic(&self.address.topic))
            .await;
        let compression = self
            .settings
            .compression(&configuration)
            .filter(|_| args.payload_file.payload_file.is_none());
        compression
            .and_then(|by| args.message.compression_warning(&by, None))
            .inspect(|text| warn(text));
        let topic = Self {
            settings: self.settings.for_topic_config(&configuration),
            address: self.address.clone(),
        };
        TopicSender::open(&topic, args.producer_id).await
    }

    async fn receiver(
        &self,
        args: &ConsumerArgs,
        anchor: &Anchor,
        stop: &CancellationToken,
        report: Report<'_>,
    ) -> Result<ReceiverOf<Self>, Failure> {
        let opened = stop
            .run_until_cancelled(TopicReceiver::open(self, args, anchor))
            .await;
        let receiver = opened.ok_or_else(interrupted)??;
        report(Event::Ready);
        Ok(Box::new(receiver))
    }
}

/// A failure of the client or of a result file.
pub(crate) struct ReceiveError(Failure);

impl From<io::Error> for ReceiveError {
    fn from(error: io::Error) -> Self {
        Self(Failure::runtime(format!("cannot write results: {error}")))
    }
}

impl From<ReceiveError> for Failure {
    fn from(error: ReceiveError) -> Self {
        error.0
    }
}
