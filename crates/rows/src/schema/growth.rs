//! Adds columns to a table's schema. The schema's JSON is edited in place, so that the metadata of
//! other clients is kept.

use serde_json::Value as Json;

use super::compare::Given;
use super::{Field, Kind, Schema, delta};
use crate::error::SchemaError;

impl Schema {
    /// Adds this schema's new columns and struct fields to a table's `schemaString`; `None` if the
    /// table has them all. Fails if the table would have to change in another way. `allows_ntz`
    /// says whether the table has the feature `timestampNtz`.
    #[doc(hidden)]
    pub fn added_to(
        &self,
        schema_string: &str,
        allows_ntz: bool,
    ) -> Result<Option<String>, SchemaError> {
        let table = Self::for_appending(schema_string)?;
        let mut json = delta::parse(schema_string.as_bytes())?;
        add("", &mut json, &table.root, &self.root, allows_ntz)?;
        let grown = Self::new(&json, delta::Purpose::Append, &[])?;
        if let Err(problem) = Given::Target.check("", &grown.root, &self.root) {
            return Err(SchemaError(format!(
                "{problem}; s3mq only adds columns, and existing nullable ones can be left out"
            )));
        }
        Ok((grown != table).then(|| json.to_string()))
    }

    /// Returns a copy of this schema that adopts the table's definition of each column that may
    /// have been inferred wrongly from a small sample. For example, a column of doubles is inferred
    /// as `long` if the sample has only whole numbers.
    #[doc(hidden)]
    pub fn deferring_to(&self, table: &Self) -> Result<Self, SchemaError> {
        let mut json = delta::type_json(&self.root);
        adopt_table_types(&mut json, &table.root, &self.root);
        Self::new(&json, delta::Purpose::Append, &[])
    }

    /// Returns warnings about other Delta clients that may fail once this schema's new fields are
    /// added to the table.
    #[doc(hidden)]
    pub fn warnings_for(&self, table: &Self) -> Vec<String> {
        let mut warnings = Vec::new();
        let is_in_map = false;
        if let Some(path) = added_within_map("", &table.root, &self.root, is_in_map) {
            warnings.push(format!(
                "the new field `{path}` is within a map, so deltalake 1.7 can't query or delete \
                 the earlier rows"
            ));
        }

        let known = table.warnings();
        for warning in self.warnings() {
            if !known.contains(&warning) {
                warnings.push(warning);
            }
        }
        warnings
    }
}

/// Overwrites each field that may have been inferred wrongly with the table's definition of that
/// field. The edits go to `json`, which starts as the type of `given` in Delta's JSON form.
fn adopt_table_types(json: &mut Json, table: &Field, given: &Field) {
    if table.kind != given.kind {
        return;
    }
    for (index, child) in given.children.iter().enumerate() {
        let Some(known) = table.child(child.name()) else {
            continue;
        };
        match given.kind {
            Kind::Struct if may_be_inferred_as(known, child) => {
                json["fields"][index] = delta::field_json(known)
            }
            Kind::Struct => adopt_table_types(&mut json["fields"][index]["type"], known, child),
            _ => adopt_table_types(&mut json[format!("{}Type", child.name())], known, child),
        }
    }
}

/// Whether schema inference explains a difference between the two fields, that is, whether a sample
/// of values that fit `table` could have been inferred as `given`.
fn may_be_inferred_as(table: &Field, given: &Field) -> bool {
    // Inference never sets `epoch` or `NOT NULL`, so the user has edited this field.
    if given.settings.epoch.is_some() || !given.is_nullable() {
        return false;
    }
    // Any column is inferred as JSON if its sample has only nulls. Conversely, a sample of a JSON
    // column may be inferred as any type.
    if given.settings.is_json || table.settings.is_json {
        return true;
    }
    // Inference sets `truncates` only if the sampled values were timestamps rather than strings. So
    // the rule below for strings that were mistaken for timestamps must not apply.
    if given.settings.truncates {
        return false;
    }

    // The last child is the element of a list, or the value of a map.
    let given_values = given.children.last();
    match (table.kind, given.kind) {
        // A struct is inferred as a map of JSON if its sample has only empty objects.
        (Kind::Struct, Kind::Map) => given_values.is_some_and(|values| values.settings.is_json),
        (Kind::List, Kind::List) | (Kind::Map, Kind::Map) => {
            match (table.children.last(), given_values) {
                (Some(table), Some(given)) => may_be_inferred_as(table, given),
                _ => false,
            }
        }
        // The sampled numbers happened to be whole, or to fit a double.
        (Kind::Double | Kind::Decimal { .. }, Kind::Long)
        | (Kind::Decimal { .. }, Kind::Double) => true,
        // The sampled strings happened to look like dates or timestamps.
        (Kind::String, Kind::Date | Kind::Timestamp | Kind::TimestampNtz) => true,
        // The sampled keys of a map looked like the names of fields.
        (Kind::Map, Kind::Struct) => true,
        // A column with `s3mq.epoch` takes its timestamps as numbers.
        (_, Kind::Long | Kind::Double) => table.settings.epoch.is_some(),
        _ => false,
    }
}

/// The path of a field that `given` adds to a struct within a map.
fn added_within_map(path: &str, table: &Field, given: &Field, is_in_map: bool) -> Option<String> {
    given.children.iter().find_map(|child| {
        let path = given.path_of(path, child);
        match table.child(child.name()) {
            Some(known) => {
                added_within_map(&path, known, child, is_in_map || given.kind == Kind::Map)
            }
            None => is_in_map.then_some(path),
        }
    })
}

/// Adds the fields that `given` has and `table` lacks to `json`, which is the type of `table` in
/// Delta's JSON form.
fn add(
    path: &str,
    json: &mut Json,
    table: &Field,
    given: &Field,
    allows_ntz: bool,
) -> Result<(), SchemaError> {
    if table.kind != given.kind {
        return Ok(());
    }
    let known_names = table.child_names();
    for child in &given.children {
        let path = given.path_of(path, child);
        let Some(index) = known_names.position(child.name()) else {
            check_added(&path, child, allows_ntz)?;
            if let Some(fields) = json["fields"].as_array_mut() {
                fields.push(delta::field_json(child));
            }
            continue;
        };
        let known = &table.children[index];
        if known.name() != child.name() {
            let problem = format!("is spelled `{}` in the table; use that name", known.name());
            return Err(SchemaError::column(&path, problem));
        }
        let within = match table.kind {
            Kind::Struct => &mut json["fields"][index]["type"],
            // The key is `elementType`, `keyType` or `valueType`.
            _ => &mut json[format!("{}Type", known.name())],
        };
        add(&path, within, known, child, allows_ntz)?;
    }
    Ok(())
}

fn check_added(path: &str, added: &Field, allows_ntz: bool) -> Result<(), SchemaError> {
    if !added.is_nullable() {
        return Err(SchemaError::column(
            path,
            "is NOT NULL, but earlier rows lack it; make it nullable",
        ));
    }

    let mut fields = vec![(path.to_owned(), added)];
    fields.extend(added.descendants(path));
    for (path, field) in fields {
        field.check_new(&path)?;
        let problem = match field.kind {
            Kind::Void => "has the type void, which not all readers know; give it another",
            // s3mq doesn't enable the feature itself, because upgrading the protocol would lock out
            // some of the table's readers.
            Kind::TimestampNtz if !allows_ntz => {
                "needs the table feature timestampNtz; use timestamp, or add the feature with \
                 another Delta client"
            }
            _ => continue,
        };
        return Err(SchemaError::column(&path, problem));
    }
    Ok(())
}
