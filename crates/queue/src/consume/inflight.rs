//! Limits on the data that is fetched and not delivered yet.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::storage::{KeptBeside, Window};

/// The permits of a file. They are held until all its messages are dropped, unless they are
/// released sooner.
#[derive(Debug, Default)]
pub(crate) struct SharedPermits(Mutex<FilePermits>);

/// A file's share of each bound. The semaphores are never closed, so a permit is `None` only if it
/// wasn't requested or is released.
#[derive(Debug, Default)]
struct FilePermits {
    _messages: Option<OwnedSemaphorePermit>,
    _bytes: Option<OwnedSemaphorePermit>,
    decoded_bytes: Option<OwnedSemaphorePermit>,
}

impl SharedPermits {
    /// The permits of messages that count only towards a limit on bytes.
    pub(super) fn for_bytes(permit: OwnedSemaphorePermit) -> Self {
        Self(Mutex::new(FilePermits {
            _bytes: Some(permit),
            ..FilePermits::default()
        }))
    }

    /// Takes the file out of the window, although the program may still hold its messages.
    pub(crate) fn release(&self) {
        *self.0.lock() = FilePermits::default();
    }
}

/// A file that fits its room may decode to twice the size in its footer, plus this many bytes. The
/// margin covers the spare capacity of buffers, so that the file is decoded as one part.
const SPARE_BYTES: usize = 1 << 20;

/// At most this much is decoded ahead of delivery, unless the window began larger. A wider window
/// is for transfers and for messages that the program holds. Its further files wait as they were
/// fetched.
const MAX_DECODED_AHEAD_BYTES: usize = 64 << 20;

/// Limits on the messages in flight, on the bytes of their data files, and on their decoded bytes.
#[derive(Debug)]
pub(crate) struct InFlightLimits {
    messages: PermitPool,
    bytes: PermitPool,
    decoded_bytes: PermitPool,
    /// The decoded bytes that aren't delivered yet.
    decoded_ahead: PermitPool,
    /// Completes when the latest file has its room for decoding. The next file waits for this.
    last: oneshot::Receiver<()>,
}

impl InFlightLimits {
    pub(crate) fn new(messages: usize, window: Window) -> (Self, ReadAhead) {
        // The first file has no predecessor to wait for, so the sender is dropped at once.
        let (_, last) = oneshot::channel();
        let bounds = Self {
            messages: PermitPool::new(messages),
            bytes: PermitPool::new(window.bytes()),
            decoded_bytes: PermitPool::new(window.bytes()),
            decoded_ahead: PermitPool::new(window.bytes().max(MAX_DECODED_AHEAD_BYTES)),
            last,
        };
        let read_ahead = ReadAhead {
            window,
            bytes: bounds.bytes.clone(),
            decoded_bytes: bounds.decoded_bytes.clone(),
        };
        (bounds, read_ahead)
    }

    /// Waits until there is room to fetch a file. A file that exceeds a limit takes all permits of
    /// that limit, so it is the only file in flight.
    pub(crate) async fn take(&mut self, messages: u64, bytes: u64) -> FileReservation {
        let permits = FilePermits {
            _messages: self.messages.take(messages).await,
            _bytes: self.bytes.take(bytes).await,
            ..FilePermits::default()
        };
        let (next, last) = oneshot::channel();
        let before = std::mem::replace(&mut self.last, last);
        FileReservation {
            permits,
            part_bytes: 0,
            decoded_bytes: self.decoded_bytes.clone(),
            decoded_ahead: self.decoded_ahead.clone(),
            ahead_permit: None,
            in_flight: None,
            before,
            next: Some(next),
            is_waiting: Arc::default(),
        }
    }
}

/// The size of a fetched file, and how long the fetch took. The size is the larger of the stored
/// and the decoded size.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FinishedDownload {
    pub bytes: usize,
    pub took: Duration,
    pub is_compressed: bool,
}

/// Resizes the limits on bytes whenever the store's window widens or narrows.
#[derive(Debug)]
pub(crate) struct ReadAhead {
    window: Window,
    bytes: PermitPool,
    decoded_bytes: PermitPool,
}

impl ReadAhead {
    pub(crate) fn delivered(&mut self, download: FinishedDownload, waited: Duration) {
        let kept_beside = if download.is_compressed {
            KeptBeside::DecompressedFile
        } else {
            KeptBeside::Messages
        };
        self.window.make_room_for(download.bytes, kept_beside);
        self.window.passed(download.bytes, download.took, waited);
        self.resize();
    }

    pub(crate) async fn narrow_when_idle(&mut self) {
        self.window.narrow_when_idle().await;
        self.resize();
    }

    fn resize(&self) {
        let bytes = self.window.bytes();
        self.bytes.resize(bytes);
        self.decoded_bytes.resize(bytes);
    }
}

/// The permits of a file that is fetched, and its turn to get room for decoding. Files get this
/// room in the order of delivery: a later file could otherwise hold room that an earlier one needs
/// before anything can be delivered.
#[derive(Debug)]
pub(crate) struct FileReservation {
    /// The permits, until they move to `in_flight`.
    permits: FilePermits,
    part_bytes: usize,
    decoded_bytes: PermitPool,
    decoded_ahead: PermitPool,
    /// The file's share of `decoded_ahead`, which it holds until its last part is delivered.
    pub ahead_permit: Option<OwnedSemaphorePermit>,
    in_flight: Option<Arc<SharedPermits>>,
    /// Completes when the previous file has its room for decoding.
    before: oneshot::Receiver<()>,
    /// Dropping this sender gives the next file its turn.
    next: Option<oneshot::Sender<()>>,
    /// Whether the file is next to be decoded, but waits for memory that earlier messages hold.
    pub is_waiting: Arc<AtomicBool>,
}

impl FileReservation {
    /// Room for a file that shares no limit with other files.
    pub(crate) fn alone() -> Self {
        let (_, before) = oneshot::channel();
        let (next, _) = oneshot::channel();
        Self {
            permits: FilePermits::default(),
            part_bytes: 0,
            decoded_bytes: PermitPool::new(MAX_DECODED_AHEAD_BYTES),
            decoded_ahead: PermitPool::new(MAX_DECODED_AHEAD_BYTES),
            ahead_permit: None,
            in_flight: None,
            before,
            next: Some(next),
            is_waiting: Arc::default(),
        }
    }

    /// Waits for the file's turn, and then for room for `bytes` decoded bytes. If the size is
    /// unknown, the file takes all room.
    ///
    /// Returns how many bytes to decode at a time. A file that fits is decoded whole. A larger file
    /// is decoded in parts of half the room, since one part is decoded while another is delivered.
    /// Later calls return the same number at once.
    pub(crate) async fn wait_to_decode(&mut self, bytes: Option<u64>) -> usize {
        if let Some(_passed_on) = self.next.take() {
            let _ = (&mut self.before).await;
            self.is_waiting.store(true, Relaxed);
            let wanted = bytes.unwrap_or(u64::MAX);
            self.ahead_permit = self.decoded_ahead.take(wanted).await;
            self.permits.decoded_bytes = self.decoded_bytes.take(wanted).await;
            self.is_waiting.store(false, Relaxed);
            let size =
                |permit: &Option<_>| permit.as_ref().map_or(0, OwnedSemaphorePermit::num_permits);
            let room = size(&self.ahead_permit).min(size(&self.permits.decoded_bytes));
            self.part_bytes = match bytes {
                Some(bytes) if bytes <= room as u64 => 2 * bytes as usize + SPARE_BYTES,
                _ => (room / 2).max(1),
            };
        }
        self.part_bytes
    }

    /// The file's permits, which its messages hold until they are dropped.
    pub(crate) fn in_flight(&mut self) -> Arc<SharedPermits> {
        self.in_flight
            .get_or_insert_with(|| {
                Arc::new(SharedPermits(std::mem::take(&mut self.permits).into()))
            })
            .clone()
    }
}

/// A semaphore that can shrink while its permits are taken.
#[derive(Clone, Debug)]
struct PermitPool {
    semaphore: Arc<Semaphore>,
    size: Arc<Mutex<PoolSize>>,
}

#[derive(Clone, Copy, Debug, Default)]
struct PoolSize {
    wanted: usize,
    /// The number of permits that exist, whether taken or free. If it exceeds `wanted`, the next
    /// call of `take` removes the surplus.
    issued: usize,
}

impl PermitPool {
    fn new(size: usize) -> Self {
        let pool = Self {
            semaphore: Arc::new(Semaphore::new(0)),
            size: Arc::default(),
        };
        pool.resize(size);
        pool
    }

    fn resize(&self, wanted: usize) {
        let mut size = self.size.lock();
        let wanted = wanted.clamp(1, u32::MAX as usize);
        self.semaphore
            .add_permits(wanted.saturating_sub(size.issued));
        *size = PoolSize {
            wanted,
            issued: size.issued.max(wanted),
        };
    }

    /// Waits for `amount` permits, or for the whole pool if that is smaller. If the pool has to
    /// shrink, the call also takes the surplus permits and destroys them. Only one call may wait at
    /// a time.
    async fn take(&self, amount: u64) -> Option<OwnedSemaphorePermit> {
        let PoolSize { wanted, issued } = *self.size.lock();
        let amount = amount.min(wanted as u64) as usize;
        let mut taken = self
            .semaphore
            .clone()
            .acquire_many_owned((amount + issued - wanted) as u32)
            .await
            .ok()?;
        let mut size = self.size.lock();
        // The pool may have grown again meanwhile.
        let surplus = (issued - wanted).min(size.issued - size.wanted);
        size.issued -= surplus;
        taken.split(surplus)?.forget();
        taken.split(amount)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn a_pool_shrinks_as_its_permits_come_back() {
        let pool = PermitPool::new(2);
        let take = |amount| pool.take(amount).now_or_never().flatten();
        pool.resize(8);
        let held = take(6).unwrap();
        pool.resize(4);
        assert!(take(1).is_none());
        drop(held);
        assert_eq!(take(100).unwrap().num_permits(), 4);
        assert_eq!(pool.semaphore.available_permits(), 4);
    }
}
