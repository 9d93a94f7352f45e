//! Chooses the run that an answer is about, and decides how the runs did.

use super::contest::{Contest, by_workload};
use super::variants::{badness, is_store_beside_kafka, keep_worse};
use crate::base::units::Rate;
use crate::judge::assessment::Decision;
use crate::judge::compare::Comparison;
use crate::judge::doubt::DoubtKind;
use crate::judge::kind::Kind;
use crate::judge::search::Found;
use crate::judge::sweep::Sweep;
use crate::results::result::StepReport;

/// The main finding about the runs of a report.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lead {
    pub(crate) theme: Theme,
    /// Whether the runs meet the objective; `None` if they are only described or ranked.
    pub(crate) decision: Option<Decision>,
    /// Why the runs leave that decision open, if they do.
    pub(crate) undecided_reason: Option<DoubtKind>,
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
            Kind::Variants => Self::of_variants(sweeps, contests),
            Kind::Runs => Self::of_runs(sweeps),
            Kind::Comparison(comparison) => Self::of_comparison(sweeps, comparison),
            Kind::SideBySide => None,
        };
        Some(usual.unwrap_or_else(|| Self {
            theme: Theme::Ranking,
            ..Self::about(
                0,
                common_rate(sweeps).unwrap_or(first.deciding_run().rate()),
            )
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
        let runs = sweeps.iter().flat_map(Sweep::runs);
        let worst = StepReport::worst_lossy(runs.map(|run| &run.measured))?;
        let has_worst = |sweep: &Sweep| sweep.runs().any(|run| std::ptr::eq(&run.measured, worst));
        Some(Self {
            theme: Theme::Loss,
            decision: Some(Decision::Missed),
            ..Self::about(sweeps.iter().position(has_worst)?, worst.rate)
        })
    }

    fn of_sweep(sweep: &Sweep) -> Self {
        let run = sweep.deciding_run();
        Self {
            decision: Some(sweep.decision_up_to(run)),
            undecided_reason: sweep.undecided_reason_up_to(run.rate()),
            failed_rate: sweep.first_failed().map(|run| run.rate()),
            ..Self::about(0, run.rate())
        }
    }

    /// The lower rates were only steps of the search, so they don't count.
    fn of_capacity(sweep: &Sweep, found: Option<Found>) -> Self {
        // If the confirming run was interrupted, there is no result for the rate that was found.
        if let Some(found) = found
            && let Some(run) = sweep.run_at(found.rate)
        {
            return Self {
                decision: Some(run.assessment.decision()),
                undecided_reason: run.assessment.undecided_reason(),
                failed_rate: found.missed,
                ..Self::about(0, found.rate)
            };
        }
        Self::of_sweep(sweep)
    }

    /// Every workload needs a winner at every rate. Returns `None` if all sweeps are Kafka's.
    fn of_variants(sweeps: &[Sweep], contests: &[Contest]) -> Option<Self> {
        if is_store_beside_kafka(sweeps) {
            return Self::beside_kafka(&sweeps[0], &sweeps[1]);
        }
        let won = contests.iter().filter(|contest| contest.winner().is_some());
        let highest_won = won.max_by_key(|contest| contest.rate);
        let shown = highest_won.or(contests.first())?;
        let mut lead = Self::about(shown.best(sweeps), shown.rate);

        if sweeps[lead.sweep].objective().is_empty() {
            let workloads = by_workload(sweeps);
            lead.decision = workloads
                .iter()
                .map(|group| sustained_decision(sweeps, group))
                .min();
            lead.undecided_reason = workloads.iter().flatten().find_map(|&index| {
                let sweep = &sweeps[index];
                sweep.undecided_reason_up_to(sweep.deciding_run().rate())
            });
            return Some(lead);
        }
        let mut counted = contests.iter().filter(|contest| contest.counts_for_mark);
        let worst = counted.clone().map(|contest| contest.decision).min();
        lead.decision = Some(worst.unwrap_or(shown.decision));
        let undecided_reason = counted.clone().find_map(|contest| contest.undecided_reason);
        lead.undecided_reason = undecided_reason.or(shown.undecided_reason);
        lead.failed_rate = counted
            .find(|contest| contest.winner().is_none())
            .map(|contest| contest.rate);
        Some(lead)
    }

    /// Repeated runs do as well as the worst run of each rate.
    fn of_runs(runs: &[Sweep]) -> Option<Self> {
        let mut worst = runs.first()?.clone();
        for rate in runs.iter().flat_map(|sweep| &sweep.rates) {
            keep_worse(&mut worst, rate.clone());
        }

        let mut lead = Self::of_sweep(&worst);
        let rate = lead.rate;
        lead.sweep = (0..runs.len())
            .rev()
            .max_by_key(|&index| runs[index].run_at(rate).map(badness))?;
        // The finding counts the passes at one rate, so only that rate can be its failure.
        lead.failed_rate = (!worst.passes_at(rate)).then_some(rate);
        Some(lead)
    }

    fn of_comparison(runs: &[Sweep], comparison: &Comparison) -> Option<Self> {
        let rate = comparison.deciding_rate()?;
        let mut lead = Self::about(
            runs.iter().rposition(|run| run.run_at(rate).is_some())?,
            rate,
        );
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
    fn beside_kafka(store: &Sweep, kafka: &Sweep) -> Option<Self> {
        let mut lead = Self::of_sweep(store);
        lead.rate = rate_of_both(store, kafka)?;
        // Without an objective there is nothing to meet or miss, but a run may still be undecided.
        if store.objective().is_empty() && lead.decision != Some(Decision::Undecided) {
            lead.decision = None;
        }
        Some(lead)
    }
}

/// The decision on one workload without an objective. It is undecided if the limit of any
/// alternative is in doubt.
fn sustained_decision(sweeps: &[Sweep], alternatives: &[usize]) -> Decision {
    let mut best = Decision::Missed;
    for &index in alternatives {
        let sweep = &sweeps[index];
        match sweep.decision_up_to(sweep.deciding_run()) {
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
    let mut common: Vec<_> = store.runs().map(|run| run.rate()).collect();
    common.retain(|&rate| kafka.run_at(rate).is_some());

    let passed = [store.highest_passed(), kafka.highest_passed()];
    let Some(limit) = passed.into_iter().flatten().map(|run| run.rate()).min() else {
        return common.first().copied();
    };
    let highest_passed = common.iter().rfind(|&&rate| rate <= limit);
    highest_passed.or(common.first()).copied()
}

/// Chooses among the rates that all sweeps ran: the highest that some sweep passes, or else the
/// lowest. Returns `None` if the sweeps have no rate in common.
fn common_rate(sweeps: &[Sweep]) -> Option<Rate> {
    let mut common: Vec<_> = sweeps.first()?.runs().map(|run| run.rate()).collect();
    common.retain(|&rate| sweeps.iter().all(|sweep| sweep.run_at(rate).is_some()));

    let highest_passed = common
        .iter()
        .rfind(|&&rate| sweeps.iter().any(|sweep| sweep.passes_at(rate)));
    highest_passed.or(common.first()).copied()
}
