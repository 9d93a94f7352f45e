//! Opens a subscription: takes its lease, and finds the position to resume from.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use s3mq_seam::random;
use tokio::sync::Notify;
use tokio::time::sleep;
use uuid::Uuid;

use super::handle::SubscriptionHandle;
use super::progress::ConsumerProgress;
use super::run::Subscription;
use super::table_reader::TableEvent;
use crate::consume::beginning::RewrittenFile;
use crate::error::CoreError;
use crate::lease::{Lease, POLL, RENEWALS, ReleaseGuard, Taken, Watch};
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::subscription::binding::StoredSubscription;
use crate::subscription::dead_letters::DeadLetters;
use crate::subscription::delivery::DeliverySchedule;
use crate::subscription::directory::{cursor_object, holder, member_object, register};
use crate::subscription::known_commit::{KnownCommit, ReadCommits};
use crate::subscription::ownership::{LeaseTerm, Membership, SlotOwner};
use crate::subscription::state::SubscriptionState;
use crate::subscription::{SubscriptionOptions, SubscriptionType};
use crate::table::open::KnownTable;
use crate::table::reading::Reading;

impl Subscription {
    /// Opens a consumer of the named subscription. Creates the subscription if it doesn't exist.
    pub(crate) fn open(
        lake: &Lake,
        name: SubscriptionName,
        options: SubscriptionOptions,
    ) -> BoxFuture<'_, Result<Self, CoreError>> {
        Box::pin(async move {
            let lake = &lake.bound_to_one_table();
            let mut stored = StoredSubscription::read(lake, &name).await?;
            stored.delete_if_stale(lake, &name).await?;
            Self::open_stored(lake, name, options, stored, &|| {}).await
        })
    }

    /// Like [`Self::open`], for a subscription that was just read through `lake`, and isn't stale.
    /// A `failover` consumer calls `on_standby` each time it finds that another holds the lease.
    pub(crate) fn open_stored<'a>(
        lake: &'a Lake,
        name: SubscriptionName,
        options: SubscriptionOptions,
        stored: StoredSubscription,
        on_standby: &'a (dyn Fn() + Sync),
    ) -> BoxFuture<'a, Result<Self, CoreError>> {
        Box::pin(Self::open_unboxed(lake, name, options, stored, on_standby))
    }

    async fn open_unboxed(
        lake: &Lake,
        name: SubscriptionName,
        mut options: SubscriptionOptions,
        mut stored: StoredSubscription,
        on_standby: &(dyn Fn() + Sync),
    ) -> Result<Self, CoreError> {
        Lease::warn_if_short(options.lease);
        stored.fit_to_log(lake, &name).await?;
        stored.check_start(lake, &name, options.consumer.start)?;
        let is_new = stored.begun_state().is_none();
        let StoredSubscription { cursor, mut table } = stored;
        let latest_version = table.as_ref().map(|table| table.opened.version);
        let id = random::id();
        let subscription_type = options.subscription_type;

        let saved = cursor.as_ref().map(|(record, _)| record);
        let given = Reading {
            needs_key: subscription_type == SubscriptionType::KeyShared,
            ..options.consumer.reading
        };
        options.consumer.reading = saved.map_or(given.clone(), |saved| saved.state.reading(given));
        // Check the subscription's type and key, and that the table is readable. Such errors should
        // come before anything is written or waited for.
        SubscriptionState::of_type(saved, lake, &name, &options)?;
        if let Some(KnownTable { opened, .. }) = &table {
            options
                .consumer
                .reading
                .layout(lake, &opened.protocol, &opened.metadata)?;
        }
        // Beginning checks this again, but has saved the subscription's type by then. It also repeats
        // a search that has failed.
        if is_new
            && subscription_type != SubscriptionType::Shared
            && let Some(table) = &mut table
            && let Ok(Some(file)) = RewrittenFile::find(lake, table, &options.consumer).await
        {
            file.check(lake, subscription_type)?;
        }
        // A standby may wait long before it reads, so it drops the cached log.
        let is_held = saved.is_some_and(|saved| saved.holder.is_some());
        if is_held && !subscription_type.has_members() {
            table = None;
        }

        let (taken, has_waited) = if subscription_type.has_members() {
            (join_as_member(lake, &name, id, &options).await?, false)
        } else {
            take_over(lake, &name, id, &options, is_held, on_standby).await?
        };
        let taken = taken.with_conditions().await?;

        let follows_crash = taken.follows_crash;
        let mut before = taken.state().clone();
        // A key column may have been set for the subscription while this consumer was a standby.
        options.consumer.reading = before.reading(options.consumer.reading);
        for slot in before.slots.values_mut() {
            slot.generation = taken.generation();
            slot.follows_crash = follows_crash;
        }
        let mut schedule = DeliverySchedule::new(&options, lake.store().now_ms());
        schedule.take(&before.slots);
        schedule.seeks = before.seeks;
        schedule.first_version = before.first_version;
        schedule.commits = ReadCommits::new(before.last_commit, before.acknowledged_commit());
        // A standby keeps its predecessor's count of ended streams, even if the predecessor has
        // finished. The standby then finishes too, instead of waiting for more streams.
        schedule.ended = if has_waited {
            before.ended.continued()
        } else {
            before.ended.for_new_consumer()
        };

        let schedule = Arc::new(Mutex::new(schedule));
        let progress = Arc::new(Mutex::new(ConsumerProgress::new()));
        let state = state_to_save(
            id,
            lake.clone(),
            &options,
            schedule.clone(),
            progress.clone(),
        );
        let term = Arc::new(LeaseTerm::new(&options, schedule.clone()));
        let own_term = term.clone();
        let lease = taken.keep_for(move || own_term.own(), options.ack_interval, state);
        let owner = Arc::new(SlotOwner {
            name,
            lake: lake.clone(),
            options,
            schedule,
            lease,
            term,
            failure: Default::default(),
            changed: Notify::new(),
        });
        let dead_letters = DeadLetters::new(owner.clone())?;
        let mut subscription = Self::new(SubscriptionHandle {
            owner,
            progress,
            dead_letters,
            permits: AtomicUsize::new(0),
            latest_version,
        });
        subscription.table.known = table;

        let mut guard = ReleaseGuard::<Self> {
            held: None,
            release: if follows_crash {
                // If opening is cancelled, the lease is left to run out. An orderly close would
                // hide the previous consumer's crash from the next consumer.
                |_| Box::pin(async {})
            } else {
                |subscription| Box::pin(async { _ = subscription.close().await })
            },
        };
        let opening = guard.held.insert(subscription);
        let begun = match opening.begin(id, before).await {
            Ok(()) => register(opening.lake(), opening.name()).await,
            failed => failed,
        };
        #[expect(
            clippy::expect_used,
            reason = "the guard holds the subscription only while it begins"
        )]
        let subscription = guard.held.take().expect("it was inserted above");
        match begun {
            Ok(()) => Ok(subscription),
            Err(error) => {
                // Ignore a failure to close, since the first error names the cause.
                let _ = subscription.close().await;
                Err(error)
            }
        }
    }

    /// Makes sure that the table can be read, and saves where a new subscription begins.
    async fn begin(&mut self, id: Uuid, before: SubscriptionState) -> Result<(), CoreError> {
        let shared = self.owner.clone();
        if shared.options.subscription_type.has_members() {
            let membership = Membership::join(&shared, id).await?;
            self.membership.insert(membership).settle().await;
            // A member without slots may wait long before it reads, so it drops the cached log.
            if self.is_standby() {
                self.table.known = None;
            }
            return Ok(());
        }
        let is_new = before.slots.is_empty();
        if is_new {
            self.table.start();
        } else {
            self.table.resume(before.mark_delete());
        }
        while self.table.first_position().is_none() {
            match self.table.next().await? {
                TableEvent::Removed(gone) if is_new => {
                    let oldest = gone.end() + 1;
                    return Err(CoreError::CleanedAway { gone, oldest });
                }
                read => self.apply_event(read)?,
            }
        }
        if is_new {
            let subscription_type = shared.options.subscription_type;
            if let Some(file) = self.table.rewritten() {
                file.check(&shared.lake, subscription_type)?;
            }
            let first = self.table.first_position().unwrap_or_default();
            let mut state = SubscriptionState::beginning_at(subscription_type, first);
            for slot in state.slots.values_mut() {
                slot.generation = shared.lease.generation();
            }
            if let Some(commit) = KnownCommit::of_position(&shared.lake, first).await? {
                shared.schedule.lock().commits.note_start(commit);
            }
            shared.schedule.lock().first_version = state.first_version;
            shared.schedule.lock().take(&state.slots);
            shared.lease.flush().await?;
        }
        Ok(())
    }
}

/// Returns the callback through which the lease gets the current state before each write.
fn state_to_save(
    id: Uuid,
    lake: Lake,
    options: &SubscriptionOptions,
    schedule: Arc<Mutex<DeliverySchedule>>,
    progress: Arc<Mutex<ConsumerProgress>>,
) -> impl Fn() -> SubscriptionState + Send + use<> {
    let subscription_type = options.subscription_type;
    let skips_change_commits = options.consumer.skip_change_commits;
    move || {
        let mut schedule = schedule.lock();
        let age_and_idle_ms = progress.lock().age_and_idle();
        let mut state = SubscriptionState {
            subscription_type,
            seeks: schedule.seeks,
            first_version: schedule.first_version,
            // `in_table` keeps this only while the content is still open.
            awaits_content: true,
            skips_change_commits,
            ended: schedule.ended,
            age_and_idle_ms: subscription_type.has_members().then_some(age_and_idle_ms),
            is_closed: schedule.is_closed,
            slots: schedule.save(id),
            ..SubscriptionState::default()
        };
        state.add_commits(schedule.commits.last, Some(schedule.settle_commits()));
        state.in_table(&lake, &schedule.reading())
    }
}

/// Takes the lease of an `exclusive` or `failover` subscription. Also returns whether it waited for
/// another consumer to end. `was_held` says whether the lease had a holder when it was last read.
async fn take_over(
    lake: &Lake,
    name: &SubscriptionName,
    id: Uuid,
    options: &SubscriptionOptions,
    was_held: bool,
    on_standby: &(dyn Fn() + Sync),
) -> Result<(Taken<SubscriptionState>, bool), CoreError> {
    // `take` reports a holder only once it knows that the holder is alive, which can take until the
    // next renewal. A failover consumer must learn sooner that it stands by.
    let mut watch = Watch::default();
    if options.subscription_type == SubscriptionType::Failover {
        if was_held {
            on_standby();
        } else {
            watch = Watch::from_free_lease();
        }
    }

    let mut has_waited = false;
    loop {
        let of_type = |before: Option<&_>| {
            // If the subscription was deleted while this standby waited, don't create it again.
            if has_waited {
                SubscriptionState::refuse_deleted(before, lake, name)?;
            }
            SubscriptionState::of_type(before, lake, name, options)
        };
        match cursor_object(lake, name)
            .take(&mut watch, &holder(id), options.lease, of_type)
            .await
        {
            Err(CoreError::LeaseHeld { holder, .. }) => {
                if options.subscription_type == SubscriptionType::Exclusive {
                    let hint = CoreError::SHARING_HINT;
                    return Err(CoreError::Held {
                        name: name.clone(),
                        holder,
                        hint,
                    });
                }
                if !has_waited {
                    tracing::debug!(subscription = %name, holder, "standing by");
                }
                on_standby();
                has_waited = true;
                sleep(POLL.min(options.lease / RENEWALS)).await;
            }
            taken => return Ok((taken?, has_waited)),
        }
    }
}

/// Creates this consumer's member object in a `shared` or `key_shared` subscription, and takes the
/// lease on that object.
async fn join_as_member(
    lake: &Lake,
    name: &SubscriptionName,
    id: Uuid,
    options: &SubscriptionOptions,
) -> Result<Taken<SubscriptionState>, CoreError> {
    let own = member_object(lake, name, id);
    let new = |_: Option<&_>| SubscriptionState::of_type(None, lake, name, options);
    own.take_as_found(None, &mut Watch::default(), &holder(id), options.lease, new)
        .await
}
