//! Rounds dollars, latencies, sizes and counts, and formats them for people.

use super::units::grouped;

/// Rounds US dollars for display: to cents below $10, and to whole dollars otherwise.
pub(crate) fn rounded_usd(usd: f64) -> f64 {
    if usd < 10.0 {
        (usd * 100.0).round() / 100.0
    } else {
        usd.round()
    }
}

/// US dollars as text: `$3.66`, `$5`, `$1,250`.
pub(crate) fn dollars(usd: f64) -> String {
    let usd = rounded_usd(usd);
    if usd.fract() == 0.0 {
        format!("${}", grouped(usd as u64))
    } else {
        format!("${usd:.2}")
    }
}

/// A range of dollars, or one amount if both ends read the same.
pub(crate) fn dollars_between(low_usd: f64, high_usd: f64) -> String {
    let low = dollars(low_usd);
    let high = dollars(high_usd);
    if low == high {
        low
    } else {
        format!("{low} to {high}")
    }
}

/// Rounds a positive number to this many significant digits.
pub(crate) fn significant(value: f64, digits: i32) -> f64 {
    if value <= 0.0 {
        return value;
    }
    let unit = 10f64.powi(value.log10().floor() as i32 + 1 - digits);
    (value / unit).round() * unit
}

/// An estimate with at most three significant digits: `0.04`, `32.6`, `9,120`.
pub(crate) fn three_digits(value: f64) -> String {
    let rounded = significant(value, 3);
    match rounded {
        ..10.0 => format!("{value:.2}"),
        ..100.0 => format!("{rounded:.1}"),
        _ => grouped(rounded.round() as u64),
    }
}

/// A measured rate, without its unit: `49.9`, `190,374`.
pub(crate) fn measured_rate(per_second: f64) -> String {
    if per_second < 100.0 {
        return three_digits(per_second);
    }
    grouped(per_second.round() as u64)
}

/// Drops the sign of each percentage in `text` that has been rounded to zero.
pub(crate) fn without_signed_zero(text: &str) -> String {
    text.replace("+0.0", "0.0").replace("-0.0", "0.0")
}

/// An estimated size: `429 GiB`.
pub(crate) fn estimated_size(bytes: f64) -> String {
    const UNITS: [&str; 6] = ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
    let power = (bytes.log(1024.0) as usize).min(UNITS.len() - 1);
    if power == 0 {
        return format!("{bytes:.0} B");
    }
    let amount = bytes / 1024f64.powi(power as i32);
    format!("{} {}", three_digits(amount), UNITS[power])
}

/// A count with its noun: `1 zone`, `3 zones`.
pub(crate) fn counted(count: u64, noun: &str) -> String {
    let ending = if count == 1 { "" } else { "s" };
    format!("{} {noun}{ending}", grouped(count))
}

/// A latency as text, to three digits at most: `7.4 ms`, `993 ms`, `1.47 s`, `12.3 s`.
pub(crate) fn latency(seconds: f64) -> String {
    match seconds {
        ..0.009_95 => format!("{:.1} ms", seconds * 1e3),
        ..0.999_5 => format!("{:.0} ms", seconds * 1e3),
        ..9.995 => format!("{seconds:.2} s"),
        ..99.95 => format!("{seconds:.1} s"),
        _ => format!("{seconds:.0} s"),
    }
}

/// Joins phrases as in `a, b and c`.
pub(crate) fn listed(phrases: &[String]) -> String {
    match phrases {
        [] => String::new(),
        [only] => only.clone(),
        [others @ .., last] => format!("{} and {last}", others.join(", ")),
    }
}
