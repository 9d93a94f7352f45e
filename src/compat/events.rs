//! The events that a role reports while it runs, for `s3mq bench` and for scripts: one JSON object
//! per line on its standard output. Every event has a field `event`. Readers must ignore events
//! that they don't know.

use serde::{Deserialize, Serialize};

use crate::model::events::Event as Present;

pub use crate::model::events::*;

/// An event of a role, which is written as one line of JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "snake_case")]
pub enum Event {
    /// The role is connected and can begin. For a producer, the table exists.
    Ready,
    /// The role's progress, reported about once a second.
    Progress {
        /// The number of messages that a producer has handed over or a consumer has received. For a
        /// preload, the number of versions that it has added.
        messages: u64,
        /// The cumulative time in which the store hasn't answered, in seconds.
        #[serde(default)]
        unanswered_seconds: f64,
    },
    /// An interval of a producer's timeline is over.
    Sent(Box<SentInterval>),
    /// An interval of a consumer's timeline is over.
    Received(ReceivedInterval),
    /// Something happened that may affect latency, such as a checkpoint.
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
    /// A producer has finished.
    Produced(Box<Produced>),
    /// A consumer has finished.
    Consumed(Box<Consumed>),
    /// The role failed. The process ends with `exit_code`.
    Failed {
        /// The error message, on one line.
        error: String,
        /// The exit code, as listed in docs/commands.md.
        exit_code: u8,
        /// Requests of a checkpoint that failed, retries included.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        requests: Option<Requests>,
    },
}

/// Converts an event to the public `Event` type and passes it to `report`. Kinds of events that
/// earlier releases didn't have are dropped.
pub(super) fn report_if_released(event: Present, mut report: impl FnMut(Event)) {
    let released = match event {
        Present::Ready => Event::Ready,
        Present::Progress {
            messages,
            unanswered_seconds,
        } => Event::Progress {
            messages,
            unanswered_seconds,
        },
        Present::Sent(sent) => Event::Sent(Box::new(sent.interval)),
        Present::Received(received) => Event::Received(received.interval),
        Present::Mark(mark) => Event::Mark(mark),
        Present::Checkpointed { version, requests } => Event::Checkpointed { version, requests },
        Present::Preloaded {
            last_version,
            checkpoints,
            seconds,
        } => Event::Preloaded {
            last_version,
            checkpoints,
            seconds,
        },
        Present::Maintained(round) => Event::Maintained(round),
        Present::Subscription(summary) => Event::Subscription(summary),
        Present::Produced(produced) => Event::Produced(produced),
        Present::Consumed { consumed, .. } => Event::Consumed(consumed),
        Present::Failed {
            error,
            exit_code,
            requests,
        } => Event::Failed {
            error,
            exit_code,
            requests,
        },
        Present::LostLease { .. }
        | Present::Limited(_)
        | Present::Loads(_)
        | Present::Transfers(_)
        | Present::Lateness { .. } => return,
    };
    report(released);
}
