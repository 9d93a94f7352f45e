//! Runs Delta and Kafka on the same schedule, each with a directory of its own, and gives one
//! answer.

use super::capacity::Capacity;
use super::resume::{resume, say_how_to_resume};
use super::runs::{Runs, announce, refuse_any_lossy, refuse_failed_checks};
use super::{Config, OutdatedMark, PreviousResults, Session, unless_stopped};
use crate::analysis::{Assertion, Completion, Found, rates_in};
use crate::exit::{Exit, Failure};
use crate::model::result::{RunInfo, StepReport, TransportKind};
use crate::model::units::Rate;

/// The sweep of one transport.
struct TransportSweep {
    /// The configuration, with the rates that this bench has to run.
    config: Config,
    /// The finished rates, including those that `--resume` keeps.
    steps: Vec<StepReport>,
}

impl TransportSweep {
    fn has_results(&self) -> bool {
        !self.steps.is_empty()
    }
}

/// Runs each rate on one transport and then on the other, so that both see the machine and the
/// network alike.
pub(crate) async fn sweep(session: &mut Session, runs: &Runs) -> Result<(), Failure> {
    check(session, &runs.rates).await?;
    let mut sweeps = if runs.resumes {
        resume_sweeps(session, &runs.rates)?
    } else {
        new_sweeps(session, &runs.rates)?
    };
    announce(session, sweeps.iter().map(|sweep| &sweep.config));
    let swept = take_turns(session, &runs.rates, &mut sweeps).await;

    // Only Delta is judged, because the exit code says whether S3 is enough. Objectives that Kafka
    // misses are only shown in the answer.
    let delta = &sweeps[0];
    let failed_checks = runs.log_failed_checks("delta, ", &delta.steps);
    if swept.is_err() && sweeps.iter().any(TransportSweep::has_results) {
        say_how_to_resume(session.config());
    }
    session.conclude_or_warn(&runs.objective, Completion::of(&swept));

    swept?;
    refuse_any_lossy(sweeps.iter().flat_map(|sweep| &sweep.steps))?;
    refuse_failed_checks(failed_checks)
}

/// Prepares a sweep for each transport. These sweeps will replace all earlier results.
fn new_sweeps(session: &mut Session, rates: &[Rate]) -> Result<Vec<TransportSweep>, Failure> {
    let configs = assign_directories(session, rates);
    session.earlier = PreviousResults::all(&session.output_dir, &configs)?;
    let sweeps = configs.into_iter().map(|config| TransportSweep {
        config,
        steps: Vec::new(),
    });
    Ok(sweeps.collect())
}

/// Prepares a sweep for each transport, for `--resume`. Each sweep keeps the results that its
/// transport already has, and runs only the other rates.
fn resume_sweeps(session: &mut Session, rates: &[Rate]) -> Result<Vec<TransportSweep>, Failure> {
    if !rates_in(&session.output_dir).is_empty() {
        return Err(Failure::usage(
            "--resume: these results are of one transport, Delta or Kafka, and this bench runs \
             both; give the same options, or another --output-dir",
        ));
    }
    let configs = assign_directories(session, rates);
    session.earlier = PreviousResults::reports(&session.output_dir, &configs)?;

    let mut sweeps = Vec::new();
    for mut config in configs {
        let steps = resume(&mut config, session)?;
        sweeps.push(TransportSweep { config, steps });
    }

    let Some(resumed) = sweeps.iter().find(|sweep| sweep.has_results()) else {
        session.outdated = OutdatedMark::set(&session.output_dir)?;
        return Ok(sweeps);
    };
    let resumed_info = resumed.config.info.clone();
    for sweep in &mut sweeps {
        if sweep.has_results() {
            session.add_result_directory(&sweep.config.output.output_dir);
        } else {
            join_invocation(&mut sweep.config.info, &resumed_info);
        }
    }
    Ok(sweeps)
}

/// Makes a transport that has finished no rate part of the bench that the other transport resumes.
fn join_invocation(info: &mut RunInfo, resumed: &RunInfo) {
    let own_subdirectory = info.transport().to_string();
    info.begun.clone_from(&resumed.begun);
    info.invocation.clone_from(&resumed.invocation);
    if let Some(invocation) = &mut info.invocation
        && let Some(subdirectory) = &mut invocation.subdirectory
    {
        *subdirectory = own_subdirectory;
    }
}

/// Runs each rate on every transport that still has to run it.
async fn take_turns(
    session: &mut Session,
    rates: &[Rate],
    sweeps: &mut [TransportSweep],
) -> Result<(), Failure> {
    for &rate in rates {
        for sweep in &mut *sweeps {
            if sweep.config.rates.contains(&rate) {
                let config = Config {
                    rates: vec![rate],
                    ..sweep.config.clone()
                };
                session.sweep(&config, &mut sweep.steps).await?;
            }
            session.next_transport();
        }
    }
    Ok(())
}

/// Searches the capacity of one transport and then of the other, and passes each to `on_found`.
pub(crate) async fn capacity(
    session: &mut Session,
    capacity: &Capacity,
    objective: &[Assertion],
    on_found: impl Fn(TransportKind, Found),
) -> Result<(), Failure> {
    check(session, &[capacity.first]).await?;
    let configs = assign_directories(session, &[capacity.first]);
    session.earlier = PreviousResults::all(&session.output_dir, &configs)?;

    let mut delta_result = Ok(());
    for _ in 0..session.sides.len() {
        let transport = session.config().info.transport();
        match capacity.find(session, objective).await {
            Ok(capacity) => on_found(transport, capacity),
            Err(failure) if failure.exit != Exit::AssertionFailed => {
                session.conclude_or_warn(objective, Completion::EndedEarly);
                return Err(failure);
            }
            Err(failure) if transport == TransportKind::Delta => delta_result = Err(failure),
            // An objective that Kafka misses doesn't fail the command.
            Err(_) => {}
        }
        session.next_transport();
    }
    session.conclude_or_warn(objective, Completion::Finished);
    delta_result
}

/// Checks both transports first, so that one doesn't fail after the other has run for a long time.
async fn check(session: &Session, rates: &[Rate]) -> Result<(), Failure> {
    for side in &session.sides {
        let Config { info, output, .. } = &side.config;
        let transport = &side.transport;
        unless_stopped(&session.stop, transport.check(&info.run, rates)).await?;
        // A fleet gets no rehearsal here, because its workers have credentials of their own.
        if info.workers.is_none() {
            unless_stopped(&session.stop, transport.rehearse(info, output.cleanup())).await?;
        }
    }
    Ok(())
}

/// Gives each transport its directory. Returns the transports' configurations for these `rates`.
fn assign_directories(session: &mut Session, rates: &[Rate]) -> Vec<Config> {
    let mut configs = Vec::new();
    for side in &mut session.sides {
        let name = side.config.info.transport().to_string();
        side.config = side.config.in_directory(&name);
        configs.push(Config {
            rates: rates.to_vec(),
            ..side.config.clone()
        });
    }
    configs
}
