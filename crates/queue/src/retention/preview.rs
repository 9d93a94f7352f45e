//! Finds out what a round would expire, and writes nothing.

use std::collections::HashSet;

use super::unacknowledged::{needed_since_ms, subscriptions_behind};
use super::{RetentionOptions, age};
use crate::error::{CoreError, Obstacle};
use crate::log::entry::LiveFile;
use crate::log::lake::Lake;
use crate::log::subscription_keys::SubscriptionName;
use crate::subscription::mark_delete_positions;
use crate::table::access::is_append_only;
use crate::table::live_files::{TimedFile, fold_live_files};
use crate::table::open::open;
use crate::table::ownership::{IfForeign, check_writable};
use crate::table::summary::FileTotals;

/// What a round would do now.
#[derive(Clone, Debug, Default)]
pub struct RoundPreview {
    /// The files that would leave the table.
    pub expired: FileTotals,
    /// The files that would stay.
    pub kept: FileTotals,
    /// The subscriptions with unacknowledged messages that are older than the retention, each with
    /// the version of the first such message.
    pub subscriptions_behind: Vec<(SubscriptionName, u64)>,
}

pub(crate) async fn preview(
    lake: &Lake,
    options: &RetentionOptions,
) -> Result<RoundPreview, CoreError> {
    let lake = &lake.bound();
    let table = open(lake).await?;
    check_writable(lake, &table.protocol, &table.metadata, IfForeign::Refuse).await?;
    if is_append_only(&table.protocol, &table.metadata) && !options.clear_append_only {
        return Err(lake.obstructed(Obstacle::AppendOnly));
    }

    let mut expires_ms = lake.store().now_ms() - options.retention.as_millis() as i64;
    let mut preview = RoundPreview {
        subscriptions_behind: subscriptions_behind(lake, &table, expires_ms).await?,
        ..RoundPreview::default()
    };
    // The round's search for the slowest subscription isn't used here, because it may write.
    if options.keep_unacknowledged {
        for (name, mark) in mark_delete_positions(lake, &table).await? {
            expires_ms = expires_ms.min(needed_since_ms(lake, &table, &name, mark).await?);
        }
    }

    let files = fold_live_files(lake, table.version, Vec::push).await?;
    let mut oldest_first: Vec<_> = files.iter().map(as_live_file).collect();
    oldest_first.sort_by_key(|file| file.committed_ms);
    let by_age = age::split(lake, &oldest_first, expires_ms).await?;
    let expired: HashSet<_> = by_age.expired.iter().map(|file| &file.path).collect();
    for file in &files {
        if expired.contains(&file.add.path) {
            preview.expired.add(&file.add);
        } else {
            preview.kept.add(&file.add);
        }
    }
    Ok(preview)
}

fn as_live_file(file: &TimedFile) -> LiveFile {
    LiveFile {
        path: file.add.path.clone(),
        size: file.add.size,
        committed_ms: file.modified_ms,
        origin: file.add.origin,
    }
}
