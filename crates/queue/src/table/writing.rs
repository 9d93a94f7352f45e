//! Whether rows of a schema may be written to a table. s3mq never changes a schema, but others may add columns to it.

use arrow_schema::{DataType, Field, Fields};
use s3mq_rows::Schema;

use super::reading::KEY_COLUMN;
use crate::log::entry::Metadata;

/// The schema of the rows that are written to a table. Fails if the table has a type or a rule that s3mq can't write.
pub(crate) fn schema_for_writing(metadata: &Metadata) -> Result<Schema, String> {
    let schema = metadata.schema_string.as_deref().ok_or("it has no schema yet")?;
    Schema::from_json(schema).map_err(|error| error.to_string())
}

/// Checks that a table has its keys in the column `key`, if one is given.
pub(crate) fn check_key(metadata: &Metadata, key: Option<&str>) -> Result<(), String> {
    match (metadata.configuration.get(KEY_COLUMN), key) {
        (Some(own), Some(key)) if own != key => Err(format!("its key column is `{own}`, not `{key}`")),
        (None, Some(key)) => {
            Err(format!("it was created without a key column; give `{key}` to its subscriptions"))
        }
        _ => Ok(()),
    }
}

/// Checks that a table has the columns of `given` with their types, and that those which it has beside them may be null.
pub(crate) fn check_columns(table: &Schema, given: &Schema) -> Result<(), String> {
    Comparison { with_nulls: false }.fields("", table.arrow().fields(), given.arrow().fields())
}

/// The same for the schema of data files, which must not have a null where the table allows none.
pub(crate) fn check_files(table: &Schema, written: &Schema) -> Result<(), String> {
    Comparison { with_nulls: true }.fields("", table.arrow().fields(), written.arrow().fields())
}

struct Comparison {
    with_nulls: bool,
}

impl Comparison {
    /// `parent` is the path of their struct with a dot, or empty.
    fn fields(&self, parent: &str, table: &Fields, given: &Fields) -> Result<(), String> {
        for field in given {
            let path = format!("{parent}{}", field.name());
            let (_, of_table) =
                table.find(field.name()).ok_or_else(|| format!("it has no column `{path}`"))?;
            self.field(&path, of_table, field)?;
        }
        match table.iter().find(|field| !field.is_nullable() && given.find(field.name()).is_none()) {
            Some(field) => Err(must_not_be_null(&format!("{parent}{}", field.name()))),
            None => Ok(()),
        }
    }

    fn field(&self, path: &str, table: &Field, given: &Field) -> Result<(), String> {
        if self.with_nulls && given.is_nullable() && !table.is_nullable() {
            return Err(must_not_be_null(path));
        }
        match (table.data_type(), given.data_type()) {
            (DataType::Struct(table), DataType::Struct(given)) => {
                self.fields(&format!("{path}."), table, given)
            }
            (DataType::List(table), DataType::List(given))
            | (DataType::Map(table, _), DataType::Map(given, _)) => self.field(path, table, given),
            (table, given) if table == given => Ok(()),
            (table, given) => Err(format!("its column `{path}` is {}, not {}", name(table), name(given))),
        }
    }
}

fn must_not_be_null(path: &str) -> String {
    format!("its column `{path}` must not be null")
}

/// Delta's name of a type of a [`Schema`].
fn name(data_type: &DataType) -> String {
    let name = match data_type {
        DataType::Int8 => "byte",
        DataType::Int16 => "short",
        DataType::Int32 => "integer",
        DataType::Int64 => "long",
        DataType::Float32 => "float",
        DataType::Float64 => "double",
        DataType::Utf8 => "string",
        DataType::Date32 => "date",
        DataType::Timestamp(_, Some(_)) => "timestamp",
        DataType::Timestamp(_, None) => "timestamp_ntz",
        DataType::Struct(_) => "a struct",
        DataType::List(_) => "an array",
        DataType::Map(..) => "a map",
        DataType::Decimal128(precision, scale) => return format!("decimal({precision},{scale})"),
        other => return other.to_string().to_lowercase(),
    };
    name.to_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn fields(fields: &[(&str, Value, bool)]) -> Value {
        let field = |(name, kind, nullable): &(&str, Value, bool)| json!({ "name": name, "type": kind, "nullable": nullable, "metadata": {} });
        json!({ "type": "struct", "fields": fields.iter().map(field).collect::<Vec<_>>() })
    }

    /// A schema whose column `items` is an array of structs with these fields.
    fn items(of_item: &[(&str, Value, bool)]) -> Schema {
        let array = json!({ "type": "array", "elementType": fields(of_item), "containsNull": true });
        Schema::from_json(fields(&[("items", array, true)]).to_string()).unwrap()
    }

    #[test]
    fn a_table_may_only_have_got_nullable_columns() {
        let id = ("id", json!("long"), true);
        let written = items(std::slice::from_ref(&id));
        for (table, problem) in [
            (vec![("note", json!("string"), true), id.clone()], None),
            (
                vec![id.clone(), ("note", json!("string"), false)],
                Some("its column `items.note` must not be null"),
            ),
            (vec![("id", json!("integer"), true)], Some("its column `items.id` is integer, not long")),
            (vec![("ID", json!("long"), true)], Some("it has no column `items.id`")),
        ] {
            for check in [check_columns, check_files] {
                assert_eq!(check(&items(&table), &written).err().as_deref(), problem);
            }
        }
        let stricter = items(&[("id", json!("long"), false)]);
        assert_eq!(check_columns(&stricter, &written), Ok(()));
        assert!(check_files(&stricter, &written).is_err());
    }
}
