//! The contents of a commit, and how they react to the commits of other writers.

use bytes::Bytes;
use uuid::Uuid;

use crate::error::CoreError;
use crate::log::entry::{Entry, StoredFile};

/// An entry to be committed. Its contents may depend on what others commit before it.
pub(crate) trait Proposal {
    /// Why the proposal can't be committed: any [`CoreError`], or a reason of its own.
    type Error: From<CoreError>;

    /// The commit id in every entry of the proposal. It identifies an entry as ours if the answer
    /// to the PUT was lost.
    fn commit_id(&self) -> Uuid;

    /// The entry to PUT, given the versions that were passed or skipped so far. The bytes stay the
    /// same until more versions pass, since the entry may be PUT again.
    fn entry(&self) -> Bytes;

    /// Our own files in the entry. Before each version is tried, they are stored again if they have
    /// got too old, and lose the statistics that the table excludes by then.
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
}
