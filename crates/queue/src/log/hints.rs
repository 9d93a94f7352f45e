//! What the store's notifications say about the log, and whether they can be relied on: they must
//! have named the last versions no later than those were read.

use tokio::sync::mpsc;

use crate::log::file_names::version_of_entry;
use crate::log::lake::Lake;
use crate::storage::{Created, Prefix};

/// After a failure, notifications must be in time for this many versions in a row. One isn't
/// enough: the event that fills a proxy's buffer is in time.
const PROBATION: u32 = 3;

#[derive(Debug)]
pub(crate) struct Hints {
    events: mpsc::Receiver<Created>,
    /// The start of the keys of the log.
    log: String,
    /// The first and the highest version that was named.
    first: Option<u64>,
    latest: Option<u64>,
    /// How many more versions must be named in time.
    unproven: u32,
    has_failed: bool,
}

impl Hints {
    /// Listens for what is written below `directory`, which contains the table's log.
    pub(crate) fn listen(lake: &Lake, directory: &Prefix) -> Self {
        Self::of(lake.store().listen(directory), lake.key("_delta_log/"))
    }

    fn of(events: mpsc::Receiver<Created>, log: String) -> Self {
        Self {
            events,
            log,
            first: None,
            latest: None,
            unproven: 1,
            has_failed: false,
        }
    }

    pub(crate) fn are_reliable(&self) -> bool {
        self.unproven == 0
    }

    /// Waits until `version` or a later one is named; for ever without notifications. `other` gets
    /// the objects that are written meanwhile. Cancel safe.
    pub(crate) async fn wait_for_version(&mut self, version: u64, mut other: impl FnMut(Created)) {
        while self.latest < Some(version) {
            let Some(created) = self.events.recv().await else {
                return std::future::pending().await;
            };
            match created.key.as_ref().strip_prefix(&self.log) {
                Some(name) => {
                    self.latest = self.latest.max(version_of_entry(name));
                    self.first = self.first.or(self.latest);
                }
                None => other(created),
            }
        }
    }

    /// Notes that `version` was read. Returns whether it had been named by then.
    pub(crate) fn found(&mut self, version: u64) -> bool {
        let named = tokio::task::unconstrained(self.wait_for_version(version, drop));
        let is_named = futures::FutureExt::now_or_never(named).is_some();
        if !is_named {
            // The stream can't have named versions from before it began, so a backlog is not a
            // failure.
            let is_backlog = self.latest.is_none() && !self.has_failed;
            if !is_backlog {
                self.fail();
            }
            return false;
        }

        if self.latest == Some(version) {
            if self.unproven == 1 {
                tracing::debug!(log = self.log, version, "notifications arrive in time");
            }
            self.unproven = self.unproven.saturating_sub(1);
        }
        self.first <= Some(version)
    }

    /// Notes that a version which was named isn't there.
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
        self.unproven = PROBATION;
        self.has_failed = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads versions 0, 1, … after the events that are given for each. Returns when the hints were
    /// reliable.
    fn reliable(events: &[&[u64]]) -> String {
        let (sender, receiver) = mpsc::channel(9);
        let mut hints = Hints::of(receiver, "log/".to_owned());
        let read = |(version, named): (u64, &&[u64])| {
            for named in *named {
                sender
                    .try_send(Created {
                        key: format!("log/{named:020}.json").into(),
                        size: 1,
                    })
                    .unwrap();
            }
            hints.found(version);
            if hints.are_reliable() { '+' } else { '-' }
        };
        (0..).zip(events).map(read).collect()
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
