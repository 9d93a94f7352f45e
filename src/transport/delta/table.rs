//! A table as the topic of a role.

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
use crate::model::config::{ConsumerArgs, PollPolicy, ProducerArgs, Subscribed};
use crate::model::events::Event;
use crate::output::console::warn;
use crate::transport::{ReceiverOf, Report, Topic};
use s3mq_clock::Anchor;
use s3mq_queue::command::{ConsumerSettings, MakeCheckpoint, ProducerSettings};
use s3mq_queue::storage::{LakePath, Store};
use s3mq_queue::{Queue, Start, StartAt};

pub(crate) struct Table {
    pub(crate) queue: Queue,
    /// The flags that name this table and its store to another command.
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
            queue: Queue::at(store, path.prefix.clone())?.bound(),
            flags: store_flags,
        })
    }

    /// Marks the table and its dead letters as test messages, if this process creates them.
    pub(crate) fn for_test_messages(self) -> Self {
        Self {
            queue: self.queue.for_test_messages(),
            ..self
        }
    }

    /// Serves the backlog of a consumer's subscription as a metric, until the returned set is
    /// dropped.
    pub(crate) fn watch_backlog(&self, args: &ConsumerArgs) -> Option<JoinSet<()>> {
        let name = args.subscription.subscription.as_ref()?.to_string();
        self.polled(args.poll.poll)
            .monitor(&name)
            .ok()
            .map(backlog::watch)
    }

    /// Makes the checkpoints of a producer of this table in processes of their own.
    pub(crate) fn checkpoints(&self) -> MakeCheckpoint {
        upkeep::checkpoints(&self.flags)
    }

    fn polled(&self, policy: PollPolicy) -> Queue {
        if policy == PollPolicy::Auto {
            self.queue.clone()
        } else {
            self.queue.without_notifications()
        }
    }
}

pub(super) fn producer_settings(args: &ProducerArgs, anchor: &Anchor) -> ProducerSettings {
    let mut settings = ProducerSettings::default();
    settings.producer_id = args.producer_id;
    settings.data_format = args.message.data_format();
    settings.columns = args
        .keys
        .column()
        .into_iter()
        .chain(args.payload_file.column())
        .collect();
    settings.schema = args.rows.as_ref().map(|rows| rows.schema.clone());
    settings.key = args.rows.as_ref().and_then(|rows| rows.key.clone());
    settings.checkpoint_interval = args.checkpoint.checkpoint_interval;
    settings.group_commit = args.group_commit.is_on().then(|| args.commit.interval());
    settings.append_to_existing = args.write.append_to_existing;
    settings.anchor = anchor.clone();
    settings
}

#[async_trait]
impl Topic for Table {
    type Sender = TableSender;
    type Batch = Rows;
    type Error = ReceiveError;

    async fn sender(&self, args: &ProducerArgs, anchor: &Anchor) -> Result<TableSender, Failure> {
        let settings = producer_settings(args, anchor).checkpoints_by(self.checkpoints());
        let mut sender =
            TableSender::open(&self.polled(args.poll), settings, args.commit.interval()).await?;
        if let Some(retention) = args.retention.retention {
            let rounds = upkeep::retain(self.flags.clone(), retention, args.keep_unacknowledged);
            sender.background.spawn(s3mq_seam::in_this_process(rounds));
        }
        Ok(sender)
    }

    async fn receiver(
        &self,
        args: &ConsumerArgs,
        anchor: &Anchor,
        stop: &CancellationToken,
        report: Report<'_>,
    ) -> Result<ReceiverOf<Self>, Failure> {
        let mut options = ConsumerSettings::for_any_table();
        options.start = resolve_start(
            args.start,
            &self.queue,
            args.subscription.subscription.as_ref(),
        )
        .await?;
        options.from_snapshot = args.start == StartAt::Snapshot;
        options.poll = args.poll.policy(&args.commit).map_err(Failure::usage)?;
        options.max_inflight_messages = args.flow.max_inflight_messages as usize;
        if let Some(bytes) = args.flow.max_inflight_bytes {
            (options.max_inflight_bytes, options.widens) = (bytes as usize, false);
        }
        options.skip_change_commits = args.flow.skip_change_commits;
        options.ignore_removes = args.flow.ignore_removes;
        options.anchor = anchor.clone();
        let (queue, subscription) = (
            self.polled(args.poll.poll),
            args.subscription.settings(options.clone()),
        );
        Ok(receiver(
            &queue,
            options,
            subscription,
            args.commit.interval(),
            stop,
            report,
        )
        .await?)
    }
}

/// Finds the version of a time, and warns if the log doesn't reach back to it, unless
/// `subscription` exists and so ignores it. A snapshot resolves to `Latest`, so the caller has to
/// ask for the snapshot itself.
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
            warn(&oldest.to_string());
        }
    }
    Ok(resolved.start)
}

/// Opens a table, or a subscription of it.
pub(crate) async fn receiver(
    queue: &Queue,
    options: ConsumerSettings,
    subscription: Option<Subscribed>,
    commit_interval: Duration,
    stop: &CancellationToken,
    mut report: impl FnMut(Event),
) -> Result<ReceiverOf<Table>, ReceiveError> {
    if let Some(subscription) = subscription {
        return Ok(Box::new(
            Subscriber::open(queue, &subscription, commit_interval, stop, report).await?,
        ));
    }
    let receiver = TableReceiver::open(queue, options, commit_interval).await?;
    report(Event::Ready);
    Ok(Box::new(receiver))
}
