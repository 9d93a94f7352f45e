//! What the adaptive poll knows of a group commit.
//!
//! The pause between polls grows with the time between commits, and a group commits less often than
//! separate producers. Joining a group would therefore delay every commit that can't be predicted,
//! so the pause is limited while a group commits. All times are nanoseconds of our own clock.

use super::poll::CommitTiming;

/// The polls in one of the group's intervals, if its commits can't be predicted.
const POLLS_PER_INTERVAL: f64 = 6.0;
/// After this many intervals without a shared commit, the group is taken to have stopped.
const SILENT_INTERVALS: f64 = 2.0;
/// After a commit of a single producer, another one is expected for this many intervals.
const OUTSIDER_INTERVALS: f64 = 5.0;

#[derive(Debug, Default)]
pub(super) struct GroupActivity {
    /// The latest commit that several producers shared.
    shared: Option<SharedCommit>,
    /// When the latest commit of a single producer was found.
    lone_found_ns: Option<f64>,
}

#[derive(Clone, Copy, Debug)]
struct SharedCommit {
    found_ns: f64,
    interval_ns: f64,
}

impl GroupActivity {
    /// Notes a commit. An interval is cut to `max_interval_ns`, so that no entry can keep its group
    /// active for ever.
    pub(super) fn found(&mut self, sent: CommitTiming, found_ns: f64, max_interval_ns: f64) {
        let Some(interval_ns) = sent.group_interval_ns else {
            self.lone_found_ns = Some(found_ns);
            return;
        };
        self.shared = Some(SharedCommit {
            found_ns,
            interval_ns: interval_ns.min(max_interval_ns),
        });
    }

    /// The longest pause between polls; `None` unless a group commits.
    pub(super) fn longest_wait_ns(&self, now_ns: f64) -> Option<f64> {
        Some(self.interval_ns(now_ns)? / POLLS_PER_INTERVAL)
    }

    /// Whether a producer commits on its own beside a group. A poll that followed the group's
    /// schedule would find such a commit up to an interval late.
    pub(super) fn has_outsider(&self, now_ns: f64) -> bool {
        let Some(interval_ns) = self.interval_ns(now_ns) else {
            return false;
        };
        self.lone_found_ns
            .is_some_and(|found_ns| now_ns - found_ns < OUTSIDER_INTERVALS * interval_ns)
    }

    fn interval_ns(&self, now_ns: f64) -> Option<f64> {
        let shared = self.shared?;
        let is_active = now_ns - shared.found_ns < SILENT_INTERVALS * shared.interval_ns;
        is_active.then_some(shared.interval_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn commit(group_interval_ns: Option<f64>) -> CommitTiming {
        CommitTiming {
            sealed_ns: 0.0,
            at_ns: 0.0,
            put_ns: 0.0,
            group_interval_ns,
        }
    }

    #[test]
    fn a_group_that_has_stopped_costs_no_polls_although_others_still_commit() {
        for interval_ns in [600.0, 1e18] {
            let mut group = GroupActivity::default();
            group.found(commit(Some(interval_ns)), 0.0, 600.0);
            group.found(commit(None), 1_100.0, 600.0);

            assert_eq!(group.longest_wait_ns(1_100.0), Some(100.0));
            assert!(group.has_outsider(1_100.0));
            assert_eq!(group.longest_wait_ns(1_300.0), None);
            assert!(!group.has_outsider(1_300.0));
        }
    }
}
