//! The table of a producer: it is created if there is none, and checked against the producer's
//! options.

use futures::TryFutureExt;
use futures::future::BoxFuture;
use s3mq_clock::BootInstant;
use s3mq_rows::Schema;

use super::{ProducerBuilder, check_expirable};
use crate::data::columns::OptionalColumn;
use crate::log::entry::Metadata;
use crate::log::lake::Lake;
use crate::queue::Error;
use crate::storage::Needs;
use crate::storage::remedy::Remedy;
use crate::table::access::Access;
use crate::table::add_columns::{try_commit_schema, with_columns};
use crate::table::commit::TIP_MAY_BE_STALE;
use crate::table::create::{NewTable, create_if_absent};
use crate::table::open::{OpenedTable, open, open_if_there};
use crate::table::open_to_append::refuse_real_queue;
use crate::table::ownership::{IfForeign, check_writable};
use crate::table::schema::has_rows;
use crate::table::unsupported::Unsupported;
use crate::table::writing::{check_key, schema_for_writing};

/// What a producer has found at its path, on a store that has passed the preflight.
#[derive(Clone, Debug)]
pub(super) struct FoundTable {
    /// A handle that is bound to `existing`.
    pub lake: Lake,
    pub existing: Option<OpenedTable>,
    found_at: BootInstant,
}

impl ProducerBuilder {
    /// Looks for the table while the store is checked, unless that was done a moment ago.
    pub(super) fn find_table(&self) -> BoxFuture<'_, Result<FoundTable, Error>> {
        Box::pin(async {
            if let Some(found) = &self.found
                && found.found_at.elapsed() < TIP_MAY_BE_STALE
            {
                return Ok(found.clone());
            }
            let lake = self.queue.lake.bound_to_one_table();
            let reading = Box::pin(open_if_there(&lake).err_into());
            let existing = self.queue.beside_preflight(Needs::Write, reading).await?;
            Ok(FoundTable {
                lake,
                existing,
                found_at: BootInstant::now(),
            })
        })
    }

    /// Checks the `existing` table, or creates one. Also returns its schema if its messages are rows.
    pub(super) fn open_table<'a>(
        &'a self,
        lake: &'a Lake,
        existing: Option<OpenedTable>,
    ) -> BoxFuture<'a, Result<(OpenedTable, Option<Schema>), Error>> {
        Box::pin(self.open_table_unboxed(lake, existing))
    }

    async fn open_table_unboxed(
        &self,
        lake: &Lake,
        existing: Option<OpenedTable>,
    ) -> Result<(OpenedTable, Option<Schema>), Error> {
        let mut opened = match existing {
            Some(existing) => existing,
            None => {
                self.create_table_if_absent(lake).await?;
                open(lake).await?
            }
        };

        // The loop repeats only after this producer or another writer has changed the table.
        loop {
            let OpenedTable {
                protocol, metadata, ..
            } = &opened;
            let schema = self
                .check_table(metadata)
                .map_err(|reason| Access::Write.refused(lake, reason))?;
            Access::to_write(schema.as_ref()).check(lake, Some(protocol), Some(metadata))?;
            check_writable(lake, protocol, metadata, self.if_foreign()).await?;
            refuse_real_queue(lake, &opened, self.if_foreign())?;
            if self.retention.is_some() {
                check_expirable(lake, &opened).await?;
            }
            match self.schema_to_commit(lake, &opened, schema.as_ref())? {
                Some(grown) => try_commit_schema(lake, &opened, grown).await?,
                None => return Ok((opened, schema)),
            }
            opened = open(lake).await?;
        }
    }

    /// Creates the table if there is none. If the options don't describe a valid new table, this
    /// fails only when no table exists, because they may still fit an existing table.
    async fn create_table_if_absent(&self, lake: &Lake) -> Result<(), Error> {
        let mut columns = Vec::new();
        if self.keys != Some(false) {
            columns.push(OptionalColumn::Key.described());
        }
        columns.extend(self.options.columns.iter().map(|column| column.described()));
        let new = match (&self.schema, self.key.as_deref()) {
            (None, None) => Ok(NewTable::Bytes(&columns)),
            (None, Some(_)) => Err("a key column needs a schema".to_owned()),
            (Some(schema), key) => NewTable::rows(schema, key).map_err(|error| error.to_string()),
        };
        match new {
            Ok(new) => create_if_absent(lake, new, self.if_foreign()).await?,
            Err(problem) if lake.oldest_version().await?.is_none() => {
                return Err(Error::invalid(format!(
                    "cannot create the table at {}: {problem}",
                    lake.describe()
                )));
            }
            Err(_) => {}
        }
        Ok(())
    }

    /// Checks the given schema against the table's. Returns the table's new `schemaString` if
    /// columns are to be added.
    fn schema_to_commit(
        &self,
        lake: &Lake,
        opened: &OpenedTable,
        table: Option<&Schema>,
    ) -> Result<Option<String>, Error> {
        let (Some(table), Some(given)) = (table, &self.schema) else {
            return Ok(None);
        };
        let refused = |reason: Unsupported| Error::from(Access::Write.refused(lake, reason));

        if self.add_columns {
            let given = given
                .deferring_to(table)
                .map_err(|error| refused(error.into()))?;
            table
                .check_settings(&given)
                .map_err(|error| refused(error.into()))?;
            let grown = with_columns(opened, &given).map_err(refused)?;
            if grown.is_some() {
                for warning in given.warnings_for(table) {
                    tracing::warn!("in the table {}, {warning}", lake.describe());
                }
            }
            return Ok(grown);
        }

        table
            .check_settings(given)
            .map_err(|error| refused(error.into()))?;
        let Err(problem) = table.check_columns(given) else {
            return Ok(None);
        };
        // The commands that send test messages can't add columns.
        if lake.is_for_tests {
            return Err(refused(Unsupported::new(problem.to_string())));
        }
        // The error suggests `add_columns` only if adding the columns would succeed.
        with_columns(opened, given).map_err(refused)?;
        let remedy = Remedy::AddColumns;
        let reason = format!("{problem}; {}", lake.store().words(remedy));
        Err(refused(Unsupported::new(reason)).with_remedy(remedy))
    }

    fn if_foreign(&self) -> IfForeign {
        IfForeign::append_if(self.options.append_to_existing)
    }

    /// Checks that the options fit the table's kind of messages. Returns the schema of its rows.
    fn check_table(&self, metadata: &Metadata) -> Result<Option<Schema>, Unsupported> {
        if !has_rows(metadata) {
            if self.schema.is_some() || self.key.is_some() {
                let reason = "its messages are the bytes in `data`; leave the schema and the key \
                              column out, or send rows to a new path";
                return Err(Unsupported::new(reason));
            }
            return Ok(None);
        }
        let schema = schema_for_writing(metadata)?;
        if self.keys == Some(true) {
            return Err(Unsupported::new(
                "its messages are rows, which have their key in a column",
            ));
        }
        check_key(metadata, self.key.as_deref())?;
        Ok(Some(schema))
    }
}
