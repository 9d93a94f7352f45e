//! The example program as shell commands.

use super::{Message, ROW_FILE, SCHEMA_FILE, TABLE, given_group_commit};
use crate::spec::TableSpec;
use crate::spec::info::RunInfo;
use crate::spec::options::{CommitInterval, Subscribed, value_name};
use s3mq_queue::DataCompression;
use s3mq_queue::admin::RetentionOptions;

/// The commands that send, receive and maintain the table, one on each line.
pub(super) fn commands(info: &RunInfo, table: &TableSpec, message: &Message) -> String {
    let mut table_flags = format!("--lake-path {TABLE}");
    if !info.spec.hedges() {
        table_flags += " --no-hedging";
    }

    let subscriptions = info.spec.subscribed();
    let mut lines = vec![send_command(info, table, message, &table_flags)];
    for settings in &subscriptions {
        let name = &settings.name;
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
fn send_command(info: &RunInfo, table: &TableSpec, message: &Message, table_flags: &str) -> String {
    let input = match message {
        Message::Bytes { has_key: false } => r"printf 'paid\n'".to_owned(),
        Message::Bytes { has_key: true } => r"printf 'ann\tpaid\n'".to_owned(),
        Message::Row { .. } => format!("cat {ROW_FILE}"),
    };
    let interval = match table.commit_interval {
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
    match given_group_commit(&info.spec) {
        Some(true) => command += " --group-commit",
        Some(false) => command += " --group-commit=false",
        None => {}
    }
    let compression = info.spec.topic.compression;
    if compression != DataCompression::None {
        command += &format!(" --data-compression {}", value_name(&compression));
    }
    command
}

/// The flags of `s3mq receive` for the times that differ from their defaults.
pub(super) fn timing_flags(settings: &Subscribed) -> Vec<String> {
    let defaults = settings.with_defaults();
    let mut flags = Vec::new();
    if let Some(lease) = settings.lease {
        flags.push(format!(" --lease-seconds {}", lease.as_secs_f64()));
    }
    let ack_interval_ms = settings.ack_interval.as_millis();
    if ack_interval_ms != defaults.ack_interval.as_millis() {
        flags.push(format!(" --ack-interval-ms {ack_interval_ms}"));
    }
    flags
}
