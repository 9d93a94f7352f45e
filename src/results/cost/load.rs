//! Requests and bytes, counted in the classes that a store bills.

use std::iter::Sum;
use std::ops::{Add, Mul};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::results::events::{Purpose, Requests};
use crate::spec::prices::{GIGABYTE, Prices};

/// Billable requests and their bytes, each per second. DELETEs and failed attempts, such as 5xx
/// answers, are left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Load {
    /// PUTs, and requests that are priced like them.
    pub puts: f64,
    /// GETs.
    pub gets: f64,
    /// LISTs.
    pub lists: f64,
    /// Body bytes sent.
    pub bytes_sent: f64,
    /// Body bytes received.
    pub bytes_received: f64,
}

impl Load {
    /// The mean load of requests that were sent within `seconds`.
    pub(crate) fn per_second(requests: &Requests, seconds: f64) -> Self {
        let mut load = Self::default();
        for row in &requests.rows {
            let billed = row.attempts.saturating_sub(row.failed) as f64;
            match row.purpose {
                Purpose::DataPut | Purpose::HedgedPut | Purpose::CommitPut => load.puts += billed,
                // If no checkpoint request sent a body, all of them were reads. This happens
                // because a producer with a long commit interval reads `_last_checkpoint` for each
                // commit.
                Purpose::Checkpoint if row.bytes_sent == 0 => load.gets += billed,
                // These purposes mix reads and writes, and are billed at the higher price, as PUTs.
                Purpose::Checkpoint | Purpose::Other => load.puts += billed,
                Purpose::CommitGetHit
                | Purpose::CommitGetMiss
                | Purpose::DataGet
                | Purpose::HedgedGet
                | Purpose::Listen => load.gets += billed,
                Purpose::List => load.lists += billed,
                Purpose::Delete => continue,
            }

            // A failed attempt sends its whole body but isn't billed, so the bytes sent are scaled
            // down. It receives almost nothing, so the bytes received need no correction.
            load.bytes_sent += row.bytes_sent as f64 * billed / row.attempts.max(1) as f64;
            load.bytes_received += row.bytes_received as f64;
        }
        load * seconds.max(1e-9).recip()
    }

    /// Requests of all kinds, per second.
    pub(crate) fn requests(self) -> f64 {
        self.puts + self.gets + self.lists
    }

    /// Subtracts `other` field by field. A field may become negative.
    pub(crate) fn minus(self, other: Self) -> Self {
        self.combine(other, |a, b| a - b)
    }

    /// Raises each negative field to zero.
    pub(crate) fn at_least_zero(self) -> Self {
        self.combine(Self::default(), f64::max)
    }

    /// Combines each field with the same field of `other`.
    pub(crate) fn combine(self, other: Self, by: impl Fn(f64, f64) -> f64) -> Self {
        Self {
            puts: by(self.puts, other.puts),
            gets: by(self.gets, other.gets),
            lists: by(self.lists, other.lists),
            bytes_sent: by(self.bytes_sent, other.bytes_sent),
            bytes_received: by(self.bytes_received, other.bytes_received),
        }
    }
}

impl Add for Load {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        self.combine(other, f64::add)
    }
}

impl Mul<f64> for Load {
    type Output = Self;

    fn mul(self, factor: f64) -> Self {
        self.combine(self, |value, _| value * factor)
    }
}

impl Sum for Load {
    fn sum<I: Iterator<Item = Self>>(loads: I) -> Self {
        loads.fold(Self::default(), Self::add)
    }
}

impl Prices {
    /// The cost of `requests`, in dollars. DELETEs and failed attempts are free.
    pub(crate) fn of(&self, requests: &Requests) -> f64 {
        self.usd_per_second(Load::per_second(requests, 1.0))
    }

    pub(crate) fn usd_per_second(&self, load: Load) -> f64 {
        let puts_and_lists = (load.puts + load.lists) * self.put_list_per_million;
        let gets = load.gets * self.get_per_million;
        let transfer = load.bytes_sent * self.upload_gb + load.bytes_received * self.retrieval_gb;
        (puts_and_lists + gets) / 1e6 + transfer / GIGABYTE
    }
}
