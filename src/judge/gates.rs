//! The checks that the runs of a bench must pass.

use super::assertion::misleading_pass;
use super::assessment::{Check, Decision};
use super::run::Run;
use super::sweep::Sweep;
use crate::base::units::Rate;
use crate::results::experiment::Experiment;
use crate::results::record::{CommandKind, SweepRecord};
use crate::spec::variant::Variant;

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

/// What the checks of one command have found.
#[derive(Default)]
pub(super) struct Gates {
    /// A line for each check that fails the command.
    pub(super) failures: Vec<String>,
    /// The checks that decide the mark, as far as they aren't clearly met.
    pub(super) unmet: Vec<GateCheck>,
    /// Whether some workload passes with none of its alternatives at some rate.
    pub(super) has_failing_rate: bool,
    /// A warning for each check that passes although its run isn't sustained.
    pub(super) misleading_passes: Vec<String>,
}

/// A sweep whose runs decide the exit code.
struct GatedSweep<'a> {
    planned: &'a SweepRecord,
    /// Empty if no run has finished.
    finished: Vec<Run>,
    /// A sweep without figures counts as carrying it.
    carries_topic: bool,
}

fn gated_sweeps(experiment: &Experiment) -> Vec<GatedSweep<'_>> {
    let mut gated = Vec::new();
    for planned in experiment.record.gated_sweeps() {
        let stored = experiment.sweep_of(planned);
        let sweep = stored.map(|stored| Sweep::of(stored, &experiment.record));
        gated.push(GatedSweep {
            planned,
            carries_topic: sweep.as_ref().is_none_or(Sweep::carries_topic),
            finished: sweep.map(|sweep| sweep.finished).unwrap_or_default(),
        });
    }
    gated
}

/// The finished runs of a variant at a rate, one for each repetition.
fn runs_of<'a>(gated: &'a [GatedSweep], variant: &Variant, rate: Rate) -> Vec<&'a Run> {
    let mut runs = Vec::new();
    for sweep in gated {
        if sweep.planned.variant == *variant {
            runs.extend(sweep.finished.iter().find(|run| run.rate() == rate));
        }
    }
    runs
}

/// The planned variants that carry the topic with the workload of `variant`.
fn alternatives<'a>(gated: &[GatedSweep<'a>], variant: &Variant) -> Vec<&'a Variant> {
    let mut variants: Vec<_> = gated.iter().map(|sweep| &sweep.planned.variant).collect();
    variants.retain(|other| other.workload() == variant.workload());
    for reference in gated.iter().filter(|sweep| !sweep.carries_topic) {
        variants.retain(|&other| *other != reference.planned.variant);
    }
    variants
}

/// Whether each alternative fails at this rate in some repetition. One that has no run yet might
/// still pass.
fn do_all_fail(gated: &[GatedSweep], alternatives: &[&Variant], rate: Rate) -> bool {
    alternatives.iter().all(|variant| {
        let runs = runs_of(gated, variant, rate);
        runs.iter().any(|run| !run.assessment.passes())
    })
}

/// The decision on a variant's worst finished run of a rate; `None` if it has no such run.
fn decision_on(gated: &[GatedSweep], variant: &Variant, rate: Rate) -> Option<Decision> {
    let runs = runs_of(gated, variant, rate);
    runs.iter().map(|run| run.assessment.decision()).min()
}

impl Gates {
    /// Checks the runs of a bench. Every run must meet `--assert`. It must also meet `--slo`,
    /// unless an alternative that carries the whole topic does so at the same rate. A search has
    /// no checks, since it expects some runs to fail. Among several commands, the name of a
    /// run includes its directory.
    pub(super) fn check(experiment: &Experiment, is_one_of_several: bool) -> Self {
        let mut gates = Self::default();
        if experiment.record.command != CommandKind::Bench {
            return gates;
        }
        let mut place = String::new();
        if is_one_of_several {
            place = format!(" in {}", experiment.directory.display());
        }

        let gated = gated_sweeps(experiment);
        for sweep in &gated {
            let variant = &sweep.planned.variant;
            let alternatives = alternatives(&gated, variant);
            for run in &sweep.finished {
                let rate = run.rate();
                let lacks_winner = sweep.carries_topic && do_all_fail(&gated, &alternatives, rate);
                gates.has_failing_rate |= lacks_winner;
                let required = if lacks_winner {
                    &run.objective
                } else {
                    &run.asserted
                };
                let name = sweep.planned.name_of(rate) + &place;
                if let Some(warning) = misleading_pass(required, run) {
                    gates.misleading_passes.push(format!("{name} {warning}"));
                }

                // `--slo` is undecided while any alternative is, however clearly the others miss.
                let decision_of = |variant| decision_on(&gated, variant, rate);
                let best = alternatives.iter().copied().filter_map(decision_of).max();
                let is_outdone = lacks_winner && best > decision_of(variant);
                for check in run.assessment.checks_of(required) {
                    let gate = GateCheck {
                        run: name.clone(),
                        run_in_answer: variant.qualify(&format!("rate {}", rate.grouped()))
                            + &place,
                        rate,
                        check: check.clone(),
                    };
                    gates.failures.extend(gate.failure());
                    let counts = !is_outdone || run.asserted.contains(&check.condition);
                    if counts && check.decision != Decision::Met {
                        gates.unmet.push(gate);
                    }
                }
            }
        }
        gates
    }
}
