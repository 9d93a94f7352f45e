//! Commits: one conditional PUT each, and finding out whether it was applied
//! (`docs/decisions/0001`, `0002`).
//!
//! Any answer except success is checked against the log. The next version is tried only if the
//! entry of this one was read and is another writer's, or if no PUT of ours can have been applied
//! and a listing shows later versions.
//!
//! The submodules deal with writers that compete or freeze:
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

mod late;
mod stray;
mod turns;
mod waiting;

use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use s3mq_clock::BootInstant;
use s3mq_rows::Schema;
use uuid::Uuid;

use self::late::LONG_PAUSE;
use self::turns::Turns;
use self::waiting::Asking;
use super::access::Access;
use super::checkpoint::RecentEntries;
use super::identity::{IdentityCheck, check_entry, names_the_table};
use super::writing::schema_for_writing;
use crate::error::CoreError;
use crate::log::backlog::Backlog;
use crate::log::data_files::{restrict_stats, store_again_if_old};
use crate::log::entries::Entries;
use crate::log::entry::{Entry, StoredFile, naming_table};
use crate::log::lake::Lake;
use crate::log::requests::Written;
use crate::storage::{Backoff, MAX_BACKOFF};

pub(crate) use late::{is_cleaned, take_back_if_late};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Committed {
    pub version: u64,
    /// PUTs sent beyond the first.
    pub retries: u32,
    /// PUTs that lost their version to another writer.
    pub conflicts: u32,
    /// From the start of the commit until its success was known, in microseconds.
    pub took_us: i64,
}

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

/// Commits for one producer, one commit at a time.
#[derive(Debug)]
pub(crate) struct Committer {
    lake: Lake,
    /// The access that other writers' changes to the table must still allow.
    access: Access,
    /// The version that the next PUT is for.
    next: u64,
    /// When the request was sent that showed the end of the log, the version before `next`. The
    /// time of the answer doesn't count: it may have been delayed, or this process suspended before
    /// reading it.
    tip_seen: BootInstant,
    /// Whether a long pause came since the last commit. The entries seen after it may be old enough
    /// to be cleaned away at any moment.
    was_paused: bool,
    /// How old `tip_seen` may be when a PUT is sent.
    stale_after: Duration,
    identity_check: IdentityCheck,
    /// The latest entry that we committed.
    last_own_entry: Bytes,
    /// How long one version is tried, not counting outages of the store.
    timeout: Duration,
    /// Number of versions that others commit between two of ours, as a moving average.
    mean_rival_versions: f64,
    /// Number of versions of others that were read since our last commit.
    rival_versions: u32,
    /// Number of PUTs that lost their version to another writer since our last commit.
    pub(crate) lost_puts: u32,
    /// Collects the entries that are written and read, for the next checkpoint.
    recent_entries: Option<RecentEntries>,
    turns: Turns,
}

/// How long after the end of the log was seen the next version may be PUT without checking again.
/// If the log was cleaned beyond that version in the meantime, the store accepts the PUT all the
/// same, and no reader finds the entry.
pub(crate) const TIP_MAY_BE_STALE: Duration = Duration::from_secs(2);

/// The most entries that are requested at once.
const MAX_READS_AT_ONCE: u64 = 16;
/// A producer that reads this many versions in a row has a backlog, and isn't just competing with
/// other producers.
const BACKLOG_VERSIONS: u64 = 64;
/// The weight of the latest count in the moving average `mean_rival_versions`.
const LATEST_COUNT_WEIGHT: f64 = 0.25;

/// The number of refusals in a row after which a commit fails although each version turned out to
/// be another writer's. Such a version doesn't show whether the refusal was a conflict, since it
/// may have been taken after the refusal. If others keep committing, a free version that would show
/// it may never come.
const MAX_REFUSALS: u32 = 5;

pub(crate) const FIRST_PAUSE: Duration = Duration::from_millis(2);
/// The longest pause after losing to another producer. It is short because the store works.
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
            tip_seen,
            was_paused: false,
            stale_after: TIP_MAY_BE_STALE,
            identity_check: IdentityCheck::new(tip, tip_seen),
            last_own_entry: Bytes::new(),
            timeout,
            mean_rival_versions: 0.0,
            rival_versions: 0,
            lost_puts: 0,
            recent_entries: None,
            turns: Turns::new(),
        }
    }

    /// Sets the access that the commits need. The default is for writing bytes.
    pub(crate) fn with_access(self, access: Access) -> Self {
        Self { access, ..self }
    }

    /// Commits files with this schema from now on. Fails if the table is known to have lost one of
    /// its columns again.
    pub(crate) fn set_schema(&mut self, schema: Schema) -> Result<(), CoreError> {
        if let Some(known) = self.lake.known_metadata() {
            let checked =
                schema_for_writing(&known.metadata).and_then(|table| table.check_files(&schema));
            checked.map_err(|reason| self.access.refused(&self.lake, reason))?;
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

    /// A committer for `version`, for the sole writer of a table, which commits many versions at
    /// once and in any order.
    pub(crate) fn of_version(lake: Lake, version: u64) -> Self {
        Self {
            stale_after: Duration::MAX,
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
    /// [`Proposal::passed`], unless [`Proposal::skipped`] says that some were not.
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

    /// Tries version after version until the proposal is committed.
    async fn compete<P: Proposal>(
        &mut self,
        proposal: &mut P,
        asking: &mut Asking,
    ) -> Result<Committed, P::Error> {
        let start = BootInstant::now();
        let store = self.lake.store().clone();
        let mut version_timer = store.available_time();
        let mut retries = 0;
        let mut backoff = Backoff(FIRST_PAUSE);
        // Whether a PUT of this version may have been applied without our knowing.
        let mut may_be_ours = false;
        let mut refusals_in_a_row = 0;
        let mut entry;
        loop {
            if !self.tip_exists().await? {
                let expected = self.next;
                if let Err(detail) = self.look_up_tip(may_be_ours).await? {
                    return Err(failed(self.next, start, retries, detail).into());
                }
                debug_assert!(
                    !may_be_ours || self.next == expected,
                    "a version that may be ours is never skipped"
                );
                if self.next > expected {
                    self.pass_remaining(expected, proposal).await?;
                }
            }

            if !may_be_ours {
                // A freeze after this is harmless: retention deletes a file only once later
                // versions exist.
                store_again_if_old(&self.lake, proposal.files_to_keep()).await?;
                restrict_stats(&self.lake, proposal.files_to_keep());
            }
            entry = naming_table(proposal.entry(), self.lake.table_id());
            let put = self
                .lake
                .write_entry(self.next, entry.clone(), proposal.commit_id());
            let put_began = BootInstant::now();
            let (written, sent) = put.await?;
            let round_trip = put_began.elapsed();
            retries += sent - 1;
            self.fail_if_strayed(&entry, proposal).await?;

            let refusal = match written {
                Written::Yes => break,
                Written::Exists => None,
                Written::Refused(problem) => Some(problem),
            };
            if refusal.is_some() {
                refusals_in_a_row += 1;
            } else {
                refusals_in_a_row = 0;
            }

            let tried_version = self.next;
            let found = self
                .read_from_next(proposal, self.expected_entries() + 1, asking)
                .await;
            debug_assert!(self.next >= tried_version, "the log only grows");
            let is_taken = self.next > tried_version;
            self.lost_puts += u32::from(is_taken);
            let refused =
                |attempts, detail| P::Error::from(failed(tried_version, start, attempts, detail));
            match (found, refusal) {
                (Ok(Found::Ours), _) => break,
                // A proxy may have refused a PUT that the store applied, so the log decides. If the
                // version is another writer's, try the next one.
                (Ok(Found::Nothing), Some(problem))
                    if !is_taken || refusals_in_a_row == MAX_REFUSALS =>
                {
                    return Err(refused(retries + 1, problem));
                }
                (Err(_), Some(problem)) if !is_taken => {
                    let detail = format!(
                        "{problem}; the log can't be read, so the commit may have succeeded"
                    );
                    return Err(refused(retries + 1, detail));
                }
                (Err(error), _) => return Err(error),
                (Ok(Found::Nothing), _) => {}
            }

            retries += 1;
            if !is_taken {
                // The store says that the version exists, but it can't be read yet: it may be ours.
                may_be_ours = true;
                if version_timer.elapsed() > self.timeout {
                    let detail = "the store says that the version exists, but it can't be read";
                    return Err(refused(retries, detail.to_owned()));
                }
                tracing::debug!(version = self.next, "the version can't be read yet");
                backoff.pause(MAX_BACKOFF).await;
                continue;
            }
            may_be_ours = false;
            // Others' commits succeed, so the store works: the timeout starts again.
            version_timer = store.available_time();
            tracing::debug!(
                version = tried_version,
                lost_puts = self.lost_puts,
                "another writer won the version"
            );
            Box::pin(asking.lost(&self.lake, round_trip)).await;
            if self.lost_puts > 1 {
                // After one lost PUT, try again at once, since the log was read to its end.
                // Producers that lose more often are competing with each other.
                backoff.pause(MAX_PAUSE_AFTER_A_CONFLICT).await;
                if let Found::Ours = self
                    .read_from_next(proposal, self.expected_entries() + 1, asking)
                    .await?
                {
                    break;
                }
            }
        }

        if let Some(recent) = &self.recent_entries {
            recent.note(self.next, &entry);
        }
        let committed = self.confirm_commit(start, retries).await?;
        self.last_own_entry = entry;
        self.turns.committed(start.elapsed());
        Ok(committed)
    }

    /// Fails if the table was replaced around the PUT of `entry`, after repairing the new log.
    async fn fail_if_strayed<P: Proposal>(
        &mut self,
        entry: &Bytes,
        proposal: &mut P,
    ) -> Result<(), CoreError> {
        // While this process was suspended, another table may have replaced ours.
        if self.tip_seen.elapsed() > self.stale_after
            && let Err(gone @ CoreError::MadeAnew { .. }) =
                self.identity_check.check(&self.lake).await
        {
            stray::repair(
                &self.lake,
                &self.access,
                self.next,
                entry,
                proposal.files_to_keep(),
            )
            .await;
            return Err(gone);
        }
        Ok(())
    }

    /// Finishes a commit whose entry was written, after checking that readers can find it.
    async fn confirm_commit(
        &mut self,
        start: BootInstant,
        retries: u32,
    ) -> Result<Committed, CoreError> {
        let version = self.next;
        // The process may have been suspended between the last check and the PUT.
        let may_be_cleaned = !self.tip_exists().await? && self.log_continues().await?;
        if may_be_cleaned || (self.was_paused && is_cleaned(&self.lake, version).await?) {
            take_back_if_late(&self.lake, version).await?;
            let detail =
                "the log was cleaned up to this version meanwhile; readers may never see it";
            return Err(failed(version, start, retries + 1, detail.to_owned()));
        }

        self.next += 1;
        self.was_paused = false;
        self.tip_seen = self.tip_seen.max(start);
        // The count is capped, since the many versions that come during a long pause say nothing
        // about how many usually come between two of ours.
        let passed = std::mem::take(&mut self.rival_versions);
        let passed = f64::from(passed).min(MAX_READS_AT_ONCE as f64);
        self.mean_rival_versions += LATEST_COUNT_WEIGHT * (passed - self.mean_rival_versions);
        let conflicts = std::mem::take(&mut self.lost_puts);
        Ok(Committed {
            version,
            retries,
            conflicts,
            took_us: start.elapsed().as_micros() as i64,
        })
    }

    /// Pauses if our commits have left other producers no chance for a while.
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

    /// Whether others commit as well, so that some of their versions usually come between two of
    /// ours.
    pub(crate) fn is_contended(&self) -> bool {
        self.mean_rival_versions >= 0.5
    }

    /// Reads what others have committed, so that the next PUT is for a version that is free as far
    /// as is known.
    ///
    /// # Errors
    /// The errors of [`Committer::commit`], which would fail in the same way.
    pub(crate) async fn catch_up(&mut self) -> Result<(), CoreError> {
        // The GET that misses comes last: the later it is, the less time others have to take its
        // version.
        let at_once = self.expected_entries().max(1);
        self.read_without_commit(&mut Fixed::default(), at_once)
            .await?;
        Ok(())
    }

    /// Like [`Committer::catch_up`] after a pause of any length, in which the log may have been
    /// cleaned.
    pub(crate) async fn find_tip(&mut self) -> Result<u64, CoreError> {
        if !self.tip_exists().await? {
            // No PUT is pending, so there can't be an inner error.
            let may_be_ours = false;
            let _ = self.look_up_tip(may_be_ours).await?;
        }
        self.catch_up().await?;
        Ok(self.tip())
    }

    /// Reads the log from `next` on, up to the first version that is ours or doesn't exist, which
    /// becomes `next`.
    pub(crate) async fn read_to_tip<P: Proposal>(
        &mut self,
        proposal: &mut P,
    ) -> Result<Found, P::Error> {
        self.read_without_commit(proposal, self.expected_entries() + 1)
            .await
    }

    async fn read_without_commit<P: Proposal>(
        &mut self,
        proposal: &mut P,
        first: u64,
    ) -> Result<Found, P::Error> {
        let mut asking = Asking::begin();
        let found = self.read_from_next(proposal, first, &mut asking).await;
        asking.end(&self.lake).await;
        found
    }

    /// How many unread entries others have probably committed since our last commit.
    fn expected_entries(&self) -> u64 {
        (self.mean_rival_versions - f64::from(self.rival_versions))
            .max(0.0)
            .round() as u64
    }

    /// Requests `first` entries at once. Each GET beyond the end of the log is paid for, so later
    /// rounds request one entry, then two, then four.
    async fn read_from_next<P: Proposal>(
        &mut self,
        proposal: &mut P,
        first: u64,
        asking: &mut Asking,
    ) -> Result<Found, P::Error> {
        let mut at_once = first.min(MAX_READS_AT_ONCE);
        let mut next_at_once = 1;
        let mut behind_at = self.next + BACKLOG_VERSIONS;
        loop {
            if self.next >= behind_at {
                let mut backlog = Backlog::from(&self.lake, self.next);
                while let Some((bytes, asked)) = backlog.next().await? {
                    if let Some(found) = self.pass(&bytes, asked, proposal).await? {
                        return Ok(found);
                    }
                }
                behind_at = self.next + BACKLOG_VERSIONS;
            }
            let asked = BootInstant::now();
            let lake = self.lake.clone();
            let entries = stream::iter(self.next..self.next + at_once)
                .map(|version| lake.poll_entry(version));
            let mut entries = entries.buffered(at_once as usize);
            // The remaining GETs are cancelled on return, and their errors ignored.
            while let Some((bytes, _)) = entries.try_next().await? {
                // This can follow a PUT that was answered "exists": the store may answer 409
                // without having an object.
                let Some(bytes) = bytes else {
                    return Ok(Found::Nothing);
                };
                if let Some(found) = self.pass(&bytes, asked, proposal).await? {
                    return Ok(found);
                }
            }
            if at_once == MAX_READS_AT_ONCE {
                // The log may grow faster than a distant writer can read it.
                Box::pin(asking.lost(&self.lake, asked.elapsed())).await;
            }
            at_once = next_at_once;
            next_at_once = (next_at_once * 2).min(MAX_READS_AT_ONCE);
        }
    }

    /// Moves past the entry of `next`, which a GET sent at `asked` has found. Returns `Some`
    /// without moving if the reading ends here, because the entry is ours or may be late.
    async fn pass<P: Proposal>(
        &mut self,
        bytes: &Bytes,
        asked: BootInstant,
        proposal: &mut P,
    ) -> Result<Option<Found>, P::Error> {
        let version = self.next;
        let entry =
            Entry::parse(bytes).map_err(|detail| CoreError::BadEntry { version, detail })?;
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
        self.next = version + 1;
        self.saw_entry(asked);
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
            // Our files may have columns that were added after this version.
            let later = self
                .lake
                .known_metadata()
                .filter(|known| known.version > version);
            let metadata = later.as_ref().map_or(metadata, |known| &known.metadata);
            self.access
                .check(&self.lake, Some(protocol), Some(metadata))?;
        } else if entry.protocol.is_some() || entry.metadata.is_some() {
            // Whether a property counts depends on the protocol.
            let opened = crate::table::open::open(&self.lake).await?;
            self.access
                .check(&self.lake, Some(&opened.protocol), Some(&opened.metadata))?;
        }
        Ok(())
    }

    /// Gives the proposal the versions from `first` to before `next` that a cleanup has left, the
    /// last few at most. Another producer may have committed our files in them: it does so within a
    /// few versions or never.
    async fn pass_remaining<P: Proposal>(
        &self,
        first: u64,
        proposal: &mut P,
    ) -> Result<(), P::Error> {
        let first = first.max(self.next.saturating_sub(MAX_READS_AT_ONCE));
        let mut entries = Entries::new(&self.lake, first..self.next);
        let mut remaining = Vec::new();
        while let Some(read) = entries.next().await? {
            match read.parse()? {
                None => remaining.clear(),
                Some(entry) => remaining.push((read.version, entry)),
            }
        }

        let first_remaining = match remaining.first() {
            Some((version, _)) => *version,
            None => self.next,
        };
        proposal.skipped(first_remaining)?;
        for (version, entry) in &remaining {
            proposal.passed(*version, entry)?;
        }
        Ok(())
    }

    /// Whether the version before `next` was seen recently or exists now. If not, the log was
    /// cleaned. Fails if the table was deleted or replaced.
    async fn tip_exists(&mut self) -> Result<bool, CoreError> {
        // Ask again if the answer was delayed, or this process was suspended before reading it.
        for _ in 0..2 {
            if self.tip_seen.elapsed() <= self.stale_after {
                break;
            }
            let asked = BootInstant::now();
            let tip = self.lake.read_entry(self.next - 1).await?;
            let is_same_table = tip
                .as_ref()
                .is_some_and(|tip| names_the_table(&self.lake, tip));
            if !is_same_table {
                self.identity_check.check(&self.lake).await?;
            }
            let is_ours = tip.as_ref() == Some(&self.last_own_entry);
            if !is_ours && (tip.is_none() || self.may_be_late(self.next - 1).await?) {
                return Ok(false);
            }
            self.saw_entry(asked);
        }
        Ok(true)
    }

    /// Notes that a request sent at `asked` found the version before `next`.
    fn saw_entry(&mut self, asked: BootInstant) {
        self.was_paused |= self.tip_seen.elapsed() > LONG_PAUSE;
        self.tip_seen = asked;
    }

    /// Whether an entry that was just found may be a [late] one.
    async fn may_be_late(&self, version: u64) -> Result<bool, CoreError> {
        Ok(self.tip_seen.elapsed() > LONG_PAUSE && is_cleaned(&self.lake, version).await?)
    }

    /// Whether the log continues after our version. Then the cleanup that removed the version
    /// before ours may have included ours.
    async fn log_continues(&self) -> Result<bool, CoreError> {
        let before = Some(self.next - 1);
        let checkpoints = self.lake.list_checkpoints(before).await?;
        let versions = self.lake.list_versions(before, usize::MAX).await?;
        Ok(versions.last() > Some(&self.next) || checkpoints.last() >= Some(&self.next))
    }

    /// LISTs the log to find its end, and checks that the table may still be written to.
    /// `may_be_ours` says that an earlier PUT of `next` may have been applied. The inner error
    /// means that the log no longer shows whether it was.
    async fn look_up_tip(&mut self, may_be_ours: bool) -> Result<Result<(), String>, CoreError> {
        let asked = BootInstant::now();
        // List from the version before ours on. Its entry or its checkpoint exists, unless the log
        // was cleaned beyond it.
        let before = self.next.checked_sub(2);
        let versions = self.lake.list_versions(before, usize::MAX).await?;
        let checkpoints = self.lake.list_checkpoints(before).await?;
        match versions.last().max(checkpoints.last()) {
            None => return Err(self.lake.made_anew(self.next - 1)),
            Some(&tip) if tip < self.next => {}
            // One GET missed the entry, but nothing was cleaned, so all later entries have to be
            // read.
            Some(_)
                if versions.starts_with(&[self.next - 1, self.next])
                    && !self.may_be_late(self.next - 1).await? => {}
            // The entry may be ours. The next PUT will be answered "exists", and then the entry is
            // read.
            Some(_)
                if may_be_ours
                    && versions.contains(&self.next)
                    && !self.may_be_late(self.next).await? => {}
            Some(_) if may_be_ours => {
                let detail = "no answer came, and the log was cleaned beyond it meanwhile; \
                              it may be committed";
                return Ok(Err(detail.to_owned()));
            }
            Some(&tip) => {
                let opened = crate::table::open::open(&self.lake).await?;
                self.access
                    .check(&self.lake, Some(&opened.protocol), Some(&opened.metadata))?;
                self.next = opened.version.max(tip) + 1;
            }
        }
        self.tip_seen = asked;
        Ok(Ok(()))
    }
}

fn failed(version: u64, start: BootInstant, attempts: u32, detail: String) -> CoreError {
    CoreError::Commit {
        version,
        attempts,
        seconds: start.elapsed().as_secs_f64(),
        detail,
    }
}

/// What was found at the first version that isn't another writer's.
#[derive(Debug)]
pub(crate) enum Found {
    Ours,
    Nothing,
}

#[cfg(test)]
mod tests;
