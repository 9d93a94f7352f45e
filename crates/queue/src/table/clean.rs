//! Deletes what `ownership` says is ours. This needs no free space, and can be continued after an
//! interruption.

use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, future, stream};

use super::commit::TIP_MAY_BE_STALE;
use super::key_forms::{MARKER, is_of_this_directory};
use super::objects::{delete, delete_all, list};
use super::ownership::{is_made_by_s3mq, own_directory, write_marker};
use crate::error::{CoreError, Foreign};
use crate::log::lake::Lake;

/// The most passes of deletion, which take 75 s in all. Producers stop within three passes, but an
/// idle consumer renews its lease until it next checks the log, which it does once a minute.
const MAX_PASSES: u32 = 30;

/// Deletes what s3mq made in the directory of `lake`, which nobody may be using, and returns the
/// other objects there, which it leaves.
pub(crate) fn empty_directory(lake: &Lake) -> BoxFuture<'_, Result<Option<Foreign>, CoreError>> {
    Box::pin(async move {
        let (true, foreign) = own_directory(lake).await? else {
            return Ok(None);
        };
        delete_all_but_the_marker(lake).await?;
        delete_marker(lake).await?;
        Ok(foreign)
    })
}

/// Like [`empty_directory`] for tables that producers and consumers may still be using.
pub(crate) fn delete_tables(tables: &[Lake]) -> BoxFuture<'_, Result<(), CoreError>> {
    Box::pin(async move {
        let mut in_use = Vec::new();
        for lake in tables {
            // The first check saves a listing of the whole table.
            if is_made_by_s3mq(lake).await? || own_directory(lake).await?.0 {
                delete_all_but_the_marker(lake).await?;
                in_use.push(lake);
            }
        }
        for _ in 0..MAX_PASSES {
            if in_use.is_empty() {
                break;
            }
            // A writer that has committed nothing for this long looks for its table before it
            // commits again.
            tokio::time::sleep(TIP_MAY_BE_STALE * 5 / 4).await;
            for lake in std::mem::take(&mut in_use) {
                let is_made_anew = lake.read_entry(0).await?.is_some();
                // Twice, since a listing may lack what is being written.
                let is_in_use = async || {
                    delete_where(lake, |_| true)
                        .await
                        .map(|deleted| deleted > 0)
                };
                if !is_made_anew && (is_in_use().await? || is_in_use().await?) {
                    in_use.push(lake);
                } else {
                    delete_marker(lake).await?;
                }
            }
        }
        let advice = "some process keeps writing to it; stop that process, and delete it again";
        match in_use.first() {
            Some(lake) => Err(lake.cannot("delete", advice.to_owned())),
            None => Ok(()),
        }
    })
}

/// The proof that the directory is ours is deleted last: the marker or, if there is no room for
/// one, the log.
async fn delete_all_but_the_marker(lake: &Lake) -> Result<(), CoreError> {
    let marked = lake.store().unless_full(write_marker(lake, true)).await;
    let is_store_full = marked.transpose()?.is_none();
    if is_store_full {
        delete_where(lake, |key| !key.starts_with("_delta_log/")).await?;
        let first = lake.relative(&lake.entry_key(0));
        delete_where(lake, move |key| key != first).await?;
    }
    delete_where(lake, |_| true).await?;
    // Delete version 0 by name: a listing may lack it, and it would then look like the start of a
    // new table.
    delete(lake, stream::iter([Ok(lake.entry_key(0))]).boxed()).await?;
    Ok(())
}

/// Deletes those of our objects that `is_due` chooses by their relative keys, except the marker.
/// Returns how many.
async fn delete_where(
    lake: &Lake,
    is_due: impl Fn(&str) -> bool + Send + 'static,
) -> Result<u64, CoreError> {
    let place = lake.clone();
    let keys = list(lake, None)
        .map_ok(|object| object.location)
        .try_filter(move |key| {
            let key = place.relative(key);
            future::ready(is_of_this_directory(&key) && key != MARKER && is_due(&key))
        });
    delete_all(lake, keys.boxed()).await
}

async fn delete_marker(lake: &Lake) -> Result<(), CoreError> {
    delete(lake, stream::iter([Ok(lake.prefix().join(MARKER))]).boxed()).await?;
    Ok(())
}
