//! Puts the outcome of a sweep or a rate into words. Each text is a clause for a headline.

use super::wording::verb;
use crate::analysis::judge::assessment::{Decision, RunVerdict};
use crate::analysis::judge::context::RunContext;
use crate::analysis::judge::sweep::Sweep;
use crate::model::result::{Outcome, StepReport};

pub(super) const SLOW_HANDLERS: &str = "the consumers' handlers are too slow for";

impl Sweep {
    /// Describes up to which rate this sweep passes:
    /// `MinIO sustains 1,000 messages/s, but not 2,000`.
    pub(super) fn verdict(&self) -> String {
        let Some(passed) = self.highest_passed() else {
            return self.verdict_at(self.first());
        };
        let verdict = self.verdict_at(passed);

        let Some(failed) = self.first_failed() else {
            if self.rates.len() == 1 {
                return verdict;
            }
            return format!("{verdict}, the highest rate tried");
        };

        let failed_rate = failed.rate.grouped();
        if self.decision_up_to(failed) == Decision::Undecided {
            format!("{verdict}, while {failed_rate} is undecided")
        } else if self.context.assess(failed).has_slow_handlers() {
            format!("{verdict}, but {SLOW_HANDLERS} {failed_rate}")
        } else if failed.verdict.outcome == Outcome::Sustained
            && self.context.objective_name(failed) != self.context.objective_name(passed)
            && let Some(failure) = failure_phrase(failed, &self.context)
        {
            format!("{verdict}, but {failure}")
        } else if self.context.limits(passed).is_empty() {
            format!("{verdict}, but not {failed_rate}")
        } else if RunVerdict::of(failed) == RunVerdict::NotSustained {
            format!("{verdict}, but doesn't sustain {failed_rate}")
        } else {
            format!("{verdict}, but not at {failed_rate}")
        }
    }

    /// Says how one rate did: `MinIO sustains 1,000 messages/s`. The clause never contradicts the
    /// rate's row in the table.
    pub(super) fn verdict_at(&self, step: &StepReport) -> String {
        let context = &self.context;
        let name = context.subject(step);
        let assessment = context.assess(step);
        if assessment.has_slow_handlers() {
            let rate = step.rate.grouped();
            if assessment.decision() == Decision::Undecided {
                return format!("the consumers' handlers may be too slow for {rate} messages/s");
            }
            return format!("{SLOW_HANDLERS} {rate} messages/s");
        }

        if let Some(failure) = failure_phrase(step, context) {
            return format!("{name} {failure}");
        }
        if step.tentative && assessment.objective_decision() == Some(Decision::Met) {
            let success = success_phrase(step, context, Decision::Met);
            return format!("{name} {success}, and may sustain that rate");
        }
        let success = success_phrase(step, context, self.decision_up_to(step));
        format!("{name} {success}")
    }
}

/// The words for a rate that passes: `meets p99 < 1 s at 500 messages/s`.
pub(super) fn success_phrase(
    step: &StepReport,
    context: &RunContext,
    decision: Decision,
) -> String {
    let rate = step.rate.grouped();
    match context.objective_name(step) {
        Some(objective) => {
            let meets = verb("meet", decision);
            format!("{meets} {objective} at {rate} messages/s")
        }
        None => format!("{} {rate} messages/s", verb("sustain", decision)),
    }
}

/// The phrase for a rate that fails; `None` if the rate passes. It names the clearest failure.
fn failure_phrase(step: &StepReport, context: &RunContext) -> Option<String> {
    let rate = step.rate.grouped();
    let assessment = context.assess(step);
    if matches!(
        assessment.verdict(),
        RunVerdict::NotSustained | RunVerdict::Lossy
    ) {
        return Some(format!("doesn't sustain {rate} messages/s"));
    }
    if step.verdict.outcome != Outcome::Sustained && assessment.decision() == Decision::Undecided {
        return Some(format!("may not sustain {rate} messages/s"));
    }

    let check = assessment.worst_failure()?;
    let misses = verb("miss", check.decision);
    let limit = &check.condition;
    let reason = check.failure.as_ref()?;
    Some(format!(
        "{misses} {limit:#} at {rate} messages/s ({reason})"
    ))
}
