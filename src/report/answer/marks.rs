//! Formats figures with their uncertainty: the mark `~`, and confidence intervals.

use crate::base::amounts::latency;
use crate::base::measure::Bounds;
use crate::judge::marks::latency_mark;
use crate::judge::run::Run;
use crate::spec::figure::Unit;

/// Formats a percentile of the latency, with a leading `~` if it is in doubt; `None` if it is
/// unknown.
pub(crate) fn marked_latency(run: &Run, percentile: f64) -> Option<String> {
    let seconds = run.percentile(percentile)?;
    Some(format!(
        "{}{}",
        latency_mark(run, percentile),
        latency(seconds)
    ))
}

/// Formats the requests a second, with a leading `~` if they are in doubt.
pub(crate) fn marked_requests(run: &Run) -> Option<String> {
    let requests = run.load()?.requests();
    let mark = if run.cost.is_rough() { "~" } else { "" };
    Some(format!("{mark}{requests:.1}"))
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
