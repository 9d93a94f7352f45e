//! Counts the messages in a long range of versions, without reading their entries. The `txn` of
//! each producer epoch counts what it has committed, and checkpoints keep these, also after the
//! messages have expired.

use std::ops::Range;

use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{Array, RecordBatch};
use bytes::Bytes;
use futures::TryStreamExt;
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::{ArrowReaderOptions, ParquetRecordBatchReaderBuilder};
use uuid::Uuid;

use super::checkpoint::last_checkpoint;
use super::key_forms::is_data_file;
use crate::blocking::offload;
use crate::error::CoreError;
use crate::log::file_names::{checkpoint_name, version_of_log_file};
use crate::log::lake::Lake;

/// Checkpoints are used only if they save reading this many entries. Fewer entries are read as
/// quickly as two checkpoints.
const MIN_SAVED: u64 = 1_000;

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Totals {
    pub versions: Range<u64>,
    pub messages: u64,
}

/// The messages in a range of versions that is close to `wanted`: it ends no later, and begins
/// after a checkpoint or at 0. `None` if checkpoints save little, or if writers other than our
/// producers have written to the table.
pub(crate) async fn between_checkpoints(
    lake: &Lake,
    wanted: &Range<u64>,
) -> Result<Option<Totals>, CoreError> {
    if wanted.end < wanted.start + MIN_SAVED {
        return Ok(None);
    }
    let last = last_checkpoint(lake).await?;
    let Some(last) = last.filter(|last| (wanted.start + MIN_SAVED..wanted.end).contains(last))
    else {
        return Ok(None);
    };
    let before = async {
        // The entries before `wanted` may be fewer than those up to the next checkpoint.
        let has_start = lake.read_entry(0).await?.is_some();
        let until = if has_start {
            last.min(2 * wanted.start)
        } else {
            last
        };
        // Checkpoints are a twentieth of their version apart, so this finds the nearer one.
        match first_checkpoint(lake, wanted.start - wanted.start / 40..until).await? {
            Some(first) => Ok(total(lake, first)
                .await?
                .map(|messages| (first + 1, messages))),
            None => Ok((has_start && until < last).then_some((0, 0))),
        }
    };
    let (before, total) = futures::try_join!(before, total(lake, last))?;
    let (Some((first, before)), Some(total)) = (before, total) else {
        return Ok(None);
    };
    let Some(messages) = total.checked_sub(before) else {
        return Ok(None);
    };
    Ok(Some(Totals {
        versions: first..last + 1,
        messages,
    }))
}

async fn first_checkpoint(lake: &Lake, versions: Range<u64>) -> Result<Option<u64>, CoreError> {
    let log = lake.prefix().child("_delta_log");
    let after = lake.entry_key(versions.start.saturating_sub(1));
    let mut listing = lake
        .store()
        .objects()
        .list_with_offset(Some(log.path()), &after);
    let failed = |error| lake.failed(format!("LIST of the log of {}", lake.describe()), &error);
    while let Some(object) = listing.try_next().await.map_err(failed)? {
        let name = object.location.filename().unwrap_or_default();
        match version_of_log_file(name) {
            Some(version) if version >= versions.end => break,
            Some(version) if name == checkpoint_name(version) => return Ok(Some(version)),
            _ => {}
        }
    }
    Ok(None)
}

/// The number of messages up to a checkpoint's version; `None` if the checkpoint doesn't tell.
async fn total(lake: &Lake, version: u64) -> Result<Option<u64>, CoreError> {
    let key = lake
        .prefix()
        .child("_delta_log")
        .join(&checkpoint_name(version));
    let Some(checkpoint) = lake.read_file(&key).await? else {
        return Ok(None);
    };
    offload(checkpoint.len(), move || parse(checkpoint)).await
}

fn parse(checkpoint: Bytes) -> Option<u64> {
    let options = ArrowReaderOptions::new().with_skip_arrow_metadata(true);
    let builder =
        ParquetRecordBatchReaderBuilder::try_new_with_options(checkpoint, options).ok()?;
    let columns = [
        "txn.appId",
        "txn.version",
        "add.path",
        "remove.path",
        "sidecar.path",
        "metaData.configuration",
    ];
    let columns = ProjectionMask::columns(builder.parquet_schema(), columns);
    builder
        .with_projection(columns)
        .build()
        .ok()?
        .map(|rows| count_messages(&rows.ok()?))
        .sum()
}

/// The messages that the `txn` actions in these rows count. The count is unknown if another
/// client has written files, or if the table lets `txn` actions expire.
fn count_messages(rows: &RecordBatch) -> Option<u64> {
    let field = |action: &str, field: &str| {
        let actions = rows.column_by_name(action)?.as_struct_opt()?;
        Some((
            (0..actions.len()).filter(|&row| actions.is_valid(row)),
            actions.column_by_name(field)?,
        ))
    };
    for (mut rows, paths) in ["add", "remove", "sidecar"]
        .into_iter()
        .filter_map(|action| field(action, "path"))
    {
        let paths = paths.as_string_opt::<i32>()?;
        if !rows.all(|row| is_data_file(paths.value(row))) {
            return None;
        }
    }
    let (_, properties) = field("metaData", "configuration")?;
    let mut properties = properties
        .as_map_opt()?
        .keys()
        .as_string_opt::<i32>()?
        .iter()
        .flatten();
    if properties.any(|name| name == "delta.setTransactionRetentionDuration") {
        return None;
    }

    let (rows, app_ids) = field("txn", "appId")?;
    let (_, counts) = field("txn", "version")?;
    let app_ids = app_ids.as_string_opt::<i32>()?;
    let counts = counts.as_primitive_opt::<Int64Type>()?;
    // The `txn` actions of dead letters have other ids, and don't count messages.
    let of_epoch = |row: usize| {
        let (producer, epoch) = app_ids.value(row).split_once('/')?;
        producer.parse::<i32>().ok()?;
        Uuid::try_parse(epoch).ok()?;
        u64::try_from(counts.value(row)).ok()
    };
    rows.map(of_epoch).sum()
}
