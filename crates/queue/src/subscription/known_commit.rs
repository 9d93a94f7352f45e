//! Ties a subscription's positions to one history of its table.
//!
//! A backup may copy a cursor later than the log. The restored table has the same id, but its next
//! versions get other messages than those that the cursor has passed. So a subscription saves the
//! last commit that it has read, and the last one of which it has acknowledged a message. The module
//! `log_fit` holds both against the log.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use crate::consume::position::Position;
use crate::error::CoreError;
use crate::log::entry::Entry;
use crate::log::lake::Lake;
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
    /// Stands for the table's first commit, which all of its histories share.
    const CREATION: Self = Self {
        version: 0,
        id: None,
        committed_ms: None,
    };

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
        let Some(previous) = position.version.checked_sub(1) else {
            return Ok(None);
        };
        match Self::read(lake, previous).await? {
            Some(commit) => Ok(Some(commit)),
            // The log begins at this position.
            None => Self::read(lake, position.version).await,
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
        if self == Self::CREATION {
            return Ok(false);
        }
        match Self::read(lake, self.version).await? {
            None => Ok(self.version > latest),
            Some(found) if found == self => Ok(false),
            // A frozen writer's entry in the cleaned part of the log isn't part of the table.
            Some(_) => Ok(!is_cleaned(lake, self.version).await?),
        }
    }
}

/// The commits that a consumer has read.
#[derive(Debug)]
pub(super) struct ReadCommits {
    pub last: Option<KnownCommit>,
    /// The last commit with an acknowledged message, as of the last [`Self::settle`].
    acknowledged: KnownCommit,
    /// The later commits, whose messages may yet be acknowledged.
    open: BTreeMap<u64, KnownCommit>,
}

impl ReadCommits {
    pub(super) fn new(last: Option<KnownCommit>, acknowledged: Option<KnownCommit>) -> Self {
        Self {
            last,
            acknowledged: acknowledged.unwrap_or(KnownCommit::CREATION),
            open: BTreeMap::new(),
        }
    }

    pub(super) fn note_read(&mut self, commit: KnownCommit) {
        self.last = self.last.max(Some(commit));
        self.open.insert(commit.version, commit);
    }

    /// Notes the commit after which a new subscription begins.
    pub(super) fn note_start(&mut self, commit: KnownCommit) {
        self.last = self.last.max(Some(commit));
        self.acknowledged = commit;
    }

    /// Returns the last commit with an acknowledged message, which is in `acknowledged_version` or
    /// was known before. Forgets the commits before `first_open_version`.
    pub(super) fn settle(
        &mut self,
        acknowledged_version: u64,
        first_open_version: u64,
    ) -> KnownCommit {
        if let Some(&commit) = self.open.get(&acknowledged_version) {
            self.acknowledged = self.acknowledged.max(commit);
        }
        self.open = self
            .open
            .split_off(&first_open_version.max(acknowledged_version));
        self.acknowledged
    }
}
