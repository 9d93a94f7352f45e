//! Receiving without a subscription, and checking streams of numbered messages.

use std::collections::BTreeMap;
use std::time::Duration;

use s3mq_queue::measure::{LostFile, ProducerEpoch, Received};
use s3mq_queue::{
    ConsumerBuilder, Error, ErrorKind, MessageBatch, Position, Queue, QueueConsumer, StartAt,
};
use tokio::time::timeout;

use super::in_time;

/// The commit interval that consumers expect. It is short, so that they find new versions quickly.
pub(crate) const EXPECTED_INTERVAL: Duration = Duration::from_millis(20);

/// Prepares a consumer that reads a table with a column `data` as bytes.
pub(crate) fn consumer_builder(queue: &Queue) -> ConsumerBuilder {
    queue
        .consumer()
        .rows(false)
        .commit_interval(EXPECTED_INTERVAL)
}

pub(crate) async fn open_consumer(queue: &Queue) -> QueueConsumer {
    consumer_builder(queue).open().await.unwrap()
}

pub(crate) async fn open_consumer_at(queue: &Queue, start: StartAt) -> QueueConsumer {
    consumer_builder(queue).start(start).open().await.unwrap()
}

/// Prepares a consumer that prefetches only this many messages.
pub(crate) fn narrow_consumer(queue: &Queue, messages: usize) -> ConsumerBuilder {
    consumer_builder(queue).max_inflight_messages(messages)
}

pub(crate) fn utf8(data: &[u8]) -> String {
    String::from_utf8(data.to_vec()).unwrap()
}

pub(crate) fn texts(batch: &MessageBatch) -> Vec<String> {
    batch.data().map(utf8).collect()
}

/// The version of the snapshot that has this position; `None` for a position in the log.
pub(crate) fn snapshot_of(position: Position) -> Option<u64> {
    const FIRST_FILE_OF_A_SNAPSHOT: u32 = 1 << 30;
    (position.file >= FIRST_FILE_OF_A_SNAPSHOT).then_some(position.version)
}

/// Receives the next data file, or the next part of a large file.
pub(crate) async fn next_batch(consumer: &mut QueueConsumer) -> Result<MessageBatch, Error> {
    in_time(consumer.receive_batch(usize::MAX)).await
}

pub(crate) async fn next_texts(consumer: &mut QueueConsumer) -> Vec<String> {
    texts(&next_batch(consumer).await.unwrap())
}

/// Receives the next batch with its origin, the next lost file, or the next end of a stream.
pub(crate) async fn next_stamped(consumer: &mut QueueConsumer) -> Result<Received, Error> {
    loop {
        // `None` only answers an earlier `check_log`.
        if let Some(received) = in_time(consumer.receive_stamped()).await? {
            return Ok(received);
        }
    }
}

/// Expects a batch next, which may be empty.
pub(crate) async fn next_stamped_batch(consumer: &mut QueueConsumer) -> MessageBatch {
    match next_stamped(consumer).await.unwrap() {
        Received::Batch(batch) => batch,
        other => panic!("{other:?}"),
    }
}

/// Expects the report of a lost file next.
pub(crate) async fn next_lost(consumer: &mut QueueConsumer) -> LostFile {
    match next_stamped(consumer).await.unwrap() {
        Received::Lost(file) => file,
        other => panic!("{other:?}"),
    }
}

/// Receives up to the end of the log, which must have no lost file and no end of a stream.
pub(crate) async fn remaining_texts(consumer: &mut QueueConsumer) -> Vec<String> {
    let mut texts = Vec::new();
    consumer.check_log();
    while let Some(received) = in_time(consumer.receive_stamped()).await.unwrap() {
        let Received::Batch(batch) = received else {
            panic!("{received:?}")
        };
        texts.extend(batch.data().map(utf8));
    }
    texts
}

/// Asserts that nothing comes for this long, not even an error or the end of a stream.
pub(crate) async fn assert_quiet(consumer: &mut QueueConsumer, time: Duration) {
    let received = timeout(time, consumer.receive_stamped()).await;
    assert!(received.is_err(), "{received:?}");
}

/// Receives until an error ends the consumer. A lost file doesn't end it.
pub(crate) async fn error_of(consumer: &mut QueueConsumer) -> Error {
    loop {
        if let Err(error) = next_batch(consumer).await
            && error.kind() != ErrorKind::Lost
        {
            return error;
        }
    }
}

/// The error of a consumer that may fail either when it opens or later.
pub(crate) async fn error_at_open_or_later(builder: ConsumerBuilder) -> Error {
    match builder.open().await {
        Ok(mut consumer) => error_of(&mut consumer).await,
        Err(error) => error,
    }
}

/// The messages that a consumer has received from each producer epoch.
#[derive(Debug, Default)]
pub(crate) struct Streams {
    pub by_epoch: BTreeMap<ProducerEpoch, Vec<String>>,
}

impl Streams {
    /// The producer's id of each stream.
    pub(crate) fn producers(&self) -> Vec<i32> {
        self.by_epoch.keys().map(|epoch| epoch.producer).collect()
    }

    /// The messages of a producer that must have exactly one stream.
    #[track_caller]
    pub(crate) fn of(&self, producer_id: i32) -> &[String] {
        let mut epochs = self
            .by_epoch
            .keys()
            .filter(|epoch| epoch.producer == producer_id);
        let epoch = epochs.next().expect("the producer has no stream");
        assert_eq!(epochs.next(), None, "the producer has a second stream");
        &self.by_epoch[epoch]
    }

    pub(crate) fn message_count(&self) -> usize {
        self.by_epoch.values().map(Vec::len).sum()
    }

    /// Adds a batch, whose sequence numbers must continue its stream.
    fn add(&mut self, batch: &MessageBatch) {
        let origin = batch.part().batch.origin.unwrap();
        let stream = self.by_epoch.entry(origin.by).or_default();
        let sequences = batch.part().sequences().flatten();
        for (sequence, data) in sequences.zip(batch.data()) {
            assert_eq!(*sequence, stream.len() as i64, "{origin:?}");
            stream.push(utf8(data));
        }
    }
}

/// Receives until this many streams have ended. Asserts that no file is lost, that each stream is
/// numbered from 0 without a gap, and that each end states the number of messages that came.
pub(crate) async fn receive(consumer: &mut QueueConsumer, ends: usize) -> Streams {
    let mut streams = Streams::default();
    let mut ended = 0;
    while ended < ends {
        match next_stamped(consumer).await.unwrap() {
            Received::Batch(batch) => streams.add(&batch),
            Received::End(end) => {
                let count = streams.by_epoch.get(&end.by).map_or(0, Vec::len);
                assert_eq!(count as u64, end.count, "count of {:?}", end.by);
                ended += 1;
            }
            Received::Lost(file) => panic!("{file}"),
        }
    }
    streams
}

/// All messages of a stream of this many numbered batches, in order.
pub(crate) fn whole_stream(batches: usize) -> Vec<String> {
    (0..batches).flat_map(super::numbered_batch).collect()
}
