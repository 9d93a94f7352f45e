//! The decision on one condition of the objective.

use super::causes::OtherLimit;
use crate::judge::doubt::DoubtKind;
use crate::results::result::StepReport;
use crate::spec::assertion::Assertion;

/// Whether a condition holds, allowing for the uncertainty of the measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "lowercase")]
pub(crate) enum Decision {
    Missed,
    Undecided,
    Met,
}

#[derive(Clone, Debug)]
pub(crate) struct Check {
    pub(crate) condition: Assertion,
    /// How the measured value violates the condition; `None` if it doesn't. Gates and searches
    /// follow this even if the condition is undecided, since they need a yes or a no.
    pub(crate) failure: Option<String>,
    pub(crate) decision: Decision,
    /// Why the condition is undecided; `None` if it is met or missed.
    pub(crate) undecided_reason: Option<DoubtKind>,
    /// Whether the confidence interval contains the limit, and not because of the hosts' clocks.
    pub(crate) is_noisy: bool,
    pub(super) is_left_open_by_clocks: bool,
}

impl Check {
    pub(super) fn new(
        condition: &Assertion,
        step: &StepReport,
        other_limit: Option<OtherLimit>,
        commit_wait_seconds: f64,
    ) -> Self {
        let failure = condition.failure(step);
        let is_left_open_by_clocks = condition.is_left_open_by_clocks(step);
        let is_noisy = condition.is_undecided(step) && !is_left_open_by_clocks;
        let needs_longer_run = is_noisy || condition.lacks_messages(step);

        let fails = failure.is_some();
        let outcome = step.verdict.outcome;
        let excuse = other_limit
            .filter(|limit| fails && limit.excuses(condition, outcome, commit_wait_seconds));
        let undecided_reason = if fails && step.is_lossy() {
            None
        } else if condition.is_about_cost() && step.ages() {
            Some(DoubtKind::AgingCost)
        } else if excuse == Some(OtherLimit::Kafka) {
            Some(DoubtKind::Kafka)
        } else if excuse.is_some() {
            Some(DoubtKind::Machine)
        } else if is_left_open_by_clocks || (fails && condition.may_pass_with_exact_clocks(step)) {
            Some(DoubtKind::Clocks)
        } else if needs_longer_run {
            Some(DoubtKind::TooShort)
        } else if condition.is_near_rough_cost(step) {
            Some(DoubtKind::RoughCost)
        } else {
            None
        };

        let decision = match undecided_reason {
            Some(_) => Decision::Undecided,
            None if fails => Decision::Missed,
            None => Decision::Met,
        };
        Self {
            condition: condition.clone(),
            failure,
            decision,
            undecided_reason,
            is_noisy,
            is_left_open_by_clocks,
        }
    }

    pub(crate) fn fails(&self) -> bool {
        self.failure.is_some()
    }

    /// The failure as a clause: `p99 < 1 s is missed: it is 1.4 s`.
    pub(crate) fn failure_in_words(&self) -> Option<String> {
        let failure = self.failure.as_ref()?;
        let decision: &str = self.decision.into();
        Some(format!("{:#} is {decision}: {failure}", self.condition))
    }
}
