//! The errors of the queue as the command line reports them: with an exit code, and the option that helps.

use crate::exit::Failure;
use s3mq_queue::{ErrorKind, QueueError, SubscriptionError};

impl From<QueueError> for Failure {
    fn from(error: QueueError) -> Self {
        failure(&error)
    }
}

impl From<s3mq_queue::Error> for Failure {
    fn from(error: s3mq_queue::Error) -> Self {
        match std::error::Error::source(&error).and_then(|source| source.downcast_ref()) {
            // The released errors have no variant for a subscription's other key or content.
            Some(QueueError::Storage(_)) if error.kind() == ErrorKind::Invalid => {
                Self::usage(error.to_string())
            }
            Some(source) => failure(source),
            None if matches!(error.kind(), ErrorKind::Invalid | ErrorKind::NotFound) => {
                Self::usage(error.to_string())
            }
            None => Self::runtime(error.to_string()),
        }
    }
}

fn failure(error: &QueueError) -> Failure {
    let message = format!("{error}{}", advice(error));
    if error.is_foreign() { Failure::usage(message) } else { Failure::runtime(message) }
}

/// What continues the library's text.
fn advice(error: &QueueError) -> &'static str {
    match error {
        QueueError::Stalled { .. } => " with --stall-timeout-seconds",
        QueueError::ForeignTable(_) => {
            "; give --append-to-existing to write to it all the same, or another --lake-path"
        }
        QueueError::Foreign { .. } => {
            " with --prefix or --lake-path (a producer also goes on with --append-to-existing)"
        }
        QueueError::CleanedAway { .. } => " (s3mq maintain --retention)",
        QueueError::RowsRemoved { .. } => "; --ignore-removes reads on, and delivers rewritten rows again",
        _ => "",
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_command_line_names_options() {
        for (error, option) in [
            (QueueError::CleanedAway { gone: 1..=2, oldest: 3 }, "--retention"),
            (QueueError::ForeignTable("t".into()), "--append-to-existing"),
            (QueueError::RowsRemoved { version: 1 }, "--ignore-removes"),
        ] {
            assert!(!error.to_string().contains("--"), "{error}");
            let Failure { message, .. } = SubscriptionError::Queue(error).into();
            assert!(message.contains(option), "{message}");
        }
    }
}
