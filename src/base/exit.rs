//! How a command ends: its exit code, and the error that it prints.

/// How the program ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// Success. A rate that collapsed is a result, not a failure.
    Ok = 0,
    /// A runtime failure.
    Failed = 1,
    /// Bad usage or configuration.
    Usage = 2,
    /// Committed messages were skipped, unreadable, doubled or reordered.
    Lossy = 3,
    /// A rate didn't meet a condition of `--assert`, `--slo` or `--fail-on`.
    AssertionFailed = 4,
    /// SIGINT or SIGTERM.
    Interrupted = 130,
}

impl Exit {
    /// The code given to the operating system.
    pub fn code(self) -> u8 {
        self as u8
    }
}

/// An error message of one line, and the exit code.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The exit code.
    pub exit: Exit,
    /// The message, on one line.
    pub message: String,
}

impl Failure {
    /// Bad usage or configuration.
    pub fn usage(message: impl Into<String>) -> Self {
        Self {
            exit: Exit::Usage,
            message: message.into(),
        }
    }

    /// A runtime failure.
    pub fn runtime(message: impl Into<String>) -> Self {
        Self {
            exit: Exit::Failed,
            message: message.into(),
        }
    }

    /// Like [`Self::usage`], with the text of an error.
    pub(crate) fn usage_from(error: impl std::error::Error) -> Self {
        Self::usage(error.to_string())
    }

    /// Like [`Self::runtime`], with the text of an error.
    pub(crate) fn runtime_from(error: impl std::error::Error) -> Self {
        Self::runtime(error.to_string())
    }
}

/// The failure of a command that was interrupted.
pub(crate) fn interrupted() -> Failure {
    Failure {
        exit: Exit::Interrupted,
        message: "interrupted".to_owned(),
    }
}
