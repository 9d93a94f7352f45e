//! The assessment of one run against its objective. Exit codes, answers, tables, charts and
//! searches all read it, so they can't disagree.

mod causes;
mod check;
mod verdict;

use self::causes::{OtherLimit, limiting_hash_share};
use crate::judge::doubt::DoubtKind;
use crate::results::cause::{Cause, MachineSign};
use crate::results::result::{Outcome, StepReport};
use crate::spec::assertion::Assertion;

pub(crate) use check::{Check, Decision};
pub(crate) use verdict::RunVerdict;

#[derive(Clone, Debug)]
pub(crate) struct Assessment {
    outcome: Outcome,
    /// The causes of the verdict, in the order of their rank.
    pub(crate) causes: Vec<Cause>,
    other_limit: Option<OtherLimit>,
    /// The share of the producers' processor time that hashing took, if that may be the limit.
    pub(crate) limiting_hash_share: Option<f64>,
    /// Whether the rate is sustained. Passing requires this, even if the objective doesn't.
    sustained: Check,
    /// A check for each condition of the objective that applies to the run's rate.
    pub(crate) checks: Vec<Check>,
}

impl Assessment {
    /// Only [`Run::new`](super::run::Run::new) calls this.
    pub(super) fn new(
        objective: &[Assertion],
        step: &StepReport,
        commit_wait_seconds: f64,
    ) -> Self {
        let other_limit = OtherLimit::find(objective, step);
        let check = |condition| Check::new(condition, step, other_limit, commit_wait_seconds);
        let checks: Vec<_> = objective
            .iter()
            .filter(|condition| condition.applies_to(step.rate))
            .map(check)
            .collect();
        Self {
            outcome: step.verdict.outcome,
            causes: step.causes.clone(),
            other_limit,
            limiting_hash_share: limiting_hash_share(objective, step),
            sustained: check(&Assertion::SUSTAINED),
            checks,
        }
    }

    fn all_checks(&self) -> impl Iterator<Item = &Check> {
        self.checks.iter().chain([&self.sustained])
    }

    /// The checks of these `conditions`, which are a part of the objective.
    pub(crate) fn checks_of(&self, conditions: &[Assertion]) -> impl Iterator<Item = &Check> {
        self.checks
            .iter()
            .filter(|check| conditions.contains(&check.condition))
    }

    /// Whether the rate is sustained, and its measured values meet the objective.
    pub(crate) fn passes(&self) -> bool {
        !self.all_checks().any(Check::fails)
    }

    /// The worst decision on any condition, or on being sustained.
    pub(crate) fn decision(&self) -> Decision {
        let decisions = self.checks.iter().map(|check| check.decision);
        decisions.fold(self.sustained.decision, Decision::min)
    }

    pub(super) fn verdict(&self) -> RunVerdict {
        match self.sustained.undecided_reason {
            _ if self.outcome == Outcome::Lossy => RunVerdict::Lossy,
            Some(reason) => RunVerdict::Undecided(reason),
            None if self.sustained.fails() => RunVerdict::NotSustained,
            None => RunVerdict::Sustained,
        }
    }

    /// Why the run's decision is undecided; `None` if it is met or missed.
    pub(crate) fn undecided_reason(&self) -> Option<DoubtKind> {
        if self.decision() != Decision::Undecided {
            return None;
        }
        self.all_checks()
            .filter_map(|check| check.undecided_reason)
            .min()
    }

    /// The worst decision on the conditions that were given; `None` if none applies to the rate.
    /// Being sustained counts only if it is one of them, as it is with `--slo`.
    pub(crate) fn objective_decision(&self) -> Option<Decision> {
        self.checks.iter().map(|check| check.decision).min()
    }

    /// The cell of a column `objective`.
    pub(crate) fn objective_word(&self) -> Option<&'static str> {
        self.objective_decision().map(Into::into)
    }

    /// Whether the run doesn't pass, although the measured values meet the given conditions.
    pub(crate) fn fails_despite_objective(&self) -> bool {
        !self.checks.is_empty() && self.worst_failure().is_none() && self.sustained.fails()
    }

    /// The worst decision on the limits of a percentile; `None` if it has no limit.
    pub(crate) fn decision_on_percentile(&self, percentile: f64) -> Option<Decision> {
        self.checks
            .iter()
            .filter(|check| check.condition.bounded_percentile() == Some(percentile))
            .map(|check| check.decision)
            .min()
    }

    /// The first of the failed checks with the worst decision.
    pub(crate) fn worst_failure(&self) -> Option<&Check> {
        let failed = self.checks.iter().filter(|check| check.fails());
        failed.min_by_key(|check| check.decision)
    }

    /// Why the run doesn't pass, as a clause.
    pub(crate) fn why_unmet(&self) -> Option<String> {
        if self.sustained.fails() {
            return self.sustained.failure.clone();
        }
        self.worst_failure()?.failure_in_words()
    }

    /// Whether the objective is undecided because of the hosts' clocks.
    pub(crate) fn is_left_open_by_clocks(&self) -> bool {
        self.decision() == Decision::Undecided
            && self.checks.iter().any(|check| check.is_left_open_by_clocks)
    }

    /// Whether a sustained rate costs more than the objective allows.
    pub(crate) fn is_too_expensive(&self) -> bool {
        let mut failed = self.checks.iter().filter(|check| check.fails());
        !self.sustained.fails() && failed.any(|check| check.condition.max_usd().is_some())
    }

    /// Whether the bottleneck may have been s3mq, its machine or a quota.
    pub(crate) fn is_held_back(&self) -> bool {
        matches!(
            self.other_limit,
            Some(OtherLimit::Kafka | OtherLimit::Harness)
        )
    }

    /// Whether s3mq or its machine may have been the bottleneck.
    pub(crate) fn is_machine_limited(&self) -> bool {
        self.other_limit == Some(OtherLimit::Harness)
    }

    /// Whether the rate isn't sustained because the consumers' handlers are too slow.
    pub(crate) fn has_slow_handlers(&self) -> bool {
        self.other_limit == Some(OtherLimit::Handlers)
    }

    /// Whether the run fails, but might have passed without the limits of Kafka's client or a
    /// quota.
    pub(crate) fn is_kafka_limited(&self) -> bool {
        self.other_limit == Some(OtherLimit::Kafka)
    }

    /// The reasons for the verdict, as clauses for people.
    pub(crate) fn reasons(&self) -> Vec<String> {
        self.causes.iter().map(Cause::for_people).collect()
    }

    pub(crate) fn strongest_machine_sign(&self) -> Option<&MachineSign> {
        self.causes.iter().rev().find_map(|cause| match cause {
            Cause::Machine(sign) => Some(sign),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::with_p99;

    #[test]
    fn an_objective_is_decided_by_the_interval_and_passes_by_the_measured_value() {
        use Decision::*;

        let bounded = with_p99(200, 250, Some(300));
        let open = with_p99(200, 250, None);
        let older = StepReport {
            confidence_intervals: Vec::new(),
            ..open.clone()
        };
        let tentative = StepReport {
            tentative: true,
            ..bounded.clone()
        };

        for (step, objective, decided, passes) in [
            (&bounded, "p99<301ms", Met, true),
            (&bounded, "p99<299ms", Undecided, true),
            (&bounded, "p99<201ms", Undecided, false),
            (&bounded, "p99<199ms", Missed, false),
            (&bounded, "p99>220ms", Undecided, true),
            (&bounded, "p99<299ms max<1ms", Missed, false),
            (&bounded, "7:p99<299ms", Met, true),
            (&open, "p99<60s", Undecided, true),
            (&open, "p99<199ms", Missed, false),
            (&older, "p99<251ms", Met, true),
            (&tentative, "p99<301ms", Undecided, true),
        ] {
            let conditions: Vec<_> = objective
                .split(' ')
                .map(|one| one.parse().unwrap())
                .collect();

            let assessment = Assessment::new(&conditions, step, 0.0);

            assert_eq!(assessment.decision(), decided, "{objective}");
            assert_eq!(assessment.passes(), passes, "{objective}");
            if decided == Undecided {
                let reason = assessment.undecided_reason();
                assert_eq!(reason, Some(DoubtKind::TooShort), "{objective}");
            }
        }
    }
}
