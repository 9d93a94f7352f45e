//! Puts the doubts that a longer run would remove into one sentence.

use crate::cost::CostDoubt;
use crate::judge::assessment::{Decision, Doubt};
use crate::judge::run::Run;
use crate::report::answer::marks::range;
use crate::results::result::Outcome;
use crate::spec::options::MAX_UNTIL_DECIDED;

/// The questions that a run was too short to answer.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct ShortRun {
    /// A percentile whose confidence interval contains its limit.
    near_limit: Option<f64>,
    /// That confidence interval; `None` if several runs share this caveat.
    interval: Option<String>,
    /// The highest percentile that is unreliable.
    rough_percentile: Option<f64>,
    /// What the answer calls the bill, if that is unreliable.
    rough_bill: Option<&'static str>,
    has_unknown_trend: bool,
    /// The `--duration` that would give each confidence interval an upper bound.
    suggested_seconds: Option<u64>,
    /// Whether `--duration auto` is allowed, and could run long enough to tell pass from fail.
    may_run_auto: bool,
    /// Whether the run was interrupted, and its own `--duration` may have been enough.
    is_cut_short: bool,
}

impl ShortRun {
    /// Returns `None` if the run was long enough.
    pub(super) fn new(run: &Run) -> Option<Self> {
        let assessment = &run.assessment;
        let is_undecided = assessment.decision() == Decision::Undecided;
        // The advised duration must be longer than this run.
        let measured_seconds =
            run.measured.producer.sending_seconds.round() - run.info.spec.timing.warmup_seconds;
        let mut short = Self::default();
        for &doubt in &assessment.doubts {
            match doubt {
                Doubt::UnknownTrend => short.has_unknown_trend = true,
                Doubt::NearLimit {
                    percentile,
                    low_us,
                    high_us,
                } if is_undecided => {
                    short.near_limit = Some(percentile);
                    short.interval = Some(range(low_us, high_us));
                }
                Doubt::Unbounded {
                    percentile,
                    needs_seconds,
                } => {
                    short.add_rough(
                        Some(percentile),
                        Some(run.duration_to_measure(needs_seconds.max(measured_seconds))),
                    );
                }
                Doubt::TooFewMessages { percentile } if run.outcome() != Outcome::Collapsed => {
                    short.add_rough(Some(percentile), None);
                }
                Doubt::Cost(CostDoubt::TooShort) if run.shows_dollars => {
                    short.rough_bill = Some("the cost")
                }
                Doubt::Cost(CostDoubt::TooShort) => short.rough_bill = Some("the requests"),
                _ => {}
            }
        }
        if short == Self::default() {
            return None;
        }
        short.may_run_auto = run.may_run_auto && run.can_be_decided(MAX_UNTIL_DECIDED);
        let needed_seconds = short.suggested_seconds.unwrap_or(0) as f64;
        short.is_cut_short = run.measured.producer.interrupted
            && needed_seconds <= run.info.spec.timing.duration.as_f64();
        Some(short)
    }

    fn add_rough(&mut self, percentile: Option<f64>, suggested_seconds: Option<u64>) {
        if percentile > self.rough_percentile {
            self.rough_percentile = percentile;
        }
        self.suggested_seconds = self.suggested_seconds.max(suggested_seconds);
    }

    /// Adds the open questions of another run.
    pub(super) fn merge(&mut self, other: &Self) {
        self.near_limit = self.near_limit.or(other.near_limit);
        self.interval = None;
        self.add_rough(other.rough_percentile, other.suggested_seconds);
        self.rough_bill = self.rough_bill.or(other.rough_bill);
        self.has_unknown_trend |= other.has_unknown_trend;
        self.may_run_auto &= other.may_run_auto;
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
        // Nobody can predict how long it takes to separate a percentile from its limit.
        let seconds = self.suggested_seconds.filter(|_| self.near_limit.is_none());
        match seconds {
            Some(seconds) if seconds <= 120 => format!("try --duration {seconds}s"),
            Some(seconds) => format!("try --duration {}m", seconds / 60),
            None if self.may_run_auto && self.rough_bill.is_none() => {
                "a bench with --duration auto can tell".to_owned()
            }
            None => "raise --duration".to_owned(),
        }
    }
}

impl Run {
    /// A round `--duration`, in seconds, that leaves `measured_seconds` after the warm-up.
    fn duration_to_measure(&self, measured_seconds: f64) -> u64 {
        // The default warm-up is a tenth of the run, and at most 30 s. A tenth of the run is a
        // ninth of the measured time.
        let default_warmup = (measured_seconds / 9.0).min(30.0);
        let warmup = self.info.spec.timing.warmup_seconds.max(default_warmup);
        let seconds = (measured_seconds + warmup) as u64 + 1;
        if seconds > 120 {
            seconds.next_multiple_of(60)
        } else {
            seconds.next_multiple_of(10)
        }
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
