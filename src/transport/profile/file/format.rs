//! Formats the numbers, durations and times of a profile's file.

use chrono::DateTime;

use crate::transport::profile::{DAY_MS, HOUR_MS, MINUTE_MS, SECOND_MS};

struct Unit {
    ms: i64,
    symbol: &'static str,
    name: &'static str,
}

const SECOND: Unit = Unit {
    ms: SECOND_MS,
    symbol: "s",
    name: "second",
};

/// The units of time, with the longest first.
const UNITS: [Unit; 4] = [
    Unit {
        ms: DAY_MS,
        symbol: "d",
        name: "day",
    },
    Unit {
        ms: HOUR_MS,
        symbol: "h",
        name: "hour",
    },
    Unit {
        ms: MINUTE_MS,
        symbol: "m",
        name: "minute",
    },
    SECOND,
];

/// Formats a rate or a ratio with three significant digits, or with all digits before the point if
/// there are more.
pub(super) fn number(value: f64) -> String {
    let value = value.max(1e-6);
    let decimals = (2.0 - value.log10().floor()).clamp(0.0, 6.0) as usize;
    format!("{value:.decimals$}")
}

/// Formats a duration without rounding, as an option would take it: `7d` or `90s`.
pub(super) fn exact_duration(ms: i64) -> String {
    match UNITS.iter().find(|unit| ms % unit.ms == 0) {
        Some(unit) => format!("{}{}", ms / unit.ms, unit.symbol),
        None => format!("{ms}ms"),
    }
}

/// Rounds a duration to the largest unit that is at most a tenth of it. For example, 10.4 hours
/// become 10 hours.
pub(super) fn round_duration(ms: i64) -> i64 {
    match UNITS.iter().find(|unit| ms >= 10 * unit.ms) {
        Some(unit) => (ms + unit.ms / 2) / unit.ms * unit.ms,
        None => ms,
    }
}

/// Formats a duration roughly, to follow the words "the last": "hour", or "2.5 days".
pub(super) fn rough_duration(ms: i64) -> String {
    let unit = UNITS.iter().find(|unit| ms >= unit.ms).unwrap_or(&SECOND);
    let tenths = (ms * 10 + unit.ms / 2) / unit.ms;
    if tenths == 10 {
        return unit.name.to_owned();
    }
    format!("{} {}s", tenths as f64 / 10.0, unit.name)
}

pub(super) fn utc(ms: i64) -> String {
    let time = DateTime::from_timestamp_millis(ms).unwrap_or_default();
    time.format("%Y-%m-%d %H:%M UTC").to_string()
}
