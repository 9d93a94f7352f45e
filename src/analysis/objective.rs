//! Decides whether a step meets the objective, misses it, or is inconclusive.

use super::RunContext;
use super::assertion::{Assertion, may_pass_with_exact_clocks, why_unmet};
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Seconds;

/// Whether a step is sustained and meets the objective. `Undecided` means that the measurement is
/// inconclusive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Decision {
    Missed,
    Undecided,
    Met,
}

/// Checks the step against each condition of `objective`, and returns the worst result. Being
/// sustained is always an implicit condition.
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

/// Returns a copy of `step` with `by_us` subtracted from its latencies.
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

    /// The first condition of `--assert` that a rate doesn't meet.
    pub(super) fn failed_assertion(&self, step: &StepReport) -> Option<&Assertion> {
        self.asserted
            .iter()
            .find(|assertion| assertion.failure(step).is_some())
    }

    /// Decides whether the step passes, allowing for the uncertainty of the measurement. A
    /// tentative verdict is undecided, with or without an objective.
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

    /// Whether the step fails, but might have passed without the limits of Kafka's client or a
    /// broker's quota.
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

    /// Whether the bottleneck may have been s3mq, its machine or a quota, rather than the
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

    /// The conditions of the objective that apply at the step's rate, other than being sustained.
    pub(crate) fn limits(&self, step: &StepReport) -> Vec<&Assertion> {
        self.objective
            .iter()
            .filter(|assertion| assertion.is_limit() && assertion.applies_to(step.rate))
            .collect()
    }

    /// Names the objective's conditions for this step, for use within a sentence; `None` if there
    /// are none.
    pub(super) fn objective_name(&self, step: &StepReport) -> Option<String> {
        match self.limits(step)[..] {
            [] => None,
            [limit] => Some(format!("{limit:#}")),
            [first, second] => Some(format!("{first:#} and {second:#}")),
            _ => Some("the objective".to_owned()),
        }
    }

    /// The latency percentiles that the objective constrains at the step's rate, sorted and
    /// deduplicated.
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

    /// Whether a run of `max_duration` could tell if this step passes. A pass needs an upper
    /// confidence bound for each percentile of the objective, which may take longer to measure.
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
