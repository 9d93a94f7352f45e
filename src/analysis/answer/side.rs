//! A side holds the results of one store, cluster, run or candidate, and tells up to which rate
//! they pass. A rate passes if it is sustained and meets the objective.

use crate::analysis::{Decision, RunContext};
use crate::model::result::{Outcome, StepReport};
use crate::model::units::Rate;

/// The results of one store, cluster, run or tuning candidate. An answer describes one such side,
/// or compares several.
pub(crate) struct Side<'a> {
    /// The side's name; `None` if there are no other sides.
    pub(crate) name: Option<String>,
    /// The results, lowest rate first.
    pub(crate) steps: Vec<&'a StepReport>,
    pub(crate) context: &'a RunContext,
}

impl<'a> Side<'a> {
    pub(super) fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    /// Each result with its settings.
    pub(super) fn runs(&self) -> impl Iterator<Item = (&'a StepReport, &'a RunContext)> {
        self.steps.iter().map(|&step| (step, self.context))
    }

    pub(super) fn step_at(&self, rate: Rate) -> Option<&'a StepReport> {
        self.steps.iter().copied().find(|step| step.rate == rate)
    }

    /// The highest rate up to which all rates pass. A pass above a failure doesn't count.
    pub(super) fn highest_passed(&self) -> Option<&'a StepReport> {
        let steps = self.steps.iter().copied();
        steps
            .take_while(|step| self.context.assess(step).passes())
            .last()
    }

    /// The lowest rate that doesn't pass.
    pub(super) fn first_failed(&self) -> Option<&'a StepReport> {
        self.steps
            .iter()
            .copied()
            .find(|step| !self.context.assess(step).passes())
    }

    /// The rate that this side's verdict is about; `None` if the side has no rates.
    pub(super) fn deciding_step(&self) -> Option<&'a StepReport> {
        self.highest_passed().or_else(|| self.first_failed())
    }

    /// Whether this side meets the objective up to the rate of `step`. That is undecided if any
    /// lower rate is.
    pub(super) fn decision_up_to(&self, step: &StepReport) -> Decision {
        let decision = self.context.assess(step).decision();
        if decision == Decision::Met && self.has_undecided_rate_below(step.rate) {
            return Decision::Undecided;
        }
        decision
    }

    fn has_undecided_rate_below(&self, rate: Rate) -> bool {
        self.steps.iter().any(|step| {
            step.rate < rate && self.context.assess(step).decision() == Decision::Undecided
        })
    }

    /// Whether the verdict depends on a bill that omits the requests of polling. Two bills matter:
    /// the bill of the highest passing rate, and the bill of the next rate if that rate is too
    /// expensive.
    pub(super) fn relies_on_a_bill_without_polls(&self) -> bool {
        let context = self.context;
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
    pub(super) fn has_delivered_everything(&self) -> bool {
        self.steps.iter().all(|step| {
            let outcome = step.verdict.outcome;
            let is_intact = matches!(outcome, Outcome::Sustained | Outcome::Degrading);
            is_intact && !step.consumer.lost_is_incomplete()
        })
    }
}
