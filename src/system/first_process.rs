//! Runs s3mq as the first process of a container (process 1). That process becomes the parent of
//! all orphaned processes and must wait for them, or they stay as zombies. So the command runs as a
//! child, and this process waits for all.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use rustix::process::{Pid, Signal, WaitOptions, WaitStatus, kill_process, wait};
use s3mq_system::{hangup_is_ignored, this_program};
use tokio::signal::unix::{SignalKind, signal};

/// Whether this is process 1.
pub(crate) fn is_pid_one() -> bool {
    std::process::id() == 1
}

/// Runs this program's command line as a child, forwards signals to it, and returns its exit code.
pub(crate) fn run() -> io::Result<ExitCode> {
    tokio::runtime::Builder::new_current_thread()
        .enable_io()
        .build()?
        .block_on(async {
            let mut ended = signal(SignalKind::child())?;
            let mut interrupt = signal(SignalKind::interrupt())?;
            let mut terminate = signal(SignalKind::terminate())?;
            let mut hangup = (!hangup_is_ignored())
                .then(|| signal(SignalKind::hangup()))
                .transpose()?;
            let mut command = Command::new(this_program()?);
            // The child gets its own process group. In ours, it would receive a terminal's signals
            // twice: directly, and forwarded.
            command.args(std::env::args_os().skip(1)).process_group(0);
            let child = Pid::from_child(&command.spawn()?);
            loop {
                let passed_on = tokio::select! {
                    _ = ended.recv() => match status_of(child) {
                        Some(status) => return Ok(exit_code(status)),
                        None => continue,
                    },
                    _ = interrupt.recv() => Signal::INT,
                    _ = terminate.recv() => Signal::TERM,
                    Some(_) = async { hangup.as_mut()?.recv().await } => Signal::HUP,
                };
                // Ignore the error if the child has just ended.
                let _ = kill_process(child, passed_on);
            }
        })
}

/// Waits for all processes that have ended. Returns the status of `child` if it is one of them.
fn status_of(child: Pid) -> Option<WaitStatus> {
    let mut found = None;
    while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
        if pid == child {
            found = Some(status);
        }
    }
    found
}

/// The exit code for a status. As in a shell, it is 128 plus the signal's number if a signal ended
/// the process.
fn exit_code(status: WaitStatus) -> ExitCode {
    let code = status
        .exit_status()
        .or_else(|| Some(128 + status.terminating_signal()?));
    code.and_then(|code| u8::try_from(code).ok())
        .map_or(ExitCode::FAILURE, ExitCode::from)
}
