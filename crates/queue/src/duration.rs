//! Durations as people write them, for the library and the command line.

use std::time::Duration;

use fundu::TimeUnit::{Day, Hour, MilliSecond, Minute, Second, Week};
use fundu::{CustomDurationParser, CustomTimeUnit};

/// `M` is left out, since it may be meant as a month.
const UNITS: [CustomTimeUnit; 6] = [
    CustomTimeUnit::with_default(MilliSecond, &["ms", "msec"]),
    CustomTimeUnit::with_default(Second, &["s", "S", "sec", "secs", "second", "seconds"]),
    CustomTimeUnit::with_default(Minute, &["m", "min", "mins", "minute", "minutes"]),
    CustomTimeUnit::with_default(Hour, &["h", "H", "hr", "hour", "hours"]),
    CustomTimeUnit::with_default(Day, &["d", "D", "day", "days"]),
    CustomTimeUnit::with_default(Week, &["w", "W", "week", "weeks"]),
];

/// Parses numbers with units, such as `90m` or `1h30m`.
pub fn parse(text: &str) -> Option<Duration> {
    let parser = CustomDurationParser::builder()
        .time_units(&UNITS)
        .allow_time_unit_delimiter()
        .disable_infinity()
        .build();
    // Each term is parsed alone, or the 30 of `1h30` and the 1 of `1 500ms` would be seconds.
    let mut rest = text.trim();
    let mut total = Duration::ZERO;
    loop {
        let unit = &rest[rest.find(char::is_alphabetic)?..];
        let after_term = unit.trim_start_matches(char::is_alphabetic);
        let term = rest.strip_suffix(after_term)?;
        total = total.checked_add(parser.parse(term).ok()?.try_into().ok()?)?;
        rest = after_term.trim_start();
        if rest.is_empty() {
            // The parser saturates at an overflow.
            return (total < Duration::MAX).then_some(total);
        }
    }
}

/// A duration in whole seconds, minutes, hours or days. The unit is the largest that fits twice.
pub(crate) fn rounded_down(duration: Duration) -> String {
    let seconds = duration.as_secs();
    for (name, unit_seconds) in [("days", 86_400), ("hours", 3_600), ("minutes", 60)] {
        if seconds >= 2 * unit_seconds {
            return format!("{} {name}", seconds / unit_seconds);
        }
    }
    format!("{seconds} s")
}
