//! Builds the answer for several sweeps. They may be repeated runs of one sweep, two sets of runs
//! that are compared, or different sweeps that are shown side by side.

use super::capacity::capacities_clause;
use super::explain::{Focus, Relevance, unlike_production};
use super::findings::Findings;
use super::table::Row;
use super::verdict::success_phrase;
use super::wording::{both_names, maybe, place_and_duration, verb};
use super::{Body, KeyFigure, Table, Tone};
use crate::base::units::Rate;
use crate::judge::assessment::Decision;
use crate::judge::compare::Comparison;
use crate::judge::difference::Difference;
use crate::judge::doubt::DoubtKind;
use crate::judge::lead::Lead;
use crate::judge::sweep::Sweep;
use crate::spec::figure::Figure;

impl Body {
    /// Counts the repeated `runs` that pass. `focus` is on the worst of them.
    pub(super) fn of_runs(focus: &Focus, runs: &[Sweep], lead: Lead) -> Self {
        let worst = focus.sweep.unlabelled();
        let run = focus.shown;
        let name = run.subject();
        let decision = lead.decision.unwrap_or(Decision::Met);
        let mut passes = success_phrase(run, decision);
        if runs
            .iter()
            .any(|sweep| sweep.fails_despite_objective(run.rate()))
        {
            passes = format!("{} the rate and {passes}", verb("sustain", decision));
        }
        let passed = count_passes(runs, run.rate());
        let tried = runs
            .iter()
            .filter_map(|sweep| sweep.run_at(run.rate()))
            .count();
        let verdict = if passed == 0 && tried > 1 {
            format!(
                "{}none of {tried} runs passes; in the worst, {}",
                maybe(decision),
                worst.verdict_at(run)
            )
        } else {
            let limit = higher_failure(runs, run.rate()).unwrap_or_default();
            format!("{name} {passes} in {passed} of {tried} runs{limit}")
        };

        let mut body = Self::of_rate(&Focus::on(&worst, run), verdict);
        for sweep in runs.iter().filter(|sweep| sweep.name != worst.name) {
            Focus::on(sweep, sweep.run_at(run.rate()).unwrap_or(sweep.first()))
                .explain(&mut body.findings);
        }
        body.measured = place_and_duration_at(runs, run.rate());
        let detail = format!("the figures are those of the worst run, {}", worst.name);
        body.findings.details.add(detail);
        body
    }

    /// Says what differs between two sets of runs.
    pub(super) fn of_comparison(
        runs: &[Sweep],
        comparison: &Comparison,
        rate: Rate,
    ) -> Option<Self> {
        let (set_before, set_after) = set_names(runs)?;

        let mut findings = Findings::default();
        for sweep in runs {
            for condition in unlike_production(sweep) {
                findings.conditions.add(condition);
            }
            if let Some(run) = sweep.run_at(rate) {
                Focus::on(sweep, run).add_caveats(&mut findings, Relevance::Deciding);
            }
        }
        for note in &comparison.notes {
            findings.hints.add(note);
        }

        // The headline itself says why a comparison is undecided.
        let verdict = comparison.claim(&set_before, &set_after);
        Some(Self {
            verdict: verdict.trim_end_matches('.').to_owned(),
            findings,
            measured: place_and_duration_at(runs, rate),
            ..Self::default()
        })
    }

    /// Ranks different sweeps at a `rate`, if all of them have run it.
    pub(super) fn side_by_side(sweeps: &[Sweep], rate: Rate) -> Self {
        let is_common = sweeps.iter().all(|sweep| sweep.run_at(rate).is_some());
        let ranking = if is_common {
            format!(
                "at {} messages/s, {}",
                rate.grouped(),
                ranking(sweeps, rate)
            )
        } else {
            "these sweeps have no rate in common".to_owned()
        };

        let mut findings = Findings::default();
        let mut focuses = Vec::new();
        for sweep in sweeps {
            let focus = match sweep.run_at(rate) {
                Some(run) if is_common => Focus::on(sweep, run),
                _ => Focus::on(sweep, sweep.deciding_run()),
            };
            findings.details.add_about(sweep.label(), sweep.verdict());
            focus.explain(&mut findings);
            focuses.push(focus);
        }
        findings
            .hints
            .add("single runs vary: `s3mq compare` tests a difference, given five runs of each");
        let (verdict, comparison) = match capacities_clause(sweeps) {
            Some(capacities) => (capacities, is_common.then_some(ranking)),
            None => (ranking, None),
        };
        Self {
            verdict,
            comparison,
            findings,
            figures: KeyFigure::by_sweep(&focuses),
            measured: place_and_duration_at(sweeps, rate),
            ..Self::default()
        }
    }
}

fn count_passes(runs: &[Sweep], rate: Rate) -> usize {
    runs.iter().filter(|run| run.passes_at(rate)).count()
}

/// Names the lowest rate at which a run first fails, if that is above `rate`. The words continue a
/// count of the passes at `rate`.
fn higher_failure(runs: &[Sweep], rate: Rate) -> Option<String> {
    let failures = runs.iter().filter_map(Sweep::first_failed);
    let failed_rate = failures.map(|run| run.rate()).min()?;
    if failed_rate <= rate {
        return None;
    }
    let decisions = runs.iter().filter_map(|sweep| {
        let run = sweep.run_at(failed_rate)?;
        Some(run.assessment.decision())
    });
    let higher = failed_rate.grouped();
    if decisions.min() == Some(Decision::Undecided) {
        return Some(format!(", while {higher} is undecided"));
    }
    Some(match count_passes(runs, failed_rate) {
        0 => format!(", but {higher} passes in none"),
        passed => format!(", but {higher} passes in only {passed}"),
    })
}

/// Describes where and for how long the sweeps measured `rate`. If a sweep didn't run that rate,
/// its first rate is described instead.
fn place_and_duration_at(sweeps: &[Sweep], rate: Rate) -> String {
    let mut runs = Vec::new();
    for sweep in sweeps {
        let run = sweep.run_at(rate).unwrap_or(sweep.first());
        runs.push(run);
    }
    place_and_duration(&runs)
}

/// The names of the first and the second set of a comparison, in quotes.
fn set_names(runs: &[Sweep]) -> Option<(String, String)> {
    let quoted = |run: &Sweep| format!("“{}”", run.set);
    Some((quoted(runs.first()?), quoted(runs.last()?)))
}

/// The figures of a comparison at one rate. The columns have the names that the headline uses.
pub(super) fn comparison_table(runs: &[Sweep], comparison: &Comparison, rate: Rate) -> Table {
    let (set_before, set_after) = set_names(runs).unwrap_or_default();
    let mut rows = Vec::new();
    for stored in comparison.figures().iter().filter(|row| row.rate == rate) {
        let shown = stored.for_people();
        let mut row = Row::default();
        row.push(
            &format!("at {}/s", rate.grouped()),
            shown.variant.qualify(&shown.figure),
        );
        row.push(&set_before, shown.before);
        row.push(&set_after, shown.after);
        row.push_optional("change", shown.change);
        row.push_outcome("verdict", shown.finding, Tone::of_finding(&stored.finding));
        rows.push(row);
    }
    Table::new(rows)
}

/// Says which sweep does best at a rate that all of them ran, as a clause.
fn ranking(sweeps: &[Sweep], rate: Rate) -> String {
    let passing: Vec<_> = sweeps
        .iter()
        .filter(|sweep| sweep.passes_at(rate))
        .collect();
    let has_objective = |sweep: &Sweep| !sweep.objective().is_empty();
    let passes = if !sweeps.iter().any(has_objective) {
        "is sustained"
    } else if sweeps
        .iter()
        .any(|sweep| sweep.fails_despite_objective(rate))
    {
        "is sustained and meets the objective"
    } else if passing.iter().all(|sweep| has_objective(sweep)) {
        "meets the objective"
    } else {
        "passes"
    };

    let clause = match passing.as_slice() {
        [] => format!("none {passes}"),
        [only] => format!("only {} {passes}", only.full_name()),
        some if some.len() < sweeps.len() => {
            format!("{} of {} sweeps pass", some.len(), sweeps.len())
        }
        all => match ranking_by_p99(all, rate) {
            Some(clause) => return clause,
            None => format!("each {passes}"),
        },
    };
    let mut reasons = sweeps
        .iter()
        .filter_map(|sweep| sweep.run_at(rate)?.assessment.undecided_reason());
    match reasons.next() {
        Some(reason) => undecided(&clause, reason.clause()),
        None => clause,
    }
}

fn undecided(claim: &str, reason: &str) -> String {
    format!("it is undecided whether {claim}, since {reason}")
}

/// Compares the two sweeps with the lowest p99, as a clause; `None` if any sweep has no p99.
fn ranking_by_p99(passing: &[&Sweep], rate: Rate) -> Option<String> {
    let difference = Difference::of_best_two(Figure::Percentile(99.0), passing, rate)?;
    let both = both_names(&difference.lowest.name, &difference.highest.name);
    let best = difference.lowest.full_name();
    let runs = [
        difference.lowest.run_at(rate)?,
        difference.highest.run_at(rate)?,
    ];
    if !difference.is_large() {
        return Some(format!("{both} have about the same p99"));
    }
    let claim = format!("{best} has the lowest p99");
    if difference.is_beyond_noise() {
        return Some(claim);
    }

    let reason = if runs.iter().any(|run| run.measured.fleet.is_some()) {
        "noise or the hosts' clocks may explain the difference"
    } else if runs
        .iter()
        .any(|run| run.measured.confidence_intervals.is_empty())
    {
        // Early releases stored no intervals.
        "the noise is unknown"
    } else {
        DoubtKind::TooShort.clause()
    };
    Some(undecided(&claim, reason))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::{sweep_of, uncertain_fleet, with_p99};
    use crate::results::result::StepReport;

    /// The ranking of a run whose p99 is 250 ms, and one of about 500 ms.
    fn ranking_against(slow: &StepReport) -> String {
        let info = crate::fixtures::info_with_objective(&[]);
        let a = sweep_of("a", [&with_p99(240, 250, Some(260))], &info);
        let b = sweep_of("b", [slow], &info);
        ranking_by_p99(&[&a, &b], slow.rate).unwrap()
    }

    #[test]
    fn a_difference_that_the_clocks_may_explain_has_no_winner() {
        let mut slow = with_p99(490, 500, Some(510));

        slow.fleet = Some(uncertain_fleet(10));
        assert_eq!(ranking_against(&slow), "a has the lowest p99");

        slow.fleet = Some(uncertain_fleet(300));
        assert!(ranking_against(&slow).contains("since noise or the hosts' clocks"));
    }

    #[test]
    fn results_without_intervals_are_not_called_too_short() {
        let mut slow = with_p99(490, 500, Some(510));
        slow.confidence_intervals.clear();

        assert_eq!(
            ranking_against(&slow),
            "it is undecided whether a has the lowest p99, since the noise is unknown"
        );
    }
}
