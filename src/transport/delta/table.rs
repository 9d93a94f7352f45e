//! Implements [`Topic`] for a Delta table.

use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::delivery::Rows;
use super::queue_errors::ReceiveError;
use super::receiver::TableReceiver;
use super::sender::TableSender;
use super::subscriber::Subscriber;
use super::{backlog, upkeep};
use crate::base::exit::{Failure, interrupted};
use crate::console::terminal::eprint_warning;
use crate::results::events::Event;
use crate::spec::options::FormatArgs;
use crate::spec::settings::{ConsumerSettings, ProducerSettings};
use crate::transport::{ReceiverOf, Report, Topic};
use s3mq_queue::command::{self, MakeCheckpoint, OptionalColumn, Start};
use s3mq_queue::storage::{LakePath, Store};
use s3mq_queue::{Queue, StartAt};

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
fn producer_options(settings: &ProducerSettings) -> command::ProducerOptions {
    let spec = &settings.spec;
    let mut options = command::ProducerOptions::default();
    options.producer_id = settings.producer_id;
    // The pattern names every option, so that the compiler asks what a new one sets.
    let FormatArgs {
        data_encoding,
        data_compression,
    } = spec.format_args();
    options.data_format.encoding = data_encoding;
    options.data_format.compression = data_compression;
    options.checkpoint_interval = spec.checkpoint_interval();
    options.makes_extra_checkpoints = spec.given_checkpoint_interval().is_none();
    options.append_to_existing = settings.append_to_existing;
    options.anchor = settings.anchor.clone();
    if spec.has_keys() {
        options.columns.push(OptionalColumn::Key);
    }
    if settings.records.is_some() {
        options.columns.push(OptionalColumn::DueUs);
    }
    if let Some(rows) = spec.rows() {
        options.schema = Some(rows.table.schema.clone());
        options.key = rows.table.key.clone();
    }
    if settings.spec.has_group_commit() {
        options.group_commit = Some(settings.spec.commit_interval().as_duration());
    }
    options
}

/// Translates the consumer role's settings into the queue library's options. `start` is
/// `settings.start` after [`resolve_start`].
fn consumer_options(settings: &ConsumerSettings, start: Start) -> command::ConsumerOptions {
    let flow = &settings.flow;
    let mut options = command::ConsumerOptions::for_any_table();
    options.start = start;
    options.from_snapshot = settings.start == StartAt::Snapshot;
    options.poll = settings.spec.polling();
    options.max_inflight_messages = flow.max_inflight_messages as usize;
    if let Some(bytes) = flow.max_inflight_bytes {
        options.max_inflight_bytes = bytes as usize;
        options.widens = false;
    }
    options.skip_change_commits = flow.skip_change_commits;
    options.ignore_removes = flow.ignore_removes;
    options.anchor = settings.anchor.clone();
    options
}

impl Topic for Table {
    type Sender = TableSender;
    type Batch = Rows;
    type Error = ReceiveError;

    async fn sender(&self, settings: &ProducerSettings) -> Result<TableSender, Failure> {
        let spec = &settings.spec;
        let options = producer_options(settings).checkpoints_by(self.checkpoints());
        let queue = self.role_queue(spec.uses_notifications());
        let interval = settings.spec.commit_interval().as_duration();
        let client = spec.client().unwrap_or_default();
        let mut sender = TableSender::open(&queue, client, options, interval).await?;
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
        let start =
            resolve_start(settings.start, &self.queue, settings.subscription_name()).await?;
        let options = consumer_options(settings, start);
        let queue = self.role_queue(settings.spec.uses_notifications());
        let interval = settings.spec.commit_interval().as_duration();
        if let Some(mut subscription) = settings.subscription.clone() {
            subscription.options.consumer = options;
            // A refused message holds its key back, as it does for users.
            subscription.options.consumer.with_keys = subscription.nack_rate > 0.0;
            let subscriber =
                Subscriber::open(&queue, &subscription, interval, stop, report).await?;
            return Ok(Box::new(subscriber));
        }

        let client = settings.spec.client().unwrap_or_default();
        let opened = if settings.skips_ended_streams {
            let ended = stop.run_until_cancelled(queue.ended_streams()).await;
            let ended = ended.ok_or_else(interrupted)?.map_err(ReceiveError::from)?;
            TableReceiver::open_after(ended, &queue, client, options, interval).await
        } else {
            TableReceiver::open(&queue, client, options, interval).await
        };
        let receiver = opened.map_err(ReceiveError::from)?;
        report(Event::Ready);
        Ok(Box::new(receiver))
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
