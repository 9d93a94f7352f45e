//! How a leader, or a member that closes, finds the files of other producers: from the store's
//! notifications, or else by LISTs.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, timeout_at};

use super::peers::{AwaitedPeer, PeerProducers};
use crate::data::stamps::ProducerStamps;
use crate::error::CoreError;
use crate::log::announcement::{Announcement, DIRECTORY, directories};
use crate::log::entry::{ProducerEpoch, StoredFile};
use crate::log::lake::Lake;
use crate::storage::Created;
use s3mq_clock::{Anchor, boottime_ns};

/// The target frequency of second LISTs: the delay before the first LIST is tuned so that about one
/// round in this many needs another.
const LISTED_AGAIN_ONE_IN: u32 = 20;
/// The shortest pause between two LISTs.
const MIN_PAUSE: Duration = Duration::from_millis(1);
/// The leader doesn't commit another producer's file if the file is older than this, or was
/// gathered longer ago. Retention may delete an old file that no commit adds, so such a file is
/// left to its own producer.
const STALE_AFTER: Duration = Duration::from_secs(30);

/// A stored file of another producer.
#[derive(Debug)]
struct GatheredFile {
    /// The version in the file's key, which existed before the file was stored.
    after_version: u64,
    file: StoredFile,
}

#[derive(Debug)]
pub(super) struct FileGatherer {
    lake: Lake,
    anchor: Anchor,
    by: ProducerEpoch,
    table: u32,
    pub peers: PeerProducers,
    /// Recent files of other producers, by epoch and first sequence number.
    files: BTreeMap<(ProducerEpoch, u64), GatheredFile>,
    /// The store's notifications of new files; `None` while another producer leads.
    events: Option<mpsc::Receiver<Created>>,
    /// The first sequence number of this producer's latest file for which a notification arrived.
    heard_own: Option<u64>,
    /// Whether files are found by notifications instead of LISTs. This is set if the notification
    /// of our own file arrived during the last round, and no notification is known to be lost.
    relies_on_events: bool,
    list_delay: Duration,
    /// When files were last gathered, on the boot-time clock.
    gathered_ns: u64,
}

impl FileGatherer {
    pub(super) fn new(
        lake: Lake,
        anchor: Anchor,
        by: ProducerEpoch,
        table: u32,
        interval: Duration,
    ) -> Self {
        Self {
            lake,
            anchor,
            by,
            table,
            peers: PeerProducers::new(interval),
            files: BTreeMap::new(),
            events: None,
            heard_own: None,
            relies_on_events: false,
            list_delay: Duration::ZERO,
            gathered_ns: 0,
        }
    }

    /// Waits up to `longest_wait` for the files that other producers closed at the same time as
    /// `own`. Keeps all files whose keys name the first of `versions` or a later version.
    pub(super) async fn gather(
        &mut self,
        own: &StoredFile,
        versions: RangeInclusive<u64>,
        longest_wait: Duration,
    ) -> Result<(), CoreError> {
        self.begin();
        if self.events.is_none() {
            let directory = self.lake.prefix().child(DIRECTORY);
            self.events = Some(self.lake.store().listen(&directory));
        }

        self.peers.begin_round(own.stamps.sealed_us);
        let deadline = Instant::now() + longest_wait.min(STALE_AFTER / 2);
        // An irregular producer often has no file, so wait only briefly for it. If it does have a
        // file, its PUT should take about as long as ours.
        let grace = (own.stamps.put_time() * 2).min(longest_wait / 2);
        if self.relies_on_events {
            self.listen(deadline, Instant::now() + grace).await;
            if self.peers.missing() == AwaitedPeer::Regular {
                self.list(&versions).await?;
            }
        } else {
            self.list_until(deadline, longest_wait / 2, grace, &versions)
                .await?;
        }
        self.peers.end_round();
        self.forget_before(*versions.start());
        Ok(())
    }

    /// Adds the files that are stored by now, without waiting for any.
    pub(super) async fn gather_stored(
        &mut self,
        versions: RangeInclusive<u64>,
    ) -> Result<(), CoreError> {
        self.begin();
        self.list(&versions).await?;
        self.forget_before(*versions.start());
        Ok(())
    }

    /// The gathered files, sorted by producer and sequence number.
    pub(super) fn files(&self) -> impl Iterator<Item = &StoredFile> {
        self.files.values().map(|gathered| &gathered.file)
    }

    /// Begins to gather, without the files of a round that is too long ago.
    fn begin(&mut self) {
        if self.is_stale() {
            self.stop_listening();
        }
        self.gathered_ns = boottime_ns();
    }

    /// Forgets the files whose keys name an earlier version than this.
    fn forget_before(&mut self, version: u64) {
        self.files
            .retain(|_, gathered| gathered.after_version >= version);
    }

    /// Notes that the commit with `own` has succeeded. `has_gaps` says that files were left out
    /// because an earlier file of their producer was missing, which means that a notification was
    /// lost.
    pub(super) fn committed(&mut self, own: &StoredFile, has_gaps: bool) {
        self.take_events();
        self.relies_on_events = !has_gaps && self.heard_own >= Some(own.origin.first_seq);
    }

    pub(super) fn is_stale(&self) -> bool {
        Duration::from_nanos(boottime_ns() - self.gathered_ns) > STALE_AFTER
    }

    /// Stops listening, and forgets the files.
    pub(super) fn stop_listening(&mut self) {
        self.events = None;
        self.relies_on_events = false;
        self.files.clear();
    }

    /// Receives notifications until the files of all producers have arrived. Waits until
    /// `for_regular` if a regular producer's file is missing, and otherwise until `for_irregular`.
    async fn listen(&mut self, for_regular: Instant, for_irregular: Instant) {
        loop {
            self.take_events();
            let Some(events) = &mut self.events else {
                return;
            };
            let deadline = match self.peers.missing() {
                AwaitedPeer::Nobody => return,
                AwaitedPeer::Irregular => for_irregular,
                AwaitedPeer::Regular => for_regular,
            };
            let Ok(Some(created)) = timeout_at(deadline, events.recv()).await else {
                return;
            };
            self.on_created(created);
        }
    }

    fn take_events(&mut self) {
        while let Some(events) = &mut self.events
            && let Ok(created) = events.try_recv()
        {
            self.on_created(created);
        }
    }

    fn on_created(&mut self, created: Created) {
        match created.key.filename().and_then(Announcement::parse) {
            Some(Announcement { origin, .. }) if origin.by == self.by => {
                self.heard_own = Some(origin.first_seq)
            }
            _ => self.note(created),
        }
    }

    /// LISTs until no regular producer's file is missing.
    async fn list_until(
        &mut self,
        deadline: Instant,
        max_delay: Duration,
        grace: Duration,
        versions: &RangeInclusive<u64>,
    ) -> Result<(), CoreError> {
        let delay = if self.peers.has_irregular() {
            self.list_delay.max(grace)
        } else {
            self.list_delay
        };
        if !delay.is_zero() {
            sleep(delay).await;
        }
        let sent = Instant::now();
        self.list(versions).await?;
        let step = (sent.elapsed() / 2).max(MIN_PAUSE);
        self.list_delay = match self.peers.missing() {
            AwaitedPeer::Regular => (self.list_delay + step).min(max_delay),
            _ => self.list_delay.saturating_sub(step / LISTED_AGAIN_ONE_IN),
        };
        let mut pause = step;
        while self.peers.missing() == AwaitedPeer::Regular && Instant::now() + pause < deadline {
            sleep(pause).await;
            self.list(versions).await?;
            pause *= 2;
        }
        Ok(())
    }

    async fn list(&mut self, versions: &RangeInclusive<u64>) -> Result<(), CoreError> {
        let lake = &self.lake;
        let after = &format!("{:020}", versions.start());
        let list = |directory: String| async move {
            lake.list_files(&directory, after, STALE_AFTER).await
        };
        let listed = futures::future::try_join_all(directories(versions).map(list)).await?;
        for file in listed.into_iter().flatten() {
            self.note(file);
        }
        Ok(())
    }

    /// Adds a file to the gathered files if it is complete, belongs to this table, and comes from
    /// another producer.
    fn note(&mut self, Created { key, size }: Created) {
        let Some(announced) = key.filename().and_then(Announcement::parse) else {
            return;
        };
        let Announcement {
            after,
            origin,
            stamps_us: [sealed_us, queued_us, encoded_us],
            ..
        } = announced;
        let is_of_the_table = [self.table, !self.table].contains(&after.table);
        if !is_of_the_table || size != announced.size || origin.by == self.by {
            return;
        }
        self.peers.saw(origin.by, sealed_us);
        // A hedged upload stores the same batch under two names. Keep the first that is seen.
        let id = (origin.by, origin.first_seq);
        if self.files.contains_key(&id) {
            return;
        }

        let stored_us = self.anchor.now_us();
        let stamps = ProducerStamps {
            handed_over: Vec::new(),
            sealed_us,
            queued_us,
            encoded_us,
            stored_us,
        };
        let file = StoredFile {
            path: self.lake.relative(&key),
            size,
            data_bytes: 0,
            upload: None,
            stats: None,
            origin,
            stamps,
        };
        let gathered = GatheredFile {
            after_version: after.version,
            file,
        };
        self.files.insert(id, gathered);
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{group, origin};
    use super::*;
    use crate::log::announcement::After;

    /// SeaweedFS lists an empty object where the producer was killed while it sent the file.
    #[s3mq_testkit::test]
    async fn a_file_that_is_not_whole_is_left_out_and_one_with_two_names_is_taken_once() {
        let mut gatherer = group(&[], &[]).await.gatherer;
        let mut files_after_noting = |stamp_us, size| {
            let after = After {
                table: 0,
                version: 7,
            };
            let announced = Announcement {
                after,
                origin: origin(2, 0),
                size: 10,
                stamps_us: [stamp_us; 3],
            };
            gatherer.note(Created {
                key: announced.path().into(),
                size,
            });
            gatherer.files.len()
        };

        assert_eq!(files_after_noting(0, 0), 0, "an incomplete file");
        assert_eq!(files_after_noting(0, 10), 1, "the whole file");
        assert_eq!(files_after_noting(1, 10), 1, "its second name");
    }
}
