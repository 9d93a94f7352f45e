//! The choice among the alternatives of one workload at one rate.

use std::collections::BTreeSet;

use crate::analysis::answer::Side;
use crate::analysis::answer::finding_list::Subject;
use crate::analysis::answer::findings::Findings;
use crate::analysis::{Assertion, Decision};
use crate::cost::expense;
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;
use crate::model::variant::Variant;

/// The result of one variant at one rate.
#[derive(Clone, Copy)]
pub(super) struct Run<'a> {
    pub(super) side: &'a Side<'a>,
    pub(super) step: &'a StepReport,
}

impl<'a> Run<'a> {
    pub(super) fn name(self) -> &'a str {
        self.side.name().unwrap_or_default()
    }

    fn passes(self) -> bool {
        self.side.context.assess(self.step).passes()
    }

    pub(super) fn decision(self) -> Decision {
        self.side.context.assess(self.step).decision()
    }

    fn is_cheaper_than(self, other: Self) -> bool {
        expense(self.step) < expense(other.step)
    }
}

/// The runs of a workload's alternatives at one rate.
pub(super) struct Contest<'a> {
    pub(super) rate: Rate,
    pub(super) runs: Vec<Run<'a>>,
    pub(super) workload: Variant,
    /// The number of alternatives. If the bench ended early, some of them have no run.
    pub(super) alternatives: usize,
}

impl<'a> Contest<'a> {
    /// A contest for each rate that each of the `workloads` has, lowest rate first.
    pub(super) fn all(workloads: &[Vec<&'a Side<'a>>]) -> Vec<Self> {
        let steps = workloads.iter().flatten().flat_map(|side| &side.steps);
        let rates: BTreeSet<_> = steps.map(|step| step.rate).collect();

        let mut contests = Vec::new();
        for rate in rates {
            for alternatives in workloads {
                contests.extend(Self::new(rate, alternatives));
            }
        }
        contests
    }

    /// Returns `None` if no alternative has run this rate.
    fn new(rate: Rate, alternatives: &[&'a Side<'a>]) -> Option<Self> {
        let mut runs = Vec::new();
        for &side in alternatives {
            if let Some(step) = side.step_at(rate) {
                runs.push(Run { side, step });
            }
        }
        Some(Self {
            rate,
            workload: runs.first()?.side.context.variant.workload(),
            runs,
            alternatives: alternatives.len(),
        })
    }

    fn passing(&self) -> impl Iterator<Item = Run<'a>> {
        self.runs.iter().copied().filter(|run| run.passes())
    }

    /// The cheapest run that is sustained and meets the objective.
    pub(super) fn winner(&self) -> Option<Run<'a>> {
        self.passing().reduce(|best, next| {
            if next.is_cheaper_than(best) {
                next
            } else {
                best
            }
        })
    }

    pub(super) fn winner_name(&self) -> &'a str {
        self.winner().map_or("none", Run::name)
    }

    /// A run that passes with a longer interval than the winner, but never reached a steady state.
    /// Its cost includes the run's start and end, so it may really be the cheaper one.
    fn rival_with_rough_cost(&self) -> Option<Run<'a>> {
        let winner_ms = self.winner()?.side.context.interval_ms;
        self.passing()
            .find(|run| run.side.context.interval_ms > winner_ms && !run.step.has_steady_state())
    }

    /// Whether the answer's mark depends on this rate. A rate without a winner counts only if the
    /// objective requires sustained rates, as `--slo` does. The exit code follows the same rule.
    pub(super) fn counts_for_mark(&self) -> bool {
        let needs_winner = self
            .runs
            .iter()
            .any(|run| run.side.context.objective.contains(&Assertion::SUSTAINED));
        needs_winner || self.winner().is_some()
    }

    pub(super) fn decision(&self) -> Decision {
        if self.rival_with_rough_cost().is_some() {
            return Decision::Undecided;
        }
        if let Some(winner) = self.winner() {
            return winner.decision();
        }
        if self.runs.len() < self.alternatives {
            return Decision::Undecided;
        }
        let decisions = self.runs.iter().map(|run| run.decision());
        decisions.max().unwrap_or(Decision::Missed)
    }

    /// Adds a finding for each alternative that might win in a longer run.
    pub(super) fn add_close_rivals(&self, findings: &mut Findings) {
        let Some(winner) = self.winner() else {
            return;
        };
        let subject = Subject::from(None).at(self.rate);
        if let Some(rival) = self.rival_with_rough_cost() {
            let reason = format!(
                "{} may be cheaper, but its run was too short for a steady cost; raise --duration",
                rival.name()
            );
            findings.reasons.add_about(subject.clone(), reason);
        }
        for rival in &self.runs {
            let is_sustained = rival.step.verdict.outcome == Outcome::Sustained;
            let is_undecided = rival.decision() == Decision::Undecided;
            if is_sustained && is_undecided && rival.is_cheaper_than(winner) {
                let reason = format!(
                    "{} is cheaper, and may meet the objective in a longer run",
                    rival.name()
                );
                findings.reasons.add_about(subject.clone(), reason);
            }
        }
    }
}
