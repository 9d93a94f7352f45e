//! The causes of a stored verdict, and whether they lie with the store at all.

use crate::base::amounts::{latency, measured_rate};
use crate::base::measure::{Stage, StageSummary};
use crate::base::system::machine::MachineLoad;
use crate::results::cause::{Cause, MachineSign};
use crate::results::machine::machine_limits;
use crate::results::result::{Outcome, StepReport};
use crate::spec::assertion::Assertion;
use crate::spec::role::Kind;
use s3mq_queue::WaitReason;

impl Cause {
    /// The cause as a clause, with its numbers in the forms that an answer has. `Display` gives the
    /// form that results store.
    pub(crate) fn for_people(&self) -> String {
        match *self {
            Self::Shortfall { achieved, target } => format!(
                "sending achieved {} messages/s, {:.1} % of the target",
                measured_rate(achieved),
                100.0 * achieved / target
            ),
            Self::Lag {
                seconds,
                max_seconds,
            } => format!(
                "at the end of sending the consumer was {} behind, more than {}",
                latency(seconds),
                latency(max_seconds)
            ),
            _ => self.to_string(),
        }
    }
}

/// What may have limited a run, other than the store or the cluster.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum OtherLimit {
    /// The run fails, but might have passed without the limits of Kafka's client or a quota.
    Kafka,
    /// s3mq or its machine.
    Harness,
    /// The consumers' handlers, which are a part of the workload. The rate isn't sustained, but
    /// that is no failure of the store.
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
        if has_fallen_behind_handlers(step) {
            return Some(Self::Handlers);
        }
        let is_limited = step.has_host_with(MachineLoad::is_busy)
            || limiting_hash_share(objective, step).is_some();
        is_limited.then_some(Self::Harness)
    }

    /// Whether a failure of `condition` leaves it undecided. No machine can be blamed for the
    /// `commit_wait_seconds` that messages wait for their commit.
    pub(super) fn excuses(
        self,
        condition: &Assertion,
        outcome: Outcome,
        commit_wait_seconds: f64,
    ) -> bool {
        let limit = condition.latency_limit();
        let is_within_reach = limit.is_some_and(|limit| !limit.rules_out(commit_wait_seconds));
        match self {
            Self::Kafka => true,
            Self::Harness => has_fallen_behind(outcome) || is_within_reach,
            Self::Handlers => false,
        }
    }
}

fn has_fallen_behind(outcome: Outcome) -> bool {
    matches!(outcome, Outcome::Degrading | Outcome::Collapsed)
}

/// Whether a run fell behind, or missed a limit other than one on the cost.
fn is_too_slow(objective: &[Assertion], step: &StepReport) -> bool {
    let mut limits = objective.iter().filter(|limit| limit.max_usd().is_none());
    let misses_limit = !step.is_lossy() && limits.any(|limit| limit.failure(step).is_some());
    misses_limit || has_fallen_behind(step.verdict.outcome)
}

/// Whether a run fell behind, with its backlog in front of the handlers. Handlers that keep up are
/// never blamed, since they may be busy most of the time and still add little to the latency.
fn has_fallen_behind_handlers(step: &StepReport) -> bool {
    let Some(subscription) = &step.consumer.subscription else {
        return false;
    };
    // Once the read-ahead is full, a slow handler also delays the reading of the table. So reading
    // counts only for as long as the consumers have waited for it.
    let waited = &subscription.activity.waited_seconds;
    let reads_us = 1e6 * waited.get(&WaitReason::Reads).unwrap_or(&0.0);
    let delay_us = |row: &StageSummary| match row.stage {
        Stage::Discovered | Stage::Fetched => row.mean_us.min(reads_us),
        _ => row.mean_us,
    };
    let stages = step.consumer.stages.iter();
    let slowest = stages.max_by(|a, b| delay_us(a).total_cmp(&delay_us(b)));

    has_fallen_behind(step.verdict.outcome)
        && matches!(
            subscription.longest_wait(),
            Some(WaitReason::Permits | WaitReason::Keys)
        )
        && slowest.is_none_or(|row| row.stage == Stage::Delivered)
}

/// The share of the producers' processor time that went into hashing uploads, if the run is too
/// slow and that may be the reason.
pub(super) fn limiting_hash_share(objective: &[Assertion], step: &StepReport) -> Option<f64> {
    let seconds = step.hashing_seconds?;
    if !is_too_slow(objective, step) || has_fallen_behind_handlers(step) {
        return None;
    }
    let producers = step
        .producers
        .iter()
        .map(|process| &process.account.summary);
    let cpu_seconds: f64 = producers.map(|summary| summary.resources.cpu_seconds).sum();
    let share = seconds / cpu_seconds.max(seconds);
    let limits_rate = share >= 0.5 && producers_are_busy(step);

    // Each message waits while its own file is hashed.
    let file_us = 1e6 * seconds / step.producer.files.max(1) as f64;
    let limits_latency = !is_too_slow(objective, &with_lower_latency(step, file_us as u64));
    (limits_rate || limits_latency).then_some(share)
}

/// Whether a producer, or its host, had no processor time to spare.
fn producers_are_busy(step: &StepReport) -> bool {
    let signs = machine_limits(&step.producers, &[], 0.0, step.verdict.outcome);
    if signs.iter().any(|sign| {
        matches!(
            sign,
            MachineSign::BusyCore { .. } | MachineSign::Throttled { .. }
        )
    }) {
        return true;
    }
    let busy_hosts = step.hosts_with(MachineLoad::is_busy);
    step.producers.iter().any(|producer| {
        let name = Kind::Producer.name(producer.number, step.producers.len());
        busy_hosts
            .iter()
            .any(|host| host.worker == step.worker_of(&name))
    })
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
