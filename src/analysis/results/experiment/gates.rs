//! Decides the exit code of a command that has made all of its runs.

use super::{Experiment, StoredSweep};
use crate::analysis::judge::compare::fail_on_message;
use crate::analysis::{Assertion, Assessment, Check, Decision, misleading_pass};
use crate::exit::{Exit, Failure};
use crate::model::groups::loss_cause;
use crate::model::record::CommandKind;
use crate::model::result::StepReport;
use crate::model::units::Rate;
use crate::model::variant::Variant;

/// What checking a bench against its objective has found.
#[derive(Clone, Debug, Default)]
pub(crate) struct Checks {
    /// The checks that decide the exit code, as far as they aren't clearly met.
    pub(crate) unmet: Vec<GateCheck>,
    /// Whether some workload passes with none of its alternatives at some rate.
    pub(crate) has_failing_rate: bool,
    /// The passes that are misleading.
    pub(crate) warnings: Vec<String>,
}

/// A check of one run that the exit code depends on.
#[derive(Clone, Debug)]
pub(crate) struct GateCheck {
    /// The name of the run.
    pub(crate) run: String,
    pub(crate) rate: Rate,
    pub(crate) check: Check,
}

impl Checks {
    /// A line for each check that fails the command.
    pub(crate) fn failures(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for GateCheck { run, check, .. } in &self.unmet {
            if let Some(failure) = check.failure_in_words() {
                lines.push(format!("{run}: {failure}"));
            }
        }
        lines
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
        match self.regression().or_else(|| self.missed_objective()) {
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
        for sweep in &self.sweeps {
            if let Some(step) = StepReport::worst_lossy(sweep.steps()) {
                lossy.push((sweep, step));
            }
        }
        let (sweep, step) = lossy
            .into_iter()
            .min_by_key(|(_, step)| step.consumer.has_only_duplicates())?;
        let reason = loss_cause(&step.consumer, &step.subscriptions);
        Some(format!("{}: {reason}", sweep.record.name_of(step.rate)))
    }

    fn regression(&self) -> Option<String> {
        fail_on_message(self.record.baseline.as_ref()?.failures())
    }

    fn missed_objective(&self) -> Option<String> {
        let objective = self.objective();
        let goal = if objective.is_empty() {
            "is sustained"
        } else {
            "meets the objective"
        };
        match self.record.command {
            CommandKind::Bench => match self.checks().failures().len() {
                0 => None,
                count => Some(format!(
                    "the objective (--slo, --assert) is missed or undecided: {count} of its \
                     checks failed"
                )),
            },
            CommandKind::Capacity => {
                let failed = self.gated().find(|sweep| sweep.capacity.is_none())?;
                let directory = failed.directory.display();
                Some(format!(
                    "no rate that was tried {goal}; the results are in {directory}"
                ))
            }
            CommandKind::Tune => {
                let mut steps = self.sweeps.iter().flat_map(StoredSweep::steps);
                if steps.any(|step| Assessment::new(&objective, step).passes()) {
                    return None;
                }
                Some(format!(
                    "no commit interval {goal}; try other --commit-intervals"
                ))
            }
        }
    }

    fn gated(&self) -> impl Iterator<Item = &StoredSweep> {
        self.sweeps
            .iter()
            .filter(|sweep| sweep.record.variant.is_gated())
    }

    /// Checks the runs of a bench. Every run must meet `--assert`. It must also meet `--slo`,
    /// unless an alternative does so at the same rate. A search has no checks, since it expects
    /// some runs to fail.
    pub(crate) fn checks(&self) -> Checks {
        let mut checks = Checks::default();
        if self.record.command != CommandKind::Bench {
            return checks;
        }
        let objective = self.objective();
        let asserted = self.asserted();
        for sweep in self.gated() {
            let workload = sweep.record.variant.workload();
            for step in sweep.steps() {
                let required = if self.is_met_for(&workload, step.rate, &objective) {
                    &asserted
                } else {
                    checks.has_failing_rate = true;
                    &objective
                };
                let run = sweep.record.name_of(step.rate);
                if let Some(warning) = misleading_pass(required, step) {
                    checks.warnings.push(format!("{run} {warning}"));
                }
                for check in Assessment::new(&objective, step).checks_of(required) {
                    if check.decision != Decision::Met {
                        checks.unmet.push(GateCheck {
                            run: run.clone(),
                            rate: step.rate,
                            check: check.clone(),
                        });
                    }
                }
            }
        }
        checks
    }

    /// Whether some variant of `workload` meets the objective at `rate` in all its repetitions.
    fn is_met_for(&self, workload: &Variant, rate: Rate, objective: &[Assertion]) -> bool {
        for variant in self.record.variants() {
            if variant.workload() != *workload {
                continue;
            }
            let repetitions = self
                .gated()
                .filter(|sweep| sweep.record.variant == *variant);
            let runs: Vec<_> = repetitions
                .flat_map(StoredSweep::steps)
                .filter(|step| step.rate == rate)
                .collect();
            if !runs.is_empty()
                && runs
                    .iter()
                    .all(|step| Assessment::new(objective, step).passes())
            {
                return true;
            }
        }
        false
    }
}
