//! The error types of the low-level API, and the conversions from the private errors.

use std::ops::RangeInclusive;
use std::sync::Arc;

use object_store::path::Path;
use tokio::task::JoinError;

use crate::data::columns::OptionalColumn;
use crate::error::{CoreError, Foreign, Obstacle, versions};
use crate::queue::{Error, Source};
use crate::storage::remedy::Remedy;
use crate::storage::{CHECK, Cause, StoreError};
use crate::subscription_spec::{SubscriptionName, SubscriptionType};

/// A failure of the store; its text is one line.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The store answers with a temporary error.
    #[error("{0}")]
    Failing(String),
    /// The store refuses the credentials or, because of a wrong clock, the signature. No request
    /// succeeds until that is fixed.
    #[error("{0}")]
    Credentials(String),
    /// Anything else.
    #[error("{0}")]
    Other(String),
}

/// A failure of the queue; its text is one line.
#[derive(Debug, thiserror::Error)]
pub enum QueueError {
    /// The store failed.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// A request about the log or a data file failed after its retries.
    #[error("{what} failed: {detail}")]
    Request {
        /// The request, such as `GET of version 7`.
        what: String,
        /// The store's response.
        detail: String,
    },
    /// The store has not answered anything for the stall timeout.
    #[error("the store {answer} for {seconds:.0} s: {detail}; {CHECK} ({place}), or wait longer")]
    Stalled {
        /// The store's address.
        place: String,
        /// What the store did, such as `has not answered`.
        answer: String,
        /// The length of the outage, in seconds.
        seconds: f64,
        /// The request, and how it failed.
        detail: String,
    },
    /// A commit was refused or could not be completed.
    #[error(
        "the commit of version {version} failed after {attempts} attempts in {seconds:.1} s: \
         {detail}"
    )]
    Commit {
        /// The version that was to be committed.
        version: u64,
        /// PUTs sent.
        attempts: u32,
        /// How long the commit was tried, in seconds.
        seconds: f64,
        /// What the store answered last, or why the commit was given up.
        detail: String,
    },
    /// An operation on the table failed, such as creating, opening or maintaining it.
    #[error("cannot {action} the table at {place}: {detail}")]
    Table {
        /// The operation, such as `create` or `open`.
        action: &'static str,
        /// Which table.
        place: String,
        /// What went wrong.
        detail: String,
    },
    /// The table needs something that s3mq doesn't support, or lacks something that s3mq needs.
    #[error("cannot {action} {place}: {reason}")]
    Unsupported {
        /// `read`, `write to` or `remove messages from`.
        action: &'static str,
        /// Which table.
        place: String,
        /// What the table needs or lacks.
        reason: String,
    },
    /// The table wasn't created by s3mq, and writing to it wasn't allowed explicitly.
    #[error("the table at {0} was not created by s3mq")]
    ForeignTable(String),
    /// A path at which s3mq would write and delete objects contains objects that s3mq didn't make.
    #[error("{place} has {foreign}; use another place")]
    Foreign {
        /// Which prefix.
        place: String,
        /// The objects that s3mq didn't make.
        foreign: Foreign,
    },
    /// Versions are missing in the middle of the log.
    #[error(
        "the log has a gap: {} missing, while {next} exists; some writer or cleanup lost messages",
        versions(.missing)
    )]
    Gap {
        /// The versions that are not there.
        missing: RangeInclusive<u64>,
        /// The first version after them.
        next: u64,
    },
    /// Log cleanup has deleted versions that were still to be read.
    #[error(
        "{} gone, the oldest that is left is {oldest}; start at `earliest`, and use a longer \
         retention",
        versions(.gone)
    )]
    CleanedAway {
        /// The versions that are no longer there.
        gone: RangeInclusive<u64>,
        /// The oldest version that is left.
        oldest: u64,
    },
    /// The store lists an entry that can't be read.
    #[error("{} not delivered: {detail}", versions(.lost))]
    Unreadable {
        /// The version that can't be read, and all later versions in the log.
        lost: RangeInclusive<u64>,
        /// The request, and how it failed.
        detail: String,
    },
    /// The table was deleted or replaced while it was read or written.
    #[error(
        "the table at {place} was deleted or made anew: its version {known} is gone or another \
         one has replaced it; start again to use the current table"
    )]
    MadeAnew {
        /// Which table.
        place: String,
        /// A version that the table had.
        known: u64,
    },
    /// Another writer has concurrently committed a transaction identifier with the same `app_id`.
    #[error(
        "another writer has set the version of the application `{app_id}` in {place} meanwhile"
    )]
    TxnConflict {
        /// Which table.
        place: String,
        /// Which application.
        app_id: String,
    },
    /// Versions that a producer committed were deleted while it ran.
    #[error(
        "{} gone that this producer committed to {place}: the log was deleted or made anew while \
         it ran, so consumers won't receive those messages",
        versions(.gone)
    )]
    Vanished {
        /// Which table.
        place: String,
        /// The deleted versions, among those that the producer committed.
        gone: RangeInclusive<u64>,
    },
    /// A log entry can't be parsed.
    #[error("version {version} of the log can't be read: {detail}")]
    BadEntry {
        /// Which version.
        version: u64,
        /// What is wrong.
        detail: String,
    },
    /// A checkpoint could not be made.
    #[error("{0}")]
    Checkpoint(String),
    /// A batch was refused, for example because it is too large for one data file, or could not be
    /// encoded.
    #[error("a batch {0}")]
    Batch(String),
    /// A writer changed existing rows, which a queue can't deliver.
    #[error(
        "version {version} removes rows that may have been delivered; another writer has deleted \
         or updated rows of this table"
    )]
    RowsRemoved {
        /// Which version.
        version: u64,
    },
    /// A background task ended unexpectedly.
    #[error("the queue's background task ended unexpectedly: {0}")]
    TaskEnded(String),
}

impl From<JoinError> for QueueError {
    fn from(error: JoinError) -> Self {
        Self::TaskEnded(error.to_string())
    }
}

impl QueueError {
    /// Whether the table, or objects in its place, were not made by s3mq.
    pub fn is_foreign(&self) -> bool {
        matches!(self, Self::Foreign { .. } | Self::ForeignTable(_))
    }

    /// Whether a consumer can't deliver committed messages because they are missing or unreadable.
    /// After other errors of a consumer, they are still in the table.
    pub fn is_loss(&self) -> bool {
        matches!(
            self,
            Self::Gap { .. }
                | Self::CleanedAway { .. }
                | Self::Unreadable { .. }
                | Self::MadeAnew { .. }
                | Self::BadEntry { .. }
        )
    }

    /// The specific obstacle behind this error, if the caller can avoid it with other options.
    pub fn obstacle(&self) -> Option<Obstacle> {
        // Infer the obstacle from the error's text, since a new field in these two released
        // variants would be a breaking change.
        let (Self::Unsupported { reason: text, .. } | Self::Storage(StorageError::Other(text))) =
            self
        else {
            return None;
        };
        let obstacles = [
            Obstacle::AppendOnly,
            Obstacle::LockHeld,
            Obstacle::LockUnusable,
            Obstacle::MissingColumn(OptionalColumn::Key),
            Obstacle::MissingColumn(OptionalColumn::DueUs),
        ];
        obstacles.into_iter().find(|obstacle| {
            text.ends_with(&obstacle.with_remedy(Remedy::default_words))
                || text.ends_with(&obstacle.to_string())
        })
    }
}

/// Why a lease can't be taken, or was lost.
#[derive(Clone, Debug, thiserror::Error)]
pub enum LeaseError {
    /// Another process holds the lease, and renews it.
    #[error("{key} is held by {holder}")]
    Held {
        /// The lease's object.
        key: Path,
        /// The holder's description of itself.
        holder: String,
    },
    /// Another process has taken the lease over. The previous holder must stop.
    #[error("{key} was taken over by {holder}, after generation {generation}")]
    Superseded {
        /// The lease's object.
        key: Path,
        /// The generation that was taken over.
        generation: u64,
        /// The new holder's description of itself.
        holder: String,
    },
    /// Another program's object has the key of the lease.
    #[error("an object is at {0} that s3mq didn't write")]
    Foreign(Path),
    /// The lease was given back or abandoned.
    #[error("the lease {0} has ended")]
    Ended(Path),
    /// The store ignores `If-Match`.
    #[error(
        "the store doesn't honour the condition of a PUT of {0} (`If-Match` with its ETag); use \
         a store that supports conditional writes"
    )]
    NoConditions(Path),
    /// The store failed.
    #[error("{key}: {detail}")]
    Store {
        /// The lease's object.
        key: Path,
        /// The error.
        detail: String,
    },
}

/// Why a subscription can't be used.
#[derive(Debug, thiserror::Error)]
pub enum SubscriptionError {
    /// The queue failed.
    #[error(transparent)]
    Queue(#[from] QueueError),
    /// Another consumer has taken over, or the subscription's objects can't be written.
    #[error(transparent)]
    Lease(#[from] LeaseError),
    /// Another consumer has the subscription, and renews its lease.
    #[error(
        "the subscription `{name}` is consumed by {holder}; stop that consumer first (several \
         can run at once with the types failover, shared and key_shared)"
    )]
    Held {
        /// The subscription.
        name: SubscriptionName,
        /// The other consumer.
        holder: String,
    },
    /// The subscription was created with another type.
    #[error(
        "the subscription `{name}` is {existing}; open it with that type, or choose another name"
    )]
    OtherType {
        /// The subscription.
        name: SubscriptionName,
        /// The subscription's type.
        existing: SubscriptionType,
    },
    /// A cumulative acknowledgement was tried on a `shared` or `key_shared` subscription.
    #[error(
        "the subscription `{name}` is {subscription_type}: acknowledge its messages \
         individually, not cumulatively"
    )]
    NotCumulative {
        /// The subscription.
        name: SubscriptionName,
        /// The subscription's type.
        subscription_type: SubscriptionType,
    },
    /// There is no such subscription.
    #[error("there is no subscription `{name}` of {place}")]
    Missing {
        /// The subscription.
        name: SubscriptionName,
        /// The table.
        place: String,
    },
}

impl From<StoreError> for StorageError {
    fn from(StoreError { cause, message, .. }: StoreError) -> Self {
        match cause {
            Cause::Failing => Self::Failing(message),
            Cause::Credentials => Self::Credentials(message),
            _ => Self::Other(message),
        }
    }
}

impl From<CoreError> for QueueError {
    fn from(error: CoreError) -> Self {
        use CoreError as Core;
        match error {
            Core::Storage(error) => Self::Storage(error.into()),
            Core::Request { what, detail, .. } => Self::Request { what, detail },
            Core::Stalled {
                place,
                answer,
                seconds,
                detail,
            } => Self::Stalled {
                place,
                answer,
                seconds,
                detail,
            },
            Core::Commit {
                version,
                attempts,
                seconds,
                detail,
            } => Self::Commit {
                version,
                attempts,
                seconds,
                detail,
            },
            Core::CommitUnknown { place, detail } => Self::Table {
                action: "commit to",
                place,
                detail,
            },
            Core::Table {
                action,
                place,
                detail,
            }
            | Core::OutsideLog {
                action,
                place,
                detail,
            } => Self::Table {
                action,
                place,
                detail,
            },
            Core::NoTable(place) => Self::Table {
                action: "open",
                place,
                detail: "it doesn't exist".to_owned(),
            },
            Core::Unsupported {
                action,
                place,
                reason,
            }
            | Core::Obstructed {
                action,
                place,
                reason,
                ..
            } => Self::Unsupported {
                action,
                place,
                reason,
            },
            Core::ForeignTable(place) => Self::ForeignTable(place),
            Core::Foreign { place, foreign } => Self::Foreign { place, foreign },
            Core::Gap { missing, next } => Self::Gap { missing, next },
            Core::CleanedAway { gone, oldest } => Self::CleanedAway { gone, oldest },
            Core::Unreadable { lost, detail } => Self::Unreadable { lost, detail },
            Core::MadeAnew { place, known } => Self::MadeAnew { place, known },
            Core::TxnConflict { place, app_id } => Self::TxnConflict { place, app_id },
            Core::Vanished { place, gone } => Self::Vanished { place, gone },
            Core::BadEntry { version, detail } => Self::BadEntry { version, detail },
            Core::Checkpoint(text) => Self::Checkpoint(text),
            Core::Batch(text) => Self::Batch(text),
            Core::RowsRemoved { version } => Self::RowsRemoved { version },
            Core::TaskEnded(text) => Self::TaskEnded(text),
            newer => Self::Storage(StorageError::Other(newer.to_string())),
        }
    }
}

impl From<CoreError> for LeaseError {
    fn from(error: CoreError) -> Self {
        match error {
            CoreError::LeaseHeld { key, holder } => Self::Held { key, holder },
            CoreError::Superseded {
                key,
                generation,
                holder,
            } => Self::Superseded {
                key,
                generation,
                holder,
            },
            CoreError::LeaseForeign { key, .. } => Self::Foreign(key),
            CoreError::LeaseEnded(key) => Self::Ended(key),
            CoreError::NoConditions(key) => Self::NoConditions(key),
            CoreError::LeaseStore { key, error } => Self::Store {
                key,
                detail: error.message,
            },
            newer => Self::Store {
                key: Path::default(),
                detail: newer.to_string(),
            },
        }
    }
}

impl From<CoreError> for SubscriptionError {
    fn from(error: CoreError) -> Self {
        match error {
            CoreError::Held { name, holder, .. } => Self::Held { name, holder },
            CoreError::OtherType { name, existing } => Self::OtherType { name, existing },
            CoreError::NotCumulative {
                name,
                subscription_type,
            } => Self::NotCumulative {
                name,
                subscription_type,
            },
            CoreError::Missing { name, place } => Self::Missing { name, place },
            error if error.is_lease_error() => Self::Lease(error.into()),
            error => Self::Queue(error.into()),
        }
    }
}

impl Error {
    /// Converts to the released error type, for the released functions of the crate `s3mq`, which
    /// are built on `Queue`.
    #[doc(hidden)]
    pub fn into_released(self) -> SubscriptionError {
        match self.core {
            Some(core) => Arc::unwrap_or_clone(core).into(),
            None => QueueError::TaskEnded(self.to_string()).into(),
        }
    }
}

/// Programs downcast the source of an `Error` to the released types.
impl From<CoreError> for Source {
    fn from(error: CoreError) -> Self {
        match error.into() {
            SubscriptionError::Queue(error) => Self(Arc::new(error)),
            error => Self(Arc::new(error)),
        }
    }
}

impl From<StoreError> for Source {
    fn from(error: StoreError) -> Self {
        Self(Arc::new(StorageError::from(error)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The texts are written twice, and an `Error` must read like its source.
    #[test]
    fn released_errors_read_like_the_private_ones() {
        for error in crate::fixtures::sample_errors(&"billing".parse().unwrap()) {
            let error = CoreError::clone(&error.1.core.unwrap());
            let released = SubscriptionError::from(error.clone());
            assert_eq!(released.to_string(), error.to_string());
            assert_eq!(
                matches!(released, SubscriptionError::Queue(QueueError::Storage(_))),
                matches!(
                    error,
                    CoreError::Storage(_)
                        | CoreError::InsideTable { .. }
                        | CoreError::NotEmpty(_)
                        | CoreError::OtherKey { .. }
                        | CoreError::OtherContent { .. }
                ),
                "{error:?} has no variant"
            );
        }
    }
}
