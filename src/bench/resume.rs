//! `--resume`: keeps the rates that the latest sweep has finished, so that only the rest is run.

use std::path::Path;

use super::earlier::discard_interrupted;
use super::{BenchError, Config, Session};
use crate::analysis::ownership::RunDirectories;
use crate::analysis::{RateResult, interval_name, rates_in};
use crate::exit::Failure;
use crate::model::config::CommitInterval;
use crate::model::result::StepReport;
use crate::output::console::{eprint_warning, print_wrapped};

/// Refuses to resume if the latest bench or this bench has several commit intervals, and their
/// lists differ. [`resume`] can't see that, because it looks into the directory of one interval.
pub(crate) fn refuse_other_intervals(
    output_dir: &Path,
    intervals: &[CommitInterval],
) -> Result<(), Failure> {
    let Ok(latest) = RunDirectories::find(output_dir) else {
        return Ok(());
    };
    let earlier = if latest.directories == [output_dir] && intervals.len() > 1 {
        "one --commit-interval".to_owned()
    } else if !latest.commit_intervals.is_empty() && latest.commit_intervals != intervals {
        let listed = latest.commit_intervals.into_iter();
        let listed: Vec<_> = listed.map(CommitInterval::with_unit).collect();
        format!("--commit-interval {}", listed.join(","))
    } else {
        return Ok(());
    };
    Err(Failure::usage(format!(
        "--resume: {} was made with {earlier}; give the same options, or another --output-dir",
        output_dir.display()
    )))
}

/// Continues the latest sweep, and removes its finished rates from the configuration. Returns all
/// results of that sweep, even of rates that aren't asked for now, since the report shows them all.
pub(super) fn resume(config: &mut Config, session: &Session) -> Result<Vec<StepReport>, Failure> {
    let directory = &config.output.output_dir;
    if rates_in(directory).is_empty() {
        return Ok(Vec::new());
    }
    let latest = RunDirectories::find(&session.output_dir).map_err(Failure::usage_from)?;
    if !latest.directories.contains(directory) {
        return Ok(Vec::new());
    }

    let finished = read_resumable(config, session)?;
    if let Some(first) = finished.first() {
        config.info.begun.clone_from(&first.run.begun);
        config.info.invocation.clone_from(&first.run.invocation);
    }
    // The figures of an interrupted rate are removed, because they would be mistaken for a result
    // of this bench.
    discard_interrupted(directory).map_err(BenchError::Results)?;
    warn_of_other_version(&finished, config);

    let mut kept = Vec::new();
    for rate in finished {
        let must_run_again =
            is_asked_for(&rate, config) && !rate.has_its_files(config.output.raw_output);
        if !must_run_again {
            kept.push(rate.result);
        }
    }
    config
        .rates
        .retain(|&rate| kept.iter().all(|step| step.rate != rate));

    let mut progress = format!(
        "rates finished: {}, left: {}",
        kept.len(),
        config.rates.len()
    );
    if config.info.has_listed_interval() {
        progress += &format!(" ({})", interval_name(config.info.run.commit_interval));
    }
    print_wrapped(&progress);
    Ok(kept)
}

/// Reads the finished rates. Rates that were measured with other settings can't be resumed: that
/// is an error if one of them is asked for, and otherwise a new sweep begins without them.
fn read_resumable(config: &Config, session: &Session) -> Result<Vec<RateResult>, Failure> {
    let directory = &config.output.output_dir;
    let finished = RateResult::read_directory(directory, session.upgrade)
        .map_err(Failure::usage_from)?
        .rates;
    let Some(Obstacle { problem, remedy }) = find_obstacle(&finished, config) else {
        return Ok(finished);
    };

    if finished.iter().any(|rate| is_asked_for(rate, config)) {
        return Err(Failure::usage(format!("--resume: {problem}; {remedy}")));
    }
    eprint_warning(&format!(
        "--resume: {problem}, so this is a new sweep without those rates"
    ));
    Ok(Vec::new())
}

fn is_asked_for(finished: &RateResult, config: &Config) -> bool {
    config.rates.contains(&finished.result.rate)
}

/// Why finished rates can't belong to the same sweep as new ones.
struct Obstacle {
    problem: String,
    remedy: &'static str,
}

fn find_obstacle(finished: &[RateResult], config: &Config) -> Option<Obstacle> {
    let directory = config.output.output_dir.display();
    let info = &config.info;
    if let Some(refit) = finished.iter().find_map(|rate| rate.refit_since(info)) {
        return Some(Obstacle {
            problem: format!("{refit}, and {directory} was made before that"),
            remedy: "leave --resume out to measure all rates again",
        });
    }
    let setting = finished.iter().find_map(|rate| rate.differs_from(info))?;
    Some(Obstacle {
        problem: format!("{directory} was made with another {setting}"),
        remedy: "give the same options, or another --output-dir",
    })
}

/// Warns if another version of s3mq measured one of the finished rates.
fn warn_of_other_version(finished: &[RateResult], config: &Config) {
    let mut versions = finished.iter().map(|rate| &rate.run.version);
    if let Some(version) = versions.find(|version| **version != config.info.version) {
        eprint_warning(&format!(
            "--resume keeps rates that s3mq {version} measured; leave it out to measure all with \
             this version"
        ));
    }
}

/// Tells the user how to continue a sweep that ended early.
pub(super) fn say_how_to_resume(config: &Config) {
    let fleet_advice = if config.info.workers.is_some() {
        "; give it and its workers a new --run"
    } else {
        ""
    };
    print_wrapped(&format!(
        "the same command with --resume runs the rates that are left{fleet_advice}"
    ));
}
