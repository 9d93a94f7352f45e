//! Decides whether a consumer that wants everything can replay the log, or has to begin with a
//! snapshot of the table. The log is preferred: it has the order of the messages, and their
//! sequence numbers show any loss. In a snapshot, sequence numbers aren't checked, but a missing
//! file is still reported as lost. A replay also delivers the rows that a later version has
//! deleted, which may be a person's erased data. So a log with such a version needs a snapshot too.
//!
//! The decision costs one more read of the log, unless s3mq created the table and its files show
//! no sign of another client.

use std::collections::HashSet;
use std::ops::{Range, RangeInclusive};

use futures::{StreamExt, TryStreamExt, future, stream};

use super::options::ConsumerOptions;
use crate::error::CoreError;
use crate::log::cleaned::has_expired_before;
use crate::log::entries::Entries;
use crate::log::entry::EndOfStream;
use crate::log::lake::Lake;
use crate::table::access::is_created_by_s3mq;
use crate::table::deletions::last_deletion;
use crate::table::key_forms::is_data_file;
use crate::table::live_files::{Survey, TimedFile, survey, timed_live_files};
use crate::table::open::OpenedTable;

const HEADS_AT_ONCE: usize = 32;
/// The most versions that `is_first_file_gone` reads. If a later version has lost a file, the
/// consumer reports the loss when it gets there.
const MAX_LOOKED_AT: usize = 32;
/// Retention doesn't compact larger files.
const MAX_COMPACTED_BYTES: u64 = 4 << 20;

/// A summary of a range of log entries, for choosing between a replay and a snapshot.
#[derive(Debug, Default)]
pub(super) struct LogHistory {
    /// The end-of-stream markers in these entries. A snapshot doesn't contain them.
    pub ends: Vec<EndOfStream>,
    /// Whether the table may have rows that are older than its log.
    pub is_cut: bool,
    /// Files that the entries add and don't remove.
    added: HashSet<String>,
    /// Files that another client has added without removing any, so that they hold only new rows.
    appended: HashSet<String>,
    /// Files that a replay would fetch and VACUUM may have deleted.
    removed: Vec<String>,
    has_deletion_vectors: bool,
    /// Whether another client has deleted or updated rows.
    has_removed_rows: bool,
    /// Whether another client may have merged, rewritten or restored files that were added before
    /// these entries.
    has_rewritten_older: bool,
}

impl LogHistory {
    /// Summarizes the entries of `versions`, and stops at the first missing or unparsable entry.
    pub(super) async fn read(
        lake: &Lake,
        versions: RangeInclusive<u64>,
    ) -> Result<Self, CoreError> {
        let mut history = Self::default();
        let mut entries = Entries::new(lake, versions);
        while let Some(read) = entries.next().await? {
            let Ok(Some(entry)) = read.parse() else { break };
            if let Some(end) = entry.end {
                let version = read.version;
                history.ends.push(EndOfStream { version, ..end });
            }
            for path in &entry.removes {
                match history.added.take(path) {
                    Some(path) => history.removed.push(path),
                    None => {
                        let keeps_rows = !entry.removes_rows || !entry.adds.is_empty();
                        let is_by_another_client = entry.commit_id.is_none();
                        history.has_rewritten_older |= is_by_another_client && keeps_rows;
                    }
                }
            }
            if entry.commit_id.is_none() && entry.removes.is_empty() && !entry.is_restore {
                let paths = entry.adds.iter().map(|add| add.path.clone());
                history.appended.extend(paths);
            }
            history.has_rewritten_older |= entry.is_restore;
            history.has_removed_rows |= entry.removes_rows;
            history.has_deletion_vectors |= entry.has_deletion_vectors;
            history
                .added
                .extend(entry.adds.into_iter().map(|add| add.path));
        }
        Ok(history)
    }

    /// The first of a queue's `files` that another client has rewritten, or may have rewritten in a
    /// version that is gone. Nobody can know where its rows belong.
    pub(super) fn first_rewritten(&self, files: &[TimedFile]) -> Option<String> {
        let mut adds = files.iter().map(|file| &file.add);
        let rewritten = adds.find(|add| {
            !is_data_file(&add.path) && add.origin.is_none() && !self.appended.contains(&add.path)
        })?;
        Some(rewritten.path.clone())
    }

    /// Returns `None` if a replay of the log from `oldest` delivers the right rows of the table.
    /// Otherwise returns the history of those versions, and the consumer needs a snapshot.
    pub(super) async fn unless_replayable(
        lake: &Lake,
        oldest: u64,
        table: &OpenedTable,
        options: &ConsumerOptions,
    ) -> Result<Option<Self>, CoreError> {
        // Only a new consumer must not see deleted rows. A subscription that resumes goes on from
        // its cursor, whatever was deleted meanwhile.
        let avoids_deleted_rows = !options.ignore_removes && options.resumed_order.is_none();
        let is_ours = is_created_by_s3mq(&table.metadata);
        // Retention deletes an entry only when its messages have expired. Other clients clean the
        // log and keep the rows.
        let has_all_unexpired =
            oldest == 0 || (is_ours && has_expired_before(lake, oldest).await?);

        // Avoid reading the whole log of a queue, which is long. Our retention keeps the files of
        // all remaining entries, so a replay works unless another client has changed the table.
        if is_ours && has_all_unexpired {
            let changes = ForeignChanges::find(lake, oldest, table).await?;
            let needs_history =
                changes.has_changed_files || (changes.has_deleted_rows && avoids_deleted_rows);
            if !needs_history {
                return Ok(None);
            }
        }

        let mut history = Self::read(lake, oldest..=table.version).await?;
        history.is_cut = oldest > 0 && (!is_ours || history.has_rewritten_older);
        if !has_all_unexpired && !history.is_cut {
            // A live file that is not in `added` may have rows from before the log. This includes
            // every merged file, since such a file doesn't say which versions its rows came from.
            let files = timed_live_files(lake, table.version).await?;
            history.is_cut = files
                .iter()
                .any(|file| !history.added.contains(&file.add.path));
        }
        let removed = stream::iter(std::mem::take(&mut history.removed));
        let is_vacuumed = removed
            .map(|path| is_gone(lake, path))
            .buffered(HEADS_AT_ONCE)
            .try_any(future::ready);
        let would_replay_deleted_rows = history.has_removed_rows && avoids_deleted_rows;
        let needs_snapshot = history.is_cut
            || history.has_deletion_vectors
            || would_replay_deleted_rows
            || is_vacuumed.await?;
        Ok(needs_snapshot.then_some(history))
    }
}

/// What other clients have done to a queue since its `oldest` version, as far as a few requests
/// show.
struct ForeignChanges {
    /// Whether they have added files, or have vacuumed a file that a replay needs.
    has_changed_files: bool,
    has_deleted_rows: bool,
}

impl ForeignChanges {
    async fn find(lake: &Lake, oldest: u64, table: &OpenedTable) -> Result<Self, CoreError> {
        let search = last_deletion(lake, oldest, table);
        let (files, deletion) = future::join(survey(lake, table), search).await;
        let files = files?;
        let is_vacuumed = is_first_file_gone(lake, oldest..table.version, &files);

        // A failed request of either search is ignored. The replay will run into the same failure,
        // and can report which messages weren't delivered.
        let has_later_deletion = deletion.is_ok_and(|version| version > Some(oldest));
        Ok(Self {
            has_changed_files: files.has_foreign || is_vacuumed.await.unwrap_or(false),
            has_deleted_rows: files.has_foreign_removal || has_later_deletion,
        })
    }
}

/// Whether another client's VACUUM has deleted a file that a replay needs. Two files are checked:
/// the first file that retention would have expired, and the first that it would have compacted.
///
/// `versions` need not include the latest version, whose files are still in the table.
async fn is_first_file_gone(
    lake: &Lake,
    versions: Range<u64>,
    files: &Survey,
) -> Result<bool, CoreError> {
    let mut is_first = true;
    // Version 0 of a queue adds nothing.
    for version in (versions.start.max(1)..versions.end).take(MAX_LOOKED_AT) {
        let Ok(Some(entry)) = lake.read_backlog_entry(version).await?.parse() else {
            break;
        };
        for add in entry.adds {
            let is_last_to_check = !files.has_compacted || add.size <= MAX_COMPACTED_BYTES;
            if (is_first || is_last_to_check) && is_gone(lake, add.path).await? {
                return Ok(true);
            }
            if is_last_to_check {
                return Ok(false);
            }
            is_first = false;
        }
    }
    Ok(false)
}

async fn is_gone(lake: &Lake, path: String) -> Result<bool, CoreError> {
    let Ok(key) = lake.data_key(&path) else {
        return Ok(false);
    };
    Ok(lake.written_ms(&key).await?.is_none())
}
