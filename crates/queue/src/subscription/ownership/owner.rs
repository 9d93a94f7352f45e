//! A consumer as the holder of a lease, and of the slots that the lease covers.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;

use super::LeaseTerm;
use crate::error::CoreError;
use crate::lease::Lease;
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::storage::Cause;
use crate::subscription::SubscriptionOptions;
use crate::subscription::delivery::DeliverySchedule;

/// The interval at which an expired lease is polled, since a late renewal sends no notification.
pub(crate) const LEASE_POLL: Duration = Duration::from_millis(20);

#[derive(Debug)]
pub(in crate::subscription) struct SlotOwner {
    pub name: SubscriptionName,
    pub lake: Lake,
    pub options: SubscriptionOptions,
    /// Each write of the lease saves the schedule's cursors.
    pub schedule: Arc<Mutex<DeliverySchedule>>,
    pub lease: Lease,
    pub term: Arc<LeaseTerm>,
    /// The error that ended this member's background task, if any.
    pub failure: OnceLock<CoreError>,
    /// Notified of acknowledgements, refusals, new slots, new permits and dropped receivers.
    pub changed: Notify,
}

impl SlotOwner {
    /// Whether the consumer may deliver now.
    pub(crate) fn is_active(&self) -> bool {
        self.failure.get().is_none() && self.lease.is_held()
    }

    /// Whether the lease is held now. Fails if it can't be renewed any more.
    pub(crate) fn has_lease(&self) -> Result<bool, CoreError> {
        if let Some(failure) = self.failure.get() {
            return Err(failure.clone());
        }
        if self.lease.is_held() {
            return Ok(true);
        }
        let Some(over) = self.lease.is_over().or_else(|| self.lease.failure()) else {
            return Ok(false);
        };
        let store = self.lake.store();
        Err(match over {
            CoreError::LeaseStore { key, error } if error.cause == Cause::Stalled => {
                let what = format!("PUT of {}", self.lake.describe_key(&key));
                self.lake.stalled(what, store.config().stall_timeout)
            }
            over => over,
        })
    }
}
