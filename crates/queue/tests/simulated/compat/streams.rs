//! `Lake`, `Producer` and `Consumer`.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use futures::FutureExt;
use s3mq_queue::storage::Requests;
use s3mq_queue::{
    Batch, Cadence, CheckpointBy, Consumer, ConsumerOptions, OptionalColumn, Producer,
    ProducerOptions, Queue, QueueError, Received, Start, StartAt,
};
use tokio::sync::mpsc;

use super::checkpoint;
use crate::common::TestStore;
use crate::common::streams::*;
use crate::support::in_time;

on_every_store!(
    simulated:
    messages_come_as_they_were_sent,
    an_append_that_is_cancelled_leaves_no_gap,
);

async fn messages_come_as_they_were_sent(store: &TestStore) {
    let lake = lake(store, "plain");
    let by = send(&lake, 7, 25).await;

    let mut consumer = Consumer::open(&lake, options()).await.unwrap();
    let (messages, others) = receive(&mut consumer, 1).await;

    assert!(others.is_empty());
    assert_eq!(by.producer, 7);
    assert_eq!(messages[&by].len(), 250);
    assert_in_order(&messages[&by]);
}

async fn an_append_that_is_cancelled_leaves_no_gap(store: &TestStore) {
    let lake = lake(store, "cancelled");
    let mut producer = producer(&lake, 1).await;
    let one = || Batch::from_iter(["one"]);
    let mut appended = 0;
    while let Some(taken) = producer.append(one()).now_or_never() {
        taken.unwrap();
        appended += 1;
    }
    producer.append(one()).await.unwrap();
    producer.finish().await.unwrap();
    let mut consumer = Consumer::open(&lake, options()).await.unwrap();
    let mut next_seq = 0;
    while let Received::Batch(batch) = next(&mut consumer).await.unwrap() {
        let origin = batch.origin.unwrap();
        assert_eq!(origin.first_seq, next_seq);
        next_seq += origin.rows;
    }
    assert_eq!(next_seq, appended + 1);
}

#[s3mq_testkit::test]
async fn a_producer_reports_its_progress_and_its_keys_are_read() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "progress");
    let with_keys = ProducerOptions {
        columns: vec![OptionalColumn::Key],
        ..ProducerOptions::default()
    };

    let began = tokio::time::Instant::now();
    let mut producer = Producer::open(&lake, with_keys).await.unwrap();
    assert!(producer.cold_open() > Duration::ZERO);
    assert!(producer.cold_open() <= began.elapsed());

    let mut batch = Batch::from_iter(["paid"]);
    batch.push_key(7);
    producer.append(batch).await.unwrap();
    let is_in_group = false;
    let far_enough = Cadence::far_enough(&producer, Duration::from_secs(1), is_in_group);
    for mut batches in [far_enough, producer.committing(), producer.committed()] {
        in_time(batches.wait_for(|count| *count == 1))
            .await
            .unwrap();
    }

    let reader = lake.with_keys().without_notifications().bound();
    assert_eq!(reader.table_id(), None);

    let mut consumer = Consumer::open(&reader, options()).await.unwrap();
    let Received::Batch(batch) = next(&mut consumer).await.unwrap() else {
        panic!("no batch")
    };
    assert!(batch.part(0..1).keys().eq([Some("7")]));
    assert!(reader.table_id().is_some());
    assert!(reader.discovery().polled > 0);
}

#[s3mq_testkit::test]
async fn a_consumer_says_where_it_began() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "start");
    send_each(&lake, 3).await;

    let from_the_log = Consumer::open(&lake, options()).await.unwrap();
    assert_eq!(from_the_log.first_version(), 0);
    assert_eq!(from_the_log.snapshot(), None);
    assert!(from_the_log.cold_open().unwrap() > Duration::ZERO);

    let future = StartAt::Time(UNIX_EPOCH + Duration::from_secs(1 << 34));
    let start = future.resolve(&lake).await.unwrap().start;
    let at_the_end = Consumer::open(&lake, ConsumerOptions { start, ..options() })
        .await
        .unwrap();
    assert_eq!(at_the_end.first_version(), 5);

    let earliest = StartAt::Earliest.resolve(&lake).await.unwrap();
    assert_eq!(earliest.start, Start::Earliest);
    let refused = StartAt::Snapshot.resolve(&lake).await;
    assert!(matches!(refused, Err(QueueError::Unsupported { .. })));

    checkpoint(&lake, 3).await;
    clean(store, &lake, 0..3).await;
    let from_a_snapshot = Consumer::open(&lake, options()).await.unwrap();
    assert_eq!(from_a_snapshot.latest(), Some(4));
    assert_eq!(from_a_snapshot.snapshot(), Some(4));
    assert_eq!(from_a_snapshot.missing_history(), None);
}

#[s3mq_testkit::test]
async fn checkpoints_can_be_left_to_the_program() {
    let store = &TestStore::embedded().await;
    let lake = lake(store, "checkpoint-by");
    let (sender, mut versions) = mpsc::unbounded_channel();
    let by_program = CheckpointBy::Other(Arc::new(move |version, _options| {
        sender.send(version).unwrap();
        async { (Requests::default(), Ok(())) }.boxed()
    }));

    let options = ProducerOptions {
        checkpoint_interval: 1,
        checkpoint_by: by_program.clone(),
        ..ProducerOptions::default()
    };
    let mut first = Producer::open(&lake, options).await.unwrap();
    first.append(Batch::from_iter(["a"])).await.unwrap();
    assert_eq!(in_time(versions.recv()).await, Some(1));

    let builder = Queue::of_checked(lake).producer().checkpoint_interval(2);
    let second = builder.checkpoint_by(by_program).open().await.unwrap();
    second.send("b").await.unwrap();
    assert_eq!(in_time(versions.recv()).await, Some(2));
}
