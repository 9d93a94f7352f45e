//! The keys under which subscriptions store their state in the table's directory.

use object_store::path::Path;
use uuid::Uuid;

use super::lake::Lake;
pub(crate) use crate::subscription_spec::SubscriptionName;

pub(crate) const DIRECTORY: &str = "subscriptions";
pub(crate) const CURSOR: &str = "cursor.json";
pub(crate) const MEMBERS: &str = "members";

/// Whether an object of this name below `_s3mq/` belongs to a subscription.
pub(crate) fn is_of_subscription(name: &str) -> bool {
    let Some((DIRECTORY, rest)) = name.split_once('/') else {
        return false;
    };
    let Some((subscription, object)) = rest.split_once('/') else {
        return false;
    };
    subscription.parse::<SubscriptionName>().is_ok()
        && (object == CURSOR || member_of(object).is_some())
}

/// Parses a member's id from an object name that is relative to the subscription's directory.
/// Returns `None` for any other object.
pub(crate) fn member_of(object: &str) -> Option<Uuid> {
    object
        .strip_prefix(MEMBERS)?
        .strip_prefix('/')?
        .strip_suffix(".json")?
        .parse()
        .ok()
}

impl SubscriptionName {
    /// The key of one of the subscription's objects.
    pub(crate) fn object_key(&self, lake: &Lake, object: &str) -> Path {
        lake.prefix()
            .join(&format!("_s3mq/{DIRECTORY}/{self}/{object}"))
    }

    /// The key of the object of one of the subscription's members.
    pub(crate) fn member_key(&self, lake: &Lake, id: Uuid) -> Path {
        self.object_key(lake, &format!("{MEMBERS}/{id}.json"))
    }
}
