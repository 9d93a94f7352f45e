//! Decides whether a table's messages are its rows, or the bytes in its column `data`.

use super::access::{Access, is_created_by_s3mq};
use super::schema::{KEY_COLUMN, has_other_columns, has_rows, layout, mapping, schema_string};
use super::unsupported::Unsupported;
use crate::data::columns::{Layout, RowLayout};
use crate::error::CoreError;
use crate::log::entry::{Metadata, Protocol};
use crate::log::lake::Lake;

/// Which part of a table a reader delivers as messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Content {
    /// The column `data`. A table without it is refused.
    #[default]
    Bytes,
    Rows,
    /// Bytes if the table has a column `data`, and otherwise rows.
    Any,
    /// Like `Any`, but rows if another writer's table has the user's columns beside `data`.
    Whole,
}

impl Content {
    /// Whether the table still has to decide between bytes and rows.
    pub(crate) fn is_open(self) -> bool {
        matches!(self, Self::Any | Self::Whole)
    }
}

/// How a table is read.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Reading {
    pub content: Content,
    /// Whether rows are delivered even if the table has a column `data`.
    pub rows_are_chosen: bool,
    /// The key column to use if the table's properties don't name one.
    pub key: Option<String>,
    /// Whether rows are distributed among consumers by key. That requires a key column that never
    /// changes.
    pub needs_key: bool,
}

impl Reading {
    pub(crate) const ANY: Self = Self {
        content: Content::Any,
        rows_are_chosen: false,
        key: None,
        needs_key: false,
    };

    /// How the libraries and `s3mq receive` read by default.
    pub(crate) const WHOLE: Self = Self {
        content: Content::Whole,
        rows_are_chosen: false,
        key: None,
        needs_key: false,
    };

    pub(crate) fn choose_rows(&mut self, rows: bool) {
        self.content = if rows { Content::Rows } else { Content::Any };
        self.rows_are_chosen = rows;
    }

    /// Determines which columns of the data files hold the messages. Fails if the messages can't be
    /// read.
    ///
    /// The first call decides permanently between bytes and rows, since a later switch to bytes
    /// would skip the rows whose `data` is null. If a key is needed, the first call also pins the
    /// key column.
    pub(crate) fn layout(
        &mut self,
        lake: &Lake,
        protocol: &Protocol,
        metadata: &Metadata,
    ) -> Result<Layout, CoreError> {
        self.check(protocol, metadata)
            .map_err(|reason| Access::Read.refused(lake, reason))
    }

    fn check(&mut self, protocol: &Protocol, metadata: &Metadata) -> Result<Layout, Unsupported> {
        if self.content == Content::Whole && would_hide_columns(metadata) {
            self.choose_rows(true);
            if let Err(reason) = schema_for_reading(protocol, metadata) {
                return Err(Unsupported::new(format!(
                    "{reason}; to get only its column `data`, set the option for rows to false"
                )));
            }
        }
        if self.content.is_open() {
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
        if let Some(key) = &self.key {
            let reason =
                format!("its messages are the bytes in `data`, so `{key}` can't be their key");
            return Err(Unsupported::new(reason));
        }
        layout(protocol, metadata)
    }

    fn row_layout(
        &mut self,
        protocol: &Protocol,
        metadata: &Metadata,
    ) -> Result<RowLayout, Unsupported> {
        let schema = schema_for_reading(protocol, metadata)?;
        let key_column = self.key_column(&schema, metadata)?;
        if self.needs_key && self.key.is_none() {
            self.key = metadata.configuration.get(KEY_COLUMN).cloned();
        }

        let key = match key_column {
            Some(name) => Some(schema.check_key(&name)?),
            None => None,
        };
        Ok(RowLayout { schema, key })
    }

    /// The current name of the key column that the table or the reader names.
    fn key_column(
        &self,
        schema: &s3mq_rows::Schema,
        metadata: &Metadata,
    ) -> Result<Option<String>, Unsupported> {
        // Another client may rename or drop the key column without updating our property.
        let property = metadata.configuration.get(KEY_COLUMN);
        let table_key = property.and_then(|name| schema.current_name(name));
        let given_key = self
            .key
            .as_deref()
            .map(|name| schema.current_name(name).unwrap_or(name));

        if let Some(table_key) = table_key
            && let Some(given_key) = given_key
            && table_key != given_key
        {
            return Err(Unsupported::new(format!(
                "its key column is `{table_key}`, not `{given_key}`; \
                 leave the key out, or replace a subscription that has kept it"
            )));
        }
        let key = table_key.or(given_key);
        if key.is_none() && self.needs_key {
            let reason = "it names no key column; give the key_shared subscription a key";
            return Err(Unsupported::new(reason));
        }
        Ok(key.map(str::to_owned))
    }
}

/// Whether another writer's table has the user's columns beside a column `data`. Our own queues of
/// bytes stay bytes, even if another client adds a column.
fn would_hide_columns(metadata: &Metadata) -> bool {
    !has_rows(metadata) && !is_created_by_s3mq(metadata) && has_other_columns(metadata)
}

/// The schema in which a table's rows are delivered.
pub(crate) fn schema_for_reading(
    protocol: &Protocol,
    metadata: &Metadata,
) -> Result<s3mq_rows::Schema, Unsupported> {
    let mapping = mapping(protocol, metadata)?;
    let schema = schema_string(metadata)?;
    s3mq_rows::Schema::for_reading(schema, mapping, &metadata.partition_columns)
        .map_err(Unsupported::from)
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
            let mut reading = Reading {
                needs_key,
                ..Reading::ANY
            };
            let layout = reading.row_layout(&Protocol::legacy(2, 5), &table);
            layout.map(|layout| layout.key)
        };
        let key = |own, needs_key| key_among(json!([field]), own, needs_key);

        assert_eq!(key("client", true), Ok(Some(0)));
        assert_eq!(key("dropped", false), Ok(None));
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
