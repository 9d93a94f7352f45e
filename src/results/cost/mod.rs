//! A load and its cost, as result files store them. `src/cost` works out the figures.

pub(crate) mod bill;
mod load;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

pub(crate) use load::Load;

/// Costs in US dollars.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Cost {
    /// Requests of all producers and consumers, for an hour.
    pub requests_usd_per_hour: f64,
    /// Requests of all producers and consumers, for a month of 730 hours.
    pub requests_usd_per_month: f64,
    /// The consumers' part of `requests_usd_per_month`.
    pub consumer_usd_per_month: f64,
    /// Requests of all producers and consumers, for a million messages; `None` if none were sent.
    pub requests_usd_per_million_messages: Option<f64>,
    /// Requests of retention for a month, which the other figures don't include; `None` if no round
    /// of retention ran.
    pub retention_usd_per_month: Option<f64>,
    /// A month's storage of the messages that are sent in a month or, with retention, of the
    /// messages that the store holds at a time.
    pub storage_usd_per_month: f64,
    /// Requests of one consumer for a month in which nothing is sent; calculated, not measured.
    pub idle_usd_per_month: f64,
    /// The store's machines for a month, if they are the user's own.
    #[serde(default)]
    pub machines_usd_per_month: f64,
}

impl Cost {
    /// The total for a month: requests, retention, storage and machines.
    pub(crate) fn usd_per_month(&self) -> f64 {
        let retention = self.retention_usd_per_month.unwrap_or(0.0);
        self.requests_usd_per_month
            + retention
            + self.storage_usd_per_month
            + self.machines_usd_per_month
    }
}
