//! Tracks which primitive types hold all values of a field exactly, and chooses one of those types.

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
/// This bit is set for every number, even if no Delta type can hold the number exactly.
const NUMBER: u16 = 1 << 9;

const MAX_PRECISION: u8 = 38;
/// The years 2000 to 2099, in Unix seconds. A number in this range may be a timestamp.
const LIKELY_SECONDS: std::ops::Range<f64> = 946_684_800.0..4_102_444_800.0;

#[derive(Debug, Default)]
pub(super) struct Scalars {
    /// A bit set of the types that can hold every value seen so far.
    types: u16,
    /// The most digits that any number has before its decimal point.
    whole_digits: i64,
    /// The most digits that any number has after its decimal point.
    scale: i64,
    /// If all values look like Unix timestamps in the same unit, the index of that unit in
    /// [`UNITS`].
    unit: Option<usize>,
    /// Whether any value is more precise than a microsecond. Numbers count as timestamps in `unit`.
    has_finer_digits: bool,
    /// Whether any text parses as a timestamp, but has such an unusual format that it may mean
    /// something else.
    has_unusual_time: bool,
}

/// An inferred type, with the metadata key that it needs and a remark on what the user should
/// check.
pub(super) struct Choice {
    pub kind: Kind,
    pub setting: Option<&'static str>,
    pub remark: Option<String>,
}

/// No primitive type holds all values of a field.
pub(super) struct NoCommonType {
    /// The reason for the user, which completes the sentence "the field ...".
    pub cause: &'static str,
}

impl Choice {
    fn certain(kind: Kind) -> Self {
        Self {
            kind,
            setting: None,
            remark: None,
        }
    }

    fn doubtful(kind: Kind, remark: String) -> Self {
        Self {
            kind,
            setting: None,
            remark: Some(remark),
        }
    }
}

impl Scalars {
    pub(super) fn of(value: &Value<'_>) -> Self {
        match value {
            Value::Boolean(_) => Self::only(BOOLEAN),
            Value::Bytes(_) => Self::only(BINARY),
            Value::Uuid(_) => Self::only(STRING),
            Value::Date { .. } => Self::only(DATE),
            Value::Timestamp { nanos } => Self::of_time(*nanos, TIMESTAMP),
            Value::TimestampNtz { nanos } => Self::of_time(*nanos, TIMESTAMP_NTZ),
            Value::Text(_) if number::double(value).is_some() => Self::only(STRING | DOUBLE),
            Value::Text(text) => Self::of_text(text),
            Value::Integer(integer) => {
                let mut types = 0;
                if i64::try_from(*integer).is_ok() {
                    types |= LONG;
                }
                if integer.unsigned_abs() <= 1 << f64::MANTISSA_DIGITS {
                    types |= DOUBLE;
                }
                Self::of_number(value, types)
            }
            Value::Float(_) | Value::Double(_) => Self::of_number(value, DOUBLE),
            _ => Self::of_number(value, 0),
        }
    }

    fn only(types: u16) -> Self {
        Self {
            types,
            ..Self::default()
        }
    }

    fn of_time(nanos: i128, types: u16) -> Self {
        // No type holds a time whose microseconds exceed 64 bits.
        if i64::try_from(nanos.div_euclid(1000)).is_err() {
            return Self::default();
        }
        Self {
            has_finer_digits: nanos % 1000 != 0,
            ..Self::only(types)
        }
    }

    fn of_text(text: &str) -> Self {
        if let Some(number) = json::number(text) {
            // Digits in quotes stay a string, because they may be an identifier.
            return Self {
                types: STRING,
                ..Self::of(&number)
            };
        }
        let Some(time) = as_time(text) else {
            return Self::only(STRING);
        };
        let time = Self::of(&time);
        Self {
            types: STRING | time.types,
            has_unusual_time: !is_usual_time(text),
            ..time
        }
    }

    fn of_number(value: &Value<'_>, types: u16) -> Self {
        let Some(Digits {
            significant, point, ..
        }) = Digits::of(value)
        else {
            return Self::only(types | NUMBER);
        };
        let double = number::double(value).unwrap_or(0.0);
        let scale = significant.len() as i64 - point;
        let unit = UNITS.iter().position(|unit| {
            let seconds = double / 10f64.powi(9 - i32::from(unit.power));
            LIKELY_SECONDS.contains(&seconds)
        });

        // Trailing zeros count towards the scale, so 12.50 has a scale of 2.
        let written = match value {
            Value::Number(text) if !text.contains(['e', 'E']) => text
                .split_once('.')
                .map_or(0, |(_, fraction)| fraction.len()),
            _ => 0,
        };
        Self {
            types: types | NUMBER | DECIMAL,
            whole_digits: point.max(0),
            scale: scale.max(written as i64),
            unit,
            has_unusual_time: false,
            // The last digit is worth 10^(power - scale) ns, and a microsecond is 10^3 ns.
            has_finer_digits: unit.is_some_and(|unit| scale + 3 > UNITS[unit].power.into()),
        }
    }

    pub(super) fn merge(&mut self, other: &Self) {
        self.types &= other.types;
        self.whole_digits = self.whole_digits.max(other.whole_digits);
        self.scale = self.scale.max(other.scale);
        if self.unit != other.unit {
            self.unit = None;
        }
        self.has_unusual_time |= other.has_unusual_time;
        self.has_finer_digits |= other.has_finer_digits;
    }

    /// Chooses the most specific type that holds all values.
    pub(super) fn choose(&self, path: &str) -> Result<Choice, NoCommonType> {
        let mut choice = self.closest_type()?;
        if let Some(unit) = self.unit
            && !is_identifier(path)
        {
            let kind = choice.kind;
            let unit = UNITS[unit].name;
            let truncate = if self.has_finer_digits {
                format!(r#", "{TRUNCATE}": true"#)
            } else {
                String::new()
            };
            choice.remark = Some(format!(
                "is a {kind}, but looks like times; if so, give it the type timestamp and the \
                 metadata {{\"{EPOCH}\": \"{unit}\"{truncate}}}"
            ));
        }
        Ok(choice)
    }

    /// Whether any type in the bit set `types` can hold all values.
    fn fits(&self, types: u16) -> bool {
        self.types & types != 0
    }

    fn closest_type(&self) -> Result<Choice, NoCommonType> {
        if self.fits(TIMESTAMP | TIMESTAMP_NTZ) {
            return Ok(self.type_for_times());
        }

        let by_preference = [
            (DATE, Kind::Date),
            (STRING, Kind::String),
            (BINARY, Kind::Binary),
            (BOOLEAN, Kind::Boolean),
            (LONG, Kind::Long),
            (DOUBLE, Kind::Double),
        ];
        for (bit, kind) in by_preference {
            if self.fits(bit) {
                return Ok(Choice::certain(kind));
            }
        }

        if self.fits(DECIMAL) && self.whole_digits + self.scale <= MAX_PRECISION.into() {
            let kind = Kind::Decimal {
                precision: MAX_PRECISION,
                scale: self.scale as u8,
            };
            let remark =
                format!("is a {kind}, which keeps its digits but refuses more after the point");
            return Ok(Choice::doubtful(kind, remark));
        }
        if self.fits(NUMBER) {
            return Err(NoCommonType {
                cause: "has numbers that no single type holds exactly",
            });
        }
        Err(NoCommonType { cause: MIXED })
    }

    /// Chooses a type for values that all parse as timestamps. Texts stay strings if converting
    /// them might lose information.
    fn type_for_times(&self) -> Choice {
        let time = if self.fits(TIMESTAMP_NTZ) {
            Kind::TimestampNtz
        } else {
            Kind::Timestamp
        };
        if self.has_finer_digits && self.fits(STRING) {
            let remark = format!(
                "has times finer than microseconds, so it is a string; to cut them off, give it \
                 the type {time} and the metadata {{\"{TRUNCATE}\": true}}"
            );
            return Choice::doubtful(Kind::String, remark);
        }
        if self.has_finer_digits {
            let remark =
                format!("has times finer than microseconds, which its {TRUNCATE} cuts off");
            return Choice {
                setting: Some(TRUNCATE),
                ..Choice::doubtful(time, remark)
            };
        }
        if self.has_unusual_time && self.fits(STRING) {
            let remark =
                format!("is a string, but looks like times; if so, give it the type {time}");
            return Choice::doubtful(Kind::String, remark);
        }
        Choice::certain(time)
    }
}

/// Parses a text that looks like a date or time. A date without a time must have the form
/// `2026-03-14`, since `2026.3.14` may be a version and `12345-03-14` a part number.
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
