//! A subscription's state, as `s3mq stats` shows it.

use crate::queue::{Error, Queue, name_of};
use crate::subscription::{SubscriptionMonitor, SubscriptionStats};

#[doc(hidden)]
impl Queue {
    /// Creates a monitor of a subscription. Sends no request.
    pub fn monitor(&self, subscription: &str) -> Result<Monitor, Error> {
        let name = name_of(subscription)?;
        Ok(Monitor(SubscriptionMonitor::new(&self.lake, name)))
    }
}

/// Reads a subscription's statistics repeatedly. Each call reads only the changes since the last.
#[derive(Debug)]
pub struct Monitor(SubscriptionMonitor);

impl Monitor {
    /// The subscription's state now. Fails if one of its objects is damaged.
    pub async fn stats(&mut self) -> Result<SubscriptionStats, Error> {
        Ok(self.0.checked_stats().await?)
    }

    /// How many committed messages aren't acknowledged.
    pub async fn backlog(&mut self) -> Result<u64, Error> {
        Ok(self.0.backlog().await?)
    }
}
