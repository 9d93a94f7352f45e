//! Opens a table for a producer: creates the table if need be, and checks that the producer may
//! append to it.

use futures::future::BoxFuture;

use super::access::{Access, check_columns, is_for_test_messages};
use super::create::{NewTable, create_if_absent};
use super::open::{OpenedTable, open};
use super::ownership::{IfForeign, check_writable};
use crate::data::columns::OptionalColumn;
use crate::error::{CoreError, Obstacle};
use crate::log::lake::Lake;

/// Opens a table for appending bytes, and creates it if it doesn't exist. Fails if we may not write
/// to it, or if it lacks one of these optional columns.
pub(crate) fn open_for_bytes<'a>(
    lake: &'a Lake,
    columns: &'a [OptionalColumn],
    if_foreign: IfForeign,
) -> BoxFuture<'a, Result<OpenedTable, CoreError>> {
    Box::pin(async move {
        let described: Vec<_> = columns.iter().map(|column| column.described()).collect();
        create_if_absent(lake, NewTable::Bytes(&described), if_foreign).await?;

        let opened = open(lake).await?;
        Access::Write.check(lake, Some(&opened.protocol), Some(&opened.metadata))?;
        check_writable(lake, &opened.protocol, &opened.metadata, if_foreign).await?;
        check_columns(lake, &opened.metadata, columns)?;
        refuse_real_queue(lake, &opened, if_foreign)?;
        Ok(opened)
    })
}

/// Fails if test messages would go to a table that wasn't created for them, unless the user has
/// allowed any table.
pub(crate) fn refuse_real_queue(
    lake: &Lake,
    table: &OpenedTable,
    if_foreign: IfForeign,
) -> Result<(), CoreError> {
    let is_real = !is_for_test_messages(&table.metadata);
    if lake.is_for_tests && is_real && if_foreign == IfForeign::Refuse {
        return Err(lake.obstructed(Obstacle::RealQueue));
    }
    Ok(())
}
