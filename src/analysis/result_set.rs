//! The results that one report is about. Their kind is found from their files, and picks the answer
//! and the main chart.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::answer::Side;
use super::interrupted::{Preference, rates_and_notes, with_interrupted};
use super::search::{Attempt, Found, Search};
use super::settings::{Settings, differing, is_same_workload};
use super::{Answer, Comparison, RateResult, RunContext, RunSet, Upgrade};
use crate::model::result::StepReport;
use crate::model::units::Rate;

/// The results in one directory.
pub(crate) struct Sweep {
    /// The name that distinguishes this sweep from the others.
    pub(crate) name: String,
    /// The name of the directory that the user gave, which repeated runs share.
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
        prefers: Preference,
    ) -> Result<Self, String> {
        let (rates, mut notes) = rates_and_notes(directory, upgrade, prefers)?;
        // The oldest results don't name their build.
        if rates
            .iter()
            .any(|rate| !matches!(rate.run.build_profile.as_str(), "release" | ""))
        {
            notes.push(format!(
                "{} was measured by a build that isn't fully optimized; measure again with `cargo run --release`",
                directory.display()
            ));
        }
        // If a sweep was resumed with another objective, its highest rate has the later one.
        let context = rates.last().map(|rate| RunContext::new(&rate.run));
        let context = context
            .ok_or_else(|| format!("{} has no results of `s3mq bench`", directory.display()))?;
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

    /// The result of the lowest rate.
    pub(crate) fn first(&self) -> &StepReport {
        &self.rates[0].result
    }

    /// Whether these results on their own are a plain sweep, or a search for the capacity.
    fn kind(&self) -> Result<Kind, String> {
        let attempts = self.rates[0]
            .file
            .parent()
            .map(Attempt::read_all)
            .transpose()?
            .unwrap_or_default();
        // A later bench may have replaced the results of a search.
        let is_search = self
            .steps()
            .all(|step| attempts.iter().any(|attempt| attempt.is_of(step)));
        Ok(if is_search {
            Kind::Capacity(Search::replay(&attempts))
        } else {
            Kind::Sweep
        })
    }

    pub(super) fn side(&self, name: Option<String>) -> Side<'_> {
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

pub(crate) enum Kind {
    /// One rate or several.
    Sweep,
    /// A search for the capacity, with what it found.
    Capacity(Option<Found>),
    /// One rate with several commit intervals.
    Tuning,
    /// Several runs of the same sweep.
    Runs,
    /// Two sets of runs.
    Comparison(Comparison),
    /// The same workload on Delta and on Kafka.
    Transports,
    /// Sweeps that differ in any other way, such as in their store.
    SideBySide,
}

impl Kind {
    /// `sets` has the directories of `sweeps`, grouped as they were given.
    fn detect(sets: &[Vec<PathBuf>], sweeps: &[Sweep]) -> Result<Self, String> {
        let are_alike = |sweeps: &[Sweep], reduce| {
            differing(
                &Vec::from_iter(sweeps.iter().map(|sweep| sweep.rates[0].settings())),
                reduce,
            )
            .is_empty()
        };
        let are_runs =
            |sweeps: &[Sweep]| sweeps.len() > 1 && are_alike(sweeps, Settings::retain_comparable);
        let intervals: BTreeSet<_> = sweeps
            .iter()
            .map(|sweep| sweep.context.commits_name())
            .collect();
        let rates: BTreeSet<_> = sweeps
            .iter()
            .flat_map(Sweep::steps)
            .map(|step| step.rate)
            .collect();
        let has_one_objective = sweeps
            .windows(2)
            .all(|two| two[0].context.objective == two[1].context.objective);
        let is_tuning = rates.len() == 1
            && intervals.len() == sweeps.len()
            && are_alike(sweeps, Settings::retain_untuned);
        Ok(match (sets, sweeps) {
            (_, [sweep]) => sweep.kind()?,
            (_, [a, b])
                if a.first().transport != b.first().transport
                    && has_one_objective
                    && is_same_workload(&a.rates[0].run, &b.rates[0].run) =>
            {
                Self::Transports
            }
            _ if is_tuning && has_one_objective => Self::Tuning,
            ([_], _) if are_runs(sweeps) && has_one_objective => Self::Runs,
            ([before, _], _)
                if are_runs(&sweeps[..before.len()]) && are_runs(&sweeps[before.len()..]) =>
            {
                let (before, after) = sweeps.split_at(before.len());
                Comparison::new(
                    &RunSet::from_sweeps(before),
                    &RunSet::from_sweeps(after),
                    &[],
                )
                .map_or(Self::SideBySide, Self::Comparison)
            }
            _ => Self::SideBySide,
        })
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
    /// One line, if a directory has no results or they can't be read.
    pub(crate) fn read(given: &[PathBuf], upgrade: Upgrade) -> Result<Self, String> {
        let found = given
            .iter()
            .map(|directory| with_interrupted(directory, upgrade))
            .collect::<Result<Vec<_>, _>>()?;
        let sets = Vec::from_iter(found.iter().map(|runs| runs.directories.clone()));
        let mut study = Self::from_sets(given, &sets, upgrade, Preference::Finished)?;
        study.is_partial |= found.iter().any(|runs| runs.unfinished > 0);
        if let Some(first) = study.sweeps.first_mut() {
            first
                .notes
                .extend(found.into_iter().flat_map(|runs| runs.notes));
        }
        Ok(study)
    }

    /// Reads the results that one command wrote to `directories`, in or below `output_dir`.
    ///
    /// # Errors
    /// One line, if the results can't be read.
    pub(crate) fn from_command(
        output_dir: &Path,
        directories: &[PathBuf],
        upgrade: Upgrade,
        is_partial: bool,
    ) -> Result<Self, String> {
        let prefers = if is_partial {
            Preference::Latest
        } else {
            Preference::Finished
        };
        let study = Self::from_sets(
            &[output_dir.to_owned()],
            &[directories.to_vec()],
            upgrade,
            prefers,
        )?;
        Ok(Self {
            is_partial: is_partial || study.is_partial,
            ..study
        })
    }

    fn from_sets(
        given: &[PathBuf],
        sets: &[Vec<PathBuf>],
        upgrade: Upgrade,
        prefers: Preference,
    ) -> Result<Self, String> {
        let mut own_names = names(&sets.concat()).into_iter();
        let mut sweeps = Vec::new();
        for (directories, set) in sets.iter().zip(names(given)) {
            for (directory, name) in directories.iter().zip(&mut own_names) {
                sweeps.push(Sweep::read(directory, name, set.clone(), upgrade, prefers)?);
            }
        }
        let kind = Kind::detect(sets, &sweeps)?;
        if let (Kind::Transports, [store, kafka]) = (&kind, sweeps.as_mut_slice()) {
            if kafka.first().has_store() {
                std::mem::swap(store, kafka);
            }
            // Older results have the retention on the store's side alone.
            let kept = &mut kafka.context.topic.retention_seconds;
            *kept = kept.or(store.context.retention_seconds);
            for sweep in [store, kafka] {
                sweep.name = sweep.context.label(sweep.first()).to_owned();
            }
        }
        for (index, sweep) in sweeps.iter_mut().enumerate() {
            sweep.colour = match kind {
                Kind::Comparison(_) => usize::from(index >= sets[0].len()),
                Kind::Tuning | Kind::Runs => 0,
                _ => index,
            };
        }
        let is_partial = sweeps
            .iter()
            .flat_map(Sweep::steps)
            .any(|step| step.producer.interrupted);
        Ok(Self {
            kind,
            sweeps,
            is_partial,
        })
    }

    /// # Errors
    /// When there are no results, on one line.
    pub(crate) fn answer(&self) -> Result<Answer, String> {
        let sweeps = &self.sweeps;
        let (heading, name): (_, fn(&Sweep) -> String) = match self.kind {
            Kind::Tuning => ("commit interval", |sweep| sweep.context.commits_name()),
            Kind::Runs => ("", |sweep| format!("run {}", sweep.name)),
            _ => ("", |sweep| sweep.name.clone()),
        };
        let is_named = sweeps.len() > 1 || matches!(self.kind, Kind::Tuning);
        let sides = Vec::from_iter(
            sweeps
                .iter()
                .map(|sweep| sweep.side(is_named.then(|| name(sweep)))),
        );
        let answer = sides.iter().find_map(Answer::from_loss).or_else(|| match &self.kind {
            Kind::Sweep => Answer::from_sweep(sides.first()?),
            Kind::Capacity(found) => Answer::from_capacity(sides.first()?, *found),
            Kind::Tuning => Answer::from_tuning(sweeps, &sides),
            Kind::Runs => Answer::from_runs(sweeps),
            Kind::Comparison(comparison) => Answer::from_comparison(sweeps, comparison),
            Kind::Transports => {
                let kafka = sweeps.last()?.kind();
                let is_at_least =
                    matches!(kafka, Ok(Kind::Capacity(Some(found))) if found.at_least.is_some());
                Answer::from_transports(sides.first()?, sides.last()?, is_at_least)
                    .or_else(|| Answer::side_by_side(sweeps, &sides))
            }
            Kind::SideBySide => Answer::side_by_side(sweeps, &sides),
        });
        let mut answer = answer.ok_or("there are no results of `s3mq bench`")?;
        for (sweep, side) in sweeps.iter().zip(&sides).filter(|_| is_named) {
            if let Kind::Capacity(Some(found)) = sweep.kind()? {
                answer.add_capacity(side, found);
            }
        }
        Ok(answer.completed(&sides, heading, self.is_partial))
    }
}

/// The last component of each path if that tells them apart, and otherwise the whole paths.
fn names(directories: &[PathBuf]) -> Vec<String> {
    let last = |directory| {
        Some(
            std::path::absolute(directory)
                .ok()?
                .file_name()?
                .to_string_lossy()
                .into_owned(),
        )
    };
    let names: Vec<_> = directories.iter().filter_map(last).collect();
    match names.iter().collect::<BTreeSet<_>>().len() == directories.len() {
        true => names,
        false => directories
            .iter()
            .map(|directory| directory.display().to_string())
            .collect(),
    }
}
