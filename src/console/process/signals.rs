//! Watching for SIGINT, SIGTERM, SIGHUP and the end of the parent process.

use std::io::{BufRead, Read};
use std::sync::{Arc, mpsc};
use std::time::Duration;

use futures::FutureExt;
use rustix::process::Signal;
use s3mq_seam::Process;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::mpsc::UnboundedSender;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::stop_signals::StopSignals;
use crate::base::exit::{Exit, Failure};
use crate::console::terminal::eprint_error;

/// How long a role may take to shut down cleanly after its parent process has ended.
const ORPHAN_GRACE: Duration = Duration::from_secs(3);

/// Signals within this time count as one request to stop, because the command `timeout` signals
/// twice: first its child, and then the child's process group.
const SAME_REQUEST_WINDOW: Duration = Duration::from_millis(500);

/// How long `exit_now` waits for its error message to be written.
const LAST_MESSAGE_TIMEOUT: Duration = Duration::from_millis(200);

/// Returns a token that the first SIGINT or SIGTERM cancels. A later one ends the process at once.
/// SIGHUP (the terminal was closed) cancels the token too, unless the process was started with
/// SIGHUP ignored, as `nohup` does.
///
/// With `exit_on_stdin_eof`, the end of standard input cancels the token too. A child uses this to
/// notice that its bench has ended: the bench holds the other end of the pipe, which is closed no
/// matter how the bench ends.
pub fn watch(exit_on_stdin_eof: bool) -> Result<CancellationToken, Failure> {
    let lines = None;
    watch_and_read(exit_on_stdin_eof, lines)
}

/// Like [`watch`], for a command that doesn't stop at the end of standard input.
pub(crate) fn stop_token() -> Result<CancellationToken, Failure> {
    let exit_on_stdin_eof = false;
    watch(exit_on_stdin_eof)
}

/// Like [`watch`], but also sends each line of standard input to `lines`. The channel closes at the
/// end of the input. Once its receiver is dropped, further input is discarded.
pub(crate) fn watch_and_read(
    exit_on_stdin_eof: bool,
    lines: Option<UnboundedSender<String>>,
) -> Result<CancellationToken, Failure> {
    if let Some(process) = s3mq_seam::process() {
        return Ok(watch_simulated(process, lines));
    }

    let signals = StopSignals::listen().map_err(cannot_watch)?;
    // Handle SIGXFSZ so that it doesn't end the process. A write beyond the file size limit
    // (`ulimit -f`) then returns an error, as it does on a full disk.
    let _ignored = signal(SignalKind::from_raw(Signal::XFSZ.as_raw())).map_err(cannot_watch)?;

    let stop = CancellationToken::new();
    if exit_on_stdin_eof || lines.is_some() {
        let stop_at_eof = exit_on_stdin_eof.then(|| stop.clone());
        // Standard input gets a thread and not a task, because it must be watched even when the
        // runtime is busy or stuck.
        std::thread::Builder::new()
            .name("stdin-watch".to_owned())
            .spawn(move || watch_stdin(stop_at_eof, lines))
            .map_err(cannot_watch)?;
    }
    s3mq_seam::spawn(handle_signals(signals, stop.clone()));
    Ok(stop)
}

fn cannot_watch(error: std::io::Error) -> Failure {
    Failure::runtime(format!("cannot watch for signals: {error}"))
}

/// Cancels `stop` at the first request to stop, and ends the process at the second.
async fn handle_signals(mut signals: StopSignals, stop: CancellationToken) {
    let mut requests = StopRequests::default();
    loop {
        let received = signals.recv().await;
        let is_repeated = requests.is_repeated(Instant::now());
        // SIGHUP never counts as a second request to stop, because the system itself may send it
        // when the parent ends.
        if is_repeated && received != Signal::HUP {
            exit_now("interrupted a second time, and ended at once");
        }
        stop.cancel();
    }
}

/// The variant of [`watch_and_read`] for a simulated process. Only SIGTERM cancels the token: a
/// simulated process is killed when its parent ends, so it needn't watch for the end of its input.
fn watch_simulated(
    process: Arc<dyn Process>,
    lines: Option<UnboundedSender<String>>,
) -> CancellationToken {
    let stop = CancellationToken::new();
    let token = stop.clone();
    s3mq_seam::spawn(async move {
        let forward_lines = async {
            let Some(lines) = lines else { return };
            loop {
                let line = process.read_line().await;
                if line.is_empty() || lines.send(line).is_err() {
                    return;
                }
            }
        };
        let stop_on_sigterm = process.terminated().map(|()| stop.cancel());
        tokio::join!(forward_lines, stop_on_sigterm);
    });
    token
}

#[derive(Default)]
struct StopRequests {
    first: Option<Instant>,
}

impl StopRequests {
    /// Records a signal, and returns whether it counts as a second request to stop.
    fn is_repeated(&mut self, now: Instant) -> bool {
        let first = *self.first.get_or_insert(now);
        now - first > SAME_REQUEST_WINDOW
    }
}

/// The maximum length of a line of standard input, in bytes. It is large because the process that
/// writes a checkpoint receives its log entries in a single line.
const MAX_LINE_BYTES: u64 = 64 << 20;

/// Sends lines of `input` until the input ends or the receiver is dropped.
fn forward_lines(input: &mut impl BufRead, lines: UnboundedSender<String>) {
    loop {
        let mut bytes = Vec::new();
        let read = input
            .by_ref()
            .take(MAX_LINE_BYTES)
            .read_until(b'\n', &mut bytes);
        if read.is_err() || bytes.is_empty() {
            return;
        }
        // A line that isn't valid UTF-8 is sent as an empty line.
        let line = String::from_utf8(bytes).unwrap_or_default();
        if lines.send(line).is_err() {
            return;
        }
    }
}

/// Reads standard input to its end. With `stop_at_eof`, the end of the input cancels that token,
/// and ends the process after [`ORPHAN_GRACE`].
fn watch_stdin(stop_at_eof: Option<CancellationToken>, lines: Option<UnboundedSender<String>>) {
    // Ask for SIGCONT when the parent ends, because a process that SIGSTOP has suspended can't
    // notice the end of standard input.
    if stop_at_eof.is_some()
        && let Err(error) = s3mq_system::continue_when_parent_ends()
    {
        tracing::debug!("stays stopped if it is stopped when its parent ends: {error}");
    }

    let mut stdin = std::io::stdin().lock();
    if let Some(lines) = lines {
        forward_lines(&mut stdin, lines);
    }

    let mut discarded = [0; 64];
    while let Ok(count) = stdin.read(&mut discarded) {
        if count == 0 {
            break;
        }
    }

    if let Some(stop) = stop_at_eof {
        stop.cancel();
        std::thread::sleep(ORPHAN_GRACE);
        exit_now("standard input was closed, and shutting down took too long; ended at once");
    }
}

/// Prints `reason` as an error, and ends the process at once.
fn exit_now(reason: &'static str) -> ! {
    // The message is written by another thread, since writing to standard error may block.
    let (written_sender, written) = mpsc::channel();
    std::thread::spawn(move || {
        eprint_error(reason);
        let _ = written_sender.send(());
    });
    let _ = written.recv_timeout(LAST_MESSAGE_TIMEOUT);
    std::process::exit(i32::from(Exit::Interrupted.code()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_in_quick_succession_are_one_request() {
        let mut requests = StopRequests::default();
        let start = Instant::now();

        let repeated =
            [0, 5, 400, 600].map(|ms| requests.is_repeated(start + Duration::from_millis(ms)));

        assert_eq!(repeated, [false, false, false, true]);
    }
}
