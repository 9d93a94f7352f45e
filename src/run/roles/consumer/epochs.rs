//! Tracks the first and the last commit of each producer epoch, to tell whether a producer was
//! still sending when the consumer ended.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::results::events::{OpenStream, ProducerEpoch};
use crate::transport::EndOfStream;

/// The times of a first and a last commit, in Unix microseconds of the producers' clocks.
#[derive(Clone, Copy)]
struct Span {
    first_us: i64,
    last_us: i64,
}

#[derive(Default)]
pub(super) struct Epochs {
    /// For each epoch that hasn't ended, the times of its first and its latest commit of messages.
    open: BTreeMap<ProducerEpoch, Span>,
    /// The span of all ended epochs together, from their earliest commit to their latest end.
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

    /// Lists the epochs that haven't ended, and judges whether each is still sending. The list is
    /// empty if no epoch has ended.
    pub(super) fn open_streams(&self, commit_interval: Duration) -> Vec<OpenStream> {
        let Some(ended) = self.ended else {
            return Vec::new();
        };
        let max_silent_seconds = (10.0 * commit_interval.as_secs_f64()).max(1.0);

        let mut streams = Vec::new();
        for (&by, commits) in &self.open {
            let seconds_before_end = ended.last_us.saturating_sub(commits.last_us) as f64 / 1e6;
            // An epoch whose last commit precedes the first commit of all ended epochs isn't part
            // of this run. It belongs to a preload, or to a producer that has been restarted since.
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
