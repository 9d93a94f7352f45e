//! Appends batches to a table.

use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::link::Link;
use crate::results::events::{CheckpointCounts, Mark, MarkKind, Requests};
use crate::spec::TableSpec;
use crate::spec::client::Client;
use crate::spec::role::Kind;
use crate::transport::{Acknowledged, Health, Sender, Sent};
use s3mq_queue::deltalake_client::DeltalakeProducer;
use s3mq_queue::measure::{Batch, Batcher, CheckpointOutcome, Notice, PacedProducer};
use s3mq_queue::{Error, ProducerBuilder, Queue};

pub(crate) struct TableSender {
    producer: Producer,
    link: Link,
    /// The batches that are left until the requests count as steady. Producers that choose group
    /// commit race for versions until they have joined.
    unsteady_batches: u32,
    notices: Notices,
    /// Background tasks, which are aborted when the sender is dropped.
    pub(super) background: JoinSet<()>,
}

/// The producer of either client.
enum Producer {
    S3mq(PacedProducer),
    Deltalake(DeltalakeProducer),
}

impl TableSender {
    pub(crate) async fn open(
        queue: &Queue,
        table: &TableSpec,
        builder: ProducerBuilder,
        joining: Duration,
    ) -> Result<Self, Error> {
        let (notice_sender, received) = mpsc::unbounded_channel();
        let builder = builder.notices(notice_sender);
        let producer = match table.client() {
            Client::S3mq => Producer::S3mq(builder.open_paced().await?),
            Client::Deltalake => Producer::Deltalake(DeltalakeProducer::open(builder).await?),
        };
        let notices = Notices {
            received,
            checkpoints: CheckpointCounts::default(),
            checkpoint_requests: Requests::default(),
        };
        Ok(Self {
            producer,
            link: Link::begin(queue, table),
            unsteady_batches: joining.div_duration_f64(table.commit_interval.as_duration()) as u32,
            notices,
            background: JoinSet::new(),
        })
    }
}

impl Sender for TableSender {
    type Error = Error;

    fn health(&self) -> &dyn Health {
        &self.link
    }

    fn backpressure(&self) -> watch::Receiver<u64> {
        match &self.producer {
            Producer::S3mq(producer) => producer.far_enough.clone(),
            Producer::Deltalake(producer) => producer.committed_batches.clone(),
        }
    }

    fn attach(&self, batcher: &mut Batcher) {
        // The library's producer takes no notice of others.
        if let Producer::S3mq(producer) = &self.producer {
            producer.attach(batcher);
        }
    }

    async fn send(&mut self, batch: Batch) -> Result<(), Error> {
        match self.unsteady_batches.checked_sub(1) {
            Some(left) => self.unsteady_batches = left,
            None => self.link.sample(),
        }
        match &mut self.producer {
            Producer::S3mq(producer) => producer.append(batch).await,
            Producer::Deltalake(producer) => producer.append(batch).await,
        }
    }

    fn acknowledged(&mut self) -> Acknowledged {
        let mut acknowledged = self.notices.take();
        if let Producer::Deltalake(producer) = &mut self.producer {
            while let Ok(us) = producer.put_times_us.try_recv() {
                acknowledged.put_times.record(us, 1);
            }
        }
        acknowledged
    }

    async fn finish(&mut self) -> Result<(), Error> {
        match &mut self.producer {
            Producer::S3mq(producer) => producer.close().await,
            Producer::Deltalake(producer) => producer.close().await,
        }
    }

    fn into_sent(mut self) -> Sent {
        let (by, cold_open, appended) = match &self.producer {
            Producer::S3mq(producer) => {
                let appended = *producer.totals.borrow();
                (producer.epoch, producer.cold_open, appended)
            }
            Producer::Deltalake(producer) => {
                (producer.epoch, producer.cold_open, producer.appended())
            }
        };
        Sent {
            by,
            cold_open,
            appended,
            acknowledged: self.notices.take(),
            checkpoints: self.notices.checkpoints,
            checkpoint_requests: self.notices.checkpoint_requests,
            traffic: self.link.traffic(Kind::Producer),
        }
    }
}

/// The queue's reports of commits and checkpoints.
struct Notices {
    received: mpsc::UnboundedReceiver<Notice>,
    checkpoints: CheckpointCounts,
    checkpoint_requests: Requests,
}

impl Notices {
    /// Drains the pending notices, and returns the commit durations and checkpoints that they
    /// report.
    fn take(&mut self) -> Acknowledged {
        let mut acknowledged = Acknowledged::default();
        while let Ok(notice) = self.received.try_recv() {
            match notice {
                Notice::Committed { took_us, .. } => {
                    if let Some(us) = took_us {
                        acknowledged.commit_times.record(us, 1);
                    }
                }
                Notice::Checkpoint(checkpoint) => {
                    self.count_checkpoint(checkpoint.outcome, &checkpoint.requests);
                    let rows = &checkpoint.requests.rows;
                    acknowledged.marks.push(Mark {
                        kind: MarkKind::Checkpoint,
                        version: checkpoint.version,
                        started_us: checkpoint.started_us,
                        seconds: checkpoint.seconds,
                        bytes: rows.iter().map(|row| row.bytes_sent).sum(),
                        outcome: checkpoint.outcome,
                    });
                }
            }
        }
        acknowledged
    }

    fn count_checkpoint(&mut self, outcome: CheckpointOutcome, requests: &Requests) {
        match outcome {
            CheckpointOutcome::Made => self.checkpoints.made += 1,
            CheckpointOutcome::Failed => self.checkpoints.failed += 1,
            CheckpointOutcome::Skipped => self.checkpoints.skipped += 1,
            CheckpointOutcome::Abandoned => self.checkpoints.abandoned += 1,
        }
        self.checkpoint_requests.add(requests);
    }
}
