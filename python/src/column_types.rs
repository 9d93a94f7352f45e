//! Refuses columns whose Arrow values are not the values that the user sees in the frame.

use std::collections::HashMap;

use arrow_array::ffi::FFI_ArrowSchema;
use arrow_schema::{DataType, Fields};
use pyo3::prelude::*;
use serde_json::Value as Json;

use crate::errors::InvalidError;

/// The Arrow extension types that can safely be read as their storage types. Others can't: pandas
/// stores the period January 2026 as 672, and `arrow.bool8` stores true as any number but 0.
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

    /// Checks that a frame's column can be sent to a table with the column types `table`. This
    /// recurses, so the caller must have limited the column's nesting depth.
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

    /// Returns why a column's type is refused, or `None` if it is accepted. `target` is the type of
    /// the corresponding field in the table, if there is such a field.
    fn problem(self, schema: &FFI_ArrowSchema, target: Option<&DataType>) -> Option<String> {
        match metadata(schema, "ARROW:extension:name").as_deref() {
            // The 16 raw bytes of some UUIDs are valid UTF-8, and would silently be stored as a
            // string.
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
            // `w:` means fixed-size binary. polars exports that type only for a column of Python
            // objects, whose values are then memory addresses.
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

/// Finds the type, nested in the table's type `parent`, that corresponds to the frame's field
/// `child`. If `parent` is a struct, `field_types` has its fields.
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
        // If the table's type isn't nested, `child` may hold the values of a run-end encoded array,
        // which go to that same type.
        _ => Some(parent),
    }
}

/// Refuses a named pandas index that would be lost. pandas exports an index of evenly spaced
/// integers only as metadata, even if `set_index` made it from a column.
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
