//! The settings of one producer or one consumer: the [`RunSpec`] of its run, and its own part in
//! that run. They are made when the process starts, from its [`Role`](super::role::Role) in a
//! bench, and otherwise from the flags of `s3mq producer` or `s3mq consumer`.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use super::RunSpec;
use super::client::Client;
use super::options::{ConsumerFiles, FlowArgs, Subscribed, defaults};
use super::workload::{MAX_BATCH_BYTES, Records, Schedule};
use crate::base::exit::Failure;
use crate::base::units::Seconds;
use s3mq_clock::Anchor;
use s3mq_queue::{StartAt, SubscriptionName};

/// The default of [`ProducerSettings::grace`].
pub(crate) const DEFAULT_GRACE: Seconds = Seconds::whole(60);

/// The default of [`ConsumerSettings::wait_timeout`].
pub(crate) const DEFAULT_WAIT_TIMEOUT: Seconds = Seconds::whole(300);

#[derive(Clone)]
pub(crate) struct ProducerSettings {
    pub(crate) spec: RunSpec,
    pub(crate) anchor: Anchor,
    pub(crate) producer_id: i32,
    pub(crate) schedule: Schedule,
    /// How long a producer that fell behind may keep sending after the end of its schedule.
    pub(crate) grace: Duration,
    pub(crate) max_batch_bytes: usize,
    /// The user's messages, if they are sent instead of generated ones.
    pub(crate) records: Option<Arc<Records>>,
    pub(crate) append_to_existing: bool,
    /// Whether this is the one producer of its table that runs the retention.
    pub(crate) maintains_table: bool,
    pub(crate) keep_unacknowledged: bool,
}

impl ProducerSettings {
    /// The only producer of a table, which sends generated messages.
    pub(crate) fn new(spec: RunSpec, anchor: Anchor, schedule: Schedule) -> Self {
        Self {
            anchor,
            producer_id: 0,
            schedule,
            grace: DEFAULT_GRACE.as_duration(),
            max_batch_bytes: spec
                .client()
                .map_or(MAX_BATCH_BYTES, Client::max_batch_bytes),
            records: None,
            append_to_existing: false,
            maintains_table: true,
            keep_unacknowledged: false,
            spec,
        }
    }
}

/// Refuses a schedule in which the producer has nothing to send.
pub(crate) fn refuse_empty_schedule(schedule: &Schedule) -> Result<(), Failure> {
    if let Schedule::Paced { rate, .. } = schedule
        && schedule.messages() == Some(0)
    {
        return Err(Failure::usage(format!(
            "at {rate} a second, not one message is due in that time; raise --rate or --duration"
        )));
    }
    Ok(())
}

pub(crate) struct ConsumerSettings {
    pub(crate) spec: RunSpec,
    pub(crate) anchor: Anchor,
    pub(crate) start: StartAt,
    /// Whether the streams that have ended before the consumer starts are left out.
    pub(crate) skips_ended_streams: bool,
    /// The one of the run's subscriptions that this consumer reads.
    pub(crate) subscription: Option<Subscribed>,
    /// The consumer ends after this many messages, or else when its producers have finished.
    pub(crate) expected_messages: Option<u64>,
    /// How long the consumer waits for its first message.
    pub(crate) wait_timeout: Duration,
    /// How long the consumer waits for each message after the first.
    pub(crate) drain_timeout: Duration,
    pub(crate) pause: Option<Pause>,
    pub(crate) flow: FlowArgs,
    pub(crate) files: ConsumerFiles,
    /// The number of messages between two rows of the CSV.
    pub(crate) log_frequency: u64,
}

impl ConsumerSettings {
    /// A consumer that reads from the beginning, for the run's subscription with this index if the
    /// run has any. It writes no files.
    pub(crate) fn new(spec: RunSpec, anchor: Anchor, group: usize) -> Self {
        Self {
            subscription: spec.subscribed().into_iter().nth(group),
            spec,
            anchor,
            start: StartAt::Earliest,
            skips_ended_streams: false,
            expected_messages: None,
            wait_timeout: DEFAULT_WAIT_TIMEOUT.as_duration(),
            drain_timeout: Seconds::MAX.as_duration(),
            pause: None,
            flow: defaults(),
            files: ConsumerFiles::default(),
            log_frequency: u64::MAX,
        }
    }

    pub(crate) fn subscription_name(&self) -> Option<&SubscriptionName> {
        Some(&self.subscription.as_ref()?.name)
    }

    /// The number of producers on the consumer's table.
    pub(crate) fn producers(&self) -> usize {
        self.spec.topic.producers.into()
    }

    /// The length of the timeline's intervals, in microseconds.
    pub(crate) fn interval_us(&self) -> i64 {
        let interval = self.spec.timing.timeline_interval.as_duration();
        (interval.as_micros() as i64).max(1)
    }

    /// The measurement window: only messages that are due within this range are measured. It is in
    /// microseconds after the first message's due time.
    pub(crate) fn window_us(&self) -> Range<i64> {
        let us = |seconds| i64::try_from(duration_or_max(seconds).as_micros()).unwrap_or(i64::MAX);
        let timing = &self.spec.timing;
        let start_us = us(timing.warmup_seconds);
        start_us..start_us.saturating_add(us(timing.measured_seconds))
    }
}

/// `seconds` as a duration, or the longest one if the number is out of range.
pub(super) fn duration_or_max(seconds: f64) -> Duration {
    Duration::try_from_secs_f64(seconds).unwrap_or(Duration::MAX)
}

/// The start and the length of a consumer's single deliberate pause.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pause {
    /// The time from the first message to the pause.
    pub after: Duration,
    /// The length of the pause.
    pub length: Duration,
}
