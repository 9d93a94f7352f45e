//! One side of a comparison: several runs of the same sweep.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::{Point, is_mixed};
use crate::analysis::intervals::{distinct_intervals, span_intervals};
use crate::analysis::ownership::RunDirectories;
use crate::analysis::settings::{differing_settings, display_name, refit_note};
use crate::analysis::{RateResult, ReadError, Settings, Sweep, Upgrade};
use crate::model::config::CommitInterval;
use crate::model::result::{Outcome, RunInfo, StepReport};
use crate::model::units::Rate;

/// Runs of the same sweep, or of the sweeps of a bench with several commit intervals.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunSet {
    /// The rates of each run.
    pub(super) runs: Vec<Vec<RateResult>>,
    /// The number of further runs that have no results.
    pub(super) unfinished: usize,
    /// Whether some run is outdated: a later bench began in its directory, but finished no rate.
    pub(super) is_outdated: bool,
    /// Notes on the results that were left out of the set.
    pub(super) notes: Vec<String>,
}

impl RunSet {
    /// Reads the runs in `DIR,DIR,…`: directories with results, or those of `bench --repeat`, which
    /// have a subdirectory for each run.
    ///
    /// # Errors
    /// If a directory has no results, or they can't be read.
    pub(crate) fn named(names: &str, upgrade: Upgrade) -> Result<Self, ReadError> {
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
    pub(crate) fn below(given: &[PathBuf], upgrade: Upgrade) -> Result<Self, ReadError> {
        let found = given
            .iter()
            .map(|directory| RunDirectories::find(directory))
            .collect::<Result<Vec<_>, _>>()?;
        let directories: Vec<_> = found
            .iter()
            .flat_map(|runs| runs.directories.clone())
            .collect();

        let mut set = Self::read(&directories, upgrade)?;
        for runs in found {
            set.unfinished += runs.unfinished;
            set.is_outdated |= runs.is_outdated;
            set.notes.extend(runs.notes);
        }

        if is_mixed(set.steps().map(StepReport::has_store)) {
            return Err(ReadError::MixedTransports);
        }
        Ok(set)
    }

    /// Reads the run in each of these directories.
    ///
    /// # Errors
    /// If a directory is given twice, has no results, or can't be read.
    pub(crate) fn read(directories: &[PathBuf], upgrade: Upgrade) -> Result<Self, ReadError> {
        let mut seen = BTreeSet::new();
        let mut runs = Vec::new();
        for directory in directories {
            let canonical = directory
                .canonicalize()
                .unwrap_or_else(|_| directory.clone());
            let is_new = seen.insert(canonical);
            if !is_new {
                return Err(ReadError::GivenTwice(directory.clone()));
            }
            let rates = RateResult::read_directory(directory, upgrade)?.rates;
            runs.push(rates);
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

    /// The number of runs. With several commit intervals, the interval with the fewest counts.
    pub(crate) fn len(&self) -> usize {
        let intervals = self.intervals_beside(self).into_iter();
        let counts = intervals.map(|interval| self.runs_with(interval).count());
        counts.min().unwrap_or(0)
    }

    /// What each run was made with.
    fn infos(&self) -> impl Iterator<Item = &RunInfo> {
        let first_rates = self.runs.iter().filter_map(|run| run.first());
        first_rates.map(|rate| &rate.run)
    }

    /// The commit intervals by which this set is divided when it is compared with `other`. If
    /// neither set has several intervals, the only item is `None`, which stands for all runs.
    pub(super) fn intervals_beside(&self, other: &Self) -> Vec<Option<CommitInterval>> {
        if !span_intervals(self.infos()) && !span_intervals(other.infos()) {
            return vec![None];
        }
        distinct_intervals(self.infos())
            .into_iter()
            .map(Some)
            .collect()
    }

    pub(super) fn shares_interval_with(&self, other: &Self) -> bool {
        let others = other.intervals_beside(self);
        let own = self.intervals_beside(other);
        own.iter().any(|interval| others.contains(interval))
    }

    /// The points of this set when it is compared with `other`, lowest rate first.
    pub(super) fn points_beside(&self, other: &Self) -> Vec<Point> {
        let intervals = self.intervals_beside(other);
        let mut points = Vec::new();
        for rate in self.rates() {
            points.extend(intervals.iter().map(|&interval| Point { rate, interval }));
        }
        points.retain(|&point| !self.at(point).is_empty());
        points
    }

    /// The runs with this commit interval, or all runs for `None`.
    pub(super) fn runs_with(
        &self,
        interval: Option<CommitInterval>,
    ) -> impl Iterator<Item = &Vec<RateResult>> {
        self.runs.iter().filter(move |run| {
            let own = run.first().map(|rate| rate.run.run.commit_interval);
            interval.is_none() || own == interval
        })
    }

    /// The results of all rates in all runs.
    pub(super) fn steps(&self) -> impl Iterator<Item = &StepReport> {
        self.runs.iter().flatten().map(|rate| &rate.result)
    }

    /// The result at `point` of each run that has this point.
    pub(super) fn at(&self, point: Point) -> Vec<&StepReport> {
        self.runs_with(point.interval)
            .filter_map(|run| run.iter().find(|stored| stored.result.rate == point.rate))
            .map(|stored| &stored.result)
            .collect()
    }

    pub(super) fn rates(&self) -> BTreeSet<Rate> {
        self.steps().map(|step| step.rate).collect()
    }

    /// A line for each rate at which runs were lossy.
    pub(super) fn losses(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for point in self.points_beside(self) {
            let runs = self.at(point);
            let lossy = runs
                .iter()
                .filter(|run| run.verdict.outcome == Outcome::Lossy)
                .count();
            if lossy > 0 {
                lines.push(format!(
                    "{point}: {lossy} of {} new runs lost, duplicated or reordered messages",
                    runs.len()
                ));
            }
        }
        lines
    }

    /// Whether all runs of this set began before any run of `other`. Runs that record no start time
    /// are ignored.
    pub(super) fn ran_before(&self, other: &Self) -> bool {
        match (self.start_times().max(), other.start_times().min()) {
            (Some(own_last), Some(other_first)) => own_last < other_first,
            _ => false,
        }
    }

    /// When the runs began, as texts that sort by time.
    fn start_times(&self) -> impl Iterator<Item = &str> {
        self.runs
            .iter()
            .flatten()
            .map(|result| result.run.begun.as_str())
            .filter(|time| !time.is_empty())
    }

    /// The settings of each run.
    pub(super) fn settings(&self) -> Vec<Settings> {
        self.runs
            .iter()
            .filter_map(|run| run.first())
            .map(RateResult::settings)
            .collect()
    }

    /// Why this set can't be compared with another one: the settings that differ, one line for
    /// each.
    pub(crate) fn differences_from(&self, other: &Self) -> Vec<String> {
        differences(&self.settings(), &other.settings())
    }

    /// Why this set can't be compared with planned runs of these settings and rates, as far as that
    /// is known before they are made. `infos` has the settings for each commit interval.
    pub(crate) fn differences_from_planned(
        &self,
        infos: &[&RunInfo],
        rates: &[Rate],
    ) -> Vec<String> {
        let mut baseline = self.settings();
        // Planned runs have no `Server` header yet, so the baseline's header isn't compared.
        for settings in &mut baseline {
            settings.missing.settings.push("store_server");
        }

        let planned: Vec<_> = infos.iter().copied().map(Settings::planned).collect();
        let mut lines = differences(&baseline, &planned);
        if !rates.iter().any(|rate| self.rates().contains(rate)) {
            lines.push("they have no rate in common".to_owned());
        }
        lines
    }
}

/// The settings that differ between runs that would be compared, with their values.
fn differences(before: &[Settings], after: &[Settings]) -> Vec<String> {
    let has_several = |set: &[Settings]| span_intervals(set.iter().map(|run| &run.info));
    if !has_several(before) && !has_several(after) {
        return differences_of_all(before, after);
    }

    let mut common = distinct_intervals(before.iter().map(|run| &run.info));
    common.retain(|&interval| !with_interval(after, interval).is_empty());
    if common.is_empty() {
        return vec!["they have no commit interval in common".to_owned()];
    }

    let mut lines = Vec::new();
    for interval in common {
        let before = with_interval(before, interval);
        let after = with_interval(after, interval);
        for line in differences_of_all(&before, &after) {
            if !lines.contains(&line) {
                lines.push(line);
            }
        }
    }
    lines
}

fn with_interval(runs: &[Settings], interval: CommitInterval) -> Vec<Settings> {
    let has_it = |run: &&Settings| run.info.run.commit_interval == interval;
    runs.iter().filter(has_it).cloned().collect()
}

/// The settings that aren't the same in all runs of both sets, with their values.
fn differences_of_all(before: &[Settings], after: &[Settings]) -> Vec<String> {
    let all_runs = [before, after].concat();
    let mut names = differing_settings(&all_runs, Settings::retain_comparable);

    let mut lines = Vec::new();
    if let Some(refit) = refit_note(&all_runs) {
        // The note explains why the model's figures differ, so they aren't listed one by one.
        lines.push(refit);
        names.retain(|name| !name.starts_with("store_model.operations") && name != "store_server");
    }
    for name in names {
        lines.push(format!(
            "{}: {} before, {} after",
            display_name(&name),
            values_of(&name, before),
            values_of(&name, after)
        ));
    }
    lines
}

/// The distinct values that a setting has in these runs, joined by "or".
fn values_of(setting: &str, runs: &[Settings]) -> String {
    let mut values = Vec::new();
    for run in runs {
        let value = run.by_name().remove(setting);
        values.push(value.unwrap_or_else(|| "not set".to_owned()));
    }
    values.sort();
    values.dedup();
    values.join(" or ")
}
