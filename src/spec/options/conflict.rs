//! Errors for flags that are valid alone, but conflict with each other.

use super::{MAX_LOCAL_PROCESSES, MAX_PROCESSES};
use crate::base::exit::Failure;
use crate::base::units::Seconds;
use s3mq_queue::{SubscriptionName, SubscriptionType};

/// Flags that can't be combined.
#[derive(Debug, PartialEq, thiserror::Error)]
pub(crate) enum FlagConflict {
    #[error(
        "--producers {producers} and --consumers {consumers}{} are {processes} processes, and a \
         bench takes {MAX_LOCAL_PROCESSES} at most, or {MAX_PROCESSES} with --workers",
        for_each_subscription(*.subscriptions)
    )]
    TooManyProcesses {
        producers: u16,
        consumers: u16,
        subscriptions: usize,
        processes: u64,
    },

    #[error(
        "--subscription {0} is given twice; name each once, and give --consumers for more members"
    )]
    RepeatedSubscription(SubscriptionName),

    #[error(
        "{flag} {count} is for the types shared and key_shared: a subscription of the type \
         {subscription_type} has one handler at a time; give --subscription-type shared or \
         key_shared"
    )]
    TooManyHandlers {
        flag: &'static str,
        count: u16,
        subscription_type: SubscriptionType,
    },

    #[error(
        "--commit-interval auto is for one producer on a table: with several, the quickest would \
         keep the others from committing; give an interval such as 100ms"
    )]
    SharedTableWithAuto,

    #[error("--group-commit needs a commit interval such as 100ms, not --commit-interval auto")]
    GroupCommitWithAuto,

    #[error("--poll-interval-ms goes with --poll fixed")]
    PollIntervalWithoutFixed,

    #[error(
        "--warmup-seconds {warmup_seconds} leaves nothing to measure of --duration \
         {duration_seconds}; shorten the warm-up"
    )]
    WarmupTooLong {
        warmup_seconds: f64,
        duration_seconds: f64,
    },

    #[error("--consumer-pause is for consumers without --subscription")]
    PauseWithSubscription,

    #[error(
        "--consumer-pause {pause} leaves too little time to catch up: the limit is a third of the \
         measured time, which is {max_seconds:.1} s of --duration {duration_seconds}"
    )]
    PauseTooLong {
        pause: Seconds,
        max_seconds: f64,
        duration_seconds: f64,
    },

    #[error(
        "--consumer-pause {0} is longer than --retention keeps messages: the consumer would lose \
         some"
    )]
    PauseOutlastsRetention(Seconds),
}

/// Returns ` for each of N subscriptions` if there are several, and otherwise an empty string.
fn for_each_subscription(subscriptions: usize) -> String {
    if subscriptions > 1 {
        format!(" for each of {subscriptions} subscriptions")
    } else {
        String::new()
    }
}

impl From<FlagConflict> for Failure {
    fn from(conflict: FlagConflict) -> Self {
        Self::usage_from(conflict)
    }
}
