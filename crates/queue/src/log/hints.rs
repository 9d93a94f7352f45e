//! Tracks the store's notifications of new log entries, and whether they are reliable. They are
//! reliable if the notification of each recent version had arrived by the time its entry was read.

use tokio::sync::mpsc;

use crate::log::file_names::version_of_entry;
use crate::log::lake::Lake;
use crate::storage::{Created, Prefix};

/// After a failure, notifications must be in time for this many versions in a row. One isn't
/// enough, because a proxy that buffers events still passes on the last event of each buffer in
/// time.
const PROBATION: u32 = 3;

#[derive(Debug)]
pub(crate) struct Hints {
    events: mpsc::Receiver<Created>,
    /// The key prefix of the log's entries.
    log: String,
    /// The first version that a notification has named.
    first: Option<u64>,
    /// The highest version that a notification has named.
    latest: Option<u64>,
    /// How many more notifications must arrive in time before they count as reliable.
    probation_left: u32,
    has_failed: bool,
}

impl Hints {
    /// Subscribes to notifications of new objects below `directory`, which contains the table's
    /// log.
    pub(crate) fn listen(lake: &Lake, directory: &Prefix) -> Self {
        Self::of(lake.store().listen(directory), lake.key("_delta_log/"))
    }

    fn of(events: mpsc::Receiver<Created>, log: String) -> Self {
        Self {
            events,
            log,
            first: None,
            latest: None,
            probation_left: 1,
            has_failed: false,
        }
    }

    pub(crate) fn are_reliable(&self) -> bool {
        self.probation_left == 0
    }

    /// Waits until a notification names `version` or a later version. Without notifications, it
    /// waits for ever. `on_other_object` is called for new objects outside the log. Cancel safe.
    pub(crate) async fn wait_for_version(
        &mut self,
        version: u64,
        mut on_other_object: impl FnMut(Created),
    ) {
        while self.latest < Some(version) {
            let Some(created) = self.events.recv().await else {
                return std::future::pending().await;
            };
            match created.key.as_ref().strip_prefix(&self.log) {
                Some(name) => {
                    self.latest = self.latest.max(version_of_entry(name));
                    self.first = self.first.or(self.latest);
                }
                None => on_other_object(created),
            }
        }
    }

    /// Records that `version` was read. Returns whether its notification had arrived by then.
    pub(crate) fn found(&mut self, version: u64) -> bool {
        // Take in the notifications that have arrived, without waiting for more.
        let named = tokio::task::unconstrained(self.wait_for_version(version, drop));
        let is_named = futures::FutureExt::now_or_never(named).is_some();
        if !is_named {
            // Versions that were committed before we subscribed have no notification. So until the
            // first notification arrives, a missing one doesn't count as a failure.
            let is_backlog = self.latest.is_none() && !self.has_failed;
            if !is_backlog {
                self.fail();
            }
            return false;
        }

        if self.latest == Some(version) {
            if self.probation_left == 1 {
                tracing::debug!(log = self.log, version, "notifications arrive in time");
            }
            self.probation_left = self.probation_left.saturating_sub(1);
        }
        self.first <= Some(version)
    }

    /// Records that a GET didn't find the version that a notification had announced.
    pub(crate) fn note_false_hint(&mut self) {
        self.latest = None;
        self.fail();
    }

    fn fail(&mut self) {
        if self.are_reliable() {
            tracing::debug!(
                log = self.log,
                latest = self.latest,
                "a notification was late or wrong, so the log is polled"
            );
        }
        self.probation_left = PROBATION;
        self.has_failed = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads the versions from 0 on, each after the notifications that `events` has for it. The
    /// result has a `+` for each version after which the hints were reliable, and otherwise a `-`.
    fn reliable(events: &[&[u64]]) -> String {
        let (sender, receiver) = mpsc::channel(9);
        let mut hints = Hints::of(receiver, "log/".to_owned());
        let mut result = String::new();
        for (version, named_versions) in (0..).zip(events) {
            for named in *named_versions {
                let key = format!("log/{named:020}.json").into();
                sender.try_send(Created { key, size: 1 }).unwrap();
            }
            hints.found(version);
            result.push(if hints.are_reliable() { '+' } else { '-' });
        }
        result
    }

    #[test]
    fn only_events_that_come_in_time_are_relied_on() {
        assert_eq!(reliable(&[&[], &[], &[2], &[3]]), "--++", "a backlog");
        assert_eq!(reliable(&[&[0, 0], &[1, 0], &[1, 2]]), "+++", "doubled");
        assert_eq!(reliable(&[&[0], &[], &[2], &[3], &[4]]), "+---+", "dropped");
        assert_eq!(
            reliable(&[&[0], &[], &[4], &[], &[]]),
            "+----",
            "one for many"
        );
        assert_eq!(reliable(&[&[], &[0], &[1], &[2], &[3]]), "-----", "late");
        assert_eq!(
            reliable(&[&[0], &[], &[1, 2], &[], &[3, 4], &[], &[5, 6]]),
            "+------",
            "buffered"
        );
    }
}
