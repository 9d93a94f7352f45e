//! Limits the concurrency of the GETs that read a backlog. The limit is halved when the store
//! throttles, and grows by one for each round of responses, like TCP's congestion window. It
//! doesn't apply to a consumer that has caught up with the log.

use parking_lot::Mutex;
use rustix::process::{Resource, getrlimit};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::Instant;

use crate::storage::Store;

/// The highest concurrency. At 30 ms for each GET, it is enough to exceed S3's limit of 5,500 GETs
/// per second for a prefix.
const MAX_IN_FLIGHT: usize = 256;
/// The lowest concurrency. With two GETs in flight, a key that is throttled for a long time doesn't
/// block all other keys.
const MIN_IN_FLIGHT: usize = 2;

/// This process's limit of open files, divided by `parts`.
pub(in crate::storage) fn share_of_open_files(parts: u64) -> usize {
    let open_files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    usize::try_from(open_files / parts).unwrap_or(usize::MAX)
}

#[derive(Debug)]
pub(in crate::storage) struct Throttle {
    permits: Semaphore,
    max: usize,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    /// How many GETs may be in flight. Each answer raises it by a fraction.
    limit: f64,
    /// The number of permits, whether in use or free. Permits in excess of `limit` are discarded as
    /// their requests end.
    issued: usize,
    shrunk_at: Option<Instant>,
}

impl Default for Throttle {
    fn default() -> Self {
        // Each request needs a connection, and macOS allows a process only 256 open files by
        // default.
        Self::new(share_of_open_files(4).clamp(MIN_IN_FLIGHT, MAX_IN_FLIGHT))
    }
}

impl Throttle {
    fn new(max: usize) -> Self {
        let state = State {
            limit: max as f64,
            issued: max,
            shrunk_at: None,
        };
        Self {
            permits: Semaphore::new(max),
            max,
            state: Mutex::new(state),
        }
    }

    /// Halves the limit because the store throttled a GET that was sent at `sent`.
    pub(in crate::storage) fn throttled(&self, sent: Instant) {
        let mut state = self.state.lock();
        // GETs that were in flight together halve the limit only once.
        if state.shrunk_at.is_some_and(|shrunk_at| sent <= shrunk_at) {
            return;
        }
        state.limit = (state.limit / 2.0).max(MIN_IN_FLIGHT as f64);
        state.shrunk_at = Some(Instant::now());
        let limit = state.limit as usize;
        let surplus = state.issued.saturating_sub(limit);
        state.issued -= self.permits.forget_permits(surplus);
        drop(state);
        tracing::debug!(limit, "the store throttles; limiting the GETs of a backlog");
    }

    async fn run<T>(&self, request: impl Future<Output = T>) -> T {
        // The semaphore is never closed.
        let permit = self.permits.acquire().await.ok();
        let answer = request.await;
        if let Some(permit) = permit {
            self.release(permit);
        }
        answer
    }

    /// Raises the limit after an answer, and moves the number of permits one step towards it.
    fn release(&self, permit: SemaphorePermit<'_>) {
        let mut state = self.state.lock();
        state.limit = (state.limit + 1.0 / state.limit).min(self.max as f64);
        let limit = state.limit as usize;
        if state.issued > limit {
            state.issued -= 1;
            permit.forget();
        } else if state.issued < limit {
            state.issued += 1;
            self.permits.add_permits(1);
        }
    }
}

impl Store {
    /// Runs a GET of a backlog within the concurrency limit. The GET keeps its permit during
    /// retries. Keep polling the future, for example in a spawned task, because other GETs wait for
    /// the permit.
    pub(crate) async fn in_turn<T>(&self, request: impl Future<Output = T>) -> T {
        self.state.throttle.run(request).await
    }

    /// The most GETs that [`Store::in_turn`] runs at once.
    pub(crate) fn max_backlog_gets(&self) -> usize {
        self.state.throttle.max
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::time::Duration;

    use futures::future::join_all;

    use super::*;

    /// Sends 5,000 GETs of 30 ms to a store that throttles those beyond `capacity` at once. Returns
    /// the most in flight during the last thousand, and how many attempts were throttled.
    async fn send(throttle: &Throttle, capacity: usize) -> (usize, usize) {
        let in_flight = &Cell::new(0);
        let most = &Cell::new(0);
        let throttled = &Cell::new(0);
        let get = |number| async move {
            loop {
                in_flight.set(in_flight.get() + 1);
                if number >= 4_000 {
                    most.set(most.get().max(in_flight.get()));
                }
                let sent = Instant::now();
                let is_throttled = in_flight.get() > capacity;
                tokio::time::sleep(Duration::from_millis(30)).await;
                in_flight.set(in_flight.get() - 1);
                if !is_throttled {
                    return;
                }
                throttled.set(throttled.get() + 1);
                throttle.throttled(sent);
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        join_all((0..5_000).map(|number| throttle.run(get(number)))).await;
        (most.get(), throttled.get())
    }

    #[tokio::test(start_paused = true)]
    async fn the_limit_shrinks_to_what_the_store_takes_and_grows_back() {
        let throttle = Throttle::new(64);
        assert_eq!(send(&throttle, usize::MAX).await, (64, 0));

        let (most, throttled) = send(&throttle, 15).await;
        assert!(
            (15..=18).contains(&most),
            "{most} in flight, {throttled} throttled"
        );
        assert!(throttled < 500, "{most} in flight, {throttled} throttled");

        assert_eq!(send(&throttle, usize::MAX).await, (64, 0));
    }
}
