//! Arranges the results of a bench with several commit intervals as one sweep for each interval.

use std::cmp::Reverse;

use super::{RateResult, RunContext, Sweep};
use crate::model::config::CommitInterval;
use crate::model::result::{Outcome, RunInfo, StepReport};

/// The different commit intervals of these runs, shortest first.
pub(super) fn distinct_intervals<'a>(
    runs: impl IntoIterator<Item = &'a RunInfo>,
) -> Vec<CommitInterval> {
    CommitInterval::sorted(runs.into_iter().map(|info| info.run.commit_interval))
}

/// Whether these runs cover more than one of the intervals that a bench was given as a list.
pub(super) fn span_intervals<'a>(runs: impl IntoIterator<Item = &'a RunInfo>) -> bool {
    let listed = runs.into_iter().filter(|info| info.has_listed_interval());
    distinct_intervals(listed).len() > 1
}

/// Whether one bench made all `sweeps`, with several commit intervals.
pub(super) fn are_intervals_of_one_bench(sweeps: &[Sweep]) -> bool {
    let is_one_bench = sweeps
        .windows(2)
        .all(|pair| pair[0].rates[0].invocation_key() == pair[1].rates[0].invocation_key());
    is_one_bench && span_intervals(sweeps.iter().map(Sweep::info))
}

/// Returns one sweep for each interval, shortest first, and named after that interval. If the bench
/// was repeated, an interval's sweep consists of the worst run of each rate.
pub(super) fn one_sweep_for_each(mut runs: Vec<Sweep>) -> Vec<Sweep> {
    share_latest_objective(&mut runs);

    let mut sweeps: Vec<Sweep> = Vec::new();
    for mut run in runs {
        run.name = run.context.commits_name();
        match sweeps.iter_mut().find(|sweep| sweep.name == run.name) {
            Some(sweep) => {
                sweep.notes.extend(run.notes);
                for rate in run.rates {
                    keep_worse(sweep, rate);
                }
            }
            None => sweeps.push(run),
        }
    }
    sweeps.sort_by_key(|sweep| sweep.context.commit_interval().as_duration());
    sweeps
}

/// Whether some sweep lacks a rate that another has, because the bench ended between their turns.
pub(super) fn lack_turns(sweeps: &[Sweep]) -> bool {
    sweeps
        .windows(2)
        .any(|pair| pair[0].rates.len() != pair[1].rates.len())
}

/// Gives all runs the objective of the rate that was measured last. The objectives differ if the
/// bench was resumed with another objective, after some interval had finished.
fn share_latest_objective(runs: &mut [Sweep]) {
    let rates = runs.iter().flat_map(|run| &run.rates);
    let Some(latest) = rates.max_by_key(|rate| rate.result.first_due_us) else {
        return;
    };
    let latest = RunContext::new(&latest.run);
    for run in runs {
        run.context.objective.clone_from(&latest.objective);
        run.context.asserted.clone_from(&latest.asserted);
    }
}

/// Adds a rate to `sweep`, unless the sweep has a worse run of that rate.
fn keep_worse(sweep: &mut Sweep, rate: RateResult) {
    let place = sweep
        .rates
        .binary_search_by_key(&rate.result.rate, |kept| kept.result.rate);
    match place {
        Ok(index) => {
            let kept = &mut sweep.rates[index];
            if badness(&rate.result, &sweep.context) > badness(&kept.result, &sweep.context) {
                *kept = rate;
            }
        }
        Err(index) => sweep.rates.insert(index, rate),
    }
}

/// A key that is higher for the worse of two runs. An interrupted run counts only if it is lossy,
/// or if no run of its rate was finished.
fn badness(step: &StepReport, context: &RunContext) -> impl Ord + use<> {
    let outcome = step.verdict.outcome;
    let p99_us = step.consumer.latency.as_ref().map(|latency| latency.p99_us);
    (
        outcome == Outcome::Lossy,
        !step.consumer.has_only_duplicates(),
        !step.producer.interrupted,
        outcome == Outcome::Collapsed,
        outcome == Outcome::Degrading,
        context.failed_assertion(step).is_some(),
        !context.is_met(step),
        Reverse(context.decision(step)),
        p99_us,
    )
}
