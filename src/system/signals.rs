//! Watching for SIGINT, SIGTERM, SIGHUP and the end of the parent process.

use std::io::{BufRead, Read};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use futures::FutureExt;
use rustix::process::Signal;
use s3mq_seam::Process;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::exit::{Exit, Failure};
use crate::output::console::complain;

/// How long a role that has lost its parent may take to end in good order.
const ORPHAN_GRACE: Duration = Duration::from_secs(3);

/// Signals within this time are one request to stop. `timeout` signals its child, and then the
/// child's process group.
const ONE_REQUEST: Duration = Duration::from_millis(500);

/// How long writing the last message may take when the process ends at once.
const LAST_WORDS: Duration = Duration::from_millis(200);

/// Returns a token that the first SIGINT or SIGTERM cancels. A later one ends the process at once.
/// SIGHUP (the terminal was closed) cancels the token too, unless the process was started with
/// SIGHUP ignored, as `nohup` does.
///
/// With `exit_on_stdin_eof`, the end of standard input cancels the token too. A bench holds the
/// other end of its children's standard input, which is closed however the bench ends.
pub fn watch(exit_on_stdin_eof: bool) -> Result<CancellationToken, Failure> {
    watch_and_read(exit_on_stdin_eof, None)
}

/// Like [`watch`], and sends the first lines of standard input to `lines`, one to each.
pub(crate) fn watch_and_read(
    exit_on_stdin_eof: bool,
    lines: impl IntoIterator<Item = oneshot::Sender<String>>,
) -> Result<CancellationToken, Failure> {
    if let Some(process) = s3mq_seam::process() {
        return Ok(watch_simulated(process, Vec::from_iter(lines)));
    }
    let cannot =
        |error: std::io::Error| Failure::runtime(format!("cannot watch for signals: {error}"));
    let mut interrupt = signal(SignalKind::interrupt()).map_err(cannot)?;
    let mut terminate = signal(SignalKind::terminate()).map_err(cannot)?;
    let mut hangup = match s3mq_system::hangup_is_ignored() {
        true => None,
        false => Some(signal(SignalKind::hangup()).map_err(cannot)?),
    };
    // With a handler for SIGXFSZ, writing to a file that may not grow any further (`ulimit -f`) is
    // an error, as with a full disk, and doesn't end the process.
    let _ignored = signal(SignalKind::from_raw(Signal::XFSZ.as_raw())).map_err(cannot)?;
    let stop = CancellationToken::new();
    let lines = Vec::from_iter(lines);
    if exit_on_stdin_eof || !lines.is_empty() {
        watch_stdin(exit_on_stdin_eof.then(|| stop.clone()), lines).map_err(cannot)?;
    }
    let token = stop.clone();
    tokio::spawn(async move {
        let mut requests = StopRequests::default();
        loop {
            let may_hurry = tokio::select! {
                _ = interrupt.recv() => true,
                _ = terminate.recv() => true,
                // The system may send SIGHUP after the parent has ended, so it never ends the
                // process at once.
                Some(_) = async { hangup.as_mut()?.recv().await } => false,
            };
            if requests.is_repeated(Instant::now()) && may_hurry {
                exit_now();
            }
            stop.cancel();
        }
    });
    Ok(token)
}

/// Watches only for SIGTERM. A simulated process is killed when its parent ends, so it can't become
/// an orphan.
fn watch_simulated(
    process: Arc<dyn Process>,
    lines: Vec<oneshot::Sender<String>>,
) -> CancellationToken {
    let stop = CancellationToken::new();
    let token = stop.clone();
    tokio::spawn(async move {
        let read = async {
            for sender in lines {
                let _ = sender.send(process.read_line().await);
            }
        };
        tokio::join!(read, process.terminated().map(|()| stop.cancel()));
    });
    token
}

#[derive(Default)]
struct StopRequests {
    first: Option<Instant>,
}

impl StopRequests {
    /// Notes a signal, and returns whether it asks a second time.
    fn is_repeated(&mut self, now: Instant) -> bool {
        now - *self.first.get_or_insert(now) > ONE_REQUEST
    }
}

/// The maximum length of a line, in bytes. The process that writes a checkpoint gets log entries in
/// one line.
const MAX_LINE: u64 = 64 << 20;

/// Reads standard input to its end, and then cancels `stop`.
fn watch_stdin(
    stop: Option<CancellationToken>,
    lines: Vec<oneshot::Sender<String>>,
) -> std::io::Result<()> {
    // A thread, not a task: it must work when the runtime is busy or stuck.
    std::thread::Builder::new()
        .name("stdin-watch".to_owned())
        .spawn(move || {
            // A stopped process (SIGSTOP) can't notice the end of standard input.
            if stop.is_some()
                && let Err(error) = s3mq_system::continue_when_parent_ends()
            {
                tracing::debug!("stays stopped if it is stopped when its parent ends: {error}");
            }
            let mut stdin = std::io::stdin().lock();
            for sender in lines {
                let mut line = String::new();
                // A line that isn't valid UTF-8 stays empty.
                let _ = stdin.by_ref().take(MAX_LINE).read_line(&mut line);
                let _ = sender.send(line);
            }
            let mut bytes = [0; 64];
            while stdin.read(&mut bytes).is_ok_and(|read| read > 0) {}
            let Some(stop) = stop else { return };
            stop.cancel();
            std::thread::sleep(ORPHAN_GRACE);
            exit_now();
        })?;
    Ok(())
}

/// Ends the process at once. Only a second signal leads here, or the end of standard input if the
/// process doesn't end in time after it.
fn exit_now() -> ! {
    // The message is written by another thread, since writing to standard error may block.
    let (said, heard) = mpsc::channel();
    std::thread::spawn(move || {
        complain("interrupted a second time, and ended at once");
        let _ = said.send(());
    });
    let _ = heard.recv_timeout(LAST_WORDS);
    std::process::exit(i32::from(Exit::Interrupted.code()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_in_quick_succession_are_one_request() {
        let (mut requests, start) = (StopRequests::default(), Instant::now());
        let repeated =
            [0, 5, 400, 600].map(|ms| requests.is_repeated(start + Duration::from_millis(ms)));
        assert_eq!(repeated, [false, false, false, true]);
    }
}
