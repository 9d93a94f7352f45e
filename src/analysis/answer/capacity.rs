//! The answer of a search for the capacity.

use super::Answer;
use super::sweep::{verdict, why};
use crate::analysis::{Decision, Found, Sweep, decision};

impl Answer {
    /// The rate that a search `found` among those of `sweep`, and how certain it is.
    pub(in crate::analysis) fn of_capacity(sweep: &Sweep, found: Option<Found>) -> Option<Self> {
        let question = &sweep.question;
        // An interrupted confirmation leaves no result of the rate that was found.
        let Some((found, step)) = found.and_then(|found| Some((found, sweep.step(found.rate)?))) else {
            return sweep.answer();
        };
        let missed = found.missed.and_then(|rate| sweep.step(rate));
        let open = match missed {
            None if sweep.steps().any(|step| step.rate > found.rate) => {
                Some("the search ended before a higher rate was decided")
            }
            None => Some("no higher rate was tried"),
            Some(step) if super::transports::is_excused(step, question) => {
                Some("beyond it, a quota or s3mq's client may be the limit")
            }
            Some(step) if step.kafka_limits.of_client().is_some() => None,
            Some(step) => step.verdict.harness_bound.then_some("beyond it, this machine may be the limit"),
        };
        let bound = if open.is_some() { "at least " } else { "" };
        let headline = format!("The capacity is {bound}{} messages/s.", found.rate.grouped());
        let confirmed = match found.is_confirmed {
            true => format!("confirmed by a run of {:.0} s", step.producer.sending_seconds),
            false => "but no longer run has confirmed it".to_owned(),
        };
        let remarks = [
            Some(format!("{}, {confirmed}.", verdict(step, question))),
            missed.map(|step| format!("{}: {}.", verdict(step, question), why(step, question))),
            missed.filter(|step| decision(&question.objective, step) == Decision::Undecided).map(|step| {
                format!("A longer run may give another result at {} messages/s.", step.rate.grouped())
            }),
            open.map(|why| format!("At least: {why}.")),
        ];
        let mut answer = Self::about(step, question, headline);
        answer.remarks.splice(..0, remarks.into_iter().flatten());
        Some(answer)
    }
}
