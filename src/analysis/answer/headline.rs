//! Words the statements of a conclusion. This is the only place that builds a headline.

use super::Body;
use super::caveat::Caveat;
use super::findings::Findings;
use super::wording::{listed, opening, sentence};
use crate::analysis::judge::conclusion::Statement;
use crate::analysis::results::experiment::LostRun;
use crate::analysis::{Conclusion, GateCheck, Unfinished};
use crate::model::record::BaselineRecord;

const CHECKS_STILL_PASS: &str =
    "The checks of --assert still pass; to fail such a rate, assert `sustained`.";
const DAMAGED_RECORD: &str =
    "the command's record can't be read, so it is unknown whether the command finished and passed";

pub(super) fn headline(conclusion: &Conclusion, body: &Body) -> String {
    let mut sentences = Vec::new();
    for statement in conclusion.statements() {
        match statement {
            Statement::Partial => {
                sentences.extend(partial_clause(conclusion).as_deref().map(sentence))
            }
            Statement::Loss(run) => sentences.push(sentence(&loss_clause(run))),
            Statement::Baseline(baseline) => sentences.extend(baseline_sentences(baseline)),
            Statement::Gate(gate) => sentences.push(sentence(&gate_clause(gate))),
            Statement::Lead => {
                let decision = conclusion.lead.and_then(|lead| lead.decision);
                sentences.push(opening(decision, &body.verdict));
            }
            Statement::Facts => sentences.extend(body.facts.iter().map(|fact| sentence(fact))),
            Statement::ChecksStillPass => sentences.push(CHECKS_STILL_PASS.to_owned()),
            Statement::NothingLost => sentences.push("Nothing was lost.".to_owned()),
        }
    }
    sentences.join(" ")
}

impl Findings {
    /// Adds the parts of a conclusion that the headline has no room for.
    pub(super) fn add_conclusion(&mut self, conclusion: &Conclusion) {
        for run in &conclusion.lost_runs {
            self.caveats.add(Caveat::Loss(run.error.clone()));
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
    let decision: &str = check.decision.into();
    let mut clause = format!(
        "the check '{:#}' is {decision} for {}",
        check.condition, gate.run
    );
    if let Some(failure) = &check.failure
        && check.condition.is_limit()
    {
        clause += &format!(": {failure}");
    }
    clause
}

fn baseline_sentences(baseline: &BaselineRecord) -> Option<String> {
    let verdict = &baseline.comparison.as_ref()?.verdict;
    Some(match baseline.failures().first() {
        Some(failure) => format!("{verdict} --fail-on: {failure}."),
        None if baseline.fail_on.is_empty() => verdict.clone(),
        None => format!("{verdict} The limits of --fail-on hold."),
    })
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
