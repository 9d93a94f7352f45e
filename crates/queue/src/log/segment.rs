//! Finds the files from which a long log is opened, by GETs in place of a listing
//! (`docs/decisions/0016`). If the queue is idle, the keys after its end are listed too.
//!
//! Nothing here fails, or calls anything missing. In any doubt the result is `None`, and the caller
//! lists the log.
//!
//! # Gaps
//!
//! If somebody deletes entries after the last checkpoint, a short log refuses to open. A log of
//! 10,000 or more entries is opened by GETs. A listing then confirms its end, unless the last entry
//! that the GETs found was written within the last 5 s. So opening can miss a gap in only two
//! cases:
//!
//! - The entry just before the gap is at most 5 s old, and the gap has 16 or more entries, with
//!   fewer after it. For that, somebody must delete entries within seconds of their commits, or be
//!   copying or restoring the log just then. A producer that opens in those seconds commits into
//!   the gap, and a consumer that is already past the gap misses those commits.
//! - The gap lies among the entries that opening skips. No further message is lost: producers go on
//!   at the true end of the log, and consumers report the gap when they reach it. The next
//!   checkpoint or round reports it too.
//!
//! Neither retention nor another client's log cleanup leaves such a gap, since both stop at a
//! checkpoint.

use futures::future::{try_join, try_join3};
use s3mq_seam::scaled;
use tokio::time::timeout;

use super::blocks::checkpoint_up_to;
use super::cleaned::noted_cut;
use super::entries::{ReadEntry, look_ahead, search};
use super::lake::Lake;
use super::{LONG_LOG, SHORTCUT_TIMEOUT};
use crate::error::CoreError;

/// How often the end of the log is searched for. A single search may stop early at a wrong 404.
const SEARCHES: u32 = 2;

/// How much older than it is an entry may seem. The store gives both its own time and the entry's
/// in whole seconds.
const TIME_PRECISION_MS: i64 = 2_000;

/// A queue counts as running for this long after a commit.
const RUNNING_MS: u64 = 5_000;

/// A version that no log has.
const UNREACHED_VERSION: u64 = 1 << 62;

/// A checkpoint in a single file, and the entries from its version on. Only some of these entries
/// were requested, so their reader may still meet a gap.
#[derive(Clone, Copy, Debug)]
pub(super) struct Segment {
    pub checkpoint: u64,
    pub checkpoint_bytes: u64,
    pub last_version: u64,
}

impl Segment {
    /// The segment that ends with `version`, or else with the latest version. `hint` is a version
    /// that probably has a checkpoint.
    pub(super) async fn find(lake: &Lake, hint: u64, version: Option<u64>) -> Option<Self> {
        if hint < scaled(LONG_LOG) || !answered(are_misses_cheap(lake)).await? {
            return None;
        }
        if !answered(is_long_queue(lake, hint)).await? {
            return None;
        }
        let checkpoint = match version {
            Some(version) => find_checkpoint(lake, hint, version).await?,
            None => hint,
        };
        let last_version = match version {
            Some(version) => version,
            None => {
                let end = answered(find_end(lake, checkpoint)).await??;
                confirm_end(lake, end).await?
            }
        };

        // This check comes last. A cleanup deletes the oldest files first. So if the checkpoint is
        // still there, the search can't have mistaken a cleaned version for a free one.
        let checkpoint_bytes = answered(size_unless_cleaned(lake, checkpoint)).await??;
        Some(Self {
            checkpoint,
            checkpoint_bytes,
            last_version,
        })
    }
}

/// The result of some requests; `None` if they fail or take long.
pub(super) async fn answered<T>(requests: impl Future<Output = Result<T, CoreError>>) -> Option<T> {
    timeout(SHORTCUT_TIMEOUT, requests).await.ok()?.ok()
}

/// Whether a 404 is believed without a listing. A search gets dozens of them.
async fn are_misses_cheap(lake: &Lake) -> Result<bool, CoreError> {
    if !lake.store().sends_no_such_key() {
        // The store may not have answered any request with a 404 yet.
        lake.poll_entry(UNREACHED_VERSION).await?;
    }
    Ok(lake.store().sends_no_such_key())
}

/// Whether the log has an entry of s3mq far before or after `version`, which must be at least
/// [`LONG_LOG`].
async fn is_long_queue(lake: &Lake, version: u64) -> Result<bool, CoreError> {
    let earlier = lake.read_backlog_entry(version - scaled(LONG_LOG));
    let later = lake.read_backlog_entry(version + scaled(LONG_LOG));
    let (earlier, later) = try_join(earlier, later).await?;
    Ok(is_by_s3mq(&earlier) || is_by_s3mq(&later))
}

fn is_by_s3mq(read: &ReadEntry) -> bool {
    matches!(read.parse(), Ok(Some(entry)) if entry.commit_id.is_some())
}

/// The version of a checkpoint from which `version` can be read.
async fn find_checkpoint(lake: &Lake, hint: u64, version: u64) -> Option<u64> {
    // Try `version` before the hint. If it already has a checkpoint, the caller must learn that, or
    // it might write the checkpoint again.
    for candidate in [version, hint] {
        let key = lake.checkpoint_key(candidate);
        if answered(lake.head(&key)).await?.is_some() {
            return Some(candidate);
        }
    }
    checkpoint_up_to(lake, version).await.ok()?
}

/// A version that was the latest at some moment during this call, given a version that exists.
async fn find_end(lake: &Lake, mut end: u64) -> Result<Option<u64>, CoreError> {
    let began_ms = lake.store().now_ms();
    for _ in 0..SEARCHES {
        let Some(found) = look_ahead(lake, end).await? else {
            return Ok(Some(end));
        };
        // The look ahead has found nothing at twice this distance.
        let distance = found.version - end;
        let unknown = found.version + 1..found.version + distance;
        end = search(lake, unknown, |read| read.bytes.is_none()).await? - 1;
    }

    // A busy log grows during every search. An older entry shows a gap or a wrong 404 instead.
    match look_ahead(lake, end).await? {
        None => Ok(Some(end)),
        Some(found) if found.written_ms >= began_ms - TIME_PRECISION_MS => Ok(Some(found.version)),
        Some(_) => Ok(None),
    }
}

/// The latest version, given the `end` that GETs have found; `None` if the log may go on after a
/// gap. A producer would commit into that gap, and consumers past it would miss those messages.
async fn confirm_end(lake: &Lake, mut end: u64) -> Option<u64> {
    if answered(was_just_written(lake, end)).await? {
        return Some(end);
    }
    // The listing has no timeout, since the caller's listing would take at least as long.
    let later_versions = lake.list_versions_of_any_file(end).await.ok()?;
    // Commits that came since the search follow `end` without a gap.
    for version in later_versions {
        if version > end + 1 {
            return None;
        }
        end = version;
    }
    Some(end)
}

/// Whether a version's entry is only seconds old, by the store's clock.
async fn was_just_written(lake: &Lake, version: u64) -> Result<bool, CoreError> {
    let read = lake.read_backlog_entry(version).await?;
    let store = lake.store();
    Ok(store.clock().is_some() && store.now_ms().abs_diff(read.written_ms) <= RUNNING_MS)
}

/// The size of a version's checkpoint; `None` if the checkpoint or the version's entry is missing,
/// or if retention is about to delete them.
async fn size_unless_cleaned(lake: &Lake, version: u64) -> Result<Option<u64>, CoreError> {
    let (checkpoint, entry, cut) = try_join3(
        lake.head(&lake.checkpoint_key(version)),
        lake.head(&lake.entry_key(version)),
        noted_cut(lake),
    )
    .await?;
    if entry.is_none() || cut.is_some_and(|cut| cut.version > version) {
        return Ok(None);
    }
    Ok(checkpoint.map(|checkpoint| checkpoint.size))
}
