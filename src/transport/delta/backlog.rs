//! Publishes a subscription's backlog as a metric.

use std::time::Duration;

use tokio::task::JoinSet;

use crate::console::metrics;
use s3mq_queue::{ErrorKind, Queue};

/// How often a subscription's backlog is counted.
const BACKLOG_INTERVAL: Duration = Duration::from_secs(5);

/// Starts a task that keeps the metric of a subscription's backlog up to date. Dropping the
/// returned `JoinSet` stops the task.
pub(super) fn watch(queue: Queue, subscription: String) -> JoinSet<()> {
    let mut tasks = JoinSet::new();
    tasks.spawn(keep_metric_updated(queue, subscription));
    tasks
}

async fn keep_metric_updated(queue: Queue, subscription: String) {
    // Opening the subscription reports a wrong name.
    let Ok(mut monitor) = queue.monitor(&subscription) else {
        return;
    };
    loop {
        let pause = match monitor.backlog().await {
            Ok(backlog) => {
                metrics::set_backlog(Some(backlog));
                BACKLOG_INTERVAL
            }
            // Retry soon: the subscription doesn't exist yet, but this consumer is about to create
            // it.
            Err(error) if error.kind() == ErrorKind::NotFound => Duration::from_millis(500),
            Err(error) => {
                tracing::warn!("the backlog is not known: {error}");
                metrics::set_backlog(None);
                BACKLOG_INTERVAL
            }
        };
        tokio::time::sleep(pause).await;
    }
}
