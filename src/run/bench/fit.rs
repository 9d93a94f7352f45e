//! `--commit-interval fit`: two trials measure the store, and a run confirms the interval that
//! follows from them. Each of these replaces the result of the one before, unless that had a loss.

use super::duration::{PATIENCE_FACTOR, seconds_to_decide, warn_if_too_short};
use super::{Config, Session};
use crate::base::exit::Failure;
use crate::base::units::{Rate, Seconds};
use crate::console::terminal::print_json;
use crate::judge::Run;
use crate::judge::fit::{Fit, Fitter};
use crate::report::summary_json;
use crate::spec::GivenTiming;
use crate::spec::info::Fitted;

/// The first trial only finds the settings of the second.
const FIRST_TRIAL_SECONDS: f64 = 20.0;
const SECOND_TRIAL_SECONDS: f64 = 85.0;
/// A trial with a longer interval would have too few commits. The margin of such an interval is
/// larger than what its files add to the store's part.
const MAX_TRIAL_INTERVAL_MS: u64 = 3_000;
/// A run that is still undecided after `PATIENCE_FACTOR` times what its objective needs, and this
/// many seconds, is too near its limit. A corrected interval then decides sooner.
const SPARE_SECONDS: f64 = 50.0;

/// What the user has given beside `--commit-interval fit`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FitOptions {
    pub(crate) timing: GivenTiming,
    /// Whether the length of a run follows from its objective and its interval. It never exceeds
    /// that of `timing`.
    pub(crate) length_follows_objective: bool,
}

impl FitOptions {
    /// `config` with the settings of a fit.
    pub(crate) fn apply(self, config: &Config, fit: Fit) -> Result<Config, Failure> {
        let mut timing = self.timing;
        timing.commit_interval = fit.interval();
        timing.group_commit = fit.group_commit.or(timing.group_commit);
        let mut fitted = config.retimed(timing)?;
        if self.length_follows_objective {
            let info = &fitted.info;
            let needed = seconds_to_decide(&info.goals.conditions(), &config.rates, &info.spec);
            let patience = whole_seconds(PATIENCE_FACTOR * needed + SPARE_SECONDS);
            timing.duration = shorter(patience, timing.duration);
            fitted = config.retimed(timing)?;
        }
        fitted.info.origin.fit = Some(fit.fitted);
        Ok(fitted)
    }

    /// `config` as a trial of about this many `seconds`.
    fn trial(
        mut self,
        config: &Config,
        mut fit: Fit,
        rate: Rate,
        seconds: f64,
    ) -> Result<Config, Failure> {
        let mut config = config.clone();
        let spec = &mut config.info.spec;
        spec.topic.consumer_pause = None;
        spec.timing.until_decided = false;
        spec.timing.least_seconds = 0.0;

        let for_two_messages_each = 2.0 * f64::from(spec.topic.producers) / rate.per_second();
        let length = whole_seconds(seconds.max(for_two_messages_each));
        self.timing
            .limit_duration(shorter(length, self.timing.duration));
        self.timing.warmup_seconds = None;
        self.length_follows_objective = false;
        fit.interval_ms = fit.interval_ms.min(MAX_TRIAL_INTERVAL_MS);
        fit.fitted = Fitted::Trial;
        self.apply(&config, fit)
    }
}

fn whole_seconds(seconds: f64) -> Seconds {
    Seconds::try_from(seconds.ceil()).unwrap_or(Seconds::MAX)
}

fn shorter(one: Seconds, other: Seconds) -> Seconds {
    if one < other { one } else { other }
}

/// Finds and confirms the settings of a sweep at the `fitter`'s rate. Returns those of its last
/// run.
pub(super) async fn run(
    session: &mut Session,
    config: &Config,
    options: FitOptions,
    fitter: &Fitter,
) -> Result<Fit, Failure> {
    // A script gets one line for each rate.
    let mut silent = config.clone();
    silent.output.json = false;
    let mut search = Search {
        session,
        config: &silent,
        options,
        fitter,
        fit: fitter.first_guess(),
    };
    let last = search.last_run().await?;
    if config.output.json {
        print_json(&summary_json(&last));
    }
    Ok(search.fit)
}

struct Search<'a> {
    session: &'a mut Session,
    config: &'a Config,
    options: FitOptions,
    fitter: &'a Fitter,
    /// The settings to try next.
    fit: Fit,
}

impl Search<'_> {
    /// Makes the trials and the runs. A loss ends them, since a further run would erase its files.
    async fn last_run(&mut self) -> Result<Run, Failure> {
        let first = self.trial(FIRST_TRIAL_SECONDS).await?;
        if first.measured.is_lossy() {
            return Ok(first);
        }
        self.fit = self.fitter.after_first_trial(&first);
        let second = self.trial(SECOND_TRIAL_SECONDS).await?;
        if second.measured.is_lossy() {
            return Ok(second);
        }

        self.fit = self.fitter.with_same_commits(&second);
        let run = self.confirm().await?;
        // If the user's length leaves a pass undecided, the remedy is a longer run.
        if !self.options.length_follows_objective && run.assessment.passes() {
            return Ok(run);
        }
        let Some(corrected) = self.fitter.corrected(&run) else {
            return Ok(run);
        };
        let name = self.config.name_of(self.fitter.rate());
        let note = format!("{name}: the objective isn't clearly met, so the interval is shortened");
        self.session.console.note(&note);
        self.fit = corrected;
        self.confirm().await
    }

    async fn trial(&mut self, seconds: f64) -> Result<Run, Failure> {
        let trial = self
            .options
            .trial(self.config, self.fit, self.fitter.rate(), seconds)?;
        let length = trial.info.spec.timing.duration;
        self.measure(&trial, &format!("a trial of {length} s"))
            .await
    }

    async fn confirm(&mut self) -> Result<Run, Failure> {
        let config = self.options.apply(self.config, self.fit)?;
        let timing = &config.info.spec.timing;
        let bound = if timing.until_decided { "up to " } else { "" };
        warn_if_too_short(std::slice::from_ref(&config));
        self.measure(&config, &format!("a run of {bound}{} s", timing.duration))
            .await
    }

    async fn measure(&mut self, config: &Config, what: &str) -> Result<Run, Failure> {
        let rate = self.fitter.rate();
        let commits = config.info.commits_name();
        let note = format!("{}: {what} at {commits}", config.name_of(rate));
        self.session.console.note(&note);
        Ok(self.session.run(config, rate).await?)
    }
}
