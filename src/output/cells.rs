//! The figures that several tables show, and their text.

use crate::analysis::latency_mark;
use crate::measure::{LatencySummary, Stage, StageSummary};
use crate::model::events::Purpose;
use crate::model::result::StepReport;

/// Marks a percentile that has too few samples.
pub(super) const UNSURE_MARK: &str = "~";
/// What is shown in place of a value that results lack.
pub(super) const UNKNOWN: &str = "unknown";

/// A percentile that every [`LatencySummary`] has.
#[derive(Clone, Copy)]
pub(super) enum Percentile {
    P50 = 50,
    P75 = 75,
    P85 = 85,
    P95 = 95,
    P99 = 99,
    Max = 100,
}

impl Percentile {
    pub(super) fn us_in(self, summary: &LatencySummary) -> u64 {
        match self {
            Self::P50 => summary.p50_us,
            Self::P75 => summary.p75_us,
            Self::P85 => summary.p85_us,
            Self::P95 => summary.p95_us,
            Self::P99 => summary.p99_us,
            Self::Max => summary.max_us,
        }
    }

    /// The mark to print before this percentile of a rate's latency if it has too few samples. The
    /// mark is empty if the value can be trusted.
    pub(super) fn mark_in(self, step: &StepReport) -> &'static str {
        latency_mark(step, f64::from(self as u8))
    }
}

pub(super) fn or_dash(text: Option<String>) -> String {
    text.unwrap_or_else(|| "-".to_owned())
}

pub(super) fn one_decimal(value: f64) -> String {
    format!("{value:.1}")
}

/// A percentile of a rate's latency in milliseconds, or a dash if nothing was measured.
pub(super) fn latency_ms(step: &StepReport, percentile: Percentile) -> String {
    let Some(latency) = &step.consumer.latency else {
        return "-".to_owned();
    };
    let ms = percentile.us_in(latency) as f64 / 1e3;
    format!("{}{ms:.1}", percentile.mark_in(step))
}

/// A percentile of `summary` in milliseconds, marked if it has too few samples.
pub(super) fn percentile_ms(
    summary: Option<&LatencySummary>,
    percentile: Percentile,
) -> Option<String> {
    let summary = summary?;
    let us = percentile.us_in(summary);
    Some(marked_ms(us, percentile, &summary.unsupported_percentiles))
}

/// Shows `us` in milliseconds, marked if its `percentile` is among the `unsupported` percentiles.
pub(super) fn marked_ms(us: u64, percentile: Percentile, unsupported: &[u8]) -> String {
    let is_unsure = unsupported.contains(&(percentile as u8));
    let mark = if is_unsure { UNSURE_MARK } else { "" };
    format!("{mark}{:.1}", us as f64 / 1e3)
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
