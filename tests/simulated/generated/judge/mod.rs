//! Holds what s3mq says against what happened. It shares no code with the product.

/// Objects with these words unless the condition holds.
macro_rules! require {
    ($holds:expr, $($words:tt)+) => {
        let holds: bool = $holds;
        if !holds {
            return Err(format!($($words)+));
        }
    };
}

mod bill;
mod duplicates;
mod latency;
mod lists;
mod marks;
mod messages;
mod verdict;
mod wording;

use super::evidence::{Delivery, Reported, Table};
use super::scenario::{Commands, Scenario};
use super::store::{Change, Limit};

pub(super) use bill::{bill, has_firm_bill};
pub(super) use duplicates::{LossyRun, lossy_bench};
pub(super) use latency::{ConsumerByHand, consumer_by_hand};
pub(super) use lists::{Cell, Grid, lists};
pub(super) use messages::producers_by_hand;
pub(super) use wording::check_wording;

/// An objection, or none.
type Ruling = Result<(), String>;

/// A rate that a bench has measured to its end.
pub(super) struct Run<'a> {
    pub(super) scenario: &'a Scenario,
    pub(super) commands: &'a Commands,
    pub(super) rate: f64,
    /// Whether the bench had `--repeat` or several intervals, so that its answer is about several
    /// sweeps.
    pub(super) has_other_sweeps: bool,
    pub(super) store_started_us: i64,
    pub(super) table: Table,
    pub(super) delivered: Vec<Delivery>,
    /// The content of `{rate}.json`.
    pub(super) reported: Reported,
    pub(super) shown: Shown,
}

/// The texts in which people see the figures of a bench.
#[derive(Clone)]
pub(super) struct Shown {
    pub(super) answer: String,
    /// What the bench prints on standard error while it runs.
    pub(super) progress: String,
    pub(super) html: String,
    pub(super) markdown: String,
    /// What `compare` prints for these results on both sides.
    pub(super) comparison: String,
}

pub(super) fn objections(run: &Run) -> Vec<String> {
    let checks = [
        messages::counts,
        messages::length,
        duplicates::leases,
        latency::percentiles,
        latency::floor,
        latency::phase,
        latency::slow_connections,
        verdict::outcome,
        verdict::growth,
        verdict::lasting_change,
        verdict::outages,
        verdict::named_limit,
        marks::rough_figures,
    ];
    let mut objections = Vec::new();
    for check in checks {
        if let Err(objection) = check(run) {
            objections.push(format!("rate {}: {objection}", run.rate));
        }
    }
    objections
}

impl Run<'_> {
    /// This rate as a multiple of what the store's limit allows.
    fn load(&self) -> f64 {
        let Scenario {
            workload, store, ..
        } = self.scenario;
        match store.limit {
            // A lower rate needs about as many requests.
            Limit::Requests => store.load,
            _ => store.load * self.rate / workload.rate,
        }
    }

    fn seconds(&self) -> f64 {
        self.reported.number("/result/producer/sending_seconds")
    }

    /// The share of the schedule that is over at a time, given in seconds after the store's start.
    /// It is negative before the run, and above 1 after it.
    fn share_at(&self, store_seconds: f64) -> f64 {
        let start_seconds = (self.table.due_us[0] - self.store_started_us) as f64 / 1e6;
        (store_seconds - start_seconds) / self.seconds()
    }

    /// The store's change, if it may have affected this run, from its opening to its draining.
    fn change(&self) -> Option<Change> {
        const OPENING_SECONDS: f64 = 20.0;
        let change = self.scenario.store.change?;
        let is_over_before = self.share_at(change.end() + OPENING_SECONDS) < 0.0;
        (!is_over_before).then_some(change)
    }

    /// Whether the answer explains this rate. With several rates or runs, it explains only some.
    fn is_whole_answer(&self) -> bool {
        !self.commands.is_sweep && !self.has_other_sweeps
    }

    fn is_decided(&self) -> bool {
        self.reported.json["result"]["tentative"] == false
    }

    fn reasons(&self) -> String {
        self.reported.reasons()
    }
}
