//! Makes sure that librdkafka reads a number as the user means it.
//!
//! librdkafka parses numbers with C's `strtol` and `strtod`, and ignores the rest of the text. So
//! it takes `1_000_000`, `1e6` and `1MB` for one byte, and `1s` for one millisecond. It also reads
//! `010` as octal, and drops the bits of an integer beyond 32. This module asks librdkafka which
//! properties are numbers and what it has read, so it needs no list of properties.

use rdkafka::ClientConfig;

/// librdkafka would misread a number. The message leaves the value out, because a secret may have
/// been typed after the number.
#[derive(Debug, thiserror::Error)]
#[error("librdkafka would misread this value; give a {kind}{unit} in plain digits")]
pub(super) struct Misread {
    kind: &'static str,
    unit: String,
}

impl Misread {
    fn new(key: &str) -> Self {
        let kind = if takes_fractions(key) {
            "number"
        } else {
            "whole number"
        };
        let unit = match unit_names(key).first() {
            Some(name) => format!(" of {name}"),
            None => String::new(),
        };
        Self { kind, unit }
    }
}

/// Returns the number in `value` in plain digits, such as `5` for `linger.ms=5ms`. s3mq parses some
/// properties itself and records them in results, so it needs the number that librdkafka uses.
///
/// A value that isn't meant as a number is returned unchanged. The number's range is not checked.
pub(super) fn normalize(key: &str, value: &str) -> Result<String, Misread> {
    if !is_numeric(key) {
        return Ok(value.to_owned());
    }
    let read = read_by_librdkafka(key, value);
    // Some numbers have a name, as in `acks=all`. librdkafka itself refuses any other word,
    // except for `nan`.
    if value.starts_with(char::is_alphabetic) && !read.is_some_and(f64::is_nan) {
        return Ok(value.to_owned());
    }

    let Some(meant) = meant_number(key, value) else {
        return Err(Misread::new(key));
    };
    let plain = meant.to_string();
    if read != read_by_librdkafka(key, &plain) {
        return Err(Misread::new(key));
    }
    // Even in plain digits, an integer loses its fraction and its high bits.
    if read.is_some_and(|read| read != meant) && !takes_fractions(key) {
        return Err(Misread::new(key));
    }
    Ok(plain)
}

/// Whether a property is a number, judged by its default value.
fn is_numeric(key: &str) -> bool {
    // librdkafka has no defaults for the properties of topics until one of them is set.
    number_in(ClientConfig::new().set("acks", "all"), key).is_some()
}

fn takes_fractions(key: &str) -> bool {
    read_by_librdkafka(key, "1.5") == Some(1.5)
}

/// The number that librdkafka makes of a value; `None` if it refuses the value.
fn read_by_librdkafka(key: &str, value: &str) -> Option<f64> {
    number_in(ClientConfig::new().set(key, value), key)
}

fn number_in(config: &ClientConfig, key: &str) -> Option<f64> {
    let native = config.create_native_config().ok()?;
    native.get(key).ok()?.parse().ok()
}

/// The number that a person reads in a value. Returns `None` unless whatever follows the number
/// leaves its meaning unchanged, as the property's own unit or a comment does.
fn meant_number(key: &str, value: &str) -> Option<f64> {
    let text = without_comment(value).to_ascii_lowercase();
    if let Some(digits) = text.strip_prefix("0x") {
        return u32::from_str_radix(digits, 16).ok().map(f64::from);
    }

    let digits = text.trim_end_matches(char::is_alphabetic);
    let suffix = &text[digits.len()..];
    let number: f64 = digits.trim_end().parse().ok()?;
    // Zero is the same in every unit.
    if number == 0.0 {
        return Some(0.0);
    }
    // Java writes a long integer with an `L`.
    if matches!(suffix, "" | "l") || is_own_unit(key, suffix) {
        return Some(number);
    }
    None
}

/// Removes a trailing comment, and the comma or semicolon of a line that was copied from a program.
fn without_comment(mut value: &str) -> &str {
    for marker in ["#", "//", " ;", " !", " ("] {
        if let Some((before, _)) = value.split_once(marker) {
            value = before;
        }
    }
    value.trim_end().trim_end_matches([',', ';'])
}

/// Whether a word names what the property counts, in the singular or the plural.
fn is_own_unit(key: &str, word: &str) -> bool {
    let plural = format!("{word}s");
    // `m` is no singular of `ms`: it stands for minutes.
    let matches = |name: &str| name == word || (word.len() > 1 && name == plural);
    matches(last_word(key)) || unit_names(key).iter().copied().any(matches)
}

/// The names of a property's unit. The first name is used in errors.
fn unit_names(key: &str) -> &'static [&'static str] {
    match last_word(key) {
        "ms" | "ttl" | "relogin" => &["milliseconds", "millis", "msecs", "ms"],
        "seconds" => &["seconds", "secs", "s"],
        "bytes" | "size" => &["bytes", "b"],
        "kbytes" => &["kilobytes", "kib", "kb"],
        "messages" | "records" => &["messages", "msgs", "records"],
        _ => &[],
    }
}

fn last_word(key: &str) -> &str {
    key.rsplit('.').next().unwrap_or(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_that_librdkafka_would_misread_is_refused() {
        let integers = "1_000_000 500,000 1'000 16KiB 1M 1e6 1.5 010 08 0b11 4294967297 16*1024";
        for (key, values) in [
            ("batch.size", integers),
            ("message.max.bytes", "1_000_000 1e6 2000kb"),
            ("request.timeout.ms", integers),
            ("retries", integers),
            ("linger.ms", "1s 1m 500us 0,5 1_000 nan 5,acks=1 5;acks=1"),
            ("queue.buffering.max.kbytes", "64MB 64b 64k"),
        ] {
            for value in values.split(' ') {
                assert!(normalize(key, value).is_err(), "{key}={value}");
            }
        }
    }

    #[test]
    fn a_number_that_librdkafka_reads_rightly_becomes_plain() {
        for (key, value, plain) in [
            ("linger.ms", "5ms", "5"),
            ("linger.ms", "0.5 MS", "0.5"),
            ("linger.ms", "123456.75", "123456.75"),
            ("linger.ms", "1e3", "1000"),
            ("linger.ms", "0s", "0"),
            ("batch.size", "16384 # as in Java", "16384"),
            ("batch.size", "0x4000", "16384"),
            ("batch.size", "+16384.0", "16384"),
            ("fetch.min.bytes", "1 byte", "1"),
            ("request.timeout.ms", "30000L;", "30000"),
            ("queue.buffering.max.kbytes", "64KiB", "64"),
            ("retries", "03", "3"),
            ("acks", "-1", "-1"),
            ("acks", "all", "all"),
            ("acks", "al", "al"),
            ("client.id", "1_000", "1_000"),
            ("sasl.password", "010", "010"),
            ("check.crcs", "1", "1"),
        ] {
            assert_eq!(normalize(key, value).unwrap(), plain, "{key}={value}");
        }
    }
}
