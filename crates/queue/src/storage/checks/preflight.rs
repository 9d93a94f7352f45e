//! Checks, before anything is measured, that the store does what the queue depends on. For example,
//! if a store ignores `If-None-Match: *`, two producers silently overwrite each other's commits.
//! The checks write objects below the prefix and delete them again.

use std::time::Duration;

use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, future, stream};
use object_store::path::Path;
use object_store::{
    Error, ObjectStore, ObjectStoreExt, PutMode, PutOptions, PutPayload, UpdateVersion,
};
use s3mq_seam::random;

use super::races::{not_atomic, races_on};
use crate::storage::config::lake_path::Prefix;
use crate::storage::error::{Cause, StoreError};
use crate::storage::{RequestFailed, Store};
use s3mq_clock::monotonic_ns;

/// The directory below a prefix for the objects of the checks. Each run of them uses a subdirectory
/// with a UUID as its name.
pub(crate) const PREFLIGHT: &str = ".s3mq-preflight";
/// How many objects are written: enough to see in which order the store lists them.
const KEYS: usize = 4;
/// On how many keys conditional PUTs race.
const RACES: usize = 4;

/// Size of the object that is read back. Some servers buffer small answers to find out their
/// `Content-Length`; this is more than they buffer.
const BODY_BYTES: usize = 4 << 10;
/// Pause between two attempts to reach the store.
const PAUSE: Duration = Duration::from_millis(100);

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

/// Reports each check that succeeds, and returns whether the bucket is versioned. It is no failure
/// if the store denies what isn't needed.
pub(crate) fn check_store<'a>(
    needs: Needs,
    store: &'a Store,
    prefix: &'a Prefix,
    mut report: Box<dyn FnMut(&'static str) + Send>,
) -> BoxFuture<'a, Result<bool, StoreError>> {
    Box::pin(async move {
        let started_ns = monotonic_ns();
        let is_late =
            || Duration::from_nanos(monotonic_ns() - started_ns) > store.config().retry_timeout;
        while let Err(error) = store.admin().diagnose(prefix).await {
            // Only temporary errors are retried. If the store can't be reached, its address may be
            // wrong.
            if error.cause != Cause::Failing || is_late() {
                return Err(error);
            }
            tokio::time::sleep(PAUSE).await;
        }
        report("the store answers, the credentials work, the bucket is there");

        let directory = prefix.child(PREFLIGHT).child(&random::id().to_string());
        let keys: Vec<_> = (0..KEYS)
            .map(|key| directory.join(&format!("object-{key}")))
            .collect();
        // Producers and subscriptions start often, so they pay for one race.
        let races = if needs == Needs::Delete { RACES } else { 1 };
        let raced: Vec<_> = (0..races)
            .map(|key| directory.join(&format!("race-{key}")))
            .collect();
        let first = "first ".repeat(BODY_BYTES / 6);
        let result = match create(store.objects().as_ref(), &keys[0], first.clone()).await {
            // Nobody else uses this key. If it exists, an earlier attempt wrote it and its answer
            // was lost.
            Ok(()) | Err(Error::AlreadyExists { .. }) => {
                report("PUT with If-None-Match: * creates an object");
                run_checks(store, &directory, &keys, &raced, &first, &mut report).await
            }
            // A reader needn't write, so the reason for the refusal (a policy, a quota or a missing
            // header) doesn't matter.
            Err(error) if needs == Needs::Read && is_refusal(&error) => return Ok(false),
            Err(error) => Err(refused(
                store,
                &format!("PUT with If-None-Match: * below `{prefix}`"),
                error,
            )),
        };
        let deleted = store
            .objects()
            .delete_stream(stream::iter(keys.into_iter().chain(raced).map(Ok)).boxed());
        let deleted = deleted.try_for_each(|_| future::ready(Ok(()))).await;
        let may_stay =
            needs != Needs::Delete && matches!(deleted, Err(Error::PermissionDenied { .. }));
        let deleted = check_cleanup(store, &directory, deleted).await;
        let is_versioned = result?;
        match deleted {
            Ok(()) => report("DELETE works"),
            Err(error) if may_stay => tracing::warn!("the preflight's test objects stay: {error}"),
            Err(error) => return Err(error),
        }
        Ok(is_versioned)
    })
}

fn is_refusal(error: &Error) -> bool {
    RequestFailed::among_causes(error).is_some_and(|failed| !failed.is_retryable)
}

/// The checks after the first key was created with the content `first`.
async fn run_checks(
    store: &Store,
    directory: &Prefix,
    keys: &[Path],
    raced: &[Path],
    first: &str,
    report: &mut impl FnMut(&'static str),
) -> Result<bool, StoreError> {
    let objects = store.objects().as_ref();
    let fails = |how: &str| Err(StoreError::unsuitable(&store.config, how));
    let refused = |what| move |error| refused(store, what, error);
    let (key, others) = keys
        .split_first()
        .ok_or_else(|| StoreError::other("no key".to_owned()))?;
    let again = create(objects, key, "second".to_owned()).await;
    // Whatever the store answered, the content of the object decides.
    let kept = objects.get(key).await.map_err(refused("GET"))?;
    let version = UpdateVersion {
        e_tag: kept.meta.e_tag.clone(),
        version: kept.meta.version.clone(),
    };
    // If versioning is suspended, new objects have the version `null`, and each replaces the one
    // before.
    let is_versioned = kept
        .meta
        .version
        .as_ref()
        .is_some_and(|version| version != "null");
    let kept = kept.bytes().await.map_err(refused("GET"))?;
    match again {
        Err(Error::AlreadyExists { .. }) if kept == first => {
            report("the same PUT again is refused, the object is unchanged");
        }
        Ok(()) | Err(Error::AlreadyExists { .. }) => {
            return fails(
                "ignores `If-None-Match: *` on PUT: two producers would overwrite each \
                 other's commits",
            );
        }
        Err(error) => return Err(refused("a second PUT with If-None-Match: *")(error)),
    }

    let has_if_match = check_replacing(store, key, version, report).await;
    check_races(store, raced, has_if_match, report).await?;
    check_listing(store, directory, others, report).await?;
    report("GET returns what was written");

    match objects.get(&key.clone().join("absent")).await {
        Err(Error::NotFound { .. }) => report("GET of an absent key returns 404"),
        Ok(_) => return fails("returns an object that nobody wrote"),
        Err(error) => return Err(refused("GET of an absent key")(error)),
    }
    Ok(is_versioned)
}

/// Replaces `version` of an object twice. Returns whether only the first PUT succeeded.
async fn check_replacing(
    store: &Store,
    key: &Path,
    version: UpdateVersion,
    report: &mut impl FnMut(&'static str),
) -> bool {
    let objects = store.objects().as_ref();
    let replace = |body: &'static str| {
        let mode = PutMode::Update(version.clone());
        objects.put_opts(key, PutPayload::from_static(body.as_bytes()), mode.into())
    };
    let mut replaced = replace("third").await;
    if matches!(replaced, Err(Error::Precondition { .. })) && store.switch_to_bare_etags(key).await
    {
        report("If-Match works only without quotes, as on Ceph 16, so s3mq leaves them out");
        replaced = replace("third").await;
    }
    let replaced_again = replace("fourth").await;
    let has_if_match = replaced.is_ok() && replaced_again.is_err();
    report(match (replaced, replaced_again) {
        (Ok(_), Err(_)) => "PUT with If-Match replaces that object, and no other",
        (Ok(_), Ok(_)) => {
            "PUT with If-Match replaces any object: a bench can't lock its prefix reliably"
        }
        (Err(_), _) => "PUT with If-Match is refused: only one bench can ever lock a prefix",
    });
    has_if_match
}

/// Fails if a race of conditional PUTs on one of the `raced` keys has several winners.
async fn check_races(
    store: &Store,
    raced: &[Path],
    has_if_match: bool,
    report: &mut impl FnMut(&'static str),
) -> Result<(), StoreError> {
    let objects = store.objects().as_ref();
    let mut races = Vec::new();
    // Handshakes spread the first round's PUTs apart. The second round finds its connections open.
    for keys in raced.chunks(RACES / 2) {
        races.extend(
            future::join_all(keys.iter().map(|key| races_on(objects, key, has_if_match))).await,
        );
    }
    match races.into_iter().collect::<Result<Vec<_>, _>>() {
        Err(condition) => return Err(not_atomic(store, condition)),
        Ok(decided) if decided.contains(&true) => {
            report("in a few races of conditional PUTs, only one wins")
        }
        Ok(_) => {
            tracing::warn!(
                "simultaneous conditional PUTs all failed: it is unknown whether they are atomic"
            )
        }
    }
    Ok(())
}

/// Writes `keys`, and fails unless the next listing has them all.
async fn check_listing(
    store: &Store,
    directory: &Prefix,
    keys: &[Path],
    report: &mut impl FnMut(&'static str),
) -> Result<(), StoreError> {
    let objects = store.objects().as_ref();
    let fails = |how: &str| Err(StoreError::unsuitable(&store.config, how));
    let refused = |what| move |error| refused(store, what, error);
    for key in keys {
        objects
            .put(key, PutPayload::from_static(b"x"))
            .await
            .map_err(refused("PUT"))?;
    }
    let listed: Vec<_> = objects
        .list(Some(directory.path()))
        .try_collect()
        .await
        .map_err(refused("LIST"))?;
    // A cluster may leave out a key that is overwritten, and the queue allows for that.
    if keys
        .iter()
        .any(|key| listed.iter().all(|object| object.location != *key))
    {
        return fails(
            "does not list an object that was just written, though a queue needs consistent \
             listings",
        );
    }
    report("objects are listed at once");
    if !store.lists_in_order() {
        report(
            "they are listed in an order of the store's own: listings are read to their end \
             and sorted",
        );
    }
    Ok(())
}

pub(in crate::storage) async fn create(
    objects: &dyn ObjectStore,
    key: &Path,
    body: String,
) -> object_store::Result<()> {
    let options = PutOptions {
        mode: PutMode::Create,
        ..PutOptions::default()
    };
    objects
        .put_opts(key, PutPayload::from(body), options)
        .await
        .map(drop)
}

/// The error of a failed deletion, with the number of objects that are left.
pub(in crate::storage) async fn check_cleanup(
    store: &Store,
    directory: &Prefix,
    deleted: object_store::Result<()>,
) -> Result<(), StoreError> {
    let Err(error) = deleted else { return Ok(()) };
    let left = what_is_left(store, directory).await;
    Err(refused(store, &format!("DELETE ({left})"), error))
}

pub(in crate::storage) fn refused(store: &Store, what: &str, error: Error) -> StoreError {
    store.request_error(what, &error)
}

/// Describes how many objects are left below `prefix`; without the number if listing them takes
/// longer than [`STOP_GRACE`].
pub(crate) async fn what_is_left(store: &Store, prefix: &Prefix) -> String {
    left_below(store, prefix)
        .await
        .unwrap_or_else(|| format!("no object is left below `{prefix}`"))
}

/// Like [`what_is_left`]; `None` if nothing is left.
pub(in crate::storage) async fn left_below(store: &Store, prefix: &Prefix) -> Option<String> {
    let listing = store.objects().list(Some(prefix.path()));
    let count = listing.try_fold(0_u64, |count, _| future::ready(Ok(count + 1)));
    let objects = match tokio::time::timeout(STOP_GRACE, count).await {
        Ok(Ok(0)) => return None,
        Ok(Ok(1)) => "1 object is".to_owned(),
        Ok(Ok(count)) => format!("{count} objects are"),
        Ok(Err(_)) | Err(_) => "objects are".to_owned(),
    };
    Some(format!("{objects} left below `{prefix}`"))
}

/// How long it may take to clean up after a stop, or to count what is left.
pub(in crate::storage) const STOP_GRACE: Duration = Duration::from_secs(2);
