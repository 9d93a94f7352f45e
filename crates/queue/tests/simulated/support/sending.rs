//! Sending streams of numbered messages.

use std::time::Duration;

use s3mq_queue::measure::{Appended, Notice, PacedProducer, ProducerEpoch};
use s3mq_queue::{ProducerBuilder, Queue, QueueProducer};
use tokio::sync::mpsc;

pub(crate) use crate::common::streams::writing;

/// The ten messages of the batch with this number, such as `3.0` to `3.9`.
pub(crate) fn numbered_batch(number: usize) -> Vec<String> {
    (0..10).map(|index| format!("{number}.{index}")).collect()
}

/// Prepares a producer without keys. Its batches are full after any call, so the messages of each
/// call get a data file of their own.
pub(crate) fn producer_builder(queue: &Queue, id: i32) -> ProducerBuilder {
    queue
        .producer()
        .id(id)
        .keys(false)
        .commit_interval(Duration::ZERO)
        .max_batch_bytes(1)
}

pub(crate) async fn open_producer(queue: &Queue, id: i32) -> QueueProducer {
    producer_builder(queue, id).open().await.unwrap()
}

/// Sends the texts in one call, and doesn't wait for their commit.
pub(crate) async fn send_texts(producer: &QueueProducer, texts: &[String]) {
    let messages: Vec<_> = texts.iter().map(|text| (None, text.as_bytes())).collect();
    producer.send_all(messages).await.unwrap();
}

/// Sends numbered batches, each in a commit of its own.
pub(crate) async fn commit_batches(producer: &QueueProducer, batches: usize) {
    for number in 0..batches {
        send_texts(producer, &numbered_batch(number)).await;
        producer.flush().await.unwrap();
    }
}

/// Sends numbered batches, which may share commits. One more version ends the stream.
pub(crate) async fn send(queue: &Queue, producer_id: i32, batches: usize) {
    let producer = open_producer(queue, producer_id).await;
    for number in 0..batches {
        send_texts(&producer, &numbered_batch(number)).await;
    }
    producer.close().await.unwrap();
    assert_eq!(producer.committed_messages(), batches as u64 * 10);
}

/// Sends like [`send`] as producer 0, with a version for each batch and without checkpoints.
pub(crate) async fn send_each(queue: &Queue, batches: usize) {
    let builder = producer_builder(queue, 0).checkpoint_interval(0);
    let producer = builder.open().await.unwrap();
    commit_batches(&producer, batches).await;
    producer.close().await.unwrap();
}

/// The bench's producer, which also reports its epoch, its commits and its checkpoints.
pub(crate) struct ReportingProducer {
    producer: PacedProducer,
    /// The interval of the checkpoints that `send_each` waits for; 0 for none.
    pub checkpoint_interval: u64,
    incoming: mpsc::UnboundedReceiver<Notice>,
    notices: Vec<Notice>,
}

/// What a [`ReportingProducer`] has done.
#[derive(Debug)]
pub(crate) struct ProducerReport {
    pub epoch: ProducerEpoch,
    pub totals: Appended,
    pub notices: Vec<Notice>,
}

impl ReportingProducer {
    pub(crate) async fn open(builder: ProducerBuilder) -> Self {
        let (sender, incoming) = mpsc::unbounded_channel();
        Self {
            producer: builder.notices(sender).open_paced().await.unwrap(),
            checkpoint_interval: 0,
            incoming,
            notices: Vec::new(),
        }
    }

    /// Hands over the batch with this number, and doesn't wait for its commit.
    pub(crate) async fn append(&mut self, number: usize) {
        let batch = numbered_batch(number).into_iter().collect();
        self.producer.append(batch).await.unwrap();
    }

    /// Sends numbered batches, and closes. Each batch waits for the previous commit, and for any
    /// checkpoint that the commit made due.
    pub(crate) async fn send_each(mut self, batches: usize) -> ProducerReport {
        for number in 0..batches {
            self.append(number).await;
            let version = self.next_commit().await;
            if version.is_multiple_of(self.checkpoint_interval) {
                while !matches!(self.next_notice().await, Notice::Checkpoint(_)) {}
            }
        }
        let report = self.close().await;
        assert_eq!(report.totals.messages, batches as u64 * 10);
        report
    }

    pub(crate) async fn close(mut self) -> ProducerReport {
        self.producer.close().await.unwrap();
        while let Some(notice) = self.incoming.recv().await {
            self.notices.push(notice);
        }
        ProducerReport {
            epoch: self.producer.epoch,
            totals: *self.producer.totals.borrow(),
            notices: self.notices,
        }
    }

    /// Waits for the next commit, and returns its version.
    async fn next_commit(&mut self) -> u64 {
        loop {
            if let Notice::Committed { version, .. } = self.next_notice().await {
                return *version;
            }
        }
    }

    async fn next_notice(&mut self) -> &Notice {
        let Some(notice) = self.incoming.recv().await else {
            panic!("the producer ended: {:?}", self.producer.close().await);
        };
        self.notices.push(notice);
        self.notices.last().unwrap()
    }
}
