//! Runs s3mq as the first process of a container (process 1). Process 1 becomes the parent of all
//! orphaned processes and must reap them, or they stay as zombies. It therefore runs the actual
//! command as a child, and reaps both that child and any orphans.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

use rustix::process::{Pid, WaitOptions, WaitStatus, kill_process, wait};
use s3mq_system::this_program;
use tokio::signal::unix::{SignalKind, signal};

use super::stop_signals::StopSignals;

pub(crate) fn is_pid_one() -> bool {
    std::process::id() == 1
}

/// Runs this program's command line as a child, forwards signals to it, and returns its exit code.
pub(crate) fn run() -> io::Result<ExitCode> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_io()
        .build()?;
    runtime.block_on(supervise_child())
}

/// Starts the child. Until it ends, forwards signals to it and reaps orphans.
async fn supervise_child() -> io::Result<ExitCode> {
    let mut child_ended = signal(SignalKind::child())?;
    let mut stop_signals = StopSignals::listen()?;
    let child = spawn_child()?;
    loop {
        tokio::select! {
            biased;
            _ = child_ended.recv() => {
                if let Some(status) = reap_children(child) {
                    return Ok(exit_code(status));
                }
            }
            received = stop_signals.recv() => {
                // An error is ignored, because the child may just have ended.
                let _ = kill_process(child, received);
            }
        }
    }
}

/// Starts this program again, with the same arguments.
fn spawn_child() -> io::Result<Pid> {
    let mut command = Command::new(this_program()?);
    command.args(std::env::args_os().skip(1));
    // The child gets its own process group. In ours, it would receive a terminal's signals twice:
    // directly, and forwarded.
    command.process_group(0);
    Ok(Pid::from_child(&command.spawn()?))
}

/// Reaps all processes that have ended, without blocking. Returns the status of `child` if it is
/// among them.
fn reap_children(child: Pid) -> Option<WaitStatus> {
    let mut child_status = None;
    while let Ok(Some((pid, status))) = wait(WaitOptions::NOHANG) {
        if pid == child {
            child_status = Some(status);
        }
    }
    child_status
}

/// The exit code for a status. As in a shell, it is 128 plus the signal's number if a signal ended
/// the process.
fn exit_code(status: WaitStatus) -> ExitCode {
    let code = if let Some(code) = status.exit_status() {
        code
    } else if let Some(signal) = status.terminating_signal() {
        128 + signal
    } else {
        return ExitCode::FAILURE;
    };
    u8::try_from(code).map_or(ExitCode::FAILURE, ExitCode::from)
}
