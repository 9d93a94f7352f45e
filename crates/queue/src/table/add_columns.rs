//! Adding columns to a table. A `metaData` action replaces the whole schema, so it must not follow
//! another writer's change that it doesn't contain. Appends don't conflict with it: their files
//! only lack nullable columns.

use bytes::Bytes;
use s3mq_rows::Schema;
use s3mq_seam::random;
use uuid::Uuid;

use super::access::Access;
use super::commit::{Committer, Fixed, Proposal};
use super::open::Opened;
use super::schema::schema_string;
use crate::error::CoreError;
use crate::log::entry::{Entry, commit_of_metadata};
use crate::log::lake::Lake;

const CHANGE_FEED_COLUMNS: [&str; 3] = ["_change_type", "_commit_version", "_commit_timestamp"];

/// The table's `schemaString` with the columns of `given` that it lacks; `None` if it lacks none.
pub(crate) fn with_columns(table: &Opened, given: &Schema) -> Result<Option<String>, String> {
    let has_feed = table.protocol.supports("changeDataFeed", 4)
        && table
            .metadata
            .configuration
            .get("delta.enableChangeDataFeed")
            .is_some_and(|on| on.eq_ignore_ascii_case("true"));
    let mut names = given.arrow().fields().iter().map(|field| field.name());
    if has_feed && let Some(name) = names.find(|name| is_change_feed_column(name)) {
        return Err(format!(
            "its change data feed reserves the name `{name}`; rename that column"
        ));
    }
    let allows_ntz = table.protocol.supports("timestampNtz", 7);
    given
        .added_to(schema_string(&table.metadata)?, allows_ntz)
        .map_err(|error| error.to_string())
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
    table: &Opened,
    schema: String,
) -> Result<(), CoreError> {
    let mut metadata = table
        .whole_metadata()
        .map_err(|detail| lake.cannot("add columns to", detail))?;
    metadata["schemaString"] = schema.into();
    let commit_id = random::id();
    let entry =
        commit_of_metadata("ADD COLUMNS", commit_id, lake.store().now_ms(), &metadata).into();
    let mut committer =
        Committer::after(lake.clone(), table.version, table.asked).with_access(Access::Maintain);
    match committer
        .commit_proposal(&mut NewSchema(Fixed { commit_id, entry }))
        .await
    {
        Ok(_) | Err(NotCommitted::Outdated) => Ok(()),
        Err(NotCommitted::Failed(error)) => Err(error),
    }
}

/// An entry that is given up if another writer changes the protocol or the metadata first.
struct NewSchema(Fixed);

enum NotCommitted {
    Failed(CoreError),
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
