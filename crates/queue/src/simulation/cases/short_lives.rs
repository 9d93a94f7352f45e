//! Processes that each live for less than a lease, as cron jobs do. They must take over the lease
//! of a killed holder, and must leave a living holder's lease alone.

use std::assert_matches;

use super::*;
use crate::table::key_forms::MAINTAINER;

/// Runs a history with each type of subscription, and with a short and a long lease.
fn with_each_lease(history: impl AsyncFn(&mut World) + Copy) {
    for seed in 0..8 {
        let with_lease = async |world: &mut World| {
            if seed >= 4 {
                world.lease = LONG_LEASE;
            }
            history(world).await;
        };
        simulate(seed, with_lease).unwrap_or_else(|problem| panic!("{problem}"));
    }
}

impl World {
    /// Kills two consumers, leaves them a backlog, and waits until 10 s after their leases have run
    /// out.
    async fn leave_killed_consumers(&mut self) {
        self.produce_batches(Frozen::No, 1, SECOND).await;
        self.consume().await;
        self.consume().await;
        sleep(3 * SECOND).await;
        self.kill(Role::Consumer, usize::MAX);
        self.produce_batches(Frozen::No, 8, SECOND / 10).await;
        sleep(self.lease + 10 * SECOND).await;
    }

    /// The keys of the leases that have a holder.
    fn held_leases(&self) -> Vec<String> {
        let mut keys = Vec::new();
        for (key, object) in &self.bucket.lock().objects {
            if let Ok(record) = serde_json::from_slice::<Value>(&object.body)
                && record["holder"].is_string()
            {
                keys.push(key.clone());
            }
        }
        keys
    }

    fn subscriber(&self) -> SubscriptionBuilder {
        let builder = Queue::from_checked(self.lake.clone()).subscription("s");
        builder
            .subscription_type(self.subscription_type)
            .lease(self.lease)
    }
}

#[test]
#[ignore = "slow"]
fn a_worker_gets_the_messages_of_killed_consumers_before_it_finds_none() {
    with_each_lease(async |world| {
        world.leave_killed_consumers().await;
        world.work().await;
        sleep(6 * SECOND).await;
        assert_eq!(
            world.bucket.lock().ledger.missing(),
            [0; 0],
            "{}",
            world.subscription_type
        );
        assert_eq!(world.held_leases(), [""; 0]);
    });
}

#[test]
#[ignore = "slow"]
fn a_worker_gets_the_messages_although_the_dates_make_the_lease_seem_younger() {
    with_each_lease(async |world| {
        world.leave_killed_consumers().await;
        world.bucket.lock().ahead_ms -= 8_000;
        world.work().await;
        sleep(15 * SECOND).await;
        assert_eq!(
            world.bucket.lock().ledger.missing(),
            [0; 0],
            "{}",
            world.subscription_type
        );
    });
}

/// Damages a file of a backlog, and checks that a worker gets the messages of all other files.
async fn assert_a_worker_gets_past_a_damaged_file(world: &mut World) {
    world.produce_batches(Frozen::No, 6, SECOND).await;
    sleep(10 * SECOND).await;
    world.damage();

    world.drain_with_a_worker().await;

    let ledger = &world.bucket.lock().ledger;
    assert_eq!(ledger.lost_files.len(), 1);
    assert_eq!(ledger.missing(), [0; 0]);
}

#[test]
fn a_worker_that_waits_as_the_manual_advises_gets_past_a_damaged_file() {
    each(assert_a_worker_gets_past_a_damaged_file);
}

#[test]
fn a_worker_gets_past_a_damaged_file_while_refused_messages_keep_coming_back() {
    each(async |world| {
        // In any other type, a refused message would hold back the later messages of its key.
        if world.subscription_type != Shared {
            return;
        }
        world.has_dead_letters = false;

        assert_a_worker_gets_past_a_damaged_file(world).await;

        let refused = &world.bucket.lock().ledger.refused;
        assert!(!refused.is_empty(), "the worker has refused no message");
    });
}

#[test]
#[ignore = "slow"]
fn workers_that_start_together_all_wait_for_the_killed_members_slots() {
    with_each_lease(async |world| {
        if world.subscription_type.has_members() {
            world.leave_killed_consumers().await;
            let first_message = async || {
                let mut subscription = world.subscriber().open().await.unwrap();
                assert!(
                    subscription
                        .receive_timeout(SECOND / 2)
                        .await
                        .unwrap()
                        .is_some()
                );
                subscription
            };
            let (first, second) = tokio::join!(first_message(), first_message());
            tokio::try_join!(first.close(), second.close()).unwrap();
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_living_consumer_keeps_its_lease_although_the_stores_nodes_disagree() {
    with_each_lease(async |world| {
        world.stream().await;
        // The lease is long enough that the holder doesn't renew it while a worker waits for two
        // seconds.
        let lease = Lease::take(world.lake.store(), "lease".into(), "first", 9 * SECOND)
            .await
            .unwrap();
        world.bucket.lock().written_behind_ms = 10_000;
        for _ in 0..4 {
            world.work().await;
            sleep(3 * SECOND + SECOND / 5).await;
            let second = Lease::take(world.lake.store(), "lease".into(), "second", SECOND).await;
            assert_matches!(second, Err(CoreError::LeaseHeld { .. }));
        }
        world.collect();
        lease.release().await;
    });
}

#[test]
#[ignore = "slow"]
fn a_living_consumer_keeps_its_lease_against_a_worker_that_starts_as_an_outage_ends() {
    with_each_lease(async |world| {
        world.stream().await;
        for starts_within in [true, false] {
            world.bucket.lock().outage = Some((503, "SlowDown", Of::Writes));
            sleep(world.lease + 15 * SECOND).await;
            if starts_within {
                world.work().await;
                sleep(5 * SECOND).await;
            }
            world.bucket.lock().outage = None;
            world.work().await;
            sleep(5 * SECOND).await;
        }
        // Fails if the consumer has ended.
        world.collect();
    });
}

#[test]
fn a_holder_whose_retries_have_ended_renews_soon_after_an_outage() {
    simulate(0, async |world| {
        let (_connection, lake) = table_with_timeouts(&world.bucket, SECOND).await;
        let _held = Lease::take(lake.store(), "lease".into(), "first", LONG_LEASE)
            .await
            .unwrap();
        for seconds in [70, 75, 80] {
            world.bucket.lock().outage = Some((503, "ServiceUnavailable", Of::All));
            sleep(seconds * SECOND).await;
            world.bucket.lock().outage = None;
            let second = Lease::take(world.lake.store(), "lease".into(), "second", SECOND).await;
            assert_matches!(second, Err(CoreError::LeaseHeld { .. }));
        }
    })
    .unwrap();
}

#[test]
fn the_old_lock_of_a_killed_bench_is_taken_in_two_seconds_unless_it_has_no_date() {
    simulate(0, async |world| {
        for (has_date, seconds) in [(true, 2), (false, 30)] {
            drop(lock_prefix(&world.lake, "killed").await.unwrap());
            sleep(41 * SECOND).await;
            if !has_date {
                for object in world.bucket.lock().objects.values_mut() {
                    object.written_ms = 0;
                }
            }
            let began = Instant::now();
            lock_prefix(&world.lake, "next")
                .await
                .unwrap()
                .release()
                .await;
            assert_eq!(began.elapsed().as_secs(), seconds);
        }
        world.bucket.lock().objects.clear();
    })
    .unwrap();
}

#[test]
fn opening_a_subscription_leaves_no_lease_wherever_it_is_cancelled() {
    for seed in [0, 3] {
        simulate(seed, async |world| {
            world.produce_batches(Frozen::No, 1, SECOND / 100).await;
            // Each request takes a millisecond.
            for ms in 1..100 {
                if let Ok(opened) = timeout(ms * SECOND / 1_000, world.subscriber().open()).await {
                    assert!(ms > 5);
                    return opened.unwrap().close().await.unwrap();
                }
                crate::lease::Lease::all_released().await;
                assert_eq!(world.held_leases(), [""; 0], "after {ms} ms");
                world
                    .bucket
                    .lock()
                    .objects
                    .retain(|key, _| !key.contains("/subscriptions/"));
            }
            panic!("it never opens");
        })
        .unwrap();
    }
}

#[test]
fn a_producer_that_closes_during_a_round_of_retention_releases_its_lease() {
    simulate(0, async |world| {
        let builder = Queue::from_checked(world.lake.clone())
            .producer()
            .retention(RETENTION);
        let producer = builder.open().await.unwrap();
        while !world
            .held_leases()
            .iter()
            .any(|key| key.ends_with(MAINTAINER))
        {
            sleep(SECOND / 10).await;
        }
        producer.close().await.unwrap();
        assert_eq!(world.held_leases(), [""; 0]);
    })
    .unwrap();
}
