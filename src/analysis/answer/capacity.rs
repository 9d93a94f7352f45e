//! The answer of a search for the capacity.

use super::caveat::Caveat;
use super::explain::Focus;
use super::{Answer, Side};
use crate::analysis::{Found, RunContext};
use crate::model::result::StepReport;

impl Answer {
    /// Builds the answer of a capacity search: the message rate that it found, and how certain that
    /// result is.
    pub(crate) fn from_capacity(side: &Side, found: Option<Found>) -> Option<Self> {
        let Some(found) = found else {
            return Self::from_sweep(side);
        };
        // If the confirming run was interrupted, there is no result for the rate that was found.
        let Some(step) = side.step_at(found.rate) else {
            return Self::from_sweep(side);
        };
        let context = side.context;
        let failed = found.missed.and_then(|rate| side.step_at(rate));
        let lower_bound_reason = why_capacity_may_be_higher(found, failed, context);

        let mut verdict = format!("the capacity of {} is ", context.name(step));
        if lower_bound_reason.is_some() {
            verdict += "at least ";
        }
        verdict += &format!("{} messages/s", found.rate.grouped());
        if let Some(objective) = context.objective_name(step) {
            verdict += &format!(" with {objective}");
        }

        // The lower rates were only steps of the search, so the findings leave them out.
        let mut steps = side.steps.clone();
        steps.retain(|other| other.rate >= step.rate);
        let upper_rates = Side {
            name: None,
            steps,
            context,
        };
        let focus = Focus {
            side: &upper_rates,
            shown: step,
            failed,
        };
        let mut answer = Self::for_rate(&focus, &verdict);

        let findings = &mut answer.findings;
        if found.is_confirmed {
            let seconds = step.producer.sending_seconds;
            findings.details.add(format!(
                "this rate has passed a longer run of {seconds:.0} s"
            ));
        } else {
            findings.caveats.add(Caveat::Unconfirmed);
        }
        if let Some(reason) = lower_bound_reason {
            findings
                .reasons
                .add(format!("the capacity may be higher: {reason}"));
        }
        Some(answer)
    }

    /// Adds the caveats about the capacity of a side, to an answer that has several sides.
    pub(crate) fn add_capacity(&mut self, side: &Side, found: Found) {
        let caveats = &mut self.findings.caveats;
        if !found.is_confirmed {
            caveats.add_about(side.name(), Caveat::Unconfirmed);
        }
        if let Some(reason) = found.at_least {
            caveats.add_about(side.name(), Caveat::AtLeast(reason));
        }
    }
}

/// Explains why the rate that was found is only a lower bound of the capacity; otherwise returns
/// `None`. `failed` is the first failing rate above the rate that was found.
fn why_capacity_may_be_higher(
    found: Found,
    failed: Option<&StepReport>,
    context: &RunContext,
) -> Option<&'static str> {
    if !found.is_confirmed && found.at_least.is_none() {
        // The search ended while it was stepping down, so the rate may even be too high.
        return None;
    }
    if let Some(failed) = failed {
        if context.assess(failed).is_kafka_limited() {
            return Some("beyond it, a quota or s3mq's client may be the limit");
        }
        if context.assess(failed).is_held_back() {
            return Some("beyond it, this machine may be the limit");
        }
    }
    found.at_least.map(Into::into)
}
