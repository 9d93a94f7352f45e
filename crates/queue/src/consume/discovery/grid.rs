//! Predicts when the next commit will be sent, from the times in the last entries.
//!
//! A producer closes its batches at regular times, which form its *grid*. It commits each batch as
//! soon as the batch is stored. The prediction uses medians, so that a late commit, an empty
//! interval or another writer's commit doesn't move it. Producers without a common schedule have no
//! grid. Times are nanoseconds of the producer's clock, unless they say when a commit was found.

use std::collections::VecDeque;

use super::poll::CommitTiming;

/// How many commits are remembered.
const COMMITS: usize = 17;
/// How many commits a prediction needs.
const FEWEST_COMMITS: usize = 3;
/// How many of the latest commits determine the phase of the grid.
const ANCHORS: usize = 5;
/// This many fast commits in a row show that the store has become faster.
const FAST_IN_A_ROW: usize = 2;
/// A grid's period is at most this multiple of the mean time between commits. A longer one is the
/// difference between the clocks of several producers.
const MAX_PERIOD_GAPS: f64 = 2.0;

#[derive(Debug, Default)]
pub(super) struct CommitGrid {
    /// The latest commits, the newest first.
    commits: VecDeque<FoundCommit>,
}

#[derive(Debug)]
struct FoundCommit {
    sent: CommitTiming,
    /// When the commit was found, on our own clock.
    found_ns: f64,
}

/// A prediction of when the next commit will be sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct ExpectedCommit {
    pub at_ns: f64,
    /// One commit in eight is sent at least this long after `at_ns`.
    pub spread_ns: f64,
    /// The time between two commits.
    pub period_ns: f64,
}

/// A sorted sample, which must not be empty.
struct Sample(Vec<f64>);

impl Sample {
    fn new(values: impl Iterator<Item = f64>) -> Self {
        let mut sorted: Vec<_> = values.collect();
        sorted.sort_unstable_by(f64::total_cmp);
        Self(sorted)
    }

    /// The value nearest to the quantile `fraction`, or the lower of two equally near values.
    fn quantile(&self, fraction: f64) -> f64 {
        let rank = (self.0.len() - 1) as f64 * fraction;
        self.0[(rank - 0.5).ceil() as usize]
    }

    fn median(&self) -> f64 {
        self.quantile(0.5)
    }
}

impl CommitGrid {
    pub(super) fn push(&mut self, sent: CommitTiming, found_ns: f64) {
        self.commits.truncate(COMMITS - 1);
        self.commits.push_front(FoundCommit { sent, found_ns });
    }

    pub(super) fn last(&self) -> Option<&CommitTiming> {
        self.timings().next()
    }

    fn timings(&self) -> impl Iterator<Item = &CommitTiming> {
        self.commits.iter().map(|commit| &commit.sent)
    }

    /// The mean time between two commits; `None` until there are enough commits to tell whether
    /// they are regular. It is taken from our own clock, since the producers' clocks may differ.
    pub(super) fn mean_gap_ns(&self) -> Option<f64> {
        if self.commits.len() < FEWEST_COMMITS {
            return None;
        }
        let last = self.commits.front()?;
        let first = self.commits.back()?;
        Some((last.found_ns - first.found_ns) / (self.commits.len() - 1) as f64)
    }

    /// Predicts the next commit; `None` if the commits are irregular.
    pub(super) fn due(&self) -> Option<ExpectedCommit> {
        let mean_gap_ns = self.mean_gap_ns()?;

        // Batches are regular if the gaps between them vary by less than a third of the median.
        let gaps = self.gaps_between_batches();
        let period_ns = gaps.median();
        let long_gap_ns = gaps.quantile(0.75);
        let interquartile_range_ns = long_gap_ns - gaps.quantile(0.25);
        if interquartile_range_ns >= period_ns / 3.0 || period_ns > MAX_PERIOD_GAPS * mean_gap_ns {
            return None;
        }

        let delays = self.commit_delays();
        let median_delay_ns = delays.median();
        let extra_delay_ns = delays.quantile(0.875) - median_delay_ns;
        Some(ExpectedCommit {
            at_ns: self.next_seal_ns(period_ns)? + self.next_delay_ns(median_delay_ns),
            // Both a long delay and a long gap can make the commit later than predicted.
            spread_ns: extra_delay_ns + long_gap_ns - period_ns,
            period_ns,
        })
    }

    /// The times from sealing one batch to sealing the next.
    fn gaps_between_batches(&self) -> Sample {
        let pairs = self.timings().zip(self.timings().skip(1));
        Sample::new(pairs.map(|(later, earlier)| later.sealed_ns - earlier.sealed_ns))
    }

    /// The times from sealing a batch to sending its commit.
    fn commit_delays(&self) -> Sample {
        Sample::new(self.timings().map(|sent| sent.at_ns - sent.sealed_ns))
    }

    /// Predicts the time from sealing the next batch to sending its commit.
    ///
    /// The median takes nine commits to follow a store that has become much faster, and each of
    /// them would be requested too late. The latest delays replace it meanwhile.
    fn next_delay_ns(&self, median_ns: f64) -> f64 {
        let latest = self.timings().take(FAST_IN_A_ROW);
        let longest_ns = latest
            .map(|sent| sent.at_ns - sent.sealed_ns)
            .fold(0.0, f64::max);
        if longest_ns < median_ns / 4.0 {
            longest_ns
        } else {
            median_ns
        }
    }

    /// Predicts when the next batch is sealed; `None` before the first commit.
    fn next_seal_ns(&self, period_ns: f64) -> Option<f64> {
        let last = self.last()?;
        // Each recent batch gives one prediction, a whole number of periods after its own time.
        let predictions = self.timings().take(ANCHORS).map(|sent| {
            let periods_to_last = (last.sealed_ns - sent.sealed_ns) / period_ns;
            // Add one period, and a quarter more in case the last batch was sealed a little early.
            let periods_to_next = (periods_to_last + 1.25).floor();
            sent.sealed_ns + periods_to_next * period_ns
        });
        Some(Sample::new(predictions).median())
    }
}
