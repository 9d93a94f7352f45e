//! The results that one report is about: read, arranged for their [`Kind`], and judged.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::judge::choice::are_candidates;
use crate::judge::conclusion::Conclusion;
use crate::judge::costs::pair_with_kafka;
use crate::judge::currency::is_unpriced;
use crate::judge::kind::{Kind, are_two_transports};
use crate::judge::naming::name_by_settings;
use crate::judge::sweep::Sweep;
use crate::judge::variants::{group_by_variant, is_store_beside_kafka, one_sweep_for_each};
use crate::results::experiment::{Experiment, Figures, Finder};
use crate::results::read_error::ReadError;
use crate::spec::assertion::Assertion;
use crate::spec::setting::Setting;
use crate::spec::variant::{VariedOption, distinct};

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
        unify_currency(&mut sweeps);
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
        let kind = match shown.as_slice() {
            [only] => Kind::of_command(only.record.command, &sweeps),
            _ => Kind::of_several(&sweeps, &set_sizes),
        };
        if matches!(kind, Kind::Variants) && shown.len() > 1 && are_two_transports(&sweeps) {
            // Separate benches have varied nothing themselves.
            for sweep in &mut sweeps {
                let transport = sweep.first().measured.transport;
                sweep.variant.options = vec![VariedOption::transport(transport)];
            }
        }
        match kind {
            Kind::Variants => sweeps = arranged_variants(sweeps),
            Kind::SideBySide | Kind::Comparison(_) => name_by_settings(&mut sweeps),
            Kind::Sweep | Kind::Capacity(_) | Kind::Runs => {}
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

/// Reports all sweeps in dollars if any of them uses dollars, so that their costs can be compared.
fn unify_currency(sweeps: &mut [Sweep]) {
    let has_dollars = sweeps.iter().map(Sweep::first).any(|run| {
        let server = run.measured.producer.store_server.as_deref();
        run.shows_dollars || !is_unpriced(&run.info, server)
    });
    for run in sweeps.iter_mut().flat_map(|sweep| &mut sweep.rates) {
        run.shows_dollars = has_dollars;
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

/// One sweep for each variant, under the name that the answer calls it by.
fn arranged_variants(runs: Vec<Sweep>) -> Vec<Sweep> {
    let mut sweeps = one_sweep_for_each(runs);
    if is_store_beside_kafka(&sweeps) {
        sweeps.sort_by_key(|sweep| !sweep.first().measured.has_store());
        for sweep in &mut sweeps {
            let subject = sweep.first().subject();
            sweep.name = subject.trim_start_matches("the ").to_owned();
        }
    }
    if are_candidates(&sweeps) {
        arrange_candidates(&mut sweeps);
    }
    sweeps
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
