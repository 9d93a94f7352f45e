//! The loop of `send`: takes a chunk of input, splits it into messages, and sends or rejects them.

use std::borrow::Cow;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use bytes::Bytes;
use futures::future::OptionFuture;
use tokio_util::sync::CancellationToken;

use super::bad_messages::{BadMessage, InputMessage, check_row, find_bad_rows, send_until_refused};
use super::rejected::{RejectedFile, Rejection};
use super::stdin::Input;
use super::unsent::{ChunkMessages, Unsent};
use super::{SendOptions, SendSummary};
use crate::base::exit::{Failure, interrupted};
use crate::base::input::{
    LineDoubt, MAX_MESSAGE_BYTES, PayloadFormat, Splitter, split_quoted_field,
};
use crate::console::terminal::eprint_warning;
use s3mq_queue::admin::Unconfirmed;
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
    /// `None` until the input is read.
    input: Option<Input>,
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
            input: None,
            splitter,
            queue,
            schema,
            builder,
            producer: None,
            rejected: None,
            doubts: Vec::new(),
        }
    }

    /// Sends the input and closes the producer. After a failure, or if the call is cancelled,
    /// `unsent` has the messages that were split off but not sent.
    pub(super) async fn run(&mut self, unsent: &mut Unsent<'_>) -> Result<(), SendError> {
        if self.options.format == PayloadFormat::Csv && self.has_typed_rows().await? {
            return Err(SendError::Input(Failure::usage(
                "--format csv can't be sent to a queue of typed rows; convert each row to a line \
                 of JSON, or send to a queue without a schema",
            )));
        }
        self.open_rejected_file().await?;

        let result = self.send_input(unsent).await;
        if let Some(input) = &mut self.input {
            input.stop();
        }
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
            in_doubt: 0,
            blank_lines: self.splitter.blank_lines(),
            rejected_lines: self.rejected.as_ref().map(|file| file.lines),
        }
    }

    /// Ends the producer after a failure, and returns the messages that it hasn't confirmed.
    pub(super) fn give_up(&self) -> Unconfirmed {
        let producer = self.producer.as_ref();
        producer.map(QueueProducer::give_up).unwrap_or_default()
    }

    /// Saves all whole messages that were taken from a pipe and aren't known to be committed.
    /// Returns their file, if there are any.
    pub(super) async fn save_rest(
        self,
        unconfirmed: Unconfirmed,
        mut unsent: Unsent<'_>,
    ) -> io::Result<Option<PathBuf>> {
        let Some(mut input) = self.input.filter(|input| !input.is_file) else {
            return Ok(None);
        };
        let read_ahead = input.drain().await;
        // A signal may have killed the writer in the middle of its last line.
        let has_ended = input.has_ended && !self.stop.is_cancelled();
        unsent
            .bytes
            .extend(self.splitter.into_rest(&read_ahead, has_ended));
        unsent.save(unconfirmed)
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
    async fn send_input(&mut self, unsent: &mut Unsent<'_>) -> Result<(), SendError> {
        let input = Input::start(self.options.format).map_err(SendError::bad_input)?;
        let is_file = input.is_file;
        self.input = Some(input);
        loop {
            let chunk = self.next_chunk().await?;
            if chunk.is_empty() {
                break;
            }
            self.send_chunk(&chunk, unsent).await?;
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
        self.send_chunk(&[], unsent).await?;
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
    async fn next_chunk(&mut self) -> Result<Bytes, SendError> {
        let Some(input) = &mut self.input else {
            return Ok(Bytes::new());
        };
        loop {
            let failure = OptionFuture::from(self.producer.as_ref().map(QueueProducer::failed));
            tokio::select! {
                biased;
                // After a signal, the chunks that were read ahead are still sent.
                () = self.stop.cancelled(), if !input.is_stopped() => input.stop(),
                Some(error) = failure => return Err(SendError::Queue(error)),
                chunk = input.next() => {
                    let Some(chunk) = chunk else {
                        return Err(SendError::Input(interrupted()));
                    };
                    return chunk.map_err(SendError::bad_input);
                }
            }
        }
    }

    /// Sends the messages that end in `chunk`. If splitting fails, the messages before the error
    /// are still sent.
    async fn send_chunk(&mut self, chunk: &[u8], unsent: &mut Unsent<'_>) -> Result<(), SendError> {
        let mut joined = Vec::new();
        let mut messages = Vec::new();
        let mut bad_messages = Vec::new();
        let split_result = self.split(chunk, &mut joined, &mut messages, &mut bad_messages);
        let mut tracked = unsent.track(&messages);
        if let Some(first_row) = self.check_first_row(&messages).await? {
            bad_messages.push(first_row);
        }
        self.send_messages(&mut tracked, bad_messages).await?;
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
        chunk: &mut ChunkMessages<'_, '_>,
        mut bad_messages: Vec<BadMessage>,
    ) -> Result<(), SendError> {
        let saves_rejections = self.rejected.is_some();
        let mut end = chunk.all.len();
        let mut outcome = Ok(());
        loop {
            if let Err(failure) = self.reject(chunk.all, &bad_messages).await {
                end = bad_messages[0].index;
                outcome = Err(SendError::Input(failure));
            } else {
                let rejected =
                    |index: &usize| bad_messages.binary_search_by_key(index, |bad| bad.index);
                chunk.unsent.retain(|index| rejected(index).is_err());
            }
            if chunk.unsent_before(end).is_empty() {
                return outcome;
            }

            let producer = self.producer().await?;
            let Some(refused) = send_until_refused(producer, chunk, end).await? else {
                return outcome;
            };

            let refused_index = refused.index;
            bad_messages = vec![refused];
            if saves_rejections {
                // The chunk's remaining bad rows are found now, so that they are saved with one
                // disk sync instead of one sync each.
                let next = chunk.unsent_before(refused_index + 1).len();
                let later = &chunk.unsent_before(end)[next..];
                bad_messages.extend(find_bad_rows(producer, chunk.all, later).await);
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
