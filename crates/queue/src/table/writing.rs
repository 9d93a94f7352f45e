//! The schema and the key column that producers of rows get from their table.

use s3mq_rows::Schema;

use super::reading::KEY_COLUMN;
use super::schema::schema_string;
use crate::log::entry::Metadata;

/// The schema of the rows that are written to a table. Fails if the table has a type or a rule that
/// s3mq can't write.
pub(crate) fn schema_for_writing(metadata: &Metadata) -> Result<Schema, String> {
    Schema::for_appending(schema_string(metadata)?).map_err(|error| error.to_string())
}

/// Checks that a table has its keys in the column `key`, if one is given.
pub(crate) fn check_key(metadata: &Metadata, key: Option<&str>) -> Result<(), String> {
    match (metadata.configuration.get(KEY_COLUMN), key) {
        (Some(own), Some(key)) if own != key => {
            Err(format!("its key column is `{own}`, not `{key}`"))
        }
        (None, Some(key)) => Err(format!(
            "it was created without a key column; give `{key}` to its subscriptions"
        )),
        _ => Ok(()),
    }
}
