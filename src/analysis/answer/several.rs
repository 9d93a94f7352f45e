//! Builds the answer for several sweeps. They may be repeated runs of one sweep, two sets of runs
//! that are compared, or different sweeps that are shown side by side.

use std::cmp::Reverse;

use super::explain::{Focus, store_conditions};
use super::findings::Findings;
use super::table::Row;
use super::verdict::success_phrase;
use super::wording::{both_names, headline, place_and_duration};
use super::{Answer, KeyFigure, Side, Table};
use crate::analysis::answer::marks::intervals_overlap;
use crate::analysis::judge::figure::Figure;
use crate::analysis::{Comparison, Decision, Sweep};
use crate::model::result::StepReport;
use crate::model::units::Rate;

/// Two single runs count as different if one p99 is at least this many times the other.
const DIFFERENT_P99_RATIO: f64 = 1.1;

impl Answer {
    /// The answer of the worst of several runs of one sweep. The worst run has the worst decision,
    /// then the lowest rate, and then the highest p99.
    pub(crate) fn from_runs(runs: &[Sweep]) -> Option<Self> {
        let mut answers = Vec::new();
        for run in runs {
            if let Some(answer) = Self::from_sweep(&run.side()) {
                answers.push((run, answer));
            }
        }
        let (worst, mut answer) = answers.into_iter().min_by_key(|(run, answer)| {
            let p99_us = p99_us_at(run, answer.rate);
            (answer.decision, answer.rate, Reverse(p99_us))
        })?;

        let step = worst.step(answer.rate)?;
        let name = worst.context.name(step);
        let so_far = if answer.decision == Some(Decision::Undecided) {
            " so far"
        } else {
            ""
        };
        let passes = success_phrase(step, &worst.context);
        let passed = passing_at(runs, answer.rate).len();
        let tried = runs.iter().filter_map(|run| run.step(answer.rate)).count();
        let verdict = if passed == 0 && tried > 1 {
            format!(
                "none of {tried} runs passes; in the worst, {}",
                worst.side().verdict_at(step)
            )
        } else {
            format!("{name}{so_far} {passes} in {passed} of {tried} runs")
        };

        answer.headline = headline(answer.decision, &verdict);
        answer.failed_rate = (passed < tried).then_some(answer.rate);
        answer.measured = place_and_duration_at(runs, answer.rate);
        let detail = format!("the figures are those of the worst run, {}", worst.name);
        answer.findings.details.add(detail);
        Some(answer)
    }

    /// Says what differs between two sets of runs.
    pub(crate) fn from_comparison(runs: &[Sweep], comparison: &Comparison) -> Option<Self> {
        let rate = comparison.deciding_rate()?;
        let decision = match comparison.is_better() {
            Some(true) => Some(Decision::Met),
            Some(false) => Some(Decision::Missed),
            None => None,
        };
        let set_before = format!("“{}”", runs.first()?.set);
        let set_after = format!("“{}”", runs.last()?.set);

        let mut findings = Findings::default();
        for condition in runs.iter().flat_map(|run| store_conditions(&run.context)) {
            findings.conditions.add(condition);
        }
        for note in &comparison.notes {
            findings.hints.add(note);
        }

        Some(Self {
            decision,
            headline: comparison.verdict(&set_before, &set_after),
            table: comparison_table(comparison, rate),
            findings,
            rate,
            figures: comparison_figures(comparison, rate),
            failed_rate: None,
            sustained_sentence: None,
            example_programs: None,
            measured: place_and_duration_at(runs, rate),
        })
    }

    /// The answer for different sweeps. `sides` has one side for each sweep.
    pub(crate) fn side_by_side(sweeps: &[Sweep], sides: &[Side]) -> Option<Self> {
        let rate = rate_to_compare(sweeps);
        let verdict = match rate {
            Some(rate) => format!(
                "at {} messages/s, {}",
                rate.grouped(),
                ranking(sweeps, rate)
            ),
            None => "these sweeps have no rate in common".to_owned(),
        };

        let mut focuses = Vec::new();
        for side in sides {
            let shown = match rate {
                Some(rate) => side.step_at(rate)?,
                None => side.deciding_step()?,
            };
            focuses.push(Focus {
                side,
                shown,
                failed: side.first_failed(),
            });
        }

        // A ranking is neither good nor bad news.
        let decision = None;
        let mut answer = Self::new(decision, &verdict, focuses.first()?.shown.rate);
        answer.figures = KeyFigure::by_side(&focuses);
        answer.measured = place_and_duration_at(sweeps, answer.rate);

        let findings = &mut answer.findings;
        for focus in &focuses {
            if let Some(verdict) = focus.side.verdict() {
                findings.details.add_about(focus.side.name(), verdict);
            }
            focus.explain(findings);
        }
        findings
            .hints
            .add("single runs vary: `s3mq compare` tests a difference, given five runs of each");
        Some(answer)
    }
}

fn p99_us_at(sweep: &Sweep, rate: Rate) -> Option<u64> {
    let latency = sweep.step(rate)?.consumer.latency.as_ref()?;
    Some(latency.p99_us)
}

/// Describes where and for how long the sweeps measured `rate`. If a sweep didn't run that rate,
/// its first rate is described instead.
fn place_and_duration_at(sweeps: &[Sweep], rate: Rate) -> String {
    let mut runs = Vec::new();
    for sweep in sweeps {
        let step = sweep.step(rate).unwrap_or(sweep.first());
        runs.push((step, &sweep.context));
    }
    place_and_duration(&runs)
}

fn comparison_table(comparison: &Comparison, rate: Rate) -> Table {
    let mut rows = Vec::new();
    for compared in comparison.rows.iter().filter(|row| row.point.rate == rate) {
        let mut row = Row::default();
        row.push(
            &format!("at {}/s", rate.grouped()),
            compared.name_with_variant(),
        );
        row.push("before", compared.before.clone());
        row.push("after", compared.after.clone());
        row.push("change", compared.change().unwrap_or_default());
        row.push("verdict", compared.finding.to_string());
        rows.push(row);
    }
    Table::new(rows)
}

fn comparison_figures(comparison: &Comparison, rate: Rate) -> Vec<KeyFigure> {
    let mut figures = Vec::new();
    for row in comparison.rows.iter().filter(|row| row.point.rate == rate) {
        let name = format!("{} at {}/s", row.name_with_variant(), rate.grouped());
        let value = row.change().unwrap_or_else(|| row.after.clone());
        let note = format!("{} to {}: {}", row.before, row.after, row.finding);
        figures.push(KeyFigure::new(name, value, note));
    }
    figures
}

/// A sweep with its result at a rate that it passes.
struct Pass<'a> {
    sweep: &'a Sweep,
    step: &'a StepReport,
}

/// The sweeps that sustain `rate` and meet their objective at it.
fn passing_at(sweeps: &[Sweep], rate: Rate) -> Vec<Pass<'_>> {
    let mut passing = Vec::new();
    for sweep in sweeps {
        if let Some(step) = sweep.step(rate)
            && sweep.context.assess(step).passes()
        {
            passing.push(Pass { sweep, step });
        }
    }
    passing
}

/// Chooses among the rates that all sweeps ran: the highest that some sweep passes, or else the
/// lowest. Returns `None` if the sweeps have no rate in common.
fn rate_to_compare(sweeps: &[Sweep]) -> Option<Rate> {
    let mut common: Vec<_> = sweeps.first()?.steps().map(|step| step.rate).collect();
    common.retain(|&rate| sweeps.iter().all(|sweep| sweep.step(rate).is_some()));

    let highest_passed = common
        .iter()
        .rfind(|&&rate| !passing_at(sweeps, rate).is_empty());
    highest_passed.or(common.first()).copied()
}

/// Says which sweep does best at a rate that all of them ran, as a clause.
fn ranking(sweeps: &[Sweep], rate: Rate) -> String {
    let passing = passing_at(sweeps, rate);
    let has_objective = |sweep: &Sweep| !sweep.context.objective.is_empty();
    let passes = if !sweeps.iter().any(has_objective) {
        "is sustained"
    } else if passing.iter().all(|pass| has_objective(pass.sweep)) {
        "meets the objective"
    } else {
        "passes"
    };

    match passing.as_slice() {
        [] => format!("none {passes}"),
        [only] => format!("only {} {passes}", only.sweep.full_name()),
        some if some.len() < sweeps.len() => {
            format!("{} of {} sweeps pass", some.len(), sweeps.len())
        }
        all => ranking_by_p99(all).unwrap_or_else(|| format!("each {passes}")),
    }
}

/// Compares the two sweeps with the lowest p99, as a clause; `None` if any sweep has no p99.
fn ranking_by_p99(passing: &[Pass]) -> Option<String> {
    let mut ranked = Vec::new();
    for pass in passing {
        let p99 = Figure::Percentile(99.0).value(pass.step).ok()?;
        ranked.push((p99, pass));
    }
    ranked.sort_by(|(a, _), (b, _)| a.total_cmp(b));

    let (best_p99, best) = ranked.first()?;
    let (second_p99, second) = ranked.get(1)?;
    let both = both_names(&best.sweep.name, &second.sweep.name);
    let is_different = second_p99 / best_p99 >= DIFFERENT_P99_RATIO;
    let clause = if !is_different {
        format!("{both} have about the same p99")
    } else if intervals_overlap(best.step, second.step, 99.0) {
        format!("these runs are too short to tell {both} apart in p99")
    } else {
        format!("{} has the lowest p99", best.sweep.full_name())
    };
    Some(clause)
}
