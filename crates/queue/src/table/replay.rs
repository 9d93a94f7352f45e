//! Chooses the schema for rows that were committed before the consumer opened their table. Such
//! rows get the table's latest schema, as in a query, if it has evolved from their schema.
//! Otherwise they keep their own schema, for two reasons. With the schema of an overwritten table,
//! their values would arrive as nulls. With a wider type, `key_shared` would assign their keys to
//! other slots.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

use s3mq_rows::{ColumnMapping, Declared};

use super::open::{OpenedTable, protocol_and_metadata_at};
use super::reading::schema_for_reading;
use super::schema::{declared, mapping};
use crate::data::columns::{Layout, RowLayout};
use crate::error::CoreError;
use crate::log::entry::{Metadata, Protocol};
use crate::log::lake::Lake;

/// Follows the schema through the versions before the latest.
#[derive(Debug)]
pub(crate) struct Replay {
    latest_version: u64,
    latest: StoredSchema,
    /// The protocol of the version that is being read.
    protocol: Protocol,
    /// Set while the latest schema doesn't apply.
    own_layout: Option<Arc<Layout>>,
}

impl Replay {
    /// The replay of a table that is read with `layout`; `None` if its messages are bytes.
    pub(crate) fn new(table: &OpenedTable, layout: &Layout) -> Option<Self> {
        let latest = StoredSchema::new(layout.rows()?.clone(), &table.protocol, &table.metadata)?;
        Some(Self {
            latest_version: table.version,
            latest,
            protocol: table.protocol.clone(),
            own_layout: None,
        })
    }

    /// Finds out the schema of the first version that is read. If the log no longer tells, the
    /// latest schema is assumed.
    pub(crate) async fn begin(&mut self, lake: &Lake, version: u64) -> Result<(), CoreError> {
        if version < self.latest_version
            && let Some((protocol, metadata)) = protocol_and_metadata_at(lake, version).await?
        {
            self.pass(version, Some(&protocol), Some(&metadata));
        }
        Ok(())
    }

    /// Goes on to a version, whose entry has these actions.
    pub(crate) fn pass(
        &mut self,
        version: u64,
        protocol: Option<&Protocol>,
        metadata: Option<&Metadata>,
    ) {
        if let Some(protocol) = protocol {
            self.protocol = protocol.clone();
        }
        if version >= self.latest_version {
            self.own_layout = None;
        } else if let Some(metadata) = metadata {
            self.own_layout = self
                .layout_unless_evolved(metadata)
                .map(|rows| Arc::new(rows.into()));
        }
    }

    /// The layout for the files of the current version; `None` if the latest schema applies.
    pub(crate) fn own_layout(&self) -> Option<&Arc<Layout>> {
        self.own_layout.as_ref()
    }

    /// The layout of an earlier version; `None` if the latest schema has evolved from that
    /// version's schema, or if that schema can't be read.
    fn layout_unless_evolved(&self, metadata: &Metadata) -> Option<RowLayout> {
        let schema = schema_for_reading(&self.protocol, metadata).ok()?;
        let earlier = StoredSchema::new(RowLayout { schema, key: None }, &self.protocol, metadata)?;
        let key = self.latest.key_in(&earlier);
        if self.latest.has_evolved_from(&earlier) {
            return None;
        }
        Some(RowLayout {
            key,
            ..earlier.rows
        })
    }
}

/// How a version stores its rows.
#[derive(Debug)]
struct StoredSchema {
    rows: RowLayout,
    is_mapped: bool,
    columns: Vec<StoredColumn>,
    /// The physical names of the partition columns, which a rename keeps.
    partition_columns: BTreeSet<String>,
}

#[derive(Debug)]
struct StoredColumn {
    physical_name: String,
    /// `None` if the type is nested.
    primitive_type: Option<String>,
}

impl StoredSchema {
    fn new(rows: RowLayout, protocol: &Protocol, metadata: &Metadata) -> Option<Self> {
        let schema = declared(metadata).ok()?;
        let mapping = mapping(protocol, metadata).ok()?;
        let is_mapped = mapping != ColumnMapping::None;

        let mut columns = Vec::new();
        for field in &schema.fields {
            columns.push(StoredColumn {
                physical_name: physical_name(field, mapping),
                primitive_type: field.primitive().map(str::to_owned),
            });
        }
        let partition_columns = metadata
            .partition_columns
            .iter()
            .filter_map(|name| schema.field(name))
            .map(|field| physical_name(field, mapping))
            .collect();
        Some(Self {
            rows,
            is_mapped,
            columns,
            partition_columns,
        })
    }

    fn find(&self, physical_name: &str) -> Option<usize> {
        self.columns
            .iter()
            .position(|column| column.physical_name == physical_name)
    }

    /// Whether columns were only added since `earlier`. With column mapping, columns may also have
    /// been renamed or dropped.
    fn has_evolved_from(&self, earlier: &Self) -> bool {
        let keeps_columns = if self.is_mapped {
            self.keeps_shared_types(earlier)
        } else {
            !earlier.is_mapped && self.rows.schema.check_columns(&earlier.rows.schema).is_ok()
        };
        keeps_columns && self.partition_columns == earlier.partition_columns
    }

    /// Whether the versions share a column, and each shared column has kept its type.
    fn keeps_shared_types(&self, earlier: &Self) -> bool {
        let mut types = HashMap::new();
        for column in &self.columns {
            types.insert(&column.physical_name, &column.primitive_type);
        }

        let mut shares_a_column = false;
        for column in &earlier.columns {
            let Some(&own_type) = types.get(&column.physical_name) else {
                continue;
            };
            if *own_type != column.primitive_type {
                return false;
            }
            shares_a_column = true;
        }
        shares_a_column
    }

    /// The index that this version's key column had in `earlier`.
    fn key_in(&self, earlier: &Self) -> Option<usize> {
        let key = self.rows.key?;
        // The physical name finds the column even if it was renamed since.
        if let Some(index) = earlier.find(&self.columns[key].physical_name)
            && earlier.columns[index].primitive_type.is_some()
        {
            return Some(index);
        }
        let name = self.rows.schema.arrow().field(key).name();
        earlier.rows.schema.check_key(name).ok()
    }
}

/// The name that a column has in data files.
fn physical_name(field: &Declared, mapping: ColumnMapping) -> String {
    match field.physical(mapping) {
        Some((name, _)) => name.to_owned(),
        None => field.name.clone(),
    }
}
