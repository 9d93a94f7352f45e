//! Runs one rate with several commit intervals, to find the cheapest setting that meets the
//! objective. An interval is tried both with and without group commit if either could be better.

use std::cmp::Ordering;

use super::runs::{is_lossy, refuse_any_lossy};
use super::{Config, PreviousResults, Session};
use crate::analysis::{
    Assertion, Completion, Decision, Deployment, Kind, RunContext, cheapest, decision, expense,
    interval_name,
};
use crate::exit::{Exit, Failure};
use crate::model::config::CommitInterval;
use crate::model::result::{RunInfo, StepReport};
use crate::model::run::Timing;
use crate::model::units::{Rate, Seconds};

/// Finds the cheapest run that is sustained and meets the objective of the session's configuration,
/// and passes its settings to `on_found`. A run that confirms an interval lasts for `max_duration`
/// at most.
pub(crate) async fn run(
    session: &mut Session,
    rate: Rate,
    intervals: &[CommitInterval],
    max_duration: Seconds,
    on_found: impl FnOnce(&RunContext),
) -> Result<(), Failure> {
    // An interval that the other options rule out is refused before anything is run.
    let configs = distinct_configs(session, rate, intervals)?;
    session.earlier = PreviousResults::all(&session.output_dir, &configs)?;
    announce(session, &configs, max_duration);

    let mut candidates: Vec<_> = configs.into_iter().map(Candidate::new).collect();
    let ran = run_candidates(session, &mut candidates, max_duration).await;
    let steps: Vec<_> = candidates
        .into_iter()
        .filter_map(|candidate| candidate.step)
        .collect();

    let objective = RunContext::new(&session.config().info).objective;
    let concluded = conclude(session, &objective, Completion::of(&ran), &steps, on_found);
    ran?;
    let has_chosen = concluded?;
    refuse_any_lossy(&steps)?;
    if has_chosen {
        return Ok(());
    }

    let goal = if objective.is_empty() {
        "sustains the rate"
    } else {
        "meets the objective"
    };
    Err(Failure {
        exit: Exit::AssertionFailed,
        message: format!("no commit interval {goal}; try other --commit-intervals"),
    })
}

/// Gives each candidate a trial, and then confirms the cheapest.
async fn run_candidates(
    session: &mut Session,
    candidates: &mut [Candidate],
    max_duration: Seconds,
) -> Result<(), Failure> {
    for candidate in &mut *candidates {
        candidate.run(session).await?;
    }
    confirm(session, candidates, max_duration).await
}

/// Chooses the cheapest candidate that passed, hands it to `on_found`, and prints the conclusion.
/// Returns whether a candidate was chosen, which is never the case if tuning ended early or a run
/// lost messages.
fn conclude(
    session: &Session,
    objective: &[Assertion],
    completion: Completion,
    steps: &[StepReport],
    on_found: impl FnOnce(&RunContext),
) -> Result<bool, Failure> {
    let Some(mut results) = session.read_results(objective, completion)? else {
        return Ok(false);
    };
    results.kind = Kind::Tuning;

    let may_choose = completion == Completion::Finished && !steps.iter().any(is_lossy);
    let chosen = if may_choose {
        cheapest(&results.sweeps)
    } else {
        None
    };
    if let Some(chosen) = chosen {
        on_found(&chosen.context);
    }
    session.conclude(&results)?;
    Ok(chosen.is_some())
}

/// Prints the worst-case duration of tuning, in which every commit interval needs a longer run
/// after its trial.
fn announce(session: &Session, configs: &[Config], max_duration: Seconds) {
    let objective = RunContext::new(&session.config().info).objective;
    let mut trial_seconds = 0.0;
    let mut longer_runs = 0;
    for config in configs {
        let trial = config.info.run.duration;
        trial_seconds += trial.as_f64();
        if !objective.is_empty() && max_duration > trial {
            longer_runs += 1;
        }
    }

    let explanation = if longer_runs > 0 {
        format!(
            ": {trial_seconds:.0} s of trials, and the rest only while the objective is undecided"
        )
    } else {
        String::new()
    };
    let seconds = trial_seconds + f64::from(longer_runs) * max_duration.as_f64();
    session.console.announce(seconds, &explanation);
}

/// The runs to try for all `intervals`. An interval that is given twice is tried once.
fn distinct_configs(
    session: &Session,
    rate: Rate,
    intervals: &[CommitInterval],
) -> Result<Vec<Config>, Failure> {
    let mut configs: Vec<Config> = Vec::new();
    for &interval in intervals {
        for config in configs_for_interval(session, rate, interval)? {
            let is_duplicate = configs
                .iter()
                .any(|known| known.output.output_dir == config.output.output_dir);
            if !is_duplicate {
                configs.push(config);
            }
        }
    }
    Ok(configs)
}

/// The configurations to try for a commit interval: the user's, and a copy with group commit
/// toggled if that may do better. Group commit saves requests on a busy table, but is slow if
/// producers send only occasionally.
fn configs_for_interval(
    session: &Session,
    rate: Rate,
    interval: CommitInterval,
) -> Result<Vec<Config>, Failure> {
    let name = interval_name(interval).replace(' ', "");
    let mut timing = session.given_timing;
    timing.commit_interval = interval;
    let as_given = trial_config(session, rate, timing)?;
    let mut configs = vec![as_given.in_directory(&name)];
    if timing.group_commit.is_some() {
        return Ok(configs);
    }

    let run = &as_given.info.run;
    timing.group_commit = Some(!run.has_group_commit);
    if run.has_group_commit {
        if run.producers > run.tables {
            let ungrouped = trial_config(session, rate, timing)?;
            configs.push(ungrouped.in_directory(&format!("{name}-no-group")));
        }
    } else if Deployment::new(&as_given.info).suits_group_commit(rate) {
        let grouped = trial_config(session, rate, timing)?;
        configs.push(grouped.in_directory(&format!("{name}-group")));
    }
    Ok(configs)
}

/// The user's configuration, with one rate and this timing.
fn trial_config(session: &Session, rate: Rate, timing: Timing) -> Result<Config, Failure> {
    let mut config = session.config_with(timing)?;
    config.rates = vec![rate];
    Ok(config)
}

/// A commit interval, and the result of its last run.
struct Candidate {
    config: Config,
    step: Option<StepReport>,
}

impl Candidate {
    fn new(config: Config) -> Self {
        Self { config, step: None }
    }

    /// Runs the candidate. If the run gives no result, the previous result stays.
    async fn run(&mut self, session: &mut Session) -> Result<(), Failure> {
        let info = &self.config.info;
        let length = if info.until_decided {
            ", until it is decided (--max-seconds limits that)"
        } else {
            ""
        };
        let commits = RunContext::new(info).commits_name();
        session
            .console
            .note(&format!("commit interval {commits}{length}"));

        let mut finished = Vec::new();
        let ran = session.sweep(&self.config, &mut finished).await;
        if let Some(step) = finished.pop() {
            self.step = Some(step);
        }
        ran
    }

    /// Orders candidates from the cheapest to the most expensive.
    fn compare_expense(&self, other: &Self) -> Ordering {
        let own_expense = self.step.as_ref().map(expense);
        let other_expense = other.step.as_ref().map(expense);
        own_expense
            .partial_cmp(&other_expense)
            .unwrap_or(Ordering::Equal)
    }

    /// Whether the trial left the objective undecided, and a longer run can decide it.
    fn needs_longer_run(&self, context: &RunContext, max_duration: Seconds) -> bool {
        let Some(step) = &self.step else {
            return false;
        };
        decision(&context.objective, step) == Decision::Undecided
            && context.can_be_decided(step, max_duration)
            && !self.config.info.until_decided
    }

    /// Runs the candidate again, until the objective is decided or `max_duration` has passed.
    async fn run_until_decided(
        &mut self,
        session: &mut Session,
        max_duration: Seconds,
    ) -> Result<(), Failure> {
        let trial = &self.config.info.run;
        let mut timing = Timing {
            commit_interval: trial.commit_interval,
            group_commit: Some(trial.has_group_commit),
            ..session.given_timing
        };
        timing.limit_duration(max_duration);
        let longer = session.config_with(timing)?;
        let invocation = self.config.info.invocation.take();
        self.config.info = RunInfo {
            until_decided: true,
            invocation,
            ..longer.info
        };
        self.run(session).await
    }
}

/// Goes through the candidates, cheapest first, until one meets the objective. An undecided
/// candidate gets a longer run.
async fn confirm(
    session: &mut Session,
    candidates: &mut [Candidate],
    max_duration: Seconds,
) -> Result<(), Failure> {
    let context = RunContext::new(&session.config().info);
    let run = &session.config().info.run;
    if context.objective.is_empty() || max_duration <= run.duration || run.consumer_pause.is_some()
    {
        return Ok(());
    }
    // If any run lost messages, no candidate is rerun. The loss matters more than the choice of an
    // interval, and a rerun could overwrite the evidence.
    let mut steps = candidates.iter().flat_map(|candidate| &candidate.step);
    if steps.any(is_lossy) {
        return Ok(());
    }

    let mut cheapest_first: Vec<_> = candidates.iter_mut().collect();
    cheapest_first.sort_by(|a, b| a.compare_expense(b));
    for candidate in cheapest_first {
        if candidate.needs_longer_run(&context, max_duration) {
            candidate.run_until_decided(session, max_duration).await?;
        }
        if let Some(step) = &candidate.step
            && context.is_met(step)
        {
            break;
        }
    }
    Ok(())
}
