//! The functions that check a store, and that fill, maintain, lock and delete tables.

use std::future::pending;
use std::num::NonZeroU16;

use s3mq_queue::ErrorKind;
use s3mq_queue::admin::Problem;
use s3mq_queue::admin::s3::{check_if_match, check_store, ensure_bucket, measure_round_trips};
use s3mq_queue::measure::PreloadOptions;
use s3mq_queue::storage::{Needs, Trip};

use crate::common::TestStore;
use crate::common::foreign::{FIELDS, foreign};
use crate::common::retention::{SECOND, compaction};
use crate::common::streams::*;
use crate::support::{assert_error, preload_options};

#[s3mq_testkit::test]
async fn a_store_is_connected_checked_and_measured() {
    let embedded = TestStore::embedded().await;
    let store = &embedded.store;
    let prefix = "checked".parse().unwrap();
    ensure_bucket(store).await.unwrap();

    let mut passed = 0;
    let is_versioned = check_store(Needs::Delete, store, &prefix, |_| passed += 1).await;
    assert!(!is_versioned.unwrap());
    assert!(passed > 0);

    let is_versioned = check_store(Needs::Read, store, &prefix, |_| {}).await;
    assert!(!is_versioned.unwrap());
    assert!(!check_if_match(store, &prefix).await.unwrap());

    let puts = measure_round_trips(&[Trip::Put], store, &prefix, 3, 10, pending())
        .await
        .unwrap();
    assert_eq!(puts.unwrap()[0].sorted_us.len(), 3);
}

#[s3mq_testkit::test]
async fn a_table_is_preloaded_maintained_and_deleted() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "administered");
    let message = || Some(vec![1]);

    let done = lake.preload(preload_options(3, 0), message, drop).await;
    assert_eq!(done.unwrap().last_version, 3);

    let round = lake.maintain(&compaction(3)).await.unwrap();
    assert_eq!(round.compacted_files, 3);

    let before = data_files(store, &lake).await.len();
    let of_group = PreloadOptions {
        producers: NonZeroU16::new(2).unwrap(),
        group_commit: true,
        ..preload_options(2, 0)
    };
    lake.preload(of_group, message, drop).await.unwrap();
    assert_eq!(data_files(store, &lake).await.len(), before + 4);

    let nested = false;
    let (tables, foreign) = lake.find_owned(nested).await.unwrap();
    assert_eq!(foreign, None);
    let [(found, _objects)] = &tables[..] else {
        panic!("{tables:?}")
    };
    assert_eq!(found.url(), lake.url());

    found.delete().await.unwrap();
    assert_eq!(data_files(store, &lake).await, []);
}

#[s3mq_testkit::test]
async fn objects_of_others_are_refused_and_left() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "foreign");
    put_marker(store, &lake).await;
    lake.refuse_foreign(&[]).await.unwrap();
    put(store, &key_in(&lake, "notes.txt"), "notes").await;
    let refused = lake.refuse_foreign(&[]).await.unwrap_err();
    assert_eq!(refused.problem(), Problem::ForeignObjects);
    assert_eq!(lake.empty_directory().await.unwrap().unwrap().count, 1);
    let left = lake.what_is_left().await;
    assert!(left.contains(&prefix(&lake)), "{left}");
}

#[s3mq_testkit::test]
async fn benches_are_locked_out_until_the_lock_is_released() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "locked");
    let whole = true;
    let locks = lake.lock_out_benches(whole, "cleaner").await.unwrap();
    let refused = lake.lock_prefix("bench").await.unwrap_err();
    assert!(refused.to_string().contains("held by cleaner"), "{refused}");
    for lock in locks {
        lock.release().await;
    }
    assert!(lake.lock_prefix("bench").await.unwrap().is_held());
}

#[s3mq_testkit::test]
async fn a_table_that_is_created_again_has_another_id() {
    let store = &TestStore::embedded().await;
    let queue = lake(store, "ids");
    assert_eq!(queue.table_id().await.unwrap(), None);
    queue.delete().await.unwrap();

    send(&queue, 0, 1).await;
    let first = queue.table_id().await.unwrap().unwrap();
    let consumer = queue.consumer().open().await.unwrap();
    queue.delete().await.unwrap();
    assert_eq!(store.keys_below(&prefix(&queue).into()).await, []);

    send(&queue, 0, 1).await;
    assert_ne!(queue.table_id().await.unwrap().unwrap(), first);
    assert_eq!(consumer.table_id(), Some(first.as_str()));
}

#[s3mq_testkit::test]
async fn a_consumer_can_end_with_what_is_committed() {
    let store = &TestStore::embedded().await;
    let queue = lake(store, "ending");
    let mut before_the_table = queue.consumer().open().await.unwrap();
    before_the_table.end_at_latest().await.unwrap();
    let mut consumer = queue.consumer().open().await.unwrap();
    send_each(&queue, 3).await;
    consumer.end_at_latest().await.unwrap();
    send_each(&queue, 1).await;

    for _ in 0..30 {
        consumer.receive().await.unwrap();
    }
    for mut ended in [consumer, before_the_table] {
        assert_eq!(ended.receive().await.unwrap_err().kind(), ErrorKind::Closed);
    }
}

#[s3mq_testkit::test]
async fn a_table_opens_from_its_checkpoint() {
    let store = &TestStore::embedded().await;
    let queue = lake(store, "checkpoint");
    let missing = queue.checkpoint().await.unwrap_err();
    assert_eq!(missing.kind(), ErrorKind::NotFound);
    let round = queue.maintenance(std::time::Duration::from_secs(60)).run();
    assert_eq!(round.await.unwrap_err().kind(), ErrorKind::NotFound);
    send_each(&queue, 3).await;

    assert_eq!(queue.checkpoint().await.unwrap(), 4);

    clean(store, &queue, 0..4).await;
    let mut consumer = queue.consumer().open().await.unwrap();
    for _ in 0..30 {
        consumer.receive().await.unwrap();
    }
}

#[s3mq_testkit::test]
async fn a_round_of_maintenance_waits_for_subscriptions_by_default() {
    let store = &TestStore::embedded().await;
    let queue = lake(store, "round");
    send_each(&queue, 3).await;
    let subscription = queue.subscription("billing").open().await.unwrap();
    subscription.close().await.unwrap();
    tokio::time::sleep(3_600 * SECOND).await;

    let too_short = queue.maintenance(SECOND).run().await.unwrap_err();
    assert_error(&too_short, ErrorKind::Invalid, "retention");

    let round = queue.maintenance(60 * SECOND);
    let waiting = round.clone().run().await.unwrap();
    assert_eq!(waiting.expired_files, 0);
    assert_eq!(waiting.held_back[0].name.to_string(), "billing");

    let on_time = round.keep_unacknowledged(false).run().await.unwrap();
    assert_eq!(on_time.expired_files, 3);
}

#[s3mq_testkit::test]
async fn another_writers_table_is_not_administered() {
    let store = &TestStore::embedded().await;
    let queue = foreign(store, "theirs", &FIELDS).await;

    let errors = [
        queue.maintenance(60 * SECOND).run().await.unwrap_err(),
        queue.checkpoint().await.unwrap_err(),
        queue.delete().await.unwrap_err(),
    ];

    for error in errors {
        assert_eq!(error.kind(), ErrorKind::Unsupported, "{error}");
    }
    let keys = store.keys_below(&prefix(&queue).into()).await;
    assert_eq!(keys, [entry(&queue, 0)]);
}
