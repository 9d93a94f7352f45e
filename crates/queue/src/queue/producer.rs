//! The producer of single messages. Callers add to the open batch; a task closes it by the [`Cadence`] and appends it.
//! While the task waits for the store, the next batch fills, and then callers wait.

use std::collections::VecDeque;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use s3mq_clock::{Anchor, Timer, monotonic_ns};
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::sync::{Notify, OwnedMutexGuard, watch};
use tokio::task::{JoinSet, coop, yield_now};

use super::{Error, ErrorKind};
use crate::data::batch::Batch;
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::produce::cadence::Cadence;
use crate::produce::producer::Producer;

/// Keys don't count towards the size of a batch, as in a bench. This bounds their memory.
const MAX_KEY_BYTES: usize = 32 << 20;

/// [`QueueProducer::send_some`] fills a batch in this many parts, so that little of it stays unused.
const PARTS: usize = 16;

/// For how long senders may keep a runtime of one thread from committing.
const YIELD_INTERVAL_NS: u64 = 1_000_000;

/// Sends messages, and commits them in the order in which they were taken. Tasks may share it.
///
/// Call [`close`](QueueProducer::close) at the end. A producer that is dropped commits the rest in the background: errors go
/// unnoticed, and the end of the runtime cuts it off. After a failure of the store, every call returns that error.
#[derive(Debug)]
pub struct QueueProducer(Arc<Shared>);

/// The promise that a message is committed. Await it to learn that, or drop it: [`QueueProducer::flush`] and
/// [`QueueProducer::close`] report every failure too.
///
/// After an error, the message may still have been committed, if the store's answer was lost.
#[derive(Clone, Debug)]
pub struct Confirmation {
    shared: Arc<Shared>,
    /// How many batches must be committed.
    batches: u64,
}

#[derive(Debug)]
pub(super) struct Rules {
    pub interval: Duration,
    pub is_in_group: bool,
    pub max_batch_bytes: usize,
    pub has_keys: bool,
    pub anchor: Anchor,
    pub lake: Lake,
}

#[derive(Debug)]
struct Shared {
    rules: Rules,
    state: Mutex<State>,
    /// Wakes the task.
    changed: Notify,
    /// Callers that wait for room take turns by this.
    line: Arc<tokio::sync::Mutex<()>>,
    /// Wakes the one whose turn it is.
    has_room: Notify,
    /// When a sender has to yield next; `None` if the runtime has other threads.
    yield_at_ns: Option<AtomicU64>,
    /// How many batches are committed.
    committed: watch::Receiver<u64>,
    /// How the task ended.
    outcome: watch::Receiver<Option<Result<(), Error>>>,
}

#[derive(Debug)]
struct State {
    batch: Batch,
    /// The size of its keys.
    key_bytes: usize,
    /// The turn of a caller that has found no room. While it lives, nobody passes it.
    waiting: Weak<OwnedMutexGuard<()>>,
    cadence: Cadence,
    /// Whether the batch is full or flushed, and doesn't wait for the end of its interval.
    is_urgent: bool,
    /// Whether no more messages are taken.
    is_closed: bool,
    /// How many batches were closed.
    closed_batches: u64,
    /// The lengths of the last of them, which aren't known to be committed.
    uncommitted: VecDeque<u64>,
    committed_messages: u64,
}

/// The task's hold on the producer. However the task ends, by a panic or with its runtime too, no more messages are taken.
struct Running(Arc<Shared>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.close();
        self.0.has_room.notify_waiters();
    }
}

impl QueueProducer {
    /// The most bytes of one message, or of those of one call of [`send_all`](Self::send_all).
    pub const MAX_SEND_BYTES: usize = Batch::MAX_BYTES / 2;

    /// `background` ends with the producer.
    pub(super) fn start(producer: Producer, rules: Rules, background: JoinSet<()>) -> Self {
        let (now_ns, interval_ns) = (monotonic_ns(), rules.interval.as_nanos() as u64);
        let passed_ns = match rules.is_in_group {
            true => Cadence::into_shared_interval_ns(&rules.anchor, now_ns, interval_ns),
            false => 0,
        };
        let state = Mutex::new(State {
            batch: Batch::default(),
            key_bytes: 0,
            waiting: Weak::new(),
            cadence: Cadence::new(now_ns.saturating_sub(passed_ns), interval_ns),
            is_urgent: false,
            is_closed: false,
            closed_batches: 0,
            uncommitted: VecDeque::new(),
            committed_messages: 0,
        });
        let ((ended, outcome), committed) = (watch::channel(None), producer.committed());
        let (changed, has_room) = (Notify::new(), Notify::new());
        let has_one_thread = Handle::current().runtime_flavor() == RuntimeFlavor::CurrentThread;
        let (line, yield_at_ns) = (Arc::default(), has_one_thread.then(AtomicU64::default));
        let shared =
            Arc::new(Shared { rules, state, changed, line, has_room, yield_at_ns, committed, outcome });
        let running = Running(shared.clone());
        tokio::spawn(async move {
            let outcome = running.0.append_all(producer).await;
            drop((background, running));
            ended.send_replace(Some(outcome.map_err(Error::from)));
        });
        Self(shared)
    }

    /// Takes a message, and returns before it is committed. It waits only if the store is several batches behind, and then
    /// callers take turns. Cancel safe: a call that is dropped sends nothing.
    pub async fn send(&self, data: impl AsRef<[u8]>) -> Result<Confirmation, Error> {
        self.send_all([(None, data.as_ref())]).await
    }

    /// Like [`send`](Self::send), with a key. A `key_shared` subscription delivers the messages of a key in order.
    pub async fn send_keyed(&self, key: &str, data: impl AsRef<[u8]>) -> Result<Confirmation, Error> {
        self.send_all([(Some(key), data.as_ref())]).await
    }

    /// Like [`send`](Self::send) for several messages, each after its key. They are committed together or not at all.
    pub async fn send_all<'a, Messages>(&self, messages: Messages) -> Result<Confirmation, Error>
    where
        Messages: IntoIterator<Item = (Option<&'a str>, &'a [u8])> + Clone,
    {
        let shared = &self.0;
        let (mut count, mut bytes, mut key_bytes, mut has_keys) = (0, 0, 0, false);
        for (key, data) in messages.clone() {
            count += 1;
            bytes += data.len();
            key_bytes += key.map_or(0, str::len);
            has_keys |= key.is_some();
        }
        if has_keys && !shared.rules.has_keys {
            return Err(Error::no_keys(&shared.rules.lake));
        }
        if bytes + key_bytes > Self::MAX_SEND_BYTES {
            let (bytes, limit) = (bytes + key_bytes, Self::MAX_SEND_BYTES);
            return Err(Error::invalid(format!("{bytes} bytes are more than can be sent at once, {limit}")));
        }
        shared.cooperate().await;
        let mut turn = None;
        'waiting: loop {
            // It gets every notification from its creation on.
            let has_room = shared.has_room.notified();
            'taking: {
                let mut state = shared.state.lock();
                if state.is_closed {
                    break 'waiting;
                }
                if turn.is_none() && state.waiting.strong_count() > 0 {
                    break 'taking;
                }
                if state.batch.is_empty() {
                    state.cadence.start_interval(monotonic_ns());
                    shared.changed.notify_one();
                }
                let fits = state.batch.bytes() + bytes <= shared.rules.max_batch_bytes
                    && state.batch.len() + count <= Cadence::MAX_BATCH_MESSAGES
                    && state.key_bytes + key_bytes <= MAX_KEY_BYTES;
                if fits || state.batch.is_empty() {
                    messages.into_iter().for_each(|(key, data)| state.batch.push_keyed(key, data));
                    state.key_bytes += key_bytes;
                    return Ok(Confirmation { shared: shared.clone(), batches: state.batches() });
                }
                state.is_urgent = true;
                state.waiting = turn.as_ref().map(Arc::downgrade).unwrap_or_default();
                shared.changed.notify_one();
            }
            match turn {
                None => turn = Some(Arc::new(shared.line.clone().lock_owned().await)),
                Some(_) => has_room.await,
            }
        }
        drop(turn);
        Err(self.failed().await)
    }

    /// Like [`send_all`](Self::send_all) for the first of any number of messages, and returns how many it took: at least
    /// one, if there is any. Calling it until none is left keeps to the size of a batch, and so bounds the memory.
    pub async fn send_some<'a, Messages>(&self, messages: Messages) -> Result<(usize, Confirmation), Error>
    where
        Messages: Iterator<Item = (Option<&'a str>, &'a [u8])> + Clone,
    {
        let mut bytes = 0;
        let fit = messages.clone().take(Cadence::MAX_BATCH_MESSAGES / PARTS).take_while(|(key, data)| {
            bytes += data.len() + key.map_or(0, str::len);
            bytes <= self.0.rules.max_batch_bytes / PARTS
        });
        let count = fit.count().max(messages.clone().take(1).count());
        Ok((count, self.send_all(messages.take(count)).await?))
    }

    /// Commits what was sent without waiting for the end of the interval, and returns once it is committed.
    pub async fn flush(&self) -> Result<(), Error> {
        let batches = {
            let mut state = self.0.state.lock();
            state.is_urgent = !state.batch.is_empty();
            state.batches()
        };
        self.0.changed.notify_one();
        self.0.until_committed(batches).await
    }

    /// Commits what was sent and the end of the stream, and checks that the log still has them. Takes no more messages.
    pub async fn close(&self) -> Result<(), Error> {
        self.0.close();
        self.0.outcome().await
    }

    /// Waits until the producer has failed or is closed, and returns the error that [`send`](Self::send) then returns.
    pub async fn failed(&self) -> Error {
        self.0
            .outcome()
            .await
            .err()
            .unwrap_or_else(|| Error::new(ErrorKind::Closed, "the producer is closed"))
    }

    /// How many of the first messages are known to be committed.
    pub fn committed_messages(&self) -> u64 {
        self.0.counted().committed_messages
    }

    /// How many messages were taken and aren't known to be committed.
    pub fn pending_messages(&self) -> u64 {
        let state = self.0.counted();
        state.uncommitted.iter().sum::<u64>() + state.batch.len() as u64
    }
}

impl Drop for QueueProducer {
    fn drop(&mut self) {
        if !self.0.close()
            && let pending @ 1.. = self.pending_messages()
        {
            tracing::warn!(
                "a producer was dropped with {pending} messages that aren't committed; close it first"
            );
        }
    }
}

impl Confirmation {
    /// Whether the message is known to be committed by now.
    pub fn is_committed(&self) -> bool {
        *self.shared.committed.borrow() >= self.batches
    }
}

impl IntoFuture for Confirmation {
    type Output = Result<(), Error>;
    type IntoFuture = Pin<Box<dyn Future<Output = Self::Output> + Send>>;

    fn into_future(self) -> Self::IntoFuture {
        Box::pin(async move { self.shared.until_committed(self.batches).await })
    }
}

impl State {
    /// How many batches there are, with the open one if it has messages.
    fn batches(&self) -> u64 {
        self.closed_batches + u64::from(!self.batch.is_empty())
    }

    /// Closes and returns the batch if it is due. `far_enough` counts earlier batches.
    fn take_due(&mut self, far_enough: u64, max_bytes: usize) -> Option<Batch> {
        let (now_ns, is_held_up) = (monotonic_ns(), far_enough < self.closed_batches);
        let is_due = !self.batch.is_empty()
            && (self.is_urgent
                || self.is_closed
                || now_ns >= self.cadence.boundary_ns() && self.cadence.closes(now_ns, false, is_held_up));
        if !is_due {
            return None;
        }
        (self.key_bytes, self.is_urgent) = (0, false);
        self.closed_batches += 1;
        self.uncommitted.push_back(self.batch.len() as u64);
        let successor = Batch::with_capacity(self.batch.len(), (self.batch.bytes() / 8 * 9).min(max_bytes));
        Some(std::mem::replace(&mut self.batch, successor))
    }
}

impl Shared {
    /// Appends batches until the producer is closed or fails.
    async fn append_all(&self, mut producer: Producer) -> Result<(), CoreError> {
        let far_enough = Cadence::progress(&producer, self.rules.interval, self.rules.is_in_group);
        let (mut timer, mut committed) = (Timer::new(), self.committed.clone());
        let mut has_failed = pin!(async move { while committed.changed().await.is_ok() {} });
        loop {
            let (due, boundary_ns, is_closed) = {
                let mut state = self.counted();
                let due = state.take_due(*far_enough.borrow(), self.rules.max_batch_bytes);
                if due.is_some() && !self.rules.is_in_group && producer.has_collided() {
                    state.cadence.postpone(monotonic_ns());
                }
                (due, (!state.batch.is_empty()).then(|| state.cadence.boundary_ns()), state.is_closed)
            };
            match due {
                Some(batch) => {
                    self.has_room.notify_waiters();
                    producer.append(batch).await?;
                }
                None if is_closed => break,
                None => tokio::select! {
                    biased;
                    () = &mut has_failed => break,
                    () = self.changed.notified() => {}
                    () = timer.until_ns(boundary_ns.unwrap_or_default()), if boundary_ns.is_some() => {}
                },
            }
        }
        producer.finish().await.map(drop)
    }

    /// Lets the producer's tasks run beside a sender that never waits.
    async fn cooperate(&self) {
        coop::consume_budget().await;
        // The budget counts calls, however long the sender computes between them.
        if let Some(yield_at_ns) = &self.yield_at_ns
            && monotonic_ns() >= yield_at_ns.load(Relaxed)
        {
            yield_now().await;
            yield_at_ns.store(monotonic_ns() + YIELD_INTERVAL_NS, Relaxed);
        }
    }

    /// The state, with the messages of all committed batches counted.
    fn counted(&self) -> parking_lot::MutexGuard<'_, State> {
        let committed = *self.committed.borrow();
        let mut state = self.state.lock();
        while state.closed_batches - (state.uncommitted.len() as u64) < committed
            && let Some(messages) = state.uncommitted.pop_front()
        {
            state.committed_messages += messages;
        }
        state
    }

    /// Takes no more messages. Returns whether that was so before.
    fn close(&self) -> bool {
        let was_closed = std::mem::replace(&mut self.state.lock().is_closed, true);
        self.changed.notify_one();
        was_closed
    }

    async fn until_committed(&self, batches: u64) -> Result<(), Error> {
        let is_committed = self.committed.clone().wait_for(|committed| *committed >= batches).await.is_ok();
        if is_committed { Ok(()) } else { self.outcome().await }
    }

    async fn outcome(&self) -> Result<(), Error> {
        let outcome =
            self.outcome.clone().wait_for(Option::is_some).await.ok().and_then(|ended| ended.clone());
        outcome.unwrap_or_else(|| {
            Err(Error::new(ErrorKind::Closed, "the producer has panicked, or its runtime has ended"))
        })
    }
}
