//! Types that describe a producer's progress and its table's latest version.

use s3mq_clock::BootInstant;

use crate::log::entry::{Entry, ProducerEpoch};
use crate::table::open::OpenedTable;

/// The totals of a producer's commits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Appended {
    /// The number of messages.
    pub messages: u64,
    /// The number of data files.
    pub files: u64,
    /// The data files that were stored for group commit.
    pub grouped_files: u64,
    /// Bytes of the messages.
    pub data_bytes: u64,
    /// Bytes of the files.
    pub file_bytes: u64,
    /// Commits that the producer made itself, the end of stream included.
    pub commits: u64,
    /// PUTs of log entries that had to be sent again.
    pub commit_retries: u64,
    /// PUTs of log entries that lost their version to another producer.
    pub conflicts: u64,
    /// The last version that has messages of this producer, or its end of stream.
    pub last_version: Option<u64>,
}

/// The latest version of a table, according to a request that was sent at `requested_at`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogTip {
    pub version: u64,
    pub requested_at: BootInstant,
    /// All versions from this one to `version` are plain appends.
    pub appends_since: u64,
    /// The version of the checkpoint that the table was opened from, or 0; `None` if it is unknown.
    pub checkpoint: Option<u64>,
}

impl LogTip {
    /// A tip about whose earlier versions nothing is known.
    pub(crate) fn at(version: u64, requested_at: BootInstant) -> Self {
        Self {
            version,
            requested_at,
            appends_since: version + 1,
            checkpoint: None,
        }
    }
}

impl From<&OpenedTable> for LogTip {
    fn from(opened: &OpenedTable) -> Self {
        let checkpoint = opened
            .snapshot
            .as_ref()
            .map(|table| table.log_segment().checkpoint_version.unwrap_or(0));
        Self {
            version: opened.version,
            requested_at: opened.requested_at,
            appends_since: opened.appends_since,
            checkpoint,
        }
    }
}

/// The total number of messages that an epoch has committed as of a version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EpochProgress {
    pub messages: u64,
    pub version: u64,
}

impl EpochProgress {
    /// The epoch's progress according to an entry; `None` if the entry adds no file of this epoch.
    pub(super) fn in_entry(by: ProducerEpoch, version: u64, entry: &Entry) -> Option<Self> {
        let files = entry.origins().filter(|file| file.by == by);
        files
            .map(|file| Self {
                messages: file.first_seq.saturating_add(file.rows),
                version,
            })
            .max()
    }
}
