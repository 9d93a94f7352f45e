//! The poll that runs while notifications are relied on, to detect that they fail or are late. Its
//! GETs are timed to fall between two commits. On a MinIO cluster, a GET that overlaps a commit's
//! PUT can delay the PUT by hundreds of milliseconds.

use std::time::Duration;

use super::poll::{CommitTiming, RequestTimes};

const MIN_PAUSE: Duration = Duration::from_millis(100);
/// One version in this many is audited: it is requested a third of `pause_ns` before its
/// notification is expected. Without audits, a constant delay of all notifications would go
/// unnoticed.
const AUDIT_EVERY: u64 = 25;
/// Replaces `AUDIT_EVERY` while the timestamp of the last entry shows that notifications are
/// prompt. An early GET could then overlap the commit. The audits never stop entirely, because the
/// timestamp is from the producer's clock, which may be wrong.
const AUDIT_PROMPT_EVERY: u64 = 1_000;

/// Says after each hit and each miss when to send the next GET, unless a notification comes first.
pub(super) struct SlowPoll {
    pause_ns: u64,
}

impl SlowPoll {
    pub(super) fn new(expected: Duration) -> Self {
        Self {
            pause_ns: expected.max(MIN_PAUSE).as_nanos() as u64,
        }
    }

    pub(super) fn hit(
        &self,
        version: u64,
        request: RequestTimes,
        sent: Option<CommitTiming>,
    ) -> u64 {
        let early_ns = self.pause_ns / 3;
        // A commit may take twice as long as the PUT of its data file.
        let looks_prompt = |sent: CommitTiming| {
            (0.0..early_ns as f64 + 2.0 * sent.put_ns)
                .contains(&(request.at_ns as f64 - sent.at_ns))
        };
        let every = if sent.is_some_and(looks_prompt) {
            AUDIT_PROMPT_EVERY
        } else {
            AUDIT_EVERY
        };
        let is_audit = version % every == every - 1;
        let pause_ns = if is_audit {
            self.pause_ns - early_ns
        } else {
            self.pause_ns * 3 / 2
        };
        request.at_ns + pause_ns
    }

    pub(super) fn miss(&self, request: RequestTimes) -> u64 {
        request.at_ns + self.pause_ns
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// How many of 2,000 commits, 100 ms apart and 15 ms long, are requested before their event,
    /// which seems to take `event_ms`.
    fn audits(event_ms: Option<i64>) -> usize {
        let is_audit = |version: &u64| {
            let at_ns = (version + 10) * 100 * MS;
            let sent = event_ms.map(|ms| at_ns as f64 - (ms * MS as i64) as f64);
            let sent = sent.map(|at_ns| CommitTiming {
                sealed_ns: at_ns,
                at_ns,
                put_ns: (15 * MS) as f64,
                group_interval_ns: None,
            });
            let request = RequestTimes {
                at_ns,
                answered_ns: at_ns + 8 * MS,
            };
            SlowPoll::new(Duration::from_millis(100)).hit(*version, request, sent)
                < at_ns + 100 * MS
        };
        (0..2_000).filter(is_audit).count()
    }

    #[test]
    fn an_early_get_that_would_meet_the_commit_is_rare() {
        for event_ms in [0, 20, 33, 40, 48] {
            assert_eq!(audits(Some(event_ms)), 2, "{event_ms} ms");
        }
    }

    #[test]
    fn events_that_may_be_late_are_checked_often() {
        for event_ms in [Some(70), Some(900), Some(-5), None] {
            assert_eq!(audits(event_ms), 80, "{event_ms:?} ms");
        }
    }
}
