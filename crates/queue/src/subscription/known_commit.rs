//! Ties a subscription's positions to one history of its table.
//!
//! A backup may copy a cursor later than the log. The restored table has the same id, but its next
//! versions get other messages than those that the cursor has passed. So a subscription saves the
//! last commit that it knows, and is valid only while the log has that commit.

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::consume::position::Position;
use crate::error::CoreError;
use crate::log::entry::Entry;
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::table::commit::is_cleaned;

/// Identifies a commit. Values sort by version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct KnownCommit {
    pub version: u64,
    id: Option<Uuid>,
    /// The commit's time tells the commits of other clients apart, which have no id.
    committed_ms: Option<i64>,
}

impl KnownCommit {
    pub(super) fn new(version: u64, entry: &Entry) -> Self {
        Self {
            version,
            id: entry.commit_id,
            committed_ms: entry.committed_ms,
        }
    }

    /// The last commit on which the meaning of a position depends, if the log has it.
    pub(super) async fn of_position(
        lake: &Lake,
        position: Position,
    ) -> Result<Option<Self>, CoreError> {
        if position != Position::of_version(position.version) {
            return Self::read(lake, position.version).await;
        }
        match position.version.checked_sub(1) {
            Some(previous) => Self::read(lake, previous).await,
            None => Ok(None),
        }
    }

    async fn read(lake: &Lake, version: u64) -> Result<Option<Self>, CoreError> {
        // A single 404 may be wrong.
        for _ in 0..2 {
            if let Ok(Some(entry)) = lake.read_backlog_entry(version).await?.parse() {
                return Ok(Some(Self::new(version, &entry)));
            }
        }
        Ok(None)
    }

    /// Whether the log, which ends at `latest`, has been set back to before this commit.
    pub(super) async fn is_undone(self, lake: &Lake, latest: u64) -> Result<bool, CoreError> {
        match Self::read(lake, self.version).await? {
            None => Ok(self.version > latest),
            Some(found) if found == self => Ok(false),
            // A frozen writer's entry in the cleaned part of the log isn't part of the table.
            Some(_) => Ok(!is_cleaned(lake, self.version).await?),
        }
    }

    /// Tells the user that the commit is undone, and what to do.
    pub(super) fn describe_undone(self, name: &SubscriptionName) -> String {
        format!(
            "the subscription `{name}` has read another version {} than the log has, as after a \
             restored backup, and would skip messages; seek the subscription to `earliest`, or to \
             the first version after the restore",
            self.version
        )
    }
}
