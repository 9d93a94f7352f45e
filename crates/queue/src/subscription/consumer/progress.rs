//! Tracks a consumer's activity, waits and lag. The clock is read for each wait and each data file,
//! but never for each message.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use strum::{EnumIter, IntoEnumIterator, IntoStaticStr};
use tokio::time::Instant;

use crate::consume::received::ReceivedBatch;
use crate::subscription::state::AgeAndIdle;

/// Why nothing was delivered for a while.
#[derive(
    Clone,
    Copy,
    Debug,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Serialize,
    Deserialize,
    EnumIter,
    IntoStaticStr,
    schemars::JsonSchema,
)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum WaitReason {
    /// There were no messages.
    Data,
    /// Messages were being fetched.
    Reads,
    /// No handler was ready for more messages: processing takes longer than producing.
    Permits,
    /// Messages waited because of their keys. Either the handler for the next key was busy while
    /// other handlers were free, as when a few keys have most of the messages, or an earlier
    /// message with the same key was backing off.
    Keys,
    /// Too much was unacknowledged: there were more gaps than `max_ack_holes`, or the in-flight
    /// limits were reached.
    Acknowledgements,
    /// The lease was not renewed in time.
    Lease,
}

/// What a consumer of a subscription has done since it was opened.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Activity {
    /// Messages that the consumer acknowledged.
    pub acknowledged: u64,
    /// Deliveries of messages that had been delivered before.
    pub redelivered: u64,
    /// Messages that went to the dead-letter table.
    pub dead_lettered: u64,
    /// Messages that were dispatched to the consumer's handlers and aren't acknowledged.
    pub unacknowledged: u64,
    /// Unacknowledged messages that were refused and aren't delivered again yet.
    pub awaiting_redelivery: u64,
    /// Versions that were removed from the table before their messages were acknowledged.
    pub removed_versions: u64,
    /// How often the consumer saved its acknowledgements.
    pub cursor_writes: u64,
    /// How often nothing was delivered for a while.
    pub waits: u64,
    /// How long nothing was delivered, in seconds, by the reason.
    pub waited_seconds: BTreeMap<WaitReason, f64>,
}

impl Activity {
    /// How long the finished waits with this reason took.
    fn seconds_waited(&self, reason: WaitReason) -> f64 {
        self.waited_seconds.get(&reason).copied().unwrap_or(0.0)
    }

    /// Adds `time` to the total time waited for `reason`.
    pub(super) fn waited(&mut self, reason: WaitReason, time: Duration) {
        *self.waited_seconds.entry(reason).or_default() += time.as_secs_f64();
    }
}

#[derive(Debug)]
pub(crate) struct ConsumerProgress {
    pub activity: Activity,
    opened: Instant,
    /// The current wait, which `activity` doesn't include yet.
    waiting: Option<(WaitReason, Instant)>,
    /// The commit time of the data file that was read last; `None` once the consumer has caught up.
    behind_since: Option<SystemTime>,
}

impl ConsumerProgress {
    pub(crate) fn new() -> Self {
        Self {
            activity: Activity::default(),
            opened: Instant::now(),
            waiting: None,
            behind_since: None,
        }
    }

    /// Updates the lag from the batch that is delivered next. Returns the batch's commit time, or
    /// the current time if the log has none.
    pub(crate) fn note_batch(&mut self, batch: &ReceivedBatch) -> SystemTime {
        let committed = batch.commit_time().unwrap_or_else(now);
        self.behind_since = Some(committed);
        committed
    }

    pub(crate) fn note_caught_up(&mut self) {
        self.behind_since = None;
    }

    pub(super) fn begin_wait(&mut self, reason: WaitReason, since: Instant) {
        self.waiting = Some((reason, since));
        if matches!(
            reason,
            WaitReason::Reads | WaitReason::Keys | WaitReason::Acknowledgements
        ) {
            self.behind_since.get_or_insert_with(now);
        }
    }

    /// Ends the current wait. Returns the activity, to which the caller adds the wait's time.
    pub(super) fn end_wait(&mut self) -> &mut Activity {
        self.waiting = None;
        &mut self.activity
    }

    pub(crate) fn waiting_for(&self) -> Option<WaitReason> {
        self.waiting.map(|(reason, _)| reason)
    }

    /// The time waited for each reason. All remaining time counts as `Permits`, since the program
    /// was busy then.
    pub(crate) fn waited(&self) -> BTreeMap<WaitReason, Duration> {
        let now = Instant::now();
        let mut waited = BTreeMap::new();
        for reason in WaitReason::iter().filter(|reason| *reason != WaitReason::Permits) {
            let mut time = Duration::from_secs_f64(self.activity.seconds_waited(reason));
            if let Some((current, since)) = self.waiting
                && current == reason
            {
                time += now - since;
            }
            waited.insert(reason, time);
        }

        let busy = (now - self.opened).saturating_sub(waited.values().sum());
        waited.insert(WaitReason::Permits, busy);
        waited
    }

    /// The member's age and idle time, which decide its share of the slots.
    ///
    /// The age excludes waits for the store. The new owner of a slot has to reopen the table and
    /// catch up. On a slow store, those waits would make the owner seem busy, so each reassignment
    /// of slots would trigger another.
    pub(super) fn age_and_idle(&self) -> AgeAndIdle {
        let ms = |reason| (1e3 * self.activity.seconds_waited(reason)) as u64;
        let age_ms = self.opened.elapsed().as_millis() as u64;
        AgeAndIdle(
            age_ms.saturating_sub(ms(WaitReason::Reads) + ms(WaitReason::Lease)),
            ms(WaitReason::Data),
        )
    }

    pub(crate) fn lag(&self) -> Duration {
        self.behind_since.map(age).unwrap_or_default()
    }
}

/// A guard that times a wait. It records the wait even if the caller's timeout cancels it.
pub(crate) struct TimedWait<'a> {
    progress: &'a Mutex<ConsumerProgress>,
    reason: WaitReason,
    since: Instant,
}

impl<'a> TimedWait<'a> {
    pub(crate) fn new(progress: &'a Mutex<ConsumerProgress>, reason: WaitReason) -> Self {
        // Read the clock under the lock, so that a total never falls below a value that was already
        // reported.
        let mut locked = progress.lock();
        let since = Instant::now();
        locked.begin_wait(reason, since);
        Self {
            progress,
            reason,
            since,
        }
    }
}

impl Drop for TimedWait<'_> {
    fn drop(&mut self) {
        self.progress
            .lock()
            .end_wait()
            .waited(self.reason, self.since.elapsed());
    }
}

fn now() -> SystemTime {
    UNIX_EPOCH + Duration::from_micros(s3mq_clock::wall_us().unsigned_abs())
}

/// The time since a commit; zero if the writer's clock is ahead.
pub(super) fn age(committed: SystemTime) -> Duration {
    now().duration_since(committed).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn waits_for_the_store_make_a_member_neither_busy_nor_idle() {
        let progress = Mutex::new(ConsumerProgress::new());
        for (reason, seconds) in [
            (WaitReason::Data, 1),
            (WaitReason::Permits, 2),
            (WaitReason::Reads, 4),
            (WaitReason::Lease, 8),
        ] {
            let _wait = TimedWait::new(&progress, reason);
            tokio::time::advance(Duration::from_secs(seconds)).await;
        }

        let AgeAndIdle(age_ms, idle_ms) = progress.lock().age_and_idle();
        assert_eq!(age_ms, 3_000);
        assert_eq!(idle_ms, 1_000);
    }
}
