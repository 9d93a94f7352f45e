//! Runs one rate with several commit intervals, to find the cheapest setting that meets the
//! objective. An interval is tried both with and without group commit if either could be better.

use std::cmp::Ordering;

use super::{Beginning, Config, Session};
use crate::base::exit::Failure;
use crate::base::units::{Rate, Seconds};
use crate::cost::{Deployment, expense};
use crate::judge::fit::Fitter;
use crate::judge::{ResultSet, Run, interval_name};
use crate::spec::info::RunInfo;
use crate::spec::options::CommitInterval;

/// Finds the cheapest run that is sustained and meets the objective of the session's configuration,
/// and passes its settings to `on_found`. A run that confirms an interval lasts for `max_duration`
/// at most. Without `intervals`, a first trial shows which to try.
pub(crate) async fn run(
    session: &mut Session,
    rate: Rate,
    intervals: &[CommitInterval],
    max_duration: Seconds,
    on_found: impl FnOnce(&RunInfo),
) -> Result<(), Failure> {
    let mut candidates = Vec::new();
    let mut intervals = intervals.to_vec();
    if intervals.is_empty()
        && let Some(fitter) = Fitter::new(&session.config().info, &[rate])
    {
        let configs = distinct_configs(session, rate, &[fitter.first_guess().interval()])?;
        try_each(session, configs, rate, &mut candidates).await?;
        intervals = intervals_around_fit(&fitter, &candidates);
    }
    // An interval that the other options rule out is refused before any of these is run.
    let mut configs = distinct_configs(session, rate, &intervals)?;
    configs.retain(|config| {
        !candidates
            .iter()
            .any(|tried| is_same(&tried.config, config))
    });
    announce(session, &configs, max_duration);
    try_each(session, configs, rate, &mut candidates).await?;
    confirm(session, &mut candidates, max_duration).await?;

    let experiment = session.experiment()?;
    let results = ResultSet::of(&experiment);
    if experiment.loss().is_none()
        && let Some(chosen) = results.conclusion.winner()
    {
        on_found(results.sweeps[chosen].info());
    }
    Ok(())
}

/// Makes a trial with each of the `configs`, and adds it to the `candidates`.
async fn try_each(
    session: &mut Session,
    configs: Vec<Config>,
    rate: Rate,
    candidates: &mut Vec<Candidate>,
) -> Result<(), Failure> {
    let beginning = if candidates.is_empty() {
        Beginning::New
    } else {
        Beginning::Resumed
    };
    session.prepare(&configs, beginning).await?;
    for config in configs {
        candidates.push(Candidate::run(session, config, rate).await?);
    }
    Ok(())
}

/// The interval that the cheapest trial leads to, with a shorter one and a longer one.
fn intervals_around_fit(fitter: &Fitter, trials: &[Candidate]) -> Vec<CommitInterval> {
    let Some(cheapest) = trials.iter().min_by(|a, b| a.compare_expense(b)) else {
        return Vec::new();
    };
    let fit = fitter.with_same_commits(&cheapest.run);
    [0.85, 1.0, 1.15]
        .map(|factor| fit.interval_times(factor))
        .into()
}

fn is_same(one: &Config, other: &Config) -> bool {
    one.output.output_dir == other.output.output_dir
}

/// Prints how long the trials take, and then the worst case, in which every commit interval needs a
/// longer run after its trial.
fn announce(session: &Session, configs: &[Config], max_duration: Seconds) {
    let mut trial_seconds = 0.0;
    let mut longer_runs = 0;
    for config in configs {
        trial_seconds += config.info.spec.timing.duration.as_f64();
        if allows_longer_run(config, max_duration) {
            longer_runs += 1;
        }
    }

    let seconds = trial_seconds + f64::from(longer_runs) * max_duration.as_f64();
    if longer_runs > 0 {
        session.console.announce_trials(trial_seconds, seconds);
    } else if session.config().info.spec.timing.until_decided {
        let explanation = ", but each run ends as soon as its objective is decided";
        session.console.announce(seconds, explanation);
    } else {
        session.console.announce(seconds, "");
    }
}

/// Whether a longer run may follow an undecided trial with this configuration.
fn allows_longer_run(config: &Config, max_duration: Seconds) -> bool {
    let has_objective = !config.info.goals.objective.is_empty();
    let spec = &config.info.spec;
    has_objective && max_duration > spec.timing.duration && spec.topic.consumer_pause.is_none()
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
            if !configs.iter().any(|known| is_same(known, &config)) {
                configs.push(config);
            }
        }
    }
    Ok(configs)
}

/// The configurations to try for a commit interval. Unless the user has chosen, the first has the
/// choice of group commit that steady producers make, and a second has the other choice if that may
/// do better. Group commit saves requests on a busy table, but is slow if producers send only
/// occasionally.
fn configs_for_interval(
    session: &Session,
    rate: Rate,
    interval: CommitInterval,
) -> Result<Vec<Config>, Failure> {
    let name = interval_name(interval).replace(' ', "");
    let mut timing = session.given_timing;
    timing.commit_interval = interval;
    let as_given = session.config().retimed(timing)?;
    let spec = &as_given.info.spec;
    if timing.group_commit.is_some() || spec.topic.producers == spec.topic.tables {
        return Ok(vec![as_given.in_directory(&name)]);
    }

    timing.group_commit = Some(spec.expects_group_commit());
    let mut configs = vec![session.config().retimed(timing)?.in_directory(&name)];
    timing.group_commit = Some(!spec.expects_group_commit());
    if spec.expects_group_commit() {
        let ungrouped = session.config().retimed(timing)?;
        configs.push(ungrouped.in_directory(&format!("{name}-no-group")));
    } else if Deployment::of_run(&as_given.info)
        .is_some_and(|deployment| deployment.suits_group_commit(rate))
    {
        let grouped = session.config().retimed(timing)?;
        configs.push(grouped.in_directory(&format!("{name}-group")));
    }
    Ok(configs)
}

/// A commit interval, and the result of its last run.
struct Candidate {
    config: Config,
    run: Run,
}

impl Candidate {
    async fn run(session: &mut Session, config: Config, rate: Rate) -> Result<Self, Failure> {
        let info = &config.info;
        let length = if info.spec.timing.until_decided {
            ", until it is decided (--max-seconds limits that)"
        } else {
            ""
        };
        let commits = info.commits_name();
        session
            .console
            .note(&format!("commit interval {commits}{length}"));

        let run = session.run(&config, rate).await?;
        Ok(Self { config, run })
    }

    /// Orders candidates from the cheapest to the most expensive.
    fn compare_expense(&self, other: &Self) -> Ordering {
        let own_expense = expense(&self.run.measured);
        let other_expense = expense(&other.run.measured);
        own_expense
            .partial_cmp(&other_expense)
            .unwrap_or(Ordering::Equal)
    }

    /// Whether the trial left the objective undecided, and a longer run can decide it.
    fn needs_longer_run(&self, max_duration: Seconds) -> bool {
        let run = &self.run;
        run.assessment.needs_longer_run()
            && run.can_be_decided(max_duration)
            && !self.config.info.spec.timing.until_decided
    }

    /// Runs the candidate again, until the objective is decided or `max_duration` has passed.
    async fn run_until_decided(
        &mut self,
        session: &mut Session,
        max_duration: Seconds,
    ) -> Result<(), Failure> {
        let trial = &self.config.info.spec;
        let mut timing = session.given_timing;
        if let Some(interval) = trial.commit_interval() {
            timing.commit_interval = interval;
        }
        timing.group_commit = trial.group_commit().as_option();
        timing.limit_duration(max_duration);
        let mut longer = self.config.retimed(timing)?;
        longer.info.spec.timing.until_decided = true;
        *self = Self::run(session, longer, self.run.rate()).await?;
        Ok(())
    }
}

/// Goes through the candidates, cheapest first, until one meets the objective. An undecided
/// candidate gets a longer run.
async fn confirm(
    session: &mut Session,
    candidates: &mut [Candidate],
    max_duration: Seconds,
) -> Result<(), Failure> {
    if !allows_longer_run(session.config(), max_duration) {
        return Ok(());
    }

    candidates.sort_by(Candidate::compare_expense);
    // If any run lost messages, no candidate is rerun. The loss matters more than the choice of an
    // interval, and a rerun could overwrite the evidence.
    if candidates
        .iter()
        .any(|candidate| candidate.run.measured.is_lossy())
    {
        return Ok(());
    }
    for candidate in candidates {
        if candidate.needs_longer_run(max_duration) {
            candidate.run_until_decided(session, max_duration).await?;
        }
        if candidate.run.assessment.passes() {
            break;
        }
    }
    Ok(())
}
