//! Marks the points of a chart that meet or miss their objective.

use super::chart::{Chart, Pin, PinKind};
use super::curves::Curves;
use crate::base::units::Rate;
use crate::judge::{Decision, RunVerdict};
use crate::results::result::Outcome;

/// A request to mark the main percentile of one rate in a chart.
pub(super) struct PinRequest {
    pub(super) sweep_index: usize,
    pub(super) rate: Rate,
    pub(super) x: f64,
    /// Whether the answer is about this point.
    pub(super) is_chosen: bool,
    /// Whether the chart shows the cost too, so that a pin can stand for the whole objective.
    pub(super) has_cost_axis: bool,
    pub(super) label: Option<String>,
}

/// Adds a pin that shows whether a point meets its limit. A point without a limit wasn't judged, so
/// its pin is plain. A rate whose latency is unknown gets a pin only if it fails.
pub(super) fn add_pin(chart: &mut Chart, curves: &Curves, request: PinRequest) {
    let sweep = &curves.sweeps[request.sweep_index];
    let Some(run) = sweep.run_at(request.rate) else {
        return;
    };
    let ms = curves.main_reading(request.sweep_index, request.rate).ms;
    let assessment = &run.assessment;
    let decision = if request.has_cost_axis {
        Some(assessment.decision())
    } else {
        assessment.decision_on_percentile(curves.main_percentile)
    };
    let kind = match decision {
        // The line already shows that the rate was not sustained.
        _ if run.outcome() != Outcome::Sustained => PinKind::Plain,
        Some(Decision::Missed) => PinKind::Failed,
        _ if ms.is_none() => return,
        _ if matches!(run.verdict, RunVerdict::Undecided(_)) => PinKind::Undecided,
        Some(Decision::Met) if request.is_chosen && assessment.passes() => PinKind::Chosen,
        Some(Decision::Undecided) => PinKind::Undecided,
        _ => PinKind::Plain,
    };
    chart.pins.push(Pin {
        x: request.x,
        y: ms,
        label: request.label.unwrap_or_default(),
        kind,
    });
}
