//! Compaction: merges many small data files into one, with the same rows in the same order.
//! Consumers skip the merged file, since they get its rows from the original ones. The merged file
//! expires with its youngest row, so that no row is removed too early.
//!
//! Only files that a producer of ours wrote are merged, and only once there are enough for one
//! commit. So each row is rewritten once, and not in each round.
//!
//! A snapshot has the files without an origin first, by their times, and then the producers'
//! batches. Saved positions rely on that rule. So compaction takes the batches in the order of
//! their commits, leaves none out, and gives the results rising times. A batch that can't be merged
//! is added again as it is, with such a time and without its origin.
//!
//! A snapshot places another client's file among ours by its time. So no merged file has batches
//! from both before and after that time.
//!
//! A file over 4 MiB, a damaged file or another client's file isn't rewritten. The small files
//! before and after it are merged separately, to keep the order. For another client's file, the
//! clocks of that client, the producers and the store must agree.

use std::borrow::Cow;
use std::collections::BTreeMap;

use bytes::Bytes;
use futures::{StreamExt, stream};
use s3mq_seam::random;

use super::age::{written_ms, youngest_ms};
use super::change::MaintenanceProposal;
use super::commit_order;
use super::listing::Listing;
use super::plan::RoundPlan;
use crate::blocking::offload;
use crate::data::columns::{Layout, RowLayout};
use crate::data::parquet_file::{self, Encoded, Opened};
use crate::error::CoreError;
use crate::log::data_files::{name, read_stats};
use crate::log::entry::{CompactedFile, LiveFile, commit_of_compaction};
use crate::log::lake::Lake;
use crate::storage::MAX_SKEW_MS;
use crate::table::access::Access;
use crate::table::commit::Committer;
use crate::table::key_forms::is_data_file;
use crate::table::open::OpenedTable as Table;
use crate::table::reading::schema_for_reading;
use crate::table::schema::has_rows;

/// Larger files aren't merged.
const MAX_SMALL_BYTES: u64 = 4 << 20;
/// The most bytes that are merged into one file. It is held in memory.
const MAX_BYTES: u64 = 64 << 20;
const GETS_AT_ONCE: usize = 64;
/// The placeholder for a file's time, until `merge_stretch` has dated the file.
const UNDATED: i64 = 0;

/// Chooses the batches to merge, `files_at_once` at a time or fewer if they reach [`MAX_BYTES`].
pub(super) async fn plan_merges<'a>(
    lake: &Lake,
    version: u64,
    files: &[&'a LiveFile],
    files_at_once: usize,
) -> Result<Vec<Vec<&'a LiveFile>>, CoreError> {
    let batches: Vec<_> = files
        .iter()
        .copied()
        .filter(|file| file.origin.is_some())
        .collect();
    // Sorting takes requests, so it is skipped if there is nothing to merge.
    if groups(&batches, files_at_once).is_empty() {
        return Ok(Vec::new());
    }
    let batches = commit_order::sort(lake, version, batches).await?;
    Ok(groups(&batches, files_at_once)
        .into_iter()
        .map(Vec::from)
        .collect())
}

/// Carries out the merges of a plan, and returns how many files were merged.
pub(super) async fn compact(
    lake: &Lake,
    committer: &mut Committer,
    table: &Table,
    listing: Option<&Listing>,
    plan: &RoundPlan<'_>,
) -> Result<u64, CoreError> {
    let layout = if has_rows(&table.metadata) {
        let schema = schema_for_reading(&table.protocol, &table.metadata)
            .map_err(|reason| Access::Maintain.refused(lake, reason))?;
        RowLayout { schema, key: None }.into()
    } else {
        Layout::OURS
    };

    let files = &plan.kept;
    let compacted = files
        .iter()
        .filter(|file| file.origin.is_none() && is_data_file(&file.path));
    let latest_ms = compacted.map(|file| file.committed_ms).max().unwrap_or(0);
    let foreign = files
        .iter()
        .filter(|file| file.origin.is_none() && !is_data_file(&file.path));
    let mut compaction = Compaction {
        lake,
        committer,
        listing: listing.map(Cow::Borrowed),
        layout,
        latest_ms,
        foreign: foreign.map(|&file| (file.committed_ms, file)).collect(),
    };
    let mut merged = 0;
    for group in &plan.merges {
        merged += compaction.replace(group).await?;
    }
    Ok(merged)
}

pub(super) fn is_small(file: &LiveFile) -> bool {
    file.size <= MAX_SMALL_BYTES
}

/// Divides batches into groups, each of which is compacted by one commit.
///
/// A group ends when enough small batches have come together. It also ends after `files_at_once`
/// large batches, which limits the size of its entry. The batches after the last full set of small
/// ones are left for a later round.
fn groups<'b, 'f>(batches: &'b [&'f LiveFile], files_at_once: usize) -> Vec<&'b [&'f LiveFile]> {
    let mut groups = Vec::new();
    let mut ready_groups = 0;
    let mut first = 0;
    let mut small_files = 0;
    let mut small_bytes = 0;
    let mut large_files = 0;
    for (last, file) in batches.iter().enumerate() {
        if is_small(file) {
            small_files += 1;
            small_bytes += file.size;
        } else {
            large_files += 1;
        }
        let has_enough = small_files >= files_at_once || small_bytes + MAX_SMALL_BYTES > MAX_BYTES;
        if has_enough || large_files >= files_at_once {
            groups.push(&batches[first..=last]);
            first = last + 1;
            large_files = 0;
        }
        if has_enough {
            ready_groups = groups.len();
            small_files = 0;
            small_bytes = 0;
        }
    }
    groups.truncate(ready_groups);
    groups
}

struct Compaction<'a> {
    lake: &'a Lake,
    committer: &'a mut Committer,
    /// The round's listing of the data files, or else one that is made when it is first needed.
    listing: Option<Cow<'a, Listing>>,
    layout: Layout,
    /// The time of the last compacted file, in Unix milliseconds.
    latest_ms: i64,
    /// Other clients' files, by their times.
    foreign: BTreeMap<i64, &'a LiveFile>,
}

/// The result of fetching a batch.
enum FetchOutcome {
    Intact(Box<Opened>),
    /// A file that is too large to merge, with its statistics.
    Large(Option<String>),
    Damaged(String),
    Refused(CoreError),
}

impl FetchOutcome {
    fn is_unreadable(&self) -> bool {
        matches!(self, Self::Damaged(_) | Self::Refused(_))
    }
}

impl Compaction<'_> {
    /// Merges each run of small, intact batches, all in one commit. Returns how many batches were
    /// merged.
    async fn replace(&mut self, batches: &[&LiveFile]) -> Result<u64, CoreError> {
        let lake = self.lake;
        let fetches: Vec<_> = batches
            .iter()
            .map(|file| fetch(lake, file, &self.layout))
            .collect();
        let fetched: Vec<_> = stream::iter(fetches).buffered(GETS_AT_ONCE).collect().await;
        fail_if_many_refused(batches, &fetched)?;

        let mut fetched = fetched.into_iter();
        let mut added = Vec::new();
        let mut removed = Vec::new();
        for stretch in self.between_foreign_files(batches) {
            let fetched = fetched.by_ref().take(stretch.len()).collect();
            added.extend(self.merge_stretch(stretch, fetched, &mut removed).await?);
        }

        let commit_id = random::id();
        let entry = commit_of_compaction(commit_id, lake.store().now_ms(), &removed, &added);
        let mut change = MaintenanceProposal {
            lake,
            commit_id,
            entry: Bytes::from(entry),
        };
        self.committer.commit_proposal(&mut change).await?;
        Ok(removed.len() as u64)
    }

    /// Splits batches wherever a snapshot has another client's file between two of them.
    fn between_foreign_files<'b, 'f>(
        &self,
        batches: &'b [&'f LiveFile],
    ) -> Vec<&'b [&'f LiveFile]> {
        let mut stretches = Vec::new();
        let mut first = 0;
        let mut latest_ms = i64::MIN;
        for (index, [batch, next]) in batches.array_windows().enumerate() {
            latest_ms = latest_ms.max(batch.committed_ms);
            let next_foreign = self.foreign.range(latest_ms..).next();
            if next_foreign.is_some_and(|(foreign_ms, _)| *foreign_ms <= next.committed_ms) {
                stretches.push(&batches[first..=index]);
                first = index + 1;
            }
        }
        stretches.push(&batches[first..]);
        stretches
    }

    /// Returns the files that take the place of these batches, dated after the youngest of them.
    /// The batches that were merged are appended to `removed`.
    async fn merge_stretch<'f>(
        &mut self,
        batches: &[&'f LiveFile],
        fetched: Vec<FetchOutcome>,
        removed: &mut Vec<&'f LiveFile>,
    ) -> Result<Vec<CompactedFile>, CoreError> {
        let lake = self.lake;
        if self.listing.is_none() && fetched.iter().any(FetchOutcome::is_unreadable) {
            self.listing = Some(Cow::Owned(Listing::read(lake).await?));
        }
        let listing = self.listing.as_deref();
        let youngest_ms = youngest_fetched_ms(lake, listing, batches, &fetched).await?;
        let mut added = Vec::new();
        let mut run = Vec::new();
        for (&file, fetched) in batches.iter().zip(fetched) {
            let stats = match fetched {
                FetchOutcome::Intact(opened) => {
                    run.push((file, *opened));
                    continue;
                }
                FetchOutcome::Large(stats) => stats,
                FetchOutcome::Damaged(problem) => {
                    warn_unmerged(lake, file, &problem);
                    None
                }
                FetchOutcome::Refused(error) => {
                    warn_unmerged(lake, file, &error.to_string());
                    None
                }
            };
            added.extend(merge(lake, std::mem::take(&mut run), removed).await?);
            added.push(unchanged(file, stats));
        }
        added.extend(merge(lake, run, removed).await?);

        let first_ms = self
            .first_date_ms(batches, youngest_ms, added.len())
            .await?;
        for file in &mut added {
            self.latest_ms = first_ms.max(self.latest_ms + 1);
            file.dated_ms = self.latest_ms;
        }
        Ok(added)
    }

    /// The date for the first of `count` files that replace `batches`, which the store dates at
    /// `stored_ms`. In a copied table, that is the time of the copy, and would put the batches after
    /// another client's later file. The store then dates that file too late as well.
    async fn first_date_ms(
        &self,
        batches: &[&LiveFile],
        stored_ms: i64,
        count: usize,
    ) -> Result<i64, CoreError> {
        let committed_ms = batches
            .iter()
            .map(|file| file.committed_ms)
            .max()
            .unwrap_or(0);
        if let Some((&foreign_ms, foreign)) = self.foreign.range(committed_ms..).next()
            && foreign_ms <= stored_ms
            && written_ms(self.lake, foreign).await? > foreign_ms
        {
            return Ok(committed_ms.max(foreign_ms - count as i64));
        }
        Ok(stored_ms)
    }
}

/// Fails if the store has refused more than one of the small batches, and more than a twentieth.
///
/// A store may refuse a corrupt file for ever, which must not stop compaction. If it refuses many
/// files, the store itself is at fault, and a later round merges them.
fn fail_if_many_refused(batches: &[&LiveFile], fetched: &[FetchOutcome]) -> Result<(), CoreError> {
    let small_files = batches.iter().filter(|file| is_small(file)).count();
    let tolerated = (small_files / 20).max(1);
    let mut refusals = 0;
    for result in fetched {
        if let FetchOutcome::Refused(error) = result {
            refusals += 1;
            if refusals > tolerated {
                return Err(error.clone());
            }
        }
    }
    Ok(())
}

/// Like [`youngest_ms`], but goes by the listing for a file that couldn't be read. A guess with a
/// safety margin would date the merged files after other clients' later appends.
async fn youngest_fetched_ms(
    lake: &Lake,
    listing: Option<&Listing>,
    batches: &[&LiveFile],
    fetched: &[FetchOutcome],
) -> Result<i64, CoreError> {
    let mut served = Vec::new();
    let mut unread_ms = 0;
    for (&file, fetched) in batches.iter().zip(fetched) {
        let listed_ms = listing.and_then(|listing| listing.stored_ms(&file.path));
        let written_ms = match (fetched, listed_ms) {
            (FetchOutcome::Intact(_) | FetchOutcome::Large(_), _) => {
                served.push(file);
                continue;
            }
            (_, Some(listed_ms)) => listed_ms.max(file.committed_ms),
            // The listing agrees with the GETs that the file is lost, so it can't expire too early.
            (FetchOutcome::Damaged(_), None) => file.committed_ms,
            (FetchOutcome::Refused(_), None) => file.committed_ms + MAX_SKEW_MS,
        };
        unread_ms = unread_ms.max(written_ms);
    }
    Ok(youngest_ms(lake, &served).await?.max(unread_ms))
}

/// Returns what takes the place of a run of batches. If that is a new file, the batches are
/// appended to `removed`.
async fn merge<'a>(
    lake: &Lake,
    run: Vec<(&'a LiveFile, Opened)>,
    removed: &mut Vec<&'a LiveFile>,
) -> Result<Vec<CompactedFile>, CoreError> {
    if run.is_empty() {
        return Ok(Vec::new());
    }
    let (files, opened): (Vec<_>, Vec<_>) = run.into_iter().unzip();
    let bytes = files.iter().map(|file| file.size as usize).sum();
    let columns = lake.stats_columns();
    match offload(bytes, move || parquet_file::merge(opened, &columns)).await? {
        Ok(Encoded { body, stats }) => {
            let path = name(random::id());
            let size = body.content_length() as u64;
            lake.write_file(&path, body).await?;
            removed.extend(&files);
            Ok(vec![CompactedFile {
                is_new: true,
                path,
                size,
                dated_ms: UNDATED,
                rows: files.into_iter().map(rows).sum(),
                stats,
            }])
        }
        Err(problem) => {
            tracing::warn!(
                "{} data files of {} stay as they are: {problem}",
                files.len(),
                lake.describe()
            );
            Ok(files
                .into_iter()
                .map(|file| unchanged(file, None))
                .collect())
        }
    }
}

/// A batch that is added to the table again as it is.
fn unchanged(batch: &LiveFile, stats: Option<String>) -> CompactedFile {
    CompactedFile {
        is_new: false,
        path: batch.path.clone(),
        size: batch.size,
        dated_ms: UNDATED,
        rows: rows(batch),
        stats,
    }
}

fn rows(batch: &LiveFile) -> u64 {
    batch.origin.map_or(0, |origin| origin.rows)
}

fn warn_unmerged(lake: &Lake, file: &LiveFile, problem: &str) {
    tracing::warn!(
        "{} is not compacted: {problem}",
        lake.describe_key(&lake.prefix().join(&file.path))
    );
}

/// Fetches a small batch, or only the statistics of a large one.
async fn fetch(lake: &Lake, file: &LiveFile, layout: &Layout) -> FetchOutcome {
    if !is_small(file) {
        let stats = if layout.rows().is_some() {
            read_stats(lake, &file.path, file.size).await
        } else {
            None
        };
        return FetchOutcome::Large(stats.and_then(|stats| lake.stats_columns().restrict(&stats)));
    }
    match fetch_and_verify(lake, file, layout.clone()).await {
        Ok(fetched) => fetched,
        Err(error) => FetchOutcome::Refused(error),
    }
}

/// Fetches a file and reads all of it. Damage has to be found now, because in the merged file it
/// would have a valid checksum.
async fn fetch_and_verify(
    lake: &Lake,
    file: &LiveFile,
    layout: Layout,
) -> Result<FetchOutcome, CoreError> {
    let key = lake.prefix().join(&file.path);
    let rows = file.origin.map(|origin| origin.rows);
    let Some(body) = lake.read_file_twice(&key).await? else {
        return Ok(FetchOutcome::Damaged("it is no longer there".to_owned()));
    };

    let bytes = parquet_file::opening_bytes(&body);
    let verify = move || parquet_file::open(body, rows, &layout)?.with_readable_pages();
    match offload(bytes, verify).await? {
        Ok(opened) => Ok(FetchOutcome::Intact(Box::new(opened))),
        Err(error) => Ok(FetchOutcome::Damaged(error.to_string())),
    }
}
