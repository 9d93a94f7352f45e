//! A consumer that asks for the end of the log tells a quiet table from one that was made anew.

use s3mq_queue::{Consumer, Received};

use crate::common::TestStore;
use crate::common::streams::*;

on_every_store!(
    simulated:
    a_log_made_anew_with_as_many_versions_is_no_quiet_one,
    a_quiet_log_has_nothing_more_and_goes_on,
);

async fn a_log_made_anew_with_as_many_versions_is_no_quiet_one(store: &TestStore) {
    let lake = lake(store, "anew-with-as-many");
    send_each(&lake, 3).await;
    let mut consumer = Consumer::open(&lake, options()).await.unwrap();
    receive(&mut consumer, 1).await;
    clean(store, &lake, 0..5).await;
    send_each(&lake, 3).await;
    consumer.ask();
    let error = consumer.next_or_nothing().await.unwrap_err();
    assert!(
        error
            .to_string()
            .contains("version 4 is gone or another one"),
        "{error}"
    );
}

async fn a_quiet_log_has_nothing_more_and_goes_on(store: &TestStore) {
    let lake = lake(store, "quiet");
    send(&lake, 1, 1).await;
    let mut consumer = Consumer::open(&lake, options()).await.unwrap();
    receive(&mut consumer, 1).await;
    for producer in 2..4 {
        consumer.ask();
        let nothing = tokio::time::timeout(DEADLINE, consumer.next_or_nothing())
            .await
            .unwrap();
        assert!(nothing.unwrap().is_none());
        let by = send(&lake, producer, 2).await;
        assert_in_order(&receive(&mut consumer, 1).await.0[&by]);
    }
    // The existing messages come before the answer that there are no more.
    send_each(&lake, 3).await;
    consumer.ask();
    let mut came = 0;
    while let Some(received) = consumer.next_or_nothing().await.unwrap() {
        came += usize::from(matches!(received, Received::Batch(_)));
    }
    assert_eq!(came, 3);
}
