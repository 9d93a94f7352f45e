//! Compares the first commits of a run with its last ones, to show whether commits take longer as a
//! table's log grows.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Latencies, LatencySummary};

/// A history has at most this many sections, so that its memory doesn't grow with the run. The
/// number is even, because sections are merged in pairs.
const MAX_SECTIONS: usize = 40;

/// Each end of a run is about one of this many parts of its commits.
const PARTS: u64 = 5;

/// The median of fewer commits depends too much on chance.
const MIN_COMMITS: u64 = 10;

/// A median that grows by a smaller factor doesn't count as slower.
const MIN_SLOWDOWN: f64 = 1.1;

/// The commits at both ends of a run. Each end has about a fifth of the commits, in whole
/// checkpoint intervals.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Aging {
    /// The first commits, including those of the warm-up.
    pub(crate) early: CommitsAtLength,
    /// The last commits.
    pub(crate) late: CommitsAtLength,
}

/// Consecutive commits, and the length of the log that they were added to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct CommitsAtLength {
    /// The number of versions that a table had halfway through these commits.
    pub(crate) versions: u64,
    /// How long these commits took.
    pub(crate) commit_time: LatencySummary,
    /// How long the PUTs of their log entries took, which depends neither on the log nor on the
    /// size of a batch. `None` in older results.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) put_time: Option<LatencySummary>,
}

impl Aging {
    /// The median time of the late commits, divided by that of the early commits.
    pub(crate) fn slowdown(&self) -> f64 {
        self.late.commit_time.p50_us as f64 / self.early.commit_time.p50_us.max(1) as f64
    }

    pub(crate) fn has_slowed(&self) -> bool {
        is_clearly_slower(&self.late.commit_time, &self.early.commit_time)
    }

    /// Whether the commits slowed together with their PUTs. The cause may then be the store or the
    /// machine, and not the log.
    pub(crate) fn has_slowed_with_store(&self) -> bool {
        match (&self.late.put_time, &self.early.put_time) {
            (Some(late), Some(early)) => self.has_slowed() && is_clearly_slower(late, early),
            _ => false,
        }
    }
}

/// The `late` median must exceed three quarters of the `early` times, because the medians of widely
/// scattered times also differ by chance.
fn is_clearly_slower(late: &LatencySummary, early: &LatencySummary) -> bool {
    let is_beyond_scatter = late.p50_us > early.p75_us;
    is_beyond_scatter && late.p50_us as f64 >= MIN_SLOWDOWN * early.p50_us as f64
}

/// The log that a run has committed to.
#[derive(Clone, Copy)]
pub(crate) struct Log {
    /// The length of the log before the run.
    pub(crate) preloaded_versions: u64,
    /// The number of versions after which the commits get quick again, as after a checkpoint.
    pub(crate) cycle: u64,
}

/// The times of a run's commits, in consecutive sections.
pub(crate) struct CommitHistory {
    sections: Vec<Section>,
    /// How many intervals of the timeline fill a section. It doubles as the run goes on.
    intervals_per_section: u64,
}

#[derive(Default)]
struct Section {
    intervals: u64,
    commit_times: Latencies,
    put_times: Latencies,
}

impl Section {
    fn add(&mut self, other: &Self) {
        self.intervals += other.intervals;
        self.commit_times.merge(&other.commit_times);
        self.put_times.merge(&other.put_times);
    }

    fn commits(&self) -> u64 {
        self.commit_times.count()
    }

    fn at_length(&self, versions: u64) -> Option<CommitsAtLength> {
        Some(CommitsAtLength {
            versions,
            commit_time: self.commit_times.summary()?,
            put_time: self.put_times.summary(),
        })
    }
}

impl Default for CommitHistory {
    fn default() -> Self {
        Self {
            sections: Vec::new(),
            intervals_per_section: 1,
        }
    }
}

impl CommitHistory {
    /// Adds the timeline's next interval: the times of its commits, and of their PUTs.
    pub(crate) fn add_interval(&mut self, commit_times: &Latencies, put_times: &Latencies) {
        if commit_times.count() == 0 {
            return;
        }
        let interval = Section {
            intervals: 1,
            commit_times: commit_times.clone(),
            put_times: put_times.clone(),
        };
        if let Some(last) = self.sections.last_mut()
            && last.intervals < self.intervals_per_section
        {
            last.add(&interval);
            return;
        }

        if self.sections.len() == MAX_SECTIONS {
            self.merge_pairs();
        }
        self.sections.push(interval);
    }

    fn merge_pairs(&mut self) {
        self.sections = self.sections.chunks(2).map(merged).collect();
        self.intervals_per_section *= 2;
    }

    /// The commits at both ends of the run; `None` if the run has too few.
    ///
    /// Commits also slow down from one checkpoint to the next, and then get quick again. So each
    /// end has whole checkpoint intervals, or its median would show its place between two
    /// checkpoints.
    pub(crate) fn aging(&self, log: Log) -> Option<Aging> {
        let all_commits = merged(&self.sections).commits();
        let cycle = log.cycle.max(1);
        let commits_per_end = (all_commits / PARTS / cycle).max(1) * cycle;
        if !(MIN_COMMITS..=all_commits / 2).contains(&commits_per_end) {
            return None;
        }
        let early = first_commits(self.sections.iter(), commits_per_end);
        let late = first_commits(self.sections.iter().rev(), commits_per_end);

        let versions_after = |commits: u64| log.preloaded_versions + commits;
        Some(Aging {
            early: early.at_length(versions_after(early.commits() / 2))?,
            late: late.at_length(versions_after(all_commits - late.commits() / 2))?,
        })
    }
}

/// The sum of the first `sections` whose number of commits is nearest to `wanted`.
fn first_commits<'a>(sections: impl Iterator<Item = &'a Section>, wanted: u64) -> Section {
    let mut sum = Section::default();
    for section in sections {
        if sum.commits() + section.commits() / 2 > wanted {
            break;
        }
        sum.add(section);
    }
    sum
}

fn merged(sections: &[Section]) -> Section {
    let mut sum = Section::default();
    for section in sections {
        sum.add(section);
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixtures::commit_history;

    const NEW_LOG: Log = Log {
        preloaded_versions: 0,
        cycle: 0,
    };

    #[test]
    fn the_rise_between_two_checkpoints_is_no_slowdown() {
        let log = Log {
            cycle: 100,
            ..NEW_LOG
        };
        for seconds in 1..120 {
            let history = commit_history(seconds, |second| 7 + 3 * (second % 10));

            match history.aging(log) {
                Some(aging) => assert!(!aging.has_slowed(), "{seconds} s: {aging:?}"),
                None => assert!(seconds < 20, "{seconds} s"),
            }
        }
    }

    #[test]
    fn each_end_has_the_time_of_the_commit_at_its_length_of_the_log() {
        // Each commit takes a millisecond longer than those of the second before.
        for seconds in [20, 45, 300, 3_000] {
            let history = commit_history(seconds, |second| 100 + second);
            let aging = history.aging(NEW_LOG).unwrap();

            assert!(aging.has_slowed());
            assert!(aging.early.versions < 2 * seconds && aging.late.versions > 8 * seconds);
            for end in [aging.early, aging.late] {
                let expected_ms = 100.0 + end.versions as f64 / 10.0;
                let median_ms = end.commit_time.p50_us as f64 / 1e3;
                assert!((median_ms / expected_ms - 1.0).abs() < 0.02, "{end:?}");
            }
        }
    }

    #[test]
    fn the_length_includes_the_preloaded_versions() {
        let log = Log {
            preloaded_versions: 10_000,
            ..NEW_LOG
        };
        let aging = commit_history(20, |_| 10).aging(log).unwrap();

        assert_eq!(aging.early.versions, 10_020);
        assert_eq!(aging.late.versions, 10_180);
    }

    #[test]
    fn neither_a_stall_nor_scatter_is_a_slowdown() {
        let stalled = commit_history(40, |second| if second == 38 { 5_000 } else { 10 });
        assert!(!stalled.aging(NEW_LOG).unwrap().has_slowed());

        let scattered = commit_history(40, |second| match second {
            0..4 => 10,
            4..8 => 30,
            _ => 20,
        });
        assert!(!scattered.aging(NEW_LOG).unwrap().has_slowed());
    }

    #[test]
    fn a_short_run_shows_nothing() {
        for seconds in [0, 4] {
            assert_eq!(commit_history(seconds, |_| 10).aging(NEW_LOG), None);
        }
    }
}
