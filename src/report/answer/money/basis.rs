//! Says what an amount of dollars is for: the billed rate, the compression and the retention.

use crate::base::units::{Rate, Seconds};
use crate::cost::{ClusterName, KafkaSide, Messages, PricedTraffic, retention_in_words};
use crate::judge::run::Run;
use crate::results::result::Outcome;
use crate::spec::variant::distinct;

/// `compressed 4 to 1, kept for 7 d`.
pub(crate) fn storage_in_words(messages: &Messages, retention_seconds: Option<f64>) -> String {
    let compression = messages.compression_in_words();
    format!(
        "{compression}, kept {}",
        retention_in_words(retention_seconds)
    )
}

/// Like [`storage_in_words`], for the clusters of Kafka's estimate. The tuned cluster is named if
/// its batches compress better.
pub(crate) fn storage_on_kafka(side: &KafkaSide, rate: Rate) -> String {
    let mut compression = side
        .messages_on(side.cluster.name, rate)
        .compression_in_words();
    let tuned = side.messages_on(ClusterName::Tuned, rate);
    if !side.is_described() && tuned.compression_in_words() != compression {
        let ratio = tuned.ratio_in_words();
        compression += &format!(" ({ratio} in the tuned cluster's longer batches)");
    }
    let retention = retention_in_words(side.retention_seconds);
    format!("{compression}, kept {retention}")
}

/// The compression and the retention of a run's cost.
pub(crate) fn storage_of_run(run: &Run) -> String {
    if let Some(PricedTraffic { deployment, .. }) = run.priced_traffic() {
        return storage_in_words(&deployment.messages, deployment.retention_seconds());
    }
    if let Some(side) = &run.kafka_side {
        return storage_on_kafka(side, run.billed_rate());
    }
    let retention = run.info.spec.topic.features.retention;
    storage_in_words(&Messages::new(&run.info), retention.map(Seconds::as_f64))
}

/// A clause on what the costs of these runs are for; `None` if no run has a cost. Beside a store,
/// Kafka's runs are left out, because the comparison says where Kafka differs.
pub(crate) fn cost_basis<'a>(runs: impl Iterator<Item = &'a Run>) -> Option<String> {
    let mut runs: Vec<_> = runs.collect();
    runs.retain(|run| run.outcome() == Outcome::Sustained);
    if runs.iter().any(|run| run.measured.has_store()) {
        runs.retain(|run| run.measured.has_store());
    }

    let lowest = runs.iter().map(|run| run.rate()).min()?;
    let rates = distinct(runs.iter().map(|run| billed_rate(lowest, run)));
    let storages = distinct(runs.iter().map(|run| storage_of_run(run)));
    Some(match (rates.as_slice(), storages.as_slice()) {
        ([rate], [storage]) => format!("costs are for {rate}, {storage}"),
        ([rate], _) => format!("costs are for {rate}, with each run's compression and retention"),
        _ => "the runs are billed at different average rates, which the report's details name"
            .to_owned(),
    })
}

/// `lowest` is the lowest rate of all runs. A run below the average is billed at its own rate.
fn billed_rate(lowest: Rate, run: &Run) -> String {
    let Some(average) = run.info.spec.topic.average_rate else {
        return "a constant rate".to_owned();
    };
    let at_most = if lowest < average { "at most " } else { "" };
    format!("an average of {at_most}{} messages/s", average.grouped())
}
