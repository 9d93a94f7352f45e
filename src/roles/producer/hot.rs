//! See [`crate::hot`].

use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio_util::sync::CancellationToken;

use super::cutter::Content;
use super::pacer::Pacer;
use super::timeline::Timeline;
use crate::model::units::Rate;
use crate::model::workload::Schedule;
use crate::model::workload::{Arrival, Share};
use crate::model::workload::{Padding, Payload};
use crate::transport::Batch;
use s3mq_clock::Anchor;

/// Runs the pacer for `messages` that are all due already, so that it never sleeps. It writes the messages, records their
/// delays and fills the batch.
pub fn hand_over(rate: Rate, messages: u64) -> Option<Batch> {
    let (sender, mut batches) = mpsc::channel(1);
    let (intervals, _) = mpsc::unbounded_channel();
    let anchor = Anchor::now();
    let long = Duration::from_secs(3_600);
    Pacer {
        end: Default::default(),
        max_batch_bytes: super::MAX_BATCH_BYTES,
        schedule: Schedule::Paced { rate, messages, arrival: Arrival::Uniform, seed: 0, share: Share::WHOLE },
        start_ns: s3mq_clock::monotonic_ns() - rate.due_us(messages) as u64 * 1_000,
        // The interval must be over at once, or the pacer would sleep until the next tick.
        interval_ns: 1,
        commits_together: false,
        grace_ns: long.as_nanos() as u64,
        timeline: Timeline::new(&anchor, s3mq_clock::monotonic_ns(), long, intervals),
        content: Content::Stamped(Payload::new(None, Padding::Text, 1)),
        keys: None,
        anchor,
        stop: CancellationToken::new(),
        batches: sender,
        committing: watch::channel(0).1,
    }
    .run();
    batches.try_recv().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn everything_is_handed_over_at_once() {
        let rate = "100000".parse().unwrap();
        assert_eq!(hand_over(rate, 1_000).map(|batch| batch.len()), Some(1_000));
    }
}
