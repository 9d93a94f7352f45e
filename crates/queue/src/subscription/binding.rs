//! Checks a subscription's saved positions against the table before they are used, since the saved
//! state may have outlived its table. For example, if the store accepts `If-Match` for a missing
//! key, a consumer's lease renewal recreates a state that was deleted.
//!
//! A position is only valid together with its table's id, since a new table may reuse the path.

use futures::future::BoxFuture;

use super::SubscriptionType;
use super::directory::{cursor_object, take_from_members};
use super::log_fit::LogFit;
use super::state::SubscriptionState;
use crate::consume::options::Start;
use crate::consume::position::Position;
use crate::error::CoreError;
use crate::lease::{Record, Version};
use crate::log::lake::Lake;
use crate::log::subscription_keys::{CURSOR, SubscriptionName};
use crate::storage::MAX_SKEW_MS;
use crate::table::earlier_ids::{HadId, had_id};
use crate::table::open::{KnownTable, OpenedTable};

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

    /// Rewinds a subscription that has read ahead into commits which a restore has undone. Fails if
    /// it has acknowledged such a commit, since messages would be skipped.
    pub(super) async fn fit_to_log(
        &mut self,
        lake: &Lake,
        name: &SubscriptionName,
    ) -> Result<(), CoreError> {
        while let Some(state) = self.begun_state()
            && let Some(table) = &self.table
            && let Some((mut record, version)) = self.cursor.clone()
        {
            refuse_unknown_id(lake, name, state)?;
            let latest = table.opened.version;
            record.state = match state.log_fit(&table.cached_lake, latest).await? {
                LogFit::Rewound(rewound) => *rewound,
                LogFit::Intact => break,
                LogFit::Undone => {
                    return Err(lake.cannot("consume", state.describe_undone(name, latest)));
                }
            };
            tracing::warn!(
                "the subscription {name} has read commits that the log doesn't have, as after a \
                 restored backup; it had acknowledged nothing of them, and goes on with its backlog"
            );
            cursor_object(lake, name)
                .fence_holder(record, version)
                .await?;
            *self = Self::read(lake, name).await?;
        }
        Ok(())
    }

    /// Fails if a new subscription would `start` beyond the end of the log, and so skip messages.
    pub(super) fn check_start(
        &self,
        lake: &Lake,
        name: &SubscriptionName,
        start: Start,
    ) -> Result<(), CoreError> {
        let next = self.opened().map_or(0, |table| table.version + 1);
        if self.begun_state().is_none()
            && let Start::Version(version) = start
            && version > next.max(1)
        {
            return Err(CoreError::OutsideLog {
                action: "consume",
                place: lake.describe(),
                detail: format!(
                    "the subscription `{name}` would be at version {version}, and the next version \
                     is {next}; start it at an earlier version, or seek it to one"
                ),
            });
        }
        Ok(())
    }

    /// The saved state, if it has a position.
    pub(super) fn begun_state(&self) -> Option<&SubscriptionState> {
        self.state().filter(|state| !state.slots.is_empty())
    }
}

/// The state with which a subscription will go on, if that isn't its saved `state`. One that belongs
/// to an earlier table or history may need every message.
pub(super) async fn corrected_state(
    lake: &Lake,
    name: &SubscriptionName,
    state: &SubscriptionState,
    table: Option<&OpenedTable>,
) -> Result<Option<SubscriptionState>, CoreError> {
    let anew = || SubscriptionState::beginning_at(state.subscription_type, Position::default());
    if is_stale(lake, name, state, table).await? {
        return Ok(Some(anew()));
    }
    let Some(table) = table else {
        return Ok(None);
    };
    // The table may have grown since it was opened, but then the log has the commit.
    match state.log_fit(lake, table.version).await? {
        LogFit::Intact => Ok(None),
        LogFit::Rewound(rewound) => Ok(Some(*rewound)),
        LogFit::Undone => {
            tracing::warn!("{}", state.describe_undone(name, table.version));
            Ok(Some(anew()))
        }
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
    let mark = state.mark_delete();
    let target = if mark.is_in_snapshot() {
        "`snapshot`".to_owned()
    } else {
        format!("version {}", mark.version)
    };
    let problem = format!(
        "its id has changed since the subscription `{name}` was opened, and the log no longer \
         shows whether it is the same table; if only its schema changed, seek the subscription to \
         {target}; if it was created again or restored, seek to `earliest`"
    );
    Err(lake.cannot("consume", problem))
}

/// Whether `state` is known to belong to an earlier table at the same path as `table`. If `state`
/// names an earlier id of the same table, `lake` accepts that id from now on.
async fn is_stale(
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
