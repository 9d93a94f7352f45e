//! Words the statements of a conclusion. This is the only place that builds a headline.

use super::Body;
use super::findings::Findings;
use super::wording::{is_or_may_be, sentence};
use crate::base::amounts::listed;
use crate::judge::conclusion::{Conclusion, Statement};
use crate::judge::doubt::Doubt;
use crate::judge::gates::GateCheck;
use crate::results::experiment::{LostRun, Unfinished};
use crate::results::record::BaselineRecord;

const MAX_SENTENCES: usize = 2;
const CHECKS_STILL_PASS: &str =
    "the checks of --assert still pass; to fail such a rate, assert `sustained`";
const DAMAGED_RECORD: &str =
    "the command's record can't be read, so it is unknown whether the command finished and passed";

pub(super) struct Headline {
    pub(super) text: String,
    /// The length of the first sentence.
    pub(super) heading_bytes: usize,
    /// The sentences that the headline has no room for.
    pub(super) overflow: Vec<String>,
}

impl Headline {
    pub(super) fn new(conclusion: &Conclusion, body: &Body) -> Self {
        let mut clauses = clauses(conclusion, body);
        let reason_of_choice = conclusion
            .choice
            .as_ref()
            .and_then(|choice| choice.undecided_reason);
        if let Some(first) = clauses.first_mut() {
            if let Some(partial) = partial_clause(conclusion) {
                *first = format!("{partial}: {first}");
            } else if let Some(reason) = conclusion.undecided_reason()
                && Some(reason) != reason_of_choice
            {
                *first = reason.qualify(first);
            }
        }

        let mut sentences: Vec<_> = clauses.iter().map(|clause| sentence(clause)).collect();
        let mut overflow = sentences.split_off(sentences.len().min(MAX_SENTENCES));
        let mut lines = vec![sentences];
        let recommendation: Vec<_> = body
            .recommendation
            .iter()
            .map(|clause| sentence(clause))
            .collect();
        // A failed check or outdated figures must be read before any advice.
        let is_lead_first = matches!(conclusion.statements().first(), Some(Statement::Lead));
        if !is_lead_first || conclusion.is_outdated {
            overflow.extend(recommendation);
        } else if !recommendation.is_empty() {
            lines.insert(0, recommendation);
        }

        let heading_bytes = lines[0].first().map_or(0, String::len);
        let lines: Vec<_> = lines.iter().map(|line| line.join(" ")).collect();
        Self {
            text: lines.join("\n"),
            heading_bytes,
            overflow,
        }
    }
}

fn clauses(conclusion: &Conclusion, body: &Body) -> Vec<String> {
    let mut clauses = Vec::new();
    for statement in conclusion.statements() {
        match statement {
            Statement::Loss(run) => clauses.push(loss_clause(run)),
            Statement::Baseline(baseline) => clauses.extend(baseline_clause(baseline)),
            Statement::FailOn(baseline) => clauses.extend(fail_on_clause(baseline)),
            Statement::Gate(gate) => clauses.push(gate_clause(gate)),
            Statement::Lead => clauses.push(body.verdict.clone()),
            Statement::Facts => clauses.extend_from_slice(&body.facts),
            Statement::ChecksStillPass => clauses.push(CHECKS_STILL_PASS.to_owned()),
            Statement::NothingLost => clauses.push("nothing was lost".to_owned()),
        }
    }
    clauses
}

impl Findings {
    /// Adds the parts of a conclusion that the headline has no room for.
    pub(super) fn add_conclusion(&mut self, conclusion: &Conclusion) {
        for run in &conclusion.lost_runs {
            self.caveats.add(Doubt::Loss(run.error.clone()));
        }
        for gates in &conclusion.reference_gates {
            if let Some(worst) = gates.first() {
                self.conditions.add(gate_clause(worst));
            }
            for gate in gates.iter().skip(1) {
                self.details.add(gate_clause(gate));
            }
        }

        let conditions = &mut self.conditions;
        for regression in &conclusion.reference_regressions {
            conditions.add(format!(
                "the bench in {} failed its own --fail-on: {}",
                regression.directory.display(),
                regression.failure
            ));
        }
        for clause in &conclusion.dropped_settings {
            conditions.add(clause);
        }
        if conclusion
            .baselines
            .iter()
            .any(|baseline| baseline.comparison.is_none())
        {
            conditions.add("the results were not compared with the baseline");
        }
        if !conclusion.missing_variants.is_empty() {
            let missing = conclusion.missing_variants.iter();
            let names: Vec<_> = missing.map(|variant| format!("“{variant}”")).collect();
            conditions.add(format!("there is no result for {}", listed(&names)));
        }
        if let Some(Unfinished::Failed { error }) = &conclusion.unfinished
            && conclusion.lost_runs.iter().all(|run| run.error != *error)
        {
            conditions.add(format!("the error was: {error}"));
        }
        if conclusion.has_damaged_record {
            conditions.add(DAMAGED_RECORD);
        }
    }
}

fn gate_clause(gate: &GateCheck) -> String {
    let check = &gate.check;
    let is = is_or_may_be(check.decision);
    let mut clause = format!(
        "the check '{:#}' {is} missed for {}",
        check.condition, gate.run_in_answer
    );
    if let Some(failure) = &check.failure
        && check.condition.is_limit()
    {
        clause += &format!(": {failure}");
    }
    clause
}

fn baseline_clause(baseline: &BaselineRecord) -> Option<String> {
    if baseline.is_left_open_by_clocks() {
        return Some("this bench may be worse than the baseline".to_owned());
    }
    let verdict = &baseline.comparison.as_ref()?.verdict;
    Some(verdict.trim_end_matches('.').to_owned())
}

/// Returns `None` if no limits were checked.
fn fail_on_clause(baseline: &BaselineRecord) -> Option<String> {
    match baseline.comparison.as_ref()?.failures.first() {
        Some(failure) => Some(format!("--fail-on: {failure}")),
        None if baseline.fail_on.is_empty() => None,
        None => Some("the limits of --fail-on hold".to_owned()),
    }
}

fn loss_clause(run: &LostRun) -> String {
    let place = run
        .variant
        .qualify(&format!("at {} messages/s", run.rate.grouped()));
    format!("{place}, messages were lost, duplicated or reordered")
}

fn partial_clause(conclusion: &Conclusion) -> Option<String> {
    if conclusion.is_outdated {
        return Some(
            "these figures are outdated, since a later command finished no run".to_owned(),
        );
    }
    let reason = conclusion.unfinished.as_ref()?;
    Some(format!("partial, since {reason}"))
}

/// The facts that make an answer worse, as clauses, for the caption of a picture.
pub(super) fn caption_clauses(conclusion: &Conclusion) -> Vec<String> {
    let mut clauses = Vec::new();
    clauses.extend(partial_clause(conclusion));
    clauses.extend(conclusion.lost_runs.iter().map(loss_clause));
    let mut gates = conclusion
        .gates
        .iter()
        .chain(conclusion.reference_gates.iter().flatten());
    clauses.extend(gates.find(|gate| gate.check.fails()).map(gate_clause));
    let failures = conclusion
        .baselines
        .iter()
        .filter_map(|baseline| baseline.failures().first());
    clauses.extend(failures.map(|failure| format!("--fail-on: {failure}")));
    if conclusion.has_damaged_record {
        clauses.push(DAMAGED_RECORD.to_owned());
    }
    clauses
}
