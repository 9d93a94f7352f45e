//! One side of a comparison: several runs of the same sweep.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::point::{is_run_of, variants_beside};
use super::{Point, is_mixed};
use crate::base::units::Rate;
use crate::judge::gates::Gates;
use crate::judge::run::Run;
use crate::judge::sweep::Sweep;
use crate::results::experiment::{Experiment, Figures, Finder, LostRun, Unfinished, why_partial};
use crate::results::read_error::ReadError;
use crate::results::result::{Outcome, StepReport};
use crate::results::scope::Scope;
use crate::results::settings::{Settings, differing_settings, display_name, refit_note};
use crate::spec::info::RunInfo;
use crate::spec::variant::{Variant, distinct};

/// Runs of the same sweep, or of the sweeps of a bench with several variants.
#[derive(Clone, Debug, Default)]
pub(crate) struct RunSet {
    /// The rates of each run.
    pub(super) runs: Vec<Vec<Run>>,
    /// The number of further runs that have no results.
    pub(super) unfinished: usize,
    pub(super) records: Records,
    /// Notes on the results that were left out of the set.
    pub(super) notes: Vec<String>,
}

/// What the records of a set's commands say beyond their results.
#[derive(Clone, Debug, Default)]
pub(super) struct Records {
    pub(super) unfinished: Option<Unfinished>,
    /// Why runs have no results, in words.
    pub(super) why_partial: Option<String>,
    pub(super) is_outdated: bool,
    pub(super) is_damaged: bool,
    lost_runs: Vec<LostRun>,
    /// The first check that fails one of the commands, in words.
    pub(super) failed_check: Option<String>,
}

impl Records {
    fn of(experiments: &[Experiment]) -> Self {
        let mut checks = experiments
            .iter()
            .flat_map(|experiment| Gates::check(experiment, experiments.len() > 1).unmet);
        Self {
            unfinished: Unfinished::of_all(experiments),
            why_partial: why_partial(experiments),
            is_outdated: experiments.iter().any(|one| one.is_outdated),
            is_damaged: experiments.iter().any(|one| !one.damage.is_empty()),
            lost_runs: experiments.iter().flat_map(Experiment::lost_runs).collect(),
            failed_check: checks.find_map(|check| check.failure()),
        }
    }
}

/// The number of sweeps that should have results. A variant that was deleted as a whole doesn't
/// count, just like a deleted rate.
fn expected_sweeps(experiment: &Experiment) -> usize {
    let planned = &experiment.record.sweeps;
    if !matches!(experiment.unfinished(), Some(Unfinished::Deleted { .. })) {
        return planned.len();
    }
    if experiment.sweeps.is_empty() {
        return 0;
    }
    let missing = experiment.missing_variants();
    planned
        .iter()
        .filter(|sweep| !missing.contains(&sweep.variant))
        .count()
}

impl RunSet {
    /// Splits a list of paths at its commas, unless the whole text names an existing path.
    pub(crate) fn paths(names: &str) -> Vec<PathBuf> {
        if Path::new(names).exists() {
            vec![names.into()]
        } else {
            names.split(',').map(PathBuf::from).collect()
        }
    }

    /// Reads the runs in these directories, or in their subdirectories.
    ///
    /// # Errors
    /// If a directory has no results, or they can't be read.
    pub(crate) fn below(given: &[PathBuf]) -> Result<Self, ReadError> {
        let finder = Finder {
            figures: Figures::OnlyFinished,
        };
        let mut experiments = Vec::new();
        for directory in given {
            experiments.extend(finder.require(directory)?);
        }
        Self::of(&experiments)
    }

    /// The finished runs of these experiments.
    ///
    /// # Errors
    /// If a run occurs twice, or runs on Delta and on Kafka would count as repetitions.
    fn of(experiments: &[Experiment]) -> Result<Self, ReadError> {
        let mut set = Self {
            records: Records::of(experiments),
            notes: distinct(experiments.iter().flat_map(Experiment::all_notes)),
            ..Self::default()
        };
        let mut seen = BTreeSet::new();
        let mut sweeps = experiments
            .iter()
            .flat_map(Sweep::all_of)
            .collect::<Vec<_>>();
        sweeps.retain(|sweep| !sweep.finished.is_empty());
        for sweep in sweeps {
            let directory = &sweep.directory;
            let canonical = directory
                .canonicalize()
                .unwrap_or_else(|_| directory.clone());
            let is_new = seen.insert(canonical);
            if !is_new {
                return Err(ReadError::GivenTwice(directory.clone()));
            }
            set.runs.push(sweep.finished);
        }
        let planned: usize = experiments.iter().map(expected_sweeps).sum();
        set.unfinished = planned - set.runs.len();

        for variant in set.variants_beside(&set) {
            let rates = set.runs_of(&variant).flatten();
            if is_mixed(rates.map(|rate| rate.measured.has_store())) {
                return Err(ReadError::MixedTransports);
            }
        }
        Ok(set)
    }

    pub(crate) fn from_sweeps(sweeps: &[Sweep]) -> Self {
        Self {
            runs: sweeps.iter().map(|sweep| sweep.rates.clone()).collect(),
            ..Self::default()
        }
    }

    /// The number of runs. With several variants, the variant with the fewest counts.
    pub(crate) fn len(&self) -> usize {
        let variants = self.variants_beside(self);
        let counts = variants.iter().map(|variant| self.runs_of(variant).count());
        counts.min().unwrap_or(0)
    }

    /// A warning if a result of this set was deleted.
    pub(crate) fn deletion_warning(&self) -> Option<String> {
        match &self.records.unfinished {
            Some(reason @ Unfinished::Deleted { .. }) => {
                Some(format!("{reason}, so it isn't compared"))
            }
            _ => None,
        }
    }

    /// What each run was made with.
    fn infos(&self) -> Vec<&RunInfo> {
        let first_rates = self.runs.iter().filter_map(|run| run.first());
        first_rates.map(|rate| &rate.info).collect()
    }

    /// The variants into which this set is divided when it is compared with `other`.
    pub(super) fn variants_beside(&self, other: &Self) -> Vec<Variant> {
        variants_beside(&self.infos(), &other.infos())
    }

    pub(super) fn has_variant(&self, variant: &Variant) -> bool {
        self.runs_of(variant).next().is_some()
    }

    /// Whether this set has one of the variants of `other`.
    pub(super) fn has_variant_of(&self, other: &Self) -> bool {
        let variants = other.variants_beside(self);
        variants.iter().any(|variant| self.has_variant(variant))
    }

    /// The points of this set when it is compared with `other`, lowest rate first.
    pub(super) fn points_beside(&self, other: &Self) -> Vec<Point> {
        let variants = self.variants_beside(other);
        let mut points = Vec::new();
        for rate in self.rates() {
            points.extend(
                variants
                    .iter()
                    .cloned()
                    .map(|variant| Point { rate, variant }),
            );
        }
        points.retain(|point| !self.at(point).is_empty());
        points
    }

    pub(super) fn runs_of(&self, variant: &Variant) -> impl Iterator<Item = &Vec<Run>> {
        self.runs
            .iter()
            .filter(|run| run.iter().all(|rate| is_run_of(variant, &rate.info)))
    }

    /// The results of all rates in all runs.
    pub(super) fn steps(&self) -> impl Iterator<Item = &StepReport> {
        self.runs.iter().flatten().map(|rate| &rate.measured)
    }

    /// The result at `point` of each run that has this point.
    pub(super) fn at(&self, point: &Point) -> Vec<&Run> {
        self.runs_of(&point.variant)
            .filter_map(|run| run.iter().find(|stored| stored.rate() == point.rate))
            .collect()
    }

    pub(super) fn rates(&self) -> BTreeSet<Rate> {
        self.steps().map(|step| step.rate).collect()
    }

    /// Whether runs were lossy, but did nothing worse than to duplicate messages.
    pub(super) fn has_only_duplicates(&self) -> bool {
        let worst = StepReport::worst_lossy(self.steps());
        self.records.lost_runs.is_empty()
            && worst.is_some_and(|step| step.consumer.has_only_duplicates())
    }

    /// A line for each rate at which runs were lossy.
    pub(super) fn losses(&self) -> Vec<String> {
        let fault = if self.has_only_duplicates() {
            "duplicated"
        } else {
            "lost, duplicated or reordered"
        };
        let lost_runs = self.records.lost_runs.iter();
        let mut lines: Vec<_> = lost_runs.map(|run| run.error.clone()).collect();
        for point in self.points_beside(self) {
            let runs = self.at(&point);
            let lossy = runs
                .iter()
                .filter(|run| run.outcome() == Outcome::Lossy)
                .count();
            if lossy > 0 {
                lines.push(format!(
                    "{point}: {lossy} of {} new runs {fault} messages",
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
            .map(|result| result.info.origin.begun.as_str())
            .filter(|time| !time.is_empty())
    }

    /// The settings of each run.
    pub(super) fn settings(&self) -> Vec<Settings> {
        self.runs
            .iter()
            .filter_map(|run| run.first())
            .map(Run::settings)
            .collect()
    }

    /// Why this set can't be compared with another one: the settings that differ, one line for
    /// each.
    pub(crate) fn differences_from(&self, other: &Self) -> Vec<String> {
        differences(&self.settings(), &other.settings())
    }
}

/// The settings that differ between runs that would be compared, with their values.
fn differences(before: &[Settings], after: &[Settings]) -> Vec<String> {
    let infos_before: Vec<_> = before.iter().map(|run| &run.info).collect();
    let infos_after: Vec<_> = after.iter().map(|run| &run.info).collect();
    let mut common = variants_beside(&infos_before, &infos_after);
    common.retain(|variant| !settings_of(variant, after).is_empty());
    if common.is_empty() {
        let [before, after] = [infos_before, infos_after].map(|infos| {
            distinct(infos.iter().map(|info| info.origin.variant.to_text())).join(", ")
        });
        return vec![format!(
            "they have no variant in common: [{before}] against [{after}]"
        )];
    }

    let mut lines = Vec::new();
    for variant in &common {
        let before = settings_of(variant, before);
        let after = settings_of(variant, after);
        lines.extend(differences_of_all(&before, &after));
    }
    distinct(lines)
}

fn settings_of(variant: &Variant, runs: &[Settings]) -> Vec<Settings> {
    let own = runs.iter().filter(|run| is_run_of(variant, &run.info));
    own.cloned().collect()
}

/// The settings that aren't the same in all runs of both sets, with their values.
fn differences_of_all(before: &[Settings], after: &[Settings]) -> Vec<String> {
    let all_runs = [before, after].concat();
    let mut names = differing_settings(&all_runs, Scope::Figures);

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
