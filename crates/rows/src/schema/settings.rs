//! A column's settings, which are the `s3mq.` keys of its metadata. They affect producers, and
//! consumers only need to know the columns of JSON.

use serde_json::{Value as Json, json};

use super::{Field, Kind, Schema};
use crate::error::{SchemaError, excerpt};

pub(crate) const PREFIX: &str = "s3mq.";
pub(crate) const EPOCH: &str = "s3mq.epoch";
pub(crate) const JSON: &str = "s3mq.json";
pub(crate) const TRUNCATE: &str = "s3mq.truncate";

/// A unit of `s3mq.epoch`.
pub(crate) struct Unit {
    pub name: &'static str,
    /// The power of ten that turns the unit into nanoseconds.
    pub power: u8,
}

pub(crate) const UNITS: [Unit; 4] = [
    Unit {
        name: "seconds",
        power: 9,
    },
    Unit {
        name: "milliseconds",
        power: 6,
    },
    Unit {
        name: "microseconds",
        power: 3,
    },
    Unit {
        name: "nanoseconds",
        power: 0,
    },
];

/// The settings of a field. Delta has no metadata for an array's elements or a map's values, so
/// they inherit the settings of their field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Settings {
    /// If numbers are read as times since 1970, this is the [`Unit::power`] of their unit.
    pub epoch: Option<u8>,
    /// Whether the column accepts values of any type, and stores them as JSON text.
    pub is_json: bool,
    /// Whether timestamps are truncated to microseconds.
    pub truncates: bool,
}

/// Why a field's settings are refused. The message completes the sentence "the column ...".
#[derive(Debug, thiserror::Error)]
pub(super) enum SettingError {
    #[error("has `{}` for {key}; write {expected}", excerpt(.value))]
    InvalidValue {
        key: String,
        value: String,
        expected: &'static str,
    },
    #[error("has the unknown setting {}; use {EPOCH}, {JSON} or {TRUNCATE}", excerpt(.0))]
    UnknownKey(String),
    #[error("has {key}, so its type must be {needed}, not {kind}")]
    WrongType {
        key: &'static str,
        needed: &'static str,
        kind: Kind,
    },
}

impl Settings {
    /// Reads the settings from a field's metadata.
    pub(super) fn read(metadata: &Json) -> Result<Self, SettingError> {
        let mut settings = Self::default();
        for (key, value) in metadata.as_object().into_iter().flatten() {
            // Accept `"true"` as well as `true`, because Arrow's metadata has only strings.
            let text = match value.as_str() {
                Some(text) => text.to_ascii_lowercase(),
                None => value.to_string(),
            };
            let wrong = |expected| SettingError::InvalidValue {
                key: key.clone(),
                value: text.clone(),
                expected,
            };
            match key.as_str() {
                EPOCH => {
                    let Some(unit) = UNITS.iter().find(|unit| unit.name == text) else {
                        return Err(wrong("seconds, milliseconds, microseconds or nanoseconds"));
                    };
                    settings.epoch = Some(unit.power);
                }
                JSON => settings.is_json = text.parse().map_err(|_| wrong("true or false"))?,
                TRUNCATE => {
                    settings.truncates = text.parse().map_err(|_| wrong("true or false"))?
                }
                _ if key.starts_with(PREFIX) => {
                    return Err(SettingError::UnknownKey(key.clone()));
                }
                _ => {}
            }
        }
        Ok(settings)
    }

    /// Reads the one setting that consumers need. They ignore all others, even invalid ones.
    pub(super) fn read_for_consumers(metadata: &Json) -> Self {
        let only_json = json!({ JSON: metadata.get(JSON) });
        Self::read(&only_json).unwrap_or_default()
    }

    /// Returns the settings that apply to a field of type `kind`. A list or a map gets the
    /// defaults, because the settings apply to its values instead. Fails if a setting makes no
    /// sense for the type.
    pub(super) fn of(self, kind: Kind) -> Result<Self, SettingError> {
        let is_time = matches!(kind, Kind::Timestamp | Kind::TimestampNtz);
        let (key, needed) = match kind {
            Kind::List | Kind::Map => return Ok(Self::default()),
            _ if self.is_json && kind != Kind::String => (JSON, "string"),
            _ if self.truncates && !is_time => (TRUNCATE, "timestamp or timestamp_ntz"),
            _ if self.epoch.is_some() && !is_time && kind != Kind::Date => {
                (EPOCH, "timestamp, timestamp_ntz or date")
            }
            _ => return Ok(self),
        };
        Err(SettingError::WrongType { key, needed, kind })
    }
}

impl Schema {
    /// Checks that this table has the `s3mq.` settings that `given` declares for the same columns.
    /// Producers follow the table's settings, so a setting that only `given` has would be ignored.
    pub fn check_settings(&self, given: &Self) -> Result<(), SchemaError> {
        check(&self.root, &given.root, "")
    }
}

fn check(table: &Field, given: &Field, path: &str) -> Result<(), SchemaError> {
    let own = table.settings;
    let wanted = given.settings;
    let differences = [
        (EPOCH, wanted.epoch.is_some() && wanted.epoch != own.epoch),
        (JSON, wanted.is_json && !own.is_json),
        (TRUNCATE, wanted.truncates && !own.truncates),
    ];
    if let Some((key, _)) = differences.iter().find(|(_, differs)| *differs) {
        let remedy = "remove it from your schema, or use a new table";
        return Err(SchemaError::column(
            path,
            format!("lacks your schema's {key} in the table; {remedy}"),
        ));
    }

    for child in &given.children {
        if let Some(of_table) = table.child(child.name()) {
            check(of_table, child, &super::join(path, child.name()))?;
        }
    }
    Ok(())
}
