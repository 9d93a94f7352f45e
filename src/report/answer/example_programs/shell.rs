//! The example program as shell commands.

use super::{Message, ROW_FILE, SCHEMA_FILE, Subscription, TABLE};
use crate::spec::info::RunInfo;
use crate::spec::options::{CommitInterval, value_name};
use s3mq_queue::DataCompression;
use s3mq_queue::command::{RetentionOptions, SubscriptionOptions};

/// The commands that send, receive and maintain the table, one on each line.
pub(super) fn commands(
    info: &RunInfo,
    message: &Message,
    subscriptions: &[Subscription],
) -> String {
    let mut table_flags = format!("--lake-path {TABLE}");
    if !info.spec.hedges() {
        table_flags += " --no-hedging";
    }

    let mut lines = vec![send_command(info, message, &table_flags)];
    for Subscription { name, settings } in subscriptions {
        let kind = settings.subscription_type;
        let timing = timing_flags(settings).concat();
        // The name is attached with `=`, because it may begin with a hyphen.
        lines.push(format!(
            "s3mq receive {table_flags} --subscription={name} --subscription-type {kind}{timing}"
        ));
    }
    if subscriptions.is_empty() {
        lines.push(format!("s3mq receive {table_flags}"));
    }
    if let Some(retention) = info.spec.retention() {
        let every = RetentionOptions::pause_for(retention.as_duration()).as_secs_f64();
        lines.push(format!(
            "s3mq maintain {table_flags} --retention {retention}s --every {every}s"
        ));
    }
    lines.join("\n")
}

/// A pipeline that feeds one message to `s3mq send`.
fn send_command(info: &RunInfo, message: &Message, table_flags: &str) -> String {
    let input = match message {
        Message::Bytes { has_key: false } => r"printf 'paid\n'".to_owned(),
        Message::Bytes { has_key: true } => r"printf 'ann\tpaid\n'".to_owned(),
        Message::Row { .. } => format!("cat {ROW_FILE}"),
    };
    let interval = match info.spec.commit_interval() {
        CommitInterval::Ms(ms) => format!("{ms}ms"),
        CommitInterval::Auto => "auto".to_owned(),
    };

    let mut command = format!("{input} | s3mq send {table_flags} --commit-interval {interval}");
    match message {
        Message::Bytes { has_key: false } => {}
        Message::Bytes { has_key: true } => command += r" --key-delimiter '\t'",
        Message::Row { key_column } => {
            command += &format!(" --schema {SCHEMA_FILE}");
            if let Some(column) = key_column {
                let column = shlex::try_quote(column).unwrap_or_default();
                command += &format!(" --key {column}");
            }
        }
    }
    if info.spec.has_group_commit() {
        command += " --group-commit";
    } else if info.spec.group_commit_pays() {
        command += " --group-commit=false";
    }
    let compression = info.spec.topic.compression;
    if compression != DataCompression::None {
        command += &format!(" --data-compression {}", value_name(&compression));
    }
    command
}

/// The flags of `s3mq receive` for the times that differ from their defaults.
pub(super) fn timing_flags(settings: &SubscriptionOptions) -> Vec<String> {
    let defaults = SubscriptionOptions::default();
    let mut flags = Vec::new();
    if settings.lease != defaults.lease {
        flags.push(format!(" --lease-seconds {}", settings.lease.as_secs_f64()));
    }
    let ack_interval_ms = settings.ack_interval.as_millis();
    if ack_interval_ms != defaults.ack_interval.as_millis() {
        flags.push(format!(" --ack-interval-ms {ack_interval_ms}"));
    }
    flags
}
