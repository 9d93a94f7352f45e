//! A crash, a refusal or a hand-over costs requests for the messages concerned, and not for the
//! backlog.

use super::*;

const TYPES: [SubscriptionType; 3] = [Failover, Shared, KeyShared];

/// Returns `count` messages with 100 keys.
fn numbered(count: usize) -> Vec<String> {
    (0..count)
        .map(|number| format!("{}.{number}", number % 100))
        .collect()
}

/// Counts the recorded requests that contain this text, and clears the record.
fn requests(bucket: &Mutex<Bucket>, text: &str) -> usize {
    bucket
        .lock()
        .requests
        .drain(..)
        .filter(|request| request.contains(text))
        .count()
}

/// Clears the record of requests.
fn forget_requests(bucket: &Mutex<Bucket>) {
    bucket.lock().requests.clear();
}

/// Reads the messages of all dead letters.
async fn dead_messages(queue: &Queue) -> Vec<String> {
    let all = dead_letters(queue).await;
    all.into_iter().map(|(text, _)| text).collect()
}

const SAVE: &str = "PUT /s3mq/t/_s3mq/subscriptions/";
const FETCH: &str = "GET /s3mq/t/part-";

#[test]
fn a_crash_does_not_cost_a_put_for_each_message_of_the_backlog() {
    for subscription_type in TYPES {
        with_queue(0, async |queue, bucket| {
            send(&queue, &["first"]).await;
            let builder = subscription(&queue, subscription_type).max_redeliveries(5);
            let mut killed = builder.clone().open().await.unwrap();
            expect(&mut killed, "first").await.ack();
            killed.flush().await.unwrap();
            drop(killed);

            let backlog = numbered(2_500);
            for file in backlog.chunks(250) {
                send(&queue, file).await;
            }

            let mut next = builder.open().await.unwrap();
            expect(&mut next, &backlog[0]).await.ack();
            forget_requests(&bucket);
            for wanted in &backlog[1..] {
                expect(&mut next, wanted).await.ack();
            }

            assert_eq!(
                requests(&bucket, SAVE),
                2,
                "{subscription_type:?}: one for each further thousand"
            );
        });
    }
}

#[test]
fn crashes_cost_nothing_beyond_what_a_consumer_handles_in_a_lease() {
    with_queue(0, async |queue, bucket| {
        send(&queue, &numbered(300)).await;
        let builder = subscription(&queue, Failover).max_redeliveries(5);
        for _ in 0..2 {
            let mut killed = builder.clone().open().await.unwrap();
            killed.receive().await.unwrap().ack();
            drop(killed);
        }

        let mut next = builder.open().await.unwrap();
        for _ in 0..4 {
            next.receive().await.unwrap().ack();
            sleep(SECOND).await;
        }
        next.receive().await.unwrap().ack();

        forget_requests(&bucket);
        for _ in 5..300 {
            next.receive().await.unwrap().ack();
        }

        assert_eq!(requests(&bucket, SAVE), 0);
    });
}

#[test]
#[ignore = "slow"]
fn a_message_that_crashes_each_consumer_becomes_a_dead_letter_alone() {
    #[derive(Debug)]
    struct Case {
        subscription_type: SubscriptionType,
        max_redeliveries: u32,
        bad_index: usize,
        max_batch: usize,
        crashes: usize,
    }
    let cases = [
        Case {
            subscription_type: Failover,
            max_redeliveries: 3,
            bad_index: 1_020,
            max_batch: 1,
            crashes: 4,
        },
        Case {
            subscription_type: Failover,
            max_redeliveries: 5,
            bad_index: 20,
            max_batch: 7,
            crashes: 6,
        },
        Case {
            subscription_type: KeyShared,
            max_redeliveries: 3,
            bad_index: 20,
            max_batch: 1,
            crashes: 4,
        },
        Case {
            subscription_type: Shared,
            max_redeliveries: 3,
            bad_index: 20,
            max_batch: 1_000,
            crashes: 4,
        },
        Case {
            subscription_type: Failover,
            max_redeliveries: 2,
            bad_index: 0,
            max_batch: 1,
            crashes: 3,
        },
        // Two crashes narrow down the bad message, the third finds it, and then it has its last
        // attempt.
        Case {
            subscription_type: Failover,
            max_redeliveries: 1,
            bad_index: 20,
            max_batch: 1,
            crashes: 4,
        },
        Case {
            subscription_type: Failover,
            max_redeliveries: 0,
            bad_index: 20,
            max_batch: 1,
            crashes: 4,
        },
    ];

    for case in cases {
        with_queue(0, async |queue, _| {
            let all = numbered(case.bad_index + 10);
            let bad = all[case.bad_index].as_str();
            send(&queue, &all).await;

            let mut crashes = 0;
            let mut handled = BTreeSet::new();
            'restart: while crashes <= case.crashes {
                let mut handler = subscription(&queue, case.subscription_type)
                    .max_redeliveries(case.max_redeliveries)
                    .open()
                    .await
                    .unwrap();
                while let Ok(batch) =
                    timeout(10 * SECOND, handler.receive_batch(case.max_batch)).await
                {
                    let batch = batch.unwrap();
                    if batch.data().any(|data| data == bad.as_bytes()) {
                        crashes += 1;
                        continue 'restart;
                    }
                    handled.extend(batch.positions());
                    batch.ack();
                }
                break;
            }

            assert_eq!(crashes, case.crashes, "{case:?}");
            assert_eq!(dead_messages(&queue).await, [bad], "{case:?}");
            assert_eq!(handled.len(), all.len() - 1, "{case:?}");
        });
    }
}

#[test]
fn a_later_dead_letter_costs_as_much_as_an_early_one() {
    for subscription_type in TYPES {
        with_queue(0, async |queue, _| {
            send(&queue, &numbered(30)).await;
            let builder = subscription(&queue, subscription_type)
                .lease(3_600 * SECOND)
                .poll_interval(3_600 * SECOND);
            let mut handler = builder.open().await.unwrap();
            let mut costs = Vec::new();

            for _ in 0..30 {
                let message = handler.receive().await.unwrap();
                let before = queue.requests().total();
                message.bury("bad");
                handler.flush().await.unwrap();
                costs.push(queue.requests().total() - before);
            }

            // Compare the minimums, since some counts include a member's read of the assignment.
            assert_eq!(
                costs[1..6].iter().min(),
                costs[25..].iter().min(),
                "{subscription_type:?}: {costs:?}"
            );
        });
    }
}

#[test]
fn a_dead_letter_that_a_frozen_consumer_adds_late_is_not_added_again() {
    for subscription_type in TYPES {
        with_queue(0, async |queue, bucket| {
            send(&queue, &["ann.1", "bob.1", "eve.1", "joe.1"]).await;
            let (connection, lake) = table(&bucket).await;
            let mut frozen = subscription(&Queue::from_checked(lake), subscription_type)
                .open()
                .await
                .unwrap();
            expect(&mut frozen, "ann.1").await.bury("frozen");
            frozen.flush().await.unwrap();

            connection.freeze(Frozen::BeforeACommit);
            expect(&mut frozen, "bob.1").await.bury("frozen");

            // After an orderly hand-over, the next consumer knows of no crash.
            let mut between = subscription(&queue, subscription_type)
                .open()
                .await
                .unwrap();
            expect(&mut between, "bob.1").await;
            between.close().await.unwrap();

            let mut next = subscription(&queue, subscription_type)
                .open()
                .await
                .unwrap();
            let twice = expect(&mut next, "bob.1").await;
            expect(&mut next, "eve.1").await.bury("next");
            next.flush().await.unwrap();
            let other = expect(&mut next, "joe.1").await;

            connection.freeze(Frozen::No);
            sleep(SECOND).await;
            // This commit passes the frozen consumer's commit.
            other.bury("next");
            next.flush().await.unwrap();
            twice.bury("next");
            next.close().await.unwrap();

            assert_eq!(
                dead_messages(&queue).await,
                ["ann.1", "eve.1", "bob.1", "joe.1"],
                "{subscription_type:?}"
            );
        });
    }
}

#[test]
fn acknowledged_files_are_not_fetched_again() {
    for subscription_type in TYPES {
        with_queue(0, async |queue, bucket| {
            send(&queue, &["stuck.1"]).await;
            for _ in 0..10 {
                send(&queue, &["ann.1", "bob.1"]).await;
            }
            let builder = subscription(&queue, subscription_type).nack_delay(600 * SECOND);
            let mut first = builder.clone().open().await.unwrap();
            expect(&mut first, "stuck.1").await.nack();
            for _ in 0..20 {
                first.receive().await.unwrap().ack();
            }
            first.close().await.unwrap();
            send(&queue, &["new"]).await;
            requests(&bucket, FETCH);
            let mut next = builder.open().await.unwrap();
            expect(&mut next, "stuck.1").await.ack();
            expect(&mut next, "new").await.ack();
            assert_eq!(requests(&bucket, FETCH), 2, "{subscription_type:?}");
            next.close().await.unwrap();
            assert_eq!(queue.statistics("s").await.unwrap().backlog, 0);
        });
    }
}

#[test]
fn a_batch_that_fails_comes_again_whole() {
    for subscription_type in TYPES {
        with_queue(0, async |queue, bucket| {
            let all = numbered(1_000);
            send(&queue, &all).await;
            let mut handler = subscription(&queue, subscription_type)
                .ack_timeout(5 * SECOND)
                .open()
                .await
                .unwrap();
            let mut next = async |max, wanted: &[String]| {
                let batch = handler.receive_batch(max).await.unwrap();
                assert!(
                    batch.data().eq(wanted.iter().map(String::as_bytes)),
                    "{subscription_type:?}: {batch:?}"
                );
                batch
            };

            next(1_000, &all).await.nack();
            next(1_000, &all).await.nack_after(SECOND);
            let _timed_out = next(1_000, &all).await;
            drop(next(1_000, &all).await);
            next(300, &all[..300]).await.ack();
            next(1_000, &all[300..]).await.ack();

            assert_eq!(requests(&bucket, FETCH), 1);
            handler.close().await.unwrap();
            assert_eq!(queue.statistics("s").await.unwrap().backlog, 0);
        });
    }
}

#[test]
fn a_backoff_outlasts_orderly_restarts() {
    let finished = crate::CloseReason::default();
    let interrupted = crate::CloseReason::Interrupted;
    for (subscription_type, reason) in [
        (Failover, finished),
        (KeyShared, finished),
        (Failover, interrupted),
    ] {
        with_queue(0, async |queue, bucket| {
            bucket.lock().ahead_ms = 360_000;
            send(&queue, &["bob.1", "ann.1", "ann.2"]).await;
            let builder = subscription(&queue, subscription_type).max_redeliveries(2);
            let builder = builder.nack_delay(60 * SECOND).max_backoff(600 * SECOND);
            let mut handler = builder.clone().open().await.unwrap();
            expect(&mut handler, "bob.1").await.nack_after(30 * SECOND);
            expect(&mut handler, "ann.1").await.nack();
            let since = Instant::now();

            for reads in [true, false, true] {
                handler.close_with(reason).await.unwrap();
                handler = builder.clone().open().await.unwrap();
                if reads {
                    send(&queue, &["eve.1"]).await;
                    expect(&mut handler, "eve.1").await.ack();
                }
            }

            forget_requests(&bucket);
            for (wanted, redeliveries, due) in
                [("bob.1", 1, 30), ("ann.1", 1, 60), ("ann.2", 0, 60)]
            {
                let message = expect(&mut handler, wanted).await;
                assert_eq!(message.redeliveries(), redeliveries, "{wanted}");
                // A due time is saved in whole seconds.
                let waited = since.elapsed();
                assert!(
                    (due..=due + 1).contains(&waited.as_secs()),
                    "{wanted}: {waited:?}"
                );
                message.ack();
            }
            assert_eq!(requests(&bucket, FETCH), 0);
        });
    }
}

#[test]
fn an_inherited_backoff_does_not_overtake_an_earlier_message_of_its_key() {
    with_queue(0, async |queue, _| {
        send(&queue, &["ann.1", "ann.2"]).await;
        let mut first = subscription(&queue, Failover).open().await.unwrap();
        let earlier = expect(&mut first, "ann.1").await;
        let later = expect(&mut first, "ann.2").await;
        earlier.nack_after(30 * SECOND);
        later.nack_after(5 * SECOND);
        first.close().await.unwrap();

        let others = numbered(20);
        send(&queue, &others).await;

        let mut busy = subscription(&queue, Failover).open().await.unwrap();
        for wanted in others.iter().map(String::as_str).chain(["ann.1", "ann.2"]) {
            expect(&mut busy, wanted).await.ack();
            sleep(SECOND / 2).await;
        }
    });
}

#[test]
fn a_backoff_moves_with_its_slot_to_another_member() {
    with_queue(0, async |queue, _bucket| {
        send(&queue, &numbered(300)).await;
        let mut first = subscription(&queue, KeyShared).open().await.unwrap();
        first
            .receive_batch(100)
            .await
            .unwrap()
            .nack_after(30 * SECOND);

        let since = Instant::now();
        let mut second = subscription(&queue, KeyShared).open().await.unwrap();
        let handling = async {
            let mut numbers = Vec::new();
            while let Some(message) = second.receive_timeout(40 * SECOND).await.unwrap() {
                assert!(since.elapsed() >= 30 * SECOND);
                numbers.push(message.position().message);
                message.ack();
            }
            numbers
        };

        let closing = sleep(10 * SECOND)
            .then(|()| first.close())
            .map(Result::unwrap);
        let (mut numbers, ()) = tokio::join!(handling, closing);

        numbers.sort_by_key(|number| number % 100);
        assert_eq!(
            numbers,
            Vec::from_iter((0..100).flat_map(|key| [key, key + 100, key + 200]))
        );
    });
}

#[test]
fn a_look_during_a_hand_over_finds_no_backlog_that_is_acknowledged() {
    with_queue(0, async |queue, bucket| {
        send(&queue, &numbered(100)).await;
        let mut first = subscription(&queue, KeyShared).open().await.unwrap();
        first.receive_batch(100).await.unwrap().ack();
        first.flush().await.unwrap();
        let before = bucket.lock().objects.clone();
        let is_owner = |key: &&String| key.contains("/members/") && before[*key].body.len() > 1_000;
        let owner = before.keys().find(is_owner).unwrap().clone().leak();
        let second = subscription(&queue, KeyShared).open().await.unwrap();
        sleep(5 * SECOND).await;
        drop((first, second));
        sleep(SECOND).await;
        // The hand-over happens after the assignment was read, and before the owner's object is.
        let after = std::mem::replace(&mut bucket.lock().objects, before);
        bucket.lock().replaced = Some((owner, after));
        assert_eq!(queue.statistics("s").await.unwrap().backlog, 0);
        assert!(bucket.lock().replaced.is_none());
    });
}
