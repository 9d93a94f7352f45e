//! Real sockets under a clock that only the test moves, so that a busy machine triggers no timeout.

use std::sync::mpsc;
use std::time::Duration;

use tokio::runtime::Builder;
use tokio::task::spawn_blocking;
use tokio::time::advance;

/// The real time after which a test counts as hanging.
const WATCHDOG_TIMEOUT: Duration = Duration::from_secs(600);

/// Runs a test in which tokio's clock moves only by `advance`.
pub(super) fn run(test: impl Future<Output = ()>) {
    Builder::new_current_thread()
        .enable_all()
        .start_paused(true)
        .build()
        .unwrap()
        .block_on(async {
            // A paused clock doesn't jump to the next timer while a blocking task lives.
            let (_running, ended) = mpsc::channel::<()>();
            let watchdog = spawn_blocking(move || ended.recv_timeout(WATCHDOG_TIMEOUT));
            tokio::select! {
                biased;
                _ = watchdog => panic!("the test waits for something that never happens"),
                () = test => {}
            }
        });
}

/// Moves the clock for ever, and lets the other tasks run after each millisecond.
pub(super) async fn tick() {
    loop {
        advance(Duration::from_millis(1)).await;
    }
}
