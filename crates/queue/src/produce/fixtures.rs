//! Opens producers for the tests of the core, which have no front door.

use super::options::ProducerOptions;
use super::producer::Producer;
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::table::create::{NewTable, create_if_absent};
use crate::table::open::{OpenedTable, open};
use crate::table::open_to_append::open_for_bytes;
use crate::table::ownership::IfForeign;

impl Producer {
    /// Opens the table for appending, and creates it if it doesn't exist.
    pub(crate) async fn open(lake: &Lake, options: ProducerOptions) -> Result<Self, CoreError> {
        let lake = &lake.bound_to_one_table();
        let opened = options.open_table(lake).await?;
        Ok(Self::start(lake, options, (&opened).into(), drop))
    }
}

impl ProducerOptions {
    /// Opens the table for appending, and creates it if it doesn't exist.
    pub(crate) async fn open_table(&self, lake: &Lake) -> Result<OpenedTable, CoreError> {
        let if_foreign = IfForeign::append_if(self.append_to_existing);
        let Some(schema) = &self.schema else {
            return open_for_bytes(lake, &self.columns, if_foreign).await;
        };
        create_if_absent(lake, NewTable::rows(schema, None).unwrap(), if_foreign).await?;
        open(lake).await
    }
}
