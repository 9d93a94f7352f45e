//! Where a message is in a table.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::table::live_files::Order;

/// The place of a message in a table. Positions sort in the order of delivery.
///
/// See the example of [`Queue::seek_position`](crate::Queue::seek_position).
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    Hash,
    Serialize,
    Deserialize,
    schemars::JsonSchema,
)]
#[schemars(
    description = "The place of a message in a table. Positions sort in the order of delivery."
)]
pub struct Position {
    /// The version that committed the message's data file.
    pub version: u64,
    /// The index of the data file within the version, from 0. The files of a snapshot count from
    /// 2^30 or 2^31.
    pub file: u32,
    /// The index of the message within the file, from 0. Retractions, rows without data and rows in
    /// the file's deletion vector don't count.
    pub message: u64,
}

/// The error for text that isn't a [`Position`].
///
/// ```
/// use s3mq_queue::Position;
///
/// assert!("17/0/3".parse::<Position>().is_ok());
/// assert!("17".parse::<Position>().is_err());
/// ```
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a position is three numbers, such as 17/0/3")]
#[non_exhaustive]
pub struct ParsePositionError;

/// Writes `VERSION/FILE/MESSAGE`.
impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.version, self.file, self.message)
    }
}

/// Reads `VERSION/FILE/MESSAGE`, as `s3mq stats` prints it.
impl FromStr for Position {
    type Err = ParsePositionError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parts: Vec<_> = text.trim().split('/').collect();
        let [version, file, message] = parts[..] else {
            return Err(ParsePositionError);
        };
        match (version.parse(), file.parse(), message.parse()) {
            (Ok(version), Ok(file), Ok(message)) => Ok(Self {
                version,
                file,
                message,
            }),
            _ => Err(ParsePositionError),
        }
    }
}

/// The number of a snapshot's first file. No commit has this many files, so a saved position shows
/// whether it lies in a snapshot.
const FIRST_OF_SNAPSHOT: u32 = 1 << 30;

/// The number of the first file in a snapshot with [`Order::ByTime`]. It differs from
/// `FIRST_OF_SNAPSHOT`, so a saved position also shows how its snapshot was sorted.
const FIRST_OF_SNAPSHOT_BY_TIME: u32 = 1 << 31;

impl Position {
    /// The beginning of a version.
    pub(crate) fn of_version(version: u64) -> Self {
        Self {
            version,
            ..Self::default()
        }
    }

    /// The beginning of the snapshot of a version.
    pub(crate) fn of_snapshot(version: u64, order: Order) -> Self {
        let file = if order == Order::ByTime {
            FIRST_OF_SNAPSHOT_BY_TIME
        } else {
            FIRST_OF_SNAPSHOT
        };
        Self {
            version,
            file,
            message: 0,
        }
    }

    /// The file order of the snapshot that contains this position; `None` outside a snapshot.
    pub(crate) fn snapshot_order(self) -> Option<Order> {
        match self.file {
            FIRST_OF_SNAPSHOT_BY_TIME.. => Some(Order::ByTime),
            FIRST_OF_SNAPSHOT.. => Some(Order::BatchesLast),
            _ => None,
        }
    }

    /// Whether the message is part of a snapshot of the table. [`StartAt::Version`](crate::StartAt)
    /// can't resume there, since it delivers only what a version has added.
    pub fn is_in_snapshot(self) -> bool {
        self.file >= FIRST_OF_SNAPSHOT
    }

    /// The position `messages` messages further on in the same file.
    pub(crate) fn skip(self, messages: u64) -> Self {
        Self {
            message: self.message + messages,
            ..self
        }
    }
}
