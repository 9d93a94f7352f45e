//! Tells test messages from real ones, which a measuring consumer must not acknowledge.

use super::delivery::Rows;
use crate::spec::workload::{UNSTAMPED_PRODUCER, due_us};
use crate::transport::Delivery;

/// The start of 2020. A smaller number at the start of a message is no stamp.
const EARLIEST_DUE_US: i64 = 1_577_836_800_000_000;
/// How far a writer's clock may be ahead of ours.
const MAX_AHEAD_US: i64 = 86_400_000_000;

/// Whether each message has a due time, and none comes from `send` or a library's producer.
pub(super) fn are_test_messages(rows: &Rows) -> bool {
    let stream = rows.head().stream;
    if stream.is_some_and(|by| by.producer == UNSTAMPED_PRODUCER) {
        return false;
    }
    let plausible = EARLIEST_DUE_US..s3mq_clock::wall_us() + MAX_AHEAD_US;
    let is_due_time = |due_us: Option<i64>| due_us.is_some_and(|us| plausible.contains(&us));
    match rows.due_us() {
        Some(mut column) => column.all(is_due_time),
        None => rows.messages().map(due_us).all(is_due_time),
    }
}
