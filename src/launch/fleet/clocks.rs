//! Bounds on the offsets between clocks, from causality alone.
//!
//! The leader counts up in one object, a beacon, while workers read it. A read was answered after
//! the write that it saw was sent, and sent before the next write was answered, whatever the two
//! clocks say. Each such pair bounds their offset. Delays widen the bounds, but can't make them
//! wrong.

use std::time::Duration;

use object_store::PutMode;
use object_store::path::Path as Key;
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use super::run::Run;
use crate::exit::Failure;
use crate::model::fleet::Bounds;
use s3mq_clock::Anchor;

/// A worker reads the beacon for at least `READING`, and at least `MIN_READS` times.
const READING: Duration = Duration::from_secs(2);
const MIN_READS: usize = 8;

/// How many beacons the workers share. Each keeps one request of the leader busy.
pub(super) fn beacons(workers: usize) -> usize {
    workers.div_ceil(8).min(16)
}

/// The mean pause between a worker's reads. All together send 2,500 a second at most, under half of
/// what S3 allows a prefix.
pub(super) fn read_pause(workers: usize) -> Duration {
    (Duration::from_micros(400) * workers as u32).max(Duration::from_millis(15))
}

/// A request for a beacon, timed by the host that sent it.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Probe {
    /// The request's place in the order of requests: even for a write, and one more for the reads
    /// that saw it.
    place: u64,
    sent_us: i64,
    answered_us: i64,
}

impl Probe {
    fn answered(place: u64, sent_us: i64, clock: &Anchor) -> Self {
        // The time of the answer is rounded up.
        Self {
            place,
            sent_us,
            answered_us: clock.now_us() + 1,
        }
    }
}

/// An object whose size is the count. Each comparison has a new one, alone in its directory.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Beacon {
    id: Uuid,
    /// Whether the beacon is read by LIST, which takes no lock. Waiting for MinIO's lock doubles
    /// the width of the bounds.
    is_listed: bool,
}

impl Beacon {
    pub(super) fn new(run: &Run) -> Self {
        Self {
            id: s3mq_seam::random::id(),
            is_listed: run.bucket.locks_keys(),
        }
    }

    fn directory(self, run: &Run) -> Key {
        run.key(&format!("fleet/beacons/{}", self.id))
    }

    fn key(self, run: &Run) -> Key {
        self.directory(run).join("count")
    }

    async fn count(self, run: &Run) -> Result<Option<u64>, Failure> {
        Ok(match self.is_listed {
            true => run
                .bucket
                .list(&self.directory(run))
                .await?
                .first()
                .map(|object| object.size),
            false => run
                .bucket
                .get(&self.key(run))
                .await?
                .map(|body| body.len() as u64),
        })
    }
}

/// Counts up in a beacon from before `reading` begins until after it has ended.
pub(super) async fn write_during<T>(
    run: &Run,
    beacon: Beacon,
    clock: &Anchor,
    reading: impl Future<Output = Result<T, Failure>>,
) -> Result<(Vec<Probe>, T), Failure> {
    let key = &beacon.key(run);
    let write = |count: usize| async move {
        let (place, sent_us) = (2 * count as u64, clock.now_us());
        let written = run
            .bucket
            .put(key, vec![0; count].into(), PutMode::Overwrite)
            .await;
        written.map(|()| Probe::answered(place, sent_us, clock))
    };
    let (mut writes, began, done) = (
        vec![write(0).await?],
        Instant::now(),
        CancellationToken::new(),
    );
    let writing = async {
        while !done.is_cancelled() {
            writes.push(write(writes.len()).await?);
            // Slow down once the other workers have finished reading, since the wait for a lost
            // worker is much longer.
            if began.elapsed() > 2 * READING {
                sleep(Duration::from_millis(50)).await;
            }
        }
        writes.push(write(writes.len()).await?);
        Ok(writes)
    };
    tokio::try_join!(writing, async { reading.await.inspect(|_| done.cancel()) })
}

pub(super) async fn read(
    run: &Run,
    beacon: Beacon,
    clock: &Anchor,
    pause: Duration,
) -> Result<Vec<Probe>, Failure> {
    let (began, mut reads) = (Instant::now(), Vec::new());
    while began.elapsed() < READING || reads.len() < MIN_READS {
        // The pause is random, so that some reads come just before a write and some just after.
        sleep(pause.mul_f64(0.5 + s3mq_seam::random::fraction())).await;
        let sent_us = clock.now_us();
        // The beacon is gone if the leader has ended the run, and a cluster may not list it in the
        // middle of a write.
        reads.push(
            beacon
                .count(run)
                .await?
                .map(|count| Probe::answered(2 * count + 1, sent_us, clock)),
        );
    }
    Ok(reads.into_iter().flatten().collect())
}

/// The most that the clock of `ours` can be ahead of that of `theirs`; `None` if none of theirs
/// came before one of ours.
fn max_ahead_us(ours: &[Probe], theirs: &[Probe]) -> Option<i64> {
    let bound = |our: &Probe| {
        let before = theirs[..theirs.partition_point(|their| their.place < our.place)].last()?;
        Some(our.answered_us - before.sent_us)
    };
    ours.iter().filter_map(bound).min()
}

/// One comparison of a worker's clock with the leader's.
#[derive(Clone, Debug, Default)]
pub(super) struct ClockSync {
    pub(super) bounds: Bounds,
    beacon: Beacon,
    reads: Vec<Probe>,
}

impl ClockSync {
    /// Derives the bounds from the writes and reads of a beacon; `None` if no offset explains what
    /// was read.
    pub(super) fn new(beacon: Beacon, writes: &[Probe], mut reads: Vec<Probe>) -> Option<Self> {
        if beacon.is_listed {
            // During a write, one listing may show the new size and the next one the old.
            reads.sort_by_key(|read| read.place);
        }
        let (min_us, max_us) = (
            -max_ahead_us(writes, &reads)?,
            max_ahead_us(&reads, writes)?,
        );
        let is_possible = min_us <= max_us && reads.is_sorted_by_key(|read| read.place);
        is_possible.then_some(Self {
            bounds: Bounds { min_us, max_us },
            beacon,
            reads,
        })
    }

    /// The estimate whose worst error is smallest.
    pub(super) fn middle_us(&self) -> i64 {
        self.bounds.min_us.midpoint(self.bounds.max_us)
    }

    pub(super) fn slowest_read(&self) -> Duration {
        Duration::from_micros(
            self.reads
                .iter()
                .map(|read| read.answered_us.abs_diff(read.sent_us))
                .max()
                .unwrap_or(0),
        )
    }

    /// The largest possible error in assuming that this clock is `ahead_us` ahead of `other`, which
    /// was read at the same time.
    pub(super) fn max_error_us(&self, other: &Self, ahead_us: i64) -> u64 {
        self.max_ahead_us(other)
            .abs_diff(ahead_us)
            .max(other.max_ahead_us(self).abs_diff(-ahead_us))
    }

    fn max_ahead_us(&self, other: &Self) -> i64 {
        let by_leader = self.bounds.max_us - other.bounds.min_us;
        // GETs of one beacon also bound each other, without the duration of a PUT.
        let direct = (self.beacon == other.beacon && !self.beacon.is_listed)
            .then(|| max_ahead_us(&self.reads, &other.reads));
        direct
            .flatten()
            .map_or(by_leader, |direct| direct.min(by_leader))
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
            (ahead.bounds, ahead.middle_us()),
            (
                Bounds {
                    min_us: 986,
                    max_us: 1_014
                },
                1_000
            )
        );
        let right = reading(&[(1, 26, 30), (3, 30, 34)]).unwrap();
        assert_eq!(ahead.max_error_us(&right, 1_000), 8);
        assert_eq!(ahead.max_error_us(&right, 900), 108);
        assert_eq!(
            ahead.max_error_us(
                &ClockSync {
                    beacon: Beacon {
                        id: Uuid::max(),
                        is_listed: false
                    },
                    ..right
                },
                1_000
            ),
            28
        );
    }

    #[test]
    fn stale_reads_give_no_bounds() {
        assert!(reading(&[(1, 10, 14), (1, 100, 104)]).is_none());
        assert!(reading(&[(3, 30, 32), (1, 32, 34)]).is_none());
        assert!(reading(&[]).is_none());
    }
}
