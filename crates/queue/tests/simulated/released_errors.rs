//! Released functions fail with the variants and fields that they were released with.

use std::time::Duration;

use object_store::ObjectStoreExt;
use s3mq_queue::storage::{Config, StorageError, Store};
use s3mq_queue::{
    Lake, Lease, Obstacle, OptionalColumn, Producer, ProducerOptions, QueueError, Remedy,
    Subscription, SubscriptionOptions, lock_prefix,
};
use s3mq_server::Server;

async fn lake() -> (Server, Lake) {
    let server = Server::start(s3mq_server::Config::in_memory("s3mq"))
        .await
        .unwrap();
    let keys = server.credentials();
    let config = Config::of_server(
        &server.endpoint(),
        "s3mq",
        &keys.access_key,
        &keys.secret_key,
    )
    .unwrap();
    let store = Store::connect(config).await.unwrap();
    (server, Lake::new(&store, "t".parse().unwrap()).unwrap())
}

#[s3mq_testkit::test]
async fn a_missing_column_keeps_from_writing_to_the_table() {
    let (_server, lake) = lake().await;
    Producer::open(&lake, ProducerOptions::default())
        .await
        .unwrap()
        .finish()
        .await
        .unwrap();
    // The wording holds for the whole process; no other test meets this remedy.
    Remedy::set_wording(|remedy| (remedy == Remedy::NoDueTimes).then_some("drop --due"));
    assert_eq!(Remedy::NoDueTimes.to_string(), "drop --due");
    for (column, remedy) in [
        (OptionalColumn::Key, "; send no keys, or use another table"),
        (OptionalColumn::DueUs, "; drop --due"),
    ] {
        let options = ProducerOptions {
            columns: vec![column],
            ..ProducerOptions::default()
        };
        let error = Producer::open(&lake, options).await.unwrap_err();
        assert!(
            matches!(
                error,
                QueueError::Unsupported {
                    action: "write to",
                    ..
                }
            ),
            "{error:?}"
        );
        assert_eq!(error.obstacle(), Some(Obstacle::MissingColumn(column)));
        assert!(error.to_string().ends_with(remedy), "{error}");
    }
}

#[s3mq_testkit::test]
async fn a_lock_that_cannot_be_taken_is_an_error_of_the_store() {
    let (_server, lake) = lake().await;
    let key = object_store::path::Path::from("t/.s3mq-bench.lock");
    let refusal = async || {
        let error = lock_prefix(&lake, "second").await.unwrap_err();
        assert!(
            matches!(error, QueueError::Storage(StorageError::Other(_))),
            "{error:?}"
        );
        error.obstacle()
    };
    let held = Lease::acquire(lake.store(), key.clone(), "first", Duration::from_secs(6))
        .await
        .unwrap();
    assert_eq!(refusal().await, Some(Obstacle::LockHeld));
    held.release().await;
    lake.store()
        .objects()
        .put(&key, "notes".into())
        .await
        .unwrap();
    assert_eq!(refusal().await, Some(Obstacle::LockUnusable));
}

#[s3mq_testkit::test]
async fn a_lease_that_the_front_door_refuses_is_accepted() {
    let ((_server, lake), lease) = (lake().await, Duration::from_millis(1));
    let options = SubscriptionOptions {
        lease,
        ..SubscriptionOptions::default()
    };
    Subscription::open(&lake, "s".parse().unwrap(), options)
        .await
        .unwrap();
    assert_eq!(
        Lease::acquire(lake.store(), "t/lease".into(), "me", lease)
            .await
            .unwrap()
            .generation(),
        1
    );
}
