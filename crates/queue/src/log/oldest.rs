//! Finds the oldest version of a log. That is usually version 0, or the version at which retention
//! has last cut the log. The log is listed only if GETs confirm neither.

use futures::future::{join, try_join3};
use tokio::time::timeout;

use super::SHORTCUT_TIMEOUT;
use super::cleaned::{Cut, noted_cut};
use super::entry::Entry;
use super::lake::Lake;
use crate::error::CoreError;

impl Lake {
    /// The oldest version in the log; `None` if it has none.
    pub(crate) async fn oldest_version(&self) -> Result<Option<u64>, CoreError> {
        expected_or_listed(self, listed_oldest(self)).await
    }

    /// Whether the log has any entry.
    pub(crate) async fn has_entries(&self) -> Result<bool, CoreError> {
        let version = expected_or_listed(self, self.first_listed_version()).await?;
        Ok(version.is_some())
    }
}

/// The oldest version if GETs confirm it, or else the result of `listing`.
async fn expected_or_listed(
    lake: &Lake,
    listing: impl Future<Output = Result<Option<u64>, CoreError>>,
) -> Result<Option<u64>, CoreError> {
    // Unanswered GETs stay pending during the listing. Dropping them would restart the stall
    // timeout.
    let mut expected = Box::pin(expected_oldest(lake));
    match timeout(SHORTCUT_TIMEOUT, &mut expected).await {
        Ok(Ok(Some(oldest))) => Ok(Some(oldest)),
        Ok(Err(error @ CoreError::Stalled { .. })) => Err(error),
        _ => listing.await,
    }
}

async fn listed_oldest(lake: &Lake) -> Result<Option<u64>, CoreError> {
    if let Some(listed) = lake.first_listed_version().await? {
        return lake.first_of_run(listed).await.map(Some);
    }
    // The listing may lack the only entry of a new table.
    if lake.read_entry(0).await?.is_some() {
        return Ok(Some(0));
    }
    Ok(None)
}

/// Version 0 or the noted cut, if the log begins there.
async fn expected_oldest(lake: &Lake) -> Result<Option<u64>, CoreError> {
    let (first, cut) = join(lake.poll_entry(0), noted_cut(lake)).await;
    if first?.bytes.is_some() {
        return Ok(Some(0));
    }
    if let Some(cut) = cut?
        && begins_at(lake, &cut).await?
    {
        return Ok(Some(cut.version));
    }
    Ok(None)
}

/// Whether the log begins at the cut. It begins earlier until retention has finished deleting, and
/// later if somebody else has cleaned it since.
async fn begins_at(lake: &Lake, cut: &Cut) -> Result<bool, CoreError> {
    // The version before the cut is requested twice, since a single 404 may be wrong. If a store
    // doesn't send `NoSuchKey`, a listing has to confirm each 404. Polls skip that listing, so one
    // of the two requests is a poll.
    let (at_cut, before, before_again) = try_join3(
        lake.poll_entry(cut.version),
        lake.read_backlog_entry(cut.version - 1),
        lake.poll_entry(cut.version - 1),
    )
    .await?;
    let Some(bytes) = at_cut.bytes else {
        return Ok(false);
    };
    let entry = Entry::parse_version(cut.version, &bytes)?;
    let is_same_table = entry.table_id.is_none_or(|id| id == cut.table);
    Ok(is_same_table && before.bytes.is_none() && before_again.bytes.is_none())
}
