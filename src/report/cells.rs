//! The figures that several tables show, and their text.

use crate::base::measure::{LatencySummary, Stage, StageSummary};
use crate::results::events::Purpose;
use crate::results::result::StepReport;

/// Marks a percentile that has too few samples.
const UNSURE_MARK: &str = "~";
/// What is shown in place of a value that results lack.
pub(super) const UNKNOWN: &str = "unknown";

/// A percentile that every [`LatencySummary`] has.
#[derive(Clone, Copy)]
pub(super) enum Percentile {
    P50 = 50,
    P99 = 99,
}

impl Percentile {
    fn us_in(self, summary: &LatencySummary) -> u64 {
        match self {
            Self::P50 => summary.p50_us,
            Self::P99 => summary.p99_us,
        }
    }
}

pub(super) fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "-".to_owned())
}

/// A percentile of `summary` in milliseconds, marked if it has too few samples.
pub(super) fn percentile_ms(
    summary: Option<&LatencySummary>,
    percentile: Percentile,
) -> Option<String> {
    let summary = summary?;
    let us = percentile.us_in(summary);
    let is_unsure = summary
        .unsupported_percentiles
        .contains(&(percentile as u8));
    let mark = if is_unsure { UNSURE_MARK } else { "" };
    Some(format!("{mark}{:.1}", us as f64 / 1e3))
}

/// The latency statistics of one stage in a run, if that stage was measured.
pub(super) fn stage_summary(step: &StepReport, stage: Stage) -> Option<&StageSummary> {
    let summaries = &step.consumer.stages;
    summaries.iter().find(|summary| summary.stage == stage)
}

/// The requests that producers and consumers together attempted for one purpose.
pub(super) fn attempts_of_both_roles(step: &StepReport, purpose: Purpose) -> u64 {
    step.producer.requests.attempts(purpose) + step.consumer.requests.attempts(purpose)
}

/// A range, or a single value if both ends read the same.
pub(super) fn range(low: String, separator: &str, high: String) -> String {
    if low == high {
        low
    } else {
        format!("{low}{separator}{high}")
    }
}
