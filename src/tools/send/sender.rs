//! The loop of `send`: takes a chunk of input, splits it into messages, and sends or rejects them.

use std::borrow::Cow;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use s3mq_system::Stream;
use tokio_util::sync::CancellationToken;

use super::bad_messages::{BadMessage, InputMessage, check_row, find_bad_rows, send_until_refused};
use super::rejected::{RejectedFile, Rejection};
use super::stdin::{Chunks, read_chunks};
use super::{SendOptions, SendSummary};
use crate::base::exit::{Failure, interrupted};
use crate::base::input::{
    LineDoubt, MAX_MESSAGE_BYTES, PayloadFormat, Splitter, split_quoted_field,
};
use crate::console::terminal::eprint_warning;
use s3mq_queue::rows::RowBuilder;
use s3mq_queue::{Error, ProducerBuilder, Queue, QueueProducer, Schema};

/// How long to wait for a signal when a pipe ends in the middle of a line. The wait is split into
/// several short sleeps, so that a process which gets no CPU time for a while still notices the
/// signal.
const SIGNAL_WAITS: [Duration; 5] = [Duration::from_millis(50); 5];
/// How long a checkpoint or a round of retention may go on after a signal.
const UPKEEP_GRACE: Duration = Duration::from_secs(1);
const KEY_IS_NO_TEXT: &str = "has a key that is not UTF-8";
const REJECTED_HINT: &str = "--rejected FILE saves such lines and goes on";

/// An error that stops `send` before all of the input is committed.
pub(super) enum SendError {
    /// The input was invalid or interrupted, or the `--rejected` file couldn't be written. The
    /// messages before that point are still committed.
    Input(Failure),
    /// The queue failed, so nothing more can be committed.
    Queue(Error),
}

impl SendError {
    /// The error for input that can't be read or split.
    fn bad_input(error: io::Error) -> Self {
        Self::Input(Failure::usage(format!("standard input: {error}")))
    }
}

impl From<Error> for SendError {
    fn from(error: Error) -> Self {
        Self::Queue(error)
    }
}

pub(super) struct Sender<'a> {
    options: &'a SendOptions,
    stop: &'a CancellationToken,
    splitter: Splitter,
    queue: &'a Queue,
    /// The schema for a new table, until the first row has been checked against it.
    schema: Option<Schema>,
    builder: ProducerBuilder,
    /// The producer is not opened until the first message, so that no table is created if the input
    /// is bad from the start.
    producer: Option<QueueProducer>,
    rejected: Option<RejectedFile>,
    /// The kinds of doubt for which lines were rejected. Each kind gets one warning.
    doubts: Vec<LineDoubt>,
}

impl<'a> Sender<'a> {
    pub(super) fn new(
        queue: &'a Queue,
        options: &'a SendOptions,
        schema: Option<Schema>,
        builder: ProducerBuilder,
        stop: &'a CancellationToken,
    ) -> Self {
        let mut splitter = Splitter::new(options.format, MAX_MESSAGE_BYTES);
        if options.key_delimiter.is_some() {
            splitter.expect_keys();
        }
        Self {
            options,
            stop,
            splitter,
            queue,
            schema,
            builder,
            producer: None,
            rejected: None,
            doubts: Vec::new(),
        }
    }

    /// Sends the input and closes the producer.
    pub(super) async fn run(&mut self) -> Result<(), SendError> {
        if self.options.format == PayloadFormat::Csv && self.has_typed_rows().await? {
            return Err(SendError::Input(Failure::usage(
                "--format csv can't be sent to a queue of typed rows; convert each row to a line \
                 of JSON, or send to a queue without a schema",
            )));
        }
        self.open_rejected_file().await?;

        let result = self.send_input().await;
        let must_close = match &result {
            // Closing opens the producer if necessary, so an empty input creates the table too.
            Ok(()) => true,
            Err(SendError::Input(_)) => self.has_producer(),
            Err(SendError::Queue(_)) => false,
        };
        if must_close {
            self.close_producer().await?;
        }
        result
    }

    /// Counts the messages committed so far, and the lines that were blank or rejected.
    pub(super) fn summary(&self) -> SendSummary {
        let producer = self.producer.as_ref();
        SendSummary {
            messages: producer.map_or(0, QueueProducer::committed_messages),
            blank_lines: self.splitter.blank_lines(),
            rejected_lines: self.rejected.as_ref().map(|file| file.lines),
        }
    }

    pub(super) fn has_producer(&self) -> bool {
        self.producer.is_some()
    }

    /// Whether the queue has a schema, or will get one.
    async fn has_typed_rows(&self) -> Result<bool, Error> {
        Ok(self.schema.is_some() || self.queue.schema().await?.is_some())
    }

    /// Opens the file of `--rejected`, if that option was given.
    async fn open_rejected_file(&mut self) -> Result<(), SendError> {
        let Some(path) = &self.options.rejected else {
            return Ok(());
        };
        let file = RejectedFile::open(path).await.map_err(SendError::Input)?;
        self.rejected = Some(file);
        // Register the counter, so that the metrics show it before the first rejection.
        self.queue.count_rejected(0);

        // With a schema, every row is validated, so a truncated first line can be rejected like any
        // other bad row.
        if self.has_typed_rows().await? {
            self.splitter.allow_cut_first_line();
        }
        Ok(())
    }

    /// Returns the producer, and opens it on first use.
    async fn producer(&mut self) -> Result<&QueueProducer, Error> {
        let producer = match self.producer.take() {
            Some(producer) => producer,
            None => self.builder.clone().open().await?,
        };
        Ok(self.producer.insert(producer))
    }

    /// Waits until all messages are committed. After a signal, a running checkpoint or round of
    /// retention gets only [`UPKEEP_GRACE`] to finish.
    async fn close_producer(&mut self) -> Result<(), Error> {
        let stop = self.stop;
        let producer = self.producer().await?;
        if stop.run_until_cancelled(producer.close()).await.is_none() {
            producer.end_upkeep_within(UPKEEP_GRACE);
        }
        producer.close().await
    }

    /// Sends standard input to its end, chunk by chunk.
    async fn send_input(&mut self) -> Result<(), SendError> {
        let stdin = Stream::input().map_err(SendError::bad_input)?;
        let is_file = stdin.regular_file().is_some();
        let mut chunks = read_chunks(stdin, self.options.format);
        loop {
            let chunk = self.next_chunk(&mut chunks).await?;
            if chunk.is_empty() {
                break;
            }
            self.send_chunk(&chunk).await?;
        }

        // Ctrl-C also kills the process that writes to our pipe, maybe in the middle of a line. We
        // may see the end of the pipe before our own signal arrives. So wait briefly for a signal,
        // to avoid sending half a line as a message.
        if !is_file && self.splitter.is_within_a_record() {
            for wait in SIGNAL_WAITS {
                let sleep = tokio::time::sleep(wait);
                self.stop.run_until_cancelled(sleep).await;
            }
        }
        if self.stop.is_cancelled() {
            return Err(SendError::Input(interrupted()));
        }

        // An empty chunk makes the splitter hand over a last line that has no line feed.
        self.send_chunk(&[]).await?;
        self.refuse_input_of_another_kind()
    }

    /// Fails if lines were rejected and none could be sent, since the input is then of another kind.
    fn refuse_input_of_another_kind(&self) -> Result<(), SendError> {
        let Some(file) = &self.rejected else {
            return Ok(());
        };
        if file.lines == 0 || file.lines < self.splitter.records() {
            return Ok(());
        }
        let cause = match self.doubts.first() {
            Some(doubt) => format!(", and one {doubt}"),
            None => format!("; {} has the reasons", file.path.display()),
        };
        Err(SendError::Input(Failure::usage(format!(
            "standard input: no line could be sent{cause}"
        ))))
    }

    /// Waits for the next chunk, which is empty at the end of the input.
    async fn next_chunk(&self, chunks: &mut Chunks) -> Result<Bytes, SendError> {
        loop {
            tokio::select! {
                biased;
                // After a signal, the chunks that were read ahead are still sent.
                () = self.stop.cancelled(), if !chunks.is_closed() => chunks.close(),
                Some(error) = self.producer_error() => return Err(SendError::Queue(error)),
                chunk = chunks.recv() => {
                    let Some(chunk) = chunk else {
                        return Err(SendError::Input(interrupted()));
                    };
                    return chunk.map_err(SendError::bad_input);
                }
            }
        }
    }

    /// Waits until the producer fails. Returns `None` at once if it isn't open yet.
    async fn producer_error(&self) -> Option<Error> {
        let producer = self.producer.as_ref()?;
        Some(producer.failed().await)
    }

    /// Sends the messages that end in `chunk`. If splitting fails, the messages before the error
    /// are still sent.
    async fn send_chunk(&mut self, chunk: &[u8]) -> Result<(), SendError> {
        let mut joined = Vec::new();
        let mut messages = Vec::new();
        let mut bad_messages = Vec::new();
        let split_result = self.split(chunk, &mut joined, &mut messages, &mut bad_messages);
        if let Some(first_row) = self.check_first_row(&messages).await? {
            bad_messages.push(first_row);
        }
        self.send_messages(&messages, bad_messages).await?;
        split_result.map_err(SendError::bad_input)
    }

    /// Validates the first row of the input against `--schema`, so that `send` can fail before it
    /// creates a table. Returns the row if it is invalid. The check is skipped with `--rejected`,
    /// where an invalid row isn't fatal.
    async fn check_first_row(
        &mut self,
        messages: &[InputMessage<'_>],
    ) -> Result<Option<BadMessage>, Error> {
        if messages.is_empty() || self.rejected.is_some() {
            return Ok(None);
        }
        let Some(schema) = self.schema.take() else {
            return Ok(None);
        };
        let Err(problem) = check_row(&mut RowBuilder::new(&schema), messages[0].data) else {
            return Ok(None);
        };
        // An existing table may have more columns, and its schema takes precedence.
        if self.queue.schema().await?.is_some() {
            return Ok(None);
        }
        Ok(Some(BadMessage::new(0, problem.to_string())))
    }

    /// Sends the messages of a chunk. Rejects `bad_messages`, and any that the producer refuses. If
    /// a bad message can't be saved, sends only the messages before it, and then fails.
    async fn send_messages(
        &mut self,
        messages: &[InputMessage<'_>],
        mut bad_messages: Vec<BadMessage>,
    ) -> Result<(), SendError> {
        let saves_rejections = self.rejected.is_some();
        let mut unsent: Vec<usize> = (0..messages.len()).collect();
        let mut outcome = Ok(());
        loop {
            if let Err(failure) = self.reject(messages, &bad_messages).await {
                unsent.retain(|index| *index < bad_messages[0].index);
                outcome = Err(SendError::Input(failure));
            }
            unsent.retain(|index| {
                bad_messages
                    .binary_search_by_key(index, |bad| bad.index)
                    .is_err()
            });
            if unsent.is_empty() {
                return outcome;
            }

            let producer = self.producer().await?;
            let Some(refused) = send_until_refused(producer, messages, &mut unsent).await? else {
                return outcome;
            };

            let refused_index = refused.index;
            bad_messages = vec![refused];
            if saves_rejections {
                // The chunk's remaining bad rows are found now, so that they are saved with one
                // disk sync instead of one sync each.
                let next = unsent.partition_point(|index| *index <= refused_index);
                bad_messages.extend(find_bad_rows(producer, messages, &unsent[next..]).await);
            }
        }
    }

    /// Saves the bad messages of the current chunk to the `--rejected` file. Without that option,
    /// the first bad message is an error.
    async fn reject(
        &mut self,
        messages: &[InputMessage<'_>],
        bad_messages: &[BadMessage],
    ) -> Result<(), Failure> {
        let Some(first) = bad_messages.first() else {
            return Ok(());
        };
        let place = self.splitter.place(first.index);
        let Some(file) = &mut self.rejected else {
            let reason = &first.reason;
            return Err(Failure::usage(format!(
                "standard input: {place}: {reason}; {REJECTED_HINT}"
            )));
        };

        let mut rejections = Vec::with_capacity(bad_messages.len());
        for bad in bad_messages {
            let line = self.splitter.number(bad.index);
            rejections.push(Rejection::new(line, &bad.reason, messages[bad.index].data));
        }

        let mut must_warn = file.lines == 0;
        let path = file.path.display().to_string();
        if let Err(error) = file.save(&rejections).await {
            return Err(Failure::runtime(format!(
                "cannot save {place} to --rejected {path}: {error}"
            )));
        }
        self.queue.count_rejected(bad_messages.len() as u64);

        for bad in bad_messages {
            // An earlier rejection must not hide that a row may be cut.
            if let Some(doubt) = bad.doubt
                && !self.doubts.contains(&doubt)
            {
                self.doubts.push(doubt);
                must_warn = true;
            }
            if must_warn {
                let place = self.splitter.place(bad.index);
                let reason = &bad.reason;
                eprint_warning(&format!(
                    "standard input: {place}: {reason}; it is saved in {path}, as later ones will be"
                ));
            }
            must_warn = false;
        }
        Ok(())
    }

    /// Splits `chunk` into records, and appends the complete ones to `messages`. With `--rejected`,
    /// a record that is in doubt or has no valid key is appended unchanged, and is also listed in
    /// `bad_messages`.
    fn split<'c>(
        &mut self,
        chunk: &'c [u8],
        joined: &'c mut Vec<u8>,
        messages: &mut Vec<InputMessage<'c>>,
        bad_messages: &mut Vec<BadMessage>,
    ) -> io::Result<()> {
        let key_delimiter = self.options.key_delimiter.as_deref();
        let format = self.options.format;
        self.splitter.feed_borrowed(chunk, joined, |record, doubt| {
            let message = match doubt {
                Some(doubt) => Err(doubt.to_string()),
                None => message_of(record, format, key_delimiter),
            };
            match message {
                Ok(message) => messages.push(message),
                Err(problem) if self.rejected.is_none() => {
                    return Err(format!("{problem}; {REJECTED_HINT}"));
                }
                Err(problem) => {
                    bad_messages.push(BadMessage {
                        index: messages.len(),
                        reason: format!("it {problem}"),
                        doubt,
                    });
                    messages.push(InputMessage {
                        key: None,
                        data: record,
                    });
                }
            }
            Ok(())
        })
    }
}

/// Makes a record a message, with a key if there is a delimiter. An error completes the sentence
/// "line 7 ...".
fn message_of<'a>(
    record: &'a [u8],
    format: PayloadFormat,
    key_delimiter: Option<&str>,
) -> Result<InputMessage<'a>, String> {
    let Some(delimiter) = key_delimiter else {
        return Ok(InputMessage {
            key: None,
            data: record,
        });
    };
    if format == PayloadFormat::Csv
        && let Some((key, rest)) = split_quoted_field(record)
    {
        let data = rest.strip_prefix(delimiter.as_bytes()).ok_or_else(|| {
            format!("has no {delimiter:?} after its first field, which --key-delimiter needs")
        })?;
        let key = String::from_utf8(key).map_err(|_| KEY_IS_NO_TEXT)?;
        return Ok(InputMessage {
            key: Some(Cow::Owned(key)),
            data,
        });
    }

    let mut windows = record.windows(delimiter.len());
    let Some(key_end) = windows.position(|window| window == delimiter.as_bytes()) else {
        return Err(format!(
            "has no {delimiter:?}; with --key-delimiter, every message needs a key"
        ));
    };
    let key = str::from_utf8(&record[..key_end]).map_err(|_| KEY_IS_NO_TEXT)?;
    Ok(InputMessage {
        key: Some(Cow::Borrowed(key)),
        data: &record[key_end + delimiter.len()..],
    })
}
