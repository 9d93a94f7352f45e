//! A consumer of a subscription: holds its lease, reads the table and dispatches messages to handlers.

mod open;

use std::collections::VecDeque;
use std::ops::{Deref, RangeInclusive};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::Delivery;
use super::attempts::CloseReason;
use super::blocked::{Blocked, Blocker};
use super::burials::MAX_DEAD_LETTERS;
use super::changes::Changes;
use super::handle::{SubscriptionHandle, WaitReason};
use super::members::Membership;
use super::messages::Messages;
use super::progress::TimedWait;
use super::slots::{Slot, slots_by_key};
use super::table_reader::{Read, TableReader};
use super::turns::Turns;
use crate::consume::consumer::Followed;
use crate::consume::position::Position;
use crate::consume::received::{LostFile, Received, ReceivedBatch};
use crate::error::CoreError;
use crate::log::entry::EndOfStream;

/// What was read and not dispatched yet, in table order.
#[derive(Debug)]
enum Waiting {
    Messages(Messages),
    Lost(LostFile),
    Removed(RangeInclusive<u64>),
    End(EndOfStream),
    /// The end of this version.
    Version(u64),
}

/// A consumer of a subscription.
#[derive(Debug)]
pub(crate) struct Subscription {
    pub(super) shared: Arc<SubscriptionHandle>,
    table: TableReader,
    waiting: VecDeque<Waiting>,
    /// Messages to deliver next. Their deliveries may have to be saved first.
    chosen: VecDeque<Messages>,
    /// Messages for the caller of [`Subscription::receive`].
    queue: VecDeque<Messages>,
    /// Whether messages have exceeded `max_redeliveries`, and may not be in the dead-letter table yet.
    has_dead_letters: bool,
    /// Adds dead letters, and ends only with an error.
    adding: JoinSet<CoreError>,
    /// Saves the deliveries that were counted last. As a task, it also finishes for a caller with a short timeout.
    saving: JoinSet<Result<(), CoreError>>,
    /// Whether the last delivery was a message's last attempt, which the next must not share a handler with.
    follows_last_attempt: bool,
    /// Since when an isolated delivery has been waiting for handlers that have other messages.
    waits_since: Option<Instant>,
    /// For `shared` and `key_shared`.
    membership: Option<Membership>,
    /// Whether too many ack holes held back new messages at the last look.
    is_full: bool,
    blocked: Blocked,
    turns: Turns,
}

impl Deref for Subscription {
    type Target = SubscriptionHandle;

    fn deref(&self) -> &SubscriptionHandle {
        &self.shared
    }
}

/// How long handlers may keep other messages before an isolated one is delivered all the same.
const LONGEST_ISOLATION: Duration = Duration::from_secs(300);
/// The longest wait before its reason is looked at again.
const LONGEST_WAIT: Duration = Duration::from_millis(200);

impl Subscription {
    /// What the handlers share.
    pub(crate) fn handle(&self) -> Arc<SubscriptionHandle> {
        self.shared.clone()
    }

    /// Waits for the next messages, and returns at most `max`. Cancel safe.
    pub(crate) async fn receive(&mut self, max: usize) -> Result<Delivery, CoreError> {
        self.receive_ahead(max, max).await
    }

    /// The same, but dispatches up to `ahead` messages at a time, which looks at all slots once for all of them. Each is
    /// still delivered, and counted, only when it is returned. With `max_redeliveries` nothing is dispatched ahead, since
    /// deliveries may be counted then.
    pub(crate) async fn receive_ahead(&mut self, max: usize, ahead: usize) -> Result<Delivery, CoreError> {
        let shared = self.shared.clone();
        let ahead = if shared.options.max_redeliveries.is_none() { ahead } else { max };
        loop {
            if shared.options.max_redeliveries.is_none()
                && self.queue.front().is_some_and(|next| next.redeliveries == 0)
                && let Some(due) = self.take_redeliveries(max.min(shared.options.max_entries), true)
            {
                self.queue.push_front(due);
            }
            if let Some(messages) = shared.next(&mut self.queue, max, &mut 0).await? {
                return Ok(Delivery::Messages(messages));
            }
            let _waiting = shared.waiting_handler(max);
            match self.next_delivery(ahead).await? {
                Delivery::Messages(messages) => self.queue.push_back(messages),
                other => return Ok(other),
            }
        }
    }

    /// The next messages for any handler, at most `max`. Cancel safe.
    fn next_delivery(&mut self, max: usize) -> BoxFuture<'_, Result<Delivery, CoreError>> {
        Box::pin(self.next_delivery_unboxed(max))
    }

    pub(super) async fn next_delivery_unboxed(&mut self, max: usize) -> Result<Delivery, CoreError> {
        let (shared, max) = (self.shared.clone(), max.min(self.shared.options.max_entries));
        loop {
            shared.wait_for_lease().await?;
            if let Some(messages) = self.prepare().await? {
                return Ok(Delivery::Messages(messages));
            }
            let is_full = {
                let mut slots = shared.slots.lock();
                if let Some(released) = slots.take_released(max) {
                    self.chosen.push_back(released);
                    continue;
                }
                slots.are_caught_up() && slots.holes() > shared.options.max_ack_holes
            };
            self.is_full = is_full;
            let has_new = self.turns.is_of_new_messages() && self.look_for_new_messages()?;
            let due = self.take_redeliveries(max, has_new);
            let next = match due {
                Some(messages) => Some(Delivery::Messages(messages)),
                None if is_full => None,
                None => self.next_waiting(max),
            };
            match next {
                Some(Delivery::Messages(messages)) => self.chosen.push_back(messages),
                Some(other) => return Ok(other),
                None => self.wait().await?,
            }
        }
    }

    /// The messages that are due again, unless there are new ones whose turn it is. Without a delay they always go first,
    /// which keeps the order.
    fn take_redeliveries(&mut self, max: usize, has_new: bool) -> Option<Messages> {
        if has_new && self.turns.is_of_new_messages() {
            if !self.shared.options.nack_delay.is_zero() {
                return None;
            }
            self.note_blocker(Some(Blocker::Redeliveries));
        }
        let due = self.shared.slots.lock().take_redeliveries(max);
        self.turns.note(due.is_some());
        due
    }

    /// Whether new messages can be delivered without waiting.
    fn look_for_new_messages(&mut self) -> Result<bool, CoreError> {
        while !self.is_full
            && !self.waiting.iter().any(|next| matches!(next, Waiting::Messages(_)))
            && let Some(read) = self.table.next().now_or_never()
        {
            self.blocked.has_read();
            self.take(read?)?;
        }
        let has_new = !self.is_full && !self.waiting.is_empty();
        if !has_new {
            self.note_blocker(self.blocker());
        }
        Ok(has_new)
    }

    /// What keeps the next messages of the table from being read.
    fn blocker(&self) -> Option<Blocker> {
        if self.is_full {
            Some(Blocker::Holes)
        } else if self.table.is_full() {
            Some(Blocker::InFlight)
        } else if self.table.is_fetching() {
            Some(Blocker::Fetch)
        } else {
            self.shared.slots.lock().is_handing_over().then_some(Blocker::HandOver)
        }
    }

    fn note_blocker(&mut self, blocker: Option<Blocker>) {
        if let Some(blocker) = self.blocked.note(blocker) {
            blocker.warn(&self.shared);
        }
    }

    /// Waits until there may be something to deliver, and notes why.
    async fn wait(&mut self) -> Result<(), CoreError> {
        let (shared, since) = (self.shared.clone(), Instant::now());
        let next_redelivery = shared.slots.lock().next_redelivery();
        let idle = if shared.slots.lock().has_held_messages() { WaitReason::Keys } else { WaitReason::Data };
        let until = next_redelivery.into_iter().chain([since + LONGEST_WAIT]).min().unwrap_or(since);
        let (is_full, is_held_up) = (self.is_full, self.is_full || self.table.is_full());
        self.note_blocker(self.blocker().filter(|_| shared.has_waiting_handler()));
        let reason = match is_held_up {
            true => WaitReason::Acknowledgements,
            false if self.table.is_fetching() => WaitReason::Reads,
            false => idle,
        };
        shared.progress.lock().begin_wait(reason, since);
        let mut wait = Wait { subscription: self, since, is_held_up, idle, fetch_took: None };
        tokio::select! {
            biased;
            read = wait.subscription.table.next(), if !is_full => {
                let read = read?;
                wait.fetch_took = Some(wait.subscription.table.fetch_took());
                wait.subscription.blocked.has_read();
                wait.subscription.take(read)?;
            }
            () = shared.changed.notified() => {}
            () = sleep_until(until) => {}
        }
        Ok(())
    }

    /// Takes the next messages to deliver from `chosen`; `None` if there are none, or if they are dead letters, for which the
    /// next call waits. Cancel safe.
    ///
    /// Deliveries are saved together with acknowledgements, so the last ones before a crash are missing. Therefore, with
    /// `max_redeliveries`, the next consumer counts and saves its deliveries of suspected messages (`Slots::is_suspected`)
    /// before it makes them. `attempts` says which come together.
    async fn prepare(&mut self) -> Result<Option<Messages>, CoreError> {
        let shared = self.shared.clone();
        self.wait_for_dead_letters().await?;
        let limit = shared.options.max_redeliveries.filter(|_| !self.chosen.is_empty());
        let Some(max_redeliveries) = limit else { return Ok(self.chosen.pop_front()) };
        let is_suspected = {
            let mut slots = shared.slots.lock();
            // `deliver` would park them too, but only after they were isolated and counted.
            slots.park_held(&mut self.chosen, usize::MAX);
            self.chosen.front().is_some_and(|next| slots.is_suspected(next))
        };
        let Some(next) = self.chosen.front() else { return Ok(None) };
        if next.are_exhausted(max_redeliveries) {
            self.choose_dead_letters(max_redeliveries);
            return Ok(None);
        }
        let is_isolated = next.are_isolated(max_redeliveries);
        let is_last_attempt = is_isolated && next.is_last_attempt(max_redeliveries);
        if !next.is_counted {
            let limit = next.batch_limit(max_redeliveries, shared.options.max_entries);
            if is_isolated || self.follows_last_attempt {
                self.wait_for_handlers().await;
            }
            let Some((mut next, rest)) = self.chosen.pop_front().map(|next| next.split_at(limit)) else {
                return Ok(None);
            };
            if is_suspected {
                shared.slots.lock().count(&next);
                next.is_counted = true;
                // One that is under way may lack this count.
                self.saving = JoinSet::new();
            }
            [rest, next]
                .into_iter()
                .filter(|some| !some.is_empty())
                .for_each(|some| self.chosen.push_front(some));
        }
        if is_suspected && self.saving.is_empty() {
            self.saving.spawn(async move { shared.lease.flush().await });
        }
        while let Some(saved) = self.saving.join_next().await {
            saved.map_err(CoreError::from)??;
        }
        self.follows_last_attempt = is_last_attempt;
        Ok(self.chosen.pop_front())
    }

    /// Waits until no handler has a message, but not for one that only lets go of a message when it gets the next. Cancel safe.
    async fn wait_for_handlers(&mut self) {
        let chosen: usize = self.chosen.iter().map(Messages::len).sum();
        loop {
            let (unacknowledged, waiting) = self.shared.slots.lock().unacknowledged();
            if unacknowledged.saturating_sub(waiting) <= chosen as u64 {
                self.waits_since = None;
                return self.note_blocker(None);
            }
            // In `self`, because the caller may cancel this and call it again.
            if self.waits_since.get_or_insert_with(Instant::now).elapsed() > LONGEST_ISOLATION {
                return;
            }
            self.note_blocker(Some(Blocker::Isolation));
            let _wait = TimedWait::new(&self.shared.progress, WaitReason::Acknowledgements);
            // Nothing notifies of a slot that was lost.
            let _ = timeout(LONGEST_WAIT, self.shared.changed.notified()).await;
        }
    }

    /// Queues all dead letters that are due, so that they share one commit.
    fn choose_dead_letters(&mut self, max_redeliveries: u32) {
        let mut slots = self.shared.slots.lock();
        let mut count: usize = self.chosen.iter().map(Messages::len).sum();
        while count < MAX_DEAD_LETTERS
            && let Some(due) = slots.take_redeliveries(MAX_DEAD_LETTERS - count)
        {
            count += due.len();
            self.chosen.push_back(due);
        }
        let dead: VecDeque<_>;
        (dead, self.chosen) =
            self.chosen.drain(..).partition(|messages| messages.are_exhausted(max_redeliveries));
        drop(slots);
        self.shared.queue_dead_letters(dead, None);
        self.has_dead_letters = true;
    }

    /// Waits for the messages that exceeded `max_redeliveries`, and fails if any dead letter can't be added. Cancel safe.
    async fn wait_for_dead_letters(&mut self) -> Result<(), CoreError> {
        if self.adding.is_empty() {
            self.adding.spawn(self.shared.clone().keep_adding_dead_letters());
        }
        let mut ended = self.adding.try_join_next();
        while ended.is_none() && self.has_dead_letters && self.shared.burials.are_waiting() {
            let _wait = TimedWait::new(&self.shared.progress, WaitReason::Acknowledgements);
            tokio::select! {
                biased;
                failure = self.adding.join_next() => ended = failure,
                () = self.shared.changed.notified() => {}
            }
        }
        if let Some(failure) = ended {
            return Err(failure?);
        }
        self.has_dead_letters = false;
        Ok(())
    }

    /// The next of what was read that has to be delivered.
    fn next_waiting(&mut self, max: usize) -> Option<Delivery> {
        let (options, mut slots) = (&self.shared.options, self.shared.slots.lock());
        if std::mem::take(&mut slots.has_new)
            && let Some(first) = slots.first_unsent()
        {
            // Messages of the new slots may come before those that were read last.
            self.waiting.clear();
            self.table.resume(first);
        }
        while let Some(next) = self.waiting.pop_front() {
            match next {
                Waiting::Messages(messages) => {
                    let (some, rest) = messages.split_at(max);
                    let count = if some.len() < 2 { 1 } else { some.within_bytes(options.max_read_bytes) };
                    let (some, too_many) = some.split_at(count);
                    let others = [rest, too_many].into_iter().filter(|others| !others.is_empty());
                    others.for_each(|others| self.waiting.push_front(Waiting::Messages(others)));
                    if slots.mark_sent(&some) {
                        return Some(Delivery::Messages(some));
                    }
                    if !some.is_run() {
                        some.runs().rev().for_each(|run| self.waiting.push_front(Waiting::Messages(run)));
                    }
                }
                Waiting::Lost(file) => {
                    let slot = options.subscription_type.slot_of_file(file.position);
                    if slots.lost(slot, &file.position.rest_of_file()) {
                        // With `key_shared`, it isn't known how many of its messages were for this consumer.
                        let rows = file.rows.filter(|_| slot.is_some());
                        return Some(Delivery::Lost(LostFile { rows, ..file }));
                    }
                }
                Waiting::Removed(versions) => {
                    let [first, end] = [*versions.start(), versions.end() + 1];
                    let offsets = Position::of_version(first).offset()..Position::of_version(end).offset();
                    if slots.lost(None, &offsets) {
                        self.shared.progress.lock().activity.removed_versions += end - first;
                        return Some(Delivery::Removed(versions));
                    }
                }
                Waiting::End(end) => {
                    // An end is alone in its version.
                    slots.sent_until(Position::of_version(end.version + 1));
                    if slots.end_stream(end.version) {
                        return Some(Delivery::End(end));
                    }
                }
                Waiting::Version(version) => slots.sent_until(Position::of_version(version + 1)),
            }
        }
        None
    }

    /// Queues what was read.
    fn take(&mut self, read: Read) -> Result<(), CoreError> {
        let waiting = match read {
            Read::Opened(latest) => {
                self.shared.slots.lock().opened(latest);
                return Ok(());
            }
            Read::Removed(versions) => Waiting::Removed(versions),
            Read::Followed(Followed::Received(Received::Batch(batch))) => return self.take_batch(batch),
            Read::Followed(Followed::Received(Received::Lost(file))) => Waiting::Lost(file),
            Read::Followed(Followed::Received(Received::End(end))) => Waiting::End(end),
            Read::Followed(Followed::Version(version)) => Waiting::Version(version),
            Read::Followed(Followed::Nothing) => return Ok(()),
        };
        self.waiting.push_back(waiting);
        Ok(())
    }

    /// Queues the messages of a batch that are for this consumer and still to be dispatched.
    fn take_batch(&mut self, batch: ReceivedBatch) -> Result<(), CoreError> {
        let committed = self.shared.progress.lock().has_read(&batch);
        let all_places = batch.position.offset()..batch.position.skip(batch.len() as u64).offset();
        let mut slots = self.shared.slots.lock();
        slots.committed(all_places.clone(), committed);
        slots.has_rows |= batch.part(0..0).rows().is_some();
        let generation = slots.generation();
        if let Some(slot) = self.shared.options.subscription_type.slot_of_file(batch.position) {
            let all = Messages::of_slot(batch, slot, generation);
            for (offsets, redeliveries) in slots.unsent(slot, &all.offsets()) {
                let messages = Messages { redeliveries, ..all.within(&offsets) };
                self.waiting.push_back(Waiting::Messages(messages));
            }
            return Ok(());
        }
        let by_key = slots_by_key(batch.part(0..batch.len()));
        let are_new = slots.are_new_at(batch.position.offset());
        let redeliveries = |(number, slot): (usize, &Slot)| match are_new {
            true => slots.has(*slot).then_some(0),
            false => {
                let offset = batch.position_of(number).offset();
                slots.unsent(*slot, &(offset..offset + 1)).first().map(|(_, times)| *times)
            }
        };
        let numbers = by_key.iter().enumerate().filter_map(|of| Some((of.0 as u32, redeliveries(of)?)));
        let (numbers, redeliveries): (Vec<_>, Vec<_>) = numbers.unzip();
        let of_own: Vec<_> = numbers.iter().map(|number| by_key[*number as usize]).collect();
        let own = batch.select(numbers).map_err(CoreError::Batch)?;
        let mut rest = Messages::of_slots(own, &of_own, generation);
        if !are_new {
            slots.read_again(&all_places, &rest);
        }
        for same in redeliveries.chunk_by(|a, b| a == b) {
            let (messages, others) = rest.split_at(same.len());
            self.waiting.push_back(Waiting::Messages(Messages { redeliveries: same[0], ..messages }));
            rest = others;
        }
        Ok(())
    }

    /// Saves all acknowledgements, whatever has failed before, and gives the subscription back.
    pub(crate) async fn close(self) -> Result<(), CoreError> {
        self.close_with(CloseReason::Finished).await
    }

    pub(crate) fn close_with(self, reason: CloseReason) -> BoxFuture<'static, Result<(), CoreError>> {
        Box::pin(self.close_unboxed(reason))
    }

    async fn close_unboxed(mut self, reason: CloseReason) -> Result<(), CoreError> {
        self.pass_the_end_of_the_version();
        let shared = self.shared.clone();
        let writes = async {
            self.add_last_dead_letters().await?;
            if let Some(membership) = self.membership.take() {
                membership.end().await;
            }
            self.take_back_deliveries(reason);
            shared.slots.lock().close();
            shared.lease.end().await?;
            if shared.options.subscription_type.has_members() {
                Changes::new(&shared).announce().await;
            }
            Ok(())
        };
        shared.lease.last_writes(writes).await
    }

    async fn add_last_dead_letters(&mut self) -> Result<(), CoreError> {
        // Only with this limit would the next consumer give them another attempt, not knowing that they failed alone.
        let refused = match self.options.max_redeliveries {
            Some(0) => self.shared.slots.lock().refused().collect(),
            _ => Vec::new(),
        };
        if (!self.burials.are_waiting() && refused.is_empty()) || self.lease.is_over().is_some() {
            return Ok(());
        }
        // First, since the table of dead letters may be what fails or hangs.
        self.save().await?;
        self.queue_dead_letters(refused, None);
        // After an error the lease runs out, so that the next consumer looks whether they were added.
        self.add_dead_letters().await
    }

    /// Keeps the deliveries that closing cuts off from bringing their messages closer to the dead letters.
    fn take_back_deliveries(&self, reason: CloseReason) {
        if self.options.max_redeliveries.is_some() {
            let mut slots = self.shared.slots.lock();
            let counted_ahead = self.chosen.iter().chain(&self.queue).filter(|messages| messages.is_counted);
            counted_ahead.for_each(|messages| slots.take_back(messages));
            slots.take_back_unfinished(reason);
        }
    }

    /// If the last delivery was the last of its version, moves the cursors beyond it. Otherwise the next consumer would
    /// need that version, and report it as lost once it has expired.
    fn pass_the_end_of_the_version(&mut self) {
        if self.waiting.is_empty()
            && let Some(Ok(Read::Followed(Followed::Version(version)))) = self.table.next().now_or_never()
        {
            self.waiting.push_back(Waiting::Version(version));
        }
        let mut slots = self.shared.slots.lock();
        if let Some(Waiting::Version(version)) = self.waiting.front().filter(|_| !slots.has_new) {
            slots.sent_until(Position::of_version(version + 1));
        }
    }

    /// Like [`Subscription::close`], for a consumer that has seen all streams end: the next one counts ends from 0.
    pub(crate) async fn finish(self) -> Result<(), CoreError> {
        self.shared.slots.lock().ended.is_counted = true;
        self.close().await
    }
}

/// Notes a wait when it ends, also by the caller's timeout. A member whose idle time is missing seems busy, and loses slots.
struct Wait<'a> {
    subscription: &'a mut Subscription,
    since: Instant,
    is_held_up: bool,
    /// The reason for the time in which nothing is fetched.
    idle: WaitReason,
    /// Of what was read, if that ended the wait.
    fetch_took: Option<Duration>,
}

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        let Subscription { shared, table, .. } = &*self.subscription;
        let (took, mut progress) = (self.since.elapsed(), shared.progress.lock());
        if self.fetch_took.is_none()
            && !self.is_held_up
            && self.idle == WaitReason::Data
            && table.has_caught_up()
        {
            progress.has_caught_up();
        }
        let activity = progress.end_wait();
        activity.waits += 1;
        if !shared.has_waiting_handler() {
            activity.waited(WaitReason::Permits, took);
        } else if self.is_held_up {
            activity.waited(WaitReason::Acknowledgements, took);
        } else {
            let so_far = if table.is_fetching() { took } else { Duration::ZERO };
            let reads = self.fetch_took.unwrap_or(so_far).min(took);
            activity.waited(WaitReason::Reads, reads);
            activity.waited(self.idle, took - reads);
        }
    }
}

impl Drop for Subscription {
    /// Handlers may outlive it with what they share, and must not keep the lease alive.
    fn drop(&mut self) {
        self.shared.lease.abandon();
    }
}
