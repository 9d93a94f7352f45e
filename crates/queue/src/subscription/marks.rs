//! Finds how far each subscription of a table has acknowledged, so that retention keeps the
//! unacknowledged messages.

use std::collections::BTreeMap;
use std::time::Duration;

use super::binding::corrected_state;
use super::directory::{cursor_object, listed_names, read, register, take_from_members};
use super::state::SubscriptionState;
use crate::consume::position::Position;
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::table::open::OpenedTable;

/// Retention assumes that it knows all subscriptions only after this many further listings have
/// shown no new one. Consumers of earlier releases write no registration, so a single listing may
/// lack their subscription.
const AGREEING_LISTINGS: u32 = 4;
/// The pause between two listings of the subscriptions. It is chosen so that the listings don't
/// keep coinciding with the renewals of a lease.
const BETWEEN_LISTINGS: Duration = Duration::from_millis(130);

/// Lists the subscriptions until the listings agree. Returns each name, and whether that
/// subscription is registered.
async fn all_names(lake: &Lake) -> Result<BTreeMap<SubscriptionName, bool>, CoreError> {
    let mut names = listed_names(lake).await?;
    let mut agreeing = 0;
    while agreeing < AGREEING_LISTINGS {
        tokio::time::sleep(BETWEEN_LISTINGS).await;
        let known = names.len();
        for (name, is_registered) in listed_names(lake).await? {
            *names.entry(name).or_default() |= is_registered;
        }
        agreeing = if names.len() == known {
            agreeing + 1
        } else {
            0
        };
    }
    Ok(names)
}

/// The subscription that is furthest behind, with its mark-delete position; `None` if there is no
/// subscription. Retention deletes messages based on this answer.
pub(crate) async fn slowest_subscription(
    lake: &Lake,
    table: &OpenedTable,
) -> Result<Option<(Position, SubscriptionName)>, CoreError> {
    let names = all_names(lake).await?;
    let failed = |error: CoreError| lake.cannot("maintain", error.to_string());
    let mut marks = Vec::new();
    for (name, is_registered) in names {
        let object = cursor_object(lake, &name);
        let cursor = object.read_or_fence(SubscriptionState::deleted(Default::default()));
        let Some(cursor) = lake.store().unless_full(cursor).await else {
            // The store is full, and the cursor is unknown. So retention must keep everything.
            return Ok(Some((Position::default(), name)));
        };
        let (mut cursor, _) = cursor.map_err(failed)?;
        // The subscription was deleted, or a consumer failed while creating it.
        if cursor.state.is_deleted || (cursor.holder.is_none() && cursor.state.slots.is_empty()) {
            continue;
        }
        if !is_registered
            && let Some(registered) = lake.store().unless_full(register(lake, &name)).await
        {
            registered.map_err(failed)?;
        }
        take_from_members(lake, &name, &mut cursor.state)
            .await
            .map_err(failed)?;
        let mark = mark_in_table(lake, &name, &cursor.state, table).await?;
        marks.push((mark, name));
    }

    // A position in a snapshot counts as furthest behind, since a snapshot needs the rows of all
    // earlier versions.
    Ok(marks
        .into_iter()
        .min_by_key(|(mark, _)| (!mark.is_in_snapshot(), *mark)))
}

/// The mark-delete position of each subscription that one listing shows. Unlike
/// [`slowest_subscription`], it writes nothing.
pub(crate) async fn mark_delete_positions(
    lake: &Lake,
    table: &OpenedTable,
) -> Result<Vec<(SubscriptionName, Position)>, CoreError> {
    let mut marks = Vec::new();
    for name in listed_names(lake).await?.into_keys() {
        match read(lake, &name).await {
            Ok(saved) if !saved.state.slots.is_empty() => {
                let mark = mark_in_table(lake, &name, &saved.state, table).await?;
                marks.push((name, mark));
            }
            Ok(_) | Err(CoreError::Missing { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(marks)
}

/// The position before which a subscription needs nothing. One that is being created, or that
/// belongs to an earlier table or history, may start at version 0.
async fn mark_in_table(
    lake: &Lake,
    name: &SubscriptionName,
    state: &SubscriptionState,
    table: &OpenedTable,
) -> Result<Position, CoreError> {
    let corrected = corrected_state(lake, name, state, Some(table)).await?;
    Ok(corrected.as_ref().unwrap_or(state).mark_delete())
}
