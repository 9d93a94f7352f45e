//! The units of time in which costs and retention periods are expressed.

pub(in crate::analysis) const HOURS_A_MONTH: f64 = 730.0;
pub(in crate::analysis) const MONTH_SECONDS: f64 = HOURS_A_MONTH * 3600.0;

/// The units in which a retention is shown, each with its length in seconds, the largest first.
pub(in crate::analysis) const TIME_UNITS: [(f64, &str); 3] =
    [(86_400.0, "d"), (3_600.0, "h"), (60.0, "min")];
