//! The units of time in which costs and retention periods are expressed.

pub(crate) const DAY_SECONDS: f64 = 86_400.0;
pub(crate) const HOURS_A_MONTH: f64 = 730.0;
pub(crate) const MONTH_SECONDS: f64 = HOURS_A_MONTH * 3600.0;

/// The units in which a retention is shown, each with its length in seconds, the largest first.
pub(crate) const TIME_UNITS: [(f64, &str); 3] = [(DAY_SECONDS, "d"), (3_600.0, "h"), (60.0, "min")];

/// Formats a retention in the largest unit that gives an amount of at least 1: `for 1.5 d`.
pub(crate) fn retention_in_words(seconds: Option<f64>) -> String {
    let Some(seconds) = seconds else {
        return "for a month".to_owned();
    };
    let (unit_seconds, unit) = TIME_UNITS
        .into_iter()
        .find(|&(unit_seconds, _)| seconds.round() >= unit_seconds)
        .unwrap_or((1.0, "s"));
    let amount = (100.0 * seconds / unit_seconds).round() / 100.0;
    format!("for {amount} {unit}")
}
