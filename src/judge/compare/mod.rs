//! Compares two sets of runs, rate by rate and figure by figure. If a bench ran several variants,
//! each is compared with the same variant of the other set.

mod gate;
mod notes;
mod point;
mod ranks;
mod run_set;
mod samples;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use strum::Display;

use crate::base::amounts::without_signed_zero;
use crate::base::units::Rate;
use crate::cost::COMMIT_TOLERANCE;
use crate::judge::doubt::DoubtKind;
use crate::judge::run::Run;
use crate::judge::welch::{LEVEL, LogRatio, MIN_RUNS, holm};
use crate::results::record::ComparedFigure;
use crate::spec::figure::Figure;
use point::Point;
use samples::{NotComparable, RateRuns, all_sustained, count_sustained, geometric_mean};

pub(crate) use gate::{Limit, RunCount, fail_on_message};
pub(crate) use run_set::RunSet;

/// The figures that are compared for each rate.
const FIGURES: [Figure; 4] = [
    Figure::Percentile(50.0),
    Figure::Percentile(99.0),
    Figure::Achieved,
    Figure::Cost,
];
/// Relative differences up to this size are ignored, even if they are significant.
const MIN_DIFFERENCE: f64 = 0.01;

/// Why two sets of runs can't be compared.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CompareError {
    #[error("the two sets have no rate in common")]
    NoCommonRate,
    #[error("the two sets have no variant in common; give the directory of one variant of each")]
    NoCommonVariant,
    #[error(
        "--fail-on '{0}' can't be checked, because the cost of the client deltalake holds only at \
         the pace of its run; leave that limit out"
    )]
    CostOfAgingClient(Limit),
    #[error(
        "--fail-on needs at least {MIN_RUNS} runs a side, but {}; use --repeat {MIN_RUNS}",
        .shortfalls.join(" and ")
    )]
    TooFewRuns {
        /// A phrase for each set that is too small, such as `the baseline has 2`.
        shortfalls: Vec<String>,
    },
}

/// The conclusion about a difference.
#[derive(Clone, Copy, Debug, Display, strum::EnumString, PartialEq, Eq)]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Finding {
    Better,
    Worse,
    Indistinguishable,
    #[strum(to_string = "can't tell")]
    TooFewRuns,
}

impl Finding {
    /// The finding if no difference is significant.
    fn without_difference(runs: &RateRuns) -> Self {
        if runs.are_enough() {
            Self::Indistinguishable
        } else {
            Self::TooFewRuns
        }
    }
}

/// A row of the table.
pub(crate) struct Row {
    pub(crate) point: Point,
    /// `None` in the row that shows in how many runs the rate is sustained.
    figure: Option<Figure>,
    pub(crate) before: String,
    pub(crate) after: String,
    /// `None` if either set has only one run, and in rows without a figure.
    ratio: Option<LogRatio>,
    /// Relative differences up to this size don't count.
    min_difference: f64,
    /// The second set's mean divided by the first set's. Unlike `ratio`, it exists for single runs
    /// too.
    factor: Option<f64>,
    pub(crate) finding: Finding,
}

impl Row {
    /// The row of a figure. Whether its difference is significant is decided later, for all rows
    /// together.
    fn of_figure(figure: Figure, runs: &RateRuns) -> Result<Self, NotComparable> {
        let samples = runs.samples(figure)?;
        Ok(Self {
            point: runs.point.clone(),
            figure: Some(figure),
            before: shown_mean(figure, &runs.before, &samples.before),
            after: shown_mean(figure, &runs.after, &samples.after),
            ratio: LogRatio::new(&samples.before, &samples.after),
            min_difference: MIN_DIFFERENCE + samples.clock_share,
            factor: Some(samples.ratio()),
            finding: Finding::without_difference(runs),
        })
    }

    /// The row that shows how many runs sustain the rate. The sets differ if all runs of one set
    /// sustain the rate, and no run of the other does. With five runs in each set, that happens by
    /// chance once in 126 times at most.
    fn of_sustained_runs(runs: &RateRuns) -> Self {
        let sustained_before = count_sustained(&runs.before);
        let sustained_after = count_sustained(&runs.after);
        let finding = if !runs.are_enough() {
            Finding::TooFewRuns
        } else if all_sustained(&runs.before) && sustained_after == 0 {
            Finding::Worse
        } else if sustained_before == 0 && all_sustained(&runs.after) {
            Finding::Better
        } else {
            Finding::Indistinguishable
        };

        Self {
            point: runs.point.clone(),
            figure: None,
            before: format!("{sustained_before} of {}", runs.before.len()),
            after: format!("{sustained_after} of {}", runs.after.len()),
            ratio: None,
            min_difference: 0.0,
            factor: None,
            finding,
        }
    }

    pub(crate) fn name(&self) -> String {
        match self.figure {
            Some(figure) => figure.to_string(),
            None => "sustained".to_owned(),
        }
    }

    /// The change from the first set to the second, in percent.
    pub(crate) fn change(&self) -> Option<String> {
        self.factor.map(percent)
    }

    /// The 95 % confidence interval of the change.
    pub(crate) fn interval(&self) -> Option<String> {
        let [low, high] = self.ratio?.interval();
        Some(format!("{} to {}", percent(low), percent(high)))
    }
}

/// The comparison of two sets.
#[derive(Default)]
pub(crate) struct Comparison {
    /// A line for each rate at which the second set was lossy. A loss outweighs all other findings.
    pub(crate) losses: Vec<String>,
    /// Whether those `losses` are nothing worse than duplicates.
    has_only_duplicates: bool,
    pub(crate) rows: Vec<Row>,
    pub(crate) notes: Vec<String>,
    /// The limits of `--fail-on` that the second set exceeds, or that can't be checked.
    pub(crate) failures: Vec<String>,
    /// Whether all `failures` are limits that the hosts' clocks can't resolve.
    is_left_open_by_clocks: bool,
    limits: Vec<Limit>,
}

impl Comparison {
    /// Compares the rates that both sets have. `limits` come from `--fail-on`.
    ///
    /// # Errors
    /// If the sets have no rate or no variant in common, or a limit doesn't apply to their client.
    pub(crate) fn new(
        before: &RunSet,
        after: &RunSet,
        limits: &[Limit],
    ) -> Result<Self, CompareError> {
        Limit::refuse_cost_of_aging_client(limits, [before, after])?;
        if !before.has_variant_of(after) || !after.has_variant_of(before) {
            return Err(CompareError::NoCommonVariant);
        }
        let mut comparison = Self {
            losses: after.losses(),
            has_only_duplicates: after.has_only_duplicates(),
            notes: notes::on_sets(before, after),
            ..Self::default()
        };
        for point in before.points_beside(after) {
            comparison.add_rate(&RateRuns::new(&point, before, after));
        }
        if comparison.rows.is_empty() {
            return Err(CompareError::NoCommonRate);
        }

        comparison.find_differences();
        comparison.check(before, after, limits);
        Ok(comparison)
    }

    /// The rows in the form in which old records store them. Outputs show them
    /// [`ComparedFigure::for_people`].
    pub(crate) fn figures(&self) -> Vec<ComparedFigure> {
        let figures = self.rows.iter().map(|row| ComparedFigure {
            variant: row.point.variant.clone(),
            rate: row.point.rate,
            figure: row.name(),
            before: row.before.clone(),
            after: row.after.clone(),
            change: row.change(),
            interval: row.interval(),
            finding: row.finding.to_string(),
        });
        figures.collect()
    }

    /// Adds the rows and the notes of one rate.
    fn add_rate(&mut self, runs: &RateRuns) {
        let point = &runs.point;
        if runs.after.is_empty() {
            self.notes
                .push(format!("{point} is in the first set alone"));
            return;
        }
        self.notes.extend(notes::on_rate(runs));

        if !all_sustained(&runs.before) || !all_sustained(&runs.after) {
            self.rows.push(Row::of_sustained_runs(runs));
        }
        for figure in FIGURES {
            match Row::of_figure(figure, runs) {
                Ok(mut row) => {
                    // A bill with all commits is calculated, and so is less exact.
                    if figure == Figure::Cost
                        && runs.iter().any(|run| run.measured.fewer_commits.is_some())
                    {
                        row.min_difference = COMMIT_TOLERANCE;
                        self.notes.push(format!(
                            "{point}: some runs made fewer commits than the priced store would, so \
                             their cost is calculated"
                        ));
                    }
                    self.rows.push(row);
                }
                Err(reason) => {
                    let note = format!("{point}: {figure} is not compared: {reason}");
                    self.notes.push(note);
                }
            }
        }
    }

    /// Finds the significant differences, adjusted for the number of comparisons.
    fn find_differences(&mut self) {
        struct Candidate<'a> {
            row: &'a mut Row,
            finding_if_significant: Finding,
        }

        let mut candidates = Vec::new();
        let mut p_values = Vec::new();
        for row in &mut self.rows {
            if row.finding == Finding::Indistinguishable
                && let Some(figure) = row.figure
                && let Some(ratio) = row.ratio
            {
                let is_higher = ratio.ratio() > 1.0;
                let finding_if_significant = if is_higher == figure.is_better_higher() {
                    Finding::Better
                } else {
                    Finding::Worse
                };
                p_values.push(ratio.p_value(row.min_difference));
                candidates.push(Candidate {
                    row,
                    finding_if_significant,
                });
            }
        }

        for (candidate, p_value) in candidates.into_iter().zip(holm(&p_values)) {
            if p_value < LEVEL {
                candidate.row.finding = candidate.finding_if_significant;
            }
        }
    }

    fn rows_with(&self, finding: Finding) -> impl Iterator<Item = &Row> {
        self.rows.iter().filter(move |row| row.finding == finding)
    }

    fn has(&self, finding: Finding) -> bool {
        self.rows.iter().any(|row| row.finding == finding)
    }

    /// The highest rate at which a figure is worse. If none is worse, the highest rate at which a
    /// figure is better. If nothing differs, the highest rate that was compared.
    pub(crate) fn deciding_rate(&self) -> Option<Rate> {
        let last_worse = self.rows_with(Finding::Worse).last();
        let last_better = self.rows_with(Finding::Better).last();
        let row = last_worse.or(last_better).or(self.rows.last())?;
        Some(row.point.rate)
    }

    /// Whether the second set is better; `None` if it is neither better nor worse, or both.
    pub(crate) fn is_better(&self) -> Option<bool> {
        let is_better = self.has(Finding::Better);
        let is_worse = self.has(Finding::Worse);
        if is_better == is_worse {
            return None;
        }
        Some(is_better)
    }

    /// Why it is undecided whether the sets differ; `None` if the comparison has a result.
    pub(crate) fn undecided_reason(&self) -> Option<DoubtKind> {
        if !self.losses.is_empty() || self.has(Finding::Worse) {
            return None;
        }
        if self.is_left_open_by_clocks {
            return Some(DoubtKind::Clocks);
        }
        let has_result = !self.failures.is_empty() || self.has(Finding::Better);
        (!has_result && self.has(Finding::TooFewRuns)).then_some(DoubtKind::FewRuns)
    }

    /// The findings, with these names for the sets. If the comparison is undecided, the sentence
    /// lacks the reason.
    pub(crate) fn claim(&self, before: &str, after: &str) -> String {
        if self.undecided_reason().is_some() {
            return format!("{after} may differ from {before}.");
        }
        let changes = self.changes_in_words();
        if !self.losses.is_empty() {
            let fault = if self.has_only_duplicates {
                "duplicated"
            } else {
                "lost, duplicated or reordered"
            };
            format!("In {after}, messages were {fault}.")
        } else if !self.failures.is_empty() && !self.has(Finding::Worse) {
            format!("Compared with {before}, {after} fails a limit.")
        } else if !changes.is_empty() {
            format!("Compared with {before}, {after} is {changes}.")
        } else {
            format!("No significant difference between {before} and {after}.")
        }
    }

    /// The findings in a sentence, with these names for the sets.
    pub(crate) fn verdict(&self, before: &str, after: &str) -> String {
        let claim = self.claim(before, after);
        match self.undecided_reason() {
            Some(reason) => reason.qualify(&claim),
            None => claim,
        }
    }

    /// The significant changes, such as "worse in p99, but better in cost"; empty if none.
    fn changes_in_words(&self) -> String {
        let mut clauses = Vec::new();
        for finding in [Finding::Worse, Finding::Better] {
            let mut names: Vec<_> = self.rows_with(finding).map(Row::name).collect();
            names.sort();
            names.dedup();
            if !names.is_empty() {
                clauses.push(format!("{finding} in {}", names.join(", ")));
            }
        }
        clauses.join(", but ")
    }
}

impl ComparedFigure {
    /// The row with the words and the forms of numbers that all other tables have.
    pub(crate) fn for_people(&self) -> Self {
        let mean = |text: &String| self.mean_for_people(text).unwrap_or_else(|| text.clone());
        let finding = match self.finding.parse() {
            Ok(Finding::TooFewRuns) => "undecided",
            _ => &self.finding,
        };
        Self {
            finding: finding.to_owned(),
            before: mean(&self.before),
            after: mean(&self.after),
            change: self.change.as_deref().map(without_signed_zero),
            interval: self.interval.as_deref().map(without_signed_zero),
            ..self.clone()
        }
    }

    /// Returns `None` if the text is no value of a figure, as in the row of sustained runs.
    fn mean_for_people(&self, text: &str) -> Option<String> {
        let unit = self.figure.parse::<Figure>().ok()?.unit();
        let number = text.trim_start_matches('~');
        let mark = text.strip_suffix(number)?;
        let value = unit.parse(number).ok()?;
        Some(format!("{mark}{}", unit.show_in_table(value)))
    }
}

/// The mean of a figure's `values`, as text. It is marked if the figure is in doubt in any run.
fn shown_mean(figure: Figure, runs: &[&Run], values: &[f64]) -> String {
    let mut marks = runs.iter().map(|run| figure.mark(run));
    let mark = marks.find(|mark| !mark.is_empty()).unwrap_or_default();
    let mean = figure.unit().show_with_decimals(geometric_mean(values));
    format!("{mark}{mean}")
}

/// A ratio as a change in percent: 1.25 is `+25.0 %`.
fn percent(ratio: f64) -> String {
    format!("{:+.1} %", (ratio - 1.0) * 100.0)
}

/// Whether some of the values are true and others are false.
fn is_mixed(values: impl Iterator<Item = bool>) -> bool {
    let distinct: BTreeSet<_> = values.collect();
    distinct.len() > 1
}
