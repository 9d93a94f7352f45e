//! Converts the queue's errors for the command line, adding an exit code and advice on which option
//! to use.

use std::io;

use crate::exit::{Exit, Failure};
use crate::terminal::advice::{is_given, may_advise, on_same_store};
use s3mq_queue::Error;
use s3mq_queue::command::Problem;

/// Why the consumer role failed.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReceiveError {
    #[error(transparent)]
    Queue(#[from] Error),
    #[error("cannot write results: {0}")]
    Sink(#[from] io::Error),
    #[error(
        "version {version} has a message that is no test message, and this command would discard \
         it; it stays in the subscription, so read it with `s3mq receive`"
    )]
    RealMessage { version: u64 },
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        failure(error.problem(), error.without_advice())
    }
}

impl From<ReceiveError> for Failure {
    fn from(error: ReceiveError) -> Self {
        match error {
            ReceiveError::Queue(error) => consumer_failure(error.problem(), error.without_advice()),
            ReceiveError::Sink(_) => Self::runtime(error.to_string()),
            ReceiveError::RealMessage { .. } => Self::usage(error.to_string()),
        }
    }
}

/// Adds the exit code and the advice for `problem` to the `text` of a queue's error.
pub(crate) fn failure(problem: Problem, text: String) -> Failure {
    let exit = match problem {
        Problem::Options | Problem::ForeignTable | Problem::ForeignObjects => Exit::Usage,
        _ => Exit::Failed,
    };
    Failure {
        exit,
        message: text + &advice(problem),
    }
}

/// Like [`failure`], but for the consumer role, which reports a broken log as lost messages.
pub(crate) fn consumer_failure(problem: Problem, text: String) -> Failure {
    let exit = match problem {
        Problem::Options => Exit::Usage,
        Problem::CleanedAway | Problem::BrokenLog => Exit::Lossy,
        _ => Exit::Failed,
    };
    Failure {
        exit,
        ..failure(problem, text)
    }
}

/// The advice that is appended to the library's error message.
fn advice(problem: Problem) -> String {
    let may_append = may_advise("append-to-existing");
    let advice = match problem {
        Problem::Stalled => " with --stall-timeout-seconds",
        Problem::ForeignTable if may_append => {
            "; give --append-to-existing to write to it all the same, or another --lake-path"
        }
        Problem::ForeignTable => "; this command changes only tables that s3mq created",
        Problem::ForeignObjects if may_advise("prefix") => " with --prefix",
        Problem::ForeignObjects if may_append => " with --lake-path, or give --append-to-existing",
        Problem::CleanedAway => " (s3mq maintain --retention)",
        Problem::RowsRemoved => return advice_on_removed_rows(),
        _ => "",
    };
    advice.to_owned()
}

fn advice_on_removed_rows() -> String {
    // An existing subscription ignores `--start`.
    let start_from_snapshot = if is_given("subscription") {
        let seek = on_same_store(
            "s3mq subscription seek --to snapshot",
            &["lake-path", "subscription"],
        );
        format!("run `{seek}`")
    } else {
        "use --start snapshot".to_owned()
    };
    format!(
        "; --skip-change-commits passes over such versions and any rows that they add; \
         --ignore-removes delivers those rows, and rewritten rows again; to leave deleted rows \
         out, {start_from_snapshot}"
    )
}
