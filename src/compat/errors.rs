//! The roles' error types from the public API of earlier releases, and the exit codes for the
//! queue's error types from those releases.

use std::io;

use crate::exit::Failure;
use crate::transport::delta::{ReceiveError, consumer_failure, failure};
use s3mq_queue::command::Problem;
use s3mq_queue::storage::StorageError;
use s3mq_queue::{Error, QueueError, SubscriptionError};

/// Why a consumer failed.
#[derive(Debug, thiserror::Error)]
pub enum ConsumerError {
    /// The queue failed.
    #[error(transparent)]
    Queue(#[from] QueueError),
    /// The subscription can't be consumed.
    #[error(transparent)]
    Subscription(SubscriptionError),
    /// The results can't be written.
    #[error("cannot write results: {0}")]
    Sink(#[from] io::Error),
}

impl From<SubscriptionError> for ConsumerError {
    fn from(error: SubscriptionError) -> Self {
        match error {
            SubscriptionError::Queue(error) => Self::Queue(error),
            error => Self::Subscription(error),
        }
    }
}

/// Converts a consumer's error to the public error type of earlier releases.
pub(super) fn consumer_error(error: ReceiveError) -> ConsumerError {
    match error {
        ReceiveError::Queue(error) => error.into_released().into(),
        ReceiveError::Sink(error) => error.into(),
        ReceiveError::RealMessage { .. } => std::io::Error::other(error).into(),
    }
}

/// Converts a producer's error to the public error type of earlier releases.
pub(super) fn producer_error(error: Error) -> QueueError {
    match error.into_released() {
        SubscriptionError::Queue(error) => error,
        error => StorageError::Other(error.to_string()).into(),
    }
}

/// Classifies a `QueueError`, the error type of earlier releases, so that it gets the same exit
/// code and advice as the equivalent error of the current type.
fn problem(error: &QueueError) -> Problem {
    match error {
        QueueError::Stalled { .. } => Problem::Stalled,
        QueueError::ForeignTable(_) => Problem::ForeignTable,
        QueueError::Foreign { .. } => Problem::ForeignObjects,
        QueueError::CleanedAway { .. } => Problem::CleanedAway,
        QueueError::RowsRemoved { .. } => Problem::RowsRemoved,
        error if error.is_loss() => Problem::BrokenLog,
        _ => Problem::Other,
    }
}

impl From<StorageError> for Failure {
    fn from(error: StorageError) -> Self {
        Self::runtime(error.to_string())
    }
}

impl From<QueueError> for Failure {
    fn from(error: QueueError) -> Self {
        failure(problem(&error), error.to_string())
    }
}

impl From<SubscriptionError> for Failure {
    fn from(error: SubscriptionError) -> Self {
        match error {
            SubscriptionError::Queue(error) => error.into(),
            SubscriptionError::OtherType { .. } | SubscriptionError::Missing { .. } => {
                Self::usage(error.to_string())
            }
            error => Self::runtime(error.to_string()),
        }
    }
}

impl From<ConsumerError> for Failure {
    fn from(error: ConsumerError) -> Self {
        match error {
            ConsumerError::Queue(error) => consumer_failure(problem(&error), error.to_string()),
            ConsumerError::Subscription(error) => error.into(),
            ConsumerError::Sink(error) => ReceiveError::Sink(error).into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use s3mq_queue::fixtures::sample_errors;

    use super::*;

    /// The exit codes of the named errors: in a command, in the consumer role, and then the same
    /// two for programs that convert the released errors.
    const EXIT_CODES: [([u8; 4], &str); 5] = [
        (
            [1, 1, 1, 1],
            "Storage Request Stalled Commit CommitUnknown Table OutsideLog NoTable Unsupported \
             Obstructed TxnConflict Vanished Checkpoint Batch RowsRemoved TaskEnded LeaseHeld \
             Superseded LeaseForeign LeaseEnded NoConditions LeaseStore Held",
        ),
        ([1, 3, 1, 3], "Gap CleanedAway Unreadable MadeAnew BadEntry"),
        ([2, 1, 2, 1], "ForeignTable Foreign"),
        ([2, 2, 2, 2], "OtherType Missing"),
        // The consumer role has no option that causes these.
        (
            [2, 2, 1, 1],
            "InsideTable NotEmpty OtherKey OtherContent NotCumulative",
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
                let failures: [Failure; 4] = [
                    error.clone().into(),
                    ReceiveError::Queue(error.clone()).into(),
                    error.clone().into_released().into(),
                    consumer_error(error.into()).into(),
                ];
                assert!(
                    failures
                        .iter()
                        .all(|one| one.message == failures[0].message),
                    "{failures:?}"
                );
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
