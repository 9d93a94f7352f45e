//! Leases, on the embedded server and on MinIO.

use std::time::Duration;

use futures::future::join_all;
use object_store::path::Path;
use s3mq_clock::boottime_ns;
use s3mq_queue::ErrorKind;
use s3mq_queue::fixtures::take_lease;

use crate::common::objects::put;
use crate::common::{TestStore, fresh_path};
use crate::support::assert_error;

on_every_store!(
    simulated:
    each_holder_has_a_higher_generation,
    a_lease_that_is_renewed_is_left_to_its_holder,
    a_lease_that_nobody_renews_is_taken_over_when_it_has_ended,
    of_many_one_gets_it,
    whoever_lost_it_is_told,
    what_is_no_lease_is_left_alone,
);

/// The duration of a lease that ends within a test.
const SHORT: Duration = Duration::from_millis(900);
/// The duration of a lease that is renewed in time on MinIO too.
const LONG: Duration = Duration::from_secs(6);

fn key() -> Path {
    Path::from(fresh_path("lease"))
}

async fn each_holder_has_a_higher_generation(store: &TestStore) {
    let key = key();
    for generation in 1..=3 {
        let lease = take_lease(&store.store, key.clone(), "me", LONG)
            .await
            .unwrap();
        assert_eq!(lease.generation(), generation);
        assert!(lease.is_held());
        lease.release().await;
    }
}

async fn a_lease_that_is_renewed_is_left_to_its_holder(store: &TestStore) {
    let key = key();
    let lease = take_lease(&store.store, key.clone(), "the first", LONG)
        .await
        .unwrap();
    let refused = take_lease(&store.store, key.clone(), "the second", LONG)
        .await
        .unwrap_err();
    assert_error(&refused, ErrorKind::InUse, "is held by the first");
    lease.release().await;
    take_lease(&store.store, key, "the second", LONG)
        .await
        .unwrap();
}

async fn a_lease_that_nobody_renews_is_taken_over_when_it_has_ended(store: &TestStore) {
    let key = key();
    drop(
        take_lease(&store.store, key.clone(), "the first", SHORT)
            .await
            .unwrap(),
    );
    let began_ns = boottime_ns();
    // The first holder's duration decides when its lease ends.
    let second = take_lease(&store.store, key, "the second", Duration::from_secs(60))
        .await
        .unwrap();
    assert!(
        Duration::from_nanos(boottime_ns() - began_ns) >= SHORT,
        "too soon"
    );
    assert_eq!(second.generation(), 2);
}

async fn of_many_one_gets_it(store: &TestStore) {
    let key = key();
    let free = take_lease(&store.store, key.clone(), "before", LONG)
        .await
        .unwrap();
    free.release().await;
    let contenders = (0..8).map(|_| take_lease(&store.store, key.clone(), "one of many", LONG));
    let contended = join_all(contenders).await;
    let held: Vec<_> = contended
        .iter()
        .filter_map(|lease| lease.as_ref().ok())
        .collect();
    assert_eq!(
        held.iter()
            .map(|lease| lease.generation())
            .collect::<Vec<_>>(),
        [2]
    );
    assert!(
        contended
            .iter()
            .filter_map(|lease| lease.as_ref().err())
            .all(|error| error.kind() == ErrorKind::InUse)
    );
}

async fn whoever_lost_it_is_told(store: &TestStore) {
    let key = key();
    let lease = take_lease(&store.store, key.clone(), "the first", LONG)
        .await
        .unwrap();
    let id = uuid::Uuid::new_v4();
    let other = format!(
        r#"{{"generation":2,"holder":"the second","id":"{id}","renewal":0,"durationMs":60000}}"#
    );
    put(store, &key, &other).await;
    assert_eq!(lease.superseded().await, "the second");
    assert!(!lease.is_held());
    lease.release().await;
    let left = store.get(&key).await;
    assert_eq!(left, other);
}

async fn what_is_no_lease_is_left_alone(store: &TestStore) {
    let key = key();
    put(store, &key, "somebody's").await;
    let refused = take_lease(&store.store, key.clone(), "me", SHORT)
        .await
        .unwrap_err();
    assert_error(&refused, ErrorKind::Other, "s3mq didn't write");
    assert_eq!(store.get(&key).await, "somebody's");
}

/// Starts a store that answers every PUT after the first with this status.
async fn failing_after_one_put(status: u16) -> TestStore {
    let later: Vec<_> = (2..500).collect();
    let rule =
        format!("[[rule]]\nmethod = 'PUT'\nnth = {later:?}\naction = 'status'\nstatus = {status}");
    TestStore::injecting(&rule).await
}

/// A holder that can't renew its lease stops believing in it by itself.
#[s3mq_testkit::test]
async fn a_lease_that_can_not_be_renewed_ends_for_its_holder() {
    let store = failing_after_one_put(503).await;
    let began_ns = boottime_ns();
    let lease = take_lease(&store.store, key(), "me", SHORT).await.unwrap();
    while lease.is_held() {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert!(
        Duration::from_nanos(boottime_ns() - began_ns) >= SHORT,
        "too soon"
    );
}

/// Ceph's gateway of some versions refuses each If-Match.
#[s3mq_testkit::test]
async fn a_store_that_refuses_each_condition_is_named() {
    let store = failing_after_one_put(412).await;
    let key = key();
    drop(
        take_lease(&store.store, key.clone(), "me", SHORT)
            .await
            .unwrap(),
    );
    let refused = take_lease(&store.store, key, "another", SHORT)
        .await
        .unwrap_err();
    assert_error(&refused, ErrorKind::Other, "If-Match");
}
