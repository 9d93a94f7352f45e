//! Finds out what a round would expire, and writes nothing.

use std::collections::HashSet;
use std::time::Duration;

use super::compaction::is_small;
use super::cutoffs::{Cutoffs, SubscriptionBehind};
use super::plan::{RoundPlan, Selection};
use super::{RetentionOptions, log_cleanup};
use crate::error::{CoreError, Obstacle};
use crate::log::entry::LiveFile;
use crate::log::lake::Lake;
use crate::subscription::count_messages;
use crate::table::access::is_append_only;
use crate::table::last_round::MaintenanceState;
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
    /// The subscriptions that would lose messages or hold them back.
    pub subscriptions_behind: Vec<SubscriptionBehind>,
}

/// What a round would expire, and what else it would do.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct RoundEffects {
    /// What would expire.
    pub preview: RoundPreview,
    /// The small files that would be merged, unless they turn out to be damaged.
    pub compacted_files: u64,
    /// The messages whose log entries would be deleted. Some may have expired in earlier rounds,
    /// and some may stay in the table in a merged file.
    pub cleaned_messages: u64,
}

/// The data files of a table, divided by a [`Selection`].
#[derive(Default)]
struct Files {
    selected: Vec<TimedFile>,
    others: FileTotals,
}

pub(crate) async fn preview(
    lake: &Lake,
    options: &RetentionOptions,
) -> Result<RoundEffects, CoreError> {
    let lake = &lake.bound_to_one_table();
    let table = open(lake).await?;
    check_writable(lake, &table.protocol, &table.metadata, IfForeign::Refuse).await?;
    if is_append_only(&table.protocol, &table.metadata) && !options.clear_append_only {
        return Err(lake.obstructed(Obstacle::AppendOnly));
    }

    let now_ms = lake.store().now_ms();
    let cutoffs = Cutoffs::without_writes(lake, &table, options, now_ms).await?;
    let selection = Selection::new(options, now_ms);
    let files = fold_live_files(lake, table.version, move |files: &mut Files, file| {
        if selection.includes(&file.add.path, file.modified_ms) {
            files.selected.push(file);
        } else {
            files.others.add(&file.add);
        }
    })
    .await?;
    let mut oldest_first: Vec<_> = files.selected.iter().map(as_live_file).collect();
    oldest_first.sort_by_key(|file| file.committed_ms);
    let plan = RoundPlan::new(lake, table.version, &oldest_first, &cutoffs, options).await?;
    let cleaned_versions = log_cleanup::preview(lake, table.version, cutoffs.log_ms).await?;

    let mut preview = RoundPreview {
        kept: files.others,
        subscriptions_behind: cutoffs.behind,
        ..RoundPreview::default()
    };
    let expired: HashSet<_> = plan.expired.iter().map(|file| &file.path).collect();
    for file in &files.selected {
        if expired.contains(&file.add.path) {
            preview.expired.add(&file.add);
        } else {
            preview.kept.add(&file.add);
        }
    }
    let compacted_files = plan
        .merges
        .iter()
        .flatten()
        .filter(|file| is_small(file))
        .count() as u64;
    Ok(RoundEffects {
        preview,
        compacted_files,
        cleaned_messages: count_messages(lake, cleaned_versions).await?,
    })
}

/// The subscriptions for which a round like the last would now keep messages beyond the retention.
pub(crate) async fn held_back(lake: &Lake) -> Result<Vec<SubscriptionBehind>, CoreError> {
    let last_round = MaintenanceState::read(lake).await?.last_round;
    let Some(round) = last_round.filter(|round| round.keeps_unacknowledged) else {
        return Ok(Vec::new());
    };
    let options = RetentionOptions::new(Duration::from_secs(round.retention_seconds));
    let lake = &lake.bound_to_one_table();
    let table = open(lake).await?;
    let cutoffs = Cutoffs::without_writes(lake, &table, &options, lake.store().now_ms()).await?;
    Ok(cutoffs.held_back(&options))
}

fn as_live_file(file: &TimedFile) -> LiveFile {
    LiveFile {
        path: file.add.path.clone(),
        size: file.add.size,
        committed_ms: file.modified_ms,
        origin: file.add.origin,
    }
}
