//! Durations as people write them, for the library and the command line.

use std::time::Duration;

/// The accepted names of each unit of time, and the unit's length in seconds.
const UNITS: [(&[&str], f64); 6] = [
    (&["ms", "msec"], 1e-3),
    (&["s", "sec", "secs", "second", "seconds"], 1.0),
    (&["m", "min", "mins", "minute", "minutes"], 60.0),
    (&["h", "hr", "hour", "hours"], 3_600.0),
    (&["d", "day", "days"], 86_400.0),
    (&["w", "week", "weeks"], 604_800.0),
];

/// A number and its unit. `90m` is one term, and `1h30m` has two.
struct Term {
    number: f64,
    unit_seconds: f64,
}

/// Parses terms with descending units, such as `90m` or `1h30m`, and returns their seconds. Only a
/// single term may be negative.
pub fn parse_seconds(text: &str, parse_number: fn(&str) -> Option<f64>) -> Option<f64> {
    let text = text.trim();
    if text.is_empty() {
        return None;
    }
    if let Some(term) = parse_term(text, parse_number) {
        // `1M` on its own may be meant as a month.
        if text.ends_with('M') {
            return None;
        }
        return Some(term.number * term.unit_seconds);
    }

    // A term ends with the last letter of its unit.
    let is_same_term = |a: &u8, b: &u8| !a.is_ascii_alphabetic() || b.is_ascii_alphabetic();
    let mut seconds = 0.0;
    let mut previous_unit_seconds = f64::INFINITY;
    for bytes in text.as_bytes().chunk_by(is_same_term) {
        let term = parse_term(str::from_utf8(bytes).ok()?, parse_number)?;
        if term.number.is_sign_negative() || term.unit_seconds >= previous_unit_seconds {
            return None;
        }
        seconds += term.number * term.unit_seconds;
        previous_unit_seconds = term.unit_seconds;
    }
    Some(seconds)
}

fn parse_term(text: &str, parse_number: fn(&str) -> Option<f64>) -> Option<Term> {
    let digits = text.trim_end_matches(char::is_alphabetic);
    Some(Term {
        number: parse_number(digits.trim())?,
        unit_seconds: seconds_of_unit(&text[digits.len()..])?,
    })
}

/// The length in seconds of the unit with this name, in any letter case.
fn seconds_of_unit(unit: &str) -> Option<f64> {
    for (names, seconds) in UNITS {
        if names.iter().any(|name| unit.eq_ignore_ascii_case(name)) {
            return Some(seconds);
        }
    }
    None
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
