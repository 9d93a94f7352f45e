//! Runs one rate with several commit intervals, to find the cheapest that meets the objective.

use std::path::{Path, PathBuf};

use super::runs::{discard_report, each_in_its_directory, refuse_lossy, say_injected, write_report};
use super::{Config, Rig};
use crate::analysis::{Kind, Study, Upgrade, cheapest, interval_name};
use crate::exit::{Exit, Failure};
use crate::model::config::CommitInterval;
use crate::model::units::Rate;
use crate::output::console::say;
use crate::output::findings;

/// Returns the cheapest of `intervals` that is sustained and meets the objective of the rig's configuration.
pub(crate) async fn run(
    rig: &mut Rig,
    rate: Rate,
    intervals: &[CommitInterval],
) -> Result<CommitInterval, Failure> {
    // An interval that the other options rule out is refused before anything is run or replaced.
    let with = |&interval| rig.config_with(|run| run.commit.autocommit_duration_ms = interval);
    let configs = intervals.iter().map(with).collect::<Result<Vec<_>, _>>()?;
    let output_dir = rig.config().output.output_dir.clone();
    discard_report(&output_dir)?;
    let names = intervals.iter().map(|&interval| interval_name(interval).replace(' ', ""));
    let places = each_in_its_directory(rig.config(), names)?;
    let (mut steps, mut directories, mut ran) = (Vec::new(), Vec::new(), Ok(()));
    for (config, place) in configs.into_iter().zip(places) {
        if directories.contains(&place.output.output_dir) {
            continue;
        }
        say(&format!("commit interval {}", interval_name(config.info.run.commit.autocommit_duration_ms)));
        let config = Config { rates: vec![rate], output: place.output, ..config };
        let mut finished = Vec::new();
        ran = rig.sweep(&config, &mut finished).await;
        if let Some(step) = finished.pop() {
            steps.push(step);
            directories.push(config.output.output_dir);
        }
        if ran.is_err() {
            break;
        }
    }
    say_injected(rig.config(), steps.iter());
    let best = conclude(&output_dir, &directories, rig.upgrade);
    let has_objective = !rig.config().info.objective.is_empty();
    ran?;
    let best = best.map_err(Failure::runtime)?;
    steps.iter().try_for_each(refuse_lossy)?;
    let goal = if has_objective { "meets the objective" } else { "sustains the rate" };
    let message = format!("no commit interval {goal}; try other --commit-intervals");
    best.ok_or(Failure { exit: Exit::AssertionFailed, message })
}

/// Prints what the results in `directories` say, and writes their report.
fn conclude(
    output_dir: &Path,
    directories: &[PathBuf],
    upgrade: Upgrade,
) -> Result<Option<CommitInterval>, String> {
    let study = Study { kind: Kind::Tuning, ..Study::of_command(output_dir, directories, upgrade)? };
    let answer = study.answer()?;
    say(&format!("\n{}\n{answer}", findings::of_tuning(&study.sweeps)));
    write_report(&study, &answer, output_dir);
    Ok(cheapest(&study.sweeps).map(|best| best.question.commit_interval()))
}
