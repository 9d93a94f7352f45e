//! The lease that keeps two benches from using the same prefix.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::TryStreamExt;
use futures::future::BoxFuture;
use object_store::path::Path;
use object_store::{ObjectMeta, ObjectStoreExt};

use super::key_forms::{BENCH_LOCK, Form, form_of};
use super::objects;
use crate::error::{CoreError, Obstacle};
use crate::lease::Lease;
use crate::log::lake::Lake;
use crate::storage::StoreError;

/// How long the lease lasts without a renewal.
const BENCH_LEASE: Duration = Duration::from_secs(30);

/// Keeps other benches from using the prefix of `lake` until the lease is released; `holder` is
/// shown to them.
pub(crate) async fn lock_prefix(lake: &Lake, holder: &str) -> Result<Lease, CoreError> {
    lock_at(lake, lake.prefix().join(BENCH_LOCK), holder).await
}

async fn lock_at(lake: &Lake, lock: Path, holder: &str) -> Result<Lease, CoreError> {
    let prefix = lock
        .as_ref()
        .strip_suffix(BENCH_LOCK)
        .unwrap_or_default()
        .trim_end_matches('/')
        .to_owned();
    let lease = Lease::take(lake.store(), lock, holder, BENCH_LEASE).await;
    let words = |remedy| lake.store().words(remedy);
    let refused = lease.map_err(|error| match error {
        CoreError::LeaseHeld { holder, .. } => {
            format!(
                "cannot lock {prefix} (held by {holder}): {}",
                Obstacle::LockHeld.with_remedy(words)
            )
        }
        CoreError::LeaseForeign(_) => {
            format!(
                "cannot lock {prefix}: {error}; {}",
                Obstacle::LockUnusable.with_remedy(words)
            )
        }
        CoreError::NoConditions(_) => {
            format!(
                "cannot lock {prefix} again: {error}; {}",
                Obstacle::LockUnusable.with_remedy(words)
            )
        }
        error => format!("cannot lock {prefix}: {error}"),
    });
    refused.map_err(|text| StoreError::other(text).into())
}

/// Keeps benches from using anything below the prefix of `lake`.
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
            let above = directory.join(BENCH_LOCK);
            if (whole && length == segments.len()) || is_visible(lake, &above).await? {
                locks.insert(above);
            }
        }

        // A listing may lack a lock, which is overwritten all the time. So it is also looked for
        // above each table.
        let mut unlisted = BTreeSet::new();
        let mut listing = objects::list(lake, None);
        let failed = |error| lake.failed(format!("LIST of {}", lake.describe()), &error);
        while let Some(ObjectMeta { location: key, .. }) =
            listing.try_next().await.map_err(failed)?
        {
            if key.filename() == Some(BENCH_LOCK) {
                locks.insert(key);
            } else if let Form::Ours(table) = form_of(&lake.relative(&key)) {
                for (end, _) in table.match_indices('/') {
                    unlisted.insert(table[..end].to_owned());
                }
            }
        }
        for above in &unlisted {
            let lock = lake.prefix().join(&format!("{above}/{BENCH_LOCK}"));
            if !locks.contains(&lock) && is_visible(lake, &lock).await? {
                locks.insert(lock);
            }
        }

        let mut leases = Vec::new();
        for lock in locks {
            // No bench can work on a store that is too full for a lock.
            let lease = lake
                .store()
                .unless_full(lock_at(lake, lock, holder))
                .await
                .transpose()?;
            leases.extend(lease.map(Lease::released_on_drop));
        }
        Ok(leases)
    })
}

/// Whether an object exists and may be read. Credentials for one prefix can't see the locks above
/// it.
async fn is_visible(lake: &Lake, key: &Path) -> Result<bool, CoreError> {
    // One 404 proves nothing.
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
