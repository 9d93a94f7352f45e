//! The causes of a stored verdict, and whether they lie with the store at all.

use crate::analysis::{Assertion, machine_limits};
use crate::measure::Stage;
use crate::model::cause::Cause;
use crate::model::events::SubscriptionSummary;
use crate::model::result::{Outcome, StepReport};
use crate::model::role::Kind;
use crate::system::machine::MachineLoad;
use s3mq_queue::WaitReason;

/// The causes of a run's verdict. An older result has only reasons in words, so the causes that
/// readers look for are restored from its other fields.
pub(super) fn causes(step: &StepReport) -> Vec<Cause> {
    if !step.causes.is_empty() {
        return step.causes.clone();
    }

    let mut restored = Vec::new();
    for lost in &step.lost_leases {
        let process = Kind::Consumer.name(lost.consumer, step.consumers.len());
        restored.push(Cause::LostLease {
            process,
            loss: lost.loss,
        });
    }
    if step.verdict.harness_bound {
        let signs = machine_limits(
            &step.producers,
            &step.consumers,
            step.bench_pause_seconds,
            step.verdict.outcome,
        );
        restored.extend(signs.into_iter().map(Cause::Machine));
    }

    let mut causes = Vec::new();
    for reason in step.verdict.reasons.iter().cloned() {
        match restored
            .iter()
            .position(|cause| cause.to_string() == reason)
        {
            Some(index) => causes.push(restored.remove(index)),
            None => causes.push(Cause::Recorded { reason }),
        }
    }
    causes.extend(restored);
    causes
}

/// What may have limited a run, other than the store or the cluster.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum OtherLimit {
    /// The run fails, but might have passed without the limits of Kafka's client or a quota.
    Kafka,
    /// s3mq or its machine.
    Harness,
    /// The consumers' handlers, which are a part of the workload. A failure is real, but not the
    /// store's.
    Handlers,
}

impl OtherLimit {
    pub(super) fn find(objective: &[Assertion], step: &StepReport) -> Option<Self> {
        if may_fail_for_kafka_limits(objective, step) {
            return Some(Self::Kafka);
        }
        if step.verdict.harness_bound && step.kafka_limits.held_back_ms == 0 {
            return Some(Self::Harness);
        }
        if !is_too_slow(objective, step) {
            return None;
        }
        if has_waited_for_handlers(step) {
            return Some(Self::Handlers);
        }
        step.has_host_with(MachineLoad::is_busy)
            .then_some(Self::Harness)
    }

    /// Whether a failure of this run leaves the objective undecided.
    pub(super) fn excuses(self, outcome: Outcome) -> bool {
        match self {
            Self::Kafka => true,
            Self::Harness => has_fallen_behind(outcome),
            Self::Handlers => false,
        }
    }
}

pub(super) fn has_fallen_behind(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Degrading | Outcome::Collapsed)
}

/// Whether a run fell behind, or missed a limit other than one on the cost.
fn is_too_slow(objective: &[Assertion], step: &StepReport) -> bool {
    let mut limits = objective.iter().filter(|limit| limit.max_usd().is_none());
    let misses_limit = !step.is_lossy() && limits.any(|limit| limit.failure(step).is_some());
    misses_limit || has_fallen_behind(step.verdict.outcome)
}

/// Whether the consumers waited mostly for their handlers, and the delay arose on their side.
fn has_waited_for_handlers(step: &StepReport) -> bool {
    let consumer = &step.consumer;
    let wait = consumer
        .subscription
        .as_ref()
        .and_then(SubscriptionSummary::longest_wait);
    let slowest = consumer
        .stages
        .iter()
        .max_by(|a, b| a.mean_us.total_cmp(&b.mean_us));
    // Once the read-ahead is full, a slow handler also delays the discovery of commits.
    let is_in_consumer = slowest.is_none_or(|row| {
        matches!(
            row.stage,
            Stage::Discovered | Stage::Fetched | Stage::Delivered
        )
    });
    is_in_consumer && matches!(wait, Some(WaitReason::Permits | WaitReason::Keys))
}

fn may_fail_for_kafka_limits(objective: &[Assertion], step: &StepReport) -> bool {
    let limits = step.kafka_limits;
    if limits.is_empty() || step.is_lossy() {
        return false;
    }
    if step.verdict.outcome != Outcome::Sustained {
        return limits.may_bound_the_rate(step.producer.sending_seconds);
    }
    let fails = |step: &StepReport| {
        objective
            .iter()
            .any(|condition| condition.failure(step).is_some())
    };
    fails(step) && !fails(&with_lower_latency(step, limits.max_added_us()))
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
