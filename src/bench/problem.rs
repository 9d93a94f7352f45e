//! Why a process makes its run fail.

use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use rustix::process::Signal;

use crate::exit::Exit;

/// Why a process makes its run fail, as the end of a sentence about the process.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Problem {
    #[error("was interrupted by a signal that the bench did not send")]
    Interrupted,
    #[error(
        "ended while another producer was sending; nobody else may write to the tables of a bench"
    )]
    NotAlone,
    #[error("{0}")]
    Other(String),
}

impl From<String> for Problem {
    fn from(text: String) -> Self {
        Self::Other(text)
    }
}

/// The problem of a child that reported a failure.
pub(super) fn failure(error: &str, exit_code: u8) -> Problem {
    if exit_code == Exit::Interrupted.code() {
        Problem::Interrupted
    } else {
        format!("failed: {error}").into()
    }
}

pub(super) fn ended_early(status: ExitStatus) -> Problem {
    // A signal may have killed the child before it had installed its handlers.
    let signals = [Signal::INT, Signal::TERM, Signal::HUP].map(|signal| Some(signal.as_raw()));
    let is_interrupted = status.code() == Some(i32::from(Exit::Interrupted.code()));
    if is_interrupted || signals.contains(&status.signal()) {
        return Problem::Interrupted;
    }
    format!("ended early ({status})").into()
}
