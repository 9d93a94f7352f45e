//! The errors of a queue, distinguished by what the user should do about them.

use std::fmt;
use std::ops::RangeInclusive;

use object_store::path::Path;
use tokio::task::JoinError;

use crate::data::columns::OptionalColumn;
use crate::storage::remedy::Remedy;
use crate::storage::{CHECK, Cause, StoreError};
use crate::subscription_spec::{SubscriptionName, SubscriptionType};

/// What went wrong. The kinds differ in what the caller can do about them.
///
/// ```no_run
/// # async fn f(mut consumer: s3mq_queue::QueueConsumer) -> Result<(), s3mq_queue::Error> {
/// use s3mq_queue::ErrorKind;
///
/// match consumer.receive().await {
///     Ok(message) => println!("{} bytes", message.data().len()),
///     // The next call delivers the messages after the lost ones.
///     Err(error) if error.kind() == ErrorKind::Lost => eprintln!("{error}"),
///     Err(error) => return Err(error),
/// }
/// # Ok(()) }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ErrorKind {
    /// An argument, option or variable is wrong. Trying again doesn't help.
    Invalid,
    /// There are no credentials, or the store refuses them.
    Credentials,
    /// The store gave no answer, or only temporary errors, until a timeout ran out.
    Unavailable,
    /// The table can't be used in this way.
    Unsupported,
    /// There is no such subscription or table.
    NotFound,
    /// Another consumer has the subscription.
    InUse,
    /// Another consumer or transactional producer has taken over. Open yours again.
    TakenOver,
    /// Committed messages are lost, and were skipped. The consumer goes on with the next call.
    Lost,
    /// The log has a gap, can't be read, or was replaced, so messages may be lost. Nothing more is
    /// sent or delivered.
    Broken,
    /// The producer or subscription was closed.
    Closed,
    /// Anything else, such as a request that the store refused. A later release may give some of
    /// these errors a more specific kind.
    Other,
}

/// The crate's internal error, with all details. Its text is one line. The public `Error` is
/// derived from this type.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum CoreError {
    #[error(transparent)]
    Storage(#[from] StoreError),
    #[error("{what} failed: {detail}")]
    Request {
        what: String,
        detail: String,
        cause: Cause,
    },
    #[error("the store {answer} for {seconds:.0} s: {detail}; {CHECK} ({place}), or wait longer")]
    Stalled {
        place: String,
        answer: String,
        seconds: f64,
        detail: String,
    },
    #[error(
        "the commit of version {version} failed after {attempts} attempts in {seconds:.1} s: \
         {detail}"
    )]
    Commit {
        version: u64,
        attempts: u32,
        seconds: f64,
        detail: String,
    },
    /// The log no longer shows whether another producer of the group has committed our files.
    #[error("cannot commit to the table at {place}: {detail}")]
    CommitUnknown { place: String, detail: String },
    #[error("cannot {action} the table at {place}: {detail}")]
    Table {
        action: &'static str,
        place: String,
        detail: String,
    },
    #[error("cannot {action} {place}: {reason}")]
    Unsupported {
        action: &'static str,
        place: String,
        reason: String,
    },
    #[error("cannot open the table at {0}: it doesn't exist")]
    NoTable(String),
    /// The caller asked for a version that is gone, or not there yet.
    #[error("cannot {action} the table at {place}: {detail}")]
    OutsideLog {
        action: &'static str,
        place: String,
        detail: String,
    },
    #[error("cannot {action} {place}: {reason}")]
    Obstructed {
        obstacle: Obstacle,
        action: &'static str,
        place: String,
        reason: String,
    },
    #[error("the table at {0} was not created by s3mq")]
    ForeignTable(String),
    #[error("{place} has {foreign}; use another place")]
    Foreign { place: String, foreign: Foreign },
    #[error(
        "{place} lies inside the table at {outer}, whose VACUUM would delete its files; use a \
         place outside that table"
    )]
    InsideTable { place: String, outer: String },
    #[error(
        "{0} isn't empty; give a new or empty place for the backup, or delete an interrupted \
         backup with `s3mq clean`"
    )]
    NotEmpty(String),
    #[error(
        "the log has a gap: {} missing, while {next} exists; some writer or cleanup lost messages",
        versions(.missing)
    )]
    Gap {
        missing: RangeInclusive<u64>,
        next: u64,
    },
    #[error(
        "{} gone, the oldest that is left is {oldest}; start at `earliest`, and use a longer \
         retention",
        versions(.gone)
    )]
    CleanedAway {
        gone: RangeInclusive<u64>,
        oldest: u64,
    },
    #[error("{} not delivered: {detail}", versions(.lost))]
    Unreadable {
        lost: RangeInclusive<u64>,
        detail: String,
    },
    #[error(
        "the table at {place} was deleted or made anew: its version {known} is gone or another \
         one has replaced it; start again to use the current table"
    )]
    MadeAnew { place: String, known: u64 },
    #[error(
        "another producer has set `{app_id}` in {place}, or the log was cleaned since it was read; \
         open the producer again"
    )]
    TxnConflict { place: String, app_id: String },
    #[error(
        "{} gone that this producer committed to {place}: the log was deleted or made anew while \
         it ran, so consumers won't receive those messages",
        versions(.gone)
    )]
    Vanished {
        place: String,
        gone: RangeInclusive<u64>,
    },
    #[error("version {version} of the log can't be read: {detail}")]
    BadEntry { version: u64, detail: String },
    #[error("{0}")]
    Checkpoint(String),
    #[error("a batch {0}")]
    Batch(String),
    #[error(
        "version {version} removes rows that may have been delivered; another writer has deleted \
         or updated rows of this table"
    )]
    RowsRemoved { version: u64 },
    #[error("the queue's background task ended unexpectedly: {0}")]
    TaskEnded(String),
    #[error("{key} is held by {holder}")]
    LeaseHeld { key: Path, holder: String },
    #[error("{key} was taken over by {holder}, after generation {generation}")]
    Superseded {
        key: Path,
        generation: u64,
        holder: String,
    },
    #[error("{}", content.describe(key))]
    LeaseForeign { key: Path, content: NoRecord },
    #[error("the lease {0} has ended")]
    LeaseEnded(Path),
    #[error(
        "the store doesn't honour the condition of a PUT of {0} (`If-Match` with its ETag); use \
         a store that supports conditional writes"
    )]
    NoConditions(Path),
    #[error("{key}: {error}")]
    LeaseStore { key: Path, error: StoreError },
    #[error("the subscription `{name}` is consumed by {holder}; stop that consumer first{hint}")]
    Held {
        name: SubscriptionName,
        holder: String,
        hint: &'static str,
    },
    #[error(
        "the subscription `{name}` is {existing}; open it with that type, or choose another name"
    )]
    OtherType {
        name: SubscriptionName,
        existing: SubscriptionType,
    },
    #[error(
        "the subscription `{name}` has the key column `{existing}`; leave the key out, or choose \
         another name"
    )]
    OtherKey {
        name: SubscriptionName,
        existing: String,
    },
    #[error(
        "the subscription `{name}` was created to deliver {existing}; leave the option for rows \
         out, or choose another name"
    )]
    OtherContent {
        name: SubscriptionName,
        existing: &'static str,
    },
    #[error("there is no subscription `{name}` of {place}")]
    Missing {
        name: SubscriptionName,
        place: String,
    },
}

impl From<JoinError> for CoreError {
    fn from(error: JoinError) -> Self {
        Self::TaskEnded(error.to_string())
    }
}

/// What the key of a lease holds, if that is no record which this release can read.
#[derive(Clone, Copy, Debug)]
pub(crate) enum NoRecord {
    /// The beginning of a record, such as a copy leaves if the record changes meanwhile.
    Damaged { remedy: &'static str },
    /// Another program's object, or a record of a later release. It may be in use, so no error
    /// advises deleting it without a look.
    Unknown,
}

impl NoRecord {
    fn describe(self, key: &Path) -> String {
        match self {
            Self::Damaged { remedy } => format!("{key}: this object is damaged; {remedy}"),
            Self::Unknown => format!("an object is at {key} that s3mq didn't write"),
        }
    }
}

/// An obstacle that the caller can avoid by choosing other options. A program can use this to tell
/// its users which of its own settings to change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub(crate) enum Obstacle {
    /// The table was created without this column.
    MissingColumn(OptionalColumn),
    /// The table is append-only; see [`crate::admin::RetentionOptions::clear_append_only`].
    AppendOnly,
    /// Another process holds the lock of the prefix.
    LockHeld,
    /// An object that can't be replaced occupies the key of the prefix's lock.
    LockUnusable,
    /// Test messages would go to a table that wasn't created for them.
    RealQueue,
}

impl fmt::Display for Obstacle {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::MissingColumn(column) => {
                let (name, kind) = column.described();
                write!(
                    f,
                    "it has no column `{name}` of type {kind}, which a table gets when it is \
                     created"
                )
            }
            Self::AppendOnly => f.write_str("it is append-only (delta.appendOnly=true)"),
            Self::LockHeld => f.write_str("it is in use"),
            Self::LockUnusable => f.write_str("that object is in the way"),
            Self::RealQueue => {
                f.write_str("it was not created for test messages, and may have real ones")
            }
        }
    }
}

impl Obstacle {
    fn remedy(self) -> Remedy {
        match self {
            Self::MissingColumn(OptionalColumn::Key) => Remedy::NoKeys,
            Self::MissingColumn(OptionalColumn::DueUs) => Remedy::NoDueTimes,
            Self::AppendOnly => Remedy::ClearAppendOnly,
            Self::LockHeld | Self::LockUnusable => Remedy::OtherPrefix,
            Self::RealQueue => Remedy::AppendToExisting,
        }
    }

    /// Describes the obstacle and what to do about it. `words` supplies the wording of the remedy.
    pub(crate) fn with_remedy(self, words: impl Fn(Remedy) -> &'static str) -> String {
        let remedy = words(self.remedy());
        match self {
            Self::LockHeld => {
                format!("{self} by another bench; wait until it has ended, or {remedy}")
            }
            Self::LockUnusable => format!("{self}; delete it if it is of no use, or {remedy}"),
            _ => format!("{self}; {remedy}"),
        }
    }
}

impl CoreError {
    /// The hint that `Held` gives to a second consumer. When moving or deleting a subscription
    /// fails with `Held`, the hint is empty.
    pub(crate) const SHARING_HINT: &str =
        " (several can run at once with the types failover, shared and key_shared)";

    pub(crate) fn kind(&self) -> ErrorKind {
        match self {
            Self::OutsideLog { .. }
            | Self::InsideTable { .. }
            | Self::NotEmpty(_)
            | Self::OtherType { .. }
            | Self::OtherKey { .. }
            | Self::OtherContent { .. } => ErrorKind::Invalid,
            Self::Storage(_) | Self::LeaseStore { .. } if self.cause() == Cause::Credentials => {
                ErrorKind::Credentials
            }
            Self::Storage(error) if error.cause == Cause::Failing => ErrorKind::Unavailable,
            Self::Stalled { .. } | Self::Request { .. } | Self::LeaseStore { .. }
                if self.cause().timeout().is_some() =>
            {
                ErrorKind::Unavailable
            }
            Self::Unsupported { .. }
            | Self::Obstructed { .. }
            | Self::ForeignTable(_)
            | Self::Foreign { .. }
            | Self::RowsRemoved { .. } => ErrorKind::Unsupported,
            Self::NoTable(_) | Self::Missing { .. } => ErrorKind::NotFound,
            Self::Held { .. } | Self::LeaseHeld { .. } => ErrorKind::InUse,
            Self::Superseded { .. } | Self::TxnConflict { .. } => ErrorKind::TakenOver,
            Self::Gap { .. }
            | Self::CleanedAway { .. }
            | Self::Unreadable { .. }
            | Self::MadeAnew { .. }
            | Self::Vanished { .. }
            | Self::BadEntry { .. } => ErrorKind::Broken,
            Self::LeaseEnded(_) => ErrorKind::Closed,
            _ => ErrorKind::Other,
        }
    }

    /// The change of settings that would avoid this error, if any is known.
    pub(crate) fn remedy(&self) -> Option<Remedy> {
        match self {
            Self::Stalled { .. } | Self::Request { .. } | Self::LeaseStore { .. } => {
                self.cause().timeout()
            }
            Self::Storage(error) => error.remedy,
            Self::Obstructed { obstacle, .. } => Some(obstacle.remedy()),
            Self::ForeignTable(_) | Self::Foreign { .. } => Some(Remedy::AppendToExisting),
            Self::CleanedAway { .. } => Some(Remedy::LongerRetention),
            Self::RowsRemoved { .. } => Some(Remedy::IgnoreRemoves),
            _ => None,
        }
    }

    /// Why the store failed, if it did.
    pub(crate) fn cause(&self) -> Cause {
        match self {
            Self::Storage(error) | Self::LeaseStore { error, .. } => error.cause,
            Self::Request { cause, .. } => *cause,
            Self::Stalled { .. } => Cause::Stalled,
            _ => Cause::Other,
        }
    }

    pub(crate) fn is_lease_error(&self) -> bool {
        matches!(
            self,
            Self::LeaseHeld { .. }
                | Self::Superseded { .. }
                | Self::LeaseForeign { .. }
                | Self::LeaseEnded(_)
                | Self::NoConditions(_)
                | Self::LeaseStore { .. }
        )
    }

    /// Whether a commit was given up, or its outcome is unknown. The failure of a single request is
    /// reported by other variants.
    pub(crate) fn is_of_a_commit(&self) -> bool {
        matches!(self, Self::Commit { .. } | Self::CommitUnknown { .. })
    }

    /// Whether opening failed because of what is in the log, and not because of the store.
    pub(crate) fn is_broken_table(&self) -> bool {
        matches!(
            self,
            Self::Table { .. } | Self::Gap { .. } | Self::BadEntry { .. }
        )
    }
}

/// A summary of the objects that s3mq doesn't recognize as its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Foreign {
    /// The key of the first object.
    pub first: String,
    /// How many objects there are.
    pub count: u64,
    /// Whether there may be more objects than `count`.
    pub is_at_least: bool,
}

impl Foreign {
    pub(crate) fn one(first: String) -> Self {
        Self {
            first,
            count: 1,
            is_at_least: false,
        }
    }

    /// Merges two summaries: adds their counts, and keeps the key that sorts first.
    pub(crate) fn and(self, other: Self) -> Self {
        Self {
            first: self.first.min(other.first),
            count: self.count + other.count,
            is_at_least: self.is_at_least || other.is_at_least,
        }
    }
}

impl fmt::Display for Foreign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at_least = if self.is_at_least { "at least " } else { "" };
        let objects = if self.count == 1 {
            "object of another program or table"
        } else {
            "objects of other programs or tables"
        };
        write!(
            f,
            "{at_least}{} {objects}, the first is `{}`",
            self.count, self.first
        )
    }
}

/// Prepares untrusted text for an error message: escapes control characters, and truncates the text
/// after about 300 bytes.
pub(crate) fn shortened(text: &str) -> String {
    const MAX_BYTES: usize = 300;
    let mut escaped = String::new();
    for character in text.chars() {
        if escaped.len() >= MAX_BYTES {
            return escaped + "…";
        }
        if character.is_control() {
            escaped.extend(character.escape_default());
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// The start of a sentence about these versions: `version 3 is` or `versions 3-5 are`.
pub(crate) fn versions(range: &RangeInclusive<u64>) -> String {
    if range.start() == range.end() {
        format!("version {} is", range.start())
    } else {
        format!("versions {}-{} are", range.start(), range.end())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_others_wrote_is_said_on_one_line_of_bounded_length() {
        assert_eq!(
            shortened("part-1.parquet: größer"),
            "part-1.parquet: größer"
        );
        assert_eq!(shortened("a\nb\u{7}"), "a\\nb\\u{7}");

        let long = shortened(&"ü\n".repeat(1 << 20));
        assert!(long.len() < 310, "{}", long.len());
        assert!(long.ends_with('…'), "{}", long.len());
    }

    #[test]
    fn ranges_are_named_in_words() {
        let gap = CoreError::Gap {
            missing: 3..=3,
            next: 4,
        };
        assert!(
            gap.to_string()
                .contains("version 3 is missing, while 4 exists"),
            "{gap}"
        );
        let gone = CoreError::CleanedAway {
            gone: 51..=99,
            oldest: 100,
        };
        assert!(
            gone.to_string()
                .contains("versions 51-99 are gone, the oldest that is left is 100"),
            "{gone}"
        );
    }
}
