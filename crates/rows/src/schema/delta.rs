//! Checks a declared schema for reading or writing, and writes a schema in Delta's JSON form.

use std::collections::HashSet;
use std::sync::Arc;

use serde_json::{Value as Json, json};

use super::arrow;
use super::settings::Settings;
use super::{ColumnMapping, Declared, Field, Kind, MAX_DEPTH, join};
use crate::error::{SchemaError, excerpt};
use crate::json::without_bom;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// Writing with a user's schema.
    Write,
    /// Writing with a table's schema, to which other clients may have added fields of the type
    /// `void`.
    Append,
    Read(ColumnMapping),
}

impl Purpose {
    fn writes(self) -> bool {
        !matches!(self, Self::Read(_))
    }
}

/// The prefixes of the metadata keys that require a writer to compute or check something.
const DUTIES: [(&str, &str); 5] = [
    ("delta.invariants", "an invariant"),
    ("delta.generationExpression", "generated values"),
    ("delta.identity.", "identity values"),
    ("CURRENT_DEFAULT", "a default value"),
    ("__CHAR_VARCHAR_TYPE_STRING", "a maximum length"),
];

pub(super) fn parse(json: &[u8]) -> Result<Json, SchemaError> {
    let json = without_bom(json);
    serde_json::from_slice(json).map_err(|error| {
        if looks_like_rows(json) {
            let problem =
                "this looks like rows and not a schema; `s3mq schema` proposes one for them";
            SchemaError(problem.to_owned())
        } else {
            SchemaError(format!(
                "the schema can't be read as JSON in UTF-8: {error}"
            ))
        }
    })
}

/// Whether a text has several JSON objects, one after the other.
fn looks_like_rows(text: &[u8]) -> bool {
    let values = serde_json::Deserializer::from_slice(text).into_iter::<Json>();
    let mut objects = values.map_while(Result::ok).filter(Json::is_object);
    objects.nth(1).is_some()
}

/// Checks a schema, and builds the struct of its columns.
pub(super) fn root(json: &Json, purpose: Purpose) -> Result<Field, SchemaError> {
    let is_struct = json["type"].as_str().and_then(Kind::from_name) == Some(Kind::Struct);
    if !is_struct && let Some(language) = other_language(json) {
        return Err(SchemaError(format!(
            "this is {language}, not a schema in Delta's form; `s3mq schema` proposes one from a \
             sample of your rows"
        )));
    }
    if !is_struct || json["fields"].as_array().is_none_or(Vec::is_empty) {
        let example = r#"{"type":"struct","fields":[{"name":"id","type":"long","nullable":true}]}"#;
        return Err(SchemaError(format!(
            "the schema must have at least one column, in Delta's form: {example}"
        )));
    }

    let top = Place {
        purpose,
        path: String::new(),
        depth: 0,
    };
    let columns = top.fields(&Declared::root(json))?;
    let is_nullable = false;
    Ok(Field::new("", Kind::Struct, is_nullable, columns))
}

/// Detects an Avro schema or a JSON Schema, which users may give in place of a Delta schema.
fn other_language(json: &Json) -> Option<&'static str> {
    // A schema registry's response wraps the schema in a JSON string.
    if let Some(inner) = json["schema"].as_str().and_then(|text| text.parse().ok()) {
        return other_language(&inner);
    }

    let is_record = |json: &Json| json["type"] == "record";
    let has_record = json
        .as_array()
        .is_some_and(|types| types.iter().any(is_record));
    if is_record(json) || has_record {
        return Some("an Avro schema");
    }

    let keywords = ["$schema", "$ref", "$defs", "properties"];
    if keywords.iter().any(|key| json.get(key).is_some()) || json["type"] == "object" {
        return Some("a JSON Schema");
    }
    None
}

pub(super) fn too_deep(path: &str) -> SchemaError {
    SchemaError::column(path, format!("is nested more than {MAX_DEPTH} levels deep"))
}

/// The position in a schema that is being validated.
struct Place {
    purpose: Purpose,
    path: String,
    /// The number of enclosing structs, lists and maps.
    depth: usize,
}

impl Place {
    fn child(&self, name: &str) -> Self {
        let depth = self.depth + usize::from(!self.path.is_empty());
        Self {
            purpose: self.purpose,
            path: join(&self.path, name),
            depth,
        }
    }

    fn refuse<T>(&self, problem: impl std::fmt::Display) -> Result<T, SchemaError> {
        Err(SchemaError::column(&self.path, problem))
    }

    /// Validates and builds one child of the struct, list or map at this position.
    fn field(&self, declared: &Declared, settings: Settings) -> Result<Field, SchemaError> {
        let name = &declared.name;
        let place = self.child(name);
        let Some(is_nullable) = declared.is_nullable else {
            return place.refuse("must say true or false for whether it may be null");
        };
        let is_nullable = is_nullable || !self.purpose.writes();
        let (kind, children) = place.data_type(declared, settings)?;
        let mut field = Field::new(name, kind, is_nullable, children);
        if self.purpose.writes() {
            field.settings = settings.of(kind).or_else(|problem| place.refuse(problem))?;
        } else if settings.is_json && kind == Kind::String {
            field.arrow = arrow::as_json_field(&field.arrow);
        }
        Ok(field)
    }

    fn data_type(
        &self,
        declared: &Declared,
        settings: Settings,
    ) -> Result<(Kind, Vec<Arc<Field>>), SchemaError> {
        let name = &declared.type_name;
        if name.is_empty() {
            return self.refuse("has no type");
        }
        let kind = Kind::from_name(name)
            .filter(|kind| *kind != Kind::Void || self.purpose != Purpose::Write);
        let Some(kind) = kind else {
            let others = match self.purpose {
                Purpose::Write if name.contains('<') => {
                    r#"; write an object, such as {"type":"array","elementType":"long"}"#
                }
                Purpose::Write => "; use one such as string, long, integer, double or timestamp",
                _ => "",
            };
            return self.refuse(format!(
                "has the type `{}`, which s3mq doesn't support{others}",
                excerpt(name)
            ));
        };
        if kind.is_nested() && self.depth == MAX_DEPTH {
            return Err(too_deep(&self.path));
        }
        let children = match (kind, &declared.fields[..]) {
            (Kind::Struct, _) => self.fields(declared)?,
            (_, [element]) => vec![self.field(element, settings)?.into()],
            (_, [key, value]) => {
                let (kind, children) = self.child("key").data_type(key, Settings::default())?;
                let value = self.field(value, settings)?;
                vec![
                    Field::new("key", kind, false, children).into(),
                    value.into(),
                ]
            }
            _ => Vec::new(),
        };
        Ok((kind, children))
    }

    /// Checks and builds the fields of the struct at this place.
    fn fields(&self, parent: &Declared) -> Result<Vec<Arc<Field>>, SchemaError> {
        if parent.fields.is_empty() && self.purpose.writes() {
            return self.refuse("is a struct without fields, which Parquet can't store");
        }
        let mut names = HashSet::new();
        let mut fields = Vec::with_capacity(parent.fields.len());
        for (index, declared) in parent.fields.iter().enumerate() {
            let name = &declared.name;
            if name.is_empty() {
                return self.child(&format!("#{}", index + 1)).refuse("has no name");
            }
            if !names.insert(name.to_lowercase()) {
                return self
                    .child(name)
                    .refuse("is there twice; Delta ignores the letter case of names");
            }
            let settings = if self.purpose.writes() {
                Settings::read(&declared.metadata)
                    .or_else(|problem| self.child(name).refuse(problem))?
            } else {
                Settings::read_for_consumers(&declared.metadata)
            };
            let field = self.field(declared, settings)?;
            let field = self.child(name).with_metadata(field, declared)?;
            fields.push(Arc::new(field));
        }
        Ok(fields)
    }

    fn with_metadata(&self, mut field: Field, declared: &Declared) -> Result<Field, SchemaError> {
        match self.purpose {
            Purpose::Read(mapping) => match declared.physical(mapping) {
                Some((name, id)) => {
                    field.physical_name = name.to_owned();
                    field.id = id;
                }
                None => return self.refuse("has no mapping, although the table maps its columns"),
            },
            Purpose::Write | Purpose::Append => {
                for (key, value) in declared.metadata.as_object().into_iter().flatten() {
                    if let Some((_, duty)) = DUTIES.iter().find(|(start, _)| key.starts_with(start))
                    {
                        return self.refuse(format!("has {duty} ({key}), which s3mq can't write"));
                    }
                    // The keys of Delta and Parquet are dropped, because they describe the table
                    // that the schema was copied from.
                    if !key.starts_with("delta.") && !key.starts_with("parquet.") {
                        field.metadata.insert(key.clone(), value.clone());
                    }
                }
            }
        }
        Ok(field)
    }
}

pub(super) fn field_json(field: &Field) -> Json {
    json!({
        "name": field.name(),
        "type": type_json(field),
        "nullable": field.is_nullable(),
        "metadata": field.metadata,
    })
}

pub(super) fn type_json(field: &Field) -> Json {
    match (field.kind, &field.children[..]) {
        (Kind::Struct, fields) => {
            let fields: Json = fields.iter().map(|field| field_json(field)).collect();
            json!({"type": "struct", "fields": fields})
        }
        (_, [element]) => json!({
            "type": "array",
            "elementType": type_json(element),
            "containsNull": element.is_nullable(),
        }),
        (_, [key, value]) => json!({
            "type": "map",
            "keyType": type_json(key),
            "valueType": type_json(value),
            "valueContainsNull": value.is_nullable(),
        }),
        (kind, _) => kind.to_string().into(),
    }
}
