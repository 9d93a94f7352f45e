//! The results that one report is about. Their [`Kind`] selects the answer and the main chart. The
//! record of a single command gives the kind. The results of several commands are related by their
//! settings.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::judge::choice::are_candidates;
use crate::judge::compare::{Comparison, RunSet};
use crate::judge::conclusion::Conclusion;
use crate::judge::costs::pair_with_kafka;
use crate::judge::currency;
use crate::judge::naming::name_by_settings;
use crate::judge::search::Found;
use crate::judge::sweep::{Sweep, span_variants};
use crate::judge::variants::{group_by_variant, one_sweep_for_each};
use crate::results::experiment::{Experiment, Figures, Finder};
use crate::results::files::ownership::Origin;
use crate::results::read_error::ReadError;
use crate::results::record::CommandKind;
use crate::results::scope::Scope;
use crate::results::settings::{differing_settings, is_same_workload};
use crate::spec::assertion::Assertion;
use crate::spec::setting::Setting;
use crate::spec::variant::distinct;

/// How the sweeps of a result set relate to each other.
pub(crate) enum Kind {
    /// One rate or several.
    Sweep,
    /// A search for the capacity, with what it found.
    Capacity(Option<Found>),
    /// Several runs of the same sweep.
    Runs,
    /// Two sets of runs.
    Comparison(Comparison),
    /// The same workload on Delta and on Kafka.
    Transports,
    /// The variants of a bench.
    Variants,
    /// Sweeps that differ in any other way, such as in their store.
    SideBySide,
}

impl Kind {
    /// Whether the sweeps stand for one bench. The other kinds compare or search, and so expect
    /// some runs to fail.
    pub(crate) fn is_bench(&self) -> bool {
        matches!(
            self,
            Self::Sweep | Self::Runs | Self::Transports | Self::Variants
        )
    }

    /// The kind of the `sweeps` of one command.
    fn of_command(command: CommandKind, sweeps: &[Sweep]) -> Self {
        match (command, sweeps) {
            (CommandKind::Capacity, [only]) => Self::Capacity(only.capacity),
            (_, [_]) => Self::Sweep,
            _ if span_variants(sweeps.iter().map(Sweep::info)) => Self::Variants,
            _ => Self::Runs,
        }
    }

    /// Relates the sweeps of several commands. `set_sizes` says how many sweeps each directory has
    /// that the user gave.
    fn of_several(sweeps: &[Sweep], set_sizes: &[usize]) -> Self {
        if let [first_size, _] = set_sizes {
            let (before, after) = sweeps.split_at(*first_size);
            if let Some(comparison) = compare_runs(before, after) {
                return Self::Comparison(comparison);
            }
        }
        if distinct(sweeps.iter().map(|sweep| sweep.objective())).len() > 1 {
            return Self::SideBySide;
        }

        let is_one_bench =
            distinct(sweeps.iter().map(|sweep| Origin::of(sweep.info()).key())).len() == 1;
        let is_repeated = set_sizes.len() == 1 && is_set_of_runs(sweeps);
        if span_variants(sweeps.iter().map(Sweep::info)) && (is_one_bench || is_repeated) {
            Self::Variants
        } else if are_two_transports(sweeps) {
            Self::Transports
        } else if is_repeated {
            Self::Runs
        } else {
            Self::SideBySide
        }
    }
}

/// Whether the sweeps are the same workload on two transports.
fn are_two_transports(sweeps: &[Sweep]) -> bool {
    let [a, b] = sweeps else {
        return false;
    };
    a.first().measured.transport != b.first().measured.transport
        && is_same_workload(&a.rates[0].info, &b.rates[0].info)
}

/// Whether the sweeps agree in all settings that have an effect on the figures.
fn have_same_settings(sweeps: &[Sweep]) -> bool {
    let settings: Vec<_> = sweeps
        .iter()
        .map(|sweep| sweep.rates[0].settings())
        .collect();
    differing_settings(&settings, Scope::Figures).is_empty()
}

/// Whether the sweeps are repetitions of one bench, which may have several variants. They must be
/// grouped by variant.
fn is_set_of_runs(sweeps: &[Sweep]) -> bool {
    let has_variants = span_variants(sweeps.iter().map(Sweep::info));
    let groups: Vec<_> = sweeps
        .chunk_by(|a, b| !has_variants || a.variant == b.variant)
        .collect();
    sweeps.len() > groups.len() && groups.into_iter().all(have_same_settings)
}

/// Compares two sets of sweeps, if each consists of repeated runs and they have a rate in common.
fn compare_runs(before: &[Sweep], after: &[Sweep]) -> Option<Comparison> {
    if !is_set_of_runs(before) || !is_set_of_runs(after) {
        return None;
    }
    let before = RunSet::from_sweeps(before);
    let after = RunSet::from_sweeps(after);
    Comparison::new(&before, &after, &[]).ok()
}

pub(crate) struct ResultSet {
    pub(crate) sweeps: Vec<Sweep>,
    pub(crate) kind: Kind,
    pub(crate) conclusion: Conclusion,
}

impl ResultSet {
    /// Reads the results in these directories, or in their subdirectories.
    ///
    /// # Errors
    /// If a directory has no results, they can't be read, or their objective can't be judged.
    pub(crate) fn read(given: &[PathBuf]) -> Result<Self, ReadError> {
        let finder = Finder {
            figures: Figures::AlsoPartial,
        };
        let mut sets = Vec::new();
        for directory in given {
            sets.push(finder.require(directory)?);
        }
        let sets: Vec<_> = sets.iter().map(Vec::as_slice).collect();
        let results = Self::new(given, &sets);
        refuse_cost_of_aging_client(&results.sweeps)?;
        Ok(results)
    }

    /// The results of one command.
    pub(crate) fn of(experiment: &Experiment) -> Self {
        let given = std::slice::from_ref(&experiment.directory);
        Self::new(given, &[std::slice::from_ref(experiment)])
    }

    /// Arranges the results of `sets`, which has the experiments of each directory in `given`.
    fn new(given: &[PathBuf], sets: &[&[Experiment]]) -> Self {
        let experiments: Vec<_> = sets.iter().copied().flatten().collect();
        let named = named_sweeps(given, sets);
        let set_sizes: Vec<_> = named.iter().map(Vec::len).collect();
        let mut sweeps: Vec<_> = named.into_iter().flatten().collect();
        currency::unify(&mut sweeps);
        if let Some(first) = sweeps.first_mut() {
            let notes = experiments.iter().flat_map(|experiment| {
                experiment
                    .note_on_build()
                    .into_iter()
                    .chain(experiment.all_notes())
            });
            first.notes.extend(distinct(notes));
        }

        let shown: Vec<_> = experiments
            .iter()
            .filter(|experiment| experiment.has(Figures::AlsoPartial))
            .collect();
        let mut kind = match shown.as_slice() {
            [only] => Kind::of_command(only.record.command, &sweeps),
            _ => Kind::of_several(&sweeps, &set_sizes),
        };
        if matches!(kind, Kind::Variants) {
            sweeps = one_sweep_for_each(sweeps);
            if sweeps
                .iter()
                .all(|sweep| sweep.variant.has_only(Setting::Transport))
            {
                kind = Kind::Transports;
            }
        }
        match kind {
            Kind::Transports => arrange_transports(&mut sweeps),
            Kind::SideBySide | Kind::Comparison(_) => name_by_settings(&mut sweeps),
            Kind::Sweep | Kind::Capacity(_) | Kind::Runs | Kind::Variants => {}
        }
        if matches!(kind, Kind::Variants | Kind::Transports) && are_candidates(&sweeps) {
            arrange_candidates(&mut sweeps);
        }
        assign_families(&mut sweeps, &kind);
        Self::concluded(kind, sweeps, sets)
    }

    /// Labels and judges the arranged `sweeps`, which come from the experiments of `sets`.
    pub(crate) fn concluded(kind: Kind, mut sweeps: Vec<Sweep>, sets: &[&[Experiment]]) -> Self {
        let is_alone = sweeps.len() == 1;
        for sweep in &mut sweeps {
            sweep.label = match kind {
                _ if is_alone => None,
                Kind::Runs => Some(format!("run {}", sweep.name)),
                _ => Some(sweep.name.clone()),
            };
        }
        pair_with_kafka(&mut sweeps);
        let conclusion = Conclusion::new(sets, &kind, &sweeps);
        Self {
            sweeps,
            kind,
            conclusion,
        }
    }

    /// Whether each rate of each variant is the worst of several repeated runs.
    pub(crate) fn shows_worst_runs(&self) -> bool {
        self.sweeps.iter().any(|sweep| sweep.has_worst_runs)
    }
}

/// Whether a client that ages ran without our own beside it.
fn has_only_aging_client(sweeps: &[Sweep]) -> bool {
    let has_ours = sweeps
        .iter()
        .any(|sweep| sweep.info().spec.queue().is_some());
    !has_ours && sweeps.iter().any(|sweep| sweep.first().measured.ages())
}

fn refuse_cost_of_aging_client(sweeps: &[Sweep]) -> Result<(), ReadError> {
    if !has_only_aging_client(sweeps) {
        return Ok(());
    }
    for sweep in sweeps {
        let limits_cost = sweep.objective().iter().any(Assertion::is_about_cost);
        if limits_cost && sweep.first().measured.ages() {
            return Err(ReadError::CostOfAgingClient(sweep.directory.clone()));
        }
    }
    Ok(())
}

/// The sweeps of each set that have figures, named after their directories.
fn named_sweeps(given: &[PathBuf], sets: &[&[Experiment]]) -> Vec<Vec<Sweep>> {
    let mut directories = Vec::new();
    let mut named = Vec::new();
    for (&experiments, set_name) in sets.iter().zip(distinct_names(given)) {
        let mut set = Vec::new();
        for experiment in experiments {
            for mut sweep in Sweep::all_of(experiment) {
                sweep.set.clone_from(&set_name);
                directories.push(sweep.directory.clone());
                set.push(sweep);
            }
        }
        named.push(set);
    }

    for (sweep, name) in named.iter_mut().flatten().zip(distinct_names(&directories)) {
        sweep.name = name;
    }
    for set in &mut named {
        group_by_variant(set);
    }
    named
}

/// Makes each sweep a family of its own, except that repetitions form one.
fn assign_families(sweeps: &mut [Sweep], kind: &Kind) {
    for index in 1..sweeps.len() {
        let previous = &sweeps[index - 1];
        let is_like_previous = match kind {
            Kind::Comparison(_) => previous.series(sweeps) == sweeps[index].series(sweeps),
            Kind::Runs => true,
            _ => false,
        };
        sweeps[index].family = if is_like_previous {
            previous.family
        } else {
            previous.family + 1
        };
    }
}

/// Puts the store's sweep before Kafka's, and names each sweep after what carried its messages.
fn arrange_transports(sweeps: &mut [Sweep]) {
    let [store, kafka] = sweeps else {
        return;
    };
    if kafka.first().measured.has_store() {
        std::mem::swap(store, kafka);
    }

    for sweep in [store, kafka] {
        let subject = sweep.first().subject();
        sweep.name = subject.trim_start_matches("the ").to_owned();
        sweep.is_named_by_interval = false;
    }
}

/// Names each sweep after its client or Kafka, followed by what else was varied. All of them show
/// dollars, since the choice among them depends on those.
fn arrange_candidates(sweeps: &mut [Sweep]) {
    for sweep in sweeps {
        let run = sweep.first();
        let mut name = run.system();
        if run.measured.has_store() && sweep.carries_topic() {
            name += &format!(" on {}", run.name());
        }
        let others = sweep
            .variant
            .without(Setting::Client)
            .without(Setting::Transport);
        sweep.name = others.qualify(&name);
        sweep.is_named_by_interval = false;
        for run in &mut sweep.rates {
            run.shows_dollars = true;
        }
    }
}

/// The shortest ends of the paths that tell them apart, such as `before/3` and `after/3`.
fn distinct_names(directories: &[PathBuf]) -> Vec<String> {
    // A directory that was given as `.` has a name only in its absolute path.
    let paths: Vec<_> = directories
        .iter()
        .map(|directory| std::path::absolute(directory).unwrap_or_else(|_| directory.clone()))
        .collect();
    let depths = paths.iter().map(|path| path.iter().count());
    for length in 1..=depths.max().unwrap_or(0) {
        let names: Vec<_> = paths.iter().map(|path| end_of(path, length)).collect();
        if BTreeSet::from_iter(&names).len() == names.len() {
            return names;
        }
    }
    directories
        .iter()
        .map(|directory| directory.display().to_string())
        .collect()
}

/// The last `length` components of a path.
fn end_of(path: &Path, length: usize) -> String {
    let skipped = path.iter().count().saturating_sub(length);
    let end: PathBuf = path.iter().skip(skipped).collect();
    end.display().to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_is_named_by_as_little_of_its_path_as_tells_it_apart() {
        let names = |paths: [&str; 2]| distinct_names(&paths.map(PathBuf::from));

        assert_eq!(names(["/x/before", "/x/after"]), ["before", "after"]);
        assert_eq!(names(["/x/a/3", "/x/b/3"]), ["a/3", "b/3"]);
        assert_eq!(names(["a", "a"]), ["a", "a"]);
    }
}
