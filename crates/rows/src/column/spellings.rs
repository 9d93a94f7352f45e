//! Values that fit a column although they aren't in its own form: numbers in quotes, other
//! spellings of times, and what the column's [`Settings`] allow. These are tried only once the
//! column's own form has failed, so they cost that form nothing.

use super::{Column, describe};
use crate::error::RowError;
use crate::room::Room;
use crate::schema::Kind;
use crate::schema::settings::{EPOCH, Settings, TRUNCATE};
use crate::value::{Value, uuid_text};
use crate::{json, number, time};

/// The years 1 to 9999. A number beyond them has a finer unit than its column says.
const EPOCH_NANOS: std::ops::Range<i128> =
    -719_162 * time::NANOS_PER_DAY..2_932_897 * time::NANOS_PER_DAY;

impl Column {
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
                None if number::parse_scaled(text, 9).is_some() => Err(self.misfit_since(
                    value,
                    "JSON spells no number like that, so it may be an identifier",
                )),
                None => Err(self.misfit(value)),
            },
            _ => Err(self.misfit(value)),
        }
    }

    fn push_time(&mut self, value: &Value<'_>, settings: Settings) -> Result<(), RowError> {
        let kind = self.field.kind;
        let number = match value {
            Value::Text(text) => json::number(text),
            Value::Integer(_) | Value::Float(_) | Value::Double(_) | Value::Number(_) => {
                Some(value.clone())
            }
            _ => None,
        };
        let time = match (number.as_ref().zip(settings.epoch), value) {
            (Some((number, power)), _) => {
                match number::nanos(number, power).filter(|nanos| EPOCH_NANOS.contains(nanos)) {
                    Some(nanos) if kind == Kind::Timestamp => Ok(Value::Timestamp { nanos }),
                    nanos => nanos.map(|nanos| Value::TimestampNtz { nanos }).ok_or(None),
                }
            }
            (None, Value::Text(text)) => {
                time::parse(text).map_or_else(|| time::spellings::parse(text), Ok)
            }
            (None, _) => Ok(value.clone()),
        };
        let fits = match (kind, time) {
            (_, Err(Some(cause))) => return Err(self.misfit_since(value, cause)),
            (Kind::Date, Ok(time)) => self.push_fixed(time::days(&time)),
            (Kind::Timestamp, Ok(Value::Timestamp { nanos }))
            | (Kind::TimestampNtz, Ok(Value::TimestampNtz { nanos })) => {
                if !settings.truncates && nanos % 1000 != 0 {
                    let cause = format!(
                        r#"Delta stores microseconds; to cut off finer digits, give the column the metadata "{TRUNCATE}": true"#
                    );
                    return Err(self.misfit_since(value, &cause));
                }
                self.push_fixed(i64::try_from(nanos.div_euclid(1000)).ok())
            }
            (Kind::Timestamp, Ok(Value::TimestampNtz { .. })) => {
                let cause =
                    "it has no zone; add one, such as Z or +01:00, or use the type timestamp_ntz";
                return Err(self.misfit_since(value, cause));
            }
            (Kind::TimestampNtz, Ok(date)) => self.push_fixed(time::micros(&date, false)),
            _ => false,
        };
        let cause = match (number, settings.epoch) {
            _ if fits => return Ok(()),
            (None, _) => return Err(self.misfit(value)),
            (Some(number), None) if kind == Kind::Date && spells_date(&number) => {
                "it is a number; put it in quotes to have it read as year, month and day".to_owned()
            }
            (_, None) => {
                format!(
                    r#"a number needs its unit in the column's metadata, such as "{EPOCH}": "seconds""#
                )
            }
            _ if kind == Kind::Date => {
                format!(
                    "in the unit of its {EPOCH}, the number is not a midnight in the years 1 to 9999"
                )
            }
            _ => format!("in the unit of its {EPOCH}, the number is outside the years 1 to 9999"),
        };
        Err(self.misfit_since(value, &cause))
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

    /// Adds a frame's value to a column of JSON. In a frame, a string is JSON already, as it is in
    /// the batches of consumers.
    pub(crate) fn push_json_of_frame(
        &mut self,
        value: &Value<'_>,
        room: &mut Room,
    ) -> Result<(), RowError> {
        let has_null_field = |value: &Value<'_>| matches!(value, Value::Struct(fields) if fields.iter().any(|it| it.1 == Value::Null));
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

    fn misfit_since(&self, value: &Value<'_>, cause: &str) -> RowError {
        RowError::new(format!(
            "{} doesn't fit the type {}: {cause}",
            describe(value),
            self.field.kind
        ))
    }
}

/// Whether a number, such as 20260314, would be read as a date if it were in quotes.
fn spells_date(number: &Value<'_>) -> bool {
    let mut digits = Vec::new();
    number.write_json(&mut digits);
    let text = String::from_utf8_lossy(&digits);
    matches!(
        time::parse(&text).or_else(|| time::spellings::parse(&text).ok()),
        Some(Value::Date { .. })
    )
}
