//! Leases: locks that are stored as objects, and that expire unless their holder renews them.
//!
//! A lease is taken, renewed, taken over and released by conditional PUTs only. The clocks of two
//! hosts are never compared. The holder measures the lease from just before it sent the last
//! successful renewal, on a clock that keeps running while the machine sleeps. A waiting process
//! measures how long the object has been unchanged. For the time before its first read, it uses the
//! store's timestamps.
//!
//! A frozen process may still believe that it holds a lease that another has taken over. So holding
//! the lease doesn't guarantee that an action happens only once. That guarantee must come from the
//! commit that the lease protects, from the lease's generation, or from the state in the lease's
//! object, which only the holder can write.
//!
//! A store may wrongly say that an object is missing, and some stores let a conditional PUT bring a
//! deleted object back. So a holder is fenced by overwriting its lease, never by deleting it.
//!
//! `take` takes a lease, `held` renews it, and `watch` decides when another process's lease has run
//! out. Cancelled work releases its leases in a task, which a process waits for before it ends
//! (`cancelled`).

mod cancelled;
mod held;
mod take;
mod watch;

use std::marker::PhantomData;
use std::time::Duration;

use bytes::Bytes;
use object_store::path::Path;
use object_store::{Error, ObjectStoreExt, PutMode, PutPayload, UpdateVersion};
use s3mq_seam::random;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use uuid::Uuid;

use crate::error::{CoreError, NoRecord};
use crate::storage::{Hedge, Store, StoreError};

pub(super) use cancelled::ReleaseGuard;
pub use held::Lease;
pub(super) use take::Taken;
pub(super) use watch::Watch;

/// A lease is renewed this many times in its duration.
pub(super) const RENEWALS: u32 = 3;
/// The longest polling interval of a process that waits for a lease or a slot. With this cap, a
/// long lease slows down the recovery from a crash, but not an orderly hand-over.
pub(super) const POLL: Duration = Duration::from_secs(1);
/// The limit on attempts at a conditional PUT. Beyond it, the store's support for conditions is
/// considered broken.
const MAX_TRIES: u32 = 5;

/// The name that error messages give as the new holder, if a lease's object was deleted.
const DELETER: &str = "a process that deleted it";

/// How each stored [`Record`] begins.
const RECORD_START: &[u8] = br#"{"generation":"#;
/// What to do about a damaged object whose state can be done without.
const DELETE_IT: &str = "delete this object with your store's client; no message is lost, but \
    acknowledged messages may come again";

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
    /// A fencing token, which grows with each holder.
    generation: u64,
    /// `None` if nobody holds the lease.
    pub holder: Option<String>,
    /// A random id for each holder. After a lost response, it shows whether the PUT was applied.
    id: Uuid,
    /// Grows with each renewal, so that the ETag changes even if it is a hash of the body.
    renewal: u64,
    /// How long the lease is held without a renewal.
    duration_ms: u64,
    /// The state that the last holder saved.
    #[serde(default)]
    pub state: T,
    /// What a holder has last [reported](Lease::release_with) of its finished work. It isn't part
    /// of `state`, because earlier releases refuse a state where they expect none.
    #[serde(default, skip_serializing_if = "Value::is_null")]
    pub report: Value,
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
            report: Value::Null,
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
    /// The age of this version, by the store's timestamps; zero if the store gives none.
    pub age: Duration,
}

/// How a conditional write of a lease's object has ended.
enum WriteOutcome<T> {
    /// The record is stored, as this version.
    Written(UpdateVersion),
    /// Another writer came first, and has stored this record.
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

/// Reads and writes the object in which a lease is stored.
#[derive(Clone, Debug)]
pub(super) struct LeaseObject<T> {
    store: Store,
    key: Path,
    /// What the user should do if the object is damaged.
    remedy: &'static str,
    state: PhantomData<fn() -> T>,
}

/// Whether these bytes begin like a record, but aren't whole JSON. The record of a later release is
/// whole JSON, so it never counts as damaged.
fn is_damaged_record(bytes: &[u8]) -> bool {
    let begins_like_record = bytes.starts_with(RECORD_START) || RECORD_START.starts_with(bytes);
    begins_like_record && serde_json::from_slice::<IgnoredAny>(bytes).is_err()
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
            remedy: DELETE_IT,
            state: PhantomData,
        }
    }

    /// Sets the advice for a damaged object, where deleting the object isn't enough.
    pub(super) fn with_remedy(self, remedy: &'static str) -> Self {
        Self { remedy, ..self }
    }

    /// Reads the record and its version. A 404 may be wrong, so this returns `None` only after two
    /// in a row.
    pub(super) async fn read(&self) -> Result<Option<(Record<T>, Version)>, CoreError> {
        match self.read_once().await? {
            None => self.read_once().await,
            found => Ok(found),
        }
    }

    /// Reads the record and its version. If the object seems to be missing, creates it with `state`
    /// and without a holder. Only that write proves that the object was missing. It also fences any
    /// former holder.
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

    /// Replaces a damaged object with one that has `state` and no holder.
    pub(super) async fn reset_if_damaged(&self, state: T) -> Result<(), CoreError> {
        let reset = Record::unheld(state);
        for _ in 0..MAX_TRIES {
            let found = self.get_once().await?;
            let Some((_, version)) = found.filter(|(bytes, _)| is_damaged_record(bytes)) else {
                return Ok(());
            };
            match self.put(&reset, PutMode::Update(version.tag)).await {
                Ok(_) => return Ok(()),
                Err(error) if !is_refused(&error) => return Err(self.failed(&error)),
                Err(_) => {}
            }
            // The store may expect the ETag without quotes.
            self.store.switch_to_bare_etags(&self.key).await;
        }
        Err(CoreError::NoConditions(self.key.clone()))
    }

    /// Overwrites a marker object unconditionally, so that its ETag changes. Returns the new
    /// version. Don't use it on a lease that may have a holder.
    pub(super) async fn touch(&self) -> object_store::Result<UpdateVersion> {
        self.put(&Record::unheld(T::default()), PutMode::Overwrite)
            .await
    }

    /// Reads the record and its version. `None` doesn't prove that the object is missing, since a
    /// 404 may be wrong.
    pub(super) async fn read_once(&self) -> Result<Option<(Record<T>, Version)>, CoreError> {
        let Some((bytes, version)) = self.get_once().await? else {
            return Ok(None);
        };
        Ok(Some((self.parse(&bytes)?, version)))
    }

    async fn get_once(&self) -> Result<Option<(Bytes, Version)>, CoreError> {
        // Hedge the GET: the holder may be writing the object, and MinIO delays a GET that meets a
        // PUT.
        let get = |_| {
            let objects = self.store.objects().clone();
            let key = self.key.clone();
            async move { objects.get(&key).await }
        };
        let object = match self.store.hedged(Hedge::Get, 0, get).await {
            Err(Error::NotFound { .. }) => return Ok(None),
            Err(error) => return Err(self.failed(&error)),
            Ok(hedged) => hedged.answer,
        };
        let age = self.store.age_of(&object.meta).unwrap_or_default();
        let tag = UpdateVersion {
            e_tag: object.meta.e_tag.clone(),
            version: object.meta.version.clone(),
        };
        let bytes = object.bytes().await.map_err(|error| self.failed(&error))?;
        Ok(Some((bytes, Version { tag, age })))
    }

    pub(super) fn key(&self) -> &Path {
        &self.key
    }

    /// The record in these contents of the object.
    pub(super) fn parse(&self, bytes: &[u8]) -> Result<Record<T>, CoreError> {
        serde_json::from_slice(bytes).map_err(|_| self.no_record(bytes))
    }

    /// The error for an object that holds these bytes instead of a record.
    fn no_record(&self, bytes: &[u8]) -> CoreError {
        let content = if is_damaged_record(bytes) {
            NoRecord::Damaged {
                remedy: self.remedy,
            }
        } else {
            NoRecord::Unknown
        };
        CoreError::LeaseForeign {
            key: self.key.clone(),
            content,
        }
    }

    async fn put(&self, record: &Record<T>, mode: PutMode) -> object_store::Result<UpdateVersion> {
        let body = PutPayload::from(serde_json::to_vec(record).unwrap_or_default());
        let objects = self.store.objects();
        let written = objects.put_opts(&self.key, body, mode.into()).await?;
        Ok(written.into())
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
            let Some((current, stored)) = self.read().await? else {
                return Ok(WriteOutcome::deleted(record));
            };
            // A store that refuses the current ETag may expect it without quotes.
            if stored.tag == version && self.store.switch_to_bare_etags(&self.key).await {
                continue;
            }
            if current == *record {
                // The PUT was applied, and its answer was lost.
                return Ok(WriteOutcome::Written(stored.tag));
            }
            if current.id != record.id {
                return Ok(WriteOutcome::Superseded(current));
            }

            // An earlier PUT of this holder was applied, so retry with that PUT's ETag.
            debug_assert_eq!(
                current.generation, record.generation,
                "a holder keeps its generation"
            );
            version = stored.tag;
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

    /// Describes the process that has ended our lease by writing `current`. Also mentions any
    /// outage of the store, which may be the cause. `unanswered` is the store's cumulative outage
    /// before the write began.
    fn describe_successor(&self, current: &Record<T>, unanswered: Duration) -> String {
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
