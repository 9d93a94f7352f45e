//! Reads the objects of a table's subscriptions, for a backup.

use std::collections::BTreeSet;

use bytes::Bytes;
use futures::future::try_join_all;
use object_store::path::Path;

use super::directory::{REGISTRATION, cursor_object, member_object};
use super::marks::all_names;
use crate::error::CoreError;
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;

/// An object as the store has it.
pub(crate) struct StoredObject {
    pub key: Path,
    pub bytes: Bytes,
}

/// The objects from which all subscriptions can go on. Fails if one is damaged.
pub(crate) async fn export_subscriptions(lake: &Lake) -> Result<Vec<StoredObject>, CoreError> {
    let names = all_names(lake).await?;
    let subscriptions = try_join_all(names.keys().map(|name| export(lake, name))).await?;
    Ok(subscriptions.into_iter().flatten().collect())
}

/// The cursor is read first, and names the members. If a member hands a slot over meanwhile, the
/// cursor's older position applies, so messages may be repeated but none is skipped.
async fn export(lake: &Lake, name: &SubscriptionName) -> Result<Vec<StoredObject>, CoreError> {
    let cursor = cursor_object(lake, name);
    let Some(bytes) = lake.read_file_twice(cursor.key()).await? else {
        return Ok(Vec::new());
    };
    let mut members = BTreeSet::from([REGISTRATION]);
    members.extend(cursor.parse(&bytes)?.state.members());
    let key = cursor.key().clone();
    let mut objects = vec![StoredObject { key, bytes }];

    for id in members {
        let member = member_object(lake, name, id);
        if let Some(bytes) = lake.read_file_twice(member.key()).await? {
            member.parse(&bytes)?;
            let key = member.key().clone();
            objects.push(StoredObject { key, bytes });
        }
    }
    Ok(objects)
}
