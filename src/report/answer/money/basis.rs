//! Says what an amount of dollars is for: the billed rate, the compression and the retention.

use crate::analysis::judge::context::RunContext;
use crate::cost::{ClusterName, KafkaSide, PricedTraffic, Topic, retention_in_words};
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;
use crate::model::variant::distinct;

/// `compressed 4 to 1, kept for 7 d`.
pub(crate) fn storage_in_words(topic: &Topic, retention_seconds: Option<f64>) -> String {
    let compression = topic.compression_in_words();
    format!(
        "{compression}, kept {}",
        retention_in_words(retention_seconds)
    )
}

/// Like [`storage_in_words`], for the clusters of Kafka's estimate. The tuned cluster is named if
/// its batches compress better.
pub(crate) fn storage_on_kafka(side: &KafkaSide, rate: Rate) -> String {
    let mut compression = side
        .topic_on(side.cluster.name, rate)
        .compression_in_words();
    let tuned = side.topic_on(ClusterName::Tuned, rate);
    if !side.is_described() && tuned.compression_in_words() != compression {
        let ratio = tuned.ratio_in_words();
        compression += &format!(" ({ratio} in the tuned cluster's longer batches)");
    }
    let retention = retention_in_words(side.retention_seconds);
    format!("{compression}, kept {retention}")
}

/// The compression and the retention of a run's cost.
pub(crate) fn storage_of_run(step: &StepReport, context: &RunContext) -> String {
    if step.has_store() {
        let deployment = PricedTraffic::of_run(&context.deployment, step).deployment;
        return storage_in_words(&deployment.topic, deployment.retention_seconds());
    }
    let side = &context.kafka_side;
    match side.as_sent_in(step) {
        Some(sent) => storage_on_kafka(&sent, context.deployment.billed_rate(step.rate)),
        None => storage_in_words(&side.topic, side.retention_seconds),
    }
}

/// A clause on what the costs of these runs are for; `None` if no run has a cost. Beside a store,
/// Kafka's runs are left out, because the comparison says where Kafka differs.
pub(crate) fn cost_basis<'a>(
    runs: impl Iterator<Item = (&'a StepReport, &'a RunContext)>,
) -> Option<String> {
    let mut runs: Vec<_> = runs.collect();
    runs.retain(|(step, _)| step.verdict.outcome == Outcome::Sustained);
    if runs.iter().any(|(step, _)| step.has_store()) {
        runs.retain(|(step, _)| step.has_store());
    }

    let lowest = runs.iter().map(|(step, _)| step.rate).min()?;
    let rates = distinct(runs.iter().map(|(_, context)| billed_rate(lowest, context)));
    let storages = distinct(
        runs.iter()
            .map(|(step, context)| storage_of_run(step, context)),
    );
    Some(match (rates.as_slice(), storages.as_slice()) {
        ([rate], [storage]) => format!("costs are for {rate}, {storage}"),
        ([rate], _) => format!("costs are for {rate}, with each run's compression and retention"),
        _ => "the runs are billed at different average rates, which the report's details name"
            .to_owned(),
    })
}

/// `lowest` is the lowest rate of all runs. A run below the average is billed at its own rate.
fn billed_rate(lowest: Rate, context: &RunContext) -> String {
    let Some(average) = context.deployment.average_rate else {
        return "a constant rate".to_owned();
    };
    let at_most = if lowest < average { "at most " } else { "" };
    format!("an average of {at_most}{} messages/s", average.grouped())
}
