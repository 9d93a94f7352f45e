//! The contents of a commit, and how they react to the commits of other writers.

use std::time::Duration;

use bytes::Bytes;
use uuid::Uuid;

use crate::error::CoreError;
use crate::log::entry::{Entry, StoredFile};

/// An entry to be committed. Its contents may depend on what others commit before it.
pub(crate) trait Proposal {
    /// The error that stops the commit: a [`CoreError`], or an error specific to the proposal.
    type Error: From<CoreError>;

    /// The id that [`Self::entry`] writes into the log entry. If the response to a PUT is lost, the
    /// committer reads the entry and recognizes its own commit by this id.
    fn commit_id(&self) -> Uuid;

    /// Serializes the log entry. The result may change after a call of [`Self::passed`] or
    /// [`Self::skipped`], but must be the same when a PUT of the same version is retried.
    fn entry(&self) -> Bytes;

    /// The data files that this writer has uploaded for the entry. Before trying each version, the
    /// committer uploads again any file that retention might soon delete, and drops the statistics
    /// of columns that the table now excludes.
    fn files_to_keep(&mut self) -> &mut [StoredFile] {
        &mut []
    }

    /// Called for each version that another writer committed before ours. Does nothing by default.
    fn passed(&mut self, _version: u64, _entry: &Entry) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Called if versions before `next` weren't read, because the log was cleaned in the meantime.
    /// Does nothing by default.
    fn skipped(&mut self, _next: u64) -> Result<(), Self::Error> {
        Ok(())
    }

    /// Which commits of other writers [`Self::passed`] has to get. By default, all of them.
    fn depends_on(&self) -> DependsOn {
        DependsOn::AllCommits
    }

    /// Called if versions before `next` weren't read, because the proposal doesn't depend on them.
    fn fast_forwarded(&mut self, _next: u64) {}
}

/// The commits of other writers that can change a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DependsOn {
    AllCommits,
    /// The commits that are at most this old.
    RecentCommits(Duration),
    NoCommit,
}

/// An entry that doesn't depend on what others commit. The default is used to read the log without
/// committing anything.
#[derive(Clone, Debug, Default)]
pub(crate) struct Fixed {
    pub commit_id: Uuid,
    pub entry: Bytes,
}

impl Proposal for Fixed {
    type Error = CoreError;

    fn commit_id(&self) -> Uuid {
        self.commit_id
    }

    fn entry(&self) -> Bytes {
        self.entry.clone()
    }

    fn depends_on(&self) -> DependsOn {
        DependsOn::NoCommit
    }
}
