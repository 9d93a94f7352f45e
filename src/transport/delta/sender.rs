//! Appends batches to a table.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::link::Link;
use crate::model::events::{CheckpointCounts, Mark, MarkKind, Requests};
use crate::model::role::Kind;
use crate::transport::{Acknowledged, Health, Sender, Sent};
use s3mq_queue::command::{PacedProducer, ProducerSettings};
use s3mq_queue::{Batch, Checkpoint, CheckpointOutcome, Error, Notice, Queue};

pub(crate) struct TableSender {
    producer: PacedProducer,
    link: Link,
    notices: Notices,
    /// Background tasks, which are aborted when the sender is dropped.
    pub(super) background: JoinSet<()>,
}

impl TableSender {
    pub(crate) async fn open(
        queue: &Queue,
        mut settings: ProducerSettings,
        commit_interval: Duration,
    ) -> Result<Self, Error> {
        let (notice_sender, received) = mpsc::unbounded_channel();
        settings.notices = Some(notice_sender);
        let producer = PacedProducer::open(queue, settings, commit_interval).await?;
        let notices = Notices {
            received,
            checkpoints: CheckpointCounts::default(),
            checkpoint_requests: Requests::default(),
        };
        Ok(Self {
            producer,
            link: Link::begin(queue, commit_interval),
            notices,
            background: JoinSet::new(),
        })
    }
}

#[async_trait]
impl Sender for TableSender {
    type Error = Error;

    fn health(&self) -> &dyn Health {
        &self.link
    }

    fn backpressure(&self) -> watch::Receiver<u64> {
        self.producer.far_enough.clone()
    }

    fn collision_flag(&self) -> Arc<AtomicBool> {
        self.producer.has_collided.clone()
    }

    async fn send(&mut self, batch: Batch) -> Result<(), Error> {
        self.link.sample();
        self.producer.append(batch).await
    }

    fn acknowledged(&mut self) -> Acknowledged {
        self.notices.take()
    }

    async fn finish(&mut self) -> Result<(), Error> {
        self.producer.close().await
    }

    fn into_sent(mut self) -> Sent {
        let appended = *self.producer.totals.borrow();
        Sent {
            by: self.producer.epoch,
            cold_open: self.producer.cold_open,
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
                    self.count_checkpoint(&checkpoint);
                    acknowledged.marks.push(timeline_mark(&checkpoint));
                }
            }
        }
        acknowledged
    }

    fn count_checkpoint(&mut self, checkpoint: &Checkpoint) {
        match checkpoint.outcome {
            CheckpointOutcome::Made => self.checkpoints.made += 1,
            CheckpointOutcome::Failed => self.checkpoints.failed += 1,
            CheckpointOutcome::Skipped => self.checkpoints.skipped += 1,
            CheckpointOutcome::Abandoned => self.checkpoints.abandoned += 1,
        }
        self.checkpoint_requests.add(&checkpoint.requests);
    }
}

fn timeline_mark(checkpoint: &Checkpoint) -> Mark {
    let requests = &checkpoint.requests;
    Mark {
        kind: MarkKind::Checkpoint,
        version: checkpoint.version,
        started_us: checkpoint.started_us,
        seconds: checkpoint.seconds,
        bytes: requests.rows.iter().map(|row| row.bytes_sent).sum(),
        outcome: checkpoint.outcome,
    }
}
