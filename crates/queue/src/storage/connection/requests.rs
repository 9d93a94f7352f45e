//! Counts of the requests that were sent.

use serde::{Deserialize, Serialize};

use super::purpose::{Purpose, Target};

/// The counts of all attempts, with separate counts for data files and for subscriptions. Most of
/// the other attempts concern the log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct RequestBreakdown {
    /// All attempts.
    pub all: Requests,
    /// The attempts that write or read a data file.
    pub data_files: Requests,
    /// The attempts for the leases, cursors and members of subscriptions.
    pub subscriptions: Requests,
}

impl RequestBreakdown {
    pub(in crate::storage) fn add_row(&mut self, target: Target, row: RequestRow) {
        self.all.add_row(row);
        match target {
            Target::DataFile => self.data_files.add_row(row),
            Target::Subscription => self.subscriptions.add_row(row),
            Target::Other => {}
        }
    }
}

/// How many attempts of each purpose were sent; purposes without any are left out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(transparent)]
pub struct Requests {
    /// One row for each purpose.
    pub rows: Vec<RequestRow>,
}

/// The attempts of one purpose.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct RequestRow {
    /// What the attempts were for.
    pub purpose: Purpose,
    /// How many attempts were sent, retries included.
    pub attempts: u64,
    /// How many attempts got no answer, or a status other than 2xx, 3xx, 404 and 412.
    pub failed: u64,
    /// How many attempts the store throttled (`SlowDown`, 429). These also count as failed, except
    /// for DeleteObjects, which may be answered 200 with such a code.
    pub throttled: u64,
    /// Body bytes sent.
    pub bytes_sent: u64,
    /// Body bytes received.
    pub bytes_received: u64,
}

impl RequestRow {
    /// Applies `operation` to each count and the same count of `other`.
    fn combine(&mut self, other: &Self, operation: fn(u64, u64) -> u64) {
        self.attempts = operation(self.attempts, other.attempts);
        self.failed = operation(self.failed, other.failed);
        self.throttled = operation(self.throttled, other.throttled);
        self.bytes_sent = operation(self.bytes_sent, other.bytes_sent);
        self.bytes_received = operation(self.bytes_received, other.bytes_received);
    }
}

impl Requests {
    /// Attempts sent for one purpose.
    pub fn attempts(&self, purpose: Purpose) -> u64 {
        self.rows
            .iter()
            .filter(|row| row.purpose == purpose)
            .map(|row| row.attempts)
            .sum()
    }

    /// The counts of the attempts since `earlier`, an older snapshot of the same counters.
    pub fn since(&self, earlier: &Self) -> Self {
        let mut since = self.clone();
        for row in &mut since.rows {
            if let Some(old) = earlier.rows.iter().find(|old| old.purpose == row.purpose) {
                row.combine(old, u64::wrapping_sub);
            }
        }
        since.rows.retain(|row| row.attempts > 0);
        since
    }

    /// Adds the counts of `other`.
    pub fn add(&mut self, other: &Self) {
        for row in &other.rows {
            self.add_row(*row);
        }
    }

    fn add_row(&mut self, row: RequestRow) {
        if let Some(own) = self.rows.iter_mut().find(|own| own.purpose == row.purpose) {
            own.combine(&row, u64::wrapping_add);
            return;
        }
        let index = self.rows.partition_point(|own| own.purpose < row.purpose);
        self.rows.insert(index, row);
    }

    /// Attempts of all purposes.
    pub fn total(&self) -> u64 {
        self.rows.iter().map(|row| row.attempts).sum()
    }
}
