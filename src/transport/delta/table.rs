//! Implements [`Topic`] for a Delta table.

use std::time::Duration;

use async_trait::async_trait;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::delivery::Rows;
use super::queue_errors::ReceiveError;
use super::receiver::TableReceiver;
use super::sender::TableSender;
use super::subscriber::Subscriber;
use super::{backlog, upkeep};
use crate::exit::Failure;
use crate::model::client::Client;
use crate::model::config::Subscribed;
use crate::model::events::Event;
use crate::model::settings::{ProducerSettings, ReceiverSettings};
use crate::terminal::console::eprint_warning;
use crate::transport::{ReceiverOf, Report, Topic};
use s3mq_clock::Anchor;
use s3mq_queue::command::{self, MakeCheckpoint};
use s3mq_queue::storage::{LakePath, Store};
use s3mq_queue::{OptionalColumn, Queue, Start, StartAt};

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
    pub(crate) fn watch_backlog(&self, settings: &ReceiverSettings) -> Option<JoinSet<()>> {
        let name = settings.subscription_name()?.to_string();
        let queue = self.role_queue(settings.uses_notifications);
        let monitor = queue.monitor(&name).ok()?;
        Some(backlog::watch(monitor))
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

/// Translates the producer role's settings into the queue library's options.
fn producer_options(settings: &ProducerSettings) -> command::ProducerSettings {
    let mut options = command::ProducerSettings::default();
    options.producer_id = settings.producer_id;
    options.data_format = settings.message.data_format();
    options.checkpoint_interval = settings.table.client.default_checkpoint_interval();
    if let Some(interval) = settings.table.checkpoint_interval {
        options.checkpoint_interval = interval;
        options.makes_extra_checkpoints = false;
    }
    options.append_to_existing = settings.table.append_to_existing;
    options.anchor = settings.anchor.clone();
    if settings.keys.is_some() {
        options.columns.push(OptionalColumn::Key);
    }
    if settings.records.is_some() {
        options.columns.push(OptionalColumn::DueUs);
    }
    if let Some(rows) = &settings.rows {
        options.schema = Some(rows.schema.clone());
        options.key = rows.key.clone();
    }
    if settings.commits_together {
        options.group_commit = Some(settings.commit_interval);
    }
    options
}

/// Translates the consumer role's settings into the queue library's options. `start` is
/// `settings.start` after [`resolve_start`].
fn consumer_options(
    settings: &ReceiverSettings,
    start: Start,
    anchor: &Anchor,
) -> command::ConsumerSettings {
    let flow = &settings.flow;
    let mut options = command::ConsumerSettings::for_any_table();
    options.start = start;
    options.from_snapshot = settings.start == StartAt::Snapshot;
    options.poll = settings.poll;
    options.max_inflight_messages = flow.max_inflight_messages as usize;
    if let Some(bytes) = flow.max_inflight_bytes {
        options.max_inflight_bytes = bytes as usize;
        options.widens = false;
    }
    options.skip_change_commits = flow.skip_change_commits;
    options.ignore_removes = flow.ignore_removes;
    options.anchor = anchor.clone();
    options
}

#[async_trait]
impl Topic for Table {
    type Sender = TableSender;
    type Batch = Rows;
    type Error = ReceiveError;

    async fn sender(&self, settings: &ProducerSettings) -> Result<TableSender, Failure> {
        let table = &settings.table;
        let options = producer_options(settings).checkpoints_by(self.checkpoints());
        let queue = self.role_queue(table.uses_notifications);
        let interval = settings.commit_interval;
        let mut sender = TableSender::open(&queue, table.client, options, interval).await?;
        if let Some(retention) = table.retention {
            let rounds = upkeep::retain(self.flags.clone(), retention, table.keep_unacknowledged);
            sender.background.spawn(s3mq_seam::in_this_process(rounds));
        }
        Ok(sender)
    }

    async fn receiver(
        &self,
        settings: &ReceiverSettings,
        anchor: &Anchor,
        stop: &CancellationToken,
        report: Report<'_>,
    ) -> Result<ReceiverOf<Self>, Failure> {
        let start =
            resolve_start(settings.start, &self.queue, settings.subscription_name()).await?;
        let options = consumer_options(settings, start, anchor);
        let queue = self.role_queue(settings.uses_notifications);
        let mut subscription = settings.subscription.clone();
        if let Some(subscription) = &mut subscription {
            subscription.options.consumer = options.clone();
            // A refused message holds its key back, as it does for users.
            subscription.options.consumer.with_keys = subscription.nack_rate > 0.0;
        }

        let interval = settings.commit_interval;
        let client = settings.client;
        let receiver = receiver(
            &queue,
            client,
            options,
            subscription,
            interval,
            stop,
            report,
        )
        .await?;
        Ok(receiver)
    }
}

/// Resolves `start` to a position in the log. `StartAt::Snapshot` resolves to `Latest`, so the
/// caller must also set `from_snapshot`.
///
/// Warns if `start` is a time before the oldest log entry. There is no warning if `subscription`
/// exists, because an existing subscription ignores `start`.
pub(crate) async fn resolve_start(
    start: StartAt,
    queue: &Queue,
    subscription: Option<&s3mq_queue::SubscriptionName>,
) -> Result<Start, Failure> {
    let resolved = queue.locate(start).await?;
    if let Some(oldest) = resolved.before_oldest {
        let exists = match subscription {
            Some(name) => queue.subscriptions().await?.contains(&name.to_string()),
            None => false,
        };
        if !exists {
            eprint_warning(&oldest.to_string());
        }
    }
    Ok(resolved.start)
}

/// Opens a receiver for `subscription`, or for the whole table if there is no subscription. Only
/// our own client has subscriptions.
pub(crate) async fn receiver(
    queue: &Queue,
    client: Client,
    options: command::ConsumerSettings,
    subscription: Option<Subscribed>,
    commit_interval: Duration,
    stop: &CancellationToken,
    mut report: impl FnMut(Event),
) -> Result<ReceiverOf<Table>, ReceiveError> {
    if let Some(subscription) = subscription {
        let subscriber =
            Subscriber::open(queue, &subscription, commit_interval, stop, report).await?;
        return Ok(Box::new(subscriber));
    }
    let receiver = TableReceiver::open(queue, client, options, commit_interval).await?;
    report(Event::Ready);
    Ok(Box::new(receiver))
}
