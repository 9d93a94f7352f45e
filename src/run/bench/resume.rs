//! `--resume`: keeps the runs that the latest bench has finished, so that only the rest is run. A
//! run that ended with a loss is kept too, because running it again would erase that finding.

use super::earlier::discard_partial;
use super::{Beginning, BenchError, Config, Recorder, Session};
use crate::base::exit::Failure;
use crate::console::terminal::{eprint_warning, print_wrapped};
use crate::judge::Run;
use crate::results::record::{CommandKind, Ending, InvocationKey, Record, RunState, SweepRecord};
use crate::results::{Experiment, Figures, Finder, RunResult};
use crate::spec::setting::Setting;
use crate::spec::variant::{distinct, varied_settings};

/// Continues the latest bench, and removes the kept rates from `sweeps`. All results of that bench
/// are kept, even of rates that aren't asked for now.
pub(super) fn resume(session: &mut Session, sweeps: &mut [Config]) -> Result<Beginning, Failure> {
    session.recorder.plan(sweeps);
    let Some(earlier) = latest_command(session)? else {
        return Ok(Beginning::NothingToResume);
    };
    if !can_continue(&earlier, session, sweeps)? {
        // A new bench would take the place of the one that has lost messages, and may pass.
        if !earlier.lost_runs().is_empty() && earlier.directory == session.recorder.output_dir() {
            return Err(Failure::usage(format!(
                "--resume: the latest command in {} lost messages, and had other options; give the \
                 same options, or leave --resume out to begin anew",
                earlier.directory.display()
            )));
        }
        return Ok(Beginning::NothingToResume);
    }

    let invocation = &earlier.record.invocation;
    let results: Vec<_> = earlier
        .sweeps
        .iter()
        .flat_map(|sweep| &sweep.finished)
        .collect();
    warn_of_other_version(&results, session.config());
    session.recorder.continue_invocation(invocation.clone());

    let mut kept = 0;
    for config in sweeps.iter_mut() {
        join_invocation(config, invocation, results.first().copied());
        if let Some(stored) = sweep_of(&earlier, config) {
            kept += keep_results(&mut session.recorder, earlier.finished(stored), config);
            keep_losses(&mut session.recorder, &earlier, stored, config);
            discard_interrupted(stored, config)?;
        }
    }
    let left: usize = sweeps.iter().map(|config| config.rates.len()).sum();
    print_wrapped(&format!("rates finished: {kept}, left: {left}"));
    Ok(Beginning::Resumed)
}

/// The latest command in the output directory.
fn latest_command(session: &Session) -> Result<Option<Experiment>, Failure> {
    let output_dir = session.recorder.output_dir();
    let finder = Finder {
        figures: Figures::OnlyFinished,
    };
    let mut found = finder
        .find(output_dir)
        .map_err(Failure::usage_from)?
        .into_iter();
    let Some(mut latest) = found.next() else {
        return Ok(None);
    };
    // The oldest results name no command, so each of their transports is found separately.
    for other in found {
        if other.record.invocation == latest.record.invocation {
            latest.sweeps.extend(other.sweeps);
        }
    }
    for damage in &latest.damage {
        eprint_warning(damage);
    }
    Ok(Some(latest))
}

/// Whether `sweeps` continue the `earlier` command. If they don't, they begin a new bench.
///
/// # Errors
/// If the user probably meant to continue, but gave other options.
fn can_continue(
    earlier: &Experiment,
    session: &Session,
    sweeps: &[Config],
) -> Result<bool, Failure> {
    if !earlier.has(Figures::OnlyFinished) && earlier.lost_runs().is_empty() {
        print_wrapped("the latest bench here finished no rate, so --resume measures all rates");
        return Ok(false);
    }
    if earlier.record.command != CommandKind::Bench {
        print_wrapped("the latest command here was a search, so --resume measures all rates");
        return Ok(false);
    }
    if has_several_tables(earlier) {
        return Err(Failure::usage(format!(
            "--resume: {} has a bench of several tables, which s3mq no longer runs; give another \
             --output-dir",
            earlier.directory.display()
        )));
    }

    let planned = session.recorder.record();
    if earlier.directory == session.recorder.output_dir()
        && let Some(options) = other_plan(&earlier.record, planned)
    {
        if fits_beside(&earlier.record, planned) {
            return Ok(false);
        }
        return Err(Failure::usage(format!(
            "--resume: {} was made with {options}; give the same options, or another --output-dir",
            earlier.directory.display()
        )));
    }

    let mut has_common_sweep = false;
    for config in sweeps {
        if let Some(stored) = sweep_of(earlier, config) {
            if !is_resumable(earlier.finished(stored), config)? {
                return Ok(false);
            }
            has_common_sweep = true;
        }
    }
    Ok(has_common_sweep)
}

/// Whether the `earlier` bench spread a rate over several tables, or varied their number.
fn has_several_tables(earlier: &Experiment) -> bool {
    let varied = varied_settings(earlier.record.variants());
    let mut results = earlier.sweeps.iter().flat_map(|sweep| &sweep.finished);
    varied.contains(&Setting::Tables) || results.any(|result| result.info.spec.topic.tables > 1)
}

/// Whether a plain sweep is `planned` beside the repetitions or transports of a finished bench. It
/// is then a new bench, and no mistaken attempt to continue.
fn fits_beside(earlier: &Record, planned: &Record) -> bool {
    let varied = varied_settings(earlier.variants());
    let is_finished = earlier.ending == Some(Ending::Finished);
    is_finished && planned.sweeps.len() == 1 && matches!(varied[..], [] | [Setting::Transport])
}

fn sweep_of<'a>(earlier: &'a Experiment, config: &Config) -> Option<&'a SweepRecord> {
    let directory = &config.output.output_dir;
    earlier
        .record
        .sweeps
        .iter()
        .find(|sweep| sweep.path_in(&earlier.directory) == *directory)
}

/// The options that gave the `earlier` bench other sweeps than the `planned` one; `None` if all of
/// its sweeps are planned again.
fn other_plan(earlier: &Record, planned: &Record) -> Option<String> {
    let variants = earlier.variants();
    let varied = varied_settings(variants.iter().copied());
    if earlier.repeat() != planned.repeat() {
        return Some(format!("--repeat {}", earlier.repeat()));
    }
    // Further values may be added, like further rates.
    let directories: Vec<_> = planned
        .sweeps
        .iter()
        .map(|sweep| &sweep.directory)
        .collect();
    if earlier
        .sweeps
        .iter()
        .all(|sweep| directories.contains(&&sweep.directory))
    {
        return None;
    }

    if varied.is_empty() {
        let settings = varied_settings(planned.variants());
        let names: Vec<_> = settings.into_iter().map(Setting::flag).collect();
        return Some(format!("one --{}", names.join(" and one --")));
    }
    let mut flags = Vec::new();
    for setting in varied {
        let options = variants.iter().filter_map(|variant| variant.get(setting));
        let values = distinct(options.map(|option| option.value.as_str())).join(",");
        flags.push(match setting {
            Setting::CommitInterval | Setting::Transport => format!("--{setting} {values}"),
            _ => format!("--vary {setting}={values}"),
        });
    }
    Some(flags.join(" "))
}

/// Makes the results of `config` part of the resumed bench, which has the result `example`.
fn join_invocation(config: &mut Config, key: &InvocationKey, example: Option<&RunResult>) {
    if let Some(example) = example {
        config
            .info
            .origin
            .begun
            .clone_from(&example.info.origin.begun);
        if example.info.origin.invocation.is_none() {
            config.info.origin.invocation = None;
        }
    }
    if let Some(invocation) = &mut config.info.origin.invocation {
        invocation.id.clone_from(&key.id);
        invocation.order = key.order;
    }
}

/// Keeps the finished runs of a sweep, and returns their number. A rate that lacks some of its
/// files is run again, unless it was lossy.
fn keep_results(recorder: &mut Recorder, results: &[RunResult], config: &mut Config) -> usize {
    let mut kept = 0;
    for finished in results {
        let lacks_files =
            is_asked_for(finished, config) && !finished.has_its_files(config.output.raw_output);
        if !lacks_files || finished.result.is_lossy() {
            config
                .info
                .origin
                .begun
                .clone_from(&finished.info.origin.begun);
            config.rates.retain(|&rate| rate != finished.result.rate);
            recorder.add_result(config, &Run::new(finished.clone(), &config.info.goals));
            kept += 1;
        }
    }
    kept
}

/// Removes the figures of interrupted runs, which would be mistaken for figures of this bench.
fn discard_interrupted(stored: &SweepRecord, config: &Config) -> Result<(), BenchError> {
    for run in &stored.runs {
        if run.state != RunState::Lost {
            discard_partial(&config.output.output_dir, &[run.rate])?;
        }
    }
    Ok(())
}

/// Keeps the losses that only the record knows of.
fn keep_losses(
    recorder: &mut Recorder,
    earlier: &Experiment,
    stored: &SweepRecord,
    config: &mut Config,
) {
    for run in &stored.runs {
        if earlier.loss_without_result(stored, run).is_some() {
            print_wrapped(&format!(
                "{} lost messages and is not run again; leave --resume out to measure all rates again",
                stored.name_of(run.rate)
            ));
            config.rates.retain(|&rate| rate != run.rate);
            recorder.set_run(config, run.clone());
        }
    }
}

/// Rates that were measured with other settings can't be resumed. That is an error if one of them
/// is asked for, and otherwise a new bench begins without them.
fn is_resumable(finished: &[RunResult], config: &Config) -> Result<bool, Failure> {
    let Some(Obstacle { problem, remedy }) = find_obstacle(finished, config) else {
        return Ok(true);
    };
    if finished.iter().any(|rate| is_asked_for(rate, config)) {
        return Err(Failure::usage(format!("--resume: {problem}; {remedy}")));
    }
    eprint_warning(&format!(
        "--resume: {problem}, so this is a new sweep without those rates"
    ));
    Ok(false)
}

fn is_asked_for(finished: &RunResult, config: &Config) -> bool {
    config.rates.contains(&finished.result.rate)
}

/// Why finished rates can't belong to the same sweep as new ones.
struct Obstacle {
    problem: String,
    remedy: &'static str,
}

fn find_obstacle(finished: &[RunResult], config: &Config) -> Option<Obstacle> {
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
fn warn_of_other_version(finished: &[&RunResult], config: &Config) {
    let mut versions = finished.iter().map(|rate| &rate.info.origin.version);
    if let Some(version) = versions.find(|version| **version != config.info.origin.version) {
        eprint_warning(&format!(
            "--resume keeps rates that s3mq {version} measured; leave it out to measure all with \
             this version"
        ));
    }
}

/// Tells the user how to continue a bench that ended early, if it has both results and runs left.
pub(super) fn say_how_to_resume(record: &Record, config: &Config) {
    let mut runs = record.sweeps.iter().flat_map(|sweep| &sweep.runs);
    let has_runs_left = runs.any(|run| !matches!(run.state, RunState::Finished | RunState::Lost));
    let can_resume = record.command == CommandKind::Bench && config.fit.is_none();
    if !can_resume || !record.has_results() || !has_runs_left {
        return;
    }
    let fleet_advice = if config.info.environment.workers.is_some() {
        "; give it and its workers a new --run"
    } else {
        ""
    };
    print_wrapped(&format!(
        "the same command with --resume runs the rates that are left{fleet_advice}"
    ));
}
