//! The tables to which the deltalake client may write.
//!
//! The library names its files as every other program on delta-rs does, so a file's name doesn't
//! show that it holds test messages. Our code therefore creates the client's table with a property
//! that marks it, and the client writes to no other table.

use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::produce::options::ProducerOptions;
use crate::queue::Queue;
use crate::table::access::{Access, CLIENT, DELTALAKE, check_columns, is_for_deltalake};
use crate::table::create::{NewTable, create_if_absent};
use crate::table::open::open;
use crate::table::ownership::IfForeign;

/// The number of versions between two of the library's checkpoints, unless the user chooses one.
pub const DELTALAKE_CHECKPOINT_INTERVAL: u64 = 100;

/// The table property from which the library takes its checkpoint interval.
const CHECKPOINT_INTERVAL: &str = "delta.checkpointInterval";
/// The table property with the number of columns that get statistics.
const INDEXED_COLUMNS: &str = "delta.dataSkippingNumIndexedCols";

#[doc(hidden)]
impl Queue {
    /// Marks the table that this queue creates as one for the deltalake client. The library then
    /// writes a checkpoint every `checkpoint_interval` versions.
    #[must_use]
    pub fn for_deltalake(mut self, checkpoint_interval: u64) -> Self {
        let mut properties = vec![
            (CLIENT, DELTALAKE.to_owned()),
            // No consumer uses statistics, and the library would parse them after every commit.
            (INDEXED_COLUMNS, "0".to_owned()),
        ];
        // The property can't turn checkpoints off. An option of each commit does that.
        if checkpoint_interval > 0 {
            properties.push((CHECKPOINT_INTERVAL, checkpoint_interval.to_string()));
        }
        self.lake.more_properties = properties;
        self
    }
}

/// Creates the table if it doesn't exist. Fails unless it was made for the deltalake client, and
/// for the columns and the checkpoint interval of `options`.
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
    check_columns(lake, &metadata, &options.columns)?;

    let wanted = options.checkpoint_interval;
    let stored = metadata.configuration.get(CHECKPOINT_INTERVAL);
    let stored = stored.and_then(|interval| interval.parse().ok());
    let stored = stored.unwrap_or(DELTALAKE_CHECKPOINT_INTERVAL);
    if wanted > 0 && wanted != stored {
        let reason = format!(
            "it was created with a checkpoint interval of {stored}, and not {wanted}; use that \
             interval, or another path"
        );
        return Err(Access::Write.refused(lake, reason));
    }
    Ok(())
}
