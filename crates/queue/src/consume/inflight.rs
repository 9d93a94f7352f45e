//! Limits on the data that is fetched and not delivered yet.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, oneshot};

use crate::storage::Window;

/// The permits of a file, held until all its messages are dropped.
pub(crate) type InFlight = Arc<Permits>;

/// A file's share of each bound. The semaphores are never closed, so a permit is `None` only if it
/// wasn't requested.
#[derive(Debug, Default)]
pub(crate) struct Permits {
    _messages: Option<OwnedSemaphorePermit>,
    _bytes: Option<OwnedSemaphorePermit>,
    decoded_bytes: Option<OwnedSemaphorePermit>,
}

impl Permits {
    /// The permits of messages that count only towards a limit on bytes.
    pub(super) fn for_bytes(permit: OwnedSemaphorePermit) -> Self {
        Self {
            _bytes: Some(permit),
            ..Self::default()
        }
    }
}

/// Added to twice the decoded size that the footer says, so that the whole file is decoded as one
/// part: its buffers have spare capacity.
const SPARE_BYTES: usize = 1 << 20;

/// Bounds on what is in flight: messages, bytes of data files, and bytes that these decode to.
#[derive(Debug)]
pub(crate) struct Bounds {
    messages: Pool,
    bytes: Pool,
    decoded_bytes: Pool,
    /// Completes when the latest file has its room for decoding. The next file waits for this.
    last: oneshot::Receiver<()>,
}

impl Bounds {
    pub(crate) fn new(messages: usize, window: Window) -> (Self, ReadAhead) {
        // The first file has none to wait for: its sender is dropped at once.
        let (_, last) = oneshot::channel();
        let bounds = Self {
            messages: Pool::new(messages),
            bytes: Pool::new(window.bytes()),
            decoded_bytes: Pool::new(window.bytes()),
            last,
        };
        let read_ahead = ReadAhead {
            window,
            bytes: bounds.bytes.clone(),
            decoded_bytes: bounds.decoded_bytes.clone(),
        };
        (bounds, read_ahead)
    }

    /// Waits until there is room to fetch a file. A file that is larger than a bound takes all of
    /// it, so no other is in flight.
    pub(crate) async fn take(&mut self, messages: u64, bytes: u64) -> Room {
        let permits = Permits {
            _messages: self.messages.take(messages).await,
            _bytes: self.bytes.take(bytes).await,
            decoded_bytes: None,
        };
        let (next, last) = oneshot::channel();
        let before = std::mem::replace(&mut self.last, last);
        let pool = self.decoded_bytes.clone();
        Room {
            permits,
            part_bytes: 0,
            pool,
            in_flight: None,
            before,
            next: Some(next),
        }
    }
}

/// The room that a file needed, as it is or decoded, and how long it took to fetch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Download {
    pub bytes: usize,
    pub took: Duration,
}

/// Keeps the bounds on bytes at the size of a window.
#[derive(Debug)]
pub(crate) struct ReadAhead {
    window: Window,
    bytes: Pool,
    decoded_bytes: Pool,
}

impl ReadAhead {
    pub(crate) fn delivered(&mut self, Download { bytes, took }: Download, waited: Duration) {
        self.window.passed(bytes, took, waited);
        self.resize();
    }

    pub(crate) async fn narrow_when_idle(&mut self) {
        self.window.narrow_when_idle().await;
        self.resize();
    }

    fn resize(&self) {
        self.bytes.resize(self.window.bytes());
        self.decoded_bytes.resize(self.window.bytes());
    }
}

/// The permits of a file that is fetched, and its turn to get room for decoding. Files get this
/// room in the order of delivery: a later file could otherwise hold room that an earlier one needs
/// before anything can be delivered.
#[derive(Debug)]
pub(crate) struct Room {
    /// The permits, until they move to `in_flight`.
    permits: Permits,
    part_bytes: usize,
    pool: Pool,
    in_flight: Option<InFlight>,
    /// Completes when the previous file has its room for decoding.
    before: oneshot::Receiver<()>,
    /// Dropping this sender gives the next file its turn.
    next: Option<oneshot::Sender<()>>,
}

impl Room {
    /// Waits for the file's turn, and for room for `bytes` decoded bytes, or for all room if
    /// `bytes` is `None`. Returns how many bytes to decode at a time: the whole file if it fits,
    /// otherwise half of the room, since one part is decoded while another is delivered. Later
    /// calls return the same number at once.
    pub(crate) async fn decode(&mut self, bytes: Option<u64>) -> usize {
        if let Some(_passed_on) = self.next.take() {
            let _ = (&mut self.before).await;
            self.permits.decoded_bytes = self.pool.take(bytes.unwrap_or(u64::MAX)).await;
            let permit = self.permits.decoded_bytes.as_ref();
            let room = permit.map_or(0, OwnedSemaphorePermit::num_permits);
            self.part_bytes = match bytes {
                Some(bytes) if bytes <= room as u64 => 2 * bytes as usize + SPARE_BYTES,
                _ => (room / 2).max(1),
            };
        }
        self.part_bytes
    }

    /// The file's permits, which its messages hold until they are dropped.
    pub(crate) fn in_flight(&mut self) -> InFlight {
        self.in_flight
            .get_or_insert_with(|| Arc::new(std::mem::take(&mut self.permits)))
            .clone()
    }
}

/// A semaphore that can shrink while its permits are taken.
#[derive(Clone, Debug)]
struct Pool {
    semaphore: Arc<Semaphore>,
    size: Arc<Mutex<Size>>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Size {
    wanted: usize,
    /// The permits that exist, taken or not. The next taker removes those beyond `wanted`.
    issued: usize,
}

impl Pool {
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
        *size = Size {
            wanted,
            issued: size.issued.max(wanted),
        };
    }

    /// Only one call may wait at a time.
    async fn take(&self, amount: u64) -> Option<OwnedSemaphorePermit> {
        let Size { wanted, issued } = *self.size.lock();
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
        let pool = Pool::new(2);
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
