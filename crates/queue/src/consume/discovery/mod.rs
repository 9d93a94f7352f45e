//! Decides when a consumer requests the next version (`docs/decisions/0004`): when a notification
//! names the version, and otherwise by polling. The schedule affects only latency and the number of
//! requests. The log alone determines which messages are delivered.
//!
//! If a poll finds a commit before its notification arrives, the consumer stops relying on
//! notifications. It trusts them again once three in a row have arrived in time.
//!
//! MinIO locks a key while it is written. A GET that meets the lock sleeps and then succeeds, so
//! the poll takes a slow success as a sign that it asked too early. Any store may be MinIO, and is
//! assumed to lock keys, until it says that it has no stream of notifications. An adaptive poll
//! asks the store for that stream once, even if notifications are turned off.

mod grid;
mod group;
mod poll;
mod predictor;
mod prefetch;
mod slow_poll;

use self::poll::CommitTiming;
use self::predictor::CommitPredictor;
use self::prefetch::FilePrefetcher;
use self::slow_poll::SlowPoll;
use crate::log::entry::{Entry, count_producers};
use crate::log::hints::Hints;
use crate::log::lake::Lake;
use s3mq_clock::{Anchor, Timer, monotonic_ns};

pub use poll::Poll;
pub(crate) use poll::RequestTimes;
pub(crate) use prefetch::PrefetchedBytes;

/// The store is assumed to lock keys if, for this many of the last eight versions, the hedged GET
/// was answered before the original GET.
const OVERTAKEN_OF_EIGHT: u32 = 5;
/// For how many versions the store is assumed to lock keys once `OVERTAKEN_OF_EIGHT` is reached.
/// The assumption expires, since the hedged GETs may have won by chance.
const LOCK_REMEMBERED: u64 = 2_000;

/// Says when to request the next version, from the answers so far and the store's notifications.
#[derive(Debug)]
pub(crate) struct PollSchedule {
    lake: Lake,
    poll: Poll,
    hints: Hints,
    prefetch: FilePrefetcher,
    /// Predicts commit times for the adaptive poll. `None` while notifications are relied on, and
    /// for a fixed poll.
    predictor: Option<CommitPredictor>,
    /// One bit for each of the last eight versions, set if the hedged GET was answered before the
    /// original GET.
    overtaken: u8,
    /// The store is taken to lock keys up to this version.
    locks_until: u64,
    /// When to poll, in nanoseconds of the monotonic clock.
    poll_at_ns: u64,
    timer: Timer,
    /// The offset of Unix time from the monotonic clock, according to the consumer's anchor.
    /// Subtracting it converts a producer's timestamp to the monotonic clock.
    unix_ns: f64,
    /// Whether a notification prompted the current request.
    is_prompted: bool,
    /// Whether the previous request was a miss.
    has_missed: bool,
}

impl PollSchedule {
    /// Creates a schedule. Up to `prefetch_bytes` of data files may be fetched before their commits
    /// are found.
    pub(crate) fn new(lake: &Lake, poll: Poll, prefetch_bytes: u64, anchor: &Anchor) -> Self {
        let listened = match poll {
            Poll::Adaptive { .. } => lake.clone(),
            Poll::Fixed { .. } => lake.without_notifications(),
        };
        let directory = if prefetch_bytes > 0 {
            lake.prefix().clone()
        } else {
            lake.prefix().child("_delta_log")
        };
        let hints = Hints::listen(&listened, &directory);
        if matches!(poll, Poll::Adaptive { .. }) {
            // Probe after listening, because the probe sends no request if the store was already
            // asked for notifications.
            lake.store().probe_key_lock(&directory);
        }
        Self {
            lake: lake.clone(),
            poll,
            hints,
            prefetch: FilePrefetcher::new(lake.clone(), prefetch_bytes),
            predictor: None,
            overtaken: 0,
            locks_until: 0,
            poll_at_ns: 0,
            timer: Timer::new(),
            unix_ns: anchor.now_us() as f64 * 1e3 - monotonic_ns() as f64,
            is_prompted: false,
            has_missed: false,
        }
    }

    /// Waits until `version` should be requested. Cancel safe.
    pub(crate) async fn until_due(&mut self, version: u64) {
        let is_at_the_tip = self.has_missed || self.poll_at_ns > monotonic_ns();
        let notifications_are_timely = self.hints.are_reliable();
        let on_file_stored = |file| {
            // A late notification would name a file that was delivered already.
            if notifications_are_timely {
                self.prefetch.start(file);
            }
        };
        self.is_prompted = tokio::select! {
            biased;
            () = self.hints.wait_for_version(version, on_file_stored) => true,
            () = self.timer.until_ns(self.poll_at_ns) => false,
        };
        // Prefetch a guessed file only if the store doesn't lock keys. Otherwise the GET would
        // delay the producer's PUT of that file.
        if is_at_the_tip
            && let Some(predictor) = &self.predictor
            && !predictor.locks
        {
            self.prefetch.guess();
        }
    }

    /// Notes that a poll has found `version`. `was_overtaken` says that the hedge was answered
    /// before the original GET.
    pub(crate) fn hit(
        &mut self,
        version: u64,
        entry: &Entry,
        request: RequestTimes,
        was_overtaken: bool,
    ) {
        self.passed(version, entry);
        self.overtaken = self.overtaken << 1 | u8::from(was_overtaken);
        if self.overtaken.count_ones() >= OVERTAKEN_OF_EIGHT {
            if version >= self.locks_until {
                tracing::debug!(
                    version,
                    "hedges overtake the polls; assuming that the store locks keys"
                );
            }
            self.locks_until = self.locks_until.max(version + LOCK_REMEMBERED);
        }
        let sent = self.sent(entry);
        self.poll_at_ns = match self.predictor(version) {
            Some(predictor) => predictor.hit(request, sent),
            None => match self.poll {
                Poll::Fixed { .. } => request.answered_ns,
                Poll::Adaptive { expected } => SlowPoll::new(expected).hit(version, request, sent),
            },
        };
    }

    /// Notes that `version` was read, whether by a poll, from the backlog or by a check of the log.
    /// The next version is due at once.
    pub(crate) fn passed(&mut self, version: u64, entry: &Entry) {
        self.lake.count_discovery(self.hints.found(version));
        self.prefetch.passed(version, entry);
        self.poll_at_ns = 0;
        self.is_prompted = false;
        self.has_missed = false;
    }

    /// Records that a poll didn't find `version`, and schedules the next poll.
    pub(crate) fn miss(&mut self, version: u64, request: RequestTimes) {
        if std::mem::take(&mut self.is_prompted) {
            self.hints.note_false_hint();
        }
        self.has_missed = true;
        self.poll_at_ns = match self.predictor(version) {
            Some(predictor) => predictor.miss(request),
            None => match self.poll {
                Poll::Fixed { interval } => request.answered_ns + interval.as_nanos() as u64,
                Poll::Adaptive { expected } => SlowPoll::new(expected).miss(request),
            },
        };
    }

    /// Takes the prefetch of the data file at `path`, if one was started.
    pub(crate) fn prefetched(&mut self, path: &str) -> Option<PrefetchedBytes> {
        self.prefetch.take(path)
    }

    /// The times of an entry's commit; `None` for a commit without messages, which may come from
    /// retention.
    fn sent(&self, entry: &Entry) -> Option<CommitTiming> {
        let stamps = entry.adds.first()?.stamps.as_ref();
        let is_shared = count_producers(entry.origins()) > 1;
        let group_interval_us = entry.group_interval_us.filter(|_| is_shared);
        // Other writers have only Delta's timestamp.
        let sent_us = entry
            .commit_sent_us
            .or(entry.committed_ms.map(|ms| ms.saturating_mul(1_000)))?;
        let monotonic = |unix_us: i64| unix_us as f64 * 1e3 - self.unix_ns;
        let put_us = stamps.map_or(0, |stamps| stamps.stored_us.abs_diff(stamps.encoded_us));
        Some(CommitTiming {
            sealed_ns: monotonic(stamps.map_or(sent_us, |stamps| stamps.sealed_us)),
            at_ns: monotonic(sent_us),
            put_ns: put_us as f64 * 1e3,
            group_interval_ns: group_interval_us.map(|us| us as f64 * 1e3),
        })
    }

    /// Returns the predictor, or `None` if the poll is fixed or notifications are reliable. A new
    /// predictor is created each time that notifications become unreliable.
    fn predictor(&mut self, version: u64) -> Option<&mut CommitPredictor> {
        if self.hints.are_reliable() || matches!(self.poll, Poll::Fixed { .. }) {
            self.predictor = None;
            return None;
        }
        let predictor = self
            .predictor
            .get_or_insert_with(|| CommitPredictor::new(self.poll.interval().as_nanos() as f64));
        predictor.locks = version < self.locks_until || self.lake.store().may_lock_keys();
        Some(predictor)
    }
}
