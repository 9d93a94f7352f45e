//! The schema and the key column that producers of rows get from their table.

use s3mq_rows::Schema;

use super::schema::{KEY_COLUMN, schema_string};
use super::unsupported::Unsupported;
use crate::log::entry::Metadata;

/// The schema of the rows that are written to a table. Fails if the table has a type or a rule that
/// s3mq can't write.
pub(crate) fn schema_for_writing(metadata: &Metadata) -> Result<Schema, Unsupported> {
    Schema::for_appending(schema_string(metadata)?).map_err(Unsupported::from)
}

/// Checks that data files with the schema `written` fit the table.
pub(super) fn check_file_schema(metadata: &Metadata, written: &Schema) -> Result<(), Unsupported> {
    let table_schema = schema_for_writing(metadata)?;
    table_schema.check_files(written).map_err(Unsupported::new)
}

/// Checks that a table has its keys in the column `key`, if one is given.
pub(crate) fn check_key(metadata: &Metadata, key: Option<&str>) -> Result<(), Unsupported> {
    let Some(key) = key else {
        return Ok(());
    };
    let reason = match metadata.configuration.get(KEY_COLUMN) {
        Some(table_key) if table_key == key => return Ok(()),
        Some(table_key) => format!("its key column is `{table_key}`, not `{key}`"),
        None => format!("it was created without a key column; give `{key}` to its subscriptions"),
    };
    Err(Unsupported::new(reason))
}
