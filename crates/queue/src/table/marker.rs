//! The marker, an object that shows that s3mq made a directory even if no table is there. It also
//! says whether the table in the directory is being deleted.

use bytes::Bytes;
use serde_json::{Value, json};

use super::key_forms::MARKER;
use crate::error::CoreError;
use crate::log::entry::ENGINE_INFO;
use crate::log::lake::Lake;

/// The contents of a directory's marker. They are null if the marker is missing or isn't JSON.
pub(super) struct Marker(Value);

impl Marker {
    pub(super) async fn read(lake: &Lake) -> Result<Self, CoreError> {
        let Some(bytes) = lake.read_file_twice(&lake.prefix().join(MARKER)).await? else {
            return Ok(Self(Value::Null));
        };
        Ok(Self(serde_json::from_slice(&bytes).unwrap_or_default()))
    }

    pub(super) fn exists(&self) -> bool {
        !self.0.is_null()
    }

    pub(super) fn is_deleting(&self) -> bool {
        self.0["deleting"] == true
    }

    pub(super) fn is_created_by_s3mq(&self) -> bool {
        let creator = self.0["createdBy"].as_str().unwrap_or_default();
        creator.starts_with("s3mq/")
    }
}

/// Marks the directory of `lake` as made by s3mq.
pub(crate) async fn mark_directory(lake: &Lake) -> Result<(), CoreError> {
    lake.write_file(MARKER, plain_marker().into()).await
}

/// The contents of the marker of a table that isn't being deleted.
pub(crate) fn plain_marker() -> Bytes {
    let marker = json!({ "createdBy": ENGINE_INFO, "deleting": false });
    marker.to_string().into()
}

/// Marks the directory of `lake` as made by s3mq, and its table as being deleted.
pub(super) async fn mark_as_deleting(lake: &Lake) -> Result<(), CoreError> {
    let marker = json!({ "createdBy": ENGINE_INFO, "deleting": true });
    lake.write_file(MARKER, marker.to_string().into()).await
}

/// Fails while `clean` works on the directory, because it would delete a new table's data files.
pub(super) async fn refuse_while_deleting(
    lake: &Lake,
    action: &'static str,
) -> Result<(), CoreError> {
    if !Marker::read(lake).await?.is_deleting() {
        return Ok(());
    }
    let advice =
        "a table there is being deleted; wait for that, or delete it again if that was interrupted";
    Err(lake.cannot(action, advice.to_owned()))
}
