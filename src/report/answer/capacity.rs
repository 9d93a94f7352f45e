//! The answer of a search for the capacity.

use super::Body;
use super::explain::Focus;
use super::findings::Findings;
use super::wording::is_or_may_be;
use crate::judge::assessment::Decision;
use crate::judge::doubt::Doubt;
use crate::judge::run::Run;
use crate::judge::search::Found;
use crate::judge::sweep::Sweep;

impl Body {
    /// Names the rate that a search has found, and says how certain that result is.
    pub(super) fn of_capacity(focus: &Focus, found: Found) -> Self {
        let Focus {
            sweep,
            shown: run,
            failed,
        } = *focus;
        let lower_bound_reason = why_capacity_may_be_higher(found, failed);

        let mut verdict = format!(
            "the capacity of {} {} {}",
            run.name(),
            is_or_may_be(run.assessment.decision()),
            capacity_in_words(found, failed)
        );
        if let Some(objective) = run.objective_name() {
            verdict += &format!(" with {objective}");
        }

        // The lower rates were only steps of the search, so the findings leave them out.
        let mut upper_rates = sweep.clone();
        upper_rates.rates.retain(|other| other.rate() >= run.rate());
        let focus = Focus {
            sweep: &upper_rates,
            shown: run,
            failed,
        };
        let mut body = Self::of_rate(&focus, verdict);

        let findings = &mut body.findings;
        if found.is_confirmed {
            let seconds = run.measured.producer.sending_seconds;
            findings.details.add(format!(
                "this rate has passed a longer run of {seconds:.0} s"
            ));
        } else {
            findings.caveats.add(Doubt::Unconfirmed);
        }
        if let Some(reason) = lower_bound_reason {
            findings
                .reasons
                .add(format!("the capacity may be higher: {reason}"));
        }
        body
    }
}

impl Findings {
    /// Adds the caveats about the capacity of a sweep, to an answer that has several sweeps.
    pub(super) fn add_capacity(&mut self, sweep: &Sweep) {
        let Some(found) = sweep.capacity else {
            return;
        };
        let caveats = &mut self.caveats;
        if !found.is_confirmed {
            caveats.add_about(sweep.label(), Doubt::Unconfirmed);
        }
        if let Some(reason) = found.at_least {
            caveats.add_about(sweep.label(), Doubt::AtLeast(reason));
        }
    }
}

/// Names the lowest and the highest capacity of several searches; `None` if a sweep has none.
pub(super) fn capacities_clause(sweeps: &[Sweep]) -> Option<String> {
    let mut capacities = Vec::new();
    for sweep in sweeps {
        let found = sweep.capacity?;
        let failed = found.missed.and_then(|rate| sweep.run_at(rate));
        let capacity = capacity_in_words(found, failed);
        let mut phrase = format!("{capacity} for “{}”", sweep.full_name());
        if sweep.run_at(found.rate)?.assessment.decision() == Decision::Undecided {
            phrase += " (undecided)";
        }
        capacities.push((found.rate, phrase));
    }

    capacities.sort_by_key(|&(rate, _)| rate);
    match capacities.as_slice() {
        [(_, low), (_, high)] => Some(format!("the capacity is {low}, and {high}")),
        [(_, low), .., (_, high)] => Some(format!("the capacity ranges from {low} to {high}")),
        _ => None,
    }
}

/// The rate that a search has found: `at least 2,000 messages/s`.
fn capacity_in_words(found: Found, failed: Option<&Run>) -> String {
    let rate = found.rate.grouped();
    match why_capacity_may_be_higher(found, failed) {
        Some(_) => format!("at least {rate} messages/s"),
        None => format!("{rate} messages/s"),
    }
}

/// Explains why the rate that was found is only a lower bound of the capacity; otherwise returns
/// `None`. `failed` is the first failing rate above the rate that was found.
fn why_capacity_may_be_higher(found: Found, failed: Option<&Run>) -> Option<&'static str> {
    if !found.is_confirmed && found.at_least.is_none() {
        // The search ended while it was stepping down, so the rate may even be too high.
        return None;
    }
    if let Some(failed) = failed {
        if failed.assessment.is_kafka_limited() {
            return Some("beyond it, a quota or s3mq's client may be the limit");
        }
        if failed.assessment.has_slow_handlers() {
            return Some("beyond it, the consumers' handlers are too slow");
        }
        if failed.assessment.is_held_back() {
            return Some("beyond it, the measuring machine may be the limit");
        }
    }
    found.at_least.map(Into::into)
}
