//! Finds how far each subscription of a table has acknowledged, so that retention keeps the
//! unacknowledged messages.

use std::collections::BTreeMap;
use std::time::Duration;

use super::backlog::has_backlog_in;
use super::binding::corrected_state;
use super::directory::{cursor_object, listed_names, read, register, take_from_members};
use super::state::SubscriptionState;
use crate::consume::position::Position;
use crate::error::CoreError;
use crate::log::entry::Entry;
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
pub(super) async fn all_names(lake: &Lake) -> Result<BTreeMap<SubscriptionName, bool>, CoreError> {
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

/// What a subscription has acknowledged in the table as it is now.
pub(crate) struct SubscriptionProgress {
    pub name: SubscriptionName,
    state: SubscriptionState,
}

impl SubscriptionProgress {
    async fn new(
        lake: &Lake,
        name: SubscriptionName,
        saved: SubscriptionState,
        table: &OpenedTable,
    ) -> Result<Self, CoreError> {
        if saved.slots.is_empty() {
            return Ok(Self::unknown(name));
        }
        let corrected = corrected_state(lake, &name, &saved, Some(table)).await?;
        Ok(Self {
            name,
            state: corrected.unwrap_or(saved),
        })
    }

    /// A subscription that may need every message, such as one that is being created.
    fn unknown(name: SubscriptionName) -> Self {
        let state = SubscriptionState::beginning_at(Default::default(), Position::default());
        Self { name, state }
    }

    /// The position at which a consumer will resume.
    pub(crate) fn mark_delete(&self) -> Position {
        self.state.mark_delete()
    }

    /// Whether a message of this version is in the backlog that `stats` counts. A message that can't
    /// be counted may be.
    pub(crate) async fn is_behind_in(&self, lake: &Lake, version: u64, entry: Entry) -> bool {
        has_backlog_in(lake, &self.state, version, entry)
            .await
            .unwrap_or(true)
    }
}

/// All subscriptions, for a round that must overlook none. It writes to prove that a cursor is absent.
pub(crate) async fn confirmed_subscriptions(
    lake: &Lake,
    table: &OpenedTable,
) -> Result<Vec<SubscriptionProgress>, CoreError> {
    let names = all_names(lake).await?;
    let mut subscriptions = Vec::new();
    for (name, is_registered) in names {
        let object = cursor_object(lake, &name);
        let cursor = object.read_or_fence(SubscriptionState::deleted(Default::default()));
        let Some(cursor) = lake.store().unless_full(cursor).await else {
            // The store is full, and the cursor is unknown. So retention must keep everything.
            return Ok(vec![SubscriptionProgress::unknown(name)]);
        };
        let (mut cursor, _) = cursor?;
        // The subscription was deleted, or a consumer failed while creating it.
        if cursor.state.is_deleted || (cursor.holder.is_none() && cursor.state.slots.is_empty()) {
            continue;
        }
        if !is_registered
            && let Some(registered) = lake.store().unless_full(register(lake, &name)).await
        {
            registered?;
        }
        take_from_members(lake, &name, &mut cursor.state).await?;
        subscriptions.push(SubscriptionProgress::new(lake, name, cursor.state, table).await?);
    }
    Ok(subscriptions)
}

/// The subscriptions that one listing shows. Unlike [`confirmed_subscriptions`], it writes nothing.
pub(crate) async fn listed_subscriptions(
    lake: &Lake,
    table: &OpenedTable,
) -> Result<Vec<SubscriptionProgress>, CoreError> {
    let mut subscriptions = Vec::new();
    for name in listed_names(lake).await?.into_keys() {
        match read(lake, &name).await {
            Ok(saved) if saved.holder.is_some() || !saved.state.slots.is_empty() => {
                subscriptions
                    .push(SubscriptionProgress::new(lake, name, saved.state, table).await?);
            }
            Ok(_) | Err(CoreError::Missing { .. }) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(subscriptions)
}
