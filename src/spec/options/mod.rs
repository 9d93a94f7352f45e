//! The values that flags take, and the groups of flags that need no resolving: the code below `cli`
//! uses them as the user gave them.

mod conflict;
mod consumer;
mod message;
mod poll;
mod run;
mod subscription;

use std::fmt;
use std::path::PathBuf;
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, ValueEnum};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::units::{Seconds, parse_ms, parse_number};
use crate::spec::setting::{Setting, SettingArg};
use s3mq_queue::admin::RetentionOptions;
use s3mq_queue::storage::Prefix;

pub(crate) use conflict::FlagConflict;
pub(crate) use consumer::{ConsumerFiles, FlowArgs, PercentileArgs};
pub(crate) use message::PayloadFileArgs;
pub(crate) use message::{COMPRESSION_WINDOW_BYTES, RecordStats, compresses_too_well};
pub(crate) use message::{FormatArgs, MessageArgs};
pub(crate) use poll::{PollArgs, PollPolicy};
pub(crate) use run::{ArrivalArgs, KeyArgs, ProcessArgs, RetentionArgs, TimelineArgs};
pub(crate) use subscription::{
    KAFKA_ACK_INTERVAL, KAFKA_LEASE, Subscribed, repeatable_subscription,
};
pub(crate) use subscription::{SubscriptionArgs, WorkTime};

/// The upper limit of `--preload-versions`. At 1,700 versions a second, adding this many takes more
/// than an hour and a half.
pub(crate) const MAX_PRELOADED_VERSIONS: u64 = 10_000_000;

/// The longest time for which messages are sent at one rate with `--duration auto`.
pub(crate) const MAX_UNTIL_DECIDED: Seconds = Seconds::whole(600);

/// The most processes that a bench may have in total.
pub(crate) const MAX_PROCESSES: u32 = 10_000;
/// The most processes that a bench may have without workers.
pub(crate) const MAX_LOCAL_PROCESSES: u32 = 64;

/// Where a bench writes.
#[derive(Clone, Debug, Args)]
pub(crate) struct OutputArgs {
    /// Directory for the results. A command that would replace earlier results first moves them to
    /// a folder below `earlier/`
    #[arg(long, value_name = "DIR", default_value = "benchmark-results")]
    pub output_dir: PathBuf,

    /// Also write {rate}.raw.csv: every message's due and received time, in Unix microseconds
    #[arg(long)]
    pub raw_output: bool,

    /// Where in the bucket to put the tables. Each rate's table is at PREFIX/{rate}, which is
    /// emptied before and after the run. A bench deletes only tables of test messages. It refuses
    /// to start if a real queue is at PREFIX/{rate}, or if PREFIX holds an object that s3mq didn't
    /// write
    #[arg(long, value_name = "PREFIX", default_value = "adhoc/s3-messaging")]
    pub prefix: Prefix,

    /// Keep the tables after the run
    #[arg(long)]
    pub keep_data: bool,

    /// Write one line of JSON for each finished rate to standard output, with the columns of
    /// summary.csv, and a last line if a bench chooses among candidates; other output goes to
    /// standard error
    #[arg(long)]
    pub json: bool,
}

impl OutputArgs {
    pub(crate) fn cleanup(&self) -> Cleanup {
        if self.keep_data {
            Cleanup::KeepData
        } else {
            Cleanup::DeleteData
        }
    }
}

/// What a bench does with the messages of a rate after it has measured them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cleanup {
    DeleteData,
    KeepData,
}

/// How long a store is waited for.
#[derive(Clone, Copy, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub struct DeadlineArgs {
    /// Timeout of an attempt that makes no progress; at most 8 s while the store is checked at
    /// startup
    #[arg(long, setting = Setting::RequestTimeoutSeconds)]
    pub request_timeout_seconds: Seconds,

    /// How long to retry a failing request while the store answers other requests; at most 12 s
    /// while the store is checked at startup
    #[arg(long, setting = Setting::RetryTimeoutSeconds)]
    pub retry_timeout_seconds: Seconds,

    /// How long to wait for a store that answers nothing. Meanwhile requests are retried beyond
    /// --retry-timeout-seconds, and other timeouts are suspended
    #[arg(long, setting = Setting::StallTimeoutSeconds)]
    pub stall_timeout_seconds: Seconds,
}

/// The default commit interval, in milliseconds.
pub(crate) const DEFAULT_COMMIT_MS: u64 = 1000;

/// The shortest commit interval, which `auto` uses.
pub(crate) const AUTO_INTERVAL: Duration = s3mq_queue::measure::Cadence::MIN_INTERVAL;

/// How often producers commit.
#[derive(Clone, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub(crate) struct CommitArgs {
    /// How often each producer commits. With `auto`, a batch is committed as soon as the previous
    /// one is, at most once a millisecond. A full batch is committed sooner
    #[arg(long, setting = Setting::CommitInterval, value_name = "MS|auto")]
    pub autocommit_duration_ms: CommitInterval,
}

/// How long messages are collected in a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CommitInterval {
    /// Until the previous batch is committed.
    Auto,
    /// This many milliseconds, or longer if the store takes longer to commit.
    #[serde(untagged)]
    Ms(u64),
}

impl CommitInterval {
    pub(crate) const DEFAULT: Self = Self::Ms(DEFAULT_COMMIT_MS);

    /// The length of the interval; for `auto`, the shortest possible length.
    pub(crate) fn as_duration(self) -> Duration {
        match self {
            Self::Ms(ms) => Duration::from_millis(ms),
            Self::Auto => AUTO_INTERVAL,
        }
    }

    /// The interval in milliseconds; `None` for `auto`.
    pub(crate) fn ms(self) -> Option<u64> {
        match self {
            Self::Ms(ms) => Some(ms),
            Self::Auto => None,
        }
    }

    /// The interval as a user would type it: `100ms`, `2s`, `auto`.
    pub(crate) fn with_unit(self) -> String {
        match self {
            Self::Ms(ms) if ms.is_multiple_of(1_000) => format!("{}s", ms / 1_000),
            Self::Ms(ms) => format!("{ms}ms"),
            Self::Auto => "auto".to_owned(),
        }
    }

    /// Each of the `intervals` once: `auto` first, and then from the shortest to the longest.
    pub(crate) fn sorted(intervals: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut intervals: Vec<_> = intervals.into_iter().collect();
        intervals.sort_by_key(|interval| match interval {
            Self::Auto => 0,
            Self::Ms(ms) => *ms,
        });
        intervals.dedup();
        intervals
    }

    /// Refuses group commit with `auto`, because commits that follow each other at once leave no
    /// time to wait for other producers.
    pub(crate) fn check_group_commit(self) -> Result<(), FlagConflict> {
        match self {
            Self::Ms(_) => Ok(()),
            Self::Auto => Err(FlagConflict::GroupCommitWithAuto),
        }
    }
}

impl FromStr for CommitInterval {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.trim().eq_ignore_ascii_case("auto") {
            return Ok(Self::Auto);
        }
        parse_ms(text)
            .map(Self::Ms)
            .map_err(|error| format!("{error}, or auto"))
    }
}

impl fmt::Display for CommitInterval {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Ms(ms) => ms.fmt(f),
            Self::Auto => f.write_str("auto"),
        }
    }
}

/// Who commits the data files of several producers.
#[derive(Clone, Copy, Debug, Args, Serialize, Deserialize, JsonSchema)]
pub(crate) struct GroupCommitArgs {
    /// Share commits with the table's other producers: once an interval, one of them commits
    /// everyone's data files
    #[arg(
        long,
        setting = Setting::GroupCommit,
        value_name = "BOOL",
        num_args = 0..=1,
        require_equals = true,
        default_missing_value = "true"
    )]
    group_commit: Option<bool>,
}

impl GroupCommitArgs {
    /// The user's choice; `None` if the option wasn't given.
    pub(crate) fn given(self) -> Option<bool> {
        self.group_commit
    }

    /// Whether producers commit together.
    pub(crate) fn is_on(&self) -> bool {
        self.group_commit == Some(true)
    }

    /// Refuses `--group-commit` if it doesn't fit the commit interval.
    pub(crate) fn check(&self, commit: &CommitArgs) -> Result<(), FlagConflict> {
        if self.is_on() {
            commit.autocommit_duration_ms.check_group_commit()?;
        }
        Ok(())
    }
}

/// Which tables are written to.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct WriteArgs {
    /// Also write to a table that s3mq didn't create, or create one in a place that holds other
    /// files. `producer` and `preload` also need it for a queue that isn't one of test messages
    #[arg(long)]
    pub append_to_existing: bool,
}

/// How long a data file is kept by default after it was removed from the table.
pub(crate) const DELETED_FILE_RETENTION: Seconds = Seconds::whole(86_400);

/// Parses how long messages are kept in the table.
pub(crate) fn parse_retention(text: &str) -> Result<Seconds, String> {
    parse_at_least(RetentionOptions::MIN_RETENTION, text)
}

/// Parses how long a data file is kept after it was removed from the table.
pub(crate) fn parse_deleted_file_retention(text: &str) -> Result<Seconds, String> {
    parse_at_least(RetentionOptions::MIN_DELETED_FILE_RETENTION, text)
}

fn parse_at_least(min: Duration, text: &str) -> Result<Seconds, String> {
    let given = text.parse::<Seconds>()?;
    if parse_number(text).is_some() && given.as_duration() < RetentionOptions::MIN_WITHOUT_UNIT {
        return Err(format!(
            "it has no unit; write {given}s for seconds, or {given}d for days"
        ));
    }
    if given.as_f64() < min.as_secs_f64() {
        return Err(format!("must be at least {} s", min.as_secs_f64()));
    }
    Ok(given)
}

/// The values of a group of options when none of them is given.
#[expect(clippy::expect_used, reason = "no input is parsed")]
pub(crate) fn defaults<Group: Args>() -> Group {
    let matches = Group::augment_args(clap::Command::new("")).try_get_matches_from([""]);
    matches
        .and_then(|matches| Group::from_arg_matches(&matches))
        .expect("no option of the group is required")
}

/// The name of a value on the command line.
pub(crate) fn value_name(value: &impl ValueEnum) -> String {
    value
        .to_possible_value()
        .map(|value| value.get_name().to_owned())
        .unwrap_or_default()
}
