//! Leases: an object says who may do something, and its holder renews it.
//!
//! It is taken, renewed, taken over and given back by conditional PUTs only. The clocks of two hosts are never compared:
//! the holder counts from before it sent the last successful renewal, on a clock that goes on while the machine sleeps;
//! whoever waits counts for how long the object has stayed the same. A frozen process may still believe that it holds a
//! lease that another has taken over. So the lease alone decides nothing that must happen once. That is decided by the
//! commit that it is about, by its generation, or by the state in its own object, which only the holder can write.

mod watch;

use std::marker::PhantomData;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use object_store::path::Path;
use object_store::{Error, ObjectStoreExt, PutMode, PutOptions, PutPayload, UpdateVersion};
use s3mq_clock::boottime_ns;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::sync::{mpsc, oneshot, watch::Sender};
use tokio::time::{Instant, sleep};
use uuid::Uuid;

use crate::random;
use crate::storage::{Hedge, StorageError, Store};

pub(super) use watch::Watch;

/// A lease is renewed this many times in its duration.
pub(super) const RENEWALS: u32 = 3;
/// How often a waiting process reads a lease in its duration.
const LOOKS: u32 = 30;
/// PUTs until it is clear that the store ignores conditions, or refuses all of them.
const MAX_TRIES: u32 = 5;

/// Long enough for a retry that is in its longest pause, and the writes after it.
const LAST_TRY: Duration = Duration::from_secs(2);

const DELETER: &str = "a process that deleted it";

/// Why a lease can't be taken, or was lost.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LeaseError {
    /// Another process holds it, and renews it.
    #[error("{key} is held by {holder}")]
    Held {
        /// The lease's object.
        key: Path,
        /// The holder, in its own words.
        holder: String,
    },
    /// Another process has taken it over. The previous holder must stop.
    #[error("{key} was taken over by {holder}, after generation {generation}")]
    Superseded {
        /// The lease's object.
        key: Path,
        /// The generation that was taken over.
        generation: u64,
        /// The new holder, in its own words.
        holder: String,
    },
    /// Another program's object has the key of the lease.
    #[error("an object is at {0} that s3mq didn't write")]
    Foreign(Path),
    /// It was given back or abandoned.
    #[error("the lease {0} has ended")]
    Ended(Path),
    /// The store ignores `If-Match`.
    #[error("the store doesn't keep to the condition of a PUT of {0} (`If-Match` and the ETag that it gave)")]
    NoConditions(Path),
    /// The store failed.
    #[error("{key}: {detail}")]
    Store {
        /// The lease's object.
        key: Path,
        /// The error.
        detail: String,
    },
}

/// State that the holder saves in the lease's object.
pub(super) trait LeaseState:
    Clone + Default + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static
{
}
impl<T: Clone + Default + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static> LeaseState for T {}

/// The contents of a lease's object.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Record<T> {
    /// Grows with each holder.
    generation: u64,
    /// `None` if nobody holds it.
    pub holder: Option<String>,
    /// Random for each holder. Tells whether a PUT without an answer was applied.
    id: Uuid,
    /// Grows with each renewal, so that the ETag changes even if it is a hash of the body.
    renewal: u64,
    /// How long it is held without a renewal.
    duration_ms: u64,
    /// The state that the last holder saved.
    #[serde(default)]
    pub state: T,
}

impl<T> Record<T> {
    pub(super) fn duration(&self) -> Duration {
        Duration::from_millis(self.duration_ms)
    }

    pub(super) fn holder(&self) -> String {
        self.holder.clone().unwrap_or_else(|| "nobody".to_owned())
    }
}

/// A lease's object.
#[derive(Debug)]
pub(super) struct LeaseObject<T> {
    store: Store,
    key: Path,
    state: PhantomData<fn() -> T>,
}

/// Whether the condition of a PUT didn't hold: another writer was first, or an earlier PUT of ours was applied.
fn is_refused(error: &Error) -> bool {
    matches!(error, Error::Precondition { .. } | Error::AlreadyExists { .. })
}

impl<T: LeaseState> LeaseObject<T> {
    pub(super) fn new(store: &Store, key: Path) -> Self {
        Self { store: store.clone(), key, state: PhantomData }
    }

    /// The record and its version; `None` if the store says twice that there is no object.
    pub(super) async fn read(&self) -> Result<Option<(Record<T>, UpdateVersion)>, LeaseError> {
        match self.read_once().await? {
            None => self.read_once().await,
            found => Ok(found),
        }
    }

    /// The record and its version. If there seems to be none, writes one with this state that nobody holds. Only that
    /// write proves that the object was missing, and it makes later writes of a former holder fail.
    pub(super) async fn read_or_fence(&self, state: T) -> Result<(Record<T>, UpdateVersion), LeaseError> {
        let ended =
            Record { generation: 0, holder: None, id: random::id(), renewal: 0, duration_ms: 0, state };
        for _ in 0..MAX_TRIES {
            if let Some(found) = self.read_once().await? {
                return Ok(found);
            }
            match self.put(&ended, PutMode::Create).await {
                Ok(version) => return Ok((ended, version)),
                Err(error) if !is_refused(&error) => return Err(self.failed(&error)),
                Err(_) => {}
            }
        }
        let detail = "the store says that it exists, but it can't be read".to_owned();
        Err(LeaseError::Store { key: self.key.clone(), detail })
    }

    async fn read_once(&self) -> Result<Option<(Record<T>, UpdateVersion)>, LeaseError> {
        // Its holder may be writing it, and MinIO lets a GET sleep that meets a PUT.
        let get = |_| {
            let (objects, key) = (self.store.objects().clone(), self.key.clone());
            async move { objects.get(&key).await }
        };
        let object = match self.store.hedged(Hedge::Get, 0, get).await {
            Err(Error::NotFound { .. }) => return Ok(None),
            object => object.map_err(|error| self.failed(&error))?.0,
        };
        let version =
            UpdateVersion { e_tag: object.meta.e_tag.clone(), version: object.meta.version.clone() };
        let bytes = object.bytes().await.map_err(|error| self.failed(&error))?;
        match serde_json::from_slice(&bytes) {
            Ok(record) => Ok(Some((record, version))),
            Err(_) => Err(LeaseError::Foreign(self.key.clone())),
        }
    }

    async fn put(&self, record: &Record<T>, mode: PutMode) -> object_store::Result<UpdateVersion> {
        let body = PutPayload::from(serde_json::to_vec(record).unwrap_or_default());
        let options = PutOptions { mode, ..PutOptions::default() };
        self.store.objects().put_opts(&self.key, body, options).await.map(UpdateVersion::from)
    }

    /// Replaces this version. The inner error is the record that another writer has put there.
    async fn write(
        &self,
        record: &Record<T>,
        mut version: UpdateVersion,
    ) -> Result<Result<UpdateVersion, Record<T>>, LeaseError> {
        for _ in 0..MAX_TRIES {
            match self.put(record, PutMode::Update(version)).await {
                Ok(version) => return Ok(Ok(version)),
                Err(error) if !is_refused(&error) => return Err(self.failed(&error)),
                Err(_) => {}
            }
            match self.read().await? {
                // The PUT was applied, and its answer lost.
                Some((current, version)) if current == *record => return Ok(Ok(version)),
                // An earlier PUT of ours was applied: try again on top of it.
                Some((current, written)) if current.id == record.id => version = written,
                Some((current, _)) => return Ok(Err(current)),
                None => {
                    let holder = Some(DELETER.to_owned());
                    return Ok(Err(Record { holder, ..record.clone() }));
                }
            }
        }
        Err(LeaseError::NoConditions(self.key.clone()))
    }

    /// Ends the lease of a holder that doesn't renew it, so that its later writes fail. Returns `false` if it has renewed
    /// the lease after all.
    pub(super) async fn expel(&self, record: Record<T>, version: UpdateVersion) -> Result<bool, LeaseError> {
        let generation = record.generation + 1;
        let ended = Record { generation, holder: None, id: random::id(), ..record };
        Ok(self.write(&ended, version).await?.is_ok())
    }

    /// Takes the lease for `duration`; `holder` is shown to others. If another process holds it, waits until that one
    /// renews it, which is an error, or the lease runs out. `watch` knows for how long it has stayed the same. `next`
    /// returns the new state, given the old record.
    pub(super) async fn take<E: From<LeaseError>>(
        self,
        watch: &mut Watch,
        holder: &str,
        duration: Duration,
        next: impl Fn(Option<&Record<T>>) -> Result<T, E>,
    ) -> Result<Taken<T>, E> {
        let id = random::id();
        let (mut refused, mut is_said, mut was_left, mut sent_ns) = (0, false, false, 0);
        loop {
            let (before, mode) = match self.read().await? {
                None => (None, PutMode::Create),
                // A PUT whose answer was lost has taken it.
                Some((record, version)) if record.id == id => {
                    return Ok(Taken { object: self, record, version, sent_ns, was_left });
                }
                Some((record, version)) => {
                    if record.holder.is_some() {
                        let holder = record.holder();
                        let Some(left) = watch.time_left(&self, &record, &version).await? else {
                            return Err(LeaseError::Held { key: self.key, holder }.into());
                        };
                        if !left.is_zero() {
                            if left < record.duration() / 2 && !std::mem::replace(&mut is_said, true) {
                                let (key, left_s) = (&self.key, left.as_secs_f64());
                                tracing::warn!(
                                    "{holder} doesn't renew the lease {key}; it ends in {left_s:.0} s"
                                );
                            }
                            sleep(left.min(record.duration() / LOOKS)).await;
                            continue;
                        }
                        if refused == 0 {
                            tracing::warn!(
                                "taking over the lease {}, which {holder} hasn't renewed",
                                self.key
                            );
                        }
                    }
                    (Some(record), PutMode::Update(version))
                }
            };
            let record = Record {
                generation: before.as_ref().map_or(0, |before| before.generation) + 1,
                holder: Some(holder.to_owned()),
                id,
                renewal: 0,
                duration_ms: duration.as_millis() as u64,
                state: next(before.as_ref())?,
            };
            was_left = before.is_some_and(|before| before.holder.is_some());
            sent_ns = boottime_ns();
            match self.put(&record, mode).await {
                Ok(version) => return Ok(Taken { object: self, record, version, sent_ns, was_left }),
                Err(error) if is_refused(&error) && refused < MAX_TRIES => refused += 1,
                Err(error) if is_refused(&error) => return Err(LeaseError::NoConditions(self.key).into()),
                Err(error) => return Err(self.failed(&error).into()),
            }
        }
    }

    /// Who has ended our lease by writing `current`, and for how long the store has failed us beyond `unanswered`.
    fn successor(&self, current: &Record<T>, unanswered: Duration) -> String {
        let holder =
            current.holder.as_deref().unwrap_or("a process that ended or deleted it after it had run out");
        match self.store.availability().unanswered().saturating_sub(unanswered).as_secs() {
            0 => holder.to_owned(),
            seconds => format!("{holder}, while this one had no answer from the store for {seconds} s"),
        }
    }

    fn failed(&self, error: &Error) -> LeaseError {
        self.store.note_cause(&self.key, error);
        let detail = StorageError::of_request(self.store.config(), "the lease", error).to_string();
        LeaseError::Store { key: self.key.clone(), detail }
    }
}

/// A lease that was just taken, and isn't renewed yet.
#[derive(Debug)]
pub(super) struct Taken<T> {
    object: LeaseObject<T>,
    record: Record<T>,
    version: UpdateVersion,
    /// When the PUT that took it was sent, on the boot-time clock.
    sent_ns: u64,
    /// Whether the previous holder crashed.
    pub was_left: bool,
}

impl<T: LeaseState> Taken<T> {
    pub(super) fn state(&self) -> &T {
        &self.record.state
    }

    pub(super) fn generation(&self) -> u64 {
        self.record.generation
    }

    /// Checks with two PUTs that the store respects conditions.
    pub(super) async fn with_conditions(mut self) -> Result<Self, LeaseError> {
        let Self { object, record, version, .. } = &mut self;
        let (before, renewed) = (version.clone(), Record { renewal: record.renewal + 1, ..record.clone() });
        *version = match object.write(&renewed, before.clone()).await? {
            Ok(version) => version,
            Err(current) => {
                let (key, generation, holder) = (object.key.clone(), record.generation, current.holder());
                return Err(LeaseError::Superseded { key, generation, holder });
            }
        };
        *record = renewed;
        match object.put(record, PutMode::Update(before)).await {
            // It has replaced the wrong version.
            Ok(_) => Err(LeaseError::NoConditions(object.key.clone())),
            Err(_) => Ok(self),
        }
    }

    /// Renews it from now on. The object gets what `state` returns, every `every` if that has changed.
    pub(super) fn keep(self, every: Duration, state: impl Fn() -> T + Send + 'static) -> Lease {
        let ends_ns = AtomicU64::new(self.sent_ns + self.record.duration().as_nanos() as u64);
        let (over, failure) = Default::default();
        let held = Arc::new(LeaseStatus { ends_ns, over, failure, writes: AtomicU64::new(1) });
        let (generation, key) = (self.record.generation, self.object.key.clone());
        let (requests, requested) = mpsc::unbounded_channel();
        tokio::spawn(self.renew(every, state, held.clone(), requested));
        Lease { key, generation, held, requests }
    }

    /// Renews it until it is given back, abandoned or taken over.
    async fn renew(
        self,
        every: Duration,
        state: impl Fn() -> T + Send,
        held: Arc<LeaseStatus>,
        mut requested: mpsc::UnboundedReceiver<Request>,
    ) {
        let Self { object, mut record, mut version, .. } = self;
        let duration = record.duration();
        let every = every.min(duration / RENEWALS);
        let mut renewed = Instant::now();
        loop {
            let (mut answers, mut is_released) = (Vec::new(), false);
            let mut request = tokio::select! {
                biased;
                request = requested.recv() => match request {
                    Some(request) => Some(request),
                    // The lease was dropped.
                    None => return,
                },
                () = sleep(every) => None,
            };
            if held.over.borrow().is_some() {
                return;
            }
            while let Some(Request { is_release, answer }) = request {
                is_released |= is_release;
                answers.push(answer);
                request = requested.try_recv().ok();
            }
            let next = Record {
                holder: record.holder.clone().filter(|_| !is_released),
                renewal: record.renewal + 1,
                state: state(),
                ..record.clone()
            };
            let is_due = !answers.is_empty() || renewed.elapsed() + every > duration / RENEWALS;
            if !is_due && next.state == record.state {
                continue;
            }
            let (sent_ns, unanswered) = (boottime_ns(), object.store.availability().unanswered());
            // Once it has run out, the object may have been deleted, and some stores would let the PUT bring it back.
            let is_gone = sent_ns >= held.ends_ns.load(SeqCst) && matches!(object.read().await, Ok(None));
            let written = match is_gone {
                true => Ok(Err(Record { holder: Some(DELETER.to_owned()), ..record.clone() })),
                false => object.write(&next, version.clone()).await,
            };
            let written = match written {
                Ok(Ok(written)) => {
                    held.ends_ns.store(sent_ns + duration.as_nanos() as u64, SeqCst);
                    held.writes.fetch_add(1, SeqCst);
                    (record, version, renewed) = (next, written, Instant::now());
                    if is_released {
                        held.over.send_replace(Some(LeaseError::Ended(object.key.clone())));
                    }
                    Ok(())
                }
                Ok(Err(current)) => {
                    let (key, holder) = (object.key.clone(), object.successor(&current, unanswered));
                    tracing::error!("{key} was taken over by {holder}");
                    let lost = LeaseError::Superseded { key, generation: record.generation, holder };
                    held.over.send_replace(Some(lost.clone()));
                    Err(lost)
                }
                Err(error) => {
                    tracing::warn!("{} could not be renewed: {error}", object.key);
                    Err(error)
                }
            };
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
    /// Whether that gives the lease back.
    is_release: bool,
    answer: oneshot::Sender<Result<(), LeaseError>>,
}

/// A lease that is renewed. [`Lease::release`] gives it back; if it is dropped, it runs out.
#[derive(Debug)]
pub struct Lease {
    key: Path,
    generation: u64,
    held: Arc<LeaseStatus>,
    requests: mpsc::UnboundedSender<Request>,
}

#[derive(Debug)]
struct LeaseStatus {
    /// When it runs out, on the boot-time clock.
    ends_ns: AtomicU64,
    /// Why it ended.
    over: Sender<Option<LeaseError>>,
    /// Why the last write failed, after all its retries.
    failure: Sender<Option<LeaseError>>,
    /// How often the object was written.
    writes: AtomicU64,
}

impl Lease {
    /// Takes the lease at `key` for `duration`; `holder` is shown to others. If another process holds it, waits until that
    /// one renews it, which is an error, or the lease runs out.
    ///
    /// # Errors
    /// See [`LeaseError`]; never [`LeaseError::Superseded`].
    pub async fn acquire(
        store: &Store,
        key: Path,
        holder: &str,
        duration: Duration,
    ) -> Result<Self, LeaseError> {
        let (object, mut watch) = (LeaseObject::<()>::new(store, key), Watch::default());
        let taken = object.take(&mut watch, holder, duration, |_| Ok(()));
        Ok(taken.await?.keep(duration, || ()))
    }

    /// Grows with each holder. Of two processes that believe they hold the lease, the one with the lower generation is
    /// wrong.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// Whether it is held, as far as this process knows.
    pub fn is_held(&self) -> bool {
        self.is_over().is_none() && boottime_ns() < self.held.ends_ns.load(SeqCst)
    }

    /// Why it has ended; `None` if it hasn't.
    pub(super) fn is_over(&self) -> Option<LeaseError> {
        self.held.over.borrow().clone()
    }

    /// Why the last write failed, after all its retries; `None` if it didn't.
    pub(super) fn failure(&self) -> Option<LeaseError> {
        self.held.failure.borrow().clone()
    }

    /// Runs the last writes of a holder. If renewals have failed already, the store has had its time, and these get
    /// [`LAST_TRY`] more.
    pub(super) async fn last_writes<E: From<LeaseError>>(
        &self,
        writes: impl Future<Output = Result<(), E>>,
    ) -> Result<(), E> {
        let given_up = async {
            loop {
                let _ = self.held.failure.subscribe().wait_for(Option::is_some).await;
                sleep(LAST_TRY).await;
                if let Some(failure) = self.failure() {
                    return failure;
                }
            }
        };
        tokio::select! {
            biased;
            written = writes => written,
            failure = given_up => Err(failure.into()),
        }
    }

    /// How often the object was written.
    pub(super) fn writes(&self) -> u64 {
        self.held.writes.load(SeqCst)
    }

    /// Saves the state. It is durable when this returns.
    pub(super) async fn flush(&self) -> Result<(), LeaseError> {
        self.write(false).await
    }

    /// Saves the state and gives the lease back.
    pub(super) async fn end(&self) -> Result<(), LeaseError> {
        self.write(true).await
    }

    async fn write(&self, is_release: bool) -> Result<(), LeaseError> {
        let (answer, answered) = oneshot::channel();
        let _ = self.requests.send(Request { is_release, answer });
        match answered.await {
            Ok(written) => written,
            // The renewing task has ended.
            Err(_) => Err(self.is_over().unwrap_or_else(|| LeaseError::Ended(self.key.clone()))),
        }
    }

    /// Stops renewing it, so that it runs out as after a crash.
    pub(super) fn abandon(&self) {
        self.stop(LeaseError::Ended(self.key.clone()));
    }

    /// Stops renewing it, because what it is a lease of was deleted.
    pub(super) fn deleted(&self) {
        self.stop(LeaseError::Superseded {
            key: self.key.clone(),
            generation: self.generation,
            holder: DELETER.to_owned(),
        });
    }

    fn stop(&self, why: LeaseError) {
        self.held.over.send_if_modified(|over| {
            let is_held = over.is_none();
            over.get_or_insert(why);
            is_held
        });
    }

    /// Waits until another process takes it over, and returns that one's `holder`.
    pub async fn superseded(&self) -> String {
        let mut over = self.held.over.subscribe();
        loop {
            if let Some(LeaseError::Superseded { holder, .. }) = over.borrow_and_update().clone() {
                return holder;
            }
            if over.changed().await.is_err() {
                // Never happens: `self` has the sender.
                std::future::pending().await
            }
        }
    }

    /// Gives the lease back, unless another process has taken it over. The object stays: an unconditional DELETE might
    /// remove another holder's lease.
    pub async fn release(self) {
        // An error was logged, and the lease runs out.
        let _ = self.end().await;
    }
}
