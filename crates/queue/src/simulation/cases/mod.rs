//! Single histories in the simulated world, each testing one way to lose messages.

mod absence;
mod closing;
mod compaction;
mod etags;
mod integrity;
mod late_entries;
mod long_leases;
mod outages;
mod short_lives;
mod strays;

use std::assert_matches;

use object_store::ObjectStoreExt;
use serde_json::Value;

use super::*;
use crate::log::entry::{Txn, commit_of_nothing, push_transactions};
use crate::table::commit::Committer;

/// A text in the key of a subscription's registration.
const REGISTRATION: &str = "00000000-0000-";
/// A text in the key of a subscription's change marker.
const CHANGE_MARKER: &str = "ffffffff-ffff-";

/// Runs a history with each type of subscription. Further seeds, as in CI, add other clocks and
/// kinds of producers.
fn each(history: impl AsyncFn(&mut World) + Copy) {
    for seed in seeds(0..4).take(12) {
        simulate(seed, history).unwrap_or_else(|problem| panic!("{problem}"));
    }
}

impl World {
    /// Sends messages, and has a consumer take them.
    async fn stream(&mut self) {
        self.produce(Frozen::No).await;
        self.consume().await;
        sleep(15 * SECOND).await;
    }

    /// Has a subscription acknowledge some messages, and leaves it with others that are old enough
    /// to expire.
    async fn leave_a_backlog(&mut self) {
        self.stream().await;
        self.kill(Role::Consumer, usize::MAX);
        self.produce(Frozen::No).await;
        sleep(10 * SECOND).await;
        self.round(Unacknowledged::Keep).await;
        advance(2 * RETENTION).await;
    }

    /// Does a round of retention.
    async fn round(&mut self, unacknowledged: Unacknowledged) {
        self.maintain_with(Frozen::No, unacknowledged).await;
        sleep(2 * SECOND).await;
        self.collect();
    }

    /// The versions whose entries are in the table's log, in ascending order.
    fn versions(&self) -> Vec<u64> {
        let bucket = self.bucket.lock();
        let mut versions = Vec::new();
        for key in bucket.objects.keys() {
            if let Some(entry) = ledger::EntryKey::parse(key)
                && entry.table == "t"
            {
                versions.push(entry.version);
            }
        }
        versions
    }

    /// Kills the consumers, and returns the subscription's objects in format 1 of the state, which
    /// doesn't name the table.
    fn state_without_its_table(&mut self) -> Objects {
        self.kill(Role::Consumer, usize::MAX);
        let mut objects = self.bucket.lock().objects.clone();
        objects.retain(|key, _| {
            key.starts_with("t/_s3mq/subscriptions/") && !key.contains(REGISTRATION)
        });
        objects.retain(|key, _| !key.contains(CHANGE_MARKER));
        for object in objects.values_mut() {
            let mut record: Value = serde_json::from_slice(&object.body).unwrap();
            record["state"]
                .as_object_mut()
                .unwrap()
                .remove("table")
                .unwrap();
            object.body = record.to_string().into();
        }
        objects
    }
}

#[test]
fn a_cursor_that_outlives_its_table_skips_nothing_of_the_next_and_its_dead_letters_arrive() {
    each(async |world| {
        world.stream().await;
        world.freeze(Role::Consumer, Frozen::BeforeAPut, 1);
        world.clean().await;
        world.produce(Frozen::No).await;
        world.produce(Frozen::No).await;
        sleep(10 * SECOND).await;
    });
}

#[test]
fn a_cursor_without_a_table_is_adopted_unless_it_is_older_than_the_table() {
    each(async |world| {
        world.stream().await;
        let state = world.state_without_its_table();
        world.bucket.lock().objects.extend(state);
        world.bucket.lock().ledger.acknowledged.clear();
        world.consume().await;
        sleep(15 * SECOND).await;
        assert_eq!(
            world.bucket.lock().ledger.acknowledged.len(),
            0,
            "nothing comes again"
        );

        let state = world.state_without_its_table();
        world.clean().await;
        world.bucket.lock().objects.extend(state);
        world.produce(Frozen::No).await;
    });
}

#[test]
fn a_position_beyond_the_log_or_before_it_is_refused() {
    each(async |world| {
        world.produce(Frozen::No).await;
        let consumer = ConsumerOptions {
            start: Start::Version(99),
            ..ConsumerOptions::default()
        };
        let options = SubscriptionOptions {
            consumer,
            ..SubscriptionOptions::default()
        };
        let error = Subscription::open(&world.lake, name(), options)
            .await
            .unwrap_err();
        assert!(
            error.to_string().contains("would be at version 99"),
            "{error}"
        );
        world.age().await;
        let error = seek_subscription(&world.lake, &name(), Start::Version(0))
            .await
            .unwrap_err();
        assert!(error.to_string().contains("version 0 is gone"), "{error}");
    });
}

#[test]
fn a_deleted_subscription_stays_deleted_and_its_frozen_consumers_end() {
    each(async |world| {
        world.consume().await;
        world.stream().await;

        world.delete_subscription(Frozen::BeforeAPut).await;
        world.thaw().await;
        sleep(5 * SECOND).await;

        let is_deleted = list_subscriptions(&world.lake).await.unwrap().is_empty();
        assert!(is_deleted);
        assert_eq!(world.running(Role::Consumer).count(), 0);
    });
}

#[test]
fn clean_outlasts_a_consumer_that_has_long_been_idle() {
    each(async |world| {
        world.stream().await;
        sleep(80 * SECOND).await;
        world.clean().await;
    });
}

#[test]
fn clean_ends_live_processes_and_leaves_nothing() {
    each(async |world| {
        world.consume().await;
        let mut producer = Producer::open(&world.lake, ProducerOptions::default())
            .await
            .unwrap();
        let sending = tokio::spawn(async move {
            while producer.append(Batch::from_iter(["x"])).await.is_ok() {
                sleep(SECOND / 5).await;
            }
        });
        sleep(2 * SECOND).await;

        world.clean().await;

        assert!(sending.is_finished());
        assert_eq!(world.running(Role::Consumer).count(), 0);
        assert_eq!(world.bucket.lock().objects.len(), 0);
    });
}

#[test]
fn a_producer_that_was_frozen_for_long_commits_no_deleted_file() {
    each(async |world| {
        world.produce(Frozen::No).await;
        sleep(10 * SECOND).await;
        world.produce(Frozen::AfterAPut).await;
        world.age().await;
    });
}

#[test]
fn fresh_messages_stay_whatever_the_clocks_of_the_hosts() {
    each(async |world| {
        world.produce(Frozen::No).await;
        sleep(10 * SECOND).await;
        world.maintain(Frozen::No).await;
    });
}

#[test]
fn consumers_get_over_trouble_of_the_store() {
    each(async |world| {
        world.consume().await;
        world.stream().await;
        for _ in 0..6 {
            world.outage().await;
        }
    });
}

#[test]
fn a_full_bucket_is_emptied() {
    each(async |world| {
        world.produce(Frozen::No).await;
        sleep(10 * SECOND).await;
        let (_, made) = make_checkpoint(&world.lake, 2, CheckpointOptions::default()).await;
        made.unwrap();
        sleep(2 * RETENTION).await;
        let refusals = [
            (400, "XMinioAdminBucketQuotaExceeded", Of::Writes),
            (507, "XMinioStorageFull", Of::Writes),
        ];
        let full = *refusals.choose(&mut world.random).unwrap();
        world.bucket.lock().outage = Some(full);

        world.maintain(Frozen::No).await;
        sleep(SECOND).await;

        let first_entry = world.lake.entry_key(0);
        let found = world.lake.store().objects().head(&first_entry).await;
        assert_matches!(
            found,
            Err(object_store::Error::NotFound { .. }),
            "the log isn't cleaned: {found:?}"
        );

        let locks = lock_out_benches(&world.lake, true, "clean").await.unwrap();
        assert!(locks.is_empty());
        world.clean().await;
        assert_eq!(world.bucket.lock().objects.len(), 0);

        world.bucket.lock().outage = None;
    });
}

#[test]
fn no_table_is_created_while_clean_runs() {
    each(async |world| {
        world.produce(Frozen::No).await;
        sleep(10 * SECOND).await;
        let lake = world.lake.clone();
        let open = sleep(SECOND).then(|()| Producer::open(&lake, ProducerOptions::default()));
        let error = tokio::join!(world.clean(), open).1.unwrap_err();
        assert!(error.to_string().contains("is being deleted"), "{error}");
    });
}

#[test]
fn a_consumer_goes_on_after_its_dead_letters_were_cleaned() {
    each(async |world| {
        world.stream().await;
        delete_tables(&[Lake::new(world.lake.store(), "t-dead-letter".parse().unwrap()).unwrap()])
            .await
            .unwrap();
        world.produce(Frozen::No).await;
        world.stream().await;
    });
}

#[test]
fn a_commit_that_lands_in_a_cleaned_part_of_the_log_is_taken_back() {
    each(async |world| {
        world.produce(Frozen::BeforeAPut).await;
        world.age().await;
    });
}

#[test]
fn frozen_producers_do_not_take_each_others_late_commits_for_the_log() {
    each(async |world| {
        for _ in 0..3 {
            world.produce(Frozen::No).await;
            world
                .processes
                .last()
                .unwrap()
                .connection
                .freeze(Frozen::BeforeACommit);
        }
        sleep(3 * SECOND).await;
        world.age().await;
    });
}

#[test]
fn expired_versions_without_messages_are_no_loss() {
    each(async |world| {
        world.produce_batches(Frozen::No, 3, SECOND).await;
        sleep(8 * SECOND).await;

        // The consumer closes with the last message, before it has seen the end of the stream.
        let options = SubscriptionOptions {
            subscription_type: world.subscription_type,
            ..SubscriptionOptions::default()
        };
        let mut subscription = Subscription::open(&world.lake, name(), options.clone())
            .await
            .unwrap();
        while subscription.acknowledged_messages() < 9 {
            let Delivery::Messages(messages) = subscription.receive(9).await.unwrap() else {
                continue;
            };
            subscription.ack(&messages);
        }
        subscription.close().await.unwrap();
        world.bucket.lock().ledger.acknowledged.extend(0..9);

        for _ in 0..4 {
            world.round(Unacknowledged::Expire).await;
            advance(8 * RETENTION).await;
        }
        assert!(world.versions()[0] > 4, "{:?}", world.versions());

        world.produce_batches(Frozen::No, 1, SECOND).await;
        let mut subscription = Subscription::open(&world.lake, name(), options)
            .await
            .unwrap();
        let next = subscription.receive(9).await.unwrap();

        assert_matches!(&next, Delivery::Messages(next) if next.iter().next() == Some(b"<<<9>>>"));
        subscription.close().await.unwrap();
    });
}

#[test]
fn a_cleanup_between_the_look_of_a_thawed_producer_and_its_commit_is_noticed() {
    each(async |world| {
        world.produce_batches(Frozen::No, 2, SECOND).await;
        sleep(SECOND / 2).await;
        world.freeze(Role::Producer, Frozen::Now, 1);
        world.produce_batches(Frozen::No, 3, SECOND).await;
        sleep(8 * SECOND).await;
        world.round(Unacknowledged::Expire).await;
        advance(2 * RETENTION).await;
        world.freeze(Role::Producer, Frozen::BeforeACommit, 1);
        sleep(SECOND / 2).await;
        world
            .maintain_with(Frozen::No, Unacknowledged::Expire)
            .await;
        sleep(SECOND / 2).await;
    });
}

#[test]
fn a_member_adds_no_dead_letter_that_an_earlier_owner_of_the_slot_has_added() {
    each(async |world| {
        if !world.subscription_type.has_members() {
            return;
        }
        world.consume().await;
        world.produce_batches(Frozen::No, 1, SECOND).await;
        sleep(8 * SECOND).await;

        // Message 12 will be the first of version 6. The consumer passes this commit when it adds
        // message 6.
        let table = world.bucket.lock().ledger.table.clone().unwrap();
        let id = random::id();
        let app_id = format!("s/{table}/6.0.0");
        let mut entry = commit_of_nothing(id, 0);
        push_transactions(&mut entry, &[Txn { app_id, version: 1 }]);
        let dead_letters = Lake::new(world.lake.store(), "t-dead-letter".parse().unwrap()).unwrap();
        Committer::after(dead_letters, 1, s3mq_clock::BootInstant::now())
            .commit(entry.into(), id)
            .await
            .unwrap();
        world.bucket.lock().ledger.dead_letters.insert(12);

        // The ledger fails the simulation if a message becomes a dead letter twice.
        world.produce_batches(Frozen::No, 4, 2 * SECOND).await;
        sleep(15 * SECOND).await;
    });
}

#[test]
#[ignore = "slow"]
fn a_backlog_that_is_longer_than_the_window_comes_whole_through_trouble() {
    for seed in [0, 3] {
        simulate(seed, async |world| {
            world.consume().await;
            world.kill(Role::Consumer, 1);
            world.produce_batches(Frozen::No, 1_200, SECOND / 100).await;
            world
                .until("the producer to end", |world| world.processes.is_empty())
                .await;
            assert!(world.versions().len() > 1_100);
            world.bucket.lock().is_a_cluster = true;
            world.consume().await;
            world.consume().await;
            world
                .until("some messages", |world| {
                    !world.bucket.lock().ledger.acknowledged.is_empty()
                })
                .await;
            world.outage().await;
            world.kill(Role::Consumer, 1);
        })
        .unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn producers_that_begin_together_stop_racing_for_versions() {
    each(async |world| {
        let mut producers = Vec::new();
        for _ in 0..3 {
            let (connection, lake) = table(&world.bucket).await;
            // Start on a whole second, so that all producers have the same intervals.
            sleep(SECOND - Duration::from_nanos(s3mq_clock::monotonic_ns() % 1_000_000_000)).await;
            let producer = Queue::from_checked(lake).producer().open().await.unwrap();
            producers.push((connection, producer));
        }

        for second in 0..30 {
            if second == 20 {
                world.bucket.lock().requests.clear();
            }
            for _ in 0..10 {
                for (_, producer) in &producers {
                    producer.send("a").await.unwrap();
                }
                sleep(SECOND / 10).await;
            }
        }

        let is_commit = |request: &&String| request.contains("PUT /s3mq/t/_delta_log/");
        let puts = world
            .bucket
            .lock()
            .requests
            .iter()
            .filter(is_commit)
            .count();
        assert!((29..=31).contains(&puts), "{puts} PUTs for 30 commits");

        for (_, producer) in &producers {
            producer.close().await.unwrap();
        }
    });
}

#[test]
#[ignore = "slow"]
fn a_late_entry_does_not_let_retention_delete_files_of_older_entries() {
    each(async |world| {
        world.stream().await;
        let key = world.lake.entry_key(0).to_string();
        let first = world.bucket.lock().objects[&key].body.clone();
        world.round(Unacknowledged::Expire).await;
        world.produce(Frozen::No).await;
        sleep(15 * SECOND).await;
        world.kill(Role::Consumer, usize::MAX);
        advance(2 * RETENTION).await;
        // The log is then cut at the first checkpoint, and keeps entries whose files have expired.
        world.produce(Frozen::No).await;
        sleep(10 * SECOND).await;
        world.round(Unacknowledged::Expire).await;
        advance(720 * SECOND).await;
        assert!(world.versions()[0] > 1);
        world.lake.write_entry(0, first).await.unwrap();
        world.round(Unacknowledged::Expire).await;
        world.bucket.lock().objects.remove(&key);
    });
}

#[test]
fn the_preflight_finds_conditions_that_are_not_atomic() {
    use storage::{IfMatch, RaceOutcome};

    simulate(0, async |world| {
        for (is_racy, expected) in [
            (false, RaceOutcome::OneWinner),
            (true, RaceOutcome::SeveralWinners("If-None-Match: *")),
        ] {
            world.bucket.lock().is_racy = is_racy;
            let key = format!("race-{is_racy}").into();
            assert_eq!(
                storage::races_on(
                    world.lake.store().objects().as_ref(),
                    &key,
                    IfMatch::Works,
                    storage::Losers::Retry
                )
                .await,
                expected
            );
        }
        world.bucket.lock().is_racy = false;
    })
    .unwrap();
}

#[test]
fn the_rest_of_a_snapshot_that_has_expired_is_reported() {
    simulate(0, async |world| {
        world.produce_batches(Frozen::No, 3, SECOND).await;
        sleep(8 * SECOND).await;

        // Another client cleans the log, and keeps the rows.
        let (_, made) = make_checkpoint(&world.lake, 4, CheckpointOptions::default()).await;
        made.unwrap();
        for version in 0..4 {
            let key = world.lake.entry_key(version);
            world.bucket.lock().objects.remove(key.as_ref());
        }
        world.bucket.lock().ledger.forget_table();

        let mut subscription = Subscription::open(&world.lake, name(), Default::default())
            .await
            .unwrap();
        let Delivery::Messages(first) = subscription.receive(1).await.unwrap() else {
            panic!("the first delivery has no messages")
        };
        assert!(first.positions().all(Position::is_in_snapshot));
        subscription.close().await.unwrap();

        for _ in 0..4 {
            world.round(Unacknowledged::Expire).await;
            advance(8 * RETENTION).await;
        }

        let mut subscription = Subscription::open(&world.lake, name(), Default::default())
            .await
            .unwrap();
        let next = timeout(9 * SECOND, subscription.receive(1)).await;
        assert_matches!(next, Ok(Ok(Delivery::Removed(_))));
        subscription.close().await.unwrap();
    })
    .unwrap();
}

#[test]
fn a_subscription_that_is_in_use_names_its_type() {
    simulate(2, async |world| {
        world.stream().await;
        let error = Subscription::open(&world.lake, name(), Default::default())
            .await
            .unwrap_err();
        assert_matches!(
            error,
            CoreError::OtherType {
                existing: Shared,
                ..
            }
        );
    })
    .unwrap();
}

#[test]
fn a_commit_after_the_machine_has_slept_has_the_time_of_day() {
    handlers::with_queue(0, async |queue, _| {
        let producer = queue.producer().open().await.unwrap();
        s3mq_testkit::suspend(7_200 * SECOND);
        let woken = std::time::UNIX_EPOCH + Duration::from_micros(s3mq_clock::wall_us() as u64);
        producer.send("after").await.unwrap();
        producer.close().await.unwrap();
        let batch = queue
            .consumer()
            .open()
            .await
            .unwrap()
            .receive_batch(1)
            .await
            .unwrap();
        assert!((woken..woken + SECOND).contains(&batch.commit_time().unwrap()));
    });
}
