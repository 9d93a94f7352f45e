//! Finds damage in a log.

use bytes::Bytes;

use super::action_columns::read_checkpoint;
use super::lake::Lake;
use crate::blocking::offload;
use crate::error::CoreError;

/// Whether a version has a checkpoint in a single file that can't be decoded.
pub(crate) async fn is_checkpoint_damaged(lake: &Lake, version: u64) -> Result<bool, CoreError> {
    let Some(file) = lake.read_file(&lake.checkpoint_key(version)).await? else {
        return Ok(false);
    };
    offload(file.len(), move || !can_be_decoded(file)).await
}

fn can_be_decoded(checkpoint: Bytes) -> bool {
    let columns = ["add", "remove", "txn", "metaData", "protocol"];
    match read_checkpoint(checkpoint, &columns) {
        Ok(mut batches) => batches.all(|batch| batch.is_ok()),
        Err(_) => false,
    }
}

/// The damaged checkpoints after the last intact one, the newest first. Only the checkpoints up to
/// `version` count, if it is given.
pub(crate) async fn newest_damaged_checkpoints(
    lake: &Lake,
    version: Option<u64>,
) -> Result<Vec<u64>, CoreError> {
    let mut damaged = Vec::new();
    for checkpoint in lake.list_checkpoints(None).await?.into_iter().rev() {
        if version.is_some_and(|version| checkpoint > version) {
            continue;
        }
        if !is_checkpoint_damaged(lake, checkpoint).await? {
            break;
        }
        damaged.push(checkpoint);
    }
    Ok(damaged)
}
