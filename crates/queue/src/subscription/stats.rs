//! Statistics of subscriptions.

use futures::future::BoxFuture;
use serde::Serialize;

use super::SubscriptionType;
use super::backlog::{BacklogCount, BacklogCounter};
use super::binding::corrected_state;
use super::cursor::Cursor;
use super::directory::{ConsumerLease, SavedSubscription, check_markers, read, unassigned_members};
use super::known_commit::KnownCommit;
use super::state::SubscriptionState;
use crate::consume::position::Position;
use crate::error::CoreError;
use crate::log::cleaned::held_no_message;
use crate::log::entry::Entry;
use crate::log::lake::{Creator, Lake};
use crate::log::subscription_keys::SubscriptionName;
use crate::table::open::open_if_there;

/// The state of a subscription.
#[derive(Clone, Debug, PartialEq, Serialize, schemars::JsonSchema)]
pub struct SubscriptionStats {
    /// The subscription's name.
    pub name: SubscriptionName,
    /// The subscription's type.
    pub subscription_type: SubscriptionType,
    /// Committed messages that aren't acknowledged.
    pub backlog: u64,
    /// Messages of the backlog that were dispatched to a handler.
    pub unacknowledged: u64,
    /// The seconds since the oldest message of the backlog was committed; `None` without a backlog.
    /// The messages of a snapshot count from the snapshot's version.
    pub oldest_unacknowledged_seconds: Option<u64>,
    /// All messages before this position are acknowledged.
    pub mark_delete_position: Position,
    /// No message from here on was dispatched.
    pub read_position: Position,
    /// Versions from `mark_delete_position` to the latest.
    pub versions_behind: u64,
    /// Gaps between acknowledged messages.
    pub ack_holes: usize,
    /// The consumer, or the coordinator if there are several; `None` if its lease has run out.
    pub held_by: Option<String>,
    /// How many consumers hold their lease.
    pub consumers: usize,
    /// The leases of all consumers that haven't closed.
    pub leases: Vec<ConsumerLease>,
}

pub(crate) async fn subscription_stats(
    lake: &Lake,
    name: &SubscriptionName,
) -> Result<SubscriptionStats, CoreError> {
    SubscriptionMonitor::new(lake, name.clone()).stats().await
}

/// Reads a subscription's statistics repeatedly, and caches the backlog's counts between calls.
#[derive(Debug)]
pub(crate) struct SubscriptionMonitor {
    lake: Lake,
    name: SubscriptionName,
    /// The id of the table in which `backlog` was counted.
    table: Option<String>,
    backlog: BacklogCounter,
    /// Whether the last saved state didn't fit the table, so that the next one needs a check too.
    is_corrected: bool,
    has_warned: bool,
    has_whole_markers: bool,
}

/// Statistics without the age of the backlog, and what finding that age takes.
struct CountedState {
    stats: SubscriptionStats,
    /// The saved state, as it applies to the current table.
    state: SubscriptionState,
    counted: BacklogCount,
}

impl SubscriptionMonitor {
    /// Creates a monitor. Sends no request.
    pub(crate) fn new(lake: &Lake, name: SubscriptionName) -> Self {
        Self {
            lake: lake.clone(),
            name,
            table: None,
            backlog: BacklogCounter::default(),
            is_corrected: false,
            has_warned: false,
            has_whole_markers: false,
        }
    }

    /// The subscription's state now.
    pub(crate) fn stats(&mut self) -> BoxFuture<'_, Result<SubscriptionStats, CoreError>> {
        Box::pin(async move {
            let mut saved = read(&self.lake, &self.name).await?;
            let unassigned = unassigned_members(&self.lake, &self.name, &saved.state).await?;
            saved.consumers.extend(unassigned);
            let CountedState {
                mut stats,
                state,
                counted,
            } = self.count(saved).await?;
            stats.oldest_unacknowledged_seconds = self.oldest_seconds(&state, &counted).await?;
            Ok(stats)
        })
    }

    /// Like [`Self::stats`], and fails if any object is damaged that a consumer would read. The
    /// objects that the statistics don't need are read only until they were found whole once.
    pub(crate) async fn checked_stats(&mut self) -> Result<SubscriptionStats, CoreError> {
        let stats = self.stats().await?;
        if !self.has_whole_markers {
            check_markers(&self.lake, &self.name).await?;
            self.has_whole_markers = true;
        }
        Ok(stats)
    }

    /// Counts only the backlog, for metrics. Unlike `stats`, this needs no LIST, which S3 bills
    /// like a PUT.
    pub(crate) fn backlog(&mut self) -> BoxFuture<'_, Result<u64, CoreError>> {
        Box::pin(async move {
            let saved = read(&self.lake, &self.name).await?;
            Ok(self.count(saved).await?.stats.backlog)
        })
    }

    async fn count(&mut self, saved: SavedSubscription) -> Result<CountedState, CoreError> {
        let mut state = saved.state;
        let lake = &self.lake;
        let name = &self.name;
        let mut table = state.table.clone();
        let is_known = table.is_some() && table == self.table && !self.is_corrected;
        self.is_corrected = false;
        if !is_known && !is_of_this_log(lake, &state).await? {
            let opened = open_if_there(lake).await?;
            let corrected = corrected_state(lake, name, &state, opened.as_ref()).await?;
            self.is_corrected = corrected.is_some();
            state = corrected.unwrap_or(state);
            table = opened.map(|opened| opened.metadata.id);
        }
        if table != self.table {
            self.table = table;
            self.backlog = BacklogCounter::default();
        }

        let cursors = state.cursors();
        let mark_delete_position = state.mark_delete();
        let counted = self.backlog.count(&self.lake, &state, &cursors).await?;
        if mark_delete_position.version < counted.first_version && !self.has_warned {
            self.warn_if_lost(mark_delete_position, counted.first_version)
                .await?;
        }
        let holder = saved.holder.filter(|lease| lease.is_held);
        let stats = SubscriptionStats {
            name: self.name.clone(),
            subscription_type: state.subscription_type,
            backlog: counted.backlog,
            unacknowledged: counted.dispatched,
            oldest_unacknowledged_seconds: None,
            mark_delete_position,
            read_position: state.read_until(),
            versions_behind: counted
                .next_version
                .saturating_sub(mark_delete_position.version),
            ack_holes: cursors.values().map(Cursor::holes).sum(),
            held_by: holder.map(|lease| lease.holder),
            consumers: saved.consumers.iter().filter(|lease| lease.is_held).count(),
            leases: saved.consumers,
        };
        Ok(CountedState {
            stats,
            state,
            counted,
        })
    }

    /// The age of the oldest message in a count, by the store's clock.
    async fn oldest_seconds(
        &mut self,
        state: &SubscriptionState,
        counted: &BacklogCount,
    ) -> Result<Option<u64>, CoreError> {
        let lake = &self.lake;
        let Some(committed_ms) = self.backlog.oldest_commit_ms(lake, state, counted).await? else {
            return Ok(None);
        };
        let age_ms = lake.store().now_ms() - committed_ms;
        Ok(Some(u64::try_from(age_ms / 1_000).unwrap_or(0)))
    }

    /// Warns if unacknowledged messages have expired. Otherwise a subscription whose backlog has
    /// expired looks drained.
    async fn warn_if_lost(&mut self, from: Position, oldest: u64) -> Result<(), CoreError> {
        let gone = from.version..=oldest - 1;
        let lake = self.lake.bound_to_one_table();
        if let Some(table) = &self.table {
            lake.found_table(table, Creator::Unknown, *gone.start())?;
        }
        if from.is_in_snapshot() || !held_no_message(&lake, &gone).await? {
            self.has_warned = true;
            let name = &self.name;
            let (first, last) = gone.into_inner();
            tracing::warn!(
                "subscription {name}: versions {first} to {last} were deleted before they were \
                 acknowledged, and aren't in its backlog"
            );
        }
        Ok(())
    }
}

/// Whether the positions in `state` are known to belong to the current table. The check takes at
/// most one GET, and usually saves opening the table.
async fn is_of_this_log(lake: &Lake, state: &SubscriptionState) -> Result<bool, CoreError> {
    let Some(table) = state.table.as_deref() else {
        return Ok(false);
    };
    if lake.table_id() == Some(table) {
        return Ok(true);
    }
    let version = match state.last_commit {
        Some(commit) => commit.version,
        None => state.read_until().version.saturating_sub(1),
    };
    let Some(Ok(entry)) = lake
        .read_entry(version)
        .await?
        .map(|bytes| Entry::parse(&bytes))
    else {
        return Ok(false);
    };
    let found = KnownCommit::new(version, &entry);
    Ok(entry.is_for_table(Some(table)) && state.last_commit.is_none_or(|commit| commit == found))
}
