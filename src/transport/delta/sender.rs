//! Appends batches to a table.

use std::time::Duration;

use async_trait::async_trait;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::link::Link;
use crate::model::events::{CheckpointCounts, Mark, MarkKind, Requests};
use crate::model::role::Kind;
use crate::model::workload::RowTable;
use crate::transport::{Acknowledged, Health, Sender, Sent};
use s3mq_queue::{
    Batch, Cadence, Checkpoint, CheckpointOutcome, Lake, Notice, Producer, ProducerOptions, QueueError,
};

pub(crate) struct TableSender {
    queue: Producer,
    link: Link,
    notices: Notices,
    far_enough: watch::Receiver<u64>,
    /// Work that ends with the sender.
    pub(super) background: JoinSet<()>,
}

impl TableSender {
    pub(crate) async fn open(
        lake: &Lake,
        options: ProducerOptions,
        rows: Option<&RowTable>,
        commit_interval: Duration,
    ) -> Result<Self, QueueError> {
        let is_in_group = options.group_commit.is_some();
        let (notice, received) = mpsc::unbounded_channel();
        let options = ProducerOptions { notices: Some(notice), ..options };
        let queue = match rows {
            Some(RowTable { schema, key }) => {
                Producer::open_with_schema(lake, options, schema, key.as_deref()).await?
            }
            None => Producer::open(lake, options).await?,
        };
        let notices = Notices {
            received,
            checkpoints: CheckpointCounts::default(),
            checkpoint_requests: Requests::default(),
        };
        Ok(Self {
            far_enough: Cadence::far_enough(&queue, commit_interval, is_in_group),
            queue,
            link: Link::begin(lake, commit_interval),
            notices,
            background: JoinSet::new(),
        })
    }
}

#[async_trait]
impl Sender for TableSender {
    type Error = QueueError;

    fn health(&self) -> &dyn Health {
        &self.link
    }

    fn backpressure(&self) -> watch::Receiver<u64> {
        self.far_enough.clone()
    }

    async fn send(&mut self, batch: Batch) -> Result<(), QueueError> {
        self.link.batch();
        self.queue.append(batch).await
    }

    fn acknowledged(&mut self) -> Acknowledged {
        self.notices.take()
    }

    async fn finish(mut self) -> Result<Sent, QueueError> {
        Ok(Sent {
            by: self.queue.epoch(),
            cold_open: self.queue.cold_open(),
            appended: self.queue.finish().await?,
            acknowledged: self.notices.take(),
            checkpoints: self.notices.checkpoints,
            checkpoint_requests: self.notices.checkpoint_requests,
            traffic: self.link.traffic(Kind::Producer),
        })
    }
}

/// The queue's reports of commits and checkpoints.
struct Notices {
    received: mpsc::UnboundedReceiver<Notice>,
    checkpoints: CheckpointCounts,
    checkpoint_requests: Requests,
}

impl Notices {
    fn take(&mut self) -> Acknowledged {
        let mut taken = Acknowledged::default();
        while let Ok(notice) = self.received.try_recv() {
            match notice {
                Notice::Committed { took_us: Some(us), .. } => taken.commit_times.record(us, 1),
                Notice::Committed { .. } => {}
                Notice::Checkpoint(checkpoint) => taken.marks.push(self.checkpoint(&checkpoint)),
            }
        }
        taken
    }

    fn checkpoint(&mut self, checkpoint: &Checkpoint) -> Mark {
        let counts = &mut self.checkpoints;
        *match checkpoint.outcome {
            CheckpointOutcome::Made => &mut counts.made,
            CheckpointOutcome::Failed => &mut counts.failed,
            CheckpointOutcome::Skipped => &mut counts.skipped,
            CheckpointOutcome::Abandoned => &mut counts.abandoned,
        } += 1;
        self.checkpoint_requests.add(&checkpoint.requests);
        Mark {
            kind: MarkKind::Checkpoint,
            version: checkpoint.version,
            started_us: checkpoint.started_us,
            seconds: checkpoint.seconds,
            bytes: checkpoint.requests.rows.iter().map(|row| row.bytes_sent).sum(),
            outcome: checkpoint.outcome,
        }
    }
}
