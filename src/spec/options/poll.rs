//! How a consumer polls the log.

use std::time::Duration;

use clap::{Args, ValueEnum};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{CommitInterval, FlagConflict};
use crate::base::units::parse_ms;
use crate::spec::setting::{Setting, SettingArg};
use s3mq_queue::measure::Poll;

/// When a consumer asks for the next version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PollPolicy {
    /// Learns when commits come and polls when one is due
    Adaptive,
    /// Polls every --poll-interval-ms
    Fixed,
    /// Uses the store's notifications if it has any (MinIO), else `adaptive`
    // Results record the way of polling instead of `auto`, and have a separate field
    // `notifications`.
    #[serde(rename = "adaptive", skip_deserializing)]
    #[schemars(skip)]
    Auto,
}

/// With `--commit-interval auto`, a consumer assumes this interval while it can't predict the
/// commits. It is also the poll interval on an idle table.
const AUTO_EXPECTED: Duration = Duration::from_millis(10);

impl PollPolicy {
    /// How to poll a table whose producers have this commit interval. `fixed_interval_ms` is the
    /// value of `--poll-interval-ms`, if the user gave one.
    pub(crate) fn polling(
        self,
        commit_interval: CommitInterval,
        fixed_interval_ms: Option<u64>,
    ) -> Poll {
        if self == Self::Fixed {
            let interval = match fixed_interval_ms {
                Some(ms) => Duration::from_millis(ms),
                None => (commit_interval.as_duration() / 10).max(Duration::from_millis(1)),
            };
            return Poll::Fixed { interval };
        }

        let expected = match commit_interval {
            CommitInterval::Auto => AUTO_EXPECTED,
            CommitInterval::Ms(ms) => Duration::from_millis(ms),
        };
        Poll::Adaptive { expected }
    }
}

/// How a consumer polls.
#[derive(Clone, Debug, Args)]
pub(crate) struct PollArgs {
    /// How consumers find new versions
    #[arg(long, setting = Setting::Poll, value_enum)]
    pub poll: PollPolicy,

    /// Polling interval of --poll fixed
    #[arg(long, setting = Setting::PollIntervalMs, value_parser = parse_ms)]
    pub poll_interval_ms: Option<u64>,
}

impl PollArgs {
    /// Whether consumers use the store's notifications, if it has any.
    pub(crate) fn uses_notifications(&self) -> bool {
        self.poll == PollPolicy::Auto
    }

    /// How consumers poll while they get no notifications.
    pub(crate) fn policy(&self) -> PollPolicy {
        match self.poll {
            PollPolicy::Auto | PollPolicy::Adaptive => PollPolicy::Adaptive,
            PollPolicy::Fixed => PollPolicy::Fixed,
        }
    }

    pub(crate) fn check(&self) -> Result<(), FlagConflict> {
        if self.poll_interval_ms.is_some() && self.poll != PollPolicy::Fixed {
            return Err(FlagConflict::PollIntervalWithoutFixed);
        }
        Ok(())
    }
}
