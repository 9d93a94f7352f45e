//! The contents of a subscription's objects.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::cursor::{Cursor, SavedCursor};
use super::known_commit::KnownCommit;
use super::slot::Slot;
use super::{SubscriptionOptions, SubscriptionType};
use crate::consume::position::Position;
use crate::error::CoreError;
use crate::lease::Record;
use crate::log::lake::{Creator, Lake};
use crate::log::subscription_keys::SubscriptionName;
use crate::table::reading::{Content, Reading};

/// The subscription state that is saved in `cursor.json` and in each member's object.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SubscriptionState {
    pub subscription_type: SubscriptionType,
    /// The id of the table that the positions are in. `None` before the table exists, and in format
    /// 1 of the state.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
    /// The latest commit that was read. No position lies beyond its end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_commit: Option<KnownCommit>,
    /// The last commit with an acknowledged message, if that is before `last_commit`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_acknowledged: Option<KnownCommit>,
    /// Whether the subscription was deleted. The object is marked instead of being removed, since
    /// on some stores a frozen consumer could write a removed object again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_deleted: bool,
    /// How often the subscription was moved by a seek, or deleted. The count is part of a dead
    /// letter's identifier, so that a replayed message can become a dead letter again.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub seeks: u64,
    /// The first version whose own messages the subscription is owed, since it began or was moved.
    /// A state from before 0.2.0 lacks it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_version: Option<u64>,
    /// The key column of a table of typed rows. It is set if the subscription names a key column or
    /// is `key_shared`. It must not change, since a message's key decides its slot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Whether the subscription's messages are known to be rows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_rows: bool,
    /// Whether the subscription was created to deliver rows even if the table has a column `data`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub rows_are_chosen: bool,
    /// Whether the subscription reads [`Content::Whole`], and hasn't seen yet what its table has.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub awaits_content: bool,
    /// Whether the consumer that last wrote this state skips versions which remove rows. Only the
    /// count of the backlog depends on this field.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_change_commits: bool,
    pub ended: EndedStreams,
    /// A member's age and idle time. Only members save it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub age_and_idle_ms: Option<AgeAndIdle>,
    /// Whether the member has closed cleanly. If so, `slots` lists every slot that the member
    /// owned.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_closed: bool,
    /// A member's object has the slots that the member owns. `cursor.json` has all slots, or none
    /// until it is known where the subscription begins. Releases up to 0.2.0 used the aliases too.
    #[serde(
        alias = "slotsOfRows",
        alias = "slotsOfChosenRows",
        alias = "slotsInSnapshotByTime"
    )]
    pub slots: BTreeMap<Slot, SlotRecord>,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// The saved owner and cursor of one slot.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct SlotRecord {
    /// A fencing token, which grows with each new owner.
    pub generation: u64,
    /// `None` if nobody owns the slot, or its owner gave it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub owner: Option<Uuid>,
    /// Who gets the slot when its owner has given it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_owner: Option<Uuid>,
    /// Whether the last owner crashed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[serde(rename = "wasLeft")]
    pub follows_crash: bool,
    /// Messages before this position may have crashed the last owner.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub suspected_until: Option<Position>,
    pub cursor: SavedCursor,
}

impl SlotRecord {
    /// How many owners in a row have crashed, possibly because of one of the slot's next messages.
    /// An orderly hand-over keeps the count.
    pub(super) fn crashes(&self) -> u32 {
        let was_suspected = Some(self.cursor.mark_delete) < self.suspected_until;
        let earlier = if was_suspected {
            self.cursor.crashes.unwrap_or(1)
        } else {
            0
        };
        earlier.saturating_add(self.follows_crash.into())
    }
}

/// Counts the end-of-stream markers that producers have committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct EndedStreams {
    /// The version of the latest end-of-stream marker.
    pub version: u64,
    /// How many streams have ended since a consumer last finished
    /// ([`super::Subscription::finish`]).
    pub streams: u64,
    /// Whether a consumer has called `finish` since the latest stream ended. If so, the next new
    /// consumer starts with `streams` at 0.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_counted: bool,
}

impl EndedStreams {
    /// The count of ended streams for a consumer that was already running. Another consumer's
    /// `finish` doesn't reset it.
    pub(super) fn continued(self) -> Self {
        Self {
            is_counted: false,
            ..self
        }
    }

    /// The count of ended streams for a consumer that starts now: 0 if an earlier consumer has
    /// called `finish` since the latest stream ended.
    pub(super) fn for_new_consumer(self) -> Self {
        Self {
            streams: if self.is_counted { 0 } else { self.streams },
            ..self.continued()
        }
    }
}

/// A member's age and its idle time, in milliseconds. The age leaves out waits for the store.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct AgeAndIdle(pub u64, pub u64);

/// All values compare equal: a state is written when it has changed, and the passing of time must
/// not count as a change.
impl PartialEq for AgeAndIdle {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl SubscriptionState {
    /// A new subscription that begins at this position.
    pub(super) fn beginning_at(subscription_type: SubscriptionType, first: Position) -> Self {
        let cursor = Cursor::at(first).save();
        // The first generation is the current time. So it differs from every generation of a
        // deleted subscription with this name, whose members may have left their cursors behind.
        let generation = s3mq_clock::wall_us().unsigned_abs();
        let slot = SlotRecord {
            cursor,
            generation,
            ..SlotRecord::default()
        };
        let slots = (0..subscription_type.slots())
            .map(|number| (number, slot.clone()))
            .collect();
        Self {
            subscription_type,
            // A snapshot has the rows of its version, whichever commits added them.
            first_version: Some(first.version + u64::from(first.is_in_snapshot())),
            slots,
            ..Self::default()
        }
    }

    pub(super) fn deleted(subscription_type: SubscriptionType) -> Self {
        Self {
            subscription_type,
            is_deleted: true,
            ..Self::default()
        }
    }

    /// Fails unless `cursor` belongs to a subscription that exists.
    pub(super) fn refuse_deleted(
        cursor: Option<&Record<Self>>,
        lake: &Lake,
        name: &SubscriptionName,
    ) -> Result<(), CoreError> {
        match cursor {
            Some(cursor) if !cursor.state.is_deleted => Ok(()),
            _ => Err(CoreError::Missing {
                name: name.clone(),
                place: lake.describe(),
            }),
        }
    }

    /// Returns this state with the id of `lake`'s table, and with the choices of `reading`
    /// recorded.
    pub(super) fn in_table(self, lake: &Lake, reading: &Reading) -> Self {
        let key = self.key.or_else(|| reading.key.clone());
        let has_rows = self.has_rows || reading.content == Content::Rows;
        let rows_are_chosen = self.rows_are_chosen || reading.rows_are_chosen;
        Self {
            table: lake.table_id().map(str::to_owned),
            key,
            has_rows,
            rows_are_chosen,
            awaits_content: self.awaits_content && reading.content == Content::Whole,
            ..self
        }
    }

    /// Returns `given`, with the settings that it leaves unspecified taken from the saved state.
    pub(super) fn reading(&self, given: Reading) -> Reading {
        let content = if self.has_rows && given.content.is_open() {
            Content::Rows
        } else if self.has_chosen_content() && given.content == Content::Whole {
            // Bytes are numbered without the nulls, so the saved positions don't fit rows.
            Content::Any
        } else {
            given.content
        };
        let rows_are_chosen = if self.has_rows {
            self.rows_are_chosen
        } else {
            given.rows_are_chosen
        };
        Reading {
            content,
            rows_are_chosen,
            key: given.key.or_else(|| self.key.clone()),
            ..given
        }
    }

    /// Whether the choice between bytes and rows is made.
    fn has_chosen_content(&self) -> bool {
        !self.slots.is_empty() && !self.awaits_content
    }

    /// A generation that is higher than that of any slot.
    pub(super) fn next_generation(&self) -> u64 {
        let highest = self.slots.values().map(|slot| slot.generation).max();
        highest.unwrap_or(0) + 1
    }

    /// The position after the last message that was dispatched in any slot.
    pub(super) fn read_until(&self) -> Position {
        self.slots
            .values()
            .map(|slot| slot.cursor.read)
            .max()
            .unwrap_or_default()
    }

    /// Returns the state in `before`, or an empty state if there is no subscription. Fails if the
    /// subscription doesn't fit the consumer's options, or belongs to another table than `lake`'s.
    pub(super) fn of_type(
        before: Option<&Record<Self>>,
        lake: &Lake,
        name: &SubscriptionName,
        options: &SubscriptionOptions,
    ) -> Result<Self, CoreError> {
        let subscription_type = options.subscription_type;
        let mut state = match before.map(|record| &record.state) {
            Some(state) if !state.is_deleted => state.clone(),
            deleted => Self {
                subscription_type,
                seeks: deleted.map_or(0, |state| state.seeks),
                ..Self::default()
            },
        };
        if state.slots.is_empty() {
            state.awaits_content = options.consumer.reading.content == Content::Whole;
        }
        if let Some(table) = &state.table {
            lake.found_table(table, Creator::Unknown, state.mark_delete().version)?;
        }
        state.refuse_other_content(name, &options.consumer.reading)?;
        if state.subscription_type != subscription_type {
            return Err(CoreError::OtherType {
                name: name.clone(),
                existing: state.subscription_type,
            });
        }

        // Check the key column only if the consumer names one. A consumer that names none may have
        // been opened before the subscription got its key column.
        if let Some(key) = &options.consumer.reading.key {
            let existing = state.key.get_or_insert_with(|| key.clone());
            if existing != key {
                return Err(CoreError::OtherKey {
                    name: name.clone(),
                    existing: existing.clone(),
                });
            }
        }
        state.skips_change_commits = options.consumer.skip_change_commits;
        Ok(state)
    }

    /// Fails if the consumer reads typed rows and the subscription reads bytes, or the other way
    /// round. The saved positions would point at the wrong messages, since a reader of bytes
    /// doesn't count the rows whose `data` is null.
    fn refuse_other_content(
        &self,
        name: &SubscriptionName,
        reading: &Reading,
    ) -> Result<(), CoreError> {
        let differs = match reading.content {
            Content::Rows => reading.rows_are_chosen && !self.has_rows && self.has_chosen_content(),
            Content::Whole => false,
            Content::Bytes | Content::Any => self.rows_are_chosen,
        };
        if !differs {
            return Ok(());
        }

        let existing = if self.has_rows {
            "rows"
        } else {
            "the bytes in `data`"
        };
        Err(CoreError::OtherContent {
            name: name.clone(),
            existing,
        })
    }

    /// The last commit that may have an acknowledged message.
    pub(super) fn acknowledged_commit(&self) -> Option<KnownCommit> {
        self.last_acknowledged.or(self.last_commit)
    }

    /// Adds the last commits that a consumer has `read` and `acknowledged`.
    pub(super) fn add_commits(
        &mut self,
        read: Option<KnownCommit>,
        acknowledged: Option<KnownCommit>,
    ) {
        let acknowledged = self.acknowledged_commit().max(acknowledged);
        self.last_commit = self.last_commit.max(read);
        self.last_acknowledged = if acknowledged < self.last_commit {
            acknowledged
        } else {
            None
        };
    }

    pub(super) fn cursors(&self) -> BTreeMap<Slot, Cursor> {
        self.slots
            .iter()
            .map(|(slot, record)| (*slot, Cursor::from(&record.cursor)))
            .collect()
    }

    /// Whether this member owns any slot.
    pub(super) fn is_owner(&self, id: Uuid) -> bool {
        self.slots.values().any(|slot| slot.owner == Some(id))
    }

    /// The owners and next owners of the slots, with repetitions.
    pub(super) fn members(&self) -> impl Iterator<Item = Uuid> {
        self.slots
            .values()
            .flat_map(|slot| [slot.owner, slot.next_owner])
            .flatten()
    }

    /// Copies each slot's cursor from its owner's state, which is newer than the assignment.
    /// Returns whether every owner's state had a cursor for each of its slots.
    pub(super) fn update_from(&mut self, members: &BTreeMap<Uuid, SubscriptionState>) -> bool {
        let mut is_complete = true;
        let mut sources = Vec::new();
        for (slot, record) in &mut self.slots {
            let Some(owner) = record.owner else { continue };
            if let Some(owner) = members.get(&owner)
                && let Some(newer) = owner.slots.get(slot)
                && newer.generation == record.generation
            {
                record.cursor = newer.cursor.clone();
                sources.push(owner);
                // The assignment has no table id if it was saved before the table was created.
                if self.table.is_none() {
                    self.table = owner.table.clone();
                }
            } else {
                is_complete = false;
            }
        }
        for owner in sources {
            self.add_commits(owner.last_commit, owner.acknowledged_commit());
        }
        is_complete
    }

    /// The position before which everything is acknowledged.
    pub(super) fn mark_delete(&self) -> Position {
        self.slots
            .values()
            .map(|slot| slot.cursor.mark_delete)
            .min()
            .unwrap_or_default()
    }
}
