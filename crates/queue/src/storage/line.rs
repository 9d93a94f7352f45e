//! What large transfers show of the line to the store: how busy it is, and how long the next upload
//! may take.

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A line that carries less than this counts as broken.
pub(super) const MIN_BYTES_PER_SECOND: f64 = 4_000.0;
/// An upload may be this many times slower than the one before it, as when others join it.
const SLOWDOWN: f64 = 8.0;

/// Whether a transfer is so large that the bandwidth may matter more than the round trip.
pub(super) fn is_large(bytes: u64) -> bool {
    bytes > 16 << 10
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum Direction {
    Up,
    Down,
}

#[derive(Debug, Default)]
pub(super) struct Line {
    usage: [Mutex<Usage>; 2],
    /// The speed of the latest upload in bytes a second; `None` before the first, and after one has
    /// timed out.
    upload_speed: Mutex<Option<f64>>,
    /// After a timeout, data files take turns until one succeeds. Together, they might time out
    /// again and again.
    takes_turns: AtomicBool,
    turn: tokio::sync::Mutex<()>,
}

#[derive(Debug, Default)]
struct Usage {
    transfers: u32,
    bytes: u64,
    busy_since: Option<Instant>,
    busy_before: Duration,
    held_back: Duration,
}

/// The large uploads or downloads of a connection.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
#[non_exhaustive]
pub struct Transferred {
    pub bytes: u64,
    /// The time in which any was under way.
    pub busy: Duration,
    /// The time in which a window was too narrow and couldn't widen.
    pub held_back: Duration,
}

impl Usage {
    fn busy(&self) -> Duration {
        self.busy_before
            + self
                .busy_since
                .map_or(Duration::ZERO, |since| since.elapsed())
    }
}

impl Line {
    pub(super) fn begin(&self, direction: Direction) {
        let mut usage = self.usage[direction as usize].lock();
        usage.transfers += 1;
        usage.busy_since.get_or_insert_with(Instant::now);
    }

    pub(super) fn transfers(&self, direction: Direction) -> u32 {
        self.usage[direction as usize].lock().transfers
    }

    pub(super) fn carried(&self, direction: Direction, bytes: u64) {
        self.usage[direction as usize].lock().bytes += bytes;
    }

    pub(super) fn end(&self, direction: Direction) {
        let mut usage = self.usage[direction as usize].lock();
        usage.transfers -= 1;
        if usage.transfers == 0 {
            (usage.busy_before, usage.busy_since) = (usage.busy(), None);
        }
    }

    pub(super) fn held_back(&self, direction: Direction, time: Duration) {
        self.usage[direction as usize].lock().held_back += time;
    }

    /// The uploads and the downloads.
    pub(super) fn totals(&self) -> [Transferred; 2] {
        self.usage
            .each_ref()
            .map(Mutex::lock)
            .map(|usage| Transferred {
                bytes: usage.bytes,
                busy: usage.busy(),
                held_back: usage.held_back,
            })
    }

    /// Waits until a large upload may begin.
    pub(super) async fn upload(
        &self,
        bytes: u64,
        is_data_file: bool,
        max_grace: Duration,
    ) -> Uploading<'_> {
        let waits = || is_data_file && self.takes_turns.load(Relaxed);
        let turn = if waits() {
            Some(self.turn.lock().await).filter(|_| waits())
        } else {
            None
        };
        let slowest = self
            .upload_speed
            .lock()
            .map_or(0.0, |speed| speed / SLOWDOWN)
            .max(MIN_BYTES_PER_SECOND);
        let grace = Duration::from_secs_f64(bytes as f64 / slowest).min(max_grace);
        self.begin(Direction::Up);
        Uploading {
            line: self,
            bytes,
            grace,
            began: Instant::now(),
            _turn: turn,
        }
    }
}

/// A large upload that is under way.
pub(super) struct Uploading<'a> {
    line: &'a Line,
    bytes: u64,
    /// The grace with which the upload begins.
    pub(super) grace: Duration,
    began: Instant,
    _turn: Option<tokio::sync::MutexGuard<'a, ()>>,
}

impl Uploading<'_> {
    pub(super) fn succeeded(&self) {
        self.line.carried(Direction::Up, self.bytes);
        *self.line.upload_speed.lock() =
            Some(self.bytes as f64 / self.began.elapsed().as_secs_f64());
        self.line.takes_turns.store(false, Relaxed);
    }

    pub(super) fn timed_out(&self) {
        *self.line.upload_speed.lock() = None;
        self.line.takes_turns.store(true, Relaxed);
    }
}

impl Drop for Uploading<'_> {
    fn drop(&mut self) {
        self.line.end(Direction::Up);
    }
}
