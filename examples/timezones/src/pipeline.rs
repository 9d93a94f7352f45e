//! Follows the tables of both sources, and writes their events to one table, converted to UTC and
//! sorted by time.

use std::time::Duration;

use s3mq_queue::{Batch, Consumer, Lease, LeaseError, Received, ReceivedBatch, Start};
use serde_json::json;
use tokio::time::{Instant, MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use super::{AnyError, Args};
use crate::columns::{OF_REJECTED, OF_UTC, strings};
use crate::event::{Event, Source, to_utc};
use crate::merge::{Checkpoint, InputCheckpoint, Merge, Offset};
use crate::stages::{Stage, now_us};
use crate::tables::{REJECTED, Tables, TransactionalTable, UTC, Variables, resume};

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

/// The maximum number of events in one commit.
const MAX_EVENTS: usize = 200_000;
/// How long a frozen or killed pipeline keeps others from taking over.
const LEASE: Duration = Duration::from_secs(3);

/// Runs until it is told to stop and has emitted all events that the tables have.
pub(crate) async fn run(args: &Args, stop: CancellationToken) -> Result<(), AnyError> {
    let tables = Tables::connect(args, &Variables::new()).await?;
    // The lease is only an optimization. Without it, the commits of two pipelines would conflict,
    // but each event would still be emitted once.
    let lease = lease(&tables, args).await?;
    let ended = tokio::select! {
        ended = async { Pipeline::open(&tables, args).await?.run(args, stop).await } => ended,
        holder = lease.superseded() => Err(format!("{holder} has taken over").into()),
    };
    lease.release().await;
    ended
}

/// Acquires the pipeline's lease, and waits for as long as another process holds it.
async fn lease(tables: &Tables, args: &Args) -> Result<Lease, LeaseError> {
    // The lease is kept outside the tables' directories, since `s3mq clean` would leave it behind
    // there.
    let key = args.lake_path.join("pipeline.json");
    let holder = format!("process {}", std::process::id());
    loop {
        match Lease::acquire(&tables.store, key.clone(), &holder, LEASE).await {
            Err(LeaseError::Held { .. }) => {}
            acquired => return acquired,
        }
    }
}

struct Pipeline {
    inputs: [Input; 2],
    merge: Merge,
    output: TransactionalTable<7>,
    rejected: TransactionalTable<4>,
    /// For each source, the offset up to which rejected events have been committed to `rejected`.
    checked_until: [Offset; 2],
    /// Rejected events that aren't committed yet.
    to_reject: Batch,
    reading: Stage,
    merging: Stage,
}

struct Input {
    consumer: Consumer,
    /// When the input's last message arrived.
    last_received: Instant,
    /// Whether [`Consumer::ask`] has been called since the last message arrived.
    is_asked: bool,
}

impl Input {
    fn new(consumer: Consumer) -> Self {
        Self {
            consumer,
            last_received: Instant::now(),
            is_asked: false,
        }
    }

    /// If no message has come for `idle_timeout`, asks the consumer to report when it has caught up
    /// with the table. Asks only once for each quiet period.
    fn ask_if_quiet(&mut self, idle_timeout: Duration) {
        if !self.is_asked && self.last_received.elapsed() > idle_timeout {
            self.is_asked = true;
            self.consumer.ask();
        }
    }
}

/// Where an input is read from after a start or a restart.
fn start_of(checkpoint: Option<Checkpoint>, input: usize) -> Start {
    match checkpoint {
        Some(checkpoint) => Start::Version(checkpoint.inputs[input].replay_from),
        None => Start::Earliest,
    }
}

/// During shutdown, an input is drained once its consumer has reported "nothing more" this many
/// times. One report isn't enough, since it may answer an `ask` from before the shutdown.
const REPORTS_TO_DRAIN: u32 = 2;

impl Pipeline {
    async fn open(tables: &Tables, args: &Args) -> Result<Self, AnyError> {
        let mut output = TransactionalTable::open(&tables.table(UTC)?, OF_UTC, CHECKPOINT).await?;
        let mut rejected =
            TransactionalTable::open(&tables.table(REJECTED)?, OF_REJECTED, CHECKED_UNTIL).await?;
        let sources = [
            tables.of_source(Source::ALL[0])?,
            tables.of_source(Source::ALL[1])?,
        ];
        let saved_in_output = output.track_sources(&sources).await?;
        let saved_in_rejected = rejected.track_sources(&sources).await?;
        let checkpoint = output.txns.map(checkpoint_of);
        let input = async |number: usize| {
            let start = start_of(checkpoint, number);
            let saved_table = saved_in_output[number].or(saved_in_rejected[number]);
            let consumer = resume(args, &sources[number], start, saved_table).await;
            consumer.map(Input::new)
        };
        let [version, message, others @ ..] = rejected.txns.unwrap_or_default();
        Ok(Self {
            inputs: [input(0).await?, input(1).await?],
            merge: Merge::new(checkpoint.unwrap_or_default(), args.allowed_lateness),
            to_reject: rejected.batch(),
            output,
            rejected,
            checked_until: [offset_of([version, message]), offset_of(others)],
            reading: Stage::new("source to pipeline", args)?,
            merging: Stage::new("in the pipeline", args)?,
        })
    }

    async fn run(&mut self, args: &Args, stop: CancellationToken) -> Result<(), AnyError> {
        let commit_interval = Duration::from_millis(args.commit_interval_ms);
        let idle_timeout = Duration::from_millis(args.idle_timeout_ms).max(3 * commit_interval);
        let mut ticks = interval(commit_interval);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
        let mut is_stopping = false;
        let mut idle_reports = [0; 2];
        while idle_reports
            .into_iter()
            .any(|count| count < REPORTS_TO_DRAIN)
        {
            let may_read = [0, 1].map(|input| {
                idle_reports[input] < REPORTS_TO_DRAIN && self.merge.should_read(input)
            });
            let [first, second] = &mut self.inputs;
            let (input, received) = tokio::select! {
                received = first.consumer.next_or_nothing(), if may_read[0] => (0, received?),
                received = second.consumer.next_or_nothing(), if may_read[1] => (1, received?),
                _ = ticks.tick() => {
                    for input in &mut self.inputs {
                        input.ask_if_quiet(idle_timeout);
                    }
                    while self.commit().await? {}
                    continue;
                }
                () = stop.cancelled(), if !is_stopping => {
                    is_stopping = true;
                    for input in &self.inputs {
                        input.consumer.ask();
                    }
                    continue;
                }
            };
            match received {
                Some(Received::Batch(batch)) => self.take(input, &batch)?,
                Some(Received::Lost(file)) => return Err(format!("events are lost: {file}").into()),
                Some(Received::End(_)) => {}
                None if is_stopping => {
                    idle_reports[input] += 1;
                    self.merge.set_idle(input);
                    self.inputs[input].consumer.ask();
                }
                // The input is idle if no message has arrived since the consumer was asked.
                None if self.inputs[input].is_asked => self.merge.set_idle(input),
                None => {}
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
        self.reading.print()?;
        self.merging.print()
    }

    fn take(&mut self, input: usize, batch: &ReceivedBatch) -> Result<(), AnyError> {
        self.inputs[input].last_received = Instant::now();
        self.inputs[input].is_asked = false;
        let source = Source::ALL[input];
        let now_us = now_us();
        // Validate events against the commit time in the log, not the current time, so that a
        // replay rejects the same events.
        let sent_ms = batch
            .stamps
            .as_ref()
            .map(|stamps| stamps.commit_sent_us / 1_000);
        let dates = strings(batch, "date")?;
        let messages = strings(batch, "message")?;
        for (date, message) in dates.iter().zip(&messages) {
            let offset = self.merge.next_offset(input, batch.version);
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
                    self.to_reject.try_push(rejected.to_string().as_bytes())?;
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
        if events.is_empty() && self.to_reject.is_empty() {
            return Ok(false);
        }
        let checkpoint = self.merge.checkpoint();
        // Commit the rejected events before the checkpoint moves past them. Otherwise a crash
        // between the two commits would lose them.
        if !self.to_reject.is_empty() {
            for (checked_until, input) in self.checked_until.iter_mut().zip(checkpoint.inputs) {
                // During a replay, `read_until` may be behind the saved offset, which must not move
                // back.
                *checked_until = input.read_until.max(*checked_until);
            }
            let [first, second] = self.checked_until.map(txns_of);
            let txns = [first[0], first[1], second[0], second[1]];
            let batch = std::mem::replace(&mut self.to_reject, self.rejected.batch());
            self.rejected.append(batch, txns).await?;
        }
        let count = events.len();
        let now_us = now_us();
        let mut batch = self.output.batch();
        if count == 0 {
            return Ok(false);
        }
        for waiting in events {
            self.merging.record(waiting.received_us, now_us);
            batch.try_push(&serde_json::to_vec(&Event::from(waiting))?)?;
        }
        self.output
            .append(batch, txns_of_checkpoint(checkpoint))
            .await?;
        Ok(count >= MAX_EVENTS)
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
