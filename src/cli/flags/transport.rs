//! `--transport`, and the options that name a Kafka cluster.

use clap::Args;

use crate::base::exit::Failure;
use crate::cli::parsing::given_options::GivenOptions;
use crate::spec::TransportKind::{self, Delta, Kafka};
use crate::spec::kafka::{KafkaArgs, Property};
use crate::spec::setting::{Setting, SettingArg};
use crate::transport::kafka::Cluster;

#[derive(Clone, Debug, Args)]
pub(crate) struct TransportArgs {
    /// What carries the messages. With `delta,kafka`, a bench measures both and compares them
    #[arg(
        long,
        setting = Setting::Transport,
        value_enum,
        value_name = "LIST",
        value_delimiter = ',',
        ignore_case = true
    )]
    transport: Vec<TransportKind>,

    #[command(flatten)]
    pub(crate) kafka: KafkaArgs,
}

impl TransportArgs {
    pub(crate) fn has_delta(&self) -> bool {
        self.transport.is_empty() || self.transport.contains(&Delta)
    }

    pub(crate) fn has_kafka(&self) -> bool {
        self.transport.contains(&Kafka)
    }

    /// The cluster, if Kafka is chosen.
    pub(crate) fn cluster(&self) -> Result<Option<Cluster>, Failure> {
        if !self.has_kafka() {
            return Ok(None);
        }
        Cluster::new(&self.kafka).map(Some)
    }

    /// Chooses Kafka if a cluster is named and `--transport` is not given. This is for commands
    /// that measure nothing.
    pub(crate) fn with_implied_kafka(mut self, given: &GivenOptions) -> Result<Self, Failure> {
        if self.transport.is_empty() && names_a_cluster(&mut self.kafka, given)? {
            self.transport.push(Kafka);
        }
        Ok(self)
    }
}

/// Whether the options show that the user wants to reach a Kafka cluster. Reads the properties.
pub(crate) fn names_a_cluster(
    kafka: &mut KafkaArgs,
    given: &GivenOptions,
) -> Result<bool, Failure> {
    kafka.read_properties = Some(kafka.file_properties()?);
    // Properties from a file or a variable count only if they include a broker's address, because
    // they may merely describe a topic, for example its compression.
    let has_flag = given.has_flag_for_kafka_properties();
    let has_address = kafka.all_properties().any(is_broker_address);
    Ok(kafka.kafka_bootstrap.is_some() || has_flag || has_address)
}

fn is_broker_address(property: &Property) -> bool {
    matches!(
        property.split(),
        Some(("bootstrap.servers" | "metadata.broker.list", _))
    )
}
