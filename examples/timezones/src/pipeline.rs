//! Follows the tables of both sources, and writes their events to one table, converted to UTC and
//! sorted by time.

use std::iter::zip;
use std::time::Duration;

use s3mq_queue::{MessageBatch, Queue, QueueConsumer, StartAt, TransactionalProducer};
use serde_json::json;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::{AnyError, Args};
use crate::columns::{OF_REJECTED, OF_UTC, strings};
use crate::event::{Event, Source, to_utc};
use crate::merge::{Checkpoint, InputCheckpoint, Merge, Offset};
use crate::stages::{Stage, commit_us, now_us};
use crate::tables::{self, REJECTED, UTC, numeric_id};

/// The Delta transaction identifiers under which the output table stores the merge's checkpoint,
/// one for each field.
const CHECKPOINT: [&str; 7] = [
    "timezones/emitted-until-ms",
    "timezones/new-york/replay-from",
    "timezones/new-york/version",
    "timezones/new-york/message",
    "timezones/paris/replay-from",
    "timezones/paris/version",
    "timezones/paris/message",
];
/// The transaction identifiers of the table of rejected events: how far the messages of each source
/// were checked.
const CHECKED_UNTIL: [&str; 4] = [
    "timezones/new-york/version",
    "timezones/new-york/message",
    "timezones/paris/version",
    "timezones/paris/message",
];
/// The transaction identifiers with the id of each source's table, so that a replaced table is
/// detected.
const SOURCE_TABLES: [&str; 2] = ["timezones/first-table", "timezones/second-table"];

/// The maximum number of events in one commit.
const MAX_EVENTS: usize = 200_000;
/// How long a frozen or killed pipeline keeps others from taking over.
const LEASE: Duration = Duration::from_secs(3);

/// Runs until it is told to stop and has emitted all events that the tables have.
pub(crate) async fn run(args: &Args, stop: CancellationToken) -> Result<(), AnyError> {
    Pipeline::open(args).await?.run(args, stop).await
}

struct Pipeline {
    inputs: [Input; 2],
    merge: Merge,
    output: TransactionalProducer,
    rejected: TransactionalProducer,
    /// For each source, the offset up to which rejected events have been committed to `rejected`.
    checked_until: [Offset; 2],
    reading: Stage,
    merging: Stage,
}

struct Input {
    queue: Queue,
    consumer: QueueConsumer,
    /// Where the messages that haven't arrived yet begin.
    unread: StartAt,
    /// When the input's last message arrived.
    last_received: Instant,
    /// Whether the store has confirmed since then that the table has no further messages.
    is_idle: bool,
    /// Whether the pipeline is shutting down, and has read all of this input.
    has_ended: bool,
}

impl Input {
    /// Whether no message has come for `timeout`, and the table has no further messages. Silence
    /// may also be an outage, so a second consumer asks the store.
    async fn check_idle(&mut self, timeout: Duration) -> Result<bool, AnyError> {
        let is_quiet = self.last_received.elapsed() > timeout;
        if !self.is_idle && is_quiet && self.consumer.metrics().lag.is_zero() {
            let mut second = self.queue.consumer().start(self.unread).open().await?;
            second.end_at_latest().await?;
            self.is_idle = tables::next(&mut second).await?.is_none();
        }
        Ok(self.is_idle)
    }
}

impl Pipeline {
    /// Waits for as long as another pipeline works, and then goes on where that pipeline was.
    async fn open(args: &Args) -> Result<Self, AnyError> {
        let queue = tables::open(args, &[], UTC).await?;
        let identifiers = CHECKPOINT.into_iter().chain(SOURCE_TABLES);
        let output = tables::writer(&queue, OF_UTC, identifiers)?
            .lease(LEASE)
            .open()
            .await?;
        let queue = tables::open(args, &[], REJECTED).await?;
        let identifiers = CHECKED_UNTIL.into_iter().chain(SOURCE_TABLES);
        let rejected = tables::writer(&queue, OF_REJECTED, identifiers)?
            .open()
            .await?;

        let mut checkpoint = None;
        if output.progress(CHECKPOINT[0])?.is_some() {
            checkpoint = Some(checkpoint_of(tables::saved(&output, CHECKPOINT)?));
        }
        let input = async |number: usize| {
            let queue = tables::open(args, &[], Source::ALL[number].name()).await?;
            let version = checkpoint.map(|checkpoint| checkpoint.inputs[number].replay_from);
            let identifier = SOURCE_TABLES[number];
            let saved_table = output
                .progress(identifier)?
                .or(rejected.progress(identifier)?);
            Ok::<_, AnyError>(Input {
                consumer: tables::resume(args, &queue, version, saved_table).await?,
                queue,
                unread: version.map_or(StartAt::Earliest, StartAt::Version),
                last_received: Instant::now(),
                is_idle: false,
                has_ended: false,
            })
        };
        let [version, message, others @ ..] = tables::saved(&rejected, CHECKED_UNTIL)?;
        Ok(Self {
            inputs: [input(0).await?, input(1).await?],
            merge: Merge::new(checkpoint.unwrap_or_default(), args.allowed_lateness),
            output,
            rejected,
            checked_until: [offset_of([version, message]), offset_of(others)],
            reading: Stage::new("source to pipeline", args)?,
            merging: Stage::new("in the pipeline", args)?,
        })
    }

    async fn run(mut self, args: &Args, stop: CancellationToken) -> Result<(), AnyError> {
        let commit_interval = Duration::from_millis(args.commit_interval_ms);
        let idle_timeout = Duration::from_millis(args.idle_timeout_ms).max(3 * commit_interval);
        let mut ticks = interval(commit_interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut is_stopping = false;
        while self.inputs.iter().any(|input| !input.has_ended) {
            let may_read =
                [0, 1].map(|input| !self.inputs[input].has_ended && self.merge.should_read(input));
            let [first, second] = &mut self.inputs;
            let (input, received) = tokio::select! {
                received = tables::next(&mut first.consumer), if may_read[0] => (0, received?),
                received = tables::next(&mut second.consumer), if may_read[1] => (1, received?),
                _ = ticks.tick() => {
                    for (number, input) in self.inputs.iter_mut().enumerate() {
                        if may_read[number] && input.check_idle(idle_timeout).await? {
                            self.merge.set_idle(number);
                        }
                    }
                    while self.commit().await? {}
                    continue;
                }
                () = stop.cancelled(), if !is_stopping => {
                    is_stopping = true;
                    for input in &mut self.inputs {
                        input.consumer.end_at_latest().await?;
                    }
                    continue;
                }
            };
            match received {
                Some(batch) => self.take(input, &batch)?,
                None => {
                    self.inputs[input].has_ended = true;
                    self.merge.set_idle(input);
                }
            }
            if self.merge.is_full() {
                self.commit().await?;
            }
        }
        while self.commit().await? {}
        if self.merge.late > 0 {
            eprintln!(
                "{} events came too late to be put in order",
                self.merge.late
            );
        }
        self.output.close().await?;
        self.reading.print()?;
        self.merging.print()
    }

    fn take(&mut self, input: usize, batch: &MessageBatch) -> Result<(), AnyError> {
        self.inputs[input].unread = StartAt::Version(batch.position().version + 1);
        self.inputs[input].last_received = Instant::now();
        self.inputs[input].is_idle = false;
        let source = Source::ALL[input];
        let now_us = now_us();
        // Validate events against the commit time in the log, not the current time, so that a
        // replay rejects the same events.
        let sent_ms = commit_us(batch).map(|us| us / 1_000);
        let dates = strings(batch, "date")?;
        let messages = strings(batch, "message")?;
        for (date, message) in dates.iter().zip(&messages) {
            let offset = self.merge.next_offset(input, batch.position().version);
            let event = to_utc(date, message, source.time_zone())
                .and_then(|event| event.not_after(sent_ms));
            match &event {
                Ok(event) => self.reading.record(event.timestamp * 1_000, now_us),
                Err(reason) if offset >= self.checked_until[input] => {
                    let rejected = json!({
                        "source": source.name(),
                        "date": date,
                        "message": message,
                        "reason": reason,
                    });
                    self.rejected.send(rejected.to_string())?;
                }
                Err(_) => {}
            }
            self.merge.take(input, offset, event.ok(), now_us);
        }
        Ok(())
    }

    /// Commits one batch of the events up to the watermark. Returns whether the batch was full, in
    /// which case more events may be ready.
    async fn commit(&mut self) -> Result<bool, AnyError> {
        let events = self.merge.emit(MAX_EVENTS);
        let checkpoint = self.merge.checkpoint();
        let source_tables = self.source_tables();
        // Commit the rejected events before the checkpoint moves past them. Otherwise a crash
        // between the two commits would lose them.
        if self.rejected.pending_messages() > 0 {
            for (checked_until, input) in self.checked_until.iter_mut().zip(checkpoint.inputs) {
                // During a replay, `read_until` may be behind the saved offset, which must not move
                // back.
                *checked_until = input.read_until.max(*checked_until);
            }
            let [first, second] = self.checked_until.map(txns_of);
            let txns = [first[0], first[1], second[0], second[1]];
            let progress = zip(CHECKED_UNTIL, txns).chain(source_tables.clone());
            self.rejected.commit(progress).await?;
        }

        let count = events.len();
        if count == 0 {
            return Ok(false);
        }
        let now_us = now_us();
        for waiting in events {
            self.merging.record(waiting.received_us, now_us);
            self.output
                .send(serde_json::to_vec(&Event::from(waiting))?)?;
        }
        let progress = zip(CHECKPOINT, txns_of_checkpoint(checkpoint)).chain(source_tables);
        self.output.commit(progress).await?;
        Ok(count >= MAX_EVENTS)
    }

    /// The values of [`SOURCE_TABLES`], for the tables that exist.
    fn source_tables(&self) -> Vec<(&'static str, i64)> {
        let mut values = Vec::new();
        for (identifier, input) in zip(SOURCE_TABLES, &self.inputs) {
            if let Some(table_id) = input.consumer.table_id() {
                values.push((identifier, numeric_id(table_id)));
            }
        }
        values
    }
}

fn txns_of(offset: Offset) -> [i64; 2] {
    [offset.version as i64, offset.message as i64]
}

fn offset_of([version, message]: [i64; 2]) -> Offset {
    Offset {
        version: version as u64,
        message: message as u64,
    }
}

fn txns_of_checkpoint(checkpoint: Checkpoint) -> [i64; 7] {
    let [first, second] = checkpoint.inputs.map(|input| {
        let [version, message] = txns_of(input.read_until);
        [input.replay_from as i64, version, message]
    });
    [
        checkpoint.emitted_until_ms,
        first[0],
        first[1],
        first[2],
        second[0],
        second[1],
        second[2],
    ]
}

fn checkpoint_of(txns: [i64; 7]) -> Checkpoint {
    let input = |first: usize| InputCheckpoint {
        replay_from: txns[first] as u64,
        read_until: offset_of([txns[first + 1], txns[first + 2]]),
    };
    Checkpoint {
        emitted_until_ms: txns[0],
        inputs: [input(1), input(4)],
    }
}
