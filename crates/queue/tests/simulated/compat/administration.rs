//! The functions that check a store, and that fill, maintain, lock and delete tables.

use std::future::pending;
use std::num::NonZeroU16;

use s3mq_queue::storage::{
    Needs, Store, Trip, if_match_creates, preflight, preflight_for, round_trips, round_trips_of,
};
use s3mq_queue::{
    Obstacle, Writers, delete_tables, empty_directory, find_owned, lock_out_benches, lock_prefix,
    maintain, mark_directory, preload, preload_as, refuse_foreign, what_is_left,
};

use crate::common::TestStore;
use crate::common::retention::compaction;
use crate::common::streams::*;
use crate::support::preload_options;

#[s3mq_testkit::test]
async fn a_store_is_connected_checked_and_measured() {
    let embedded = TestStore::embedded().await;
    let store = Store::connect(embedded.store.config().clone())
        .await
        .unwrap();
    let prefix = "checked".parse().unwrap();
    store.admin().create_bucket().await.unwrap();
    store.admin().probe(&prefix).await.unwrap();

    let mut passed = 0;
    let is_versioned = preflight(&store, &prefix, |_| passed += 1).await.unwrap();
    assert!(passed > 0);
    assert!(!is_versioned);

    let is_versioned = preflight_for(Needs::Read, &store, &prefix, |_| {}).await;
    assert!(!is_versioned.unwrap());
    assert!(!if_match_creates(&store, &prefix).await.unwrap());

    let all = round_trips(&store, &prefix, 2, 10, pending())
        .await
        .unwrap();
    assert_eq!(all.unwrap().len(), 5);

    let puts = round_trips_of(&[Trip::Put], &store, &prefix, 3, 10, pending())
        .await
        .unwrap();
    assert_eq!(puts.unwrap()[0].sorted_us.len(), 3);
}

#[s3mq_testkit::test]
async fn a_table_is_preloaded_maintained_and_deleted() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "administered");
    let message = || Some(vec![1]);

    let done = preload(&lake, preload_options(3, 0), message, drop).await;
    assert_eq!(done.unwrap().last_version, 3);

    let round = maintain(&lake, &compaction(3)).await.unwrap();
    assert_eq!(round.compacted_files, 3);

    let before = data_files(store, &lake).await.len();
    let writers = Writers {
        producers: NonZeroU16::new(2).unwrap(),
        group_commit: true,
    };
    preload_as(&lake, preload_options(2, 0), writers, message, drop)
        .await
        .unwrap();
    assert_eq!(data_files(store, &lake).await.len(), before + 4);

    let nested = false;
    let owned = find_owned(&lake, nested).await.unwrap();
    assert_eq!(owned.foreign, None);
    let [(found, _objects)] = &owned.tables[..] else {
        panic!("{owned:?}")
    };
    assert_eq!(found.describe(), lake.describe());

    delete_tables(std::slice::from_ref(found)).await.unwrap();
    assert_eq!(data_files(store, &lake).await, []);
}

#[s3mq_testkit::test]
async fn objects_of_others_are_refused_and_left() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "foreign");
    mark_directory(&lake).await.unwrap();
    refuse_foreign(&lake, &[]).await.unwrap();
    put(store, &key_in(&lake, "notes.txt"), "notes").await;
    assert!(refuse_foreign(&lake, &[]).await.unwrap_err().is_foreign());
    assert_eq!(empty_directory(&lake).await.unwrap().unwrap().count, 1);
    let left = what_is_left(&lake).await;
    assert!(left.contains(&prefix(&lake)), "{left}");
}

#[s3mq_testkit::test]
async fn benches_are_locked_out_until_the_lock_is_released() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "locked");
    let whole = true;
    let locks = lock_out_benches(&lake, whole, "cleaner").await.unwrap();
    let refused = lock_prefix(&lake, "bench").await.unwrap_err();
    assert_eq!(refused.obstacle(), Some(Obstacle::LockHeld));
    for lock in locks {
        lock.release().await;
    }
    assert!(lock_prefix(&lake, "bench").await.unwrap().is_held());
}
