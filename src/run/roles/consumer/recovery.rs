//! Measures how long a consumer takes to catch up after a stall of the store: from the store's
//! first answer until the delivery of a message that was due after that answer.

use crate::transport::Health;
use s3mq_clock::Anchor;

/// Measures how long the consumer takes to catch up after each stall of the store.
#[derive(Debug, Default)]
pub(super) struct Recovery {
    /// When the store first answered after each stall, in Unix microseconds. An entry is removed
    /// once the consumer has caught up after that stall.
    behind_us: Vec<i64>,
    longest_us: Option<i64>,
}

impl Recovery {
    /// Records that a batch was delivered at `now_ns` whose last message was due at `due_us`.
    pub(super) fn delivered(
        &mut self,
        health: &dyn Health,
        anchor: &Anchor,
        due_us: Option<i64>,
        now_ns: u64,
    ) {
        for answered_ns in health.ended_stalls() {
            self.behind_us.push(anchor.at_us(answered_ns));
        }
        if let Some(due_us) = due_us {
            self.record(due_us, anchor.at_us(now_ns));
        }
    }

    /// Records the recovery time of each stall that had ended by `due_us`. The delivery of a
    /// message that was due after a stall shows that the stall's backlog is cleared.
    fn record(&mut self, due_us: i64, now_us: i64) {
        let recovered = self
            .behind_us
            .extract_if(.., |answered_us| *answered_us <= due_us);
        for answered_us in recovered {
            self.longest_us = self.longest_us.max(Some(now_us - answered_us));
        }
    }

    /// The longest recovery time, in seconds. `None` if there was no stall, or if the consumer is
    /// still catching up after a stall.
    pub(super) fn longest_seconds(&self) -> Option<f64> {
        if !self.behind_us.is_empty() {
            return None;
        }
        self.longest_us.map(|us| us as f64 / 1e6)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The store answered again at these times.
    fn behind(answered_us: &[i64]) -> Recovery {
        Recovery {
            behind_us: answered_us.to_vec(),
            ..Recovery::default()
        }
    }

    #[test]
    fn recovery_ends_with_the_first_message_due_after_the_stall() {
        assert_eq!(behind(&[]).longest_seconds(), None, "there was no stall");
        let mut recovery = behind(&[20_000_000]);
        recovery.record(12_000_000, 21_000_000);
        assert_eq!(recovery.longest_seconds(), None, "it is still behind");
        recovery.record(21_000_000, 23_000_000);
        assert_eq!(recovery.longest_seconds(), Some(3.0));
        recovery.record(90_000_000, 99_000_000);
        assert_eq!(
            recovery.longest_seconds(),
            Some(3.0),
            "that was no recovery any more"
        );
    }

    #[test]
    fn the_longest_recovery_counts_and_none_where_one_is_missing() {
        let mut recovery = behind(&[20_000_000, 30_000_000]);
        recovery.record(22_000_000, 31_000_000);
        assert_eq!(
            recovery.longest_seconds(),
            None,
            "caught up with the first of two"
        );
        recovery.record(31_000_000, 32_000_000);
        assert_eq!(recovery.longest_seconds(), Some(11.0));
    }
}
