//! Finds the subscriptions of a table and their members.
//!
//! The objects of subscriptions and members are overwritten all the time, and a MinIO cluster omits
//! such keys from some listings. So there is a second way to find each. The assignment names the
//! members that have slots, and each subscription has a *registration*, an object that is never
//! overwritten.
//!
//! The registration (`members/00000000-….json`) and the change marker (`members/ffffffff-….json`)
//! have the form of a member that has left, so that earlier releases accept them.

use std::collections::{BTreeMap, BTreeSet};

use futures::TryStreamExt;
use futures::future::{BoxFuture, try_join};
use object_store::ObjectStore;
use object_store::path::Path;
use serde::Serialize;
use uuid::Uuid;

use super::state::SubscriptionState;
use crate::error::CoreError;
use crate::lease::{LeaseObject, Record, Version};
use crate::log::lake::Lake;
use crate::log::subscription_keys::{
    CURSOR, DIRECTORY, MEMBERS, SubscriptionName, is_of_subscription, member_of,
};
use crate::storage::StoreError;

/// The reserved member id under which a subscription is registered. The coordinators of earlier
/// releases delete the registration.
pub(super) const REGISTRATION: Uuid = Uuid::nil();
/// The member id of the change marker.
const CHANGE_MARKER: Uuid = Uuid::max();

/// What to do about a damaged `cursor.json`. Without that object, the subscription doesn't exist.
/// So retention would not keep its backlog, and a consumer with a later start would skip it.
const DAMAGED_CURSOR: &str = "stop retention and the subscription's consumers, delete the \
    subscription, and subscribe again from `earliest` with the same type, which repeats acknowledged messages";

pub(super) fn cursor_object(
    lake: &Lake,
    name: &SubscriptionName,
) -> LeaseObject<SubscriptionState> {
    LeaseObject::new(lake.store(), name.object_key(lake, CURSOR)).with_remedy(DAMAGED_CURSOR)
}

pub(super) fn member_object(
    lake: &Lake,
    name: &SubscriptionName,
    id: Uuid,
) -> LeaseObject<SubscriptionState> {
    LeaseObject::new(lake.store(), name.member_key(lake, id))
}

pub(super) fn change_marker(
    lake: &Lake,
    name: &SubscriptionName,
) -> LeaseObject<SubscriptionState> {
    member_object(lake, name, CHANGE_MARKER)
}

/// Writes the registration of a subscription, unless it has one.
pub(super) async fn register(lake: &Lake, name: &SubscriptionName) -> Result<(), CoreError> {
    member_object(lake, name, REGISTRATION)
        .read_or_fence(SubscriptionState::default())
        .await
        .map(drop)
}

/// Fails if the registration or the change marker is damaged, since consumers read both.
pub(super) async fn check_markers(lake: &Lake, name: &SubscriptionName) -> Result<(), CoreError> {
    let registration = member_object(lake, name, REGISTRATION);
    let change_marker = change_marker(lake, name);
    try_join(registration.read(), change_marker.read()).await?;
    Ok(())
}

/// Resets each damaged object of a member, and both markers, which loses no message.
pub(super) async fn reset_damaged_members(
    lake: &Lake,
    name: &SubscriptionName,
) -> Result<(), CoreError> {
    let mut ids = member_ids(lake, name, &SubscriptionState::default()).await?;
    ids.extend([REGISTRATION, CHANGE_MARKER]);
    for id in ids {
        let member = member_object(lake, name, id);
        member
            .reset_if_damaged(SubscriptionState::default())
            .await?;
    }
    Ok(())
}

async fn keys(lake: &Lake, directory: &Path) -> object_store::Result<Vec<Path>> {
    lake.store()
        .objects()
        .list(Some(directory))
        .map_ok(|object| object.location)
        .try_collect()
        .await
}

/// Lists the subscriptions once. Returns each name, and whether its registration was listed.
pub(super) async fn listed_names(
    lake: &Lake,
) -> Result<BTreeMap<SubscriptionName, bool>, CoreError> {
    let keys = keys(lake, &lake.prefix().join(&format!("_s3mq/{DIRECTORY}"))).await;
    let keys = keys.map_err(|error| {
        lake.failed(
            format!("LIST of the subscriptions of {}", lake.describe()),
            &error,
        )
    })?;

    let mut names = BTreeMap::new();
    for key in &keys {
        if let Some(name) = subscription_of(lake, key) {
            let is_registration = *key == name.member_key(lake, REGISTRATION);
            *names.entry(name).or_default() |= is_registration;
        }
    }
    Ok(names)
}

/// The subscription to which the object at `key` belongs.
fn subscription_of(lake: &Lake, key: &Path) -> Option<SubscriptionName> {
    let relative = lake.relative(key);
    let path = relative.strip_prefix("_s3mq/")?;
    if !is_of_subscription(path) {
        return None;
    }
    path.split('/').nth(1)?.parse().ok()
}

/// Lists the subscriptions of a table.
pub(crate) fn list_subscriptions(
    lake: &Lake,
) -> BoxFuture<'_, Result<Vec<SubscriptionName>, CoreError>> {
    Box::pin(async move {
        let mut names = Vec::new();
        for name in listed_names(lake).await?.into_keys() {
            let exists = match cursor_object(lake, &name).read().await {
                Ok(Some((cursor, _))) => !cursor.state.is_deleted,
                Ok(None) => false,
                Err(CoreError::LeaseForeign { .. }) => true,
                Err(error) => return Err(error),
            };
            if exists {
                names.push(name);
            }
        }
        if names.is_empty() && lake.oldest_version().await?.is_none() {
            return Err(CoreError::NoTable(lake.describe()));
        }
        Ok(names)
    })
}

/// What the store knows of one consumer.
#[derive(Clone, Debug, PartialEq, Serialize, schemars::JsonSchema)]
pub struct ConsumerLease {
    /// Describes the consumer's process.
    pub holder: String,
    /// The seconds since the consumer last renewed its lease, by the store's clock.
    pub last_heard_seconds: u64,
    /// False if the lease ran out more than 10 s ago. The store's dates are too rough to tell
    /// sooner.
    pub is_held: bool,
}

impl ConsumerLease {
    /// `None` if the lease was released.
    fn of(record: &Record<SubscriptionState>, version: &Version) -> Option<Self> {
        Some(Self {
            holder: record.holder.clone()?,
            last_heard_seconds: version.age.as_secs(),
            is_held: record.is_held(version),
        })
    }
}

/// A subscription's state, merged from its objects in the store.
pub(super) struct SavedSubscription {
    pub state: SubscriptionState,
    /// The lease of the cursor, unless it was released.
    pub holder: Option<ConsumerLease>,
    /// The consumers besides the [unassigned ones](unassigned_members).
    pub consumers: Vec<ConsumerLease>,
}

/// Reads `cursor.json`. Fails if the subscription doesn't exist, or was deleted.
async fn read_cursor(
    lake: &Lake,
    name: &SubscriptionName,
) -> Result<(Record<SubscriptionState>, Version), CoreError> {
    match cursor_object(lake, name).read().await? {
        Some((cursor, version)) if !cursor.state.is_deleted => Ok((cursor, version)),
        _ => Err(CoreError::Missing {
            name: name.clone(),
            place: lake.describe(),
        }),
    }
}

/// Reads a subscription from all of its objects. Sends no LIST.
pub(super) async fn read(
    lake: &Lake,
    name: &SubscriptionName,
) -> Result<SavedSubscription, CoreError> {
    let (mut cursor, mut version) = read_cursor(lake, name).await?;
    loop {
        let mut state = cursor.state.clone();
        let members = take_from_members(lake, name, &mut state).await?;
        // An owner's object lacks one of its slots. Either the owner has saved nothing yet, or it
        // has handed the slot over since the assignment was read. In the second case, a newer
        // assignment has the slot's cursor.
        if let Some(members) = &members
            && !members.had_all_slots
        {
            let (newer, newer_version) = read_cursor(lake, name).await?;
            if newer.state.slots != cursor.state.slots {
                cursor = newer;
                version = newer_version;
                continue;
            }
        }
        let holder = ConsumerLease::of(&cursor, &version);
        let consumers = match members {
            Some(members) => members.consumers,
            None => Vec::from_iter(holder.clone()),
        };
        return Ok(SavedSubscription {
            state,
            holder,
            consumers,
        });
    }
}

/// A summary of the member objects that [`take_from_members`] has read.
pub(super) struct MemberSummary {
    /// The members that haven't released their leases.
    consumers: Vec<ConsumerLease>,
    had_all_slots: bool,
}

/// Reads the objects of the members that `state` names, and copies their cursors into `state`.
/// Returns `None` for a type of subscription without members.
pub(super) async fn take_from_members(
    lake: &Lake,
    name: &SubscriptionName,
    state: &mut SubscriptionState,
) -> Result<Option<MemberSummary>, CoreError> {
    if !state.subscription_type.has_members() {
        return Ok(None);
    }
    let mut members = BTreeMap::new();
    let mut consumers = Vec::new();
    for id in state.members().collect::<BTreeSet<_>>() {
        if let Some((record, version)) = member_object(lake, name, id).read().await? {
            consumers.extend(ConsumerLease::of(&record, &version));
            members.insert(id, record.state);
        }
    }
    Ok(Some(MemberSummary {
        consumers,
        had_all_slots: state.update_from(&members),
    }))
}

/// The members that have a lease although the assignment doesn't name them. Only a LIST finds them.
pub(super) async fn unassigned_members(
    lake: &Lake,
    name: &SubscriptionName,
    assignment: &SubscriptionState,
) -> Result<Vec<ConsumerLease>, CoreError> {
    if !assignment.subscription_type.has_members() {
        return Ok(Vec::new());
    }
    let listed = member_ids(lake, name, assignment).await?;
    let assigned = assignment.members().collect();
    let mut members = Vec::new();
    for &id in listed.difference(&assigned) {
        if let Some((record, version)) = member_object(lake, name, id).read().await? {
            members.extend(ConsumerLease::of(&record, &version));
        }
    }
    Ok(members)
}

/// The ids of all members that appear in a listing or in the assignment.
pub(super) async fn member_ids(
    lake: &Lake,
    name: &SubscriptionName,
    assignment: &SubscriptionState,
) -> Result<BTreeSet<Uuid>, CoreError> {
    let key = name.object_key(lake, MEMBERS);
    let keys = keys(lake, &key).await.map_err(|error| {
        let error = StoreError {
            message: format!("LIST failed: {error}"),
            ..lake.store().request_error("LIST", &error)
        };
        CoreError::LeaseStore { key, error }
    })?;
    let listed = keys
        .iter()
        .filter_map(|key| member_of(&format!("{MEMBERS}/{}", key.filename()?)));
    Ok(listed
        .filter(|id| ![REGISTRATION, CHANGE_MARKER].contains(id))
        .chain(assignment.members())
        .collect())
}

/// The description of this consumer in its lease, which errors and statistics show.
pub(super) fn holder(id: Uuid) -> String {
    let host = s3mq_system::host_name().unwrap_or_else(|| "an unknown host".to_owned());
    format!("consumer {id}, process {} of {host}", std::process::id())
}
