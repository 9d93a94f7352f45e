//! A consumer that asks for the end of the log tells a quiet table from one that was made anew.

use s3mq_queue::measure::Received;

use crate::common::TestStore;
use crate::support::*;

on_every_store!(
    simulated:
    a_log_made_anew_with_as_many_versions_is_no_quiet_one,
    a_quiet_log_has_nothing_more_and_goes_on,
);

async fn a_log_made_anew_with_as_many_versions_is_no_quiet_one(store: &TestStore) {
    let queue = new_queue(store, "anew-with-as-many");
    send_each(&queue, 3).await;
    let mut consumer = open_consumer(&queue).await;
    receive(&mut consumer, 1).await;
    clean(store, &queue, 0..5).await;
    send_each(&queue, 3).await;
    consumer.check_log();
    let error = consumer.receive_stamped().await.unwrap_err();
    assert!(
        error
            .to_string()
            .contains("version 4 is gone or another one"),
        "{error}"
    );
}

async fn a_quiet_log_has_nothing_more_and_goes_on(store: &TestStore) {
    let queue = new_queue(store, "quiet");
    send(&queue, 1, 1).await;
    let mut consumer = open_consumer(&queue).await;
    receive(&mut consumer, 1).await;
    for producer in 2..4 {
        consumer.check_log();
        let nothing = in_time(consumer.receive_stamped()).await;
        assert!(nothing.unwrap().is_none());
        send(&queue, producer, 2).await;
        assert_eq!(
            receive(&mut consumer, 1).await.of(producer),
            whole_stream(2)
        );
    }
    // The existing messages come before the answer that there are no more.
    send_each(&queue, 3).await;
    consumer.check_log();
    let mut came = 0;
    while let Some(received) = consumer.receive_stamped().await.unwrap() {
        came += usize::from(matches!(received, Received::Batch(_)));
    }
    assert_eq!(came, 3);
}
