//! Converts numbers to the integer, decimal or float type of a column. The conversions return
//! `None` if a number doesn't fit.

use std::str::FromStr;

use crate::value::Value;

/// Multiplies a number by 10^`scale`; `None` unless the product is an integer that fits `i128`.
#[inline]
pub(crate) fn scaled(value: &Value<'_>, scale: u8) -> Option<i128> {
    match value {
        Value::Integer(integer) if scale == 0 => Some(*integer),
        Value::Integer(integer) => integer.checked_mul(10i128.checked_pow(scale.into())?),
        Value::Number(text) => parse_scaled(text, scale),
        Value::Double(double) if double.fract() == 0.0 && double.abs() <= u64::MAX as f64 => {
            scaled(&Value::Integer(*double as i128), scale)
        }
        Value::Float(float) if float.fract() == 0.0 && float.abs() <= u64::MAX as f32 => {
            scaled(&Value::Integer(*float as i128), scale)
        }
        // Use the shortest decimal that round-trips. A user who writes 19.99 doesn't mean
        // 19.98999999999999843...
        Value::Double(double) => parse_scaled(&format!("{double:e}"), scale),
        Value::Float(float) => parse_scaled(&format!("{float:e}"), scale),
        _ => None,
    }
}

/// Parses a decimal number, with or without a point and an exponent, and multiplies it by
/// 10^`scale`; `None` unless the product is an integer that fits `i128`.
pub(crate) fn parse_scaled(text: &str, scale: u8) -> Option<i128> {
    let unsigned = text.trim_prefix(['-', '+']);
    let (mantissa, exponent) = unsigned.split_once(['e', 'E']).unwrap_or((unsigned, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    if whole.is_empty() && fraction.is_empty() {
        return None;
    }
    // Count a run of zeros in `zeros`, and multiply it into `digits` only when a nonzero digit
    // follows. Otherwise trailing zeros could overflow `digits`.
    let mut digits = 0u128;
    let mut zeros = 0u32;
    for digit in whole.bytes().chain(fraction.bytes()) {
        match digit {
            b'0' => zeros = zeros.saturating_add(u32::from(digits != 0)),
            b'1'..=b'9' => {
                let shifted = digits
                    .checked_mul(10u128.checked_pow(zeros)?)?
                    .checked_mul(10)?;
                digits = shifted.checked_add((digit - b'0').into())?;
                zeros = 0;
            }
            _ => return None,
        }
    }
    let exponent = i64::from(exponent.parse::<i32>().ok()?);
    let shift = exponent + i64::from(scale) + i64::from(zeros) - fraction.len() as i64;
    let factor = if digits == 0 {
        0
    } else {
        10u128.checked_pow(shift.try_into().ok()?)?
    };
    let magnitude = i128::try_from(digits.checked_mul(factor)?).ok()?;
    Some(if text.starts_with('-') {
        -magnitude
    } else {
        magnitude
    })
}

/// Converts a number in units of 10^`power` nanoseconds to nanoseconds. An inexact result is
/// rounded to odd. That keeps it within the right microsecond, and lets the caller see that it
/// isn't a whole number of microseconds.
pub(crate) fn nanos(value: &Value<'_>, power: u8) -> Option<i128> {
    if let Some(nanos) = scaled(value, power) {
        return Some(nanos);
    }

    let Digits {
        is_negative,
        significant,
        point,
    } = Digits::of(value)?;
    let whole_digits = usize::try_from(point + i64::from(power)).unwrap_or(0);
    let whole = significant.get(..whole_digits)?;
    let whole = if whole.is_empty() {
        0
    } else {
        whole.parse::<i128>().ok()?
    };
    let rounded_down = if is_negative { -whole - 1 } else { whole };
    Some(rounded_down | 1)
}

/// A finite number of arbitrary precision, normalized so that equal numbers compare equal.
#[derive(PartialEq, Eq)]
pub(crate) struct Digits {
    is_negative: bool,
    /// The digits, without zeros at either end.
    pub significant: String,
    /// The position of the decimal point, counted from the start of `significant`: 2 for 12.5, and
    /// -1 for 0.05.
    pub point: i64,
}

impl Digits {
    pub(crate) fn of(value: &Value<'_>) -> Option<Self> {
        let mut json = Vec::new();
        value.write_json(&mut json);
        let text = str::from_utf8(&json).ok()?;
        // This check rejects NaN, the infinities and all values that aren't numbers.
        crate::json::number(text)?;

        let (mantissa, exponent) = text.split_once(['e', 'E']).unwrap_or((text, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = [whole, fraction].concat();
        let digits = all.trim_start_matches(['-', '0']);
        let point =
            i64::from(exponent.parse::<i32>().ok()?) + digits.len() as i64 - fraction.len() as i64;
        Some(Self {
            is_negative: text.starts_with('-'),
            significant: digits.trim_end_matches('0').to_owned(),
            point: if digits.is_empty() { 0 } else { point },
        })
    }
}

/// Formats a decimal's unscaled value with `scale` digits after the point.
pub(crate) fn decimal_text(digits: impl ToString, scale: i8) -> String {
    let mut text = digits.to_string();
    if scale == 0 {
        return text;
    }
    let Ok(scale) = usize::try_from(scale) else {
        // A negative scale stands for zeros before the point.
        return format!("{text}e{}", scale.unsigned_abs());
    };

    let sign = usize::from(text.starts_with('-'));
    while text.len() - sign <= scale {
        text.insert(sign, '0');
    }
    text.insert(text.len() - scale, '.');
    text
}

#[inline]
pub(crate) fn double(value: &Value<'_>) -> Option<f64> {
    match value {
        Value::Double(double) => Some(*double),
        Value::Float(float) => Some((*float).into()),
        Value::Integer(integer) => Some(*integer as f64),
        Value::Number(text) => parse_float(text),
        Value::Text(text) if matches!(&**text, "NaN" | "Infinity" | "-Infinity") => {
            text.parse().ok()
        }
        _ => None,
    }
}

#[inline]
pub(crate) fn float(value: &Value<'_>) -> Option<f32> {
    match value {
        // Convert integers and text directly to `f32`, because going through `f64` would round
        // twice.
        Value::Integer(integer) => Some(*integer as f32),
        Value::Number(text) => parse_float(text),
        _ => {
            let double = double(value)?;
            let float = double as f32;
            let overflows = float.is_finite() != double.is_finite();
            let underflows = (float == 0.0) != (double == 0.0);
            if overflows || underflows {
                return None;
            }
            Some(float)
        }
    }
}

/// The nearest float; `None` if the number would overflow to infinity or underflow to zero.
fn parse_float<F: FromStr + Into<f64> + Copy>(text: &str) -> Option<F> {
    let float = text.parse::<F>().ok()?;
    let mut mantissa = text.bytes().take_while(|byte| !matches!(byte, b'e' | b'E'));
    let is_extreme = float.into() == 0.0 || float.into().is_infinite();
    if is_extreme && mantissa.any(|byte| matches!(byte, b'1'..=b'9')) {
        return None;
    }
    Some(float)
}
