//! Accepts values that aren't in the standard form of their column's type: numbers in quotes, other
//! formats of dates and times, and the conversions that the column's [`Settings`] enable. These
//! spellings are tried only after the standard form has failed, so they don't slow down the usual
//! case. They never apply to data files.

use super::{Column, describe};
use crate::error::RowError;
use crate::room::Room;
use crate::schema::Kind;
use crate::schema::settings::{EPOCH, Settings, TRUNCATE};
use crate::time::spellings::TimeError;
use crate::value::{Value, uuid_text};
use crate::{json, number, time};

/// The years 1 to 9999, in nanoseconds since 1970. A number outside this range is refused, because
/// its unit is probably finer than the column declares.
const EPOCH_NANOS: std::ops::Range<i128> =
    -719_162 * time::NANOS_PER_DAY..2_932_897 * time::NANOS_PER_DAY;

impl Column {
    /// Adds a value that isn't in the standard form of the column's type, or explains why it
    /// doesn't fit.
    #[cold]
    pub(super) fn push_respelled(
        &mut self,
        value: &Value<'_>,
        room: &mut Room,
    ) -> Result<(), RowError> {
        let Some(settings) = self.settings else {
            return Err(self.misfit(value));
        };
        match (self.field.kind, value) {
            _ if settings.is_json => self.push_as_json(value, room),
            (Kind::String, Value::Uuid(uuid)) => self.push_bytes(uuid_text(*uuid).as_bytes(), room),
            (Kind::Binary, Value::Uuid(uuid)) => self.push_bytes(&uuid.to_be_bytes(), room),
            (Kind::Date | Kind::Timestamp | Kind::TimestampNtz, _) => {
                self.push_time(value, settings)
            }
            (kind, Value::Text(text)) if kind.is_integer_or_float() => match json::number(text) {
                Some(number) => self.push(&number, room).map_err(|_| self.misfit(value)),
                // The text looks numeric but isn't a JSON number, such as `007` or `+49`.
                None if number::parse_scaled(text, 9).is_some() => Err(self.misfit_because(
                    value,
                    "JSON spells no number like that, so it may be an identifier",
                )),
                None => Err(self.misfit(value)),
            },
            _ => Err(self.misfit(value)),
        }
    }

    /// Adds a date or timestamp that isn't in the standard form, such as a Unix time or
    /// `March 14, 2026`.
    fn push_time(&mut self, value: &Value<'_>, settings: Settings) -> Result<(), RowError> {
        let kind = self.field.kind;
        let time = match read_time(value, kind, settings) {
            Ok(time) => time,
            Err(TimeError::Ambiguous(cause)) => return Err(self.misfit_because(value, cause)),
            Err(TimeError::Invalid) => return Err(self.invalid_time(value, settings)),
        };

        let fits = match (kind, time) {
            (Kind::Date, time) => self.push_fixed(time::days(&time)),
            (Kind::Timestamp, Value::Timestamp { nanos })
            | (Kind::TimestampNtz, Value::TimestampNtz { nanos }) => {
                if !settings.truncates && nanos % 1000 != 0 {
                    return Err(self.too_precise(value));
                }
                self.push_fixed(i64::try_from(nanos.div_euclid(1000)).ok())
            }
            (Kind::Timestamp, Value::TimestampNtz { .. }) => return Err(self.missing_zone(value)),
            // A date without a time is stored as its midnight.
            (Kind::TimestampNtz, date) => {
                self.push_fixed(time::micros(&date, time::Zone::Forbidden))
            }
            _ => false,
        };
        if fits {
            Ok(())
        } else {
            Err(self.invalid_time(value, settings))
        }
    }

    /// The error for a value that isn't a date or timestamp of the column's type.
    fn invalid_time(&self, value: &Value<'_>, settings: Settings) -> RowError {
        let Some(number) = as_number(value) else {
            return self.misfit(value);
        };
        let cause = why_number_is_no_time(&number, self.field.kind, settings);
        self.misfit_because(value, &cause)
    }

    /// The error for a timestamp that is more precise than a microsecond.
    fn too_precise(&self, value: &Value<'_>) -> RowError {
        let cause = format!(
            "Delta stores microseconds; to cut off finer digits, give the column the \
             metadata \"{TRUNCATE}\": true"
        );
        self.misfit_because(value, &cause)
    }

    /// The error for a timestamp without a zone, in a column that needs a zone.
    fn missing_zone(&self, value: &Value<'_>) -> RowError {
        let cause = "it has no zone; add one, such as Z or +01:00, or use the type timestamp_ntz";
        self.misfit_because(value, cause)
    }

    fn push_as_json(&mut self, value: &Value<'_>, room: &mut Room) -> Result<(), RowError> {
        if let Some(part) = value.find(&Value::lacks_json) {
            return Err(RowError::new(format!(
                "{} has no form in JSON; convert it first",
                describe(part)
            )));
        }
        let mut text = Vec::new();
        value.write_json(&mut text);
        self.push_bytes(&text, room)
    }

    /// Adds a frame's value to a column of JSON. A string in a frame must already be JSON text,
    /// because consumers receive the column in that form too.
    pub(crate) fn push_json_of_frame(
        &mut self,
        value: &Value<'_>,
        room: &mut Room,
    ) -> Result<(), RowError> {
        let problem = match value {
            Value::Text(text) if json::is_valid(text) => {
                return self.push_bytes(text.as_bytes(), room);
            }
            Value::Text(_) => format!("{} is not JSON", describe(value)),
            _ if value.find(&has_null_field).is_some() => {
                "the frame has a struct here, whose null may be a missing key or a null value"
                    .to_owned()
            }
            _ => return self.push(value, room),
        };
        Err(RowError::new(format!(
            "{problem}; give the frame each value as JSON text, or send the rows singly"
        )))
    }

    fn misfit_because(&self, value: &Value<'_>, cause: &str) -> RowError {
        RowError::new(format!(
            "{} doesn't fit the type {}: {cause}",
            describe(value),
            self.field.kind
        ))
    }
}

/// Converts text to a date or timestamp, and a number too if the column has `s3mq.epoch`. Returns
/// any other value unchanged.
fn read_time<'a>(
    value: &Value<'a>,
    kind: Kind,
    settings: Settings,
) -> Result<Value<'a>, TimeError> {
    if let Some(power) = settings.epoch
        && let Some(number) = as_number(value)
    {
        return time_since_1970(&number, power, kind);
    }
    match value {
        Value::Text(text) => parse_any_spelling(text),
        _ => Ok(value.clone()),
    }
}

/// Returns the number in a value, which may be in quotes; `None` if the value isn't a number.
fn as_number<'a>(value: &'a Value<'a>) -> Option<Value<'a>> {
    match value {
        Value::Text(text) => json::number(text),
        Value::Integer(_) | Value::Float(_) | Value::Double(_) | Value::Number(_) => {
            Some(value.clone())
        }
        _ => None,
    }
}

/// Reads a number as a time since 1970, in units of 10^`power` nanoseconds.
fn time_since_1970(number: &Value<'_>, power: u8, kind: Kind) -> Result<Value<'static>, TimeError> {
    let nanos = number::nanos(number, power).ok_or(TimeError::Invalid)?;
    if !EPOCH_NANOS.contains(&nanos) {
        return Err(TimeError::Invalid);
    }
    if kind == Kind::Timestamp {
        Ok(Value::Timestamp { nanos })
    } else {
        Ok(Value::TimestampNtz { nanos })
    }
}

/// Parses a date or time in ISO 8601 or, failing that, in another spelling.
fn parse_any_spelling(text: &str) -> Result<Value<'static>, TimeError> {
    match time::parse(text) {
        Some(time) => Ok(time),
        None => time::spellings::parse(text),
    }
}

/// Explains why a column of dates or times has refused a number.
fn why_number_is_no_time(number: &Value<'_>, kind: Kind, settings: Settings) -> String {
    match (settings.epoch, kind) {
        (None, Kind::Date) if spells_date(number) => {
            "it is a number; put it in quotes to have it read as year, month and day".to_owned()
        }
        (None, _) => format!(
            r#"a number needs its unit in the column's metadata, such as "{EPOCH}": "seconds""#
        ),
        (Some(_), Kind::Date) => format!(
            "in the unit of its {EPOCH}, the number is not a midnight in the years 1 to 9999"
        ),
        (Some(_), _) => {
            format!("in the unit of its {EPOCH}, the number is outside the years 1 to 9999")
        }
    }
}

fn has_null_field(value: &Value<'_>) -> bool {
    let Value::Struct(fields) = value else {
        return false;
    };
    fields.iter().any(|(_, value)| *value == Value::Null)
}

/// Whether a number, such as 20260314, would be read as a date if it were in quotes.
fn spells_date(number: &Value<'_>) -> bool {
    let mut digits = Vec::new();
    number.write_json(&mut digits);
    let text = String::from_utf8_lossy(&digits);
    matches!(parse_any_spelling(&text), Ok(Value::Date { .. }))
}
