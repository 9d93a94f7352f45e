//! Receiving: versions become batches of messages, delivered in the order of the log.
//!
//! The data files of several versions are fetched and decoded at once, within the limits of
//! `inflight`.
//!
//! A data file that is gone, damaged or missing from its entry is reported as [`Received::Lost`].
//! The consumer then goes on, because it can count the missing messages. A version that is gone or
//! unreadable is an error, because nobody knows what it held.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::beginning::{RewrittenFile, StartingPoint};
use super::fetch::FetchedPart;
use super::follower::{FetchTask, FileSelection, LogEvent, LogFollower, PendingEvent};
use super::inflight::{InFlightLimits, ReadAhead};
use super::left_out::{LeftOutWarning, warn_of_skipped};
use super::options::ConsumerOptions;
use super::position::Position;
use super::received::Received;
use super::sequences::SequenceTracker;
use super::tail::LogTail;
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::storage::Direction;
use crate::table::open::KnownTable;
use crate::table::replay::Replay;

/// Receives the messages of a queue.
#[derive(Debug)]
pub(crate) struct Consumer {
    lake: Lake,
    left_out: LeftOutWarning,
    /// Whether the ends of versions and the skipped versions are delivered too. A subscription
    /// needs them to move its cursor.
    wants_versions: bool,
    first: Position,
    /// The latest version when the table was opened; `None` if the table didn't exist yet.
    latest: Option<u64>,
    missing_history: Option<RangeInclusive<u64>>,
    rewritten: Option<RewrittenFile>,
    cold_open: Option<Duration>,
    /// Whether the next data file waits for room within the in-flight limits.
    is_full: Arc<AtomicBool>,
    read_ahead: ReadAhead,
    is_at_end: watch::Receiver<bool>,
    /// The next item to deliver, while it is being fetched.
    head: Option<PendingEvent>,
    /// When the wait for the fetch in `head` began.
    fetch_awaited_since: Option<Instant>,
    /// How long the previous wait for a fetch took.
    fetch_took: Duration,
    /// The items after `head`, in the order of delivery.
    coming: mpsc::Receiver<PendingEvent>,
    /// Passes [`Consumer::ask`] on to the follower.
    check_now: Arc<Notify>,
    /// The task that follows the log. Dropping the consumer aborts it.
    follower: JoinSet<()>,
    failed: bool,
}

/// The most items that are queued for delivery. [`InFlightLimits`] limits their messages and bytes.
/// This limit is far above the number of GETs in flight, so that one slow answer doesn't hold up
/// the rest.
const MOST_AHEAD: usize = 1024;

impl Consumer {
    /// Opens the queue.
    pub(crate) fn open(
        lake: &Lake,
        options: ConsumerOptions,
    ) -> BoxFuture<'_, Result<Self, CoreError>> {
        Box::pin(Self::open_with(lake, options, None, None))
    }

    /// Opens the queue for a subscription, which also receives the versions ([`Consumer::follow`]).
    pub(crate) async fn open_for(
        lake: &Lake,
        options: ConsumerOptions,
        selection: FileSelection,
        known: Option<KnownTable>,
    ) -> Result<Self, CoreError> {
        Self::open_with(lake, options, Some(selection), known).await
    }

    async fn open_with(
        lake: &Lake,
        options: ConsumerOptions,
        selection: Option<FileSelection>,
        known: Option<KnownTable>,
    ) -> Result<Self, CoreError> {
        let lake = &lake.bound_to_one_table();
        let beginning = StartingPoint::find(lake, &options, known).await?;
        let next_entry = beginning.next_entry();
        let StartingPoint {
            cached_lake,
            opened,
            first,
            snapshot,
            missing_history,
            rewritten,
        } = beginning;
        let latest = opened.as_ref().map(|opened| opened.version);
        let cold_open = opened.as_ref().map(|opened| opened.took);

        let (sender, coming) = mpsc::channel(MOST_AHEAD);
        let check_now = Arc::new(Notify::new());
        let is_full = Arc::new(AtomicBool::new(false));
        let prefetches = selection
            .as_ref()
            .is_none_or(|selection| selection.wants_all);
        let wants_versions = selection.is_some();
        let mut window = lake
            .store()
            .window(Direction::Down, options.max_inflight_bytes);
        if options.widens {
            window.allow_widening();
        }
        let (bounds, read_ahead) = InFlightLimits::new(options.max_inflight_messages, window);
        let mut follower = LogFollower {
            tail: LogTail::new(
                lake.clone(),
                latest,
                next_entry,
                &options,
                prefetches,
                check_now.clone(),
            ),
            lake: lake.clone(),
            anchor: options.anchor,
            bounds,
            is_full: is_full.clone(),
            selection,
            skip_change_commits: options.skip_change_commits,
            sequences: SequenceTracker::new(options.owed_from),
            replay: None,
            coming: sender,
        };
        if let Some(opened) = &opened {
            follower.tail.read_ahead(&cached_lake, opened.version);
            follower.tail.schema.begin(&follower.lake, opened)?;
            follower.replay = Replay::new(opened, &follower.tail.schema.layout);
        }
        let is_at_end = follower.tail.is_at_end.subscribe();
        let mut follower_task = JoinSet::new();
        follower_task.spawn(follower.run(cached_lake, first, snapshot));

        Ok(Self {
            lake: lake.clone(),
            left_out: options.left_out,
            wants_versions,
            first,
            latest,
            missing_history,
            rewritten,
            cold_open,
            is_full,
            read_ahead,
            is_at_end,
            head: None,
            fetch_awaited_since: None,
            fetch_took: Duration::ZERO,
            coming,
            check_now,
            follower: follower_task,
            failed: false,
        })
    }

    /// The version that delivery began with.
    pub(crate) fn first_version(&self) -> u64 {
        self.first.version
    }

    pub(crate) fn first_position(&self) -> Position {
        self.first
    }

    /// The latest version when the table was opened; `None` if the table didn't exist yet.
    pub(crate) fn latest(&self) -> Option<u64> {
        self.latest
    }

    /// Whether the next messages are being fetched.
    pub(crate) fn is_fetching(&self) -> bool {
        matches!(self.head, Some(PendingEvent::Fetching(_)))
    }

    /// Whether delivered messages use up the in-flight limits, so that no further message comes
    /// until they are dropped.
    pub(crate) fn is_full(&self) -> bool {
        match &self.head {
            Some(PendingEvent::Fetching(fetch)) => fetch.waits_for_room.load(Relaxed),
            _ => self.is_full.load(Relaxed),
        }
    }

    /// Whether the last poll found no new version, and everything before was delivered.
    pub(crate) fn has_caught_up(&self) -> bool {
        *self.is_at_end.borrow() && self.head.is_none() && self.coming.is_empty()
    }

    /// Waits until the next item is known or the consumer has reached the end of the log. Returns
    /// `true` in the second case.
    pub(crate) async fn catch_up(&mut self) -> bool {
        let mut is_at_end = self.is_at_end.clone();
        tokio::select! {
            biased;
            () = self.find_next() => false,
            true = async { is_at_end.wait_for(|is_at_end| *is_at_end).await.is_ok() } => true,
        }
    }

    /// How long the consumer had to wait for the fetch of the last delivered batch.
    pub(crate) fn fetch_took(&self) -> Duration {
        self.fetch_took
    }

    /// How long it took to open the table; `None` if it didn't exist yet.
    pub(crate) fn cold_open(&self) -> Option<Duration> {
        self.cold_open
    }

    /// Versions that the log no longer has, if `Start::Earliest` was requested.
    pub(crate) fn missing_history(&self) -> Option<RangeInclusive<u64>> {
        self.missing_history.clone()
    }

    /// A file of the first snapshot whose messages may come out of order.
    pub(crate) fn rewritten(&self) -> Option<&RewrittenFile> {
        self.rewritten.as_ref()
    }

    /// Returns the next item in the order of the log; waits until there is one. Cancel safe.
    #[cfg(test)]
    pub(crate) async fn next(&mut self) -> Result<Received, CoreError> {
        loop {
            if let Some(received) = self.next_or_nothing().await? {
                return Ok(received);
            }
        }
    }

    /// Asks the follower to check the log now, instead of after an idle time. The check finds a
    /// missing version, or a log that has replaced ours.
    pub(crate) fn ask(&self) {
        self.check_now.notify_one();
    }

    /// Waits for the next item in the order of the log. Returns `None` if [`Consumer::ask`] was
    /// called and everything in the log was delivered. Cancel safe.
    pub(crate) async fn next_or_nothing(&mut self) -> Result<Option<Received>, CoreError> {
        loop {
            match self.follow().await? {
                LogEvent::Received(received) => return Ok(Some(received)),
                LogEvent::Nothing => return Ok(None),
                LogEvent::Version(_) | LogEvent::Skipped { .. } => {}
            }
        }
    }

    /// Like [`Consumer::next_or_nothing`], but also returns the versions.
    pub(crate) async fn follow(&mut self) -> Result<LogEvent, CoreError> {
        if self.failed {
            return Err(stopped());
        }
        let followed = self.take_next().await;
        if followed.is_err() {
            self.failed = true;
            self.follower.abort_all();
        }
        followed
    }

    /// Waits until the next item is known, or the queue has stopped. Its data file may still have
    /// to be fetched. Cancel safe.
    pub(crate) async fn find_next(&mut self) {
        while self.head.is_none() {
            let next = tokio::select! {
                biased;
                next = self.coming.recv() => next,
                () = self.read_ahead.narrow_when_idle() => continue,
            };
            let Some(next) = next else { return };
            if let PendingEvent::Ready(Ok(LogEvent::Skipped { version, files })) = &next {
                // Warn on delivery, because the follower may read far ahead of what is ever
                // delivered.
                warn_of_skipped(&self.lake, *version, *files);
                if !self.wants_versions {
                    continue;
                }
            }
            self.head = Some(next);
        }
    }

    /// Waits for the next item and for its fetch. Cancel safe.
    async fn take_next(&mut self) -> Result<LogEvent, CoreError> {
        self.find_next().await;
        // A fetch stays in `head` until it is complete, so that it isn't lost if this call is
        // dropped.
        while let Some(PendingEvent::Fetching(FetchTask { task, .. })) = &mut self.head {
            let since = *self.fetch_awaited_since.get_or_insert_with(Instant::now);
            let FetchedPart {
                received,
                layout,
                download,
                rest,
                _decoded_ahead,
            } = task.await.map_err(CoreError::from).flatten()?;
            if let Some(download) = download {
                self.read_ahead.delivered(download, since.elapsed());
            }
            if let Some(Received::Batch(batch)) = &received {
                self.left_out.check(&self.lake, &layout, batch.nulls);
            }
            self.fetch_awaited_since = None;
            self.fetch_took = since.elapsed();
            self.head = rest.map(|rest| PendingEvent::Fetching(FetchTask::spawn(*rest)));
            if let Some(received) = received {
                return Ok(LogEvent::Received(received));
            }
            self.find_next().await;
        }
        match self.head.take() {
            Some(PendingEvent::Ready(followed)) => followed,
            _ => Err(stopped()),
        }
    }
}

fn stopped() -> CoreError {
    CoreError::TaskEnded("the queue has stopped".to_owned())
}
