//! The answers of several sweeps: repeated runs, two sets of them compared, and different sweeps
//! side by side.

use super::side::store;
use super::sweep::goal;
use super::{Answer, KeyFigure, Side, Table, headline};
use crate::analysis::doubt::intervals_overlap;
use crate::analysis::figure::Figure;
use crate::analysis::{Comparison, Decision, Sweep};
use crate::model::result::StepReport;
use crate::model::units::Rate;

/// Single runs whose p99 differs by less than this factor are called alike.
const ALIKE: f64 = 1.1;

fn p99(step: &StepReport) -> Option<f64> {
    Figure::Percentile(99.0).value(step).ok()
}

/// The sweeps that have this rate, each with its result.
fn at(sweeps: &[Sweep], rate: Rate) -> impl Iterator<Item = (&Sweep, &StepReport)> {
    sweeps
        .iter()
        .filter_map(move |sweep| Some((sweep, sweep.step(rate)?)))
}

/// Where and for how long the sweeps measured `rate`. A sweep without that rate counts with its
/// first rate.
fn measured(sweeps: &[Sweep], rate: Rate) -> String {
    let runs = sweeps
        .iter()
        .map(|sweep| (sweep.step(rate).unwrap_or(sweep.first()), &sweep.context));
    super::side::measured(&Vec::from_iter(runs))
}

/// The sweeps that sustain `rate` and meet their objective at it.
fn passing(sweeps: &[Sweep], rate: Rate) -> Vec<(&Sweep, &StepReport)> {
    at(sweeps, rate)
        .filter(|(sweep, step)| sweep.context.is_met(step))
        .collect()
}

impl Answer {
    /// The answer of the worst of several runs of one sweep.
    pub(in crate::analysis) fn from_runs(runs: &[Sweep]) -> Option<Self> {
        let answers = runs
            .iter()
            .filter_map(|run| Some((run, Self::from_sweep(&run.side(None))?)));
        let (worst, mut answer) = answers.min_by_key(|(run, answer)| {
            let latency = run
                .step(answer.rate)
                .and_then(|step| step.consumer.latency.as_ref());
            (
                answer.decision,
                answer.rate,
                std::cmp::Reverse(latency.map(|latency| latency.p99_us)),
            )
        })?;
        let (passed, all) = (
            passing(runs, answer.rate).len(),
            at(runs, answer.rate).count(),
        );
        let (step, context) = (worst.step(answer.rate)?, &worst.context);
        let so_far = if answer.decision == Some(Decision::Undecided) {
            " so far"
        } else {
            ""
        };
        let verdict = format!(
            "{}{so_far} {} in {passed} of {all} runs",
            context.name(step),
            goal(step, context)
        );
        answer.headline = headline(answer.decision, &verdict);
        answer.measured = measured(runs, answer.rate);
        answer.findings.details.add(format!(
            "the figures are those of the worst run, {}",
            worst.name
        ));
        Some(answer)
    }

    /// What differs between two sets of runs.
    pub(in crate::analysis) fn from_comparison(
        runs: &[Sweep],
        comparison: &Comparison,
    ) -> Option<Self> {
        let rate = comparison.deciding_rate()?;
        let rows = || comparison.rows.iter().filter(|row| row.rate == rate);
        let figures = rows().map(|row| {
            let note = format!("{} to {}: {}", row.before, row.after, row.finding);
            let value = row.change().unwrap_or_else(|| row.after.clone());
            KeyFigure::new(
                format!("{} at {}/s", row.name(), rate.grouped()),
                value,
                note,
            )
        });
        let head = [
            &format!("at {}/s", rate.grouped()),
            "before",
            "after",
            "change",
            "verdict",
        ]
        .map(str::to_owned);
        let table = rows().map(|row| {
            let change = row.change().unwrap_or_default();
            let cells = [
                row.name(),
                row.before.clone(),
                row.after.clone(),
                change,
                row.finding.to_string(),
            ];
            head.iter().cloned().zip(cells).collect()
        });
        let decision = comparison.is_better().map(|is_better| {
            if is_better {
                Decision::Met
            } else {
                Decision::Missed
            }
        });
        let mut answer = Self {
            headline: comparison.verdict(
                &format!("“{}”", runs.first()?.set),
                &format!("“{}”", runs.last()?.set),
            ),
            table: Table::new(table.collect()),
            figures: figures.collect(),
            measured: measured(runs, rate),
            ..Self::new(decision, "", rate)
        };
        answer
            .findings
            .conditions
            .about(&None, runs.iter().flat_map(|run| store(&run.context)));
        answer.findings.hints.about(&None, &comparison.notes);
        Some(answer)
    }

    /// The answer for different sweeps, at the highest rate that all ran and at least one passes.
    /// Each sweep has one side.
    pub(in crate::analysis) fn side_by_side(sweeps: &[Sweep], sides: &[Side]) -> Option<Self> {
        let rates = sweeps.first()?.steps().map(|step| step.rate);
        let common: Vec<_> = rates
            .filter(|&rate| at(sweeps, rate).count() == sweeps.len())
            .collect();
        let rate = common
            .iter()
            .rfind(|&&rate| !passing(sweeps, rate).is_empty())
            .or(common.first())
            .copied();
        let verdict = match rate {
            Some(rate) => format!("at {} messages/s, {}", rate.grouped(), leader(sweeps, rate)),
            None => "these sweeps have no rate in common".to_owned(),
        };
        let shown = sides
            .iter()
            .map(|side| Some((side, rate.map_or(side.deciding(), |rate| side.at(rate))?)));
        let shown = shown.collect::<Option<Vec<_>>>()?;
        let mut answer = Self::new(None, &verdict, shown.first()?.1.rate);
        for (side, step) in &shown {
            answer.findings.details.about(&side.name, side.verdict());
            side.find(&mut answer.findings, step, side.met()[1]);
        }
        answer.figures = KeyFigure::by_side(&shown, false);
        answer.measured = measured(sweeps, answer.rate);
        answer
            .findings
            .hints
            .add("single runs vary: `s3mq compare` tests a difference, given five runs of each");
        Some(answer)
    }
}

/// Which sweep does best at a rate that all have, as a clause.
fn leader(sweeps: &[Sweep], rate: Rate) -> String {
    let has_objective = sweeps
        .iter()
        .any(|sweep| !sweep.context.objective.is_empty());
    let passing = passing(sweeps, rate);
    let is_judged = has_objective
        && passing
            .iter()
            .all(|(sweep, _)| !sweep.context.objective.is_empty());
    let p99s = passing
        .iter()
        .map(|(sweep, step)| Some((&sweep.name, p99(step)?, *step)));
    let mut p99s = p99s.collect::<Option<Vec<_>>>().unwrap_or_default();
    p99s.sort_by(|a, b| a.1.total_cmp(&b.1));
    let passes = match (is_judged, has_objective) {
        (true, _) => "meets the objective",
        (false, true) => "passes",
        (false, false) => "is sustained",
    };
    match (passing.as_slice(), p99s.as_slice()) {
        ([], _) => format!("none {passes}"),
        ([(only, _)], _) => format!("only {} {passes}", only.name),
        (some, _) if some.len() < sweeps.len() => {
            format!("{} of {} sweeps pass", some.len(), sweeps.len())
        }
        (_, [(name, lowest, best), (second, next, other), ..]) if next / lowest >= ALIKE => {
            match intervals_overlap(best, other, 99.0) {
                true => {
                    format!("these runs are too short to tell {name} and {second} apart in p99")
                }
                false => format!("{name} has the lowest p99"),
            }
        }
        (_, [(first, ..), (second, ..), ..]) => {
            format!("{first} and {second} have about the same p99")
        }
        _ => format!("each {passes}"),
    }
}
