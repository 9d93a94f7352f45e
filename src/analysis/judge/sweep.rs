//! Tells up to which rate a sweep passes. A rate passes if it is sustained and meets the objective.

use crate::analysis::judge::assessment::{Decision, OpenReason};
use crate::analysis::results::sweep::Sweep;
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;

impl Sweep {
    pub(crate) fn passes_at(&self, rate: Rate) -> bool {
        self.step(rate)
            .is_some_and(|step| self.context.assess(step).passes())
    }

    /// Whether the run of this rate meets the given conditions, but isn't sustained.
    pub(crate) fn fails_despite_objective(&self, rate: Rate) -> bool {
        self.step(rate)
            .is_some_and(|step| self.context.assess(step).fails_despite_objective())
    }

    /// The highest rate up to which all rates pass. A pass above a failure doesn't count.
    pub(crate) fn highest_passed(&self) -> Option<&StepReport> {
        let steps = self.steps();
        steps
            .take_while(|step| self.context.assess(step).passes())
            .last()
    }

    /// The lowest rate that doesn't pass.
    pub(crate) fn first_failed(&self) -> Option<&StepReport> {
        self.steps()
            .find(|step| !self.context.assess(step).passes())
    }

    /// The rate that this sweep's verdict is about.
    pub(crate) fn deciding_step(&self) -> &StepReport {
        self.highest_passed().unwrap_or(self.first())
    }

    /// Whether this sweep meets the objective up to the rate of `step`. That is undecided if any
    /// lower rate is.
    pub(crate) fn decision_up_to(&self, step: &StepReport) -> Decision {
        let decision = self.context.assess(step).decision();
        if decision == Decision::Met && self.open_reason_up_to(step.rate).is_some() {
            return Decision::Undecided;
        }
        decision
    }

    /// Why the highest undecided run up to this rate is undecided; `None` if there is no such run.
    pub(crate) fn open_reason_up_to(&self, rate: Rate) -> Option<OpenReason> {
        let steps = self.steps().filter(|step| step.rate <= rate);
        steps
            .filter_map(|step| self.context.assess(step).open_reason())
            .last()
    }

    /// Whether the verdict depends on a bill that omits the requests of polling. Two bills matter:
    /// the bill of the highest passing rate, and the bill of the next rate if that rate is too
    /// expensive.
    pub(crate) fn relies_on_a_bill_without_polls(&self) -> bool {
        let context = &self.context;
        if let Some(step) = self.highest_passed()
            && context.deployment.bill_lacks_polls(step)
        {
            return true;
        }
        self.first_failed().is_some_and(|step| {
            context.assess(step).is_too_expensive() && context.deployment.bill_lacks_polls(step)
        })
    }

    /// Whether every committed message arrived, once and in order.
    pub(crate) fn has_delivered_everything(&self) -> bool {
        self.steps().all(|step| {
            let outcome = step.verdict.outcome;
            let is_intact = matches!(outcome, Outcome::Sustained | Outcome::Degrading);
            is_intact && !step.consumer.lost_is_incomplete()
        })
    }
}
