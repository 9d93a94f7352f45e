//! A subscription's backlog as a metric.

use std::time::Duration;

use futures::StreamExt;
use metrics::gauge;
use tokio::task::JoinSet;

use s3mq_queue::{ErrorKind, Lake, Queue, SubscriptionName};

/// How often a subscription's backlog is counted.
const BACKLOG_EVERY: Duration = Duration::from_secs(5);

/// Serves the backlog of a subscription, until the returned set is dropped.
pub(super) fn watch(lake: Lake, name: SubscriptionName) -> JoinSet<()> {
    JoinSet::from_iter([async move {
        let mut backlogs = Queue::of_checked(lake).backlogs(name);
        while let Some(counted) = backlogs.next().await {
            let pause = match counted {
                Ok(backlog) => {
                    gauge!("s3mq_subscription_backlog").set(backlog as f64);
                    BACKLOG_EVERY
                }
                // This consumer is about to create the subscription.
                Err(error) if error.kind() == ErrorKind::NotFound => Duration::from_millis(500),
                Err(error) => {
                    tracing::warn!("the backlog is not known: {error}");
                    gauge!("s3mq_subscription_backlog").set(f64::NAN);
                    BACKLOG_EVERY
                }
            };
            tokio::time::sleep(pause).await;
        }
    }])
}
