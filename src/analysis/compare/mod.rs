//! Two sets of runs compared, rate by rate and figure by figure.

mod gate;
mod ranks;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use strum::Display;

use super::figure::{Figure, Unit};
use super::settings::{for_users, later_kafka_defaults, refit_between};
use super::welch::{LEVEL, LogRatio, MIN_RUNS, holm};
use super::{RateResult, RunDirectories, Settings, Sweep, Upgrade, differing};
use crate::model::result::{Outcome, RunInfo};
use crate::model::units::Rate;

pub(crate) use gate::Limit;

/// The figures that are compared for each rate.
const FIGURES: [Figure; 4] = [
    Figure::Percentile(50.0),
    Figure::Percentile(99.0),
    Figure::Achieved,
    Figure::Cost,
];
/// Relative differences up to this size are ignored, even if they are significant.
const MIN_DIFFERENCE: f64 = 0.01;

/// Runs of the same sweep.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunSet {
    /// The rates of each run.
    runs: Vec<Vec<RateResult>>,
    /// The number of further runs that have no results.
    unfinished: usize,
    /// Whether some run is outdated: a later bench began there, but finished no rate.
    is_outdated: bool,
    /// Notes on the results that were left out of the set.
    notes: Vec<String>,
}

impl RunSet {
    /// Reads the runs in `DIR,DIR,…`: directories with results, or those of `bench --repeat`, which
    /// have a subdirectory for each run.
    ///
    /// # Errors
    /// One line, if a directory has no results or they can't be read.
    pub(crate) fn named(names: &str, upgrade: Upgrade) -> Result<Self, String> {
        Self::below(&Self::paths(names), upgrade)
    }

    /// Splits a list of paths at its commas, unless the whole text names an existing path.
    pub(crate) fn paths(names: &str) -> Vec<PathBuf> {
        if Path::new(names).exists() {
            vec![names.into()]
        } else {
            names.split(',').map(PathBuf::from).collect()
        }
    }

    /// Reads the runs in these directories, or in their subdirectories.
    pub(crate) fn below(given: &[PathBuf], upgrade: Upgrade) -> Result<Self, String> {
        let found = given
            .iter()
            .map(|directory| RunDirectories::find(directory))
            .collect::<Result<Vec<_>, _>>()?;
        let mut set = Self::read(
            &Vec::from_iter(found.iter().flat_map(|runs| runs.directories.clone())),
            upgrade,
        )?;
        for runs in found {
            set.unfinished += runs.unfinished;
            set.is_outdated |= runs.is_outdated;
            set.notes.extend(runs.notes);
        }
        match set.runs.iter().flatten().map(|run| run.result.has_store()).collect::<BTreeSet<_>>().len() {
            2 => {
                Err("these results are of Delta and of Kafka; compare their directories `delta`, or `kafka`"
                    .to_owned())
            }
            _ => Ok(set),
        }
    }

    /// Reads the run in each of these directories.
    ///
    /// # Errors
    /// One line, if a directory has no results or they can't be read.
    pub(crate) fn read(directories: &[PathBuf], upgrade: Upgrade) -> Result<Self, String> {
        let mut seen = BTreeSet::new();
        let mut runs = Vec::new();
        for directory in directories {
            if !seen.insert(
                directory
                    .canonicalize()
                    .unwrap_or_else(|_| directory.clone()),
            ) {
                return Err(format!("{} is given twice", directory.display()));
            }
            runs.push(RateResult::read_directory(directory, upgrade)?.0);
        }
        Ok(Self {
            runs,
            ..Self::default()
        })
    }

    pub(crate) fn from_sweeps(sweeps: &[Sweep]) -> Self {
        Self {
            runs: sweeps.iter().map(|sweep| sweep.rates.clone()).collect(),
            ..Self::default()
        }
    }

    /// The number of runs.
    pub(crate) fn len(&self) -> usize {
        self.runs.len()
    }

    fn at_rate(&self, rate: Rate) -> Vec<&RateResult> {
        self.runs
            .iter()
            .filter_map(|run| run.iter().find(|result| result.result.rate == rate))
            .collect()
    }

    fn rates(&self) -> BTreeSet<Rate> {
        self.runs
            .iter()
            .flatten()
            .map(|result| result.result.rate)
            .collect()
    }

    /// A line for each rate at which runs were lossy.
    fn losses(&self) -> Vec<String> {
        let at_rate = |rate| {
            let runs = self.at_rate(rate);
            let lossy = runs
                .iter()
                .filter(|run| run.result.verdict.outcome == Outcome::Lossy)
                .count();
            (lossy > 0).then(|| {
                format!(
                    "rate {rate}: {lossy} of {} new runs lost, duplicated or reordered messages",
                    runs.len()
                )
            })
        };
        self.rates().into_iter().filter_map(at_rate).collect()
    }

    /// When the set's first and last runs began, as text that sorts by time.
    fn begun(&self) -> Option<[&str; 2]> {
        let begun = || {
            self.runs
                .iter()
                .flatten()
                .map(|result| result.run.begun.as_str())
                .filter(|at| !at.is_empty())
        };
        Some([begun().min()?, begun().max()?])
    }

    /// The settings of each run.
    fn settings(&self) -> Vec<Settings> {
        self.runs
            .iter()
            .filter_map(|run| Some(run.first()?.settings()))
            .collect()
    }

    /// Why this set can't be compared with another one: the settings that differ, one line for
    /// each.
    pub(crate) fn differences_from(&self, other: &Self) -> Vec<String> {
        differences(&self.settings(), &other.settings())
    }

    /// Why this set can't be compared with planned runs of these settings and rates, as far as that
    /// is known before they are made.
    pub(crate) fn differences_from_planned(&self, info: &RunInfo, rates: &[Rate]) -> Vec<String> {
        let mut mine = self.settings();
        // Planned runs have no `Server` header yet, so the baseline's is left out of the comparison.
        for settings in &mut mine {
            settings.missing.settings.push("store_server");
        }
        let mut differences_from = differences(&mine, &[Settings::planned(info)]);
        if !rates.iter().any(|rate| self.rates().contains(rate)) {
            differences_from.push("they have no rate in common".to_owned());
        }
        differences_from
    }
}

/// The settings that aren't the same in all runs of both sets, with their values.
fn differences(before: &[Settings], after: &[Settings]) -> Vec<String> {
    let with_values = |name: String| {
        let [before, after] = [before, after].map(|runs| {
            let values = runs.iter().map(|run| {
                run.by_name()
                    .remove(&name)
                    .unwrap_or_else(|| "not set".to_owned())
            });
            Vec::from_iter(BTreeSet::from_iter(values)).join(" or ")
        });
        format!("{}: {before} before, {after} after", for_users(&name))
    };
    let all = [before, after].concat();
    let mut names = differing(&all, Settings::retain_comparable);
    let refit = refit_between(&all);
    if refit.is_some() {
        // One sentence says more than each of the model's figures.
        names.retain(|name| !name.starts_with("store_model.operations") && name != "store_server");
    }
    refit
        .into_iter()
        .chain(names.into_iter().map(with_values))
        .collect()
}

/// The conclusion about a difference.
#[derive(Clone, Copy, Debug, Display, PartialEq, Eq)]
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
    fn without_difference(has_enough_runs: bool) -> Self {
        if has_enough_runs {
            Self::Indistinguishable
        } else {
            Self::TooFewRuns
        }
    }
}

/// A row of the table.
pub(crate) struct Row {
    pub(crate) rate: Rate,
    /// `None` in the row that shows in how many runs the rate is sustained.
    figure: Option<Figure>,
    pub(crate) before: String,
    pub(crate) after: String,
    /// `None` if either set has only one run, and in rows without a figure.
    ratio: Option<LogRatio>,
    /// The least relative difference that counts.
    least: f64,
    /// The second set's mean divided by the first set's. Unlike `ratio`, it exists for single runs
    /// too.
    factor: Option<f64>,
    pub(crate) finding: Finding,
}

impl Row {
    pub(crate) fn name(&self) -> String {
        self.figure
            .map_or_else(|| "sustained".to_owned(), |figure| figure.to_string())
    }

    /// The change from the first set to the second, in percent.
    pub(crate) fn change(&self) -> Option<String> {
        self.factor.map(percent)
    }

    /// The 95 % confidence interval of the change.
    pub(crate) fn interval(&self) -> Option<String> {
        self.ratio
            .map(|ratio| ratio.interval().map(percent).join(" to "))
    }
}

/// The comparison of two sets.
#[derive(Default)]
pub(crate) struct Comparison {
    /// The rates at which the second set was lossy, which outweigh all else.
    pub(crate) losses: Vec<String>,
    pub(crate) rows: Vec<Row>,
    pub(crate) notes: Vec<String>,
    /// The limits of `--fail-on` that the second set exceeds, or that can't be checked.
    pub(crate) failures: Vec<String>,
    limits: Vec<Limit>,
}

impl Comparison {
    /// Compares the rates that both sets have. `limits` come from `--fail-on`.
    ///
    /// # Errors
    /// One line, if the sets have no rate in common.
    pub(crate) fn new(before: &RunSet, after: &RunSet, limits: &[Limit]) -> Result<Self, String> {
        let mut comparison = Self {
            losses: after.losses(),
            notes: notes(before, after),
            ..Self::default()
        };
        for rate in before.rates() {
            let sides = [before, after].map(|set| set.at_rate(rate));
            if sides[1].is_empty() {
                comparison
                    .notes
                    .push(format!("rate {rate} is in the first set alone"));
                continue;
            }
            let discoveries = sides
                .iter()
                .flatten()
                .filter_map(|run| run.result.consumer.discovery.as_ref());
            if discoveries
                .map(|found| found.notified > found.polled)
                .collect::<BTreeSet<_>>()
                .len()
                > 1
            {
                comparison.notes.push(format!(
                    "rate {rate}: some runs found commits by notification, others by polling"
                ));
            }
            if sides
                .iter()
                .flatten()
                .map(|run| run.result.has_steady_state())
                .collect::<BTreeSet<_>>()
                .len()
                > 1
            {
                comparison.notes.push(format!(
                    "rate {rate}: only some costs are of the steady state; the others include the start"
                ));
            }
            let has_enough = sides.iter().all(|runs| runs.len() >= MIN_RUNS);
            comparison
                .rows
                .extend(Sustained::new(&sides).row(rate, has_enough));
            for figure in FIGURES {
                comparison.add(rate, figure, &sides, has_enough);
            }
        }
        if comparison.rows.is_empty() {
            return Err("the two sets have no rate in common".to_owned());
        }
        comparison.find_differences();
        comparison.check(before, after, limits);
        Ok(comparison)
    }

    fn add(&mut self, rate: Rate, figure: Figure, sides: &[Vec<&RateResult>; 2], has_enough: bool) {
        let values = match values(figure, sides) {
            Ok(values) => values,
            Err(why) => {
                return self
                    .notes
                    .push(format!("rate {rate}: {figure} is not compared: {why}"));
            }
        };
        let before = shown_mean(figure, &sides[0], &values[0]);
        let after = shown_mean(figure, &sides[1], &values[1]);
        let factor = Some(geometric_mean(&values[1]) / geometric_mean(&values[0]));
        let least = MIN_DIFFERENCE + clock_share(figure, sides, &values);
        let ratio = LogRatio::new(&values[0], &values[1]);
        let finding = Finding::without_difference(has_enough);
        self.rows.push(Row {
            rate,
            figure: Some(figure),
            before,
            after,
            ratio,
            least,
            factor,
            finding,
        });
    }

    /// Finds the significant differences, adjusted for the number of comparisons.
    fn find_differences(&mut self) {
        let rows = self
            .rows
            .iter_mut()
            .filter(|row| row.finding == Finding::Indistinguishable);
        let compared: Vec<_> = rows
            .filter_map(|row| Some((row.figure?, row.ratio?, row.least, &mut row.finding)))
            .collect();
        let p_values: Vec<_> = compared
            .iter()
            .map(|(_, ratio, least, _)| ratio.p_value(*least))
            .collect();
        for ((figure, ratio, _, finding), p) in compared.into_iter().zip(holm(&p_values)) {
            if p < LEVEL {
                let is_better = (ratio.ratio() > 1.0) == figure.is_better_higher();
                *finding = if is_better {
                    Finding::Better
                } else {
                    Finding::Worse
                };
            }
        }
    }

    fn found(&self, finding: Finding) -> impl Iterator<Item = &Row> {
        self.rows.iter().filter(move |row| row.finding == finding)
    }

    /// The highest rate at which something is worse, or else better, or else the highest of all.
    pub(super) fn deciding_rate(&self) -> Option<Rate> {
        let changed = self
            .found(Finding::Better)
            .chain(self.found(Finding::Worse));
        changed.last().or(self.rows.last()).map(|row| row.rate)
    }

    /// Whether the second set is better; `None` if it is neither better nor worse, or both.
    pub(super) fn is_better(&self) -> Option<bool> {
        let [better, worse] =
            [Finding::Better, Finding::Worse].map(|finding| self.found(finding).next().is_some());
        (better != worse).then_some(better)
    }

    /// The findings in a sentence, with these names for the sets.
    pub(crate) fn verdict(&self, before: &str, after: &str) -> String {
        let changes = [Finding::Worse, Finding::Better]
            .into_iter()
            .filter_map(|finding| {
                let names =
                    Vec::from_iter(self.found(finding).map(Row::name).collect::<BTreeSet<_>>());
                (!names.is_empty()).then(|| format!("{finding} in {}", names.join(", ")))
            });
        match changes.collect::<Vec<_>>().join(", but ") {
            _ if !self.losses.is_empty() => {
                format!("In {after}, messages were lost, duplicated or reordered.")
            }
            _ if !self.failures.is_empty() && self.found(Finding::Worse).next().is_none() => {
                format!("Compared with {before}, {after} fails a limit.")
            }
            changes if !changes.is_empty() => {
                format!("Compared with {before}, {after} is {changes}.")
            }
            _ if self.found(Finding::TooFewRuns).next().is_some() => {
                format!("Too few runs to compare {after} with {before}.")
            }
            _ => format!("No significant difference between {before} and {after}."),
        }
    }
}

/// The mean of a figure's `values` in these runs. It is marked if the figure is in doubt in any.
fn shown_mean(figure: Figure, runs: &[&RateResult], values: &[f64]) -> String {
    let mut marks = runs.iter().map(|run| figure.mark(&run.result));
    let mark = marks.find(|mark| !mark.is_empty()).unwrap_or_default();
    let mean = figure.unit().show_rounded(geometric_mean(values));
    format!("{mark}{mean}")
}

fn geometric_mean(values: &[f64]) -> f64 {
    (values.iter().map(|value| value.ln()).sum::<f64>() / values.len() as f64).exp()
}

/// The relative difference between two sets that the clocks of their hosts could account for.
fn clock_share(figure: Figure, sides: &[Vec<&RateResult>; 2], values: &[Vec<f64>; 2]) -> f64 {
    let worst = |runs: &Vec<&RateResult>| {
        runs.iter()
            .filter_map(|run| run.result.uncertainty_seconds())
            .fold(0.0, f64::max)
    };
    if figure.unit() == Unit::Seconds {
        sides.iter().map(worst).sum::<f64>() / geometric_mean(&values[0])
    } else {
        0.0
    }
}

fn percent(ratio: f64) -> String {
    format!("{:+.1} %", (ratio - 1.0) * 100.0)
}

/// The figure in each run of both sets. Fails if a run doesn't have it: the others alone would be
/// misleading.
fn values(figure: Figure, sides: &[Vec<&RateResult>; 2]) -> Result<[Vec<f64>; 2], String> {
    let has_bills = sides.iter().flatten().all(|run| run.result.bill.is_some());
    let of_run = |result: &&RateResult| {
        if let Some(gap) = figure.gap(&result.result) {
            return Err(format!("{gap} in a run"));
        }
        let mut value = figure.value(&result.result)?;
        if figure == Figure::Cost && !has_bills {
            value = result.result.cost.usd_per_month() + result.result.polling_usd();
        }
        if value > 0.0 {
            Ok(value)
        } else {
            Err("it is 0 in a run".to_owned())
        }
    };
    let of_side = |runs: &Vec<&RateResult>| runs.iter().map(of_run).collect::<Result<Vec<_>, _>>();
    Ok([of_side(&sides[0])?, of_side(&sides[1])?])
}

/// In how many runs of each set a rate is sustained, and the number of runs.
struct Sustained([(usize, usize); 2]);

impl Sustained {
    fn new(sides: &[Vec<&RateResult>; 2]) -> Self {
        let is_sustained =
            |result: &&&RateResult| result.result.verdict.outcome == Outcome::Sustained;
        Self(
            sides
                .each_ref()
                .map(|runs| (runs.iter().filter(is_sustained).count(), runs.len())),
        )
    }

    /// The row of the table; `None` if the rate is sustained in all runs. There is a difference if
    /// all runs of one set sustain the rate and none of the other. With five runs in each set, that
    /// happens by chance once in 126 times at most.
    fn row(&self, rate: Rate, has_enough: bool) -> Option<Row> {
        let [(before, of_before), (after, of_after)] = self.0;
        if before == of_before && after == of_after {
            return None;
        }
        let finding = if has_enough && before == of_before && after == 0 {
            Finding::Worse
        } else if has_enough && before == 0 && after == of_after {
            Finding::Better
        } else {
            Finding::without_difference(has_enough)
        };
        let [before, after] = self
            .0
            .map(|(sustained, runs)| format!("{sustained} of {runs}"));
        Some(Row {
            rate,
            figure: None,
            before,
            after,
            ratio: None,
            least: 0.0,
            factor: None,
            finding,
        })
    }
}

/// Notes that help to interpret the comparison of two sets.
fn notes(before: &RunSet, after: &RunSet) -> Vec<String> {
    let differences_from = before.differences_from(after);
    let mut notes = Vec::from_iter(
        (!differences_from.is_empty())
            .then(|| format!("made differently: {}", differences_from.join("; "))),
    );
    notes.extend(before.notes.iter().chain(&after.notes).cloned());
    let defaults = Vec::from_iter(later_kafka_defaults(
        &[before.settings(), after.settings()].concat(),
    ));
    if !defaults.is_empty() {
        notes.push(format!(
            "the builds differ in Kafka's client: only the newer spreads partitions over clients, and sets {}",
            defaults.join(", ")
        ));
    }
    let is_steady = |set: &RunSet| {
        set.runs
            .iter()
            .flatten()
            .any(|rate| rate.result.producer.steady_load.is_some())
    };
    if is_steady(before) != is_steady(after) {
        notes.push(
            "the cost of one set includes the start and end of its runs, and is higher for that"
                .to_owned(),
        );
    }
    let runs = [before, after]
        .into_iter()
        .flat_map(|set| set.runs.iter().flatten());
    if runs
        .map(|rate| rate.result.bill.is_some())
        .collect::<BTreeSet<_>>()
        .len()
        > 1
    {
        notes.push(
            "the cost leaves out stored log entries, checkpoints and calculated retention, which older results lack"
                .to_owned(),
        );
    }
    let mut results = before.runs.iter().chain(&after.runs).flatten();
    if results.any(|rate| rate.result.polling_usd() > 0.0) {
        notes
            .push("the cost includes an estimate of the polls that notifications saved".to_owned());
    }
    if before.len().min(after.len()) < MIN_RUNS {
        notes.push(format!(
            "with fewer than {MIN_RUNS} runs a side, a difference can't be told from noise; use `s3mq bench --repeat {MIN_RUNS}`"
        ));
    }
    if let (Some([first, last]), Some([other_first, other_last])) = (before.begun(), after.begun())
        && (last < other_first || other_last < first)
    {
        notes.push(
            "one set was run after the other: a change in the machine or the store could explain a difference; \
             alternate their runs to rule that out"
                .to_owned(),
        );
    }
    let new = after
        .rates()
        .difference(&before.rates())
        .map(Rate::to_string)
        .collect::<Vec<_>>()
        .join(", ");
    if !new.is_empty() {
        notes.push(format!("only the second set has the rate {new}"));
    }
    notes
}
