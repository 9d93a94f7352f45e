//! The choice among the alternatives of one workload at one rate. Benches and `tune` choose their
//! winners here, and the exit code asks here whether any alternative passes.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::analysis::judge::assessment::{Decision, UndecidedReason};
use crate::analysis::judge::sweep::Sweep;
use crate::cost::{Expense, expense};
use crate::model::assertion::Assertion;
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;
use crate::model::variant::{Variant, distinct};

/// How the alternatives did at one rate. A sweep is given by its index among all sweeps.
#[derive(Clone, Debug)]
pub(crate) struct Contest {
    pub(crate) rate: Rate,
    pub(crate) workload: Variant,
    /// The number of alternatives. If the command ended early, some of them have no run.
    pub(crate) alternatives: usize,
    /// The sweeps that have run this rate; never empty.
    pub(crate) entrants: Vec<usize>,
    /// The cheapest run that is sustained and meets the objective. A run that was cut short wins
    /// only if no other one passes.
    pub(crate) winner: Option<usize>,
    /// A run that passes with a longer interval than the winner, but never reached a steady state.
    /// Its cost includes the run's start and end, so it may really be the cheaper one.
    pub(crate) rough_rival: Option<usize>,
    /// The runs that are cheaper than the winner, and might meet the objective in a longer run.
    pub(crate) undecided_rivals: Vec<usize>,
    pub(crate) decision: Decision,
    /// Why the contest is undecided; `None` if it is decided.
    pub(crate) undecided_reason: Option<UndecidedReason>,
    /// Whether the answer's mark depends on this rate. A rate without a winner counts only if the
    /// objective requires sustained rates, as `--slo` does.
    pub(crate) counts_for_mark: bool,
}

/// The run of one alternative.
#[derive(Clone, Copy)]
struct Entrant<'a> {
    index: usize,
    sweep: &'a Sweep,
    step: &'a StepReport,
}

impl Entrant<'_> {
    fn passes(&self) -> bool {
        self.sweep.context.assess(self.step).passes()
    }

    fn decision(&self) -> Decision {
        self.sweep.context.assess(self.step).decision()
    }

    fn undecided_reason(&self) -> Option<UndecidedReason> {
        self.sweep.context.assess(self.step).undecided_reason()
    }

    /// A key that is lowest for the cheaper of two runs. A client that ages seems cheaper the more
    /// it has slowed, so its runs are ranked by their commit interval, the longest first.
    fn price_rank(&self) -> (Reverse<Option<u64>>, Expense) {
        let interval_ms = if self.step.client.ages() {
            self.sweep.context.interval_ms
        } else {
            None
        };
        (Reverse(interval_ms), expense(self.step))
    }

    /// Whether the run was interrupted before it had lasted as long as any finished one. A
    /// confirming run that is interrupted later than that says more than the trials do.
    fn is_cut_short(&self, all: &[Self]) -> bool {
        let own = &self.step.producer;
        let producers = all.iter().map(|other| &other.step.producer);
        let mut finished = producers.filter(|other| !other.interrupted);
        own.interrupted && finished.all(|other| own.sending_seconds < other.sending_seconds)
    }
}

/// Groups the sweeps that are alternatives to each other. Kafka beside a store is left out.
pub(super) fn by_workload(sweeps: &[Sweep]) -> Vec<Vec<usize>> {
    let workload = |index: &usize| sweeps[*index].context.variant.workload();
    let mut gated: Vec<_> = (0..sweeps.len()).collect();
    gated.retain(|&index| sweeps[index].context.variant.is_gated());

    let mut groups = Vec::new();
    for own in distinct(gated.iter().map(workload)) {
        groups.push(
            gated
                .iter()
                .copied()
                .filter(|index| workload(index) == own)
                .collect(),
        );
    }
    groups
}

impl Contest {
    /// A contest for each rate of each workload, lowest rate first. Each variant has one sweep.
    pub(super) fn of_variants(sweeps: &[Sweep]) -> Vec<Self> {
        let workloads = by_workload(sweeps);
        let rates: BTreeSet<_> = sweeps
            .iter()
            .flat_map(Sweep::steps)
            .map(|step| step.rate)
            .collect();

        let mut contests = Vec::new();
        for rate in rates {
            for alternatives in &workloads {
                contests.extend(Self::new(sweeps, alternatives, rate));
            }
        }
        contests
    }

    /// The contest among the candidates of a tuning, which all have the same single rate.
    pub(super) fn of_tuning(sweeps: &[Sweep]) -> Option<Self> {
        let all: Vec<_> = (0..sweeps.len()).collect();
        Self::new(sweeps, &all, sweeps.first()?.first().rate)
    }

    /// Returns `None` if no alternative has run this rate.
    fn new(sweeps: &[Sweep], alternatives: &[usize], rate: Rate) -> Option<Self> {
        let mut entrants = Vec::new();
        for &index in alternatives {
            let sweep = &sweeps[index];
            if let Some(step) = sweep.step(rate) {
                entrants.push(Entrant { index, sweep, step });
            }
        }

        let context = &entrants.first()?.sweep.context;
        let mut contest = Self {
            rate,
            workload: context.variant.workload(),
            alternatives: alternatives.len(),
            entrants: entrants.iter().map(|entrant| entrant.index).collect(),
            winner: None,
            rough_rival: None,
            undecided_rivals: Vec::new(),
            decision: entrants.iter().map(Entrant::decision).max()?,
            undecided_reason: entrants.iter().find_map(Entrant::undecided_reason),
            counts_for_mark: context.objective.contains(&Assertion::SUSTAINED),
        };

        let rank = |entrant: &Entrant| (entrant.is_cut_short(&entrants), entrant.price_rank());
        let passing = entrants.iter().filter(|entrant| entrant.passes());
        let winner = passing.reduce(|best, next| if rank(next) < rank(best) { next } else { best });
        if let Some(winner) = winner {
            contest.award(winner, &entrants);
        } else if entrants.len() < alternatives.len() {
            contest.decision = Decision::Undecided;
            contest.undecided_reason = Some(UndecidedReason::FewRuns);
        }
        Some(contest)
    }

    /// Records the winner, and the entrants that might win in a longer run.
    fn award(&mut self, winner: &Entrant, entrants: &[Entrant]) {
        self.winner = Some(winner.index);
        self.decision = winner.decision();
        self.undecided_reason = winner.undecided_reason();
        self.counts_for_mark = true;

        for rival in entrants {
            let commits_less = rival.sweep.context.interval_ms > winner.sweep.context.interval_ms;
            if commits_less && rival.passes() && !rival.step.has_steady_state() {
                self.rough_rival.get_or_insert(rival.index);
                self.decision = Decision::Undecided;
                self.undecided_reason
                    .get_or_insert(UndecidedReason::ShortRun);
            }
            let is_sustained = rival.step.verdict.outcome == Outcome::Sustained;
            let is_cheaper = rival.price_rank() < winner.price_rank();
            if is_sustained && is_cheaper && rival.decision() == Decision::Undecided {
                self.undecided_rivals.push(rival.index);
            }
        }
    }
}
