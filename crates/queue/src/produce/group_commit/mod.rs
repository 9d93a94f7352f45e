//! Group commit: one of several producers on a table commits the data files of all
//! (`docs/decisions/0010`).
//!
//! Storing a data file announces it: its key contains what its `add` action needs. The producer
//! that leads gathers these keys when a file of its own is stored, and commits all files that are
//! stored by then in one entry. The others read the log until their files are committed. No leader
//! is appointed: a producer that finds its file committed by another producer follows that
//! producer, and a producer that waits too long for this becomes a leader.
//!
//! The log alone ensures that no file is committed twice. A file's key names a version that existed
//! before the file was stored: the file is *announced after* that version. Only later versions can
//! add the file, and a producer reads all of them before it commits the file.
//!
//! The key also identifies the table, since files may outlive their table and another table may be
//! created at the same path. No file is committed after the end of its epoch's stream, which is how
//! a [`EpochFence`](super::fence::EpochFence) works.

mod gather;
mod peers;
mod statistics;

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use bytes::Bytes;
use s3mq_seam::random;
use tokio::time::Instant;
use uuid::Uuid;

use self::gather::FileGatherer;
use super::progress::EpochProgress;
use crate::error::CoreError;
use crate::log::MIN_RETENTION;
use crate::log::announcement::{After, Announcement, table_of_announced};
use crate::log::data_files::restrict_stats;
use crate::log::entry::{Entry, Origin, ProducerEpoch, StoredFile, commit_of_files};
use crate::log::hints::Hints;
use crate::log::lake::Lake;
use crate::table::commit::{Committed, Committer};
use crate::table::proposal::{DependsOn, Proposal};
use s3mq_clock::Anchor;

/// The leader looks only for files that were announced at most this many versions ago. Producers
/// commit older files themselves.
const MAX_VERSIONS_AGO: u64 = 8;

/// How long a producer waits for the leader to commit its file, in commit intervals.
const LEADER_TIMEOUT_INTERVALS: u32 = 3;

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
}

/// One producer's state in a group commit, including which files of each producer are committed.
#[derive(Debug)]
pub(crate) struct GroupCommit {
    lake: Lake,
    anchor: Anchor,
    by: ProducerEpoch,
    /// The producers' commit interval.
    interval: Duration,
    /// All versions after this one, up to `tip`, were read.
    read_after: u64,
    tip: KnownTip,
    /// The sequence number of each epoch's first message that isn't committed. Epochs that ended
    /// stay, because their last files are still listed.
    next_seqs: HashMap<ProducerEpoch, u64>,
    /// The producer that commits our files; `None` if this producer commits the files of all.
    leader: Option<ProducerEpoch>,
    gatherer: FileGatherer,
    /// Notifications of the leader's commits; `None` while this producer leads.
    hints: Option<Hints>,
    /// Our own files that aren't committed.
    own: Vec<StoredFile>,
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
            read_after: version,
            tip: KnownTip {
                table,
                version: Arc::new(AtomicU64::new(version)),
            },
            next_seqs: HashMap::new(),
            leader: None,
            hints: None,
            own: Vec::new(),
            others: Vec::new(),
            committed_by_another: PeerCommit {
                version,
                commit_id: Uuid::nil(),
            },
            progress: Vec::new(),
            commit_id: Uuid::nil(),
            commit_sent_us: 0,
        }
    }

    /// Announces our files under names that the leaders of earlier releases ignore. Those leaders
    /// would commit a file even after its epoch has ended, which would defeat a fence.
    pub(crate) fn for_leaders_that_heed_fences(mut self) -> Self {
        self.tip.table = After::fenceable(self.tip.table);
        self
    }

    /// Returns the commits in which other producers have added our files, since the last call.
    pub(crate) fn take_progress(&mut self) -> Vec<EpochProgress> {
        std::mem::take(&mut self.progress)
    }

    pub(crate) fn known_tip(&self) -> KnownTip {
        self.tip.clone()
    }

    /// Commits our stored files, or waits until another producer has committed them.
    pub(crate) async fn commit(
        &mut self,
        committer: &mut Committer,
        files: Vec<StoredFile>,
    ) -> Result<CommittedBy, CoreError> {
        self.own = files;
        let committed = self.wait_and_commit(committer).await;
        self.own.clear();
        match committed {
            Ok(committed) => Ok(CommittedBy::Us(committed, self.commit_id)),
            Err(NotCommitted::Unneeded) => {
                let PeerCommit { version, commit_id } = self.committed_by_another;
                let conflicts = std::mem::take(&mut committer.lost_puts);
                Ok(CommittedBy::Another {
                    version,
                    commit_id,
                    conflicts,
                })
            }
            Err(NotCommitted::Failed(error)) => Err(error),
        }
    }

    async fn wait_and_commit(
        &mut self,
        committer: &mut Committer,
    ) -> Result<Committed, NotCommitted> {
        let stored = Instant::now();
        // Our files may have been committed together with earlier files of ours.
        self.drop_committed()?;
        let listed_until_version = self.own_announced_after() + MAX_VERSIONS_AGO;
        while self.leader.is_some() && self.tip.get().version < listed_until_version {
            self.wait_for_the_leader().await;
            committer.read_to_tip(self).await?;
            if self.leader.is_some() && stored.elapsed() > self.interval * LEADER_TIMEOUT_INTERVALS
            {
                tracing::debug!(
                    waited = ?stored.elapsed(),
                    "the leader has not committed our files; taking the lead"
                );

                self.leader = None;
            }
        }

        let leads_with = match self.leader {
            // The leader no longer lists files as old as ours, so we commit only our own files.
            Some(_) => None,
            None => self.own.last().cloned(),
        };
        self.others.clear();
        if let Some(own) = &leads_with {
            self.gather_others(own).await?;
        }

        self.commit_id = random::id();
        self.commit_sent_us = self.anchor.now_us();
        let committed = committer.commit_proposal(self).await?;

        for file in self.files() {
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
        Ok(committed)
    }

    /// As the leader, collects the uncommitted files that go into one commit with `own`.
    async fn gather_others(&mut self, own: &StoredFile) -> Result<(), CoreError> {
        self.hints = None;
        let tip = self.tip.get().version;
        let versions = tip.saturating_sub(MAX_VERSIONS_AGO).max(self.read_after)..=tip;
        let is_new = |origin: Origin| match self.next_seqs.get(&origin.by) {
            Some(&next_seq) => origin.first_seq >= next_seq,
            None => true,
        };
        let gathered = self.gatherer.gather(own, versions).await?;
        self.others
            .extend(gathered.filter(|file| is_new(file.origin)).cloned());
        // Only files of rows have statistics.
        if own.stats.is_some() {
            statistics::fetch(&self.lake, &mut self.others).await;
        }
        Ok(())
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
            let _ = tokio::time::timeout(self.interval, named).await;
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
        Bytes::from(commit_of_files(
            self.commit_id,
            self.commit_sent_us,
            &self.files(),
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
            // A leader that has ended its stream commits nothing more.
            if self.leader == Some(end.by) {
                tracing::debug!(version, "the leader has ended its stream");

                self.leader = None;
            }
        }

        let origins = || entry.adds.iter().filter_map(|add| add.origin);
        for origin in origins() {
            self.committed(origin);
        }
        let Some(progress) = EpochProgress::in_entry(self.by, version, entry) else {
            return Ok(());
        };
        self.progress.push(progress);
        // In an entry, the files of the producer that committed it come first.
        let leader = origins().next().map(|origin| origin.by);
        if leader != self.leader {
            tracing::debug!(version, ?leader, "following a new leader");
        }
        self.leader = leader;
        self.committed_by_another = PeerCommit {
            version,
            commit_id: entry.commit_id.unwrap_or_default(),
        };
        self.drop_committed()
    }

    fn skipped(&mut self, next: u64) -> Result<(), NotCommitted> {
        // The skipped versions were cleaned away, so they are older than the shortest retention.
        // They can't have added our files if those files are younger. The check allows only half of
        // that time, because the process that cleans the log may have a different clock.
        let min_cleaned_age_us = (MIN_RETENTION / 2).as_micros() as i64;
        if self.oldest_own_age_us() > min_cleaned_age_us {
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

    /// No leader can have committed our files before they existed.
    fn depends_on(&self) -> DependsOn {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::data::stamps::ProducerStamps;

    pub(crate) fn origin(producer: i32, first_seq: u64) -> Origin {
        let epoch = Uuid::from_u128(u128::from(producer.unsigned_abs()));
        Origin {
            by: ProducerEpoch { producer, epoch },
            first_seq,
            rows: 10,
        }
    }

    pub(crate) async fn group(own: &[Origin], others: &[Origin]) -> GroupCommit {
        let config =
            crate::storage::Config::of_server("http://127.0.0.1:1", "s3mq", "key", "secret")
                .unwrap();
        let store = crate::storage::Store::connect(config).await.unwrap();
        let lake = Lake::new(&store, "queue".parse().unwrap()).unwrap();

        let stamps = ProducerStamps {
            handed_over: vec![],
            sealed_us: 0,
            queued_us: 0,
            encoded_us: 0,
            stored_us: 0,
        };
        let after = After {
            table: 0,
            version: 7,
        };
        let file = |origin: &Origin| {
            let path = Announcement {
                after,
                origin: *origin,
                size: 1,
                stamps_us: [0; 3],
            }
            .path();
            StoredFile {
                path,
                size: 1,
                data_bytes: 1,
                upload: None,
                stats: None,
                origin: *origin,
                stamps: stamps.clone(),
            }
        };

        let mut group =
            GroupCommit::new(lake, Anchor::now(), origin(1, 0).by, Duration::ZERO, after);
        group.own = own.iter().map(file).collect();
        group.others = others.iter().map(file).collect();
        group
    }

    fn committed(group: &GroupCommit) -> Vec<(i32, u64)> {
        let files = group.files();
        files
            .iter()
            .map(|file| (file.origin.by.producer, file.origin.first_seq))
            .collect()
    }

    /// An entry that adds these files.
    fn entry(origins: &[Origin]) -> Entry {
        let add = |origin: &Origin| crate::log::entry::Add {
            path: String::new(),
            size: 1,
            rows: Some(origin.rows),
            origin: Some(*origin),
            stamps: None,
            partition_values: Vec::new(),
            deletion_vector: None,
        };
        Entry {
            adds: origins.iter().map(add).collect(),
            ..Entry::default()
        }
    }

    #[s3mq_testkit::test]
    async fn each_stream_is_committed_without_a_gap() {
        let others = [
            origin(2, 0),
            origin(2, 10),
            origin(3, 20),
            origin(4, 0),
            origin(4, 20),
        ];
        let mut group = group(&[origin(1, 0)], &others).await;
        assert_eq!(committed(&group), [(1, 0), (2, 0), (2, 10), (4, 0)]);
        // Another producer's commit leaves fewer files, and shows where the third producer
        // continues.
        group
            .passed(8, &entry(&[origin(2, 0), origin(3, 10), origin(4, 0)]))
            .unwrap();
        assert_eq!(committed(&group), [(1, 0), (2, 10), (3, 20)]);
        assert_eq!(group.leader, None);
    }

    #[s3mq_testkit::test]
    async fn versions_that_were_cleaned_away_have_no_file_that_is_younger() {
        let mut group = group(&[origin(1, 0)], &[origin(2, 0)]).await;
        group.own[0].stamps.sealed_us = group.anchor.now_us();

        group.skipped(20).unwrap();
        // What others had committed in the skipped versions isn't known.
        assert_eq!(committed(&group), [(1, 0)]);
        assert_eq!(group.read_after, 19);
        assert_eq!(group.tip.get().version, 19);

        group.own[0].stamps.sealed_us -= 6_000_000;
        let skipped = group.skipped(30);
        assert!(matches!(skipped, Err(NotCommitted::Failed(error)) if error.is_of_a_commit()));
    }

    #[s3mq_testkit::test]
    async fn who_finds_its_file_committed_follows() {
        let mut group = group(&[origin(1, 0), origin(1, 10)], &[]).await;

        group.passed(8, &entry(&[origin(1, 0)])).unwrap();
        assert_eq!(committed(&group), [(1, 10)]);

        let passed = group.passed(9, &entry(&[origin(2, 0), origin(1, 10)]));
        assert!(matches!(passed, Err(NotCommitted::Unneeded)));
        assert_eq!(group.tip.get().version, 9);
        assert_eq!(group.leader, Some(origin(2, 0).by));

        let end = crate::EndOfStream {
            by: origin(2, 0).by,
            count: 10,
            committed_us: None,
            version: 0,
        };
        let end_of_leader = Entry {
            end: Some(end),
            ..Entry::default()
        };
        group.passed(10, &end_of_leader).unwrap();
        assert_eq!(group.leader, None, "nobody commits for us any more");
    }
}
