use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use arrow_array::BinaryArray;
use rand::prelude::*;
use tokio::time::Instant;
use uuid::Uuid;

use super::redelivery::CopyBudget;
use super::{CloseReason, Delivery, DeliverySchedule, DeliveryStep};
use crate::consume::position::Position;
use crate::consume::received::ReceivedBatch;
use crate::data::parquet_file::{Chunk, Data};
use crate::subscription::cursor::FailureKind;
use crate::subscription::messages::Messages;
use crate::subscription::slot::Slot;
use crate::subscription::state::{SlotRecord, SubscriptionState};
use crate::subscription::{SubscriptionOptions, SubscriptionType};

const ME: Uuid = Uuid::from_u128(1);
const OTHER: Uuid = Uuid::from_u128(2);

/// The messages of a version, each of which says the slot that it is in.
fn messages(version: u64, slots: &[Slot]) -> Messages {
    let data: BinaryArray = slots.iter().map(|slot| Some([*slot])).collect();
    let chunk = Chunk::new(Data::Bytes(data.into()), None);
    Messages::of_slots(
        ReceivedBatch::of_chunks(Position::of_version(version), vec![chunk]),
        slots,
        1,
    )
}

fn assignment(owner: Uuid, generation: u64, next_owner: Option<Uuid>) -> SubscriptionState {
    let mut assignment =
        SubscriptionState::beginning_at(SubscriptionType::KeyShared, Position::of_version(1));
    for slot in assignment.slots.values_mut() {
        slot.owner = Some(owner);
        slot.generation = generation;
        slot.next_owner = next_owner;
    }
    assignment
}

fn with_all_slots() -> DeliverySchedule {
    with_ack_timeout(None)
}

fn with_ack_timeout(ack_timeout: Option<Duration>) -> DeliverySchedule {
    let options = SubscriptionOptions {
        subscription_type: SubscriptionType::KeyShared,
        ack_timeout,
        nack_delay: Duration::ZERO,
        ..Default::default()
    };
    let mut schedule = DeliverySchedule::new(&options, 0);
    assert!(schedule.follow(&assignment(ME, 1, None), ME));
    assert!(!schedule.follow(&assignment(ME, 1, None), ME));
    schedule
}

fn deliver(
    schedule: &mut DeliverySchedule,
    queue: &mut VecDeque<Messages>,
    max: usize,
) -> Option<Messages> {
    schedule.deliver(queue, max)
}

fn contents(messages: &Messages) -> Vec<u8> {
    messages.iter().map(|message| message[0]).collect()
}

fn owners(schedule: &DeliverySchedule, of: &[Slot]) -> Vec<Option<Uuid>> {
    let saved = schedule.save(ME);
    of.iter().map(|slot| saved[slot].owner).collect()
}

#[test]
fn messages_that_are_acknowledged_one_by_one_leave_no_gap() {
    let mut schedule = with_all_slots();
    for version in 1..=2 {
        let all = messages(version, &[3, 5, 3, 4, 3, 5]);
        assert!(schedule.slots.mark_sent(&all));
        let mut queue = VecDeque::from([all]);
        let mut pending = Vec::new();
        while let Some(message) = deliver(&mut schedule, &mut queue, 1) {
            pending.push(message);
        }

        for message in pending.iter().rev() {
            assert_eq!(schedule.ack(message), 1);
            assert_eq!(schedule.ack(message), 0, "it is acknowledged already");
        }
        schedule.slots.sent_until(Position::of_version(version + 1));

        assert_eq!(schedule.holes(), 0);
        assert_eq!(schedule.unacknowledged(), (0, 0));
        assert_eq!(
            schedule.mark_delete(),
            Some(Position::of_version(version + 1))
        );
    }
}

#[test]
fn a_slot_is_given_back_once_no_handler_has_anything_of_it() {
    let mut schedule = with_all_slots();
    let (sent, late) = messages(1, &[3, 5, 3, 4]).split_at(3);
    assert!(schedule.slots.mark_sent(&sent));
    let mut queue = VecDeque::from([sent]);
    let pending = deliver(&mut schedule, &mut queue, 2).unwrap();

    schedule.follow(&assignment(ME, 1, Some(OTHER)), ME);
    assert!(
        !schedule.slots.mark_sent(&late),
        "what wasn't sent is for the next owner"
    );
    assert!(
        deliver(&mut schedule, &mut queue, 2).is_none(),
        "what waits for a handler too"
    );
    assert_eq!(owners(&schedule, &[3, 5, 4]), [Some(ME), Some(ME), None]);

    assert_eq!(schedule.ack(&pending.runs().next().unwrap()), 1);
    assert_eq!(owners(&schedule, &[3, 5, 4]), [None, Some(ME), None]);

    // The next owner begins after the acknowledged messages.
    let mark = schedule.save(ME)[&3].cursor.mark_delete;
    assert_eq!(
        mark,
        Position {
            message: 2,
            ..Position::of_version(1)
        }
    );
}

#[test]
fn a_delivery_that_was_counted_is_made_before_the_slot_is_given_back() {
    let mut schedule = with_all_slots();
    let all = messages(1, &[3, 5]);
    assert!(schedule.slots.mark_sent(&all));
    let (counted, other) = all.split_at(1);
    schedule.slots.count(&counted);

    schedule.follow(&assignment(ME, 1, Some(OTHER)), ME);
    assert_eq!(owners(&schedule, &[3, 5]), [Some(ME), None]);

    let mut queue = VecDeque::from([
        Messages {
            is_counted: true,
            ..counted
        },
        other,
    ]);
    let pending = deliver(&mut schedule, &mut queue, 2).unwrap();
    assert_eq!(contents(&pending), [3]);
    assert!(deliver(&mut schedule, &mut queue, 2).is_none());

    schedule.ack(&pending);
    assert_eq!(owners(&schedule, &[3]), [None]);
}

#[test]
fn what_was_read_before_a_slot_came_back_keeps_it_from_nobody() {
    let mut schedule = with_all_slots();
    let before = messages(1, &[3]);
    assert!(schedule.slots.mark_sent(&before));
    schedule.follow(&assignment(OTHER, 2, None), ME);
    schedule.follow(&assignment(ME, 3, None), ME);
    schedule.slots.count(&before);
    schedule.follow(&assignment(ME, 3, Some(OTHER)), ME);
    assert_eq!(owners(&schedule, &[3]), [None]);
}

#[test]
fn a_crash_makes_only_messages_of_its_slots_suspected() {
    let mut schedule = with_all_slots();
    let crashed = SlotRecord {
        generation: 2,
        follows_crash: true,
        ..SlotRecord::default()
    };
    schedule.take([(&3, &crashed)]);
    schedule.opened(Some(1));

    let of_crashed = messages(1, &[5, 3]);
    let of_others = messages(1, &[5, 4]);
    let later = messages(2, &[3]);

    assert!(schedule.is_suspected(&of_crashed));
    assert!(!schedule.is_suspected(&of_others));
    assert!(!schedule.is_suspected(&later));
}

#[s3mq_testkit::test]
async fn a_handler_that_hangs_does_not_keep_a_slot_from_its_next_owner() {
    let timeout = Duration::from_millis(5);
    let mut schedule = with_ack_timeout(Some(timeout));
    let all = messages(1, &[3]);
    assert!(schedule.slots.mark_sent(&all));
    let mut queue = VecDeque::from([all]);
    deliver(&mut schedule, &mut queue, 1).unwrap();
    schedule.follow(&assignment(ME, 1, Some(OTHER)), ME);
    assert_eq!(owners(&schedule, &[3]), [Some(ME)]);
    tokio::time::sleep(timeout).await;
    // The other member has left meanwhile.
    schedule.follow(&assignment(ME, 1, None), ME);
    assert_eq!(owners(&schedule, &[3]), [None]);
}

#[s3mq_testkit::test]
async fn a_revoked_slot_is_given_back_when_the_ack_timeout_of_its_delivery_passes() {
    let mut schedule = with_ack_timeout(Some(Duration::from_secs(60)));
    let all = messages(1, &[3]);
    assert!(schedule.slots.mark_sent(&all));
    deliver(&mut schedule, &mut VecDeque::from([all]), 1).unwrap();
    for (seconds, owner) in [(59, Some(ME)), (2, None)] {
        tokio::time::sleep(Duration::from_secs(seconds)).await;
        schedule.follow(&assignment(ME, 1, Some(OTHER)), ME);
        assert_eq!(owners(&schedule, &[3]), [owner]);
    }
}

#[test]
fn reading_goes_on_from_what_was_not_sent_and_not_from_what_is_refused() {
    let mut schedule = with_all_slots();
    let refused = messages(1, &[3]);
    assert!(schedule.slots.mark_sent(&refused));
    schedule.slots.sent_until(Position::of_version(8));
    schedule.fail(FailureKind::Refused, refused, Some(Duration::from_secs(60)));
    assert_eq!(schedule.mark_delete(), Some(Position::of_version(1)));
    assert_eq!(schedule.first_unsent(), Some(Position::of_version(8)));
}

#[test]
fn a_slot_that_comes_back_has_nothing_of_before_delivered_twice() {
    let mut schedule = with_all_slots();
    let before = messages(1, &[3, 5]);
    assert!(schedule.slots.mark_sent(&before));

    schedule.follow(&assignment(OTHER, 2, None), ME);
    assert!(!schedule.has(3));
    assert!(schedule.follow(&assignment(ME, 3, None), ME));

    let mut queue = VecDeque::from([before]);
    assert!(deliver(&mut schedule, &mut queue, 2).is_none());
    let offset = Position::of_version(1).offset();
    assert_eq!(
        schedule.unsent(3, &(offset..offset + 1)),
        [(offset..offset + 1, 0)]
    );
}

#[test]
fn what_is_refused_comes_again_without_what_was_acknowledged() {
    let mut schedule = with_all_slots();
    let all = messages(1, &[3, 5, 3, 4]);
    assert!(schedule.slots.mark_sent(&all));
    let mut queue = VecDeque::from([all.clone()]);
    let pending = deliver(&mut schedule, &mut queue, 3).unwrap();
    assert_eq!(contents(&pending), [3, 5, 3]);

    schedule.fail(FailureKind::Together, pending.clone(), None);
    assert_eq!(schedule.unacknowledged(), (4, 3));

    // Acknowledging another message of slot 5 must not drop the refused messages of slot 3.
    assert_eq!(schedule.ack(&pending.runs().nth(1).unwrap()), 1);

    let mut again = Vec::new();
    while let Some(messages) = schedule.take_due(10) {
        assert_eq!(messages.redeliveries, 1);
        queue.push_back(messages);
    }
    while let Some(messages) = deliver(&mut schedule, &mut queue, 10) {
        again.extend(contents(&messages));
        schedule.ack(&messages);
    }

    again.sort_unstable();
    assert_eq!(again, vec![3, 3, 4]);
    assert_eq!(schedule.unacknowledged(), (0, 0));
    assert_eq!(schedule.holes(), 0);
}

#[test]
fn what_another_handler_acknowledged_is_not_refused() {
    let mut schedule = with_all_slots();
    let all = messages(1, &[3, 5, 3]);
    assert!(schedule.slots.mark_sent(&all));
    let mut queue = VecDeque::from([all]);
    let pending = deliver(&mut schedule, &mut queue, 3).unwrap();

    schedule.ack(&pending.runs().nth(1).unwrap());
    schedule.fail(FailureKind::Together, pending.clone(), None);
    assert_eq!(schedule.unacknowledged(), (2, 2));

    schedule.ack(&pending);
    schedule.fail(FailureKind::Together, pending.clone(), None);
    assert!(schedule.take_due(10).is_none());
    assert_eq!(schedule.unacknowledged(), (0, 0));
    assert_eq!(schedule.holes(), 0);
}

#[tokio::test(start_paused = true)]
async fn what_was_not_handled_in_time_comes_again() {
    let mut schedule = with_ack_timeout(Some(Duration::from_millis(5)));
    let all = messages(1, &[3, 5]);
    assert!(schedule.slots.mark_sent(&all));
    let mut queue = VecDeque::from([all]);

    let soon = Instant::now() + Duration::from_millis(5);
    let pending = schedule.deliver(&mut queue, 2).unwrap();
    assert!(schedule.take_due(10).is_none());
    assert_eq!(schedule.next_redelivery(), Some(soon));
    assert_eq!(schedule.unacknowledged(), (2, 0));

    schedule.ack(&pending.runs().next().unwrap());
    tokio::time::advance(Duration::from_millis(10)).await;
    assert_eq!(
        schedule.take_due(10).map(|again| contents(&again)),
        Some(vec![5])
    );
    assert!(schedule.take_due(10).is_none());
}

#[test]
fn a_copy_of_a_member_s_messages_has_their_positions_and_offsets() {
    let file = Arc::into_inner(messages(1, &[9, 3, 9, 5, 3, 9, 3, 5]).batch).unwrap();
    let own = Messages::of_slots(
        file.select(vec![1, 3, 4, 6, 7]).unwrap(),
        &[3, 5, 3, 3, 5],
        1,
    );

    let copy = CopyBudget::new(0).detach(own.slice(1..4));

    assert!(copy.is_copy);
    assert_eq!(contents(&copy), [5, 3, 3]);
    let numbers =
        |run: Messages| [run.offsets().start, run.offsets().end].map(|at| Position::of(at).message);
    assert_eq!(
        Vec::from_iter(copy.runs().map(numbers)),
        [[3, 7], [4, 6], [6, 7]]
    );
}

#[test]
fn a_copy_of_a_member_s_messages_has_their_stamps() {
    let mut file = Arc::into_inner(messages(1, &[9, 3, 9, 5, 3]).batch).unwrap();
    file.stamps = Some(crate::measure::Stamps {
        producer: crate::measure::ProducerStamps::parse("0 0 0 0 0:10,1:11,2:12,3:13,4:14")
            .unwrap(),
        commit_sent_us: 0,
        discovered_us: 0,
        fetched_us: 0,
        decoded_us: 0,
    });
    let own = file.select(vec![1, 3, 4]).unwrap();
    let own = Messages::of_slots(own, &[3, 5, 3], 1);
    let copy = CopyBudget::new(0).detach(own.slice(1..3));
    let stamps = copy.batch.stamps.as_ref().unwrap();
    assert_eq!(stamps.producer.handed_over, [(0, 13), (1, 14)]);
}

/// What a plain model knows of a message.
#[derive(Clone, Copy, Debug, Default)]
struct Modelled {
    failures: u32,
    has_failed_alone: bool,
    is_held: bool,
    is_done: bool,
}

#[test]
fn seeds_the_schedule_agrees_with_a_plain_model() {
    // A case is far cheaper than those of the other simulations, so seed 5 stands for cases 50
    // to 59.
    for case in s3mq_testkit::seeds(0..20).flat_map(|seed| 10 * seed..10 * (seed + 1)) {
        s3mq_testkit::run_seeded(case / 10, async { follow_the_model(case) });
    }
}

/// Delivers, acknowledges and refuses at random, through owners with other limits, until every
/// message is done.
fn follow_the_model(case: u64) {
    let mut random = SmallRng::seed_from_u64(case);
    let mut model = [Modelled::default(); 12];
    let subscription_type =
        [SubscriptionType::Exclusive, SubscriptionType::KeyShared][case as usize % 2];
    let mut saved =
        SubscriptionState::beginning_at(subscription_type, Position::of_version(1)).slots;
    let indexes = |messages: &Messages| contents(messages).into_iter().map(usize::from);

    while model.iter().any(|one| !one.is_done) {
        let limit = random.random_range(0..5);
        let options = SubscriptionOptions {
            subscription_type,
            max_redeliveries: Some(limit),
            nack_delay: Duration::ZERO,
            ..Default::default()
        };
        let mut schedule = DeliverySchedule::new(&options, 0);
        let mut held: Vec<Messages> = Vec::new();
        schedule.take(&saved);
        let slots: Vec<Slot> = (0..12).collect();
        let batch = Arc::into_inner(messages(1, &slots).batch).unwrap();
        schedule.read_batch(batch, std::time::UNIX_EPOCH).unwrap();

        for _ in 0..random.random_range(1..40) {
            if !held.is_empty() && random.random() {
                let ended = held.swap_remove(random.random_range(0..held.len()));
                let fails = random.random_bool(0.7);
                for index in indexes(&ended) {
                    let failures = model[index].failures + 1;
                    model[index] = Modelled {
                        failures,
                        has_failed_alone: ended.len() == 1,
                        is_held: false,
                        is_done: !fails,
                    };
                }
                if fails {
                    schedule.fail(FailureKind::Refused.of(&ended), ended, None);
                } else {
                    assert_eq!(schedule.ack(&ended), ended.len() as u64, "case {case}");
                }
                continue;
            }

            let is_dead = |one: Modelled| one.has_failed_alone && one.failures > limit;
            match schedule.next(random.random_range(1..8)) {
                DeliveryStep::Deliver(Delivery::Messages(next)) => {
                    let mut queue = [next].into();
                    while let Some(next) = deliver(&mut schedule, &mut queue, usize::MAX) {
                        for one in indexes(&next).map(|index| model[index]) {
                            assert!(!one.is_done, "case {case}: {one:?} is delivered");
                            assert!(!one.is_held, "case {case}: {one:?} is delivered");
                            assert!(!is_dead(one), "case {case}: {one:?} is delivered");
                            assert_eq!(next.redeliveries, one.failures, "case {case}");
                        }
                        for index in indexes(&next) {
                            model[index].is_held = true;
                        }
                        held.push(next);
                    }
                }
                DeliveryStep::DeadLetter(runs) => {
                    for index in runs.iter().flat_map(indexes) {
                        assert!(
                            is_dead(model[index]),
                            "case {case}: {:?} is buried",
                            model[index]
                        );
                        model[index].is_done = true;
                    }
                    for run in &runs {
                        schedule.mark_dead_lettered(run);
                    }
                }
                DeliveryStep::WaitForHandlers => {
                    assert!(!held.is_empty(), "case {case}: it waits for nobody")
                }
                // With `exclusive`, a retry that a handler holds keeps the later messages waiting.
                step => assert!(
                    model.iter().all(|one| one.is_done || one.is_held)
                        || (schedule.has_held_messages() && !held.is_empty()),
                    "case {case}: {step:?}"
                ),
            }
        }

        schedule.close(CloseReason::Finished, &VecDeque::new());
        for one in &mut model {
            one.is_held = false;
        }
        saved = serde_json::from_str(&serde_json::to_string(&schedule.save(ME)).unwrap()).unwrap();
    }
}
