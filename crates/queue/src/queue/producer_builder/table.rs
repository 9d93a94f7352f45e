//! The table of a producer: it is created if there is none, and checked against the producer's
//! options.

use futures::future::BoxFuture;
use s3mq_rows::Schema;

use super::{ProducerBuilder, check_expirable};
use crate::data::columns::OptionalColumn;
use crate::log::entry::Metadata;
use crate::log::lake::Lake;
use crate::queue::Error;
use crate::storage::remedy::Remedy;
use crate::table::access::Access;
use crate::table::add_columns::{try_commit_schema, with_columns};
use crate::table::create::{NewTable, create_if_absent};
use crate::table::open::{Opened, open};
use crate::table::ownership::check_writable;
use crate::table::reading::has_rows;
use crate::table::writing::{check_key, schema_for_writing};

impl ProducerBuilder {
    /// Opens or creates the table. Also returns the table's schema if its messages are rows.
    pub(super) fn open_table<'a>(
        &'a self,
        lake: &'a Lake,
    ) -> BoxFuture<'a, Result<(Opened, Option<Schema>), Error>> {
        Box::pin(self.open_table_unboxed(lake))
    }

    async fn open_table_unboxed(&self, lake: &Lake) -> Result<(Opened, Option<Schema>), Error> {
        let key = [OptionalColumn::Key.described()];
        let new = match (&self.schema, self.key.as_deref()) {
            (None, None) => Ok(NewTable::Bytes(if self.keys == Some(false) {
                &[]
            } else {
                &key
            })),
            (None, Some(_)) => Err("a key column needs a schema".to_owned()),
            (Some(schema), key) => NewTable::rows(schema, key).map_err(|error| error.to_string()),
        };
        match new {
            Ok(new) => create_if_absent(lake, new, self.options.append_to_existing).await?,
            Err(problem) if lake.oldest_version().await?.is_none() => {
                return Err(Error::invalid(format!(
                    "cannot create the table at {}: {problem}",
                    lake.describe()
                )));
            }
            Err(_) => {}
        }
        // The loop repeats only after this producer or another writer has changed the table.
        loop {
            let opened = open(lake).await?;
            let Opened {
                protocol, metadata, ..
            } = &opened;
            let schema = self
                .check_table(metadata)
                .map_err(|reason| Access::Write.refused(lake, reason))?;
            Access::to_write(schema.as_ref()).check(lake, Some(protocol), Some(metadata))?;
            check_writable(lake, protocol, metadata, self.options.append_to_existing).await?;
            if self.retention.is_some() {
                check_expirable(lake, &opened).await?;
            }
            match self.schema_to_commit(lake, &opened, schema.as_ref())? {
                Some(grown) => try_commit_schema(lake, &opened, grown).await?,
                None => return Ok((opened, schema)),
            }
        }
    }

    /// Checks the given schema against the table's. Returns the table's new `schemaString` if
    /// columns are to be added.
    fn schema_to_commit(
        &self,
        lake: &Lake,
        opened: &Opened,
        table: Option<&Schema>,
    ) -> Result<Option<String>, Error> {
        let Some((table, given)) = table.zip(self.schema.as_ref()) else {
            return Ok(None);
        };
        let refused = |reason| Error::from(Access::Write.refused(lake, reason));
        let deferring = self
            .add_columns
            .then(|| given.deferring_to(table))
            .transpose()
            .map_err(|error| refused(error.to_string()))?;
        let given = deferring.as_ref().unwrap_or(given);
        table
            .check_settings(given)
            .map_err(|error| refused(error.to_string()))?;
        if self.add_columns {
            let grown = with_columns(opened, given).map_err(refused)?;
            for warning in grown.iter().flat_map(|_| given.warnings_for(table)) {
                tracing::warn!("in the table {}, {warning}", lake.describe());
            }
            return Ok(grown);
        }
        let Err(problem) = table.check_columns(given) else {
            return Ok(None);
        };
        // The option is named only if it would help.
        with_columns(opened, given).map_err(refused)?;
        let remedy = Remedy::AddColumns;
        Err(refused(format!("{problem}; {}", lake.store().words(remedy))).with_remedy(remedy))
    }

    fn check_table(&self, metadata: &Metadata) -> Result<Option<Schema>, String> {
        if !has_rows(metadata) {
            return match self.schema.is_some() || self.key.is_some() {
                true => Err("its messages are the bytes in `data`; leave the schema and the key column out, or send rows to a new path"
                    .to_owned()),
                false => Ok(None),
            };
        }
        let schema = schema_for_writing(metadata)?;
        if self.keys == Some(true) {
            return Err("its messages are rows, which have their key in a column".to_owned());
        }
        check_key(metadata, self.key.as_deref()).map(|()| Some(schema))
    }
}
