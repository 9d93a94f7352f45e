//! Reads ahead for a consumer or a producer that is behind. Only versions that exist are read
//! ahead: a GET of a key that is being written costs a request, and on MinIO it delays the commit.
//!
//! If the end of the log isn't known, single GETs far ahead look for it while the entries are read.
//! Each GET that finds its entry shows that all versions before it exist. These GETs stop a few
//! versions before the end, which the caller reads itself.

use std::ops::Range;

use bytes::Bytes;
use s3mq_clock::BootInstant;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::entries::Entries;
use super::lake::Lake;
use crate::error::CoreError;

/// The smallest backlog, in versions, that is worth a search for its end.
pub(crate) const MIN_BACKLOG: u64 = 8;

#[derive(Debug)]
pub(crate) struct Backlog {
    entries: Entries,
    /// Whether the backlog is known to have at most [`MIN_BACKLOG`] versions.
    pub is_short: bool,
    /// The exclusive end of the versions that are known to exist.
    end: watch::Receiver<u64>,
    /// The task that looks for the end of the log. Dropping the set cancels it.
    _search: JoinSet<()>,
}

impl Backlog {
    /// A backlog of these versions, which must exist.
    pub(crate) fn of(lake: &Lake, versions: Range<u64>) -> Self {
        let (_, end) = watch::channel(versions.end);
        Self {
            is_short: versions.end - versions.start <= MIN_BACKLOG,
            entries: Entries::new(lake, versions),
            end,
            _search: JoinSet::new(),
        }
    }

    /// A backlog of the versions from `first` to about the end of the log.
    pub(crate) fn from(lake: &Lake, first: u64) -> Self {
        let (found, end) = watch::channel(first);
        let mut search = JoinSet::new();
        search.spawn(look_for_the_end(lake.clone(), first, found));
        Self {
            is_short: false,
            entries: Entries::new(lake, first..first),
            end,
            _search: search,
        }
    }

    /// The next entry, and when its GET was sent. Don't call it again after `None`: the backlog has
    /// ended, or its next entry is missing, and the caller has to find out why.
    pub(crate) async fn next(&mut self) -> Result<Option<(Bytes, BootInstant)>, CoreError> {
        loop {
            self.entries.extend_to(*self.end.borrow_and_update());
            if let Some(read) = self.entries.next().await? {
                return Ok(read.bytes.map(|bytes| (bytes, read.requested_at)));
            }
            if self.end.changed().await.is_err() {
                return Ok(None);
            }
        }
    }
}

/// Probes ahead of `end`, and reports to `found` how far the log is known to reach.
///
/// The stride grows until a GET misses, and is halved from then on. A GET that fails counts as a
/// miss.
async fn look_for_the_end(lake: Lake, mut end: u64, found: watch::Sender<u64>) {
    let mut stride = MIN_BACKLOG;
    let mut has_missed = false;
    while stride >= MIN_BACKLOG
        && let Some(further) = end.checked_add(stride)
    {
        if let Ok(polled) = lake.poll_entry(further - 1).await
            && polled.bytes.is_some()
        {
            end = further;
            found.send_replace(end);
        } else {
            has_missed = true;
        }
        stride = if has_missed {
            stride / 2
        } else {
            stride.saturating_mul(4)
        };
    }
}
