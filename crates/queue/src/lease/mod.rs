//! Leases: an object says who may do something, and its holder renews it.
//!
//! A lease is taken, renewed, taken over and given back by conditional PUTs only. The clocks of two
//! hosts are never compared: the holder counts from before it sent the last successful renewal, on
//! a clock that goes on while the machine sleeps. A waiting process counts for how long the object
//! has stayed the same, and asks the store's dates for the time before its first look.
//!
//! A frozen process may still believe that it holds a lease that another has taken over. So the
//! lease alone decides nothing that must happen once. That is decided by the commit that the lease
//! protects, by the lease's generation, or by the state in its own object, which only the holder
//! can write.
//!
//! A store may wrongly say that an object is missing, and some stores let a conditional PUT bring a
//! deleted object back. So a holder is fenced by overwriting its lease, never by deleting it.
//!
//! `held` renews a lease, and `watch` decides when another process's lease has run out. Cancelled
//! work releases its leases in a task, which a process waits for before it ends (`cancelled`).

mod cancelled;
mod held;
mod watch;

use std::marker::PhantomData;
use std::time::Duration;

use futures::future::BoxFuture;
use object_store::path::Path;
use object_store::{Error, ObjectStoreExt, PutMode, PutOptions, PutPayload, UpdateVersion};
use s3mq_clock::boottime_ns;
use s3mq_seam::random;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tokio::time::sleep;
use uuid::Uuid;

use crate::error::CoreError;
use crate::storage::{Hedge, Store, StoreError};

pub(super) use cancelled::ReleaseGuard;
pub use cancelled::leases_released;
pub use held::Lease;
pub(super) use watch::Watch;

/// A lease is renewed this many times in its duration.
pub(super) const RENEWALS: u32 = 3;
/// How often a waiting process reads a lease in its duration.
const POLLS_PER_LEASE: u32 = 30;
/// The longest pause of a process that waits for another to give something up. A long lease must
/// only make a crash slow.
pub(super) const POLL: Duration = Duration::from_secs(1);
/// The number of PUTs after which it is clear that the store ignores conditions, or refuses all of
/// them.
const MAX_TRIES: u32 = 5;

const DELETER: &str = "a process that deleted it";

/// State that the holder saves in the lease's object.
pub(super) trait LeaseState:
    Clone + Default + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static
{
}
impl<T: Clone + Default + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static>
    LeaseState for T
{
}

/// The contents of a lease's object.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Record<T> {
    /// Grows with each holder.
    generation: u64,
    /// `None` if nobody holds the lease.
    pub holder: Option<String>,
    /// Random for each holder. Tells whether a PUT without an answer was applied.
    id: Uuid,
    /// Grows with each renewal, so that the ETag changes even if it is a hash of the body.
    renewal: u64,
    /// How long the lease is held without a renewal.
    duration_ms: u64,
    /// The state that the last holder saved.
    #[serde(default)]
    pub state: T,
}

impl<T> Record<T> {
    /// A unique record that nobody has ever held.
    fn unheld(state: T) -> Self {
        Self {
            generation: 0,
            holder: None,
            id: random::id(),
            renewal: 0,
            duration_ms: 0,
            state,
        }
    }

    pub(super) fn duration(&self) -> Duration {
        Duration::from_millis(self.duration_ms)
    }

    pub(super) fn holder(&self) -> String {
        self.holder.clone().unwrap_or_else(|| "nobody".to_owned())
    }
}

/// A version of a lease's object, as it was read.
#[derive(Clone, Debug)]
pub(super) struct Version {
    /// The condition of a PUT that replaces this version.
    pub tag: UpdateVersion,
    /// How long ago this version was written, by the store's dates; zero if the store gives none.
    pub age: Duration,
}

/// How a conditional write of a lease's object has ended.
enum WriteOutcome<T> {
    /// The record is stored, as this version.
    Written(UpdateVersion),
    /// Another writer has put this record there.
    Superseded(Record<T>),
}

impl<T: Clone> WriteOutcome<T> {
    /// The outcome for a holder whose object was deleted.
    fn deleted(record: &Record<T>) -> Self {
        Self::Superseded(Record {
            holder: Some(DELETER.to_owned()),
            ..record.clone()
        })
    }
}

/// A lease's object.
#[derive(Clone, Debug)]
pub(super) struct LeaseObject<T> {
    store: Store,
    key: Path,
    state: PhantomData<fn() -> T>,
}

/// Whether the condition of a PUT didn't hold: another writer was first, or an earlier PUT of ours
/// was applied.
fn is_refused(error: &Error) -> bool {
    matches!(
        error,
        Error::Precondition { .. } | Error::AlreadyExists { .. }
    )
}

impl<T: LeaseState> LeaseObject<T> {
    pub(super) fn new(store: &Store, key: Path) -> Self {
        Self {
            store: store.clone(),
            key,
            state: PhantomData,
        }
    }

    /// The record and its version; `None` if the store says twice that there is no object.
    pub(super) async fn read(&self) -> Result<Option<(Record<T>, Version)>, CoreError> {
        match self.read_once().await? {
            None => self.read_once().await,
            found => Ok(found),
        }
    }

    /// The record and its version. If there seems to be none, writes one with this state that
    /// nobody holds. Only that write proves that the object was missing, and it makes later writes
    /// of a former holder fail.
    pub(super) async fn read_or_fence(&self, state: T) -> Result<(Record<T>, Version), CoreError> {
        let ended = Record::unheld(state);
        for _ in 0..MAX_TRIES {
            if let Some(found) = self.read_once().await? {
                return Ok(found);
            }
            match self.put(&ended, PutMode::Create).await {
                Ok(tag) => {
                    let age = Duration::ZERO;
                    return Ok((ended, Version { tag, age }));
                }
                Err(error) if !is_refused(&error) => return Err(self.failed(&error)),
                Err(_) => {}
            }
        }
        let detail = "the store says that it exists, but it can't be read".to_owned();
        Err(CoreError::LeaseStore {
            key: self.key.clone(),
            error: StoreError::other(detail),
        })
    }

    /// Changes an object that is never held, and returns its new version.
    pub(super) async fn touch(&self) -> object_store::Result<UpdateVersion> {
        self.put(&Record::unheld(T::default()), PutMode::Overwrite)
            .await
    }

    /// The record and its version. `None` doesn't prove that there is no object.
    pub(super) async fn read_once(&self) -> Result<Option<(Record<T>, Version)>, CoreError> {
        // Hedge the GET: the holder may be writing the object, and MinIO delays a GET that meets a
        // PUT.
        let get = |_| {
            let objects = self.store.objects().clone();
            let key = self.key.clone();
            async move { objects.get(&key).await }
        };
        let object = match self.store.hedged(Hedge::Get, 0, get).await {
            Err(Error::NotFound { .. }) => return Ok(None),
            object => object.map_err(|error| self.failed(&error))?.0,
        };
        let age = self.store.age_of(&object.meta).unwrap_or_default();
        let tag = UpdateVersion {
            e_tag: object.meta.e_tag.clone(),
            version: object.meta.version.clone(),
        };
        let bytes = object.bytes().await.map_err(|error| self.failed(&error))?;
        match serde_json::from_slice(&bytes) {
            Ok(record) => Ok(Some((record, Version { tag, age }))),
            Err(_) => Err(CoreError::LeaseForeign(self.key.clone())),
        }
    }

    async fn put(&self, record: &Record<T>, mode: PutMode) -> object_store::Result<UpdateVersion> {
        let body = PutPayload::from(serde_json::to_vec(record).unwrap_or_default());
        let options = PutOptions {
            mode,
            ..PutOptions::default()
        };
        self.store
            .objects()
            .put_opts(&self.key, body, options)
            .await
            .map(UpdateVersion::from)
    }

    /// Replaces this version, unless another writer has replaced it first.
    async fn write(
        &self,
        record: &Record<T>,
        mut version: UpdateVersion,
    ) -> Result<WriteOutcome<T>, CoreError> {
        for _ in 0..MAX_TRIES {
            match self.put(record, PutMode::Update(version.clone())).await {
                Ok(version) => return Ok(WriteOutcome::Written(version)),
                Err(error) if !is_refused(&error) => return Err(self.failed(&error)),
                Err(_) => {}
            }
            let current = self.read().await?;
            // A store that refuses the current ETag may expect it without quotes.
            if let Some((_, stored)) = &current
                && stored.tag == version
                && self.store.switch_to_bare_etags(&self.key).await
            {
                continue;
            }
            match current {
                // The PUT was applied, and its answer lost.
                Some((current, version)) if current == *record => {
                    return Ok(WriteOutcome::Written(version.tag));
                }
                // An earlier PUT of ours was applied: try again on top of it.
                Some((current, written)) if current.id == record.id => {
                    debug_assert_eq!(
                        current.generation, record.generation,
                        "a holder keeps its generation"
                    );
                    version = written.tag;
                }
                Some((current, _)) => return Ok(WriteOutcome::Superseded(current)),
                None => return Ok(WriteOutcome::deleted(record)),
            }
        }
        Err(CoreError::NoConditions(self.key.clone()))
    }

    /// Ends the lease of a holder that doesn't renew it, so that its later writes fail. Returns
    /// `false` if it has renewed the lease after all.
    pub(super) async fn fence_holder(
        &self,
        record: Record<T>,
        version: Version,
    ) -> Result<bool, CoreError> {
        let generation = record.generation + 1;
        let ended = Record {
            generation,
            holder: None,
            id: random::id(),
            ..record
        };
        let outcome = self.write(&ended, version.tag).await?;
        Ok(matches!(outcome, WriteOutcome::Written(_)))
    }

    /// Takes the lease for `duration`; `holder` is shown to others. If another process holds it,
    /// waits for it to run out, and fails if that process renews it. `watch` knows for how long the
    /// object has stayed the same. `next` returns the new state, given the old record.
    pub(super) async fn take(
        self,
        watch: &mut Watch,
        holder: &str,
        duration: Duration,
        next: impl Fn(Option<&Record<T>>) -> Result<T, CoreError>,
    ) -> Result<Taken<T>, CoreError> {
        let id = random::id();
        let mut guard = ReleaseGuard {
            held: None,
            release: Self::release_if_taken,
        };
        let mut last_condition = None;
        let mut refused = 0;
        let mut has_warned = false;
        let mut was_left = false;
        let mut sent_ns = 0;
        loop {
            let (before, mode) = match self.read().await? {
                None => (None, PutMode::Create),
                // A PUT whose answer was lost has taken the lease.
                Some((record, version)) if record.id == id => {
                    return Ok(Taken {
                        object: self,
                        record,
                        version: version.tag,
                        sent_ns,
                        was_left,
                        guard,
                    });
                }
                Some((record, version)) => {
                    guard.held = None;
                    if record.holder.is_some() {
                        let holder = record.holder();
                        let Some(left) = watch.time_left(&self, &record, &version).await? else {
                            return Err(CoreError::LeaseHeld {
                                key: self.key,
                                holder,
                            });
                        };
                        if !left.is_zero() {
                            if left < record.duration() / 2 && !has_warned {
                                has_warned = true;
                                let key = &self.key;
                                let left_s = left.as_secs_f64();
                                tracing::warn!(
                                    "{holder} doesn't renew the lease {key}; \
                                     it ends in {left_s:.0} s"
                                );
                            }
                            sleep(left.min(record.duration() / POLLS_PER_LEASE).min(POLL)).await;
                            continue;
                        }
                        if refused == 0 {
                            tracing::warn!(
                                "taking over the lease {}, which {holder} hasn't renewed",
                                self.key
                            );
                        }
                    }

                    // A store that has refused the current ETag may expect it without quotes.
                    if last_condition.as_ref() == Some(&version.tag) {
                        self.store.switch_to_bare_etags(&self.key).await;
                    }
                    last_condition = Some(version.tag.clone());
                    (Some(record), PutMode::Update(version.tag))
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
            // A release would hide the previous holder's crash from the next holder.
            guard.held = (!was_left).then(|| (self.clone(), id));
            sent_ns = boottime_ns();
            match self.put(&record, mode).await {
                Ok(version) => {
                    return Ok(Taken {
                        object: self,
                        record,
                        version,
                        sent_ns,
                        was_left,
                        guard,
                    });
                }
                Err(error) if is_refused(&error) && refused < MAX_TRIES => {
                    refused += 1;
                    tracing::debug!(key = %self.key, refused, "a PUT to take a lease was refused");
                }
                Err(error) if is_refused(&error) => return Err(CoreError::NoConditions(self.key)),
                Err(error) => return Err(self.failed(&error)),
            }
        }
    }

    /// Gives the lease back if the holder with this id has it. That holder's PUT may have been
    /// cancelled before its answer.
    fn release_if_taken((object, id): (Self, Uuid)) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if let Ok(Some((record, version))) = object.read().await
                && record.id == id
            {
                let released = Record {
                    holder: None,
                    ..record
                };
                let _ = object.write(&released, version.tag).await;
            }
        })
    }

    /// Who has ended our lease by writing `current`, and for how long the store has failed us
    /// beyond `unanswered`.
    fn successor(&self, current: &Record<T>, unanswered: Duration) -> String {
        let holder = current
            .holder
            .as_deref()
            .unwrap_or("a process that ended or deleted it after it had run out");
        let unanswered_now = self.store.availability().unanswered();
        match unanswered_now.saturating_sub(unanswered).as_secs() {
            0 => holder.to_owned(),
            seconds => {
                format!("{holder}, while this process had no answer from the store for {seconds} s")
            }
        }
    }

    fn failed(&self, error: &Error) -> CoreError {
        CoreError::LeaseStore {
            key: self.key.clone(),
            error: self.store.request_error("the lease", error),
        }
    }
}

/// A lease that was just taken, and isn't renewed yet.
#[derive(Debug)]
pub(super) struct Taken<T> {
    object: LeaseObject<T>,
    record: Record<T>,
    version: UpdateVersion,
    /// When the PUT that took the lease was sent, on the boot-time clock.
    sent_ns: u64,
    /// Whether the previous holder crashed.
    pub was_left: bool,
    guard: ReleaseGuard<(LeaseObject<T>, Uuid)>,
}

impl<T: LeaseState> Taken<T> {
    pub(super) fn state(&self) -> &T {
        &self.record.state
    }

    pub(super) fn generation(&self) -> u64 {
        self.record.generation
    }

    /// Checks with two PUTs that the store respects conditions.
    pub(super) async fn with_conditions(mut self) -> Result<Self, CoreError> {
        let Self {
            object,
            record,
            version,
            ..
        } = &mut self;
        let before = version.clone();
        let renewed = Record {
            renewal: record.renewal + 1,
            ..record.clone()
        };
        *version = match object.write(&renewed, before.clone()).await? {
            WriteOutcome::Written(version) => version,
            WriteOutcome::Superseded(current) => {
                return Err(CoreError::Superseded {
                    key: object.key.clone(),
                    generation: record.generation,
                    holder: current.holder(),
                });
            }
        };
        *record = renewed;
        match object.put(record, PutMode::Update(before)).await {
            // The store accepted a PUT with an outdated ETag.
            Ok(_) => Err(CoreError::NoConditions(object.key.clone())),
            Err(_) => Ok(self),
        }
    }
}
