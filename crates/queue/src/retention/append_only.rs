//! Append-only tables, which older builds created: no rows may be removed from them (Delta
//! protocol, "Append-only Tables").

use s3mq_seam::random;
use serde_json::json;

use super::change::MaintenanceProposal;
use crate::error::{CoreError, Obstacle};
use crate::log::entry::{ENGINE_INFO, commit_of_metadata};
use crate::log::lake::Lake;
use crate::table::access::{APPEND_ONLY, CREATED_BY, is_append_only};
use crate::table::commit::Committer;
use crate::table::open::{OpenedTable, open};

/// Opens a table to remove rows from it. If it is append-only, removes that property if `clear` is
/// set, and fails otherwise.
pub(super) async fn open_for_removal(lake: &Lake, clear: bool) -> Result<OpenedTable, CoreError> {
    let opened = open(lake).await?;
    if !is_append_only(&opened.protocol, &opened.metadata) {
        return Ok(opened);
    }
    if !clear {
        return Err(lake.obstructed(Obstacle::AppendOnly));
    }
    let mut metadata = opened
        .whole_metadata()
        .map_err(|error| lake.cannot("maintain", error.to_string()))?;
    metadata["configuration"][APPEND_ONLY] = json!("false");
    // Until now, only version 0 shows that s3mq created the table. A cleanup of the log may soon
    // delete that version, so record the creator in the table's properties.
    metadata["configuration"][CREATED_BY] = json!(ENGINE_INFO);
    let commit_id = random::id();
    let now_ms = lake.store().now_ms();
    let entry = commit_of_metadata("SET TBLPROPERTIES", commit_id, now_ms, &metadata);
    let mut change = MaintenanceProposal {
        lake,
        commit_id,
        entry: entry.into(),
    };

    let mut committer = Committer::for_maintenance(lake, &opened);
    committer.commit_proposal(&mut change).await?;
    open(lake).await
}
