//! The limits of `--fail-on`. A new run that becomes slower, lossy or incomplete never turns a
//! failure into a pass.

use std::fmt;
use std::str::FromStr;

use super::{Comparison, Finding, RunSet, clock_share, geometric_mean, percent, ranks, values};
use crate::analysis::RateResult;
use crate::analysis::figure::{Figure, SENT_NOT_CARRIED, Unit};
use crate::analysis::welch::{LEVEL, MIN_RUNS, holm};
use crate::measure::Percentiles;
use crate::model::result::Outcome;

impl Comparison {
    /// A sentence that says that the limits hold; `None` if there are no limits, or a limit fails.
    pub(crate) fn pass(&self) -> Option<String> {
        let limits =
            Vec::from_iter(self.limits.iter().map(|limit| format!("'{limit}'"))).join(" or ");
        (!limits.is_empty() && self.failures.is_empty())
            .then(|| format!("The comparison passes: no rate significantly exceeds {limits}."))
    }

    /// Checks each limit at each rate of `before`. A limit that can't be checked fails.
    pub(super) fn check(&mut self, before: &RunSet, after: &RunSet, limits: &[Limit]) {
        if limits.is_empty() {
            return;
        }
        self.limits = limits.to_vec();
        self.failures.clone_from(&self.losses);
        if after.is_outdated {
            let failure = "the latest bench of the new runs finished no rate; run it again";
            self.failures.push(failure.to_owned());
        }
        if after.unfinished > 0 {
            let all = after.len() + after.unfinished;
            self.failures.push(format!(
                "only {} of {all} new runs have results",
                after.len()
            ));
        }
        let (mut tested, mut p_values) = (Vec::new(), Vec::new());
        for rate in before.rates() {
            let sides = [before, after].map(|set| set.at_rate(rate));
            if let missing @ 1.. = after.len() - sides[1].len() {
                self.failures.push(format!(
                    "rate {rate} was not run in {missing} of {} new runs",
                    after.len()
                ));
                continue;
            }
            // Chance can do this only at the store's limit, so the number of other rates doesn't
            // matter.
            let [was, is] = sides
                .each_ref()
                .map(|runs| runs.iter().copied().filter(is_sustained).count());
            if is == 0 && 4 * was > 3 * sides[0].len() {
                self.failures
                    .push(format!("rate {rate} is no longer sustained in any run"));
            }
            if limits.iter().any(|limit| limit.figure == Figure::Achieved)
                && !sides[1].iter().all(is_sustained)
            {
                self.notes.push(format!(
                    "rate {rate} is not sustained in every new run, and {SENT_NOT_CARRIED}"
                ));
            }
            for limit in limits {
                match limit.test(&sides) {
                    Ok((p, excess)) => {
                        tested.push((rate, limit, excess));
                        p_values.push(p);
                    }
                    Err(why) => self
                        .failures
                        .push(format!("rate {rate}: '{limit}' can't be checked: {why}")),
                }
            }
        }
        for ((rate, limit, excess), _) in tested
            .into_iter()
            .zip(holm(&p_values))
            .filter(|(_, p)| *p < LEVEL)
        {
            let why = match excess {
                Excess::Measured(ratio) => {
                    // Mark the row too, since one very slow run can hide the difference from the
                    // table's own test.
                    let rows = self
                        .rows
                        .iter_mut()
                        .filter(|row| (row.rate, row.figure) == (rate, Some(limit.figure)));
                    rows.for_each(|row| row.finding = Finding::Worse);
                    format!("{} changed by {}", limit.figure, percent(ratio))
                }
                Excess::WithinClocks => "the hosts' clocks leave it open".to_owned(),
                Excess::NotSustained => {
                    "new runs don't sustain the rate, so their cost says too little".to_owned()
                }
            };
            self.failures
                .push(format!("rate {rate}: '{limit}' fails: {why}"));
        }
    }
}

fn is_sustained(run: &&RateResult) -> bool {
    run.result.verdict.outcome == Outcome::Sustained
}

/// Why a limit is exceeded, if its test is significant.
enum Excess {
    /// The ratio of the new runs to the baseline.
    Measured(f64),
    WithinClocks,
    NotSustained,
}

/// A limit of `--fail-on`: `p99>10%` fails if p99 is worse by more than 10 %.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Limit {
    figure: Figure,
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
        let most = if figure.is_better_higher() {
            100.0
        } else {
            f64::MAX
        };
        match percent {
            Some(percent) if (0.0..most).contains(&percent) => Ok(Self {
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

impl Limit {
    /// The p-value of the hypothesis that the figure is no worse than allowed, or why it can't be
    /// tested.
    fn test(&self, sides: &[Vec<&RateResult>; 2]) -> Result<(f64, Excess), String> {
        let values = values(self.figure, sides)?;
        if sides.iter().any(|runs| runs.len() < MIN_RUNS) {
            return Err("there are too few runs".to_owned());
        }
        let ratio = geometric_mean(&values[1]) / geometric_mean(&values[0]);
        // What the clocks could hide counts against the new runs.
        let clocks = clock_share(self.figure, sides, &values);
        let sign = if self.figure.is_better_higher() {
            -1.0
        } else {
            1.0
        };
        let allowed = (1.0 + sign * self.share - clocks).max(f64::EPSILON);
        let before = Vec::from_iter(values[0].iter().map(|value| sign * (value * allowed).ln()));
        // A store that falls behind makes fewer commits, and so seems cheaper. Such a run ranks
        // last.
        let must_be_sustained = self.figure == Figure::Cost && sides[0].iter().all(is_sustained);
        let ranks_last = |run: &&RateResult| must_be_sustained && !is_sustained(run);
        let after = values[1]
            .iter()
            .zip(&sides[1])
            .map(|(&value, run)| if ranks_last(run) { f64::MAX } else { value });
        let excess = if sides[1].iter().any(ranks_last) {
            Excess::NotSustained
        } else if clocks > 0.0 && ratio < 1.0 + self.share + clocks {
            Excess::WithinClocks
        } else {
            Excess::Measured(ratio)
        };
        Ok((
            ranks::p_value(
                &before,
                &Vec::from_iter(after.map(|value| sign * value.ln())),
            ),
            excess,
        ))
    }

    /// Refuses limits if one of the named `sets` has too few runs to check them.
    ///
    /// # Errors
    /// What is missing, on one line.
    pub(crate) fn check(limits: &[Self], sets: [(&str, usize); 2]) -> Result<(), String> {
        let short = sets.iter().filter(|(_, runs)| *runs < MIN_RUNS);
        let short =
            Vec::from_iter(short.map(|(name, runs)| format!("{name} has {runs}"))).join(" and ");
        if limits.is_empty() || short.is_empty() {
            return Ok(());
        }
        Err(format!(
            "--fail-on needs at least {MIN_RUNS} runs a side, but {short}; use --repeat {MIN_RUNS}"
        ))
    }

    /// Whether the limit is for a percentile that isn't among `percentiles`.
    pub(crate) fn lacks(&self, percentiles: &Percentiles) -> bool {
        matches!(self.figure, Figure::Percentile(one) if !percentiles.iter().any(|chosen| chosen == one))
    }
}
