//! Calculates the longest commit interval at which an objective will be met, which is the cheapest.
//!
//! A message's latency is its wait for the commit plus the store's part. The store's part hardly
//! depends on the interval, so one measurement of it gives the latency at any interval. It does
//! grow with large files and with group commit, so the last trial has about the final settings.

mod model;

use crate::base::measure::Stage;
use crate::base::units::Rate;
use crate::cost::{Deployment, Expense, LatencyLimit, Traffic};
use crate::judge::Run;
use crate::judge::assessment::Decision;
use crate::results::result::Outcome;
use crate::spec::GroupCommit;
use crate::spec::assertion::Assertion;
use crate::spec::client::Client;
use crate::spec::info::{Fitted, RunInfo};
use crate::spec::options::CommitInterval;

/// A run calls a limit met only if the latency's whole confidence interval is below it. After 250
/// commits, that interval ends about this factor above the measured value.
const CONFIDENCE_FACTOR: f64 = 1.085;
/// The store's part of a run may be this factor larger than in its trial.
const TRIAL_FACTOR: f64 = 1.08;
/// A trial can't tell how often the store stalls, and the run will. So a trial's tail counts only
/// up to this factor times the store's median part, plus `STALL_SHARE` of the limit.
const TAIL_FACTOR: f64 = 1.5;
const STALL_SHARE: f64 = 0.05;
/// A trial shows that the store keeps up with intervals down to this share of its own.
const PROVEN_SHARE: f64 = 0.8;
/// A correction shortens the interval at least to this share, or the next run would miss as well.
const LEAST_CORRECTION: f64 = 0.95;
/// One stall, or a busy machine, can add seconds to the tail. So an undecided run shortens the
/// interval only to this share.
const MOST_FOR_DOUBT: f64 = 0.75;
/// The `deltalake` library lists the log before and after each commit. On modelled S3, its producers
/// therefore begin to race at an interval that is this factor longer than ours.
const LIBRARY_FACTOR: f64 = 1.7;
/// No store commits often enough to gain from a shorter interval.
const MIN_SECONDS: f64 = 0.005;

/// How the producers of a run commit.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Fit {
    pub(crate) interval_ms: u64,
    /// `None` leaves group commit as the user has set it.
    pub(crate) group_commit: Option<bool>,
    pub(crate) fitted: Fitted,
}

impl Fit {
    pub(crate) fn interval(self) -> CommitInterval {
        CommitInterval::Ms(self.interval_ms)
    }

    pub(crate) fn seconds(self) -> f64 {
        self.interval_ms as f64 / 1e3
    }
}

/// Fits the commits of one candidate at one rate.
pub(crate) struct Fitter {
    rate: Rate,
    /// The conditions that limit a latency at any rate. There is at least one.
    limits: Vec<Assertion>,
    /// Set if the fit chooses group commit too.
    deployment: Option<Deployment>,
    is_library: bool,
    producers: u16,
}

/// The longest interval at which these limits could be met, if the store took no time.
pub(crate) fn longest_possible(
    limits: impl Iterator<Item = LatencyLimit>,
) -> Option<CommitInterval> {
    let intervals = limits.map(|limit| interval_within(limit, 0.0));
    let seconds = intervals.reduce(f64::min)?;
    Some(CommitInterval::Ms(rounded_ms(seconds)))
}

/// The longest interval that keeps a latency within its limit, in seconds. It may be negative.
pub(crate) fn interval_within(limit: LatencyLimit, store_seconds: f64) -> f64 {
    let wait = limit.max_seconds / CONFIDENCE_FACTOR - TRIAL_FACTOR * store_seconds;
    wait / limit.share_of_interval
}

/// Rounds an interval down by at most 5 %, to a number that is easy to type.
fn rounded_ms(seconds: f64) -> u64 {
    let ms = (seconds.max(MIN_SECONDS) * 1e3).round() as u64;
    let step = match ms {
        ..100 => 1,
        100..500 => 5,
        500..2_000 => 10,
        _ => 50,
    };
    ms - ms % step
}

impl Fitter {
    /// Fits for the highest of the `rates` that has a limit on latency; `None` if none has. All
    /// rates get the same interval, so the limits of the lower ones count too.
    pub(crate) fn new(info: &RunInfo, rates: &[Rate]) -> Option<Self> {
        let mut limits = info.goals.conditions();
        limits.retain(|condition| condition.latency_limit().is_some());
        limits.retain(|limit| rates.iter().any(|&rate| limit.applies_to(rate)));
        let mut limited_rates = rates.to_vec();
        limited_rates.retain(|&rate| limits.iter().any(|limit| limit.applies_to(rate)));
        let rate = limited_rates.into_iter().max()?;

        let spec = &info.spec;
        let producers = spec.topic.producers;
        let mut deployment = None;
        if producers > 1 && spec.group_commit() == GroupCommit::Auto {
            deployment = Deployment::of_run(info);
        }
        Some(Self {
            rate,
            limits,
            deployment,
            is_library: spec.client() == Some(Client::Deltalake),
            producers,
        })
    }

    pub(crate) fn rate(&self) -> Rate {
        self.rate
    }

    /// The settings that would fit if the store took no time.
    pub(crate) fn with_instant_store(&self) -> Fit {
        self.with_best_commits(self.interval_for(|_, _| 0.0), 0.0, false)
    }

    /// The settings to try while nothing is known of the store. They leave it half of the time.
    pub(crate) fn first_guess(&self) -> Fit {
        let mut fit = self.with_instant_store();
        fit.interval_ms = rounded_ms(fit.seconds() / 2.0);
        fit
    }

    /// The settings of the second trial. They go by the first one's median, since a single stall
    /// would set the tail of so short a trial.
    pub(crate) fn after_first_trial(&self, trial: &Run) -> Fit {
        let round_trips = round_trips_seconds(trial);
        let has_group_commit = trial.has_group_commit();
        let mut store = median_store_seconds(trial);
        let shortest = self.shortest_seconds(round_trips, has_group_commit);
        if interval_seconds(trial) < shortest || falls_behind(trial) {
            // The messages have waited for each other, so their latency isn't the store's.
            store = round_trips;
        }

        let mut alone = self.interval_for(|_, _| store);
        if has_group_commit {
            alone += group_delay(round_trips);
        }
        let mut fit = self.with_best_commits(alone, round_trips, has_group_commit);
        // The store may take more commits than we expect, so it gets its chance at the objective.
        let promising = alone.max(interval_seconds(trial));
        fit.interval_ms = fit.interval_ms.min(rounded_ms(promising));
        fit
    }

    /// The interval that follows from a trial, with the trial's choice of group commit.
    pub(crate) fn with_same_commits(&self, trial: &Run) -> Fit {
        // A store that falls behind needs fewer commits, whatever its latency says.
        if falls_behind(trial) {
            return self.fit(trial, self.interval_for(|_, _| 0.0));
        }
        let usual_tail = TAIL_FACTOR * median_store_seconds(trial);
        let seconds = self.interval_for(|limit, share| {
            let tail = store_seconds(trial, share, measured(trial, limit));
            tail.min(usual_tail + STALL_SHARE * limit.max_seconds().unwrap_or(0.0))
        });
        self.fit(trial, seconds)
    }

    /// A shorter interval after a run that didn't clearly meet a limit on latency; `None` if it
    /// did, or if a shorter interval wouldn't help.
    pub(crate) fn corrected(&self, run: &Run) -> Option<Fit> {
        let may_miss = self.limits.iter().any(|limit| reaches(run, limit));
        let is_at_its_best = run.info.origin.fit == Some(Fitted::Shortest);
        if run.outcome() != Outcome::Sustained || !may_miss || is_at_its_best {
            return None;
        }
        // Unlike a trial, this run proves no shorter interval: races may be why it has missed.
        let shortest = self.shortest_seconds(round_trips_seconds(run), run.has_group_commit());
        let seconds = self.corrected_seconds(run);
        let mut fit = at_least(shortest, seconds, self.group_commit_of(run));
        if fit.seconds() >= interval_seconds(run) {
            return None;
        }
        if fit.fitted == Fitted::Longest {
            fit.fitted = Fitted::Corrected;
        }
        Some(fit)
    }

    /// The interval at which the confidence intervals of a run would lie within its limits. Only a
    /// decided miss takes it far below the run's own.
    fn corrected_seconds(&self, run: &Run) -> f64 {
        let current = interval_seconds(run);
        let by_confidence = self.interval_for(|limit, share| {
            let highest = limit.highest_seconds(&run.measured).unwrap_or(0.0);
            store_seconds(run, share, highest / CONFIDENCE_FACTOR)
        });
        let seconds = by_confidence.clamp(MOST_FOR_DOUBT * current, LEAST_CORRECTION * current);
        if run.assessment.decision() != Decision::Missed {
            return seconds;
        }
        let by_value =
            self.interval_for(|limit, share| store_seconds(run, share, measured(run, limit)));
        seconds.min(by_value)
    }

    /// The longest interval within all limits. `store_seconds` gets a limit and the share of the
    /// interval that its latency includes, and returns the store's part.
    fn interval_for(&self, store_seconds: impl Fn(&Assertion, f64) -> f64) -> f64 {
        let mut seconds = f64::INFINITY;
        for condition in &self.limits {
            if let Some(limit) = condition.latency_limit() {
                let store = store_seconds(condition, limit.share_of_interval);
                seconds = seconds.min(interval_within(limit, store));
            }
        }
        seconds
    }

    /// This interval with the commits of the `trial`, unless its store can't commit so often.
    fn fit(&self, trial: &Run, seconds: f64) -> Fit {
        let mut shortest = MIN_SECONDS;
        if seconds < PROVEN_SHARE * interval_seconds(trial) {
            shortest = self.shortest_seconds(round_trips_seconds(trial), trial.has_group_commit());
        }
        at_least(shortest, seconds, self.group_commit_of(trial))
    }

    /// Whether a run had group commit; `None` if the choice isn't ours.
    fn group_commit_of(&self, run: &Run) -> Option<bool> {
        self.deployment.as_ref().map(|_| run.has_group_commit())
    }

    /// Chooses group commit, given the interval that would fit without it. If the choice isn't
    /// ours, `has_group_commit` says what the producers do.
    fn with_best_commits(&self, alone: f64, round_trips: f64, has_group_commit: bool) -> Fit {
        let group_commit = self.prefers_group(alone, round_trips);
        let has_group_commit = group_commit.unwrap_or(has_group_commit);
        let mut seconds = alone;
        if has_group_commit {
            seconds -= group_delay(round_trips);
        }
        let shortest = self.shortest_seconds(round_trips, has_group_commit);
        at_least(shortest, seconds, group_commit)
    }

    /// The interval below which the latency no longer falls. `round_trips` is the time of four
    /// requests.
    fn shortest_seconds(&self, round_trips: f64, has_group_commit: bool) -> f64 {
        // These factors are measured on modelled S3. A group's commit takes twice as long as that of
        // a single producer. A producer among others reads their commits, and repeats its own if it
        // loses a race, so messages pile up unless each commit has the time of all four requests.
        let may_race = self.producers > 1 && self.rate.per_second() * round_trips > 1.0;
        let mut seconds = if has_group_commit {
            0.8 * round_trips
        } else if may_race {
            f64::from(self.producers) * round_trips
        } else {
            0.4 * round_trips
        };
        if self.is_library {
            seconds *= LIBRARY_FACTOR;
        }
        MIN_SECONDS.max(seconds)
    }

    /// Whether the producers should share their commits, if `alone_seconds` would fit without that.
    /// They should if they would race for versions, or if their bill is lower although the interval
    /// must be shorter. `None` if the choice isn't ours.
    fn prefers_group(&self, alone_seconds: f64, round_trips: f64) -> Option<bool> {
        let mut alone = self.deployment.clone()?;
        let shortest_alone = self.shortest_seconds(round_trips, false);
        let shortest_grouped = self.shortest_seconds(round_trips, true);
        if alone_seconds < shortest_alone && shortest_grouped < shortest_alone {
            return Some(true);
        }

        alone.group_commit = GroupCommit::Off;
        alone.commit_seconds = alone_seconds.max(MIN_SECONDS);
        let mut grouped = alone.clone();
        grouped.group_commit = GroupCommit::On;
        grouped.commit_seconds = (alone_seconds - group_delay(round_trips)).max(MIN_SECONDS);

        let is_cheaper = self.expense(&grouped) < self.expense(&alone);
        Some(grouped.suits_group_commit(self.rate) && is_cheaper)
    }

    fn expense(&self, deployment: &Deployment) -> Expense {
        let rate = deployment.billed_rate(self.rate);
        let traffic = deployment.least_traffic_at(rate, &Traffic::default());
        Expense {
            usd_per_month: deployment.charges(&traffic).total(),
            requests_per_second: traffic.load().requests(),
        }
    }
}

fn at_least(shortest_seconds: f64, seconds: f64, group_commit: Option<bool>) -> Fit {
    let fitted = if seconds < shortest_seconds {
        Fitted::Shortest
    } else {
        Fitted::Longest
    };
    Fit {
        interval_ms: rounded_ms(seconds.max(shortest_seconds)),
        group_commit,
        fitted,
    }
}

/// A group's leader waits for the others' files and lists them, which takes two of the four
/// requests in `round_trips`.
fn group_delay(round_trips: f64) -> f64 {
    round_trips / 2.0
}

/// The time of a message's four requests. If they weren't measured, as with injected faults, the
/// quickest message gives a low estimate.
fn round_trips_seconds(run: &Run) -> f64 {
    let latency = run.measured.consumer.latency.as_ref();
    let quickest_us = latency.map_or(0, |latency| latency.min_us);
    run.measured.round_trips_us.unwrap_or(quickest_us) as f64 / 1e6
}

fn interval_seconds(run: &Run) -> f64 {
    run.info.spec.batch_interval().as_secs_f64()
}

fn falls_behind(run: &Run) -> bool {
    run.outcome() != Outcome::Sustained && !run.measured.tentative
}

/// Whether the confidence interval of a run's latency reaches this limit.
fn reaches(run: &Run, limit: &Assertion) -> bool {
    limit.highest_seconds(&run.measured) >= limit.max_seconds()
}

/// The latency that a condition limits, in seconds, however few messages lie beyond it.
fn measured(run: &Run, limit: &Assertion) -> f64 {
    let mut percentiles = run.measured.consumer.percentiles.iter();
    match percentiles.find(|chosen| Some(chosen.percentile) == limit.percentile()) {
        Some(chosen) => chosen.us as f64 / 1e6,
        None => limit.limited_value(&run.measured).unwrap_or(0.0),
    }
}

fn median_store_seconds(run: &Run) -> f64 {
    let latency = run.measured.consumer.latency.as_ref();
    let median = latency.map_or(0.0, |latency| latency.p50_us as f64 / 1e6);
    store_seconds(run, 0.5, median)
}

/// What is left of a `latency` of the run without this `share` of the wait for a commit, in
/// seconds.
fn store_seconds(run: &Run, share: f64, latency: f64) -> f64 {
    let mut longest_wait = interval_seconds(run);
    // Messages wait less if their files are full sooner, or if none comes early in an interval.
    let mut stages = run.measured.consumer.stages.iter();
    if let Some(sealed) = stages.find(|stage| stage.stage == Stage::Sealed) {
        longest_wait = longest_wait.min(sealed.p99_us as f64 / 0.99e6);
    }
    (latency - share * longest_wait).max(0.0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::with_p99;
    use crate::spec::tests::info_of;

    /// On modelled S3, three producers of the library race at 550 ms, and don't at 700 ms.
    #[test]
    fn the_library_gets_no_interval_at_which_its_producers_race() {
        let mut info = info_of("--client deltalake --producers 3");
        info.goals.objective = vec!["p99<1s".to_owned()];
        let fitter = Fitter::new(&info, &["6000".parse().unwrap()]).unwrap();

        let round_trips = 0.133;
        let fit = fitter.with_best_commits(0.3, round_trips, false);

        assert!((600..=700).contains(&fit.interval_ms), "{fit:?}");
    }

    #[test]
    fn a_correction_does_not_make_producers_race() {
        let round_trips_ms = 133;
        let mut step = with_p99(900, 950, Some(1_010));
        step.round_trips_us = Some(round_trips_ms * 1_000);
        let corrected_ms = |producers: u16| {
            let options = "--commit-interval 540ms --group-commit=false";
            let mut info = info_of(&format!("{options} --producers {producers}"));
            info.goals.objective = vec!["p99<1s".to_owned()];
            let fitter = Fitter::new(&info, &["6000".parse().unwrap()]).unwrap();
            let run = Run::just_measured(&info, step.clone());
            fitter.corrected(&run).unwrap().interval_ms
        };

        // Four producers race unless each has the time of its round trips.
        let without_races_ms = rounded_ms(4.0 * round_trips_ms as f64 / 1e3);
        assert_eq!(corrected_ms(4), without_races_ms);
        // A single producer has nobody to race, so its interval falls by at least 5 %.
        assert!(corrected_ms(1) <= 540 * 95 / 100);
    }
}
