//! Consumers that share a subscription, its members.
//!
//! Each member has an object of its own: a lease with the cursors of the slots that it owns. One member is the coordinator.
//! It holds the lease of the subscription's `cursor.json` and writes the assignment there, which says who owns which slot.
//! To move a slot, it names the next owner. The old owner stops dispatching the slot's messages and gives it back when none
//! is pending; then the next owner gets it. A member that doesn't renew its lease loses its slots, but only after a write
//! of its object has made sure that it saves nothing more.
//!
//! A member that joins and finds expired leases waits until they are renewed or their slots have moved. Otherwise a worker
//! that ends when no message comes would leave before that, and so would each worker after it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::try_join_all;
use object_store::ObjectStoreExt;
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use uuid::Uuid;

use super::changes::{Changes, POLLS_PER_LEASE};
use super::owner::Owner as SubscriptionHandle;
use crate::consume::consumer::Consumer;
use crate::error::CoreError;
use crate::lease::{Lease, POLL, RENEWALS, Watch};
use crate::log::lake::Lake;
use crate::log::subscription_keys::{CURSOR, SubscriptionName};
use crate::storage::StoreError;
use crate::subscription::directory::{cursor_object, holder, member_ids, member_object, register};
use crate::subscription::slot::Slot;
use crate::subscription::state::{AgeAndIdle, SlotRecord, State};
use crate::subscription::{SubscriptionOptions, SubscriptionType};
use crate::table::open::open_if_there;

impl SubscriptionOptions {
    /// PUTs, GETs and LISTs a second for the state of a subscription with so many consumers, while messages come. They don't
    /// depend on the number of messages.
    pub(crate) fn requests_a_second(&self, consumers: u16) -> [f64; 3] {
        let consumers = f64::from(consumers);
        let [lease, ack, poll] = [self.lease, self.ack_interval, POLL].map(|time| time.as_secs_f64());
        let (renewals, looks) = (f64::from(RENEWALS) / lease, f64::from(POLLS_PER_LEASE) / lease);
        let saves = renewals.max(1.0 / ack);
        match self.subscription_type {
            SubscriptionType::Exclusive => [saves, 0.0, 0.0],
            // Standbys read the lease.
            SubscriptionType::Failover => [saves, renewals.max(1.0 / poll) * (consumers - 1.0), 0.0],
            // The coordinator reads the objects of all members, the others the assignment, and all the change marker.
            SubscriptionType::Shared | SubscriptionType::KeyShared => {
                let gets = looks * (2.0 * consumers - 1.0) + consumers / poll;
                [saves * consumers + renewals, gets, 1.0 / lease]
            }
        }
    }
}

/// A consumer's membership, kept up by a task.
#[derive(Debug)]
pub(in crate::subscription) struct Membership {
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
    /// Closes once no expired lease keeps messages from this member.
    settled: oneshot::Receiver<()>,
}

impl Membership {
    /// Joins with a consumer's own object, which must exist. When this returns, it is saved where the subscription begins.
    pub(crate) async fn join(shared: &Arc<SubscriptionHandle>, id: Uuid) -> Result<Self, CoreError> {
        let ((stop, stopped), (settling, settled)) = (oneshot::channel(), oneshot::channel());
        let mut member = MemberTask {
            id,
            shared: shared.clone(),
            watch: Watch::default(),
            member_watches: BTreeMap::new(),
            settling: Some(settling),
            changes: Changes::new(shared),
            named: Vec::new(),
            given_back: Vec::new(),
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
        member.changes.announce().await;
        shared.slots.lock().ended = assignment.ended.for_new_consumer();
        member.has_joined = true;
        Ok(Self { stop, task: tokio::spawn(member.run(stopped)), settled })
    }

    /// Waits until the leases that had expired before this member joined are renewed or taken over. Call it once.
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
    shared: Arc<SubscriptionHandle>,
    /// How long the coordinator's lease hasn't changed.
    watch: Watch,
    /// The same for the members' leases, while this member settles or coordinates.
    member_watches: BTreeMap<Uuid, Watch>,
    /// Dropping it ends [`Membership::settle`].
    settling: Option<oneshot::Sender<()>>,
    changes: Changes,
    /// The members that the last assignment named, slot by slot.
    named: Vec<Uuid>,
    /// What the other members were last told that this one has given back.
    given_back: Vec<(Slot, u64)>,
    /// If this member is the coordinator.
    coordinator: Option<Coordinator>,
    /// Only a member that joins may create the subscription.
    has_joined: bool,
}

impl MemberTask {
    async fn run(mut self, mut stopped: oneshot::Receiver<()>) {
        let mut failing_since = None;
        loop {
            let is_urgent = self.settling.is_some() || self.shared.slots.lock().is_handing_over();
            tokio::select! {
                biased;
                _ = &mut stopped => break,
                () = self.changes.wait(is_urgent) => {}
            }
            let failed_since = failing_since.take();
            match self.follow().await {
                // Another member became the coordinator.
                Ok(_) | Err(CoreError::LeaseHeld { .. }) => {}
                Err(CoreError::Superseded { .. }) => self.coordinator = None,
                Err(CoreError::Missing { .. } | CoreError::MadeAnew { .. }) => {
                    self.shared.lease.deleted();
                    break;
                }
                // Requests were retried already. A coordinator that went on would keep others from taking over.
                Err(error)
                    if failed_since
                        .is_some_and(|since: Instant| since.elapsed() >= self.shared.options.lease) =>
                {
                    let key = self.shared.name.object_key(&self.shared.lake, CURSOR);
                    let _ = self.shared.failure.set(match error {
                        error if error.is_lease_error() => error,
                        error => CoreError::LeaseStore {
                            key,
                            error: StoreError::new(error.cause(), error.to_string()),
                        },
                    });
                    break;
                }
                Err(error) => {
                    tracing::warn!("subscription {}: {error}", self.shared.name);
                    failing_since = failed_since.or(Some(Instant::now()));
                }
            }
        }
        self.end().await;
    }

    /// Lets another member coordinate.
    async fn end(self) {
        if let Some(Coordinator { lease, .. }) = self.coordinator {
            lease.release().await;
        }
    }

    /// Follows the current assignment, which it updates first if it is the coordinator or there is none.
    async fn follow(&mut self) -> Result<State, CoreError> {
        let of_another = match &self.coordinator {
            Some(_) => None,
            None => self.read_assignment().await?,
        };
        let assignment = match of_another {
            Some(assignment) => assignment,
            None => {
                let mut coordinator = match self.coordinator.take() {
                    Some(coordinator) => coordinator,
                    None => self.take_over().await?,
                };
                let updated = coordinator
                    .update_assignment(&self.shared, &mut self.changes, &mut self.member_watches)
                    .await;
                self.coordinator = Some(coordinator);
                updated?
            }
        };
        if self.shared.slots.lock().follow(&assignment, self.id) {
            self.shared.changed.notify_one();
        }
        let named: Vec<_> = assignment.members().collect();
        if std::mem::replace(&mut self.named, named) != self.named {
            self.changes.assignment_changed();
        }
        self.give_back().await;
        if self.settling.is_some() && !self.finds_expired_leases().await? {
            self.settling = None;
        }
        if self.settling.is_none() && self.coordinator.is_none() {
            // A later look would take any change since now for a fresh renewal.
            self.member_watches.clear();
        }
        Ok(assignment)
    }

    /// Whether the lease of the coordinator, or of a member that the assignment names, seems to have expired.
    async fn finds_expired_leases(&mut self) -> Result<bool, CoreError> {
        let (lake, name, watches) = (&self.shared.lake, &self.shared.name, &mut self.member_watches);
        let others: BTreeSet<_> = self.named.iter().copied().filter(|id| *id != self.id).collect();
        // A coordinator has just read all members.
        if self.coordinator.is_none() {
            let mut looks = Vec::new();
            for &id in &others {
                if watches.get(&id).is_none_or(Watch::seems_expired) {
                    looks.push(look_at_member(lake, name, id, watches.get(&id).cloned().unwrap_or_default()));
                }
            }
            watches.extend(try_join_all(looks).await?);
            if self.watch.seems_expired() {
                return Ok(true);
            }
        }
        Ok(others.iter().filter_map(|id| watches.get(id)).any(Watch::seems_expired))
    }

    /// Saves slots as given back at once, since nobody delivers their messages until then.
    async fn give_back(&mut self) {
        let given_back = self.shared.slots.lock().given_back();
        // The lease reports a write that fails, and repeats it.
        if given_back.iter().any(|slot| !self.given_back.contains(slot))
            && self.shared.lease.flush().await.is_ok()
        {
            self.given_back = given_back;
            self.changes.announce().await;
        }
    }

    /// The assignment, if another member holds the coordinator's lease.
    async fn read_assignment(&mut self) -> Result<Option<State>, CoreError> {
        let SubscriptionHandle { lake, name, options, .. } = &*self.shared;
        let object = cursor_object(lake, name);
        let Some((record, version)) = object.read().await?.filter(|(record, _)| record.holder.is_some())
        else {
            self.watch = Watch::from_free_lease();
            return Ok(None);
        };
        let is_held = self.watch.time_left(&object, &record, &version).await? != Some(Duration::ZERO);
        is_held.then(|| State::of_type(Some(&record), lake, name, options)).transpose()
    }

    /// Becomes the coordinator.
    async fn take_over(&mut self) -> Result<Coordinator, CoreError> {
        let SubscriptionHandle { lake, name, options, .. } = &*self.shared;
        let next = |before: Option<&_>| {
            if self.has_joined {
                State::refuse_deleted(before, lake, name)?;
            }
            State::of_type(before, lake, name, options)
        };
        let object = cursor_object(lake, name);
        let taken = object.take(&mut self.watch, &holder(self.id), options.lease, next).await?;
        if self.has_joined {
            // The coordinator before may have been of an earlier release.
            register(lake, name).await?;
        }
        self.changes.members_changed();
        let assignment = Arc::new(Mutex::new(taken.state().clone()));
        let (kept, slots, lake) = (assignment.clone(), self.shared.slots.clone(), lake.clone());
        let reading = options.consumer.reading.clone();
        let lease = taken.keep(options.lease, move || {
            let (own, mut assignment) = (slots.lock().ended, kept.lock().clone());
            assignment.has_rows |= slots.lock().has_rows;
            // A member that is joining hasn't counted any ends yet.
            State { ended: own.max(assignment.ended), ..assignment }.in_table(&lake, &reading)
        });
        Ok(Coordinator {
            lease: lease.released_on_drop(),
            assignment,
            is_written: true,
            members: BTreeMap::new(),
        })
    }
}

/// Updates the watch of a member's lease.
async fn look_at_member(
    lake: &Lake,
    name: &SubscriptionName,
    id: Uuid,
    mut watch: Watch,
) -> Result<(Uuid, Watch), CoreError> {
    let object = member_object(lake, name, id);
    if let Some((record, version)) = object.read().await?.filter(|(record, _)| record.holder.is_some()) {
        watch.time_left(&object, &record, &version).await?;
    }
    Ok((id, watch))
}

/// What the coordinator knows.
struct Coordinator {
    lease: Lease,
    assignment: Arc<Mutex<State>>,
    /// Whether the assignment is saved.
    is_written: bool,
    members: BTreeMap<Uuid, MemberHistory>,
}

/// What the coordinator remembers of a member.
#[derive(Default)]
struct MemberHistory {
    age_and_idle_ms: AgeAndIdle,
    weight: Option<f64>,
}

/// A member as the coordinator read it.
#[derive(Clone, Debug)]
pub(super) struct MemberState {
    pub state: State,
    /// Whether it left, or stopped renewing its lease.
    pub is_gone: bool,
    /// Its share of the slots, relative to others.
    pub weight: f64,
}

/// A member with work for more than this share of its time may be too slow.
const BUSY: f64 = 0.95;
/// A member with work for less than this share can take more.
const HAS_TIME: f64 = 0.8;
/// The shortest time to judge that by.
const JUDGED_MS: u64 = 1_000;
/// How much a member's weight may grow at a time.
const MOST_MORE: f64 = 2.0;
const LEAST_WEIGHT: f64 = 1.0 / 64.0;

impl Coordinator {
    /// Updates the assignment, and returns it only after it is saved: a member must not follow one that others never see.
    async fn update_assignment(
        &mut self,
        shared: &SubscriptionHandle,
        changes: &mut Changes,
        watches: &mut BTreeMap<Uuid, Watch>,
    ) -> Result<State, CoreError> {
        let SubscriptionHandle { lake, name, options, .. } = shared;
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
            assignment.slots = State::beginning_at(options.subscription_type, opened.first_position()).slots;
        }
        if lake.table_id().is_none() && members.values().any(|member| member.state.table.is_some()) {
            // Their positions must not be saved without the table.
            open_if_there(lake).await?;
        }
        assignment.has_rows |= members.values().any(|member| member.state.has_rows);
        assign(&mut assignment, &members);
        if assignment != before || !self.is_written {
            *self.assignment.lock() = assignment.clone();
            self.is_written = false;
            self.lease.flush().await?;
            self.is_written = true;
            // A member that was killed couldn't say that it is gone.
            if before.members().any(|id| members.get(&id).is_some_and(|member| member.is_gone)) {
                changes.announce().await;
            }
        }
        for (id, _) in members.iter().filter(|(_, member)| member.is_gone) {
            // Not after the lease has run out: the next coordinator may need these objects.
            if self.lease.is_held() && assignment.slots.values().all(|slot| slot.owner != Some(*id)) {
                let key = name.member_key(lake, *id);
                if let Err(error) = lake.store().objects().delete(&key).await {
                    tracing::debug!("{key} could not be deleted: {error}");
                }
                self.members.remove(id);
            }
        }
        Ok(assignment)
    }

    /// Reads all members that are known. Each owner of a slot is among them.
    async fn read_members(
        &mut self,
        lake: &Lake,
        name: &SubscriptionName,
        assignment: &State,
        watches: &mut BTreeMap<Uuid, Watch>,
    ) -> Result<BTreeMap<Uuid, MemberState>, CoreError> {
        let mut members = BTreeMap::new();
        for id in self.members.keys().copied().chain(assignment.members()).collect::<BTreeSet<_>>() {
            let object = member_object(lake, name, id);
            let found = match assignment.slots.values().any(|slot| slot.owner == Some(id)) {
                true => Some(object.read_or_fence(State::default()).await?),
                false => object.read().await?,
            };
            let Some((record, version)) = found else {
                // Until a listing shows it again.
                self.members.remove(&id);
                continue;
            };
            let (known, watch) = (self.members.entry(id).or_default(), watches.entry(id).or_default());
            let mut is_gone = record.holder.is_none();
            let state = record.state.clone();
            if !is_gone && watch.time_left(&object, &record, &version).await? == Some(Duration::ZERO) {
                tracing::warn!(
                    "subscription {name}: {} doesn't renew its lease and loses its messages",
                    record.holder()
                );
                // If it renews the lease just now, the conditional PUT fails and it stays.
                is_gone = object.fence_holder(record, version).await?;
            }
            members.insert(id, MemberState { state, is_gone, weight: known.weight.unwrap_or(1.0) });
        }
        self.weigh(&mut members);
        Ok(members)
    }

    /// Weighs members of a `shared` subscription: if one has no time left, others get more slots, in proportion to their
    /// idle time.
    fn weigh(&mut self, members: &mut BTreeMap<Uuid, MemberState>) {
        let mut busy = BTreeMap::new();
        for (id, member) in members.iter().filter(|(_, member)| !member.is_gone) {
            let AgeAndIdle(age_ms, idle_ms) = member.state.age_and_idle_ms.unwrap_or_default();
            let Some(known) = self.members.get(id) else { continue };
            let passed_ms = age_ms.saturating_sub(known.age_and_idle_ms.0);
            if passed_ms < JUDGED_MS || member.state.subscription_type != SubscriptionType::Shared {
                return;
            }
            let idle = idle_ms.saturating_sub(known.age_and_idle_ms.1) as f64 / passed_ms as f64;
            busy.insert(*id, 1.0 - idle);
        }
        let is_uneven =
            busy.values().any(|share| *share > BUSY) && busy.values().any(|share| *share < HAS_TIME);
        let more = |share: f64| if is_uneven { (1.0 / share).clamp(1.0, MOST_MORE) } else { 1.0 };
        let weights = busy.iter().map(|(id, share)| members[id].weight * more(*share));
        let mean = weights.clone().sum::<f64>() / busy.len().max(1) as f64;
        let weights: Vec<_> = busy.keys().copied().zip(weights.map(|weight| weight / mean)).collect();
        for (id, weight) in weights {
            if let (Some(known), Some(member)) = (self.members.get_mut(&id), members.get_mut(&id)) {
                member.weight = weight.max(LEAST_WEIGHT);
                known.weight = Some(member.weight);
                known.age_and_idle_ms = member.state.age_and_idle_ms.unwrap_or_default();
            }
        }
    }
}

/// Assigns every slot to a living member, and moves as few as possible to give all their shares.
pub(super) fn assign(assignment: &mut State, members: &BTreeMap<Uuid, MemberState>) {
    let is_there = |id: &Uuid| members.get(id).is_some_and(|member| !member.is_gone);
    for (slot, record) in &mut assignment.slots {
        record.next_owner = record.next_owner.filter(is_there);
        let Some(owner) = record.owner else { continue };
        let of_owner = members.get(&owner).and_then(|member| member.state.slots.get(slot));
        let of_owner = of_owner.filter(|newer| newer.generation == record.generation);
        if !is_there(&owner) || of_owner.is_some_and(|newer| newer.owner.is_none()) {
            record.owner = None;
            // If it hasn't saved anything of the slot yet, it may still have delivered messages.
            record.was_left = match of_owner {
                Some(newer) => newer.owner.is_some(),
                // Without a record of its own, it has not seen to a crash of the owner before either.
                None => record.was_left || members.get(&owner).is_none_or(|member| !member.state.is_closed),
            };
            if let Some(newer) = of_owner {
                (record.cursor, record.suspected_until) = (newer.cursor.clone(), newer.suspected_until);
            }
        }
    }
    let mut missing = shares(assignment, members);
    // Higher than that of any slot, so that the generation alone tells which of two owners came later.
    let generation = assignment.slots.values().map(|slot| slot.generation).max().unwrap_or(0) + 1;
    // Neighbouring slots go to the same member: successive files are spread over distant slots.
    let mut last = None;
    let mut neediest = |missing: &BTreeMap<Uuid, i64>| {
        let lacks_more = last.and_then(|id| missing.get_key_value(&id)).filter(|(_, missing)| **missing > 0);
        let (id, missing) = lacks_more.or_else(|| missing.iter().max_by_key(|(_, missing)| **missing))?;
        last = Some(*id);
        Some((*id, *missing))
    };
    for record in assignment.slots.values_mut().filter(|record| record.owner.is_none()) {
        let Some((neediest, _)) = neediest(&missing) else { return };
        let owner = record.next_owner.take().unwrap_or_else(|| {
            missing.entry(neediest).and_modify(|missing| *missing -= 1);
            neediest
        });
        (record.owner, record.generation) = (Some(owner), generation);
    }
    for record in assignment.slots.values_mut().filter(|record| record.next_owner.is_none()) {
        let Some((neediest, wanted)) = neediest(&missing) else { return };
        let Some(owner) = record.owner.filter(|owner| missing.get(owner).is_some_and(|missing| *missing < 0))
        else {
            continue;
        };
        if wanted > 0 {
            record.next_owner = Some(neediest);
            missing.entry(neediest).and_modify(|missing| *missing -= 1);
            missing.entry(owner).and_modify(|missing| *missing += 1);
        }
    }
}

/// How many slots each member lacks; negative if it has too many.
fn shares(assignment: &State, members: &BTreeMap<Uuid, MemberState>) -> BTreeMap<Uuid, i64> {
    let there: Vec<_> = members.iter().filter(|(_, member)| !member.is_gone).collect();
    let weight: f64 = there.iter().map(|(_, member)| member.weight).sum();
    let slots = assignment.slots.len();
    let has = |id: &Uuid| {
        let is_its = |record: &&SlotRecord| record.next_owner.or(record.owner).as_ref() == Some(id);
        assignment.slots.values().filter(is_its).count() as i64
    };
    let exact = |member: &MemberState| slots as f64 * member.weight / weight;
    let mut shares: Vec<_> = there
        .iter()
        .map(|(id, member)| (**id, exact(member).floor() as i64, exact(member).fract(), has(id)))
        .collect();
    // The remaining slots go to the largest remainders; between equals, to members that have more already.
    let left = slots as i64 - shares.iter().map(|share| share.1).sum::<i64>();
    shares.sort_by(|a, b| b.2.total_cmp(&a.2).then(b.3.cmp(&a.3)));
    shares.iter_mut().take(left.max(0) as usize).for_each(|share| share.1 += 1);
    shares.into_iter().map(|(id, share, _, has)| (id, share - has)).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// Members that do as they are told at once, with all that was sent acknowledged.
    #[derive(Default)]
    struct Members(BTreeMap<Uuid, MemberState>);

    impl Members {
        fn join(&mut self, number: u8) {
            let state = State { subscription_type: SubscriptionType::KeyShared, ..State::default() };
            let id = Uuid::from_u128(number.into());
            self.0.entry(id).or_insert(MemberState { state, is_gone: false, weight: 1.0 });
        }

        /// What they have by now; those in `slow` have yet to see the assignment.
        fn follow(&mut self, assignment: &State, slow: &[u8]) {
            for (id, member) in self.0.iter_mut().filter(|(_, member)| !member.is_gone) {
                if slow.iter().any(|number| Uuid::from_u128((*number).into()) == *id) {
                    continue;
                }
                for (slot, record) in &assignment.slots {
                    if record.owner == Some(*id) {
                        let owner = record.next_owner.is_none().then_some(*id);
                        let record = SlotRecord { owner, next_owner: None, ..record.clone() };
                        member.state.slots.insert(*slot, record);
                    } else if member
                        .state
                        .slots
                        .get(slot)
                        .is_some_and(|own| own.generation < record.generation)
                    {
                        member.state.slots.remove(slot);
                    }
                }
            }
        }

        fn counts(&self, assignment: &State) -> Vec<usize> {
            let there = self.0.iter().filter(|(_, member)| !member.is_gone);
            there
                .map(|(id, _)| assignment.slots.values().filter(|slot| slot.owner == Some(*id)).count())
                .collect()
        }
    }

    proptest! {
        /// Whoever joins and leaves, no two members deliver messages of one slot, and all get their share in the end.
        #[test]
        fn a_slot_has_one_owner_at_a_time(steps in proptest::collection::vec((0u8..6, 0u8..6, any::<bool>()), 1..30)) {
            let mut assignment = State::beginning_at(SubscriptionType::KeyShared, Default::default());
            let mut members = Members::default();
            members.join(9);
            for (number, slow, joins) in steps {
                match joins {
                    true => members.join(number),
                    false => {
                        if let Some(member) = members.0.get_mut(&Uuid::from_u128(number.into())) {
                            member.is_gone = true;
                        }
                    }
                }
                assign(&mut assignment, &members.0);
                members.0.retain(|_, member| !member.is_gone);
                members.follow(&assignment, &[slow]);
                for (slot, record) in &assignment.slots {
                    prop_assert!(record.owner.is_some(), "slot {slot} is nobody's");
                    let delivering = members.0.values().filter(|member| {
                        member.state.slots.get(slot).is_some_and(|own| own.owner.is_some())
                    });
                    prop_assert!(delivering.count() <= 1, "slot {slot}");
                }
            }
            for _ in 0..4 {
                assign(&mut assignment, &members.0);
                members.follow(&assignment, &[]);
            }
            let counts = members.counts(&assignment);
            prop_assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1, "{counts:?}");
        }
    }

    /// It may end before it has followed its last assignment.
    #[test]
    fn a_member_that_closed_has_not_crashed_over_slots_that_it_never_took() {
        for is_closed in [true, false] {
            let mut assignment = State::beginning_at(SubscriptionType::KeyShared, Default::default());
            let mut members = Members::default();
            members.join(1);
            assign(&mut assignment, &members.0);
            members.join(2);
            let gone = members.0.values_mut().next().unwrap();
            (gone.is_gone, gone.state.is_closed) = (true, is_closed);
            assign(&mut assignment, &members.0);
            assert!(assignment.slots.values().all(|slot| slot.was_left != is_closed));
        }
    }

    #[test]
    fn a_slower_member_gets_less() {
        let mut assignment = State::beginning_at(SubscriptionType::Shared, Default::default());
        let mut members = Members::default();
        (0..4).for_each(|number| members.join(number));
        members.0.values_mut().next().unwrap().weight = 0.1;
        for _ in 0..3 {
            assign(&mut assignment, &members.0);
            members.follow(&assignment, &[]);
        }
        assert_eq!(members.counts(&assignment), [2, 21, 21, 20]);
    }
}
