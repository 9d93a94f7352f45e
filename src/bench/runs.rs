//! Runs a sweep once or several times and judges it. The capacity search and the tuning share some
//! of this code.

use std::path::PathBuf;

use super::earlier::discard_interrupted;
use super::{BenchError, Config, OutdatedMark, PreviousResults, Session};
use crate::analysis::ownership::RunDirectories;
use crate::analysis::{self, Assertion, RateResult, rates_in};
use crate::exit::{Exit, Failure};
use crate::model::groups::loss_reason;
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;
use crate::output::console::{self, tell};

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
        let mut first = Config {
            rates: self.rates.clone(),
            ..session.config().clone()
        };
        let kept = if self.resumes {
            resume(&mut first, session)?
        } else {
            Vec::new()
        };
        if self.resumes && kept.is_empty() {
            session.outdated = OutdatedMark::set(&session.output_dir)?;
        }
        let mut configs = match self.repeat {
            1 => vec![first],
            _ => {
                if let Some(invocation) = &mut first.info.invocation {
                    invocation.repeat = Some(self.repeat);
                }
                (1..=self.repeat)
                    .map(|number| first.in_directory(&number.to_string()))
                    .collect()
            }
        };
        let replaced = if self.repeat == 1 {
            PreviousResults::reports
        } else {
            PreviousResults::all
        };
        session.earlier = replaced(&session.output_dir, &configs)?;
        announce(session, &configs);
        let (mut runs, mut swept) = (Vec::new(), Ok(()));
        for (number, config) in (1..).zip(&mut configs) {
            if self.repeat > 1 {
                session
                    .console
                    .note(&format!("run {number} of {}", self.repeat));
                config.info.begun = super::now();
            }
            let mut steps = kept.clone();
            swept = session.sweep(config, &mut steps).await;
            runs.push(steps);
            if swept.is_err() {
                break;
            }
        }
        let name = |number| {
            if self.repeat > 1 {
                format!("run {number}, ")
            } else {
                String::new()
            }
        };
        let judged = self.judge((1..).map(name), &runs);
        let is_partial = swept.is_err();
        let whole = swept.and_then(|()| runs.iter().flatten().try_for_each(refuse_lossy));
        let compared = whole.and_then(|()| compare(&session.directories));
        if is_partial && self.repeat == 1 && session.has_results {
            say_how_to_resume(session.config());
        }
        session.conclude_or_warn(&self.objective, is_partial);
        compared.and(judged)
    }

    /// Prints each condition that a rate doesn't meet, and fails if there is one. `names` begin the
    /// lines of each run.
    pub(super) fn judge(
        &self,
        names: impl Iterator<Item = String>,
        runs: &[Vec<StepReport>],
    ) -> Result<(), Failure> {
        let mut failed = 0;
        for (run, steps) in names.zip(runs) {
            for warning in steps
                .iter()
                .filter_map(|step| analysis::misleading_pass(&self.objective, step))
            {
                console::warn(&format!("{run}{warning}"));
            }
            for one in analysis::failed(&self.objective, steps) {
                console::log(&format!("{run}{one}"));
                failed += 1;
            }
        }
        let message = format!(
            "the objective (--slo, --assert) is missed or undecided: {failed} of its checks failed"
        );
        if failed == 0 {
            Ok(())
        } else {
            Err(Failure {
                exit: Exit::AssertionFailed,
                message,
            })
        }
    }
}

/// Says how long the rates that are left take.
pub(super) fn announce(session: &Session, configs: &[Config]) {
    let seconds =
        |config: &Config| config.rates.len() as f64 * config.info.run.seconds_to_stream.as_f64();
    session
        .console
        .announce(configs.iter().map(seconds).sum(), "");
}

pub(super) fn say_how_to_resume(config: &Config) {
    let fleet = if config.info.workers.is_some() {
        "; give it and its workers a new --run"
    } else {
        ""
    };
    tell(&format!(
        "the same command with --resume runs the rates that are left{fleet}"
    ));
}

/// Fails if committed messages of a rate were lost, unreadable, duplicated or reordered.
pub(super) fn refuse_lossy(step: &StepReport) -> Result<(), Failure> {
    if step.verdict.outcome != Outcome::Lossy {
        return Ok(());
    }
    let message = format!("rate {}: {}", step.rate, loss_reason(&step.subscriptions));
    Err(Failure {
        exit: Exit::Lossy,
        message,
    })
}

/// Why finished rates can't belong to the same sweep as new ones.
struct Obstacle {
    problem: String,
    remedy: &'static str,
}

fn obstacle_to_resuming(finished: &[RateResult], config: &Config) -> Option<Obstacle> {
    let directory = config.output.output_dir.display();
    let info = &config.info;
    if let Some(refit) = finished.iter().find_map(|one| one.refit_since(info)) {
        return Some(Obstacle {
            problem: format!("{refit}, and {directory} was made before that"),
            remedy: "leave --resume out to measure all rates again",
        });
    }
    let setting = finished.iter().find_map(|one| one.differs_from(info))?;
    Some(Obstacle {
        problem: format!("{directory} was made with another `{setting}`"),
        remedy: "give the same options, or another --output-dir",
    })
}

/// Continues the latest sweep. Removes the finished rates from the configuration, and returns all
/// results of that sweep, since its report has them all.
pub(super) fn resume(config: &mut Config, session: &Session) -> Result<Vec<StepReport>, Failure> {
    let directory = &config.output.output_dir;
    if rates_in(directory).is_empty()
        || !RunDirectories::find(&session.output_dir)
            .map_err(Failure::usage)?
            .directories
            .contains(directory)
    {
        return Ok(Vec::new());
    }
    let (mut finished, _) =
        RateResult::read_directory(directory, session.upgrade).map_err(Failure::usage)?;
    let is_asked_for = |result: &RateResult| config.rates.contains(&result.result.rate);
    if let Some(Obstacle { problem, remedy }) = obstacle_to_resuming(&finished, config) {
        let difference = format!("--resume: {problem}");
        if finished.iter().any(is_asked_for) {
            return Err(Failure::usage(format!("{difference}; {remedy}")));
        }
        console::warn(&format!(
            "{difference}, so this is a new sweep without those rates"
        ));
        finished.clear();
    }
    if let Some(first) = finished.first() {
        config.info.begun.clone_from(&first.run.begun);
        config.info.invocation.clone_from(&first.run.invocation);
    }
    // The figures of an interrupted rate would be mistaken for a result of this bench.
    discard_interrupted(directory).map_err(BenchError::Results)?;
    let mut versions = finished.iter().map(|result| &result.run.version);
    if let Some(version) = versions.find(|version| **version != config.info.version) {
        console::warn(&format!(
            "--resume keeps rates that s3mq {version} measured; leave it out to measure all with this version"
        ));
    }
    let whole = finished
        .into_iter()
        .filter(|result| !is_asked_for(result) || result.has_its_files(config.output.raw_output));
    let steps: Vec<_> = whole.map(|result| result.result).collect();
    config
        .rates
        .retain(|rate| !steps.iter().any(|step| step.rate == *rate));
    tell(&format!(
        "rates finished: {}, left: {}",
        steps.len(),
        config.rates.len()
    ));
    Ok(steps)
}
