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
    /// The oldest version that the log still has, or a [snapshot](crate::Consumer::snapshot) if the
    /// log can't deliver the table's rows, as after another client's DELETE or VACUUM.
    #[default]
    Earliest,
    /// After the version that is the latest now.
    Latest,
    /// This version.
    Version(u64),
}

/// `crate::ConsumerOptions` documents the public fields.
#[derive(Clone, Debug)]
#[doc(hidden)]
pub struct ConsumerOptions {
    pub start: Start,
    /// Whether to begin with the rows that the table has at `start`, instead of those that the
    /// version adds.
    pub from_snapshot: bool,
    /// The order of the snapshot's files, if a subscription resumes a snapshot that it has read in
    /// part.
    pub(crate) resumed_order: Option<Order>,
    /// The version at which a subscription has begun, before this consumer resumes it.
    pub(crate) owed_from: Option<u64>,
    /// Whether to deliver the ends of streams that precede the snapshot. Finding them takes a GET
    /// for each version in the log.
    pub with_earlier_ends: bool,
    pub poll: Poll,
    pub max_inflight_messages: usize,
    pub max_inflight_bytes: usize,
    /// Whether the limit on bytes in flight may grow as long as that raises the throughput.
    pub widens: bool,
    pub ignore_removes: bool,
    /// Whether to deliver nothing of a version that removes rows.
    pub skip_change_commits: bool,
    /// Whether to read the messages' keys, which takes longer.
    pub with_keys: bool,
    pub(crate) reading: Reading,
    pub(crate) left_out: LeftOutWarning,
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
            max_inflight_messages: 2_000_000,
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
