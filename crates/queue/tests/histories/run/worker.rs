//! The consumers of the subscription, and their handlers.

use std::ops::Range;
use std::time::Duration;

use s3mq_queue::{
    CloseReason, Error, ErrorKind, MessageBatch, Queue, QueueSubscription, StartAt,
    SubscriptionBuilder,
};
use s3mq_testkit::bucket::Frozen;
use tokio::time::{Instant, sleep, timeout_at};

use super::{Client, POLL_INTERVAL, World};
use crate::history::{Answer, Ending, Freeze, MILLISECOND, SECOND, Worker};
use crate::record::{Delivery, Id, Life, Moment, NEVER};

pub(crate) const NACK_DELAY: Duration = Duration::from_millis(500);
pub(super) const NAME: &str = "s";
/// How long a worker waits to open the subscription, as a standby has to.
const OPENING_PATIENCE: Duration = Duration::from_secs(15);
/// A wait of this length is recorded as a silence.
const SILENCE: Duration = Duration::from_secs(8);
/// Longer than any backoff, and than the takeover from a killed coordinator.
const DRAIN_PATIENCE: Duration = Duration::from_secs(150);

/// A worker while it runs.
struct Running<'a> {
    world: &'a World,
    worker: Worker,
    /// An index into the record's lives.
    life: usize,
    /// Whether this is the last worker, whose handler never fails.
    is_draining: bool,
    /// The batches that handlers are working on.
    held: Vec<Held>,
}

struct Held {
    batch: MessageBatch,
    answer: Answer,
    /// The row of the message that decides the answer.
    row: usize,
    /// Indexes into the record's deliveries.
    deliveries: Range<usize>,
    until: Instant,
}

pub(super) async fn work(world: &World, round_trip: Duration, worker: Worker) {
    let Err(error) = Running::new(world, worker).live(round_trip).await else {
        return;
    };
    let has_outage = !world.record().outages.is_empty();
    let is_expected = match error.kind() {
        ErrorKind::InUse => true,
        ErrorKind::TakenOver => has_outage,
        _ => has_lost_its_snapshot(world, &error),
    };
    if !is_expected {
        world.fail(format!("a worker fails: {error}"));
    }
}

/// Has a last worker acknowledge all that is left.
pub(super) async fn drain(world: &World, operator: &Queue) {
    let mut drained = drain_once(world).await;
    if let Err(error) = &drained
        && has_lost_its_snapshot(world, error)
    {
        // The failed worker's lease has to run out.
        sleep(5 * SECOND).await;
        let now = world.record().note("the operator seeks to a snapshot");
        world.record().sought_at = Some(now);
        operator.seek(NAME, StartAt::Snapshot).await.unwrap();
        drained = drain_once(world).await;
    }
    if let Err(error) = drained {
        return world.fail(format!("the last worker fails: {error}"));
    }
    let backlog = operator.statistics(NAME).await.map(|stats| stats.backlog);
    if !matches!(backlog, Ok(0)) {
        world.fail(format!("the last worker leaves a backlog of {backlog:?}"));
    }
}

async fn drain_once(world: &World) -> Result<(), Error> {
    let worker = Worker {
        lifetime: DRAIN_PATIENCE,
        max_batch: 100,
        ..Worker::default()
    };
    let mut running = Running::new(world, worker);
    running.is_draining = true;
    running.live(MILLISECOND).await
}

/// Whether the log no longer has the snapshot's version, although its rows may still be in the table.
/// They may be if another client has cleaned the log, or has restored rows.
fn has_lost_its_snapshot(world: &World, error: &Error) -> bool {
    let record = world.record();
    let has_restored = record.messages.values().any(|one| one.is_restored());
    let may_keep_rows = record.foreign_cleanup_at.is_some() || has_restored;
    may_keep_rows && error.to_string().contains("to `snapshot`")
}

impl<'a> Running<'a> {
    fn new(world: &'a World, worker: Worker) -> Self {
        let mut record = world.record();
        let life = record.lives.len();
        let began = record.note(format!("w{life} starts"));
        record.lives.push(Life {
            worker,
            span: began..NEVER,
            stopped_at: NEVER,
            closed: None,
            has_crashed_on_message: false,
            silences: Vec::new(),
            losses: Vec::new(),
        });
        Self {
            world,
            worker,
            life,
            is_draining: false,
            held: Vec::new(),
        }
    }

    async fn live(mut self, round_trip: Duration) -> Result<(), Error> {
        let outcome = self.open_receive_and_end(round_trip).await;
        let ended = match &outcome {
            Ok(()) => self.note("has ended"),
            Err(error) => self.note(&format!("has ended: {error}")),
        };
        self.world.record().lives[self.life].span.end = ended;
        outcome
    }

    async fn open_receive_and_end(&mut self, round_trip: Duration) -> Result<(), Error> {
        let client = self.world.connect(round_trip).await;
        if let Some(freeze) = self.worker.freeze {
            self.schedule_freeze(&client, freeze);
        }
        // Only a kill doesn't wait for the subscription to open.
        let patience = match self.worker.ending {
            Ending::Kill => self.worker.lifetime,
            _ => OPENING_PATIENCE.max(self.worker.lifetime),
        };
        let opening = self.builder(&client.queue).open();
        let Ok(opened) = timeout_at(Instant::now() + patience, opening).await else {
            return Ok(());
        };
        let mut subscription = opened?;

        let ending = self.receive(&mut subscription).await?;
        let stopped = self.note(&format!("ends by {ending:?}"));
        self.world.record().lives[self.life].stopped_at = stopped;
        let reason = match ending {
            Ending::Close(reason) => reason,
            _ => CloseReason::Finished,
        };
        if let Some(closed) = client.end(ending, subscription.close_with(reason)).await {
            closed?;
            self.world.record().lives[self.life].closed = Some(reason);
        }
        Ok(())
    }

    fn schedule_freeze(&self, client: &Client, freeze: Freeze) {
        let begins_at = self.world.record().now() + freeze.begins_after;
        self.world
            .record()
            .outages
            .push(begins_at..begins_at + freeze.length);
        let connection = client.connection.clone();
        let has_ended = client.has_ended.clone();
        tokio::task::spawn_local(async move {
            for (pause, point) in [
                (freeze.begins_after, freeze.point),
                (freeze.length, Frozen::No),
            ] {
                sleep(pause).await;
                if !has_ended.get() {
                    connection.freeze(point);
                }
            }
        });
    }

    fn builder(&self, queue: &Queue) -> SubscriptionBuilder {
        let history = &self.world.history;
        let mut builder = queue
            .subscription(NAME)
            .subscription_type(history.subscription_type)
            .start(history.start)
            // With both options, skipping wins.
            .ignore_removes(true)
            .skip_change_commits(!history.ignores_removes)
            .poll_interval(POLL_INTERVAL)
            .nack_delay(NACK_DELAY);
        if let Some(limit) = self.worker.max_redeliveries {
            builder = builder.max_redeliveries(limit);
        }
        if let Some(longest) = self.worker.max_backoff {
            builder = builder.max_backoff(longest);
        }
        if let Some(timeout) = self.worker.ack_timeout {
            builder = builder.ack_timeout(timeout);
        }
        builder
    }

    /// Receives and answers until the worker has to end. Returns how it ends.
    async fn receive(&mut self, subscription: &mut QueueSubscription) -> Result<Ending, Error> {
        let end = Instant::now() + self.worker.lifetime;
        let mut silent_since = self.note("has opened");
        while Instant::now() < end {
            let next_look = end.min(Instant::now() + SECOND);
            let wake = self
                .held
                .iter()
                .map(|held| held.until)
                .fold(next_look, Instant::min);
            match timeout_at(wake, subscription.receive_batch(self.worker.max_batch)).await {
                Ok(Ok(batch)) => silent_since = self.start_handler(batch),
                Ok(Err(error)) => silent_since = self.record_loss(error)?,
                Err(_) if self.has_drained(subscription).await? => break,
                Err(_) => {}
            }

            let now = self.world.record().now();
            if now - silent_since >= SILENCE {
                let silence = silent_since..now;
                self.world.record().lives[self.life].silences.push(silence);
                silent_since = now;
            }
            if let Some(ending) = self.finish_handlers() {
                return Ok(ending);
            }
        }
        Ok(self.worker.ending)
    }

    async fn has_drained(&self, subscription: &QueueSubscription) -> Result<bool, Error> {
        let latest = self.world.record().latest_version;
        Ok(self.is_draining && subscription.is_acknowledged_through(latest).await?)
    }

    /// Records a reported loss, and returns its moment. Any other error is passed on.
    fn record_loss(&self, error: Error) -> Result<Moment, Error> {
        let Some(loss) = error.loss() else {
            return Err(error);
        };
        self.world.record().lives[self.life].losses.push(loss);
        Ok(self.note(&format!("is told: {error}")))
    }

    /// Records the delivery of a batch, and returns its moment.
    fn start_handler(&mut self, batch: MessageBatch) -> Moment {
        let ids: Vec<Id> = batch.data().map(|data| self.world.identify(data)).collect();
        let (row, answer) = self.first_trouble(&ids).unwrap_or((0, Answer::Ack));
        let redeliveries = batch.redeliveries();
        let at = self.note(&format!(
            "gets {ids:?} with {redeliveries} redeliveries: {answer:?}"
        ));

        let mut record = self.world.record();
        if record.sought_at.is_some() {
            for id in ids {
                record.message(id).is_received_after_seek = true;
            }
            batch.ack();
            return at;
        }
        let first = record.deliveries.len();
        for (index, position) in batch.positions().enumerate() {
            let is_spared = matches!(answer, Answer::NackRow | Answer::BuryRow) && index != row;
            record.message(ids[index]).deliveries.push(first + index);
            record.deliveries.push(Delivery {
                id: ids[index],
                life: self.life,
                at,
                position,
                batch_size: ids.len(),
                redeliveries,
                answer: if is_spared { Answer::Ack } else { answer },
                answered_at: NEVER,
            });
        }

        let handling = match answer {
            Answer::SlowAck(time) | Answer::SlowNack(time) => time,
            _ => Duration::ZERO,
        };
        self.held.push(Held {
            batch,
            answer,
            row,
            deliveries: first..first + ids.len(),
            until: Instant::now() + handling,
        });
        at
    }

    /// The row of the first message that the handler fails on, and how it fails.
    fn first_trouble(&self, ids: &[Id]) -> Option<(usize, Answer)> {
        if self.is_draining {
            return None;
        }
        let record = self.world.record();
        for (row, id) in ids.iter().enumerate() {
            let message = &record.messages[id];
            if let Some(trouble) = message.trouble
                && message.deliveries.len() < trouble.times
            {
                return Some((row, trouble.answer));
            }
        }
        None
    }

    /// Answers the batches whose handlers are done. Returns how the worker ends, if it has to.
    fn finish_handlers(&mut self) -> Option<Ending> {
        let now = Instant::now();
        while let Some(index) = self.held.iter().position(|held| held.until <= now) {
            let answer = self.held[index].answer;
            if answer == Answer::Crash {
                self.world.record().lives[self.life].has_crashed_on_message = true;
                return Some(Ending::Kill);
            }
            self.held.remove(index).answer(self.world);
            if self.worker.ends_on_failure && !answer.acknowledges() {
                return Some(self.worker.ending);
            }
        }
        None
    }

    fn note(&self, event: &str) -> Moment {
        self.world.record().note(format!("w{} {event}", self.life))
    }
}

impl Held {
    fn answer(self, world: &World) {
        let now = world.record().now();
        for delivery in &mut world.record().deliveries[self.deliveries] {
            delivery.answered_at = now;
        }
        match self.answer {
            Answer::Ack | Answer::SlowAck(_) => self.batch.ack(),
            Answer::Nack | Answer::SlowNack(_) => self.batch.nack(),
            Answer::NackAfter(delay) => self.batch.nack_after(delay),
            Answer::NackRow => {
                self.batch.nack_rows([self.row]).unwrap();
                self.batch.ack();
            }
            Answer::BuryRow => {
                self.batch.bury_rows([self.row], "bad").unwrap();
                self.batch.ack();
            }
            Answer::Drop | Answer::Crash => drop(self.batch),
        }
    }
}
