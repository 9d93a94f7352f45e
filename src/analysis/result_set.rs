//! The results that one report is about. Their files show which [`Kind`] of results they are, and
//! the kind selects the answer and the main chart.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::answer::currency;
use super::answer::{INTERVAL_HEADING, Side};
use super::interrupted::{Preference, rates_and_notes, runs_with_interrupted};
use super::intervals::{
    are_intervals_of_one_bench, distinct_intervals, lack_turns, one_sweep_for_each, span_intervals,
};
use super::naming::name_by_settings;
use super::rate_result::DirectoryResults;
use super::search::{Attempt, Found, Search};
use super::settings::{Settings, differing_settings, is_same_workload};
use super::{Answer, Comparison, RateResult, ReadError, RunContext, RunSet, Upgrade};
use crate::model::result::{RunInfo, StepReport};
use crate::model::units::Rate;

/// The results in one directory.
pub(crate) struct Sweep {
    /// The name that distinguishes this sweep from the others.
    pub(crate) name: String,
    /// The name that repeated runs share: that of the directory that the user gave, or of the
    /// setting in which they differ from other runs.
    pub(crate) set: String,
    /// The index of the sweep's colour, which the runs of a set and the candidates of a tuning
    /// share.
    pub(crate) colour: usize,
    /// The results, lowest rate first; never empty.
    pub(crate) rates: Vec<RateResult>,
    pub(crate) context: RunContext,
    /// Notes on the sweep's directory, such as on rates that were not finished.
    pub(crate) notes: Vec<String>,
}

impl Sweep {
    fn read(
        directory: &Path,
        name: String,
        set: String,
        upgrade: Upgrade,
        preference: Preference,
    ) -> Result<Self, ReadError> {
        let DirectoryResults { rates, mut notes } =
            rates_and_notes(directory, upgrade, preference)?;

        // An empty profile is accepted, because the oldest results don't name their build.
        let is_optimized = rates
            .iter()
            .all(|rate| matches!(rate.run.build_profile.as_str(), "release" | ""));
        if !is_optimized {
            notes.push(format!(
                "{} was measured by a build that isn't fully optimized; measure again with \
                 `cargo run --release`",
                directory.display()
            ));
        }

        // The context comes from the highest rate. If the sweep was resumed with another
        // objective, that rate has the later objective.
        let Some(highest) = rates.last() else {
            return Err(ReadError::NoResults(directory.to_owned()));
        };
        let context = RunContext::new(&highest.run);
        Ok(Self {
            name,
            set,
            colour: 0,
            rates,
            context,
            notes,
        })
    }

    pub(crate) fn steps(&self) -> impl Iterator<Item = &StepReport> {
        self.rates.iter().map(|rate| &rate.result)
    }

    pub(crate) fn step(&self, rate: Rate) -> Option<&StepReport> {
        self.steps().find(|step| step.rate == rate)
    }

    /// The settings of the lowest rate.
    pub(crate) fn info(&self) -> &RunInfo {
        &self.rates[0].run
    }

    /// The name that this sweep shares with its repetitions: that of its set, followed by its
    /// commit interval if the set has several.
    pub(crate) fn series(&self, sweeps: &[Self]) -> String {
        let own_set = sweeps.iter().filter(|sweep| sweep.set == self.set);
        if span_intervals(own_set.map(Self::info)) {
            format!("{}, {}", self.set, self.context.commits_name())
        } else {
            self.set.clone()
        }
    }

    /// Whether the sweep's bench had `--repeat`.
    fn is_repeated(&self) -> bool {
        let invocation = self.info().invocation.as_ref();
        invocation.is_some_and(|invocation| invocation.repeat.is_some())
    }

    /// The result of the lowest rate.
    pub(crate) fn first(&self) -> &StepReport {
        &self.rates[0].result
    }

    /// Whether these results on their own are a plain sweep, or a search for the capacity.
    fn kind(&self) -> Result<Kind, ReadError> {
        let attempts = match self.rates[0].file.parent() {
            Some(directory) => Attempt::read_all(directory)?,
            None => Vec::new(),
        };
        // Every result must match an attempt, because a later bench may have replaced the results
        // of a search.
        let is_search = self
            .steps()
            .all(|step| attempts.iter().any(|attempt| attempt.is_of(step)));
        if is_search {
            Ok(Kind::Capacity(Search::replay(&attempts)))
        } else {
            Ok(Kind::Sweep)
        }
    }

    /// This sweep as the only side of an answer, which needs no name.
    pub(super) fn side(&self) -> Side<'_> {
        self.named_side(None)
    }

    fn named_side(&self, name: Option<String>) -> Side<'_> {
        Side {
            name,
            steps: self.steps().collect(),
            context: &self.context,
        }
    }

    /// `name`, with the name of this sweep before it if there are several sweeps.
    pub(crate) fn name_of(&self, sweeps: &[Self], name: &str) -> String {
        if sweeps.len() > 1 {
            format!("{}: {name}", self.name)
        } else {
            name.to_owned()
        }
    }
}

/// How the sweeps of a result set relate to each other.
pub(crate) enum Kind {
    /// One rate or several.
    Sweep,
    /// A search for the capacity, with what it found.
    Capacity(Option<Found>),
    /// The candidates of `tune`, or other runs of one rate that differ only in how they commit.
    Tuning,
    /// Several runs of the same sweep.
    Runs,
    /// Two sets of runs.
    Comparison(Comparison),
    /// The same workload on Delta and on Kafka.
    Transports,
    /// The commit intervals of one bench, or sweeps that differ in any other way, such as in their
    /// store.
    SideBySide,
}

impl Kind {
    /// Detects the kind of `sweeps`. `sets` has their directories, grouped as the user gave them.
    fn detect(sets: &[Vec<PathBuf>], sweeps: &[Sweep]) -> Result<Self, ReadError> {
        if let [sweep] = sweeps {
            return sweep.kind();
        }

        let has_one_objective = sweeps
            .windows(2)
            .all(|pair| pair[0].context.objective == pair[1].context.objective);
        if has_one_objective {
            if are_two_transports(sweeps) {
                return Ok(Self::Transports);
            }
            if are_tuning_candidates(sweeps) {
                return Ok(Self::Tuning);
            }
            if sets.len() == 1 && are_repeated_runs(sweeps) {
                return Ok(Self::Runs);
            }
        }

        if let [first_set, _] = sets {
            let (before, after) = sweeps.split_at(first_set.len());
            if let Some(comparison) = compare_runs(before, after) {
                return Ok(Self::Comparison(comparison));
            }
        }
        Ok(Self::SideBySide)
    }
}

/// Whether the sweeps are the same workload on two transports.
fn are_two_transports(sweeps: &[Sweep]) -> bool {
    let [a, b] = sweeps else {
        return false;
    };
    a.first().transport != b.first().transport && is_same_workload(&a.rates[0].run, &b.rates[0].run)
}

/// Whether the sweeps all ran the same single rate, and differ only in how they commit.
fn are_tuning_candidates(sweeps: &[Sweep]) -> bool {
    let intervals: BTreeSet<_> = sweeps
        .iter()
        .map(|sweep| sweep.context.commits_name())
        .collect();
    let rates: BTreeSet<_> = sweeps
        .iter()
        .flat_map(Sweep::steps)
        .map(|step| step.rate)
        .collect();
    rates.len() == 1
        && intervals.len() == sweeps.len()
        && have_same_settings(sweeps, Settings::retain_untuned)
}

fn are_repeated_runs(sweeps: &[Sweep]) -> bool {
    sweeps.len() > 1 && have_same_settings(sweeps, Settings::retain_comparable)
}

/// Whether the sweeps agree in all settings that `retain` keeps.
fn have_same_settings(sweeps: &[Sweep], retain: fn(&mut Settings)) -> bool {
    let settings: Vec<_> = sweeps
        .iter()
        .map(|sweep| sweep.rates[0].settings())
        .collect();
    differing_settings(&settings, retain).is_empty()
}

/// Whether the sweeps are repetitions of one bench, which may have several commit intervals.
fn is_set_of_runs(sweeps: &[Sweep]) -> bool {
    let settings = sweeps.iter().map(Sweep::info);
    if !span_intervals(settings.clone()) {
        return are_repeated_runs(sweeps);
    }
    sweeps.len() > distinct_intervals(settings).len()
        && have_same_settings(sweeps, Settings::retain_untuned)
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

/// Whether a command has run everything that it meant to run.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Completion {
    Finished,
    /// The command failed or was interrupted, so its results are partial.
    EndedEarly,
}

impl Completion {
    /// The completion of a command whose runs had this result.
    pub(crate) fn of<E>(result: &Result<(), E>) -> Self {
        match result {
            Ok(()) => Self::Finished,
            Err(_) => Self::EndedEarly,
        }
    }
}

pub(crate) struct ResultSet {
    pub(crate) sweeps: Vec<Sweep>,
    pub(crate) kind: Kind,
    /// Whether the command that made the results ended early.
    pub(crate) is_partial: bool,
}

impl ResultSet {
    /// Reads the results in these directories, or in their subdirectories.
    ///
    /// # Errors
    /// If a directory has no results, or they can't be read.
    pub(crate) fn read(given: &[PathBuf], upgrade: Upgrade) -> Result<Self, ReadError> {
        let found = given
            .iter()
            .map(|directory| runs_with_interrupted(directory, upgrade))
            .collect::<Result<Vec<_>, _>>()?;
        let sets: Vec<_> = found.iter().map(|runs| runs.directories.clone()).collect();

        let mut results = Self::from_sets(given, &sets, upgrade, Preference::Finished)?;
        for runs in found {
            results.is_partial |= runs.unfinished > 0;
            if let Some(first_sweep) = results.sweeps.first_mut() {
                first_sweep.notes.extend(runs.notes);
            }
        }
        Ok(results)
    }

    /// Reads the results that one command wrote to `directories`, in or below `output_dir`.
    ///
    /// # Errors
    /// One line, if the results can't be read.
    pub(crate) fn from_command(
        output_dir: &Path,
        directories: &[PathBuf],
        upgrade: Upgrade,
        completion: Completion,
    ) -> Result<Self, ReadError> {
        let preference = match completion {
            Completion::Finished => Preference::Finished,
            Completion::EndedEarly => Preference::Latest,
        };
        let given = [output_dir.to_owned()];
        let sets = [directories.to_vec()];

        let mut results = Self::from_sets(&given, &sets, upgrade, preference)?;
        results.is_partial |= completion == Completion::EndedEarly;
        Ok(results)
    }

    /// Reads the sweeps in `sets`, which has the directories of the runs for each path in `given`.
    fn from_sets(
        given: &[PathBuf],
        sets: &[Vec<PathBuf>],
        upgrade: Upgrade,
        preference: Preference,
    ) -> Result<Self, ReadError> {
        let mut sweep_names = distinct_names(&sets.concat()).into_iter();
        let mut sweeps = Vec::new();
        for (directories, set_name) in sets.iter().zip(distinct_names(given)) {
            let mut set = Vec::new();
            for (directory, name) in directories.iter().zip(&mut sweep_names) {
                let sweep = Sweep::read(directory, name, set_name.clone(), upgrade, preference)?;
                set.push(sweep);
            }
            if span_intervals(set.iter().map(Sweep::info)) {
                set.sort_by_key(|sweep| sweep.context.commit_interval().as_duration());
            }
            sweeps.extend(set);
        }

        currency::unify(&mut sweeps);
        let mut is_partial = sweeps
            .iter()
            .flat_map(Sweep::steps)
            .any(|step| step.producer.interrupted);

        // The repetitions of two intervals are compared if the user gave them as two sets.
        let has_sets_of_runs = sets.len() > 1 && sweeps.len() > sets.len();
        let kind = if are_intervals_of_one_bench(&sweeps) && !has_sets_of_runs {
            is_partial |= lack_turns(&sweeps);
            sweeps = one_sweep_for_each(sweeps);
            Kind::SideBySide
        } else {
            let kind = Kind::detect(sets, &sweeps)?;
            match kind {
                Kind::Transports => arrange_transports(&mut sweeps),
                Kind::SideBySide | Kind::Comparison(_) => name_by_settings(&mut sweeps),
                Kind::Tuning if given.len() > 1 => name_by_settings(&mut sweeps),
                Kind::Tuning | Kind::Sweep | Kind::Capacity(_) | Kind::Runs => {}
            }
            kind
        };
        assign_colours(&mut sweeps, &kind);

        Ok(Self {
            kind,
            sweeps,
            is_partial,
        })
    }

    /// Evaluates the results. If messages were lost, the answer is about that loss.
    ///
    /// # Errors
    /// When there are no results, on one line.
    pub(crate) fn answer(&self) -> Result<Answer, ReadError> {
        let sides: Vec<_> = self
            .sweeps
            .iter()
            .map(|sweep| sweep.named_side(self.side_name(sweep)))
            .collect();
        let mut answer = Answer::from_loss(&sides)
            .or_else(|| self.answer_by_kind(&sides))
            .ok_or(ReadError::NothingToAnswer)?;

        for (sweep, side) in self.sweeps.iter().zip(&sides) {
            if side.name.is_some()
                && let Kind::Capacity(Some(found)) = sweep.kind()?
            {
                answer.add_capacity(side, found);
            }
        }

        let heading = match self.kind {
            Kind::Tuning => "commit interval",
            Kind::SideBySide if self.is_by_interval() => INTERVAL_HEADING,
            _ => "",
        };
        let mut answer = answer.completed(&sides, heading);
        if self.shows_worst_runs() {
            answer.mark_as_worst_runs();
        }
        if self.is_partial {
            answer.mark_partial();
        }
        Ok(answer)
    }

    /// Whether there is one sweep for each commit interval of a bench.
    fn is_by_interval(&self) -> bool {
        let intervals = distinct_intervals(self.sweeps.iter().map(Sweep::info));
        are_intervals_of_one_bench(&self.sweeps) && intervals.len() == self.sweeps.len()
    }

    /// Whether each rate of each commit interval is the worst of several repeated runs.
    pub(crate) fn shows_worst_runs(&self) -> bool {
        self.is_by_interval() && self.sweeps.iter().any(Sweep::is_repeated)
    }

    /// What the answer calls a sweep. A single sweep needs no name, except in a tuning.
    fn side_name(&self, sweep: &Sweep) -> Option<String> {
        match self.kind {
            Kind::Tuning => Some(sweep.context.commits_name()),
            _ if self.sweeps.len() == 1 => None,
            Kind::Runs => Some(format!("run {}", sweep.name)),
            _ => Some(sweep.name.clone()),
        }
    }

    fn answer_by_kind(&self, sides: &[Side]) -> Option<Answer> {
        let sweeps = &self.sweeps;
        match &self.kind {
            Kind::Sweep => Answer::from_sweep(sides.first()?),
            Kind::Capacity(found) => Answer::from_capacity(sides.first()?, *found),
            Kind::Tuning => Answer::from_tuning(sweeps, sides),
            Kind::SideBySide if self.is_by_interval() => Answer::from_intervals(sides),
            Kind::Runs => Answer::from_runs(sweeps),
            Kind::Comparison(comparison) => Answer::from_comparison(sweeps, comparison),
            Kind::Transports => {
                let kafka_may_carry_more = match sweeps.last()?.kind() {
                    Ok(Kind::Capacity(Some(found))) => found.at_least.is_some(),
                    _ => false,
                };
                Answer::from_transports(sides.first()?, sides.last()?, kafka_may_carry_more)
                    .or_else(|| Answer::side_by_side(sweeps, sides))
            }
            Kind::SideBySide => Answer::side_by_side(sweeps, sides),
        }
    }
}

/// Gives each sweep its own colour, except that repetitions and the candidates of a tuning share
/// one.
fn assign_colours(sweeps: &mut [Sweep], kind: &Kind) {
    for index in 1..sweeps.len() {
        let previous = &sweeps[index - 1];
        let shares_colour = match kind {
            Kind::Comparison(_) => previous.series(sweeps) == sweeps[index].series(sweeps),
            Kind::Tuning | Kind::Runs => true,
            _ => false,
        };
        sweeps[index].colour = if shares_colour {
            previous.colour
        } else {
            previous.colour + 1
        };
    }
}

/// Puts the store's sweep before Kafka's, and names each sweep after what carried its messages.
fn arrange_transports(sweeps: &mut [Sweep]) {
    let [store, kafka] = sweeps else {
        return;
    };
    if kafka.first().has_store() {
        std::mem::swap(store, kafka);
    }

    // Older results record the retention only in the store's sweep.
    if kafka.context.topic.retention_seconds.is_none() {
        kafka.context.topic.retention_seconds = store.context.retention_seconds;
    }
    for sweep in [store, kafka] {
        sweep.name = sweep.context.label(sweep.first()).to_owned();
    }
}

/// The last component of each path if that tells them apart, and otherwise the whole paths.
fn distinct_names(directories: &[PathBuf]) -> Vec<String> {
    let short_names: Vec<_> = directories
        .iter()
        .filter_map(|directory| last_component(directory))
        .collect();
    let distinct: BTreeSet<_> = short_names.iter().collect();
    if distinct.len() == directories.len() {
        return short_names;
    }
    directories
        .iter()
        .map(|directory| directory.display().to_string())
        .collect()
}

/// The name of a directory, even if it was given as `.`.
fn last_component(directory: &Path) -> Option<String> {
    let absolute = std::path::absolute(directory).ok()?;
    Some(absolute.file_name()?.to_string_lossy().into_owned())
}
