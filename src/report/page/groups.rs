//! The runs that a chart of bars has one bar for.

use super::chart::colour;
use super::charts::all_rates;
use crate::base::units::Rate;
use crate::judge::{Kind, ResultSet, Run};
use crate::spec::variant::distinct;

/// One run, or the repetitions of a run.
pub(super) struct RunGroup<'a> {
    pub(super) name: String,
    pub(super) rate: Rate,
    /// The colour that the runs have in the other charts; `None` if all runs share it.
    pub(super) colour: Option<usize>,
    pub(super) runs: Vec<&'a Run>,
}

/// The groups of all runs, lowest rate first.
pub(super) fn run_groups(results: &ResultSet) -> Vec<RunGroup<'_>> {
    let sweeps = &results.sweeps;
    let are_repeated = matches!(results.kind, Kind::Runs | Kind::Comparison(_));
    let sets: Vec<_> = sweeps
        .chunk_by(|a, b| are_repeated && a.series(sweeps) == b.series(sweeps))
        .collect();
    let has_colours = distinct(sweeps.iter().map(colour)).len() > 1;
    let rates = all_rates(sweeps);

    let mut groups = Vec::new();
    for &rate in &rates {
        for set in &sets {
            let runs = set
                .iter()
                .filter_map(|sweep| sweep.run_at(rate))
                .collect::<Vec<_>>();
            if runs.is_empty() {
                continue;
            }
            let mut name_parts = Vec::new();
            if rates.len() > 1 || sets.len() == 1 {
                name_parts.push(format!("{}/s", rate.grouped()));
            }
            if sets.len() > 1 && are_repeated {
                name_parts.push(set[0].series(sweeps));
            } else if sets.len() > 1 {
                name_parts.push(set[0].full_name());
            }
            if runs.len() > 1 {
                name_parts.push(format!("{} runs", runs.len()));
            }
            groups.push(RunGroup {
                name: name_parts.join(", "),
                rate,
                colour: has_colours.then(|| colour(&set[0])),
                runs,
            });
        }
    }
    groups
}
