//! When each producer epoch has committed. This shows whether a producer was still sending when the
//! consumer ended.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::model::events::{OpenStream, ProducerEpoch};
use crate::transport::EndOfStream;

/// The times of a first and a last commit, in Unix microseconds of the producers' clocks.
#[derive(Clone, Copy)]
struct Span {
    first_us: i64,
    last_us: i64,
}

#[derive(Default)]
pub(super) struct Epochs {
    /// The commits of messages of each epoch that has not ended.
    open: BTreeMap<ProducerEpoch, Span>,
    /// The time from the first commit of the epochs that have ended to the last of their ends.
    ended: Option<Span>,
}

impl Epochs {
    pub(super) fn record_commit(&mut self, epoch: ProducerEpoch, at_us: i64) {
        let commits = self.open.entry(epoch).or_insert(Span {
            first_us: at_us,
            last_us: at_us,
        });
        commits.last_us = at_us;
    }

    pub(super) fn record_end(&mut self, end: &EndOfStream) {
        let commits = self.open.remove(&end.by);
        let Some(last_us) = end.committed_us else {
            return;
        };
        let first_us = commits.map_or(last_us, |commits| commits.first_us);
        let ended = self.ended.get_or_insert(Span { first_us, last_us });
        ended.first_us = ended.first_us.min(first_us);
        ended.last_us = ended.last_us.max(last_us);
    }

    /// The epochs that had not ended when the last end came.
    pub(super) fn open_streams(&self, commit_interval: Duration) -> Vec<OpenStream> {
        let Some(ended) = self.ended else {
            return Vec::new();
        };
        let max_silent_seconds = (10.0 * commit_interval.as_secs_f64()).max(1.0);

        let mut streams = Vec::new();
        for (&by, commits) in &self.open {
            let seconds_before_end = ended.last_us.saturating_sub(commits.last_us) as f64 / 1e6;
            // If an epoch committed nothing since the first commit of the epochs that ended, it is
            // from a preload, or from a producer that was restarted since.
            let is_of_this_run = commits.last_us >= ended.first_us;
            streams.push(OpenStream {
                by,
                seconds_before_end,
                is_sending: is_of_this_run && seconds_before_end <= max_silent_seconds,
            });
        }
        streams
    }
}
