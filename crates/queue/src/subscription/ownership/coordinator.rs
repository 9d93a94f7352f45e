//! The member that holds the lease of the subscription's cursor. It reads all members, expels those
//! that don't renew their leases, and saves the [assignment](super::assignment).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join;
use object_store::ObjectStoreExt;
use parking_lot::Mutex;
use uuid::Uuid;

use super::assignment::{MemberState, assign};
use super::changes::ChangeWatcher;
use super::owner::SlotOwner;
use crate::consume::consumer::Consumer;
use crate::error::CoreError;
use crate::lease::{Lease, Taken, Watch};
use crate::subscription::SubscriptionType;
use crate::subscription::directory::{member_ids, member_object};
use crate::subscription::known_commit::KnownCommit;
use crate::subscription::state::{AgeAndIdle, SubscriptionState};
use crate::table::open::open_if_there;

/// The state of the member that assigns the slots.
pub(super) struct Coordinator {
    lease: Lease,
    assignment: Arc<Mutex<SubscriptionState>>,
    /// Whether the assignment is saved.
    is_saved: bool,
    members: BTreeMap<Uuid, MemberHistory>,
}

/// A member's load counters and weight, as of the last update of the weights.
#[derive(Default)]
struct MemberHistory {
    age_and_idle_ms: AgeAndIdle,
    weight: Option<f64>,
}

/// A member whose utilization is above this threshold may be overloaded.
const HIGH_UTILIZATION: f64 = 0.95;
/// A member whose utilization is below this threshold can take more slots.
const LOW_UTILIZATION: f64 = 0.8;
/// The shortest period over which a member's utilization is measured.
const MIN_SAMPLE_MS: u64 = 1_000;
/// The largest factor by which a member's weight grows in one update.
const MAX_GROWTH: f64 = 2.0;
/// The lowest weight of a member, where the mean weight is 1.
const MIN_WEIGHT: f64 = 1.0 / 64.0;

impl Coordinator {
    /// Starts coordinating. The cursor's lease is renewed in the background, and each renewal saves
    /// the current assignment.
    pub(super) fn new(taken: Taken<SubscriptionState>, owner: &SlotOwner) -> Self {
        let assignment = Arc::new(Mutex::new(taken.state().clone()));
        let state = state_to_save(assignment.clone(), owner);
        let term = owner.term.clone();
        let lease = taken.keep_for(move || term.of_group(), owner.options.lease, state);
        Self {
            lease: lease.released_on_drop(),
            assignment,
            is_saved: true,
            members: BTreeMap::new(),
        }
    }

    /// Releases the cursor's lease, so that another member can coordinate.
    pub(super) async fn resign(self) {
        self.lease.release().await;
    }

    /// Updates the assignment, and returns it only after it is saved. A member must not follow an
    /// assignment that the other members may never see.
    pub(super) async fn update_assignment(
        &mut self,
        owner: &SlotOwner,
        changes: &mut ChangeWatcher,
        watches: &mut BTreeMap<Uuid, Watch>,
    ) -> Result<SubscriptionState, CoreError> {
        let SlotOwner { lake, name, .. } = owner;
        if let Some(over) = self.lease.is_over() {
            return Err(over);
        }

        let before = self.assignment.lock().clone();
        if changes.is_listing_due() {
            for id in member_ids(lake, name, &before).await? {
                self.members.entry(id).or_default();
            }
            changes.listed();
        }
        let mut members = self.read_members(owner, &before, watches).await?;
        self.update_weights(&mut members);
        watches.retain(|id, _| members.contains_key(id));

        let assignment = next_assignment(owner, &before, &members).await?;
        let mut has_lost_member = false;
        if assignment != before || !self.is_saved {
            self.save(&assignment).await?;
            let is_gone = |id| members.get(&id).is_some_and(|member| member.is_gone);
            has_lost_member = before.members().any(is_gone);
        }

        let deleting = self.delete_gone_members(owner, &assignment, &members);
        if has_lost_member {
            // Notify the others, since a killed member can't do so itself.
            join(changes.announce(), deleting).await;
        } else {
            deleting.await;
        }
        Ok(assignment)
    }

    /// Saves the assignment. If that fails or is cancelled, `is_saved` stays false, so that the
    /// next update retries the save.
    async fn save(&mut self, assignment: &SubscriptionState) -> Result<(), CoreError> {
        *self.assignment.lock() = assignment.clone();
        self.is_saved = false;
        self.lease.flush().await?;
        self.is_saved = true;
        Ok(())
    }

    /// Deletes the objects of the members that are gone and own no slot any more.
    async fn delete_gone_members(
        &mut self,
        owner: &SlotOwner,
        assignment: &SubscriptionState,
        members: &BTreeMap<Uuid, MemberState>,
    ) {
        let SlotOwner { lake, name, .. } = owner;
        for (id, _) in members.iter().filter(|(_, member)| member.is_gone) {
            // Delete nothing after the lease has run out: the next coordinator may need these
            // objects.
            if self.lease.is_held() && !assignment.is_owner(*id) {
                let key = name.member_key(lake, *id);
                if let Err(error) = lake.store().objects().delete(&key).await {
                    tracing::debug!("{key} could not be deleted: {error}");
                }
                self.members.remove(id);
            }
        }
    }

    /// Reads the objects of all known members, including every owner of a slot. Fences the members
    /// whose leases have expired.
    async fn read_members(
        &mut self,
        owner: &SlotOwner,
        assignment: &SubscriptionState,
        watches: &mut BTreeMap<Uuid, Watch>,
    ) -> Result<BTreeMap<Uuid, MemberState>, CoreError> {
        let SlotOwner { lake, name, .. } = owner;
        let mut ids: BTreeSet<Uuid> = self.members.keys().copied().collect();
        ids.extend(assignment.members());

        let mut members = BTreeMap::new();
        let mut shortest_lease = Duration::MAX;
        for id in ids {
            let object = member_object(lake, name, id);
            // A 404 may be wrong, so only a write proves that the owner of a slot is gone.
            let found = if assignment.is_owner(id) {
                Some(object.read_or_fence(SubscriptionState::default()).await?)
            } else {
                object.read().await?
            };
            let Some((record, version)) = found else {
                // Forget the member until a listing shows it again.
                self.members.remove(&id);
                continue;
            };

            let history = self.members.entry(id).or_default();
            let watch = watches.entry(id).or_default();
            let mut is_gone = record.holder.is_none();
            let state = record.state.clone();
            if !is_gone {
                shortest_lease = shortest_lease.min(record.duration());
            }
            if !is_gone
                && watch.time_left(&object, &record, &version).await? == Some(Duration::ZERO)
            {
                tracing::warn!(
                    "subscription {name}: {} doesn't renew its lease, so its messages go to other \
                     members",
                    record.holder()
                );
                // If the member has just renewed its lease, the conditional PUT fails, and the
                // member keeps its slots.
                is_gone = object.fence_holder(record, version).await?;
            }
            members.insert(
                id,
                MemberState {
                    state,
                    is_gone,
                    weight: history.weight.unwrap_or(1.0),
                },
            );
        }
        owner.term.set_shortest_read(shortest_lease);
        Ok(members)
    }

    /// Updates the weights of the members of a `shared` subscription. If one member is overloaded
    /// and another has time to spare, each member's weight grows with its idle time.
    fn update_weights(&mut self, members: &mut BTreeMap<Uuid, MemberState>) {
        let utilizations = self.utilizations(members);
        let has_overloaded = utilizations.values().any(|busy| *busy > HIGH_UTILIZATION);
        let has_underloaded = utilizations.values().any(|busy| *busy < LOW_UTILIZATION);

        let mut weights = BTreeMap::new();
        for (id, utilization) in utilizations {
            let mut weight = members[&id].weight;
            if has_overloaded && has_underloaded {
                // A member that is busy for half of its time could take twice its load.
                weight *= (1.0 / utilization).clamp(1.0, MAX_GROWTH);
            }
            weights.insert(id, weight);
        }

        // Normalize the weights to a mean of 1, and start each member's next sample period.
        let mean = weights.values().sum::<f64>() / weights.len().max(1) as f64;
        for (id, weight) in weights {
            if let Some(history) = self.members.get_mut(&id)
                && let Some(member) = members.get_mut(&id)
            {
                member.weight = (weight / mean).max(MIN_WEIGHT);
                history.weight = Some(member.weight);
                history.age_and_idle_ms = member.state.age_and_idle_ms.unwrap_or_default();
            }
        }
    }

    /// The fraction of time for which each live member was busy since the weights were last
    /// updated. The result is empty if no update is due: the subscription isn't `shared`, or some
    /// member's sample period is still too short.
    fn utilizations(&self, members: &BTreeMap<Uuid, MemberState>) -> BTreeMap<Uuid, f64> {
        let mut utilizations = BTreeMap::new();
        for (id, member) in members.iter().filter(|(_, member)| !member.is_gone) {
            let Some(history) = self.members.get(id) else {
                continue;
            };
            let AgeAndIdle(age_ms, idle_ms) = member.state.age_and_idle_ms.unwrap_or_default();
            let AgeAndIdle(last_age_ms, last_idle_ms) = history.age_and_idle_ms;
            let sample_ms = age_ms.saturating_sub(last_age_ms);
            let is_shared = member.state.subscription_type == SubscriptionType::Shared;
            if !is_shared || sample_ms < MIN_SAMPLE_MS {
                return BTreeMap::new();
            }
            let idle_fraction = idle_ms.saturating_sub(last_idle_ms) as f64 / sample_ms as f64;
            utilizations.insert(*id, 1.0 - idle_fraction);
        }
        utilizations
    }
}

/// Returns the callback through which the cursor's lease gets its state before each write. That
/// state is the current assignment, plus this member's knowledge of the table.
fn state_to_save(
    assignment: Arc<Mutex<SubscriptionState>>,
    owner: &SlotOwner,
) -> impl Fn() -> SubscriptionState + Send + use<> {
    let schedule = owner.schedule.clone();
    let lake = owner.lake.clone();
    move || {
        let locked_schedule = schedule.lock();
        let ended_streams = locked_schedule.ended;
        let reading = locked_schedule.reading();
        let mut state = assignment.lock().clone();
        drop(locked_schedule);

        // Keep the later count of ended streams, since a member that is still joining has counted
        // none.
        state.ended = ended_streams.max(state.ended);
        state.in_table(&lake, &reading)
    }
}

/// Computes the assignment that follows `before`, without saving it.
async fn next_assignment(
    owner: &SlotOwner,
    before: &SubscriptionState,
    members: &BTreeMap<Uuid, MemberState>,
) -> Result<SubscriptionState, CoreError> {
    let SlotOwner { lake, options, .. } = owner;
    let mut assignment = before.clone();
    if assignment.slots.is_empty() {
        // The subscription is new, so create its slots at the start position.
        let consumer = Consumer::open(lake, options.consumer.clone()).await?;
        if let Some(file) = consumer.rewritten() {
            file.check(lake, options.subscription_type)?;
        }
        let first = consumer.first_position();
        drop(consumer);
        let begun = SubscriptionState::beginning_at(options.subscription_type, first);
        assignment.slots = begun.slots;
        assignment.first_version = begun.first_version;
        assignment.last_commit = KnownCommit::of_position(lake, first).await?;
    }
    if lake.table_id().is_none() && members.values().any(|member| member.state.table.is_some()) {
        // Open the table to learn its id, since positions must not be saved without that id.
        open_if_there(lake).await?;
    }

    assignment.has_rows |= members.values().any(|member| member.state.has_rows);
    assign(&mut assignment, members);
    Ok(assignment)
}
