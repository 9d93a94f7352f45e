//! Compaction: merges many small data files into one, with the same rows in the same order. Consumers skip the merged file,
//! since they get its rows from the original ones. It expires with its youngest row, so that no row is removed too early.
//!
//! Only files that a producer of ours wrote are merged, and only once there are enough for one commit. So each row is
//! rewritten once, and not in each round.

use bytes::Bytes;
use futures::{StreamExt, stream};

use super::age::youngest_ms;
use super::change::Change;
use crate::blocking::off_the_runtime;
use crate::data::columns::OptionalColumn;
use crate::data::parquet_file::Merger;
use crate::error::QueueError;
use crate::log::entry::{LiveFile, commit_of_compaction};
use crate::log::lake::Lake;
use crate::random;
use crate::table::commit::Committer;

/// Larger files aren't merged.
const MAX_SMALL_BYTES: u64 = 4 << 20;
/// The most bytes that are merged into one file. It is held in memory.
const MAX_BYTES: u64 = 64 << 20;
const GETS_AT_ONCE: usize = 64;

/// Merges small files of a table with these optional columns: `files_at_once` at a time, or fewer if they reach
/// [`MAX_BYTES`]. Returns how many files were merged.
pub(super) async fn compact(
    lake: &Lake,
    committer: &mut Committer,
    columns: &[OptionalColumn],
    files: &[&LiveFile],
    files_at_once: usize,
) -> Result<u64, QueueError> {
    let mut small: Vec<_> =
        files.iter().copied().filter(|file| file.origin.is_some() && file.size <= MAX_SMALL_BYTES).collect();
    small.sort_by_key(|file| file.committed_ms);
    let (mut compacted, mut group, mut bytes) = (0, Vec::new(), 0);
    for file in small {
        group.push(file);
        bytes += file.size;
        if group.len() < files_at_once && bytes + MAX_SMALL_BYTES <= MAX_BYTES {
            continue;
        }
        // In the order of each producer's messages, and not by time: the commit times of a producer's files may come from
        // the clocks of different hosts.
        group.sort_by_key(|file: &&LiveFile| file.origin.map(|origin| (origin.by, origin.first_seq)));
        match merge(lake, columns, &group).await? {
            Ok((merged, rows)) => {
                let commit_id = random::id();
                let entry = Bytes::from(commit_of_compaction(
                    commit_id,
                    lake.store().now_ms(),
                    &group,
                    &merged,
                    rows,
                ));
                committer.commit_proposal(&mut Change { lake, commit_id, entry }).await?;
                compacted += group.len() as u64;
            }
            Err(problem) => {
                tracing::warn!(
                    "{} data files of {} stay as they are: {problem}",
                    group.len(),
                    lake.describe()
                );
            }
        }
        (group, bytes) = (Vec::new(), 0);
    }
    Ok(compacted)
}

/// Stores the rows of these files as one file, and returns it with the number of rows. The inner error says what is wrong
/// with one of the files.
async fn merge(
    lake: &Lake,
    columns: &[OptionalColumn],
    files: &[&LiveFile],
) -> Result<Result<(LiveFile, u64), String>, QueueError> {
    let reads = files.iter().map(|file| {
        let (lake, key) = (lake.clone(), lake.prefix().join(&file.path));
        async move { lake.read_file(&key).await }
    });
    let mut bodies = stream::iter(reads.collect::<Vec<_>>()).buffered(GETS_AT_ONCE);
    let (mut merger, mut rows) = match Merger::new(columns) {
        Ok(merger) => (merger, 0),
        Err(problem) => return Ok(Err(problem)),
    };
    for file in files {
        let body = bodies.next().await.transpose()?.flatten();
        let Some(body) = body else { return Ok(Err(format!("{} is no longer there", file.path))) };
        let rows_of_file = file.origin.map_or(0, |origin| origin.rows);
        let add = move || (merger.add(body, rows_of_file), merger);
        let added;
        (added, merger) = off_the_runtime(file.size as usize, add).await?;
        if let Err(problem) = added {
            return Ok(Err(format!("{}: {problem}", file.path)));
        }
        rows += rows_of_file;
    }
    let body = match merger.finish() {
        Ok(body) => body,
        Err(problem) => return Ok(Err(problem)),
    };
    let merged = LiveFile {
        path: format!("part-{}.parquet", random::id()),
        size: body.len() as u64,
        committed_ms: youngest_ms(lake, files).await?,
        origin: None,
    };
    lake.write_file(&merged.path, body).await?;
    Ok(Ok((merged, rows)))
}
