//! The choice among the alternatives of one workload at one rate. Benches and `tune` choose their
//! winners here, and the exit code asks here whether any alternative passes.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::base::units::Rate;
use crate::cost::{Expense, expense};
use crate::judge::assessment::{Decision, UndecidedReason};
use crate::judge::run::Run;
use crate::judge::sweep::Sweep;
use crate::results::result::Outcome;
use crate::spec::assertion::Assertion;
use crate::spec::variant::{Variant, distinct};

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
    /// The undecided runs that would win by passing. They leave the contest undecided.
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
    run: &'a Run,
}

/// A key that is lowest for the cheaper of two runs. A client that ages seems cheaper the more it
/// has slowed. So its runs come last, and are ranked by their commit interval, the longest first.
#[derive(PartialEq, PartialOrd)]
struct PriceRank {
    ages: bool,
    interval_ms: Reverse<Option<u64>>,
    expense: Expense,
}

impl Entrant<'_> {
    fn passes(&self) -> bool {
        self.run.assessment.passes()
    }

    fn decision(&self) -> Decision {
        self.run.assessment.decision()
    }

    fn undecided_reason(&self) -> Option<UndecidedReason> {
        self.run.assessment.undecided_reason()
    }

    fn price_rank(&self) -> PriceRank {
        let ages = self.run.measured.client.ages();
        let interval_ms = if ages {
            self.sweep.info().spec.commit_interval().ms()
        } else {
            None
        };
        PriceRank {
            ages,
            interval_ms: Reverse(interval_ms),
            expense: expense(&self.run.measured),
        }
    }

    /// Whether the run was interrupted before it had lasted as long as any finished one. A
    /// confirming run that is interrupted later than that says more than the trials do.
    fn is_cut_short(&self, all: &[Self]) -> bool {
        let own = &self.run.measured.producer;
        let producers = all.iter().map(|other| &other.run.measured.producer);
        let mut finished = producers.filter(|other| !other.interrupted);
        own.interrupted && finished.all(|other| own.sending_seconds < other.sending_seconds)
    }
}

/// Groups the sweeps that are alternatives to each other. Kafka beside a store is left out, and so
/// is a client that doesn't carry the whole topic.
pub(super) fn by_workload(sweeps: &[Sweep]) -> Vec<Vec<usize>> {
    let workload = |index: &usize| sweeps[*index].variant.workload();
    let mut gated: Vec<_> = (0..sweeps.len()).collect();
    gated.retain(|&index| sweeps[index].variant.is_gated() && sweeps[index].carries_topic());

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
            .flat_map(Sweep::runs)
            .map(|run| run.rate())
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
        Self::new(sweeps, &all, sweeps.first()?.first().rate())
    }

    /// Returns `None` if no alternative has run this rate.
    pub(super) fn new(sweeps: &[Sweep], alternatives: &[usize], rate: Rate) -> Option<Self> {
        let mut entrants = Vec::new();
        for &index in alternatives {
            let sweep = &sweeps[index];
            if let Some(run) = sweep.run_at(rate) {
                entrants.push(Entrant { index, sweep, run });
            }
        }

        let first = entrants.first()?.sweep;
        let mut contest = Self {
            rate,
            workload: first.variant.workload(),
            alternatives: alternatives.len(),
            entrants: entrants.iter().map(|entrant| entrant.index).collect(),
            winner: None,
            rough_rival: None,
            undecided_rivals: Vec::new(),
            decision: entrants.iter().map(Entrant::decision).max()?,
            undecided_reason: entrants.iter().find_map(Entrant::undecided_reason),
            counts_for_mark: first.objective().contains(&Assertion::SUSTAINED),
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

    /// The winner, or else the entrant that comes closest.
    pub(super) fn best(&self, sweeps: &[Sweep]) -> usize {
        let closest = self.entrants.iter().copied().find(|&index| {
            let run = sweeps[index].run_at(self.rate);
            run.is_some_and(|run| run.assessment.decision() == self.decision)
        });
        self.winner.or(closest).unwrap_or(self.entrants[0])
    }

    /// Records the winner, and the entrants that might win in a better run.
    fn award(&mut self, winner: &Entrant, entrants: &[Entrant]) {
        self.winner = Some(winner.index);
        self.decision = winner.decision();
        self.undecided_reason = winner.undecided_reason();
        self.counts_for_mark = true;

        for rival in entrants {
            let commits_less = rival.sweep.info().spec.commit_interval().ms()
                > winner.sweep.info().spec.commit_interval().ms();
            let is_same_client = rival.run.measured.client == winner.run.measured.client;
            let is_rough = !rival.run.measured.has_steady_state();
            if is_same_client && commits_less && rival.passes() && is_rough {
                self.rough_rival.get_or_insert(rival.index);
                self.decision = Decision::Undecided;
                self.undecided_reason
                    .get_or_insert(UndecidedReason::ShortRun);
            }
            // A run that fell behind has no steady cost, so its interval stands for that.
            let is_cheaper = if rival.run.outcome() == Outcome::Sustained {
                rival.price_rank() < winner.price_rank()
            } else {
                is_same_client && commits_less
            };
            if is_cheaper && rival.decision() == Decision::Undecided {
                self.undecided_rivals.push(rival.index);
                self.decision = Decision::Undecided;
                self.undecided_reason = self.undecided_reason.or(rival.undecided_reason());
            }
        }
    }
}
