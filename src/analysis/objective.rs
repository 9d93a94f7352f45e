//! Whether a rate meets the objective, as far as its run can tell.

use super::RunContext;
use super::assertion::{Assertion, is_open, unmet};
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

pub(crate) fn decision(objective: &[Assertion], step: &StepReport) -> Decision {
    let all = || objective.iter().chain([&Assertion::SUSTAINED]);
    let is_open = |one: &Assertion| one.is_undecided(step) || one.lacks_messages(step);
    if all().any(|one| one.failure(step).is_some() && !is_open(one)) {
        Decision::Missed
    } else if all().any(is_open) {
        Decision::Undecided
    } else {
        Decision::Met
    }
}

impl RunContext {
    /// Whether a rate is sustained and meets the objective.
    pub(crate) fn is_met(&self, step: &StepReport) -> bool {
        unmet(&self.objective, step).is_none()
    }

    /// Whether a rate passes, as far as its run can tell. A tentative verdict is undecided, with or
    /// without an objective.
    pub(crate) fn decision(&self, step: &StepReport) -> Decision {
        let (near, others): (Vec<_>, Vec<_>) = self
            .objective
            .iter()
            .cloned()
            .partition(|one| one.is_near_rough_cost(step));
        match self.is_met(step) {
            false if self.is_kafka_limited(step) || is_open(&self.objective, step) => {
                Decision::Undecided
            }
            false if step.verdict.outcome == Outcome::Lossy => Decision::Missed,
            _ if near.is_empty() => decision(&others, step),
            _ => decision(&others, step).min(Decision::Undecided),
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
        let added_us = limits.max_added_us();
        let mut without = step.clone();
        for percentile in &mut without.consumer.percentiles {
            percentile.us = percentile.us.saturating_sub(added_us);
        }
        if let Some(latency) = &mut without.consumer.latency {
            (latency.max_us, latency.mean_us) = (
                latency.max_us.saturating_sub(added_us),
                latency.mean_us - added_us as f64,
            );
        }
        self.is_met(&without)
    }

    /// Whether a rate may fail because of s3mq, its machine or a quota, and not because of the
    /// transport.
    pub(super) fn is_held_back(&self, step: &StepReport) -> bool {
        self.is_kafka_limited(step)
            || (step.verdict.harness_bound && step.kafka_limits.held_back_ms == 0)
    }

    /// Whether a rate costs more than the objective allows.
    pub(super) fn is_too_expensive(&self, step: &StepReport) -> bool {
        step.verdict.outcome == Outcome::Sustained
            && self
                .objective
                .iter()
                .any(|one| one.max_usd().is_some() && one.failure(step).is_some())
    }

    /// What a rate has to meet besides being sustained.
    pub(crate) fn limits(&self, step: &StepReport) -> Vec<&Assertion> {
        self.objective
            .iter()
            .filter(|one| one.is_limit() && one.applies_to(Some(step.rate)))
            .collect()
    }

    /// A rate's limits as part of a sentence; `None` if it has no limits.
    pub(super) fn objective_name(&self, step: &StepReport) -> Option<String> {
        match self.limits(step)[..] {
            [] => None,
            [one] => Some(format!("{one:#}")),
            [one, other] => Some(format!("{one:#} and {other:#}")),
            _ => Some("the objective".to_owned()),
        }
    }

    /// The percentiles that the objective limits at a rate, each once, lowest first.
    pub(super) fn percentiles(&self, step: &StepReport) -> Vec<f64> {
        let limits = self
            .objective
            .iter()
            .filter(|one| one.applies_to(Some(step.rate)));
        let mut percentiles: Vec<_> = limits.filter_map(Assertion::bounded_percentile).collect();
        percentiles.sort_by(f64::total_cmp);
        percentiles.dedup();
        percentiles
    }

    /// Whether a run of length `max` could decide a rate. Meeting an objective takes the upper ends
    /// of the confidence intervals, which may need a longer run.
    pub(crate) fn can_be_decided(&self, step: &StepReport, max: Seconds) -> bool {
        let mut bounds = self
            .percentiles(step)
            .into_iter()
            .filter_map(|percentile| step.bounds(percentile));
        step.tentative
            || !self.is_met(step)
            || bounds.all(|bounds| bounds.needs_seconds < max.as_f64())
    }
}
