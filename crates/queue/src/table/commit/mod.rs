//! Commits: one conditional PUT each, and finding out whether it was applied
//! (`docs/decisions/0001`, `0002`).
//!
//! After any response except success, the log is read to find out what happened. The committer
//! moves on to a later version in only two cases: it has read another writer's entry for this
//! version, or none of its PUTs can have been applied and the log is seen to have later versions.
//!
//! The work of a [`Committer`] is divided among five submodules:
//!
//! - `compete` PUTs version after version until the commit succeeds.
//! - `catch_up` reads the entries of other writers.
//! - `fast_forward` skips those entries after a long pause.
//! - `tip` checks that the end of the log can be read, and hasn't been cleaned away.
//! - `remaining` reads what such a cleanup has left.
//!
//! Four more submodules deal with writers that compete or are suspended:
//!
//! - `turns`: a producer that commits without a break pauses now and then, so that other producers
//!   can win a version.
//! - `waiting`: a writer that has never won isn't in the log, so it asks for a pause through an
//!   object.
//! - `late`: a frozen writer's entry may land in a part of the log that retention has deleted.
//! - `stray`: a frozen writer's entry may land in the log of a new table at the same path.
//!
//! The contents of an entry, and whether they conflict with other entries, are up to its
//! [`Proposal`].

mod catch_up;
mod compete;
mod fast_forward;
mod late;
mod remaining;
mod stray;
mod tip;
mod turns;
mod waiting;

use std::time::Duration;

use bytes::Bytes;
use s3mq_clock::BootInstant;
use s3mq_rows::Schema;
use uuid::Uuid;

use self::tip::FreeVersion;
use self::turns::Turns;
use self::waiting::Asking;
use super::access::Access;
use super::checkpoint::RecentEntries;
use super::identity::IdentityCheck;
use super::open::OpenedTable;
use super::proposal::{Fixed, Proposal};
use super::writing::check_file_schema;
use crate::error::CoreError;
use crate::log::entry::{Entry, Writer};
use crate::log::lake::Lake;

pub(crate) use late::{LONG_PAUSE, is_cleaned, skip_if_late, take_back_if_late};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Committed {
    pub version: u64,
    /// PUTs sent beyond the first.
    pub retries: u32,
    /// PUTs that lost their version to another writer.
    pub conflicts: u32,
    /// The commit's latency, from its start until its success was known, in microseconds.
    pub took_us: i64,
}

/// Commits for one producer, one commit at a time.
#[derive(Debug)]
pub(crate) struct Committer {
    lake: Lake,
    /// The access that our commits need. A commit fails if another writer changes the table so that
    /// this access is no longer supported.
    access: Access,
    /// The version that the next PUT is for.
    next: u64,
    /// The latest version that a fast-forward has seen. A free version before it is a gap.
    seen_ahead: u64,
    /// The versions from this one to the tip are known to be plain appends.
    appends_since: u64,
    /// When we sent the last request that found the tip, which is the version before `next`. The
    /// time of the answer would be too late: the answer may have been delayed, or this process
    /// suspended before reading it.
    tip_seen: BootInstant,
    /// Whether this writer has paused for long since its last commit. The entries that it has read
    /// since may be so old that retention deletes them at any moment.
    was_paused: bool,
    /// If `tip_seen` is older than this, the tip is checked again before a PUT.
    stale_after: Duration,
    /// Whether the caller knows that nobody else commits to the table.
    is_sole_writer: bool,
    /// The last version that a GET has found free.
    found_free: Option<FreeVersion>,
    identity_check: IdentityCheck,
    /// The latest entry that we committed.
    last_own_entry: Bytes,
    /// What our next entry says of us; `None` before our first commit.
    writer: Option<Writer>,
    /// What our entries pass on as [`Entry::last_deletion`].
    pub last_deletion: Option<u64>,
    /// How long one version is tried, not counting outages of the store.
    timeout: Duration,
    /// A moving average of how many versions other writers commit between two of our commits.
    mean_rival_versions: f64,
    /// How many versions of other writers were read since our last commit.
    rival_versions: u32,
    /// Whether the latest GET of an entry took so long that others have committed much meanwhile.
    pub(crate) are_reads_slow: bool,
    /// Number of PUTs that lost their version to another writer since our last commit.
    pub(crate) lost_puts: u32,
    /// Collects the entries that are written and read, for the next checkpoint.
    recent_entries: Option<RecentEntries>,
    turns: Turns,
}

/// How long a writer trusts its knowledge of the log's end. After this time, it checks again before
/// a PUT. If the log was cleaned beyond the version meanwhile, the store would accept the PUT, but
/// no reader would find the entry.
pub(crate) const TIP_MAY_BE_STALE: Duration = Duration::from_secs(2);

/// The most entries that are requested at once.
pub(crate) const MAX_READS_AT_ONCE: u64 = 16;

/// The first pause of the backoff between two PUTs of a commit.
pub(crate) const FIRST_PAUSE: Duration = Duration::from_millis(2);
/// The cap on the backoff after losing a version to another producer. It is short, because a
/// conflict doesn't mean that the store is in trouble.
const MAX_PAUSE_AFTER_A_CONFLICT: Duration = Duration::from_millis(100);

impl Committer {
    /// A committer that continues after `tip`, the table's latest version according to a request
    /// sent at `tip_seen`.
    pub(crate) fn after(lake: Lake, tip: u64, tip_seen: BootInstant) -> Self {
        let timeout = lake.store().config().retry_timeout;
        Self {
            lake,
            access: Access::Write,
            next: tip + 1,
            seen_ahead: 0,
            appends_since: tip + 1,
            tip_seen,
            was_paused: false,
            stale_after: TIP_MAY_BE_STALE,
            is_sole_writer: false,
            found_free: None,
            identity_check: IdentityCheck::new(tip, tip_seen),
            last_own_entry: Bytes::new(),
            writer: None,
            last_deletion: None,
            timeout,
            mean_rival_versions: 0.0,
            rival_versions: 0,
            are_reads_slow: false,
            lost_puts: 0,
            recent_entries: None,
            turns: Turns::new(),
        }
    }

    /// A committer that continues an opened table.
    pub(crate) fn of_table(lake: &Lake, table: &OpenedTable) -> Self {
        Self::after(lake.clone(), table.version, table.requested_at)
            .with_appends_since(table.appends_since)
    }

    /// Tells the committer that the versions from this one to its tip are plain appends.
    pub(crate) fn with_appends_since(self, appends_since: u64) -> Self {
        Self {
            appends_since,
            ..self
        }
    }

    /// A committer for commits that add no messages to an opened table.
    pub(crate) fn for_maintenance(lake: &Lake, table: &OpenedTable) -> Self {
        Self::of_table(lake, table).with_access(Access::Maintain)
    }

    /// Sets the access that the commits need. The default is for writing bytes.
    pub(crate) fn with_access(self, access: Access) -> Self {
        Self { access, ..self }
    }

    /// Commits files with `schema` from now on. Fails if the latest known metadata no longer has
    /// one of its columns.
    pub(crate) fn set_schema(&mut self, schema: Schema) -> Result<(), CoreError> {
        if let Some(known) = self.lake.known_metadata() {
            check_file_schema(&known.metadata, &schema)
                .map_err(|reason| self.access.refused(&self.lake, reason))?;
        }
        self.access = Access::WriteRows(schema);
        Ok(())
    }

    /// Collects the entries that the committer writes and reads in `recent`.
    pub(crate) fn with_recent_entries(self, recent: RecentEntries) -> Self {
        Self {
            recent_entries: Some(recent),
            ..self
        }
    }

    /// A committer for exactly `version`. Only the sole writer of a table may use it, to commit
    /// many versions at once and in any order.
    pub(crate) fn of_version(lake: Lake, version: u64) -> Self {
        Self {
            stale_after: Duration::MAX,
            is_sole_writer: true,
            ..Self::after(lake, version - 1, BootInstant::now())
        }
    }

    /// Commits `entry`, which carries `commit_id`, at the next version that is free.
    ///
    /// # Errors
    /// The same errors as [`Committer::commit_proposal`].
    pub(crate) async fn commit(
        &mut self,
        entry: Bytes,
        commit_id: Uuid,
    ) -> Result<Committed, CoreError> {
        self.commit_proposal(&mut Fixed { commit_id, entry }).await
    }

    /// Commits the proposal at the next free version. All versions before it are read and given to
    /// [`Proposal::passed`], unless [`Proposal::skipped`] or [`Proposal::fast_forwarded`] says that
    /// some were not.
    ///
    /// # Errors
    /// [`CoreError::Commit`] when the store refuses, the deadline passes, or the log was cleaned
    /// beyond the version; [`CoreError::Unsupported`] when another writer made the table one that
    /// we may not write to; [`CoreError::MadeAnew`] when the table isn't there any more; and the
    /// proposal's own errors.
    pub(crate) async fn commit_proposal<P: Proposal>(
        &mut self,
        proposal: &mut P,
    ) -> Result<Committed, P::Error> {
        self.identity_check.keep_checking(&self.lake)?;
        self.turns.give_way_if_asked(&self.lake).await;
        let mut asking = Asking::begin();
        let committed = self.compete(proposal, &mut asking).await;
        asking.end(&self.lake).await;
        committed
    }

    /// Pauses if we have committed back to back for so long that other producers may be starved.
    pub(crate) async fn give_way(&mut self) {
        self.turns.give_way().await;
    }

    /// Fails if the table is gone or replaced.
    pub(crate) async fn check_table(&mut self) -> Result<(), CoreError> {
        self.identity_check.check(&self.lake).await
    }

    /// The latest version that the committer knows of.
    pub(crate) fn tip(&self) -> u64 {
        self.next - 1
    }

    /// Moves on to the next version, after the version `next` has got this entry.
    fn advance(&mut self, entry: &Entry) {
        self.next += 1;
        if !entry.is_plain_append_to(self.lake.table_id()) {
            self.appends_since = self.next;
        } else if let Some(since) = entry.appends_since {
            self.appends_since = self.appends_since.min(since);
        }
    }

    /// Whether other writers usually commit between two of our commits.
    pub(crate) fn is_contended(&self) -> bool {
        self.mean_rival_versions >= 0.5
    }

    /// Whether the next commit gets shorter if [`Self::catch_up`] comes before it.
    pub(crate) fn gains_from_catching_up(&self) -> bool {
        self.is_contended() || self.must_read_before_put()
    }
}

/// The state of the first version after other writers' entries: it has our entry, or no entry.
#[derive(Debug)]
pub(crate) enum Found {
    Ours,
    Nothing,
}

#[cfg(test)]
mod tests;
