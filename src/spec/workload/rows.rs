//! The user's records as rows of a table.

use std::io::Write;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::{Value, json};

use super::Records;
use s3mq_queue::Schema;
use s3mq_queue::measure::{Batch, DataFormat};
use s3mq_queue::rows::{RowBuilder, RowError, SchemaError, Stats};

const DUE_US: &str = "due_us";
const KEY: &str = "key";
/// The largest schema of a bench. A child process gets its role, with the schema, in one
/// environment variable, which Linux limits to 128 KiB.
const MAX_SCHEMA_BYTES: usize = 96 << 10;

/// A table whose messages are rows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct RowTable {
    /// The table's columns in Delta's JSON form: the user's, then `due_us`, and `key` if keys
    /// are drawn.
    #[serde(serialize_with = "to_json", deserialize_with = "from_json")]
    #[schemars(with = "Value")]
    pub(crate) schema: Schema,
    /// The column with the keys; `None` if messages have none.
    pub(crate) key: Option<String>,
}

/// The rows of a run, with the sizes that its files and its bill depend on.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct RowsInfo {
    #[serde(flatten)]
    pub(crate) table: RowTable,
    /// The mean size of a row in memory, in bytes. This size decides when a data file is full, and
    /// `data_bytes` counts it.
    pub(crate) mean_bytes: f64,
    /// The approximate size of a data file without its rows, in bytes.
    pub(crate) footer_bytes: u64,
    /// About the size of a data file's statistics in the log and in each checkpoint, in bytes.
    pub(crate) statistics_bytes: u64,
}

/// Why a bench can't use a schema file, or can't make rows of a file of records.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RowTableError {
    #[error(transparent)]
    Schema(#[from] SchemaError),
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    #[error("it has no fields")]
    NoFields,
    #[error("the column `{name}` is needed for {purpose}; rename it")]
    ReservedColumn { name: String, purpose: &'static str },
    #[error("it is larger than {} KiB; leave columns or comments out", MAX_SCHEMA_BYTES >> 10)]
    SchemaTooLarge,
    #[error("record {number} doesn't fit --schema: {error}")]
    BadRecord { number: usize, error: RowError },
    #[error("{0}")]
    Encoding(String),
}

/// Which column has the keys of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum KeyColumn<'a> {
    /// A further column, for `--keys`.
    Added,
    /// One of the user's columns, for `--key`.
    Given(&'a str),
    Omitted,
}

impl RowTable {
    /// Builds a table from a user's schema file. The columns for due times and keys are added, and
    /// are the same as in a table whose messages are plain bytes.
    pub(crate) fn new(schema: &str, key_column: KeyColumn) -> Result<Self, RowTableError> {
        let given = Schema::from_json(schema)?;
        given.check_new_table()?;

        let mut schema = as_value(&given)?;
        let Some(fields) = schema["fields"].as_array_mut() else {
            return Err(RowTableError::NoFields);
        };
        add_column(fields, DUE_US, "long", "due times")?;
        let key = match key_column {
            KeyColumn::Added => {
                add_column(fields, KEY, "string", "--keys")?;
                Some(KEY.to_owned())
            }
            KeyColumn::Given(name) => {
                given.check_key(name)?;
                Some(name.to_owned())
            }
            KeyColumn::Omitted => None,
        };

        Ok(Self {
            schema: Schema::from_json(schema.to_string())?,
            key,
        })
    }

    /// The column with the keys, if it is one of the user's own.
    pub(crate) fn given_key(&self) -> Option<&str> {
        let key = self.key.as_deref()?;
        self.given_columns().find(|column| *column == key)
    }

    /// Checks that the schema is small enough to be passed to a child process.
    pub(crate) fn check_size_for_child(&self) -> Result<(), RowTableError> {
        if self.schema.to_json().len() > MAX_SCHEMA_BYTES {
            return Err(RowTableError::SchemaTooLarge);
        }
        Ok(())
    }

    /// The names of the user's own columns.
    fn given_columns(&self) -> impl Iterator<Item = &str> {
        self.schema
            .arrow()
            .fields()
            .iter()
            .map(|field| field.name().as_str())
            .take_while(|name| *name != DUE_US)
    }

    /// An empty batch for this table's rows.
    pub(crate) fn batch(&self) -> Batch {
        Batch::with_schema(&self.schema)
    }

    /// Checks that each record can be [pushed](Self::push), and measures the rows.
    pub(crate) fn check(&self, records: &Records) -> Result<RowsInfo, RowTableError> {
        const BATCH_BYTES: usize = 1 << 20;
        let mut rows = RowBuilder::new(&self.schema);
        let mut statistics = Stats::new(&self.schema);
        let mut bytes = 0;
        for number in 1..=records.count() {
            rows.set_room(Batch::MAX_BYTES);
            let index = number as u64 - 1;
            let json = self.sample(records.message_at(index), index);
            rows.push_json(&json)
                .map_err(|error| RowTableError::BadRecord { number, error })?;
            if rows.bytes() > BATCH_BYTES || number == records.count() {
                bytes += rows.bytes();
                statistics.add(&rows.finish());
            }
        }

        Ok(RowsInfo {
            table: self.clone(),
            mean_bytes: bytes as f64 / records.count() as f64,
            footer_bytes: self.footer_bytes(records)?,
            statistics_bytes: statistics.to_json().len() as u64,
        })
    }

    /// Estimates the size of a data file without its rows, from a file with only the first record.
    fn footer_bytes(&self, records: &Records) -> Result<u64, RowTableError> {
        let mut batch = self.batch();
        batch
            .try_push(&self.sample(records.message_at(0), 0))
            .map_err(|error| RowTableError::Encoding(error.to_string()))?;
        let row_bytes = batch.bytes() as u64;
        let file_bytes = batch
            .file_bytes(DataFormat::default())
            .map_err(RowTableError::Encoding)?;
        Ok(file_bytes.saturating_sub(row_bytes))
    }

    /// Adds a record's JSON object as a row. The record is parsed each time it is sent, as it would
    /// be in a program that sends JSON.
    pub(crate) fn push(
        &self,
        batch: &mut Batch,
        record: &[u8],
        due_us: i64,
        key: Option<u32>,
    ) -> Result<(), RowError> {
        batch.try_push(&row_json(record, due_us, key))
    }

    /// The JSON of a record's row, if it is message `number`, with a made-up due time and key.
    pub(super) fn sample(&self, record: &[u8], number: u64) -> Vec<u8> {
        const START_US: i64 = 1_800_000_000_000_000;
        let due_us = START_US + 100 * number as i64;
        let has_added_key = self.key.is_some() && self.given_key().is_none();
        let key = has_added_key.then_some(1);
        row_json(record, due_us, key)
    }
}

/// Adds a nullable column that a bench needs for `purpose`. Fails if the user has taken its name.
fn add_column(
    fields: &mut Vec<Value>,
    name: &str,
    data_type: &str,
    purpose: &'static str,
) -> Result<(), RowTableError> {
    let mut names = fields.iter().filter_map(|field| field["name"].as_str());
    if let Some(taken) = names.find(|other| other.eq_ignore_ascii_case(name)) {
        return Err(RowTableError::ReservedColumn {
            name: taken.to_owned(),
            purpose,
        });
    }
    fields.push(json!({ "name": name, "type": data_type, "nullable": true, "metadata": {} }));
    Ok(())
}

/// A record's JSON object with the fields that a bench adds.
fn row_json(record: &[u8], due_us: i64, key: Option<u32>) -> Vec<u8> {
    let Some(fields) = record.trim_ascii_end().strip_suffix(b"}") else {
        // The record isn't a JSON object. Return it unchanged, so that the parser reports the
        // error.
        return record.to_vec();
    };
    let mut row = Vec::with_capacity(record.len() + 64);
    row.extend_from_slice(fields);
    let is_empty_object = fields.trim_ascii_end().ends_with(b"{");
    let comma = if is_empty_object { "" } else { "," };
    // Writing to a `Vec` can't fail.
    let _ = match key {
        None => write!(row, r#"{comma}"{DUE_US}":{due_us}}}"#),
        Some(key) => write!(row, r#"{comma}"{DUE_US}":{due_us},"{KEY}":"{key}"}}"#),
    };
    row
}

fn as_value(schema: &Schema) -> serde_json::Result<Value> {
    schema.to_json().parse()
}

fn to_json<S: Serializer>(schema: &Schema, serializer: S) -> Result<S::Ok, S::Error> {
    as_value(schema)
        .map_err(ser::Error::custom)?
        .serialize(serializer)
}

fn from_json<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Schema, D::Error> {
    let value = Value::deserialize(deserializer)?;
    Schema::from_json(value.to_string()).map_err(de::Error::custom)
}
