//! Checks a subscription's saved positions against the table before they are used, since the saved
//! state may have outlived its table. For example, if the store accepts `If-Match` for a missing
//! key, a consumer's lease renewal recreates a state that was deleted.
//!
//! A position is only valid together with its table's id, since a new table may reuse the path.

use futures::future::BoxFuture;

use super::SubscriptionType;
use super::directory::{cursor_object, take_from_members};
use super::state::SubscriptionState;
use crate::consume::beginning::KnownTable;
use crate::consume::options::Start;
use crate::error::CoreError;
use crate::lease::{Record, Version};
use crate::log::lake::Lake;
use crate::log::subscription_keys::{CURSOR, SubscriptionName};
use crate::storage::MAX_SKEW_MS;
use crate::table::earlier_ids::{HadId, had_id};
use crate::table::open::OpenedTable;

/// A subscription and its table, as they are in the store.
pub(crate) struct StoredSubscription {
    /// The cursor's object, with the positions that its members have saved.
    pub(super) cursor: Option<(Record<SubscriptionState>, Version)>,
    pub(super) table: Option<KnownTable>,
}

impl StoredSubscription {
    /// Reads the cursor and the table, which binds `lake` to the table. Writes nothing.
    pub(crate) fn read<'a>(
        lake: &'a Lake,
        name: &'a SubscriptionName,
    ) -> BoxFuture<'a, Result<Self, CoreError>> {
        Box::pin(async move {
            // Read the cursor before the table. Otherwise a running consumer could move the cursor
            // beyond the version that was opened.
            let mut cursor = cursor_object(lake, name).read().await?;
            if let Some((record, _)) = &mut cursor
                && !record.state.is_deleted
            {
                take_from_members(lake, name, &mut record.state).await?;
            }
            let table = KnownTable::open(lake).await?;
            Ok(Self { cursor, table })
        })
    }

    /// The saved state; `None` if the subscription is new or deleted.
    fn state(&self) -> Option<&SubscriptionState> {
        let (record, _) = self.cursor.as_ref()?;
        (!record.state.is_deleted).then_some(&record.state)
    }

    pub(crate) fn subscription_type(&self) -> Option<SubscriptionType> {
        self.state().map(|state| state.subscription_type)
    }

    pub(crate) fn opened(&self) -> Option<&OpenedTable> {
        self.table.as_ref().map(|table| &table.opened)
    }

    /// Deletes the subscription if it belongs to an earlier table.
    pub(crate) async fn delete_if_stale(
        &mut self,
        lake: &Lake,
        name: &SubscriptionName,
    ) -> Result<(), CoreError> {
        while let Some(state) = self.state()
            && is_stale(lake, name, state, self.opened()).await?
            && let Some((mut record, version)) = self.cursor.clone()
        {
            let place = lake.describe();
            tracing::warn!(
                "the subscription {name} belonged to an earlier table at {place}; it begins anew"
            );
            record.state = SubscriptionState::deleted(record.state.subscription_type);
            cursor_object(lake, name)
                .fence_holder(record, version)
                .await?;
            *self = Self::read(lake, name).await?;
        }
        Ok(())
    }

    /// Fails if the subscription's position is beyond the end of the log, or follows a commit that
    /// the log doesn't have, since messages would be skipped. The position of a new subscription is
    /// `start`.
    pub(super) async fn check_position(
        &self,
        lake: &Lake,
        name: &SubscriptionName,
        start: Start,
    ) -> Result<(), CoreError> {
        let saved = self.state().filter(|state| !state.slots.is_empty());
        let position = match (saved, start) {
            (Some(state), _) => {
                refuse_unknown_id(lake, name, state)?;
                if let Some(KnownTable {
                    keeping, opened, ..
                }) = &self.table
                    && let Some(commit) = state.undone_commit(keeping, opened.version).await?
                {
                    return Err(lake.cannot("consume", commit.describe_undone(name)));
                }
                state.read_until().version
            }
            (None, Start::Version(version)) => version,
            (None, Start::Earliest | Start::Latest) => 0,
        };

        let next = self.opened().map_or(0, |table| table.version + 1);
        if position <= next.max(1) {
            return Ok(());
        }
        let problem = format!(
            "the subscription `{name}` would be at version {position}, and the next version is \
             {next}; start it at an earlier version, or seek it to one"
        );
        if saved.is_some() {
            return Err(lake.cannot("consume", problem));
        }
        Err(CoreError::OutsideLog {
            action: "consume",
            place: lake.describe(),
            detail: problem,
        })
    }
}

/// Fails if the subscription has a different table id, and [`is_stale`] couldn't tell whether the
/// table was replaced or only got a new id.
fn refuse_unknown_id(
    lake: &Lake,
    name: &SubscriptionName,
    state: &SubscriptionState,
) -> Result<(), CoreError> {
    let (Some(id), Some(table)) = (&state.table, lake.identity()) else {
        return Ok(());
    };
    if table.has(id) {
        return Ok(());
    }
    let version = state.mark_delete().version;
    let problem = format!(
        "its id has changed since the subscription `{name}` was opened, and the log no longer \
         shows whether it is the same table; if only its schema changed, seek the subscription to \
         version {version}; if it was created again, seek to `earliest`"
    );
    Err(lake.cannot("consume", problem))
}

/// Whether `state` is known to belong to an earlier table at the same path as `table`. If `state`
/// names an earlier id of the same table, `lake` accepts that id from now on.
pub(super) async fn is_stale(
    lake: &Lake,
    name: &SubscriptionName,
    state: &SubscriptionState,
    table: Option<&OpenedTable>,
) -> Result<bool, CoreError> {
    let Some(table) = table else {
        return Ok(state.table.is_some() || state.read_until().version > 1);
    };
    let Some(id) = &state.table else {
        // Format 1 of the subscription state has no table id, so compare times. If the cursor had
        // advanced before this table was created, it belongs to an earlier table.
        return Ok(
            state.read_until().version > 1 && is_created_after_save(lake, name, table).await?
        );
    };
    Ok(match had_id(lake, table, id).await? {
        HadId::Yes => {
            if let Some(bound) = lake.identity() {
                bound.aliases.lock().insert(id.clone());
            }
            false
        }
        HadId::No => true,
        HadId::Unknown { unchanged_since } => {
            let read_until = state.read_until().version;
            // The table was replaced if the position is beyond its log. It was also replaced if it
            // was created after the cursor's last save, and has had its id since before the
            // position. A mere change of id would show in a version at or after the position.
            read_until > table.version + 1
                || (unchanged_since.is_some_and(|version| version < read_until)
                    && is_created_after_save(lake, name, table).await?)
        }
    })
}

/// Whether the table was created after the subscription's cursor was last written.
async fn is_created_after_save(
    lake: &Lake,
    name: &SubscriptionName,
    table: &OpenedTable,
) -> Result<bool, CoreError> {
    let Some(saved_ms) = lake.written_ms(&name.object_key(lake, CURSOR)).await? else {
        return Ok(false);
    };
    let first_ms = lake.written_ms(&lake.entry_key(0)).await?;
    let is_later = |created_ms: i64| created_ms >= saved_ms + 1_000;
    let created_ms = table.metadata.created_time.unwrap_or(i64::MAX);
    // Both the store's timestamp and the creation time in the table's metadata must be later than
    // the save. In a copied bucket, the store's timestamps are those of the copy, and say nothing
    // about which object was created first.
    Ok(match first_ms {
        Some(first_ms) => is_later(first_ms) && is_later(created_ms.saturating_add(MAX_SKEW_MS)),
        None => table.metadata.created_time.is_some_and(is_later),
    })
}
