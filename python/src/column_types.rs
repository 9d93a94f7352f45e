//! Refuses columns whose Arrow values are not the values that the user sees in the frame.

use std::collections::HashMap;

use arrow_array::ffi::FFI_ArrowSchema;
use arrow_schema::{DataType, Fields};
use pyo3::prelude::*;
use serde_json::Value as Json;

use crate::errors::InvalidError;

/// Extension types whose stored values mean the same without the type. That doesn't hold for
/// others: pandas stores January 2026 as 672, and `arrow.bool8` stores true as any number but 0.
const PLAIN_EXTENSIONS: [&str; 3] = ["arrow.json", "arrow.fixed_shape_tensor", "ogc.wkb"];

/// Why a frame's columns can't be sent, in words for the user.
pub(crate) struct UnusableFrame(pub String);

impl From<UnusableFrame> for PyErr {
    fn from(error: UnusableFrame) -> Self {
        InvalidError::new_err(error.0)
    }
}

/// The types of a table's columns, or of a struct's fields, by their names.
pub(crate) type TypesByName<'a> = HashMap<&'a str, &'a DataType>;

pub(crate) fn types_by_name(fields: &Fields) -> TypesByName<'_> {
    fields
        .iter()
        .map(|field| (field.name().as_str(), field.data_type()))
        .collect()
}

/// The library that has exported a frame or a schema.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Exporter {
    Polars,
    Other,
}

impl Exporter {
    pub(crate) fn of(value: &Bound<'_, PyAny>) -> PyResult<Self> {
        for class in value.get_type().mro() {
            let module = class.getattr("__module__")?.str()?;
            let package = module.to_str()?.split('.').next();
            if package == Some("polars") {
                return Ok(Self::Polars);
            }
        }
        Ok(Self::Other)
    }

    /// Checks a column for a table with these columns. Its depth must have been checked.
    pub(crate) fn check(
        self,
        name: &str,
        column: &FFI_ArrowSchema,
        table: &TypesByName<'_>,
    ) -> Result<(), UnusableFrame> {
        let target = table.get(name).copied();
        match self.problem(column, target) {
            Some(problem) => Err(UnusableFrame(format!("the column `{name}` {problem}"))),
            None => Ok(()),
        }
    }

    /// Why a column's type is refused, if it is. `target` is the table's type in the same place, if
    /// it has one.
    fn problem(self, schema: &FFI_ArrowSchema, target: Option<&DataType>) -> Option<String> {
        match metadata(schema, "ARROW:extension:name").as_deref() {
            // The 16 bytes of some UUIDs would pass for text.
            Some("arrow.uuid") if target == Some(&DataType::Utf8) => {
                return Some(
                    "has UUIDs where the table has strings; convert them with str()".to_owned(),
                );
            }
            Some(kind) if kind.starts_with("geoarrow.") => {}
            Some(kind) if kind != "arrow.uuid" && !PLAIN_EXTENSIONS.contains(&kind) => {
                return Some(not_in_delta(kind));
            }
            _ => {}
        }
        match schema.format() {
            // polars has no bytes of a fixed size. These are the addresses of the objects, and
            // nothing marks them as such.
            format if self == Self::Polars && format.starts_with("w:") => Some(
                "has Python objects (polars's type Object); convert them to strings or bytes"
                    .to_owned(),
            ),
            "_pli128" => Some(not_in_delta("Int128")),
            "_plu128" => Some(not_in_delta("UInt128")),
            _ => {
                let field_types = match target {
                    Some(DataType::Struct(fields)) => types_by_name(fields),
                    _ => TypesByName::new(),
                };
                for child in schema.children() {
                    let child_target =
                        target.and_then(|target| within(target, &field_types, child));
                    if let Some(problem) = self.problem(child, child_target) {
                        return Some(problem);
                    }
                }
                self.problem(schema.dictionary()?, target)
            }
        }
    }
}

fn not_in_delta(kind: &str) -> String {
    format!("has the type {kind}, which Delta lacks; cast it to another")
}

/// The type within a table's `parent` that gets the values of `child`. If `parent` is a struct,
/// `field_types` has its fields.
fn within<'a>(
    parent: &'a DataType,
    field_types: &TypesByName<'a>,
    child: &FFI_ArrowSchema,
) -> Option<&'a DataType> {
    match parent {
        DataType::Struct(_) => field_types.get(child.name()?).copied(),
        DataType::Map(entry, _) => match entry.data_type() {
            // The fields of a frame's struct become a map's values.
            DataType::Struct(pair) if child.format() != "+s" => Some(pair.last()?.data_type()),
            entry => Some(entry),
        },
        DataType::List(item) => Some(item.data_type()),
        // The values of a run-end encoded array have their parent's target.
        _ => Some(parent),
    }
}

/// Refuses a named index that pandas doesn't export as a column. That happens if its numbers have
/// equal steps, even if `set_index` made it from a column.
pub(crate) fn check_index(table: &FFI_ArrowSchema) -> Result<(), UnusableFrame> {
    let described: Json = metadata(table, "pandas")
        .and_then(|json| json.parse().ok())
        .unwrap_or_default();
    match described["index_columns"][0]["name"].as_str() {
        Some(name) if table.children().all(|column| column.name() != Some(name)) => {
            Err(UnusableFrame(format!(
                "the index `{name}` of pandas would be lost; make it a column with reset_index()"
            )))
        }
        _ => Ok(()),
    }
}

fn metadata(schema: &FFI_ArrowSchema, key: &str) -> Option<String> {
    schema.metadata().ok()?.remove(key)
}
