//! The lease that keeps two benches from using the same prefix.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::StreamExt;
use futures::future::BoxFuture;
use object_store::ObjectStoreExt;
use object_store::path::Path;

use super::key_forms::{BENCH_LOCK, Form, form_of};
use super::objects;
use crate::error::{CoreError, NoRecord, Obstacle};
use crate::lease::Lease;
use crate::log::lake::Lake;
use crate::storage::StoreError;

/// How long the lease lasts without a renewal.
const BENCH_LEASE: Duration = Duration::from_secs(30);

/// Locks the prefix of `lake` against other benches until the lease is released. Their error
/// messages name `holder`.
pub(crate) async fn lock_prefix(lake: &Lake, holder: &str) -> Result<Lease, CoreError> {
    lock_at(lake, lake.prefix().join(BENCH_LOCK), holder).await
}

/// Takes the lease with the key `lock`.
async fn lock_at(lake: &Lake, lock: Path, holder: &str) -> Result<Lease, CoreError> {
    let lease = Lease::take(lake.store(), lock.clone(), holder, BENCH_LEASE).await;
    lease.map_err(|error| cannot_lock(lake, &lock, error))
}

/// Rewords the error of a lease, so that it names the prefix and says what to do.
fn cannot_lock(lake: &Lake, lock: &Path, error: CoreError) -> CoreError {
    let directory = lock.as_ref().strip_suffix(BENCH_LOCK).unwrap_or_default();
    let prefix = directory.trim_end_matches('/');
    let words = |remedy| lake.store().words(remedy);
    let text = match error {
        CoreError::LeaseHeld { holder, .. } => {
            let advice = Obstacle::LockHeld.with_remedy(words);
            format!("cannot lock {prefix} (held by {holder}): {advice}")
        }
        CoreError::LeaseForeign {
            content: NoRecord::Unknown,
            ..
        } => {
            let advice = Obstacle::LockUnusable.with_remedy(words);
            format!("cannot lock {prefix}: {error}; {advice}")
        }
        CoreError::NoConditions(_) => {
            let advice = Obstacle::LockUnusable.with_remedy(words);
            format!("cannot lock {prefix} again: {error}; {advice}")
        }
        error => format!("cannot lock {prefix}: {error}"),
    };
    StoreError::other(text).into()
}

/// Keeps benches from using anything below the prefix of `lake`, by taking every lock that exists
/// above or below the prefix. With `whole`, the prefix itself is locked even if it has no lock yet.
pub(crate) fn lock_out_benches<'a>(
    lake: &'a Lake,
    whole: bool,
    holder: &'a str,
) -> BoxFuture<'a, Result<Vec<Lease>, CoreError>> {
    Box::pin(async move {
        let mut locks = BTreeSet::new();
        let segments: Vec<_> = lake.prefix().path().parts().collect();
        for length in 1..=segments.len() {
            let directory: Path = segments[..length].iter().cloned().collect();
            let lock = directory.join(BENCH_LOCK);
            let is_own_prefix = length == segments.len();
            if (whole && is_own_prefix) || is_visible(lake, &lock).await? {
                locks.insert(lock);
            }
        }
        add_locks_below(lake, &mut locks).await?;

        let mut leases = Vec::new();
        for lock in locks {
            // Go on without the lock if the store is full, because no bench can run on a full
            // store.
            if let Some(lease) = lake.store().unless_full(lock_at(lake, lock, holder)).await {
                leases.push(lease?.released_on_drop());
            }
        }
        Ok(leases)
    })
}

/// Adds the keys of the locks that exist below the prefix of `lake` to `locks`.
async fn add_locks_below(lake: &Lake, locks: &mut BTreeSet<Path>) -> Result<(), CoreError> {
    let mut directories_above_tables = BTreeSet::new();
    let mut listing = objects::list(lake, None);
    while let Some(object) = listing.next().await {
        let key = object.map_err(|error| lake.failed_list(&error))?.location;
        if key.filename() == Some(BENCH_LOCK) {
            locks.insert(key);
        } else if let Form::Ours(table) = form_of(&lake.relative(&key)) {
            for (end, _) in table.match_indices('/') {
                directories_above_tables.insert(table[..end].to_owned());
            }
        }
    }

    // A listing may lack a lock, because each renewal overwrites it. So a GET also looks for a lock
    // in each directory above a table.
    for directory in &directories_above_tables {
        let lock = lake.prefix().join(&format!("{directory}/{BENCH_LOCK}"));
        if !locks.contains(&lock) && is_visible(lake, &lock).await? {
            locks.insert(lock);
        }
    }
    Ok(())
}

/// Whether an object exists and may be read. A denial counts as absence, since credentials that are
/// limited to a prefix can't read the locks in its parent directories.
async fn is_visible(lake: &Lake, key: &Path) -> Result<bool, CoreError> {
    // Ask twice, since a single 404 may be wrong.
    for _ in 0..2 {
        match lake.store().objects().get(key).await {
            Ok(_) => return Ok(true),
            Err(object_store::Error::NotFound { .. }) => {}
            Err(object_store::Error::PermissionDenied { .. }) => break,
            Err(error) => {
                return Err(lake.failed(format!("GET of {}", lake.describe_key(key)), &error));
            }
        }
    }
    Ok(false)
}
