//! Where a consumer begins, and how it reads.

use std::time::Duration;

use s3mq_clock::Anchor;

use super::discovery::Poll;
use super::left_out::LeftOutWarning;
use crate::table::live_files::Order;
use crate::table::reading::Reading;

/// Where in the log a consumer begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Start {
    /// The oldest version that the log still has, or a snapshot if the
    /// log can't deliver the table's rows, as after another client's DELETE or VACUUM.
    #[default]
    Earliest,
    /// After the version that is the latest now.
    Latest,
    /// This version.
    Version(u64),
}

/// The default of [`ConsumerOptions::max_inflight_messages`].
pub(crate) const MAX_INFLIGHT_MESSAGES: usize = 2_000_000;

/// How a table is read.
#[derive(Clone, Debug)]
pub(crate) struct ConsumerOptions {
    /// Where to begin.
    pub start: Start,
    /// Whether to begin with the rows that the table has at `start`, instead of those that the
    /// version adds.
    pub from_snapshot: bool,
    /// The order of the snapshot's files, if a subscription resumes a snapshot that it has read in
    /// part.
    pub resumed_order: Option<Order>,
    /// The version at which a subscription has begun, before this consumer resumes it.
    pub owed_from: Option<u64>,
    /// Whether to deliver the ends of streams that precede the snapshot. Finding them takes a GET
    /// for each version in the log.
    pub with_earlier_ends: bool,
    /// When to poll the log for new versions.
    pub poll: Poll,
    /// The limit on messages that are prefetched and not yet delivered. A file with more messages
    /// is fetched alone.
    pub max_inflight_messages: usize,
    /// The prefetch limit in bytes. It applies both to the data files and to their decoded size. A
    /// file whose decoded size exceeds the limit is delivered in parts.
    pub max_inflight_bytes: usize,
    /// Whether the limit on bytes in flight may grow as long as that raises the throughput.
    pub widens: bool,
    /// Whether to continue after a version that removes rows, instead of failing.
    pub ignore_removes: bool,
    /// Whether to deliver nothing of a version that removes rows.
    pub skip_change_commits: bool,
    /// Whether to read the messages' keys, which takes longer.
    pub with_keys: bool,
    pub reading: Reading,
    pub left_out: LeftOutWarning,
    /// The clock that timestamps the stages of each batch.
    pub anchor: Anchor,
}

impl Default for ConsumerOptions {
    fn default() -> Self {
        Self {
            start: Start::default(),
            from_snapshot: false,
            resumed_order: None,
            owed_from: None,
            with_earlier_ends: true,
            poll: Poll::Adaptive {
                expected: Duration::from_secs(1),
            },
            max_inflight_messages: MAX_INFLIGHT_MESSAGES,
            max_inflight_bytes: 64 << 20,
            widens: true,
            ignore_removes: false,
            skip_change_commits: false,
            with_keys: false,
            reading: Reading::default(),
            left_out: LeftOutWarning::new(),
            anchor: Anchor::now().following_sleep(),
        }
    }
}
