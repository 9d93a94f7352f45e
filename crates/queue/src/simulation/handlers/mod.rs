//! Handlers that back off, bury and seek, through the `Queue` API and on the paused clock.

mod costs;
mod single_calls;

use std::collections::BTreeSet;

use super::*;
use crate::{
    DeadLetter, ErrorKind, Message, Position, Queue, QueueSubscription, SubscriptionBuilder,
    SubscriptionType,
};

pub(super) async fn queue(bucket: &Arc<Mutex<Bucket>>) -> Queue {
    Queue::from_checked(table(bucket).await.1)
}

/// Runs a test in a new simulated world, on a queue in an empty bucket.
pub(super) fn with_queue(seed: u64, test: impl AsyncFnOnce(Queue, Arc<Mutex<Bucket>>)) {
    run_seeded(seed, async {
        let bucket = Arc::default();
        test(queue(&bucket).await, bucket).await;
    });
}

/// Commits one data file. A message's key is what precedes its `.`.
pub(super) async fn send(queue: &Queue, messages: &[impl AsRef<str>]) {
    let producer = queue.producer().open().await.unwrap();
    let keyed = messages
        .iter()
        .map(AsRef::as_ref)
        .map(|text| (key(text), text.as_bytes()));
    producer.send_all(keyed).await.unwrap();
    producer.close().await.unwrap();
}

fn key(text: &str) -> Option<&str> {
    text.split_once('.').map(|(key, _)| key)
}

fn text(message: &Message) -> &str {
    str::from_utf8(message.data()).unwrap()
}

/// Receives the next message, and asserts that it has this text. This isn't an `async fn`, so that
/// a failure can name the caller's line.
#[track_caller]
pub(super) fn expect(
    subscription: &mut QueueSubscription,
    wanted: &str,
) -> impl Future<Output = Message> {
    let caller = std::panic::Location::caller();
    async move {
        let message = subscription.receive_timeout(600 * SECOND).await.unwrap();
        assert_eq!(message.as_ref().map(text), Some(wanted), "{caller}");
        message.unwrap()
    }
}

fn subscription(queue: &Queue, subscription_type: SubscriptionType) -> SubscriptionBuilder {
    queue.subscription("s").subscription_type(subscription_type)
}

/// Reads all dead letters, each with the text of its message.
async fn dead_letters(queue: &Queue) -> Vec<(String, DeadLetter)> {
    let dead_letter_queue = queue.dead_letters().unwrap();
    let mut consumer = dead_letter_queue.consumer().open().await.unwrap();
    let mut all = Vec::new();
    while let Some(message) = consumer.receive_timeout(10 * SECOND).await.unwrap() {
        assert_eq!(message.key(), key(text(&message)));
        all.push((
            text(&message).to_owned(),
            message.dead_letter().unwrap().clone(),
        ));
    }
    all
}

#[test]
fn messages_without_a_key_wait_for_each_other_where_the_order_of_the_queue_is_promised() {
    for (subscription_type, order) in [
        (Exclusive, ["ann.1", "ordered", "paid", "shipped"]),
        (
            SubscriptionType::Failover,
            ["ann.1", "ordered", "paid", "shipped"],
        ),
        (KeyShared, ["paid", "ann.1", "shipped", "ordered"]),
        (
            SubscriptionType::Shared,
            ["paid", "ann.1", "shipped", "ordered"],
        ),
    ] {
        with_queue(0, async |queue, _| {
            send(&queue, &["ordered", "paid", "ann.1", "shipped"]).await;
            let builder = subscription(&queue, subscription_type);
            let mut handler = builder.open().await.unwrap();

            expect(&mut handler, "ordered").await.nack();

            for text in order {
                expect(&mut handler, text).await.ack();
            }
        });
    }
}

#[test]
fn a_backoff_doubles_up_to_its_limit_and_holds_only_its_key() {
    for subscription_type in [Exclusive, KeyShared] {
        with_queue(0, async |queue, _| {
            send(&queue, &["ann.1", "ann.2", "bob.1", "keyless"]).await;
            let builder = subscription(&queue, subscription_type)
                .max_backoff(5 * SECOND)
                .max_redeliveries(5);
            let mut handler = builder.open().await.unwrap();

            expect(&mut handler, "ann.1").await.nack();
            expect(&mut handler, "bob.1").await.ack();
            let keyless = expect(&mut handler, "keyless").await;
            keyless.nack_after(500 * SECOND);

            let mut waits = Vec::new();
            for _ in 0..5 {
                let since = Instant::now();
                expect(&mut handler, "ann.1").await.nack();
                waits.push(since.elapsed().as_secs_f64().round());
            }
            assert_eq!(waits, [1.0, 2.0, 4.0, 5.0, 5.0]);

            // After its last attempt, the message holds up nothing.
            let since = Instant::now();
            assert_eq!(expect(&mut handler, "ann.2").await.redeliveries(), 0);
            assert!(since.elapsed() < SECOND);

            let [(message, dead)] = &dead_letters(&queue).await[..] else {
                panic!("not one dead letter")
            };
            assert_eq!(message.as_str(), "ann.1");
            assert_eq!(dead.deliveries, 6);
        });
    }
}

#[test]
fn a_delay_holds_its_key_until_a_crash() {
    with_queue(0, async |queue, _| {
        send(&queue, &["ann.1", "ann.2", "ann.3"]).await;
        let mut handler = subscription(&queue, Exclusive)
            .nack_delay(100 * SECOND)
            .open()
            .await
            .unwrap();

        expect(&mut handler, "ann.1").await.nack();
        expect(&mut handler, "ann.1").await.ack();
        expect(&mut handler, "ann.2").await.nack_after(30 * SECOND);
        let since = Instant::now();
        expect(&mut handler, "ann.2").await.ack();
        assert_eq!(since.elapsed().as_secs(), 30);

        expect(&mut handler, "ann.3")
            .await
            .nack_after(Duration::MAX);
        handler.close().await.unwrap();

        let mut next = subscription(&queue, Exclusive).open().await.unwrap();
        assert!(next.receive_timeout(10 * SECOND).await.unwrap().is_none());

        // A crash ends the delay.
        drop(next);
        let mut after_crash = subscription(&queue, Exclusive).open().await.unwrap();
        expect(&mut after_crash, "ann.3").await;
    });
}

#[test]
fn batches_that_waited_for_a_refused_one_stay_batches() {
    with_queue(0, async |queue, _| {
        let messages: Vec<_> = (0..100)
            .map(|number| format!("{}.{number}", number % 10))
            .collect();
        for _ in 0..3 {
            send(&queue, &messages).await;
        }
        let mut handler = subscription(&queue, Exclusive)
            .max_backoff(60 * SECOND)
            .open()
            .await
            .unwrap();

        handler.receive_batch(1_000).await.unwrap().nack();

        for redeliveries in [1, 0, 0] {
            let batch = handler.receive_batch(1_000).await.unwrap();
            assert_eq!(batch.len(), 100);
            assert_eq!(batch.redeliveries(), redeliveries);
            batch.ack();
        }
    });
}

#[test]
fn bursts_of_a_held_key_do_not_keep_their_data_files() {
    with_queue(0, async |queue, _| {
        let burst = |file: usize| (file * 40..file * 40 + 40).map(|number| format!("ann.{number}"));
        for file in 0..3 {
            let mut messages = Vec::from_iter(burst(file));
            messages.push(format!("bob.{file}"));
            send(&queue, &messages).await;
        }
        // The limit allows one file at a time.
        let mut handler = subscription(&queue, KeyShared)
            .max_inflight_bytes(1)
            .open()
            .await
            .unwrap();

        expect(&mut handler, "ann.0").await.nack_after(20 * SECOND);
        for wanted in ["bob.0", "bob.1", "bob.2"] {
            expect(&mut handler, wanted).await.ack();
        }
        for wanted in (0..3).flat_map(burst) {
            expect(&mut handler, &wanted).await.ack();
        }

        handler.close().await.unwrap();
        assert_eq!(queue.statistics("s").await.unwrap().backlog, 0);
    });
}

#[test]
fn a_buried_message_is_a_dead_letter_without_another_call() {
    for subscription_type in [Exclusive, Shared, KeyShared] {
        with_queue(0, async |queue, _| {
            send(&queue, &["ann.1", "ann.2", "ann.3", "ann.4", "ann.5"]).await;
            let mut handler = subscription(&queue, subscription_type)
                .open()
                .await
                .unwrap();

            expect(&mut handler, "ann.1")
                .await
                .nack_after(Duration::ZERO);
            let first = expect(&mut handler, "ann.1").await;
            assert_eq!(first.dead_letter(), None);

            first.bury("no such account");
            first.nack();
            sleep(SECOND).await;

            let dead = DeadLetter {
                subscription: "s".to_owned(),
                position: first.position(),
                deliveries: 2,
                reason: "no such account".to_owned(),
            };
            assert_eq!(dead_letters(&queue).await, [("ann.1".to_owned(), dead)]);

            expect(&mut handler, "ann.2")
                .await
                .bury(&"€".repeat(10_000));
            handler.flush().await.unwrap();
            assert_eq!(queue.statistics("s").await.unwrap().backlog, 3);

            for wanted in ["ann.3", "ann.4", "ann.5"] {
                expect(&mut handler, wanted).await.bury(wanted);
            }
            handler.close().await.unwrap();
            assert_eq!(queue.statistics("s").await.unwrap().backlog, 0);
            let reasons: Vec<_> = dead_letters(&queue)
                .await
                .into_iter()
                .map(|(_, dead)| dead.reason)
                .collect();
            assert_eq!(
                reasons[1..],
                [&"€".repeat(5_461), "ann.3", "ann.4", "ann.5"]
            );
        });
    }
}

#[test]
fn with_a_backoff_a_key_waits_until_its_buried_message_is_a_dead_letter() {
    with_queue(0, async |queue, _| {
        send(&queue, &["ann.1", "ann.2", "bob.1"]).await;
        let mut handler = subscription(&queue, Exclusive)
            .max_backoff(SECOND)
            .open()
            .await
            .unwrap();
        expect(&mut handler, "ann.1").await.bury("bad");
        expect(&mut handler, "bob.1").await.ack();
        expect(&mut handler, "ann.2").await.ack();
        assert_eq!(handler.metrics().buried, 1);
    });
}

#[test]
#[ignore = "slow"]
fn a_crash_at_any_request_of_a_burial_leaves_one_dead_letter() {
    for subscription_type in [Exclusive, KeyShared] {
        let mut has_flushed = false;
        // Each request takes a millisecond.
        for crash_ms in 0.. {
            with_queue(0, async |queue, bucket| {
                send(&queue, &["ann.1"]).await;
                let (connection, lake) = table(&bucket).await;
                let mut first = subscription(&Queue::from_checked(lake), subscription_type)
                    .open()
                    .await
                    .unwrap();

                let message = expect(&mut first, "ann.1").await;
                message.bury("bad");
                has_flushed = timeout(Duration::from_millis(crash_ms), first.flush())
                    .await
                    .is_ok();
                connection.freeze(Frozen::Now);
                drop(first);

                let mut next = subscription(&queue, subscription_type)
                    .open()
                    .await
                    .unwrap();
                if let Some(again) = next.receive_timeout(10 * SECOND).await.unwrap() {
                    assert!(!has_flushed, "it came again after the flush");
                    again.bury("bad");
                }
                next.close().await.unwrap();

                assert_eq!(dead_letters(&queue).await.len(), 1, "after {crash_ms} ms");
                assert_eq!(queue.statistics("s").await.unwrap().backlog, 0);
            });
            if has_flushed {
                break;
            }
        }
    }
}

#[test]
fn a_message_that_two_handlers_bury_is_one_dead_letter() {
    with_queue(0, async |queue, _| {
        send(&queue, &["slow"]).await;
        let mut handler = subscription(&queue, Exclusive)
            .ack_timeout(SECOND)
            .open()
            .await
            .unwrap();

        for delivery in [
            expect(&mut handler, "slow").await,
            expect(&mut handler, "slow").await,
        ] {
            delivery.bury("too slow");
        }

        assert!(handler.receive_timeout(5 * SECOND).await.unwrap().is_none());
        assert_eq!(dead_letters(&queue).await.len(), 1);
        assert_eq!(handler.metrics().buried, 1);
    });
}

#[test]
fn a_message_that_is_buried_again_after_a_seek_or_a_deletion_is_another_dead_letter() {
    for subscription_type in [Exclusive, KeyShared] {
        with_queue(0, async |queue, _| {
            send(&queue, &["ann.1"]).await;

            let reasons = ["first", "after a seek", "after another", "after a deletion"];
            for reason in reasons {
                // The count outlives a consumer.
                subscription(&queue, subscription_type)
                    .open()
                    .await
                    .unwrap()
                    .close()
                    .await
                    .unwrap();

                let mut handler = subscription(&queue, subscription_type)
                    .open()
                    .await
                    .unwrap();
                let message = expect(&mut handler, "ann.1").await;
                message.bury(reason);
                handler.close().await.unwrap();
                if reason == "after another" {
                    queue.delete_subscription("s").await.unwrap();
                } else {
                    queue.seek_position("s", message.position()).await.unwrap();
                }
            }

            let found: Vec<_> = dead_letters(&queue)
                .await
                .into_iter()
                .map(|(_, dead)| dead.reason)
                .collect();
            assert_eq!(found, reasons);
        });
    }
}

#[test]
fn a_message_that_cannot_be_buried_is_reported_and_kept() {
    with_queue(0, async |queue, bucket| {
        send(&queue, &["good", "bad"]).await;
        let mut handler = subscription(&queue, Exclusive).open().await.unwrap();
        bucket.lock().denied = Some("dead-letter");
        expect(&mut handler, "good").await.ack();
        expect(&mut handler, "bad").await.bury("bad");
        handler.receive_timeout(60 * SECOND).await.unwrap_err();
        handler.flush().await.unwrap_err();
        handler.close().await.unwrap_err();
        expect(
            &mut subscription(&queue, Exclusive).open().await.unwrap(),
            "bad",
        )
        .await;
    });
}

#[test]
fn a_seek_to_a_position_delivers_that_message_next() {
    for subscription_type in [Exclusive, Shared, KeyShared] {
        with_queue(0, async |queue, _| {
            send(&queue, &["ann.1", "bob.1", "ann.2", "eve.1"]).await;
            subscription(&queue, subscription_type)
                .open()
                .await
                .unwrap()
                .close()
                .await
                .unwrap();
            let at = |version, file, message| Position {
                version,
                file,
                message,
            };

            for (to, rest) in [
                (at(1, 0, 2), &["ann.2", "eve.1"][..]),
                (at(1, 0, 4), &[]),
                (at(1, 1, 0), &[]),
            ] {
                assert_eq!(queue.seek_position("s", to).await.unwrap(), to);
                let backlog = queue.statistics("s").await.unwrap().backlog;
                assert_eq!(backlog, rest.len() as u64, "{to:?}");

                let mut handler = queue.subscription("s").open().await.unwrap();
                for wanted in rest {
                    expect(&mut handler, wanted).await.ack();
                }
                assert!(handler.receive_timeout(5 * SECOND).await.unwrap().is_none());
                handler.close().await.unwrap();
            }

            for to in [
                at(1, 0, 5),
                at(1, 1, 1),
                at(1, 2, 0),
                at(3, 0, 1),
                at(1, u32::MAX, 0),
                at(u64::MAX, 0, 0),
            ] {
                let error = queue.seek_position("s", to).await.unwrap_err();
                assert_eq!(error.kind(), ErrorKind::Invalid, "{to:?}");
            }
        });
    }
}

#[test]
fn counting_the_backlog_of_a_snapshot_fetches_only_the_files_that_were_begun() {
    with_queue(0, async |queue, bucket| {
        for _ in 0..8 {
            send(&queue, &["ann.1", "bob.1"]).await;
        }
        let mut handler = subscription(&queue, KeyShared)
            .start(StartAt::Snapshot)
            .open()
            .await
            .unwrap();

        for left in (11..16).rev() {
            handler.receive().await.unwrap().ack();
            handler.flush().await.unwrap();
            sleep(SECOND).await;

            bucket.lock().requests.clear();
            assert_eq!(handler.statistics().await.unwrap().backlog, left);
            let is_fetch = |request: &&String| request.contains("/part-");
            let fetches = bucket.lock().requests.iter().filter(is_fetch).count();
            assert!(fetches <= 3, "{fetches} fetches for a backlog of {left}");
        }
    });
}
