//! How long a consumer's lease lasts.
//!
//! A short lease buys a quick takeover, at the price of a PUT for each renewal. An idle queue has
//! nothing to take over, so the default lease grows while no message comes.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::subscription::SubscriptionOptions;
use crate::subscription::delivery::DeliverySchedule;

/// The time without a message is this many times as long as the lease.
const REST_PER_LEASE: u32 = 10;

impl SubscriptionOptions {
    /// The lease of a consumer that has had no message for this long.
    pub(crate) fn lease_after(&self, rest: Duration) -> Duration {
        let grown = (rest / REST_PER_LEASE).min(self.longest_lease);
        grown.max(self.lease)
    }
}

#[derive(Debug)]
pub(in crate::subscription) struct LeaseTerm {
    options: SubscriptionOptions,
    schedule: Arc<Mutex<DeliverySchedule>>,
    last_work: Mutex<Work>,
    /// The shortest lease in the objects that this member has last read.
    shortest_read: Mutex<Duration>,
}

/// How far a consumer had got when it was last seen to work.
#[derive(Debug)]
struct Work {
    at: Instant,
    delivered: u64,
    /// Messages for other members count too, since the next one may be for this member.
    last_version_with_data: u64,
}

impl LeaseTerm {
    pub(crate) fn new(
        options: &SubscriptionOptions,
        schedule: Arc<Mutex<DeliverySchedule>>,
    ) -> Self {
        let opened = Work {
            at: Instant::now(),
            delivered: 0,
            last_version_with_data: 0,
        };
        Self {
            options: options.clone(),
            schedule,
            last_work: Mutex::new(opened),
            shortest_read: Mutex::new(options.lease),
        }
    }

    /// The duration that the consumer's own lease should have now.
    pub(crate) fn own(&self) -> Duration {
        let schedule = self.schedule.lock();
        let mut last = self.last_work.lock();
        let has_worked = schedule.has_unacknowledged()
            || schedule.counts.delivered != last.delivered
            || schedule.last_version_with_data != last.last_version_with_data;
        if has_worked {
            *last = Work {
                at: Instant::now(),
                delivered: schedule.counts.delivered,
                last_version_with_data: schedule.last_version_with_data,
            };
        }
        self.options.lease_after(last.at.elapsed())
    }

    /// The duration by which members watch each other, and that of the coordinator's lease. A
    /// member without slots sees no message, so it goes by the leases of the others.
    pub(super) fn of_group(&self) -> Duration {
        let shortest = self.own().min(*self.shortest_read.lock());
        shortest.max(self.options.lease)
    }

    pub(super) fn set_shortest_read(&self, lease: Duration) {
        *self.shortest_read.lock() = lease;
    }
}
