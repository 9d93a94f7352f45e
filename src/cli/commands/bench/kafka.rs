//! The Kafka side of a bench: its settings, and the connection to its cluster.

use super::setup::VariantSetup;
use crate::cli::declarations::declared;
use crate::cost::batches_of_client;
use crate::exit::Failure;
use crate::model::assertion::Assertion;
use crate::model::info::RunInfo;
use crate::model::result::TransportKind;
use crate::transport::Transport;
use crate::transport::kafka::Cluster;

impl VariantSetup {
    /// Adapts the variant's settings to Kafka, and connects to the cluster. `shared` has the options
    /// of the first variant.
    pub(super) async fn connect_kafka(
        &mut self,
        shared: &Cluster,
    ) -> Result<Box<dyn Transport>, Failure> {
        let own = self.own_cluster(shared)?;
        let cluster = own.as_ref().unwrap_or(shared);
        let records = self.records()?;
        let config = &mut self.config;
        let info = &mut config.info;
        refuse_unsupported(info)?;

        let mut run = self.args.run.resolve(TransportKind::Kafka)?;
        // If the bench also runs Delta, Kafka uses Delta's warm-up and measured time, so that both
        // transports measure the same messages.
        run.warmup_seconds = info.settings.warmup_seconds;
        run.measured_seconds = info.settings.measured_seconds;
        let store_interval = info.settings.commit_interval;
        info.settings = run;

        info.environment.store = cluster.describe();
        info.environment.store_model = None;
        info.environment.faults = None;
        info.environment.delays = Default::default();
        // Kafka gets rows as JSON.
        info.content.rows = None;

        let (kafka, transport) = cluster.open(info, config.output.cleanup()).await?;
        info.compression.kafka_batches =
            batches_of_client(info, &kafka, records.as_ref(), store_interval);
        info.environment.kafka = Some(kafka);
        Ok(transport)
    }

    /// The cluster with this variant's options; `None` if no option of Kafka is varied.
    fn own_cluster(&self, shared: &Cluster) -> Result<Option<Cluster>, Failure> {
        let options = &self.config.info.origin.variant.options;
        if !options
            .iter()
            .any(|option| declared(&option.name).is_only_for_kafka())
        {
            return Ok(None);
        }
        let own = Cluster::new(&self.args.transport.kafka)?;
        if own.child_environment() != shared.child_environment() {
            return Err(Failure::usage(
                "--vary: all variants share their connection to Kafka; run a bench for each cluster or login",
            ));
        }
        Ok(Some(own))
    }
}

/// Refuses an objective or a subscription that can't be measured on Kafka.
fn refuse_unsupported(info: &RunInfo) -> Result<(), Failure> {
    let has_cost_limit = info.goals.objective.iter().any(|text| limits_cost(text));
    if has_cost_limit && info.pricing.broker_usd_per_month.is_none() {
        return Err(Failure::usage(
            "the objective limits the cost, and Kafka's estimate lacks its machines; give \
             --broker-cost-per-month",
        ));
    }
    if info.settings.consumers > 1 && info.settings.subscription.has_standbys() {
        return Err(Failure::usage(
            "a consumer group of Kafka shares the messages; give --subscription-type shared or \
             key_shared",
        ));
    }
    Ok(())
}

fn limits_cost(condition: &str) -> bool {
    condition
        .parse::<Assertion>()
        .is_ok_and(|assertion| assertion.max_usd().is_some())
}
