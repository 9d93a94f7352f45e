//! Runs a [`TableWriter`] in a task. The caller has to keep reporting its progress while a commit
//! is under way.

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use super::writer::TableWriter;
use crate::data::batch::Batch;
use crate::error::CoreError;
use crate::log::entry::ProducerEpoch;
use crate::produce::progress::Appended;
use crate::queue::{Error, ProducerBuilder};

/// A producer on the deltalake library. It commits one batch at a time.
#[derive(Debug)]
pub struct DeltalakeProducer {
    /// The producer's id and its epoch.
    pub epoch: ProducerEpoch,
    /// How long the library took to load the table.
    pub cold_open: Duration,
    /// The number of committed batches. The caller closes a batch once all earlier batches are
    /// counted here.
    pub committed_batches: watch::Receiver<u64>,
    /// How long the PUT of each log entry took, in microseconds.
    pub put_times_us: mpsc::UnboundedReceiver<i64>,
    totals: watch::Receiver<Appended>,
    orders: mpsc::Sender<Order>,
    /// The only task, which is aborted when the producer is dropped.
    task: JoinSet<Result<(), CoreError>>,
}

#[derive(Debug)]
enum Order {
    Append(Box<Batch>),
    End,
}

impl DeltalakeProducer {
    /// Opens a table that was made for this client, and creates it if there is none. Of the
    /// builder's options, it uses the id, the columns, the format, the checkpoint interval, the
    /// stamps and the notices.
    pub fn open(builder: ProducerBuilder) -> BoxFuture<'static, Result<Self, Error>> {
        let queue = builder.queue.bound_to_one_table().for_deltalake();
        let options = builder.into_options();
        Box::pin(async move {
            let (sender, put_times_us) = mpsc::unbounded_channel();
            let writer = TableWriter::open(queue.lake, options, sender).await?;
            Ok(Self::start(writer, put_times_us))
        })
    }

    fn start(writer: TableWriter, put_times_us: mpsc::UnboundedReceiver<i64>) -> Self {
        let epoch = writer.epoch;
        let cold_open = writer.cold_open;
        let (batch_counter, committed_batches) = watch::channel(0);
        let (totals_sender, totals) = watch::channel(Appended::default());
        let (orders, received) = mpsc::channel(1);

        let mut task = JoinSet::new();
        task.spawn(run(writer, received, batch_counter, totals_sender));
        Self {
            epoch,
            cold_open,
            committed_batches,
            put_times_us,
            totals,
            orders,
            task,
        }
    }

    /// Hands over a closed batch. Returns before the batch is committed.
    pub async fn append(&mut self, batch: Batch) -> Result<(), Error> {
        match self.orders.send(Order::Append(Box::new(batch))).await {
            Ok(()) => Ok(()),
            Err(_) => self.outcome().await,
        }
    }

    /// Commits the remaining batches, and the end of the stream.
    pub async fn close(&mut self) -> Result<(), Error> {
        // If the task has ended, its outcome says why.
        let _ = self.orders.send(Order::End).await;
        self.outcome().await
    }

    /// The totals of the commits so far. `commit_retries` counts the commits that the library has
    /// given up, and that were tried again.
    pub fn appended(&self) -> Appended {
        *self.totals.borrow()
    }

    /// Waits for the end of the task.
    async fn outcome(&mut self) -> Result<(), Error> {
        let Some(joined) = self.task.join_next().await else {
            return Err(CoreError::TaskEnded("the producer is closed".to_owned()).into());
        };
        Ok(joined.map_err(CoreError::from)??)
    }
}

/// Carries out the orders until the stream is ended or a commit fails.
async fn run(
    mut writer: TableWriter,
    mut orders: mpsc::Receiver<Order>,
    committed_batches: watch::Sender<u64>,
    totals: watch::Sender<Appended>,
) -> Result<(), CoreError> {
    while let Some(order) = orders.recv().await {
        let Order::Append(batch) = order else {
            writer.end().await?;
            totals.send_replace(writer.appended);
            break;
        };
        writer.append(*batch).await?;
        totals.send_replace(writer.appended);
        committed_batches.send_modify(|batches| *batches += 1);
    }
    Ok(())
}
