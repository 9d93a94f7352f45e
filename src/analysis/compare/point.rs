//! The points at which two sets of runs are compared.

use std::fmt;

use crate::analysis::interval_name;
use crate::model::config::CommitInterval;
use crate::model::units::Rate;

/// A rate, with its commit interval if a bench of either set ran several intervals.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Point {
    pub(crate) rate: Rate,
    pub(crate) interval: Option<CommitInterval>,
}

/// Formats the point as `rate 1000` or `rate 1000 (100 ms)`.
impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rate {}", self.rate)?;
        match self.interval {
            Some(interval) => write!(f, " ({})", interval_name(interval)),
            None => Ok(()),
        }
    }
}
