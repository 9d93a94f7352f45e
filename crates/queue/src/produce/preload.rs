//! Fills a table with many versions, so that it behaves like an old table. Each data file has one
//! message, and several versions are written at once.
//!
//! A preload must be the only writer of the table, and fails if it meets another. Consumers must
//! not follow the table meanwhile, since the versions appear out of order.

use std::collections::BTreeMap;
use std::num::NonZeroU16;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{StreamExt, TryStreamExt};
use s3mq_seam::random;
use tokio::task::JoinHandle;

use super::upload::{FileNaming, store_batch};
use crate::data::batch::Batch;
use crate::data::columns::OptionalColumn;
use crate::data::parquet_file::DataFormat;
use crate::error::CoreError;
use crate::log::announcement::After;
use crate::log::entry::{ProducerEpoch, commit_of_files};
use crate::log::lake::Lake;
use crate::table::checkpoint::{CheckpointAnswer, CheckpointOptions, make_checkpoint, next_due};
use crate::table::commit::Committer;
use crate::table::open_to_append::open_for_bytes;
use crate::table::ownership::IfForeign;
use s3mq_clock::Anchor;

/// How a table is filled.
#[derive(Clone, Debug)]
pub struct PreloadOptions {
    /// How many versions are added.
    pub versions: u64,
    /// The number of producers whose commits are imitated.
    pub producers: NonZeroU16,
    /// Whether each version has a file of each producer. Otherwise the producers take turns.
    pub group_commit: bool,
    /// The minimum number of versions between checkpoints. In a long log, the interval grows to a
    /// twentieth of the number of versions. The last version gets a checkpoint too, unless the
    /// preload ends early. Zero turns checkpoints off.
    pub checkpoint_interval: u64,
    /// The optional columns that a new table gets, and that an existing one must have.
    pub columns: Vec<OptionalColumn>,
    /// Whether to write to a table that s3mq didn't create.
    pub append_to_existing: bool,
    /// The clock for the commits' timestamps.
    pub anchor: Anchor,
}

/// The result of a preload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Preloaded {
    /// The last version that the preload committed.
    pub last_version: u64,
    /// How many checkpoints were made.
    pub checkpoints: u64,
}

/// How many versions are written at the same time, and how many requests a checkpoint sends
/// meanwhile.
const AT_ONCE: usize = 16;
/// Log entries are kept in memory for the next checkpoint until they have this many data files.
/// Each file takes less than a kilobyte. The checkpoint fetches the remaining entries.
const MAX_KNOWN_FILES: usize = 60_000;
/// Without checkpoints, versions are written in groups of this many, one group after the other.
const STRETCH: u64 = 1000;

/// Adds the versions that producers would commit.
pub(crate) async fn preload(
    lake: &Lake,
    options: PreloadOptions,
    mut message: impl FnMut() -> Option<Vec<u8>>,
    mut report: impl FnMut(u64),
) -> Result<Preloaded, CoreError> {
    let lake = &lake.without_hedging();
    let if_foreign = IfForeign::append_if(options.append_to_existing);
    let bound_lake = lake.bound_to_one_table();
    let opened = open_for_bytes(&bound_lake, &options.columns, if_foreign).await?;
    let epoch = |producer| ProducerEpoch {
        producer: i32::from(producer),
        epoch: random::id(),
    };
    let epochs: Vec<_> = (0..options.producers.get()).map(epoch).collect();
    let files_per_version = if options.group_commit {
        epochs.len()
    } else {
        1
    };
    // The versions cycle through these groups of producers. Each producer of a group adds one file.
    let turns: Vec<_> = epochs.chunks(files_per_version).collect();
    let before = opened.version;
    let last = before + options.versions;

    // At most one checkpoint runs at a time, while the following versions are written.
    let mut running = None;
    let mut checkpoints = 0;
    let mut done = before;
    while done < last {
        let next_checkpoint = next_due(done, options.checkpoint_interval);
        // Without checkpoints, the last version is a stretch of its own, so that it can vouch for
        // all others.
        let end_of_stretch = (done + STRETCH).min(last - 1).max(done + 1);
        let until = next_checkpoint.unwrap_or(end_of_stretch).min(last);
        let is_last_alone = done + 1 == last;
        let messages = (done + 1..=until).map_while(|version| Some((version, message()?)));
        let versions = futures::stream::iter(messages).map(|(version, message)| {
            let number = version - before - 1;
            let anchor = options.anchor.clone();
            let epochs = turns[number as usize % turns.len()];
            let seq = number / turns.len() as u64;
            let naming = if options.group_commit {
                FileNaming::Announced(After::new(&opened.metadata.id, version - 1))
            } else {
                FileNaming::Predictable
            };
            let committer = if is_last_alone {
                Committer::of_version(bound_lake.clone(), version)
                    .with_appends_since(opened.appends_since)
            } else {
                Committer::of_version(lake.clone(), version)
            };
            add_version(lake, committer, epochs, seq, message, anchor, naming)
        });
        let mut versions = versions.buffer_unordered(AT_ONCE);

        let mut added = done - before;
        let mut entries = BTreeMap::new();
        while let Some((version, entry)) = versions.try_next().await? {
            if entries.len() * files_per_version < MAX_KNOWN_FILES {
                entries.insert(version, entry);
            }
            added += 1;
            report(added);
        }
        done = before + added;
        if done < until {
            break;
        }
        if options.checkpoint_interval > 0 {
            checkpoints += wait_for_checkpoint(lake, running.take()).await?;
            running = Some(start_checkpoint(lake.clone(), &options, done, entries));
        }
    }
    checkpoints += wait_for_checkpoint(lake, running).await?;
    Ok(Preloaded {
        last_version: done,
        checkpoints,
    })
}

/// Makes the checkpoint of `version` in a task. `entries` are log entries that it needn't fetch.
fn start_checkpoint(
    lake: Lake,
    options: &PreloadOptions,
    version: u64,
    entries: BTreeMap<u64, Bytes>,
) -> JoinHandle<CheckpointAnswer> {
    let options = CheckpointOptions {
        entries,
        requests_at_once: AT_ONCE,
        append_to_existing: options.append_to_existing,
    };
    s3mq_seam::spawn(async move { make_checkpoint(&lake, version, options).await })
}

/// Commits a data file from each of `epochs`. Returns the version and its log entry.
fn add_version<'a>(
    lake: &'a Lake,
    mut committer: Committer,
    epochs: &'a [ProducerEpoch],
    seq: u64,
    message: Vec<u8>,
    anchor: Anchor,
    naming: FileNaming,
) -> BoxFuture<'a, Result<(u64, Bytes), CoreError>> {
    Box::pin(async move {
        let mut files = Vec::new();
        for &by in epochs {
            let batch: Batch = std::iter::once(&message).collect();
            let format = DataFormat::default();
            files.push(
                store_batch(lake.clone(), by, format, anchor.clone(), seq, batch, naming).await?,
            );
        }
        let commit_id = random::id();
        let entry = Bytes::from(commit_of_files(commit_id, anchor.now_us(), &files));
        let version = committer.tip() + 1;
        if committer.commit(entry.clone(), commit_id).await?.version == version {
            return Ok((version, entry));
        }
        Err(lake.cannot(
            "preload",
            format!("another writer committed version {version}; stop that writer"),
        ))
    })
}

/// Waits for the running checkpoint. Returns the number of checkpoints made: 1, or 0 if none was
/// running.
async fn wait_for_checkpoint(
    lake: &Lake,
    running: Option<JoinHandle<CheckpointAnswer>>,
) -> Result<u64, CoreError> {
    let Some(running) = running else { return Ok(0) };
    let (_, made) = running.await?;
    made.map_err(|error| lake.cannot("checkpoint", error.to_string()))?;
    Ok(1)
}
