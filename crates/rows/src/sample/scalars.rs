//! The types that hold all of a field's single values exactly, and the choice among them.

use super::shape::MIXED;
use crate::number::Digits;
use crate::schema::Kind;
use crate::schema::settings::{EPOCH, TRUNCATE, UNITS};
use crate::value::Value;
use crate::{json, number, time};

const BOOLEAN: u16 = 1;
const DATE: u16 = 1 << 1;
const TIMESTAMP: u16 = 1 << 2;
const TIMESTAMP_NTZ: u16 = 1 << 3;
const STRING: u16 = 1 << 4;
const BINARY: u16 = 1 << 5;
const LONG: u16 = 1 << 6;
const DOUBLE: u16 = 1 << 7;
const DECIMAL: u16 = 1 << 8;
/// Any number, even if no type holds it.
const NUMBER: u16 = 1 << 9;

const MAX_PRECISION: u8 = 38;
/// The seconds since 1970 of the years 2000 to 2099.
const LIKELY_SECONDS: std::ops::Range<f64> = 946_684_800.0..4_102_444_800.0;

#[derive(Debug, Default)]
pub(super) struct Scalars {
    /// A bit for each type that holds all values.
    types: u16,
    /// The most digits of a number before its point, and after it.
    whole_digits: i64,
    scale: i64,
    /// The index in [`UNITS`] of the unit in which all values would be likely times.
    unit: Option<usize>,
    /// Whether a time, or a number as such a time, is no whole number of microseconds.
    has_finer_digits: bool,
    /// Whether a text that would fit as a time may be meant as something else.
    has_unusual_time: bool,
}

pub(super) struct Choice {
    pub kind: Kind,
    pub setting: Option<&'static str>,
    pub remark: Option<String>,
}

impl Scalars {
    pub(super) fn of(value: &Value<'_>) -> Self {
        let only = |types| Self {
            types,
            ..Self::default()
        };
        let of_time = |types, nanos: &i128| match i64::try_from(nanos.div_euclid(1000)) {
            Ok(_) => Self {
                has_finer_digits: nanos % 1000 != 0,
                ..only(types)
            },
            Err(_) => only(0),
        };
        match value {
            Value::Boolean(_) => only(BOOLEAN),
            Value::Bytes(_) => only(BINARY),
            Value::Uuid(_) => only(STRING),
            Value::Date { .. } => only(DATE),
            Value::Timestamp { nanos } => of_time(TIMESTAMP, nanos),
            Value::TimestampNtz { nanos } => of_time(TIMESTAMP_NTZ, nanos),
            Value::Text(_) if number::double(value).is_some() => only(STRING | DOUBLE),
            Value::Text(text) => match (json::number(text), as_time(text).as_ref().map(Self::of)) {
                // Digits in quotes may be an identifier.
                (Some(number), _) => Self {
                    types: STRING,
                    ..Self::of(&number)
                },
                (_, Some(time)) => Self {
                    types: STRING | time.types,
                    has_unusual_time: !is_usual_time(text),
                    ..time
                },
                _ => only(STRING),
            },
            Value::Integer(integer) => {
                let long = if i64::try_from(*integer).is_ok() {
                    LONG
                } else {
                    0
                };
                let double = if integer.unsigned_abs() <= 1 << f64::MANTISSA_DIGITS {
                    DOUBLE
                } else {
                    0
                };
                Self::of_number(value, long | double)
            }
            Value::Float(_) | Value::Double(_) => Self::of_number(value, DOUBLE),
            _ => Self::of_number(value, 0),
        }
    }

    fn of_number(value: &Value<'_>, types: u16) -> Self {
        let Some(Digits {
            significant, point, ..
        }) = Digits::of(value)
        else {
            return Self {
                types: types | NUMBER,
                ..Self::default()
            };
        };
        let (double, scale) = (
            number::double(value).unwrap_or(0.0),
            significant.len() as i64 - point,
        );
        let is_likely = |&(_, power): &(_, u8)| {
            LIKELY_SECONDS.contains(&(double / 10f64.powi(9 - i32::from(power))))
        };
        let unit = UNITS.iter().position(is_likely);
        // A decimal such as 12.50 shows its scale by its zeros.
        let written = match value {
            Value::Number(text) if !text.contains(['e', 'E']) => {
                text.split_once('.').map_or(0, |it| it.1.len())
            }
            _ => 0,
        };
        Self {
            types: types | NUMBER | DECIMAL,
            whole_digits: point.max(0),
            scale: scale.max(written as i64),
            unit,
            has_unusual_time: false,
            has_finer_digits: unit.is_some_and(|unit| scale + 3 > UNITS[unit].1.into()),
        }
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.types &= other.types;
        self.whole_digits = self.whole_digits.max(other.whole_digits);
        self.scale = self.scale.max(other.scale);
        self.unit = self.unit.filter(|_| self.unit == other.unit);
        self.has_unusual_time |= other.has_unusual_time;
        self.has_finer_digits |= other.has_finer_digits;
    }

    /// The closest type, or why there is none.
    pub(super) fn choose(&self, path: &str) -> Result<Choice, &'static str> {
        let fits = |types| self.types & types != 0;
        let time = if fits(TIMESTAMP_NTZ) {
            Kind::TimestampNtz
        } else {
            Kind::Timestamp
        };
        let (mut setting, mut remark) = (None, None);
        let kind = match fits(TIMESTAMP | TIMESTAMP_NTZ) {
            true if self.has_finer_digits && fits(STRING) => {
                remark = Some(format!(
                    r#"has times finer than microseconds, so it is a string; to cut them off, give it the type {time} and the metadata {{"{TRUNCATE}": true}}"#
                ));
                Kind::String
            }
            true if self.has_finer_digits => {
                remark = Some(format!(
                    "has times finer than microseconds, which its {TRUNCATE} cuts off"
                ));
                setting = Some(TRUNCATE);
                time
            }
            true if self.has_unusual_time && fits(STRING) => {
                remark = Some(format!(
                    "is a string, but looks like times; if so, give it the type {time}"
                ));
                Kind::String
            }
            true => time,
            _ if fits(DATE) => Kind::Date,
            _ if fits(STRING) => Kind::String,
            _ if fits(BINARY) => Kind::Binary,
            _ if fits(BOOLEAN) => Kind::Boolean,
            _ if fits(LONG) => Kind::Long,
            _ if fits(DOUBLE) => Kind::Double,
            _ if fits(DECIMAL) && self.whole_digits + self.scale <= MAX_PRECISION.into() => {
                let kind = Kind::Decimal {
                    precision: MAX_PRECISION,
                    scale: self.scale as u8,
                };
                remark = Some(format!(
                    "is a {kind}, which keeps its digits but refuses more after the point"
                ));
                kind
            }
            _ if fits(NUMBER) => return Err("has numbers that no single type holds exactly"),
            _ => return Err(MIXED),
        };
        if let Some(unit) = self
            .unit
            .filter(|_| !is_identifier(path))
            .map(|unit| UNITS[unit].0)
        {
            let truncate = if self.has_finer_digits {
                format!(r#", "{TRUNCATE}": true"#)
            } else {
                String::new()
            };
            remark = Some(format!(
                r#"is a {kind}, but looks like times; if so, give it the type timestamp and the metadata {{"{EPOCH}": "{unit}"{truncate}}}"#
            ));
        }
        Ok(Choice {
            kind,
            setting,
            remark,
        })
    }
}

/// A date alone counts only as `2026-03-14`, since `2026.3.14` may be a version and `12345-03-14` a
/// part's number.
fn as_time(text: &str) -> Option<Value<'static>> {
    let is_time = |value: &Value<'_>| !matches!(value, Value::Date { .. });
    let usual =
        time::parse(text).filter(|value| is_time(value) || text.len() == "2026-03-14".len());
    usual.or_else(|| time::spellings::parse(text).ok().filter(is_time))
}

/// Whether a text is ISO 8601 with seconds. Other spellings are doubtful: converting them would
/// lose the name of a zone, and `2026-03-14 09:00-17:00` may be a work shift.
fn is_usual_time(text: &str) -> bool {
    let has_seconds = text.as_bytes().get("2026-03-14T09:30".len()) == Some(&b':');
    has_seconds
        && text.matches(':').count() <= 3
        && time::parse(text.trim_end_matches(" UTC")).is_some()
}

fn is_identifier(path: &str) -> bool {
    path == "id"
        || [".id", "_id", "Id", "ID"]
            .iter()
            .any(|end| path.ends_with(end))
}
