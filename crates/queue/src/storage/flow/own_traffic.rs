//! Tells whether a transfer is slow because of our own traffic. A hedge would then only take
//! bandwidth from the transfers that are under way.
//!
//! On a full network, transfers slow each other down, and none overtakes another of its size. So a
//! slow transfer is the store's fault only if it had the network to itself, was overtaken, or takes
//! longer than all concurrent transfers would take one after the other.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// A smaller body takes only a few packets, so it doesn't count as traffic.
const MIN_BYTES: u64 = 4 << 10;
/// A still larger transfer is in another size class, whose own delay allows for its size.
const MAX_SIZE_RATIO: u64 = 4;

/// The transfers of data files in one direction.
#[derive(Debug, Default)]
pub(super) struct OwnTraffic(Mutex<TrafficState>);

#[derive(Debug, Default)]
struct TrafficState {
    running: usize,
    /// The bytes of all transfers that have begun, and of those that have ended.
    begun_bytes: u64,
    ended_bytes: u64,
    last_completed: Option<CompletedTransfer>,
}

#[derive(Clone, Copy, Debug)]
struct CompletedTransfer {
    bytes: u64,
    began: Instant,
    ended: Instant,
}

impl CompletedTransfer {
    /// How long these bytes would take at this transfer's speed, but no less than it took.
    fn time_for(&self, bytes: u64) -> Duration {
        let factor = (bytes as f64 / self.bytes as f64).max(1.0);
        (self.ended - self.began).mul_f64(factor)
    }
}

/// Counts as traffic until it is dropped.
pub(crate) struct RunningTransfer<'a> {
    traffic: &'a OwnTraffic,
    /// The value of `ended_bytes` when this transfer began.
    earlier_bytes: u64,
    bytes: u64,
    began: Instant,
}

impl OwnTraffic {
    /// Notes that a transfer begins; `None` if it is too small to count.
    pub(super) fn begin(&self, bytes: u64) -> Option<RunningTransfer<'_>> {
        if bytes < MIN_BYTES {
            return None;
        }
        // The size comes from the log, and must not overflow the sums.
        let bytes = bytes.min(u32::MAX.into());
        let mut traffic = self.0.lock();
        traffic.running += 1;
        traffic.begun_bytes += bytes;
        Some(RunningTransfer {
            traffic: self,
            earlier_bytes: traffic.ended_bytes,
            bytes,
            began: Instant::now(),
        })
    }
}

impl RunningTransfer<'_> {
    /// Notes that all bytes have arrived. A transfer that is cancelled, fails or finds no file ends
    /// early, so its time says nothing about the network's speed.
    pub(crate) fn complete(self) {
        self.traffic.0.lock().last_completed = Some(CompletedTransfer {
            bytes: self.bytes,
            began: self.began,
            ended: Instant::now(),
        });
    }

    /// Whether the transfer's size, or our other transfers, can explain half of its time so far.
    pub(super) fn may_lack_bandwidth(&self) -> bool {
        let traffic = self.traffic.0.lock();
        let Some(last) = traffic.last_completed else {
            return true;
        };
        let half = self.began.elapsed() / 2;
        let concurrent_bytes = traffic.begun_bytes - self.earlier_bytes;
        if last.time_for(concurrent_bytes) < half {
            return false;
        }
        if last.time_for(self.bytes.min(MAX_SIZE_RATIO * last.bytes)) > half {
            return true;
        }
        let was_overtaken = last.began > self.began;
        let was_alone = traffic.running == 1 && last.ended.elapsed() >= half;
        !was_overtaken && !was_alone
    }
}

impl Drop for RunningTransfer<'_> {
    fn drop(&mut self) {
        let mut traffic = self.traffic.0.lock();
        traffic.running -= 1;
        traffic.ended_bytes += self.bytes;
    }
}
