//! Runs the same rates with several commit intervals, each with a directory of its own, and gives
//! one answer.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::slice;

use super::resume::say_how_to_resume;
use super::runs::{Runs, announce, log_failed_checks, refuse_any_lossy, refuse_failed_checks};
use super::turns::{Participant, new_sweeps, resume_sweeps, take_turns};
use super::{Config, Session, now, unless_stopped};
use crate::analysis::ownership::interval_directory;
use crate::analysis::{Completion, RunContext, interval_name};
use crate::exit::Failure;
use crate::model::config::CommitInterval;
use crate::model::run::Timing;
use crate::model::units::Rate;

/// The session's configuration for each of the `intervals`, without rates.
pub(crate) fn configs(
    session: &Session,
    intervals: &[CommitInterval],
) -> Result<Vec<Config>, Failure> {
    let mut configs = Vec::new();
    for &commit_interval in intervals {
        let mut config = session.config_with(Timing {
            commit_interval,
            ..session.given_timing
        })?;
        if let Some(invocation) = &mut config.info.invocation {
            invocation.commit_intervals = intervals.to_vec();
        }
        configs.push(config);
    }
    Ok(configs)
}

/// Runs the rates with each of the configurations that [`configs`] has made. `compare` gets the
/// directories of all sweeps, if they are finished and none is lossy.
pub(crate) async fn sweep(
    session: &mut Session,
    runs: &Runs,
    intervals: &[Config],
    compare: impl FnOnce(&[PathBuf]) -> Result<(), Failure>,
) -> Result<(), Failure> {
    // The tables of all rates are checked first, because each turn checks only its own rate.
    let side = &session.sides[0];
    let checking = side.transport.check(&side.config.info.run, &runs.rates);
    unless_stopped(&session.stop, checking).await?;

    let configs = assign_directories(runs, intervals);
    let mut sweeps = if runs.resumes {
        resume_sweeps(session, configs)?
    } else {
        new_sweeps(session, configs)?
    };
    announce(session, sweeps.iter().map(|sweep| &sweep.config));

    let mut repetitions: Vec<_> = sweeps.chunks_mut(intervals.len()).collect();
    let swept = run_repetitions(session, runs, &mut repetitions).await;
    let completion = Completion::of(&swept);

    // Errors are held back until the end of this function, so that the report is written and the
    // conclusion is printed even after a failure.
    let judged = judge(runs, intervals, &sweeps);
    let compared = swept
        .and_then(|()| refuse_any_lossy(sweeps.iter().flat_map(|sweep| &sweep.steps)))
        .and_then(|()| compare(&session.directories));
    if completion == Completion::EndedEarly && runs.repeat == 1 && session.has_results {
        say_how_to_resume(session.config());
    }
    session.conclude_or_warn(&runs.objective, completion);
    compared?;
    judged
}

/// The configurations of all sweeps: those of the first repetition, then those of the second, and
/// so on. Repetitions get numbered directories within their interval's directory.
fn assign_directories(runs: &Runs, intervals: &[Config]) -> Vec<Config> {
    let mut configs = Vec::new();
    for number in 1..=runs.repeat {
        for mut config in intervals.iter().cloned() {
            config.rates.clone_from(&runs.rates);
            let mut directory = interval_directory(config.info.run.commit_interval);
            if runs.repeat > 1 {
                directory += &format!("/{number}");
                if let Some(invocation) = &mut config.info.invocation {
                    invocation.repeat = Some(runs.repeat);
                }
            }
            configs.push(config.in_directory(&directory));
        }
    }
    configs
}

/// Runs one repetition after the other. Each repetition has a sweep for every interval.
async fn run_repetitions(
    session: &mut Session,
    runs: &Runs,
    repetitions: &mut [&mut [Participant]],
) -> Result<(), Failure> {
    for (number, sweeps) in (1..).zip(repetitions) {
        if runs.repeat > 1 {
            let note = format!("run {number} of {}", runs.repeat);
            session.console.note(&note);
            for sweep in sweeps.iter_mut() {
                sweep.config.info.begun = now();
            }
        }
        take_turns(session, &runs.rates, sweeps).await?;
    }
    Ok(())
}

/// Fails unless some interval meets the objective at each rate, and every interval meets the
/// conditions of `--assert`. `sweeps` is in the order of [`assign_directories`].
fn judge(runs: &Runs, intervals: &[Config], sweeps: &[Participant]) -> Result<(), Failure> {
    let mut met_rates = BTreeSet::new();
    for interval in intervals {
        met_rates.extend(rates_met_by(&context_of(runs, interval), sweeps));
    }

    let mut failed_checks = 0;
    for (index, sweep) in sweeps.iter().enumerate() {
        let context = context_of(runs, &sweep.config);
        let mut prefix = format!("interval {}, ", interval_name(context.commit_interval()));
        if runs.repeat > 1 {
            prefix += &format!("run {}, ", index / intervals.len() + 1);
        }
        for step in &sweep.steps {
            let required = if met_rates.contains(&step.rate) {
                &context.asserted
            } else {
                &runs.objective
            };
            failed_checks += log_failed_checks(required, &prefix, slice::from_ref(step));
        }
    }
    refuse_failed_checks(failed_checks)
}

fn context_of(runs: &Runs, config: &Config) -> RunContext {
    let mut context = RunContext::new(&config.info);
    context.adopt_objective(&runs.objective, &config.info);
    context
}

/// The rates at which the interval of `context` meets the objective in each of its repetitions.
fn rates_met_by(context: &RunContext, sweeps: &[Participant]) -> BTreeSet<Rate> {
    let own_sweeps = sweeps
        .iter()
        .filter(|sweep| sweep.config.info.run.commit_interval == context.commit_interval());

    let mut met = BTreeSet::new();
    let mut missed = BTreeSet::new();
    for step in own_sweeps.flat_map(|sweep| &sweep.steps) {
        if context.is_met(step) {
            met.insert(step.rate);
        } else {
            missed.insert(step.rate);
        }
    }
    met.difference(&missed).copied().collect()
}
