//! Finds messages that a subscription hasn't acknowledged, so that retention can keep them, or warn
//! when they expire.

use std::time::Duration;

use crate::consume::position::Position;
use crate::error::CoreError;
use crate::log::cleaned::held_no_message;
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::storage::remedy::Remedy;
use crate::subscription::{mark_delete_positions, slowest_subscription};
use crate::table::open::OpenedTable;

/// The longest assumed delay between a data file's `modificationTime` and the arrival of its commit
/// at the store.
const MAX_COMMIT_TIME: Duration = Duration::from_secs(600);

/// The earliest `modificationTime` of data files with messages that a subscription hasn't
/// acknowledged, in Unix milliseconds; `i64::MAX` if there are none.
pub(super) async fn since_ms(lake: &Lake, table: &OpenedTable) -> Result<i64, CoreError> {
    let Some((mark, name)) = slowest_subscription(lake, table).await? else {
        return Ok(i64::MAX);
    };
    needed_since_ms(lake, table, &name, mark).await
}

/// Like [`since_ms`], for one subscription that has acknowledged everything before `mark`.
pub(super) async fn needed_since_ms(
    lake: &Lake,
    table: &OpenedTable,
    name: &SubscriptionName,
    mark: Position,
) -> Result<i64, CoreError> {
    if mark.is_in_snapshot() {
        tracing::info!("the subscription {name} keeps the whole table");
        return Ok(0);
    }

    // The rounds' own commits hold nothing back, since a subscription passes them only while it has
    // a consumer.
    let mut first = mark.version;
    let oldest = lake.oldest_version().await?.unwrap_or(0);
    if first < oldest && held_no_message(lake, &(first..=oldest - 1)).await? {
        first = oldest;
    }
    for version in first..=table.version {
        let read = lake.read_backlog_entry(version).await?;
        let Ok(Some(entry)) = read.parse() else {
            // The version is gone, so the subscription may need everything that is left.
            return Ok(0);
        };
        if entry.concerns_consumers() || entry.end.is_some() {
            tracing::info!(
                "the subscription {name} keeps what was committed from version {version} on"
            );
            return Ok(read.earliest_ms() - MAX_COMMIT_TIME.as_millis() as i64);
        }
    }
    Ok(i64::MAX)
}

/// Logs a warning for each subscription that has unacknowledged messages which were committed
/// before `before_ms`. That time is by the store's clock.
pub(super) async fn warn_if_older(
    lake: &Lake,
    table: &OpenedTable,
    before_ms: i64,
) -> Result<(), CoreError> {
    for (name, version) in subscriptions_behind(lake, table, before_ms).await? {
        tracing::warn!(
            "{}: messages expire that the subscription `{name}` has not acknowledged, \
             from version {version} on; {}",
            lake.describe(),
            lake.store().words(Remedy::KeepUnacknowledged)
        );
    }
    Ok(())
}

/// The subscriptions with unacknowledged messages from before `before_ms`, each with the version of
/// the first such message.
pub(super) async fn subscriptions_behind(
    lake: &Lake,
    table: &OpenedTable,
    before_ms: i64,
) -> Result<Vec<(SubscriptionName, u64)>, CoreError> {
    let mut behind = Vec::new();
    let marks = mark_delete_positions(lake, table).await?;
    if marks.is_empty() {
        return Ok(behind);
    }

    let oldest = lake.oldest_version().await?.unwrap_or(0);
    for (name, mark) in marks {
        // A snapshot has the rows of all earlier versions, so any of them may be unacknowledged.
        let mark = if mark.is_in_snapshot() {
            Position::default()
        } else {
            mark
        };
        let mark = mark.max(Position::of_version(oldest));
        if let Some(version) = first_older(lake, mark, table.version, before_ms).await? {
            behind.push((name, version));
        }
    }
    Ok(behind)
}

/// The version of the first message at or after the position `mark`, if that version was committed
/// before `before_ms`.
async fn first_older(
    lake: &Lake,
    mark: Position,
    latest: u64,
    before_ms: i64,
) -> Result<Option<u64>, CoreError> {
    for version in mark.version..=latest {
        let read = lake.read_backlog_entry(version).await?;
        if read.written_ms >= before_ms {
            break;
        }

        let adds = read.parse()?.map(|entry| entry.adds).unwrap_or_default();
        for (file, add) in (0..).zip(adds) {
            let end = Position {
                version,
                file,
                message: add.rows.unwrap_or(u64::MAX),
            };
            if end > mark {
                return Ok(Some(version));
            }
        }
    }
    Ok(None)
}
