//! The user's records as rows of a table.

use std::io::Write;

use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize, Serializer, de, ser};
use serde_json::{Value, json};

use super::Records;
use s3mq_queue::rows::RowError;
use s3mq_queue::{Batch, Schema};

const DUE_US: &str = "due_us";
const KEY: &str = "key";
/// A child gets its role in one variable, which Linux limits to 128 KiB.
const MAX_SCHEMA_BYTES: usize = 96 << 10;

/// A table whose messages are rows.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct RowTable {
    /// Its columns in Delta's JSON form: the user's, then `due_us`, and `key` if messages have keys.
    #[serde(serialize_with = "to_json", deserialize_with = "from_json")]
    #[schemars(with = "Value")]
    pub(crate) schema: Schema,
    /// The column with the keys; `None` if messages have none.
    pub(crate) key: Option<String>,
}

impl RowTable {
    /// The table with the columns of a user's schema file, and the same ones for due times and keys as a table of bytes.
    pub(crate) fn new(schema: &str, has_keys: bool) -> Result<Self, String> {
        let given = Schema::from_json(schema).and_then(|given| given.check_new_table().map(|()| given));
        let mut schema =
            as_value(&given.map_err(|error| error.to_string())?).map_err(|error| error.to_string())?;
        let fields = schema["fields"].as_array_mut().ok_or("it has no fields")?;
        let key = has_keys.then_some((KEY, "string", "--keys"));
        for (name, kind, purpose) in [(DUE_US, "long", "due times")].into_iter().chain(key) {
            let mut names = fields.iter().filter_map(|field| field["name"].as_str());
            if let Some(taken) = names.find(|other| other.eq_ignore_ascii_case(name)) {
                return Err(format!("the column `{taken}` is needed for {purpose}; rename it"));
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
        Ok(Self { schema, key: has_keys.then(|| KEY.to_owned()) })
    }

    /// An empty batch for its rows.
    pub(crate) fn batch(&self) -> Batch {
        Batch::with_schema(&self.schema)
    }

    /// Checks that each record can be [pushed](Self::push).
    pub(crate) fn check(&self, records: &Records) -> Result<(), String> {
        let mut batch = self.batch();
        (0..records.count() as u64).try_for_each(|number| {
            if batch.bytes() > 1 << 20 {
                batch = self.batch();
            }
            self.push(&mut batch, records.message_at(number), 0, self.key.as_ref().map(|_| 1))
                .map_err(|error| format!("record {} doesn't fit --schema: {error}", number + 1))
        })
    }

    /// Adds a record's JSON object as a row. It is parsed anew each time, as for a program that sends JSON.
    pub(crate) fn push(
        &self,
        batch: &mut Batch,
        record: &[u8],
        due_us: i64,
        key: Option<u32>,
    ) -> Result<(), RowError> {
        let Some(fields) = record.trim_ascii_end().strip_suffix(b"}") else {
            // It is no object, and the parser says so.
            return batch.try_push(record);
        };
        let mut row = Vec::with_capacity(record.len() + 64);
        row.extend_from_slice(fields);
        let comma = if fields.trim_ascii_end().ends_with(b"{") { "" } else { "," };
        // Writing to a `Vec` can't fail.
        let _ = match key {
            None => write!(row, r#"{comma}"{DUE_US}":{due_us}}}"#),
            Some(key) => write!(row, r#"{comma}"{DUE_US}":{due_us},"{KEY}":"{key}"}}"#),
        };
        batch.try_push(&row)
    }
}

fn as_value(schema: &Schema) -> serde_json::Result<Value> {
    schema.to_json().parse()
}

fn to_json<S: Serializer>(schema: &Schema, serializer: S) -> Result<S::Ok, S::Error> {
    as_value(schema).map_err(ser::Error::custom)?.serialize(serializer)
}

fn from_json<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Schema, D::Error> {
    Schema::from_json(Value::deserialize(deserializer)?.to_string()).map_err(de::Error::custom)
}
