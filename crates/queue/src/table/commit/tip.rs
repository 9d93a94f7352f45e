//! Checks that the tip, the latest version that a committer knows, is still in the log.
//!
//! The store accepts a PUT of a version that retention has deleted, and no reader would find that
//! entry. So a committer that hasn't seen the tip for a while looks for it again.
//!
//! MinIO may also accept a PUT of a version that it has, but can't read. There, each PUT follows a
//! GET of its version. That narrows the gap and can't close it, so consumers look for overwritten
//! commits too (`consume::sequences`).

use bytes::Bytes;
use s3mq_clock::BootInstant;

use super::Committer;
use super::late::{LONG_PAUSE, is_cleaned};
use crate::error::CoreError;
use crate::table::identity::names_the_table;
use crate::table::open::open;

/// This many versions suffice to show that a log goes on. Opening the table then finds its end.
const LISTED_VERSIONS: usize = 100;

/// Whether the store may have applied an earlier PUT of the version `next` without our knowing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum EarlierPut {
    NotApplied,
    MayBeApplied,
}

/// The log no longer shows whether an earlier PUT was applied.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("no answer came, and the log was cleaned beyond it meanwhile; it may be committed")]
pub(super) struct CommitInDoubt;

/// A version without an entry, and when the GET was sent that showed this.
#[derive(Clone, Copy, Debug)]
pub(super) struct FreeVersion {
    pub version: u64,
    pub requested_at: BootInstant,
}

/// The entry that the version `next` already has, and when the GET was sent that returned it.
pub(super) struct TakenVersion {
    pub entry: Bytes,
    pub requested_at: BootInstant,
}

impl Committer {
    pub(super) fn must_read_before_put(&self) -> bool {
        !self.is_sole_writer && self.lake.store().may_ignore_conditions()
    }

    /// Whether a recent GET has found the version `next` free.
    pub(crate) fn has_just_read_to_tip(&self) -> bool {
        self.found_free.is_some_and(|free| {
            free.version == self.next && free.requested_at.elapsed() <= self.stale_after
        })
    }

    /// Waits until the store can tell whether the version `next` exists, unless it just has.
    /// Returns the version's entry if this wait has found one.
    pub(super) async fn wait_until_readable(&self) -> Result<Option<TakenVersion>, CoreError> {
        if !self.must_read_before_put() || self.has_just_read_to_tip() {
            return Ok(None);
        }
        let requested_at = BootInstant::now();
        let polled = self.lake.poll_entry(self.next).await?;
        Ok(polled.bytes.map(|entry| TakenVersion {
            entry,
            requested_at,
        }))
    }

    /// Whether the version before `next` was seen recently or exists now. If not, the log was
    /// cleaned. Fails if the table was deleted or replaced.
    pub(super) async fn tip_exists(&mut self) -> Result<bool, CoreError> {
        // Ask again if the answer was delayed, or this process was suspended before reading it.
        for _ in 0..2 {
            if self.tip_seen.elapsed() <= self.stale_after {
                break;
            }
            let requested_at = BootInstant::now();
            let tip = self.lake.read_entry(self.tip()).await?;
            let is_same_table = tip
                .as_ref()
                .is_some_and(|tip| names_the_table(&self.lake, tip));
            if !is_same_table {
                self.identity_check.check(&self.lake).await?;
            }
            let is_ours = tip.as_ref() == Some(&self.last_own_entry);
            if !is_ours && (tip.is_none() || self.may_be_late(self.tip()).await?) {
                return Ok(false);
            }
            self.saw_entry(requested_at);
        }
        Ok(true)
    }

    /// Notes that a request sent at `requested_at` found the version before `next`.
    pub(super) fn saw_entry(&mut self, requested_at: BootInstant) {
        self.was_paused |= self.tip_seen.elapsed() > LONG_PAUSE;
        self.tip_seen = requested_at;
    }

    /// Whether the entry of `version` may be [late](super::late): written after retention had
    /// cleaned that version away.
    pub(super) async fn may_be_late(&self, version: u64) -> Result<bool, CoreError> {
        Ok(self.tip_seen.elapsed() > LONG_PAUSE && is_cleaned(&self.lake, version).await?)
    }

    /// Whether the log has an entry after our version, or a checkpoint at or after it. If so, the
    /// cleanup that removed the previous version may have covered our version too.
    pub(super) async fn log_continues(&self) -> Result<bool, CoreError> {
        let before = Some(self.tip());
        let checkpoints = self.lake.list_checkpoints(before).await?;
        let versions = self.lake.list_versions(before, usize::MAX).await?;
        Ok(versions.last() > Some(&self.next) || checkpoints.last() >= Some(&self.next))
    }

    /// LISTs the log from the tip on. If the version `next` was cleaned away, moves `next` past the
    /// end, after checking that the table may still be written to.
    pub(super) async fn look_up_tip(
        &mut self,
        earlier_put: EarlierPut,
    ) -> Result<Result<(), CommitInDoubt>, CoreError> {
        let requested_at = BootInstant::now();
        // List from the version before ours on. Its entry or its checkpoint exists, unless the log
        // was cleaned beyond it.
        let after = self.next.checked_sub(2);
        let versions = self.lake.list_versions(after, LISTED_VERSIONS).await?;
        let mut checkpoints = Vec::new();
        if versions.len() < LISTED_VERSIONS {
            checkpoints = self.lake.list_checkpoints(after).await?;
        }
        let Some(&latest) = versions.last().max(checkpoints.last()) else {
            return Err(self.lake.made_anew(self.tip()));
        };

        if latest >= self.next && !self.can_continue_at_next(&versions, earlier_put).await? {
            if earlier_put == EarlierPut::MayBeApplied {
                return Ok(Err(CommitInDoubt));
            }
            let opened = open(&self.lake).await?;
            self.access
                .check(&self.lake, Some(&opened.protocol), Some(&opened.metadata))?;
            self.next = opened.version.max(latest) + 1;
            self.appends_since = self.next;
        }
        self.tip_seen = requested_at;
        Ok(Ok(()))
    }

    /// Whether the log can still be read from `next` on, given its `listed` versions.
    async fn can_continue_at_next(
        &self,
        listed: &[u64],
        earlier_put: EarlierPut,
    ) -> Result<bool, CoreError> {
        if listed.starts_with(&[self.tip(), self.next]) && !self.may_be_late(self.tip()).await? {
            // The listing has the tip, so the GET's 404 was wrong. Nothing was cleaned, and no
            // entry may be skipped.
            return Ok(true);
        }
        if earlier_put == EarlierPut::MayBeApplied && listed.contains(&self.next) {
            // The entry may be ours. The next PUT will be answered with "exists", and then the
            // entry is read.
            return Ok(!self.may_be_late(self.next).await?);
        }
        Ok(false)
    }
}
