//! The driver of `s3mq bench`: one loop over repetitions, rates and variants. All variants run a
//! rate before any runs the next rate, so that they see the machine and the network alike. Only
//! the runs of a fit come first.

use std::path::PathBuf;

use super::duration::warn_if_too_short;
use super::resume::resume;
use super::{Beginning, BenchError, Config, Session, fit, now};
use crate::base::exit::Failure;
use crate::judge::fit::Fitter;

/// How a bench runs its variants.
#[derive(Clone, Copy)]
pub(crate) struct SweepOptions {
    pub(crate) repeat: u16,
    /// Whether the runs that the latest bench has made are kept.
    pub(crate) resumes: bool,
}

impl SweepOptions {
    /// The sweeps of the first repetition, then those of the second, and so on. Each variant has a
    /// directory, in which its repetitions are numbered.
    pub(crate) fn sweeps_of(self, variants: &[Config]) -> Vec<Config> {
        let mut sweeps = Vec::new();
        for number in 1..=self.repeat {
            for mut config in variants.iter().cloned() {
                let mut directory = PathBuf::from(config.info.origin.variant.directory());
                if self.repeat > 1 {
                    directory.push(number.to_string());
                    config.repetition = Some(number);
                    if let Some(invocation) = &mut config.info.origin.invocation {
                        invocation.repeat = Some(self.repeat);
                    }
                }
                sweeps.push(config.in_directory(&directory.to_string_lossy()));
            }
        }
        sweeps
    }
}

/// Makes all runs of a bench, until one fails.
pub(crate) async fn run(session: &mut Session, options: SweepOptions) -> Result<(), Failure> {
    let rates = session.config().rates.clone();
    let mut sweeps = options.sweeps_of(&session.variants);
    let beginning = if options.resumes {
        resume(session, &mut sweeps)?
    } else {
        Beginning::New
    };
    session.prepare(&sweeps, beginning).await?;
    for sweep in &sweeps {
        // The summaries of resumed runs are written again, since the objective may have changed.
        session
            .recorder
            .write_summaries(sweep)
            .map_err(BenchError::Results)?;
    }
    let mut with_given_intervals = sweeps.clone();
    with_given_intervals.retain(|sweep| sweep.fit.is_none());
    warn_if_too_short(&with_given_intervals);
    fit_intervals(session, &mut sweeps).await?;
    session.console.announce_runs(&sweeps);

    for repetition in sweeps.chunks_mut(session.variants.len()) {
        begin_repetition(session, repetition, options.repeat);
        for &rate in &rates {
            for sweep in repetition.iter() {
                if sweep.rates.contains(&rate) {
                    session.run(sweep, rate).await?;
                }
            }
        }
    }
    Ok(())
}

/// Fits the commit interval of each variant that asks for it. The run that confirms an interval is
/// one of the variant's runs, and its other runs get the same settings.
async fn fit_intervals(session: &mut Session, sweeps: &mut [Config]) -> Result<(), Failure> {
    let variants = session.variants.len();
    for index in 0..variants {
        let first = &sweeps[index];
        let (Some(options), Some(fitter)) = (first.fit, Fitter::new(&first.info, &first.rates))
        else {
            continue;
        };
        let fit = fit::run(session, first, options, &fitter).await?;
        for sweep in sweeps[index..].iter_mut().step_by(variants) {
            *sweep = options.apply(sweep, fit)?;
        }
        sweeps[index].rates.retain(|&rate| rate != fitter.rate());
    }
    Ok(())
}

/// Announces a repetition, and notes its time in its sweeps. Does nothing without `--repeat`.
fn begin_repetition(session: &mut Session, sweeps: &mut [Config], repeat: u16) {
    let unfinished = sweeps.iter().find(|sweep| !sweep.rates.is_empty());
    let Some(number) = unfinished.and_then(|sweep| sweep.repetition) else {
        return;
    };
    session.console.note(&format!("run {number} of {repeat}"));
    for sweep in sweeps {
        // Resumed results without an invocation are identified by their time, which has to stay.
        if sweep.info.origin.invocation.is_some() {
            sweep.info.origin.begun = now();
        }
    }
}
