//! Wrong answers, rotten files and bad messages, which must cost no other message.

use super::*;

#[test]
#[ignore = "slow"]
fn a_backlog_outlasts_a_gateway_that_finds_nothing() {
    for outage in [
        (404, "", Of::All),
        (404, "", Of::Reads),
        (404, "NoSuchKey", Of::ReadsOfDataFiles),
    ] {
        each(async |world| {
            world.stream().await;
            world.freeze(Role::Consumer, Frozen::Now, 1);
            world.produce_batches(Frozen::No, 10, SECOND / 100).await;
            sleep(SECOND).await;
            world.bucket.lock().outage = Some(outage);
            world.thaw().await;
            sleep(5 * SECOND).await;
            world.bucket.lock().outage = None;
        });
    }
}

#[test]
fn a_gateway_that_finds_nothing_is_an_outage_even_if_listings_miss_keys() {
    each(async |world| {
        world.stream().await;
        // The first outage meets a client that hasn't seen the store name its code.
        world.bucket.lock().unlisted = ("cursor.json", 4);
        for (of, length) in [(Of::Reads, 5 * SECOND), (Of::All, 20 * SECOND)] {
            world.bucket.lock().outage = Some((404, "", of));
            let backlog = tokio::spawn(subscription_backlog(world.lake.clone()));
            sleep(length).await;
            world.bucket.lock().outage = None;
            assert_eq!(backlog.await.unwrap(), 0);
            assert_eq!(world.lake.read_entry(999).await.unwrap(), None);
        }
        assert!(world.lake.store().availability().unanswered() > 15 * SECOND);
    });
}

async fn subscription_backlog(lake: Lake) -> u64 {
    subscription_stats(&lake, &name()).await.unwrap().backlog
}

#[test]
fn a_rotten_file_is_reported_and_never_compacted() {
    each(async |world| {
        world.produce_batches(Frozen::No, 6, SECOND).await;
        sleep(10 * SECOND).await;
        world.damage();
        world.consume().await;
        sleep(20 * SECOND).await;
        assert_eq!(world.bucket.lock().ledger.lost_files.len(), 1);
        let options = RetentionOptions {
            retention: 3_600 * SECOND,
            deleted_file_retention: RetentionOptions::DELETED_FILE_RETENTION,
            compact: true,
            files_a_commit: 3,
            keep_unacknowledged: false,
            clear_append_only: false,
        };
        assert!(
            maintain(&world.lake, &options)
                .await
                .unwrap()
                .compacted_files
                > 0
        );
    });
}

#[test]
fn refused_messages_hold_no_others_back() {
    each(async |world| {
        world.has_dead_letters = world.subscription_type != Shared;
        world.produce_batches(Frozen::No, 30, SECOND / 100).await;
        world.consume().await;
        sleep(20 * SECOND).await;
        assert_eq!(
            world.bucket.lock().ledger.acknowledged.len(),
            75,
            "all but every sixth"
        );
    });
}

#[test]
fn messages_that_take_long_to_fail_leave_time_for_new_ones() {
    each(async |world| {
        // In any other type, the failing messages would rightly hold the new ones back.
        if world.subscription_type != Shared {
            return;
        }
        world.produce_batches(Frozen::No, 20, SECOND / 100).await;
        let options = SubscriptionOptions {
            subscription_type: world.subscription_type,
            ..Default::default()
        };
        let mut subscription = Subscription::open(&world.lake, name(), options)
            .await
            .unwrap();

        let since = Instant::now();
        while world.bucket.lock().ledger.acknowledged.len() < 40 {
            assert!(
                since.elapsed() < 30 * SECOND,
                "{:?}",
                world.bucket.lock().ledger.acknowledged
            );

            let Delivery::Messages(one) = subscription.receive_ahead(1, 64).await.unwrap() else {
                continue;
            };
            let message = one.iter().next().unwrap();
            let number = world.bucket.lock().ledger.delivered(message).unwrap();

            sleep(SECOND / 10).await;
            if number < 20 {
                subscription.nack(one);
            } else {
                world.bucket.lock().ledger.acknowledge(number);
                subscription.ack(&one);
            }
        }

        subscription.close().await.unwrap();
    });
}

/// Receives up to `count` messages within `patience`, and acknowledges none of them.
async fn gather(
    subscription: &mut Subscription,
    count: usize,
    patience: Duration,
) -> Vec<Messages> {
    let mut gathered = Vec::new();
    let deadline = Instant::now() + patience;
    while gathered.len() < count
        && let Ok(delivery) = tokio::time::timeout_at(deadline, subscription.receive(1)).await
    {
        if let Delivery::Messages(one) = delivery.unwrap() {
            gathered.push(one);
        }
    }
    gathered
}

#[test]
fn a_message_is_tried_alone_unless_its_handler_waits_for_more_for_minutes() {
    for (patience, expected) in [(20 * SECOND, 1), (400 * SECOND, 3)] {
        simulate(0, async |world| {
            world.produce_batches(Frozen::No, 1, SECOND).await;
            let options = SubscriptionOptions {
                max_redeliveries: Some(1),
                ..Default::default()
            };
            let mut first = Subscription::open(&world.lake, name(), options.clone())
                .await
                .unwrap();
            assert_eq!(gather(&mut first, 3, patience).await.len(), 3);
            first.close_with(CloseReason::Failed).await.unwrap();
            let mut second = Subscription::open(&world.lake, name(), options)
                .await
                .unwrap();
            assert_eq!(gather(&mut second, 3, patience).await.len(), expected);
            second.close().await.unwrap();
        })
        .unwrap();
    }
}

#[test]
fn an_entry_that_arrives_changed_once_skips_nothing() {
    let changes: [fn(&str) -> String; 2] = [
        |entry| entry.replace(".parquet", ".parquez"),
        |entry| entry.replace("{\"add\"", "{\"adz\""),
    ];
    for change in changes {
        simulate(0, async |world| {
            world.produce_batches(Frozen::No, 1, SECOND).await;
            sleep(5 * SECOND).await;
            let (connection, lake) = table(&world.bucket).await;
            let mut consumer = Consumer::open(&lake, ConsumerOptions::default())
                .await
                .unwrap();
            while !matches!(consumer.next().await.unwrap(), Received::End(_)) {}

            connection.freeze(Frozen::Now);
            world.produce_batches(Frozen::No, 1, SECOND).await;
            sleep(5 * SECOND).await;
            world.bucket.lock().changed_entry = Some(change);
            connection.freeze(Frozen::No);
            let error = consumer.next().await.unwrap_err();

            assert_ne!(error.kind(), ErrorKind::Broken, "{error}");
            assert!(error.to_string().contains("two answers differ"), "{error}");
        })
        .unwrap();
    }
}

#[test]
fn a_file_that_was_replaced_by_another_is_reported() {
    simulate(0, async |world| {
        world.produce_batches(Frozen::No, 2, SECOND).await;
        sleep(5 * SECOND).await;
        let intact = world.bucket.lock().objects.clone();
        let files: Vec<_> = intact
            .keys()
            .filter(|key| key.ends_with(".parquet"))
            .collect();
        world
            .bucket
            .lock()
            .objects
            .insert(files[0].clone(), intact[files[1]].clone());

        let mut consumer = Consumer::open(&world.lake, ConsumerOptions::default())
            .await
            .unwrap();
        let both = [
            consumer.next().await.unwrap(),
            consumer.next().await.unwrap(),
        ];

        let is_reported =
            |one: &Received| matches!(one, Received::Lost(lost) if files[0].ends_with(&lost.path));
        let reported = both.iter().filter(|one| is_reported(one)).count();
        assert_eq!(reported, 1, "{both:?}");

        world.bucket.lock().objects = intact.clone();
    })
    .unwrap();
}

#[test]
fn files_that_seem_to_be_missing_neither_expire_early_nor_fail_their_producer() {
    each(async |world| {
        world.produce_batches(Frozen::No, 3, 50 * SECOND).await;
        sleep(5 * SECOND).await;
        for _ in 0..2 {
            world.bucket.lock().outage = Some((404, "NoSuchKey", Of::ReadsOfDataFiles));
            world.round(Unacknowledged::Expire).await;
            // The second round cleans the producer's first commit from the log.
            sleep(75 * SECOND).await;
        }
        world.bucket.lock().outage = None;
        world.collect();
    });
}

#[test]
fn large_files_arrive_through_a_gateway_that_fails_every_range() {
    handlers::with_queue(0, async |_, bucket| {
        let (_, lake) = table_with_timeouts(&bucket, 30 * SECOND).await;
        let queue = Queue::from_checked(lake);
        let large = "x".repeat(13 << 20);
        bucket.lock().outage = Some((500, "InternalError", Of::ReadsOfRanges));
        let mut consumer = queue.consumer().open().await.unwrap();
        // Only the first file waits for the retries of its ranges.
        for patience in [100 * SECOND, 5 * SECOND] {
            handlers::send(&queue, &[&large]).await;
            let message = consumer.receive_timeout(patience).await.unwrap();
            assert_eq!(message.unwrap().data().len(), large.len());
        }
    });
}
