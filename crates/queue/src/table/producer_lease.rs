//! The lease with which one transactional producer works while others stand by. It only saves work:
//! the transaction identifiers alone keep two producers from committing the same input.

use std::time::Duration;

use twox_hash::XxHash64;

use super::key_forms::PRODUCER_LEASES;
use crate::error::CoreError;
use crate::lease::Lease;
use crate::log::lake::Lake;

/// Takes the lease of the producers with this `identifier`, as soon as its holder has released it
/// or has stopped renewing it.
pub(crate) async fn take_when_free(
    lake: &Lake,
    identifier: &str,
    duration: Duration,
) -> Result<Lease, CoreError> {
    // The key has a hash, since an identifier may be any text.
    let number = XxHash64::oneshot(0, identifier.as_bytes());
    let key = lake.prefix().join(&format!("{PRODUCER_LEASES}{number}"));
    let holder = format!("process {}", std::process::id());
    loop {
        // An attempt watches the lease until its holder renews it, so this loop needs no pause.
        match Lease::take(lake.store(), key.clone(), &holder, duration).await {
            Err(CoreError::LeaseHeld { .. }) => {}
            taken => return Ok(taken?.released_on_drop()),
        }
    }
}
