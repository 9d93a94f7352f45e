//! Fences a failed producer epoch, so that a new epoch can safely follow it.
//!
//! A failed epoch can still commit in two ways. Its last PUT of an entry may reach the store late.
//! And with group commit, a leader may commit the files that the epoch has stored.
//!
//! Committing the epoch's end-of-stream marker prevents both. The marker takes the first free
//! version, so the late PUT finds its version taken. A leader commits no file of an epoch that has
//! ended. The versions before the marker show which messages the epoch has really committed.

use bytes::Bytes;
use s3mq_clock::Anchor;
use s3mq_clock::BootInstant;
use s3mq_seam::random;
use uuid::Uuid;

use super::progress::{EpochProgress, LogTip};
use crate::error::CoreError;
use crate::log::entry::{EndOfStream, Entry, ProducerEpoch, commit_of_end};
use crate::log::lake::Lake;
use crate::table::access::Access;
use crate::table::commit::Committer;
use crate::table::proposal::Proposal;

#[derive(Debug)]
pub(crate) struct EpochFence {
    committer: Committer,
    anchor: Anchor,
    end: EndOfStreamProposal,
}

/// The result of fencing an epoch, which can now commit nothing more.
#[derive(Debug)]
pub(crate) struct FencedEpoch {
    /// The version of the epoch's end of stream.
    pub tip: LogTip,
    /// Commits of the epoch that its producer didn't know had succeeded.
    pub found: Vec<EpochProgress>,
    /// Whether some versions couldn't be read because they were cleaned away. If so, `found` may be
    /// incomplete.
    pub has_unread_versions: bool,
}

/// The proposal that commits the end-of-stream marker. It counts the epoch's messages in the
/// entries that the committer reads on its way to the first free version.
#[derive(Debug)]
struct EndOfStreamProposal {
    by: ProducerEpoch,
    commit_id: Uuid,
    sent_us: i64,
    messages: u64,
    /// The first version that wasn't read.
    next: u64,
    found: Vec<EpochProgress>,
    has_unread_versions: bool,
}

impl EpochFence {
    /// Creates the fence for an epoch whose pipeline has ended. `known` is the epoch's last known
    /// commit, or else the version after which the epoch began. That version must have been the
    /// latest in the log at the time `seen`, or later.
    pub(crate) fn new(
        lake: &Lake,
        anchor: Anchor,
        by: ProducerEpoch,
        known: EpochProgress,
        seen: BootInstant,
    ) -> Self {
        let EpochProgress { messages, version } = known;
        let end = EndOfStreamProposal {
            by,
            commit_id: random::id(),
            sent_us: 0,
            messages,
            next: version + 1,
            found: Vec::new(),
            has_unread_versions: false,
        };
        Self {
            committer: Committer::after(lake.clone(), version, seen),
            anchor,
            end,
        }
    }

    /// Makes the fence fail if another writer has changed the table so that `access` is no longer
    /// supported. The next epoch can't check this, because it reads only versions after the fence.
    pub(crate) fn with_access(self, access: Access) -> Self {
        Self {
            committer: self.committer.with_access(access),
            ..self
        }
    }

    /// Commits the end of stream. It may be called again after an error.
    pub(crate) async fn commit(&mut self) -> Result<FencedEpoch, CoreError> {
        let requested_at = BootInstant::now();
        self.end.sent_us = self.anchor.now_us();
        let version = self.committer.commit_proposal(&mut self.end).await?.version;
        tracing::debug!(
            version,
            epoch = %self.end.by.epoch,
            messages = self.end.messages,
            "ended a failed epoch"
        );
        Ok(FencedEpoch {
            tip: LogTip::at(version, requested_at),
            found: std::mem::take(&mut self.end.found),
            has_unread_versions: self.end.has_unread_versions || self.end.next < version,
        })
    }
}

impl Proposal for EndOfStreamProposal {
    type Error = CoreError;

    fn commit_id(&self) -> Uuid {
        self.commit_id
    }

    fn entry(&self) -> Bytes {
        let end = EndOfStream {
            by: self.by,
            count: self.messages,
            committed_us: None,
            version: 0,
        };
        commit_of_end(self.commit_id, end, self.sent_us).into()
    }

    fn passed(&mut self, version: u64, entry: &Entry) -> Result<(), CoreError> {
        // Detect unread versions here, not in `skipped`: an attempt may fail after it skips
        // versions and before it reports that.
        self.has_unread_versions |= version > self.next || entry.missing_adds > 0;
        self.next = version + 1;
        if let Some(progress) = EpochProgress::in_entry(self.by, version, entry) {
            self.messages = progress.messages;
            // After unread versions, this commit must not confirm any batch. Earlier batches may be
            // in those versions, and would be confirmed with the wrong version.
            if !self.has_unread_versions {
                self.found.push(progress);
            }
        }
        Ok(())
    }
}
