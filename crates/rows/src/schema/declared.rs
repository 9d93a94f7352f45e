//! Parses Delta's JSON form of a schema (Delta protocol, "Schema Serialization Format").

use serde_json::Value as Json;

use super::{ColumnMapping, Kind, NameIndex, delta};
use crate::error::SchemaError;

/// A parsed but unvalidated field, or the struct of all columns. Validation comes later, so that a
/// consumer of byte messages doesn't fail on a column that it never uses.
#[doc(hidden)]
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Declared {
    /// The field's name; empty if it is missing.
    pub name: String,
    /// The name of the type, such as `long` or `struct`; empty if it is missing.
    pub type_name: String,
    /// Whether the field may be null; `None` if the schema gives something other than a boolean.
    pub is_nullable: Option<bool>,
    pub metadata: Json,
    /// The fields of a struct, the element of an array, or the key and the value of a map.
    pub fields: Vec<Declared>,
}

impl Declared {
    /// Parses the columns of a table's `schemaString`.
    pub fn parse(schema_string: &str) -> Result<Self, SchemaError> {
        let json = delta::parse(schema_string.as_bytes())?;
        if !json["fields"].is_array() {
            return Err(SchemaError("the schema has no list of fields".to_owned()));
        }
        Ok(Self::root(&json))
    }

    pub(super) fn root(json: &Json) -> Self {
        let fields = json["fields"].as_array().into_iter().flatten();
        Self {
            fields: fields.map(Self::struct_field).collect(),
            ..Self::default()
        }
    }

    /// Reads an item of a struct's list of `fields`.
    fn struct_field(json: &Json) -> Self {
        let name = json["name"].as_str().unwrap_or_default();
        Self {
            metadata: json["metadata"].clone(),
            ..Self::new(name, &json["type"], &json["nullable"])
        }
    }

    fn new(name: &str, json: &Json, nullable: &Json) -> Self {
        let type_name = json
            .as_str()
            .or(json["type"].as_str())
            .unwrap_or_default()
            .to_owned();
        let fields = match Kind::from_name(&type_name) {
            Some(Kind::Struct) => Self::root(json).fields,
            Some(Kind::List) => vec![Self::new(
                "element",
                &json["elementType"],
                &json["containsNull"],
            )],
            Some(Kind::Map) => vec![
                Self::new("key", &json["keyType"], &false.into()),
                Self::new("value", &json["valueType"], &json["valueContainsNull"]),
            ],
            _ => Vec::new(),
        };
        let is_nullable = if nullable.is_null() {
            Some(true)
        } else {
            nullable.as_bool()
        };
        Self {
            name: name.to_owned(),
            type_name,
            is_nullable,
            metadata: Json::Null,
            fields,
        }
    }

    /// The name of the field's type; `None` for a nested type.
    pub fn primitive(&self) -> Option<&str> {
        if Kind::from_name(&self.type_name).is_some_and(Kind::is_nested) {
            return None;
        }
        Some(&self.type_name)
    }

    /// Finds a field for a reader, ignoring letter case.
    pub fn field(&self, name: &str) -> Option<&Self> {
        let names = self.fields.iter().map(|field| field.name.as_str());
        self.fields.get(NameIndex::new(names).position(name)?)
    }

    /// Looks up a field's primitive type, for a writer. The name is case-sensitive, because readers
    /// other than Spark expect data files to spell it exactly as the schema does.
    pub fn type_of(&self, name: &str) -> Option<&str> {
        self.fields
            .iter()
            .find(|field| field.name == name)?
            .primitive()
    }

    /// The field's name in data files, and its id if the table maps columns by id; `None` if the
    /// metadata lacks them.
    pub fn physical(&self, mapping: ColumnMapping) -> Option<(&str, Option<i64>)> {
        let name = self.metadata["delta.columnMapping.physicalName"].as_str();
        Some(match mapping {
            ColumnMapping::None => (&self.name, None),
            ColumnMapping::Name => (name?, None),
            ColumnMapping::Id => (
                name?,
                Some(self.metadata["delta.columnMapping.id"].as_i64()?),
            ),
        })
    }
}
