//! Readers that are held up while the log is cleaned.

use s3mq_queue::{Consumer, ConsumerOptions, QueueError, Received, Start, make_checkpoint};

use crate::common::TestStore;
use crate::common::streams::*;

on_every_store!(
    simulated:
    a_reader_held_up_by_its_permits_is_told_what_is_gone,
    a_start_that_is_gone_is_refused,
);

async fn a_reader_held_up_by_its_permits_is_told_what_is_gone(store: &TestStore) {
    let lake = lake(store, "slow-permits");
    // Too few versions for reading ahead, which would have the entries before they are cleaned.
    for _ in 0..2 {
        send(&lake, 0, 1).await;
    }
    let narrow = ConsumerOptions {
        max_inflight_messages: 10,
        ..options()
    };
    let mut slow = Consumer::open(&lake, narrow).await.unwrap();
    // While this batch is held, nothing after it is fetched; only the next entry with a file is
    // read ahead.
    let Received::Batch(held) = next(&mut slow).await.unwrap() else {
        panic!("a batch")
    };
    assert!(matches!(next(&mut slow).await.unwrap(), Received::End(_)));
    let read_ahead = async {
        while lake.discovery().polled + lake.discovery().notified < 4 {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(DEADLINE, read_ahead)
        .await
        .expect("it read versions 0 to 3");
    for _ in 2..10 {
        send(&lake, 0, 1).await;
    }
    make_checkpoint(&lake, 15, Default::default())
        .await
        .1
        .unwrap();
    clean(store, &lake, 0..15).await;
    drop(held);
    assert!(matches!(next(&mut slow).await.unwrap(), Received::Batch(batch) if batch.version == 3));
    let error = error_of(&mut slow).await;
    assert!(
        matches!(&error, QueueError::CleanedAway { gone, oldest: 15 } if *gone == (4..=14)),
        "{error}"
    );
    let text = error.to_string();
    assert!(
        text.starts_with("versions 4-14 are gone, the oldest that is left is 15"),
        "{text}"
    );
}

async fn a_start_that_is_gone_is_refused(store: &TestStore) {
    let lake = lake(store, "start-gone");
    send_each(&lake, 5).await;
    make_checkpoint(&lake, 5, Default::default())
        .await
        .1
        .unwrap();
    clean(store, &lake, 0..5).await;
    let at = |version| ConsumerOptions {
        start: Start::Version(version),
        ..options()
    };
    let error = Consumer::open(&lake, at(2)).await.unwrap_err();
    assert!(
        matches!(&error, QueueError::CleanedAway { gone, oldest: 5 } if *gone == (2..=4)),
        "{error}"
    );
    assert!(Consumer::open(&lake, at(5)).await.is_ok());
}
