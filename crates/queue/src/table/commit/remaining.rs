//! Reads what a cleanup has left of the versions that a committer has missed. With group commit,
//! another producer may have committed our files in one of them.

use std::ops::Range;

use super::late::skip_if_late;
use super::{Committer, MAX_READS_AT_ONCE};
use crate::error::CoreError;
use crate::log::entries::{Entries, ReadEntry, search};
use crate::log::entry::Entry;
use crate::log::lake::Lake;
use crate::table::proposal::Proposal;

impl Committer {
    /// Tells the proposal about the versions `unread..next`, of which a cleanup has deleted some.
    pub(super) async fn pass_remaining<P: Proposal>(
        &mut self,
        unread: u64,
        proposal: &mut P,
    ) -> Result<(), P::Error> {
        let needed_since_ms = self.needed_since_ms(proposal.depends_on());
        let first = first_to_read(&self.lake, unread..self.next, needed_since_ms).await?;
        let remaining = read_after_last_gap(&self.lake, first..self.next).await?;

        match remaining.first() {
            Some((oldest, _)) if is_older(oldest, needed_since_ms) => {
                proposal.fast_forwarded(oldest.version);
            }
            Some((oldest, _)) => proposal.skipped(oldest.version)?,
            None => proposal.skipped(self.next)?,
        }
        self.seen_ahead = self.tip();
        for (read, entry) in &remaining {
            // The proposal may end the commit here. The next commit must then read the rest.
            self.next = read.version + 1;
            self.appends_since = self.next;
            proposal.passed(read.version, entry)?;
        }
        Ok(())
    }
}

/// Where to begin, in order to read the last few of the `missed` versions and all that are needed.
async fn first_to_read(
    lake: &Lake,
    missed: Range<u64>,
    needed_since_ms: Option<i64>,
) -> Result<u64, CoreError> {
    let last_few = missed
        .end
        .saturating_sub(MAX_READS_AT_ONCE)
        .max(missed.start);
    let Some(since_ms) = needed_since_ms else {
        return Ok(last_few);
    };
    // A deleted entry has the time 0, so it counts as old.
    let first_needed = search(lake, missed.start..last_few, |read| {
        read.written_ms >= since_ms
    })
    .await?;
    // The date of the entry before shows that no earlier entry is needed.
    Ok(first_needed.saturating_sub(1).max(missed.start))
}

/// The entries of these versions that follow the last missing or [late](super::late) one.
async fn read_after_last_gap(
    lake: &Lake,
    versions: Range<u64>,
) -> Result<Vec<(ReadEntry, Entry)>, CoreError> {
    let mut entries = Entries::new(lake, versions);
    let mut remaining = Vec::new();
    while let Some(read) = entries.next().await? {
        match read.parse()? {
            None => remaining.clear(),
            Some(entry) => remaining.push((read, entry)),
        }
    }
    if let Some((oldest, _)) = remaining.first() {
        let log_begins = skip_if_late(lake, oldest.version).await?;
        remaining.retain(|(read, _)| read.version >= log_begins);
    }
    Ok(remaining)
}

/// Whether an entry is known to be older than this time.
fn is_older(read: &ReadEntry, than_ms: Option<i64>) -> bool {
    let has_date = read.written_ms > 0;
    has_date && than_ms.is_some_and(|ms| read.written_ms < ms)
}
