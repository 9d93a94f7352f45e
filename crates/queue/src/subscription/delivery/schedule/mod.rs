//! The state machine that decides what a consumer delivers next.

mod outcomes;

use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::ops::Deref;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;
use uuid::Uuid;

use super::ages::CommitTimes;
use super::attempts::{CloseReason, RetryIsolation};
use super::inherited::InheritedBackoffs;
use super::key_order::{DeliveryTurn, KeyOrder};
use super::redelivery::{
    CopyBudget, DueTimes, RedeliveryCause, RedeliveryPriority, RedeliveryQueue, ScheduledRedelivery,
};
use super::slots::OwnedSlots;
use super::stuck::{StuckMessage, StuckMessages};
use super::suspicion::CrashSuspicion;
use super::unsent::{Delivery, UnsentItems};
use super::window_files::WindowFiles;
use crate::consume::position::Position;
use crate::consume::received::ReceivedBatch;
use crate::error::CoreError;
use crate::subscription::cursor::FailureKind;
use crate::subscription::known_commit::{KnownCommit, ReadCommits};
use crate::subscription::messages::Messages;
use crate::subscription::slot::Slot;
use crate::subscription::state::{EndedStreams, SlotRecord, SubscriptionState};
use crate::subscription::{SubscriptionOptions, SubscriptionType};
use crate::table::reading::{Content, Reading};

/// The most dead letters in one commit, unless a single run has more.
pub(crate) const MAX_DEAD_LETTERS: usize = 1_000;

/// The action that the consumer must take before it asks the schedule again.
#[derive(Debug)]
pub(crate) enum DeliveryStep {
    Deliver(Delivery),
    /// Save the cursors, so that the next delivery counts as an attempt even if it causes a crash.
    Save,
    /// Add these runs to the dead letters.
    DeadLetter(Vec<Messages>),
    /// Reread the table from this position, because the consumer has got new slots.
    ReadFrom(Position),
    /// Wait for an acknowledgement or a refusal, since the next messages are to be tried alone.
    WaitForHandlers,
    /// Wait for new messages, for a handler's response, or for the next redelivery.
    Wait,
}

/// Counts of messages since the consumer was opened.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DeliveryCounts {
    /// Deliveries, including redeliveries.
    pub delivered: u64,
    pub redelivered: u64,
    pub acknowledged: u64,
    /// Messages that were refused or dropped.
    pub refused: u64,
    pub dead_lettered: u64,
}

/// The state of all messages that a consumer has read. It dereferences to its [`OwnedSlots`], which
/// other modules may read but not change.
#[derive(Debug)]
pub(in crate::subscription) struct DeliverySchedule {
    options: SubscriptionOptions,
    pub(super) slots: OwnedSlots,
    /// Whether the consumer has got slots since it last opened the table. It must then read the
    /// table again from their cursors.
    has_new_slots: bool,
    unsent: UnsentItems,
    /// Whether the last step held back new messages, because the gaps between acknowledged messages
    /// exceeded `max_ack_holes`.
    is_full: bool,
    /// Whether the last step was a wait. Only then does an acknowledgement have to wake the
    /// consumer.
    pub is_waiting: bool,
    /// The messages to deliver next. With `max_redeliveries`, they may first have to wait for a
    /// save or for idle handlers.
    chosen: VecDeque<Messages>,
    isolation: RetryIsolation,
    suspicion: CrashSuspicion,
    /// Refused messages wait here for their delay. Messages that a handler has wait here for the
    /// ack timeout.
    redelivery: RedeliveryQueue,
    due_times: DueTimes,
    inherited_backoffs: InheritedBackoffs,
    turns: RedeliveryPriority,
    key_order: KeyOrder,
    /// Whether a key may have been put on hold after its messages were dispatched. A handler's
    /// queue may then have messages that must wait, so `deliver` checks their keys again.
    has_held_keys: bool,
    stuck: StuckMessages,
    copies: CopyBudget,
    window_files: WindowFiles,
    commit_times: CommitTimes,
    pub counts: DeliveryCounts,
    /// The latest version in which a data file was found, even if the file is for other members.
    pub last_version_with_data: u64,
    pub commits: ReadCommits,
    /// See [`SubscriptionState::seeks`]. It doesn't change while a consumer has slots.
    pub seeks: u64,
    /// See [`SubscriptionState::first_version`].
    pub first_version: Option<u64>,
    /// Whether the messages are bytes or rows. A subscription that was opened before its table
    /// existed learns this only from the first batch.
    content: Content,
    pub ended: EndedStreams,
}

impl Deref for DeliverySchedule {
    type Target = OwnedSlots;

    fn deref(&self) -> &OwnedSlots {
        &self.slots
    }
}

/// Taking and giving up slots, and reading the table.
impl DeliverySchedule {
    pub(crate) fn new(options: &SubscriptionOptions, store_now_ms: i64) -> Self {
        Self {
            options: options.clone(),
            slots: OwnedSlots::default(),
            has_new_slots: false,
            unsent: UnsentItems::default(),
            is_full: false,
            is_waiting: false,
            chosen: VecDeque::new(),
            isolation: RetryIsolation::default(),
            suspicion: CrashSuspicion::default(),
            redelivery: RedeliveryQueue::default(),
            due_times: DueTimes::new(store_now_ms),
            inherited_backoffs: InheritedBackoffs::default(),
            turns: RedeliveryPriority::default(),
            key_order: KeyOrder::new(options.subscription_type),
            has_held_keys: false,
            stuck: StuckMessages::default(),
            copies: CopyBudget::new(options.consumer.max_inflight_bytes),
            window_files: WindowFiles::default(),
            commit_times: CommitTimes::default(),
            counts: DeliveryCounts::default(),
            last_version_with_data: 0,
            commits: ReadCommits::new(None, None),
            seeks: 0,
            first_version: None,
            content: options.consumer.reading.content,
            ended: EndedStreams::default(),
        }
    }

    /// Takes ownership of slots, and resumes from the records that their previous owners saved.
    pub(crate) fn take<'a>(&mut self, slots: impl IntoIterator<Item = (&'a Slot, &'a SlotRecord)>) {
        for (slot, record) in slots {
            self.slots
                .take(*slot, record, self.options.max_redeliveries);
            if record.crashes() > 0 {
                self.suspicion = CrashSuspicion::after(
                    record.crashes().max(self.suspicion.crashes()),
                    self.options.lease,
                );
            }
        }
    }

    /// How the table is read, with what its batches have shown.
    pub(crate) fn reading(&self) -> Reading {
        Reading {
            content: self.content,
            ..self.options.consumer.reading.clone()
        }
    }

    /// The slot records to save in the consumer's object.
    pub(crate) fn save(&self, owner: Uuid) -> BTreeMap<Slot, SlotRecord> {
        self.slots.records(owner, self.suspicion.crashes())
    }

    /// Applies an assignment to the member `id`. Revokes the slots that go to other members, and
    /// takes the newly assigned slots. Returns whether there were any new slots.
    pub(crate) fn follow(&mut self, assignment: &SubscriptionState, id: Uuid) -> bool {
        self.seeks = assignment.seeks;
        self.first_version = assignment.first_version;
        if self.ended.version < assignment.ended.version {
            self.ended = assignment.ended.continued();
        }
        self.slots
            .revoke(&assignment.slots, self.options.ack_timeout);
        self.release_timed_out();
        // The keys of a revoked slot stay on hold as long as this consumer owns the slot. The slot
        // can still deliver messages whose attempt is already counted, and those must not overtake
        // a refused message.
        self.key_order.retain(|slot| self.slots.owns(slot));
        self.redelivery.retain(|slot| self.slots.owns(slot));
        let own = assignment
            .slots
            .iter()
            .filter(|(_, record)| record.owner == Some(id));
        let new: Vec<_> = own.filter(|(slot, _)| !self.slots.owns(**slot)).collect();
        let has_new = !new.is_empty();
        self.take(new);
        self.has_new_slots |= has_new;
        has_new
    }

    /// Records the table's latest version at opening. Messages after that version can't have
    /// crashed an earlier owner.
    pub(crate) fn opened(&mut self, latest: Option<u64>) {
        self.slots.opened(latest);
        // Each opening has a new window.
        self.window_files = WindowFiles::default();
    }

    /// Returns the last commit with an acknowledged message, and forgets the commits that are done.
    pub(crate) fn settle_commits(&mut self) -> KnownCommit {
        // A member without slots can acknowledge nothing. A sole consumer lacks its slot only while
        // it creates the subscription, and still needs all that it has read.
        let first_open = match self.slots.mark_delete() {
            Some(mark) => mark.version,
            None if self.options.subscription_type.has_members() => u64::MAX,
            None => 0,
        };
        self.commits
            .settle(self.slots.acknowledged_version(), first_open)
    }

    pub(crate) fn read_batch(
        &mut self,
        batch: ReceivedBatch,
        committed: SystemTime,
    ) -> Result<(), CoreError> {
        self.commit_times.insert(
            batch.position.offsets(batch.len() as u64),
            committed,
            &self.slots,
        );
        self.window_files.insert(&batch);
        if self.content.is_open() {
            self.content = match batch.part(0..0).rows() {
                Some(_) => Content::Rows,
                None => Content::Bytes,
            };
        }
        self.unsent
            .push_batch(batch, &mut self.slots, self.options.subscription_type)
    }

    /// Makes room in a full window, if it has files whose messages are all answered.
    pub(crate) fn release_answered_files(&mut self) {
        if !self.unsent.has_messages() {
            self.window_files.release_answered(&self.slots);
        }
    }

    /// Copies messages that have to wait, if there is room, so that they don't hold the window.
    fn detach_from_file(&mut self, messages: Messages) -> Messages {
        let messages = self.copies.detach(messages);
        if messages.is_copy {
            self.window_files.note_copied(&messages);
        }
        messages
    }

    /// Queues a report of lost messages, or of a stream's end, for delivery.
    pub(crate) fn read(&mut self, delivery: Delivery) {
        self.unsent.push(delivery);
    }

    pub(crate) fn skip_version(&mut self, version: u64) {
        self.unsent.push_skipped_version(version);
    }

    pub(crate) fn read_end_of_version(&mut self, version: u64) {
        self.unsent.push_end_of_version(version);
    }

    /// Releases all slots, even if they have pending messages. `queue` has the messages that were
    /// dispatched but never reached a handler.
    pub(crate) fn close(&mut self, reason: CloseReason, queue: &VecDeque<Messages>) {
        // Move the cursors beyond the versions that are fully dispatched. Otherwise the next
        // consumer would reread the last such version, and would report a loss if retention had
        // removed it.
        if !self.has_new_slots {
            self.unsent.pass_ends_of_versions(&mut self.slots);
        }
        self.unsent = UnsentItems::default();
        let chosen = mem::take(&mut self.chosen);
        // A delivery that is cut off by closing must not use up an attempt.
        if self.options.max_redeliveries.is_some() {
            for messages in chosen.iter().chain(queue) {
                if messages.is_counted {
                    self.undo_delivery(messages);
                }
            }
            self.release_timed_out();
            if reason != CloseReason::Failed {
                self.undo_unanswered_deliveries();
            }
            if reason == CloseReason::Interrupted {
                for (_, run) in self.redelivery.runs(RedeliveryCause::Drop) {
                    self.slots.undo_delivery(run.slot(), run.offsets());
                }
            }
        }
        self.slots.is_closed = true;
    }

    /// Stops treating messages as pending once their ack timeout has passed.
    fn release_timed_out(&mut self) {
        if self.options.ack_timeout.is_some() {
            for run in self.redelivery.timed_out() {
                self.slots.clear_pending(run);
                if self.options.max_redeliveries.is_some() {
                    self.slots.note_failed(run);
                }
            }
        }
    }

    /// Decrements the delivery count of the messages that handlers still hold.
    fn undo_unanswered_deliveries(&mut self) {
        let pending: Vec<_> = self.slots.pending().collect();
        for (slot, offsets) in pending {
            self.redelivery.remove(slot, &offsets);
            self.slots.undo_delivery(slot, offsets);
        }
    }
}

/// Choosing the next messages.
impl DeliverySchedule {
    /// The next step towards a delivery of at most `max` messages.
    pub(crate) fn next(&mut self, max: usize) -> DeliveryStep {
        self.hold_keys_of_timed_out();
        let step = self.choose_step(max);
        if self.inherited_backoffs.has_unreported() && self.slots.are_caught_up() {
            self.inherited_backoffs.warn();
        }
        self.is_waiting = matches!(step, DeliveryStep::Wait | DeliveryStep::WaitForHandlers);
        step
    }

    fn choose_step(&mut self, max: usize) -> DeliveryStep {
        loop {
            if let Some(step) = self.step_for_chosen() {
                return step;
            }
            if let Some(released) = self.key_order.take_released(max) {
                self.chosen.push_back(released);
                continue;
            }

            self.is_full =
                self.slots.holes() > self.options.max_ack_holes && self.slots.are_caught_up();
            if let Some(due) = self.take_redeliveries(max, self.has_unsent()) {
                self.chosen.push_back(due);
                continue;
            }

            if self.is_full {
                return DeliveryStep::Wait;
            }
            if mem::take(&mut self.has_new_slots)
                && let Some(first) = self.slots.first_unsent()
            {
                // Discard the messages that were read ahead, since the new slots may have earlier
                // messages.
                self.unsent = UnsentItems::default();
                return DeliveryStep::ReadFrom(first);
            }
            match self
                .unsent
                .dispatch(max, &mut self.slots, &mut self.ended, &self.options)
            {
                Some(Delivery::Messages(messages)) => self.choose_or_postpone(messages),
                Some(other) => return DeliveryStep::Deliver(other),
                None => return DeliveryStep::Wait,
            }
        }
    }

    /// Takes due redeliveries for the front of the consumer's buffer. They bypass
    /// [`Self::next`], so [`Self::deliver`] has to check their keys.
    #[inline]
    pub(crate) fn take_redeliveries_ahead(&mut self, max: usize) -> Option<Messages> {
        let due = self.take_redeliveries(max, true)?;
        self.has_held_keys |= !self.key_order.is_idle();
        Some(due)
    }

    /// Moves newly dispatched messages to `chosen`. Messages that began a backoff under an earlier
    /// owner go to the redelivery queue instead, for the rest of their delay.
    fn choose_or_postpone(&mut self, mut rest: Messages) {
        while !rest.is_empty() {
            let (history, count) = self.slots.history(&rest);
            let (mut first, later) = rest.split_at(count);
            rest = later;

            first.failure = history.failure;
            // Beyond the limit, a dropped message counts as part of a batch, and gets a trial
            // alone.
            if history.was_dropped && Some(first.redeliveries) <= self.options.max_redeliveries {
                first.failure = FailureKind::Dropped;
            }
            match history
                .due_seconds
                .and_then(|due| self.due_times.wait_until(due))
            {
                Some(wait) => {
                    self.inherited_backoffs.add(first.len(), wait);
                    self.hold_keys(&first);
                    // Compensate for `take_due`, which will increment this count again.
                    first.redeliveries -= 1;
                    self.postpone(RedeliveryCause::Refusal, first, wait);
                }
                None => self.chosen.push_back(first),
            }
        }
    }

    /// Returns the next step for the messages at the front of `chosen`; `None` if it is empty.
    fn step_for_chosen(&mut self) -> Option<DeliveryStep> {
        let mut chosen = mem::take(&mut self.chosen);
        self.park_held(&mut chosen, usize::MAX);
        self.chosen = chosen;

        if let Some(limit) = self.options.max_redeliveries {
            // Any earlier `DeliveryStep::Save` is complete, since the consumer is asking for the
            // next step.
            self.suspicion.end_save();
            let next = self.chosen.front()?;
            if next.are_exhausted(limit) {
                return Some(DeliveryStep::DeadLetter(self.take_exhausted(limit)));
            }
            if !next.is_counted {
                if self.isolation.is_needed(next, limit)
                    && self.isolation.should_wait(self.are_handlers_busy())
                {
                    return Some(DeliveryStep::WaitForHandlers);
                }

                let count = next.batch_limit(limit, self.options.max_entries);
                let mut next = take_front(&mut self.chosen, count)?;
                if self.slots.is_suspected(&next) && self.suspicion.begin_save_if_needed(&next) {
                    // These messages may crash the consumer, so their attempt is saved first.
                    self.slots.count(&next);
                    self.note_last_attempt(&next);
                    next.is_counted = true;
                    self.chosen.push_front(next);
                    return Some(DeliveryStep::Save);
                }
                self.chosen.push_front(next);
            }
            self.isolation.delivered(self.chosen.front()?, limit);
        }

        let next = self.chosen.pop_front()?;
        Some(DeliveryStep::Deliver(Delivery::Messages(next)))
    }

    /// Records a message's last attempt as failed before it is made. If the attempt crashes the
    /// process, the next owner can then see that the message failed when it was delivered by
    /// itself, and not as part of a batch.
    #[inline]
    fn note_last_attempt(&mut self, messages: &Messages) {
        if let Some(limit) = self.options.max_redeliveries
            && messages.is_last_attempt(limit)
            && messages.failure != FailureKind::Refused
        {
            self.slots.set_failure(messages, FailureKind::Dropped);
        }
    }

    /// Whether any handler holds messages. Messages past their ack timeout don't count, since their
    /// handler may hang.
    fn are_handlers_busy(&self) -> bool {
        let (unacknowledged, waiting) = self.unacknowledged();
        let chosen: u64 = self.chosen.iter().map(|next| next.len() as u64).sum();
        let with_handlers = unacknowledged.saturating_sub(waiting + chosen);
        if with_handlers == 0 || self.options.ack_timeout.is_none() {
            return with_handlers > 0;
        }
        let timed_out: usize = self.redelivery.timed_out().map(Messages::len).sum();
        with_handlers > timed_out as u64
    }

    /// Takes the messages whose redelivery is due, unless new messages are waiting (`has_new`) and
    /// it is their turn. With a `nack_delay` of zero, redeliveries always go first, which keeps the
    /// order of the messages.
    #[inline]
    pub(crate) fn take_redeliveries(&mut self, max: usize, has_new: bool) -> Option<Messages> {
        if self.redelivery.is_empty() {
            self.turns.note_pause();
            return None;
        }
        if has_new && self.turns.prefers_new_messages() && !self.options.nack_delay.is_zero() {
            return None;
        }
        let due = self.take_due(max);
        if due.is_some() {
            self.turns.note_redelivery();
        } else {
            self.turns.note_pause();
        }
        due
    }

    pub(super) fn take_due(&mut self, max: usize) -> Option<Messages> {
        let due = self.redelivery.take(max, |slot| self.slots.has(slot))?;
        self.slots.clear_pending(&due);
        if self.options.ack_timeout.is_some() {
            // The timeout may have passed since the last check.
            self.hold_keys_of_failed(&due);
        }
        if self.options.max_redeliveries.is_none()
            && let Some(position) = self.key_order.first_holding(&due)
        {
            self.stuck.note(position, due.redeliveries + 1);
        }
        if self.options.max_redeliveries.is_some() && due.failure == FailureKind::Dropped {
            self.slots.note_failed(&due);
        }
        Some(self.detach_from_file(due).redelivered())
    }

    /// Takes the due messages that have used up their attempts, so that they share one commit to
    /// the dead-letter table.
    fn take_exhausted(&mut self, limit: u32) -> Vec<Messages> {
        let mut count: usize = self.chosen.iter().map(Messages::len).sum();
        while count < MAX_DEAD_LETTERS
            && let Some(due) = self.take_due(MAX_DEAD_LETTERS - count)
        {
            count += due.len();
            self.chosen.push_back(due);
        }

        let (dead, others): (VecDeque<_>, _) = self
            .chosen
            .drain(..)
            .partition(|messages| messages.are_exhausted(limit));
        self.chosen = others;
        dead.iter()
            .flat_map(|messages| self.claim_for_dead_letters(messages))
            .collect()
    }

    /// Parks the messages at the front of `queue` that must wait for their key. If any key is held,
    /// the front entry afterwards has at most `max` messages, all of which may be delivered now.
    fn park_held(&mut self, queue: &mut VecDeque<Messages>, max: usize) {
        while !self.key_order.is_idle()
            && let Some(next) = queue.pop_front()
        {
            let (turn, count) = self.key_order.turn_of(&next, max);
            let (mut first, rest) = next.split_at(count);
            if !rest.is_empty() {
                queue.push_front(rest);
            }
            if turn == DeliveryTurn::Now {
                queue.push_front(first);
                break;
            }

            if mem::take(&mut first.is_counted) {
                self.undo_delivery(&first);
            }
            let parked = if turn == DeliveryTurn::AfterRefused {
                self.detach_from_file(first)
            } else {
                first
            };
            self.key_order.park(parked, turn);
        }
    }

    /// Undoes the delivery of messages, and lets them wait for their turn again.
    pub(crate) fn take_back(&mut self, mut messages: Messages) {
        if self.has_timed_out(&messages) {
            return;
        }
        self.undo_delivery(&messages);
        messages.is_counted = false;
        // They are parked at once, or the buffer's later messages could overtake them.
        let mut returned = VecDeque::from([messages]);
        self.park_held(&mut returned, usize::MAX);
        self.chosen.append(&mut returned);
    }

    /// Takes up to `max` messages from the consumer's buffer. Skips messages that were acknowledged
    /// meanwhile, belong to another consumer or wait for their key.
    pub(crate) fn deliver(
        &mut self,
        queue: &mut VecDeque<Messages>,
        max: usize,
    ) -> Option<Messages> {
        self.hold_keys_of_timed_out();
        let mut messages = loop {
            // Keys that an earlier owner left on hold need no check here, since they were checked
            // before the dispatch.
            if self.has_held_keys {
                self.park_held(queue, max);
            }
            let next = take_front(queue, max.max(1))?;
            if self.slots.hand_out(&next) {
                break next;
            }

            // Some of the messages must be skipped, so look at each run by itself.
            if !next.is_run() {
                for run in next.runs().rev() {
                    queue.push_front(run);
                }
            } else if let Some(part) = self.hand_out_part(&next, queue) {
                break part;
            }
        };

        debug_assert!(!self.slots.is_closed, "a closed consumer delivers nothing");
        self.note_last_attempt(&messages);
        // A redelivered message may have been read under a lower generation.
        messages.generation = self.slots.generation();
        if let Some(timeout) = self.options.ack_timeout {
            self.start_ack_timeout(&messages, timeout);
        }

        self.counts.delivered += messages.len() as u64;
        if messages.redeliveries > 0 {
            self.counts.redelivered += messages.len() as u64;
        }
        Some(messages)
    }

    /// Hands out the first part of a run that a handler may still get, and puts the other such
    /// parts back into `queue`.
    fn hand_out_part(
        &mut self,
        run: &Messages,
        queue: &mut VecDeque<Messages>,
    ) -> Option<Messages> {
        if !self.slots.delivers(run) {
            return None;
        }
        let mut parts = self.slots.unacknowledged_parts(run).into_iter();
        let first = parts.next()?;
        for part in parts.rev() {
            queue.push_front(part);
        }
        if !first.is_counted {
            self.slots.count(&first);
        }
        Some(first)
    }

    /// Schedules a redelivery for the case that the handler doesn't respond within `timeout`.
    #[inline]
    fn start_ack_timeout(&mut self, messages: &Messages, timeout: Duration) {
        let due = ScheduledRedelivery {
            at: Instant::now() + timeout,
            cause: RedeliveryCause::AckTimeout,
        };
        let failure = FailureKind::Dropped.of(messages);
        for run in messages.runs() {
            self.redelivery.insert(due, Messages { failure, ..run });
        }
    }
}

/// Removes and returns up to `max` messages from the first entry of `queue`.
#[inline]
fn take_front(queue: &mut VecDeque<Messages>, max: usize) -> Option<Messages> {
    let Some(longer) = queue.front_mut().filter(|first| first.len() > max) else {
        return queue.pop_front();
    };
    let first = longer.slice(0..max);
    longer.range.start += max;
    Some(first)
}

/// Queries by which the consumer decides how long to wait, and reports why it waits.
impl DeliverySchedule {
    /// Whether new messages are held back, because the gaps between acknowledged messages exceed
    /// `max_ack_holes`.
    pub(crate) fn is_full(&self) -> bool {
        self.is_full
    }

    /// Whether an item that was read from the table is ready to be dispatched.
    pub(crate) fn has_unsent(&self) -> bool {
        !self.is_full && !self.unsent.is_empty()
    }

    /// Whether new messages could be dispatched if more of the table were read.
    pub(crate) fn wants_messages(&self) -> bool {
        !self.is_full && !self.unsent.has_messages()
    }

    /// Whether new messages now have priority over redeliveries, so that they don't starve.
    pub(crate) fn is_turn_of_new_messages(&mut self) -> bool {
        self.chosen.is_empty() && self.turns.prefers_new_messages()
    }

    /// When the next redelivery is due.
    pub(crate) fn next_redelivery(&self) -> Option<Instant> {
        self.redelivery.first()
    }

    /// A message to warn of, which keeps failing while it holds its key.
    pub(crate) fn take_stuck_message(&mut self) -> Option<StuckMessage> {
        self.stuck.take()
    }

    /// Whether any message backs off or waits for its key. A `shared` subscription holds none back.
    pub(crate) fn has_held_messages(&self) -> bool {
        let is_shared = self.options.subscription_type == SubscriptionType::Shared;
        !self.key_order.is_idle() || (!is_shared && self.has_backoffs())
    }

    /// How many dispatched messages are unacknowledged, and how many of them wait for redelivery or
    /// for their key.
    pub(crate) fn unacknowledged(&self) -> (u64, u64) {
        (
            self.slots.dispatched(),
            self.redelivery.refused() + self.key_order.waiting(),
        )
    }

    /// The commit time of the first dispatched message that isn't acknowledged.
    pub(crate) fn oldest_unacknowledged(&self) -> Option<SystemTime> {
        self.commit_times.of(self.slots.first_unacknowledged()?)
    }
}
