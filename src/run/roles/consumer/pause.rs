//! Measures how a consumer catches up after a pause in the middle of a run. The pause simulates a
//! redeployment or a crash: prefetched data is discarded, the table is opened again, and the
//! consumer has to read everything that was committed in the meantime.
//!
//! The consumer has caught up when its latency is back to normal. The threshold is the p99 latency
//! from before the pause, and the last message of each batch is compared with it. Messages received
//! while catching up are excluded from all latency figures, because the pause made them late.

use crate::results::events::PauseSummary;

/// Tracks a consumer from the start of its pause until it has caught up. Times are in Unix
/// microseconds.
#[derive(Debug)]
pub(super) struct CatchUp {
    began_us: i64,
    /// The 99th percentile of the latencies before the pause.
    usual_latency_us: u64,
    /// When the pause ended; `None` while it lasts.
    ended_us: Option<i64>,
    has_caught_up: bool,
    /// The earliest due time of the messages that were received since the pause.
    first_due_us: Option<i64>,
    /// When the last received message was due.
    last_due_us: i64,
    last_received_us: i64,
    /// The backlog that the pause caused: how many of `messages` were due by the end of the pause.
    behind_messages: u64,
    /// The messages that were received while catching up.
    messages: u64,
    peak_rss_bytes: u64,
}

impl CatchUp {
    pub(super) fn begin(began_us: i64, usual_latency_us: u64) -> Self {
        Self {
            began_us,
            usual_latency_us,
            ended_us: None,
            has_caught_up: false,
            first_due_us: None,
            last_due_us: began_us,
            last_received_us: began_us,
            behind_messages: 0,
            messages: 0,
            peak_rss_bytes: 0,
        }
    }

    /// Records that the pause ended at `now_us`.
    pub(super) fn resume(&mut self, now_us: i64) {
        self.ended_us = Some(now_us);
    }

    /// Whether the consumer pauses or has not caught up yet.
    pub(super) fn is_behind(&self) -> bool {
        !self.has_caught_up
    }

    /// Counts `count` messages that were received before the consumer has caught up.
    pub(super) fn record(&mut self, due_us: i64, received_us: i64, count: u64) {
        let first_due_us = self.first_due_us.unwrap_or(due_us);
        self.first_due_us = Some(first_due_us.min(due_us));
        self.last_due_us = due_us;
        self.last_received_us = received_us;
        self.messages += count;
        if self.ended_us.is_some_and(|ended_us| due_us <= ended_us) {
            self.behind_messages += count;
        }
    }

    /// Checks at the end of a batch whether the consumer has caught up. `rss_bytes` is the resident
    /// memory of the process.
    pub(super) fn end_batch(&mut self, rss_bytes: u64) {
        self.peak_rss_bytes = self.peak_rss_bytes.max(rss_bytes);
        let latency_us = self.last_received_us - self.last_due_us;
        self.has_caught_up = self.messages > 0 && latency_us <= self.usual_latency_us as i64;
    }

    /// Summarizes the pause; `None` if the consumer ended while it was still paused.
    pub(super) fn summary(&self) -> Option<PauseSummary> {
        let ended_us = self.ended_us?;
        let seconds = |us: i64| us as f64 / 1e6;
        let reading_seconds = seconds(self.last_received_us - ended_us);
        let behind_seconds = match self.first_due_us {
            Some(due_us) => seconds((ended_us - due_us).max(0)),
            None => 0.0,
        };
        Some(PauseSummary {
            ended_us,
            seconds: seconds(ended_us - self.began_us),
            behind_messages: self.behind_messages,
            behind_seconds,
            usual_latency_us: self.usual_latency_us,
            messages: self.messages,
            messages_per_second: (self.messages > 0)
                .then(|| self.messages as f64 / reading_seconds),
            caught_up_seconds: self.has_caught_up.then_some(reading_seconds),
            peak_rss_bytes: self.peak_rss_bytes,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A pause from second 100 to 110, before which messages took a second at most. Each batch has
    /// the ten messages of one second, from second 99 on. The first batch arrives at second 112,
    /// and another follows every half second.
    fn pause(batches: i64) -> PauseSummary {
        let mut catch_up = CatchUp::begin(100_000_000, 1_000_000);
        assert_eq!(catch_up.summary(), None, "it has not gone on");
        catch_up.resume(110_000_000);
        for batch in 0..batches {
            assert!(catch_up.is_behind(), "batch {batch}");
            for message in 0..10 {
                let due_us = 99_000_000 + batch * 1_000_000 + message * 100_000;
                catch_up.record(due_us, 112_000_000 + batch * 500_000, 1);
            }
            catch_up.end_batch(1_000 - batch as u64);
        }
        assert_eq!(catch_up.is_behind(), batches < 24);
        catch_up.summary().unwrap()
    }

    #[test]
    fn caught_up_means_back_at_the_usual_latency() {
        // The last message of batch 23 is due at 122.9 and comes at 123.5.
        let summary = pause(24);

        assert_eq!(summary.seconds, 10.0);
        assert_eq!(summary.behind_seconds, 11.0);
        // Due from 99.0 to 110.0.
        assert_eq!(summary.behind_messages, 111);
        assert_eq!(summary.messages, 240);
        assert_eq!(summary.caught_up_seconds, Some(13.5));
        assert_eq!(summary.messages_per_second, Some(240.0 / 13.5));
        assert_eq!(summary.peak_rss_bytes, 1_000);
    }

    #[test]
    fn a_consumer_still_behind_at_the_end_has_not_caught_up() {
        let summary = pause(5);

        assert_eq!(summary.caught_up_seconds, None);
        assert_eq!(summary.behind_messages, 50);
        assert_eq!(summary.messages_per_second, Some(50.0 / 4.0));
    }
}
