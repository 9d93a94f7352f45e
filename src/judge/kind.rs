//! The kind of the results in a report, which selects the answer and the main chart. The record of
//! a single command gives the kind. The results of several commands are related by their settings.

use crate::judge::compare::{Comparison, RunSet};
use crate::judge::search::Found;
use crate::judge::sweep::{Sweep, span_variants};
use crate::results::files::ownership::Origin;
use crate::results::record::CommandKind;
use crate::results::scope::Scope;
use crate::results::settings::{differing_settings, is_same_workload};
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
    /// The variants of a bench. The same workload on a store and on Kafka counts as two variants,
    /// even if two benches have measured it.
    Variants,
    /// Sweeps that differ in any other way, such as in their store.
    SideBySide,
}

impl Kind {
    /// Whether the sweeps stand for one bench. The other kinds compare or search, and so expect
    /// some runs to fail.
    pub(crate) fn is_bench(&self) -> bool {
        matches!(self, Self::Sweep | Self::Runs | Self::Variants)
    }

    /// The kind of the `sweeps` of one command.
    pub(super) fn of_command(command: CommandKind, sweeps: &[Sweep]) -> Self {
        match (command, sweeps) {
            (CommandKind::Capacity, [only]) => Self::Capacity(only.capacity),
            (_, [_]) => Self::Sweep,
            _ if span_variants(sweeps.iter().map(Sweep::info)) => Self::Variants,
            _ => Self::Runs,
        }
    }

    /// Relates the sweeps of several commands. `set_sizes` says how many sweeps each directory has
    /// that the user gave.
    pub(super) fn of_several(sweeps: &[Sweep], set_sizes: &[usize]) -> Self {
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
        let has_variants = span_variants(sweeps.iter().map(Sweep::info));
        if are_two_transports(sweeps) || (has_variants && (is_one_bench || is_repeated)) {
            Self::Variants
        } else if is_repeated {
            Self::Runs
        } else {
            Self::SideBySide
        }
    }
}

/// Whether the sweeps are the same workload on two transports.
pub(super) fn are_two_transports(sweeps: &[Sweep]) -> bool {
    let [a, b] = sweeps else {
        return false;
    };
    a.first().measured.transport != b.first().measured.transport
        && is_same_workload(a.info(), b.info())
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
