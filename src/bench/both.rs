//! Runs Delta and Kafka on the same schedule, each with a directory of its own, and gives one
//! answer.

use super::capacity::Capacity;
use super::resume::say_how_to_resume;
use super::runs::{Runs, announce, log_failed_checks, refuse_any_lossy, refuse_failed_checks};
use super::turns::{new_sweeps, resume_sweeps, take_turns};
use super::{Config, PreviousResults, Session, unless_stopped};
use crate::analysis::{Assertion, Completion, Found, rates_in};
use crate::exit::{Exit, Failure};
use crate::model::result::TransportKind;
use crate::model::units::Rate;

/// Runs each rate on one transport and then on the other.
pub(crate) async fn sweep(session: &mut Session, runs: &Runs) -> Result<(), Failure> {
    check(session, &runs.rates).await?;
    let configs = assign_directories(session, &runs.rates);
    let mut sweeps = if runs.resumes {
        refuse_results_of_one_transport(session)?;
        resume_sweeps(session, configs)?
    } else {
        new_sweeps(session, configs)?
    };
    announce(session, sweeps.iter().map(|sweep| &sweep.config));
    let swept = take_turns(session, &runs.rates, &mut sweeps).await;

    // Only Delta is judged, because the exit code says whether S3 is enough. Objectives that Kafka
    // misses are only shown in the answer.
    let delta = &sweeps[0];
    let failed_checks = log_failed_checks(&runs.objective, "delta, ", &delta.steps);
    if swept.is_err() && session.has_results {
        say_how_to_resume(session.config());
    }
    session.conclude_or_warn(&runs.objective, Completion::of(&swept));

    swept?;
    refuse_any_lossy(sweeps.iter().flat_map(|sweep| &sweep.steps))?;
    refuse_failed_checks(failed_checks)
}

/// Refuses to resume a bench that ran only one transport.
fn refuse_results_of_one_transport(session: &Session) -> Result<(), Failure> {
    if rates_in(&session.output_dir).is_empty() {
        return Ok(());
    }
    Err(Failure::usage(
        "--resume: these results are of one transport, Delta or Kafka, and this bench runs both; \
         give the same options, or another --output-dir",
    ))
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
