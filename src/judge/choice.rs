//! The choice among the candidates for one topic: our client, the `deltalake` library and Kafka.
//!
//! Of the candidates that pass, the cheapest is taken. Where the costs can't be compared, the p99
//! decides.

use super::assessment::Decision;
use super::contest::Contest;
use super::run::Run;
use super::sweep::Sweep;
use crate::base::units::Rate;
use crate::cost::Cheaper;
use crate::spec::client::Client;
use crate::spec::variant::distinct;

/// How the candidates did at one rate. A sweep is given by its index among all sweeps.
#[derive(Clone, Debug)]
pub(crate) struct Choice {
    pub(crate) rate: Rate,
    /// The best sweep of each candidate that has run this rate, with Kafka's last.
    pub(crate) candidates: Vec<usize>,
    /// `None` if no candidate passes.
    pub(crate) pick: Option<Pick>,
}

/// The candidate to take.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pick {
    pub(crate) sweep: usize,
    pub(crate) reason: Reason,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Reason {
    /// No other candidate passes.
    Alone,
    /// The comparison of our client's cost with Kafka's decides, perhaps under a condition.
    Cost(Cheaper),
    /// The costs don't decide, and its p99 is clearly the lowest.
    Faster,
    /// Kafka passes too, but is neither clearly cheaper nor clearly faster.
    NoBroker,
    /// The library passes too, but has left out a part of the workload.
    WholeWorkload,
    /// The library passes too, but isn't clearly faster, and its cost can't be predicted.
    SteadyCost,
}

/// A candidate that passes.
#[derive(Clone, Copy)]
struct Passed<'a> {
    sweep: usize,
    run: &'a Run,
}

impl Passed<'_> {
    fn because(self, reason: Reason) -> Pick {
        Pick {
            sweep: self.sweep,
            reason,
        }
    }
}

/// Whether these sweeps hold several candidates for one workload against an objective.
pub(crate) fn are_candidates(sweeps: &[Sweep]) -> bool {
    let on_store = sweeps
        .iter()
        .filter(|sweep| sweep.first().measured.has_store());
    let workloads = distinct(on_store.map(|sweep| sweep.variant.workload()));
    let carriers = distinct(sweeps.iter().map(|sweep| sweep.info().spec.client()));
    let has_objective = sweeps.iter().all(|sweep| !sweep.objective().is_empty());
    workloads.len() == 1 && carriers.len() > 1 && has_objective
}

impl Choice {
    /// The sweeps must be [candidates](are_candidates).
    pub(super) fn new(sweeps: &[Sweep], rate: Rate) -> Self {
        let ours = best_of_client(sweeps, Client::S3mq, rate);
        let library = best_of_client(sweeps, Client::Deltalake, rate);
        let kafka = best_of_kafka(sweeps, rate);
        let passed = |candidate: Option<usize>| {
            let sweep = candidate?;
            let run = sweeps[sweep].run_at(rate)?;
            run.assessment.passes().then_some(Passed { sweep, run })
        };
        Self {
            rate,
            candidates: [ours, library, kafka].into_iter().flatten().collect(),
            pick: pick(passed(ours), passed(library), passed(kafka)),
        }
    }
}

/// The client's winning sweep, or else the one that comes closest.
fn best_of_client(sweeps: &[Sweep], client: Client, rate: Rate) -> Option<usize> {
    let mut own: Vec<_> = (0..sweeps.len()).collect();
    own.retain(|&index| sweeps[index].info().spec.client() == Some(client));
    let contest = Contest::new(sweeps, &own, rate)?;
    Some(contest.best(sweeps))
}

/// The cheapest of Kafka's sweeps that passes, or else the one that comes closest.
fn best_of_kafka(sweeps: &[Sweep], rate: Rate) -> Option<usize> {
    let mut runs = Vec::new();
    for (index, sweep) in sweeps.iter().enumerate() {
        if let Some(run) = sweep.run_at(rate)
            && !run.measured.has_store()
        {
            runs.push((index, run));
        }
    }
    let (index, _) = runs.into_iter().min_by_key(|(_, run)| {
        let cents = run
            .kafka_cost()
            .map(|cost| (100.0 * cost.range().lowest) as u64);
        let is_missed = run.assessment.decision() == Decision::Missed;
        (!run.assessment.passes(), is_missed, cents)
    })?;
    Some(index)
}

fn pick(ours: Option<Passed>, library: Option<Passed>, kafka: Option<Passed>) -> Option<Pick> {
    if let (Some(ours), Some(kafka)) = (ours, kafka)
        && let Some(cheaper) = deciding_costs(ours.run)
    {
        let cheapest = if cheaper == Cheaper::Store {
            ours
        } else {
            kafka
        };
        return Some(cheapest.because(Reason::Cost(cheaper)));
    }

    let on_store = match (ours, library) {
        (Some(ours), Some(library)) => Some(better_client(ours, library)),
        _ => ours.or(library).map(|only| (only, Reason::Alone)),
    };
    Some(match (on_store, kafka) {
        (None, None) => return None,
        (None, Some(kafka)) => kafka.because(Reason::Alone),
        (Some((store, reason)), None) => store.because(reason),
        (Some((store, _)), Some(kafka)) if is_clearly_faster(kafka.run, store.run) => {
            kafka.because(Reason::Faster)
        }
        (Some((store, _)), Some(_)) => store.because(Reason::NoBroker),
    })
}

/// The comparison of a run's cost with Kafka's, if that can decide. It can't if the price is that
/// of another store than the one that has met the objective.
fn deciding_costs(ours: &Run) -> Option<Cheaper> {
    if !ours.deployment.is_on_priced_store {
        return None;
    }
    let costs = ours.cost_comparison()?;
    match costs.cheaper().ok()? {
        Cheaper::TooClose => None,
        Cheaper::DependsOnCluster if !costs.is_best_cluster_cheaper() => None,
        cheaper => Some(cheaper),
    }
}

fn better_client<'a>(ours: Passed<'a>, library: Passed<'a>) -> (Passed<'a>, Reason) {
    let spec = &ours.run.info.spec;
    if spec.has_subscription() || spec.retention().is_some() || spec.rows().is_some() {
        (ours, Reason::WholeWorkload)
    } else if is_clearly_faster(library.run, ours.run) {
        (library, Reason::Faster)
    } else if is_clearly_faster(ours.run, library.run) {
        (ours, Reason::Faster)
    } else {
        (ours, Reason::SteadyCost)
    }
}

/// Whether the confidence interval of one p99 lies below that of another. The measured p99 stands
/// for a bound that is unknown.
fn is_clearly_faster(run: &Run, other: &Run) -> bool {
    let high_us = run.measured.bounds(99.0).and_then(|bounds| bounds.high_us);
    let low_us = other.measured.bounds(99.0).map(|bounds| bounds.low_us);
    match (
        high_us.or(run.measured.p99_us()),
        low_us.or(other.measured.p99_us()),
    ) {
        (Some(high_us), Some(low_us)) => high_us < low_us,
        _ => false,
    }
}
