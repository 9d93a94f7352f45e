//! Predicts when the next commit will be sent, from the times in the last entries.
//!
//! A producer closes its batches at regular times, which form its *grid*. It commits each batch as
//! soon as the batch is stored. The prediction uses medians, so that a late commit, an empty
//! interval or another writer's commit doesn't move it. Producers without a common schedule have no
//! grid. All times are nanoseconds of the producer's clock.

use std::collections::VecDeque;

use super::poll::Sent;

/// How many commits are remembered.
const COMMITS: usize = 17;
/// How many commits a prediction needs.
const FEWEST_COMMITS: usize = 3;
/// How many of the latest commits determine the phase of the grid.
const ANCHORS: usize = 5;

#[derive(Debug, Default)]
pub(super) struct Grid {
    /// The latest commits, the newest first.
    commits: VecDeque<Sent>,
}

/// A prediction of when the next commit will be sent.
#[derive(Clone, Copy, Debug)]
pub(super) struct Due {
    pub at_ns: f64,
    /// One commit in eight is sent at least this long after `at_ns`.
    pub spread_ns: f64,
    /// The time between two commits.
    pub period_ns: f64,
}

/// The quantiles of `values` at the given eighths: 4 gives the median. `values` must not be empty.
fn eighths<const N: usize>(values: impl Iterator<Item = f64>, eighths: [usize; N]) -> [f64; N] {
    let mut sorted: Vec<_> = values.collect();
    sorted.sort_unstable_by(f64::total_cmp);
    eighths.map(|eighths| sorted[((sorted.len() - 1) * eighths + 3) / 8])
}

impl Grid {
    pub(super) fn push(&mut self, sent: Sent) {
        self.commits.truncate(COMMITS - 1);
        self.commits.push_front(sent);
    }

    pub(super) fn last(&self) -> Option<&Sent> {
        self.commits.front()
    }

    /// The mean time between two commits; `None` until there are enough commits to tell whether
    /// they are regular.
    pub(super) fn mean_gap_ns(&self) -> Option<f64> {
        if self.commits.len() < FEWEST_COMMITS {
            return None;
        }
        let last = self.commits.front()?;
        let first = self.commits.back()?;
        Some((last.at_ns - first.at_ns) / (self.commits.len() - 1) as f64)
    }

    /// Predicts the next commit; `None` if the commits are irregular.
    pub(super) fn due(&self) -> Option<Due> {
        if self.commits.len() < FEWEST_COMMITS {
            return None;
        }
        let last = self.last()?;
        let pairs = self.commits.iter().zip(self.commits.iter().skip(1));
        let gaps = pairs.map(|(later, earlier)| later.sealed_ns - earlier.sealed_ns);
        let [short_ns, period_ns, long_ns] = eighths(gaps, [2, 4, 6]);
        if long_ns - short_ns >= period_ns / 3.0 {
            return None;
        }
        let delays = self.commits.iter().map(|sent| sent.at_ns - sent.sealed_ns);
        let [delay_ns, late_ns] = eighths(delays, [4, 7]);

        // Each recent batch predicts when the next batch is sealed: add whole periods to its seal
        // time until the last batch is passed. The last batch may have been sealed a little early,
        // so times up to a quarter period after it are skipped too.
        let predictions = self.commits.iter().take(ANCHORS).map(|sent| {
            let periods = ((last.sealed_ns - sent.sealed_ns) / period_ns + 1.25).floor();
            sent.sealed_ns + periods * period_ns
        });
        let [sealed_ns] = eighths(predictions, [4]);
        Some(Due {
            at_ns: sealed_ns + delay_ns,
            spread_ns: late_ns - delay_ns + long_ns - period_ns,
            period_ns,
        })
    }
}
