//! Takes a writer that was quiet for long to the end of the log. It opens the table again, as a new
//! writer would, instead of reading all that others have committed meanwhile.

use s3mq_seam::scaled;

use super::Committer;
use super::late::LONG_PAUSE;
use crate::error::CoreError;
use crate::log::entries::search;
use crate::table::open::open;
use crate::table::proposal::DependsOn;

/// Opening a long log takes about as many requests as reading this many entries.
const FAR_BEHIND: u64 = 128;

impl Committer {
    /// Skips the versions that a proposal doesn't depend on, if there are many. Returns whether it
    /// did. No PUT of ours may be pending for the version `next` or a later one.
    pub(super) async fn fast_forward(&mut self, depends_on: DependsOn) -> Result<bool, CoreError> {
        if !self.was_paused {
            return Ok(false);
        }
        let needed_since_ms = self.needed_since_ms(depends_on);
        if needed_since_ms.is_none() && depends_on != DependsOn::NoCommit {
            return Ok(false);
        }
        let far_ahead = self.lake.poll_entry(self.next + scaled(FAR_BEHIND)).await?;
        if far_ahead.bytes.is_none() {
            return Ok(false);
        }

        let table = match open(&self.lake).await {
            // Only the entries show whether another client has merely given the table a new id.
            Err(CoreError::MadeAnew { .. }) => return Ok(false),
            opened => opened?,
        };
        self.access
            .check(&self.lake, Some(&table.protocol), Some(&table.metadata))?;

        self.seen_ahead = table.version;
        let mut next = table.version + 1;
        if let Some(since_ms) = needed_since_ms {
            // An entry that is missing or has no date counts as recent.
            let old_ms = 1..since_ms;
            next = search(&self.lake, self.next..next, |read| {
                !old_ms.contains(&read.written_ms)
            })
            .await?;
        }
        if next <= self.next {
            return Ok(false);
        }

        tracing::debug!(from = self.next, next, "skipping other writers' commits");
        if let Some(recent) = &self.recent_entries {
            recent.note_unread(next - self.next);
        }
        self.next = next;
        self.appends_since = table.appends_since.min(next);
        self.saw_entry(table.requested_at);
        Ok(true)
    }

    /// The earliest date that the store may have given a recent commit that a proposal depends on.
    /// The clocks of its nodes may differ. `None` if dates don't tell which commits those are.
    pub(super) fn needed_since_ms(&self, depends_on: DependsOn) -> Option<i64> {
        let store = self.lake.store();
        match depends_on {
            DependsOn::RecentCommits(age) if store.clock().is_some() => {
                Some(store.now_ms() - (age + LONG_PAUSE).as_millis() as i64)
            }
            _ => None,
        }
    }
}
