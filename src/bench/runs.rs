//! Runs a sweep once or several times and judges it. The capacity search and the tuning share some
//! of this code.

use std::path::PathBuf;

use super::resume::{resume, say_how_to_resume};
use super::{Config, OutdatedMark, PreviousResults, Session};
use crate::analysis::{self, Assertion, Completion};
use crate::exit::{Exit, Failure};
use crate::model::groups::loss_reason;
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;
use crate::output::console;

/// What `s3mq bench` runs.
pub(crate) struct Runs {
    pub(crate) rates: Vec<Rate>,
    pub(crate) objective: Vec<Assertion>,
    pub(crate) repeat: u16,
    /// Whether rates that an earlier bench finished are kept.
    pub(crate) resumes: bool,
}

impl Runs {
    /// Runs the sweeps. `compare` gets the directories of the runs, if all of them are finished and
    /// none is lossy.
    pub(crate) async fn run(
        self,
        session: &mut Session,
        compare: impl FnOnce(&[PathBuf]) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        let mut config = Config {
            rates: self.rates.clone(),
            ..session.config().clone()
        };
        let mut kept = Vec::new();
        if self.resumes {
            kept = resume(&mut config, session)?;
            if kept.is_empty() {
                session.outdated = OutdatedMark::set(&session.output_dir)?;
            }
        }

        let configs = self.configs_of_runs(config);
        session.earlier = if self.repeat == 1 {
            PreviousResults::reports(&session.output_dir, &configs)?
        } else {
            PreviousResults::all(&session.output_dir, &configs)?
        };
        announce(session, &configs);

        let mut runs = Vec::new();
        let swept = self.sweep_each(session, configs, &kept, &mut runs).await;
        let completion = Completion::of(&swept);

        // Errors are returned last, because the user gets an answer even after a failure.
        let judged = self.judge(&runs);
        let compared = swept
            .and_then(|()| refuse_any_lossy(runs.iter().flatten()))
            .and_then(|()| compare(&session.directories));
        if completion == Completion::EndedEarly && self.repeat == 1 && session.has_results {
            say_how_to_resume(session.config());
        }
        session.conclude_or_warn(&self.objective, completion);
        compared?;
        judged
    }

    /// The configuration of each run. Repeated runs get numbered subdirectories.
    fn configs_of_runs(&self, mut config: Config) -> Vec<Config> {
        if self.repeat == 1 {
            return vec![config];
        }
        if let Some(invocation) = &mut config.info.invocation {
            invocation.repeat = Some(self.repeat);
        }
        (1..=self.repeat)
            .map(|number| config.in_directory(&number.to_string()))
            .collect()
    }

    /// Runs a sweep for each configuration, until one fails. Adds the finished rates of each sweep
    /// to `runs`, even if that sweep fails. `kept` has the rates that `--resume` keeps.
    async fn sweep_each(
        &self,
        session: &mut Session,
        configs: Vec<Config>,
        kept: &[StepReport],
        runs: &mut Vec<Vec<StepReport>>,
    ) -> Result<(), Failure> {
        for (number, mut config) in (1..).zip(configs) {
            if self.repeat > 1 {
                session
                    .console
                    .note(&format!("run {number} of {}", self.repeat));
                config.info.begun = super::now();
            }
            let mut steps = kept.to_vec();
            let swept = session.sweep(&config, &mut steps).await;
            runs.push(steps);
            swept?;
        }
        Ok(())
    }

    /// Checks all runs against the objective, and fails if a rate doesn't meet it.
    fn judge(&self, runs: &[Vec<StepReport>]) -> Result<(), Failure> {
        let mut failed_checks = 0;
        for (number, steps) in (1..).zip(runs) {
            let prefix = if self.repeat > 1 {
                format!("run {number}, ")
            } else {
                String::new()
            };
            failed_checks += log_failed_checks(&self.objective, &prefix, steps);
        }
        refuse_failed_checks(failed_checks)
    }
}

/// Prints each of the `conditions` that a rate fails, and returns their number. Also warns of
/// passes that are misleading. Each line begins with `prefix`.
pub(super) fn log_failed_checks(
    conditions: &[Assertion],
    prefix: &str,
    steps: &[StepReport],
) -> usize {
    for step in steps {
        if let Some(warning) = analysis::misleading_pass(conditions, step) {
            console::eprint_warning(&format!("{prefix}{warning}"));
        }
    }

    let mut count = 0;
    for check in analysis::failed_assertions(conditions, steps) {
        console::eprint_wrapped(&format!("{prefix}{check}"));
        count += 1;
    }
    count
}

/// Says how long the rates that are left take.
pub(super) fn announce<'a>(session: &mut Session, configs: impl IntoIterator<Item = &'a Config>) {
    let rates = configs.into_iter().map(|config| config.rates.len()).sum();
    session.console.announce_runs(rates, &session.config().info);
    session.console.expect_rates(rates);
}

/// Fails if any checks of the objective have failed.
pub(super) fn refuse_failed_checks(count: usize) -> Result<(), Failure> {
    if count == 0 {
        return Ok(());
    }
    let message = format!(
        "the objective (--slo, --assert) is missed or undecided: {count} of its checks failed"
    );
    Err(Failure {
        exit: Exit::AssertionFailed,
        message,
    })
}

/// Whether committed messages of a rate were lost, unreadable, duplicated or reordered.
pub(super) fn is_lossy(step: &StepReport) -> bool {
    step.verdict.outcome == Outcome::Lossy
}

/// Fails if one of these rates is lossy. The error names the worst such rate.
pub(super) fn refuse_any_lossy<'a>(
    steps: impl IntoIterator<Item = &'a StepReport>,
) -> Result<(), Failure> {
    let Some(step) = StepReport::worst_lossy(steps) else {
        return Ok(());
    };
    let reason = loss_reason(&step.consumer, &step.subscriptions);
    Err(Failure {
        exit: Exit::Lossy,
        message: format!("rate {}: {reason}", step.rate),
    })
}
