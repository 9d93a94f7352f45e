//! What pandas exports only as metadata, and rows would lose.

use arrow_array::ffi::FFI_ArrowSchema;
use serde_json::Value as Json;

/// Checks that the columns of a table have all its data. Its depth must have been checked.
pub(crate) fn check(table: &FFI_ArrowSchema) -> Result<(), String> {
    for column in table.children() {
        if let Some(kind) = own_type(column) {
            let name = column.name().unwrap_or_default();
            return Err(format!(
                "the column `{name}` has the type {kind}, which Delta lacks; cast it to another"
            ));
        }
    }
    // An index whose numbers have equal steps is no column, although `set_index` may have made it from one.
    let described: Json = metadata(table, "pandas").and_then(|json| json.parse().ok()).unwrap_or_default();
    match described["index_columns"][0]["name"].as_str() {
        Some(name) if table.children().all(|column| column.name() != Some(name)) => {
            Err(format!("the index `{name}` of pandas would be lost; make it a column with reset_index()"))
        }
        _ => Ok(()),
    }
}

/// A period or an interval, at any depth. Its stored values mean nothing without the type: January 2026 is 672.
fn own_type(schema: &FFI_ArrowSchema) -> Option<String> {
    let own = metadata(schema, "ARROW:extension:name").filter(|name| name.starts_with("pandas."));
    own.or_else(|| schema.children().chain(schema.dictionary()).find_map(own_type))
}

fn metadata(schema: &FFI_ArrowSchema, key: &str) -> Option<String> {
    schema.metadata().ok()?.remove(key)
}
