//! Objects that exist, although a listing leaves them out or a GET doesn't find them.

use super::*;

#[test]
fn a_member_that_seems_to_be_missing_keeps_its_slots() {
    each(async |world| {
        world.consume().await;
        world.consume().await;
        sleep(5 * SECOND).await;
        world.produce_batches(Frozen::No, 12, SECOND).await;
        sleep(5 * SECOND).await;
        world.bucket.lock().unlisted = ("/members/", 3);
        sleep(3 * SECOND).await;
        world.bucket.lock().not_found = ("/members/", 3);
        sleep(8 * SECOND).await;
        world.collect();
    });
}

#[test]
fn retention_keeps_the_backlog_of_a_subscription_that_is_never_listed() {
    each(async |world| {
        world.leave_a_backlog().await;
        world.bucket.lock().unlisted = ("cursor.json", 99);
        world.round(Unacknowledged::Keep).await;
        assert!(world.bucket.lock().unlisted.1 < 99);
    });
}

#[test]
fn retention_finds_a_subscription_of_an_earlier_release_that_seems_to_be_missing() {
    each(async |world| {
        world.leave_a_backlog().await;
        world
            .bucket
            .lock()
            .objects
            .retain(|key, _| !key.contains(REGISTRATION));
        world.maintain_with(Frozen::Now, Unacknowledged::Keep).await;
        world.bucket.lock().unlisted = ("/subscriptions/", 4);
        world.bucket.lock().not_found = ("cursor.json", 3);
        world.thaw().await;
        sleep(2 * SECOND).await;
        assert!(
            world
                .bucket
                .lock()
                .objects
                .keys()
                .any(|key| key.contains(REGISTRATION))
        );
    });
}

#[test]
fn log_cleanup_leaves_no_entry_behind_that_a_listing_lacks() {
    for lacking in ["00000.json", "00002.json"] {
        each(async |world| {
            world.produce_batches(Frozen::No, 4, SECOND).await;
            sleep(8 * SECOND).await;
            world.round(Unacknowledged::Expire).await;
            advance(2 * RETENTION).await;

            world.bucket.lock().unlisted = (lacking, 99);
            world.round(Unacknowledged::Expire).await;

            let versions = world.versions();
            assert!(versions[0] >= 5, "{versions:?}");
            assert!(versions.is_sorted_by(|a, b| a + 1 == *b), "{versions:?}");
        });
    }
}

#[test]
fn clean_finds_the_lock_of_a_bench_that_a_listing_lacks() {
    each(async |world| {
        let place = |prefix: &str| Lake::new(world.lake.store(), prefix.parse().unwrap()).unwrap();
        mark_directory(&place("all/bench/1000")).await.unwrap();
        let _running = lock_prefix(&place("all/bench"), "a bench").await.unwrap();
        world.bucket.lock().unlisted = ("all/bench/.s3mq-bench.lock", 99);
        world.bucket.lock().not_found = ("all/bench/.s3mq-bench.lock", 1);
        let error = lock_out_benches(&place("all"), true, "clean")
            .await
            .unwrap_err();
        assert!(error.to_string().contains("held by a bench"), "{error}");
    });
}

#[test]
fn clean_deletes_a_first_entry_that_a_listing_lacks() {
    each(async |world| {
        world.stream().await;
        world.bucket.lock().unlisted = ("00000000000000000000.json", 99);
        world.kill(Role::Consumer, 1);
        world.clean().await;
        assert!(
            world
                .bucket
                .lock()
                .objects
                .keys()
                .all(|key| !key.starts_with("t/"))
        );
    });
}

#[test]
fn a_producer_stops_pausing_for_a_writer_that_never_gets_through() {
    handlers::with_queue(0, async |queue, bucket| {
        let producer = queue.producer().commit_interval(SECOND / 10);
        let producer = producer.open().await.unwrap();
        let key = format!("t/{}/{}", crate::storage::PREFLIGHT, uuid::Uuid::nil());
        let mut pauses = 0;
        for _ in 0..300 {
            let request = format!(r#"{{"id":"{}","pauseMs":8000}}"#, random::id());
            bucket.lock().put(&key, request.into());
            let sent = Instant::now();
            producer.send("a").await.unwrap().await.unwrap();
            pauses += u32::from(sent.elapsed() > SECOND);
        }
        assert_eq!(pauses, 2);
    });
}
