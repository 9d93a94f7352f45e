//! Converts the queue's errors for the command line, adding an exit code and advice on which option
//! to use.

use std::io;

use crate::base::exit::{Exit, Failure};
use crate::console::advice::{is_given, may_advise, on_same_store};
use s3mq_queue::Error;
use s3mq_queue::admin::Problem;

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

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use s3mq_queue::fixtures::sample_errors;

    use super::*;

    /// The exit codes of the named errors: in a command, and in the consumer role.
    const EXIT_CODES: [([u8; 2], &str); 4] = [
        (
            [1, 1],
            "Storage Request Stalled Commit CommitUnknown Table OutsideLog NoTable Unsupported \
             Obstructed TxnConflict Vanished Checkpoint Batch RowsRemoved TaskEnded LeaseHeld \
             Superseded LeaseForeign LeaseEnded NoConditions LeaseStore Held",
        ),
        ([1, 3], "Gap CleanedAway Unreadable MadeAnew BadEntry"),
        ([2, 1], "ForeignTable Foreign"),
        (
            [2, 2],
            "OtherType Missing InsideTable NotEmpty OtherKey OtherContent",
        ),
    ];

    fn samples() -> BTreeMap<String, Error> {
        sample_errors(&"billing".parse().unwrap())
            .into_iter()
            .collect()
    }

    #[test]
    fn every_error_keeps_its_exit_code() {
        let mut samples = samples();
        for (codes, names) in EXIT_CODES {
            for name in names.split(' ') {
                let error = samples.remove(name).unwrap();
                let failures: [Failure; 2] =
                    [error.clone().into(), ReceiveError::Queue(error).into()];
                assert_eq!(failures[0].message, failures[1].message);
                assert_eq!(failures.map(|one| one.exit.code()), codes, "{name}");
            }
        }
        assert!(
            samples.is_empty(),
            "no exit code is pinned for {:?}",
            samples.keys()
        );
    }

    #[test]
    fn every_error_has_a_sample() {
        let source = std::fs::read_to_string("crates/queue/src/error.rs").unwrap();
        let body = source
            .split_once("enum CoreError {")
            .unwrap()
            .1
            .split_once("\n}")
            .unwrap()
            .0;
        let names = body
            .lines()
            .filter_map(|line| line.strip_prefix("    ")?.split([' ', '(', ',']).next());
        let mut variants: Vec<_> = names
            .filter(|name| name.starts_with(char::is_uppercase))
            .collect();
        variants.sort_unstable();
        assert_eq!(variants, Vec::from_iter(samples().into_keys()));
    }

    #[test]
    fn only_the_command_line_names_options() {
        for (name, option) in [
            ("Stalled", "--stall-timeout-seconds"),
            ("CleanedAway", "--retention"),
            ("ForeignTable", "--append-to-existing"),
            ("Foreign", "--prefix"),
            ("RowsRemoved", "--ignore-removes"),
        ] {
            let error = samples().remove(name).unwrap();
            assert!(!error.to_string().contains("--"), "{error}");
            let Failure { message, .. } = error.into();
            assert!(message.contains(option), "{message}");
        }
    }
}
