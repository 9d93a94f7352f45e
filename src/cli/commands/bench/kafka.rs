//! The Kafka side of a bench: its settings, and the connection to its cluster.

use super::setup::SetupArgs;
use crate::analysis::Assertion;
use crate::bench::{Config, Side};
use crate::cli::VERSION;
use crate::exit::Failure;
use crate::model::result::{RunInfo, TransportKind};
use crate::output::console::print_wrapped;
use crate::transport::kafka::Cluster;

impl SetupArgs {
    /// Adapts the bench's `config` to Kafka, and connects to the cluster.
    pub(super) async fn connect_kafka(
        &self,
        cluster: &Cluster,
        mut config: Config,
    ) -> Result<Side, Failure> {
        let info = &mut config.info;
        refuse_unsupported(info)?;
        print_wrapped(&format!("s3mq {VERSION}, {}", cluster.describe()));

        let mut run = self.run.resolve(TransportKind::Kafka)?;
        // If the bench also runs Delta, Kafka uses Delta's warm-up and measured time, so that both
        // transports measure the same messages.
        run.warmup_seconds = info.run.warmup_seconds;
        run.measured_seconds = info.run.measured_seconds;
        info.run = run;

        info.store = cluster.describe();
        info.store_model = None;
        info.faults = None;
        info.delays = Default::default();
        // Kafka gets rows as JSON.
        info.rows = None;

        let (kafka, transport) = cluster.open(info, config.output.cleanup()).await?;
        info.kafka = Some(kafka);
        Ok(Side { config, transport })
    }
}

/// Refuses an objective or a subscription that can't be measured on Kafka.
fn refuse_unsupported(info: &RunInfo) -> Result<(), Failure> {
    let has_cost_limit = info.objective.iter().any(|text| limits_cost(text));
    if has_cost_limit && info.broker_usd_per_month.is_none() {
        return Err(Failure::usage(
            "the objective limits the cost, and Kafka's estimate lacks its machines; give \
             --broker-cost-per-month",
        ));
    }
    if info.run.consumers > 1 && info.run.subscription.has_standbys() {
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
