//! Puts the outcome of a sweep or a rate into words. Each text is a clause for a headline.

use crate::analysis::{Decision, RunContext, Sweep};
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
        } else if failed.verdict.outcome != Outcome::Sustained {
            format!("{verdict}, but doesn't sustain {failed_rate}")
        } else {
            format!("{verdict}, but not at {failed_rate}")
        }
    }

    /// Says how one rate did: `MinIO sustains 1,000 messages/s`. The clause never contradicts the
    /// verdict in the rate's result.
    pub(super) fn verdict_at(&self, step: &StepReport) -> String {
        let name = self.context.subject(step);
        if self.context.assess(step).is_inconclusive() {
            let rate = step.rate.grouped();
            return format!("this run doesn't show whether {name} sustains {rate} messages/s");
        }
        if self.context.assess(step).has_slow_handlers() {
            return format!("{SLOW_HANDLERS} {} messages/s", step.rate.grouped());
        }

        let assessment = self.context.assess(step);
        if step.tentative
            && assessment.passes()
            && assessment.objective_decision() == Some(Decision::Met)
        {
            let success = success_phrase(step, &self.context);
            return format!("{name} {success}, and so far sustains that rate");
        }

        let outcome = failure_phrase(step, &self.context)
            .unwrap_or_else(|| success_phrase(step, &self.context));
        if self.decision_up_to(step) == Decision::Undecided {
            format!("{name} so far {outcome}")
        } else {
            format!("{name} {outcome}")
        }
    }
}

/// The words for a rate that passes: `meets p99 < 1 s at 500 messages/s`.
pub(super) fn success_phrase(step: &StepReport, context: &RunContext) -> String {
    let rate = step.rate.grouped();
    match context.objective_name(step) {
        Some(objective) => format!("meets {objective} at {rate} messages/s"),
        None => format!("sustains {rate} messages/s"),
    }
}

/// The phrase for a rate that fails; `None` if the rate passes. If the rate is sustained, the
/// phrase names the limit that was missed most clearly.
fn failure_phrase(step: &StepReport, context: &RunContext) -> Option<String> {
    let rate = step.rate.grouped();
    if step.verdict.outcome != Outcome::Sustained {
        return Some(format!("doesn't sustain {rate} messages/s"));
    }

    let assessment = context.assess(step);
    let check = assessment.worst_failure()?;
    let limit = &check.condition;
    let reason = check.failure.as_ref()?;
    let phrase = if limit.lacks_messages(step) {
        format!("has had too few messages for {limit:#} at {rate} messages/s")
    } else {
        format!("misses {limit:#} at {rate} messages/s ({reason})")
    };
    Some(phrase)
}
