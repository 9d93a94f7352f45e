//! Adds to an answer what only the command's record knows. That can make the answer worse, and
//! never better.

use super::Answer;
use super::caveat::Caveat;
use super::wording::{listed, sentence};
use crate::analysis::results::experiment::LostRun;
use crate::analysis::{Completion, Decision, Unfinished};
use crate::model::record::BaselineRecord;

const DAMAGED_RECORD: &str =
    "the command's record can't be read, so it is unknown whether the command finished and passed";

impl Answer {
    pub(super) fn add_completion(&mut self, completion: &Completion) {
        for baseline in &completion.baselines {
            self.add_baseline(baseline);
        }
        if let Some(first) = completion.lost_runs.first() {
            self.headline = sentence(&loss_clause(first));
            self.table.show_rate(self.rate);
            self.decision = Some(Decision::Missed);
            self.example_programs = None;
        }
        for run in &completion.lost_runs {
            self.findings.caveats.add(Caveat::Loss(run.error.clone()));
        }

        if let Some(clause) = partial_clause(completion) {
            self.headline = format!("{} {}", sentence(&clause), self.headline);
            self.withdraw_pass();
        }
        if !completion.missing_variants.is_empty() {
            let names: Vec<_> = completion
                .missing_variants
                .iter()
                .map(|variant| format!("“{variant}”"))
                .collect();
            self.findings
                .conditions
                .add(format!("there is no result for {}", listed(&names)));
        }
        if let Some(Unfinished::Failed { error }) = &completion.unfinished
            && completion.lost_runs.iter().all(|run| run.error != *error)
        {
            self.findings
                .conditions
                .add(format!("the error was: {error}"));
        }
        if completion.has_damaged_record {
            self.findings.conditions.add(DAMAGED_RECORD);
            self.withdraw_pass();
        }
    }

    /// Makes the answer undecided, unless it is a failure. Missing runs might have failed.
    fn withdraw_pass(&mut self) {
        if self.decision != Some(Decision::Missed) {
            self.decision = Some(Decision::Undecided);
        }
    }

    fn add_baseline(&mut self, baseline: &BaselineRecord) {
        let Some(comparison) = &baseline.comparison else {
            let clause = "the results were not compared with the baseline";
            self.findings.conditions.add(clause);
            return;
        };
        let verdict = &comparison.verdict;
        if let Some(failure) = comparison.failures.first() {
            self.headline = format!("{verdict} --fail-on: {failure}. {}", self.headline);
            self.decision = Some(Decision::Missed);
            return;
        }
        self.headline += &format!(" {verdict}");
        if !baseline.fail_on.is_empty() {
            self.headline += " The limits of --fail-on hold.";
        }
    }
}

fn loss_clause(run: &LostRun) -> String {
    let place = run
        .variant
        .qualify(&format!("at {} messages/s", run.rate.grouped()));
    format!("{place}, messages were lost, duplicated or reordered")
}

fn partial_clause(completion: &Completion) -> Option<String> {
    if completion.is_outdated {
        return Some(
            "these figures are outdated, since a later command finished no run".to_owned(),
        );
    }
    let reason = completion.unfinished.as_ref()?;
    Some(format!("partial, since {reason}"))
}

/// The facts that make an answer worse, as clauses, for the caption of a picture.
pub(super) fn caption_clauses(completion: &Completion) -> Vec<String> {
    let mut clauses = Vec::new();
    clauses.extend(partial_clause(completion));
    clauses.extend(completion.lost_runs.iter().map(loss_clause));
    let failures = completion
        .baselines
        .iter()
        .filter_map(|baseline| baseline.failures().first());
    clauses.extend(failures.map(|failure| format!("--fail-on: {failure}")));
    if completion.has_damaged_record {
        clauses.push(DAMAGED_RECORD.to_owned());
    }
    clauses
}
