//! The protocol and the schema of a table, as a consumer follows them through the log.

use std::sync::Arc;

use super::options::ConsumerOptions;
use crate::data::columns::Layout;
use crate::error::CoreError;
use crate::log::entry::{Entry, Metadata, Protocol};
use crate::log::lake::Lake;
use crate::table::access::Access;
use crate::table::open::OpenedTable;
use crate::table::reading::Reading;

/// The table's schema when it was opened, or at the last version read if that is later.
#[derive(Debug)]
pub(crate) struct CurrentSchema {
    /// The columns to read from the next data files.
    pub layout: Arc<Layout>,
    protocol: Protocol,
    /// The latest version when the table was opened; `None` if it didn't exist yet.
    opened: Option<u64>,
    reading: Reading,
    with_keys: bool,
}

impl CurrentSchema {
    /// The schema of a table that isn't opened yet.
    pub(crate) fn new(options: &ConsumerOptions) -> Self {
        Self {
            layout: Arc::new(Layout::OURS),
            protocol: Access::Read.widest_protocol(),
            opened: None,
            reading: options.reading.clone(),
            with_keys: options.with_keys,
        }
    }

    /// Begins with the schema of an opened table. Fails if that schema isn't supported.
    pub(crate) fn begin(&mut self, lake: &Lake, table: &OpenedTable) -> Result<(), CoreError> {
        self.opened = Some(table.version);
        self.protocol = table.protocol.clone();
        self.use_schema(lake, &table.metadata)
    }

    /// Applies the changes of the next entry. Fails if the table is no longer supported.
    pub(crate) fn follow(
        &mut self,
        lake: &Lake,
        version: u64,
        entry: &Entry,
    ) -> Result<(), CoreError> {
        // The opened table's schema is newer than that of such a version, which may even lack the
        // column `data`.
        if self.opened.is_some_and(|opened| version <= opened) {
            return Ok(());
        }
        if let Some(protocol) = &entry.protocol {
            self.protocol = protocol.clone();
        }
        Access::Read.check(lake, Some(&self.protocol), None)?;
        // If a `metaData` action has no schema yet, a later entry will bring it.
        if let Some(metadata) = &entry.metadata
            && metadata.schema_string.is_some()
        {
            self.use_schema(lake, metadata)?;
        }
        Ok(())
    }

    fn use_schema(&mut self, lake: &Lake, metadata: &Metadata) -> Result<(), CoreError> {
        let mut layout = self.reading.layout(lake, &self.protocol, metadata)?;
        if !self.with_keys {
            layout = layout.without_keys();
        }
        self.layout = Arc::new(layout);
        Ok(())
    }
}
