//! Dates and times as databases, mail, logs and the default formats of languages spell them. The
//! month is a name or follows the year, and the zone is UTC or an offset, so each spelling has one
//! meaning.

use super::{NANOS_PER_DAY, NANOS_PER_SECOND, Scanner, civil_from_days, days_from_civil, number};
use crate::value::Value;

const MONTHS: &str =
    "january february march april may june july august september october november december";
/// 1970-01-01 was a Thursday.
const WEEKDAYS: &str = "thursday friday saturday sunday monday tuesday wednesday";

/// Parses a date, or a time with or without a zone. If the text is ambiguous, the error says why.
pub(crate) fn parse(text: &str) -> Result<Value<'static>, Option<&'static str>> {
    let mut rest = Scanner(text.as_bytes());
    match rest.attempt(Scanner::spelled) {
        Some(value) if rest.0.is_empty() => Ok(value),
        Some(Value::TimestampNtz { .. }) if rest.zone_name().is_some() => Err(Some(
            "a zone's name is ambiguous; write its offset, such as -06:00",
        )),
        Some(Value::Timestamp { .. }) => Err(Some(
            "the text after its zone makes it ambiguous; end it with one offset",
        )),
        None if rest.date_in_unknown_order().is_some() => Err(Some(
            "the order of day, month and year is ambiguous; write the year first, as in 2026-01-31",
        )),
        _ => Err(None),
    }
}

impl<'a> Scanner<'a> {
    /// Takes nothing unless `read` succeeds.
    fn attempt<T>(&mut self, read: impl FnOnce(&mut Self) -> Option<T>) -> Option<T> {
        let mut rest = Self(self.0);
        read(&mut rest).inspect(|_| *self = rest)
    }

    fn skip(&mut self, any: &[u8]) -> &mut Self {
        while self.take(any).is_some() {}
        self
    }

    fn word(&mut self) -> &'a [u8] {
        let (word, rest) = self.0.split_at(
            self.0
                .iter()
                .take_while(|byte| byte.is_ascii_alphabetic())
                .count(),
        );
        self.0 = rest;
        word
    }

    /// Takes one of the words in `names`, or at least three letters of its start, and returns its
    /// index.
    fn name(&mut self, names: &str) -> Option<i64> {
        self.attempt(|rest| {
            let word = rest.word();
            let is_it = |name: &str| {
                name.as_bytes()[..word.len().max(3).min(name.len())].eq_ignore_ascii_case(word)
            };
            names.split(' ').position(is_it).map(|index| index as i64)
        })
    }

    fn short_number(&mut self) -> Option<i64> {
        Some(self.digits())
            .filter(|digits| matches!(digits.len(), 1 | 2))
            .map(number)
    }

    fn year(&mut self) -> Option<i64> {
        Some(self.digits())
            .filter(|digits| digits.len() == 4)
            .map(number)
    }

    fn month_name(&mut self) -> Option<i64> {
        self.name(MONTHS).map(|index| index + 1)
    }

    fn day(&mut self) -> Option<i64> {
        let day = self.short_number()?;
        self.name("st nd rd th");
        Some(day)
    }

    /// The year, month and day. C's `asctime` and its heirs have the year later, after the time.
    fn date(&mut self) -> Option<(Option<i64>, i64, i64)> {
        const BETWEEN: &[u8] = b" ,-./";
        if let Some(year) = self.attempt(Self::year) {
            let separator = self.take(b" -./")?;
            let month = self.month_name().or_else(|| self.short_number())?;
            self.take(&[separator])?;
            return Some((Some(year), month, self.day()?));
        }
        if let Some(digits) =
            self.attempt(|rest| Some(rest.digits()).filter(|digits| digits.len() == 8))
        {
            return Some((
                Some(number(&digits[..4])),
                number(&digits[4..6]),
                number(&digits[6..]),
            ));
        }
        let (day, month) = match self.month_name() {
            Some(month) => (self.skip(BETWEEN).day()?, month),
            None => (self.day()?, self.skip(BETWEEN).month_name()?),
        };
        Some((self.attempt(|rest| rest.skip(BETWEEN).year()), month, day))
    }

    /// The nanoseconds since midnight of `9:30`, `09:30:00.5 PM` or `T093000`, with what separates
    /// them from the date.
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
        let nanos = second
            .and_then(|_| self.attempt(Self::fraction))
            .unwrap_or(0);
        // Java and browsers put a narrow space before AM and PM.
        let hour = match self.attempt(|rest| rest.skip(" \u{202f}".as_bytes()).name("am pm")) {
            Some(half) => (1..=12).contains(&hour).then_some(hour % 12 + 12 * half)?,
            None => hour,
        };
        let seconds = (hour * 60 + minute) * 60 + second.unwrap_or(0);
        (hour < 24 && minute < 60 && second < Some(60))
            .then_some(seconds * NANOS_PER_SECOND as i64 + nanos)
    }

    fn after_colon(&mut self) -> Option<i64> {
        self.take(b":").and_then(|_| self.two_digits(59))
    }

    /// The seconds east of UTC of `UTC`, `GMT+1`, `+01:00` or `+0100 CET`.
    fn zone(&mut self) -> Option<i64> {
        if self.skip(b" ").name("z").is_some() {
            return Some(0);
        }
        let utc = self.name("ut utc gmt");
        let Some(seconds) = self.attempt(Self::offset) else {
            return utc.map(|_| 0);
        };
        // JavaScript writes `GMT+0100 (Central European Time)`, in the user's language.
        if utc.is_some() && self.0.starts_with(b" (") && self.0.ends_with(b")") {
            self.0 = &[];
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
        let digits = Some(self.digits()).filter(|digits| matches!(digits.len(), 1 | 2 | 4))?;
        let (hours, minutes) = digits.split_at(digits.len().min(2));
        let mut part = || self.attempt(Self::after_colon).unwrap_or(0);
        let (minutes, seconds) = if minutes.is_empty() {
            (part(), part())
        } else {
            (number(minutes), 0)
        };
        (number(hours) < 24 && minutes < 60)
            .then(|| sign * ((number(hours) * 60 + minutes) * 60 + seconds))
    }

    /// Skips Java's `[Europe/Paris]`. The offset before it decides.
    fn zone_in_brackets(&mut self) -> Option<()> {
        let name = std::mem::take(&mut self.0)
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
            has_name |= self
                .month_name()
                .map(|_| true)
                .or_else(|| self.short_number().map(|_| false))?;
            self.take(b" -./")?;
        }
        matches!((self.digits().len(), has_name), (2, _) | (4, false)).then_some(())
    }

    fn spelled(&mut self) -> Option<Value<'static>> {
        let weekday = self.name(WEEKDAYS).inspect(|_| _ = self.skip(b" ,."));
        let (year, month, day) = self.date()?;
        let clock = self.attempt(Self::clock);
        let year = year.or_else(|| self.attempt(|rest| rest.skip(b" ").year()));
        let zone = clock.and_then(|_| self.attempt(Self::zone));
        let year = year.or_else(|| self.attempt(|rest| rest.skip(b" ").year()));
        // A zone's name before the year stays unread, so that the caller can name it as the cause.
        let year = year.or_else(|| {
            let mut rest = Self(self.0);
            rest.zone_name().and_then(|()| rest.skip(b" ").year())
        })?;
        let days = days_from_civil(year, month, day);
        if civil_from_days(days) != (year, month, day)
            || weekday.is_some_and(|day| day != days.rem_euclid(7))
        {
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
