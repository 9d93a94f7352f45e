//! Events, and how their local times become UTC.

use chrono::{DateTime, Offset, TimeZone};
use chrono_tz::Tz;
use serde::Serialize;

/// A source of events.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    NewYork,
    Paris,
}

impl Source {
    pub(crate) const ALL: [Self; 2] = [Self::NewYork, Self::Paris];

    /// The name of the source's table. The source's messages begin with this name.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::NewYork => "new-york",
            Self::Paris => "paris",
        }
    }

    pub(crate) fn time_zone(self) -> Tz {
        match self {
            Self::NewYork => Tz::America__New_York,
            Self::Paris => Tz::Europe__Paris,
        }
    }
}

/// An event as a source sends it.
#[derive(Debug, Serialize)]
pub(crate) struct LocalEvent {
    /// Local time with its offset (RFC 3339).
    pub(crate) date: String,
    pub(crate) message: String,
}

/// How far a source's clock may be ahead.
const MAX_CLOCK_ERROR_MS: i64 = 60_000;

/// An event in UTC.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub(crate) struct Event {
    /// In Unix milliseconds.
    pub(crate) timestamp: i64,
    pub(crate) message: String,
}

impl Event {
    /// Rejects an event that is dated well after its commit. Otherwise one clock that is a year
    /// ahead would advance the watermark, and make all other events late. `sent_ms` is the time of
    /// the commit, if the table's log has it.
    pub(crate) fn not_after(self, sent_ms: Option<i64>) -> Result<Self, String> {
        match sent_ms {
            Some(sent_ms) if self.timestamp > sent_ms + MAX_CLOCK_ERROR_MS => Err(format!(
                "it is dated {} s after it was committed",
                (self.timestamp - sent_ms) / 1_000
            )),
            _ => Ok(self),
        }
    }
}

/// Converts an event to UTC, or says why that is impossible.
///
/// The date's UTC offset must match the offset of `zone` at that instant. The offset disambiguates
/// the hour that repeats when daylight saving time ends. A local time that is skipped in spring is
/// rejected, and so is the offset of another zone.
pub(crate) fn to_utc(date: Option<&str>, message: Option<&str>, zone: Tz) -> Result<Event, String> {
    let (Some(date), Some(message)) = (date, message) else {
        return Err("its date or its message is null".to_owned());
    };
    let date = DateTime::parse_from_rfc3339(date)
        .map_err(|error| format!("`{date}` is no date with an offset: {error}"))?;
    let local = date.naive_local();
    if zone.offset_from_utc_datetime(&date.naive_utc()).fix() != *date.offset() {
        let problem = match zone.offset_from_local_datetime(&local).latest() {
            None => format!("{local} is left out in {zone}, where clocks are put forward"),
            Some(offset) => {
                format!(
                    "{zone} has the offset {} at {local}, not {}",
                    offset.fix(),
                    date.offset()
                )
            }
        };
        return Err(problem);
    }
    Ok(Event {
        timestamp: date.timestamp_millis(),
        message: message.to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn utc(date: &str, source: Source) -> Result<i64, String> {
        to_utc(Some(date), Some("one"), source.time_zone()).map(|event| event.timestamp)
    }

    fn ms(utc: &str) -> i64 {
        DateTime::parse_from_rfc3339(utc)
            .unwrap()
            .timestamp_millis()
    }

    #[test]
    fn local_times_become_utc() {
        assert_eq!(
            utc("2026-07-01T12:00:00.250-04:00", Source::NewYork),
            Ok(ms("2026-07-01T16:00:00.250Z"))
        );
        assert_eq!(
            utc("2026-01-01T12:00:00+01:00", Source::Paris),
            Ok(ms("2026-01-01T11:00:00Z"))
        );
    }

    #[test]
    fn the_offset_says_which_of_two_hours_is_meant() {
        assert_eq!(
            utc("2026-11-01T01:30:00-04:00", Source::NewYork),
            Ok(ms("2026-11-01T05:30:00Z"))
        );
        assert_eq!(
            utc("2026-11-01T01:30:00-05:00", Source::NewYork),
            Ok(ms("2026-11-01T06:30:00Z"))
        );
        assert_eq!(
            utc("2026-10-25T02:30:00+02:00", Source::Paris),
            Ok(ms("2026-10-25T00:30:00Z"))
        );
        assert_eq!(
            utc("2026-10-25T02:30:00+01:00", Source::Paris),
            Ok(ms("2026-10-25T01:30:00Z"))
        );
    }

    #[test]
    fn what_cannot_be_converted_is_refused_with_the_reason() {
        let cases = [
            (
                "2026-03-08T02:30:00-05:00",
                Source::NewYork,
                "left out in America/New_York",
            ),
            (
                "2026-03-08T02:30:00-04:00",
                Source::NewYork,
                "left out in America/New_York",
            ),
            (
                "2026-03-29T02:00:00+01:00",
                Source::Paris,
                "left out in Europe/Paris",
            ),
            (
                "2026-07-01T12:00:00-05:00",
                Source::NewYork,
                "has the offset -04:00",
            ),
            (
                "2026-07-01T12:00:00Z",
                Source::Paris,
                "has the offset +02:00",
            ),
            (
                "2026-07-01T12:00:00",
                Source::Paris,
                "no date with an offset",
            ),
            (
                "2026-02-30T12:00:00+01:00",
                Source::Paris,
                "no date with an offset",
            ),
            ("yesterday", Source::Paris, "no date with an offset"),
        ];

        for (date, source, reason) in cases {
            let refused = utc(date, source).unwrap_err();
            assert!(refused.contains(reason), "{date}: {refused}");
        }
    }

    #[test]
    fn an_event_far_in_the_future_is_refused() {
        let event = Event {
            timestamp: 100_000,
            message: "one".into(),
        };

        assert_eq!(event.clone().not_after(Some(50_000)), Ok(event.clone()));

        let refused = event.not_after(Some(30_000)).unwrap_err();
        assert!(refused.contains("70 s after"), "{refused}");
    }

    #[test]
    fn a_null_date_or_message_is_refused() {
        for (date, message) in [
            (None, Some("one")),
            (Some("2026-01-01T12:00:00+01:00"), None),
        ] {
            let refused = to_utc(date, message, Source::Paris.time_zone()).unwrap_err();
            assert!(refused.contains("null"), "{date:?}, {message:?}: {refused}");
        }
    }
}
