//! Helpers for uncommitted data files: naming them, uploading old ones again, and reading their
//! statistics.

use std::time::Duration;

use s3mq_seam::random;
use uuid::Uuid;

use super::MIN_DELETED_FILE_RETENTION;
use super::entry::{ProducerEpoch, StoredFile};
use super::lake::Lake;
use crate::data::parquet_file::statistics_in;
use crate::error::CoreError;
use s3mq_clock::boottime_ns;

/// How much of a file's end is read for its statistics. This is enough for the footer of some
/// hundreds of columns.
const END_BYTES: u64 = 64 << 10;

/// The name of the data file in which the producer epoch `by` stores the batch that begins at
/// `first_seq`.
pub(crate) fn predictable_name(by: ProducerEpoch, first_seq: u64) -> String {
    // Multiplying by an odd factor gives each sequence number a name that begins differently, which
    // spreads the keys over S3's partitions.
    let scrambled_seq = first_seq.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let (high, low) = by.epoch.as_u64_pair();
    name(Uuid::from_u64_pair(high ^ scrambled_seq, low))
}

pub(crate) fn name(id: Uuid) -> String {
    format!("part-{id}.parquet")
}

/// Stores files again, under new names, if they have waited so long for their commit that retention
/// may delete them.
pub(crate) async fn store_again_if_old(
    lake: &Lake,
    files: &mut [StoredFile],
) -> Result<(), CoreError> {
    for file in files {
        let Some(upload) = &mut file.upload else {
            continue;
        };
        let age = Duration::from_nanos(boottime_ns() - upload.sent_ns);
        if age > MIN_DELETED_FILE_RETENTION / 2 {
            tracing::debug!(
                path = file.path,
                ?age,
                "storing an old uncommitted file again"
            );
            file.path = name(random::id());
            upload.sent_ns = boottime_ns();
            lake.write_file(&file.path, upload.body.clone()).await?;
        }
    }
    Ok(())
}

/// Drops the statistics of the columns that the table excludes.
pub(crate) fn restrict_stats(lake: &Lake, files: &mut [StoredFile]) {
    for file in files {
        if let Some(stats) = &file.stats {
            file.stats = lake.stats_columns().restrict(stats);
        }
    }
}

/// The statistics in the footer of a stored file, if they can be read.
pub(crate) async fn read_stats(lake: &Lake, path: &str, size: u64) -> Option<String> {
    let key = lake.prefix().join(path);
    let end = lake.read_end_of_file(&key, size, END_BYTES).await.ok()??;
    let stats = statistics_in(&end);
    if stats.is_some() || size <= END_BYTES {
        return stats;
    }

    // The footer of a table with very many columns is longer than `END_BYTES`.
    let longer_end = lake.read_end_of_file(&key, size, 64 * END_BYTES).await;
    statistics_in(&longer_end.ok()??)
}
