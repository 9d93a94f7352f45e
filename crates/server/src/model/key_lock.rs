//! Imitates MinIO's read-write lock for each key. A request that finds the lock taken isn't queued,
//! but retries after a random sleep.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use parking_lot::Mutex;

#[derive(Debug, Default)]
pub(super) struct KeyLocks {
    held: Mutex<HashMap<String, Holders>>,
    pub collisions: AtomicU64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Access {
    Read,
    Write,
}

/// The requests that hold the lock of one key.
#[derive(Debug)]
struct Holders {
    access: Access,
    count: usize,
}

/// Holds a lock until it is dropped.
pub(super) struct KeyGuard<'a> {
    locks: &'a KeyLocks,
    key: String,
}

impl KeyLocks {
    /// Takes the lock of `key`, and sleeps for `pause()` whenever it finds the lock taken.
    pub(super) async fn take(
        &self,
        key: String,
        access: Access,
        pause: impl Fn() -> Duration,
    ) -> KeyGuard<'_> {
        while !self.try_take(&key, access) {
            self.collisions.fetch_add(1, Relaxed);
            tokio::time::sleep(pause()).await;
        }
        KeyGuard { locks: self, key }
    }

    fn try_take(&self, key: &str, access: Access) -> bool {
        let mut locks = self.held.lock();
        let holders = locks
            .entry(key.to_owned())
            .or_insert(Holders { access, count: 0 });
        let can_share = access == Access::Read && holders.access == Access::Read;
        let is_free = holders.count == 0 || can_share;
        if is_free {
            holders.count += 1;
        }
        is_free
    }
}

impl Drop for KeyGuard<'_> {
    fn drop(&mut self) {
        let mut locks = self.locks.held.lock();
        if let Some(holders) = locks.get_mut(&self.key)
            && holders.count > 1
        {
            holders.count -= 1;
        } else {
            locks.remove(&self.key);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_lock_collision_sleeps_for_the_whole_pause() {
        use Access::{Read, Write};

        let locks = KeyLocks::default();
        let pause = || Duration::from_millis(50);

        for (first, second, waits_ms) in [(Read, Read, 0), (Write, Read, 50), (Read, Write, 50)] {
            let held = locks.take("key".into(), first, pause).await;
            let start = tokio::time::Instant::now();
            futures::join!(locks.take("key".into(), second, pause), async {
                drop(held)
            });
            assert_eq!(start.elapsed().as_millis(), waits_ms);
        }

        assert_eq!(locks.held.lock().len(), 0);
        assert_eq!(locks.collisions.load(Relaxed), 2);
    }
}
