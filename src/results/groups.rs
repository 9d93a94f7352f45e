//! Consumer groups. Each group gets every message once, and is checked separately: a message that
//! one group misses is lost, even if another group got it. The consumers of a subscription form a
//! group, and any other consumer is a group of one.

use std::collections::BTreeMap;
use std::iter::Sum;
use std::ops::AddAssign;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::cause::Cause;
use super::events::ConsumerSummary;
use crate::spec::Assignment;
use s3mq_queue::SubscriptionName;

/// The number of messages that every group has received, given the assignment and the message count
/// of each consumer.
pub(crate) fn received_by_all<Count>(consumers: impl Iterator<Item = (Assignment, Count)>) -> Count
where
    Count: Copy + Default + PartialOrd + AddAssign + Sum,
{
    let mut received_by_assignment: BTreeMap<Assignment, Count> = BTreeMap::new();
    for (assignment, messages) in consumers {
        *received_by_assignment.entry(assignment).or_default() += messages;
    }

    // For each table, take the count of the group that has received the fewest messages.
    let mut fewest_by_table = BTreeMap::new();
    for (assignment, messages) in received_by_assignment {
        let fewest = fewest_by_table.entry(assignment.table).or_insert(messages);
        if messages < *fewest {
            *fewest = messages;
        }
    }
    fewest_by_table.into_values().sum()
}

/// What the consumers of one subscription received together, on all tables.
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
