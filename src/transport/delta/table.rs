//! A table as the topic of a role.

use std::time::Duration;

use async_trait::async_trait;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::delivery::Rows;
use super::receiver::{ConsumerError, TableReceiver};
use super::sender::TableSender;
use super::subscriber::Subscriber;
use super::{backlog, upkeep};
use crate::exit::Failure;
use crate::model::config::{ConsumerArgs, PollPolicy, ProducerArgs, SubscriptionConfig};
use crate::model::events::Event;
use crate::output::console::warn;
use crate::transport::{ReceiverOf, Report, Topic};
use s3mq_clock::Anchor;
use s3mq_queue::storage::{LakePath, Store};
use s3mq_queue::{CheckpointBy, ConsumerOptions, Lake, ProducerOptions, Start, StartAt};

pub(crate) struct Table {
    pub(crate) lake: Lake,
    /// What names this table and its store to another command.
    flags: Vec<String>,
}

impl Table {
    pub(crate) fn new(store: &Store, path: &LakePath, mut store_flags: Vec<String>) -> Result<Self, Failure> {
        store_flags.insert(0, format!("--lake-path={path}"));
        Ok(Self { lake: Lake::new(store, path.prefix.clone())?.bound(), flags: store_flags })
    }

    /// Marks the table and its dead letters as test messages, if this process creates them.
    pub(crate) fn for_test_messages(self) -> Self {
        Self { lake: self.lake.for_test_messages(), ..self }
    }

    /// Serves the backlog of a consumer's subscription as a metric, until the returned set is dropped.
    pub(crate) fn watch_backlog(&self, args: &ConsumerArgs) -> Option<JoinSet<()>> {
        Some(backlog::watch(self.polled(args.poll.poll), args.subscription.subscription.clone()?))
    }

    /// Makes the checkpoints of a producer of this table in processes of their own.
    pub(crate) fn checkpoints(&self) -> CheckpointBy {
        upkeep::checkpoints(&self.flags)
    }

    fn polled(&self, policy: PollPolicy) -> Lake {
        if policy == PollPolicy::Auto { self.lake.clone() } else { self.lake.without_notifications() }
    }
}

pub(super) fn producer_options(args: &ProducerArgs, anchor: &Anchor) -> ProducerOptions {
    ProducerOptions {
        producer_id: args.producer_id,
        data_format: args.message.data_format(),
        columns: args.keys.column().into_iter().chain(args.payload_file.column()).collect(),
        checkpoint_interval: args.checkpoint.checkpoint_interval,
        group_commit: args.group_commit.is_on().then(|| args.commit.interval()),
        append_to_existing: args.write.append_to_existing,
        anchor: anchor.clone(),
        ..ProducerOptions::default()
    }
}

#[async_trait]
impl Topic for Table {
    type Sender = TableSender;
    type Batch = Rows;
    type Error = ConsumerError;

    async fn sender(&self, args: &ProducerArgs, anchor: &Anchor) -> Result<TableSender, Failure> {
        let options = ProducerOptions { checkpoint_by: self.checkpoints(), ..producer_options(args, anchor) };
        let mut sender =
            TableSender::open(&self.polled(args.poll), options, args.rows.as_ref(), args.commit.interval())
                .await?;
        if let Some(retention) = args.retention.retention {
            sender.background.spawn(upkeep::retain(self.flags.clone(), retention, args.keep_unacknowledged));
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
        let options = ConsumerOptions {
            start: resolve_start(args.start, &self.lake, args.subscription.subscription.as_ref()).await?,
            poll: args.poll.policy(&args.commit).map_err(Failure::usage)?,
            max_inflight_messages: args.flow.max_inflight_messages as usize,
            max_inflight_bytes: args.flow.max_inflight_bytes as usize,
            ignore_removes: args.flow.ignore_removes,
            anchor: anchor.clone(),
        };
        let (lake, subscription) =
            (self.polled(args.poll.poll).with_rows(), args.subscription.subscribed(options.clone()));
        Ok(receiver(&lake, options, subscription, args.commit.interval(), stop, report).await?)
    }
}

/// Finds the version of a time, and warns if the log doesn't reach back to it, unless `subscription` exists and so
/// ignores it.
pub(crate) async fn resolve_start(
    start: StartAt,
    lake: &Lake,
    subscription: Option<&s3mq_queue::SubscriptionName>,
) -> Result<Start, Failure> {
    let resolved = start.resolve(lake).await?;
    if let Some(oldest) = resolved.before_oldest {
        let exists = match subscription {
            Some(name) => s3mq_queue::list_subscriptions(lake).await?.contains(name),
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
    lake: &Lake,
    options: ConsumerOptions,
    subscription: Option<SubscriptionConfig>,
    commit_interval: Duration,
    stop: &CancellationToken,
    mut report: impl FnMut(Event),
) -> Result<ReceiverOf<Table>, ConsumerError> {
    if let Some(subscription) = subscription {
        return Ok(Box::new(Subscriber::open(lake, &subscription, commit_interval, stop, report).await?));
    }
    let receiver = TableReceiver::open(lake, options, commit_interval).await?;
    report(Event::Ready);
    Ok(Box::new(receiver))
}
