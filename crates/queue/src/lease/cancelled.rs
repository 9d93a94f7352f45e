//! Releases the leases of work that is cancelled, as by a signal or a timeout. Otherwise the next
//! process would take the cancellation for a crash, and wait for the leases to run out. A
//! destructor can't wait for the store, so a task does the writes, and a process waits for these
//! tasks before it ends.

use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use parking_lot::Mutex;
use tokio::runtime::{Handle, Id};
use tokio::sync::watch::Sender;
use tokio::time::timeout;

use super::Lease;

/// How long an exiting process waits for its leases to be released. A lease that isn't released in
/// time expires.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(1);

/// A background task that is releasing a lease.
#[derive(Clone)]
struct Release {
    runtime: Id,
    /// This channel closes when the release has ended or taken too long.
    ended: Sender<()>,
}

static RELEASES: Mutex<Vec<Release>> = Mutex::new(Vec::new());

/// Runs `release` as a task that [`Lease::all_released`] waits for.
pub(super) fn spawn_release(release: impl Future<Output: Send> + Send + 'static) {
    let Ok(runtime) = Handle::try_current() else {
        return;
    };
    let (ended, running) = tokio::sync::watch::channel(());
    let release = runtime.spawn(release);
    runtime.spawn(async move {
        let _ = timeout(RELEASE_TIMEOUT, release).await;
        drop(running);
    });
    let mut releases = RELEASES.lock();
    releases.retain(|release| !release.ended.is_closed());
    releases.push(Release {
        runtime: runtime.id(),
        ended,
    });
}

impl Lease {
    /// Waits until the work that was cancelled on this runtime has released its leases, but for a
    /// second at most.
    pub async fn all_released() {
        let runtime = Handle::current().id();
        let releases: Vec<_> = RELEASES
            .lock()
            .iter()
            .filter(|release| release.runtime == runtime)
            .cloned()
            .collect();
        join_all(releases.iter().map(|release| release.ended.closed())).await;
    }
}

/// A drop guard that releases the lease of `held` in a background task.
#[derive(Debug)]
pub(crate) struct ReleaseGuard<T> {
    /// Taking the value out disarms the guard.
    pub held: Option<T>,
    pub release: fn(T) -> BoxFuture<'static, ()>,
}

impl<T> Drop for ReleaseGuard<T> {
    fn drop(&mut self) {
        if let Some(held) = self.held.take() {
            spawn_release((self.release)(held));
        }
    }
}
