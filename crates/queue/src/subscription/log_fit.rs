//! Decides what a subscription's positions are worth in a log that may have been restored.
//! Consumers, statistics and retention all go by this decision.

use super::cursor::Cursor;
use super::known_commit::KnownCommit;
use super::state::{EndedStreams, SlotRecord, SubscriptionState};
use crate::consume::position::Position;
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;

pub(super) enum LogFit {
    /// The log has every commit that the subscription has read.
    Intact,
    /// The log lacks only commits of which nothing was acknowledged. The subscription can go on
    /// with this state, which has forgotten them.
    Rewound(Box<SubscriptionState>),
    /// The log lacks an acknowledged commit, and it is unknown where the two histories part.
    Undone,
}

impl SubscriptionState {
    /// Holds the known commits against a log that reaches at least to `latest`.
    pub(super) async fn log_fit(&self, lake: &Lake, latest: u64) -> Result<LogFit, CoreError> {
        match self.last_commit {
            Some(last) if last.is_undone(lake, latest).await? => {}
            // Releases up to 0.1.7 saved no commit, so only the position can show a restore.
            _ if self.is_beyond_log(lake, latest).await? => return Ok(LogFit::Undone),
            _ => return Ok(LogFit::Intact),
        }
        let Some(acknowledged) = self.last_acknowledged else {
            return Ok(LogFit::Undone);
        };
        if acknowledged.is_undone(lake, latest).await? {
            return Ok(LogFit::Undone);
        }

        // If retention has removed messages from here on meanwhile, the consumer reports their loss.
        let end = Position::of_version(acknowledged.version + 1);
        let mut state = self.rewound(end);
        state.last_commit = KnownCommit::of_position(lake, end).await?;
        Ok(LogFit::Rewound(Box::new(state)))
    }

    async fn is_beyond_log(&self, lake: &Lake, latest: u64) -> Result<bool, CoreError> {
        let passed = self.read_until().version.saturating_sub(1);
        Ok(passed > latest && lake.read_entry(passed).await?.is_none())
    }

    /// The state without anything from `end` on. Its slots are free and have a new generation, so
    /// that the cursors in the members' objects no longer count.
    fn rewound(&self, end: Position) -> Self {
        let mut state = self.clone();
        state.last_acknowledged = None;
        for record in state.slots.values_mut() {
            let mut cursor = Cursor::from(&record.cursor);
            cursor.rewind(end);
            *record = SlotRecord {
                generation: self.next_generation(),
                cursor: cursor.hand_over(),
                ..SlotRecord::default()
            };
        }
        if state.ended.version >= end.version {
            state.ended = EndedStreams {
                version: end.version - 1,
                ..EndedStreams::default()
            };
        }
        state
    }

    /// Tells the user that the log lacks what the subscription has passed. No advised position lies
    /// after the first unacknowledged message.
    pub(super) fn describe_undone(&self, name: &SubscriptionName, latest: u64) -> String {
        let mark = self.mark_delete();
        let target = if mark.is_in_snapshot() {
            "`snapshot`".to_owned()
        } else {
            format!(
                "`earliest`, or to version {} or the backup's newest version plus 1, whichever is \
                 lower",
                mark.version.min(latest + 1)
            )
        };
        format!(
            "the subscription `{name}` has passed a commit that the log doesn't have, as after a \
             restored backup, and may skip messages; seek the subscription to {target}"
        )
    }
}
