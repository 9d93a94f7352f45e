//! Decides when a maintained table gets an *extra* checkpoint, between its regular ones
//! (`docs/decisions/0018`). The distance follows from what the last checkpoint has cost. A table
//! without rounds gets none, because nothing would ever delete them.

use std::time::Duration;

use object_store::ObjectStoreExt;
use s3mq_seam::scaled;
use serde::Deserialize;

use crate::log::file_names::LAST_CHECKPOINT;
use crate::log::lake::Lake;
use crate::table::last_round::LastRound;

/// Only the multiples of this number get an extra checkpoint. So one producer decides, with two
/// GETs, and the others send nothing.
const CANDIDATE_INTERVAL: u64 = 200;
/// At this distance, the requests of checkpoints cost less than 1 % of those of the commits.
const MIN_DISTANCE: u64 = 250;
/// Each commit pays for writing this many actions again.
const ACTIONS_PER_COMMIT: u64 = 700;
/// Each commit pays for this much storage, which costs 1 % of its two PUTs on S3 Standard.
const BYTE_DAYS_PER_COMMIT: f64 = 130_000.0;
/// Checkpoints write at most this many actions a second, which bounds their processor time.
const ACTIONS_PER_SECOND: f64 = 8_000.0;

/// What one checkpoint of a table costs.
#[derive(Clone, Copy, Debug)]
pub struct CheckpointCost {
    /// The checkpoint's rows: about one for each data file that is still stored.
    pub actions: u64,
    /// The size of its file.
    pub bytes: u64,
    /// How long the file is stored.
    pub retention: Duration,
}

impl CheckpointCost {
    /// The least number of versions before an extra checkpoint.
    fn distance(&self) -> u64 {
        let byte_days = self.bytes as f64 * self.retention.as_secs_f64() / 86_400.0;
        let for_storage = (byte_days / BYTE_DAYS_PER_COMMIT) as u64;
        let for_work = self.actions / ACTIONS_PER_COMMIT;
        scaled(MIN_DISTANCE).max(for_storage).max(for_work)
    }

    /// The least time before an extra checkpoint.
    fn pause_seconds(&self) -> f64 {
        self.actions as f64 / ACTIONS_PER_SECOND
    }

    /// Whether a candidate gets a checkpoint, given the versions and the time since the last one.
    fn is_due(&self, versions: u64, age: Duration) -> bool {
        // Only the first candidate after each full distance is due. Otherwise the producer of the
        // next candidate would begin a checkpoint too, while the first is still being written.
        let distance = self.distance();
        let completes_distance =
            versions >= distance && versions % distance < scaled(CANDIDATE_INTERVAL);
        completes_distance && age.as_secs_f64() >= self.pause_seconds()
    }

    /// The versions between two extra checkpoints of a table with a steady rate of commits.
    pub fn steady_distance(&self, commits_per_second: f64) -> u64 {
        let in_pause = (self.pause_seconds() * commits_per_second) as u64;
        let distances = in_pause.div_ceil(self.distance()).max(1);
        distances
            .saturating_mul(self.distance())
            .div_ceil(CANDIDATE_INTERVAL)
            .saturating_mul(CANDIDATE_INTERVAL)
    }
}

/// The fields of `_last_checkpoint`.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct CheckpointHint {
    version: u64,
    size: u64,
    size_in_bytes: Option<u64>,
}

/// The answer for a candidate.
pub(crate) struct ExtraCheckpoint {
    pub is_due: bool,
    /// The version of the table's last checkpoint.
    pub previous: u64,
}

impl ExtraCheckpoint {
    pub(crate) fn is_candidate(version: u64) -> bool {
        version >= scaled(MIN_DISTANCE) && version.is_multiple_of(scaled(CANDIDATE_INTERVAL))
    }

    /// Decides on a candidate; `None` if the table has no rounds, or if a request fails.
    pub(crate) async fn decide(lake: &Lake, version: u64) -> Option<Self> {
        let round = LastRound::if_recent(lake).await?;
        let key = lake.prefix().child("_delta_log").join(LAST_CHECKPOINT);
        let object = lake.store().objects().get(&key).await.ok()?;
        let age = lake.store().age_of(&object.meta).unwrap_or_default();
        let last: CheckpointHint = serde_json::from_slice(&object.bytes().await.ok()?).ok()?;

        let cost = CheckpointCost {
            actions: last.size,
            bytes: last.size_in_bytes.unwrap_or(0),
            retention: Duration::from_secs(round.kept_seconds),
        };
        Some(Self {
            is_due: cost.is_due(version.saturating_sub(last.version), age),
            previous: last.version,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// With a day of retention, the store has the files of two days and of three hourly rounds.
    fn after_a_day(commits_per_second: u64) -> CheckpointCost {
        let actions = commits_per_second * 51 * 3_600;
        CheckpointCost {
            actions,
            bytes: 20 * actions,
            retention: Duration::from_secs(86_400),
        }
    }

    /// The versions from the checkpoint `last` to the next extra one.
    fn next_after(last: u64, commits_per_second: u64) -> u64 {
        let cost = after_a_day(commits_per_second);
        let is_due = |versions: &u64| {
            let age = Duration::from_secs(versions / commits_per_second);
            ExtraCheckpoint::is_candidate(last + versions) && cost.is_due(*versions, age)
        };
        (1..100_000).find(is_due).unwrap()
    }

    #[test]
    fn readers_replay_few_entries_wherever_a_round_has_put_its_checkpoint() {
        for last in 1_000_000..1_000_200 {
            assert!(next_after(last, 1) <= 500);
            assert!(next_after(last, 10) <= 3_000);
        }
    }

    #[test]
    fn a_plan_expects_the_distance_that_producers_keep() {
        for rate in [1, 10, 30] {
            assert_eq!(
                after_a_day(rate).steady_distance(rate as f64),
                next_after(1_000_000, rate)
            );
        }
    }

    #[test]
    fn the_candidate_after_a_due_one_is_not_due() {
        let due = next_after(1_000_000, 10);
        assert!(!after_a_day(10).is_due(due + CANDIDATE_INTERVAL, Duration::MAX));
    }
}
