//! The error type of `Queue` and of everything that it opens.

use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

use s3mq_rows::RowError;

use crate::consume::received::LostFile;
use crate::data::columns::OptionalColumn;
use crate::error::{CoreError, ErrorKind, Obstacle};
use crate::log::lake::Lake;
use crate::storage::remedy::Remedy;
use crate::storage::{Cause, ConfigError, StoreError};

/// A failure of the queue. Its text is one human-readable line, which may change. Programs should
/// match on [`Error::kind`] and [`Error::remedy`] instead.
///
/// ```no_run
/// # async fn f(producer: s3mq_queue::QueueProducer) -> Result<(), s3mq_queue::Error> {
/// if let Err(error) = producer.flush().await {
///     eprintln!("{:?}: {error}", error.kind());
///     if let Some(remedy) = error.remedy() {
///         eprintln!("to avoid this, {remedy}");
///     }
/// }
/// # Ok(()) }
/// ```
#[derive(Clone, Debug)]
pub struct Error {
    kind: ErrorKind,
    remedy: Option<Remedy>,
    loss: Option<Loss>,
    row: Option<usize>,
    is_in_doubt: bool,
    message: String,
    source: Option<Arc<dyn std::error::Error + Send + Sync>>,
    /// The private error from which this error was derived.
    pub(crate) core: Option<Arc<CoreError>>,
}

/// The extent of a loss: one data file, or a number of versions.
#[doc(hidden)]
#[derive(Clone, Copy, Debug)]
pub enum Loss {
    File { messages: Option<u64> },
    Versions(u64),
}

impl Error {
    /// What went wrong.
    pub fn kind(&self) -> ErrorKind {
        self.kind
    }

    /// The change of settings that would avoid this error, if any is known.
    pub fn remedy(&self) -> Option<Remedy> {
        self.remedy
    }

    /// The index of the row that doesn't fit the schema, if the call was refused for that reason.
    /// The error's source is then a [`RowError`], which names the field.
    pub fn row(&self) -> Option<usize> {
        self.row
    }

    /// Whether a message that this error of a [`QueueProducer`](crate::QueueProducer) concerns may
    /// be committed all the same, so that sending it again could make a duplicate. The error of a
    /// [`Confirmation`](crate::Confirmation) tells that for its own messages.
    pub fn is_in_doubt(&self) -> bool {
        self.is_in_doubt
    }

    pub(super) fn with_doubt(self, is_in_doubt: bool) -> Self {
        Self {
            is_in_doubt,
            ..self
        }
    }

    /// Attributes the error to the row with this index, in a call with `count` rows.
    pub(super) fn at_row(self, index: usize, count: usize) -> Self {
        let message = if count > 1 {
            format!("row {index}: {}", self.message)
        } else {
            self.message
        };
        Self {
            row: Some(index),
            message,
            ..self
        }
    }

    /// How much was lost. The `s3mq` command sums this up over the errors of the kind
    /// [`ErrorKind::Lost`].
    #[doc(hidden)]
    pub fn loss(&self) -> Option<Loss> {
        self.loss
    }

    pub(super) fn lost_file(file: &LostFile) -> Self {
        Self {
            loss: Some(Loss::File {
                messages: file.rows,
            }),
            ..Self::new(ErrorKind::Lost, file.to_string())
        }
    }

    pub(super) fn lost_versions(gone: RangeInclusive<u64>) -> Self {
        let (first, last) = gone.into_inner();
        let message = format!("versions {first} to {last} expired before they were acknowledged");
        Self {
            loss: Some(Loss::Versions(last - first + 1)),
            ..Self::new(ErrorKind::Lost, message)
        }
    }

    pub(super) fn new(kind: ErrorKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            remedy: None,
            loss: None,
            row: None,
            is_in_doubt: false,
            message: message.into(),
            source: None,
            core: None,
        }
    }

    pub(super) fn with_kind(self, kind: ErrorKind) -> Self {
        Self { kind, ..self }
    }

    pub(super) fn last_version_received() -> Self {
        Self::new(ErrorKind::Closed, "the last version was received")
    }

    pub(super) fn invalid(message: String) -> Self {
        Self::new(ErrorKind::Invalid, message)
    }

    /// Prefixes the error's text with the number of failed messages. `self` is the last message's
    /// error.
    pub(super) fn for_messages(self, count: u64) -> Self {
        let messages = if count == 1 {
            "message has"
        } else {
            "messages have"
        };
        Self {
            message: format!("{count} {messages} failed: {}", self.message),
            ..self
        }
    }

    pub(super) fn with_remedy(self, remedy: Remedy) -> Self {
        Self {
            remedy: Some(remedy),
            ..self
        }
    }

    pub(super) fn no_keys(lake: &Lake) -> Self {
        lake.obstructed(Obstacle::MissingColumn(OptionalColumn::Key))
            .into()
    }

    pub(super) fn from_store(kind: ErrorKind, error: StoreError) -> Self {
        let message = error.to_string();
        Self {
            source: Some(Arc::new(error)),
            ..Self::new(kind, message)
        }
    }

    /// Converts the error of the first request to the store. That request tests the settings, so an
    /// error with a remedy counts as invalid settings.
    pub(super) fn from_probe(error: StoreError) -> Self {
        let kind = match error.cause {
            _ if error.remedy.is_some() => ErrorKind::Invalid,
            Cause::Unreachable => ErrorKind::Unavailable,
            Cause::Credentials => ErrorKind::Credentials,
            _ => ErrorKind::Other,
        };
        Self {
            remedy: error.remedy,
            ..Self::from_store(kind, error)
        }
    }

    pub(super) fn from_config(error: ConfigError) -> Self {
        let remedy = error.remedy();
        let message = error.to_string();
        Self {
            remedy,
            source: Some(Arc::new(error)),
            ..Self::invalid(message)
        }
    }
}

impl From<RowError> for Error {
    fn from(error: RowError) -> Self {
        let refusal = Self::invalid(error.to_string());
        Self {
            row: error.row(),
            source: Some(Arc::new(error)),
            ..refusal
        }
    }
}

impl From<CoreError> for Error {
    fn from(error: CoreError) -> Self {
        let kind = error.kind();
        let remedy = error.remedy();
        let message = match (&error, remedy) {
            // The texts of these errors don't include their remedy.
            (CoreError::ForeignTable(_) | CoreError::RowsRemoved { .. }, Some(remedy)) => {
                format!("{error}; {remedy}")
            }
            _ => error.to_string(),
        };
        let core = Arc::new(error);
        Self {
            remedy,
            source: Some(core.clone()),
            core: Some(core),
            ..Self::new(kind, message)
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        Some(self.source.as_deref()?)
    }
}
