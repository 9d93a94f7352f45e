//! Compares the first commits of a run with its last ones, to show whether commits take longer as a
//! table's log grows.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{Latencies, LatencySummary};

/// A history has at most this many sections, so that its memory doesn't grow with the run. The
/// number is even, because sections are merged in pairs.
const MAX_SECTIONS: usize = 40;

/// Each end of a run takes one in this many sections, rounded up.
const SECTIONS_PER_END: usize = 5;

/// The median of fewer commits depends too much on chance.
const MIN_COMMITS: u64 = 10;

/// A median that grows by a smaller factor doesn't count as slower.
const MIN_SLOWDOWN: f64 = 1.1;

/// The commits at both ends of a run. Each end covers about a fifth of the run.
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
}

impl Aging {
    /// The median time of the late commits, divided by that of the early commits.
    pub(crate) fn slowdown(&self) -> f64 {
        self.late.commit_time.p50_us as f64 / self.early.commit_time.p50_us.max(1) as f64
    }

    /// Whether the commits clearly slowed. The late median must exceed three quarters of the early
    /// commits, because the medians of widely scattered times also differ by chance.
    pub(crate) fn has_slowed(&self) -> bool {
        let is_beyond_scatter = self.late.commit_time.p50_us > self.early.commit_time.p75_us;
        is_beyond_scatter && self.slowdown() >= MIN_SLOWDOWN
    }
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
    /// Adds the commits of the timeline's next interval.
    pub(crate) fn add_interval(&mut self, commit_times: &Latencies) {
        if commit_times.count() == 0 {
            return;
        }
        if let Some(last) = self.sections.last_mut()
            && last.intervals < self.intervals_per_section
        {
            last.intervals += 1;
            last.commit_times.merge(commit_times);
            return;
        }

        if self.sections.len() == MAX_SECTIONS {
            self.merge_pairs();
        }
        self.sections.push(Section {
            intervals: 1,
            commit_times: commit_times.clone(),
        });
    }

    fn merge_pairs(&mut self) {
        self.sections = self.sections.chunks(2).map(merged).collect();
        self.intervals_per_section *= 2;
    }

    /// The commits at both ends of the run; `None` if either end has too few. The commits were
    /// spread over `tables`, each of which had `preloaded_versions` before the run.
    pub(crate) fn aging(&self, preloaded_versions: u64, tables: u16) -> Option<Aging> {
        let count = self.sections.len();
        if count < SECTIONS_PER_END {
            return None;
        }
        let sections_per_end = count.div_ceil(SECTIONS_PER_END);
        let early = merged(&self.sections[..sections_per_end]).commit_times;
        let late = merged(&self.sections[count - sections_per_end..]).commit_times;
        if early.count() < MIN_COMMITS || late.count() < MIN_COMMITS {
            return None;
        }

        let all_commits = merged(&self.sections).commit_times.count();
        let versions_after = |commits: u64| preloaded_versions + commits / u64::from(tables);
        Some(Aging {
            early: CommitsAtLength {
                versions: versions_after(early.count() / 2),
                commit_time: early.summary()?,
            },
            late: CommitsAtLength {
                versions: versions_after(all_commits - late.count() / 2),
                commit_time: late.summary()?,
            },
        })
    }
}

fn merged(sections: &[Section]) -> Section {
    let mut sum = Section::default();
    for section in sections {
        sum.intervals += section.intervals;
        sum.commit_times.merge(&section.commit_times);
    }
    sum
}

#[cfg(test)]
mod tests {
    use crate::fixtures::commit_history;

    #[test]
    fn each_end_has_the_time_of_the_commit_at_its_length_of_the_log() {
        // Each commit takes a millisecond longer than those of the second before.
        for seconds in [20, 45, 300, 3_000] {
            let history = commit_history(seconds, |second| 100 + second);
            let aging = history.aging(0, 1).unwrap();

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
    fn the_length_is_that_of_one_table_with_its_preloaded_versions() {
        let aging = commit_history(20, |_| 10).aging(10_000, 2).unwrap();

        assert_eq!(aging.early.versions, 10_010);
        assert_eq!(aging.late.versions, 10_090);
    }

    #[test]
    fn neither_a_stall_nor_scatter_is_a_slowdown() {
        let stalled = commit_history(40, |second| if second == 38 { 5_000 } else { 10 });
        assert!(!stalled.aging(0, 1).unwrap().has_slowed());

        let scattered = commit_history(40, |second| match second {
            0..4 => 10,
            4..8 => 30,
            _ => 20,
        });
        assert!(!scattered.aging(0, 1).unwrap().has_slowed());
    }

    #[test]
    fn a_short_run_shows_nothing() {
        for seconds in [0, 4] {
            assert_eq!(commit_history(seconds, |_| 10).aging(0, 1), None);
        }
    }
}
