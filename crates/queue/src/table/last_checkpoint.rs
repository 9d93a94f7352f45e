//! The file in the log that points to the latest checkpoint.

use crate::error::CoreError;
use crate::log::lake::Lake;

/// The file's name (Delta protocol, "Last Checkpoint File").
pub(crate) const LAST_CHECKPOINT: &str = "_last_checkpoint";

/// The version that `_last_checkpoint` names.
pub(crate) async fn last_checkpoint(lake: &Lake) -> Result<Option<u64>, CoreError> {
    let key = lake.prefix().child("_delta_log").join(LAST_CHECKPOINT);
    let Some(bytes) = lake.read_file_twice(&key).await? else {
        return Ok(None);
    };
    let Ok(last) = serde_json::from_slice::<serde_json::Value>(&bytes) else {
        return Ok(None);
    };
    Ok(last["version"].as_u64())
}
