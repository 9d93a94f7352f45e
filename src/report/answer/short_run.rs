//! Puts the doubts that a longer run would remove into one sentence.

use crate::base::measure::values_to_support;
use crate::judge::assessment::Decision;
use crate::judge::doubt::ShortRun;
use crate::judge::marks::has_too_few_messages;
use crate::judge::run::Run;
use crate::report::answer::marks::range;
use crate::results::result::Outcome;
use crate::spec::{duration_flag, round_duration, usual_warmup_seconds};

/// A percentile that needs a longer run than this to be told from its limit is at that limit.
const MAX_SECONDS_NEAR_LIMIT: f64 = 7_200.0;

impl ShortRun {
    /// Returns `None` if the run was long enough.
    pub(super) fn new(run: &Run) -> Option<Self> {
        let step = &run.measured;
        let mut short = Self::default();
        let mut measuring_seconds = 0.0_f64;
        if run.cost.flaws.is_short {
            let name = if run.shows_dollars {
                "the cost"
            } else {
                "the requests"
            };
            short.rough_bill = Some(name);
        }
        short.has_unknown_trend = step.tentative;
        if run.cost.flaws.is_short || step.tentative {
            measuring_seconds = run.seconds_for_steady_state();
        }

        for percentile in run.percentiles().into_iter().chain([99.0]) {
            if let Some(seconds) = run.seconds_to_be_sure(percentile) {
                short.add_rough(Some(percentile));
                measuring_seconds = measuring_seconds.max(seconds);
            }
        }
        let is_undecided = run.assessment.decision() == Decision::Undecided;
        for check in run.assessment.checks.iter().filter(|check| check.is_noisy) {
            if is_undecided
                && let Some(percentile) = check.condition.bounded_percentile()
                && let Some(bounds) = step.bounds(percentile)
                && let Some(high_us) = bounds.high_us
            {
                short.near_limit = Some(percentile);
                short.interval = Some(range(bounds.low_us, high_us));
                let seconds = run.seconds_to_tell(percentile, bounds.low_us, high_us);
                measuring_seconds = measuring_seconds.max(seconds);
            }
        }

        if short == Self::default() {
            return None;
        }
        short.needed_seconds = run.duration_to_measure(measuring_seconds);
        short.is_cut_short = run.measured.producer.interrupted
            && short.needed_seconds <= run.info.spec.timing.duration.as_f64();
        Some(short)
    }

    fn add_rough(&mut self, percentile: Option<f64>) {
        if percentile > self.rough_percentile {
            self.rough_percentile = percentile;
        }
    }

    /// Adds the open questions of another run.
    pub(super) fn merge(&mut self, other: &Self) {
        self.near_limit = self.near_limit.or(other.near_limit);
        self.interval = None;
        self.add_rough(other.rough_percentile);
        self.rough_bill = self.rough_bill.or(other.rough_bill);
        self.has_unknown_trend |= other.has_unknown_trend;
        self.needed_seconds = self.needed_seconds.max(other.needed_seconds);
        self.is_cut_short &= other.is_cut_short;
    }

    /// The open questions, in words that continue "the run is too short".
    pub(super) fn questions(&self) -> String {
        let mut clauses = Vec::new();
        if let Some(percentile) = self.near_limit {
            let mut clause = format!("to tell whether p{percentile} meets its limit");
            if let Some(interval) = &self.interval {
                clause += &format!(" (95% CI: {interval})");
            }
            clauses.push(clause);
        }

        let mut rough_figures = Vec::new();
        rough_figures.extend(
            self.rough_percentile
                .map(|percentile| format!("p{percentile}")),
        );
        rough_figures.extend(self.rough_bill.map(str::to_owned));
        if !rough_figures.is_empty() {
            clauses.push(format!("to be sure of {} (~)", rough_figures.join(" and ")));
        }

        if self.has_unknown_trend {
            clauses.push("to show whether the backlog grows".to_owned());
        }
        match clauses.as_slice() {
            [first, second, third] => format!("{first}, {second}, or {third}"),
            _ => clauses.join(", or "),
        }
    }

    pub(super) fn remedy(&self) -> String {
        if self.is_cut_short {
            return "let it run to its end".to_owned();
        }
        if self.near_limit.is_some() && self.needed_seconds > MAX_SECONDS_NEAR_LIMIT {
            return "it is so near that even two hours may not tell, so choose settings with more \
                    room"
                .to_owned();
        }
        format!("try {}", duration_flag(self.needed_seconds))
    }
}

impl Run {
    /// Advises a `--duration` that gives a steady bill.
    pub(crate) fn advice_for_steady_bill(&self) -> String {
        let seconds = self.duration_to_measure(self.seconds_for_steady_state());
        format!("try {}", duration_flag(seconds))
    }

    fn measured_seconds(&self) -> f64 {
        self.measured.producer.sending_seconds.round() - self.info.spec.timing.warmup_seconds
    }

    /// How long a run must measure for a bill and a trend, even if its producers compete.
    fn seconds_for_steady_state(&self) -> f64 {
        const FILES: f64 = 45.0;
        const LEAST_SECONDS: f64 = 20.0;
        let topic = &self.info.spec.topic;
        let between_messages = f64::from(topic.producers) / self.rate().per_second();
        let between_files = self.file_interval_seconds().max(between_messages);
        let seconds = LEAST_SECONDS.max(FILES * between_files);
        if self.measured.producer.interrupted {
            return seconds;
        }
        seconds.max(2.0 * self.measured_seconds())
    }

    /// How long a run must measure for a reliable percentile; `None` if no longer run is needed, or
    /// if it wouldn't help.
    fn seconds_to_be_sure(&self, percentile: f64) -> Option<f64> {
        if let Some(bounds) = self.measured.bounds(percentile)
            && bounds.high_us.is_none()
        {
            return Some(bounds.needs_seconds);
        }
        if has_too_few_messages(&self.measured, percentile) && self.outcome() != Outcome::Collapsed
        {
            return Some(values_to_support(percentile) / self.rate().per_second());
        }
        None
    }

    /// How long a run must measure until a percentile's confidence interval no longer reaches its
    /// limit. The interval narrows with the square root of the time.
    fn seconds_to_tell(&self, percentile: f64, low_us: u64, high_us: u64) -> f64 {
        /// Allows for a longer run that measures a value somewhat nearer to the limit.
        const RESERVE: f64 = 2.0;
        let mut factor = 1.0_f64;
        for limit in self.limits() {
            if limit.percentile() == Some(percentile)
                && let Some(max) = limit.max_seconds()
                && let Some(value) = limit.limited_value(&self.measured)
            {
                let end_us = if value < max { high_us } else { low_us };
                let width = (end_us as f64 / 1e6 / value).ln();
                factor = factor.max((width / (max / value).ln()).powi(2));
            }
        }
        (RESERVE * factor * self.measured_seconds()).min(86_400.0)
    }

    /// A round `--duration`, in seconds, that measures for this long, and for longer than this run.
    fn duration_to_measure(&self, seconds: f64) -> f64 {
        let measured = seconds.max(self.measured_seconds());
        // The warm-up is a share of the whole run, and not of the time after it.
        let default_warmup = usual_warmup_seconds(measured / 0.9);
        let warmup = self.info.spec.timing.warmup_seconds.max(default_warmup);
        round_duration((measured + warmup).floor() + 1.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_run_is_not_advised_the_duration_that_it_had() {
        let mut step = crate::fixtures::with_p99(200, 250, None);
        step.confidence_intervals[0].needs_seconds = 25.0;
        step.producer.sending_seconds = 10.0;
        step.producer.interrupted = true;

        for (planned_seconds, remedy) in [
            (30.0, "let it run to its end"),
            (20.0, "try --duration 30s"),
        ] {
            let mut run = crate::fixtures::judged(&step, &[]);
            run.info.spec.timing.duration = planned_seconds.try_into().unwrap();
            run.info.spec.timing.warmup_seconds = 0.0;
            assert_eq!(ShortRun::new(&run).unwrap().remedy(), remedy);
        }
    }
}
