//! The events that a role reports while it runs, for `s3mq bench` and for scripts: one JSON object
//! per line on its standard output. Every event has a field `event`. Readers must ignore events
//! that they don't know.

use std::time::Duration;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use tokio::time::Interval;

pub(crate) use crate::base::measure::LatencySummary;
use crate::base::measure::{ChosenPercentile, Commit, Integrity, Latencies, Sample, StageSummary};
use crate::base::system::machine::ResourceUsage;
use crate::base::units::grouped;
use crate::results::bandwidth::Transfers;
use crate::results::cost::Load;
use crate::results::cost::bill::RoleLoads;
use crate::results::kafka_limits::KafkaLimits;
use crate::results::lease::LeaseLoss;
pub(crate) use s3mq_queue::measure::CheckpointOutcome;
pub(crate) use s3mq_queue::measure::{Activity, Discovery, ProducerEpoch};
pub(crate) use s3mq_queue::storage::{Purpose, StoreClock};
pub(crate) use s3mq_queue::storage::{Requests, StoreStalls};
pub(crate) use s3mq_queue::{Maintained, WaitReason};

/// An event, which is written as one line of JSON. Add anything new that a role reports to this
/// enum.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub(crate) enum Event {
    /// The role is connected and can begin. For a producer, the table exists.
    Ready,
    /// The role's progress, reported about once a second.
    Progress {
        /// Messages that a producer handed over or a consumer received, or versions that a preload
        /// added.
        messages: u64,
        /// The cumulative time for which the store has left requests unanswered, in seconds.
        #[serde(default)]
        unanswered_seconds: f64,
    },
    /// An interval of a producer's timeline is over.
    Sent(Box<Averaged<SentInterval>>),
    /// An interval of a consumer's timeline is over.
    Received(Box<Averaged<ReceivedInterval>>),
    /// How late each commit so far has reached the consumer. A consumer in a bench reports this
    /// about once a second, and once more when it ends.
    Lateness { commits: Vec<Commit> },
    /// A consumer has found that committed messages are lost. More may follow.
    Lost {
        /// The lost messages that it has counted so far.
        messages: u64,
    },
    /// An event that may affect the latency of messages, such as a checkpoint.
    Mark(Mark),
    /// A checkpoint of a table was written.
    Checkpointed {
        /// The version of the checkpoint.
        version: u64,
        /// Requests that the checkpoint took, retries included.
        requests: Requests,
    },
    /// A preload has added its versions to a table.
    Preloaded {
        /// The table's latest version.
        last_version: u64,
        /// The number of checkpoints that were written.
        checkpoints: u64,
        /// How long the preload took, in seconds.
        seconds: f64,
    },
    /// A round of a table's retention is over.
    Maintained(MaintenanceRound),
    /// The state of a consumer's subscription, about once a second.
    Subscription(Box<SubscriptionSummary>),
    /// Kafka's client or a quota has slowed the role down. Sent before the role's final report.
    Limited(KafkaLimits),
    /// The role's requests, grouped by purpose. Sent before the role's final report.
    Loads(Box<RoleLoads>),
    /// A producer's large uploads, or a consumer's large downloads. Sent before the role's final
    /// report.
    Transfers(Transfers),
    /// A producer has finished.
    Produced(Box<Produced>),
    /// A consumer has finished.
    Consumed {
        #[serde(flatten)]
        consumed: Box<Consumed>,
        /// Whether more messages may be lost than were counted.
        #[serde(default)]
        lost_is_incomplete: bool,
    },
    /// A consumer of a subscription has lost its lease. `Failed` follows.
    LostLease {
        #[serde(flatten)]
        loss: LeaseLoss,
        /// The consumer's report up to the loss of the lease. The consumer counts as interrupted.
        consumed: Box<Consumed>,
    },
    /// A role of a bench has got a signal to stop. It goes on until the bench stops it.
    Signalled,
    /// The role failed. The process ends with `exit_code`.
    Failed {
        /// The error message, on one line.
        error: String,
        /// The exit code, as listed in `s3mq --help`.
        exit_code: u8,
        /// Requests of a checkpoint that failed, retries included.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        requests: Option<Requests>,
    },
}

impl Event {
    /// Creates a progress event. `unanswered` is the cumulative time for which the store has left
    /// the role's requests unanswered.
    pub(crate) fn progress(messages: u64, unanswered: Duration) -> Self {
        Self::Progress {
            messages,
            unanswered_seconds: unanswered.as_secs_f64(),
        }
    }

    /// The event that reports `limits`; `None` if no limit slowed the role down.
    pub(crate) fn limited(limits: KafkaLimits) -> Option<Self> {
        if limits.is_empty() {
            return None;
        }
        Some(Self::Limited(limits))
    }
}

/// Creates the timer that ticks whenever a progress event is due.
pub(crate) fn progress_ticks() -> Interval {
    tokio::time::interval(Duration::from_secs(1))
}

/// An interval of a timeline, which also says how early in the interval its messages came.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Averaged<T> {
    #[serde(flatten)]
    pub(crate) interval: T,
    /// How many of the interval's messages had come, on average over the interval's time. A message
    /// counts 1 if it came at the start, and 0 if it came at the end.
    #[serde(default)]
    pub(crate) mean_messages: f64,
}

impl<T> From<T> for Averaged<T> {
    /// An interval in which no message came before the end.
    fn from(interval: T) -> Self {
        Self {
            interval,
            mean_messages: 0.0,
        }
    }
}

/// The share of the current interval that is left at a time, which is counted from the clock anchor.
pub(crate) fn share_left(since_anchor_us: i64, interval_us: i64) -> f64 {
    let left_us = interval_us - since_anchor_us.rem_euclid(interval_us);
    left_us as f64 / interval_us as f64
}

/// One interval of a producer's timeline.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct SentInterval {
    /// The number of the interval: whole intervals since the clock anchor.
    pub index: i64,
    /// Messages handed over in the interval.
    pub messages: u64,
    /// By how much the interval has changed the number of messages that are due, and not yet handed
    /// over.
    #[serde(default)]
    pub overdue_change: i64,
    /// Times from when a message was due to its hand-over; empty without a schedule.
    pub send_delays: Latencies,
    /// Durations of the commits that were acknowledged in the interval.
    pub commit_times: Latencies,
    /// Durations of the PUTs within those commits; only for the client `deltalake`.
    #[serde(default)]
    pub put_times: Latencies,
    /// Resident memory of the process at the end of the interval, in bytes; 0 if the system doesn't
    /// report it.
    pub rss_bytes: u64,
}

/// One interval of a consumer's timeline.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct ReceivedInterval {
    /// The number of the interval: whole intervals since the clock anchor.
    pub index: i64,
    /// Messages delivered in the interval.
    pub messages: u64,
    /// Latencies of these messages, without the warm-up.
    pub latencies: Latencies,
    /// The time from when the last delivered message was due to the end of the interval, in
    /// microseconds. `None` before the first message.
    pub lag_us: Option<i64>,
    /// Whether the consumer pauses at the end of the interval, or hasn't caught up after its pause.
    pub is_behind: bool,
    /// Resident memory of the process at the end of the interval, in bytes; 0 if the system doesn't
    /// report it.
    pub rss_bytes: u64,
}

/// A round of a table's retention.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct MaintenanceRound {
    /// What the round did.
    #[serde(flatten)]
    pub maintained: Maintained,
    /// When the round began, in Unix microseconds.
    pub started_us: i64,
    /// How long the round took, in seconds.
    pub seconds: f64,
}

/// Something other than a message, at a point in time of the timeline.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Mark {
    /// What happened.
    pub kind: MarkKind,
    /// The version of the table that the event concerns.
    pub version: u64,
    /// When the event began, in Unix microseconds of the producer's clock.
    pub started_us: i64,
    /// How long the event took, in seconds.
    pub seconds: f64,
    /// Body bytes that the event sent.
    pub bytes: u64,
    /// How the event ended.
    pub outcome: CheckpointOutcome,
}

/// The kind of a [`Mark`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum MarkKind {
    /// A checkpoint of the table was due.
    Checkpoint,
}

/// The outcomes of the checkpoints that were due.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct CheckpointCounts {
    /// Checkpoints that were written.
    pub made: u64,
    /// Checkpoints that failed because of the store or delta-rs.
    pub failed: u64,
    /// Checkpoints that were skipped because the previous one was still running.
    pub skipped: u64,
    /// Checkpoints that the producer no longer waited for when it had finished.
    pub abandoned: u64,
}

/// The final report of a producer.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Produced {
    /// The producer's id and epoch.
    #[serde(flatten)]
    pub by: ProducerEpoch,
    /// What the producer did.
    #[serde(flatten)]
    pub summary: ProducerSummary,
    /// The histograms of `send_delay` and `commit_time`, so that the times of several producers can
    /// be merged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub times: Option<ProducerTimes>,
}

/// Histograms of a producer's times.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
pub(crate) struct ProducerTimes {
    /// The time from when a message was due to its hand-over.
    pub send_delay: Latencies,
    /// The time from a commit's PUT to its acknowledgement.
    pub commit_time: Latencies,
}

/// What one producer did, or several together.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[cfg_attr(test, derive(Default))]
pub(crate) struct ProducerSummary {
    /// Messages that the producer was asked to send. With `--rate max` and a duration, the messages
    /// that it sent.
    pub planned: u64,
    /// Messages committed.
    pub committed: u64,
    /// Seconds from the start of the schedule to the last hand-over or the schedule's end,
    /// whichever is later.
    pub sending_seconds: f64,
    /// Messages handed over per second of `sending_seconds`; `None` if that is 0.
    pub achieved_rate: Option<f64>,
    /// The time from when a message was due to its hand-over; `None` with `--rate max`, which has
    /// no schedule.
    pub send_delay: Option<LatencySummary>,
    /// How long the producer waited for room in the queue, in seconds: the store was slower than
    /// the schedule.
    pub held_up_seconds: f64,
    /// Data files.
    pub files: u64,
    /// The data files that were stored for group commit. Results before 0.3.0 lack the field.
    #[serde(default)]
    pub grouped_files: u64,
    /// Bytes of the messages, before they are encoded and compressed.
    pub data_bytes: u64,
    /// Bytes of the data files. On Kafka, the approximate bytes of the requests if the client
    /// compresses, and otherwise 0.
    pub file_bytes: u64,
    /// Commits, the end of stream included.
    pub commits: u64,
    /// PUTs of log entries that had to be sent again. With the client `deltalake`, the commits that
    /// the library gave up in a race, and that were tried again.
    pub commit_retries: u64,
    /// Commit PUTs that lost their version to another producer.
    pub conflicts: u64,
    /// Attempts to PUT a data file beyond one for each that was committed.
    pub wasted_data_puts: u64,
    /// Attempts to PUT a log entry beyond one for each commit.
    pub wasted_commit_puts: u64,
    /// The time from a commit's PUT being sent to its being acknowledged, the end of stream
    /// included.
    pub commit_time: Option<LatencySummary>,
    /// How long it took to open the table once it existed, in seconds.
    pub cold_open_seconds: f64,
    /// The checkpoints that were due.
    pub checkpoints: CheckpointCounts,
    /// Requests of the checkpoints, retries included. They are not part of `requests`. The requests
    /// of a checkpoint that was abandoned or killed are unknown.
    pub checkpoint_requests: Requests,
    /// The resource usage of the process.
    pub resources: ResourceUsage,
    /// Whether the producer was interrupted before it had sent everything.
    pub interrupted: bool,
    /// The `Server` header of the store's answers.
    pub store_server: Option<String>,
    /// How far the wall clock was stepped during the run, in microseconds.
    pub wall_clock_step_us: i64,
    /// The offset of the store's clock from this host's. It relates the clocks of roles on
    /// different hosts.
    pub store_clock: Option<StoreClock>,
    /// Outages of the store that lasted longer than ten commit intervals. This limit is at least
    /// 1 s and at most 5 s ([`StoreStalls::threshold`]).
    pub store_stalls: StoreStalls,
    /// Requests since the process started, retries included.
    pub requests: Requests,
    /// The part of `requests` that was sent once the producer was ready, so without opening the
    /// table.
    pub running_requests: Requests,
    /// Requests a second in the steady state; `None` if there were too few batches to show one.
    #[serde(default)]
    pub steady_load: Option<Load>,
}

/// Why a consumer ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[cfg_attr(test, derive(Default))]
pub(crate) enum Ended {
    /// The number of `--expected-messages` was reached.
    Expected,
    /// All of `--producers` ended their streams.
    EndOfStream,
    /// All of `--producers` ended their streams, but another producer was still sending: not all of
    /// the table was read.
    StillSending,
    /// No first message came within `--wait-timeout-seconds`.
    WaitTimeout,
    /// No further message came within `--drain-timeout-seconds`.
    #[cfg_attr(test, default)]
    DrainTimeout,
    /// SIGINT or SIGTERM.
    Interrupted,
}

impl Ended {
    /// Whether the consumer received everything that it was to receive.
    pub(crate) fn has_all(self) -> bool {
        matches!(self, Self::Expected | Self::EndOfStream)
    }
}

/// A producer epoch that had not ended when a consumer had received all the ends of streams that it
/// waited for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct OpenStream {
    /// The producer's id and epoch.
    #[serde(flatten)]
    pub by: ProducerEpoch,
    /// The time from the epoch's last commit to the last end of a stream, in seconds of the
    /// producers' clocks.
    pub seconds_before_end: f64,
    /// Whether the producer was still sending, judging by the time of its last commit.
    pub is_sending: bool,
}

/// The final report of a consumer.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Consumed {
    /// What the consumer received.
    #[serde(flatten)]
    pub summary: ConsumerSummary,
    /// The histograms of its latencies and stages, so that the times of several consumers can be
    /// merged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sample: Option<Sample>,
}

/// What one consumer received, or several together.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[cfg_attr(test, derive(Default))]
pub(crate) struct ConsumerSummary {
    /// Why the consumer ended.
    pub ended: Ended,
    /// Messages delivered.
    pub received: u64,
    /// Delivered messages that were left out of the latency figures as warm-up.
    pub warmup: u64,
    /// Delivered messages that were left out because they were due after the last whole commit
    /// interval.
    pub beyond_window: u64,
    /// Latencies from due to delivered, after the warm-up; `None` if nothing was measured.
    pub latency: Option<LatencySummary>,
    /// The chosen percentiles of `latency`; empty if nothing was measured.
    pub percentiles: Vec<ChosenPercentile>,
    /// Latencies from handed over to delivered, which leave out the producer's own delay. Only for
    /// messages of s3mq producers.
    pub latency_since_handed_over: Option<LatencySummary>,
    /// The stages of the latency, for messages of s3mq producers.
    pub stages: Vec<StageSummary>,
    /// Messages with a negative latency, because clocks disagree. They are in no percentile.
    pub negative_latencies: u64,
    /// Messages of s3mq producers without a readable stamp.
    pub unreadable: u64,
    /// Messages of other writers without a readable stamp, and their rows without data. They are in
    /// no latency figure.
    pub unstamped: u64,
    /// Messages in data files that could not be read, if they belong to no producer epoch.
    pub lost_untracked: u64,
    /// Data files that could not be read.
    pub lost_files: u64,
    /// Rows with `diff < 0`, left out.
    pub retractions: u64,
    /// Producer epochs that had not ended when `--producers` others had.
    pub open_streams: Vec<OpenStream>,
    /// Lost, duplicated and reordered messages of each producer epoch.
    pub integrity: Integrity<ProducerEpoch>,
    /// How long it took to open the table, in seconds; `None` if it didn't exist yet, and for a
    /// subscription.
    pub cold_open_seconds: Option<f64>,
    /// How versions were found; `None` in results that don't say.
    pub discovery: Option<Discovery>,
    /// First version read.
    pub first_version: u64,
    /// Last version delivered.
    pub last_version: Option<u64>,
    /// Seconds from the first delivery to the last.
    pub receiving_seconds: f64,
    /// How far the wall clock was stepped during the run, in microseconds.
    pub wall_clock_step_us: i64,
    /// The offset of the store's clock from this host's. It relates the clocks of roles on
    /// different hosts.
    pub store_clock: Option<StoreClock>,
    /// Outages of the store that lasted longer than ten commit intervals. This limit is at least
    /// 1 s and at most 5 s ([`StoreStalls::threshold`]).
    pub store_stalls: StoreStalls,
    /// The longest recovery from a stall, in seconds: from the store's first answer until the
    /// delivery of a message that was due after that answer. `None` if there was no stall, or if
    /// the consumer hasn't caught up after one.
    pub recovery_seconds: Option<f64>,
    /// How the consumer caught up after its pause; `None` without one. Only one consumer of a run
    /// pauses.
    pub pause: Option<PauseSummary>,
    /// What the consumer did with its subscription; `None` without one.
    #[serde(default)]
    pub subscription: Option<SubscriptionSummary>,
    /// The resource usage of the process.
    pub resources: ResourceUsage,
    /// Requests since the process started, retries included.
    pub requests: Requests,
    /// The part of `requests` that was sent once the consumer was ready, so without opening the
    /// table.
    pub running_requests: Requests,
    /// Requests a second in the steady state; `None` if there were too few batches to show one.
    #[serde(default)]
    pub steady_load: Option<Load>,
}

/// What a consumer of a subscription did, or several together.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct SubscriptionSummary {
    /// What the consumer did.
    #[serde(flatten)]
    pub activity: Activity,
    /// The permits of each handler: how many more messages it has room for.
    pub permits: Vec<u64>,
}

impl SubscriptionSummary {
    /// Adds up the summaries of two consumers.
    pub(crate) fn and(self, other: Self) -> Self {
        let mut ours = self.activity;
        let theirs = other.activity;
        for (reason, seconds) in theirs.waited_seconds {
            *ours.waited_seconds.entry(reason).or_default() += seconds;
        }
        let activity = Activity {
            acknowledged: ours.acknowledged + theirs.acknowledged,
            redelivered: ours.redelivered + theirs.redelivered,
            dead_lettered: ours.dead_lettered + theirs.dead_lettered,
            unacknowledged: ours.unacknowledged + theirs.unacknowledged,
            awaiting_redelivery: ours.awaiting_redelivery + theirs.awaiting_redelivery,
            // Take the maximum instead of the sum. One removed version may have had messages for
            // both consumers, so they mostly count the same versions.
            removed_versions: ours.removed_versions.max(theirs.removed_versions),
            cursor_writes: ours.cursor_writes + theirs.cursor_writes,
            waits: ours.waits + theirs.waits,
            waited_seconds: ours.waited_seconds,
        };
        Self {
            activity,
            permits: [self.permits, other.permits].concat(),
        }
    }

    /// Explains the main reason for which consumers waited, in a sentence; `None` if they didn't
    /// wait.
    pub(crate) fn diagnosis(&self) -> Option<String> {
        let waited = &self.activity.waited_seconds;
        let reason = self.longest_wait()?;
        let percent = 100.0 * waited[&reason] / waited.values().sum::<f64>();
        Some(format!(
            "{percent:.0} % of the waiting was because {}",
            explanation(reason)
        ))
    }

    /// The reason with the longest total waiting time; `None` if consumers didn't wait.
    pub(crate) fn longest_wait(&self) -> Option<WaitReason> {
        let waited = &self.activity.waited_seconds;
        let (&reason, &seconds) = waited.iter().max_by(|(_, a), (_, b)| a.total_cmp(b))?;
        if seconds > 0.0 { Some(reason) } else { None }
    }
}

/// Explains why consumers waited. It names no bottleneck, because a consumer that keeps up has a
/// longest wait too.
fn explanation(reason: WaitReason) -> &'static str {
    match reason {
        WaitReason::Data => "there were no messages",
        WaitReason::Reads => "messages were being fetched",
        WaitReason::Permits => "the handlers were busy",
        WaitReason::Keys => "the handler for the next key was busy",
        WaitReason::Acknowledgements => {
            "too much was not acknowledged: it left too many gaps (--max-ack-holes), or filled \
             the read-ahead buffer (--max-inflight-bytes)"
        }
        WaitReason::Lease => {
            "the lease was not renewed in time: the store is slow, or the process was frozen"
        }
    }
}

/// How a consumer caught up with the messages that were sent during its pause.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct PauseSummary {
    /// When the pause ended, in Unix microseconds.
    pub ended_us: i64,
    /// How long the pause took, in seconds.
    pub seconds: f64,
    /// Messages that were due before the end of the pause and received after it.
    pub behind_messages: u64,
    /// How long before the end of the pause the first of `behind_messages` was due, in seconds.
    pub behind_seconds: f64,
    /// The 99th percentile of the latencies before the pause, in microseconds. The consumer has
    /// caught up after the first batch whose last message has no higher latency than this.
    pub usual_latency_us: u64,
    /// Messages received after the pause until the consumer had caught up or ended. They are in no
    /// latency figure.
    pub messages: u64,
    /// How many of `messages` were received per second; `None` if there are none.
    pub messages_per_second: Option<f64>,
    /// How long it took to catch up after the pause, in seconds; `None` if the consumer ended
    /// before it had caught up.
    pub caught_up_seconds: Option<f64>,
    /// The peak of resident memory while the consumer caught up, in bytes; 0 if the system doesn't
    /// report it.
    pub peak_rss_bytes: u64,
}

impl ConsumerSummary {
    /// The number of committed messages that the consumer skipped.
    pub(crate) fn lost(&self) -> u64 {
        self.integrity.lost() + self.lost_untracked
    }

    /// The number of versions that were deleted before a subscription had read them. Their messages
    /// aren't counted in [`Self::lost`], since their number is unknown.
    pub(crate) fn removed_versions(&self) -> u64 {
        match &self.subscription {
            Some(subscription) => subscription.activity.removed_versions,
            None => 0,
        }
    }

    /// The received messages that other Delta clients wrote. They can't be checked for loss.
    pub(crate) fn unnumbered(&self) -> u64 {
        let streams = &self.integrity.streams;
        let numbered: u64 = streams.iter().map(|stream| stream.received).sum();
        self.received.saturating_sub(numbered)
    }

    /// Whether [`Self::lost`] may be too low, because the consumer didn't see all versions.
    pub(crate) fn lost_is_incomplete(&self) -> bool {
        self.removed_versions() > 0 || !self.ended.has_all()
    }

    /// [`Self::lost`] for people, which says if the count may be too low.
    pub(crate) fn lost_in_words(&self) -> String {
        match self.lost() {
            lost if !self.lost_is_incomplete() => grouped(lost),
            0 => "none known".to_owned(),
            lost => format!("at least {}", grouped(lost)),
        }
    }

    /// Whether every committed message came once, in order and readable.
    pub(crate) fn is_whole(&self) -> bool {
        self.integrity.duplicated() == 0 && self.is_whole_apart_from_duplicates()
    }

    /// Whether messages came more than once, and no other fault was found.
    pub(crate) fn has_only_duplicates(&self) -> bool {
        self.integrity.duplicated() > 0 && self.is_whole_apart_from_duplicates()
    }

    fn is_whole_apart_from_duplicates(&self) -> bool {
        self.lost() == 0
            && self.lost_files == 0
            && self.removed_versions() == 0
            && self.unreadable == 0
            && self.integrity.out_of_order() == 0
            && self.integrity.beyond_end() == 0
    }
}
