//! The tables to which the deltalake client may write.
//!
//! The library names its files as every other program on delta-rs does, so a file's name doesn't
//! show that it holds test messages. Our code therefore creates the client's table with a property
//! that marks it, and the client writes to no other table.

use crate::data::stats_columns;
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::produce::options::ProducerOptions;
use crate::queue::Queue;
use crate::table::access::{Access, CLIENT, DELTALAKE, check_columns, is_for_deltalake};
use crate::table::create::{NewTable, create_if_absent};
use crate::table::open::open;
use crate::table::ownership::IfForeign;

#[doc(hidden)]
impl Queue {
    /// Marks the table that this queue creates as one for the deltalake client.
    #[must_use]
    pub fn for_deltalake(mut self) -> Self {
        self.lake.more_properties = vec![
            (CLIENT, DELTALAKE.to_owned()),
            // No consumer uses statistics, and they would make each checkpoint larger.
            (stats_columns::COUNT, "0".to_owned()),
        ];
        self
    }
}

/// Creates the table if it doesn't exist. Fails unless it was made for the deltalake client, and
/// for the columns of `options`.
pub(super) async fn prepare(lake: &Lake, options: &ProducerOptions) -> Result<(), CoreError> {
    let columns = options.columns.iter().map(|column| column.described());
    let columns: Vec<_> = columns.collect();
    create_if_absent(lake, NewTable::Bytes(&columns), IfForeign::Refuse).await?;

    let metadata = open(lake).await?.metadata;
    if !is_for_deltalake(&metadata) {
        let reason = "the deltalake client writes only to tables that were created for it; use a \
                      new path, where it creates one";
        return Err(Access::Write.refused(lake, reason));
    }
    check_columns(lake, &metadata, &options.columns)
}
