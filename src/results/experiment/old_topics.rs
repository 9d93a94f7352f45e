//! Restores the topic of the `deltalake` library in results before 0.3.0. They describe only the
//! part that the library ran, but s3mq's own client has run the whole topic beside it.

use crate::results::sweep::StoredSweep;
use crate::spec::client::Client;
use crate::spec::info::RunInfo;

pub(super) fn restore_topics(sweeps: &mut [StoredSweep]) {
    let mut own_runs: Vec<_> = sweeps
        .iter()
        .map(|sweep| sweep.rates[0].info.clone())
        .collect();
    own_runs.retain(|info| info.spec.client() == Some(Client::S3mq));

    for sweep in sweeps {
        for run in sweep.rates.iter_mut().chain(&mut sweep.finished) {
            let Some(own) = own_runs
                .iter()
                .find(|own| has_more_of_topic(own, &run.info))
            else {
                continue;
            };
            run.info.spec.topic = own.spec.topic.clone();
            run.missing.cost_of_topic = true;
        }
    }
}

/// Whether `other` is a run of the library beside `own`, and lacks a part of its topic.
fn has_more_of_topic(own: &RunInfo, other: &RunInfo) -> bool {
    let is_beside = other.spec.client() == Some(Client::Deltalake)
        && own.origin.variant.workload() == other.origin.variant.workload();
    let whole = &own.spec.topic;
    let part = &other.spec.topic;
    let differs =
        whole.average_rate != part.average_rate || whole.features.parts() != part.features.parts();
    is_beside && differs
}
