//! Consumers that share a subscription, its members.
//!
//! Each member has one object in the store: a lease with the cursors of the member's slots. One
//! member is the coordinator. It holds the lease of the subscription's `cursor.json` and writes the
//! assignment there, which says who owns which slot.
//!
//! To move a slot, the coordinator names the next owner. The old owner stops dispatching the slot's
//! messages, and gives the slot back once no message is pending. Then the next owner gets it. A
//! member that doesn't renew its lease loses its slots. The coordinator first overwrites that
//! member's object, so that the member can save nothing more.
//!
//! A member that joins and finds expired leases *settles*: it waits until those leases are renewed
//! or their slots have moved. This matters for short-lived workers, which end when no message
//! comes. Without the wait, each of them would end before it had got the slots of a dead member.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use uuid::Uuid;

use super::changes::{ChangeWatcher, POLLS_PER_LEASE};
use super::coordinator::Coordinator;
use super::owner::SlotOwner;
use crate::error::CoreError;
use crate::lease::{POLL, RENEWALS, Watch};
use crate::log::lake::Lake;
use crate::log::subscription_keys::{CURSOR, SubscriptionName};
use crate::storage::StoreError;
use crate::subscription::directory::{cursor_object, holder, member_object};
use crate::subscription::slot::Slot;
use crate::subscription::state::SubscriptionState;
use crate::subscription::{SubscriptionOptions, SubscriptionType};

#[doc(hidden)]
impl SubscriptionType {
    /// The default lease of a consumer that has had no message for this long.
    pub fn default_lease(rest: Duration) -> Duration {
        SubscriptionOptions::default().lease_after(rest)
    }

    /// The PUTs, GETs and LISTs a second that this many consumers send to keep the subscription's
    /// state, with a lease of this length. These rates don't depend on the number of messages.
    pub fn requests_a_second(
        self,
        consumers: u16,
        lease: Duration,
        ack_interval: Duration,
    ) -> [f64; 3] {
        let consumers = f64::from(consumers);
        let lease = lease.as_secs_f64();
        let ack = ack_interval.as_secs_f64();
        let poll = POLL.as_secs_f64();

        let renewals = f64::from(RENEWALS) / lease;
        let looks = f64::from(POLLS_PER_LEASE) / lease;
        let saves = renewals.max(1.0 / ack);
        match self {
            SubscriptionType::Exclusive => [saves, 0.0, 0.0],
            // Standbys read the lease.
            SubscriptionType::Failover => {
                [saves, renewals.max(1.0 / poll) * (consumers - 1.0), 0.0]
            }
            // The coordinator reads the objects of all members. The other members read the
            // assignment, and everyone reads the change marker.
            SubscriptionType::Shared | SubscriptionType::KeyShared => {
                let gets = looks * (2.0 * consumers - 1.0) + consumers / poll;
                [saves * consumers + renewals, gets, 1.0 / lease]
            }
        }
    }
}

/// The handle of the background task that keeps a consumer's slots in line with the assignment.
#[derive(Debug)]
pub(in crate::subscription) struct Membership {
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
    /// This channel closes once the member has no more expired leases to wait for.
    settled: oneshot::Receiver<()>,
}

impl Membership {
    /// Joins the subscription as the member `id`, whose object must already exist. When this
    /// returns, the subscription's start position is saved.
    pub(crate) async fn join(shared: &Arc<SlotOwner>, id: Uuid) -> Result<Self, CoreError> {
        let (stop, stopped) = oneshot::channel();
        let (settling, settled) = oneshot::channel();
        let mut member = MemberTask {
            id,
            shared: shared.clone(),
            watch: Watch::default(),
            member_watches: BTreeMap::new(),
            settling: Some(settling),
            changes: ChangeWatcher::new(shared),
            named: Vec::new(),
            released_slots: Vec::new(),
            coordinator: None,
            has_joined: false,
        };
        let assignment = loop {
            match member.follow().await {
                Ok(assignment) if !assignment.slots.is_empty() => break assignment,
                // Another member is creating the subscription.
                Ok(_) | Err(CoreError::LeaseHeld { .. }) => {}
                Err(error) => {
                    member.end().await;
                    return Err(error);
                }
            }
            member.changes.wait(false).await;
        };
        member.changes.announce_once().await;
        shared.schedule.lock().ended = assignment.ended.for_new_consumer();
        member.has_joined = true;
        Ok(Self {
            stop,
            task: s3mq_seam::spawn(member.run(stopped)),
            settled,
        })
    }

    /// Waits until the leases that had expired before this member joined are renewed or taken over.
    /// Call it once.
    pub(crate) async fn settle(&mut self) {
        let _ = (&mut self.settled).await;
    }

    /// Stops following the assignment, and lets another member coordinate.
    pub(crate) async fn end(self) {
        let _ = self.stop.send(());
        let _ = self.task.await;
    }
}

struct MemberTask {
    id: Uuid,
    shared: Arc<SlotOwner>,
    /// Detects the expiry of the coordinator's lease.
    watch: Watch,
    /// Detects the expiry of each member's lease. These watches are updated only while this member
    /// is the coordinator, or waits in [`Membership::settle`].
    member_watches: BTreeMap<Uuid, Watch>,
    /// [`Membership::settle`] returns when this sender is dropped.
    settling: Option<oneshot::Sender<()>>,
    changes: ChangeWatcher,
    /// The members that the last assignment named, slot by slot.
    named: Vec<Uuid>,
    /// The slots that this member last announced as released.
    released_slots: Vec<(Slot, u64)>,
    /// Set if this member is the coordinator.
    coordinator: Option<Coordinator>,
    /// Whether joining is complete. From then on, the member must not create the subscription again
    /// if it is deleted.
    has_joined: bool,
}

impl MemberTask {
    async fn run(mut self, mut stopped: oneshot::Receiver<()>) {
        let mut failing_since: Option<Instant> = None;
        loop {
            let is_urgent =
                self.settling.is_some() || self.shared.schedule.lock().is_handing_over();
            tokio::select! {
                biased;
                _ = &mut stopped => break,
                () = self.changes.wait(is_urgent) => {}
            }
            let failed_since = failing_since.take();
            match self.follow().await {
                // `LeaseHeld` only means that another member has become the coordinator first.
                Ok(_) | Err(CoreError::LeaseHeld { .. }) => {}
                Err(CoreError::Superseded { .. }) => self.coordinator = None,
                Err(CoreError::Missing { .. } | CoreError::MadeAnew { .. }) => {
                    self.shared.lease.deleted();
                    break;
                }
                Err(error) => {
                    // Give up once the errors have lasted for a lease duration. The requests were
                    // already retried, and a failing coordinator that went on would keep others
                    // from taking over.
                    if let Some(since) = failed_since
                        && since.elapsed() >= self.shared.term.of_group()
                    {
                        self.fail(error);
                        break;
                    }
                    tracing::warn!("subscription {}: {error}", self.shared.name);
                    failing_since = failed_since.or(Some(Instant::now()));
                }
            }
        }
        self.end().await;
    }

    /// Makes the consumer's next delivery fail, with `error` as an error of its lease.
    fn fail(&self, error: CoreError) {
        let failure = if error.is_lease_error() {
            error
        } else {
            CoreError::LeaseStore {
                key: self.shared.name.object_key(&self.shared.lake, CURSOR),
                error: StoreError::new(error.cause(), error.to_string()),
            }
        };
        let _ = self.shared.failure.set(failure);
    }

    /// Lets another member coordinate.
    async fn end(self) {
        if let Some(coordinator) = self.coordinator {
            coordinator.resign().await;
        }
    }

    /// Follows the current assignment. This member updates the assignment first if it is the
    /// coordinator, or if there is no coordinator.
    async fn follow(&mut self) -> Result<SubscriptionState, CoreError> {
        let of_another = match &self.coordinator {
            Some(_) => None,
            None => self.read_assignment().await?,
        };
        let assignment = match of_another {
            Some(assignment) => assignment,
            None => {
                let coordinator = match self.coordinator.take() {
                    Some(coordinator) => coordinator,
                    None => self.take_over().await?,
                };
                // The lease is kept through a failure. Otherwise this member would wait for its own
                // lease to expire, and never notice that the failure lasts.
                let coordinator = self.coordinator.insert(coordinator);
                coordinator
                    .update_assignment(&self.shared, &mut self.changes, &mut self.member_watches)
                    .await?
            }
        };

        let has_new_slots = self.shared.schedule.lock().follow(&assignment, self.id);
        if has_new_slots {
            self.shared.changed.notify_one();
        }
        let named: Vec<_> = assignment.members().collect();
        if named != self.named {
            self.log_assignment(&assignment);
            self.named = named;
            self.changes.assignment_changed();
        }
        self.save_released_slots().await;

        if self.settling.is_some() && !self.finds_expired_leases().await? {
            self.settling = None;
        }
        if self.settling.is_none() && self.coordinator.is_none() {
            // Drop the watches, since they are no longer updated. A stale watch would later mistake
            // an old change of a lease for a fresh renewal.
            self.member_watches.clear();
        }
        Ok(assignment)
    }

    /// Logs how many slots this member owns, and how many wait for a hand-over between any members.
    fn log_assignment(&self, assignment: &SubscriptionState) {
        let slots = assignment.slots.values();
        tracing::debug!(
            subscription = %self.shared.name,
            own_slots = slots.clone().filter(|slot| slot.owner == Some(self.id)).count(),
            moving_slots = slots.clone().filter(|slot| slot.next_owner.is_some()).count(),
            "the assignment has changed"
        );
    }

    /// Whether the lease of the coordinator, or of a member that the assignment names, seems to
    /// have expired.
    async fn finds_expired_leases(&mut self) -> Result<bool, CoreError> {
        let SlotOwner { lake, name, .. } = &*self.shared;
        let watches = &mut self.member_watches;
        let others: BTreeSet<_> = self
            .named
            .iter()
            .copied()
            .filter(|id| *id != self.id)
            .collect();
        // A coordinator can skip these reads, since it has just read all members.
        if self.coordinator.is_none() {
            let mut looks = Vec::new();
            for &id in &others {
                if watches.get(&id).is_none_or(Watch::seems_expired) {
                    let watch = watches.get(&id).cloned().unwrap_or_default();
                    looks.push(look_at_member(lake, name, id, watch));
                }
            }
            watches.extend(try_join_all(looks).await?);
            if self.watch.seems_expired() {
                return Ok(true);
            }
        }
        Ok(others
            .iter()
            .filter_map(|id| watches.get(id))
            .any(Watch::seems_expired))
    }

    /// Saves the lease at once if more slots were released, since no member delivers their
    /// messages until that save.
    async fn save_released_slots(&mut self) {
        let released_slots = self.shared.schedule.lock().released_slots();
        if released_slots
            .iter()
            .all(|slot| self.released_slots.contains(slot))
        {
            return;
        }
        // An error can be ignored here, since the lease reports a failed write and repeats it.
        if self.shared.lease.flush().await.is_ok() {
            let subscription = &self.shared.name;
            tracing::debug!(%subscription, slots = released_slots.len(), "gave slots back");
            self.released_slots = released_slots;
            self.changes.announce().await;
        }
    }

    /// The assignment, if another member holds the coordinator's lease.
    async fn read_assignment(&mut self) -> Result<Option<SubscriptionState>, CoreError> {
        let SlotOwner {
            lake,
            name,
            options,
            ..
        } = &*self.shared;
        let object = cursor_object(lake, name);
        let Some((record, version)) = object
            .read()
            .await?
            .filter(|(record, _)| record.holder.is_some())
        else {
            self.watch = Watch::from_free_lease();
            return Ok(None);
        };
        self.shared.term.set_shortest_read(record.duration());
        let time_left = self.watch.time_left(&object, &record, &version).await?;
        if time_left == Some(Duration::ZERO) {
            return Ok(None);
        }
        SubscriptionState::of_type(Some(&record), lake, name, options).map(Some)
    }

    /// Becomes the coordinator.
    async fn take_over(&mut self) -> Result<Coordinator, CoreError> {
        let SlotOwner {
            lake,
            name,
            options,
            ..
        } = &*self.shared;
        let next = |before: Option<&_>| {
            if self.has_joined {
                SubscriptionState::refuse_deleted(before, lake, name)?;
            }
            SubscriptionState::of_type(before, lake, name, options)
        };
        let object = cursor_object(lake, name);
        let taken = object
            .take(&mut self.watch, &holder(self.id), options.lease, next)
            .await?;
        self.changes.members_changed();
        Ok(Coordinator::new(taken, &self.shared))
    }
}

/// Reads a member's lease, and updates `watch` with the result.
async fn look_at_member(
    lake: &Lake,
    name: &SubscriptionName,
    id: Uuid,
    mut watch: Watch,
) -> Result<(Uuid, Watch), CoreError> {
    let object = member_object(lake, name, id);
    if let Some((record, version)) = object.read().await?
        && record.holder.is_some()
    {
        watch.time_left(&object, &record, &version).await?;
    }
    Ok((id, watch))
}
