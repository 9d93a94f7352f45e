//! The settings of one producer or one consumer. They are made once, when the process starts: from
//! its [`Role`](super::role::Role) in a bench, and otherwise from the flags of `s3mq producer` or
//! `s3mq consumer`. The role and its transport read nothing else.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::client::Client;
use super::config::{
    CommitInterval, ConsumerFiles, DEFAULT_COMMIT_MS, FlowArgs, MessageArgs, PollPolicy,
    StoredConsumerArgs, Subscribed, defaults,
};
use super::units::Seconds;
use super::workload::{Keys, Records, RowTable, Schedule};
use crate::exit::Failure;
use s3mq_clock::Anchor;
use s3mq_queue::{Poll, StartAt, SubscriptionName};

/// The default of [`ProducerSettings::grace`].
pub(crate) const DEFAULT_GRACE: Seconds = Seconds::whole(60);

/// The default of [`ReceiverSettings::wait_timeout`].
pub(crate) const DEFAULT_WAIT_TIMEOUT: Seconds = Seconds::whole(300);

/// A producer's schedule, message contents and batching options.
#[derive(Clone)]
pub(crate) struct ProducerSettings {
    pub(crate) anchor: Anchor,
    pub(crate) producer_id: i32,
    pub(crate) schedule: Schedule,
    /// How long a producer that fell behind may keep sending after the end of its schedule.
    pub(crate) grace: Duration,
    pub(crate) commit_interval: Duration,
    /// Whether all producers of the table cut their batches at the same time, for a group commit.
    pub(crate) commits_together: bool,
    pub(crate) max_batch_bytes: usize,
    pub(crate) message: MessageArgs,
    pub(crate) compression_ratio: Option<f64>,
    /// The user's messages, if they are sent instead of generated ones.
    pub(crate) records: Option<Arc<Records>>,
    /// The table's description, if `records` are sent as rows.
    pub(crate) rows: Option<RowTable>,
    pub(crate) keys: Option<Keys>,
    pub(crate) timeline_interval: Duration,
    pub(crate) table: TableSettings,
}

/// The settings of a producer that only apply to a Delta table.
#[derive(Clone, Default)]
pub(crate) struct TableSettings {
    pub(crate) client: Client,
    pub(crate) append_to_existing: bool,
    pub(crate) uses_notifications: bool,
    /// The number of versions between two checkpoints; 0 for none, and `None` if the queue decides.
    pub(crate) checkpoint_interval: Option<u64>,
    /// How long messages are kept, if this producer maintains the table.
    pub(crate) retention: Option<Seconds>,
    pub(crate) keep_unacknowledged: bool,
}

/// Refuses a schedule in which the producer has nothing to send.
pub(crate) fn refuse_empty_schedule(schedule: Schedule) -> Result<(), Failure> {
    if let Schedule::Paced { rate, .. } = schedule
        && schedule.messages() == Some(0)
    {
        return Err(Failure::usage(format!(
            "at {rate} a second, not one message is due in that time; raise --rate or --duration"
        )));
    }
    Ok(())
}

/// A consumer's stop conditions, measurement window and output options.
pub(crate) struct ConsumerSettings {
    pub(crate) anchor: Anchor,
    /// The consumer ends after this many messages.
    pub(crate) expected_messages: Option<u64>,
    /// Without `expected_messages`, the consumer ends once this many producers have finished.
    pub(crate) producers: usize,
    /// The number of messages between two rows of the CSV.
    pub(crate) log_frequency: u64,
    pub(crate) warmup: Duration,
    /// How long messages are measured after the warm-up; `None` for no limit.
    pub(crate) measured: Option<Duration>,
    /// How long the consumer waits for each message after the first.
    pub(crate) drain_timeout: Duration,
    pub(crate) pause: Option<Pause>,
    pub(crate) timeline_interval: Duration,
    pub(crate) args: StoredConsumerArgs,
    pub(crate) receiver: ReceiverSettings,
    pub(crate) output: OutputSettings,
}

impl ConsumerSettings {
    pub(crate) fn has_subscription(&self) -> bool {
        self.receiver.subscription.is_some()
    }

    /// The measurement window: only messages that are due within this range are measured. It is in
    /// microseconds after the first message's due time.
    pub(crate) fn window_us(&self) -> Range<i64> {
        let us = |duration: Duration| i64::try_from(duration.as_micros()).unwrap_or(i64::MAX);
        let start_us = us(self.warmup);
        let end_us = match self.measured {
            Some(measured) => start_us.saturating_add(us(measured)),
            None => i64::MAX,
        };
        start_us..end_us
    }
}

/// The start and the length of a consumer's single deliberate pause.
#[derive(Clone, Copy, Debug)]
pub struct Pause {
    /// The time from the first message to the pause.
    pub after: Duration,
    /// The length of the pause.
    pub length: Duration,
}

/// How a consumer reads its table or topic.
pub(crate) struct ReceiverSettings {
    pub(crate) client: Client,
    pub(crate) start: StartAt,
    pub(crate) subscription: Option<Subscribed>,
    /// How long the consumer waits for its first message.
    pub(crate) wait_timeout: Duration,
    /// The commit interval of the producers.
    pub(crate) commit_interval: Duration,
    pub(crate) poll: Poll,
    pub(crate) uses_notifications: bool,
    pub(crate) flow: FlowArgs,
}

impl ReceiverSettings {
    pub(crate) fn subscription_name(&self) -> Option<&SubscriptionName> {
        self.subscription
            .as_ref()
            .map(|subscription| &subscription.name)
    }
}

impl Default for ReceiverSettings {
    fn default() -> Self {
        let commit_interval = Duration::from_millis(DEFAULT_COMMIT_MS);
        Self {
            client: Client::default(),
            start: StartAt::Earliest,
            subscription: None,
            wait_timeout: DEFAULT_WAIT_TIMEOUT.as_duration(),
            commit_interval,
            poll: Poll::Adaptive {
                expected: commit_interval,
            },
            uses_notifications: true,
            flow: defaults(),
        }
    }
}

/// The files that a consumer writes, and the options of the run that its interval log records.
pub(crate) struct OutputSettings {
    /// The client that the files name; `None` for Kafka.
    pub(crate) client: Option<Client>,
    pub(crate) files: ConsumerFiles,
    pub(crate) commit_interval: CommitInterval,
    pub(crate) poll: PollPolicy,
    /// Whether the producers are known to send in bursts.
    pub(crate) has_bursts: bool,
}

impl OutputSettings {
    pub(crate) fn no_files() -> Self {
        Self {
            client: None,
            files: ConsumerFiles::default(),
            commit_interval: CommitInterval::DEFAULT,
            poll: PollPolicy::Adaptive,
            has_bursts: false,
        }
    }
}
