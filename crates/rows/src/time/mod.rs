//! Dates and times in ISO 8601 and the proleptic Gregorian calendar. chrono is not used, because it
//! ends at the year 262,142, and Delta's dates and timestamps reach further.
//!
//! A time is carried as nanoseconds since 1970, so that a column can tell whether storing it as
//! microseconds would lose digits. This file parses and writes ISO 8601, and [`spellings`] parses
//! other formats. Neither has a database of zones: a zone is UTC or an offset.

pub(crate) mod spellings;

use crate::value::Value;

const NANOS_PER_SECOND: i128 = 1_000_000_000;
const SECONDS_PER_DAY: i64 = 86_400;
pub(crate) const NANOS_PER_DAY: i128 = SECONDS_PER_DAY as i128 * NANOS_PER_SECOND;

/// Days in 400 years, after which the calendar repeats.
const DAYS_PER_ERA: i64 = 146_097;
/// Days from 0000-03-01 to 1970-01-01. The calculations let years start in March, so that a leap
/// day is the last day of its year.
const EPOCH_DAYS: i64 = 719_468;

/// A date of the calendar. Months and days count from 1.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct CivilDate {
    pub year: i64,
    month: i64,
    day: i64,
}

impl CivilDate {
    /// The date that lies `days` after 1970-01-01.
    pub(crate) fn from_days(days: i64) -> Self {
        let days = days.saturating_add(EPOCH_DAYS);
        let era = days.div_euclid(DAYS_PER_ERA);
        let day_of_era = days.rem_euclid(DAYS_PER_ERA);
        let leap_days = day_of_era / 1460 - day_of_era / 36_524 + day_of_era / 146_096;
        let year_of_era = (day_of_era - leap_days) / 365;
        let day_of_year = day_of_era - (365 * year_of_era + year_of_era / 4 - year_of_era / 100);
        let months_since_march = (5 * day_of_year + 2) / 153;
        let month = (months_since_march + 2) % 12 + 1;
        Self {
            year: era * 400 + year_of_era + i64::from(month <= 2),
            month,
            day: day_of_year - (153 * months_since_march + 2) / 5 + 1,
        }
    }

    /// Converts the date to days since 1970-01-01. It doesn't check that the date exists, so
    /// February 30 becomes a day in March.
    fn to_days(self) -> i64 {
        let year = self.year - i64::from(self.month <= 2);
        let era = year.div_euclid(400);
        let year_of_era = year.rem_euclid(400);
        let months_since_march = (self.month + 9) % 12;
        let day_of_year = (153 * months_since_march + 2) / 5 + self.day - 1;
        let day_of_era = year_of_era * 365 + year_of_era / 4 - year_of_era / 100 + day_of_year;
        era * DAYS_PER_ERA + day_of_era - EPOCH_DAYS
    }
}

/// The part of a text that is still to be parsed.
struct Scanner<'a> {
    unread: &'a [u8],
}

impl<'a> Scanner<'a> {
    /// Consumes and returns the next byte if `any` contains it.
    fn take(&mut self, any: &[u8]) -> Option<u8> {
        let (first, rest) = self.unread.split_first()?;
        any.iter().find(|byte| *byte == first)?;
        self.unread = rest;
        Some(*first)
    }

    fn digits(&mut self) -> &'a [u8] {
        let count = self
            .unread
            .iter()
            .take_while(|byte| byte.is_ascii_digit())
            .count();
        let (digits, rest) = self.unread.split_at(count);
        self.unread = rest;
        digits
    }

    fn two_digits(&mut self, max: i64) -> Option<i64> {
        let (digits, rest) = self.unread.split_first_chunk::<2>()?;
        self.unread = rest;
        if !digits.iter().all(u8::is_ascii_digit) {
            return None;
        }
        let value = number(digits);
        (value <= max).then_some(value)
    }

    /// Reads a date such as `2026-01-31`, and returns its days since 1970.
    fn days(&mut self) -> Option<i64> {
        let sign = if self.take(b"+-") == Some(b'-') {
            -1
        } else {
            1
        };
        let year_digits = self.digits();
        if !(4..=7).contains(&year_digits.len()) {
            return None;
        }
        let year = sign * number(year_digits);
        self.take(b"-")?;
        let month = self.two_digits(12)?;
        self.take(b"-")?;
        let day = self.two_digits(31)?;

        let date = CivilDate { year, month, day };
        let days = date.to_days();
        // Validate the date by a round trip. Days 1 to 28 exist in every month, so they skip that
        // check.
        let surely_exists = month > 0 && (1..=28).contains(&day);
        let exists = surely_exists || CivilDate::from_days(days) == date;
        exists.then_some(days)
    }

    fn nanos_of_day(&mut self) -> Option<i64> {
        let hour = self.two_digits(23)?;
        self.take(b":")?;
        let minute = self.two_digits(59)?;
        let mut second = 0;
        let mut nanos = 0;
        if self.take(b":").is_some() {
            second = self.two_digits(59)?;
            nanos = self.fraction()?;
        }
        Some(((hour * 60 + minute) * 60 + second) * NANOS_PER_SECOND as i64 + nanos)
    }

    /// Reads the fraction of a second, if any, as nanoseconds. A fraction with nonzero digits
    /// beyond the ninth is rounded to odd, so that it can't be mistaken for an exact number of
    /// microseconds.
    #[inline(always)]
    fn fraction(&mut self) -> Option<i64> {
        if self.take(b".,").is_none() {
            return Some(0);
        }
        let digits = self.digits();
        if digits.is_empty() {
            return None;
        }
        let (digits, finer) = digits.split_at(digits.len().min(9));
        let nanos = number(digits) * 10i64.pow(9 - digits.len() as u32);
        Some(nanos | i64::from(finer.iter().any(|digit| *digit != b'0')))
    }

    /// Reads an offset: `Z`, `+02`, `+0200` or `+02:00`.
    fn offset_seconds(&mut self) -> Option<i64> {
        let sign = match self.take(b"Zz+-")? {
            b'+' => 1,
            b'-' => -1,
            _ => return Some(0),
        };
        let mut seconds = self.two_digits(23)? * 3600;
        // Zones had offsets with seconds until the 20th century, and Python prints them.
        for unit in [60, 1] {
            if !self.unread.is_empty() {
                self.take(b":");
                seconds += self.two_digits(59)? * unit;
            }
        }
        Some(sign * seconds)
    }
}

fn number(digits: &[u8]) -> i64 {
    digits
        .iter()
        .fold(0, |number, digit| number * 10 + i64::from(digit - b'0'))
}

/// Parses a date, or a time with or without a zone.
pub(crate) fn parse(text: &str) -> Option<Value<'static>> {
    let mut text = Scanner {
        unread: text.as_bytes(),
    };
    let days = text.days()?;
    if text.unread.is_empty() {
        return Some(Value::Date {
            days: days.try_into().ok()?,
        });
    }
    text.take(b"Tt ")?;
    let nanos = i128::from(days) * NANOS_PER_DAY + i128::from(text.nanos_of_day()?);
    if text.unread.is_empty() {
        return Some(Value::TimestampNtz { nanos });
    }
    let nanos = nanos - i128::from(text.offset_seconds()?) * NANOS_PER_SECOND;
    text.unread.is_empty().then_some(Value::Timestamp { nanos })
}

/// Converts a date to days since 1970. Also accepts a midnight without a zone, which is how pandas
/// stores dates.
pub(crate) fn days(value: &Value<'_>) -> Option<i32> {
    match value {
        Value::Date { days } => Some(*days),
        Value::TimestampNtz { nanos } if nanos % NANOS_PER_DAY == 0 => {
            (nanos / NANOS_PER_DAY).try_into().ok()
        }
        Value::Text(text) => days(&parse(text)?),
        _ => None,
    }
}

/// Whether a time must have a zone, or must not have one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Zone {
    Forbidden,
    Required,
}

/// Converts a time to microseconds since 1970; `None` if that would lose precision, overflow, or
/// violate `zone`.
pub(crate) fn micros(value: &Value<'_>, zone: Zone) -> Option<i64> {
    let has_zone = zone == Zone::Required;
    let nanos = match value {
        Value::Timestamp { nanos } if has_zone => *nanos,
        Value::TimestampNtz { nanos } if !has_zone => *nanos,
        Value::Date { days } if !has_zone => i128::from(*days) * NANOS_PER_DAY,
        Value::Text(text) => return micros(&parse(text)?, zone),
        _ => return None,
    };
    // Use 64-bit division if possible. 128-bit division is slow, and needed only for times that are
    // centuries away.
    let micros = match i64::try_from(nanos) {
        Ok(nanos) => nanos / 1000,
        Err(_) => i64::try_from(nanos / 1000).ok()?,
    };
    (i128::from(micros) * 1000 == nanos).then_some(micros)
}

/// Writes `before`, then `number` padded to `digits` digits. `number` must fit and must not be
/// negative.
fn write_part(before: &[u8], mut number: i64, digits: usize, out: &mut Vec<u8>) {
    out.extend(before);
    out.resize(out.len() + digits, b'0');
    for digit in out.iter_mut().rev().take(digits) {
        *digit += (number % 10) as u8;
        number /= 10;
    }
}

pub(crate) fn write_date(days: i64, out: &mut Vec<u8>) {
    let CivilDate { year, month, day } = CivilDate::from_days(days);
    match year {
        0..=9999 => write_part(b"", year, 4, out),
        _ => out.extend(format!("{year:+05}").as_bytes()),
    }
    write_part(b"-", month, 2, out);
    write_part(b"-", day, 2, out);
}

/// Writes a time without a zone, and with 0, 3, 6 or 9 digits after the second.
pub(crate) fn write_time(nanos: i128, out: &mut Vec<u8>) {
    write_date(nanos.div_euclid(NANOS_PER_DAY) as i64, out);
    let of_day = nanos.rem_euclid(NANOS_PER_DAY) as i64;
    let seconds = of_day / NANOS_PER_SECOND as i64;
    let nanos = of_day % NANOS_PER_SECOND as i64;
    write_part(b"T", seconds / 3600, 2, out);
    write_part(b":", seconds / 60 % 60, 2, out);
    write_part(b":", seconds % 60, 2, out);
    match nanos {
        0 => {}
        _ if nanos % 1_000_000 == 0 => write_part(b".", nanos / 1_000_000, 3, out),
        _ if nanos % 1000 == 0 => write_part(b".", nanos / 1000, 6, out),
        _ => write_part(b".", nanos, 9, out),
    }
}
