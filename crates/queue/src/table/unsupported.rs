//! The error for a table that s3mq can't read or write as it is.

use s3mq_rows::SchemaError;

/// Why the protocol, the schema or the properties of a table rule out what was asked for.
///
/// The text calls the table "it". `Access::refused` adds the table's URL.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub(crate) struct Unsupported {
    reason: String,
}

impl Unsupported {
    pub(crate) fn new(reason: impl Into<String>) -> Self {
        Self {
            reason: reason.into(),
        }
    }
}

impl From<SchemaError> for Unsupported {
    fn from(error: SchemaError) -> Self {
        Self::new(error.to_string())
    }
}
