//! Puts the outcome of a sweep or a rate into words. Each text is a clause for a headline.

use super::wording::verb;
use crate::judge::assessment::{Decision, RunVerdict};
use crate::judge::run::Run;
use crate::judge::sweep::Sweep;
use crate::results::result::Outcome;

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

        let failed_rate = failed.rate().grouped();
        if self.decision_up_to(failed) == Decision::Undecided {
            format!("{verdict}, while {failed_rate} is undecided")
        } else if failed.assessment.has_slow_handlers() {
            format!("{verdict}, but {SLOW_HANDLERS} {failed_rate}")
        } else if failed.outcome() == Outcome::Sustained
            && failed.objective_name() != passed.objective_name()
            && let Some(failure) = failure_phrase(failed)
        {
            format!("{verdict}, but {failure}")
        } else if passed.limits().is_empty() {
            format!("{verdict}, but not {failed_rate}")
        } else if failed.verdict == RunVerdict::NotSustained {
            format!("{verdict}, but doesn't sustain {failed_rate}")
        } else {
            format!("{verdict}, but not at {failed_rate}")
        }
    }

    /// Says how one rate did: `MinIO sustains 1,000 messages/s`. The clause never contradicts the
    /// rate's row in the table.
    pub(super) fn verdict_at(&self, run: &Run) -> String {
        let name = run.subject();
        let assessment = &run.assessment;
        if assessment.has_slow_handlers() {
            let rate = run.rate().grouped();
            if assessment.decision() == Decision::Undecided {
                return format!("the consumers' handlers may be too slow for {rate} messages/s");
            }
            return format!("{SLOW_HANDLERS} {rate} messages/s");
        }

        if let Some(failure) = failure_phrase(run) {
            return format!("{name} {failure}");
        }
        if run.measured.tentative && assessment.objective_decision() == Some(Decision::Met) {
            let success = success_phrase(run, Decision::Met);
            return format!("{name} {success}, and may sustain that rate");
        }
        let success = success_phrase(run, self.decision_up_to(run));
        format!("{name} {success}")
    }
}

/// The words for a rate that passes: `meets p99 < 1 s at 500 messages/s`.
pub(super) fn success_phrase(run: &Run, decision: Decision) -> String {
    let rate = run.rate().grouped();
    match run.objective_name() {
        Some(objective) => {
            let meets = verb("meet", decision);
            format!("{meets} {objective} at {rate} messages/s")
        }
        None => format!("{} {rate} messages/s", verb("sustain", decision)),
    }
}

/// The phrase for a rate that fails; `None` if the rate passes. It names the clearest failure.
fn failure_phrase(run: &Run) -> Option<String> {
    let rate = run.rate().grouped();
    let assessment = &run.assessment;
    if matches!(run.verdict, RunVerdict::NotSustained | RunVerdict::Lossy) {
        return Some(format!("doesn't sustain {rate} messages/s"));
    }
    if run.outcome() != Outcome::Sustained && assessment.decision() == Decision::Undecided {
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
