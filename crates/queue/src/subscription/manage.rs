//! Moves and deletes subscriptions that have no consumer.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::sleep;
use uuid::Uuid;

use super::SubscriptionOptions;
use super::directory::{cursor_object, member_ids, member_object, read, reset_damaged_members};
use super::known_commit::KnownCommit;
use super::state::SubscriptionState;
use crate::consume::consumer::Consumer;
use crate::consume::options::{ConsumerOptions, Start};
use crate::consume::position::Position;
use crate::error::CoreError;
use crate::lease::{Record, Watch};
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::subscription_spec::SubscriptionType;
use crate::table::live_files::live_files;
use crate::table::reading::Reading;

/// The pause between two checks of whether members still renew their leases.
const MEMBERS_POLL: Duration = Duration::from_millis(100);

/// Moves the cursor of a subscription that has no consumer.
pub(crate) fn seek_subscription<'a>(
    lake: &'a Lake,
    name: &'a SubscriptionName,
    start: Start,
) -> BoxFuture<'a, Result<Position, CoreError>> {
    if let Start::Version(version) = start {
        return seek_position(lake, name, Position::of_version(version));
    }
    let options = ConsumerOptions {
        start,
        ..ConsumerOptions::default()
    };
    Box::pin(seek(lake, name, options, None))
}

/// Moves the cursor to the beginning of a snapshot of the latest version.
pub(crate) fn seek_snapshot<'a>(
    lake: &'a Lake,
    name: &'a SubscriptionName,
) -> BoxFuture<'a, Result<Position, CoreError>> {
    let options = ConsumerOptions {
        from_snapshot: true,
        with_earlier_ends: false,
        ..at_latest()
    };
    Box::pin(seek(lake, name, options, None))
}

/// Moves the cursor to the position of a message, or to a position between messages.
pub(crate) fn seek_position<'a>(
    lake: &'a Lake,
    name: &'a SubscriptionName,
    position: Position,
) -> BoxFuture<'a, Result<Position, CoreError>> {
    // The table is opened at its latest version, since `position` isn't checked yet. A consumer
    // would wait for a version that doesn't exist.
    Box::pin(seek(lake, name, at_latest(), Some(position)))
}

fn at_latest() -> ConsumerOptions {
    ConsumerOptions {
        start: Start::Latest,
        ..ConsumerOptions::default()
    }
}

/// Moves the cursor to `wanted`, or else to where a consumer with these options begins.
async fn seek(
    lake: &Lake,
    name: &SubscriptionName,
    options: ConsumerOptions,
    wanted: Option<Position>,
) -> Result<Position, CoreError> {
    let lake = &lake.bound_to_one_table();
    let options = ConsumerOptions {
        reading: Reading::ANY,
        ..options
    };
    let opened = Consumer::open(lake, options).await?;
    let next = opened.latest().map_or(0, |latest| latest + 1);
    let first = wanted.unwrap_or(opened.first_position());
    let rewritten = opened.rewritten().cloned();
    drop(opened);

    let version = first.version;
    let is_within_version = wanted.is_some_and(|wanted| wanted != Position::of_version(version));
    let outside = |detail| CoreError::OutsideLog {
        action: "seek in",
        place: lake.describe(),
        detail,
    };
    if version > next || (version == next && is_within_version) {
        let problem = format!("version {version} isn't there yet, the next one will be {next}");
        return Err(outside(problem));
    }
    let oldest = lake.oldest_version().await?.unwrap_or(0);
    if version < oldest {
        let problem = format!("version {version} is gone, the oldest that is left is {oldest}");
        return Err(outside(problem));
    }
    if is_within_version && !is_in_its_version(lake, first).await? {
        let Position { file, message, .. } = first;
        return Err(outside(format!(
            "version {version} has no message {message} in file {file}; \
             give a position of this table"
        )));
    }

    reset_damaged_members(lake, name).await?;
    let before = read(lake, name).await?.state;
    if let Some(file) = rewritten {
        file.check(lake, before.subscription_type)?;
    }
    let generation = before.next_generation();
    let mut state = SubscriptionState::beginning_at(before.subscription_type, first);
    state.awaits_content = before.awaits_content;
    let mut state = state.in_table(lake, &before.reading(Reading::WHOLE));
    for slot in state.slots.values_mut() {
        slot.generation = generation;
    }
    state.last_commit = KnownCommit::of_position(lake, first).await?;
    state.skips_change_commits = before.skips_change_commits;
    replace(lake, name, &before, state).await?;
    Ok(first)
}

/// Whether a cursor can be at this position: at a message, just after the last message of a file,
/// or just after the last file of the version.
async fn is_in_its_version(lake: &Lake, position: Position) -> Result<bool, CoreError> {
    let Position {
        version,
        file,
        message,
    } = position;
    let mut index = file as usize;
    let files = if let Some(order) = position.snapshot_order() {
        // The files of a snapshot aren't numbered from 0.
        index -= Position::of_snapshot(version, order).file as usize;
        live_files(lake, version, order).await?
    } else {
        let entry = lake.read_backlog_entry(version).await?.parse()?;
        entry.map(|entry| entry.adds).unwrap_or_default()
    };

    Ok(match files.get(index) {
        // The message's index must also fit into an offset, even if the number of rows is unknown.
        Some(add) => {
            message <= add.live_rows().unwrap_or(u64::MAX)
                && Position::of(position.offset()) == position
        }
        None => index == files.len() && message == 0,
    })
}

/// Deletes a subscription that has no consumer.
pub(crate) fn delete_subscription<'a>(
    lake: &'a Lake,
    name: &'a SubscriptionName,
) -> BoxFuture<'a, Result<(), CoreError>> {
    Box::pin(async move {
        reset_damaged_members(lake, name).await?;
        let before = match read(lake, name).await {
            Err(CoreError::LeaseForeign { .. }) => reset_damaged_cursor(lake, name).await?,
            saved => saved?.state,
        };
        let deleted = SubscriptionState::deleted(before.subscription_type);
        replace(lake, name, &before, deleted).await
    })
}

/// Resets a damaged cursor once no member runs, and returns the subscription's state. Should the
/// deletion then be interrupted, a consumer repeats messages and skips none.
async fn reset_damaged_cursor(
    lake: &Lake,
    name: &SubscriptionName,
) -> Result<SubscriptionState, CoreError> {
    let start = Position::of_version(0);
    let at_start = SubscriptionState::beginning_at(SubscriptionType::default(), start);
    wait_for_members_to_expire(lake, name, &at_start).await?;
    cursor_object(lake, name).reset_if_damaged(at_start).await?;
    Ok(read(lake, name).await?.state)
}

/// Replaces the state of a subscription that has no active consumer. Frozen consumers are fenced,
/// so that they can't overwrite the new state.
async fn replace(
    lake: &Lake,
    name: &SubscriptionName,
    before: &SubscriptionState,
    state: SubscriptionState,
) -> Result<(), CoreError> {
    let holder = format!("process {}", std::process::id());
    let lease = SubscriptionOptions::default().lease;
    let mut members = wait_for_members_to_expire(lake, name, before).await?;
    let object = cursor_object(lake, name);
    let next = |current: Option<&Record<SubscriptionState>>| {
        let seeks = current
            .map_or(0, |record| record.state.seeks)
            .wrapping_add(1);
        Ok(SubscriptionState {
            seeks,
            ..state.clone()
        })
    };
    let taken = match object
        .take(&mut Watch::default(), &holder, lease, next)
        .await
    {
        Err(CoreError::LeaseHeld { holder, .. }) => {
            return Err(CoreError::Held {
                name: name.clone(),
                holder,
                hint: "",
            });
        }
        taken => taken?,
    };
    let state = taken.state().clone();
    let lease = taken.keep(lease, move || state.clone()).released_on_drop();
    members.extend(member_ids(lake, name, before).await?);
    // Only fence the members. The next coordinator will delete their objects.
    for id in members {
        fence_member(lake, name, id).await?;
    }
    lease.end().await
}

/// Ends a member's lease, so that its later writes fail. Tries again if the member has renewed it.
async fn fence_member(lake: &Lake, name: &SubscriptionName, id: Uuid) -> Result<(), CoreError> {
    let member = member_object(lake, name, id);
    while let Some((record, version)) = member.read().await?
        && record.holder.is_some()
    {
        let is_fenced = member.fence_holder(record, version).await?;
        if is_fenced {
            break;
        }
    }
    Ok(())
}

/// Waits until the leases of all members have run out, and fails if a member renews its lease.
/// Taking the coordinator's lease isn't enough, since members go on when the coordinator is killed.
/// Returns all members that were found.
async fn wait_for_members_to_expire(
    lake: &Lake,
    name: &SubscriptionName,
    assignment: &SubscriptionState,
) -> Result<BTreeSet<Uuid>, CoreError> {
    let mut members = BTreeSet::new();
    let mut watches: HashMap<Uuid, Watch> = HashMap::new();
    loop {
        let mut are_gone = true;
        members.extend(member_ids(lake, name, assignment).await?);
        for &id in &members {
            let member = member_object(lake, name, id);
            let Some((record, version)) = member.read().await? else {
                continue;
            };
            let Some(holder) = record.holder.clone() else {
                continue;
            };
            let watch = watches.entry(id).or_default();
            let Some(left) = watch.time_left(&member, &record, &version).await? else {
                return Err(CoreError::Held {
                    name: name.clone(),
                    holder,
                    hint: "",
                });
            };
            are_gone &= left.is_zero();
        }
        if are_gone {
            return Ok(members);
        }
        sleep(MEMBERS_POLL).await;
    }
}
