//! The file in the log that points to the latest checkpoint.

use parquet::file::metadata::ParquetMetaDataReader;
use serde_json::{Value, json};

use crate::error::CoreError;
use crate::log::file_names::LAST_CHECKPOINT;
use crate::log::lake::Lake;

/// The version that `_last_checkpoint` names.
pub(crate) async fn last_checkpoint(lake: &Lake) -> Result<Option<u64>, CoreError> {
    let key = lake.prefix().child("_delta_log").join(LAST_CHECKPOINT);
    let Some(bytes) = lake.read_file_twice(&key).await? else {
        return Ok(None);
    };
    let Ok(last) = serde_json::from_slice::<Value>(&bytes) else {
        return Ok(None);
    };
    Ok(last["version"].as_u64())
}

/// Whether `_last_checkpoint` names an existing checkpoint after `version`. A restored hint may name
/// one that the backup lacks, and other readers stop at such a hint.
async fn names_later_checkpoint(lake: &Lake, version: u64) -> Result<bool, CoreError> {
    let Some(named) = last_checkpoint(lake)
        .await?
        .filter(|named| *named > version)
    else {
        return Ok(false);
    };
    if lake.head(&lake.checkpoint_key(named)).await?.is_some() {
        return Ok(true);
    }
    // The checkpoint may have another name or several parts, and a 404 may be wrong.
    if lake
        .list_checkpoints(Some(named - 1))
        .await?
        .contains(&named)
    {
        return Ok(true);
    }
    // A writer may have replaced the hint during that listing.
    Ok(last_checkpoint(lake)
        .await?
        .is_some_and(|now| now != named && now > version))
}

/// Makes `_last_checkpoint` the `hint` at the checkpoint of `version`, unless it names a later one.
pub(super) async fn advance_hint(lake: &Lake, version: u64, hint: Value) -> Result<(), CoreError> {
    if names_later_checkpoint(lake, version).await? {
        return Ok(());
    }
    let name = format!("_delta_log/{LAST_CHECKPOINT}");
    lake.write_file(&name, hint.to_string().into()).await
}

/// Like [`advance_hint`], for a checkpoint that was there already.
pub(super) async fn repair_hint(lake: &Lake, version: u64) -> Result<(), CoreError> {
    if last_checkpoint(lake).await? != Some(version)
        && let Some(file) = lake.read_file(&lake.checkpoint_key(version)).await?
        && let Ok(footer) = ParquetMetaDataReader::new().parse_and_finish(&file)
    {
        let hint = json!({ "version": version, "size": footer.file_metadata().num_rows() });
        advance_hint(lake, version, hint).await?;
    }
    Ok(())
}
