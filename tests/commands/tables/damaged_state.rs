//! Objects below `_s3mq/` that a copy has cut, and the remedies that their errors give.

use object_store::path::Path;
use serde_json::Value;

use crate::support::common::TestStore;
use crate::support::common::objects::put_bytes;
use crate::support::contents::keys;
use crate::support::harness::Finished;
use crate::support::messages::LONG_LEASE;
use crate::support::tables::s3mq_on;

/// Receives the messages of the shared subscription with this name.
fn receive(store: &TestStore, name: &str) -> Finished {
    let options = format!("--subscription {name} --subscription-type shared {LONG_LEASE}");
    s3mq_on(store, &format!("receive --lake-path t {options}")).run()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cut_cursor_hides_no_other_subscription_and_its_remedy_loses_nothing() {
    let store = &TestStore::embedded().await;
    let send = s3mq_on(store, "send --lake-path t").stdin_of("a\n");
    send.run().exits(0);
    for name in ["billing", "mail"] {
        receive(store, name).exits(0);
    }
    let key = Path::from("t/_s3mq/subscriptions/billing/cursor.json");
    let whole = store.get(&key).await;
    put_bytes(store, &key, whole.slice(..whole.len() - 1)).await;

    let stats = s3mq_on(store, "stats --lake-path t --json").run();
    let shown: Value = serde_json::from_str(&stats.stdout).unwrap();
    assert_eq!(shown["name"], "mail");
    let cut = receive(store, "billing");

    // A later release may write such a record, so nobody must be told to delete it.
    put_bytes(store, &key, r#"{"generation":"new"}"#).await;
    let unknown = receive(store, "billing");
    snapshot!([stats.exits(1).errors(), cut.failure(1), unknown.failure(1)]);

    put_bytes(store, &key, whole.slice(..whole.len() - 1)).await;
    let delete = "subscription delete --lake-path t --subscription billing";
    s3mq_on(store, delete).run().exits(0);
    assert_eq!(receive(store, "billing").exits(0).stdout, "a\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn stats_notices_each_cut_object_of_a_subscription() {
    let store = &TestStore::embedded().await;
    let send = s3mq_on(store, "send --lake-path t").stdin_of("a\n");
    send.run().exits(0);
    receive(store, "billing").exits(0);

    let mut keys = keys(store).await;
    keys.retain(|key| key.contains("/subscriptions/"));
    assert!(keys.len() > 1, "{keys:?}");
    for key in keys {
        let key = Path::from(key);
        let whole = store.get(&key).await;
        put_bytes(store, &key, whole.slice(..whole.len() - 1)).await;

        let stats = s3mq_on(store, "stats --lake-path t").run();
        let error = stats.exits(1).errors();
        assert!(error.contains(&format!("{key}: this object is damaged")));
        put_bytes(store, &key, whole).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscription_with_cut_objects_can_be_moved_and_deleted() {
    let store = &TestStore::embedded().await;
    let send = s3mq_on(store, "send --lake-path t").stdin_of("a\n");
    send.run().exits(0);
    receive(store, "billing").exits(0);

    cut_objects(store, "/billing/members/").await;
    let seek = "subscription seek --lake-path t --subscription billing --to earliest";
    s3mq_on(store, seek).run().exits(0);
    assert_eq!(receive(store, "billing").exits(0).stdout, "a\n");

    cut_objects(store, "/billing/").await;
    let delete = "subscription delete --lake-path t --subscription billing";
    s3mq_on(store, delete).run().exits(0);
    assert_eq!(receive(store, "billing").exits(0).stdout, "a\n");
}

/// Cuts the last byte off each object whose key contains `part`.
async fn cut_objects(store: &TestStore, part: &str) {
    let mut keys = keys(store).await;
    keys.retain(|key| key.contains(part));
    assert!(!keys.is_empty(), "{part}");
    for key in keys {
        let key = Path::from(key);
        let whole = store.get(&key).await;
        put_bytes(store, &key, whole.slice(..whole.len() - 1)).await;
    }
}
