//! The user's records as rows of a table.

use std::io::Write;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::{Value, json};

use super::Records;
use s3mq_queue::rows::{RowBuilder, RowError, Stats};
use s3mq_queue::{Batch, DataFormat, Schema};

const DUE_US: &str = "due_us";
const KEY: &str = "key";
/// A child gets its role in one variable, which Linux limits to 128 KiB.
const MAX_SCHEMA_BYTES: usize = 96 << 10;

/// A table whose messages are rows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct RowTable {
    /// The table's columns in Delta's JSON form: the user's, then `due_us`, and `key` if messages
    /// have keys.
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

impl RowTable {
    /// The table with the columns of a user's schema file, and the same columns for due times and
    /// keys as a table of bytes.
    pub(crate) fn new(schema: &str, has_keys: bool) -> Result<Self, String> {
        let given =
            Schema::from_json(schema).and_then(|given| given.check_new_table().map(|()| given));
        let mut schema = as_value(&given.map_err(|error| error.to_string())?)
            .map_err(|error| error.to_string())?;
        let fields = schema["fields"].as_array_mut().ok_or("it has no fields")?;
        let key = has_keys.then_some((KEY, "string", "--keys"));
        for (name, kind, purpose) in [(DUE_US, "long", "due times")].into_iter().chain(key) {
            let mut names = fields.iter().filter_map(|field| field["name"].as_str());
            if let Some(taken) = names.find(|other| other.eq_ignore_ascii_case(name)) {
                return Err(format!(
                    "the column `{taken}` is needed for {purpose}; rename it"
                ));
            }
            fields.push(json!({ "name": name, "type": kind, "nullable": true, "metadata": {} }));
        }
        let json = schema.to_string();
        if json.len() > MAX_SCHEMA_BYTES {
            return Err(format!(
                "it is larger than {} KiB; leave columns or comments out",
                MAX_SCHEMA_BYTES >> 10
            ));
        }
        let schema = Schema::from_json(json).map_err(|error| error.to_string())?;
        Ok(Self {
            schema,
            key: has_keys.then(|| KEY.to_owned()),
        })
    }

    /// The names of the user's own columns.
    pub(crate) fn given_columns(&self) -> impl Iterator<Item = &str> {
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
    pub(crate) fn check(&self, records: &Records) -> Result<RowsInfo, String> {
        const BATCH_BYTES: usize = 1 << 20;
        let (mut rows, mut statistics, mut bytes) =
            (RowBuilder::new(&self.schema), Stats::new(&self.schema), 0);
        for number in 1..=records.count() {
            rows.set_room(Batch::MAX_BYTES);
            rows.push_json(&self.sample(records, number as u64 - 1))
                .map_err(|error| format!("record {number} doesn't fit --schema: {error}"))?;
            if rows.bytes() > BATCH_BYTES || number == records.count() {
                bytes += rows.bytes();
                statistics.add(&rows.finish());
            }
        }
        let mut first = self.batch();
        first
            .try_push(&self.sample(records, 0))
            .map_err(|error| error.to_string())?;
        let first_bytes = first.bytes() as u64;
        Ok(RowsInfo {
            table: self.clone(),
            mean_bytes: bytes as f64 / records.count() as f64,
            footer_bytes: first
                .file_bytes(DataFormat::default())?
                .saturating_sub(first_bytes),
            statistics_bytes: statistics.to_json().len() as u64,
        })
    }

    /// Adds a record's JSON object as a row. It is parsed anew each time, as for a program that
    /// sends JSON.
    pub(crate) fn push(
        &self,
        batch: &mut Batch,
        record: &[u8],
        due_us: i64,
        key: Option<u32>,
    ) -> Result<(), RowError> {
        batch.try_push(&row(record, due_us, key))
    }

    /// The JSON of a row much like the one that a bench makes of message `number`.
    pub(super) fn sample(&self, records: &Records, number: u64) -> Vec<u8> {
        const START_US: i64 = 1_800_000_000_000_000;
        row(
            records.message_at(number),
            START_US + 100 * number as i64,
            self.key.as_ref().map(|_| 1),
        )
    }
}

/// A record's JSON object with the fields that a bench adds.
fn row(record: &[u8], due_us: i64, key: Option<u32>) -> Vec<u8> {
    let Some(fields) = record.trim_ascii_end().strip_suffix(b"}") else {
        // The record isn't a JSON object, and the parser will say so.
        return record.to_vec();
    };
    let mut row = Vec::with_capacity(record.len() + 64);
    row.extend_from_slice(fields);
    let comma = if fields.trim_ascii_end().ends_with(b"{") {
        ""
    } else {
        ","
    };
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
    Schema::from_json(Value::deserialize(deserializer)?.to_string()).map_err(de::Error::custom)
}
