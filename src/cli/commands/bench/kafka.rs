//! The Kafka side of a bench: its settings, and the connection to its cluster.

use super::SetupArgs;
use super::setup::VariantSetup;
use crate::base::exit::Failure;
use crate::cli::declarations::declared;
use crate::cost::batches_of_client;
use crate::spec::info::RunInfo;
use crate::spec::options::CommitInterval;
use crate::transport::Transport;
use crate::transport::kafka::Cluster;

impl VariantSetup {
    /// Connects to the cluster, and describes it in the variant's settings. `shared` has the
    /// options of the first variant.
    pub(super) async fn connect_kafka(
        &mut self,
        shared: &Cluster,
    ) -> Result<Box<dyn Transport>, Failure> {
        let own = self.own_cluster(shared)?;
        let cluster = own.as_ref().unwrap_or(shared);
        let records = self.records()?;
        let config = &mut self.config;
        let info = &mut config.info;
        refuse_unsupported(info, &self.args)?;

        info.environment.store = cluster.describe();
        info.environment.store_model = None;
        info.environment.faults = None;

        let (kafka, transport) = cluster.open(info, config.output.cleanup()).await?;
        let mut store_interval = CommitInterval::Auto;
        if self.args.transport.has_delta() {
            store_interval = self.args.run.commit_intervals.longest();
        }
        info.compression.kafka_batches =
            batches_of_client(info, &kafka, records.as_ref(), store_interval);
        if let Some(described) = info.spec.kafka_mut() {
            *described = kafka;
        }
        Ok(transport)
    }

    /// The cluster with this variant's options; `None` if no option of Kafka is varied.
    fn own_cluster(&self, shared: &Cluster) -> Result<Option<Cluster>, Failure> {
        let options = &self.config.info.origin.variant.options;
        if !options
            .iter()
            .any(|option| declared(option.setting).is_only_for_kafka())
        {
            return Ok(None);
        }
        let own = Cluster::of_variant(&self.args.transport.kafka)?;
        if own.child_environment() != shared.child_environment() {
            return Err(Failure::usage(
                "--vary: all variants share their connection to Kafka; run a bench for each cluster or login",
            ));
        }
        Ok(Some(own))
    }
}

/// Refuses an objective or a subscription that can't be measured on Kafka.
fn refuse_unsupported(info: &RunInfo, args: &SetupArgs) -> Result<(), Failure> {
    let has_cost_limit = info
        .goals
        .conditions()
        .iter()
        .any(|limit| limit.max_usd().is_some());
    if has_cost_limit && info.pricing.broker_usd_per_month.is_none() {
        return Err(Failure::usage(
            "the objective limits the cost, and Kafka's estimate lacks its machines; give \
             --broker-cost-per-month",
        ));
    }
    let has_standbys = args.transport.has_delta() && args.run.subscription.has_standbys();
    if info.spec.topic.consumers > 1 && has_standbys {
        return Err(Failure::usage(
            "a consumer group of Kafka shares the messages; give --subscription-type shared or \
             key_shared",
        ));
    }
    Ok(())
}
