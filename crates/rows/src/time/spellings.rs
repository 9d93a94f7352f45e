//! Parses the date and time formats of databases, e-mail, logs and programming languages. Only
//! unambiguous formats are accepted: the month must be a name or follow the year, and the zone must
//! be UTC or an offset.

use super::{CivilDate, NANOS_PER_DAY, NANOS_PER_SECOND, Scanner, number};
use crate::value::Value;

const MONTHS: &str =
    "january february march april may june july august september october november december";
/// The list begins with Thursday, the weekday of 1970-01-01.
const WEEKDAYS: &str = "thursday friday saturday sunday monday tuesday wednesday";

/// Why a value can't be read as a date or time.
pub(crate) enum TimeError {
    /// The value has several meanings. The text tells the user why, and what to write instead.
    Ambiguous(&'static str),
    Invalid,
}

/// The date at the start of a text.
struct LeadingDate {
    /// The year may be missing, because C's `asctime` and similar formats write it after the time.
    year: Option<i64>,
    month: i64,
    day: i64,
}

/// Parses a date, or a time with or without a zone.
pub(crate) fn parse(text: &str) -> Result<Value<'static>, TimeError> {
    let mut rest = Scanner {
        unread: text.as_bytes(),
    };
    match rest.attempt(Scanner::spelled) {
        Some(value) if rest.unread.is_empty() => Ok(value),
        Some(Value::TimestampNtz { .. }) if rest.zone_name().is_some() => Err(
            TimeError::Ambiguous("a zone's name is ambiguous; write its offset, such as -06:00"),
        ),
        Some(Value::Timestamp { .. }) => Err(TimeError::Ambiguous(
            "the text after its zone makes it ambiguous; end it with one offset",
        )),
        None if rest.date_in_unknown_order().is_some() => Err(TimeError::Ambiguous(
            "the order of day, month and year is ambiguous; write the year first, as in 2026-01-31",
        )),
        _ => Err(TimeError::Invalid),
    }
}

impl<'a> Scanner<'a> {
    /// Calls `read`, and restores the position in the text if it fails.
    fn attempt<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let mut rest = Self {
            unread: self.unread,
        };
        let value = read(&mut rest)?;
        *self = rest;
        Some(value)
    }

    fn skip(&mut self, any: &[u8]) -> &mut Self {
        while self.take(any).is_some() {}
        self
    }

    fn word(&mut self) -> &'a [u8] {
        let count = self
            .unread
            .iter()
            .take_while(|byte| byte.is_ascii_alphabetic())
            .count();
        let (word, rest) = self.unread.split_at(count);
        self.unread = rest;
        word
    }

    /// Consumes a word from the space-separated list `names`, and returns its index. The word may
    /// be abbreviated to three or more letters.
    fn name(&mut self, names: &str) -> Option<i64> {
        self.attempt(|rest| {
            let word = rest.word();
            let index = names.split(' ').position(|name| {
                let prefix_len = word.len().max(3).min(name.len());
                name.as_bytes()[..prefix_len].eq_ignore_ascii_case(word)
            })?;
            Some(index as i64)
        })
    }

    /// Takes a run of digits, and returns it if it has one of these lengths.
    fn digits_of_length(&mut self, lengths: &[usize]) -> Option<&'a [u8]> {
        let digits = self.digits();
        lengths.contains(&digits.len()).then_some(digits)
    }

    fn short_number(&mut self) -> Option<i64> {
        self.digits_of_length(&[1, 2]).map(number)
    }

    fn year(&mut self) -> Option<i64> {
        self.digits_of_length(&[4]).map(number)
    }

    fn month_name(&mut self) -> Option<i64> {
        self.name(MONTHS).map(|index| index + 1)
    }

    fn day(&mut self) -> Option<i64> {
        let day = self.short_number()?;
        self.name("st nd rd th");
        Some(day)
    }

    /// Reads a date such as `2026/3/14`, `20260314`, `March 14th, 2026` or `14 Mar`.
    fn date(&mut self) -> Option<LeadingDate> {
        const BETWEEN: &[u8] = b" ,-./";
        if let Some(year) = self.attempt(Self::year) {
            let separator = self.take(b" -./")?;
            let month = self.month_name().or_else(|| self.short_number())?;
            self.take(&[separator])?;
            return Some(LeadingDate {
                year: Some(year),
                month,
                day: self.day()?,
            });
        }

        if let Some(digits) = self.attempt(|rest| rest.digits_of_length(&[8])) {
            return Some(LeadingDate {
                year: Some(number(&digits[..4])),
                month: number(&digits[4..6]),
                day: number(&digits[6..]),
            });
        }

        let (day, month) = match self.month_name() {
            Some(month) => (self.skip(BETWEEN).day()?, month),
            None => (self.day()?, self.skip(BETWEEN).month_name()?),
        };
        let year = self.attempt(|rest| rest.skip(BETWEEN).year());
        Some(LeadingDate { year, month, day })
    }

    /// Reads the separator after a date, and a time such as `9:30`, `09:30:00.5 PM` or `T093000`.
    /// Returns the nanoseconds since midnight.
    fn clock(&mut self) -> Option<i64> {
        let separator = self.take(b"Tt ,:")?;
        self.skip(b" ").name("at");
        let (hour, minute, second) = match self.skip(b" ").digits() {
            all @ [_, _, _, _, _, _] if separator == b'T' => (
                number(&all[..2]),
                number(&all[2..4]),
                Some(number(&all[4..])),
            ),
            hour @ ([_] | [_, _]) => (
                number(hour),
                self.after_colon()?,
                self.attempt(Self::after_colon),
            ),
            _ => return None,
        };
        let nanos = match second {
            Some(_) => self.attempt(Self::fraction).unwrap_or(0),
            None => 0,
        };
        let second = second.unwrap_or(0);

        // Java and browsers put a narrow space before AM and PM.
        let hour = match self.attempt(|rest| rest.skip(" \u{202f}".as_bytes()).name("am pm")) {
            Some(half_days) if (1..=12).contains(&hour) => hour % 12 + 12 * half_days,
            Some(_) => return None,
            None => hour,
        };
        if hour >= 24 || minute >= 60 || second >= 60 {
            return None;
        }
        let seconds = (hour * 60 + minute) * 60 + second;
        Some(seconds * NANOS_PER_SECOND as i64 + nanos)
    }

    fn after_colon(&mut self) -> Option<i64> {
        self.take(b":")?;
        self.two_digits(59)
    }

    /// Reads a zone such as `UTC`, `GMT+1`, `+01:00` or `+0100 CET`, and returns its seconds east
    /// of UTC.
    fn zone(&mut self) -> Option<i64> {
        if self.skip(b" ").name("z").is_some() {
            return Some(0);
        }
        let utc = self.name("ut utc gmt");
        let Some(seconds) = self.attempt(Self::offset) else {
            return utc.map(|_| 0);
        };
        // JavaScript writes `GMT+0100 (Central European Time)`, in the user's language.
        if utc.is_some() && self.unread.starts_with(b" (") && self.unread.ends_with(b")") {
            self.unread = &[];
        }
        // Go adds the zone's abbreviation, or the offset again if the zone has none.
        self.attempt(|rest| {
            rest.take(b" ")?;
            let is_zone = match rest.word() {
                [] => rest.offset()? == seconds,
                b"UTC" | b"GMT" => seconds == 0,
                b"MSK" | b"WIB" | b"WITA" => true,
                word => matches!(word, [b'A'..=b'Z', _, b'T'] | [b'A'..=b'Z', _, _, b'T']),
            };
            is_zone.then_some(())
        });
        Some(seconds)
    }

    fn offset(&mut self) -> Option<i64> {
        let sign = if self.take(b"+-")? == b'-' { -1 } else { 1 };
        let digits = self.digits_of_length(&[1, 2, 4])?;
        let (hour_digits, minute_digits) = digits.split_at(digits.len().min(2));
        let hours = number(hour_digits);
        let mut minutes = number(minute_digits);
        let mut seconds = 0;
        if minute_digits.is_empty() {
            minutes = self.attempt(Self::after_colon).unwrap_or(0);
            seconds = self.attempt(Self::after_colon).unwrap_or(0);
        }
        if hours >= 24 || minutes >= 60 {
            return None;
        }
        Some(sign * ((hours * 60 + minutes) * 60 + seconds))
    }

    /// Skips Java's `[Europe/Paris]`. The name isn't needed, because an offset precedes it.
    fn zone_in_brackets(&mut self) -> Option<()> {
        let name = std::mem::take(&mut self.unread)
            .strip_prefix(b"[")?
            .strip_suffix(b"]")?;
        let is_of_id = |byte: &u8| byte.is_ascii_alphanumeric() || b"/_+-:".contains(byte);
        (name.first()?.is_ascii_uppercase() && name.iter().all(is_of_id)).then_some(())
    }

    fn zone_name(&mut self) -> Option<()> {
        (self.skip(b" [(").word().len() > 1).then_some(())
    }

    /// Recognizes a date such as `03/04/2026` or `14-Mar-26`.
    fn date_in_unknown_order(&mut self) -> Option<()> {
        let mut has_name = false;
        for _ in 0..2 {
            if self.month_name().is_some() {
                has_name = true;
            } else {
                self.short_number()?;
            }
            self.take(b" -./")?;
        }
        matches!((self.digits().len(), has_name), (2, _) | (4, false)).then_some(())
    }

    fn year_after_spaces(&mut self) -> Option<i64> {
        self.skip(b" ").year()
    }

    /// Looks ahead for a zone's name and a year, as in `CST 2026`. Consumes nothing, so that
    /// [`parse`] can report the name as ambiguous.
    fn peek_year_after_zone_name(&self) -> Option<i64> {
        let mut rest = Self {
            unread: self.unread,
        };
        rest.zone_name()?;
        rest.year_after_spaces()
    }

    /// Reads a date, with the weekday, time and zone that may surround it.
    fn spelled(&mut self) -> Option<Value<'static>> {
        let weekday = self.name(WEEKDAYS);
        if weekday.is_some() {
            self.skip(b" ,.");
        }
        let LeadingDate {
            mut year,
            month,
            day,
        } = self.date()?;
        let clock = self.attempt(Self::clock);

        // A year that follows the time may stand before the zone or after it.
        if year.is_none() {
            year = self.attempt(Self::year_after_spaces);
        }
        let zone = if clock.is_some() {
            self.attempt(Self::zone)
        } else {
            None
        };
        if year.is_none() {
            year = self.attempt(Self::year_after_spaces);
        }
        let year = year.or_else(|| self.peek_year_after_zone_name())?;

        let date = CivilDate { year, month, day };
        let days = date.to_days();
        let exists = CivilDate::from_days(days) == date;
        if !exists || weekday.is_some_and(|weekday| weekday != days.rem_euclid(7)) {
            return None;
        }

        let Some(clock) = clock else {
            return Some(Value::Date {
                days: days.try_into().ok()?,
            });
        };
        let nanos = i128::from(days) * NANOS_PER_DAY + i128::from(clock);
        let Some(zone) = zone else {
            return Some(Value::TimestampNtz { nanos });
        };
        self.attempt(Self::zone_in_brackets);
        Some(Value::Timestamp {
            nanos: nanos - i128::from(zone) * NANOS_PER_SECOND,
        })
    }
}
