//! Why a process makes its run fail.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;
use std::time::Duration;

use rustix::process::Signal;

use crate::base::exit::Exit;

/// Why a child process failed the run. Each message is worded to follow the process's name.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Problem {
    #[error("was interrupted by a signal that the bench did not send")]
    Interrupted,
    #[error(
        "ended while another producer was sending; nobody else may write to the tables of a bench"
    )]
    NotAlone,
    #[error("could not be started: {0}")]
    NotStarted(std::io::Error),
    #[error("was not ready within {} s", .0.as_secs())]
    NotReady(Duration),
    #[error("has said nothing for {} s; is it stopped (SIGSTOP) or frozen?", .0.as_secs())]
    Silent(Duration),
    #[error("failed: {0}")]
    Failed(String),
    /// The process failed because committed messages are gone.
    #[error("failed: {0}")]
    Loss(String),
    #[error("ended early ({0})")]
    EndedEarly(ExitStatus),
    #[error("ended without a result")]
    NoResult,
    #[error("did not end when asked to")]
    DidNotEnd,
}

impl Problem {
    /// The problem of a child that reported a failure.
    pub(super) fn from_failure(error: String, exit_code: u8) -> Self {
        if exit_code == Exit::Interrupted.code() {
            Self::Interrupted
        } else if exit_code == Exit::Lossy.code() {
            Self::Loss(error)
        } else {
            Self::Failed(error)
        }
    }

    /// The problem of a child that exited before it had finished its work.
    pub(super) fn from_early_exit(status: ExitStatus) -> Self {
        let has_handled_signal = status.code() == Some(i32::from(Exit::Interrupted.code()));
        // A signal may have killed the child before it had installed its handlers.
        let was_killed = [Signal::INT, Signal::TERM, Signal::HUP]
            .iter()
            .any(|signal| status.signal() == Some(signal.as_raw()));
        if has_handled_signal || was_killed {
            Self::Interrupted
        } else {
            Self::EndedEarly(status)
        }
    }
}
