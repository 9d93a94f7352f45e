//! Bounds on the offsets between clocks, from causality alone.
//!
//! One host keeps incrementing a count in one object, the beacon, while all hosts read it. If a
//! read returns the count N, two things hold, whatever the clocks show. The read was answered after
//! write N was sent, and the read was sent before write N + 1 was answered. Each such pair of a
//! read and a write bounds the offset between the two clocks. Delays widen the bounds, but can't
//! make them wrong.

use std::time::Duration;

use object_store::PutMode;
use object_store::path::Path as Key;
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::SILENCE;
use super::run::RunPrefix;
use crate::base::exit::Failure;
use crate::results::fleet::Bounds;
use s3mq_clock::Anchor;

/// A host reads the beacon for at least `MIN_READING_TIME`, and at least `MIN_READS` times.
const MIN_READING_TIME: Duration = Duration::from_secs(2);
const MIN_READS: usize = 8;
/// By this time, healthy hosts have finished reading, so a host may be lost. Detecting that takes
/// longer, and the beacon is written less often in the meantime.
const MAX_READING_TIME: Duration = Duration::from_secs(10);

/// How many beacons the workers share. The writer keeps one write in flight for each beacon.
pub(super) fn beacon_count(workers: usize) -> usize {
    const WORKERS_PER_BEACON: usize = 8;
    const MAX_BEACONS: usize = 16;

    workers.div_ceil(WORKERS_PER_BEACON).min(MAX_BEACONS)
}

/// The mean pause between a worker's reads. It limits all workers together to 2,500 reads a second,
/// which is under half of S3's limit for a prefix.
pub(super) fn read_pause(workers: usize) -> Duration {
    (Duration::from_micros(400) * workers as u32).max(Duration::from_millis(15))
}

/// The times of one read or write of a beacon, on the clock of the host that sent the request.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Probe {
    /// The request's position in causal order: 2N for the write of count N, and 2N + 1 for a read
    /// that returned N.
    place: u64,
    sent_us: i64,
    answered_us: i64,
}

impl Probe {
    /// Records a request that has just been answered. The time of the answer is rounded up, so that
    /// rounding can't make the bounds too tight.
    fn answered(place: u64, sent_us: i64, clock: &Anchor) -> Self {
        Self {
            place,
            sent_us,
            answered_us: clock.now_us() + 1,
        }
    }
}

/// An object that stores a count as its size in bytes. Each comparison of clocks uses a new beacon,
/// which is the only object in its directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Beacon {
    id: Uuid,
    /// Whether the beacon is read by LIST instead of GET. On MinIO, a GET waits for the key's lock,
    /// which doubles the uncertainty of the clock offset. A LIST takes no lock.
    is_listed: bool,
}

impl Beacon {
    pub(super) fn new(run: &RunPrefix) -> Self {
        Self {
            id: s3mq_seam::random::id(),
            is_listed: run.bucket.locks_keys(),
        }
    }

    fn directory(self, run: &RunPrefix) -> Key {
        run.key(&format!("fleet/beacons/{}", self.id))
    }

    fn key(self, run: &RunPrefix) -> Key {
        self.directory(run).join("count")
    }

    /// Reads the count; `None` if the beacon isn't found.
    async fn read_count(self, run: &RunPrefix) -> Result<Option<u64>, Failure> {
        if self.is_listed {
            let objects = run.bucket.list(&self.directory(run)).await?;
            Ok(objects.first().map(|object| object.size))
        } else {
            let body = run.bucket.get(&self.key(run)).await?;
            Ok(body.map(|body| body.len() as u64))
        }
    }
}

/// Keeps incrementing the counts of some beacons in the background, until it is dropped.
#[derive(Default)]
pub(super) struct BeaconWriter {
    tasks: JoinSet<Result<BeaconWrites, Failure>>,
    stop: CancellationToken,
}

/// The timed writes of one beacon.
#[derive(Serialize, Deserialize)]
pub(super) struct BeaconWrites {
    pub(super) beacon: Beacon,
    pub(super) probes: Vec<Probe>,
}

impl BeaconWriter {
    pub(super) fn start(run: &RunPrefix, beacons: &[Beacon], clock: &Anchor) -> Self {
        let mut writer = Self::default();
        for &beacon in beacons {
            let writing = keep_writing(run.clone(), beacon, clock.clone(), writer.stop.clone());
            writer.tasks.spawn(writing);
        }
        writer
    }

    /// Writes each beacon once more, so that every earlier read lies between two writes.
    pub(super) async fn finish(self) -> Result<Vec<BeaconWrites>, Failure> {
        self.stop.cancel();
        self.tasks.join_all().await.into_iter().collect()
    }
}

async fn keep_writing(
    run: RunPrefix,
    beacon: Beacon,
    clock: Anchor,
    stop: CancellationToken,
) -> Result<BeaconWrites, Failure> {
    let began = Instant::now();
    let mut probes = Vec::new();
    loop {
        let is_last = stop.is_cancelled();
        let sent = Instant::now();
        probes.push(write_count(&run, beacon, probes.len(), &clock).await?);
        if is_last {
            return Ok(BeaconWrites { beacon, probes });
        }
        // All writes go to the leader in one message, so a fast store must not get too many.
        let spacing_ms = if began.elapsed() > MAX_READING_TIME {
            50
        } else {
            1
        };
        sleep_until(sent + Duration::from_millis(spacing_ms)).await;
    }
}

/// Sets the beacon to `count`, and times the request.
async fn write_count(
    run: &RunPrefix,
    beacon: Beacon,
    count: usize,
    clock: &Anchor,
) -> Result<Probe, Failure> {
    let sent_us = clock.now_us();
    let body = vec![0; count];
    run.bucket
        .put(&beacon.key(run), body.into(), PutMode::Overwrite)
        .await?;
    Ok(Probe::answered(2 * count as u64, sent_us, clock))
}

/// Waits until a beacon exists, since its writer may get its order later than this host. Returns
/// after [`SILENCE`] in any case, because a cache in front of the store may hide the beacon.
async fn wait_for(run: &RunPrefix, beacon: Beacon, pause: Duration) -> Result<(), Failure> {
    let began = Instant::now();
    while began.elapsed() < SILENCE && beacon.read_count(run).await?.is_none() {
        sleep(pause).await;
    }
    Ok(())
}

/// Waits for a beacon, reads it repeatedly, and times each request.
pub(super) async fn read(
    run: &RunPrefix,
    beacon: Beacon,
    clock: &Anchor,
    pause: Duration,
) -> Result<Vec<Probe>, Failure> {
    wait_for(run, beacon, pause).await?;

    let began = Instant::now();
    let mut reads = Vec::new();
    let mut attempts = 0;
    while began.elapsed() < MIN_READING_TIME || attempts < MIN_READS {
        // The pause is random, so that some reads come just before a write and some just after.
        sleep(pause.mul_f64(0.5 + s3mq_seam::random::fraction())).await;
        let sent_us = clock.now_us();
        // A read that finds no beacon is skipped. The leader may have ended the run, or a clustered
        // store may omit the beacon from a listing while it is being written.
        if let Some(count) = beacon.read_count(run).await? {
            reads.push(Probe::answered(2 * count + 1, sent_us, clock));
        }
        attempts += 1;
    }
    Ok(reads)
}

/// An upper bound on how far the clock that timed `ours` is ahead of the clock that timed `theirs`.
/// Returns `None` if no request in `theirs` causally precedes a request in `ours`.
fn max_ahead_us(ours: &[Probe], theirs: &[Probe]) -> Option<i64> {
    let bounds_us = ours.iter().filter_map(|our| {
        let earlier_count = theirs.partition_point(|their| their.place < our.place);
        let preceding = theirs[..earlier_count].last()?;
        Some(our.answered_us - preceding.sent_us)
    });
    bounds_us.min()
}

/// One measurement of the offset between a host's clock and that of the beacon's writer.
#[derive(Clone, Debug, Default)]
pub(super) struct ClockSync {
    bounds: Bounds,
    beacon: Beacon,
    reads: Vec<Probe>,
}

impl ClockSync {
    /// Computes a lower and an upper bound on a host's clock offset, from the `writes` of a beacon
    /// and the host's `reads` of it.
    ///
    /// Returns `None` if the reads give no bounds, or if they contradict the order of the writes,
    /// as stale reads do.
    pub(super) fn new(beacon: Beacon, writes: &[Probe], mut reads: Vec<Probe>) -> Option<Self> {
        if beacon.is_listed {
            // During a write, one listing may show the new count and the next listing the old
            // count. Sort the reads, so that they aren't rejected as stale.
            reads.sort_by_key(|read| read.place);
        }
        let min_us = -max_ahead_us(writes, &reads)?;
        let max_us = max_ahead_us(&reads, writes)?;
        if min_us > max_us || !reads.is_sorted_by_key(|read| read.place) {
            return None;
        }
        Some(Self {
            bounds: Bounds { min_us, max_us },
            beacon,
            reads,
        })
    }

    /// Whether a clock offset of zero lies within the bounds.
    pub(super) fn may_be_exact(&self) -> bool {
        (self.bounds.min_us..=self.bounds.max_us).contains(&0)
    }

    /// Estimates the clock offset as the midpoint of its bounds, which minimizes the worst-case
    /// error.
    pub(super) fn middle_us(&self) -> i64 {
        self.bounds.min_us.midpoint(self.bounds.max_us)
    }

    pub(super) fn slowest_read(&self) -> Duration {
        let durations_us = self
            .reads
            .iter()
            .map(|read| read.answered_us.abs_diff(read.sent_us));
        Duration::from_micros(durations_us.max().unwrap_or(0))
    }

    /// The worst-case error of assuming that this worker's clock is `ahead_us` ahead of another
    /// worker's. Both offsets must have been measured at the same time.
    pub(super) fn max_error_us(&self, other: &Self, ahead_us: i64) -> u64 {
        let error_if_ahead_us = self.max_ahead_us(other).abs_diff(ahead_us);
        let error_if_behind_us = other.max_ahead_us(self).abs_diff(-ahead_us);
        error_if_ahead_us.max(error_if_behind_us)
    }

    /// How far this host's clock is ahead of the other host's.
    pub(super) fn bounds_against(&self, other: &Self) -> Bounds {
        Bounds {
            min_us: -other.max_ahead_us(self),
            max_us: self.max_ahead_us(other),
        }
    }

    /// An upper bound on how far this worker's clock is ahead of the other worker's.
    fn max_ahead_us(&self, other: &Self) -> i64 {
        let by_writer = self.bounds.max_us - other.bounds.min_us;
        // If both workers read the same beacon by GET, their reads can be compared directly. This
        // bound may be tighter, because it doesn't include the duration of a PUT.
        if self.beacon == other.beacon
            && !self.beacon.is_listed
            && let Some(direct) = max_ahead_us(&self.reads, &other.reads)
        {
            return direct.min(by_writer);
        }
        by_writer
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn probes(probes: &[(u64, i64, i64)]) -> Vec<Probe> {
        probes
            .iter()
            .map(|&(place, sent_us, answered_us)| Probe {
                place,
                sent_us,
                answered_us,
            })
            .collect()
    }

    fn reading(reads: &[(u64, i64, i64)]) -> Option<ClockSync> {
        ClockSync::new(
            Beacon::default(),
            &probes(&[(0, 0, 20), (2, 20, 40), (4, 40, 60)]),
            probes(reads),
        )
    }

    #[test]
    fn bounds_a_read_by_the_surrounding_writes() {
        let ahead = reading(&[(1, 1_026, 1_030), (3, 1_030, 1_034)]).unwrap();
        assert_eq!(
            ahead.bounds,
            Bounds {
                min_us: 986,
                max_us: 1_014
            }
        );
        assert_eq!(ahead.middle_us(), 1_000);

        let right = reading(&[(1, 26, 30), (3, 30, 34)]).unwrap();
        assert_eq!(ahead.max_error_us(&right, 1_000), 8);
        assert_eq!(ahead.max_error_us(&right, 900), 108);

        let of_other_beacon = ClockSync {
            beacon: Beacon {
                id: Uuid::max(),
                is_listed: false,
            },
            ..right
        };
        assert_eq!(ahead.max_error_us(&of_other_beacon, 1_000), 28);
    }

    #[test]
    fn stale_reads_give_no_bounds() {
        assert!(reading(&[(1, 10, 14), (1, 100, 104)]).is_none());
        assert!(reading(&[(3, 30, 32), (1, 32, 34)]).is_none());
        assert!(reading(&[]).is_none());
    }
}
