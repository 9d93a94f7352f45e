//! What the messages of a table are. If it has a column `data` of binary or string, the messages
//! are that column's values. Otherwise they are the table's rows.

use s3mq_rows::Declared;

use super::access::Access;
use super::schema::{declared, layout, mapping, schema_string};
use crate::data::columns::{DATA, Layout, RowLayout};
use crate::error::CoreError;
use crate::log::entry::{Metadata, Protocol};
use crate::log::lake::Lake;

/// The table property that says that the messages are rows, even if somebody adds a column `data`.
pub(crate) const HAS_ROWS: &str = "s3mq.rows";
/// The table property that names the column with the keys of its rows.
pub(crate) const KEY_COLUMN: &str = "s3mq.key";

/// Whether the messages of a table are its rows.
pub(crate) fn has_rows(metadata: &Metadata) -> bool {
    let property = metadata.configuration.get(HAS_ROWS);
    if property.is_some_and(|value| value == "true") {
        return true;
    }
    let Ok(schema) = declared(metadata) else {
        return false;
    };
    let data_type = schema.field(DATA).and_then(Declared::primitive);
    !matches!(data_type, Some("binary" | "string"))
}

/// What a reader takes for the messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Content {
    /// The column `data`. A table without it is refused.
    #[default]
    Bytes,
    Rows,
    /// Bytes or rows, whichever the table has.
    Any,
}

/// How a table is read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reading {
    pub content: Content,
    /// Whether the user asked for rows, so that they are the content even if the table has a column
    /// `data`.
    pub rows_are_chosen: bool,
    /// The column with the keys of rows, for a table that names none.
    pub key: Option<String>,
    /// Whether rows are divided by key. Then they need a key column, and it must stay the same.
    pub needs_key: bool,
}

impl Reading {
    pub(crate) const ANY: Self = Self {
        content: Content::Any,
        rows_are_chosen: false,
        key: None,
        needs_key: false,
    };

    pub(crate) fn choose_rows(&mut self, rows: bool) {
        self.content = if rows { Content::Rows } else { Content::Any };
        self.rows_are_chosen = rows;
    }

    /// Where the table's files have the messages. Fails if they can't be read. The first call
    /// settles the content: if rows became bytes later, those with a null in `data` would be
    /// skipped. It also settles a key that is needed.
    pub(crate) fn layout(
        &mut self,
        lake: &Lake,
        protocol: &Protocol,
        metadata: &Metadata,
    ) -> Result<Layout, CoreError> {
        self.check(protocol, metadata)
            .map_err(|reason| Access::Read.refused(lake, reason))
    }

    fn check(&mut self, protocol: &Protocol, metadata: &Metadata) -> Result<Layout, String> {
        if self.content == Content::Any {
            self.content = if has_rows(metadata) {
                Content::Rows
            } else {
                Content::Bytes
            };
        }
        if self.content == Content::Rows {
            Access::Read.check_entry(Some(protocol), None)?;
            return self.row_layout(protocol, metadata).map(Layout::from);
        }
        Access::Read.check_entry(Some(protocol), Some(metadata))?;
        match &self.key {
            Some(key) => Err(format!(
                "its messages are the bytes in `data`, so `{key}` can't be their key"
            )),
            None => layout(protocol, metadata),
        }
    }

    fn row_layout(
        &mut self,
        protocol: &Protocol,
        metadata: &Metadata,
    ) -> Result<RowLayout, String> {
        let schema = schema_for_reading(protocol, metadata)?;
        // Another client may rename or drop the key column, and leaves our property as it is.
        let own = metadata
            .configuration
            .get(KEY_COLUMN)
            .and_then(|own| schema.current_name(own));
        let given = self
            .key
            .as_deref()
            .map(|key| schema.current_name(key).unwrap_or(key));
        let key = match (own, given) {
            (Some(own), Some(key)) if own != key => {
                return Err(format!(
                    "its key column is `{own}`, not `{key}`; \
                     leave the key out, or replace a subscription that has kept it"
                ));
            }
            (None, None) if self.needs_key => {
                return Err(
                    "it names no key column; give the key_shared subscription a key".to_owned(),
                );
            }
            (own, key) => own.or(key).map(str::to_owned),
        };
        if self.needs_key && self.key.is_none() {
            self.key = metadata.configuration.get(KEY_COLUMN).cloned();
        }
        let key = key
            .map(|key| schema.check_key(&key))
            .transpose()
            .map_err(|error| error.to_string())?;
        Ok(RowLayout { schema, key })
    }
}

/// The schema in which a table's rows are delivered.
pub(crate) fn schema_for_reading(
    protocol: &Protocol,
    metadata: &Metadata,
) -> Result<s3mq_rows::Schema, String> {
    let mapping = mapping(protocol, metadata)?;
    let schema = schema_string(metadata)?;
    s3mq_rows::Schema::for_reading(schema, mapping, &metadata.partition_columns)
        .map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_key_column_is_followed_when_renamed_and_not_needed_when_dropped() {
        let mapped =
            json!({ "delta.columnMapping.id": 1, "delta.columnMapping.physicalName": "client" });
        let field =
            json!({ "name": "customer", "type": "string", "nullable": true, "metadata": mapped });
        let key_among = |fields: serde_json::Value, own: &str, needs_key| {
            let schema = json!({ "type": "struct", "fields": fields }).to_string();
            let properties = json!({ "delta.columnMapping.mode": "name", KEY_COLUMN: own });
            let table = serde_json::from_value(
                json!({ "schemaString": schema, "configuration": properties }),
            )
            .unwrap();
            Reading {
                needs_key,
                ..Reading::ANY
            }
            .row_layout(&Protocol::legacy(2, 5), &table)
            .map(|layout| layout.key)
        };
        let key = |own, needs_key| key_among(json!([field]), own, needs_key);
        assert_eq!(
            [key("client", true), key("dropped", false)],
            [Ok(Some(0)), Ok(None)]
        );
        assert!(key("dropped", true).is_err());
        let reused =
            json!({ "delta.columnMapping.id": 2, "delta.columnMapping.physicalName": "col-2" });
        let reused =
            json!({ "name": "client", "type": "string", "nullable": true, "metadata": reused });
        assert_eq!(
            key_among(json!([field, reused]), "client", true),
            Ok(Some(1))
        );
    }
}
