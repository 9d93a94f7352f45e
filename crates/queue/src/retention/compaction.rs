//! Compaction: merges many small data files into one, with the same rows in the same order. Consumers skip the merged file,
//! since they get its rows from the original ones. It expires with its youngest row, so that no row is removed too early.
//!
//! Only files that a producer of ours wrote are merged, and only once there are enough for one commit. So each row is
//! rewritten once, and not in each round.

use bytes::Bytes;
use futures::{StreamExt, stream};

use super::age::youngest_ms;
use super::change::Change;
use crate::blocking::offload;
use crate::data::columns::{Layout, RowLayout};
use crate::data::parquet_file::{self, Encoded, Opened};
use crate::error::CoreError;
use crate::log::entry::{LiveFile, commit_of_compaction};
use crate::log::lake::Lake;
use crate::random;
use crate::table::access::Access;
use crate::table::commit::Committer;
use crate::table::open::Opened as Table;
use crate::table::reading::{has_rows, schema_for_reading};

/// Larger files aren't merged.
const MAX_SMALL_BYTES: u64 = 4 << 20;
/// The most bytes that are merged into one file. It is held in memory.
const MAX_BYTES: u64 = 64 << 20;
const GETS_AT_ONCE: usize = 64;

/// Merges small files, `files_at_once` at a time or fewer if they reach [`MAX_BYTES`]. Returns how many were merged.
pub(super) async fn compact(
    lake: &Lake,
    committer: &mut Committer,
    table: &Table,
    files: &[&LiveFile],
    files_at_once: usize,
) -> Result<u64, CoreError> {
    let layout = match has_rows(&table.metadata) {
        true => schema_for_reading(&table.protocol, &table.metadata)
            .map(|schema| RowLayout { schema, key: None }.into())
            .map_err(|reason| Access::Maintain.refused(lake, reason))?,
        false => Layout::OURS,
    };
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
        compacted += replace(lake, committer, &layout, &group).await?;
        (group, bytes) = (Vec::new(), 0);
    }
    Ok(compacted)
}

/// Replaces those of these files that are intact with one, and returns how many they were.
async fn replace<'a>(
    lake: &Lake,
    committer: &mut Committer,
    layout: &Layout,
    files: &[&'a LiveFile],
) -> Result<u64, CoreError> {
    let reads: Vec<_> = files.iter().map(|file| open(lake, file, layout.clone())).collect();
    let mut reads: Vec<_> = stream::iter(reads).buffered(GETS_AT_ONCE).collect().await;
    // A store may refuse one rotten file for ever. If it refuses all, the fault isn't theirs.
    if reads.iter().all(Result::is_err) {
        reads.pop().transpose()?;
    }
    let intact = |(file, read): (&&'a LiveFile, Result<Result<Opened, String>, CoreError>)| {
        let opened = read.unwrap_or_else(|error| Err(error.to_string())).inspect_err(|problem| {
            tracing::warn!(
                "{} is not compacted: {problem}",
                lake.describe_key(&lake.prefix().join(&file.path))
            );
        });
        Some((*file, opened.ok()?))
    };
    let (files, opened): (Vec<_>, Vec<_>) = files.iter().zip(reads).filter_map(intact).unzip();
    if files.is_empty() {
        return Ok(0);
    }
    let bytes: u64 = files.iter().map(|file| file.size).sum();
    let columns = lake.stats_columns();
    let Encoded { body, stats } = match offload(bytes as usize, move || parquet_file::merge(opened, &columns))
        .await?
    {
        Ok(merged) => merged,
        Err(problem) => {
            tracing::warn!("{} data files of {} stay as they are: {problem}", files.len(), lake.describe());
            return Ok(0);
        }
    };
    let merged = LiveFile {
        path: format!("part-{}.parquet", random::id()),
        size: body.len() as u64,
        committed_ms: youngest_ms(lake, &files).await?,
        origin: None,
    };
    lake.write_file(&merged.path, body).await?;
    let rows = files.iter().filter_map(|file| file.origin).map(|origin| origin.rows).sum();
    let commit_id = random::id();
    let entry = Bytes::from(commit_of_compaction(
        commit_id,
        lake.store().now_ms(),
        &files,
        &merged,
        rows,
        stats.as_deref(),
    ));
    committer.commit_proposal(&mut Change { lake, commit_id, entry }).await?;
    Ok(files.len() as u64)
}

/// Fetches a file. The inner error says that it is missing or damaged: in the merged file, its damage would have a valid
/// checksum.
async fn open(lake: &Lake, file: &LiveFile, layout: Layout) -> Result<Result<Opened, String>, CoreError> {
    let (key, rows) = (lake.prefix().join(&file.path), file.origin.map(|origin| origin.rows));
    let Some(body) = lake.read_file(&key).await? else { return Ok(Err("it is no longer there".to_owned())) };
    let bytes = parquet_file::opening_bytes(&body);
    offload(bytes, move || parquet_file::open(body, rows, &layout)?.with_readable_pages()).await
}
