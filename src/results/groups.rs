//! Consumer groups. Each group gets every message once, and is checked separately: a message that
//! one group misses is lost, even if another group got it. The consumers of a subscription form a
//! group, and any other consumer is a group of one.

use std::collections::BTreeMap;
use std::ops::AddAssign;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cause::Cause;
use super::events::ConsumerSummary;
use s3mq_queue::SubscriptionName;

/// The number of messages that every group has received, given the group and the message count of
/// each consumer.
pub(crate) fn received_by_all<Count>(consumers: impl Iterator<Item = (usize, Count)>) -> Count
where
    Count: Copy + Default + PartialOrd + AddAssign,
{
    let mut received_by_group: BTreeMap<usize, Count> = BTreeMap::new();
    for (group, messages) in consumers {
        *received_by_group.entry(group).or_default() += messages;
    }
    received_by_group
        .into_values()
        .reduce(|a, b| if b < a { b } else { a })
        .unwrap_or_default()
}

/// What the consumers of one subscription received together.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub(crate) struct SubscriptionReport {
    /// The subscription's name, as it was given.
    pub(crate) name: SubscriptionName,
    /// The numbers of the subscription's consumers.
    pub(crate) consumers: Vec<u16>,
    #[serde(flatten)]
    pub(crate) summary: ConsumerSummary,
}

/// Returns the cause of a lossy verdict, which names the affected `subscriptions`. `total`
/// is the summary of all consumers.
pub(crate) fn loss_cause(total: &ConsumerSummary, subscriptions: &[SubscriptionReport]) -> Cause {
    let affected = subscriptions
        .iter()
        .filter(|subscription| !subscription.summary.is_whole());
    Cause::Loss {
        has_only_duplicates: total.has_only_duplicates(),
        subscriptions: affected
            .map(|subscription| subscription.name.to_string())
            .collect(),
    }
}
