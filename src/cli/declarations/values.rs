//! Recognizes the values for which a declaration makes an exception.

use crate::cli::commands::bench::{CommitIntervals, RunLength};
use crate::model::config::CommitInterval;

pub(super) fn is_any(_value: &str) -> bool {
    true
}

pub(super) fn includes_delta(transports: &str) -> bool {
    transports.to_lowercase().contains("delta")
}

pub(super) fn is_auto(duration: &str) -> bool {
    duration.parse().is_ok_and(RunLength::is_auto)
}

/// A comma alone makes no list, since it may group the digits of one interval.
pub(super) fn is_list_of_intervals(text: &str) -> bool {
    text.parse::<CommitInterval>().is_err() && text.parse::<CommitIntervals>().is_ok()
}
