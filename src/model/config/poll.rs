//! How a consumer polls the log.

use std::time::Duration;

use clap::{Args, ValueEnum};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::CommitArgs;
use crate::model::units::parse_ms;
use s3mq_queue::Poll;

/// When a consumer asks for the next version.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum PollPolicy {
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

/// The commit interval that a consumer assumes for `auto` while commits can't be predicted. While
/// no commits come, it polls at this interval.
const AUTO_EXPECTED: Duration = Duration::from_millis(10);

/// How a consumer polls.
#[derive(Clone, Debug, Args, Serialize, Deserialize, JsonSchema)]
#[command(next_help_heading = "Polling")]
pub struct PollArgs {
    /// How consumers find new versions
    #[arg(long, value_enum, default_value = "auto")]
    pub poll: PollPolicy,

    /// Polling interval of --poll fixed [default: a tenth of --commit-interval, at least 1]
    #[arg(long, value_name = "MS", value_parser = parse_ms)]
    #[serde(skip)]
    pub poll_interval_ms: Option<u64>,
}

impl PollArgs {
    /// Whether consumers use the store's notifications, if it has any.
    pub(crate) fn uses_notifications(&self) -> bool {
        self.poll == PollPolicy::Auto
    }

    pub(crate) fn is_fixed(&self) -> bool {
        self.poll == PollPolicy::Fixed
    }

    /// The polling policy for producers with these commit options. Returns an error if the flags
    /// can't be combined.
    pub(crate) fn policy(&self, commit: &CommitArgs) -> Result<Poll, String> {
        if self.is_fixed() {
            let interval = match self.poll_interval_ms {
                Some(ms) => Duration::from_millis(ms),
                None => (commit.interval() / 10).max(Duration::from_millis(1)),
            };
            return Ok(Poll::Fixed { interval });
        }

        if self.poll_interval_ms.is_some() {
            return Err("--poll-interval-ms goes with --poll fixed".to_owned());
        }
        let expected = if commit.is_auto() {
            AUTO_EXPECTED
        } else {
            commit.interval()
        };
        Ok(Poll::Adaptive { expected })
    }
}
