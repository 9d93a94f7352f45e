//! A lease that this process holds: the task that renews it, and the handle to that task.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use futures::future::BoxFuture;
use object_store::path::Path;
use s3mq_clock::boottime_ns;
use tokio::sync::{mpsc, oneshot, watch::Sender};
use tokio::time::{Instant, sleep, sleep_until};

use super::cancelled::spawn_release;
use super::{DELETER, LeaseObject, LeaseState, RENEWALS, Record, Taken, Watch, WriteOutcome};
use crate::error::CoreError;
use crate::storage::{MAX_BACKOFF, Store};

/// The extra time for a holder's last writes. It is long enough for a retry that is in its longest
/// pause, and the writes after it.
const LAST_TRY: Duration = Duration::from_secs(2);

impl<T: LeaseState> Taken<T> {
    /// Renews the lease from now on. At each interval `every`, the result of `state` is saved if it
    /// has changed.
    pub(crate) fn keep(mut self, every: Duration, state: impl Fn() -> T + Send + 'static) -> Lease {
        self.guard.held = None;
        tracing::debug!(
            key = %self.object.key,
            generation = self.record.generation,
            after_crash = self.was_left,
            "took a lease"
        );
        let ends_ns = AtomicU64::new(self.sent_ns + self.record.duration().as_nanos() as u64);
        let held = Arc::new(LeaseStatus {
            ends_ns,
            has_ended: AtomicBool::new(false),
            over: Sender::new(None),
            failure: Sender::new(None),
            writes: AtomicU64::new(1),
        });
        let generation = self.record.generation;
        let key = self.object.key.clone();
        let (requests, requested) = mpsc::unbounded_channel();
        tokio::spawn(self.renew(every, state, held.clone(), requested));
        Lease {
            key,
            generation,
            held,
            requests,
            is_released_on_drop: false,
        }
    }

    /// Renews the lease until it is given back, abandoned or taken over.
    async fn renew(
        self,
        every: Duration,
        state: impl Fn() -> T + Send,
        held: Arc<LeaseStatus>,
        mut requested: mpsc::UnboundedReceiver<Request>,
    ) {
        let Self {
            object,
            mut record,
            mut version,
            ..
        } = self;
        let duration = record.duration();
        let every = every.min(duration / RENEWALS);
        let mut due = Instant::now() + duration / RENEWALS;
        loop {
            let mut request = tokio::select! {
                biased;
                request = requested.recv() => match request {
                    Some(request) => Some(request),
                    // The lease was dropped.
                    None => return,
                },
                () = sleep_until(due.min(Instant::now() + every)) => None,
            };
            if held.over.borrow().is_some() {
                return;
            }

            // All requests that are waiting share one write.
            let mut answers = Vec::new();
            let mut is_released = false;
            while let Some(Request { is_release, answer }) = request {
                is_released |= is_release;
                answers.push(answer);
                request = requested.try_recv().ok();
            }
            let next = Record {
                holder: if is_released {
                    None
                } else {
                    record.holder.clone()
                },
                renewal: record.renewal + 1,
                state: state(),
                ..record.clone()
            };
            let is_due = !answers.is_empty() || Instant::now() >= due;
            if !is_due && next.state == record.state {
                continue;
            }
            debug_assert!(
                record.holder.is_some(),
                "a released lease is never written again"
            );

            let sent_ns = boottime_ns();
            let unanswered = object.store.availability().unanswered();
            // Once the lease has run out, the object may have been deleted, and some stores would
            // let the PUT bring it back.
            let is_gone =
                sent_ns >= held.ends_ns.load(SeqCst) && matches!(object.read().await, Ok(None));
            let outcome = if is_gone {
                Ok(WriteOutcome::deleted(&record))
            } else {
                object.write(&next, version.clone()).await
            };
            let written = match outcome {
                Ok(WriteOutcome::Written(new_version)) => {
                    held.log_if_late(&object.key);
                    held.renewed(sent_ns, duration);
                    record = next;
                    version = new_version;
                    if is_released {
                        tracing::debug!(key = %object.key, "released a lease");
                        held.end(CoreError::LeaseEnded(object.key.clone()));
                    }
                    Ok(())
                }
                Ok(WriteOutcome::Superseded(current)) => {
                    let successor = object.successor(&current, unanswered);
                    Err(held.taken_over(&object.key, record.generation, successor))
                }
                Err(error) => {
                    if held.failure.borrow().is_none() {
                        tracing::warn!("{} could not be renewed: {error}", object.key);
                    }
                    // The PUT may have been applied. The next attempt must not take that write for
                    // its own.
                    record.renewal = next.renewal;
                    Err(error)
                }
            };

            let pause = if written.is_ok() {
                duration / RENEWALS
            } else {
                // Retry soon: after an outage, a process that finds the lease expired waits only
                // briefly for its renewal.
                every.min(MAX_BACKOFF)
            };
            due = Instant::now() + pause;
            held.failure.send_replace(written.clone().err());
            for answer in answers {
                // The caller may have stopped waiting.
                let _ = answer.send(written.clone());
            }
            if is_released || held.over.borrow().is_some() {
                return;
            }
        }
    }
}

/// Asks the renewing task to write the object now.
#[derive(Debug)]
struct Request {
    /// Whether the write gives the lease back.
    is_release: bool,
    answer: oneshot::Sender<Result<(), CoreError>>,
}

/// A lease that is renewed. [`Lease::release`] gives it back; if it is dropped, it runs out.
#[derive(Debug)]
pub struct Lease {
    key: Path,
    generation: u64,
    held: Arc<LeaseStatus>,
    requests: mpsc::UnboundedSender<Request>,
    is_released_on_drop: bool,
}

impl Drop for Lease {
    fn drop(&mut self) {
        if !self.is_released_on_drop {
            return;
        }
        let (answer, answered) = oneshot::channel();
        let release = Request {
            is_release: true,
            answer,
        };
        if self.requests.send(release).is_ok() {
            spawn_release(answered);
        }
    }
}

#[derive(Debug)]
struct LeaseStatus {
    /// When the lease runs out, on the boot-time clock.
    ends_ns: AtomicU64,
    /// Whether `over` is set: a copy that each delivery can read without a lock.
    has_ended: AtomicBool,
    /// Why the lease ended.
    over: Sender<Option<CoreError>>,
    /// Why the last write failed, after all its retries.
    failure: Sender<Option<CoreError>>,
    /// How often the object was written.
    writes: AtomicU64,
}

impl LeaseStatus {
    /// Extends the lease after a successful write that was sent at `sent_ns`.
    fn renewed(&self, sent_ns: u64, duration: Duration) {
        let ends_ns = sent_ns + duration.as_nanos() as u64;
        self.ends_ns.store(ends_ns, SeqCst);
        self.writes.fetch_add(1, SeqCst);
    }

    /// Logs a write that succeeded after the lease had run out, since the holder paused meanwhile.
    fn log_if_late(&self, key: &Path) {
        if let Some(late_ns) = boottime_ns().checked_sub(self.ends_ns.load(SeqCst)) {
            tracing::debug!(%key, late_ms = late_ns / 1_000_000, "renewed a lease late");
        }
    }

    fn end(&self, why: CoreError) {
        self.has_ended.store(true, SeqCst);
        self.over.send_replace(Some(why));
    }

    /// Ends the lease because `holder` has taken it over, and returns the error that says so.
    fn taken_over(&self, key: &Path, generation: u64, holder: String) -> CoreError {
        tracing::error!("{key} was taken over by {holder}");
        let lost = CoreError::Superseded {
            key: key.clone(),
            generation,
            holder,
        };
        self.end(lost.clone());
        lost
    }
}

impl Lease {
    /// A lease that is shorter than a request runs out before its renewal is answered.
    pub(crate) const MIN_DURATION: Duration = Duration::from_millis(100);

    /// Warns of a lease that is too short, for the released entry points that accept any duration.
    pub(crate) fn warn_if_short(given: Duration) {
        let least = Self::MIN_DURATION;
        if given < least {
            tracing::warn!(
                "a lease of {given:?} may run out before it is renewed; give at least {least:?}"
            );
        }
    }

    /// Takes the lease at `key` for `duration`; `holder` is shown to others.
    pub(crate) fn take<'a>(
        store: &'a Store,
        key: Path,
        holder: &'a str,
        duration: Duration,
    ) -> BoxFuture<'a, Result<Self, CoreError>> {
        Box::pin(async move {
            Self::warn_if_short(duration);
            let object = LeaseObject::<()>::new(store, key);
            let mut watch = Watch::default();
            let taken = object.take(&mut watch, holder, duration, |_| Ok(()));
            Ok(taken.await?.keep(duration, || ()))
        })
    }

    /// Makes the lease release itself when it is dropped, for work that may be cancelled at any
    /// point.
    pub(crate) fn released_on_drop(mut self) -> Self {
        self.is_released_on_drop = true;
        self
    }

    /// A number that grows with each holder. Of two processes that believe they hold the lease, the
    /// one with the lower generation is wrong.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Whether the lease is held, as far as this process knows.
    pub fn is_held(&self) -> bool {
        !self.held.has_ended.load(SeqCst) && boottime_ns() < self.held.ends_ns.load(SeqCst)
    }

    /// Why the lease has ended; `None` if it hasn't.
    pub(crate) fn is_over(&self) -> Option<CoreError> {
        self.held.over.borrow().clone()
    }

    /// Why the last write failed, after all its retries; `None` if it didn't.
    pub(crate) fn failure(&self) -> Option<CoreError> {
        self.held.failure.borrow().clone()
    }

    /// Runs the last writes of a holder. If renewals have failed already, the store has had its
    /// time, and the writes get [`LAST_TRY`] more.
    pub(crate) async fn last_writes(
        &self,
        writes: impl Future<Output = Result<(), CoreError>>,
    ) -> Result<(), CoreError> {
        let given_up = async {
            loop {
                let _ = self
                    .held
                    .failure
                    .subscribe()
                    .wait_for(Option::is_some)
                    .await;
                sleep(LAST_TRY).await;
                if let Some(failure) = self.failure() {
                    return failure;
                }
            }
        };
        tokio::select! {
            biased;
            written = writes => written,
            failure = given_up => Err(failure),
        }
    }

    /// How often the object was written.
    pub(crate) fn writes(&self) -> u64 {
        self.held.writes.load(SeqCst)
    }

    /// Saves the state. It is durable when this returns.
    pub(crate) async fn flush(&self) -> Result<(), CoreError> {
        self.write(false).await
    }

    /// Saves the state and gives the lease back.
    pub(crate) async fn end(&self) -> Result<(), CoreError> {
        self.write(true).await
    }

    async fn write(&self, is_release: bool) -> Result<(), CoreError> {
        let (answer, answered) = oneshot::channel();
        let _ = self.requests.send(Request { is_release, answer });
        match answered.await {
            Ok(written) => written,
            // The renewing task has ended.
            Err(_) => Err(self
                .is_over()
                .unwrap_or_else(|| CoreError::LeaseEnded(self.key.clone()))),
        }
    }

    /// Stops renewing the lease, so that it runs out as after a crash.
    pub(crate) fn abandon(&self) {
        self.stop(CoreError::LeaseEnded(self.key.clone()));
    }

    /// Stops renewing the lease, because what it protects was deleted.
    pub(crate) fn deleted(&self) {
        self.stop(CoreError::Superseded {
            key: self.key.clone(),
            generation: self.generation,
            holder: DELETER.to_owned(),
        });
    }

    fn stop(&self, why: CoreError) {
        self.held.has_ended.store(true, SeqCst);
        self.held.over.send_if_modified(|over| {
            let is_held = over.is_none();
            over.get_or_insert(why);
            is_held
        });
    }

    /// Waits until another process takes the lease over, and returns that process's `holder`.
    pub async fn superseded(&self) -> String {
        let mut over = self.held.over.subscribe();
        loop {
            if let Some(CoreError::Superseded { holder, .. }) = over.borrow_and_update().clone() {
                return holder;
            }
            if over.changed().await.is_err() {
                // Never happens: `self` has the sender.
                std::future::pending().await
            }
        }
    }

    /// Gives the lease back, unless another process has taken it over. The object stays: an
    /// unconditional DELETE might remove another holder's lease.
    pub async fn release(self) {
        // An error was logged, and the lease runs out.
        let _ = self.end().await;
    }
}
