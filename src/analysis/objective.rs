//! Whether a rate meets the objective, as far as its run can tell.

use super::RunContext;
use super::assertion::{Assertion, may_pass_with_exact_clocks, why_unmet};
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Seconds;

/// Whether a rate is sustained and meets the objective, as far as its run can tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Decision {
    Missed,
    Undecided,
    Met,
}

/// Decides a rate by its worst condition. Being sustained is always one of the conditions.
pub(crate) fn decision(objective: &[Assertion], step: &StepReport) -> Decision {
    let mut decision = Decision::Met;
    for assertion in objective.iter().chain([&Assertion::SUSTAINED]) {
        if assertion.is_undecided(step) || assertion.lacks_messages(step) {
            decision = Decision::Undecided;
        } else if assertion.failure(step).is_some() {
            return Decision::Missed;
        }
    }
    decision
}

/// A copy of a rate's result whose latencies are lower by `by_us`.
fn with_lower_latency(step: &StepReport, by_us: u64) -> StepReport {
    let mut faster = step.clone();
    for percentile in &mut faster.consumer.percentiles {
        percentile.us = percentile.us.saturating_sub(by_us);
    }
    if let Some(latency) = &mut faster.consumer.latency {
        latency.max_us = latency.max_us.saturating_sub(by_us);
        latency.mean_us -= by_us as f64;
    }
    faster
}

impl RunContext {
    /// Whether a rate is sustained and meets the objective.
    pub(crate) fn is_met(&self, step: &StepReport) -> bool {
        why_unmet(&self.objective, step).is_none()
    }

    /// Whether a rate passes, as far as its run can tell. A tentative verdict is undecided, with or
    /// without an objective.
    pub(crate) fn decision(&self, step: &StepReport) -> Decision {
        if !self.is_met(step) {
            if self.is_kafka_limited(step) || may_pass_with_exact_clocks(&self.objective, step) {
                return Decision::Undecided;
            }
            if step.verdict.outcome == Outcome::Lossy {
                return Decision::Missed;
            }
        }

        // A cost limit stays undecided if the measured cost is too imprecise to compare with it.
        let (near_rough_cost, decidable): (Vec<_>, Vec<_>) = self
            .objective
            .iter()
            .cloned()
            .partition(|assertion| assertion.is_near_rough_cost(step));
        match decision(&decidable, step) {
            Decision::Met if !near_rough_cost.is_empty() => Decision::Undecided,
            decision => decision,
        }
    }

    /// Whether a rate fails, but might pass if Kafka's client or a quota didn't hold it back.
    pub(super) fn is_kafka_limited(&self, step: &StepReport) -> bool {
        let limits = step.kafka_limits;
        if limits.is_empty() || self.is_met(step) || step.verdict.outcome == Outcome::Lossy {
            return false;
        }
        if step.verdict.outcome != Outcome::Sustained {
            return limits.may_bound_the_rate(step.producer.sending_seconds);
        }
        self.is_met(&with_lower_latency(step, limits.max_added_us()))
    }

    /// Whether a rate may fail because of s3mq, its machine or a quota, and not because of the
    /// transport.
    pub(super) fn is_held_back(&self, step: &StepReport) -> bool {
        self.is_kafka_limited(step)
            || (step.verdict.harness_bound && step.kafka_limits.held_back_ms == 0)
    }

    /// Whether a rate costs more than the objective allows.
    pub(super) fn is_too_expensive(&self, step: &StepReport) -> bool {
        if step.verdict.outcome != Outcome::Sustained {
            return false;
        }
        self.objective
            .iter()
            .any(|assertion| assertion.max_usd().is_some() && assertion.failure(step).is_some())
    }

    /// What a rate has to meet besides being sustained.
    pub(crate) fn limits(&self, step: &StepReport) -> Vec<&Assertion> {
        self.objective
            .iter()
            .filter(|assertion| assertion.is_limit() && assertion.applies_to(step.rate))
            .collect()
    }

    /// A rate's limits as part of a sentence; `None` if it has no limits.
    pub(super) fn objective_name(&self, step: &StepReport) -> Option<String> {
        match self.limits(step)[..] {
            [] => None,
            [limit] => Some(format!("{limit:#}")),
            [first, second] => Some(format!("{first:#} and {second:#}")),
            _ => Some("the objective".to_owned()),
        }
    }

    /// The percentiles that the objective limits at a rate, each once, lowest first.
    pub(super) fn percentiles(&self, step: &StepReport) -> Vec<f64> {
        let mut percentiles: Vec<_> = self
            .objective
            .iter()
            .filter(|assertion| assertion.applies_to(step.rate))
            .filter_map(Assertion::bounded_percentile)
            .collect();
        percentiles.sort_by(f64::total_cmp);
        percentiles.dedup();
        percentiles
    }

    /// Whether a run of `max_duration` could decide a rate. To show that an objective is met, the
    /// confidence intervals need their upper ends, and those may take a longer run.
    pub(crate) fn can_be_decided(&self, step: &StepReport, max_duration: Seconds) -> bool {
        if step.tentative || !self.is_met(step) {
            return true;
        }
        self.percentiles(step)
            .into_iter()
            .filter_map(|percentile| step.bounds(percentile))
            .all(|bounds| bounds.needs_seconds < max_duration.as_f64())
    }
}
