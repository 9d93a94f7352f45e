//! Quantities on the command line: rates, durations and sizes, and the counts calculated from them.
//! Each is a plain number or has a unit (`20k`, `30s`, `1KiB`). A [`Rate`] is a whole number of
//! millionths: with floats, a sweep by `0.1` would name a prefix `0.30000000000000004`.

use std::fmt;
use std::ops::{Bound, RangeBounds};
use std::str::FromStr;

use s3mq_queue::duration;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const MICROS: u64 = 1_000_000;

/// The help text that lists the units which an option accepts. `value_name` is the option's
/// placeholder, such as `SECONDS`.
pub(crate) fn units_help(value_name: &str) -> Option<&'static str> {
    match value_name {
        "PER_SECOND" => Some("messages/second, or 20k, 2M"),
        "SECONDS" => Some("seconds, or 500ms, 30s, 5m, 1h, 7d"),
        "MS" => Some("milliseconds, or 100ms, 2s, 1m"),
        "BYTES" => Some("bytes, or 300B, 1KiB, 4MB"),
        _ => None,
    }
}

/// Parses a number whose digits may be grouped: `10_000`, `10,000`.
pub(crate) fn parse_number(text: &str) -> Option<f64> {
    let text = text.trim();
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    if fraction.contains(',') || !has_clear_grouping(whole) {
        return None;
    }
    text.replace([',', '_'], "").parse().ok()
}

/// Whether all commas and underscores in `whole`, the part of a number before its decimal point,
/// can be digit separators.
fn has_clear_grouping(whole: &str) -> bool {
    let Some((first_group, other_groups)) = whole.split_once(',') else {
        return !whole.contains('_') || whole.split('_').all(is_digits);
    };
    first_group.len() <= 3
        && !first_group.starts_with('0')
        && whole.split(',').all(is_digits)
        && other_groups.split(',').all(|group| group.len() == 3)
}

/// Whether the commas of a number may be meant as a list: `50,100`, but not `50,000`.
pub(crate) fn may_be_list(text: &str) -> bool {
    let (digits, _unit) = split_unit(text);
    parse_number(digits).is_some() && digits.contains(',') && !digits.contains(",0")
}

/// Splits `1,500 ms` into its digits and all that follows them.
fn split_unit(text: &str) -> (&str, &str) {
    let text = text.trim();
    let is_of_number = |c: char| c.is_ascii_digit() || matches!(c, ',' | '_' | '.');
    text.split_at(text.find(|c| !is_of_number(c)).unwrap_or(text.len()))
}

fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Removes the rounding error of a calculation: 2.01k is 2010.
pub(crate) fn round_to_millionths(value: f64) -> f64 {
    if value.fract() == 0.0 {
        value
    } else {
        (value * 1e6).round() / 1e6
    }
}

/// Parses a number of things, such as `20000`, `20k` or `2M`.
fn parse_quantity(text: &str) -> Option<f64> {
    let text = text.trim();
    for (suffixes, factor) in [(['k', 'K'], 1e3), (['m', 'M'], 1e6)] {
        if let Some(digits) = text.strip_suffix(suffixes) {
            return Some(round_to_millionths(parse_number(digits)? * factor));
        }
    }
    parse_number(text)
}

/// Parses plain seconds, or numbers with units: `90m`, `1h30m`.
fn parse_duration(text: &str) -> Result<f64, String> {
    if let Some(seconds) = parse_number(text) {
        return Ok(seconds);
    }
    let mut plain = text.to_owned();
    if let (digits, units) = split_unit(text)
        && let Some(number) = parse_number(digits)
    {
        plain = format!("{number}{units}");
    }
    match duration::parse(&plain) {
        Some(duration) => Ok(round_to_millionths(duration.as_secs_f64())),
        None => Err(parse_error(
            text,
            "a number with the unit ms, s, m, h, d or w, such as 30s",
        )),
    }
}

/// The error for a text that is not `what`.
fn parse_error(text: &str, what: &str) -> String {
    let hint = if text.contains(',') {
        "; give one value, with commas only between thousands"
    } else {
        ""
    };
    format!("`{text}` is not {what}{hint}")
}

/// A parser of whole numbers within `range`, such as `10000`, `10_000` or `10k`.
pub(crate) fn count<T: TryFrom<u64>>(
    range: impl RangeBounds<u64> + Clone,
) -> impl Fn(&str) -> Result<T, String> + Clone {
    move |text| {
        let Some(count) = parse_count(text) else {
            return Err(parse_error(text, "a count, such as 3 or 10k"));
        };
        if let Bound::Included(&min) = range.start_bound()
            && count < min
        {
            return Err(format!("must be at least {min}"));
        }
        if let Bound::Included(&max) = range.end_bound()
            && count > max
        {
            return Err(format!("must be at most {max}"));
        }
        match T::try_from(count) {
            Ok(value) if range.contains(&count) => Ok(value),
            _ => Err("is too large".to_owned()),
        }
    }
}

/// A parser of a number of MiB within `range`. It takes no suffix, because `512M` would be read as
/// 512 million MiB.
pub(crate) fn mebibytes(
    range: impl RangeBounds<u64> + Clone,
) -> impl Fn(&str) -> Result<u64, String> + Clone {
    let parse = count(range);
    move |text| match parse_number(text) {
        Some(_) => parse(text),
        None => Err(parse_error(text, "a number of MiB, such as 512")),
    }
}

/// Parses a whole number that may be negative.
pub(crate) fn parse_signed(text: &str) -> Result<i32, String> {
    match parse_number(text) {
        Some(number) if f64::from(number as i32) == number => Ok(number as i32),
        _ => Err(parse_error(text, "a whole number of 32 bits")),
    }
}

pub(crate) fn parse_count(text: &str) -> Option<u64> {
    // Plain digits are parsed as an integer, because a float can't hold every `u64`.
    if let Ok(count) = text.trim().parse() {
        return Some(count);
    }
    parse_quantity(text).and_then(to_exact_integer)
}

/// Converts `value` to an integer if it is whole and not negative. Values of 2^53 or more are
/// rejected, because such a float may have been rounded.
fn to_exact_integer(value: f64) -> Option<u64> {
    let is_exact = (0.0..2f64.powi(53)).contains(&value) && value.fract() == 0.0;
    is_exact.then_some(value as u64)
}

/// A size in bytes, such as `300`, `300B` or `1KiB`.
///
/// # Errors
/// When the text isn't a size.
pub fn parse_bytes(text: &str) -> Result<u64, String> {
    let digits = text.trim().trim_end_matches(char::is_alphabetic);
    let unit = text.trim()[digits.len()..].trim_suffix("bytes");
    // The crate gets only the unit, since it would join `64 256` and round `1.5`.
    if let Some(number) = parse_number(digits)
        && let Ok(unit_bytes) = parse_size::parse_size(format!("1{unit}"))
        && (unit_bytes > 1 || number.fract() == 0.0)
        && let Some(bytes) = to_exact_integer((number * unit_bytes as f64).round())
    {
        return Ok(bytes);
    }
    Err(parse_error(
        text,
        "a whole number of bytes, such as 300, 300B or 1KiB",
    ))
}

/// Milliseconds, such as `100`, `100ms` or `2s`: a whole number from 1 to a day.
///
/// # Errors
/// When the text is anything else.
pub fn parse_ms(text: &str) -> Result<u64, String> {
    const DAY_MS: f64 = 86_400_000.0;
    let ms = match parse_number(text) {
        Some(ms) => ms,
        None => round_to_millionths(parse_duration(text)? * 1e3),
    };
    if !(1.0..=DAY_MS).contains(&ms) || ms.fract() != 0.0 {
        return Err(
            "must be a whole number of milliseconds from 1 to a day, such as 100 or 2s".to_owned(),
        );
    }
    Ok(ms as u64)
}

/// Messages a second: positive, at most [`Rate::MAX`], exact to a millionth. In results it is a
/// number.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(into = "f64", try_from = "f64")]
pub struct Rate {
    per_second_micros: u64,
}

impl Rate {
    /// The highest rate that is accepted: 100 million messages a second.
    pub const MAX: Self = Self {
        per_second_micros: 100_000_000 * MICROS,
    };

    /// Messages a second.
    pub fn per_second(self) -> f64 {
        self.per_second_micros as f64 / MICROS as f64
    }

    /// Formats a whole rate with thousands separators, such as `20,000`. A rate with a fraction
    /// gets none.
    pub fn grouped(self) -> String {
        let is_whole = self.per_second_micros.is_multiple_of(MICROS);
        if is_whole {
            grouped(self.per_second_micros / MICROS)
        } else {
            self.to_string()
        }
    }

    /// How many messages are due in `seconds`: `rate * seconds`, rounded once.
    pub fn messages_in(self, seconds: Seconds) -> u64 {
        (self.per_second() * seconds.as_f64()).round() as u64
    }

    /// When message `index` is due, in microseconds after the first: `index / rate`.
    pub fn due_us(self, index: u64) -> i64 {
        // Floating-point errors are far below a microsecond, because a year has fewer than 2^45
        // microseconds. Truncation may still make the result one microsecond too small.
        (index as f64 * 1e12 / self.per_second_micros as f64) as i64
    }

    /// The rates from this one up to and including `end`, in steps of `step`.
    pub fn sweep(self, end: Self, step: Self) -> impl Iterator<Item = Self> {
        (self.per_second_micros..=end.per_second_micros)
            .step_by(step.per_second_micros as usize)
            .map(|per_second_micros| Self { per_second_micros })
    }
}

impl FromStr for Rate {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let quantity = text.trim().trim_suffix("/s").trim_suffix("messages");
        let per_second = parse_quantity(quantity)
            .ok_or_else(|| parse_error(text, "a number of messages, such as 20000 or 20k"))?;
        Self::try_from(per_second)
    }
}

impl From<Rate> for f64 {
    fn from(rate: Rate) -> Self {
        rate.per_second()
    }
}

impl TryFrom<f64> for Rate {
    type Error = String;

    fn try_from(value: f64) -> Result<Self, String> {
        if !value.is_finite() || value <= 0.0 {
            return Err("must be a number above 0".to_owned());
        }
        let micros = (value * MICROS as f64).round();
        if micros < 1.0 || micros > Self::MAX.per_second_micros as f64 {
            return Err(format!("must be between 0.000001 and {}", Self::MAX));
        }
        Ok(Self {
            per_second_micros: micros as u64,
        })
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let whole = self.per_second_micros / MICROS;
        let millionths = self.per_second_micros % MICROS;
        if millionths == 0 {
            return write!(f, "{whole}");
        }
        let digits = format!("{millionths:06}");
        write!(f, "{whole}.{}", digits.trim_end_matches('0'))
    }
}

/// A length of time given on the command line, in seconds; positive and at most a year.
#[derive(Clone, Copy, Debug, PartialEq, PartialOrd, Serialize, Deserialize, JsonSchema)]
#[serde(try_from = "f64")]
pub struct Seconds(f64);

/// Parses a duration that may be 0, and returns it in seconds.
///
/// # Errors
/// When the text isn't such a duration.
pub fn parse_seconds_or_none(text: &str) -> Result<f64, String> {
    match parse_duration(text)? {
        seconds if (0.0..=Seconds::MAX.0).contains(&seconds) => Ok(seconds),
        _ => Err("must be a number of seconds, 0 or more".to_owned()),
    }
}

impl Seconds {
    /// The longest duration that is accepted: a leap year.
    pub const MAX: Self = Self::whole(366 * 86_400);

    /// A length of whole seconds.
    pub const fn whole(seconds: u32) -> Self {
        Self(seconds as f64)
    }

    /// The length in seconds.
    pub fn as_f64(self) -> f64 {
        self.0
    }

    /// The length as a standard duration.
    pub fn as_duration(self) -> std::time::Duration {
        std::time::Duration::from_secs_f64(self.0)
    }
}

impl TryFrom<f64> for Seconds {
    type Error = String;

    fn try_from(seconds: f64) -> Result<Self, String> {
        let is_in_range = seconds > 0.0 && seconds <= Self::MAX.0;
        if is_in_range {
            Ok(Self(seconds))
        } else {
            Err("must be above 0 and at most a year".to_owned())
        }
    }
}

impl FromStr for Seconds {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse_duration(text)?.try_into()
    }
}

impl fmt::Display for Seconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// Formats a count with thousands separators: `1234567` becomes `1,234,567`.
pub(crate) fn grouped(count: u64) -> String {
    indicatif::HumanCount(count).to_string()
}

/// Parses an address to listen on.
pub(crate) fn parse_address(text: &str) -> Result<std::net::SocketAddr, &'static str> {
    text.trim()
        .parse()
        .map_err(|_| "give an IP address and a port, such as 127.0.0.1:9100 or [::1]:9100")
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use proptest::prelude::*;

    fn rate(text: &str) -> Rate {
        text.parse().unwrap()
    }

    #[test]
    fn rates_are_whole_or_fractional_and_print_as_given() {
        for text in ["1", "0.5", "1000", "0.000001", "2.25", "100000000"] {
            assert_eq!(rate(text).to_string(), text);
        }
    }

    #[test]
    fn invalid_rates_are_refused() {
        for text in [
            "0",
            "-1",
            "nan",
            "inf",
            "1e12",
            "",
            "x",
            "0.0000001",
            "-0.0",
        ] {
            assert!(text.parse::<Rate>().is_err(), "{text}");
        }
    }

    #[test]
    fn invalid_durations_are_refused() {
        for text in ["0", "-1", "nan", "inf", "1e12", "", "x"] {
            assert!(text.parse::<Seconds>().is_err(), "{text}");
        }
    }

    #[test]
    fn units_are_taken_as_people_type_them() {
        for (text, plain) in [
            ("20k", "20000"),
            ("1.5k", "1500"),
            ("2M", "2000000"),
            ("20 k", "20000"),
        ] {
            assert_eq!(rate(text), rate(plain), "{text}");
        }

        for (text, seconds) in [
            ("30s", 30.0),
            ("500ms", 0.5),
            ("5m", 300.0),
            ("5min", 300.0),
            ("1h", 3600.0),
            ("7d", 604800.0),
        ] {
            assert_eq!(text.parse(), Ok(Seconds(seconds)), "{text}");
        }

        for (text, bytes) in [
            ("300", 300),
            ("300B", 300),
            ("1KiB", 1024),
            ("1kB", 1000),
            ("20,500 bytes", 20_500),
            ("1,200 KiB", 1_228_800),
            ("1.5KiB", 1536),
            ("2.01kB", 2010),
            ("4.1MB", 4_100_000),
        ] {
            assert_eq!(parse_bytes(text), Ok(bytes), "{text}");
        }

        for (text, ms) in [
            ("100", 100),
            ("100ms", 100),
            ("2s", 2_000),
            ("1.5s", 1_500),
            ("1h", 3_600_000),
            ("0.29s", 290),
            ("1,500 ms", 1_500),
        ] {
            assert_eq!(parse_ms(text), Ok(ms), "{text}");
        }
    }

    #[test]
    fn wrong_units_and_values_out_of_range_are_refused() {
        for text in [
            "300bit", "B", "-1", "nan", "1e99", "1KiBs", "64 256", "1 2KB", "1.5", "1.5B",
        ] {
            assert!(parse_bytes(text).is_err(), "{text}");
        }
        for text in ["0", "1.5", "0.5ms", "-1s", "2d", "25h"] {
            assert!(parse_ms(text).is_err(), "{text}");
        }
        for text in ["20kk", "k", "20 s", "30B"] {
            assert!(text.parse::<Rate>().is_err(), "{text}");
        }
    }

    #[test]
    fn digits_may_be_grouped_in_thousands() {
        for (text, plain) in [
            ("10_000", 10_000),
            ("10,000", 10_000),
            ("2,500", 2_500),
            ("13,300", 13_300),
            ("12,500,000", 12_500_000),
            (" 10K ", 10_000),
        ] {
            assert_eq!(rate(text).per_second(), plain as f64, "{text}");
            assert_eq!(count(1..)(text), Ok(plain), "{text}");
        }

        for text in ["1000,2000", "1,5", "0,050", "1.000,5", ",000", "1,5k"] {
            let error = text.parse::<Rate>().unwrap_err();
            assert!(error.contains("only between thousands"), "{text}");
        }

        for text in ["_1", "1_", "0", "1.5", "-1", "70k"] {
            assert!(count::<u16>(1..)(text).is_err(), "{text}");
        }
    }

    #[test]
    fn units_have_several_spellings_and_durations_several_terms() {
        for (text, seconds) in [
            ("1h30m", 5400.0),
            ("1H 30m", 5400.0),
            ("7D", 604800.0),
            ("7 days", 604800.0),
            ("1s500ms", 1.5),
        ] {
            assert_eq!(text.parse(), Ok(Seconds(seconds)), "{text}");
        }
        for text in ["1h30", "1 500ms", "1h 30 15s", "1h-30m", "h", "", " "] {
            assert!(parse_seconds_or_none(text).is_err(), "{text}");
        }
        for text in ["5M", "1h30M", "1y"] {
            let error = parse_seconds_or_none(text).unwrap_err();
            assert!(error.contains("the unit ms, s, m"), "{error}");
        }
        assert_eq!(
            ["1kb", "1kib", "1Mi", "300b"].map(|text| parse_bytes(text).unwrap()),
            [1000, 1024, 1 << 20, 300]
        );
        assert_eq!(
            ["1_000", "1.001s", "1m1s"].map(|text| parse_ms(text).unwrap()),
            [1000, 1001, 61_000]
        );
        assert_eq!(rate("20k/s"), rate("20000"));
        assert_eq!(rate("13,300 messages/s"), rate("13300"));
    }

    #[test]
    fn message_counts_are_rounded_once() {
        assert_eq!(rate("7").messages_in(Seconds(3.0)), 21);
        assert_eq!(rate("0.5").messages_in(Seconds(10.0)), 5);
        assert_eq!(rate("0.3").messages_in(Seconds(10.0)), 3);
        assert_eq!(rate("3").messages_in(Seconds(0.5)), 2);
    }

    #[test]
    fn a_sweep_includes_its_end() {
        let names = |s: &str, e: &str, d: &str| {
            rate(s)
                .sweep(rate(e), rate(d))
                .map(|rate| rate.to_string())
                .collect::<Vec<_>>()
        };
        assert_eq!(names("1000", "3000", "1000"), ["1000", "2000", "3000"]);
        assert_eq!(names("0.1", "0.3", "0.1"), ["0.1", "0.2", "0.3"]);
        assert_eq!(names("5", "9", "3"), ["5", "8"]);
    }

    proptest! {
        #[test]
        fn due_times_never_go_back(micros in 1u64..100_000_000_000_000, index in 0u64..10_000_000_000) {
            let rate = Rate { per_second_micros: micros };
            prop_assert!(rate.due_us(index) <= rate.due_us(index + 1));
        }
    }

    #[test]
    fn counts_are_grouped() {
        assert_eq!(grouped(0), "0");
        assert_eq!(grouped(999), "999");
        assert_eq!(grouped(1_234_567), "1,234,567");
    }
}
