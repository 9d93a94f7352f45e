//! All that is decided about the results of a report, before any of it is put into words.
//!
//! The [`Lead`] says how the runs did. The records can make that worse, and never better. The mark
//! comes from [`Conclusion::decision`], and the headline from [`Conclusion::statements`].

use std::path::PathBuf;

use super::choice::{Choice, are_candidates};
use super::contest::Contest;
use super::gates::{GateCheck, Gates};
use super::lead::{Lead, Theme};
use crate::judge::assessment::Decision;
use crate::judge::doubt::DoubtKind;
use crate::judge::kind::Kind;
use crate::judge::sweep::Sweep;
use crate::results::experiment::{Experiment, LostRun, Unfinished};
use crate::results::record::BaselineRecord;
use crate::spec::variant::Variant;

#[derive(Clone, Debug, Default)]
pub(crate) struct Conclusion {
    /// Why the results are partial; `None` if every command finished.
    pub(crate) unfinished: Option<Unfinished>,
    /// Whether some results are older than the latest command in their directory.
    pub(crate) is_outdated: bool,
    /// Whether a record can't be read, so that the other fields may lack something.
    pub(crate) has_damaged_record: bool,
    /// The planned variants that have no figures at all.
    pub(crate) missing_variants: Vec<Variant>,
    /// The settings of a file or a variable that the commands didn't use, as clauses.
    pub(crate) dropped_settings: Vec<String>,

    pub(crate) lost_runs: Vec<LostRun>,
    /// Whether every committed message of the shown runs arrived, once and in order.
    has_delivered_everything: bool,

    /// A line for each check that fails its command.
    pub(crate) failures: Vec<String>,
    /// The checks that decide the mark, as far as they aren't clearly met.
    pub(crate) gates: Vec<GateCheck>,
    /// The failed checks of each set that is shown only for comparison, worst first.
    pub(crate) reference_gates: Vec<Vec<GateCheck>>,
    /// Whether some workload of a bench passes with none of its alternatives at some rate.
    has_failing_rate: bool,
    has_objective: bool,
    /// A warning for each check that passes although its run isn't sustained.
    pub(crate) misleading_passes: Vec<String>,
    /// The comparisons with baselines that count for the mark.
    pub(crate) baselines: Vec<BaselineRecord>,
    /// The failures of `--fail-on` in the sets that are shown only for comparison.
    pub(crate) reference_regressions: Vec<Regression>,

    /// The choices among variants.
    pub(crate) contests: Vec<Contest>,
    /// The choice among clients and Kafka; `None` unless several of them have run one topic.
    pub(crate) choice: Option<Choice>,
    /// `None` if there are no figures.
    pub(crate) lead: Option<Lead>,
}

/// The first failure of a bench's `--fail-on`.
#[derive(Clone, Debug)]
pub(crate) struct Regression {
    pub(crate) directory: PathBuf,
    pub(crate) failure: String,
}

/// A sentence of a conclusion. The first two make the headline.
#[derive(Clone, Copy)]
pub(crate) enum Statement<'a> {
    Loss(&'a LostRun),
    Baseline(&'a BaselineRecord),
    /// Whether the limits of `--fail-on` hold against a baseline.
    FailOn(&'a BaselineRecord),
    Gate(&'a GateCheck),
    /// The finding of this kind of command, such as a capacity.
    Lead,
    /// The further findings of this kind, which hold whatever a check says.
    Facts,
    /// A rate fails, but the exit code is 0.
    ChecksStillPass,
    NothingLost,
}

impl Conclusion {
    /// Judges the `sweeps` of a report. `sets` has the experiments of each directory that was given.
    pub(crate) fn new(sets: &[&[Experiment]], kind: &Kind, sweeps: &[Sweep]) -> Self {
        let mut conclusion = Self {
            unfinished: Unfinished::of_all(sets.iter().copied().flatten()),
            ..Self::default()
        };
        let has_several = sets.iter().map(|set| set.len()).sum::<usize>() > 1;
        for (index, set) in sets.iter().enumerate() {
            for experiment in *set {
                conclusion.add_record(experiment, has_several);
            }
            // A comparison is about its second set. Other benches side by side are all references.
            let is_new_set = matches!(kind, Kind::Comparison(_)) && index + 1 == sets.len();
            if !kind.is_bench() && !is_new_set {
                conclusion.make_reference(set);
            }
        }
        conclusion.has_failing_rate &= kind.is_bench();
        if sets.len() > 1 {
            // Such a report compares its directories, so other comparisons matter only if they
            // failed.
            conclusion
                .baselines
                .retain(|baseline| !baseline.failures().is_empty());
        }

        conclusion.has_delivered_everything = sweeps.iter().all(Sweep::has_delivered_everything);
        conclusion.has_objective = sweeps.iter().any(|sweep| !sweep.objective().is_empty());
        if matches!(kind, Kind::Variants) {
            conclusion.contests = Contest::of_variants(sweeps);
        }
        conclusion.lead = Lead::new(kind, sweeps, &conclusion.contests);
        if let Some(lead) = conclusion.lead
            && lead.theme == Theme::Usual
            && matches!(kind, Kind::Variants)
            && are_candidates(sweeps)
        {
            // In partial results, a missing run might have won.
            conclusion.choice = Some(if conclusion.is_partial() {
                Choice::empty(lead.rate)
            } else {
                Choice::new(sweeps, lead.rate)
            });
        }
        conclusion
    }

    /// Takes the checks of `set`, which was just added, out of the mark. Their failures are kept.
    fn make_reference(&mut self, set: &[Experiment]) {
        let mut failed = std::mem::take(&mut self.gates);
        failed.retain(|gate| gate.check.fails());
        failed.sort_by_key(|gate| gate.check.decision);
        self.reference_gates.push(failed);

        self.baselines
            .retain(|baseline| baseline.failures().is_empty());
        for experiment in set {
            if let Some(baseline) = &experiment.record.baseline
                && let Some(failure) = baseline.failures().first()
            {
                self.reference_regressions.push(Regression {
                    directory: experiment.directory.clone(),
                    failure: failure.clone(),
                });
            }
        }
    }

    fn add_record(&mut self, experiment: &Experiment, is_one_of_several: bool) {
        self.is_outdated |= experiment.is_outdated;
        self.has_damaged_record |= !experiment.damage.is_empty();
        self.missing_variants.extend(experiment.missing_variants());
        self.dropped_settings
            .extend_from_slice(&experiment.record.dropped_settings);
        self.lost_runs.extend(experiment.lost_runs());
        self.baselines.extend(experiment.record.baseline.clone());

        let gates = Gates::check(experiment, is_one_of_several);
        self.failures.extend(gates.failures);
        self.gates.extend(gates.unmet);
        self.has_failing_rate |= gates.has_failing_rate;
        self.misleading_passes.extend(gates.misleading_passes);
    }

    pub(crate) fn is_partial(&self) -> bool {
        self.unfinished.is_some()
    }

    /// Whether the results are known to cover every run that began.
    fn covers_all_runs(&self) -> bool {
        !self.is_partial() && self.lost_runs.is_empty() && !self.has_damaged_record
    }

    /// The indices of the candidate to take, and of the one for the other case.
    pub(crate) fn picks(&self) -> Vec<usize> {
        self.choice.iter().flat_map(Choice::picks).collect()
    }

    /// The worst of all decisions; `None` for a neutral answer, such as a ranking of sweeps.
    pub(crate) fn decision(&self) -> Option<Decision> {
        let mut decisions = Vec::from_iter(self.lead?.decision);
        decisions.extend(self.gates.iter().map(|gate| gate.check.decision));
        if let Some(choice) = &self.choice
            && choice.undecided_reason.is_some()
        {
            decisions.push(Decision::Undecided);
        }
        if self.is_partial() || self.is_outdated || self.has_damaged_record {
            // The missing runs might have failed.
            decisions.push(Decision::Undecided);
        }
        for comparison in self
            .baselines
            .iter()
            .flat_map(|baseline| &baseline.comparison)
        {
            if comparison.is_left_open_by_clocks {
                decisions.push(Decision::Undecided);
            } else if !comparison.failures.is_empty() {
                decisions.push(Decision::Missed);
            }
        }
        if !self.lost_runs.is_empty() {
            decisions.push(Decision::Missed);
        }

        match decisions.into_iter().min() {
            Some(Decision::Met) if self.has_failing_rate => None,
            worst => worst,
        }
    }

    /// The one reason that the statements give; `None` unless the conclusion is undecided. A choice
    /// has a reason of its own.
    pub(crate) fn undecided_reason(&self) -> Option<DoubtKind> {
        if self.decision() != Some(Decision::Undecided) {
            return None;
        }
        let mut reasons = Vec::new();
        for statement in self.statements() {
            match statement {
                Statement::Baseline(baseline) if baseline.is_left_open_by_clocks() => {
                    reasons.push(DoubtKind::Clocks);
                }
                Statement::Gate(gate) => reasons.extend(gate.check.undecided_reason),
                Statement::Lead => reasons.extend(self.lead?.undecided_reason),
                _ => {}
            }
        }
        reasons.extend(
            self.gates
                .iter()
                .filter_map(|gate| gate.check.undecided_reason),
        );
        if self.has_damaged_record {
            reasons.push(DoubtKind::DamagedRecord);
        }
        reasons.first().copied()
    }

    /// What the answer concludes, most important first. The lead names the limit that the runs
    /// have found, so at most one statement comes before it.
    pub(crate) fn statements(&self) -> Vec<Statement<'_>> {
        if let Some(run) = self.lost_runs.first() {
            return vec![Statement::Loss(run)];
        }

        let (passed, failed): (Vec<_>, Vec<_>) = self
            .baselines
            .iter()
            .partition(|baseline| baseline.failures().is_empty());
        let mut statements: Vec<_> = failed.into_iter().map(Statement::Baseline).collect();
        if let Some(lead) = self.lead {
            statements.extend(self.failed_gate(lead).map(Statement::Gate));
            statements.insert(statements.len().min(1), Statement::Lead);
            statements.extend(self.statements_after(lead));
        }
        statements.extend(passed.into_iter().map(Statement::Baseline));
        statements.extend(self.baselines.iter().map(Statement::FailOn));
        if self.covers_all_runs() && self.has_delivered_everything {
            statements.push(Statement::NothingLost);
        }
        statements
    }

    /// The worst check, unless the lead tells of that check itself.
    fn failed_gate(&self, lead: Lead) -> Option<&GateCheck> {
        // A loss decides the exit code alone.
        if lead.theme == Theme::Loss {
            return None;
        }
        // A clear miss comes first, and then an undecided check that fails the command.
        let gates = self.gates.iter();
        let gate = gates.min_by_key(|gate| (gate.check.decision, !gate.check.fails()))?;
        let decision = lead.decision.unwrap_or(Decision::Met);
        if decision == Decision::Undecided && gate.check.decision == Decision::Missed {
            return Some(gate);
        }
        let is_worth_naming = gate.check.fails() || decision == Decision::Met;
        (is_worth_naming && lead.failed_rate != Some(gate.rate)).then_some(gate)
    }

    fn statements_after(&self, lead: Lead) -> Vec<Statement<'_>> {
        if lead.theme == Theme::Loss {
            return Vec::new();
        }
        let mut statements = vec![Statement::Facts];
        let passes = self.has_objective && self.failures.is_empty() && self.covers_all_runs();
        if passes && self.has_failing_rate {
            statements.push(Statement::ChecksStillPass);
        }
        statements
    }
}
