//! From standard input to a table. A thread reads chunks, which are split into messages here while
//! the library's producer commits earlier ones. Every queue between them is bounded, so a slow
//! store slows the reading down.

use std::io::{self, Read};
use std::path::PathBuf;
use std::time::Duration;

use s3mq_system::Stream;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::rejected::{RejectedFile, Rejection};
use super::{STOP_GRACE, parse_key_delimiter, within};
use crate::exit::{Exit, Failure, interrupted};
use crate::input::{self, MAX_MESSAGE_BYTES, PayloadFormat, Splitter};
use crate::model::config::{CommitArgs, GroupCommitArgs, WriteArgs};
use crate::model::units::grouped;
use crate::model::workload::UNSTAMPED_PRODUCER;
use crate::output::console::warn;
use crate::output::metrics::MetricsArgs;
use s3mq_queue::command::MakeCheckpoint;
use s3mq_queue::rows::{RowBuilder, RowError};
use s3mq_queue::{
    Batch, DataCompression, Error, ErrorKind, ProducerBuilder, Queue, QueueProducer, Schema,
};

/// The most that is read at a time.
const CHUNK_BYTES: usize = 128 << 10;
/// Chunks that may be read ahead.
const CHUNKS_AHEAD: usize = 8;
/// How long a signal is waited for when a pipe ends within a line. The wait is split into several
/// short ones, so that a process which gets no processor for a while still has its turn at the
/// signal.
const SIGNAL_WAITS: [Duration; 5] = [Duration::from_millis(50); 5];
const REJECTED_HINT: &str = "--rejected FILE saves such lines and goes on";

/// How input becomes messages.
#[derive(Debug, clap::Args)]
pub(crate) struct SendOptions {
    /// How messages are delimited
    #[arg(long, value_enum, default_value = "lines")]
    format: PayloadFormat,

    /// Take what precedes the first DELIMITER in each message as its key; \t is a tab. A table that
    /// `send` creates has the column `key` only with this option
    #[arg(long, short = 'K', value_name = "DELIMITER", value_parser = parse_key_delimiter)]
    key_delimiter: Option<String>,

    /// The column of --schema that holds each row's key
    #[arg(long, value_name = "COLUMN", conflicts_with = "key_delimiter")]
    key: Option<String>,

    /// Add the nullable columns and struct fields that --schema has and the table lacks
    #[arg(long, requires = "schema")]
    add_columns: bool,

    /// If a line doesn't fit the table, append it to this file with its line number and the reason,
    /// and go on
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

/// What became of the input.
pub(crate) struct Sent {
    messages: u64,
    pub(crate) blank_lines: u64,
    /// The number of rejected lines; `None` without `--rejected`.
    rejected_lines: Option<u64>,
}

impl Sent {
    /// The number of committed messages, followed by the number of rejected lines.
    pub(crate) fn counts(&self) -> String {
        let rejected = self
            .rejected_lines
            .map(|lines| format!(", lines rejected: {}", grouped(lines)));
        grouped(self.messages) + &rejected.unwrap_or_default()
    }
}

/// A message that can't be sent: its index in its chunk, and the reason.
type Misfit = (usize, String);

impl SendOptions {
    /// Refuses options that can't be combined.
    pub(crate) fn check(&self) -> Result<(), Failure> {
        if self
            .rejected
            .as_ref()
            .is_some_and(|path| path.as_os_str() == "-")
        {
            return Err(Failure::usage(
                "--rejected can't write to standard output; give it a file's name",
            ));
        }
        self.group_commit
            .check(&self.commit)
            .map_err(Failure::usage)
    }
}

/// Commits all of standard input. After bad input or `stop`, commits the messages before it and
/// fails. Every failure says how many messages are committed.
pub(crate) async fn send(
    queue: &Queue,
    options: &SendOptions,
    schema: Option<Schema>,
    checkpoints: MakeCheckpoint,
    stop: &CancellationToken,
) -> Result<Sent, Failure> {
    let _series = queue.expect_producer();
    options.metrics.serve(queue).map_err(Failure::usage)?;
    let mut builder = queue
        .producer()
        .id(UNSTAMPED_PRODUCER)
        .commit_interval(options.commit.interval())
        .group_commit(options.group_commit.is_on())
        .keys(options.key_delimiter.is_some())
        .add_columns(options.add_columns)
        .compression(options.data_compression)
        .append_to_existing(options.write.append_to_existing)
        .checkpoints_by(checkpoints);
    if let Some(schema) = &schema {
        builder = builder.schema(schema.clone());
    }
    if let Some(column) = &options.key {
        builder = builder.key(column);
    }
    let splitter =
        Splitter::new(options.format, MAX_MESSAGE_BYTES).with_keys(options.key_delimiter.is_some());
    let mut sender = Sender {
        options,
        stop,
        splitter,
        queue,
        schema,
        builder,
        producer: None,
        rejected: None,
    };
    let ended = within(STOP_GRACE, stop, sender.run()).await;
    let messages = sender
        .producer
        .as_ref()
        .map_or(0, QueueProducer::committed_messages);
    let rejected_lines = sender.rejected.as_ref().map(|file| file.lines);
    let sent = Sent {
        messages,
        blank_lines: sender.splitter.blank_lines(),
        rejected_lines,
    };
    let exit = |failure: Failure| {
        if stop.is_cancelled() {
            Failure {
                exit: Exit::Interrupted,
                ..failure
            }
        } else {
            failure
        }
    };
    // A commit that got no answer may have been made.
    let (failure, at_least) = match ended {
        // The signal may have ended the input too, and been noticed later.
        Some(Ok(_)) if stop.is_cancelled() => (interrupted(), ""),
        Some(Ok(Ok(()))) => return Ok(sent),
        Some(Ok(Err(failure))) => (failure, ""),
        Some(Err(error)) if sender.producer.is_none() || error.kind() == ErrorKind::Broken => {
            return Err(exit(error.into()));
        }
        Some(Err(error)) => (error.into(), "at least "),
        None => (
            Failure::runtime("interrupted, and the store didn't finish in time"),
            "at least ",
        ),
    };
    let message = format!(
        "{} (messages committed: {at_least}{})",
        failure.message,
        sent.counts()
    );
    Err(exit(Failure { message, ..failure }))
}

struct Sender<'a> {
    options: &'a SendOptions,
    stop: &'a CancellationToken,
    splitter: Splitter,
    queue: &'a Queue,
    /// The schema for a new table.
    schema: Option<Schema>,
    builder: ProducerBuilder,
    /// The producer is opened only for the first message, so that input which ends `send` at once
    /// leaves no table.
    producer: Option<QueueProducer>,
    rejected: Option<RejectedFile>,
}

impl Sender<'_> {
    /// Sends the input and closes the producer. The inner result says why the input ended early.
    async fn run(&mut self) -> Result<Result<(), Failure>, Error> {
        if let Some(path) = &self.options.rejected {
            match RejectedFile::open(path).await {
                Ok(file) => self.rejected = Some(file),
                Err(failure) => return Ok(Err(failure)),
            }
            self.queue.count_rejected(0);
            // Each row is checked, so a first line that was cut short is only one more to reject.
            if self.schema.is_some() || self.queue.schema().await?.is_some() {
                self.splitter.allow_cut_first_line();
            }
        }
        let input = self.send_input().await?;
        // An empty input creates the table too.
        if input.is_ok() || self.producer.is_some() {
            let (stop, producer) = (self.stop.clone(), self.producer().await?);
            if stop.run_until_cancelled(producer.close()).await.is_none() {
                producer.end_upkeep_within(std::time::Duration::from_secs(1));
            }
            producer.close().await?;
        }
        Ok(input)
    }

    async fn producer(&mut self) -> Result<&QueueProducer, Error> {
        let producer = match self.producer.take() {
            Some(producer) => producer,
            None => self.builder.clone().open().await?,
        };
        Ok(self.producer.insert(producer))
    }

    async fn send_input(&mut self) -> Result<Result<(), Failure>, Error> {
        let refused =
            |error: io::Error| Ok(Err(Failure::usage(format!("standard input: {error}"))));
        let (is_file, mut chunks) = match Stream::input() {
            Ok(stdin) => (
                stdin.regular_file().is_some(),
                read_chunks(stdin, self.options.format),
            ),
            Err(error) => return refused(error),
        };
        loop {
            let chunk = tokio::select! {
                biased;
                // Chunks that were read ahead are still sent.
                () = self.stop.cancelled(), if !chunks.is_closed() => {
                    chunks.close();
                    continue;
                }
                Some(error) = async { Some(self.producer.as_ref()?.failed().await) } => return Err(error),
                chunk = chunks.recv() => match chunk {
                    Some(Ok(chunk)) => chunk,
                    Some(Err(error)) => return refused(error),
                    None => return Ok(Err(interrupted())),
                },
            };
            // Ctrl-C ends the writer of a pipe too, maybe within a line, and its end may be here
            // before the signal.
            if chunk.is_empty() && !is_file && self.splitter.is_within_a_record() {
                for wait in SIGNAL_WAITS {
                    self.stop
                        .run_until_cancelled(tokio::time::sleep(wait))
                        .await;
                }
            }
            if chunk.is_empty() && self.stop.is_cancelled() {
                return Ok(Err(interrupted()));
            }
            let mut messages = Batch::with_capacity(0, chunk.len());
            let mut keyless = Vec::new();
            let split = self.split(&chunk, &mut messages, &mut keyless);
            if let Err(failure) = self.send_messages(&messages, keyless).await? {
                return Ok(Err(failure));
            }
            match split {
                Ok(()) if chunk.is_empty() => return Ok(Ok(())),
                Ok(()) => {}
                Err(error) => return refused(error),
            }
        }
    }

    /// Sends the messages of a chunk, of which `misfits` are known to be bad. If a bad one can't be
    /// saved, sends only the messages before it, and the inner result says why.
    async fn send_messages(
        &mut self,
        messages: &Batch,
        mut misfits: Vec<Misfit>,
    ) -> Result<Result<(), Failure>, Error> {
        // An existing table may have more columns, and its schema takes precedence.
        if let Some(schema) = self
            .schema
            .take_if(|_| !messages.is_empty() && self.rejected.is_none())
            && let Err(problem) = check_row(&mut RowBuilder::new(&schema), messages.message(0))
            && self.queue.schema().await?.is_none()
        {
            misfits.push((0, problem.to_string()));
        }
        let (mut rest, mut outcome) = (Vec::from_iter(0..messages.len()), Ok(()));
        let goes_on = self.rejected.is_some();
        loop {
            if let Err(failure) = self.reject(messages, &misfits).await {
                rest.retain(|index| *index < misfits[0].0);
                outcome = Err(failure);
            }
            rest.retain(|index| {
                misfits
                    .binary_search_by_key(index, |(bad, _)| *bad)
                    .is_err()
            });
            if rest.is_empty() {
                return Ok(outcome);
            }
            let producer = self.producer().await?;
            let Some((bad, reason)) = send_until_refused(producer, messages, &mut rest).await?
            else {
                return Ok(outcome);
            };
            misfits = vec![(bad, reason)];
            if goes_on {
                // Finding all bad rows of the chunk now saves waiting for the disk after each.
                let later = &rest[rest.partition_point(|index| *index <= bad)..];
                misfits.extend(find_misfits(producer, messages, later).await);
            }
        }
    }

    /// Saves these messages of the last chunk to the file of `--rejected`. Fails if that option
    /// wasn't given.
    async fn reject(&mut self, messages: &Batch, misfits: &[Misfit]) -> Result<(), Failure> {
        let Some((first, reason)) = misfits.first() else {
            return Ok(());
        };
        let later = |index| messages.len() - 1 - index;
        let place = self.splitter.place(later(*first));
        let Some(file) = &mut self.rejected else {
            return Err(Failure::usage(format!(
                "standard input: {place}: {reason}; {REJECTED_HINT}"
            )));
        };
        let rejections = Vec::from_iter(misfits.iter().map(|(index, reason)| {
            Rejection::new(
                self.splitter.number(later(*index)),
                reason,
                messages.message(*index),
            )
        }));
        let (is_first, path) = (file.lines == 0, file.path.display().to_string());
        let failed =
            |error| Failure::runtime(format!("cannot save {place} to --rejected {path}: {error}"));
        file.save(&rejections).await.map_err(failed)?;
        self.queue.count_rejected(misfits.len() as u64);
        if is_first {
            warn(&format!(
                "standard input: {place}: {reason}; it is saved in {path}, as later ones will be"
            ));
        }
        Ok(())
    }

    /// Adds the messages that end in `chunk`. With `--rejected`, a message that lacks its key is
    /// added whole, and noted in `keyless`.
    fn split(
        &mut self,
        chunk: &[u8],
        messages: &mut Batch,
        keyless: &mut Vec<Misfit>,
    ) -> io::Result<()> {
        self.splitter.feed(chunk, |record| {
            let Some(delimiter) = &self.options.key_delimiter else {
                messages.push(record);
                return Ok(());
            };
            let (key, message) = match split_key(record, delimiter) {
                Ok(split) => split,
                Err(problem) if self.rejected.is_none() => {
                    return Err(format!("{problem}; {REJECTED_HINT}"));
                }
                Err(problem) => {
                    keyless.push((messages.len(), format!("it {problem}")));
                    ("", record)
                }
            };
            messages.push(message);
            messages.push_key(key);
            Ok(())
        })
    }
}

/// Sends the messages whose indexes are in `rest`. If a row is refused, returns it, and leaves the
/// unsent ones in `rest`.
async fn send_until_refused(
    producer: &QueueProducer,
    messages: &Batch,
    rest: &mut Vec<usize>,
) -> Result<Option<Misfit>, Error> {
    let keyed = |at: usize| (messages.key(rest[at]), messages.message(rest[at]));
    if producer.schema().is_none() {
        return producer
            .send_all((0..rest.len()).map(keyed))
            .await
            .map(|_| None);
    }
    let mut sent = 0;
    while sent < rest.len() {
        let result = producer.send_some((sent..rest.len()).map(keyed)).await;
        match result {
            Ok((count, _)) => sent += count,
            Err(error) => {
                let Some((row, problem)) = error.row().zip(std::error::Error::source(&error))
                else {
                    return Err(error);
                };
                rest.drain(..sent);
                return Ok(Some((rest[row], problem.to_string())));
            }
        }
    }
    Ok(None)
}

/// The rows among `indexes` that the producer would refuse.
async fn find_misfits(
    producer: &QueueProducer,
    messages: &Batch,
    indexes: &[usize],
) -> Vec<Misfit> {
    let Some(schema) = producer.current_schema() else {
        return Vec::new();
    };
    let (mut rows, mut misfits) = (RowBuilder::new(&schema), Vec::new());
    for &index in indexes {
        while let Err(refusal) = check_row(&mut rows, messages.message(index)) {
            let Some(newer) = producer.newer_schema(rows.schema(), &refusal).await else {
                misfits.push((index, refusal.to_string()));
                break;
            };
            rows = RowBuilder::new(&newer);
        }
    }
    misfits
}

fn check_row(rows: &mut RowBuilder, json: &[u8]) -> Result<(), RowError> {
    rows.truncate(0);
    rows.set_room(QueueProducer::MAX_SEND_BYTES);
    rows.push_json(json)
}

fn split_key<'a>(record: &'a [u8], delimiter: &str) -> Result<(&'a str, &'a [u8]), String> {
    let at = record
        .windows(delimiter.len())
        .position(|window| window == delimiter.as_bytes());
    let at = at.ok_or_else(|| {
        format!("has no {delimiter:?}; with --key-delimiter, every message needs a key")
    })?;
    let key = str::from_utf8(&record[..at]).map_err(|_| "has a key that is not UTF-8")?;
    Ok((key, &record[at + delimiter.len()..]))
}

/// The decoded chunks of standard input as they arrive. The last one is empty, or an error.
fn read_chunks(stdin: Stream, format: PayloadFormat) -> mpsc::Receiver<io::Result<Vec<u8>>> {
    let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
    tokio::task::spawn_blocking(move || {
        let read_all = || {
            let (mut source, mut buffer) = (input::decoded(stdin, format)?, vec![0; CHUNK_BYTES]);
            loop {
                let count = source.read(&mut buffer)?;
                if count == 0 || sender.blocking_send(Ok(buffer[..count].to_vec())).is_err() {
                    return Ok(Vec::new());
                }
            }
        };
        let _ = sender.blocking_send(read_all());
    });
    chunks
}
