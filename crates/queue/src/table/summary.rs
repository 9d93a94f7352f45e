//! Describes a whole queue, for its operator.

use std::time::Duration;

use super::last_round::MaintenanceState;
use super::live_files::fold_live_files;
use super::open::open;
use crate::error::CoreError;
use crate::log::entry::Add;
use crate::log::lake::Lake;

/// The sums over some data files.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct FileTotals {
    /// The number of files.
    pub files: u64,
    /// The size of the files.
    pub bytes: u64,
    /// The messages in those files for which the log has a count.
    pub messages: u64,
    /// Whether the log lacks the count of some file.
    pub has_uncounted_files: bool,
}

impl FileTotals {
    pub(crate) fn add(&mut self, file: &Add) {
        self.files += 1;
        self.bytes = self.bytes.saturating_add(file.size);
        match file
            .live_rows()
            .or(file.whole_origin().map(|origin| origin.rows))
        {
            Some(rows) => self.messages = self.messages.saturating_add(rows),
            None => self.has_uncounted_files = true,
        }
    }
}

/// The state of a queue. Times are Unix milliseconds.
#[derive(Clone, Debug)]
pub struct QueueSummary {
    /// The files that are in the table, and so haven't expired.
    pub contents: FileTotals,
    /// The first commit that the log still has.
    pub oldest: CommitSummary,
    /// The latest commit.
    pub newest: CommitSummary,
    /// The last round of retention that ran to its end, if one is recorded.
    pub last_round: Option<RoundSummary>,
}

/// A commit in the log.
#[derive(Clone, Copy, Debug)]
pub struct CommitSummary {
    /// The commit's version.
    pub version: u64,
    /// The earlier of the store's date and the writer's; `None` if the entry was deleted just now.
    pub written_ms: Option<i64>,
}

/// A finished round of retention.
#[derive(Clone, Copy, Debug)]
pub struct RoundSummary {
    /// When the round ended.
    pub ended_ms: i64,
    /// The retention that it applied.
    pub retention: Duration,
}

/// Reads the last checkpoint and all entries after it.
pub(crate) async fn summarize(lake: &Lake) -> Result<QueueSummary, CoreError> {
    let lake = &lake.with_log_cache();
    let Some(oldest) = lake.oldest_version().await? else {
        return Err(CoreError::NoTable(lake.describe()));
    };
    let newest = open(lake).await?.version;
    let contents = fold_live_files(lake, newest, |totals: &mut FileTotals, file| {
        totals.add(&file.add);
    })
    .await?;
    let last_round = MaintenanceState::read(lake).await?.last_round;
    Ok(QueueSummary {
        contents,
        oldest: summarize_commit(lake, oldest).await?,
        newest: summarize_commit(lake, newest).await?,
        last_round: last_round.map(|round| RoundSummary {
            ended_ms: round.ended_ms,
            retention: Duration::from_secs(round.retention_seconds),
        }),
    })
}

async fn summarize_commit(lake: &Lake, version: u64) -> Result<CommitSummary, CoreError> {
    let entry = lake.read_backlog_entry(version).await?;
    let written_ms = entry.bytes.is_some().then(|| entry.earliest_ms());
    Ok(CommitSummary {
        version,
        written_ms,
    })
}
