//! The tests of conditional PUTs that only `s3mq check` runs, since they take too many requests for
//! a preflight.

use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt, future, stream};
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt, PutMode, PutPayload, UpdateVersion};
use s3mq_seam::random;

use super::preflight::{PREFLIGHT, check_cleanup, refused};
use super::races::{not_atomic, races_on};
use crate::storage::{Prefix, RequestFailed, Store, StoreError};

/// Each race tests one PUT: the first to arrive, which the others must lose against. If the store
/// mishandles one PUT in twenty, this many races miss that once in 700 times.
const MANY_RACES: usize = 128;
const RACES_AT_ONCE: usize = 8;

/// What the conditional PUTs of a store are good for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Conditions {
    /// Whether `If-Match` replaces the version that it names, and no other.
    pub has_if_match: bool,
    /// Whether most races had a winner. If not, they show nothing.
    pub are_decided: bool,
    /// The error if a race had several winners.
    pub violation: Option<String>,
}

/// Tests both conditions with many races; `None` if `stop` completes first.
pub(crate) async fn check_conditions(
    store: &Store,
    prefix: &Prefix,
    stop: BoxFuture<'_, ()>,
) -> Result<Option<Conditions>, StoreError> {
    let directory = prefix.child(PREFLIGHT).child(&random::id().to_string());
    let mut keys: Vec<_> = (0..MANY_RACES)
        .map(|key| directory.join(&format!("race-{key}")))
        .collect();
    let objects = store.objects().as_ref();
    let single = directory.join("object");
    let has_if_match = has_if_match(store, &single)
        .await
        .map_err(|error| refused(store, "PUT", error))?;
    // Races that have begun are finished, so that no object appears after the deletion.
    let races = stream::iter(keys.clone())
        .take_until(stop)
        .map(|key| async move { races_on(objects, &key, has_if_match).await });
    let races: Vec<_> = races.buffer_unordered(RACES_AT_ONCE).collect().await;
    keys.push(single);
    let deleted = objects
        .delete_stream(stream::iter(keys).map(Ok).boxed())
        .try_for_each(|_| future::ready(Ok(())));
    check_cleanup(store, &directory, deleted.await).await?;
    if races.len() != MANY_RACES {
        return Ok(None);
    }

    let decided_races = races.iter().filter(|race| **race == Ok(true)).count();
    let broken_condition = races.iter().find_map(|race| race.err());
    Ok(Some(Conditions {
        has_if_match,
        are_decided: decided_races > MANY_RACES / 2,
        violation: broken_condition.map(|condition| not_atomic(store, condition).to_string()),
    }))
}

async fn has_if_match(store: &Store, key: &Path) -> Result<bool, Error> {
    let objects = store.objects();
    let first = UpdateVersion::from(objects.put(key, "first".into()).await?);
    for body in ["second", "third"] {
        // An answer may get lost, so the content decides.
        if let Err(error) = objects
            .put_opts(key, body.into(), PutMode::Update(first.clone()).into())
            .await
            && RequestFailed::among_causes(&error).is_some_and(|failed| failed.is_retryable)
        {
            return Err(error);
        }
    }
    Ok(objects.get(key).await?.bytes().await? == "second")
}

/// Whether a PUT with `If-Match` creates an object that isn't there, as on MinIO before
/// September 2025.
pub(crate) fn if_match_creates_objects<'a>(
    store: &'a Store,
    prefix: &'a Prefix,
) -> BoxFuture<'a, Result<bool, StoreError>> {
    Box::pin(async move {
        let directory = prefix.child(PREFLIGHT).child(&random::id().to_string());
        let key = directory.join("missing");
        let version = UpdateVersion {
            e_tag: Some(format!("\"{}\"", random::id().simple())),
            version: None,
        };
        let put = store
            .objects()
            .put_opts(
                &key,
                PutPayload::from_static(b"x"),
                PutMode::Update(version).into(),
            )
            .await;
        check_cleanup(store, &directory, store.objects().delete(&key).await).await?;
        match put {
            Err(error)
                if RequestFailed::among_causes(&error)
                    .is_some_and(|failed| failed.is_retryable) =>
            {
                Err(refused(store, "PUT with If-Match", error))
            }
            put => Ok(put.is_ok()),
        }
    })
}
