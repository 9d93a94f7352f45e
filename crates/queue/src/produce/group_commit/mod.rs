//! Group commit: one of several producers on a table commits the data files of all
//! (`docs/decisions/0010`).
//!
//! Storing a data file announces it: its key contains what its `add` action needs. The producer
//! that leads gathers these keys when a file of its own is stored, and commits all files that are
//! stored by then in one entry. The others read the log until their files are committed. No leader
//! is appointed: a producer that finds its file committed by another producer follows that
//! producer, and a producer that waits too long for this becomes a leader. A member that closes
//! commits at once, and takes along the files that are stored by then.
//!
//! The log alone ensures that no file is committed twice. A file's key names a version that existed
//! before the file was stored: the file is *announced after* that version. Only later versions can
//! add the file, and a producer reads all of them before it commits the file.
//!
//! A producer whose user hasn't chosen group commit joins and leaves it by its [`Membership`].
//! Outside the group, it commits its own files under their usual names, and only notes what it
//! reads in the log. The rules above hold for each announced file, so a switch needs no pause.
//!
//! The key also identifies the table, since files may outlive their table and another table may be
//! created at the same path. No file is committed after the end of its epoch's stream, which is how
//! a [`EpochFence`](super::fence::EpochFence) works.

mod gather;
pub(crate) mod membership;
mod peers;
mod statistics;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, VecDeque};
use std::future::pending;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use futures::future::try_join_all;
use s3mq_seam::random;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

use self::gather::FileGatherer;
use self::membership::{Membership, SharedCommit};
use super::progress::EpochProgress;
use super::upload::{announce, is_announced};
use crate::error::CoreError;
use crate::log::MIN_RETENTION;
use crate::log::announcement::{After, Announcement, table_of_announced};
use crate::log::data_files::restrict_stats;
use crate::log::entry::{
    EndOfStream, Entry, Origin, ProducerEpoch, StoredFile, commit_of_group, count_producers,
};
use crate::log::hints::Hints;
use crate::log::lake::Lake;
use crate::table::commit::{Committed, Committer, MAX_READS_AT_ONCE};
use crate::table::proposal::{DependsOn, Proposal};
use s3mq_clock::Anchor;

/// The leader looks only for files that were announced at most this many versions ago. Producers
/// commit older files themselves.
const MAX_VERSIONS_AGO: u64 = 8;

/// How long a producer waits for the leader to commit its file at most, in commit intervals.
const LEADER_TIMEOUT_INTERVALS: u32 = 3;

/// A producer that has joined by itself waits at least this long for a LIST, since a LIST may take
/// much longer than a PUT.
const MIN_LIST_PATIENCE: Duration = Duration::from_millis(500);

/// Runs `gathering`, which waits for other producers for `longest_wait` at most. Returns false if a
/// producer that has joined by itself gives it up. Such a producer needs no LIST outside the group,
/// so joining must not make it depend on one.
async fn is_listed(
    gathering: impl Future<Output = Result<(), CoreError>>,
    membership: Option<&Membership>,
    put_time: Duration,
    longest_wait: Duration,
) -> Result<bool, CoreError> {
    let Some(membership) = membership else {
        gathering.await?;
        return Ok(true);
    };
    let patience = membership.patience(put_time).max(MIN_LIST_PATIENCE);
    let gathered = timeout(longest_wait + patience, gathering).await;
    if matches!(gathered, Ok(Ok(()))) {
        return Ok(true);
    }
    tracing::debug!(?gathered, "committing without a LIST of the group's files");
    membership.list_failed();
    Ok(false)
}

/// The latest version that a producer knows of. Its next file is announced with this version.
#[derive(Clone, Debug)]
pub(crate) struct KnownTip {
    table: u32,
    version: Arc<AtomicU64>,
}

impl KnownTip {
    pub(crate) fn get(&self) -> After {
        After {
            table: self.table,
            version: self.version.load(Relaxed),
        }
    }
}

/// A commit that another producer made.
#[derive(Clone, Copy, Debug)]
struct PeerCommit {
    version: u64,
    commit_id: Uuid,
    /// The number of producers whose files the commit has.
    producers: usize,
}

/// One producer's state in a group commit, including which files of each producer are committed.
#[derive(Debug)]
pub(crate) struct GroupCommit {
    lake: Lake,
    anchor: Anchor,
    by: ProducerEpoch,
    /// The producers' commit interval.
    interval: Duration,
    /// `None` if the user has chosen group commit.
    membership: Option<Arc<Membership>>,
    /// A moving average of how long the PUT of one of our files takes.
    put_time: Duration,
    /// All versions after this one, up to `tip`, were read.
    read_after: u64,
    tip: KnownTip,
    /// The sequence number of each epoch's first message that isn't committed. An epoch that has
    /// ended stays for as long as its last files may be listed.
    next_seqs: HashMap<ProducerEpoch, u64>,
    /// The ended epochs of `next_seqs`, oldest first.
    ended: VecDeque<EndOfStream>,
    /// The producer that commits our files; `None` if this producer commits the files of all.
    leader: Option<ProducerEpoch>,
    gatherer: FileGatherer,
    /// Notifications of the leader's commits; `None` while this producer leads.
    hints: Option<Hints>,
    /// Our own files that aren't committed.
    own: Vec<StoredFile>,
    /// Whether one of `own` was announced, so that another producer may commit it.
    has_announced: bool,
    /// How many of the group's entries the running read still takes after the last of `own`.
    entries_past_own: u64,
    /// Whether our next entry invites other producers although it has only our files.
    names_interval: bool,
    /// The files of other producers that were gathered for the next commit.
    others: Vec<StoredFile>,
    /// The latest commit in which another producer added files of ours.
    committed_by_another: PeerCommit,
    /// All versions in which other producers committed our files, since the last call of
    /// `take_progress`.
    progress: Vec<EpochProgress>,
    commit_id: Uuid,
    commit_sent_us: i64,
}

/// Who committed a producer's files.
#[derive(Debug)]
pub(crate) enum CommittedBy {
    /// This producer, in an entry with this commit id.
    Us(Committed, Uuid),
    /// Another producer.
    Another {
        version: u64,
        /// The commit id of that producer's entry.
        commit_id: Uuid,
        /// How many of our PUTs lost the race for their version.
        conflicts: u32,
    },
}

/// Why a group commit wasn't made.
#[derive(Debug)]
pub(crate) enum NotCommitted {
    Failed(CoreError),
    /// Another producer has committed all our files.
    Unneeded,
    /// The producer has joined the group while it was losing races.
    Joined,
}

impl From<CoreError> for NotCommitted {
    fn from(error: CoreError) -> Self {
        Self::Failed(error)
    }
}

impl GroupCommit {
    /// The state of a producer that has opened the table at this version.
    pub(crate) fn new(
        lake: Lake,
        anchor: Anchor,
        by: ProducerEpoch,
        interval: Duration,
        After { table, version }: After,
    ) -> Self {
        Self {
            gatherer: FileGatherer::new(lake.clone(), anchor.clone(), by, table, interval),
            lake,
            anchor,
            by,
            interval,
            membership: None,
            put_time: Duration::ZERO,
            read_after: version,
            tip: KnownTip {
                table,
                version: Arc::new(AtomicU64::new(version)),
            },
            next_seqs: HashMap::new(),
            ended: VecDeque::new(),
            leader: None,
            hints: None,
            own: Vec::new(),
            has_announced: false,
            entries_past_own: 0,
            names_interval: false,
            others: Vec::new(),
            committed_by_another: PeerCommit {
                version,
                commit_id: Uuid::nil(),
                producers: 0,
            },
            progress: Vec::new(),
            commit_id: Uuid::nil(),
            commit_sent_us: 0,
        }
    }

    /// Leaves it to `membership` whether the producer takes part.
    pub(crate) fn with_membership(self, membership: Option<Arc<Membership>>) -> Self {
        Self { membership, ..self }
    }

    /// Returns the commits in which other producers have added our files, since the last call.
    pub(crate) fn take_progress(&mut self) -> Vec<EpochProgress> {
        std::mem::take(&mut self.progress)
    }

    pub(crate) fn known_tip(&self) -> KnownTip {
        self.tip.clone()
    }

    /// Reads what others have committed. None of our announced files may be uncommitted.
    pub(crate) async fn catch_up(&mut self, committer: &mut Committer) -> Result<(), CoreError> {
        match committer.catch_up_for(self).await {
            Err(NotCommitted::Failed(error)) => Err(error),
            Ok(()) | Err(NotCommitted::Unneeded | NotCommitted::Joined) => Ok(()),
        }
    }

    /// Commits our stored files, or waits until another producer has committed them.
    pub(crate) async fn commit(
        &mut self,
        committer: &mut Committer,
        files: Vec<StoredFile>,
    ) -> Result<CommittedBy, CoreError> {
        self.forget_ended_epochs();
        if let Some(file) = files.first() {
            self.gatherer.peers.forget_silent(file.stamps.sealed_us);
        }
        self.note_put_times(&files);
        self.has_announced = files.iter().any(is_announced);
        self.own = files;
        let committed = self.commit_own(committer).await;
        self.own.clear();
        self.has_announced = false;
        committed
    }

    async fn commit_own(&mut self, committer: &mut Committer) -> Result<CommittedBy, CoreError> {
        let mut has_waited_in_vain = false;
        loop {
            let attempt = self.try_commit(committer, &mut has_waited_in_vain).await;
            let (by, producers) = match attempt {
                Ok((committed, producers)) => {
                    (CommittedBy::Us(committed, self.commit_id), producers)
                }
                Err(NotCommitted::Unneeded) => {
                    let PeerCommit {
                        version,
                        commit_id,
                        producers,
                    } = self.committed_by_another;
                    let conflicts = std::mem::take(&mut committer.lost_puts);
                    (
                        CommittedBy::Another {
                            version,
                            commit_id,
                            conflicts,
                        },
                        producers,
                    )
                }
                Err(NotCommitted::Joined) => continue,
                Err(NotCommitted::Failed(error)) => return Err(error),
            };
            if let Some(membership) = &self.membership
                && self.has_announced
                && membership.shares_commits()
            {
                // If the longest wait lasts only a few PUTs, a leader is late because the store is
                // slow. That is no reason to leave, since racing the group would take longer still.
                let is_store_slow = self.patience() == self.longest_patience();
                membership.committed(&SharedCommit {
                    producers,
                    is_leader_late: has_waited_in_vain && !is_store_slow,
                });
            }
            return Ok(by);
        }
    }

    /// Returns our commit, and the number of producers whose files it has.
    async fn try_commit(
        &mut self,
        committer: &mut Committer,
        has_waited_in_vain: &mut bool,
    ) -> Result<(Committed, usize), NotCommitted> {
        // Our files may have been committed together with earlier files of ours.
        self.drop_committed()?;
        self.others.clear();
        if self.shares_commits() {
            self.announce_own().await?;
            *has_waited_in_vain = self.follow(committer).await?;
        } else if !self.is_member() {
            self.leave();
            committer.give_way().await;
        }
        if self.must_read_before_commit(committer) {
            self.read_log(committer).await?;
        }

        // A leader may remain if our files are too old for its LIST, or if `flush` or `close` has
        // ended our wait. In both cases we commit without waiting for the files of others.
        let mut leads_with = None;
        if self.leader.is_none() && self.shares_commits() {
            leads_with = self.own.last().cloned();
        }
        if let Some(own) = &leads_with {
            let mut longest_wait = self.interval.min(self.patience()) / 2;
            if *has_waited_in_vain && self.membership.is_some() {
                // The files of the others have had that time too.
                longest_wait = Duration::ZERO;
            }
            let hurried = self.hurried();
            tokio::select! {
                biased;
                gathered = self.gather_others(own, longest_wait) => gathered?,
                () = hurried => {}
            }
        }
        if self.is_closing_member() {
            self.gather_stored().await?;
        }

        self.commit_id = random::id();
        self.commit_sent_us = self.anchor.now_us();
        self.decide_on_naming_interval();
        let committed = committer.commit_proposal(self).await?;

        let files = self.files();
        for file in &files {
            self.committed(file.origin);
        }
        self.tip.version.store(committed.version, Relaxed);
        let has_gaps = self
            .others
            .iter()
            .any(|file| file.origin.first_seq > self.next_seq(file.origin.by));
        if let Some(own) = &leads_with {
            self.gatherer.committed(own, has_gaps);
        }
        Ok((
            committed,
            count_producers(files.iter().map(|file| file.origin)),
        ))
    }

    /// Reads the log until the leader has committed our files, which is an error, or until we
    /// should commit them ourselves. Returns whether the leader has let us wait for too long.
    async fn follow(&mut self, committer: &mut Committer) -> Result<bool, NotCommitted> {
        let stored = Instant::now();
        let patience = self.patience();
        let listed_until_version = self.own_announced_after() + MAX_VERSIONS_AGO;
        while self.leader.is_some() && self.tip.get().version < listed_until_version {
            let hurried = self.hurried();
            // Only a producer that has chosen by itself stops waiting before the usual pause ends.
            let is_impatient = self.membership.is_some();
            tokio::select! {
                biased;
                () = hurried => break,
                () = self.wait_for_the_leader() => {}
                () = tokio::time::sleep_until(stored + patience), if is_impatient => {}
            }
            self.read_log(committer).await?;
            if self.leader.is_some() && stored.elapsed() >= patience {
                tracing::debug!(
                    waited = ?stored.elapsed(),
                    "the leader has not committed our files; taking the lead"
                );
                self.leader = None;
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether the leader has probably made many commits that we haven't read. A producer outside
    /// the group reads such commits during its upload, which a member doesn't.
    fn must_read_before_commit(&self, committer: &Committer) -> bool {
        let is_following = self.leader.is_some() && self.has_announced;
        is_following && committer.are_reads_slow && !committer.has_just_read_to_tip()
    }

    /// Reads the log. Fails with [`NotCommitted::Unneeded`] once all our files are committed.
    ///
    /// A quick read ends at the entry with our last file, which saves a GET. A slow read requests
    /// many entries at once. It takes as many more, since our next files would wait for them again.
    async fn read_log(&mut self, committer: &mut Committer) -> Result<(), NotCommitted> {
        if committer.are_reads_slow {
            self.entries_past_own = MAX_READS_AT_ONCE;
        }
        let read = committer.read_to_tip(self).await;
        self.entries_past_own = 0;
        // An error after our last file doesn't undo its commit. If it lasts, the next read has it.
        self.drop_committed()?;
        read?;
        Ok(())
    }

    fn is_member(&self) -> bool {
        let membership = self.membership.as_deref();
        membership.is_none_or(Membership::is_member)
    }

    fn shares_commits(&self) -> bool {
        let membership = self.membership.as_deref();
        membership.is_none_or(Membership::shares_commits)
    }

    fn is_closing_member(&self) -> bool {
        let membership = self.membership.as_deref();
        membership.is_some_and(Membership::is_closing_member)
    }

    /// Completes once our files must no longer wait for other producers.
    fn hurried(&self) -> impl Future<Output = ()> + use<> {
        let hurried = self.membership.as_deref().map(Membership::hurried);
        async move {
            match hurried {
                Some(hurried) => hurried.await,
                None => pending().await,
            }
        }
    }

    /// How long we wait for the leader.
    fn patience(&self) -> Duration {
        let longest = self.longest_patience();
        match &self.membership {
            Some(membership) => membership.patience(self.put_time).min(longest),
            None => longest,
        }
    }

    fn longest_patience(&self) -> Duration {
        self.interval * LEADER_TIMEOUT_INTERVALS
    }

    fn note_put_times(&mut self, files: &[StoredFile]) {
        for file in files {
            let latest = file.stamps.put_time();
            self.put_time = if self.put_time.is_zero() {
                latest
            } else {
                (3 * self.put_time + latest) / 4
            };
        }
    }

    /// Stores each of our files again that was named before the producer joined. Otherwise all
    /// who join would first have to win a version each.
    async fn announce_own(&mut self) -> Result<(), CoreError> {
        self.has_announced = true;
        let after = self.tip.get();
        let unannounced = self.own.iter_mut().filter(|file| !is_announced(file));
        try_join_all(unannounced.map(|file| announce(&self.lake, file, after))).await?;
        Ok(())
    }

    /// Ends what only a member needs.
    fn leave(&mut self) {
        self.leader = None;
        self.hints = None;
        self.gatherer.stop_listening();
    }

    /// This may change the entry, so it must not be called while a PUT may have been applied.
    fn decide_on_naming_interval(&mut self) {
        let membership = self.membership.as_deref();
        self.names_interval = membership.is_some_and(Membership::names_interval);
    }

    /// Forgets the epochs whose files are no longer gathered. Each of those files was announced
    /// after a version that precedes its epoch's end.
    fn forget_ended_epochs(&mut self) {
        let gathered_from = self.tip.get().version.saturating_sub(MAX_VERSIONS_AGO);
        while let Some(end) = self.ended.pop_front_if(|end| end.version < gathered_from) {
            self.next_seqs.remove(&end.by);
        }
    }

    /// As the leader, collects the uncommitted files that go into one commit with `own`.
    async fn gather_others(
        &mut self,
        own: &StoredFile,
        longest_wait: Duration,
    ) -> Result<(), CoreError> {
        self.hints = None;
        let versions = self.gathered_versions();
        let gathering = self.gatherer.gather(own, versions, longest_wait);
        let membership = self.membership.as_deref();
        if is_listed(gathering, membership, self.put_time, longest_wait).await? {
            self.take_gathered().await;
        }
        Ok(())
    }

    /// As a closing member, collects the files that others have stored.
    async fn gather_stored(&mut self) -> Result<(), CoreError> {
        let gathering = self.gatherer.gather_stored(self.gathered_versions());
        let membership = self.membership.as_deref();
        if is_listed(gathering, membership, self.put_time, Duration::ZERO).await? {
            self.take_gathered().await;
        }
        Ok(())
    }

    /// The versions after which the files that we may commit were announced.
    fn gathered_versions(&self) -> RangeInclusive<u64> {
        let tip = self.tip.get().version;
        tip.saturating_sub(MAX_VERSIONS_AGO).max(self.read_after)..=tip
    }

    /// Sets `others` to the gathered files that aren't committed.
    async fn take_gathered(&mut self) {
        let is_new = |origin: Origin| match self.next_seqs.get(&origin.by) {
            Some(&next_seq) => origin.first_seq >= next_seq,
            None => true,
        };
        let gathered = self.gatherer.files();
        self.others = gathered
            .filter(|file| is_new(file.origin))
            .cloned()
            .collect();
        // Only files of rows have statistics.
        if self.own.iter().any(|file| file.stats.is_some()) {
            statistics::fetch(&self.lake, &mut self.others).await;
        }
    }

    /// The age of our oldest uncommitted file, in microseconds; 0 if there is none.
    fn oldest_own_age_us(&self) -> i64 {
        let sealed_us = self
            .own
            .iter()
            .map(|file| file.stamps.sealed_us)
            .min()
            .unwrap_or(i64::MAX);
        // The age is also measured on the boot-time clock, since the anchor may leave out the time
        // in which the machine slept.
        let sent_ns = self
            .own
            .iter()
            .filter_map(|file| Some(file.upload.as_ref()?.sent_ns))
            .min()
            .unwrap_or(u64::MAX);
        let since_upload_us = (s3mq_clock::boottime_ns().saturating_sub(sent_ns) / 1_000) as i64;
        let since_sealed_us = self.anchor.now_us().saturating_sub(sealed_us);
        since_sealed_us.max(since_upload_us)
    }

    /// Waits until the leader has probably committed. This wait doesn't add to the messages'
    /// latency, so it is made long enough for consumers to read the entry first.
    async fn wait_for_the_leader(&mut self) {
        self.gatherer.stop_listening();
        let listen = || Hints::listen(&self.lake, &self.lake.prefix().child("_delta_log"));
        let hints = self.hints.get_or_insert_with(listen);
        // Sleep for two thirds of an interval. At half an interval, our GET could collide with the
        // commit of a leader that has waited for a late file.
        tokio::time::sleep(self.interval * 2 / 3).await;
        if hints.are_reliable() {
            // Wait for the notification, since a GET could delay the leader's PUT if the commit is
            // late.
            let named = hints.wait_for_version(self.tip.get().version + 1, drop);
            let _ = timeout(self.interval, named).await;
        }
    }

    /// The version with which the first of our files was announced.
    fn own_announced_after(&self) -> u64 {
        let name = self
            .own
            .first()
            .and_then(|file| file.path.rsplit('/').next());
        name.and_then(Announcement::parse)
            .map_or(0, |announcement| announcement.after.version)
    }

    /// Drops our files that are committed. Fails with [`NotCommitted::Unneeded`] if none are left.
    fn drop_committed(&mut self) -> Result<(), NotCommitted> {
        let next_seq = self.next_seq(self.by);
        self.own.retain(|file| file.origin.first_seq >= next_seq);
        if self.own.is_empty() {
            Err(NotCommitted::Unneeded)
        } else {
            Ok(())
        }
    }

    fn next_seq(&self, by: ProducerEpoch) -> u64 {
        self.next_seqs.get(&by).copied().unwrap_or(0)
    }

    /// Notes that these messages are in the log.
    fn committed(&mut self, messages: Origin) {
        let end = messages.first_seq.saturating_add(messages.rows);
        let next_seq = self.next_seq(messages.by).max(end);
        self.next_seqs.insert(messages.by, next_seq);
    }

    /// Selects the files for the next commit: all our own files, and each other epoch's files that
    /// continue its committed sequence numbers without a gap.
    fn files(&self) -> Vec<StoredFile> {
        let mut files = self.own.clone();
        let mut last_taken: Option<Origin> = None;
        for file in &self.others {
            let expected = match last_taken {
                Some(last) if last.by == file.origin.by => last.first_seq + last.rows,
                _ => self.next_seq(file.origin.by),
            };
            if file.origin.first_seq == expected {
                last_taken = Some(file.origin);
                files.push(file.clone());
            }
        }
        files
    }
}

impl Proposal for GroupCommit {
    type Error = NotCommitted;

    fn commit_id(&self) -> Uuid {
        self.commit_id
    }

    fn entry(&self) -> Bytes {
        let files = self.files();
        let is_shared = files.len() > self.own.len();
        let interval = (is_shared || self.names_interval).then_some(self.interval);
        Bytes::from(commit_of_group(
            self.commit_id,
            self.commit_sent_us,
            &files,
            interval,
        ))
    }

    fn files_to_keep(&mut self) -> &mut [StoredFile] {
        if self.gatherer.is_stale() {
            // The gathered files are stale. Leave them to their own producers.
            self.others.clear();
        }
        restrict_stats(&self.lake, &mut self.others);
        &mut self.own
    }

    fn passed(&mut self, version: u64, entry: &Entry) -> Result<(), NotCommitted> {
        self.tip.version.store(version, Relaxed);
        if let Some(hints) = &mut self.hints {
            hints.found(version);
        }
        if let Some(membership) = &self.membership {
            membership.saw(entry, self.by);
        }
        self.decide_on_naming_interval();

        for add in &entry.adds {
            if table_of_announced(&add.path).is_some()
                && let Some(origin) = add.origin
                && let Some(stamps) = &add.stamps
                && origin.by != self.by
            {
                self.gatherer.peers.saw(origin.by, stamps.sealed_us);
            }
        }
        if let Some(end) = entry.end {
            self.gatherer.peers.ended(end.by);
            // No file has `u64::MAX` as its first sequence number, so no further file of the ended
            // epoch is committed.
            self.next_seqs.insert(end.by, u64::MAX);
            self.ended.push_back(EndOfStream { version, ..end });
            // A leader that has ended its stream commits nothing more.
            if self.leader == Some(end.by) {
                tracing::debug!(version, "the leader has ended its stream");

                self.leader = None;
            }
        }

        for origin in entry.origins() {
            self.committed(origin);
        }
        let Some(progress) = EpochProgress::in_entry(self.by, version, entry) else {
            let races_alone = !self.own.is_empty() && !self.has_announced;
            if races_alone && self.shares_commits() {
                return Err(NotCommitted::Joined);
            }
            return Ok(());
        };
        self.progress.push(progress);
        // In an entry, the files of the producer that committed it come first.
        let leader = entry.origins().next().map(|origin| origin.by);
        if leader != self.leader {
            tracing::debug!(version, ?leader, "following a new leader");
        }
        self.leader = leader;
        if !self.own.is_empty() {
            self.committed_by_another = PeerCommit {
                version,
                commit_id: entry.commit_id.unwrap_or_default(),
                producers: count_producers(entry.origins()),
            };
        }
        let still_needed = self.drop_committed();
        if still_needed.is_err() && self.entries_past_own > 0 {
            self.entries_past_own -= 1;
            return Ok(());
        }
        still_needed
    }

    fn skipped(&mut self, next: u64) -> Result<(), NotCommitted> {
        // The skipped versions were cleaned away, so they are older than the shortest retention.
        // They can't have added our files if those files are younger. The check allows only half of
        // that time, because the process that cleans the log may have a different clock.
        let min_cleaned_age_us = (MIN_RETENTION / 2).as_micros() as i64;
        if self.has_announced && self.oldest_own_age_us() > min_cleaned_age_us {
            let place = self.lake.describe();
            let detail = "versions were cleaned away before this producer had read them; another \
                          producer may have committed this producer's messages in those versions";
            return Err(CoreError::CommitUnknown {
                place,
                detail: detail.to_owned(),
            }
            .into());
        }
        self.fast_forwarded(next);
        Ok(())
    }

    /// No leader can have committed our files before they were announced.
    fn depends_on(&self) -> DependsOn {
        if !self.has_announced {
            return DependsOn::NoCommit;
        }
        let age = Duration::from_micros(self.oldest_own_age_us().unsigned_abs());
        DependsOn::RecentCommits(age)
    }

    fn fast_forwarded(&mut self, next: u64) {
        // The skipped versions may have committed any file of the other producers. So only files
        // that are announced after those versions are gathered from now on.
        self.read_after = next - 1;
        self.tip.version.store(next - 1, Relaxed);
        self.others.clear();
    }
}
