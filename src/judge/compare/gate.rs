//! The limits of `--fail-on`. A new run that becomes slower, lossy or incomplete never turns a
//! failure into a pass.

use std::fmt;
use std::str::FromStr;

use super::samples::{NotComparable, RateRuns, all_sustained, count_sustained};
use super::{CompareError, Comparison, Finding, Point, RunSet, percent, ranks};
use crate::judge::figure::SENT_NOT_CARRIED;
use crate::judge::welch::{LEVEL, MIN_RUNS, holm};
use crate::results::result::Outcome;
use crate::spec::figure::{Figure, Unit};

impl Comparison {
    /// A sentence that says that the limits hold; `None` if there are no limits, or a limit fails.
    pub(crate) fn pass_sentence(&self) -> Option<String> {
        if self.limits.is_empty() || !self.failures.is_empty() {
            return None;
        }
        let limits: Vec<_> = self
            .limits
            .iter()
            .map(|limit| format!("'{limit}'"))
            .collect();
        Some(format!(
            "The comparison passes: no rate significantly exceeds {}.",
            limits.join(" or ")
        ))
    }

    /// Checks each limit at each rate and variant of `before`. A limit that can't be
    /// checked fails.
    pub(super) fn check(&mut self, before: &RunSet, after: &RunSet, limits: &[Limit]) {
        if limits.is_empty() {
            return;
        }
        self.limits = limits.to_vec();
        self.failures.clone_from(&self.losses);
        self.check_all_runs_finished(after);

        let has_store = before.steps().any(|run| run.has_store());
        let mut tests = Vec::new();
        for point in before.points_beside(after) {
            if has_store && !point.variant.is_gated() {
                continue;
            }
            let runs = RateRuns::new(&point, before, after);
            let expected = after.runs_of(&point.variant).count().max(after.len());
            let missing = expected - runs.after.len();
            if missing > 0 {
                self.failures.push(format!(
                    "{point} was not run in {missing} of {expected} new runs"
                ));
                continue;
            }

            self.check_still_sustained(&runs);
            for limit in limits {
                match limit.test(&runs) {
                    Ok(test) => tests.push(test),
                    Err(reason) => {
                        let failure = format!("{point}: '{limit}' can't be checked: {reason}");
                        self.failures.push(failure);
                    }
                }
            }
        }

        let p_values: Vec<_> = tests.iter().map(|test| test.p_value).collect();
        let mut failed = Vec::new();
        for (test, adjusted_p_value) in tests.iter().zip(holm(&p_values)) {
            if adjusted_p_value < LEVEL {
                failed.push(test);
            }
        }
        // A headline names the first failure, which should be a certain one.
        failed.sort_by_key(|test| test.smallest_limit().is_some());
        let has_no_regression = failed.iter().all(|test| test.smallest_limit().is_some());
        if has_no_regression && self.failures.is_empty() {
            self.check_commands_finished(after);
            self.is_left_open_by_clocks = self.failures.is_empty() && !failed.is_empty();
        }
        for test in failed {
            self.record_failure(test, &tests);
        }
    }

    /// Fails the comparison if new runs are outdated or have no results.
    fn check_all_runs_finished(&mut self, after: &RunSet) {
        if after.records.is_outdated {
            let failure = "the latest bench of the new runs finished no rate; run it again";
            self.failures.push(failure.to_owned());
        } else if after.unfinished > 0 {
            let all = after.runs.len() + after.unfinished;
            self.failures.push(format!(
                "only {} of {all} new runs have results",
                after.runs.len()
            ));
        }
    }

    /// Fails the comparison if a new command didn't finish, or may not have. A deleted rate is
    /// accepted here, since it has failed already if the old runs have it.
    fn check_commands_finished(&mut self, after: &RunSet) {
        if let Some(reason) = &after.records.unfinished
            && !reason.is_deletion()
        {
            self.failures
                .push(format!("the new runs are partial, since {reason}"));
        } else if after.records.is_damaged {
            self.failures
                .push("the record of the new runs can't be read".to_owned());
        }
    }

    /// Fails the comparison if over three quarters of the old runs sustained a rate, but no new run
    /// does. Also adds a note if a limit on `achieved` may be misleading at this rate.
    fn check_still_sustained(&mut self, runs: &RateRuns) {
        let point = &runs.point;
        // This check isn't adjusted for the number of rates, because only a rate at the store's
        // limit can fail it by chance.
        let was_mostly_sustained = 4 * count_sustained(&runs.before) > 3 * runs.before.len();
        if was_mostly_sustained && count_sustained(&runs.after) == 0 {
            self.failures
                .push(format!("{point} is no longer sustained in any run"));
        }

        let limits_achieved = self
            .limits
            .iter()
            .any(|limit| limit.figure == Figure::Achieved);
        if limits_achieved && !all_sustained(&runs.after) {
            self.notes.push(format!(
                "{point} is not sustained in every new run, and {SENT_NOT_CARRIED}"
            ));
        }
    }

    /// Records that a limit is significantly exceeded in one of all `tests`.
    fn record_failure(&mut self, test: &LimitTest, tests: &[LimitTest]) {
        let LimitTest { point, limit, .. } = test;
        let reason = match test.excess {
            Excess::Measured(ratio) => {
                // The table's row is marked as worse too. The table uses Welch's test, which can
                // miss the difference if one run is very slow.
                for row in &mut self.rows {
                    if row.point == *point && row.figure == Some(limit.figure) {
                        row.finding = Finding::Worse;
                    }
                }
                format!("{} changed by {}", limit.figure, percent(ratio))
            }
            Excess::WithinClocks {
                ratio,
                clock_share,
                smallest_share,
            } => {
                // A limit applies to every rate, so the advised one has to suit them all.
                let same_limit = tests.iter().filter(|other| other.limit == *limit);
                let share = same_limit
                    .filter_map(LimitTest::smallest_limit)
                    .fold(smallest_share, f64::max);
                let smallest = Limit { share, ..*limit };
                self.failures.push(format!(
                    "{point}: the hosts' clocks leave '{limit}' open, since they make the change of {} \
                     uncertain by ± {:.0} %; the smallest limit that they can resolve is '{smallest}'",
                    percent(ratio),
                    100.0 * clock_share
                ));
                return;
            }
            Excess::NotSustained => {
                "new runs don't sustain the rate, so their cost says too little".to_owned()
            }
        };
        self.failures
            .push(format!("{point}: '{limit}' fails: {reason}"));
    }
}

/// The error for the `failures` of `--fail-on`; `None` if there are none. It names the first
/// failure, and the others are printed below the comparison.
pub(crate) fn fail_on_message(failures: &[String]) -> Option<String> {
    let (first, others) = failures.split_first()?;
    let mut message = format!("--fail-on: {first}");
    if !others.is_empty() {
        message += &format!(" (and {} more above)", others.len());
    }
    Some(message)
}

/// The result of testing one limit at one rate.
struct LimitTest {
    point: Point,
    limit: Limit,
    /// The p-value of the hypothesis that the figure is no worse than the limit allows.
    p_value: f64,
    excess: Excess,
}

impl LimitTest {
    /// The share of the smallest limit that the clocks can resolve, if they can't resolve this one.
    fn smallest_limit(&self) -> Option<f64> {
        match self.excess {
            Excess::WithinClocks { smallest_share, .. } => Some(smallest_share),
            Excess::Measured(_) | Excess::NotSustained => None,
        }
    }
}

/// Why a limit is exceeded, if its test is significant.
enum Excess {
    /// The ratio of the new runs to the baseline.
    Measured(f64),
    /// The uncertainty of the hosts' clocks could account for the excess. A limit of
    /// `smallest_share` covers both that uncertainty and the measured change.
    WithinClocks {
        ratio: f64,
        clock_share: f64,
        smallest_share: f64,
    },
    /// New runs fell behind, so they count as exceeding a limit on the cost.
    NotSustained,
}

/// A limit of `--fail-on`: `p99>10%` fails if p99 is worse by more than 10 %.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Limit {
    figure: Figure,
    /// By how much the figure may be worse: 0.1 for 10 %.
    share: f64,
}

impl FromStr for Limit {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (figure, limit) = text
            .split_once('>')
            .ok_or("must be a figure and by how much it may be worse, such as p99>10%")?;
        let figure: Figure = figure.trim().parse()?;
        if figure.unit() == Unit::Messages {
            return Err(format!(
                "{figure} has no ratio to compare; limit it with --assert"
            ));
        }

        let percent = limit
            .trim()
            .strip_suffix('%')
            .and_then(|number| number.trim_end().parse::<f64>().ok());
        // A figure can rise by any percentage, but can't fall by 100 % or more.
        let max_percent = if figure.is_better_higher() {
            100.0
        } else {
            f64::MAX
        };
        match percent {
            Some(percent) if (0.0..max_percent).contains(&percent) => Ok(Self {
                figure,
                share: percent / 100.0,
            }),
            _ => Err(format!(
                "`{}` is no percentage that {figure} can be worse by, such as 10%",
                limit.trim()
            )),
        }
    }
}

/// Formats the limit as `--fail-on` takes it.
impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}>{}%", self.figure, (self.share * 1e4).round() / 100.0)
    }
}

/// How many runs one side of a comparison has.
pub(crate) struct RunCount<'a> {
    /// What an error message calls the side.
    pub(crate) name: &'a str,
    pub(crate) runs: usize,
}

impl Limit {
    pub(crate) fn is_about_cost(self) -> bool {
        self.figure == Figure::Cost
    }

    /// Tests whether the new runs of a rate are worse than this limit allows.
    fn test(self, runs: &RateRuns) -> Result<LimitTest, NotComparable> {
        let samples = runs.samples(self.figure)?;
        if !runs.are_enough() {
            return Err(NotComparable::TooFewRuns);
        }

        let ratio = samples.ratio();
        let clock_share = samples.clock_share;
        let mut excess = if clock_share > 0.0 && ratio < 1.0 + self.share + clock_share {
            let needed = clock_share + (samples.median_ratio() - 1.0).max(0.0);
            Excess::WithinClocks {
                ratio,
                clock_share,
                smallest_share: (100.0 * needed).ceil() / 100.0,
            }
        } else {
            Excess::Measured(ratio)
        };

        // The test ranks logarithms, with a sign that makes the worse value the higher one.
        let sign = if self.figure.is_better_higher() {
            -1.0
        } else {
            1.0
        };
        let badness = |value: f64| sign * value.ln();

        // The new runs are tested against the baseline's values, worsened by the share that the
        // limit allows. The clocks' uncertainty is subtracted from that share, because it could
        // hide a real difference.
        let allowed_ratio = (1.0 + sign * self.share - clock_share).max(f64::EPSILON);
        let before: Vec<_> = samples
            .before
            .iter()
            .map(|value| badness(value * allowed_ratio))
            .collect();

        // A store that falls behind makes fewer commits, and so seems cheaper. Such a run ranks
        // last.
        let must_be_sustained = self.figure == Figure::Cost && all_sustained(&runs.before);
        let mut after = Vec::new();
        for (run, &value) in runs.after.iter().zip(&samples.after) {
            if must_be_sustained && run.outcome() != Outcome::Sustained {
                after.push(badness(f64::MAX));
                excess = Excess::NotSustained;
            } else {
                after.push(badness(value));
            }
        }

        Ok(LimitTest {
            point: runs.point.clone(),
            limit: self,
            p_value: ranks::p_value(&before, &after),
            excess,
        })
    }

    /// Refuses limits if one of the named `sets` has too few runs to check them.
    pub(crate) fn require_enough_runs(
        limits: &[Self],
        sets: [RunCount<'_>; 2],
    ) -> Result<(), CompareError> {
        let mut shortfalls = Vec::new();
        for RunCount { name, runs } in sets {
            if runs < MIN_RUNS {
                shortfalls.push(format!("{name} has {runs}"));
            }
        }
        if limits.is_empty() || shortfalls.is_empty() {
            return Ok(());
        }
        Err(CompareError::TooFewRuns { shortfalls })
    }

    /// Refuses a limit on the cost if one of the `sets` has a client that ages.
    pub(super) fn refuse_cost_of_aging_client(
        limits: &[Self],
        sets: [&RunSet; 2],
    ) -> Result<(), CompareError> {
        let Some(limit) = limits.iter().find(|limit| limit.is_about_cost()) else {
            return Ok(());
        };
        let mut steps = sets.into_iter().flat_map(RunSet::steps);
        if steps.any(|step| step.ages()) {
            return Err(CompareError::CostOfAgingClient(*limit));
        }
        Ok(())
    }
}
