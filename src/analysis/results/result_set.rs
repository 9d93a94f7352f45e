//! The results that one report is about. Their [`Kind`] selects the answer and the main chart. The
//! record of a single command gives the kind. The results of several commands are related by their
//! settings.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::analysis::answer::{RowNames, Side, currency};
use crate::analysis::judge::costs::pair_with_kafka;
use crate::analysis::judge::variants::{group_by_variant, one_sweep_for_each, span_variants};
use crate::analysis::results::naming::name_by_settings;
use crate::analysis::results::settings::{Settings, differing_settings, is_same_workload};
use crate::analysis::{
    Answer, Comparison, Completion, Experiment, Figures, Finder, Found, RateResult, ReadError,
    RunContext, RunSet, StoredSweep, Upgrade, interval_name,
};
use crate::model::record::CommandKind;
use crate::model::result::{RunInfo, StepReport};
use crate::model::units::Rate;
use crate::model::variant::{TRANSPORT, distinct};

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
    /// What a search for the capacity has found.
    pub(crate) capacity: Option<Found>,
    /// Whether each rate is the worst of several repeated runs.
    pub(crate) has_worst_runs: bool,
    /// Notes on the sweep's directory, such as on rates that were not finished.
    pub(crate) notes: Vec<String>,
}

impl Sweep {
    /// The sweep of `stored`, still without names; `None` if it has no figures.
    fn new(experiment: &Experiment, stored: &StoredSweep) -> Option<Self> {
        let rates = stored.shown_rates();
        let mut notes = stored.notes.clone();

        // An empty profile is accepted, because the oldest results don't name their build.
        let is_optimized = rates
            .iter()
            .all(|rate| matches!(rate.run.build_profile.as_str(), "release" | ""));
        if !is_optimized {
            notes.push(format!(
                "{} was measured by a build that isn't fully optimized; measure again with \
                 `cargo run --release`",
                stored.directory.display()
            ));
        }

        // The record has the objective, since `--resume` may have changed it.
        let context = RunContext {
            objective: experiment.objective(),
            asserted: experiment.asserted(),
            ..RunContext::new(&rates.last()?.run)
        };
        Some(Self {
            name: String::new(),
            set: String::new(),
            colour: 0,
            rates,
            context,
            capacity: stored.capacity,
            has_worst_runs: false,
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
    /// variant if the set has several.
    pub(crate) fn series(&self, sweeps: &[Self]) -> String {
        let own_set = sweeps.iter().filter(|sweep| sweep.set == self.set);
        if span_variants(own_set.map(Self::info)) {
            format!("{}, {}", self.set, self.context.variant_name())
        } else {
            self.set.clone()
        }
    }

    /// The result of the lowest rate.
    pub(crate) fn first(&self) -> &StepReport {
        &self.rates[0].result
    }

    /// This sweep as the only side of an answer, which needs no name.
    pub(crate) fn side(&self) -> Side<'_> {
        self.named_side(None)
    }

    fn named_side(&self, name: Option<String>) -> Side<'_> {
        Side {
            name,
            steps: self.steps().collect(),
            context: &self.context,
        }
    }

    /// The name of this sweep's run at `rate`, among the runs of all `sweeps`.
    pub(crate) fn name_of_run(&self, sweeps: &[Self], rate: Rate) -> String {
        let rate = rate.grouped();
        if sweeps.len() == 1 {
            return format!("{rate}/s");
        }
        format!("{rate}/s, {}", self.full_name())
    }

    /// The name for places where a bare "100 ms" would look like a latency.
    pub(crate) fn full_name(&self) -> String {
        let interval = interval_name(self.context.commit_interval());
        if self.name.starts_with(&interval) {
            return format!("commit interval {}", self.name);
        }
        self.name.clone()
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
    /// The variants of a bench.
    Variants,
    /// Sweeps that differ in any other way, such as in their store.
    SideBySide,
}

impl Kind {
    /// The kind of the `sweeps` of one command.
    fn of_command(command: CommandKind, sweeps: &[Sweep]) -> Self {
        match (command, sweeps) {
            (CommandKind::Tune, _) => Self::Tuning,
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
        if distinct(sweeps.iter().map(|sweep| &sweep.context.objective)).len() > 1 {
            return Self::SideBySide;
        }

        let is_one_bench =
            distinct(sweeps.iter().map(|sweep| sweep.rates[0].invocation_key())).len() == 1;
        let is_repeated = set_sizes.len() == 1 && is_set_of_runs(sweeps);
        if span_variants(sweeps.iter().map(Sweep::info)) && (is_one_bench || is_repeated) {
            Self::Variants
        } else if are_two_transports(sweeps) {
            Self::Transports
        } else if are_tuning_candidates(sweeps) {
            Self::Tuning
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

/// Whether the sweeps agree in all settings that `retain` keeps.
fn have_same_settings(sweeps: &[Sweep], retain: fn(&mut Settings)) -> bool {
    let settings: Vec<_> = sweeps
        .iter()
        .map(|sweep| sweep.rates[0].settings())
        .collect();
    differing_settings(&settings, retain).is_empty()
}

/// Whether the sweeps are repetitions of one bench, which may have several variants. They must be
/// grouped by variant.
fn is_set_of_runs(sweeps: &[Sweep]) -> bool {
    let has_variants = span_variants(sweeps.iter().map(Sweep::info));
    let groups: Vec<_> = sweeps
        .chunk_by(|a, b| !has_variants || a.context.variant == b.context.variant)
        .collect();
    let are_alike = |runs: &&[Sweep]| have_same_settings(runs, Settings::retain_comparable);
    sweeps.len() > groups.len() && groups.iter().all(are_alike)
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
    pub(crate) completion: Completion,
}

impl ResultSet {
    /// Reads the results in these directories, or in their subdirectories.
    ///
    /// # Errors
    /// If a directory has no results, or they can't be read.
    pub(crate) fn read(given: &[PathBuf], upgrade: Upgrade) -> Result<Self, ReadError> {
        let finder = Finder {
            figures: Figures::AlsoPartial,
            upgrade,
        };
        let mut sets = Vec::new();
        for directory in given {
            sets.push(finder.require(directory)?);
        }
        let sets: Vec<_> = sets.iter().map(Vec::as_slice).collect();
        Ok(Self::new(given, &sets))
    }

    /// The results of one command.
    pub(crate) fn of(experiment: &Experiment) -> Self {
        let given = std::slice::from_ref(&experiment.directory);
        Self::new(given, &[std::slice::from_ref(experiment)])
    }

    /// Arranges the results of `sets`, which has the experiments of each directory in `given`.
    fn new(given: &[PathBuf], sets: &[&[Experiment]]) -> Self {
        let experiments: Vec<_> = sets.iter().copied().flatten().collect();
        let sets = named_sweeps(given, sets);
        let set_sizes: Vec<_> = sets.iter().map(Vec::len).collect();
        let mut sweeps: Vec<_> = sets.into_iter().flatten().collect();
        currency::unify(&mut sweeps);
        if let Some(first) = sweeps.first_mut() {
            let notes = experiments
                .iter()
                .flat_map(|experiment| experiment.all_notes());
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
                .all(|sweep| sweep.context.variant.has_only(TRANSPORT))
            {
                kind = Kind::Transports;
            }
        }
        match kind {
            Kind::Transports => arrange_transports(&mut sweeps),
            Kind::SideBySide | Kind::Comparison(_) => name_by_settings(&mut sweeps),
            Kind::Tuning if given.len() > 1 => name_by_settings(&mut sweeps),
            Kind::Tuning | Kind::Sweep | Kind::Capacity(_) | Kind::Runs | Kind::Variants => {}
        }
        assign_colours(&mut sweeps, &kind);
        pair_with_kafka(&mut sweeps);

        let mut completion = Completion::of(experiments);
        if given.len() > 1 {
            // Such a report compares its directories, so other comparisons matter only if they
            // failed.
            completion
                .baselines
                .retain(|baseline| !baseline.failures().is_empty());
        }
        Self {
            kind,
            sweeps,
            completion,
        }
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
                && let Some(found) = sweep.capacity
            {
                answer.add_capacity(side, found);
            }
        }

        // The other kinds compare or search, and so expect some runs to fail.
        let is_bench = matches!(
            self.kind,
            Kind::Sweep | Kind::Runs | Kind::Transports | Kind::Variants
        );
        if is_bench {
            answer.add_gates(&sides, &self.completion);
        }

        let naming = match self.kind {
            Kind::Tuning => RowNames::Sides("commit interval"),
            Kind::Variants => RowNames::VariedOptions,
            _ => RowNames::Sides(""),
        };
        let mut answer = answer.completed(&sides, naming, &self.completion);
        if self.shows_worst_runs() {
            answer.mark_as_worst_runs();
        }
        Ok(answer)
    }

    /// Whether each rate of each variant is the worst of several repeated runs.
    pub(crate) fn shows_worst_runs(&self) -> bool {
        self.sweeps.iter().any(|sweep| sweep.has_worst_runs)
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
            Kind::Variants => {
                Answer::from_variants(sides).or_else(|| Answer::side_by_side(sweeps, sides))
            }
            Kind::Runs => Answer::from_runs(sweeps),
            Kind::Comparison(comparison) => Answer::from_comparison(sweeps, comparison),
            Kind::Transports => {
                let kafka_capacity = sweeps.last()?.capacity;
                let kafka_may_carry_more =
                    kafka_capacity.is_some_and(|found| found.at_least.is_some());
                Answer::from_transports(sides.first()?, sides.last()?, kafka_may_carry_more)
                    .or_else(|| Answer::side_by_side(sweeps, sides))
            }
            Kind::SideBySide => Answer::side_by_side(sweeps, sides),
        }
    }
}

/// The sweeps of each set that have figures, named after their directories.
fn named_sweeps(given: &[PathBuf], sets: &[&[Experiment]]) -> Vec<Vec<Sweep>> {
    let mut directories = Vec::new();
    let mut named = Vec::new();
    for (&experiments, set_name) in sets.iter().zip(distinct_names(given)) {
        let mut set = Vec::new();
        for experiment in experiments {
            for stored in &experiment.sweeps {
                if let Some(mut sweep) = Sweep::new(experiment, stored) {
                    sweep.set.clone_from(&set_name);
                    set.push(sweep);
                    directories.push(stored.directory.clone());
                }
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
