//! Counts the messages in a long range of versions, without reading their entries. The `txn` of
//! each producer epoch counts the messages that it has committed. Checkpoints keep these actions
//! even after the messages have expired.

use std::ops::Range;

use arrow_array::RecordBatch;
use arrow_array::cast::AsArray;
use bytes::Bytes;
use futures::StreamExt;
use uuid::Uuid;

use super::key_forms::is_data_file;
use super::last_checkpoint::last_checkpoint;
use crate::blocking::offload;
use crate::error::CoreError;
use crate::log::action_columns::{ActionColumn, read_checkpoint};
use crate::log::damage::CheckpointFile;
use crate::log::file_names::{checkpoint_name, version_of_log_file};
use crate::log::lake::Lake;

/// Checkpoints are used only if that avoids reading at least this many entries. Below this
/// threshold, reading the entries is as fast as reading two checkpoints.
const MIN_SAVED: u64 = 1_000;

/// How many messages a range of versions has.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Totals {
    pub versions: Range<u64>,
    pub messages: u64,
}

/// Counts the messages in a range of versions that approximates `wanted`. The range ends no later
/// than `wanted`, and begins after a checkpoint or at version 0. Returns `None` if checkpoints
/// would save few reads, or if writers other than our producers have written to the table.
pub(crate) async fn between_checkpoints(
    lake: &Lake,
    wanted: &Range<u64>,
) -> Result<Option<Totals>, CoreError> {
    if wanted.end < wanted.start + MIN_SAVED {
        return Ok(None);
    }
    let Some(last) = last_checkpoint(lake).await? else {
        return Ok(None);
    };
    if !(wanted.start + MIN_SAVED..wanted.end).contains(&last) {
        return Ok(None);
    }

    let (before, total) = futures::try_join!(
        totals_before(lake, wanted.start, last),
        messages_up_to(lake, last)
    )?;
    let (Some(before), Some(total)) = (before, total) else {
        return Ok(None);
    };
    let Some(messages) = total.checked_sub(before.messages) else {
        return Ok(None);
    };
    Ok(Some(Totals {
        versions: before.versions.end..last + 1,
        messages,
    }))
}

/// The totals from version 0 up to a checkpoint near `start`, which lies before `last_checkpoint`.
/// Their range is empty if the beginning of the log is nearer than any checkpoint.
async fn totals_before(
    lake: &Lake,
    start: u64,
    last_checkpoint: u64,
) -> Result<Option<Totals>, CoreError> {
    // A checkpoint beyond `2 * start` is further from `start` than version 0 is.
    let has_version_0 = lake.read_entry(0).await?.is_some();
    let search_end = if has_version_0 {
        last_checkpoint.min(2 * start)
    } else {
        last_checkpoint
    };
    // The distance between checkpoints is a twentieth of the version number. A search that begins
    // half of that distance before `start` finds the nearest checkpoint.
    let search_start = start - start / 40;

    if let Some(checkpoint) = first_checkpoint(lake, search_start..search_end).await? {
        let messages = messages_up_to(lake, checkpoint).await?;
        return Ok(messages.map(|messages| Totals {
            versions: 0..checkpoint + 1,
            messages,
        }));
    }
    if has_version_0 && search_end < last_checkpoint {
        return Ok(Some(Totals {
            versions: 0..0,
            messages: 0,
        }));
    }
    Ok(None)
}

/// The first of these versions that has a checkpoint in a single file.
async fn first_checkpoint(lake: &Lake, versions: Range<u64>) -> Result<Option<u64>, CoreError> {
    let log = lake.prefix().child("_delta_log");
    let after = lake.entry_key(versions.start.saturating_sub(1));
    let mut listing = lake
        .store()
        .objects()
        .list_with_offset(Some(log.path()), &after);
    while let Some(object) = listing.next().await {
        let object = object.map_err(|error| lake.failed_log_list(&error))?;
        let name = object.location.filename().unwrap_or_default();
        match version_of_log_file(name) {
            Some(version) if version >= versions.end => break,
            Some(version) if name == checkpoint_name(version) => return Ok(Some(version)),
            _ => {}
        }
    }
    Ok(None)
}

/// The cumulative number of messages up to the checkpoint at `version`; `None` if the checkpoint
/// doesn't allow counting them.
async fn messages_up_to(lake: &Lake, version: u64) -> Result<Option<u64>, CoreError> {
    let CheckpointFile::Whole(checkpoint) = lake.try_read_checkpoint(version).await? else {
        return Ok(None);
    };
    Ok(offload(checkpoint.len(), move || count_in_checkpoint(checkpoint)).await?)
}

fn count_in_checkpoint(checkpoint: Bytes) -> Option<u64> {
    let columns = [
        "txn.appId",
        "txn.version",
        "add.path",
        "remove.path",
        "sidecar.path",
        "metaData.configuration",
    ];
    let mut messages = 0;
    for actions in read_checkpoint(checkpoint, &columns).ok()? {
        messages += count_messages(&actions.ok()?)?;
    }
    Some(messages)
}

/// Sums the message counts in the `txn` actions of these checkpoint rows. Returns `None` if another
/// client has written files, or if the table lets `txn` actions expire.
fn count_messages(rows: &RecordBatch) -> Option<u64> {
    if has_foreign_files(rows)? || lets_transactions_expire(rows)? {
        return None;
    }

    let transactions = ActionColumn::find(rows, "txn")?;
    let app_ids = transactions.strings("appId")?;
    let counts = transactions.longs("version")?;
    let mut messages = 0;
    for row in transactions.rows() {
        // Other `txn` actions, such as those of dead letters, hold no message count, so the total
        // is unknown.
        if !is_producer_epoch(app_ids.value(row)) {
            return None;
        }
        messages += u64::try_from(counts.value(row)).ok()?;
    }
    Some(messages)
}

/// Whether an action names a file that s3mq didn't write; `None` if the paths can't be read.
fn has_foreign_files(rows: &RecordBatch) -> Option<bool> {
    for action in ["add", "remove", "sidecar"] {
        if let Some(actions) = ActionColumn::find(rows, action)
            && let Some(paths) = actions.field("path")
        {
            let paths = paths.as_string_opt::<i32>()?;
            if actions.rows().any(|row| !is_data_file(paths.value(row))) {
                return Some(true);
            }
        }
    }
    Some(false)
}

/// Whether a property lets `txn` actions expire; `None` if the properties can't be read.
fn lets_transactions_expire(rows: &RecordBatch) -> Option<bool> {
    let properties = ActionColumn::find(rows, "metaData")?.field("configuration")?;
    let names = properties.as_map_opt()?.keys().as_string_opt::<i32>()?;
    let expires = names
        .iter()
        .any(|name| name == Some("delta.setTransactionRetentionDuration"));
    Some(expires)
}

/// Whether an application id has the form `PRODUCER/EPOCH`.
fn is_producer_epoch(app_id: &str) -> bool {
    let Some((producer, epoch)) = app_id.split_once('/') else {
        return false;
    };
    producer.parse::<i32>().is_ok() && Uuid::try_parse(epoch).is_ok()
}
