//! The lease of maintenance, which keeps rounds of retention and backups apart.

use std::time::Duration;

use tokio::time::sleep;

use super::key_forms::MAINTAINER;
use crate::error::CoreError;
use crate::lease::{Lease, POLL};
use crate::log::lake::Lake;

/// How long the lease is held without a renewal.
const DURATION: Duration = Duration::from_secs(30);
/// How a backup's description of itself begins. A round waits only for such a holder.
const BACKUP: &str = "a backup";

/// Takes the lease for a round. Fails if another process holds and renews it.
pub(crate) async fn take_for_round(lake: &Lake) -> Result<Lease, CoreError> {
    take(lake, &format!("process {}", std::process::id())).await
}

/// Takes the lease for a backup, as soon as it is free.
pub(crate) async fn take_for_backup(lake: &Lake) -> Result<Lease, CoreError> {
    let holder = format!("{BACKUP} in process {}", std::process::id());
    when_free(lake, || take(lake, &holder)).await
}

pub(crate) fn is_backup(holder: &str) -> bool {
    holder.starts_with(BACKUP)
}

/// Repeats `work` for as long as it fails because the lease is held.
pub(crate) async fn when_free<T, F: Future<Output = Result<T, CoreError>>>(
    lake: &Lake,
    work: impl Fn() -> F,
) -> Result<T, CoreError> {
    loop {
        let holder = match work().await {
            Err(CoreError::LeaseHeld { holder, .. }) => holder,
            outcome => return outcome,
        };
        let place = lake.describe();
        lake.warn_once(&format!(
            "waiting for {holder}, which holds the lease of maintenance of {place}"
        ));
        sleep(POLL).await;
    }
}

async fn take(lake: &Lake, holder: &str) -> Result<Lease, CoreError> {
    let key = lake.prefix().join(MAINTAINER);
    let lease = Lease::take(lake.store(), key, holder, DURATION).await?;
    Ok(lease.released_on_drop())
}
