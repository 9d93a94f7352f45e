//! Several sweeps of one bench that take turns, each with a directory of its own: the sweeps of two
//! transports, or of several commit intervals. All sweeps run a rate before any runs the next rate,
//! so that they see the machine and the network alike.

use super::earlier::discard_interrupted;
use super::resume::resume;
use super::{BenchError, Config, OutdatedMark, PreviousResults, Session};
use crate::exit::Failure;
use crate::model::result::{RunInfo, StepReport};
use crate::model::units::Rate;

/// A sweep that takes turns with other sweeps at each rate.
pub(super) struct Participant {
    /// The configuration, with the rates that this bench has to run.
    pub(super) config: Config,
    /// The finished rates, including those that `--resume` keeps.
    pub(super) steps: Vec<StepReport>,
}

impl Participant {
    fn has_results(&self) -> bool {
        !self.steps.is_empty()
    }
}

/// Prepares a sweep for each configuration. These sweeps will replace all earlier results.
pub(super) fn new_sweeps(
    session: &mut Session,
    configs: Vec<Config>,
) -> Result<Vec<Participant>, Failure> {
    session.earlier = PreviousResults::all(&session.output_dir, &configs)?;
    let sweeps = configs.into_iter().map(|config| Participant {
        config,
        steps: Vec::new(),
    });
    Ok(sweeps.collect())
}

/// Prepares a sweep for each configuration, for `--resume`. Each sweep keeps the results that it
/// already has, and runs only the other rates.
pub(super) fn resume_sweeps(
    session: &mut Session,
    configs: Vec<Config>,
) -> Result<Vec<Participant>, Failure> {
    session.earlier = PreviousResults::reports(&session.output_dir, &configs)?;

    let mut sweeps = Vec::new();
    for mut config in configs.iter().cloned() {
        let steps = resume(&mut config, session)?;
        sweeps.push(Participant { config, steps });
    }

    let Some(resumed) = sweeps.iter().find(|sweep| sweep.has_results()) else {
        session.outdated = OutdatedMark::set(&session.output_dir)?;
        return new_sweeps(session, configs);
    };
    let resumed_info = resumed.config.info.clone();
    session.has_results = true;
    for sweep in &mut sweeps {
        let directory = &sweep.config.output.output_dir;
        if sweep.has_results() {
            session.add_result_directory(directory);
        } else {
            discard_interrupted(directory).map_err(BenchError::Results)?;
            join_invocation(&mut sweep.config.info, &resumed_info);
        }
    }
    Ok(sweeps)
}

/// Makes a sweep that has finished no rate part of the bench that the other sweeps resume.
fn join_invocation(info: &mut RunInfo, resumed: &RunInfo) {
    let own_subdirectory = info.invocation.take().and_then(|own| own.subdirectory);
    info.begun.clone_from(&resumed.begun);
    info.invocation.clone_from(&resumed.invocation);
    if let Some(invocation) = &mut info.invocation
        && invocation.subdirectory.is_some()
    {
        invocation.subdirectory = own_subdirectory;
    }
}

/// Runs each rate in every sweep that still has to run it. If the session has several transports,
/// `sweeps` has one sweep for each of them, in the same order.
pub(super) async fn take_turns(
    session: &mut Session,
    rates: &[Rate],
    sweeps: &mut [Participant],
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
