//! The task behind a consumer. It follows the log, starts the fetches of the data files, and queues
//! them in the log's order.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use s3mq_clock::Anchor;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio::time::Instant;

use super::fetch::{FetchedPart, FileFetch, confirm_entry};
use super::inflight::InFlightLimits;
use super::position::Position;
use super::received::{LostFile, Received};
use super::sequences::{SequenceTracker, overwritten};
use super::tail::LogTail;
use crate::error::CoreError;
use crate::log::entry::{Add, EndOfStream, Entry};
use crate::log::lake::Lake;
use crate::table::live_files::TimedFile;
use crate::table::replay::Replay;

/// If a version has more files than this, the further files are fetched like a backlog. All files
/// of a snapshot are fetched that way too.
const MANY_FILES: u32 = 64;

/// A wait for room is logged only if it lasts this long, because each file of a backlog waits a
/// little.
const LOGGED_WAIT: Duration = Duration::from_millis(100);

/// What a subscription reads from a table.
pub(crate) struct FileSelection {
    /// Whether to fetch the data file at this position.
    pub wants: Box<dyn Fn(Position) -> bool + Send + Sync>,
    /// Whether `wants` is true for every new file, so that files can be fetched before their
    /// position is known.
    pub wants_all: bool,
    /// Called with each version and its entry, before any of its files is fetched.
    pub on_entry: Box<OnEntry>,
}

type OnEntry = dyn Fn(u64, &Entry) + Send + Sync;

/// The next item in the log, as a subscription receives it.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "there is one for each data file, and it is moved once or twice"
)]
pub(crate) enum LogEvent {
    Received(Received),
    /// Everything in this version was received. Only subscriptions get this.
    Version(u64),
    /// This version removes rows, and was passed over with the data files that it adds. Only
    /// subscriptions get this.
    Skipped {
        version: u64,
        files: usize,
    },
    /// The end of the log was reached after a call of `Consumer::ask`.
    Nothing,
}

/// The next item in the order of delivery.
#[derive(Debug)]
#[expect(
    clippy::large_enum_variant,
    reason = "there is one for each data file, and it is moved once or twice"
)]
pub(super) enum PendingEvent {
    Ready(Result<LogEvent, CoreError>),
    Fetching(FetchTask),
}

/// A fetch that is aborted when it is dropped, so that a closed consumer uses no more bandwidth.
#[derive(Debug)]
pub(super) struct FetchTask {
    pub task: JoinHandle<Result<FetchedPart, CoreError>>,
    /// Whether the file is fetched, and there is no room to decode it.
    pub waits_for_room: Arc<AtomicBool>,
}

impl FetchTask {
    /// Starts the fetch. This is a plain `fn`, because a spawn inside an `async fn` would be
    /// compiled again in each crate that uses a consumer.
    pub(super) fn spawn(fetch: FileFetch) -> Self {
        Self {
            waits_for_room: fetch.room.is_waiting.clone(),
            task: s3mq_seam::spawn(fetch.run()),
        }
    }
}

impl Drop for FetchTask {
    fn drop(&mut self) {
        self.task.abort();
    }
}

pub(super) struct LogFollower {
    pub lake: Lake,
    pub anchor: Anchor,
    pub tail: LogTail,
    pub bounds: InFlightLimits,
    pub is_full: Arc<AtomicBool>,
    /// What the subscription reads; `None` for a consumer without a subscription.
    pub selection: Option<FileSelection>,
    pub skip_change_commits: bool,
    pub sequences: SequenceTracker,
    /// Tracks the schemas of earlier versions. Set if the table's messages were rows when it was
    /// opened.
    pub replay: Option<Replay>,
    pub coming: mpsc::Sender<PendingEvent>,
}

/// The data files of a snapshot with their times, and the streams that ended before it.
pub(super) struct SnapshotFiles {
    pub files: Vec<TimedFile>,
    pub ends: Vec<EndOfStream>,
}

/// A data file, and the time of its commit if that is known.
struct CommittedFile {
    add: Add,
    committed_ms: Option<i64>,
    is_restored: bool,
}

/// The consumer has been dropped, so no item can be queued.
struct ConsumerDropped;

type SendResult = Result<(), ConsumerDropped>;

impl LogFollower {
    /// Follows the log from `first` until an error occurs or the consumer is dropped. `cached_lake` has
    /// cached the entries that were read to open the table.
    pub(super) async fn run(
        mut self,
        cached_lake: Lake,
        first: Position,
        snapshot: Option<SnapshotFiles>,
    ) {
        // A replay has to look up the schema of its first version, unless it begins at version 0,
        // whose entry has the schema.
        if let Some(replay) = &mut self.replay
            && first != Position::of_version(0)
            && let Err(error) = Box::pin(replay.begin(&cached_lake, first.version)).await
        {
            let _ = self.queue(PendingEvent::Ready(Err(error))).await;
            return;
        }
        drop(cached_lake);
        if let Some(snapshot) = snapshot {
            // A failed send can be ignored, since later sends fail too.
            let _ = self.dispatch_snapshot(first, snapshot).await;
        }
        loop {
            let sent = match self.tail.next().await {
                Ok(Some((version, entry))) => self.dispatch(version, entry).await,
                Ok(None) => self.send(LogEvent::Nothing).await,
                Err(error) => {
                    let _ = self.queue(PendingEvent::Ready(Err(error))).await;
                    return;
                }
            };
            if sent.is_err() {
                return;
            }
        }
    }

    fn wants(&self, file: Position) -> bool {
        self.selection
            .as_ref()
            .is_none_or(|selection| (selection.wants)(file))
    }

    async fn queue(&self, event: PendingEvent) -> SendResult {
        self.coming.send(event).await.map_err(|_| ConsumerDropped)
    }

    async fn send(&self, followed: LogEvent) -> SendResult {
        self.queue(PendingEvent::Ready(Ok(followed))).await
    }

    async fn dispatch_snapshot(
        &mut self,
        first: Position,
        SnapshotFiles { files, ends }: SnapshotFiles,
    ) -> SendResult {
        let version = first.version;
        tracing::info!(
            "{}: beginning with the {} data files of version {version}",
            self.lake.describe(),
            files.len()
        );
        // The origins are removed, so that nobody checks sequence numbers in a snapshot. Compacted
        // files have no origin, so the numbers of the other files would seem to have gaps.
        let files = files.into_iter().map(|file| CommittedFile {
            committed_ms: file.add.origin.is_some().then_some(file.modified_ms),
            is_restored: false,
            add: Add {
                origin: None,
                ..file.add
            },
        });
        self.fetch(first, files.collect(), None).await?;
        self.finish(version, ends).await
    }

    /// Queues all that a version holds: its files, the losses that it shows, and its end of stream.
    async fn dispatch(&mut self, version: u64, mut entry: Entry) -> SendResult {
        if let Some(selection) = &self.selection {
            (selection.on_entry)(version, &entry);
        }
        if let Some(replay) = &mut self.replay {
            replay.pass(version, entry.protocol.as_ref(), entry.metadata.as_ref());
        }
        if entry.is_foreign {
            // Another client may add our files again, and copy their tags. Such tags don't continue
            // a producer's sequence numbers, so they are ignored.
            for add in &mut entry.adds {
                add.origin = None;
            }
        }
        let unread_append = self.sequences.unread_append(version, &entry);
        let mut holes = self.sequences.holes(version, &entry);
        if let Some(appended) = unread_append
            && holes.is_empty()
            && self.lake.store().may_ignore_conditions()
        {
            match Box::pin(overwritten(&self.lake, appended, &entry)).await {
                Ok(hole) => holes.extend(hole),
                Err(error) => return self.queue(PendingEvent::Ready(Err(error))).await,
            }
        }
        if entry.is_change() && self.skip_change_commits {
            let files = entry.adds.len();
            return self.send(LogEvent::Skipped { version, files }).await;
        }
        if entry.is_restore && !entry.adds.is_empty() {
            tracing::warn!(
                "version {version} of {} is a RESTORE, so earlier rows come again and in any order",
                self.lake.describe()
            );
        }

        if !holes.is_empty() {
            let has_same_files = |again: &Entry| again.adds == entry.adds;
            if let Err(error) = Box::pin(confirm_entry(&self.lake, version, has_same_files)).await {
                return self.queue(PendingEvent::Ready(Err(error))).await;
            }
        }

        let after_files = entry.adds.len() as u32;
        let committed_ms = entry.committed_ms;
        let files = entry
            .adds
            .into_iter()
            .map(|add| CommittedFile {
                add,
                committed_ms,
                is_restored: entry.is_restore,
            })
            .collect();
        self.fetch(Position::of_version(version), files, entry.commit_sent_us)
            .await?;
        // A hole has a position of its own, so that a subscription can acknowledge it.
        for (file, hole) in (after_files..).zip(holes) {
            let position = Position {
                version,
                file,
                message: 0,
            };
            if self.wants(position) {
                let lost = LostFile::missing_from_log(position, hole);
                self.send(LogEvent::Received(Received::Lost(lost))).await?;
            }
        }
        self.finish(version, entry.end.map(|end| EndOfStream { version, ..end }))
            .await
    }

    /// Starts and queues the fetch of each wanted file, as soon as there is room for it.
    async fn fetch(
        &mut self,
        first: Position,
        files: Vec<CommittedFile>,
        commit_sent_us: Option<i64>,
    ) -> SendResult {
        let discovered_us = self.anchor.now_us();
        for (file, committed) in (first.file..).zip(files) {
            let add = committed.add;
            let next = Position { file, ..first };
            if !self.wants(next) {
                continue;
            }
            self.is_full.store(true, Relaxed);
            let waiting_since = Instant::now();
            let room = self.bounds.take(add.rows.unwrap_or(1), add.size).await;
            self.is_full.store(false, Relaxed);
            let waited = waiting_since.elapsed();
            if waited >= LOGGED_WAIT {
                tracing::debug!(
                    version = next.version,
                    file,
                    ?waited,
                    "a fetch waited for room within the in-flight limits"
                );
            }

            let earlier_layout = self.replay.as_ref().and_then(Replay::own_layout);
            let layout = earlier_layout.unwrap_or(&self.tail.schema.layout).clone();
            let fetch = FileFetch {
                lake: self.lake.clone(),
                anchor: self.anchor.clone(),
                next,
                layout,
                commit_sent_us,
                committed_ms: committed.committed_ms,
                is_restored: committed.is_restored,
                discovered_us,
                is_backlog: self.tail.is_behind() || file >= MANY_FILES,
                room,
                prefetched: self.tail.prefetched(&add.path),
                add: Add {
                    origin: add.whole_origin(),
                    ..add
                },
                rows_delivered: 0,
                fetched_bytes: None,
                download: None,
                decoding: None,
            };
            self.queue(PendingEvent::Fetching(FetchTask::spawn(fetch)))
                .await?;
        }
        Ok(())
    }

    /// Queues the ends of streams, and tells a subscription that `version` is complete.
    async fn finish(
        &self,
        version: u64,
        ends: impl IntoIterator<Item = EndOfStream>,
    ) -> SendResult {
        for end in ends {
            self.send(LogEvent::Received(Received::End(end))).await?;
        }
        match self.selection {
            Some(_) => self.send(LogEvent::Version(version)).await,
            None => Ok(()),
        }
    }
}
