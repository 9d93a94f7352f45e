//! How a committer reads the entries of other writers, up to the first version that is free.

use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use s3mq_clock::BootInstant;

use super::tip::{EarlierPut, FreeVersion, TakenVersion};
use super::waiting::Asking;
use super::{Committer, Found, MAX_READS_AT_ONCE};
use crate::error::CoreError;
use crate::log::backlog::Backlog;
use crate::log::damage::refuse_gap;
use crate::log::entry::Entry;
use crate::table::identity::{check_entry, names_the_table};
use crate::table::open::open;
use crate::table::proposal::{Fixed, Proposal};

/// A producer that reads this many versions in a row has a backlog, and isn't just competing with
/// other producers.
const BACKLOG_VERSIONS: u64 = 64;
/// After a GET that took this long, the most entries are requested at once. With small rounds, such
/// a reader would fall ever further behind a group whose leader needs no reads.
const SLOW_READ: Duration = Duration::from_millis(500);

impl Committer {
    /// Reads other writers' commits, so that the next PUT is for the first version that isn't known
    /// to be taken.
    ///
    /// # Errors
    /// The errors of [`Committer::commit`], which would fail in the same way.
    pub(crate) async fn catch_up(&mut self) -> Result<(), CoreError> {
        self.catch_up_for(&mut Fixed::default()).await
    }

    /// Like [`Committer::catch_up`], and shows each entry to `proposal`.
    pub(crate) async fn catch_up_for<P: Proposal>(
        &mut self,
        proposal: &mut P,
    ) -> Result<(), P::Error> {
        // Only the expected entries are requested at first, so that the GET of the free version
        // comes last. The later that GET is, the less time others have to take the version.
        let at_once = self.expected_entries().max(1);
        self.read_without_commit(proposal, at_once).await?;
        Ok(())
    }

    /// Like [`Committer::catch_up`] after a pause of any length, in which the log may have been
    /// cleaned.
    pub(crate) async fn find_tip(&mut self) -> Result<u64, CoreError> {
        if !self.tip_exists().await? {
            // No PUT is pending, so no commit can be in doubt.
            let _ = self.look_up_tip(EarlierPut::NotApplied).await?;
        }
        self.catch_up().await?;
        Ok(self.tip())
    }

    /// Reads the log from `next` on, and advances `next` to the first version that has our entry or
    /// no entry.
    pub(crate) async fn read_to_tip<P: Proposal>(
        &mut self,
        proposal: &mut P,
    ) -> Result<Found, P::Error> {
        self.read_without_commit(proposal, self.expected_entries() + 1)
            .await
    }

    /// Reads the log outside of a commit. If it had to ask other producers to pause, it withdraws
    /// that request afterwards.
    async fn read_without_commit<P: Proposal>(
        &mut self,
        proposal: &mut P,
        first_at_once: u64,
    ) -> Result<Found, P::Error> {
        let mut asking = Asking::begin();
        let found = self
            .read_from_next(proposal, first_at_once, &mut asking)
            .await;
        asking.end(&self.lake).await;
        found
    }

    /// Reads the log from a version that was found taken just before its PUT, if that GET was slow.
    ///
    /// Without this read, the committer would check the tip, lose the PUT, and request the same
    /// entry again. That takes many GETs in a row, since each slow check leaves the tip stale.
    pub(super) async fn read_on_if_slow<P: Proposal>(
        &mut self,
        taken: TakenVersion,
        proposal: &mut P,
        asking: &mut Asking,
    ) -> Result<(), P::Error> {
        let TakenVersion {
            entry,
            requested_at,
        } = taken;
        // An entry that doesn't name our table may belong to a table that has replaced it, which
        // only the check of the tip finds out.
        if requested_at.elapsed() < SLOW_READ || !names_the_table(&self.lake, &entry) {
            return Ok(());
        }
        self.are_reads_slow = true;
        // If an entry is our own, the following PUT finds it again.
        if self.pass(&entry, requested_at, proposal).await?.is_none() {
            self.read_from_next(proposal, MAX_READS_AT_ONCE, asking)
                .await?;
        }
        Ok(())
    }

    /// How many unread entries others have probably committed since our last commit.
    pub(super) fn expected_entries(&self) -> u64 {
        (self.mean_rival_versions - f64::from(self.rival_versions))
            .max(0.0)
            .round() as u64
    }

    /// Reads the log from `next` on, up to the first version that is ours or doesn't exist.
    ///
    /// The first round requests `first_at_once` entries. Each GET beyond the end of the log is paid
    /// for, so the following rounds request one entry, then two, then four, and so on.
    pub(super) async fn read_from_next<P: Proposal>(
        &mut self,
        proposal: &mut P,
        first_at_once: u64,
        asking: &mut Asking,
    ) -> Result<Found, P::Error> {
        let mut at_once = first_at_once.min(MAX_READS_AT_ONCE);
        let mut next_at_once = 1;
        let mut backlog_begins_at = self.next + BACKLOG_VERSIONS;
        // Reading some entries first shows that the version of our last PUT went to another writer.
        let mut fast_forwards_at = Some(self.next + MAX_READS_AT_ONCE);
        loop {
            if fast_forwards_at.is_some_and(|version| self.next >= version) {
                fast_forwards_at = None;
                if Box::pin(self.fast_forward(proposal.depends_on())).await? {
                    proposal.fast_forwarded(self.next);
                    backlog_begins_at = self.next + BACKLOG_VERSIONS;
                    at_once = 1;
                    next_at_once = 1;
                }
            }
            if self.next >= backlog_begins_at {
                let mut backlog = Backlog::from(&self.lake, self.next);
                while let Some((bytes, requested_at)) = backlog.next().await? {
                    if let Some(found) = self.pass(&bytes, requested_at, proposal).await? {
                        return Ok(found);
                    }
                }
                backlog_begins_at = self.next + BACKLOG_VERSIONS;
            }
            let has_rivals = self.rival_versions > 0 || self.is_contended();
            if self.are_reads_slow && has_rivals {
                at_once = MAX_READS_AT_ONCE;
            }
            let requested_at = BootInstant::now();
            let lake = self.lake.clone();
            let entries = stream::iter(self.next..self.next + at_once)
                .map(|version| lake.poll_entry(version));
            let mut entries = entries.buffered(at_once as usize);
            // The remaining GETs are cancelled on return, and their errors ignored.
            while let Some(polled) = entries.try_next().await? {
                self.are_reads_slow = requested_at.elapsed() >= SLOW_READ;
                // The entry may be missing even after a PUT was answered with "exists", because a
                // store may answer 409 without having an object.
                let Some(bytes) = polled.bytes else {
                    if self.next < self.seen_ahead {
                        Box::pin(refuse_gap(&lake, self.next..=self.next)).await?;
                    }
                    self.found_free = Some(FreeVersion {
                        version: self.next,
                        requested_at,
                    });
                    return Ok(Found::Nothing);
                };
                if let Some(found) = self.pass(&bytes, requested_at, proposal).await? {
                    return Ok(found);
                }
            }
            if at_once == MAX_READS_AT_ONCE {
                // The log may grow faster than a writer with high latency can read it. Count this
                // round as a lost race, so that the other producers are eventually asked to pause.
                Box::pin(asking.lost(&self.lake, requested_at.elapsed())).await;
            }
            at_once = next_at_once;
            next_at_once = (next_at_once * 2).min(MAX_READS_AT_ONCE);
        }
    }

    /// Processes the entry of version `next`, which a GET sent at `requested_at` has returned. If it is
    /// another writer's commit, advances `next` and returns `None`. Returns `Some` to stop the
    /// reading if the entry is ours, or may be [late](super::late).
    async fn pass<P: Proposal>(
        &mut self,
        bytes: &Bytes,
        requested_at: BootInstant,
        proposal: &mut P,
    ) -> Result<Option<Found>, P::Error> {
        let version = self.next;
        let entry = Entry::parse_version(version, bytes)?;
        if entry.commit_id == Some(proposal.commit_id()) {
            return Ok(Some(Found::Ours));
        }
        check_entry(&self.lake, &entry).await?;
        if self.may_be_late(version).await? {
            return Ok(Some(Found::Nothing));
        }
        self.check_access(version, &entry).await?;

        if let Some(metadata) = &entry.metadata {
            self.lake.found_metadata(version, metadata);
        }
        if let Some(recent) = &self.recent_entries {
            recent.note(version, bytes);
        }
        self.advance(&entry);
        self.saw_entry(requested_at);
        self.rival_versions += 1;
        self.turns.passed(&entry);
        proposal.passed(version, &entry)?;
        Ok(None)
    }

    /// Fails if another writer's entry changes the table so that our commits aren't allowed.
    async fn check_access(&self, version: u64, entry: &Entry) -> Result<(), CoreError> {
        self.access
            .check(&self.lake, entry.protocol.as_ref(), None)?;
        if let Some(protocol) = &entry.protocol
            && let Some(metadata) = &entry.metadata
        {
            // Our files may have columns that were added after this version, so they are checked
            // against the latest schema that is known.
            let known = self.lake.known_metadata();
            let metadata = match &known {
                Some(known) if known.version > version => &known.metadata,
                _ => metadata,
            };
            self.access
                .check(&self.lake, Some(protocol), Some(metadata))?;
        } else if entry.protocol.is_some() || entry.metadata.is_some() {
            // The entry changes only the protocol or only the metadata, so open the table to get
            // both. Whether a property has any effect depends on the protocol.
            let opened = open(&self.lake).await?;
            self.access
                .check(&self.lake, Some(&opened.protocol), Some(&opened.metadata))?;
        }
        Ok(())
    }
}
