//! Classifies errors for the command, which needs more than an error's kind to choose its exit code
//! and its advice.

use crate::error::{CoreError, ErrorKind, Foreign, Obstacle};
use crate::queue::Error;

/// The errors that the command treats differently.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Problem {
    /// An option is wrong, or doesn't fit the subscription that it names.
    Options,
    /// There is no table at the path.
    NoTable,
    /// s3mq didn't create the table.
    ForeignTable,
    /// The table's path has objects that s3mq didn't make.
    ForeignObjects,
    /// The store has answered nothing for the stall timeout.
    Stalled,
    /// Versions that were still to be read have expired.
    CleanedAway,
    /// Committed versions are missing or unreadable for another reason.
    BrokenLog,
    /// Another writer has removed rows.
    RowsRemoved,
    /// Anything else.
    Other,
}

#[doc(hidden)]
impl Error {
    pub fn problem(&self) -> Problem {
        match self.core.as_deref() {
            Some(CoreError::ForeignTable(_)) => Problem::ForeignTable,
            Some(CoreError::Foreign { .. }) => Problem::ForeignObjects,
            Some(CoreError::Stalled { .. }) => Problem::Stalled,
            Some(CoreError::CleanedAway { .. }) => Problem::CleanedAway,
            Some(CoreError::RowsRemoved { .. }) => Problem::RowsRemoved,
            Some(CoreError::NoTable(_)) => Problem::NoTable,
            Some(CoreError::Obstructed {
                obstacle: Obstacle::RealQueue,
                ..
            }) => Problem::Options,
            // These errors have the exit code of a general failure, unlike the other errors of
            // their kinds.
            Some(CoreError::OutsideLog { .. } | CoreError::Vanished { .. }) => Problem::Other,
            _ => match self.kind() {
                ErrorKind::Invalid | ErrorKind::NotFound => Problem::Options,
                ErrorKind::Broken => Problem::BrokenLog,
                _ => Problem::Other,
            },
        }
    }

    /// The error's text without the advice that names the library's options.
    pub fn without_advice(&self) -> String {
        match &self.core {
            Some(core) => core.to_string(),
            None => self.to_string(),
        }
    }

    /// The error for objects that s3mq didn't make, in a place that had to be empty.
    pub fn foreign_objects(place: String, foreign: Foreign) -> Self {
        CoreError::Foreign { place, foreign }.into()
    }
}
