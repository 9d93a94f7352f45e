//! Infers a schema from a sample of rows.
//!
//! Each row is reduced to its [`Shape`], which is merged into the shape of the rows before it. No
//! value is kept. A `void` column is never proposed, since not all readers know that type.
//!
//! A field becomes a map if its keys look like data, are not valid names, or vary widely. Mixed
//! types become JSON text, and numbers that a `long` or a `double` would change become decimals.

mod scalars;
mod shape;

use std::fmt::{self, Display};

use serde_json::Value as Json;

use self::scalars::{Choice, NoCommonType};
use self::shape::{Fields, Form, RepeatedName, Shape};
use crate::column::repeated_field;
use crate::error::{RowError, SchemaError, excerpt};
use crate::json;
use crate::schema::settings::JSON;
use crate::schema::{MAX_DEPTH, Schema, join};
use crate::value::Value;

/// Infers a schema that fits all rows of a sample. Memory use grows with the schema, not with the
/// number of rows.
///
/// ```
/// let mut sample = s3mq_rows::Sample::new();
/// sample.push_json(br#"{"id": 1, "coupon": null}"#)?;
/// let proposal = sample.propose()?;
/// assert_eq!(proposal.schema.arrow().fields().len(), 2);
/// assert_eq!(proposal.guesses[0].field, "coupon");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Default)]
pub struct Sample {
    rows: Shape,
}

/// The schema that [`Sample::propose`] has inferred, and the fields that a person should check.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Proposal {
    /// A schema for a new table. All its fields are nullable.
    pub schema: Schema,
    /// The schema in Delta's JSON form with a field on each line, for a person to edit.
    pub json: String,
    /// The fields whose inferred type is uncertain.
    pub guesses: Vec<Guess>,
}

/// A field whose proposed type a person should check.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Guess {
    /// The field's path, such as `items.element.price`.
    pub field: String,
    remark: String,
}

impl Display for Guess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "`{}` {}", excerpt(&self.field), self.remark)
    }
}

impl Sample {
    /// The maximum number of fields in an inferred schema, counted at all depths. To stay within
    /// it, the largest structs are turned into maps.
    pub const MAX_FIELDS: usize = 10_000;

    /// A sample without rows.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a JSON row, in the format of [`RowBuilder::push_json`](crate::RowBuilder::push_json). A
    /// refused row leaves the sample unchanged.
    pub fn push_json(&mut self, line: &[u8]) -> Result<(), RowError> {
        self.push(&json::read_untyped(line, MAX_DEPTH + 1)?)
    }

    /// Adds a row, in the format of [`RowBuilder::push`](crate::RowBuilder::push). If an object may
    /// be inferred as a map, pass it as a [`Value::Map`], because a map column refuses a
    /// [`Value::Struct`] that has a null field.
    pub fn push(&mut self, row: &Value<'_>) -> Result<(), RowError> {
        let columns =
            shape::named(row).ok_or_else(|| RowError::new("a row has its columns by name"))?;
        for (name, value) in &columns {
            if let Some(Value::Unsupported(what)) =
                value.find(&|part| matches!(part, Value::Unsupported(_)))
            {
                return Err(RowError::new(format!("{} fits no type", excerpt(what))).in_field(name));
            }
        }
        let row = Shape::of_fields(&columns, 0)
            .map_err(|RepeatedName(name)| repeated_field().in_field(name))?;
        if self.rows.width_with(&columns) > Self::MAX_FIELDS {
            let most = Self::MAX_FIELDS;
            return Err(RowError::new(format!(
                "the rows have more than {most} columns; if their keys are data, put each row \
                 into a field"
            )));
        }
        self.rows.merge(row);
        self.rows.shrink_columns_to(Self::MAX_FIELDS);
        Ok(())
    }

    /// Infers the schema. Fails if no new table can hold the rows, as when a column has a name that
    /// Spark refuses.
    pub fn propose(self) -> Result<Proposal, SchemaError> {
        if self.rows.size == 0 {
            return Err(SchemaError("the sample has no row with a field".to_owned()));
        }
        let mut writer = Writer::default();
        let json = writer.data_type(self.rows, "", 0)?;
        let schema = Schema::from_json(&json)?;
        schema.check_new_table()?;
        Ok(Proposal {
            schema,
            json,
            guesses: writer.guesses,
        })
    }
}

/// Writes the inferred types in Delta's JSON form, and collects remarks on the uncertain ones.
#[derive(Default)]
struct Writer {
    guesses: Vec<Guess>,
    /// The metadata key, such as `s3mq.json`, that the most recently written type needs.
    /// `struct_type` moves the key into the metadata of the enclosing field.
    setting: Option<&'static str>,
}

impl Writer {
    fn guess(&mut self, path: &str, remark: impl Into<String>) {
        self.guesses.push(Guess {
            field: path.to_owned(),
            remark: remark.into(),
        });
    }

    /// Chooses a Delta type for `shape`, and returns its JSON. `indent` is the number of enclosing
    /// structs, so it is 0 for the row itself.
    fn data_type(
        &mut self,
        mut shape: Shape,
        path: &str,
        indent: usize,
    ) -> Result<String, SchemaError> {
        let is_row = indent == 0;
        if !is_row && let Some(cause) = shape.cause_for_map() {
            shape.make_map(cause);
        }

        let is_null = matches!(shape.form, Form::Null);
        let cause = match shape.form {
            Form::Struct(fields) => return self.struct_type(fields, path, indent),
            Form::List(items) => return self.array_type(*items, path, indent),
            Form::Map(values, cause) => {
                self.guess(path, format!("{cause}, so it is a map"));
                return self.map_type(*values, path, indent);
            }
            Form::Scalars(scalars) => match scalars.choose(path) {
                Ok(choice) => return Ok(self.scalar_type(choice, path)),
                Err(NoCommonType { cause }) => cause,
            },
            Form::Null if shape.count == 0 => "has no value in the sample",
            Form::Null => "is always null",
            Form::Any(cause) => cause,
        };

        // No type of Delta fits, so the field becomes a string of JSON.
        if shape.lacks_json {
            return Err(SchemaError::column(
                path,
                format!("{cause}, and JSON can't hold its values; give it one type"),
            ));
        }
        let advice = if is_null {
            format!("; if you know its type, write that and remove {JSON}")
        } else {
            String::new()
        };
        self.guess(
            path,
            format!(
                "{cause}, so it holds any value as JSON text, strings with their quotes{advice}"
            ),
        );
        self.setting = Some(JSON);
        Ok(r#""string""#.to_owned())
    }

    fn struct_type(
        &mut self,
        fields: Fields,
        path: &str,
        indent: usize,
    ) -> Result<String, SchemaError> {
        let margin = "  ".repeat(indent);
        let mut lines = Vec::new();
        for (name, shape) in shape::in_order(fields) {
            let kind = self.data_type(shape, &join(path, &name), indent + 1)?;
            let metadata = match self.setting.take() {
                Some(key) => format!(r#""{key}": true"#),
                None => String::new(),
            };
            let name = Json::from(name);
            let attributes = format!(r#""nullable": true, "metadata": {{{metadata}}}"#);
            lines.push(format!(
                r#"{margin}  {{"name": {name}, "type": {kind}, {attributes}}}"#
            ));
        }
        let lines = lines.join(",\n");
        Ok(format!(
            "{{\"type\": \"struct\", \"fields\": [\n{lines}\n{margin}]}}"
        ))
    }

    fn array_type(
        &mut self,
        items: Shape,
        path: &str,
        indent: usize,
    ) -> Result<String, SchemaError> {
        let kind = self.data_type(items, &join(path, "element"), indent)?;
        Ok(format!(
            r#"{{"type": "array", "elementType": {kind}, "containsNull": true}}"#
        ))
    }

    fn map_type(
        &mut self,
        values: Shape,
        path: &str,
        indent: usize,
    ) -> Result<String, SchemaError> {
        let kind = self.data_type(values, &join(path, "value"), indent)?;
        let types = format!(r#""keyType": "string", "valueType": {kind}"#);
        Ok(format!(
            r#"{{"type": "map", {types}, "valueContainsNull": true}}"#
        ))
    }

    fn scalar_type(&mut self, choice: Choice, path: &str) -> String {
        self.setting = choice.setting;
        if let Some(remark) = choice.remark {
            self.guess(path, remark);
        }
        format!(r#""{}""#, choice.kind)
    }
}
