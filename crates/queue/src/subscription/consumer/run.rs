//! A consumer's loop: it asks the schedule for the next step, and sends the requests or waits as
//! that step needs.

use std::collections::VecDeque;
use std::ops::Deref;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

use super::blocked::{BlockReason, BlockTimer};
use super::handle::SubscriptionHandle;
use super::progress::{TimedWait, WaitReason};
use super::table_reader::{TableEvent, TableReader};
use crate::consume::follower::LogEvent;
use crate::consume::received::Received;
use crate::error::CoreError;
use crate::subscription::delivery::{CloseReason, Delivery, DeliveryStep};
use crate::subscription::messages::Messages;
use crate::subscription::ownership::{ChangeWatcher, Membership};

/// A consumer of a subscription.
#[derive(Debug)]
pub(crate) struct Subscription {
    pub(super) shared: Arc<SubscriptionHandle>,
    pub(super) table: TableReader,
    /// Messages for the caller of [`Subscription::receive_ahead`].
    queue: VecDeque<Messages>,
    /// Whether messages have exceeded `max_redeliveries`, and may not be in the dead-letter table
    /// yet.
    has_dead_letters: bool,
    /// The task that adds dead letters. It ends only with an error.
    adding: JoinSet<CoreError>,
    /// The task that saves the delivery count before the messages are delivered. As a task, the
    /// save finishes even if the caller's timeout keeps cancelling the wait.
    saving: JoinSet<Result<(), CoreError>>,
    /// Whether the next delivery is counted in the cursor, and waits until the cursor is saved.
    must_save: bool,
    /// The consumer's membership, for `shared` and `key_shared`.
    pub(super) membership: Option<Membership>,
    blocked: BlockTimer,
}

impl Deref for Subscription {
    type Target = SubscriptionHandle;

    fn deref(&self) -> &SubscriptionHandle {
        &self.shared
    }
}

/// A wait ends after this time at the latest, so that its reason is checked again.
const LONGEST_WAIT: Duration = Duration::from_millis(200);

impl Subscription {
    pub(super) fn new(shared: SubscriptionHandle) -> Self {
        Self {
            table: TableReader::new(
                &shared.owner.lake,
                &shared.owner.options,
                &shared.owner.schedule,
            ),
            shared: Arc::new(shared),
            queue: VecDeque::new(),
            has_dead_letters: false,
            adding: JoinSet::new(),
            saving: JoinSet::new(),
            must_save: false,
            membership: None,
            blocked: BlockTimer::default(),
        }
    }

    /// Returns the handle that this consumer shares with its handlers.
    pub(crate) fn handle(&self) -> Arc<SubscriptionHandle> {
        self.shared.clone()
    }

    /// Waits for the next messages, and returns at most `max`. Cancel safe.
    #[cfg(test)]
    pub(crate) async fn receive(&mut self, max: usize) -> Result<Delivery, CoreError> {
        self.receive_ahead(max, max).await
    }

    /// Waits for the next messages, and returns at most `max`. Cancel safe.
    ///
    /// Up to `ahead` messages are buffered at a time, so that their slots are
    /// checked only once. A message still counts as delivered only when it is returned. With
    /// `max_redeliveries`, no extra messages are buffered, since a delivery may then be counted as
    /// soon as it is dispatched.
    pub(crate) async fn receive_ahead(
        &mut self,
        max: usize,
        ahead: usize,
    ) -> Result<Delivery, CoreError> {
        let shared = self.shared.clone();
        let ahead = if shared.owner.options.max_redeliveries.is_none() {
            ahead
        } else {
            max
        };
        loop {
            if let Some(messages) = self.try_receive(max) {
                return Ok(Delivery::Messages(messages));
            }
            if !self.queue.is_empty() {
                shared.wait_for_lease().await?;
                continue;
            }
            let _waiting = shared.waiting_handler(max);
            match self.next_delivery(ahead).await? {
                Delivery::Messages(messages) => self.queue.push_back(messages),
                other => return Ok(other),
            }
        }
    }

    /// Returns the next buffered messages without waiting; `None` if there are none, or if the
    /// lease isn't held.
    pub(crate) fn try_receive(&mut self, max: usize) -> Option<Messages> {
        let is_new = self.queue.front()?.redeliveries == 0;
        if !self.owner.is_active() {
            return None;
        }
        let options = &self.shared.owner.options;
        let mut schedule = self.shared.owner.schedule.lock();
        // Redeliveries that are due overtake the new messages in the buffer.
        if is_new
            && options.max_redeliveries.is_none()
            && let Some(due) = schedule.take_redeliveries_ahead(max.min(options.max_entries))
        {
            self.queue.push_front(due);
            if options.nack_delay.is_zero() && schedule.is_turn_of_new_messages() {
                drop(schedule);
                self.note_blocker(Some(BlockReason::Redeliveries));
                schedule = self.shared.owner.schedule.lock();
            }
        }
        schedule.deliver(&mut self.queue, max)
    }

    /// The next messages for the buffer, at most `max`. Cancel safe.
    fn next_delivery(&mut self, max: usize) -> BoxFuture<'_, Result<Delivery, CoreError>> {
        Box::pin(self.next_delivery_unboxed(max))
    }

    async fn next_delivery_unboxed(&mut self, max: usize) -> Result<Delivery, CoreError> {
        let shared = self.shared.clone();
        let max = max.min(self.owner.options.max_entries);
        loop {
            shared.wait_for_lease().await?;
            self.wait_for_dead_letters().await?;
            self.wait_for_save().await?;
            if shared.owner.schedule.lock().is_turn_of_new_messages() {
                self.look_for_new_messages()?;
            }
            let step = shared.owner.schedule.lock().next(max);
            let stuck = shared.owner.schedule.lock().take_stuck_message();
            if let Some(stuck) = stuck {
                stuck.warn(shared.name());
            }
            match step {
                DeliveryStep::Deliver(delivery) => {
                    self.blocked.end_isolation();
                    if let Delivery::Removed(gone) = &delivery {
                        shared.progress.lock().activity.removed_versions +=
                            gone.end() + 1 - gone.start();
                    }
                    return Ok(delivery);
                }
                DeliveryStep::Save => self.must_save = true,
                DeliveryStep::DeadLetter(runs) => {
                    shared.dead_letters.queue(runs, None);
                    self.has_dead_letters = true;
                }
                DeliveryStep::ReadFrom(position) => {
                    let subscription = shared.name();
                    tracing::debug!(%subscription, ?position, "opening the table for new slots");
                    self.table.resume(position);
                }
                DeliveryStep::WaitForHandlers => {
                    self.note_blocker(Some(BlockReason::Isolation));
                    let _wait = TimedWait::new(&shared.progress, WaitReason::Acknowledgements);
                    // The wait needs a timeout, since the loss of a slot sends no notification.
                    let _ = timeout(LONGEST_WAIT, shared.owner.changed.notified()).await;
                }
                DeliveryStep::Wait => self.wait().await?,
            }
        }
    }

    /// Gives the schedule any messages that are already fetched, so that redeliveries don't starve
    /// them. Never waits.
    fn look_for_new_messages(&mut self) -> Result<(), CoreError> {
        self.make_room();
        while self.owner.schedule.lock().wants_messages() {
            let Some(read) = self.table.next().now_or_never() else {
                break;
            };
            self.apply_event(read?)?;
        }
        if !self.owner.schedule.lock().has_unsent() {
            self.note_blocker(self.blocker());
        } else if self.owner.options.nack_delay.is_zero() {
            self.note_blocker(Some(BlockReason::Redeliveries));
        }
        Ok(())
    }

    fn make_room(&self) {
        if self.table.is_full() {
            self.owner.schedule.lock().release_answered_files();
        }
    }

    /// The reason why the table's next messages can't be read now, if any.
    fn blocker(&self) -> Option<BlockReason> {
        if self.owner.schedule.lock().is_full() {
            Some(BlockReason::Holes)
        } else if self.table.is_full() {
            Some(BlockReason::InFlight)
        } else if self.table.is_opening() {
            Some(BlockReason::Opening)
        } else if self.table.is_fetching() {
            Some(BlockReason::Fetch)
        } else if self.owner.schedule.lock().is_handing_over() {
            Some(BlockReason::HandOver)
        } else {
            None
        }
    }

    fn note_blocker(&mut self, blocker: Option<BlockReason>) {
        if let Some(blocker) = self.blocked.note(blocker) {
            blocker.warn(&self.owner);
        }
    }

    /// Waits until there may be something to deliver, and records the reason for the wait.
    async fn wait(&mut self) -> Result<(), CoreError> {
        let shared = self.shared.clone();
        self.make_room();
        let since = Instant::now();
        let next_redelivery = shared.owner.schedule.lock().next_redelivery();
        let idle = if shared.owner.schedule.lock().has_held_messages() {
            WaitReason::Keys
        } else {
            WaitReason::Data
        };
        let mut until = since + LONGEST_WAIT;
        if let Some(due) = next_redelivery {
            until = until.min(due);
        }

        let is_full = shared.owner.schedule.lock().is_full();
        let is_held_up = is_full || self.table.is_full();
        self.note_blocker(self.blocker());

        let reason = if is_held_up {
            WaitReason::Acknowledgements
        } else if self.table.is_fetching() {
            WaitReason::Reads
        } else {
            idle
        };
        shared.progress.lock().begin_wait(reason, since);
        let mut wait = WaitRecorder {
            subscription: self,
            since,
            is_held_up,
            idle,
            fetch_took: None,
        };
        tokio::select! {
            biased;
            read = wait.subscription.table.next(), if !is_full => {
                let read = read?;
                wait.fetch_took = Some(wait.subscription.table.fetch_took());
                wait.subscription.apply_event(read)?;
            }
            () = shared.owner.changed.notified() => {}
            () = sleep_until(until) => {}
        }
        Ok(())
    }

    /// Waits until the cursor is saved, if it has counted the next delivery in advance. Cancel
    /// safe.
    async fn wait_for_save(&mut self) -> Result<(), CoreError> {
        if self.must_save && self.saving.is_empty() {
            let shared = self.shared.clone();
            self.saving.spawn(async move { shared.save().await });
        }
        while self.must_save
            && let Some(saved) = self.saving.join_next().await
        {
            saved.map_err(CoreError::from)??;
            self.must_save = false;
        }
        Ok(())
    }

    /// Waits until the messages that exceeded `max_redeliveries` are in the dead-letter table.
    /// Fails if any dead letter can't be added. Cancel safe.
    async fn wait_for_dead_letters(&mut self) -> Result<(), CoreError> {
        if self.adding.is_empty() {
            let shared = self.shared.clone();
            self.adding
                .spawn(async move { shared.dead_letters.keep_adding().await });
        }
        let mut ended = self.adding.try_join_next();
        while ended.is_none() && self.has_dead_letters && self.shared.dead_letters.are_waiting() {
            let _wait = TimedWait::new(&self.shared.progress, WaitReason::Acknowledgements);
            tokio::select! {
                biased;
                failure = self.adding.join_next() => ended = failure,
                () = self.shared.owner.changed.notified() => {}
            }
        }
        if let Some(failure) = ended {
            return Err(failure?);
        }
        self.has_dead_letters = false;
        Ok(())
    }

    /// Passes an event of the table reader on to the schedule.
    pub(super) fn apply_event(&mut self, read: TableEvent) -> Result<(), CoreError> {
        self.blocked.note_read();
        let mut schedule = self.owner.schedule.lock();
        match read {
            TableEvent::Opened(latest) => schedule.opened(latest),
            TableEvent::Removed(versions) => schedule.read(Delivery::Removed(versions)),
            TableEvent::Followed(LogEvent::Received(Received::Batch(batch))) => {
                let committed = self.progress.lock().note_batch(&batch);
                schedule.read_batch(batch, committed)?;
            }
            TableEvent::Followed(LogEvent::Received(Received::Lost(file))) => {
                schedule.read(Delivery::Lost(file))
            }
            TableEvent::Followed(LogEvent::Received(Received::End(end))) => {
                schedule.read(Delivery::End(end))
            }
            TableEvent::Followed(LogEvent::Version(version)) => {
                schedule.read_end_of_version(version)
            }
            TableEvent::Followed(LogEvent::Skipped { version, .. }) => {
                schedule.skip_version(version)
            }
            TableEvent::Followed(LogEvent::Nothing) => {}
        }
        Ok(())
    }

    /// Saves all acknowledgements, even after an earlier error, and releases the lease.
    pub(crate) async fn close(self) -> Result<(), CoreError> {
        self.close_with(CloseReason::Finished).await
    }

    pub(crate) fn close_with(
        self,
        reason: CloseReason,
    ) -> BoxFuture<'static, Result<(), CoreError>> {
        Box::pin(self.close_unboxed(reason))
    }

    async fn close_unboxed(mut self, reason: CloseReason) -> Result<(), CoreError> {
        // If the last delivery has completed its version, move the cursor beyond that version.
        if let Some(Ok(TableEvent::Followed(LogEvent::Version(version)))) =
            self.table.next().now_or_never()
        {
            self.owner.schedule.lock().read_end_of_version(version);
        }
        let shared = self.shared.clone();
        let writes = async {
            self.add_last_dead_letters().await?;
            if let Some(membership) = self.membership.take() {
                membership.end().await;
            }
            shared.owner.schedule.lock().close(reason, &self.queue);
            shared.owner.lease.end().await?;
            if shared.owner.options.subscription_type.has_members() {
                ChangeWatcher::new(&shared.owner).announce().await;
            }
            Ok(())
        };
        shared.owner.lease.last_writes(writes).await?;
        shared.dead_letters.finish_checkpoint().await;
        Ok(())
    }

    async fn add_last_dead_letters(&mut self) -> Result<(), CoreError> {
        let refused = self.owner.schedule.lock().claim_refused_for_dead_letters();
        let has_dead_letters = self.dead_letters.are_waiting() || !refused.is_empty();
        if !has_dead_letters || self.owner.lease.is_over().is_some() {
            return Ok(());
        }
        // Save the acknowledgements first, in case the dead-letter table fails or hangs.
        self.save().await?;
        self.dead_letters.queue(refused, None);
        self.dead_letters.add_waiting().await
    }
}

/// A guard that records a wait, even if the caller's timeout cancels it. A member that failed to
/// record its idle time would seem busy, and would lose slots.
struct WaitRecorder<'a> {
    subscription: &'a mut Subscription,
    since: Instant,
    is_held_up: bool,
    /// The reason to record for the part of the wait in which no file is being fetched.
    idle: WaitReason,
    /// How long the fetch took, if a read ended the wait.
    fetch_took: Option<Duration>,
}

impl Drop for WaitRecorder<'_> {
    fn drop(&mut self) {
        let Subscription { shared, table, .. } = &*self.subscription;
        let took = self.since.elapsed();
        let mut progress = shared.progress.lock();
        if self.fetch_took.is_none()
            && !self.is_held_up
            && self.idle == WaitReason::Data
            && table.has_caught_up()
        {
            progress.note_caught_up();
        }
        let activity = progress.end_wait();
        activity.waits += 1;
        if self.is_held_up {
            activity.waited(WaitReason::Acknowledgements, took);
        } else {
            let so_far = if table.is_fetching() {
                took
            } else {
                Duration::ZERO
            };
            let reads = self.fetch_took.unwrap_or(so_far).min(took);
            activity.waited(WaitReason::Reads, reads);
            activity.waited(self.idle, took - reads);
        }
    }
}

impl Drop for Subscription {
    /// Abandons the lease. Handlers may keep their shared handle for longer, and must not keep the
    /// lease alive.
    fn drop(&mut self) {
        self.owner.lease.abandon();
    }
}
