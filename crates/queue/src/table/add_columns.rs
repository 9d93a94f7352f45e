//! Adds columns to a table. A `metaData` action replaces the whole schema, so the commit is
//! abandoned if another writer changes the metadata first. Concurrent appends don't conflict, since
//! their files only lack nullable columns.

use bytes::Bytes;
use s3mq_rows::Schema;
use s3mq_seam::random;
use uuid::Uuid;

use super::access::is_created_by_s3mq;
use super::commit::Committer;
use super::open::OpenedTable;
use super::proposal::{Fixed, Proposal};
use super::schema::schema_string;
use super::unsupported::Unsupported;
use crate::data::stats_columns::SafeChoice;
use crate::error::CoreError;
use crate::log::entry::{Entry, commit_of_metadata};
use crate::log::lake::Lake;

const CHANGE_FEED_COLUMNS: [&str; 3] = ["_change_type", "_commit_version", "_commit_timestamp"];

/// Returns the table's `schemaString`, extended by the new columns in `given`; `None` if there are
/// no new columns.
pub(crate) fn with_columns(
    table: &OpenedTable,
    given: &Schema,
) -> Result<Option<String>, Unsupported> {
    if has_change_feed(table) {
        for field in given.arrow().fields() {
            let name = field.name();
            if is_change_feed_column(name) {
                return Err(Unsupported::new(format!(
                    "its change data feed reserves the name `{name}`; rename that column"
                )));
            }
        }
    }

    let table_schema = schema_string(&table.metadata)?;
    let allows_ntz = table.protocol.supports("timestampNtz", 7);
    Ok(given.added_to(table_schema, allows_ntz)?)
}

fn has_change_feed(table: &OpenedTable) -> bool {
    let properties = &table.metadata.configuration;
    let enabled = properties.get("delta.enableChangeDataFeed");
    table.protocol.supports("changeDataFeed", 4)
        && enabled.is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

fn is_change_feed_column(name: &str) -> bool {
    CHANGE_FEED_COLUMNS
        .iter()
        .any(|column| column.eq_ignore_ascii_case(name))
}

/// Commits this schema, unless another writer has changed the table since it was opened. Open the
/// table again to see the outcome.
pub(crate) async fn try_commit_schema(
    lake: &Lake,
    table: &OpenedTable,
    schema: String,
) -> Result<(), CoreError> {
    let mut metadata = table
        .whole_metadata()
        .map_err(|error| lake.cannot("add columns to", error.to_string()))?;
    // The new columns get statistics by the rule of a new table, unless the owner has chosen.
    let earlier = SafeChoice::new(metadata["schemaString"].as_str().unwrap_or_default());
    if earlier.is_in(&table.metadata.configuration) && is_created_by_s3mq(&table.metadata) {
        let extended = SafeChoice::new(&schema);
        metadata["configuration"][extended.name] = extended.value.into();
    }
    metadata["schemaString"] = schema.into();
    let commit_id = random::id();
    let entry =
        commit_of_metadata("ADD COLUMNS", commit_id, lake.store().now_ms(), &metadata).into();
    let mut proposal = NewSchema(Fixed { commit_id, entry });

    let mut committer = Committer::for_maintenance(lake, table);
    match committer.commit_proposal(&mut proposal).await {
        Ok(_) | Err(NotCommitted::Outdated) => Ok(()),
        Err(NotCommitted::Failed(error)) => Err(error),
    }
}

/// An entry that is given up if another writer changes the protocol or the metadata first.
struct NewSchema(Fixed);

enum NotCommitted {
    Failed(CoreError),
    /// Another writer has changed the table, or may have, so the schema has to be derived again.
    Outdated,
}

impl From<CoreError> for NotCommitted {
    fn from(error: CoreError) -> Self {
        Self::Failed(error)
    }
}

impl Proposal for NewSchema {
    type Error = NotCommitted;

    fn commit_id(&self) -> Uuid {
        self.0.commit_id
    }

    fn entry(&self) -> Bytes {
        self.0.entry()
    }

    fn passed(&mut self, _version: u64, entry: &Entry) -> Result<(), NotCommitted> {
        if entry.metadata.is_some() || entry.protocol.is_some() {
            Err(NotCommitted::Outdated)
        } else {
            Ok(())
        }
    }

    fn skipped(&mut self, _next: u64) -> Result<(), NotCommitted> {
        Err(NotCommitted::Outdated)
    }
}
