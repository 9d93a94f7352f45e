//! The tests of conditional PUTs that only `s3mq check` runs, since they take too many requests for
//! a preflight.

use futures::future::BoxFuture;
use futures::{StreamExt, stream};
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt, PutMode, PutPayload, UpdateVersion};
use s3mq_seam::random;

use super::races::{IfMatch, Losers, RaceOutcome, check_atomic, races_on};
use super::scratch::{check_cleanup, delete_all, numbered_keys, scratch_directory};
use crate::storage::{Prefix, RequestFailed, Store, StoreError};

/// The number of races. Each race tests one PUT: the first to arrive, which the others must lose
/// against. If the store mishandles one PUT in twenty, the chance that all races miss the fault is
/// 1 in 700.
const MANY_RACES: usize = 128;
const RACES_AT_ONCE: usize = 8;

/// The results of testing a store's conditional PUTs.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Conditions {
    /// Whether `If-Match` replaces the version that it names, and no other.
    pub has_if_match: bool,
    /// Whether most races had a winner. Races without a winner prove nothing.
    pub are_decided: bool,
    /// The error if a race had several winners.
    pub violation: Option<String>,
}

/// Tests `If-None-Match` and `If-Match` with many races; `None` if `stop` completes first.
pub(crate) async fn check_conditions(
    store: &Store,
    prefix: &Prefix,
    stop: BoxFuture<'_, ()>,
) -> Result<Option<Conditions>, StoreError> {
    let directory = scratch_directory(prefix);
    let if_match_key = directory.join("object");
    let if_match = match test_if_match(store, &if_match_key).await {
        Ok(if_match) => if_match,
        Err(error) => {
            if !is_temporary(&error) {
                let _ = store.objects().delete(&if_match_key).await;
            }
            return Err(store.request_error("PUT", &error));
        }
    };

    let mut keys = numbered_keys(&directory, "race", MANY_RACES);
    let objects = store.objects().as_ref();
    // After a stop, running races still finish. A cancelled PUT could otherwise create its object
    // after the cleanup.
    let races = stream::iter(keys.clone())
        .take_until(stop)
        .map(|key| async move { races_on(objects, &key, if_match, Losers::Retry).await });
    let races: Vec<_> = races.buffer_unordered(RACES_AT_ONCE).collect().await;

    keys.push(if_match_key);
    let deleted = delete_all(store, keys).await;
    check_cleanup(store, &directory, deleted).await?;
    if races.len() != MANY_RACES {
        return Ok(None);
    }

    if races.contains(&RaceOutcome::Denied) {
        tracing::warn!("access was denied to conditional PUTs below {directory}; check the policy");
    }
    let decided_races = races
        .iter()
        .filter(|race| **race == RaceOutcome::OneWinner)
        .count();
    let violation = check_atomic(store, &races).err();
    Ok(Some(Conditions {
        has_if_match: if_match == IfMatch::Works,
        are_decided: decided_races > MANY_RACES / 2,
        violation: violation.map(|error| error.to_string()),
    }))
}

/// Writes an object and tries twice to replace its first version. Only the first try may succeed.
async fn test_if_match(store: &Store, key: &Path) -> Result<IfMatch, Error> {
    let objects = store.objects();
    let first = UpdateVersion::from(objects.put(key, "first".into()).await?);
    for body in ["second", "third"] {
        let mode = PutMode::Update(first.clone());
        let put = objects.put_opts(key, body.into(), mode.into()).await;
        if let Err(error) = put
            && is_unrelated_to_condition(&error)
        {
            return Err(error);
        }
    }

    // A PUT whose answer was lost is refused on its retry, so only the content shows what happened.
    let content = objects.get(key).await?.bytes().await?;
    if content == "second" {
        Ok(IfMatch::Works)
    } else {
        Ok(IfMatch::Unusable)
    }
}

/// Whether a request ran out of retries on a transient error. Such a failure doesn't show whether
/// the store checks the request's precondition.
pub(super) fn is_temporary(error: &Error) -> bool {
    RequestFailed::among_causes(error).is_some_and(|failed| failed.is_retryable)
}

/// Whether a PUT has failed for a reason that says nothing about its precondition.
pub(super) fn is_unrelated_to_condition(error: &Error) -> bool {
    let Some(failed) = RequestFailed::among_causes(error) else {
        return false;
    };
    // A store that lacks a condition calls the request invalid, unsupported or conflicting.
    let may_be_about_condition = matches!(
        failed.outcome.status,
        Some(400 | 404 | 405 | 409 | 412 | 501)
    );
    failed.is_retryable || failed.outcome.is_kms_failure() || !may_be_about_condition
}

/// Whether a PUT with `If-Match` creates an object that isn't there, as on MinIO before
/// September 2025.
pub(crate) fn if_match_creates_objects<'a>(
    store: &'a Store,
    prefix: &'a Prefix,
) -> BoxFuture<'a, Result<bool, StoreError>> {
    Box::pin(async move {
        let directory = scratch_directory(prefix);
        let key = directory.join("missing");
        let version = UpdateVersion {
            e_tag: Some(format!("\"{}\"", random::id().simple())),
            version: None,
        };
        let body = PutPayload::from_static(b"x");
        let mode = PutMode::Update(version);
        let put = store.objects().put_opts(&key, body, mode.into()).await;

        let deleted = store.objects().delete(&key).await;
        check_cleanup(store, &directory, deleted).await?;
        match put {
            Err(error) if is_unrelated_to_condition(&error) => {
                Err(store.request_error("PUT with If-Match", &error))
            }
            put => Ok(put.is_ok()),
        }
    })
}
