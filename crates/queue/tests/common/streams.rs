//! Sending and receiving whole batches with their sequence numbers, as the roles of a bench do. The
//! tests of the queue itself use `simulated/support`.

use std::collections::BTreeMap;
use std::time::Duration;

use s3mq_queue::measure::{Batch, Notice, PacedProducer, ProducerEpoch, Received};
use s3mq_queue::{ConsumerBuilder, Error, ProducerBuilder, Queue, QueueConsumer};
use tokio::sync::mpsc;

pub use super::objects::*;
use super::{TestStore, fresh_path};

/// The messages of each producer epoch, with their sequence numbers.
pub type MessagesByEpoch = BTreeMap<ProducerEpoch, Vec<(i64, String)>>;

/// A new location for a table, whose path contains `name`.
pub fn lake(store: &TestStore, name: &str) -> Queue {
    Queue::at(&store.store, fresh_path(name).parse().unwrap()).unwrap()
}

/// The same table, for a test that counts requests or data files: on a busy machine, hedges add to
/// both.
pub fn unhedged(lake: &Queue) -> Queue {
    let store = lake.store().clone().with_hedging(false);
    Queue::at(&store, prefix(lake).parse().unwrap()).unwrap()
}

/// Prepares a consumer that finds new versions quickly, and gets all ends of streams.
pub fn reading(lake: &Queue) -> ConsumerBuilder {
    lake.consumer()
        .rows(false)
        .commit_interval(Duration::from_millis(20))
        .stamps(s3mq_clock::Anchor::now())
}

/// Prepares producer 0, which commits by itself and has no keys.
pub fn writing(lake: &Queue) -> ProducerBuilder {
    lake.producer().id(0).keys(false).group_commit(false)
}

pub async fn producer(lake: &Queue, producer_id: i32) -> PacedProducer {
    writing(lake).id(producer_id).open_paced().await.unwrap()
}

/// The ten messages of the batch with this number, such as `3.0` to `3.9`.
fn numbered_batch(number: usize) -> Batch {
    (0..10).map(|index| format!("{number}.{index}")).collect()
}

/// Sends batches of ten messages, and the end of the stream. Batches may share a commit.
pub async fn send(lake: &Queue, producer_id: i32, batches: usize) -> ProducerEpoch {
    let mut producer = producer(lake, producer_id).await;
    for batch in 0..batches {
        producer.append(numbered_batch(batch)).await.unwrap();
    }
    producer.close().await.unwrap();
    assert_eq!(producer.totals.borrow().messages, batches as u64 * 10);
    producer.epoch
}

/// Receives until this many streams have ended, or a file is lost. Returns the messages, and the
/// report of the lost file if there is one.
pub async fn receive(
    consumer: &mut QueueConsumer,
    ends: usize,
) -> (MessagesByEpoch, Vec<Received>) {
    let mut streams = MessagesByEpoch::new();
    let mut ended = 0;
    while ended < ends {
        match next(consumer).await.unwrap() {
            Received::Batch(batch) => {
                let part = batch.part();
                let stream = streams.entry(part.batch.origin.unwrap().by).or_default();
                for (sequence, data) in part.sequences().flatten().zip(batch.data()) {
                    stream.push((*sequence, String::from_utf8(data.to_vec()).unwrap()));
                }
            }
            Received::End(end) => {
                let count = streams.get(&end.by).map_or(0, Vec::len);
                assert_eq!(count as u64, end.count, "count of {:?}", end.by);
                ended += 1;
            }
            lost @ Received::Lost(_) => return (streams, vec![lost]),
        }
    }
    (streams, Vec::new())
}

pub async fn next(consumer: &mut QueueConsumer) -> Result<Received, Error> {
    let received = tokio::time::timeout(DEADLINE, consumer.receive_stamped()).await;
    let received = received.expect("nothing came in time")?;
    Ok(received.expect("the log was checked"))
}

/// Receives until the consumer fails.
pub async fn error_of(consumer: &mut QueueConsumer) -> Error {
    loop {
        if let Err(error) = next(consumer).await {
            return error;
        }
    }
}

/// Opens a producer that makes no checkpoints, and also returns the receiver of its notices.
pub async fn telling(lake: &Queue) -> (PacedProducer, mpsc::UnboundedReceiver<Notice>) {
    let (sender, notices) = mpsc::unbounded_channel();
    let builder = writing(lake).checkpoint_interval(0).notices(sender);
    (builder.open_paced().await.unwrap(), notices)
}

/// Appends batches of ten messages, each a commit of its own.
pub async fn append_one_by_one(
    producer: &mut PacedProducer,
    notices: &mut mpsc::UnboundedReceiver<Notice>,
    batches: usize,
) {
    for batch in 0..batches {
        producer.append(numbered_batch(batch)).await.unwrap();
        while !matches!(notices.recv().await.unwrap(), Notice::Committed { .. }) {}
    }
}

/// Sends like [`send`], with a version for each batch.
pub async fn send_each(lake: &Queue, batches: usize) -> ProducerEpoch {
    let (mut producer, mut notices) = telling(lake).await;
    append_one_by_one(&mut producer, &mut notices, batches).await;
    let epoch = producer.epoch;
    producer.close().await.unwrap();
    epoch
}

/// Asserts that these are the first messages of [`send`], each once and in order.
pub fn assert_in_order(messages: &[(i64, String)]) {
    for (index, (sequence, text)) in messages.iter().enumerate() {
        assert_eq!(*sequence as usize, index);
        assert_eq!(*text, format!("{}.{}", index / 10, index % 10));
    }
}
