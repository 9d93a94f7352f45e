//! A subscription that fails ends in time, and saves what was acknowledged. A producer ends in time
//! beside a busy producer.

use std::assert_matches;

use super::*;

const STALL_TIMEOUT: Duration = Duration::from_secs(6);

impl World {
    /// Sends six messages, and returns a subscription that has acknowledged the first three. The
    /// acknowledgements aren't saved yet.
    async fn acknowledge_some(&mut self, lake: &Lake) -> Subscription {
        self.produce_batches(Frozen::No, 2, SECOND).await;
        sleep(5 * SECOND).await;
        let options = SubscriptionOptions {
            subscription_type: self.subscription_type,
            max_redeliveries: Some(0),
            nack_delay: Duration::ZERO,
            ..SubscriptionOptions::default()
        };
        let mut subscription = Subscription::open(lake, name(), options).await.unwrap();
        for number in 0..3 {
            let message = next(&mut subscription).await.unwrap();
            subscription.ack(&message);
            self.bucket.lock().ledger.acknowledge(number);
        }
        subscription
    }

    async fn backlog(&self) -> u64 {
        subscription_stats(&self.lake, &name())
            .await
            .unwrap()
            .backlog
    }
}

/// Receives the next message, and skips all other kinds of delivery.
async fn next(subscription: &mut Subscription) -> Result<Messages, CoreError> {
    loop {
        if let Delivery::Messages(message) = subscription.receive(1).await? {
            return Ok(message);
        }
    }
}

#[test]
fn without_a_store_a_subscription_ends_at_the_stall_timeout() {
    each(async |world| {
        let (_connection, lake) = table_with_timeouts(&world.bucket, STALL_TIMEOUT).await;
        let mut subscription = world.acknowledge_some(&lake).await;

        world.bucket.lock().outage = Some((503, "ServiceUnavailable", Of::All));
        let since = Instant::now();
        let error = loop {
            if let Err(error) = timeout(60 * SECOND, next(&mut subscription)).await.unwrap() {
                break error;
            }
        };

        assert_matches!(error, CoreError::Stalled { .. });
        let waited = since.elapsed();
        let expected = STALL_TIMEOUT..STALL_TIMEOUT + 2 * SECOND;
        assert!(expected.contains(&waited), "{waited:?}");

        if world.random.random_bool(0.5) {
            subscription.close().await.unwrap_err();
            let waited = since.elapsed();
            assert!(waited < STALL_TIMEOUT + 4 * SECOND, "{waited:?}");
            world.upset("the acknowledgements are lost");
            world.bucket.lock().outage = None;
        } else {
            world.bucket.lock().outage = None;
            subscription.close().await.unwrap();
            assert_eq!(world.backlog().await, 3);
        }
    });
}

#[test]
fn closing_saves_acknowledgements_although_dead_letters_fail() {
    each(async |world| {
        let mut subscription = world.acknowledge_some(&world.lake.clone()).await;
        world.bucket.lock().denied = Some("dead-letter");
        let refused = next(&mut subscription).await.unwrap();
        subscription.nack(refused);
        // The call is cancelled while the dead letter is being added.
        assert!(next(&mut subscription).now_or_never().is_none());
        sleep(SECOND / 10).await;
        if world.random.random_bool(0.5) {
            subscription.close().await.unwrap_err();
            assert_eq!(world.backlog().await, 3);
            world.bucket.lock().denied = None;
        } else {
            world.bucket.lock().denied = None;
            subscription.close().await.unwrap();
            assert_eq!(world.backlog().await, 2);
        }
    });
}

#[test]
fn a_coordinator_that_can_not_list_its_members_ends() {
    each(async |world| {
        if world.subscription_type.has_members() {
            let mut subscription = world.acknowledge_some(&world.lake.clone()).await;
            world.bucket.lock().denied = Some("%2Fmembers%2F");
            let failed = async { while next(&mut subscription).await.is_ok() {} };
            timeout(5 * SECOND, failed).await.unwrap();
            subscription.close().await.unwrap();
            world.bucket.lock().denied = None;
        }
    });
}

#[test]
fn waits_that_the_caller_ends_count_as_idle() {
    each(async |world| {
        let (_connection, lake) = table(&world.bucket).await;
        let mut subscription = world.acknowledge_some(&lake).await;
        for number in 3..6 {
            let message = next(&mut subscription).await.unwrap();
            subscription.ack(&message);
            world.bucket.lock().ledger.acknowledge(number);
        }
        let idle =
            |subscription: &Subscription| subscription.activity().waited_seconds[&WaitReason::Data];
        let _ = timeout(SECOND, next(&mut subscription)).await;
        let before = idle(&subscription);
        for _ in 0..40 {
            timeout(SECOND / 20, next(&mut subscription))
                .await
                .unwrap_err();
        }
        assert!(
            (idle(&subscription) - before - 2.0).abs() < 0.1,
            "{}",
            idle(&subscription) - before
        );
        subscription.close().await.unwrap();
    });
}

#[test]
fn a_member_that_opens_the_table_is_not_idle() {
    each(async |world| {
        if world.subscription_type.has_members() {
            world.produce_batches(Frozen::No, 2, SECOND).await;
            let options = SubscriptionOptions {
                subscription_type: world.subscription_type,
                ..SubscriptionOptions::default()
            };
            sleep(5 * SECOND).await;
            let mut subscription = Subscription::open(&world.lake, name(), options)
                .await
                .unwrap();
            sleep(5 * SECOND).await;

            world.bucket.lock().other_delay = SECOND;
            timeout(SECOND / 2, next(&mut subscription))
                .await
                .unwrap_err();
            world.bucket.lock().other_delay = Duration::ZERO;

            let waited = subscription.activity().waited_seconds;
            assert!(waited[&WaitReason::Reads] > 0.49, "{waited:?}");
            let idle_seconds = waited.get(&WaitReason::Data).unwrap_or(&0.0);
            assert!(*idle_seconds < 0.01, "{waited:?}");

            sleep(SECOND).await;
            subscription.close().await.unwrap();
        }
    });
}

#[test]
#[ignore = "slow"]
fn short_timeouts_do_not_keep_suspected_messages_back() {
    each(async |world| {
        world.produce_batches(Frozen::No, 2, SECOND).await;
        sleep(5 * SECOND).await;
        let options = SubscriptionOptions {
            subscription_type: world.subscription_type,
            max_redeliveries: Some(3),
            ..SubscriptionOptions::default()
        };

        for _crash in 0..2 {
            let mut subscription = Subscription::open(&world.lake, name(), options.clone())
                .await
                .unwrap();
            let mut held = Vec::new();
            let since = Instant::now();
            while held.len() < 6 {
                // After a crash, the second message waits five minutes for the first to be
                // acknowledged.
                assert!(
                    since.elapsed() < 330 * SECOND,
                    "{} messages came",
                    held.len()
                );
                if let Ok(received) = timeout(SECOND / 20, next(&mut subscription)).await {
                    held.push(received.unwrap());
                }
            }
            subscription.save().await.unwrap();
        }

        world.bucket.lock().ledger.forget_table();
    });
}

/// Makes a producer commit without a break. Returns a channel with the number of its committed
/// batches.
fn keep_busy(mut producer: Producer) -> tokio::sync::watch::Receiver<u64> {
    let committed = producer.committed();
    tokio::spawn(async move {
        while producer.append(Batch::from_iter(["busy"])).await.is_ok() {
            sleep(SECOND / 1_000).await;
        }
    });
    committed
}

#[test]
fn a_producer_closes_beside_one_that_commits_without_a_break() {
    for group_commit in [None, Some(SECOND / 1_000)] {
        run_seeded(0, async {
            let (_connection, lake) = table(&Arc::default()).await;
            let options = ProducerOptions {
                checkpoint_interval: 0,
                group_commit,
                ..ProducerOptions::default()
            };
            let mut closing = Producer::open(&lake, options.clone()).await.unwrap();
            let busy = Producer::open(&lake, options).await.unwrap();
            closing.append(Batch::from_iter(["first"])).await.unwrap();
            sleep(SECOND / 10).await;
            let mut committed = keep_busy(busy);
            sleep(SECOND / 20).await;

            closing.append(Batch::from_iter(["last"])).await.unwrap();
            let closed = timeout(SECOND, closing.finish()).await;

            let closed = closed.unwrap_or_else(|_| panic!("it lost every race: {group_commit:?}"));
            assert_eq!(closed.unwrap().messages, 2);

            // The other producer is still committing.
            committed.mark_unchanged();
            committed.changed().await.unwrap();
        });
    }
}
