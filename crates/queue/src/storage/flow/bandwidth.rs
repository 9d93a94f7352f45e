//! Measures large transfers, to estimate how much of the bandwidth to the store is in use and how
//! long the next upload may take.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::Instant;

use super::throughput::Throughput;
use super::upload_speeds::{Upload, UploadSpeeds};

/// A network that carries less than this counts as broken.
pub(in crate::storage) const MIN_BYTES_PER_SECOND: f64 = 4_000.0;
/// An upload's timeout allows it to be this many times slower than the previous upload, since more
/// uploads may start meanwhile.
const SLOWDOWN: f64 = 8.0;

/// Whether a transfer is so large that the bandwidth may matter more than the round trip.
pub(in crate::storage) fn is_large(bytes: u64) -> bool {
    bytes > 16 << 10
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Direction {
    Up,
    Down,
}

/// The lock guard that an upload holds while data files are uploaded one at a time.
type Turn<'a> = tokio::sync::MutexGuard<'a, ()>;

#[derive(Debug, Default)]
pub(in crate::storage) struct Bandwidth {
    uploads: Mutex<Usage>,
    downloads: Mutex<Usage>,
    upload_speeds: Mutex<UploadSpeeds>,
    /// Whether data files are uploaded one at a time. A timeout sets this flag, and a successful
    /// upload clears it. Concurrent uploads would share the bandwidth, and might all time out
    /// again.
    takes_turns: AtomicBool,
    turn: tokio::sync::Mutex<()>,
}

/// The large transfers in one direction.
#[derive(Debug, Default)]
struct Usage {
    /// How many transfers are under way.
    transfers: u32,
    bytes: u64,
    /// When the current busy period began; `None` if no transfer is under way.
    busy_since: Option<Instant>,
    /// The total length of the earlier busy periods.
    busy_before: Duration,
    /// The cumulative time in which the limit on bytes in flight was too low and couldn't be
    /// raised.
    held_back: Duration,
    /// When `transfers` last changed.
    changed: Option<Instant>,
    /// The sum of the durations of all transfers, up to the time `changed`.
    summed_before: Duration,
    /// The throughput, which is measured only for uploads.
    throughput: Throughput,
}

/// Totals of a connection's large transfers in one direction.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
#[non_exhaustive]
pub struct Transferred {
    pub bytes: u64,
    /// The time in which at least one transfer was under way.
    pub busy: Duration,
    /// The cumulative time in which the limit on bytes in flight was too low and couldn't be
    /// raised.
    pub held_back: Duration,
    /// The speed of a single transfer in bytes per second, if it is independent of the number of
    /// concurrent transfers.
    pub connection_speed: Option<f64>,
}

impl Usage {
    fn busy(&self) -> Duration {
        self.busy_before + self.busy_period()
    }

    /// The length of the current busy period, in which at least one transfer was always running.
    fn busy_period(&self) -> Duration {
        self.busy_since
            .map_or(Duration::ZERO, |since| since.elapsed())
    }

    /// The sum of the durations of all transfers so far, including the running ones.
    fn summed_time(&self) -> Duration {
        let since_change = self.changed.map_or(Duration::ZERO, |at| at.elapsed());
        self.summed_before + since_change * self.transfers
    }

    fn set_transfers(&mut self, transfers: u32) {
        self.summed_before = self.summed_time();
        self.changed = Some(Instant::now());
        self.transfers = transfers;
    }
}

impl Bandwidth {
    fn usage(&self, direction: Direction) -> MutexGuard<'_, Usage> {
        match direction {
            Direction::Up => self.uploads.lock(),
            Direction::Down => self.downloads.lock(),
        }
    }

    /// Notes that a large transfer begins.
    pub(in crate::storage) fn begin(&self, direction: Direction) {
        let mut usage = self.usage(direction);
        let transfers = usage.transfers + 1;
        usage.set_transfers(transfers);
        usage.busy_since.get_or_insert_with(Instant::now);
    }

    /// How many large transfers are under way.
    pub(in crate::storage) fn transfers(&self, direction: Direction) -> u32 {
        self.usage(direction).transfers
    }

    /// Adds to the bytes that large transfers have carried.
    pub(in crate::storage) fn carried(&self, direction: Direction, bytes: u64) {
        self.usage(direction).bytes += bytes;
    }

    /// Notes that a large transfer has ended, with or without success.
    pub(in crate::storage) fn end(&self, direction: Direction) {
        let mut usage = self.usage(direction);
        let transfers = usage.transfers - 1;
        usage.set_transfers(transfers);
        if transfers == 0 {
            let period = usage.busy_period();
            usage.throughput.end_period(period);
            usage.busy_before += period;
            usage.busy_since = None;
        }
    }

    /// Adds to the time in which the limit on bytes in flight was too low and couldn't be raised.
    pub(in crate::storage) fn held_back(&self, direction: Direction, time: Duration) {
        self.usage(direction).held_back += time;
    }

    /// The speed of one connection in bytes per second, if throughput grows with the number of
    /// connections. This is measured only for uploads.
    pub(in crate::storage) fn connection_speed(&self, direction: Direction) -> Option<f64> {
        match direction {
            Direction::Up => self.upload_speeds.lock().connection_speed(),
            Direction::Down => None,
        }
    }

    /// The totals of the uploads and of the downloads, in this order.
    pub(in crate::storage) fn totals(&self) -> [Transferred; 2] {
        [Direction::Up, Direction::Down].map(|direction| {
            let connection_speed = self.connection_speed(direction);
            let usage = self.usage(direction);
            Transferred {
                bytes: usage.bytes,
                busy: usage.busy(),
                held_back: usage.held_back,
                connection_speed,
            }
        })
    }

    /// Notes that a part of a running upload has reached the store.
    pub(in crate::storage) fn note_uploaded(&self, bytes: u64) {
        self.uploads.lock().throughput.add(bytes);
    }

    /// The combined throughput of all uploads in bytes per second; `None` until they have run long
    /// enough to measure it.
    pub(in crate::storage) fn upload_throughput(&self) -> Option<f64> {
        let usage = self.uploads.lock();
        usage.throughput.bytes_per_second(usage.busy_period())
    }

    fn summed_upload_time(&self) -> Duration {
        self.uploads.lock().summed_time()
    }

    /// While data files are uploaded one at a time, waits for the upload lock. Otherwise returns
    /// `None`.
    pub(in crate::storage) async fn wait_for_turn(&self) -> Option<Turn<'_>> {
        if !self.takes_turns.load(Relaxed) {
            return None;
        }
        let turn = self.turn.lock().await;
        // Check again: the upload that held the lock may have succeeded, which allows concurrent
        // uploads again.
        self.takes_turns.load(Relaxed).then_some(turn)
    }

    /// How long an upload may take, judged by the speed of the previous upload.
    fn longest_upload_time(&self, bytes: u64) -> Duration {
        let latest_speed = self.upload_speeds.lock().latest_speed().unwrap_or(0.0);
        let slowest_speed = (latest_speed / SLOWDOWN).max(MIN_BYTES_PER_SECOND);
        Duration::from_secs_f64(bytes as f64 / slowest_speed)
    }

    /// Notes that a large upload begins. The upload keeps its `turn` until it ends.
    pub(in crate::storage) fn begin_upload<'a>(
        &'a self,
        bytes: u64,
        turn: Option<Turn<'a>>,
        max_grace: Duration,
    ) -> Uploading<'a> {
        let grace = self.longest_upload_time(bytes).min(max_grace);
        self.begin(Direction::Up);
        Uploading {
            bandwidth: self,
            bytes,
            grace,
            began: Instant::now(),
            summed_time_before: self.summed_upload_time(),
            _turn: turn,
        }
    }
}

/// A large upload that is under way.
pub(in crate::storage) struct Uploading<'a> {
    bandwidth: &'a Bandwidth,
    bytes: u64,
    /// Time that is added to the request timeout, because the end of an upload sits unseen in
    /// buffers. This first value follows from the previous upload's speed.
    pub(in crate::storage) grace: Duration,
    began: Instant,
    /// The sum of the durations of all uploads at the moment when this upload began.
    summed_time_before: Duration,
    _turn: Option<Turn<'a>>,
}

impl Uploading<'_> {
    pub(in crate::storage) fn succeeded(&self) {
        self.bandwidth.carried(Direction::Up, self.bytes);
        let took = self.began.elapsed();
        let summed_time = self.bandwidth.summed_upload_time() - self.summed_time_before;
        self.bandwidth.upload_speeds.lock().add(Upload {
            bytes: self.bytes,
            took,
            concurrency: summed_time.div_duration_f64(took),
        });
        self.bandwidth.takes_turns.store(false, Relaxed);
    }

    pub(in crate::storage) fn timed_out(&self) {
        self.bandwidth.upload_speeds.lock().timed_out();
        self.bandwidth.takes_turns.store(true, Relaxed);
        tracing::debug!(
            bytes = self.bytes,
            "an upload timed out; data files now take turns"
        );
    }
}

impl Drop for Uploading<'_> {
    fn drop(&mut self) {
        self.bandwidth.end(Direction::Up);
    }
}
