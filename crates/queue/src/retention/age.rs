//! The age of messages. The log has the time of their commit by the writer's clock, which may be
//! minutes behind the store's. So where that matters, a file counts as no older than the store
//! says.

use std::collections::BTreeMap;

use futures::{StreamExt, TryStreamExt, stream};

use crate::error::CoreError;
use crate::log::entry::LiveFile;
use crate::log::lake::Lake;
use crate::table::key_forms::is_data_file;

/// Checking the age of another client's file takes a request. So its time in the log is trusted if
/// it is this much older than the cutoff.
const AGE_MARGIN_MS: i64 = 4 * crate::storage::MAX_SKEW_MS;
/// Each run of `send` is a stream of its own, so a table may have many.
const HEADS_AT_ONCE: usize = 64;

/// Splits files, the oldest first, into those that are older than `before_ms` of the store's clock,
/// and the others.
pub(super) async fn split<'a>(
    lake: &Lake,
    files: &'a [LiveFile],
    before_ms: i64,
) -> Result<(Vec<&'a LiveFile>, Vec<&'a LiveFile>), CoreError> {
    let (old, young) = files.split_at(files.partition_point(|file| file.committed_ms < before_ms));
    let is_sure =
        |file: &&LiveFile| file.origin.is_none() && file.committed_ms < before_ms - AGE_MARGIN_MS;
    let (mut expired, unsure): (Vec<_>, Vec<_>) = old.iter().partition(is_sure);
    let mut kept: Vec<_> = young.iter().collect();

    let streams = streams(unsure);
    let searches: Vec<_> = streams
        .iter()
        .map(|files| count_older(lake, files, before_ms))
        .collect();
    let older: Vec<_> = stream::iter(searches)
        .buffered(HEADS_AT_ONCE)
        .try_collect()
        .await?;
    for (files, older) in streams.iter().zip(older) {
        expired.extend(&files[..older]);
        kept.extend(&files[older..]);
    }
    expired.sort_by_key(|file| file.committed_ms);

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
    Ok((expired, kept))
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
    Ok(times
        .into_iter()
        .chain(files.iter().map(|file| file.committed_ms))
        .max()
        .unwrap_or_default())
}

/// The files of each producer epoch in the order in which they were stored, and each other file
/// alone. None is empty.
pub(super) fn streams<'a>(files: impl IntoIterator<Item = &'a LiveFile>) -> Vec<Vec<&'a LiveFile>> {
    let mut streams = BTreeMap::<_, Vec<_>>::new();
    for file in files {
        streams
            .entry(file.origin.map(|origin| origin.by).ok_or(&file.path))
            .or_default()
            .push(file);
    }
    for files in streams.values_mut() {
        files.sort_by_key(|file| file.origin.map(|origin| origin.first_seq));
    }
    streams.into_values().collect()
}

async fn written_ms(lake: &Lake, file: &LiveFile) -> Result<i64, CoreError> {
    // Our compacted files and dead letters have the store's time in the log.
    let log_has_store_time = file.origin.is_none() && is_data_file(&file.path);
    let path = percent_encoding::percent_decode_str(&file.path).decode_utf8_lossy();
    match lake.data_key(&path) {
        // A file that only seems to be missing must not expire early, nor the files before it.
        Ok(key) if !log_has_store_time => Ok(lake
            .written_ms(&key)
            .await?
            .unwrap_or(file.committed_ms + AGE_MARGIN_MS / 4)),
        _ => Ok(file.committed_ms),
    }
}
