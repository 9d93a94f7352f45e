//! What a consumer has done, what it waits for, and how far it is behind. Only waits and data files read the clock.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use strum::IntoEnumIterator;
use tokio::time::Instant;

use super::handle::{Activity, WaitReason};
use crate::consume::received::ReceivedBatch;

#[derive(Debug)]
pub(crate) struct Progress {
    pub activity: Activity,
    opened: Instant,
    /// The wait that `activity` doesn't have yet.
    waiting: Option<(WaitReason, Instant)>,
    /// When the last data file was committed; `None` once no more messages were found.
    behind_since: Option<SystemTime>,
}

impl Progress {
    pub(crate) fn new() -> Self {
        Self { activity: Activity::default(), opened: Instant::now(), waiting: None, behind_since: None }
    }

    /// Notes a batch that is delivered next. Returns when it was committed, or the present time if the log doesn't say.
    pub(crate) fn has_read(&mut self, batch: &ReceivedBatch) -> SystemTime {
        *self.behind_since.insert(batch.commit_time().unwrap_or_else(now))
    }

    pub(crate) fn has_caught_up(&mut self) {
        self.behind_since = None;
    }

    pub(super) fn begin_wait(&mut self, reason: WaitReason, since: Instant) {
        self.waiting = Some((reason, since));
        if matches!(reason, WaitReason::Reads | WaitReason::Keys | WaitReason::Acknowledgements) {
            self.behind_since.get_or_insert_with(now);
        }
    }

    /// Returns where to add the time of the wait.
    pub(super) fn end_wait(&mut self) -> &mut Activity {
        self.waiting = None;
        &mut self.activity
    }

    pub(crate) fn waiting_for(&self) -> Option<WaitReason> {
        self.waiting.map(|(reason, _)| reason)
    }

    /// The time for every reason, for a consumer without a dispatcher: while it waits for nothing else, its handler is busy.
    pub(crate) fn waited(&self) -> BTreeMap<WaitReason, Duration> {
        let now = Instant::now();
        let time = |reason| {
            let ended = self.activity.waited_seconds.get(&reason).copied().unwrap_or_default();
            let going_on = self.waiting.filter(|(of, _)| *of == reason).map(|(_, since)| now - since);
            (reason, Duration::from_secs_f64(ended) + going_on.unwrap_or_default())
        };
        let mut waited: BTreeMap<_, _> =
            WaitReason::iter().filter(|reason| *reason != WaitReason::Permits).map(time).collect();
        waited.insert(WaitReason::Permits, (now - self.opened).saturating_sub(waited.values().sum()));
        waited
    }

    pub(crate) fn lag(&self) -> Duration {
        self.behind_since.map(age).unwrap_or_default()
    }
}

/// Counts the time until it is dropped, also by the caller's timeout.
pub(crate) struct TimedWait<'a> {
    progress: &'a Mutex<Progress>,
    reason: WaitReason,
    since: Instant,
}

impl<'a> TimedWait<'a> {
    pub(crate) fn new(progress: &'a Mutex<Progress>, reason: WaitReason) -> Self {
        // Under the lock, so that no total that was read meanwhile falls.
        let (mut locked, since) = (progress.lock(), Instant::now());
        locked.begin_wait(reason, since);
        Self { progress, reason, since }
    }
}

impl Drop for TimedWait<'_> {
    fn drop(&mut self) {
        self.progress.lock().end_wait().waited(self.reason, self.since.elapsed());
    }
}

fn now() -> SystemTime {
    UNIX_EPOCH + Duration::from_micros(s3mq_clock::wall_us().unsigned_abs())
}

/// Zero if the writer's clock is ahead.
pub(super) fn age(committed: SystemTime) -> Duration {
    now().duration_since(committed).unwrap_or_default()
}
