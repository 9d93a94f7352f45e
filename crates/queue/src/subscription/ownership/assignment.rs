//! Decides which member owns which slot. Sends no requests.

use std::collections::BTreeMap;

use uuid::Uuid;

use crate::subscription::state::{SlotRecord, State};

/// A member as the coordinator read it.
#[derive(Clone, Debug)]
pub(super) struct MemberState {
    pub state: State,
    /// Whether the member left, or stopped renewing its lease.
    pub is_gone: bool,
    /// The member's share of the slots, relative to others.
    pub weight: f64,
}

/// Assigns every slot to a living member, and moves as few as possible to give all their shares.
pub(super) fn assign(assignment: &mut State, members: &BTreeMap<Uuid, MemberState>) {
    let is_there = |id: &Uuid| members.get(id).is_some_and(|member| !member.is_gone);
    for (slot, record) in &mut assignment.slots {
        record.next_owner = record.next_owner.filter(is_there);
        let Some(owner) = record.owner else { continue };
        let of_owner = members
            .get(&owner)
            .and_then(|member| member.state.slots.get(slot));
        let of_owner = of_owner.filter(|newer| newer.generation == record.generation);
        if !is_there(&owner) || of_owner.is_some_and(|newer| newer.owner.is_none()) {
            record.owner = None;
            // If the owner hasn't saved anything of the slot yet, it may still have delivered
            // messages.
            record.was_left = match of_owner {
                Some(newer) => newer.owner.is_some(),
                // An owner that saved no record hasn't dealt with its predecessor's crash either.
                None => {
                    record.was_left
                        || members
                            .get(&owner)
                            .is_none_or(|member| !member.state.is_closed)
                }
            };
            if let Some(newer) = of_owner {
                (record.cursor, record.suspected_until) =
                    (newer.cursor.clone(), newer.suspected_until);
            }
        }
    }
    let mut missing = shares(assignment, members);
    // The new generation is higher than that of any slot, so that the generation alone tells which
    // of two owners came later.
    let generation = assignment
        .slots
        .values()
        .map(|slot| slot.generation)
        .max()
        .unwrap_or(0)
        + 1;
    // Neighbouring slots go to the same member: successive files are spread over distant slots.
    let mut last = None;
    let mut neediest = |missing: &BTreeMap<Uuid, i64>| {
        let lacks_more = last
            .and_then(|id| missing.get_key_value(&id))
            .filter(|(_, missing)| **missing > 0);
        let (id, missing) =
            lacks_more.or_else(|| missing.iter().max_by_key(|(_, missing)| **missing))?;
        last = Some(*id);
        Some((*id, *missing))
    };
    for record in assignment
        .slots
        .values_mut()
        .filter(|record| record.owner.is_none())
    {
        let Some((neediest, _)) = neediest(&missing) else {
            return;
        };
        let owner = record.next_owner.take().unwrap_or_else(|| {
            missing.entry(neediest).and_modify(|missing| *missing -= 1);
            neediest
        });
        (record.owner, record.generation) = (Some(owner), generation);
    }
    for record in assignment
        .slots
        .values_mut()
        .filter(|record| record.next_owner.is_none())
    {
        let Some((neediest, wanted)) = neediest(&missing) else {
            return;
        };
        let Some(owner) = record
            .owner
            .filter(|owner| missing.get(owner).is_some_and(|missing| *missing < 0))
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
    let there: Vec<_> = members
        .iter()
        .filter(|(_, member)| !member.is_gone)
        .collect();
    let weight: f64 = there.iter().map(|(_, member)| member.weight).sum();
    let slots = assignment.slots.len();
    let has = |id: &Uuid| {
        let is_its = |record: &&SlotRecord| record.next_owner.or(record.owner).as_ref() == Some(id);
        assignment.slots.values().filter(is_its).count() as i64
    };
    let exact = |member: &MemberState| slots as f64 * member.weight / weight;
    let mut shares: Vec<_> = there
        .iter()
        .map(|(id, member)| {
            (
                **id,
                exact(member).floor() as i64,
                exact(member).fract(),
                has(id),
            )
        })
        .collect();
    // The remaining slots go to the largest remainders; between equals, to members that have more
    // already.
    let left = slots as i64 - shares.iter().map(|share| share.1).sum::<i64>();
    shares.sort_by(|a, b| b.2.total_cmp(&a.2).then(b.3.cmp(&a.3)));
    shares
        .iter_mut()
        .take(left.max(0) as usize)
        .for_each(|share| share.1 += 1);
    shares
        .into_iter()
        .map(|(id, share, _, has)| (id, share - has))
        .collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::subscription::SubscriptionType;

    /// Members that do as they are told at once, with all that was sent acknowledged.
    #[derive(Default)]
    struct Members(BTreeMap<Uuid, MemberState>);

    impl Members {
        fn join(&mut self, number: u8) {
            let state = State {
                subscription_type: SubscriptionType::KeyShared,
                ..State::default()
            };
            let id = Uuid::from_u128(number.into());
            self.0.entry(id).or_insert(MemberState {
                state,
                is_gone: false,
                weight: 1.0,
            });
        }

        /// Updates each member's slots from the assignment, except for the members in `slow`.
        fn follow(&mut self, assignment: &State, slow: &[u8]) {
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

        fn counts(&self, assignment: &State) -> Vec<usize> {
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

    /// A member may end before it has followed its last assignment.
    #[test]
    fn a_member_that_closed_has_not_crashed_over_slots_that_it_never_took() {
        for is_closed in [true, false] {
            let mut assignment =
                State::beginning_at(SubscriptionType::KeyShared, Default::default());
            let mut members = Members::default();
            members.join(1);
            assign(&mut assignment, &members.0);
            members.join(2);
            let gone = members.0.values_mut().next().unwrap();
            (gone.is_gone, gone.state.is_closed) = (true, is_closed);
            assign(&mut assignment, &members.0);
            assert!(
                assignment
                    .slots
                    .values()
                    .all(|slot| slot.was_left != is_closed)
            );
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
