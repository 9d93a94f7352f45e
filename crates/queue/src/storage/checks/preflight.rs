//! Checks, before anything is measured, that the store does what the queue depends on. For example,
//! if a store ignores `If-None-Match: *`, two producers silently overwrite each other's commits.
//! The checks write objects below the prefix and delete them again. Each producer and subscription
//! waits for them, so checks of different keys run at once.

use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt, TryStreamExt, future};
use object_store::path::Path;
use object_store::{Error, ObjectStoreExt, PutMode, PutPayload, UpdateVersion};
use s3mq_clock::monotonic_ns;

use super::conditions::{is_temporary, is_unrelated_to_condition};
use super::races::{IF_MATCH, IfMatch, Losers, RACERS, RaceOutcome, check_atomic, races_on};
use super::scratch::{
    check_cleanup, create, create_own, delete_all, numbered_keys, scratch_directory,
};
use crate::storage::config::lake_path::Prefix;
use crate::storage::error::{Cause, StoreError};
use crate::storage::{RequestFailed, Store, one_line};

/// How many objects are written: enough to see in which order the store lists them.
const KEYS: usize = 4;
/// The number of keys on which a bench races conditional PUTs.
const RACES: usize = 4;

/// Size of the object that is read back. Some servers buffer small answers to find out their
/// `Content-Length`; this is more than they buffer.
const BODY_BYTES: usize = 4 << 10;
/// The text that is repeated to make a body of about `BODY_BYTES`.
const FILLER: &str = "first ";
/// Pause between two attempts to reach the store.
const PAUSE: Duration = Duration::from_millis(100);

const IF_MATCH_WORKS: &str = "PUT with If-Match replaces that object, and no other";

/// The permissions that a process needs below its prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Needs {
    /// List and get, like a consumer. Writes are tested only if they are allowed.
    Read,
    /// Also put, like a producer. The test objects stay if the process may not delete them.
    Write,
    /// Also delete, like a bench.
    Delete,
}

/// The first step of the preflight. Lists the bucket until the store answers without a temporary
/// error, or the retry timeout ends.
pub(crate) async fn check_bucket(store: &Store, prefix: &Prefix) -> Result<(), StoreError> {
    let started_ns = monotonic_ns();
    while let Err(error) = store.admin().diagnose(prefix).await {
        let waited = Duration::from_nanos(monotonic_ns() - started_ns);
        // A store that can't be reached isn't waited for, since its address may be wrong.
        if error.cause != Cause::Failing || waited > store.config().retry_timeout {
            return Err(error);
        }
        tokio::time::sleep(PAUSE).await;
    }
    Ok(())
}

/// The second step of the preflight. It writes nothing before the first step, `bucket`, has passed.
/// Calls `report` for each check that passes. The store may deny requests that `needs` doesn't
/// include.
pub(crate) fn check_objects<'a>(
    needs: Needs,
    losers: Losers,
    store: &'a Store,
    prefix: &'a Prefix,
    bucket: BoxFuture<'a, Result<(), StoreError>>,
    report: Box<dyn FnMut(&'static str) + Send>,
) -> BoxFuture<'a, Result<PassedPreflight, StoreError>> {
    Box::pin(async move {
        let directory = scratch_directory(prefix);
        // These GETs write nothing, so they begin beside the first step. `run` awaits their result.
        let absence = check_absence(store, directory.join("absent"))
            .boxed()
            .shared();
        let reading = absence.clone().then(|_| future::pending());
        tokio::select! {
            biased;
            passed = bucket => passed?,
            () = reading => {}
        }

        let mut checks = ObjectChecks {
            needs,
            losers,
            store: store.clone(),
            prefix: prefix.clone(),
            directory,
            keys: Vec::new(),
            report,
        };
        let result = match checks.try_writing_as_reader().await {
            Ok(()) => checks.run(absence).await,
            // A reader needn't write, so the reason for the refusal (a policy, a quota or a missing
            // header) doesn't matter.
            Err(error) if is_refusal(&error) => {
                checks.keys.clear();
                Ok(false)
            }
            Err(error) => Err(creation_error(store, prefix, &error)),
        };
        match result {
            Ok(is_versioned) => Ok(PassedPreflight {
                is_versioned,
                cleanup: checks.clean_up().boxed(),
            }),
            Err(error) => {
                // If the cleanup fails too, the check's error matters more.
                let _ = delete_all(store, checks.keys).await;
                Err(error)
            }
        }
    })
}

/// A preflight that has shown the store to be safe for writing.
#[must_use]
pub(crate) struct PassedPreflight {
    /// Whether the bucket was seen to be versioned. That takes a write, so it is false for a reader
    /// that may not write.
    pub is_versioned: bool,
    /// Deletes the test objects.
    pub cleanup: BoxFuture<'static, Result<(), StoreError>>,
}

/// One run of the checks that write objects.
struct ObjectChecks {
    needs: Needs,
    losers: Losers,
    store: Store,
    prefix: Prefix,
    directory: Prefix,
    /// The keys that may have been written.
    keys: Vec<Path>,
    report: Box<dyn FnMut(&'static str) + Send>,
}

impl ObjectChecks {
    /// Returns the keys for some test objects, and notes them for the cleanup.
    fn new_keys(&mut self, name: &str, count: usize) -> Vec<Path> {
        let keys = numbered_keys(&self.directory, name, count);
        self.keys.extend_from_slice(&keys);
        keys
    }

    /// A reader sends one PUT before all others, since its policy may deny them.
    async fn try_writing_as_reader(&mut self) -> Result<(), Error> {
        if self.needs != Needs::Read {
            return Ok(());
        }
        let keys = self.new_keys("permission", 1);
        create_own(self.store.objects().as_ref(), &keys[0], FILLER.to_owned()).await
    }

    /// Runs the checks, and returns whether the bucket is versioned.
    async fn run(
        &mut self,
        absence: impl Future<Output = Result<(), StoreError>>,
    ) -> Result<bool, StoreError> {
        let store = &self.store.clone();
        let keys = self.new_keys("object", KEYS);
        let race_keys = self.new_keys("race-first", 1);
        let losers = self.losers;
        let absence_then_race = async {
            let absence = absence.await;
            let objects = store.objects().as_ref();
            let race = races_on(objects, &race_keys[0], IfMatch::Works, losers).await;
            (absence, race)
        };
        // All checks run to their end, so that no object appears after the deletion.
        let (stored, listing, (absence, first_race)) = future::join3(
            check_creating(store, &self.prefix, &keys[0], &mut self.report),
            check_listing(store, &self.directory, &keys[1..]),
            absence_then_race,
        )
        .await;

        let stored = stored?;
        // If versioning is suspended, new objects have the version `null`, and each replaces the
        // one before.
        let is_versioned = stored.version.as_ref().is_some_and(|id| id != "null");
        self.check_conditions(first_race, &keys[0], stored).await?;

        listing?;
        (self.report)("objects are listed at once");
        if !store.lists_in_order() {
            (self.report)(
                "they are listed in an order of the store's own: listings are read to their end \
                 and sorted",
            );
        }
        (self.report)("GET returns what was written");
        absence?;
        (self.report)("GET of an absent key returns 404");
        Ok(is_versioned)
    }

    /// Fails if a race of conditional PUTs has several winners. The object at `key` has `version`.
    ///
    /// One winner of `first_race` is enough for producers and subscriptions, which start often. Its
    /// losers may have got 409, which says nothing about a stale ETag. But commits don't need
    /// `If-Match`, and a subscription tests it on its lease. Without one winner, and for a bench,
    /// `If-Match` is tested step by step, and further races follow.
    async fn check_conditions(
        &mut self,
        first_race: RaceOutcome,
        key: &Path,
        version: UpdateVersion,
    ) -> Result<(), StoreError> {
        let mut outcomes = vec![first_race];
        if first_race != RaceOutcome::OneWinner || self.needs == Needs::Delete {
            let if_match = check_replacing(&self.store, key, version, &mut self.report).await;
            if if_match == IfMatch::Unusable {
                // A store that ignores `If-Match` lets all racers win, but commits don't need it.
                outcomes.retain(|outcome| *outcome != RaceOutcome::SeveralWinners(IF_MATCH));
            }
            outcomes.extend(self.further_races(if_match).await);
        } else if self.losers == Losers::Retry {
            (self.report)(IF_MATCH_WORKS);
        }

        check_atomic(&self.store, &outcomes)?;
        if outcomes.contains(&RaceOutcome::OneWinner) {
            (self.report)("in a few races of conditional PUTs, only one wins");
        } else {
            tracing::warn!(
                "simultaneous conditional PUTs all failed: it is unknown whether they are atomic"
            );
        }
        Ok(())
    }

    async fn further_races(&mut self, if_match: IfMatch) -> Vec<RaceOutcome> {
        let count = if self.needs == Needs::Delete {
            RACES - 1
        } else {
            1
        };
        let keys = self.new_keys("race", count);
        let objects = self.store.objects().as_ref();
        let mut outcomes = Vec::new();
        // Two races at a time find their connections open.
        for round in keys.chunks(2) {
            let races = round
                .iter()
                .map(|key| races_on(objects, key, if_match, Losers::Retry));
            outcomes.extend(future::join_all(races).await);
        }
        outcomes
    }

    /// Deletes the test objects. They may stay if this process needs no permission to delete.
    async fn clean_up(mut self) -> Result<(), StoreError> {
        if self.keys.is_empty() {
            return Ok(());
        }
        let deleted = delete_all(&self.store, self.keys).await;
        let is_denied = matches!(deleted, Err(Error::PermissionDenied { .. }));
        match check_cleanup(&self.store, &self.directory, deleted).await {
            Ok(()) => (self.report)("DELETE works"),
            Err(error) if is_denied && self.needs != Needs::Delete => {
                tracing::warn!("the preflight's test objects stay: {error}");
            }
            Err(error) => return Err(error),
        }
        Ok(())
    }
}

fn is_refusal(error: &Error) -> bool {
    RequestFailed::among_causes(error).is_some_and(|failed| !failed.is_retryable)
}

fn creation_error(store: &Store, prefix: &Prefix, error: &Error) -> StoreError {
    store.request_error(
        &format!("PUT with If-None-Match: * below `{prefix}`"),
        error,
    )
}

/// Fails unless `key` can be created once, and only once. Returns the object's version.
async fn check_creating(
    store: &Store,
    prefix: &Prefix,
    key: &Path,
    report: &mut impl FnMut(&'static str),
) -> Result<UpdateVersion, StoreError> {
    let content = FILLER.repeat(BODY_BYTES / FILLER.len());
    create_own(store.objects().as_ref(), key, content.clone())
        .await
        .map_err(|error| creation_error(store, prefix, &error))?;
    report("PUT with If-None-Match: * creates an object");

    let stored = check_second_create(store, key, &content).await?;
    report("the same PUT again is refused, the object is unchanged");
    Ok(stored)
}

/// Sends a second PUT with `If-None-Match: *` to `key`, which already has `content`. Fails unless
/// the store refuses the PUT and leaves the object unchanged. Returns the object's version.
async fn check_second_create(
    store: &Store,
    key: &Path,
    content: &str,
) -> Result<UpdateVersion, StoreError> {
    let objects = store.objects().as_ref();
    let second_put = create(objects, key, "second".to_owned()).await;

    // A store may refuse the PUT and apply it all the same, so the object is read back.
    let get_error = |error| store.request_error("GET", &error);
    let object = objects.get(key).await.map_err(get_error)?;
    let version = UpdateVersion {
        e_tag: object.meta.e_tag.clone(),
        version: object.meta.version.clone(),
    };
    let stored = object.bytes().await.map_err(get_error)?;

    match second_put {
        Err(Error::AlreadyExists { .. }) if stored == content => Ok(version),
        Ok(()) | Err(Error::AlreadyExists { .. }) => Err(StoreError::unsuitable(
            &store.config,
            "ignores `If-None-Match: *` on PUT: two producers would overwrite each \
             other's commits",
        )),
        Err(error) => Err(store.request_error("a second PUT with If-None-Match: *", &error)),
    }
}

/// Sends several GETs for a key that doesn't exist. They also open a connection for each racer, since
/// handshakes would spread the PUTs of a race apart.
async fn check_absence(store: &Store, key: Path) -> Result<(), StoreError> {
    let gets = (0..RACERS).map(|_| check_absent(store, &key));
    future::try_join_all(gets).await.map(drop)
}

/// Fails unless the store says that `key` doesn't exist.
async fn check_absent(store: &Store, key: &Path) -> Result<(), StoreError> {
    match store.objects().get(key).await {
        Err(Error::NotFound { .. }) => Ok(()),
        Ok(_) => Err(StoreError::unsuitable(
            &store.config,
            "returns an object that nobody wrote",
        )),
        Err(error) => Err(store.request_error("GET of an absent key", &error)),
    }
}

/// Tests `If-Match` on an object that has `version`. An inconclusive test only causes a warning,
/// since commits don't need `If-Match`.
async fn check_replacing(
    store: &Store,
    key: &Path,
    version: UpdateVersion,
    report: &mut impl FnMut(&'static str),
) -> IfMatch {
    match replace_twice(store, key, version, report).await {
        Ok(if_match) => if_match,
        Err(error) => {
            tracing::warn!(
                "it is unknown whether PUT with If-Match works, since its test failed: {}",
                one_line(&error)
            );
            IfMatch::Unusable
        }
    }
}

/// Tries twice to replace `version` of an object, and reports the result. `If-Match` works if the
/// first PUT is applied and the second fails its precondition. An error means that the test was
/// inconclusive.
async fn replace_twice(
    store: &Store,
    key: &Path,
    version: UpdateVersion,
    report: &mut impl FnMut(&'static str),
) -> Result<IfMatch, Error> {
    let objects = store.objects().as_ref();
    let mode = PutMode::Update(version);
    let replace = |body: &'static str| objects.put_opts(key, body.into(), mode.clone().into());
    let mut replaced = replace("third").await;
    let is_refused = matches!(replaced, Err(Error::Precondition { .. }));
    if is_refused && store.switch_to_bare_etags(key).await {
        report("If-Match works only without quotes, as on Ceph 16, so s3mq leaves them out");
        replaced = replace("third").await;
    }

    if let Err(error) = replaced {
        if is_temporary(&error) {
            return Err(error);
        }
        // If the PUT was applied and its response lost, the store rightly refuses the retry. So
        // only the content shows whether the object was replaced.
        let content = objects.get(key).await?.bytes().await?;
        if content != "third" {
            if is_unrelated_to_condition(&error) {
                // This is no failure, since a producer needs no permission to replace objects.
                report("If-Match is untested: the store didn't permit replacing an object");
            } else {
                report("PUT with If-Match is refused: only one bench can ever lock a prefix");
            }
            return Ok(IfMatch::Unusable);
        }
    }

    match replace("fourth").await {
        Ok(_) => {
            report("PUT with If-Match replaces any object: a bench can't lock its prefix reliably");
            Ok(IfMatch::Unusable)
        }
        Err(Error::Precondition { .. }) => {
            report(IF_MATCH_WORKS);
            Ok(IfMatch::Works)
        }
        Err(error) => Err(error),
    }
}

/// Writes `keys`, and fails unless the next listing has them all.
async fn check_listing(store: &Store, directory: &Prefix, keys: &[Path]) -> Result<(), StoreError> {
    let objects = store.objects().as_ref();
    let put = |key| objects.put(key, PutPayload::from_static(b"x"));
    for written in future::join_all(keys.iter().map(put)).await {
        written.map_err(|error| store.request_error("PUT", &error))?;
    }
    let listed: Vec<_> = objects
        .list(Some(directory.path()))
        .try_collect()
        .await
        .map_err(|error| store.request_error("LIST", &error))?;

    // Only the new keys have to be listed. A cluster may leave out a key that was overwritten, and
    // the queue allows for that.
    let is_listed = |key: &Path| listed.iter().any(|object| object.location == *key);
    if !keys.iter().all(is_listed) {
        return Err(StoreError::unsuitable(
            &store.config,
            "does not list an object that was just written, though a queue needs consistent \
             listings",
        ));
    }
    Ok(())
}
