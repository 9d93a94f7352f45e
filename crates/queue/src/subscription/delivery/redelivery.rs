//! Messages that are to be delivered again: refused ones, and those that a handler keeps beyond the
//! ack timeout.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::subscription::cursor::Offset;
use crate::subscription::messages::Messages;
use crate::subscription::slot::{SLOTS, Slot};

/// The fixed memory overhead of a copied batch of messages.
const BYTES_A_COPY: usize = 1 << 10;
/// The overhead of each message in a copy, beyond its content and its key.
const BYTES_A_MESSAGE: usize = 24;
/// The minimum memory budget for copies, so that some messages fit, however low the in-flight limit
/// is.
const MIN_ROOM_BYTES: usize = 1 << 20;

/// A memory budget for copies of messages that wait for redelivery.
///
/// Without a copy, such a message keeps its whole data file in memory. The file counts towards the
/// in-flight limits, so a few refused messages would stop the subscription. The budget is separate
/// from the in-flight limits, since one large file can use those up.
#[derive(Debug)]
pub(super) struct CopyBudget(Arc<Semaphore>);

impl CopyBudget {
    pub(super) fn new(bytes: usize) -> Self {
        Self(Arc::new(Semaphore::new(
            bytes.clamp(MIN_ROOM_BYTES, Semaphore::MAX_PERMITS),
        )))
    }

    /// Returns a copy of the messages that doesn't keep their data file in memory. If the budget is
    /// used up, returns the messages as they are. The in-flight limits then stop further fetches.
    pub(super) fn detach(&self, messages: Messages) -> Messages {
        if messages.is_empty() || (messages.is_copy && messages.len() == messages.batch.len()) {
            return messages;
        }
        let part = messages.part();
        let keys: usize = part.keys().flatten().map(str::len).sum();
        let arrays = part.rows().map_or(0, |(rows, _)| rows.overhead_bytes());
        let bytes = BYTES_A_COPY + arrays + messages.len() * BYTES_A_MESSAGE + part.size() + keys;

        if let Ok(bytes) = u32::try_from(bytes)
            && let Ok(permit) = self.0.clone().try_acquire_many_owned(bytes)
            && let Ok(copy) = messages.copy(permit)
        {
            return copy;
        }
        messages
    }
}

/// Converts between delays and saved due times. Due times use the store's clock, since all hosts
/// share that clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct DueTimes {
    store_ahead_ms: i64,
}

impl DueTimes {
    pub(super) fn new(store_now_ms: i64) -> Self {
        Self {
            store_ahead_ms: store_now_ms - s3mq_clock::wall_us() / 1_000,
        }
    }

    fn now(self) -> Duration {
        Duration::from_millis((s3mq_clock::wall_us() / 1_000 + self.store_ahead_ms).unsigned_abs())
    }

    /// The end of this wait, rounded up to a Unix second, so that neighbouring messages share one
    /// saved entry.
    pub(super) fn after(self, wait: Duration) -> u32 {
        self.now()
            .saturating_add(wait)
            .as_millis()
            .div_ceil(1_000)
            .try_into()
            .unwrap_or(u32::MAX)
    }

    /// The wait until this Unix second; `None` if the time has passed.
    pub(super) fn wait_until(self, due_seconds: u32) -> Option<Duration> {
        Duration::from_secs(due_seconds.into()).checked_sub(self.now())
    }
}

/// The time and the cause of a scheduled redelivery.
#[derive(Clone, Copy, Debug)]
pub(super) struct ScheduledRedelivery {
    pub at: Instant,
    pub cause: RedeliveryCause,
}

/// Why messages are to be delivered again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RedeliveryCause {
    /// A handler still has the messages, and loses them at their ack timeout.
    AckTimeout,
    /// A handler has refused the messages.
    Refusal,
    /// A handler has dropped the messages, perhaps only because its program was interrupted.
    Drop,
}

impl ScheduledRedelivery {
    /// The run's length if its handler has refused or dropped it, and 0 otherwise.
    fn refused(self, run: &Messages) -> u64 {
        match self.cause {
            RedeliveryCause::AckTimeout => 0,
            RedeliveryCause::Refusal | RedeliveryCause::Drop => run.len() as u64,
        }
    }
}

/// Messages by the time of their redelivery.
#[derive(Debug, Default)]
pub(super) struct RedeliveryQueue {
    /// Runs by their slot and first offset. The runs of a slot don't overlap.
    runs: BTreeMap<(Slot, Offset), (ScheduledRedelivery, Messages)>,
    /// The number of queued messages that were refused or dropped. Messages that only wait for
    /// their ack timeout don't count.
    refused: u64,
    by_time: BTreeSet<(Instant, Offset, Slot)>,
    /// When [`Self::newly_timed_out`] was last called.
    checked_at: Option<Instant>,
}

impl RedeliveryQueue {
    pub(super) fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Schedules a run for redelivery, replacing any earlier entries for its messages.
    pub(super) fn insert(&mut self, due: ScheduledRedelivery, run: Messages) {
        self.remove(run.slot(), &run.offsets());
        self.add(due, run);
    }

    fn add(&mut self, due: ScheduledRedelivery, run: Messages) {
        if !run.is_empty() {
            let slot = run.slot();
            let first = run.offsets().start;
            debug_assert!(run.is_run());
            debug_assert!(
                self.overlapping(slot, &run.offsets()).next().is_none(),
                "a message waits for one redelivery at most"
            );
            self.refused += due.refused(&run);
            self.by_time.insert((due.at, first, slot));
            self.runs.insert((slot, first), (due, run));
        }
    }

    fn take_run(&mut self, slot: Slot, first: Offset) -> Option<(ScheduledRedelivery, Messages)> {
        let (due, run) = self.runs.remove(&(slot, first))?;
        self.refused -= due.refused(&run);
        self.by_time.remove(&(due.at, first, slot));
        Some((due, run))
    }

    pub(super) fn refused(&self) -> u64 {
        self.refused
    }

    /// The runs with this cause, each with the time at which it is due.
    pub(super) fn runs(
        &self,
        cause: RedeliveryCause,
    ) -> impl Iterator<Item = (Instant, &Messages)> {
        let runs = self
            .runs
            .values()
            .filter(move |(due, _)| due.cause == cause);
        runs.map(|(due, run)| (due.at, run))
    }

    /// The runs that have passed their ack timeout, and aren't taken for redelivery yet.
    pub(super) fn timed_out(&self) -> impl Iterator<Item = &Messages> {
        let now = Instant::now();
        let timed_out = self
            .runs(RedeliveryCause::AckTimeout)
            .filter(move |(at, _)| *at <= now);
        timed_out.map(|(_, run)| run)
    }

    /// The runs that have passed their ack timeout since the last call.
    pub(super) fn newly_timed_out(&mut self) -> Vec<Messages> {
        let now = Instant::now();
        let checked_at = self.checked_at.replace(now);
        let mut timed_out = Vec::new();
        let due_runs = self.by_time.range(..=(now, Offset::MAX, Slot::MAX));
        for (at, first, slot) in due_runs.rev() {
            if Some(*at) <= checked_at {
                break;
            }
            if let Some((due, run)) = self.runs.get(&(*slot, *first))
                && due.cause == RedeliveryCause::AckTimeout
            {
                timed_out.push(run.clone());
            }
        }
        timed_out
    }

    /// Whether any message of this delivery is still within its ack timeout. The timeout of a later
    /// delivery of the same message doesn't count.
    pub(super) fn is_before_ack_timeout(&self, delivery: &Messages) -> bool {
        let now = Instant::now();
        for run in delivery.runs() {
            for (due, timed) in self.overlapping(run.slot(), &run.offsets()) {
                let is_same_delivery =
                    timed.redeliveries == run.redeliveries && timed.generation == run.generation;
                if is_same_delivery && due.cause == RedeliveryCause::AckTimeout && now < due.at {
                    return true;
                }
            }
        }
        false
    }

    /// The runs of a slot that have any of these offsets, the last run first.
    fn overlapping(
        &self,
        slot: Slot,
        offsets: &Range<Offset>,
    ) -> impl Iterator<Item = &(ScheduledRedelivery, Messages)> {
        // Search backwards, since a run that starts before `offsets` may still overlap them.
        let earlier = self.runs.range((slot, 0)..(slot, offsets.end)).rev();
        earlier
            .map(|(_, scheduled)| scheduled)
            .take_while(|(_, run)| run.offsets().end > offsets.start)
    }

    /// When the next redelivery is due.
    pub(super) fn first(&self) -> Option<Instant> {
        self.by_time.first().map(|(at, ..)| *at)
    }

    /// Cancels the redelivery of a slot's messages at these offsets.
    pub(super) fn remove(&mut self, slot: Slot, offsets: &Range<Offset>) {
        if self.runs.is_empty() || offsets.is_empty() {
            return;
        }
        let overlapping = self.overlapping(slot, offsets);
        let firsts: Vec<Offset> = overlapping.map(|(_, run)| run.offsets().start).collect();
        for first in firsts {
            let Some((due, run)) = self.take_run(slot, first) else {
                continue;
            };
            for rest in [0..offsets.start, offsets.end..Offset::MAX] {
                self.add(due, run.within(&rest));
            }
        }
    }

    /// Forgets the messages of the slots that this consumer has lost.
    pub(super) fn retain(&mut self, owns: impl Fn(Slot) -> bool) {
        for slot in (0..SLOTS).filter(|slot| !owns(*slot)) {
            self.remove(slot, &(0..Offset::MAX));
        }
    }

    /// Takes up to `max` messages whose redelivery is due. Skips the slots for which
    /// `is_dispatched` is false, since their next owner will redeliver those messages.
    pub(super) fn take(
        &mut self,
        max: usize,
        is_dispatched: impl Fn(Slot) -> bool,
    ) -> Option<Messages> {
        while self.first()? <= Instant::now() {
            let (at, first, slot) = self.by_time.pop_first()?;
            if !is_dispatched(slot) {
                continue;
            }
            let (due, mut batch) = self.take_run(slot, first)?;

            // In `key_shared`, each message is a run, so join the runs that failed as one batch.
            while batch.len() < max
                && let Some(&(next_at, first, slot)) = self.by_time.first()
                && next_at == at
                && is_dispatched(slot)
                && let Some((_, next)) = self.runs.get(&(slot, first))
                && batch.failed_together_with(next)
            {
                let (_, next) = self.take_run(slot, first)?;
                batch.range.end = next.range.end;
            }

            let (taken, rest) = batch.split_at(max.max(1));
            self.add(due, rest);
            return Some(taken);
        }
        None
    }
}

/// After redeliveries have had priority for this long without a pause, new messages get priority.
const MIN_TURN: Duration = Duration::from_secs(1);
/// New messages keep priority for as long as the redeliveries had it, but no longer than this.
const MAX_TURN: Duration = Duration::from_secs(30);

/// Shares the handlers' time between redeliveries and new messages.
///
/// Redeliveries normally have priority. But if a few messages each take long to fail, the first is
/// due again before the last was retried. The priority therefore alternates, or new messages would
/// starve.
#[derive(Debug, Default)]
pub(super) struct RedeliveryPriority {
    redeliveries_since: Option<Instant>,
    new_messages_until: Option<Instant>,
}

impl RedeliveryPriority {
    /// Notes that a redelivery was due.
    pub(super) fn note_redelivery(&mut self) {
        self.redeliveries_since.get_or_insert_with(Instant::now);
    }

    /// Notes that no redelivery was due.
    pub(super) fn note_pause(&mut self) {
        self.redeliveries_since = None;
    }

    /// Whether new messages have priority now. Also switches the priority when a turn is over.
    pub(super) fn prefers_new_messages(&mut self) -> bool {
        if let Some(since) = self.redeliveries_since
            && since.elapsed() >= MIN_TURN
        {
            self.redeliveries_since = None;
            self.new_messages_until = Some(Instant::now() + since.elapsed().min(MAX_TURN));
        }
        if let Some(until) = self.new_messages_until
            && until <= Instant::now()
        {
            self.new_messages_until = None;
        }
        self.new_messages_until.is_some()
    }
}
