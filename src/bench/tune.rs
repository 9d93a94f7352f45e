//! Runs one rate with several commit intervals, with and without group commit where either may
//! serve, to find the cheapest that meets the objective.

use std::cmp::Ordering;

use super::runs::refuse_lossy;
use super::{Config, PreviousResults, Session};
use crate::analysis::{
    Decision, Deployment, Kind, ResultSet, RunContext, cheapest, decision, expense, interval_name,
};
use crate::exit::{Exit, Failure};
use crate::model::config::{CommitInterval, GroupCommitArgs};
use crate::model::result::{RunInfo, StepReport};
use crate::model::units::{Rate, Seconds};

/// Finds the cheapest run that is sustained and meets the objective of the session's configuration,
/// and passes its settings to `found`. A run that confirms an interval lasts for `max` at most.
pub(crate) async fn run(
    session: &mut Session,
    rate: Rate,
    intervals: &[CommitInterval],
    max: Seconds,
    found: impl FnOnce(&RunContext),
) -> Result<(), Failure> {
    // An interval that the other options rule out is refused before anything is run.
    let mut tried = Vec::<Candidate>::new();
    for &interval in intervals {
        for config in candidates(session, rate, interval)? {
            if tried
                .iter()
                .all(|one| one.config.output.output_dir != config.output.output_dir)
            {
                tried.push(Candidate { config, step: None });
            }
        }
    }
    let configs = Vec::from_iter(tried.iter().map(|one| one.config.clone()));
    session.earlier = PreviousResults::all(&session.output_dir, &configs)?;
    announce(session, &configs, max);
    let ran = async {
        for one in &mut tried {
            one.run(session).await?;
        }
        confirm(session, &mut tried, max).await
    }
    .await;
    let steps = Vec::from_iter(tried.into_iter().filter_map(|one| one.step));
    let objective = RunContext::new(&session.config().info).objective;
    let concluded = session.study(&objective, ran.is_err()).and_then(|study| {
        let Some(study) = study else { return Ok(false) };
        let best = cheapest(&study.sweeps)
            .filter(|_| ran.is_ok() && steps.iter().all(|step| refuse_lossy(step).is_ok()));
        let has_best = best.inspect(|best| found(&best.context)).is_some();
        session
            .conclude(&ResultSet {
                kind: Kind::Tuning,
                ..study
            })
            .map(|()| has_best)
    });
    ran?;
    let has_best = concluded.map_err(Failure::runtime)?;
    steps.iter().try_for_each(refuse_lossy)?;
    let goal = if objective.is_empty() {
        "sustains the rate"
    } else {
        "meets the objective"
    };
    let message = format!("no commit interval {goal}; try other --commit-intervals");
    if has_best {
        Ok(())
    } else {
        Err(Failure {
            exit: Exit::AssertionFailed,
            message,
        })
    }
}

/// Says how long tuning takes if every interval needs a longer run.
fn announce(session: &Session, configs: &[Config], max: Seconds) {
    let objective = RunContext::new(&session.config().info).objective;
    let trials: f64 = configs
        .iter()
        .map(|config| config.info.run.seconds_to_stream.as_f64())
        .sum();
    let may_run_longer =
        |config: &&Config| !objective.is_empty() && max > config.info.run.seconds_to_stream;
    let longer = configs.iter().filter(may_run_longer).count() as f64 * max.as_f64();
    let how =
        format!(": {trials:.0} s of trials, and the rest only while the objective is undecided");
    session
        .console
        .announce(trials + longer, if longer > 0.0 { &how } else { "" });
}

/// The runs to try for an interval: one with the given options, and one with group commit toggled
/// if that may do better. Group commit saves requests where producers keep a table busy, and is
/// slow where they send now and then.
fn candidates(
    session: &Session,
    rate: Rate,
    interval: CommitInterval,
) -> Result<Vec<Config>, Failure> {
    let with = |group_commit, ending: &str| {
        let config = session.config_with(|run| {
            (run.commit.autocommit_duration_ms, run.group_commit) = (interval, group_commit)
        })?;
        let name = interval_name(interval).replace(' ', "") + ending;
        Ok::<_, Failure>(Config {
            rates: vec![rate],
            ..config.in_directory(&name)
        })
    };
    let given = session.given_run.group_commit;
    let plain = with(given, "")?;
    let run = &plain.info.run;
    let other = match run.group_commit.is_on() {
        true if !given.is_set() && run.processes.producers > run.processes.tables => {
            Some(with(GroupCommitArgs::OFF, "-no-group")?)
        }
        false if !given.is_set() && Deployment::new(&plain.info).suits_group_commit(rate) => {
            Some(with(GroupCommitArgs::ON, "-group")?)
        }
        _ => None,
    };
    Ok([plain].into_iter().chain(other).collect())
}

/// A commit interval, and the result of its last run.
struct Candidate {
    config: Config,
    step: Option<StepReport>,
}

impl Candidate {
    async fn run(&mut self, session: &mut Session) -> Result<(), Failure> {
        let info = &self.config.info;
        let length = if info.until_decided {
            ", until it is decided (--max-seconds limits that)"
        } else {
            ""
        };
        session.console.note(&format!(
            "commit interval {}{length}",
            RunContext::new(info).commits_name()
        ));
        let mut finished = Vec::new();
        let ran = session.sweep(&self.config, &mut finished).await;
        self.step = finished.pop().or(self.step.take());
        ran
    }
}

/// Runs the cheapest interval that may meet the objective until that is decided, and the next if it
/// doesn't.
async fn confirm(
    session: &mut Session,
    tried: &mut [Candidate],
    max: Seconds,
) -> Result<(), Failure> {
    let (context, run) = (
        RunContext::new(&session.config().info),
        &session.config().info.run,
    );
    // A lossy run outweighs any choice, and its files must stay.
    let is_lossy = tried
        .iter()
        .flat_map(|one| &one.step)
        .any(|step| refuse_lossy(step).is_err());
    if context.objective.is_empty()
        || max <= run.seconds_to_stream
        || run.consumer_pause.is_some()
        || is_lossy
    {
        return Ok(());
    }
    let mut by_expense = Vec::from_iter(tried);
    let of = |one: &Candidate| one.step.as_ref().map(expense);
    by_expense.sort_by(|a, b| of(a).partial_cmp(&of(b)).unwrap_or(Ordering::Equal));
    for one in by_expense {
        let is_worth_it = |step: &StepReport| {
            decision(&context.objective, step) == Decision::Undecided
                && context.can_be_decided(step, max)
        };
        if one.step.as_ref().is_some_and(is_worth_it) && !one.config.info.until_decided {
            let longer = session.config_with(|run| {
                run.commit = one.config.info.run.commit.clone();
                run.group_commit = one.config.info.run.group_commit;
                run.limit_duration(max);
            })?;
            let invocation = one.config.info.invocation.take();
            one.config.info = RunInfo {
                until_decided: true,
                invocation,
                ..longer.info
            };
            one.run(session).await?;
        }
        if one.step.as_ref().is_some_and(|step| context.is_met(step)) {
            break;
        }
    }
    Ok(())
}
