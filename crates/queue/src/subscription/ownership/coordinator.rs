//! The member that holds the lease of the subscription's cursor. It reads all members, expels those
//! that don't renew their leases, and saves the [assignment](super::assignment).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use object_store::ObjectStoreExt;
use parking_lot::Mutex;
use uuid::Uuid;

use super::assignment::{MemberState, assign};
use super::changes::Changes;
use super::owner::Owner;
use crate::consume::consumer::Consumer;
use crate::error::CoreError;
use crate::lease::{Lease, Taken, Watch};
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::subscription::SubscriptionType;
use crate::subscription::directory::{member_ids, member_object};
use crate::subscription::state::{AgeAndIdle, State};
use crate::table::open::open_if_there;

/// The state of the member that assigns the slots.
pub(super) struct Coordinator {
    lease: Lease,
    assignment: Arc<Mutex<State>>,
    /// Whether the assignment is saved.
    is_written: bool,
    members: BTreeMap<Uuid, MemberHistory>,
}

/// A member's load counters and weight, as of the last update of the weights.
#[derive(Default)]
struct MemberHistory {
    age_and_idle_ms: AgeAndIdle,
    weight: Option<f64>,
}

/// A member whose utilization is above this threshold may be overloaded.
const BUSY: f64 = 0.95;
/// A member whose utilization is below this threshold can take more slots.
const HAS_TIME: f64 = 0.8;
/// The shortest period over which a member's utilization is measured.
const JUDGED_MS: u64 = 1_000;
/// The largest factor by which a member's weight grows in one update.
const MAX_GROWTH: f64 = 2.0;
const MIN_WEIGHT: f64 = 1.0 / 64.0;

impl Coordinator {
    /// Starts coordinating. The cursor's lease is renewed in the background, and each renewal saves
    /// the current assignment.
    pub(super) fn new(taken: Taken<State>, owner: &Owner) -> Self {
        let assignment = Arc::new(Mutex::new(taken.state().clone()));
        let latest = assignment.clone();
        let schedule = owner.schedule.clone();
        let lake = owner.lake.clone();
        let reading = owner.options.consumer.reading.clone();
        let lease = taken.keep(owner.options.lease, move || {
            let (own_ends, mut state) = {
                let schedule = schedule.lock();
                (schedule.ended, latest.lock().clone())
            };
            state.has_rows |= schedule.lock().has_rows;
            // Keep the later count of ended streams, since a member that is still joining has
            // counted none.
            state.ended = own_ends.max(state.ended);
            state.in_table(&lake, &reading)
        });
        Self {
            lease: lease.released_on_drop(),
            assignment,
            is_written: true,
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
        shared: &Owner,
        changes: &mut Changes,
        watches: &mut BTreeMap<Uuid, Watch>,
    ) -> Result<State, CoreError> {
        let Owner {
            lake,
            name,
            options,
            ..
        } = shared;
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
        let members = self.read_members(lake, name, &before, watches).await?;
        watches.retain(|id, _| members.contains_key(id));

        let mut assignment = before.clone();
        if assignment.slots.is_empty() {
            let opened = Consumer::open(lake, options.consumer.clone()).await?;
            assignment.slots =
                State::beginning_at(options.subscription_type, opened.first_position()).slots;
        }
        if lake.table_id().is_none() && members.values().any(|member| member.state.table.is_some())
        {
            // Open the table to learn its id, since positions must not be saved without that id.
            open_if_there(lake).await?;
        }
        assignment.has_rows |= members.values().any(|member| member.state.has_rows);
        assign(&mut assignment, &members);

        if assignment != before || !self.is_written {
            *self.assignment.lock() = assignment.clone();
            self.is_written = false;
            self.lease.flush().await?;
            self.is_written = true;
            // If a member is gone, notify the others. A member that was killed couldn't do so
            // itself.
            if before
                .members()
                .any(|id| members.get(&id).is_some_and(|member| member.is_gone))
            {
                changes.announce().await;
            }
        }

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
        Ok(assignment)
    }

    /// Reads the objects of all known members, including every owner of a slot. Fences the members
    /// whose leases have expired, and updates the weights.
    async fn read_members(
        &mut self,
        lake: &Lake,
        name: &SubscriptionName,
        assignment: &State,
        watches: &mut BTreeMap<Uuid, Watch>,
    ) -> Result<BTreeMap<Uuid, MemberState>, CoreError> {
        let mut ids: BTreeSet<Uuid> = self.members.keys().copied().collect();
        ids.extend(assignment.members());

        let mut members = BTreeMap::new();
        for id in ids {
            let object = member_object(lake, name, id);
            // A 404 may be wrong, so only a write proves that the owner of a slot is gone.
            let found = if assignment.is_owner(id) {
                Some(object.read_or_fence(State::default()).await?)
            } else {
                object.read().await?
            };
            let Some((record, version)) = found else {
                // Forget the member until a listing shows it again.
                self.members.remove(&id);
                continue;
            };

            let known = self.members.entry(id).or_default();
            let watch = watches.entry(id).or_default();
            let mut is_gone = record.holder.is_none();
            let state = record.state.clone();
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
                    weight: known.weight.unwrap_or(1.0),
                },
            );
        }
        self.weigh(&mut members);
        Ok(members)
    }

    /// Updates the weights of the members of a `shared` subscription. If one member is overloaded
    /// and another has time to spare, each member's weight grows with its idle time.
    fn weigh(&mut self, members: &mut BTreeMap<Uuid, MemberState>) {
        let mut busy = BTreeMap::new();
        for (id, member) in members.iter().filter(|(_, member)| !member.is_gone) {
            let AgeAndIdle(age_ms, idle_ms) = member.state.age_and_idle_ms.unwrap_or_default();
            let Some(known) = self.members.get(id) else {
                continue;
            };
            let AgeAndIdle(last_age_ms, last_idle_ms) = known.age_and_idle_ms;
            let passed_ms = age_ms.saturating_sub(last_age_ms);
            if passed_ms < JUDGED_MS || member.state.subscription_type != SubscriptionType::Shared {
                return;
            }
            let idle = idle_ms.saturating_sub(last_idle_ms) as f64 / passed_ms as f64;
            busy.insert(*id, 1.0 - idle);
        }

        let is_uneven = busy.values().any(|share| *share > BUSY)
            && busy.values().any(|share| *share < HAS_TIME);
        let mut weights = BTreeMap::new();
        for (id, share) in busy {
            let mut weight = members[&id].weight;
            if is_uneven {
                weight *= (1.0 / share).clamp(1.0, MAX_GROWTH);
            }
            weights.insert(id, weight);
        }

        let mean = weights.values().sum::<f64>() / weights.len().max(1) as f64;
        for (id, weight) in weights {
            if let (Some(known), Some(member)) = (self.members.get_mut(&id), members.get_mut(&id)) {
                member.weight = (weight / mean).max(MIN_WEIGHT);
                known.weight = Some(member.weight);
                known.age_and_idle_ms = member.state.age_and_idle_ms.unwrap_or_default();
            }
        }
    }
}
