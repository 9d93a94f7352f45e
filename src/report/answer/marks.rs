//! Formats figures with their uncertainty: the mark `~`, and confidence intervals.

use crate::analysis::judge::context::RunContext;
use crate::analysis::judge::marks::latency_mark;
use crate::cost::MonthlyCost;
use crate::measure::Bounds;
use crate::model::amounts::latency;
use crate::model::figure::Unit;
use crate::model::result::StepReport;

/// Formats a percentile of the latency, given in seconds, with a leading `~` if it is in doubt.
pub(crate) fn marked_latency(step: &StepReport, percentile: f64, seconds: f64) -> String {
    format!("{}{}", latency_mark(step, percentile), latency(seconds))
}

/// Formats the requests a second, with a leading `~` if they are in doubt.
pub(crate) fn marked_requests(step: &StepReport, context: &RunContext) -> String {
    let requests = context.deployment.measured_load(step).requests();
    let mark = if MonthlyCost::of_run(step).is_rough() {
        "~"
    } else {
        ""
    };
    format!("{mark}{requests:.1}")
}

/// A range of latencies as text: `231-282 ms`, `950 ms-1.20 s`.
pub(crate) fn range(low_us: u64, high_us: u64) -> String {
    let low = latency(low_us as f64 / 1e6);
    let high = latency(high_us as f64 / 1e6);
    if let Some((low_number, low_unit)) = low.split_once(' ')
        && let Some((_, high_unit)) = high.split_once(' ')
        && low_unit == high_unit
    {
        return format!("{low_number}-{high}");
    }
    format!("{low}-{high}")
}

/// A confidence interval as text. If its upper end is unknown, only the lower end is shown.
pub(crate) fn interval(bounds: &Bounds) -> String {
    match bounds.high_us {
        Some(high_us) => range(bounds.low_us, high_us),
        None => format!("at least {}", latency(bounds.low_us as f64 / 1e6)),
    }
}

/// A confidence interval to a tenth of a millisecond, as tables show it: `231.0 ms to 282.0 ms`.
pub(crate) fn interval_in_words(bounds: &Bounds) -> String {
    let time = |us: u64| Unit::Seconds.show_with_decimals(us as f64 / 1e6);
    match (bounds.low_us, bounds.high_us) {
        (low, Some(high)) => format!("{} to {}", time(low), time(high)),
        (0, None) => "unknown".to_owned(),
        (low, None) => format!("{} or more", time(low)),
    }
}
