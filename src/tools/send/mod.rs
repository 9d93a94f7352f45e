//! Sends standard input to a table. A thread reads chunks, which are split into messages here while
//! the library's producer commits earlier messages. All buffers between these stages are bounded,
//! so a slow store applies backpressure to the reader.

mod bad_messages;
mod rejected;
mod sender;
mod stdin;
mod unsent;

use std::path::PathBuf;

use tokio_util::sync::CancellationToken;

use self::sender::{SendError, Sender};
use self::unsent::Unsent;
use super::{STOP_GRACE, mark_if_interrupted, parse_key_delimiter, run_with_grace};
use crate::base::exit::{Failure, interrupted};
use crate::base::input::PayloadFormat;
use crate::base::units::grouped;
use crate::console::metrics::MetricsArgs;
use crate::spec::options::{CommitArgs, GroupCommitArgs, WriteArgs};
use crate::spec::workload::UNSTAMPED_PRODUCER;
use s3mq_queue::admin::MakeCheckpoint;
use s3mq_queue::{DataCompression, ErrorKind, ProducerBuilder, Queue, Schema};

/// How input becomes messages.
#[derive(Debug, clap::Args)]
pub(crate) struct SendOptions {
    /// How messages are delimited
    #[arg(long, value_enum, default_value = "lines")]
    format: PayloadFormat,

    /// Take what precedes the first DELIMITER in each message as its key; \t is a tab. In CSV, the
    /// key may be a quoted field
    #[arg(long, short = 'K', value_name = "DELIMITER", value_parser = parse_key_delimiter)]
    key_delimiter: Option<String>,

    /// The column of --schema that holds each row's key
    #[arg(long, value_name = "COLUMN", conflicts_with = "key_delimiter")]
    key: Option<String>,

    /// Add the nullable columns and struct fields that --schema has and the table lacks
    #[arg(long)]
    add_columns: bool,

    /// If a line doesn't fit the table or seems to be no whole message, append it to this file with
    /// its line number and the reason, and go on. When you pipe corrected lines from such a file,
    /// name a new one, or `send` may read what it appends. Broken quotes of `--format csv` still
    /// end `send`
    #[arg(long, value_name = "FILE")]
    rejected: Option<PathBuf>,

    #[command(flatten)]
    commit: CommitArgs,

    #[command(flatten)]
    group_commit: GroupCommitArgs,

    /// Compression of the data files
    #[arg(long, value_enum, default_value = "none")]
    data_compression: DataCompression,

    #[command(flatten)]
    write: WriteArgs,

    #[command(flatten)]
    metrics: MetricsArgs,
}

/// The counts of committed messages, and of input lines that were blank or rejected.
pub(crate) struct SendSummary {
    messages: u64,
    /// How many more messages may be committed, after a failure.
    in_doubt: u64,
    pub(crate) blank_lines: u64,
    /// The number of rejected lines; `None` without `--rejected`.
    rejected_lines: Option<u64>,
}

impl SendSummary {
    /// The number of committed messages, followed by the number of rejected lines.
    pub(crate) fn counts(&self) -> String {
        let mut messages = grouped(self.messages);
        if self.in_doubt > 0 {
            let most = grouped(self.messages + self.in_doubt);
            messages = format!("at least {messages}, at most {most}");
        }
        match self.rejected_lines {
            Some(lines) => format!("{messages}, lines rejected: {}", grouped(lines)),
            None => messages,
        }
    }
}

impl SendOptions {
    /// Refuses options that can't be combined.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        self.group_commit.check(&self.commit)?;
        Ok(())
    }
}

/// Commits all of standard input. If the input is bad or `stop` is cancelled, commits the messages
/// up to that point and then fails. The error includes the number of committed messages, unless the
/// table couldn't be opened or is broken. It also names the file with the rest of a pipe's messages.
pub(crate) async fn send(
    queue: &Queue,
    options: &SendOptions,
    schema: Option<Schema>,
    checkpoints: MakeCheckpoint,
    stop: &CancellationToken,
) -> Result<SendSummary, Failure> {
    // This guard makes the producer's metrics appear on the metrics page from the start. The
    // producer itself isn't opened until the first message.
    let _producer_series = queue.expect_producer();
    options.metrics.serve(queue).map_err(Failure::usage_from)?;

    let builder = producer_builder(queue, options, schema.as_ref(), checkpoints);
    // A refused store must leave the input unread, so that the caller can send it elsewhere.
    let Some(prepared) = stop.run_until_cancelled(builder.prepare()).await else {
        return Err(interrupted());
    };
    let builder = prepared?;

    let mut sender = Sender::new(queue, options, schema, builder, stop);
    let mut unsent = Unsent::new(options);
    let result = run_with_grace(STOP_GRACE, stop, sender.run(&mut unsent)).await;

    let mut has_counts = true;
    let mut failure = match result {
        // A signal may also have killed the process that wrote the input, and the end of the input
        // may have been noticed first. That still counts as an interruption.
        Some(Ok(()) | Err(SendError::Input(_))) if stop.is_cancelled() => interrupted(),
        Some(Ok(())) => return Ok(sender.summary()),
        Some(Err(SendError::Input(failure))) => failure,
        Some(Err(SendError::Queue(error))) => {
            has_counts = sender.has_producer() && error.kind() != ErrorKind::Broken;
            error.into()
        }
        None => Failure::runtime("interrupted, and the store didn't finish in time"),
    };

    let unconfirmed = sender.give_up();
    let in_doubt = unconfirmed.in_doubt;
    if has_counts {
        let summary = SendSummary {
            in_doubt,
            ..sender.summary()
        };
        failure.message += &format!(" (messages committed: {})", summary.counts());
    }
    match sender.save_rest(unconfirmed, unsent).await {
        Ok(None) => {}
        Ok(Some(path)) => {
            failure.message += &format!(
                "; the uncommitted messages that were read are saved in {} (possible duplicates at \
                 its start: {}); send that file, and then any input that follows it",
                path.display(),
                grouped(in_doubt)
            );
        }
        Err(error) => {
            failure.message += &format!(
                "; the uncommitted messages couldn't be saved ({error}), so send them again from \
                 their source"
            );
        }
    }
    Err(mark_if_interrupted(failure, stop))
}

/// Configures the producer as the options say.
fn producer_builder(
    queue: &Queue,
    options: &SendOptions,
    schema: Option<&Schema>,
    checkpoints: MakeCheckpoint,
) -> ProducerBuilder {
    let mut builder = queue
        .producer()
        .id(UNSTAMPED_PRODUCER)
        .commit_interval(options.commit.autocommit_duration_ms.as_duration())
        .add_columns(options.add_columns)
        .compression(options.data_compression)
        .append_to_existing(options.write.append_to_existing)
        .checkpoints_by(checkpoints);
    if let Some(group_commit) = options.group_commit.given() {
        builder = builder.group_commit(group_commit);
    }
    if options.key_delimiter.is_some() {
        builder = builder.keys(true);
    }
    if let Some(schema) = schema {
        builder = builder.schema(schema.clone());
    }
    if let Some(column) = &options.key {
        builder = builder.key(column);
    }
    builder
}
