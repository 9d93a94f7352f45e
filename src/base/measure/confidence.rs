//! Confidence intervals of percentiles, by sectioning; BENCHMARKS.md names the source.
//!
//! Latencies are correlated: the messages of a commit arrive together, and a slow commit delays the
//! next commits. So the run is cut into a few long sections, which are nearly independent. The
//! variance of their percentiles around the whole run's percentile gives a Student's t interval.
//! The interval is calculated on logarithms, since the noise in latencies is multiplicative.
//!
//! If a run happens to have no long stall, all its sections underestimate the tail, and their
//! agreement makes the interval too narrow. Two rules guard against this. With too few commits, no
//! upper bound is given. Otherwise, `error_of_tail` estimates a second margin from the shape of the
//! tail, and the upper bound uses the larger margin.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use statrs::distribution::{ContinuousCDF, Normal, StudentsT};

use super::Pacing;
use super::latency::Latencies;
use super::percentiles::{MIN_MESSAGES_BEYOND, is_supported};

/// The confidence level of the intervals in a result.
pub(crate) const CONFIDENCE: f64 = 0.95;
/// How many sections a run is cut into. With more sections, a single stall would put the lower end
/// of the confidence interval above the true value.
const SECTIONS: usize = 8;
/// A stretch is a histogram of consecutive timeline intervals, and sections are built from
/// stretches. When there are this many stretches, neighbours are merged in pairs.
const MAX_STRETCHES: usize = 32;
/// A confidence interval gets an upper bound only if this many commits are expected to be slower
/// than the percentile. For p99, that requires a run of 250 commits.
const MIN_COMMITS_BEYOND: f64 = 2.5;
/// Commits that are closer together than this count as one sample. On Kafka, all messages within
/// this time count as one sample.
const MIN_SPACING: Duration = Duration::from_millis(100);
/// The tail's shape is estimated by comparing a percentile with a lower percentile, whose tail is
/// larger by this factor. For example, p99 (1 %) is compared with p80 (20 %).
const BODY_FACTOR: f64 = 20.0;
/// The relative precision of the histograms, which is the smallest possible margin of error.
const RESOLUTION: f64 = 0.001;

/// Where the true value of a percentile lies, which an endless run would measure.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Bounds {
    /// The percentile.
    pub(crate) percentile: f64,
    /// The lower end, in microseconds; 0 if too little was measured.
    pub(crate) low_us: u64,
    /// The upper end, in microseconds; `None` if there were too few commits or messages.
    pub(crate) high_us: Option<u64>,
    /// About how long a run has to measure for an upper end, in seconds.
    pub(crate) needs_seconds: f64,
}

/// A run's latencies as a series of histograms over time, from which confidence intervals are
/// computed. Its memory use is bounded.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sections {
    /// The time between two commits.
    spacing: Duration,
    stretches: Vec<Latencies>,
    /// How often neighbouring `stretches` were merged. Each now covers `2^merges` intervals of the
    /// timeline.
    merges: u32,
    /// How many intervals of the timeline had latencies.
    intervals: u64,
    /// The start of the first interval that had latencies.
    first_start: Duration,
    /// The start of the latest interval that had latencies.
    last_start: Duration,
    interval_length: Duration,
}

impl Sections {
    /// Creates the sections of a run with this commit interval. With bursts, commits are taken to
    /// be at least a second apart, because there is one burst a second.
    pub(crate) fn new(commit_interval: Duration, pacing: Pacing) -> Self {
        let min_spacing = if pacing == Pacing::Bursts {
            Duration::from_secs(1)
        } else {
            MIN_SPACING
        };
        Self {
            spacing: commit_interval.max(min_spacing),
            ..Self::default()
        }
    }

    /// Returns the histogram in which to record the timeline's next non-empty interval. All
    /// messages of a commit are delivered at once, so no commit is split between intervals.
    pub(crate) fn interval(&mut self, start: Duration, length: Duration) -> &mut Latencies {
        if self.intervals == 0 {
            self.first_start = start;
        }
        if self.intervals >> self.merges == MAX_STRETCHES as u64 {
            self.stretches = self.stretches.chunks(2).map(sum).collect();
            self.merges += 1;
        }
        let index = (self.intervals >> self.merges) as usize;
        self.stretches.resize_with(index + 1, Latencies::default);

        self.intervals += 1;
        self.last_start = start;
        self.interval_length = length;
        &mut self.stretches[index]
    }

    /// Computes a confidence interval for each of `percentiles` below 100. The result is empty if
    /// nothing was measured.
    pub(crate) fn bounds(
        &self,
        percentiles: impl IntoIterator<Item = f64>,
        confidence: f64,
    ) -> Vec<Bounds> {
        let whole = sum(&self.stretches);
        if whole.count() == 0 {
            return Vec::new();
        }
        let sections = self.sections(whole.count());
        percentiles
            .into_iter()
            .filter(|&percentile| percentile < 100.0)
            .map(|percentile| self.bounds_of(percentile, &sections, &whole, confidence))
            .collect()
    }

    /// Divides the run into sections with about equal numbers of messages. `messages` is the run's
    /// total.
    ///
    /// The run isn't divided by time, because the warm-up ends in the middle of a commit's
    /// messages. The measured part of that commit has only the shortest latencies, so it must not
    /// become a section of its own.
    fn sections(&self, messages: u64) -> Vec<Latencies> {
        let count = self.stretches.len().min(SECTIONS);
        let mut sections = vec![Latencies::default(); count];
        let mut messages_before = 0;
        for stretch in self.stretches.iter().filter(|stretch| stretch.count() > 0) {
            let middle_message = messages_before + stretch.count() / 2;
            let index = (middle_message * count as u64 / messages) as usize;
            sections[index].merge(stretch);
            messages_before += stretch.count();
        }
        sections.retain(|section| section.count() > 0);
        sections
    }

    fn bounds_of(
        &self,
        percentile: f64,
        sections: &[Latencies],
        whole: &Latencies,
        confidence: f64,
    ) -> Bounds {
        let quantile = percentile / 100.0;
        let tail_share = 1.0 - quantile;
        let messages = whole.count() as f64;
        let mut bounds = Bounds {
            percentile,
            low_us: 0,
            high_us: None,
            needs_seconds: self.seconds_for_upper_end(tail_share, messages),
        };
        if !is_supported(percentile, whole.count()) {
            return bounds;
        }
        let Ok(students_t) = StudentsT::new(0.0, 1.0, sections.len() as f64 - 1.0) else {
            // A variance can't be estimated from a single section.
            return bounds;
        };

        let one_sided_confidence = 0.5 + confidence / 2.0;
        let center = ln_us(whole, quantile);
        let error = error_of_sections(sections, quantile, center);
        let margin = (students_t.inverse_cdf(one_sided_confidence) * error).max(RESOLUTION);
        bounds.low_us = (center - margin).exp().floor() as u64;

        let commits = self.commits().min(messages);
        // The tolerance is for rounding errors.
        if commits * tail_share > MIN_COMMITS_BEYOND - 1e-6 {
            let tail_error = self.error_of_tail(whole, tail_share, commits);
            let tail_margin = Normal::standard().inverse_cdf(one_sided_confidence) * tail_error;
            bounds.high_us = Some((center + margin.max(tail_margin)).exp().ceil() as u64);
        }
        bounds
    }

    /// How long a run must measure before a percentile's confidence interval gets an upper bound.
    /// `tail_share` is the fraction of messages above the percentile: 0.01 for p99.
    fn seconds_for_upper_end(&self, tail_share: f64, messages: f64) -> f64 {
        let measured_seconds = self.span().max(self.interval_length).as_secs_f64();
        let for_commits = self.seconds_for_commits(tail_share);
        let for_messages = MIN_MESSAGES_BEYOND / tail_share * measured_seconds / messages;
        let for_two_sections = 2.0 * self.interval_length.as_secs_f64();
        for_commits.max(for_messages).max(for_two_sections)
    }

    /// How long the commits take that an upper bound needs, if this share of the messages lies
    /// above its percentile.
    pub(crate) fn seconds_for_commits(&self, tail_share: f64) -> f64 {
        MIN_COMMITS_BEYOND / tail_share * self.spacing.as_secs_f64()
    }

    /// The time from the start of the first interval to the start of the last.
    fn span(&self) -> Duration {
        self.last_start - self.first_start
    }

    /// Estimates the number of commits that were measured. The first and the last interval are only
    /// partly measured, so together they count as one interval.
    fn commits(&self) -> f64 {
        let by_time = self.span().div_duration_f64(self.spacing).round();
        let per_interval = self.interval_length.div_duration_f64(self.spacing).max(1.0);
        let by_intervals = (self.intervals - 1) as f64 * per_interval;
        1.0 + by_time.min(by_intervals)
    }

    /// Estimates the standard error of a percentile's logarithm from the shape of the tail. Returns
    /// 0 for the median and lower percentiles.
    ///
    /// The tail is assumed to continue the power law that leads up to the percentile. The error is
    /// the tail index divided by the square root of the number of independent commits in the tail.
    fn error_of_tail(&self, whole: &Latencies, tail_share: f64, commits: f64) -> f64 {
        let body_share = (BODY_FACTOR * tail_share).min(0.5);
        if body_share <= tail_share {
            return 0.0;
        }
        let rise = ln_us(whole, 1.0 - tail_share) - ln_us(whole, 1.0 - body_share);
        let tail_index = rise / (body_share / tail_share).ln();

        // Commits that are in flight at the same time are correlated, so they count as one sample.
        let slow_seconds = ln_us(whole, 1.0 - body_share / 2.0).exp() / 1e6;
        let concurrent_commits = (slow_seconds / self.spacing.as_secs_f64()).max(1.0);
        let independent_commits = commits / concurrent_commits;
        tail_index / (independent_commits * tail_share).sqrt()
    }
}

/// Estimates the standard error of a quantile's logarithm from the variance between sections.
/// `center` is the logarithm of the whole run's quantile.
fn error_of_sections(sections: &[Latencies], quantile: f64, center: f64) -> f64 {
    let count = sections.len() as f64;
    let squares: f64 = sections
        .iter()
        .map(|section| (ln_us(section, quantile) - center).powi(2))
        .sum();
    (squares / (count - 1.0) / count).sqrt()
}

fn sum(parts: &[Latencies]) -> Latencies {
    let mut sum = Latencies::default();
    for part in parts {
        sum.merge(part);
    }
    sum
}

/// The logarithm of a quantile in microseconds. The quantile isn't clamped to the exact minimum and
/// maximum. An interval log doesn't record those two values, and latencies that are read from a log
/// must give the same result.
fn ln_us(latencies: &Latencies, quantile: f64) -> f64 {
    let us = latencies.histogram().value_at_quantile(quantile).max(1);
    (us as f64).ln()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// A run with 1,000 messages in each second, all of which have the latency that `us` gives for
    /// that second.
    fn run(commit_ms: u64, pacing: Pacing, seconds: u32, us: impl Fn(u32) -> i64) -> Sections {
        let mut sections = Sections::new(Duration::from_millis(commit_ms), pacing);
        for second in 0..seconds {
            let interval = sections.interval(SECOND * second, SECOND);
            interval.record(us(second), 1_000);
        }
        sections
    }

    #[test]
    fn the_interval_is_that_of_the_formula() {
        // The median is 1,300 us. The logarithms scatter around its logarithm with a standard error
        // of 0.06604, and t is 2.3646.
        let sections = run(100, Pacing::Even, 8, |second| {
            1_000 + 100 * i64::from(second)
        });

        let bounds = sections.bounds([50.0], CONFIDENCE)[0];

        assert_eq!(bounds.low_us, 1_112);
        assert_eq!(bounds.high_us, Some(1_520));
    }

    #[test]
    fn an_upper_bound_needs_enough_commits_not_messages() {
        for (commit_ms, pacing, enough_seconds) in [
            (100, Pacing::Even, 25),
            (1, Pacing::Even, 25),
            (1_000, Pacing::Even, 250),
            (100, Pacing::Bursts, 250),
        ] {
            let p99 =
                |seconds| run(commit_ms, pacing, seconds, |_| 1_500).bounds([99.0], CONFIDENCE)[0];

            let short = p99(enough_seconds - 1);
            let long = p99(enough_seconds + 1);

            assert_eq!(short.low_us, 1_498, "{commit_ms} ms");
            assert_eq!(short.high_us, None, "{commit_ms} ms");
            assert_eq!(long.high_us, Some(1_502), "{commit_ms} ms");
            assert_eq!(short.needs_seconds.round(), f64::from(enough_seconds));
        }
    }

    #[test]
    fn a_commit_that_the_warm_up_cuts_does_not_widen_the_interval() {
        for commits in [4, 9, 20] {
            let mut sections = Sections::new(SECOND, Pacing::Even);
            sections.interval(Duration::ZERO, SECOND).record(5_000, 3);
            for second in 1..=commits {
                let commit = sections.interval(SECOND * second, SECOND);
                for ms in 1..=1_000 {
                    commit.record(ms * 1_000, 1);
                }
            }

            let Bounds {
                low_us, high_us, ..
            } = sections.bounds([50.0], CONFIDENCE)[0];

            assert!(low_us > 495_000, "{commits}: {low_us} to {high_us:?}");
            assert!(
                high_us.is_some_and(|us| us < 505_000),
                "{commits}: {low_us} to {high_us:?}"
            );
        }
    }

    #[test]
    fn one_interval_bounds_nothing() {
        let bounds = run(100, Pacing::Even, 1, |_| 1_500).bounds([50.0, 100.0], CONFIDENCE);
        assert_eq!(
            bounds,
            [Bounds {
                percentile: 50.0,
                low_us: 0,
                high_us: None,
                needs_seconds: 2.0
            }]
        );
        assert_eq!(
            run(100, Pacing::Even, 0, |_| 0).bounds([50.0], CONFIDENCE),
            []
        );
    }

    #[test]
    fn a_run_of_hours_keeps_all_latencies_in_few_histograms() {
        let sections = run(100, Pacing::Even, 20_000, |_| 900);
        assert!((MAX_STRETCHES / 2..=MAX_STRETCHES).contains(&sections.stretches.len()));
        assert_eq!(sum(&sections.stretches).count(), 20_000_000);
    }
}
