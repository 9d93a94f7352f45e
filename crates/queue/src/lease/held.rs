//! A lease that this process holds: the task that renews it, and the handle to that task.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use futures::future::BoxFuture;
use object_store::UpdateVersion;
use object_store::path::Path;
use s3mq_clock::boottime_ns;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot, watch::Sender};
use tokio::time::{Instant, sleep, sleep_until};

use super::cancelled::spawn_release;
use super::take::Taken;
use super::{DELETER, LeaseObject, LeaseState, RENEWALS, Record, Watch, WriteOutcome};
use crate::error::CoreError;
use crate::storage::{MAX_BACKOFF, Store};

/// The grace period for a closing holder's final writes, after a renewal has failed. It covers the
/// longest retry backoff, and the writes after that backoff.
const LAST_TRY: Duration = Duration::from_secs(2);

impl<T: LeaseState> Taken<T> {
    /// Renews the lease from now on, in a task. The task calls `state` at the interval `every`, and
    /// saves the result if it has changed.
    pub(crate) fn keep(self, every: Duration, state: impl Fn() -> T + Send + 'static) -> Lease {
        let duration = self.record.duration();
        self.keep_for(move || duration, every, state)
    }

    /// Like [`Self::keep`], for a lease whose `duration` changes. A shorter duration is saved like
    /// a change of the state, and a longer one with the next renewal.
    pub(crate) fn keep_for(
        mut self,
        duration: impl Fn() -> Duration + Send + 'static,
        every: Duration,
        state: impl Fn() -> T + Send + 'static,
    ) -> Lease {
        self.guard.held = None;
        tracing::debug!(
            key = %self.object.key,
            generation = self.record.generation,
            after_crash = self.follows_crash,
            "took a lease"
        );
        let ends_ns = AtomicU64::new(self.sent_ns + self.record.duration().as_nanos() as u64);
        let status = Arc::new(LeaseStatus {
            ends_ns,
            has_ended: AtomicBool::new(false),
            over: Sender::new(None),
            failure: Sender::new(None),
            writes: AtomicU64::new(1),
            is_paused: Sender::new(false),
        });
        let generation = self.record.generation;
        let key = self.object.key.clone();
        let (requests, requested) = mpsc::unbounded_channel();
        let renewer = Renewer {
            object: self.object,
            record: self.record,
            version: self.version,
            status: status.clone(),
        };
        s3mq_seam::spawn(renewer.run(duration, every, state, requested));
        Lease {
            key,
            generation,
            status,
            requests,
            is_released_on_drop: false,
        }
    }
}

/// The state of the task that renews a lease. All of the holder's writes go through this task.
struct Renewer<T> {
    object: LeaseObject<T>,
    /// The record of the last successful write. Its `renewal` counts failed writes too.
    record: Record<T>,
    version: UpdateVersion,
    status: Arc<LeaseStatus>,
}

impl<T: LeaseState> Renewer<T> {
    /// Renews the lease until it is given back, abandoned or taken over.
    async fn run(
        mut self,
        duration: impl Fn() -> Duration + Send,
        every: Duration,
        state: impl Fn() -> T + Send,
        mut requested: mpsc::UnboundedReceiver<Request>,
    ) {
        let first_pause = self.record.duration() / RENEWALS;
        let every = every.min(first_pause);
        let mut due = Instant::now() + first_pause;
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
            if *self.status.is_paused.borrow() {
                let mut is_paused = self.status.is_paused.subscribe();
                let _ = is_paused.wait_for(|is_paused| !is_paused).await;
            }
            if self.status.over.borrow().is_some() {
                return;
            }

            // Coalesce all pending requests into one write.
            let mut answers = Vec::new();
            let mut is_released = false;
            while let Some(Request { kind, answer }) = request {
                is_released |= kind != WriteKind::Renewal;
                if let WriteKind::ReleaseWith(report) = kind {
                    self.record.report = report;
                }
                answers.push(answer);
                request = requested.try_recv().ok();
            }
            let mut next = Record {
                renewal: self.record.renewal + 1,
                duration_ms: duration().as_millis() as u64,
                state: state(),
                ..self.record.clone()
            };
            if is_released {
                next.holder = None;
            }
            let is_shorter = next.duration_ms < self.record.duration_ms;
            let is_due = !answers.is_empty() || is_shorter || Instant::now() >= due;
            if !is_due && next.state == self.record.state {
                continue;
            }

            let written = self.write(next).await;
            if is_released && written.is_ok() {
                let key = &self.object.key;
                self.status.end(CoreError::LeaseEnded(key.clone()));
                tracing::debug!(%key, "released a lease");
            }

            let pause = if written.is_ok() {
                self.record.duration() / RENEWALS
            } else {
                // Retry soon: after an outage, a process that finds the lease expired waits only
                // briefly for its renewal.
                every.min(MAX_BACKOFF)
            };
            due = Instant::now() + pause;
            self.status.failure.send_replace(written.clone().err());
            for answer in answers {
                // The caller may have stopped waiting.
                let _ = answer.send(written.clone());
            }
            if is_released || self.status.over.borrow().is_some() {
                return;
            }
        }
    }

    /// Writes the next record. Extends the lease on success, and ends it if it was taken over.
    async fn write(&mut self, next: Record<T>) -> Result<(), CoreError> {
        debug_assert!(
            self.record.holder.is_some(),
            "a released lease is never written again"
        );
        let object = &self.object;
        let status = &self.status;
        let sent_ns = boottime_ns();
        let unanswered = object.store.availability().unanswered();

        // If the lease has expired, check that its object still exists. It may have been deleted,
        // and on some stores the conditional PUT would recreate it.
        let has_run_out = sent_ns >= status.ends_ns.load(SeqCst);
        // Others may go by a shorter duration as soon as the store has it, even if no answer comes.
        let next_end_ns = sent_ns + next.duration().as_nanos() as u64;
        status.ends_ns.fetch_min(next_end_ns, SeqCst);
        let is_gone = has_run_out && matches!(object.read().await, Ok(None));
        let outcome = if is_gone {
            Ok(WriteOutcome::deleted(&self.record))
        } else {
            object.write(&next, self.version.clone()).await
        };

        match outcome {
            Ok(WriteOutcome::Written(version)) => {
                status.renewed(&object.key, sent_ns, next.duration());
                self.record = next;
                self.version = version;
                Ok(())
            }
            Ok(WriteOutcome::Superseded(current)) => {
                let successor = object.describe_successor(&current, unanswered);
                Err(status.taken_over(&object.key, self.record.generation, successor))
            }
            Err(error) => {
                if status.failure.borrow().is_none() {
                    tracing::warn!("a lease could not be renewed: {error}");
                }
                // The failed PUT may still have been applied. Give the next write a higher renewal
                // number, so that the two records can be told apart.
                self.record.renewal = next.renewal;
                Err(error)
            }
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
enum WriteKind {
    /// Saves the state and keeps the lease.
    Renewal,
    /// Saves the state and releases the lease.
    Release,
    /// Like `Release`, and replaces the report.
    ReleaseWith(Value),
}

/// Asks the renewing task to write the object now.
#[derive(Debug)]
struct Request {
    kind: WriteKind,
    answer: oneshot::Sender<Result<(), CoreError>>,
}

/// A lease that a background task keeps renewing. [`Lease::release`] releases it. If it is dropped
/// instead, it expires.
#[derive(Debug)]
pub struct Lease {
    key: Path,
    generation: u64,
    status: Arc<LeaseStatus>,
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
            kind: WriteKind::Release,
            answer,
        };
        if self.requests.send(release).is_ok() {
            spawn_release(answered);
        }
    }
}

/// The state that the renewing task shares with the [`Lease`].
#[derive(Debug)]
struct LeaseStatus {
    /// When the lease runs out, on the boot-time clock.
    ends_ns: AtomicU64,
    /// Mirrors whether `over` is set, so that each delivery can check this without a lock.
    has_ended: AtomicBool,
    /// Why the lease ended.
    over: Sender<Option<CoreError>>,
    /// Why the last write failed, after all its retries.
    failure: Sender<Option<CoreError>>,
    /// How often the object was written.
    writes: AtomicU64,
    /// Whether writes have to wait.
    is_paused: Sender<bool>,
}

impl LeaseStatus {
    /// Extends the lease after a successful write that was sent at `sent_ns`.
    fn renewed(&self, key: &Path, sent_ns: u64, duration: Duration) {
        let ends_ns = sent_ns + duration.as_nanos() as u64;
        let old_end_ns = self.ends_ns.swap(ends_ns, SeqCst);
        self.writes.fetch_add(1, SeqCst);

        // Log a late renewal, since the holder has paused while its lease was expired. Do so only
        // after extending the lease, because slow logging would prolong the pause.
        if let Some(late_ns) = boottime_ns().checked_sub(old_end_ns) {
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
    /// The shortest useful lease. A lease that is shorter than the store's latency expires before
    /// its renewal is answered.
    pub(crate) const MIN_DURATION: Duration = Duration::from_millis(100);

    /// Warns if a lease is too short. The roles of a bench accept any duration.
    pub(crate) fn warn_if_short(given: Duration) {
        let least = Self::MIN_DURATION;
        if given < least {
            tracing::warn!(
                "a lease of {given:?} may run out before it is renewed; give at least {least:?}"
            );
        }
    }

    /// Takes the lease at `key` for `duration`. `holder` describes this process to other processes.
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
            let taken = object
                .take(&mut watch, holder, duration, |_| Ok(()))
                .await?;
            Ok(taken.keep(duration, || ()))
        })
    }

    /// Makes the lease release itself when it is dropped, for work that may be cancelled at any
    /// point.
    pub(crate) fn released_on_drop(mut self) -> Self {
        self.is_released_on_drop = true;
        self
    }

    /// A fencing token, which grows with each holder. Of two processes that believe they hold the
    /// lease, the one with the lower generation is wrong.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Whether the lease is held, as far as this process knows.
    pub fn is_held(&self) -> bool {
        !self.status.has_ended.load(SeqCst) && boottime_ns() < self.status.ends_ns.load(SeqCst)
    }

    /// Why the lease has ended; `None` if it hasn't.
    pub(crate) fn is_over(&self) -> Option<CoreError> {
        self.status.over.borrow().clone()
    }

    /// Why the last write failed, after all its retries; `None` if it didn't.
    pub(crate) fn failure(&self) -> Option<CoreError> {
        self.status.failure.borrow().clone()
    }

    /// Runs the final writes of a closing holder. If a renewal has already exhausted its retries,
    /// the writes time out after [`LAST_TRY`], so that the holder doesn't wait for the same outage
    /// twice.
    pub(crate) async fn last_writes(
        &self,
        writes: impl Future<Output = Result<(), CoreError>>,
    ) -> Result<(), CoreError> {
        tokio::select! {
            biased;
            written = writes => written,
            failure = self.lasting_failure() => Err(failure),
        }
    }

    /// Waits until a write has failed, and returns the error if writes are still failing
    /// [`LAST_TRY`] later.
    async fn lasting_failure(&self) -> CoreError {
        let mut failures = self.status.failure.subscribe();
        loop {
            let _ = failures.wait_for(Option::is_some).await;
            sleep(LAST_TRY).await;
            if let Some(failure) = self.failure() {
                return failure;
            }
        }
    }

    /// How often the object was written.
    pub(crate) fn writes(&self) -> u64 {
        self.status.writes.load(SeqCst)
    }

    /// While this is set, no write begins, so the state isn't saved and the lease may run out.
    pub(crate) fn set_paused(&self, is_paused: bool) {
        self.status.is_paused.send_replace(is_paused);
    }

    /// Saves the state. It is durable when this returns.
    pub(crate) async fn flush(&self) -> Result<(), CoreError> {
        self.write(WriteKind::Renewal).await
    }

    /// Saves the state and releases the lease.
    pub(crate) async fn end(&self) -> Result<(), CoreError> {
        self.write(WriteKind::Release).await
    }

    async fn write(&self, kind: WriteKind) -> Result<(), CoreError> {
        let (answer, answered) = oneshot::channel();
        let _ = self.requests.send(Request { kind, answer });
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

    /// Stops renewing the lease, because the resource that it protects was deleted.
    pub(crate) fn deleted(&self) {
        self.stop(CoreError::Superseded {
            key: self.key.clone(),
            generation: self.generation,
            holder: DELETER.to_owned(),
        });
    }

    /// Ends the lease. If it has ended already, the first reason stays.
    fn stop(&self, why: CoreError) {
        self.status.has_ended.store(true, SeqCst);
        self.status.over.send_if_modified(|over| {
            if over.is_some() {
                return false;
            }
            *over = Some(why);
            true
        });
    }

    /// Waits until another process takes the lease over, and returns that process's `holder`.
    pub async fn superseded(&self) -> String {
        let mut over = self.status.over.subscribe();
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
        // If the write fails, the renewing task logs the error, and the lease runs out.
        let _ = self.end().await;
    }

    /// Like [`Lease::release`], and leaves a report of the finished work in the lease's object.
    pub(crate) async fn release_with(self, report: Value) {
        let _ = self.write(WriteKind::ReleaseWith(report)).await;
    }
}
