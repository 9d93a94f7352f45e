//! Whether a run is rightly called lossy.
//!
//! No scenario loses a message. But a consumer may lose its lease, and another consumer then gets
//! the messages whose acknowledgements weren't saved.

use std::collections::BTreeSet;

use super::super::evidence::{Delivery, Reported};
use super::super::store::Store;
use super::{Ruling, Run};

/// A rate that a bench calls lossy.
pub(in super::super) struct LossyRun {
    pub(in super::super) reported: Reported,
    /// The first deliveries to each consumer, in the order of their numbers.
    pub(in super::super) delivered: Vec<Vec<Delivery>>,
}

/// Judges a bench that has ended with the exit code for lossy runs.
pub(in super::super) fn lossy_bench(store: &Store, runs: &[LossyRun], answer: &str) -> Ruling {
    require!(!runs.is_empty(), "the bench is lossy, but no run is");
    require!(
        store.may_cost_a_lease(),
        "it is called lossy although nothing should cost a lease"
    );
    for run in runs {
        counts(run)?;
        lost_leases_explain_duplicates(run)?;
    }

    let words: Vec<_> = answer.split_whitespace().collect();
    let answer = words.join(" ");
    for phrase in ["messages were duplicated.", "lost its lease"] {
        require!(
            answer.contains(phrase),
            "the answer doesn't say `{phrase}`: {answer}"
        );
    }
    Ok(())
}

/// No consumer loses its lease without a cause, even if no message is duplicated by that.
pub(super) fn leases(run: &Run) -> Ruling {
    let first_lost = &run.reported.json["result"]["lost_leases"][0];
    require!(
        first_lost.is_null() || run.scenario.store.may_cost_a_lease(),
        "a lease was lost: {first_lost}"
    );
    Ok(())
}

/// The number of deliveries that repeat another delivery to the same subscription.
pub(super) fn count_duplicates(deliveries: &[Delivery]) -> usize {
    let mut seen = BTreeSet::new();
    let mut duplicates = 0;
    for position in deliveries.iter().filter_map(|delivery| delivery.position) {
        if !seen.insert(position) {
            duplicates += 1;
        }
    }
    duplicates
}

/// The result has the duplicates of the raw output, and no other fault.
fn counts(run: &LossyRun) -> Ruling {
    let delivered = run.delivered.concat();
    let duplicates = count_duplicates(&delivered);
    for (field, expected) in [
        ("duplicated", duplicates),
        ("lost", 0),
        ("out_of_order", 0),
        ("beyond_end", 0),
    ] {
        let reported = run.sum_of_streams(field);
        require!(
            reported == expected as u64,
            "`{field}` is {reported} instead of {expected}"
        );
    }
    require!(duplicates > 0, "it is called lossy without duplicates");

    let distinct = delivered.len() - duplicates;
    let committed = run.reported.number("/result/producer/committed") as usize;
    require!(
        distinct == committed || run.reported.reasons().contains("had not caught up"),
        "{distinct} of {committed} messages came, but no consumer is called behind"
    );
    Ok(())
}

/// Among the consumers that kept their leases, each message came at most once.
fn lost_leases_explain_duplicates(run: &LossyRun) -> Ruling {
    let mut with_lease = Vec::new();
    for (number, delivered) in (1..).zip(&run.delivered) {
        if !run.has_lost_lease(number) {
            with_lease.extend(delivered);
        }
    }
    let duplicates = count_duplicates(&with_lease);
    require!(
        duplicates == 0,
        "no lost lease explains {duplicates} of the duplicates"
    );
    Ok(())
}

impl LossyRun {
    fn sum_of_streams(&self, field: &str) -> u64 {
        let streams = &self.reported.json["result"]["consumer"]["integrity"]["streams"];
        let streams = streams.as_array().unwrap().iter();
        streams.map(|stream| stream[field].as_u64().unwrap()).sum()
    }

    fn has_lost_lease(&self, consumer: u32) -> bool {
        let lost_leases = self.reported.json["result"]["lost_leases"]
            .as_array()
            .unwrap();
        lost_leases.iter().any(|lost| lost["consumer"] == consumer)
    }
}
