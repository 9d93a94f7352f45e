//! The starting point of a consumer, as a user gives it.

pub(crate) mod dates;
mod search;

use std::fmt;
use std::str::FromStr;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use chrono::{DateTime, NaiveDate, NaiveTime, SecondsFormat};

use super::options::Start;
use crate::duration;
use crate::error::shortened;

/// Where in a queue to begin.
///
/// A `StartAt` parses from `earliest`, `latest`, `snapshot`, a version (`17`), a time
/// (`2026-12-24T08:00:00Z`, `2026-12-24T09:00:00+01:00`), a date (`2026-12-24`, from midnight UTC)
/// or an age (`2h`, `1h30m`).
///
/// See the example of [`Queue::seek`](crate::Queue::seek).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum StartAt {
    /// Begin with all messages that the table has.
    #[default]
    Earliest,
    /// Begin after the version that is the latest now.
    Latest,
    /// Begin with this version.
    Version(u64),
    /// Begin with the first version that was committed at this time or later, or after the latest
    /// version if there is none yet. Delivery may begin too early, by up to two seconds plus the
    /// difference between the clocks.
    Time(SystemTime),
    /// Like `Time`, for the time this long ago by the store's clock.
    Age(Duration),
    /// Begin with the rows that the table has now, each once and without deleted rows, and continue
    /// with the next version.
    Snapshot,
}

/// A [`StartAt`] that was resolved against a table's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub(crate) struct ResolvedStart {
    /// Where to open the table.
    pub start: Start,
    /// Set if the log doesn't go back to the requested time. `start` is [`Start::Earliest`] then.
    pub before_oldest: Option<BeforeOldest>,
}

/// The oldest version of a log that doesn't go back to the requested time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub(crate) struct BeforeOldest {
    /// The version's number; 0 unless earlier versions were removed.
    pub version: u64,
    /// When the version was committed.
    pub committed: SystemTime,
}

/// The error for text that isn't a [`StartAt`].
///
/// ```
/// let error = "2026-12-24T08:00".parse::<s3mq_queue::StartAt>().unwrap_err();
/// assert!(error.to_string().contains("has no time zone"));
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{text}` {problem}")]
pub struct ParseStartError {
    text: String,
    problem: &'static str,
}

fn millis(duration: Duration) -> i64 {
    duration.as_millis().try_into().unwrap_or(i64::MAX)
}

fn unix_ms(time: SystemTime) -> i64 {
    match time.duration_since(UNIX_EPOCH) {
        Ok(since) => millis(since),
        Err(before) => -millis(before.duration()),
    }
}

/// Converts Unix milliseconds to a time. Returns `None` outside the years 1970 to 9999, since other
/// writers may put any number into the log.
pub(crate) fn system_time(unix_ms: i64) -> Option<SystemTime> {
    (0..253_402_300_800_000)
        .contains(&unix_ms)
        .then(|| UNIX_EPOCH + Duration::from_millis(unix_ms as u64))
}

fn rfc_3339(time: SystemTime) -> String {
    let time =
        DateTime::from_timestamp_millis(unix_ms(time)).unwrap_or(DateTime::<chrono::Utc>::MAX_UTC);
    time.to_rfc3339_opts(SecondsFormat::AutoSi, true)
}

impl From<Start> for StartAt {
    fn from(start: Start) -> Self {
        match start {
            Start::Earliest => Self::Earliest,
            Start::Latest => Self::Latest,
            Start::Version(version) => Self::Version(version),
        }
    }
}

impl FromStr for StartAt {
    type Err = ParseStartError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let word = text.trim();
        let named = [
            ("earliest", Self::Earliest),
            ("latest", Self::Latest),
            ("snapshot", Self::Snapshot),
        ];
        for (name, start) in named {
            if word.eq_ignore_ascii_case(name) {
                return Ok(start);
            }
        }
        if let Ok(version) = word.parse() {
            return Ok(Self::Version(version));
        }
        if let Some(time) = time(word) {
            return Ok(Self::Time(time));
        }
        if let Some(age) = age(word) {
            return Ok(Self::Age(age));
        }

        let problem = if time(&format!("{word}Z")).is_some() {
            "has no time zone; add Z for UTC, or an offset such as +01:00"
        } else {
            "is not earliest, latest, snapshot, a version (17), a time (2026-12-24T08:00:00Z), a \
             date (2026-12-24) or an age (2h)"
        };
        Err(ParseStartError {
            text: shortened(text),
            problem,
        })
    }
}

/// Parses a date, or a time with its zone.
fn time(text: &str) -> Option<SystemTime> {
    // The year has four digits, so that 24-12-26 isn't a day in the year 24.
    let year = text.get(..4)?;
    if !year.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    if let Ok(date) = NaiveDate::parse_from_str(text, "%Y-%m-%d") {
        return Some(date.and_time(NaiveTime::MIN).and_utc().into());
    }
    let text = text.to_ascii_uppercase().replacen(' ', "T", 1);
    let formats = ["%Y-%m-%dT%H:%M:%S%.f%#z", "%Y-%m-%dT%H:%M%#z"];
    formats
        .into_iter()
        .find_map(|format| DateTime::parse_from_str(&text, format).ok())
        .map(Into::into)
}

/// Parses an age such as `1h30m`.
fn age(text: &str) -> Option<Duration> {
    // A sign is refused, since `+2h` may be meant as a time in the future.
    if text.contains('+') {
        return None;
    }
    duration::parse(text)
}

impl fmt::Display for StartAt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Self::Earliest => f.write_str("earliest"),
            Self::Latest => f.write_str("latest"),
            Self::Snapshot => f.write_str("snapshot"),
            Self::Version(version) => write!(f, "{version}"),
            Self::Time(time) => f.write_str(&rfc_3339(time)),
            Self::Age(age) => write!(f, "{}s", age.as_secs_f64()),
        }
    }
}

impl fmt::Display for BeforeOldest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let version = self.version;
        let committed = rfc_3339(self.committed);
        write!(
            f,
            "that time is before the oldest version ({version}, committed at {committed}); \
             starting from the earliest"
        )
    }
}

#[cfg(test)]
mod tests;
