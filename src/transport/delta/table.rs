//! Implements [`Topic`] for a Delta table.

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::delivery::Rows;
use super::queue_errors::ReceiveError;
use super::receiver::TableReceiver;
use super::sender::TableSender;
use super::subscriber::Subscriber;
use super::{backlog, builders, upkeep};
use crate::base::exit::{Failure, interrupted};
use crate::results::events::Event;
use crate::spec::settings::{ConsumerSettings, ProducerSettings};
use crate::spec::{RunSpec, TableSpec};
use crate::transport::{ReceiverOf, Report, Topic};
use s3mq_queue::Queue;
use s3mq_queue::admin::MakeCheckpoint;
use s3mq_queue::storage::{LakePath, Store};

pub(crate) struct Table {
    pub(crate) queue: Queue,
    /// The command-line flags with which a child process opens this table and its store.
    flags: Vec<String>,
}

impl Table {
    pub(crate) fn new(
        store: &Store,
        path: &LakePath,
        mut store_flags: Vec<String>,
    ) -> Result<Self, Failure> {
        store_flags.insert(0, format!("--lake-path={path}"));
        Ok(Self {
            queue: Queue::at(store, path.prefix.clone())?.bound_to_one_table(),
            flags: store_flags,
        })
    }

    /// Marks the table and its dead-letter table as holding test messages, if this process creates
    /// them.
    pub(crate) fn for_test_messages(self) -> Self {
        Self {
            queue: self.queue.for_test_messages(),
            ..self
        }
    }

    /// Publishes the backlog of a consumer's subscription as a metric, until the returned `JoinSet`
    /// is dropped.
    pub(crate) fn watch_backlog(&self, settings: &ConsumerSettings) -> Option<JoinSet<()>> {
        let name = settings.subscription_name()?.to_string();
        let queue = self.role_queue(settings.spec.uses_notifications());
        Some(backlog::watch(queue, name))
    }

    /// Returns the callback with which a producer runs each checkpoint in a child process.
    pub(crate) fn checkpoints(&self) -> MakeCheckpoint {
        upkeep::checkpoints(&self.flags)
    }

    /// Returns the queue, with the store's notifications disabled unless `uses_notifications` is
    /// set.
    fn role_queue(&self, uses_notifications: bool) -> Queue {
        if uses_notifications {
            self.queue.clone()
        } else {
            self.queue.without_notifications()
        }
    }
}

/// The settings of a role that was given a table to work on.
pub(crate) fn table_of(spec: &RunSpec) -> Result<&TableSpec, Failure> {
    spec.table()
        .ok_or_else(|| Failure::runtime("a role with the settings of Kafka was given a table"))
}

impl Topic for Table {
    type Sender = TableSender;
    type Batch = Rows;
    type Error = ReceiveError;

    async fn sender(&self, settings: &ProducerSettings) -> Result<TableSender, Failure> {
        let spec = &settings.spec;
        let table = table_of(spec)?;
        let queue = self.role_queue(spec.uses_notifications());
        let builder = builders::producer(&queue, table, settings);
        let builder = builder.checkpoints_by(self.checkpoints());
        let mut sender = TableSender::open(&queue, table, builder, spec.joining_time()).await?;
        if settings.maintains_table
            && let Some(retention) = spec.retention()
        {
            let rounds =
                upkeep::retain(self.flags.clone(), retention, settings.keep_unacknowledged);
            sender.background.spawn(s3mq_seam::in_this_process(rounds));
        }
        Ok(sender)
    }

    async fn receiver(
        &self,
        settings: &ConsumerSettings,
        stop: &CancellationToken,
        report: Report<'_>,
    ) -> Result<ReceiverOf<Self>, Failure> {
        let table = table_of(&settings.spec)?;
        let queue = self.role_queue(settings.spec.uses_notifications());
        let reading = builders::consumer(&queue, table, settings);
        if let Some(subscribed) = &settings.subscription {
            let builder = queue.subscription(&subscribed.name.to_string());
            let builder = builders::subscription(builder.reading(reading), subscribed);
            let opening = Subscriber::open(&queue, table, builder, subscribed, stop, report);
            return Ok(Box::new(opening.await?));
        }

        let opening = TableReceiver::open(&queue, table, reading, settings);
        let opened = stop.run_until_cancelled(opening).await;
        let receiver = opened
            .ok_or_else(interrupted)?
            .map_err(ReceiveError::from)?;
        report(Event::Ready);
        Ok(Box::new(receiver))
    }
}
