//! Decides which member owns which slot. Sends no requests.

use std::collections::BTreeMap;

use uuid::Uuid;

use crate::subscription::state::SubscriptionState;

/// A member's state, as the coordinator last read it.
#[derive(Clone, Debug)]
pub(super) struct MemberState {
    pub state: SubscriptionState,
    /// Whether the member left, or stopped renewing its lease.
    pub is_gone: bool,
    /// The member's share of the slots, relative to others.
    pub weight: f64,
}

/// Assigns every slot to a living member. Moves as few slots as are needed to give each member its
/// share.
pub(super) fn assign(assignment: &mut SubscriptionState, members: &BTreeMap<Uuid, MemberState>) {
    free_slots(assignment, members);
    let mut balance = SlotBalance {
        missing: missing_slots(assignment, members),
        last: None,
    };
    let generation = unused_generation(assignment, members);
    assign_free_slots(assignment, &mut balance, generation);
    name_next_owners(assignment, &mut balance);
}

/// A generation that is higher than that of any slot, so that the generation alone tells which of
/// two owners came later.
///
/// The members' slots count too. A backup may have copied a member later than the assignment and
/// the log. With the same generation again, its cursors would be believed, and skip new messages.
fn unused_generation(assignment: &SubscriptionState, members: &BTreeMap<Uuid, MemberState>) -> u64 {
    let of_members = members
        .values()
        .map(|member| member.state.next_generation());
    of_members.fold(assignment.next_generation(), u64::max)
}

/// Frees the slots whose owners are gone or have given them back, and copies those owners' latest
/// cursors into the assignment.
fn free_slots(assignment: &mut SubscriptionState, members: &BTreeMap<Uuid, MemberState>) {
    let is_there = |id: &Uuid| members.get(id).is_some_and(|member| !member.is_gone);
    let mut sources = Vec::new();
    for (slot, record) in &mut assignment.slots {
        record.next_owner = record.next_owner.filter(is_there);
        let Some(owner) = record.owner else { continue };
        let of_owner = members
            .get(&owner)
            .and_then(|member| member.state.slots.get(slot));
        let of_owner = of_owner.filter(|newer| newer.generation == record.generation);
        if !is_there(&owner) || of_owner.is_some_and(|newer| newer.owner.is_none()) {
            record.owner = None;
            // An owner that is gone without giving the slot back counts as crashed. This holds even
            // if it saved no record of the slot, since it may still have delivered messages. The
            // exception is an owner that closed cleanly.
            record.follows_crash = match of_owner {
                Some(newer) => newer.owner.is_some(),
                // If the owner has saved no record, a crash of its predecessor still counts too.
                None => {
                    let has_closed = members
                        .get(&owner)
                        .is_some_and(|member| member.state.is_closed);
                    record.follows_crash || !has_closed
                }
            };
            if let Some(newer) = of_owner {
                sources.push(&members[&owner].state);
                record.cursor = newer.cursor.clone();
                record.suspected_until = newer.suspected_until;
            }
        }
    }
    for owner in sources {
        assignment.add_commits(owner.last_commit, owner.acknowledged_commit());
    }
}

/// Gives each free slot to its next owner, or else to a member that lacks slots.
fn assign_free_slots(
    assignment: &mut SubscriptionState,
    balance: &mut SlotBalance,
    generation: u64,
) {
    for record in assignment.slots.values_mut() {
        if record.owner.is_some() {
            continue;
        }
        let Some(recipient) = balance.next_recipient() else {
            return;
        };
        if let Some(next_owner) = record.next_owner.take() {
            record.owner = Some(next_owner);
        } else {
            record.owner = Some(recipient);
            balance.add_slots(recipient, 1);
        }
        record.generation = generation;
    }
}

/// Begins to move slots from the members that have too many to those that lack some.
fn name_next_owners(assignment: &mut SubscriptionState, balance: &mut SlotBalance) {
    for record in assignment.slots.values_mut() {
        if record.next_owner.is_some() {
            continue;
        }
        let Some(recipient) = balance.next_recipient() else {
            return;
        };
        if let Some(owner) = record.owner
            && balance.missing(owner) < 0
            && balance.missing(recipient) > 0
        {
            record.next_owner = Some(recipient);
            balance.add_slots(recipient, 1);
            balance.add_slots(owner, -1);
        }
    }
}

/// The difference between each live member's target and actual number of slots.
struct SlotBalance {
    /// How many slots each member lacks; negative if it has too many.
    missing: BTreeMap<Uuid, i64>,
    /// The last recipient of a slot.
    last: Option<Uuid>,
}

impl SlotBalance {
    fn missing(&self, id: Uuid) -> i64 {
        self.missing.get(&id).copied().unwrap_or(0)
    }

    fn add_slots(&mut self, id: Uuid, count: i64) {
        if let Some(missing) = self.missing.get_mut(&id) {
            *missing -= count;
        }
    }

    /// The member that gets the next slot: the previous recipient if it still lacks slots, or else
    /// the member that lacks most. So each member gets neighbouring slots. That spreads the load
    /// evenly, since successive files are in slots that are far apart.
    fn next_recipient(&mut self) -> Option<Uuid> {
        if let Some(last) = self.last
            && self.missing(last) > 0
        {
            return Some(last);
        }
        let (&neediest, _) = self.missing.iter().max_by_key(|(_, missing)| **missing)?;
        self.last = Some(neediest);
        Some(neediest)
    }
}

/// A member's share of the slots.
struct MemberShare {
    id: Uuid,
    /// How many slots the member should have.
    target: i64,
    /// The fraction that was cut off when `target` was rounded down.
    remainder: f64,
    /// How many slots the member has once all hand-overs are done.
    assigned: i64,
}

/// How many slots each living member lacks; negative if it has too many.
fn missing_slots(
    assignment: &SubscriptionState,
    members: &BTreeMap<Uuid, MemberState>,
) -> BTreeMap<Uuid, i64> {
    let living = members.iter().filter(|(_, member)| !member.is_gone);
    let total_weight: f64 = living.clone().map(|(_, member)| member.weight).sum();
    let slots = assignment.slots.len();

    let mut shares = Vec::new();
    for (&id, member) in living {
        let exact = slots as f64 * member.weight / total_weight;
        let records = assignment.slots.values();
        let assigned = records.filter(|record| record.next_owner.or(record.owner) == Some(id));
        shares.push(MemberShare {
            id,
            target: exact.floor() as i64,
            remainder: exact.fract(),
            assigned: assigned.count() as i64,
        });
    }

    // The slots that rounding has left over go to the members with the largest remainders. In a
    // tie, the member that already has more slots wins, so that fewer slots move.
    let left = slots as i64 - shares.iter().map(|share| share.target).sum::<i64>();
    shares.sort_by(|a, b| {
        let by_remainder = b.remainder.total_cmp(&a.remainder);
        by_remainder.then(b.assigned.cmp(&a.assigned))
    });
    for share in shares.iter_mut().take(left.max(0) as usize) {
        share.target += 1;
    }

    shares
        .into_iter()
        .map(|share| (share.id, share.target - share.assigned))
        .collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::consume::position::Position;
    use crate::subscription::SubscriptionType;
    use crate::subscription::state::SlotRecord;

    /// Members that do as they are told at once, with all that was sent acknowledged.
    #[derive(Default)]
    struct Members(BTreeMap<Uuid, MemberState>);

    impl Members {
        fn join(&mut self, number: u8) {
            let state = SubscriptionState {
                subscription_type: SubscriptionType::KeyShared,
                ..SubscriptionState::default()
            };
            let id = Uuid::from_u128(number.into());
            self.0.entry(id).or_insert(MemberState {
                state,
                is_gone: false,
                weight: 1.0,
            });
        }

        /// Updates each member's slots from the assignment, except for the members in `slow`.
        fn follow(&mut self, assignment: &SubscriptionState, slow: &[u8]) {
            for (id, member) in self.0.iter_mut().filter(|(_, member)| !member.is_gone) {
                if slow
                    .iter()
                    .any(|number| Uuid::from_u128((*number).into()) == *id)
                {
                    continue;
                }
                for (slot, record) in &assignment.slots {
                    if record.owner == Some(*id) {
                        let owner = record.next_owner.is_none().then_some(*id);
                        let record = SlotRecord {
                            owner,
                            next_owner: None,
                            ..record.clone()
                        };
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

        fn counts(&self, assignment: &SubscriptionState) -> Vec<usize> {
            let there = self.0.iter().filter(|(_, member)| !member.is_gone);
            there
                .map(|(id, _)| {
                    assignment
                        .slots
                        .values()
                        .filter(|slot| slot.owner == Some(*id))
                        .count()
                })
                .collect()
        }
    }

    proptest! {
        /// Whoever joins and leaves, no two members deliver messages of one slot, and all get their
        /// share in the end.
        #[test]
        fn a_slot_has_one_owner_at_a_time(steps in proptest::collection::vec((0u8..6, 0u8..6, any::<bool>()), 1..30)) {
            let mut assignment = SubscriptionState::beginning_at(SubscriptionType::KeyShared, Default::default());
            let mut members = Members::default();
            members.join(9);

            for (number, slow, joins) in steps {
                if joins {
                    members.join(number);
                } else if let Some(member) = members.0.get_mut(&Uuid::from_u128(number.into())) {
                    member.is_gone = true;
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

    /// A member may end before it has followed its last assignment.
    #[test]
    fn a_member_that_closed_has_not_crashed_over_slots_that_it_never_took() {
        for is_closed in [true, false] {
            let mut assignment =
                SubscriptionState::beginning_at(SubscriptionType::KeyShared, Default::default());
            let mut members = Members::default();
            members.join(1);
            assign(&mut assignment, &members.0);
            members.join(2);
            let gone = members.0.values_mut().next().unwrap();
            gone.is_gone = true;
            gone.state.is_closed = is_closed;

            assign(&mut assignment, &members.0);

            for slot in assignment.slots.values() {
                assert_eq!(slot.follows_crash, !is_closed, "closed: {is_closed}");
            }
        }
    }

    #[test]
    fn a_slower_member_gets_less() {
        let mut assignment =
            SubscriptionState::beginning_at(SubscriptionType::Shared, Default::default());
        let mut members = Members::default();
        (0..4).for_each(|number| members.join(number));
        members.0.values_mut().next().unwrap().weight = 0.1;
        for _ in 0..3 {
            assign(&mut assignment, &members.0);
            members.follow(&assignment, &[]);
        }
        assert_eq!(members.counts(&assignment), [2, 21, 21, 20]);
    }

    #[test]
    fn a_member_that_is_newer_than_a_restored_assignment_moves_no_cursor() {
        let start = Position::of_version(1);
        let mut restored = SubscriptionState::beginning_at(SubscriptionType::KeyShared, start);
        let mut members = Members::default();
        members.join(1);
        let mut later = restored.clone();
        assign(&mut later, &members.0);
        for record in later.slots.values_mut() {
            record.cursor.mark_delete = Position::of_version(9);
        }
        members.follow(&later, &[]);

        assign(&mut restored, &members.0);
        for member in members.0.values_mut() {
            member.is_gone = true;
        }
        assign(&mut restored, &members.0);
        assert_eq!(restored.mark_delete(), start);
    }
}
