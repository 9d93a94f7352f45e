//! The runs that a chart of bars has one bar for.

use super::chart::colour;
use super::charts::all_rates;
use crate::analysis::{Kind, ResultSet, RunContext, Sweep};
use crate::model::result::StepReport;
use crate::model::units::Rate;
use crate::model::variant::distinct;

pub(super) struct Run<'a> {
    pub(super) step: &'a StepReport,
    pub(super) context: &'a RunContext,
}

/// One run, or the repetitions of a run.
pub(super) struct RunGroup<'a> {
    pub(super) name: String,
    pub(super) rate: Rate,
    /// The colour that the runs have in the other charts; `None` if all runs share it.
    pub(super) colour: Option<usize>,
    pub(super) runs: Vec<Run<'a>>,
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
            let runs = runs_at(set, rate);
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

fn runs_at(sweeps: &[Sweep], rate: Rate) -> Vec<Run<'_>> {
    let mut runs = Vec::new();
    for sweep in sweeps {
        if let Some(step) = sweep.step(rate) {
            let context = &sweep.context;
            runs.push(Run { step, context });
        }
    }
    runs
}
