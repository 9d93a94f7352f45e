//! Apache Kafka as a transport, through librdkafka. BENCHMARKS.md describes what is measured.
//!
//! Kafka orders messages only within a partition, so the ledger tracks a separate stream for each
//! pair of producer and partition.

mod admin;
mod backlog_streams;
mod client;
mod commands;
mod delivery;
mod fetchers;
mod inspect;
mod limits;
mod login;
mod names;
mod native;
mod numbers;
mod partitions;
mod probe;
mod progress;
mod properties;
mod receiver;
mod record;
mod sender;
mod settings;
mod topics;
mod writer;

use std::io;

use rdkafka::admin::ResourceSpecifier;
use tokio_util::sync::CancellationToken;

use super::{ReceiverOf, Report, Topic, Transport};
use crate::base::exit::{Failure, interrupted};
use crate::console::terminal::eprint_warning;
use crate::results::events::Event;
use crate::spec::PayloadFile;
use crate::spec::info::RunInfo;
use crate::spec::kafka::{KafkaArgs, KafkaInfo, Property, looks_like_property_name};
use crate::spec::options::Cleanup;
use crate::spec::settings::{ConsumerSettings, ProducerSettings};

use admin::Admin;
use names::Address;
use probe::Probe;
use receiver::TopicReceiver;
use sender::TopicSender;
use settings::Settings;
use topics::Topics;

/// The address of a Kafka cluster, and the settings for its clients.
#[derive(Clone)]
pub(crate) struct Cluster {
    args: KafkaArgs,
    settings: Settings,
}

impl Cluster {
    /// Checks the options, without connecting.
    pub(crate) fn new(args: &KafkaArgs) -> Result<Self, Failure> {
        let mut args = args.clone();
        args.read_properties = Some(args.file_properties()?);
        settings::warn_of_ignored(&args)?;
        Self::of_variant(&args)
    }

    /// Like [`Self::new`], without the warnings that the first variant has caused.
    pub(crate) fn of_variant(args: &KafkaArgs) -> Result<Self, Failure> {
        if let Some(topic) = &args.kafka_topic {
            names::check_topic(topic)?;
        }
        Ok(Self {
            args: args.clone(),
            settings: Settings::new(args)?,
        })
    }

    /// Like [`Self::new`], for a fleet's worker. A worker may set only connection options, since
    /// the bench sets the rest.
    pub(crate) fn for_worker(args: &KafkaArgs) -> Result<Self, Failure> {
        if let Some(name) = first_bench_option(args) {
            return Err(Failure::usage(format!(
                "{name} is the same for all workers; give it to the bench"
            )));
        }
        Self::new(args)
    }

    /// Rebuilds the settings in a child process, from `info` and the variables of
    /// [`child_environment`](Self::child_environment).
    pub(crate) fn for_child(info: &KafkaInfo) -> Result<Self, Failure> {
        Ok(Self {
            args: KafkaArgs::default(),
            settings: Settings::for_child(&info.settings)?,
        })
    }

    /// The environment variables that pass the cluster's address and credentials to a child
    /// process.
    pub(crate) fn child_environment(&self) -> Vec<(String, String)> {
        vec![self.settings.connection_variable()]
    }

    pub(crate) fn describe(&self) -> String {
        format!("Kafka at {}", self.settings.bootstrap())
    }

    /// Connects, checks that the cluster can run a bench, and returns the transport. Nothing on the
    /// cluster is changed.
    pub(crate) async fn open(
        &self,
        info: &RunInfo,
        cleanup: Cleanup,
    ) -> Result<(KafkaInfo, Box<dyn Transport>), Failure> {
        let spec = &info.spec;
        let members = if spec.has_subscription() {
            spec.topic.consumers
        } else {
            0
        };
        let cluster = Self {
            args: self.args.clone(),
            settings: self.settings.with_compression(spec.topic.compression),
        };
        let topics = Topics::open(&cluster, members).await?;
        if cleanup == Cleanup::DeleteData {
            topics
                .check_deletion("give --kafka-topic, or --keep-data to leave a topic for each rate")
                .await?;
        }

        if let Some(setting) = &topics.compression {
            let records = info
                .spec
                .topic
                .payload_file
                .as_ref()
                .map(PayloadFile::stats);
            if let Some(warning) = info
                .spec
                .topic
                .message
                .compression_warning(setting, records)
            {
                eprint_warning(&warning);
            }
        }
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

/// The name of the first flag or property in `args` that only a bench may set, and not a worker.
fn first_bench_option(args: &KafkaArgs) -> Option<&str> {
    if args.kafka_topic.is_some() {
        return Some("--kafka-topic");
    }
    if args.kafka_partitions.is_some() {
        return Some("--kafka-partitions");
    }
    if args.kafka_replication_factor.is_some() {
        return Some("--kafka-replication-factor");
    }
    args.kafka_config
        .iter()
        .filter_map(Property::split)
        .map(|(key, _)| key)
        .find(|key| looks_like_property_name(key) && !settings::is_connection_property(key))
}

pub(crate) struct KafkaTopic {
    settings: Settings,
    address: Address,
}

impl Topic for KafkaTopic {
    type Sender = TopicSender;
    type Batch = record::Records;
    type Error = ReceiveError;

    async fn sender(&self, producer: &ProducerSettings) -> Result<TopicSender, Failure> {
        // In a bench, the parent has already checked the topic and chosen a batch size for it.
        if self.address.belongs_to_bench() {
            return TopicSender::open(self, producer.producer_id).await;
        }

        Probe::new(&self.settings)?
            .layout(&self.address.topic)
            .await?;
        let configuration = Admin::new(&self.settings)?
            .configuration(ResourceSpecifier::Topic(&self.address.topic))
            .await;
        if producer.records.is_none()
            && let Some(setting) = self.settings.compression(&configuration)
            && let Some(warning) = producer
                .spec
                .topic
                .message
                .compression_warning(&setting, None)
        {
            eprint_warning(&warning);
        }

        let topic = Self {
            settings: self.settings.for_topic_config(&configuration),
            address: self.address.clone(),
        };
        TopicSender::open(&topic, producer.producer_id).await
    }

    async fn receiver(
        &self,
        consumer: &ConsumerSettings,
        stop: &CancellationToken,
        report: Report<'_>,
    ) -> Result<ReceiverOf<Self>, Failure> {
        let opened = stop
            .run_until_cancelled(TopicReceiver::open(self, consumer))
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
