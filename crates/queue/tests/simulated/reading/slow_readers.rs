//! Readers that are held up while the log is cleaned.

use std::assert_matches;

use s3mq_queue::measure::Received;
use s3mq_queue::{ErrorKind, StartAt};

use crate::common::TestStore;
use crate::support::*;

on_every_store!(
    simulated:
    a_reader_held_up_by_its_permits_is_told_what_is_gone,
    a_start_that_is_gone_is_refused,
);

async fn a_reader_held_up_by_its_permits_is_told_what_is_gone(store: &TestStore) {
    let queue = new_queue(store, "slow-permits");
    send(&queue, 0, 1).await;
    let mut slow = narrow_consumer(&queue, 10).open().await.unwrap();
    // These versions come after the opening, so they aren't read ahead before they are cleaned.
    send(&queue, 0, 1).await;

    // While this batch is held, nothing after it is fetched; only the next entry with a file is
    // read ahead.
    let held = next_stamped_batch(&mut slow).await;
    assert_matches!(next_stamped(&mut slow).await, Ok(Received::End(_)));
    // Wait until the consumer has read the versions 0 to 3.
    until(|| queue.discovery().polled + queue.discovery().notified >= 4).await;

    for _ in 2..10 {
        send(&queue, 0, 1).await;
    }
    checkpoint(&queue, 15).await;
    clean(store, &queue, 0..15).await;

    drop(held);
    assert_eq!(next_stamped_batch(&mut slow).await.position().version, 3);

    let error = error_of(&mut slow).await;
    assert_eq!(error.kind(), ErrorKind::Broken, "{error}");
    let text = error.to_string();
    assert!(
        text.starts_with("versions 4-14 are gone, the oldest that is left is 15;"),
        "{text}"
    );
}

async fn a_start_that_is_gone_is_refused(store: &TestStore) {
    let queue = new_queue(store, "start-gone");
    send_each(&queue, 5).await;
    checkpoint(&queue, 5).await;
    clean(store, &queue, 0..5).await;
    let at = |version| queue.consumer().start(StartAt::Version(version));
    let error = at(2).open().await.unwrap_err();
    assert_error(
        &error,
        ErrorKind::Broken,
        "versions 2-4 are gone, the oldest that is left is 5;",
    );
    assert!(at(5).open().await.is_ok());
}
