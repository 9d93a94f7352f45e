//! Limits how long a closing producer waits for background work: a checkpoint, or a round of
//! retention.

use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

/// A deadline for the waits of a closing producer. The deadline is `limit` after the first wait
/// begins, unless an earlier deadline is set. Clones share the deadline.
#[derive(Clone, Debug)]
pub(crate) struct CloseDeadline {
    limit: Duration,
    deadline: watch::Sender<Option<Instant>>,
}

impl CloseDeadline {
    pub(crate) fn new(limit: Duration) -> Self {
        Self {
            limit,
            deadline: watch::Sender::new(None),
        }
    }

    /// Ends all waits after `time` at the latest.
    pub(crate) fn end_within(&self, time: Duration) {
        let end = Instant::now().checked_add(time);
        self.deadline.send_modify(|deadline| {
            if let Some(end) = end
                && deadline.is_none_or(|current| end < current)
            {
                *deadline = Some(end);
            }
        });
    }

    /// Waits for `work`. Returns `None` if the deadline comes first.
    pub(crate) async fn wait_for<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        self.end_within(self.limit);
        let mut deadline = self.deadline.subscribe();
        let over = async {
            loop {
                let Some(end) = *deadline.borrow_and_update() else {
                    break;
                };
                if timeout_at(end, deadline.changed()).await.is_err() {
                    break;
                }
            }
        };
        tokio::select! {
            biased;
            done = work => Some(done),
            () = over => None,
        }
    }
}
