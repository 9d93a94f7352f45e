//! Decides the exit code of a command that has made all of its runs.

use super::contest::Contest;
use super::sweep::Sweep;
use super::variants::one_sweep_for_each;
use crate::base::exit::{Exit, Failure};
use crate::base::units::Rate;
use crate::judge::assertion::misleading_pass;
use crate::judge::assessment::{Check, Decision};
use crate::judge::conclusion::Conclusion;
use crate::results::experiment::Experiment;
use crate::results::groups::loss_cause;
use crate::results::record::{CommandKind, SweepRecord};
use crate::results::result::StepReport;
use crate::spec::variant::{Variant, distinct};

/// A check of one run that the mark depends on.
#[derive(Clone, Debug)]
pub(crate) struct GateCheck {
    /// The name of the run.
    pub(crate) run: String,
    /// That name for an answer, which groups the digits of a rate.
    pub(crate) run_in_answer: String,
    pub(crate) rate: Rate,
    pub(crate) check: Check,
}

impl GateCheck {
    /// A line on the check if it fails the command.
    pub(crate) fn failure(&self) -> Option<String> {
        Some(format!("{}: {}", self.run, self.check.failure_in_words()?))
    }
}

impl Experiment {
    /// Fails if results are missing, messages were lost, or a gate has failed.
    pub(crate) fn outcome(&self) -> Result<(), Failure> {
        if let Some(reason) = self.unfinished() {
            let directory = self.directory.display();
            return Err(Failure::runtime(format!(
                "the results in {directory} are partial, since {reason}; run the command again"
            )));
        }
        if let Some(message) = self.loss() {
            return Err(Failure {
                exit: Exit::Lossy,
                message,
            });
        }
        match self.missed_objective() {
            Some(message) => Err(Failure {
                exit: Exit::AssertionFailed,
                message,
            }),
            None => Ok(()),
        }
    }

    /// Describes the worst run in which messages were lost, duplicated or reordered.
    pub(crate) fn loss(&self) -> Option<String> {
        if let Some(run) = self.lost_runs().into_iter().next() {
            return Some(run.error);
        }
        let mut lossy = Vec::new();
        for sweep in &self.record.sweeps {
            let steps = self.finished(sweep).iter().map(|run| &run.result);
            if let Some(step) = StepReport::worst_lossy(steps) {
                lossy.push((sweep, step));
            }
        }
        let (sweep, step) = lossy
            .into_iter()
            .min_by_key(|(_, step)| step.consumer.has_only_duplicates())?;
        let reason = loss_cause(&step.consumer, &step.subscriptions);
        Some(format!("{}: {reason}", sweep.name_of(step.rate)))
    }

    fn missed_objective(&self) -> Option<String> {
        let goal = if self.record.objective.is_empty() {
            "is sustained"
        } else {
            "meets the objective"
        };
        match self.record.command {
            CommandKind::Bench | CommandKind::Tune => {
                match Conclusion::of_records([self]).failures.len() {
                    0 => None,
                    count => Some(format!(
                        "the objective (--slo, --assert) is missed or undecided: {count} of its \
                     checks failed"
                    )),
                }
            }
            CommandKind::Capacity => {
                let failed = self.gated().find(|planned| {
                    self.judged_sweep_of(planned)
                        .is_none_or(|sweep| sweep.capacity.is_none())
                })?;
                let directory = failed.path_in(&self.directory);
                Some(format!(
                    "no rate that was tried {goal}; the results are in {}",
                    directory.display()
                ))
            }
        }
    }

    fn judged_sweep_of(&self, planned: &SweepRecord) -> Option<Sweep> {
        Some(Sweep::of(self.sweep_of(planned)?, &self.record))
    }

    /// The gated sweeps that have figures.
    fn gated_sweeps(&self) -> Vec<GatedSweep<'_>> {
        let mut gated = Vec::new();
        for planned in self.gated() {
            if let Some(sweep) = self.judged_sweep_of(planned) {
                gated.push(GatedSweep { planned, sweep });
            }
        }
        gated
    }

    fn gated(&self) -> impl Iterator<Item = &SweepRecord> {
        self.record
            .sweeps
            .iter()
            .filter(|sweep| sweep.variant.is_gated())
    }

    /// Whether every planned alternative has a result in a contest. A missing one might have won.
    fn has_all_runs_of(&self, contest: &Contest, gated: &[GatedSweep<'_>]) -> bool {
        let mut alternatives = distinct(self.gated().map(|planned| &planned.variant));
        alternatives.retain(|variant| variant.workload() == contest.workload);
        for reference in gated.iter().filter(|other| !other.sweep.carries_topic()) {
            alternatives.retain(|&variant| *variant != reference.planned.variant);
        }
        contest.entrants.len() >= alternatives.len()
    }
}

/// A sweep whose runs decide the exit code.
struct GatedSweep<'a> {
    planned: &'a SweepRecord,
    sweep: Sweep,
}

/// The decision on a variant's worst finished run of a rate; `None` if it has no such run.
fn decision_on(gated: &[GatedSweep<'_>], variant: &Variant, rate: Rate) -> Option<Decision> {
    let mut decisions = Vec::new();
    for GatedSweep { planned, sweep } in gated {
        if planned.variant == *variant
            && let Some(run) = sweep.finished.iter().find(|run| run.rate() == rate)
        {
            decisions.push(run.assessment.decision());
        }
    }
    decisions.into_iter().min()
}

/// Whether an alternative to `variant` has a better decision at this rate.
fn has_better_alternative(gated: &[GatedSweep<'_>], variant: &Variant, rate: Rate) -> bool {
    let own = decision_on(gated, variant, rate);
    gated
        .iter()
        .filter(|other| other.sweep.carries_topic())
        .map(|other| &other.planned.variant)
        .filter(|other| other.workload() == variant.workload())
        .any(|other| decision_on(gated, other, rate) > own)
}

/// The contests among the finished runs, in which each variant has its worst repetition.
fn finished_contests(gated: &[GatedSweep<'_>]) -> Vec<Contest> {
    let mut sweeps = Vec::new();
    for GatedSweep { planned, sweep } in gated {
        if !sweep.finished.is_empty() {
            let mut sweep = sweep.clone();
            sweep.rates = std::mem::take(&mut sweep.finished);
            sweep.variant = planned.variant.clone();
            sweeps.push(sweep);
        }
    }
    Contest::of_variants(&one_sweep_for_each(sweeps))
}

impl Conclusion {
    /// Checks the runs of a bench. Every run must meet `--assert`. It must also meet `--slo`,
    /// unless an alternative that carries the whole topic does so at the same rate. A search has
    /// no checks, since it expects some runs to fail. `place` follows the name of each run.
    pub(super) fn add_gates(&mut self, experiment: &Experiment, place: &str) {
        if experiment.record.command != CommandKind::Bench {
            return;
        }
        let gated = experiment.gated_sweeps();
        let mut failed = finished_contests(&gated);
        failed.retain(|contest| {
            contest.winner().is_none() && experiment.has_all_runs_of(contest, &gated)
        });
        self.has_failing_rate |= !failed.is_empty();

        for GatedSweep { planned, sweep } in &gated {
            let workload = planned.variant.workload();
            for run in sweep.finished.iter() {
                let lacks_winner = sweep.carries_topic()
                    && failed
                        .iter()
                        .any(|contest| contest.rate == run.rate() && contest.workload == workload);
                let required = if lacks_winner {
                    &run.objective
                } else {
                    &run.asserted
                };
                let name = planned.name_of(run.rate()) + place;
                let rate = format!("rate {}", run.rate().grouped());
                if let Some(warning) = misleading_pass(required, run) {
                    self.misleading_passes.push(format!("{name} {warning}"));
                }
                // `--slo` is undecided while any alternative is, however clearly the others miss.
                let is_outdone =
                    lacks_winner && has_better_alternative(&gated, &planned.variant, run.rate());
                for check in run.assessment.checks_of(required) {
                    let gate = GateCheck {
                        run: name.clone(),
                        run_in_answer: planned.variant.qualify(&rate) + place,
                        rate: run.rate(),
                        check: check.clone(),
                    };
                    self.failures.extend(gate.failure());
                    let counts = !is_outdone || run.asserted.contains(&check.condition);
                    if counts && check.decision != Decision::Met {
                        self.gates.push(gate);
                    }
                }
            }
        }
    }
}
