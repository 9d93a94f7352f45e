//! Determines the age of messages. The log records commit times by the writer's clock, which may be
//! minutes behind the store's clock. So before a file near the cutoff expires, its modification
//! time on the store is checked too.
//!
//! A data file's age counts from the first attempt to commit it. If the commit had to wait for
//! other writers, the file leaves the table that much sooner, so queries and snapshots no longer
//! see it. Consumers that follow the log still get its messages for the whole retention, because a
//! log entry's age counts from when it was written.

use std::collections::{BTreeMap, HashSet};

use futures::{StreamExt, TryStreamExt, stream};

use crate::error::CoreError;
use crate::log::entry::{LiveFile, ProducerEpoch};
use crate::log::lake::Lake;
use crate::storage::MAX_SKEW_MS;
use crate::table::key_forms::is_data_file;

/// Another client's file expires without a check if its time in the log is this much older than the
/// cutoff. This saves one request for each file.
const AGE_MARGIN_MS: i64 = 4 * MAX_SKEW_MS;
/// How many producer streams are checked concurrently. A table may have many streams, since each
/// run of `send` starts a new one.
const HEADS_AT_ONCE: usize = 64;

/// A table's files, divided by their age.
pub(super) struct ByAge<'a> {
    /// The expired files, the oldest first.
    pub expired: Vec<&'a LiveFile>,
    pub kept: Vec<&'a LiveFile>,
}

/// Finds the files that are older than `before_ms` of the store's clock. `files` must be sorted,
/// the oldest first.
pub(super) async fn split<'a>(
    lake: &Lake,
    files: &'a [LiveFile],
    before_ms: i64,
) -> Result<ByAge<'a>, CoreError> {
    let old_count = files.partition_point(|file| file.committed_ms < before_ms);
    let (old, young) = files.split_at(old_count);
    let mut kept: Vec<_> = young.iter().collect();
    let mut expired = Vec::new();
    let mut to_check = Vec::new();
    for file in old {
        if file.origin.is_none() && file.committed_ms < before_ms - AGE_MARGIN_MS {
            expired.push(file);
        } else {
            to_check.push(file);
        }
    }

    let streams = streams(to_check);
    let searches: Vec<_> = streams
        .iter()
        .map(|files| count_older(lake, files, before_ms))
        .collect();
    let expired_counts: Vec<_> = stream::iter(searches)
        .buffered(HEADS_AT_ONCE)
        .try_collect()
        .await?;
    for (files, count) in streams.iter().zip(expired_counts) {
        expired.extend(&files[..count]);
        kept.extend(&files[count..]);
    }
    expired.sort_by_key(|file| file.committed_ms);
    keep_backdated(&mut expired, &mut kept);

    warn_of_foreign_files(lake, &kept);
    Ok(ByAge { expired, kept })
}

/// Compaction's `first_date_ms` may date files a millisecond apart just before another client's file,
/// to keep their order. Such a date may be too early, so they stay as long as that file.
fn keep_backdated<'a>(expired: &mut Vec<&'a LiveFile>, kept: &mut Vec<&'a LiveFile>) {
    let foreign = kept.iter().filter(|file| !is_data_file(&file.path));
    let mut kept_ms: HashSet<_> = foreign.map(|file| file.committed_ms).collect();
    for index in (0..expired.len()).rev() {
        let file = expired[index];
        let is_compacted = file.origin.is_none() && is_data_file(&file.path);
        if is_compacted && kept_ms.contains(&(file.committed_ms + 1)) {
            kept_ms.insert(file.committed_ms);
            kept.push(expired.remove(index));
        }
    }
}

fn warn_of_foreign_files(lake: &Lake, kept: &[&LiveFile]) {
    let of_others = kept.iter().filter(|file| !is_data_file(&file.path)).count();
    if of_others > 0 {
        tracing::warn!(
            "{of_others} data files of {} are another client's, and their age counts from \
             when it wrote them: after its OPTIMIZE or DELETE, messages stay for longer than \
             the retention, and only its VACUUM deletes these files; to merge files, \
             let s3mq compact the table instead",
            lake.describe()
        );
    }
}

/// How many files of a stream were written before `before_ms`.
async fn count_older(lake: &Lake, files: &[&LiveFile], before_ms: i64) -> Result<usize, CoreError> {
    // A binary search that begins with the youngest file, which usually decides the result.
    let mut low = 0;
    let mut high = files.len();
    let mut next = files.len() - 1;
    while low < high {
        if written_ms(lake, files[next]).await? < before_ms {
            low = next + 1;
        } else {
            high = next;
        }
        next = usize::midpoint(low, high);
    }
    Ok(low)
}

/// When the youngest of these files was written, in Unix milliseconds.
pub(super) async fn youngest_ms(lake: &Lake, files: &[&LiveFile]) -> Result<i64, CoreError> {
    let streams = streams(files.iter().copied());
    let times: Vec<_> = streams
        .iter()
        .map(|files| written_ms(lake, files[files.len() - 1]))
        .collect();
    let times: Vec<_> = stream::iter(times)
        .buffered(HEADS_AT_ONCE)
        .try_collect()
        .await?;
    let times_in_log = files.iter().map(|file| file.committed_ms);
    let youngest_ms = times.into_iter().chain(times_in_log).max();
    Ok(youngest_ms.unwrap_or_default())
}

/// The key by which files are grouped into streams.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum StreamId<'a> {
    Epoch(ProducerEpoch),
    SingleFile(&'a str),
}

/// Groups files into streams. A stream has the files of one producer epoch, in the order in which
/// they were stored. A file without an origin is a stream by itself. No stream is empty.
pub(super) fn streams<'a>(files: impl IntoIterator<Item = &'a LiveFile>) -> Vec<Vec<&'a LiveFile>> {
    let mut streams = BTreeMap::<_, Vec<_>>::new();
    for file in files {
        let id = match file.origin {
            Some(origin) => StreamId::Epoch(origin.by),
            None => StreamId::SingleFile(&file.path),
        };
        streams.entry(id).or_default().push(file);
    }
    for files in streams.values_mut() {
        files.sort_by_key(|file| file.origin.map(|origin| origin.first_seq));
    }
    streams.into_values().collect()
}

/// When a file was written, by the store's clock if that can be found out.
pub(super) async fn written_ms(lake: &Lake, file: &LiveFile) -> Result<i64, CoreError> {
    // For our compacted files and dead letters, the time in the log is already from the store's
    // clock, so no request is needed.
    if file.origin.is_none() && is_data_file(&file.path) {
        return Ok(file.committed_ms);
    }
    let path = percent_encoding::percent_decode_str(&file.path).decode_utf8_lossy();
    let Ok(key) = lake.data_key(&path) else {
        return Ok(file.committed_ms);
    };

    // A 404 may be wrong, and must not make this file or the files before it expire early. So a
    // missing file counts as written as late as the skew of the clocks allows.
    let stored_ms = lake.written_ms(&key).await?;
    Ok(stored_ms.unwrap_or(file.committed_ms + MAX_SKEW_MS))
}
