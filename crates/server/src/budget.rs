//! Accounts for the memory that a server holds for its clients, and limits it.
//!
//! The budget counts bodies being received, parts of unfinished uploads, and objects in memory. For
//! each object or upload it also counts the key, the headers and a flat [`ENTRY_BYTES`]. Whatever
//! holds such memory also holds a [`Reservation`], so that both are freed together.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use bytes::Bytes;

/// The size of an index entry without its strings, rounded up.
pub(super) const ENTRY_BYTES: u64 = 1024;

#[derive(Debug)]
pub(super) struct Budget {
    max_bytes: u64,
    held: AtomicU64,
}

impl Budget {
    pub(super) fn new(max_bytes: u64) -> Arc<Self> {
        Arc::new(Self {
            max_bytes,
            held: AtomicU64::new(0),
        })
    }

    /// Reserves bytes. Fails with [`io::ErrorKind::StorageFull`], as a full disk does, if there are
    /// not enough left.
    pub(super) fn take(self: &Arc<Self>, bytes: u64) -> io::Result<Reservation> {
        let mut held = Reservation {
            budget: self.clone(),
            bytes: 0,
        };
        held.grow(bytes)?;
        Ok(held)
    }
}

/// Reserved bytes, released when this is dropped.
#[derive(Debug)]
pub(super) struct Reservation {
    budget: Arc<Budget>,
    bytes: u64,
}

impl Reservation {
    /// Reserves more bytes, as [`Budget::take`] does. On an error the reservation stays as it was.
    pub(super) fn grow(&mut self, bytes: u64) -> io::Result<()> {
        let max_bytes = self.budget.max_bytes;
        let reserved = self.budget.held.try_update(Relaxed, Relaxed, |held| {
            held.checked_add(bytes).filter(|total| *total <= max_bytes)
        });
        if reserved.is_err() {
            let problem = format!(
                "it may hold {} MiB in memory, and this request would exceed that \
                 (--data-dir keeps objects in files, and \
                 --max-memory-mib of `s3mq serve` raises the limit)",
                max_bytes >> 20
            );
            return Err(io::Error::new(io::ErrorKind::StorageFull, problem));
        }
        self.bytes += bytes;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.budget.held.fetch_sub(self.bytes, Relaxed);
    }
}

/// A buffer that counts against the memory budget until its last clone is dropped.
#[derive(Clone, Debug)]
pub(super) struct Chunk {
    pub(super) bytes: Bytes,
    pub(super) _held: Arc<Reservation>,
}

impl Chunk {
    /// The concatenated `pieces`. A single piece isn't copied.
    pub(super) fn join(mut pieces: Vec<Self>, budget: &Arc<Budget>) -> io::Result<Self> {
        if pieces.len() == 1 {
            return Ok(pieces.remove(0));
        }
        let total_bytes = pieces.iter().map(|piece| piece.bytes.len() as u64).sum();
        let held = Arc::new(budget.take(total_bytes)?);
        let pieces: Vec<&[u8]> = pieces.iter().map(|piece| &*piece.bytes).collect();
        Ok(Self {
            bytes: Bytes::from(pieces.concat()),
            _held: held,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn released_bytes_can_be_reserved_again() {
        let budget = Budget::new(100);
        let mut first = budget.take(60).unwrap();
        assert_eq!(
            budget.take(41).unwrap_err().kind(),
            io::ErrorKind::StorageFull
        );

        let second = budget.take(30).unwrap();
        assert!(first.grow(11).is_err());
        assert!(first.grow(u64::MAX).is_err());
        first.grow(10).unwrap();
        assert!(budget.take(1).is_err());

        drop(first);
        drop(budget.take(70).unwrap());
        drop(second);
        assert_eq!(budget.held.load(Relaxed), 0);
    }
}
