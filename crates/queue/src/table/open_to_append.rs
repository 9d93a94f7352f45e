//! Opens a table for a producer: creates the table if need be, and checks that the producer may
//! append to it.

use futures::future::BoxFuture;
use s3mq_rows::Schema;

use super::access::{Access, check_columns, is_for_test_messages};
use super::create::{NewTable, create_if_absent};
use super::open::{OpenedTable, open};
use super::ownership::{IfForeign, check_writable};
use super::schema::has_rows;
use super::writing::check_key;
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

/// Like `open_for_bytes`, for appending rows of this schema, with their keys in the column `key`.
pub(crate) fn open_for_rows<'a>(
    lake: &'a Lake,
    schema: &'a Schema,
    key: Option<&'a str>,
    if_foreign: IfForeign,
) -> BoxFuture<'a, Result<OpenedTable, CoreError>> {
    Box::pin(async move {
        let access = Access::to_write(Some(schema));
        let new = NewTable::rows(schema, key).map_err(|error| access.refused(lake, error))?;
        create_if_absent(lake, new, if_foreign).await?;

        let opened = open(lake).await?;
        if !has_rows(&opened.metadata) {
            let reason = "its messages are the bytes in `data`; rows need another table";
            return Err(access.refused(lake, reason));
        }
        access.check(lake, Some(&opened.protocol), Some(&opened.metadata))?;
        check_key(&opened.metadata, key).map_err(|reason| access.refused(lake, reason))?;
        check_writable(lake, &opened.protocol, &opened.metadata, if_foreign).await?;
        refuse_real_queue(lake, &opened, if_foreign)?;
        Ok(opened)
    })
}

/// Fails if test messages would go to a table that wasn't created for them, unless the user has
/// allowed any table.
fn refuse_real_queue(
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
