//! Dates and times in ISO 8601 and the proleptic Gregorian calendar, over the whole range of
//! Delta's types. chrono ends at the year 262,142, before either of them.

pub(crate) mod spellings;

use crate::value::Value;

const NANOS_PER_SECOND: i128 = 1_000_000_000;
const SECONDS_PER_DAY: i64 = 86_400;
pub(crate) const NANOS_PER_DAY: i128 = SECONDS_PER_DAY as i128 * NANOS_PER_SECOND;

/// Days in 400 years, after which the calendar repeats.
const DAYS_PER_ERA: i64 = 146_097;
/// Days from 0000-03-01 to 1970-01-01. In years that start in March, the leap day is the last.
const EPOCH_DAYS: i64 = 719_468;

fn days_from_civil(year: i64, month: i64, day: i64) -> i64 {
    let year = year - i64::from(month <= 2);
    let (era, year) = (year.div_euclid(400), year.rem_euclid(400));
    let day_of_year = (153 * ((month + 9) % 12) + 2) / 5 + day - 1;
    era * DAYS_PER_ERA + year * 365 + year / 4 - year / 100 + day_of_year - EPOCH_DAYS
}

/// The year, month and day.
pub(crate) fn civil_from_days(days: i64) -> (i64, i64, i64) {
    let days = days.saturating_add(EPOCH_DAYS);
    let (era, day) = (days.div_euclid(DAYS_PER_ERA), days.rem_euclid(DAYS_PER_ERA));
    let year = (day - day / 1460 + day / 36_524 - day / 146_096) / 365;
    let day_of_year = day - (365 * year + year / 4 - year / 100);
    let from_march = (5 * day_of_year + 2) / 153;
    let month = (from_march + 2) % 12 + 1;
    (
        era * 400 + year + i64::from(month <= 2),
        month,
        day_of_year - (153 * from_march + 2) / 5 + 1,
    )
}

/// The part of a text that is still to be parsed.
struct Scanner<'a>(&'a [u8]);

impl<'a> Scanner<'a> {
    /// Takes the next byte if it is one of these.
    fn take(&mut self, any: &[u8]) -> Option<u8> {
        let (first, rest) = self
            .0
            .split_first()
            .filter(|(first, _)| any.iter().any(|byte| byte == *first))?;
        self.0 = rest;
        Some(*first)
    }

    fn digits(&mut self) -> &'a [u8] {
        let (digits, rest) = self.0.split_at(
            self.0
                .iter()
                .take_while(|byte| byte.is_ascii_digit())
                .count(),
        );
        self.0 = rest;
        digits
    }

    fn two_digits(&mut self, max: i64) -> Option<i64> {
        let (digits, rest) = self.0.split_first_chunk::<2>()?;
        self.0 = rest;
        digits
            .iter()
            .all(u8::is_ascii_digit)
            .then(|| number(digits))
            .filter(|number| *number <= max)
    }

    fn days(&mut self) -> Option<i64> {
        let sign = if self.take(b"+-") == Some(b'-') {
            -1
        } else {
            1
        };
        let year =
            sign * number(Some(self.digits()).filter(|digits| (4..=7).contains(&digits.len()))?);
        let month = self.take(b"-").and_then(|_| self.two_digits(12))?;
        let day = self.take(b"-").and_then(|_| self.two_digits(31))?;
        let days = days_from_civil(year, month, day);
        (month > 0 && (1..=28).contains(&day) || civil_from_days(days) == (year, month, day))
            .then_some(days)
    }

    fn nanos_of_day(&mut self) -> Option<i64> {
        let hour = self.two_digits(23)?;
        let minute = self.take(b":").and_then(|_| self.two_digits(59))?;
        let (mut second, mut nanos) = (0, 0);
        if self.take(b":").is_some() {
            second = self.two_digits(59)?;
            nanos = self.fraction()?;
        }
        Some(((hour * 60 + minute) * 60 + second) * NANOS_PER_SECOND as i64 + nanos)
    }

    /// Reads the fraction of a second, if any, as nanoseconds. Finer digits make the result odd, so
    /// that it never passes for whole microseconds.
    #[inline(always)]
    fn fraction(&mut self) -> Option<i64> {
        if self.take(b".,").is_none() {
            return Some(0);
        }
        let digits = Some(self.digits()).filter(|digits| !digits.is_empty())?;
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
            if !self.0.is_empty() {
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
    let mut text = Scanner(text.as_bytes());
    let days = text.days()?;
    if text.0.is_empty() {
        return Some(Value::Date {
            days: days.try_into().ok()?,
        });
    }
    text.take(b"Tt ")?;
    let nanos = i128::from(days) * NANOS_PER_DAY + i128::from(text.nanos_of_day()?);
    if text.0.is_empty() {
        return Some(Value::TimestampNtz { nanos });
    }
    let nanos = nanos - i128::from(text.offset_seconds()?) * NANOS_PER_SECOND;
    text.0.is_empty().then_some(Value::Timestamp { nanos })
}

/// The days since 1970 of a date, or of a midnight without a zone, which is how pandas keeps dates.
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

/// The microseconds since 1970 of a time. The time must have a zone if `has_zone` is true, and none
/// otherwise.
pub(crate) fn micros(value: &Value<'_>, has_zone: bool) -> Option<i64> {
    let nanos = match value {
        Value::Timestamp { nanos } if has_zone => *nanos,
        Value::TimestampNtz { nanos } if !has_zone => *nanos,
        Value::Date { days } if !has_zone => i128::from(*days) * NANOS_PER_DAY,
        Value::Text(text) => return micros(&parse(text)?, has_zone),
        _ => return None,
    };
    // Dividing 128 bits is slow, and needed only centuries from now.
    let micros = i64::try_from(nanos).map_or_else(
        |_| (nanos / 1000).try_into().ok(),
        |nanos| Some(nanos / 1000),
    )?;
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
    let (year, month, day) = civil_from_days(days);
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
    let (seconds, nanos) = (
        of_day / NANOS_PER_SECOND as i64,
        of_day % NANOS_PER_SECOND as i64,
    );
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
