//! The causes of the verdicts in older results, which have only reasons in words.

use crate::results::cause::Cause;
use crate::results::machine::machine_limits;
use crate::results::result::StepReport;
use crate::spec::role::Kind;

/// Restores the causes that readers look for from a result's other fields, if it lacks them.
pub(crate) fn restore_causes(step: &mut StepReport) {
    if !step.causes.is_empty() {
        return;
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

    let shortfall = Cause::Shortfall {
        achieved: step.producer.achieved_rate.unwrap_or(0.0),
        target: step.rate.per_second(),
    };
    if step.verdict.reasons.contains(&shortfall.to_string()) {
        restored.push(shortfall);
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
    step.causes = causes;
}
