//! Retention: removes old messages from the table, then from the log, then from the store. One
//! round does all of it and ends.
//!
//! A data file is deleted only once it has left the table and no remaining log entry adds it. So a
//! consumer, which follows the log, finds the data files of all remaining entries. A consumer that
//! is too slow meets versions that are gone, and its error names them.
//!
//! A lease keeps rounds apart, but the table's correctness depends on the log alone: a round gives
//! up a commit if another writer has removed files from the table meanwhile. A round may be
//! interrupted at any moment, and the next one continues.
//!
//! - Retention deletes only what s3mq made (`docs/decisions/0008`, `0011`), and doesn't run on a
//!   table that has deletion vectors.
//! - A round first finds out which data files are already deleted, so that its checkpoint can leave
//!   them out.
//! - On an old table, a round lists only the part of the log that has expired, and lists the data
//!   files once a day (`docs/decisions/0016`).
//! - A commit that expires messages has `s3mq.expired` in its `commitInfo`, so that consumers pass
//!   over it.
//! - `_s3mq/cleaned.json` names the deleted versions that held no messages, so that a consumer
//!   doesn't report them as lost. It also shows that retention cut the log, and not another client.
//!
//! Compaction must keep the order of messages. A saved position holds an index into a snapshot's
//! sorted list of files, so an existing sort rule must never change. A new rule needs a new variant
//! of `Order`, and each position records which variant it uses. To fit the existing rules,
//! compaction reads the commit order from the log, and gives the merged files timestamps that sort
//! in that order.
//!
//! - A file that can't be merged is added to the table again with such a timestamp.
//! - The statistics of a file that can't be read keep only its number of rows.
//! - Releases up to 0.1.4 passed over large files. These files sort after the files that those
//!   releases merged, and expire no earlier.

mod age;
mod append_only;
mod change;
mod commit_order;
mod compaction;
mod cutoffs;
mod listing;
mod log_cleanup;
mod plan;
pub(crate) mod preview;
mod rounds;
mod table_files;
mod vacuum;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use s3mq_seam::scaled;
use serde::{Deserialize, Serialize};
use serde_json::json;

use self::append_only::open_for_removal;
use self::change::{commit_nothing, expire};
use self::compaction::compact;
use self::cutoffs::Cutoffs;
pub use self::cutoffs::SubscriptionBehind;
use self::plan::{RoundPlan, Selection};
pub(crate) use self::rounds::RetentionTask;
use self::table_files::TableFiles;
use self::vacuum::Vacuum;
use crate::error::{CoreError, ErrorKind};
use crate::log::LONG_LOG;
use crate::log::damage::refuse_gap;
use crate::log::lake::Lake;
use crate::storage::Requests;
use crate::table::checkpoint::{
    CheckpointOptions, make_checkpoint, make_checkpoint_without, requests_for,
};
use crate::table::commit::Committer;
use crate::table::deletions::last_deletion;
use crate::table::last_checkpoint::last_checkpoint;
use crate::table::last_round::{LastRound, MaintenanceState};
use crate::table::maintenance_lease::{is_backup, take_for_round, when_free};
use crate::table::open::{OpenedTable, open};
use crate::table::ownership::{IfForeign, check_writable};

/// What is kept, and for how long.
#[derive(Clone, Debug)]
pub struct RetentionOptions {
    /// How long messages and log entries are kept.
    pub retention: Duration,
    /// How long a data file is kept after it has left the table, for readers of earlier versions. A
    /// data file that was never committed is kept for as long. Producers rely on
    /// [`Self::MIN_DELETED_FILE_RETENTION`]. If the table's `delta.deletedFileRetentionDuration` is
    /// shorter, that applies.
    pub deleted_file_retention: Duration,
    /// Whether to merge small data files of s3mq.
    pub compact: bool,
    /// The most data files that one commit removes. Compaction merges this many small files into
    /// one, as soon as there are as many.
    pub files_a_commit: usize,
    /// Whether to keep messages that a subscription hasn't acknowledged, however old they are.
    pub keep_unacknowledged: bool,
    /// Whether to remove the append-only property from a table that has it. Otherwise such a table
    /// is refused.
    pub clear_append_only: bool,
}

impl RetentionOptions {
    /// The number of files that a commit of `s3mq maintain` removes. Its entry has some 250 bytes
    /// for each file, and every consumer reads it.
    pub const FILES_A_COMMIT: usize = 1000;
    /// The shortest retention. Producers rely on it: they don't check again whether a log entry
    /// that they have just seen is still there.
    pub const MIN_RETENTION: Duration = crate::log::MIN_RETENTION;
    /// The shortest time for which a data file is kept after it has left the table. Producers rely
    /// on it to find their own files.
    pub const MIN_DELETED_FILE_RETENTION: Duration = crate::log::MIN_DELETED_FILE_RETENTION;

    /// A retention below this time needs a unit, since its number may be meant as hours or days.
    #[doc(hidden)]
    pub const MIN_WITHOUT_UNIT: Duration = Duration::from_secs(3_600);

    /// How often a round lists all data files of an old table.
    #[doc(hidden)]
    pub const LISTING_INTERVAL: Duration = vacuum::LISTING_INTERVAL;

    /// From this many versions on, a round avoids listings.
    #[doc(hidden)]
    pub const LONG_LOG: u64 = LONG_LOG;
}

/// What a round of retention did.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct Maintained {
    /// Data files that were removed from the table with their expired messages.
    pub expired_files: u64,
    /// Small data files that were merged into larger ones.
    pub compacted_files: u64,
    /// Files of the log that were deleted.
    pub deleted_log_files: u64,
    /// Data files that were deleted.
    pub deleted_data_files: u64,
    /// The requests that the round sent, retries included.
    pub requests: Requests,
    /// The subscriptions for which the round has kept messages beyond the retention.
    #[serde(skip)]
    pub held_back: Vec<SubscriptionBehind>,
}

/// Does one round of retention on a table that s3mq created. Waits for a running backup.
pub(crate) fn maintain<'a>(
    lake: &'a Lake,
    options: &'a RetentionOptions,
) -> BoxFuture<'a, Result<Maintained, CoreError>> {
    Box::pin(when_free(lake, || maintain_now(lake, options)))
}

/// Like [`maintain`], but fails with [`CoreError::LeaseHeld`] while a backup runs.
fn maintain_now<'a>(
    lake: &'a Lake,
    options: &'a RetentionOptions,
) -> BoxFuture<'a, Result<Maintained, CoreError>> {
    Box::pin(async move {
        let lake = &lake.bound_to_one_table();
        let opened = open(lake).await?;
        check_writable(lake, &opened.protocol, &opened.metadata, IfForeign::Refuse).await?;

        let Some(lease) = lake.store().unless_full(take_for_round(lake)).await else {
            return make_room_and_fail(lake, &opened, options).await;
        };
        let lease = match lease {
            Ok(lease) => lease,
            Err(CoreError::LeaseHeld { key, holder }) if is_backup(&holder) => {
                return Err(CoreError::LeaseHeld { key, holder });
            }
            Err(CoreError::LeaseHeld { holder, .. }) => {
                let problem = format!("{holder} is already maintaining it");
                return Err(lake.cannot("maintain", problem));
            }
            Err(error) => return Err(lake.cannot("maintain", error.to_string())),
        };

        let round = round(lake, opened.version, options);
        let outcome = tokio::select! {
            biased;
            outcome = lake.store().unless_full(round) => match outcome {
                Some(outcome) => outcome,
                None => make_room_and_fail(lake, &opened, options).await,
            },
            holder = lease.superseded() => {
                Err(lake.cannot("maintain", format!("{holder} has taken over")))
            }
        };
        match &outcome {
            Ok(finished) => lease.release_with(json!(finished.record)).await,
            // Dropping the lease releases it in the background, so the caller doesn't wait for the
            // same outage once more.
            Err(error) if error.kind() == ErrorKind::Unavailable => drop(lease),
            Err(_) => lease.release().await,
        }
        Ok(outcome?.maintained)
    })
}

struct FinishedRound {
    maintained: Maintained,
    record: LastRound,
}

/// Makes a checkpoint, expires and compacts files, and deletes old objects. The caller holds the
/// lease, and has seen the table at `known_version`.
async fn round(
    lake: &Lake,
    known_version: u64,
    options: &RetentionOptions,
) -> Result<FinishedRound, CoreError> {
    tracing::debug!(retention = ?options.retention, "a round of retention begins");
    let requests_before = lake.store().requests();
    let previous = MaintenanceState::read(lake).await?.last_round;
    // A listing comes first: it takes long, and a producer's checkpoint meanwhile would supersede
    // this round's.
    let grace = options.deleted_file_retention;
    let vacuum = Arc::new(Vacuum::begin(lake, known_version, grace).await?);
    // Read the clock before the table. Otherwise, after a freeze between the two, files that were
    // committed meanwhile would look old and unused.
    let now_ms = lake.store().now_ms();
    let opened = open_for_removal(lake, options.clear_append_only).await?;

    // Later rounds clean the log up to this checkpoint, and this round reads the table's files from
    // it.
    let checkpoint_version = last_checkpoint(lake).await?.unwrap_or(0);
    let entries = opened.version.saturating_sub(checkpoint_version);
    let requests_at_once = requests_for(entries);
    let checkpoint_options = CheckpointOptions {
        requests_at_once,
        ..CheckpointOptions::default()
    };
    let shared = vacuum.clone();
    let is_deleted = Box::new(move |path: &str, removal| shared.is_deleted(path, removal));
    let (mut checkpoint_requests, made) =
        make_checkpoint_without(lake, opened.version, checkpoint_options.clone(), is_deleted).await;
    made?;
    let checked_version = check_for_gaps(lake, previous, checkpoint_version, opened.version).await;
    let selection = Selection::new(options, now_ms);
    let (files, selected) = TableFiles::read(lake, opened.version, selection).await?;

    let cutoffs = Cutoffs::for_round(lake, &opened, options, now_ms).await?;
    let plan = RoundPlan::new(lake, opened.version, &selected.live, &cutoffs, options).await?;
    let mut committer = Committer::for_maintenance(lake, &opened);
    if options.compact || !plan.expired.is_empty() {
        committer.last_deletion = last_deletion(lake, 0, &opened).await?;
    }
    expire(
        lake,
        &mut committer,
        &plan.expired,
        cutoffs.messages_ms,
        options.files_a_commit,
    )
    .await?;
    let expired_files = plan.expired.len() as u64;
    let mut compacted_files = 0;
    if options.compact {
        let listing = vacuum.listing.as_ref();
        compacted_files = compact(lake, &mut committer, &opened, listing, &plan).await?;
    }

    if committer.tip() == opened.version {
        // `delete_old` goes by the same time, which is that of the commit's first attempt.
        let newest = lake.read_backlog_entry(opened.version).await?;
        let newest_ms = newest.earliest_ms();
        if newest.bytes.is_some() && vacuum.needs_newer_entry(lake, &files, newest_ms).await? {
            commit_nothing(lake, &mut committer).await?;
        }
    }

    // Without a new checkpoint, each query would replay the addition and the removal of every
    // merged file. A checkpoint is kept for as long as the log, so a few files among many aren't
    // worth one.
    let is_worth_a_checkpoint = compacted_files > selected.named_files / 20;
    // The lists of files may be large, so each is freed before the next step that needs memory.
    drop(plan);
    drop(selected);
    let deleted = delete_old(lake, &opened, files, &vacuum, now_ms, &cutoffs, previous).await?;
    drop(vacuum);
    checkpoint_requests.add(&deleted.checkpoint_requests);
    if is_worth_a_checkpoint {
        let (checkpoint, made) = make_checkpoint(lake, committer.tip(), checkpoint_options).await;
        made?;
        checkpoint_requests.add(&checkpoint);
    }
    let mut requests = lake.store().requests().since(&requests_before);
    requests.add(&checkpoint_requests);
    tracing::debug!(
        expired_files,
        compacted_files,
        deleted_log_files = deleted.log_files,
        deleted_data_files = deleted.data_files,
        "a round of retention is done"
    );
    let record = LastRound {
        ended_ms: lake.store().now_ms(),
        checked_version,
        retention_seconds: options.retention.as_secs(),
        kept_seconds: now_ms.abs_diff(cutoffs.log_ms) / 1_000,
        keeps_unacknowledged: options.keep_unacknowledged,
    };
    let maintained = Maintained {
        expired_files,
        compacted_files,
        deleted_log_files: deleted.log_files,
        deleted_data_files: deleted.data_files,
        requests,
        held_back: cutoffs.held_back(options),
    };
    Ok(FinishedRound { maintained, record })
}

/// Warns of a gap in versions that the producers' checkpoints cover. Those checkpoints are made
/// from cached entries, and opening skips appends, so only a slow consumer would meet the gap.
/// Returns the version up to which the log is checked, given that this round's checkpoint has read
/// the versions from `base_checkpoint` to `latest`.
async fn check_for_gaps(
    lake: &Lake,
    previous: Option<LastRound>,
    base_checkpoint: u64,
    latest: u64,
) -> u64 {
    // Without rounds, and in a short log, each checkpoint lists its own entries.
    let Some(previous) = previous else {
        return latest;
    };
    if base_checkpoint < scaled(LONG_LOG) {
        return latest;
    }

    let unchecked = previous.checked_version + 1..=base_checkpoint.min(latest);
    let Err(error) = refuse_gap(lake, unchecked).await else {
        return latest;
    };
    tracing::warn!("{}: {error}", lake.describe());
    match error {
        CoreError::Gap { .. } => latest,
        _ => previous.checked_version,
    }
}

/// How many objects were deleted.
#[derive(Default)]
struct DeletedCounts {
    log_files: u64,
    data_files: u64,
    /// The requests for checkpoints that had to be repaired first.
    checkpoint_requests: Requests,
}

/// Cleans the log and deletes unused data files, given the files that the table had at `known_ms`.
async fn delete_old(
    lake: &Lake,
    table: &OpenedTable,
    files: TableFiles,
    vacuum: &Arc<Vacuum>,
    known_ms: i64,
    cutoffs: &Cutoffs,
    previous: Option<LastRound>,
) -> Result<DeletedCounts, CoreError> {
    let cleaned = log_cleanup::clean(lake, table.version, cutoffs.log_ms, previous).await?;
    let mut data_files = 0;
    // A snapshot may have files that were merged since, and whose entries another client has cleaned.
    if let Some(oldest_ms) = cleaned.oldest_entry_ms
        && !cutoffs.keeps_all_files()
    {
        // In a copied table, an entry may be dated long after the files that it adds.
        let committed_ms =
            log_cleanup::first_commit_ms(lake, cleaned.versions.end..=table.version).await?;
        let before_ms = oldest_ms.min(known_ms).min(committed_ms);
        data_files = vacuum.delete_unused(lake, &files, before_ms).await?;
    }
    Ok(DeletedCounts {
        log_files: cleaned.deleted_files,
        data_files,
        checkpoint_requests: cleaned.checkpoint_requests,
    })
}

/// Takes the place of a round on a full store, where nothing can be committed. Deletes what the
/// last checkpoint shows to be unused, and then fails with an error that says so.
async fn make_room_and_fail<T>(
    lake: &Lake,
    table: &OpenedTable,
    options: &RetentionOptions,
) -> Result<T, CoreError> {
    let cutoffs = Cutoffs::for_round(lake, table, options, lake.store().now_ms()).await?;
    let mut deleted = DeletedCounts::default();
    if let Some(&version) = lake.list_checkpoints(None).await?.last()
        && let Some(known_ms) = lake.written_ms(&lake.entry_key(version)).await?
    {
        let vacuum = Arc::new(Vacuum::with_listing(lake, options.deleted_file_retention).await?);
        let (files, _) = TableFiles::read(lake, version, Selection::NONE_OF_OURS).await?;
        deleted = delete_old(lake, table, files, &vacuum, known_ms, &cutoffs, None).await?;
    }
    let problem = format!(
        "the store is full, and expiring messages takes a commit; \
         {} unused objects were deleted; run it again once there is room",
        deleted.log_files + deleted.data_files
    );
    Err(lake.cannot("maintain", problem))
}
