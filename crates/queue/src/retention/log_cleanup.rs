//! Deletes old files of the log (Delta protocol, "Metadata Cleanup").
//!
//! The log is cut at the newest intact checkpoint whose entry is old enough, and the files before
//! that checkpoint are deleted, the oldest first. The remaining log begins with an entry that has a
//! checkpoint, so the table can be opened at every remaining version, even after an interrupted
//! cleanup.
//!
//! The files to delete are listed, although the names of entries are known. Nothing else finds the
//! checkpoints of all writers, and none may stay behind: a writer goes by the oldest checkpoint to
//! tell whether it has committed into the cleaned part of the log (`table::commit::late`).

use std::collections::BTreeSet;
use std::ops::{Range, RangeInclusive};

use futures::{StreamExt, stream};
use object_store::ObjectMeta;
use object_store::path::Path;
use s3mq_seam::scaled;

use crate::error::CoreError;
use crate::log::LONG_LOG;
use crate::log::blocks::{list_from_beginning, list_range};
use crate::log::cleaned::note_before;
use crate::log::damage::is_checkpoint_damaged;
use crate::log::file_names::{checkpoint_name, version_of_entry, version_of_log_file};
use crate::log::lake::Lake;
use crate::storage::Requests;
use crate::table::checkpoint::{CheckpointOptions, make_checkpoint, requests_for};
use crate::table::last_round::LastRound;
use crate::table::objects::{KEYS_PER_DELETE, delete};

/// The most consecutive entries that a listing is assumed to have left out. A longer gap is a real
/// gap in the log, such as the one after a late entry.
const MAX_UNLISTED: u64 = 1_000;

/// To bound the memory, the log is cut before the listing ends once this many files have expired.
const MAX_PENDING_FILES: usize = 100_000;

/// The result of cleaning a log.
#[derive(Default)]
pub(super) struct CleanedLog {
    pub deleted_files: u64,
    /// The versions that were cut off. The log now begins at the end of this range.
    pub versions: Range<u64>,
    /// When the oldest remaining entry was written, in Unix milliseconds, if that is known.
    pub oldest_entry_ms: Option<i64>,
    /// The requests for repairing checkpoints, which have connections of their own.
    pub checkpoint_requests: Requests,
}

impl CleanedLog {
    fn uncut(oldest: u64) -> Self {
        Self {
            versions: oldest..oldest,
            ..Self::default()
        }
    }
}

/// Deletes the files of the log that were written before `before_ms`, in Unix milliseconds, up to
/// the newest checkpoint among them. `latest` is the table's version.
pub(super) async fn clean(
    lake: &Lake,
    latest: u64,
    before_ms: i64,
    previous: Option<LastRound>,
) -> Result<CleanedLog, CoreError> {
    lake.store()
        .again_if_unsorted(|| clean_once(lake, latest, before_ms, previous, Mode::Delete))
        .await
}

/// The versions that [`clean`] would delete, once the round has made its checkpoint of `latest`.
/// It assumes that the round can repair any damaged checkpoint.
pub(super) async fn preview(
    lake: &Lake,
    latest: u64,
    before_ms: i64,
) -> Result<Range<u64>, CoreError> {
    let scan = || clean_once(lake, latest, before_ms, None, Mode::Preview);
    Ok(lake.store().again_if_unsorted(scan).await?.versions)
}

#[derive(Clone, Copy, PartialEq)]
enum Mode {
    Delete,
    Preview,
}

/// The result for a log whose second entry is too young for a cut; `None` for any other log.
async fn if_too_young(
    lake: &Lake,
    oldest: u64,
    before_ms: i64,
) -> Result<Option<CleanedLog>, CoreError> {
    let second_ms = lake.written_ms(&lake.entry_key(oldest + 1)).await?;
    if second_ms.is_none_or(|written_ms| written_ms < before_ms) {
        return Ok(None);
    }
    let mut cleaned = CleanedLog::uncut(oldest);
    // A first entry without a checkpoint may be a late one, which is younger than the rest.
    if lake.head(&lake.checkpoint_key(oldest)).await?.is_some() {
        cleaned.oldest_entry_ms = lake.written_ms(&lake.entry_key(oldest)).await?;
    }
    Ok(Some(cleaned))
}

/// Whether to leave the cleaned part of the log unlisted. In a versioned bucket, that part has a
/// delete marker for each entry, which a listing must pass. So only the first round of each day
/// looks there for the files of frozen writers.
async fn avoids_delete_markers(
    lake: &Lake,
    oldest: u64,
    previous: Option<LastRound>,
) -> Result<bool, CoreError> {
    const DAY_MS: i64 = 86_400_000;
    let store = lake.store();
    let had_round_today =
        previous.is_some_and(|round| round.ended_ms / DAY_MS == store.now_ms() / DAY_MS);
    if oldest == 0 || !had_round_today || !store.lists_from_an_offset() {
        return Ok(false);
    }
    let entry = lake.head(&lake.entry_key(oldest)).await?;
    Ok(entry.is_some_and(|entry| entry.version.is_some()))
}

async fn clean_once(
    lake: &Lake,
    latest: u64,
    before_ms: i64,
    previous: Option<LastRound>,
    mode: Mode,
) -> Result<CleanedLog, CoreError> {
    let Some(oldest) = lake.oldest_version().await? else {
        return Ok(CleanedLog::default());
    };
    if latest.saturating_sub(oldest) >= scaled(LONG_LOG)
        && let Some(cleaned) = if_too_young(lake, oldest, before_ms).await?
    {
        return Ok(cleaned);
    }

    let mut listing = if avoids_delete_markers(lake, oldest, previous).await? {
        list_range(lake, oldest..=latest)
    } else {
        let listing = list_from_beginning(lake, oldest..=latest).await;
        listing.map_err(|error| lake.failed_log_list(&error))?
    };
    let mut cleanup = ExpiredLog {
        result: CleanedLog::uncut(oldest),
        ..ExpiredLog::default()
    };
    let mut checkpoint = None;
    let mut expected_version = oldest;
    let mut has_seen_young_entry = false;
    while let Some(object) = listing.next().await {
        let object = object.map_err(|error| lake.failed_log_list(&error))?;
        let path = lake.relative(&object.location);
        let name = path.strip_prefix("_delta_log/").unwrap_or_default();
        let Some(version) = version_of_log_file(name) else {
            continue;
        };
        if name == checkpoint_name(version) {
            checkpoint = Some(version);
        } else if version_of_entry(name).is_some() {
            if mode == Mode::Preview && version == latest {
                checkpoint = Some(version);
            }
            let written_ms = object.last_modified.timestamp_millis();
            let oldest_ms = &mut cleanup.result.oldest_entry_ms;
            if version <= oldest {
                oldest_ms.get_or_insert(written_ms);
            }
            // The entry of a writer that was frozen may lie before the checkpoint with which the
            // log begins, and be younger than the rest.
            *oldest_ms = oldest_ms.map(|oldest_ms| oldest_ms.min(written_ms));
            has_seen_young_entry |= written_ms >= before_ms;
            if has_seen_young_entry {
                if checkpoint.is_some() {
                    break;
                }
                continue;
            }

            // Entries that the listing lacks are deleted too. Otherwise they would stay, with a gap
            // after them.
            let unlisted = expected_version.max(version.saturating_sub(MAX_UNLISTED))..version;
            cleanup
                .files
                .extend(unlisted.map(|version| (version, lake.entry_key(version))));
            expected_version = version + 1;
            // A checkpoint is listed before the entry of its version.
            if checkpoint == Some(version) {
                cleanup.possible_cuts.push((version, object.clone()));
                if cleanup.files.len() >= MAX_PENDING_FILES {
                    cleanup.cut(lake, mode).await?;
                }
            }
        }
        cleanup.files.insert((version, object.location));
    }
    cleanup.cut(lake, mode).await?;
    Ok(cleanup.result)
}

/// The expired part of a log, as far as it is listed.
#[derive(Default)]
struct ExpiredLog {
    /// The files that aren't deleted yet, with the version at the start of their names.
    files: BTreeSet<(u64, Path)>,
    /// The versions that have a checkpoint, with their entries.
    possible_cuts: Vec<(u64, ObjectMeta)>,
    result: CleanedLog,
}

impl ExpiredLog {
    /// Deletes the files before the newest intact checkpoint.
    async fn cut(&mut self, lake: &Lake, mode: Mode) -> Result<(), CoreError> {
        for (version, entry) in std::mem::take(&mut self.possible_cuts).into_iter().rev() {
            if mode == Mode::Preview {
                self.files.clear();
                self.result.versions.end = version;
                break;
            }
            if version > self.result.versions.end && !self.check_or_repair(lake, version).await? {
                continue;
            }
            // If the store has no room for the note, the log is cleaned without it.
            let note = note_before(lake, self.result.versions.end, version);
            lake.store().unless_full(note).await.transpose()?;

            let old_keys = take_keys_before(&mut self.files, version);
            self.result.deleted_files += delete_before(lake, &entry, old_keys).await?;
            self.result.oldest_entry_ms = Some(entry.last_modified.timestamp_millis());
            self.result.versions.end = version;
            break;
        }
        Ok(())
    }

    /// Returns whether the checkpoint of `version` is intact, after writing it again if it was
    /// damaged. In an idle queue, the next checkpoint may be a whole retention younger.
    async fn check_or_repair(&mut self, lake: &Lake, version: u64) -> Result<bool, CoreError> {
        if !is_checkpoint_damaged(lake, version).await? {
            return Ok(true);
        }
        let options = CheckpointOptions {
            requests_at_once: requests_for(version - self.result.versions.end),
            ..CheckpointOptions::default()
        };
        let (requests, made) = make_checkpoint(lake, version, options).await;
        self.result.checkpoint_requests.add(&requests);
        if let Err(error) = made {
            let place = lake.describe();
            tracing::warn!(
                "{place}: the checkpoint of version {version} is damaged, so expired data stays \
                 until the next one has expired: {error}"
            );
            return Ok(false);
        }
        Ok(!is_checkpoint_damaged(lake, version).await?)
    }
}

/// Deletes these files in order, for as long as the log has the entry `kept` that was listed after
/// them. While this process is suspended, another table with the same keys may replace the table.
async fn delete_before(lake: &Lake, kept: &ObjectMeta, keys: Vec<Path>) -> Result<u64, CoreError> {
    for keys in keys.chunks(KEYS_PER_DELETE) {
        let current = lake.head(&kept.location).await?;
        if !current.is_some_and(|current| is_same_object(kept, &current)) {
            let problem = "its log was deleted meanwhile; run it again";
            return Err(lake.cannot("maintain", problem.to_owned()));
        }
        delete(lake, stream::iter(keys.to_vec()).map(Ok).boxed()).await?;
    }
    Ok(keys.len() as u64)
}

/// Whether an object hasn't been written again since it was listed. A second of difference is
/// allowed, because a HEAD gives the time only in whole seconds.
fn is_same_object(listed: &ObjectMeta, current: &ObjectMeta) -> bool {
    current.last_modified.timestamp() <= listed.last_modified.timestamp() + 1
}

/// Removes the files of the versions before `version` from `files`, and returns their keys.
fn take_keys_before(files: &mut BTreeSet<(u64, Path)>, version: u64) -> Vec<Path> {
    let kept = files.split_off(&(version, Path::default()));
    let old = std::mem::replace(files, kept);
    old.into_iter().map(|(_, key)| key).collect()
}

/// The time of the first commit among these `versions`. Other clients' entries without a time are
/// passed over. The result is 0 if an entry can't be read, and `i64::MAX` if all are passed over.
pub(super) async fn first_commit_ms(
    lake: &Lake,
    versions: RangeInclusive<u64>,
) -> Result<i64, CoreError> {
    for version in versions {
        let read = lake.read_backlog_entry(version).await?;
        let Ok(Some(entry)) = read.parse() else {
            return Ok(0);
        };
        if entry.commit_id.is_some() || entry.committed_ms.is_some() {
            return Ok(read.earliest_ms());
        }
    }
    Ok(i64::MAX)
}
