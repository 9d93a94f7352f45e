//! Chooses the run that an answer is about, and decides how the runs did.

use super::contest::{Contest, by_workload};
use super::variants::{badness, keep_worse};
use crate::analysis::judge::assessment::{Decision, UndecidedReason};
use crate::analysis::judge::compare::Comparison;
use crate::analysis::judge::result_set::Kind;
use crate::analysis::judge::search::Found;
use crate::analysis::judge::sweep::Sweep;
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;

/// The main finding about the runs of a report.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lead {
    pub(crate) theme: Theme,
    /// Whether the runs meet the objective; `None` if they are only described or ranked.
    pub(crate) decision: Option<Decision>,
    /// Why the runs leave that decision open, if they do.
    pub(crate) undecided_reason: Option<UndecidedReason>,
    /// The index of the sweep whose figures the answer shows.
    pub(crate) sweep: usize,
    pub(crate) rate: Rate,
    /// The rate whose failure belongs to this finding.
    pub(crate) failed_rate: Option<Rate>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Theme {
    /// A run was lossy, which outweighs any other finding.
    Loss,
    /// The finding is the usual one of the results' [`Kind`].
    Usual,
    /// The sweeps are only ranked, as when Kafka and the store have no rate in common.
    Ranking,
}

impl Lead {
    /// Returns `None` if there are no sweeps.
    pub(super) fn new(kind: &Kind, sweeps: &[Sweep], contests: &[Contest]) -> Option<Self> {
        let first = sweeps.first()?;
        if let Some(loss) = Self::of_loss(sweeps) {
            return Some(loss);
        }
        let usual = match kind {
            Kind::Sweep => Some(Self::of_sweep(first)),
            Kind::Capacity(found) => Some(Self::of_capacity(first, *found)),
            Kind::Tuning => Self::of_tuning(sweeps, contests.first()?),
            Kind::Variants => Self::of_variants(sweeps, contests),
            Kind::Runs => Self::of_runs(sweeps),
            Kind::Comparison(comparison) => Self::of_comparison(sweeps, comparison),
            Kind::Transports => Self::of_transports(first, sweeps.last()?),
            Kind::SideBySide => None,
        };
        Some(usual.unwrap_or_else(|| Self {
            theme: Theme::Ranking,
            ..Self::about(0, common_rate(sweeps).unwrap_or(first.deciding_step().rate))
        }))
    }

    /// A neutral finding about a run.
    fn about(sweep: usize, rate: Rate) -> Self {
        Self {
            theme: Theme::Usual,
            decision: None,
            undecided_reason: None,
            sweep,
            rate,
            failed_rate: None,
        }
    }

    fn of_loss(sweeps: &[Sweep]) -> Option<Self> {
        let worst = StepReport::worst_lossy(sweeps.iter().flat_map(Sweep::steps))?;
        let has_worst = |sweep: &Sweep| sweep.steps().any(|step| std::ptr::eq(step, worst));
        Some(Self {
            theme: Theme::Loss,
            decision: Some(Decision::Missed),
            ..Self::about(sweeps.iter().position(has_worst)?, worst.rate)
        })
    }

    fn of_sweep(sweep: &Sweep) -> Self {
        let step = sweep.deciding_step();
        Self {
            decision: Some(sweep.decision_up_to(step)),
            undecided_reason: sweep.undecided_reason_up_to(step.rate),
            failed_rate: sweep.first_failed().map(|step| step.rate),
            ..Self::about(0, step.rate)
        }
    }

    /// The lower rates were only steps of the search, so they don't count.
    fn of_capacity(sweep: &Sweep, found: Option<Found>) -> Self {
        // If the confirming run was interrupted, there is no result for the rate that was found.
        if let Some(found) = found
            && let Some(step) = sweep.step(found.rate)
        {
            return Self {
                decision: Some(sweep.context.assess(step).decision()),
                undecided_reason: sweep.context.assess(step).undecided_reason(),
                failed_rate: found.missed,
                ..Self::about(0, found.rate)
            };
        }
        Self::of_sweep(sweep)
    }

    /// Without a winner, the finding is about the candidate that came closest.
    fn of_tuning(sweeps: &[Sweep], contest: &Contest) -> Option<Self> {
        if let Some(winner) = contest.winner {
            return Some(Self {
                decision: neutral_without_objective(&sweeps[winner], contest.decision),
                undecided_reason: contest.undecided_reason,
                ..Self::about(winner, contest.rate)
            });
        }
        let closest = (0..sweeps.len()).min_by_key(|&index| {
            let sweep = &sweeps[index];
            let step = sweep.first();
            let is_sustained = step.verdict.outcome == Outcome::Sustained;
            let decides = sweep.decision_up_to(step) == contest.decision;
            (!decides, !is_sustained, step.p99_us().unwrap_or(u64::MAX))
        })?;
        Some(Self {
            decision: Some(contest.decision),
            undecided_reason: contest.undecided_reason,
            failed_rate: Some(contest.rate),
            ..Self::about(closest, contest.rate)
        })
    }

    /// Every workload needs a winner at every rate. Returns `None` if all sweeps are Kafka's.
    fn of_variants(sweeps: &[Sweep], contests: &[Contest]) -> Option<Self> {
        // At the same rate, a client that doesn't age is preferred, since its cost can be compared.
        let won = contests.iter().filter(|contest| contest.winner.is_some());
        let highest_won = won.max_by_key(|contest| {
            let client = sweeps[contest.entrants[0]].first().client;
            (contest.rate, !client.ages())
        });
        let shown = highest_won.or(contests.first())?;
        let closest = shown.entrants.iter().copied().find(|&index| {
            let sweep = &sweeps[index];
            let step = sweep.step(shown.rate);
            step.is_some_and(|step| sweep.context.assess(step).decision() == shown.decision)
        });
        let sweep = shown.winner.or(closest).unwrap_or(shown.entrants[0]);
        let mut lead = Self::about(sweep, shown.rate);

        if sweeps[lead.sweep].context.objective.is_empty() {
            let workloads = by_workload(sweeps);
            lead.decision = workloads
                .iter()
                .map(|group| sustained_decision(sweeps, group))
                .min();
            lead.undecided_reason = workloads.iter().flatten().find_map(|&index| {
                let sweep = &sweeps[index];
                sweep.undecided_reason_up_to(sweep.deciding_step().rate)
            });
            return Some(lead);
        }
        let mut counted = contests.iter().filter(|contest| contest.counts_for_mark);
        let worst = counted.clone().map(|contest| contest.decision).min();
        lead.decision = Some(worst.unwrap_or(shown.decision));
        let undecided_reason = counted.clone().find_map(|contest| contest.undecided_reason);
        lead.undecided_reason = undecided_reason.or(shown.undecided_reason);
        lead.failed_rate = counted
            .find(|contest| contest.winner.is_none())
            .map(|contest| contest.rate);
        Some(lead)
    }

    /// Repeated runs do as well as the worst run of each rate.
    fn of_runs(runs: &[Sweep]) -> Option<Self> {
        let mut worst = runs.first()?.clone();
        for rate in runs.iter().flat_map(|run| &run.rates) {
            keep_worse(&mut worst, rate.clone());
        }

        let mut lead = Self::of_sweep(&worst);
        let rate = lead.rate;
        lead.sweep = (0..runs.len()).rev().max_by_key(|&index| {
            runs[index]
                .step(rate)
                .map(|step| badness(step, &worst.context))
        })?;
        // The finding counts the passes at one rate, so only that rate can be its failure.
        lead.failed_rate = (!worst.passes_at(rate)).then_some(rate);
        Some(lead)
    }

    fn of_comparison(runs: &[Sweep], comparison: &Comparison) -> Option<Self> {
        let rate = comparison.deciding_rate()?;
        let mut lead = Self::about(runs.iter().rposition(|run| run.step(rate).is_some())?, rate);
        lead.undecided_reason = comparison.undecided_reason();
        lead.decision = match comparison.is_better() {
            _ if lead.undecided_reason.is_some() => Some(Decision::Undecided),
            Some(true) => Some(Decision::Met),
            Some(false) => Some(Decision::Missed),
            None => None,
        };
        Some(lead)
    }

    /// The decision is about the store's whole sweep, and not about the rate that is compared.
    fn of_transports(store: &Sweep, kafka: &Sweep) -> Option<Self> {
        let mut lead = Self::of_sweep(store);
        lead.rate = rate_of_both(store, kafka)?;
        lead.decision = neutral_without_objective(store, lead.decision?);
        Some(lead)
    }
}

/// Without an objective there is nothing to meet or miss, but a run may still be undecided.
fn neutral_without_objective(sweep: &Sweep, decision: Decision) -> Option<Decision> {
    if sweep.context.objective.is_empty() && decision != Decision::Undecided {
        return None;
    }
    Some(decision)
}

/// The decision on one workload without an objective. It is undecided if the limit of any
/// alternative is in doubt.
fn sustained_decision(sweeps: &[Sweep], alternatives: &[usize]) -> Decision {
    let mut best = Decision::Missed;
    for &index in alternatives {
        let sweep = &sweeps[index];
        match sweep.decision_up_to(sweep.deciding_step()) {
            Decision::Undecided => return Decision::Undecided,
            decision => best = best.max(decision),
        }
    }
    best
}

/// Picks the message rate at which to compare the store with Kafka. Of the rates that both ran, it
/// takes the highest up to which both pass, or else the lowest. A transport that fails at every
/// rate doesn't restrict the choice.
fn rate_of_both(store: &Sweep, kafka: &Sweep) -> Option<Rate> {
    let mut common: Vec<_> = store.steps().map(|step| step.rate).collect();
    common.retain(|&rate| kafka.step(rate).is_some());

    let passed = [store.highest_passed(), kafka.highest_passed()];
    let Some(limit) = passed.into_iter().flatten().map(|step| step.rate).min() else {
        return common.first().copied();
    };
    let highest_passed = common.iter().rfind(|&&rate| rate <= limit);
    highest_passed.or(common.first()).copied()
}

/// Chooses among the rates that all sweeps ran: the highest that some sweep passes, or else the
/// lowest. Returns `None` if the sweeps have no rate in common.
fn common_rate(sweeps: &[Sweep]) -> Option<Rate> {
    let mut common: Vec<_> = sweeps.first()?.steps().map(|step| step.rate).collect();
    common.retain(|&rate| sweeps.iter().all(|sweep| sweep.step(rate).is_some()));

    let highest_passed = common
        .iter()
        .rfind(|&&rate| sweeps.iter().any(|sweep| sweep.passes_at(rate)));
    highest_passed.or(common.first()).copied()
}
