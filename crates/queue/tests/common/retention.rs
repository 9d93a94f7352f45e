//! Options and helpers for rounds of retention.

use std::time::Duration;

use object_store::ObjectStoreExt;
use object_store::path::Path;
use s3mq_queue::admin::RetentionOptions;

use super::TestStore;

pub const SECOND: Duration = Duration::from_secs(1);

/// A round that expires messages after a second, and deletes their files a second later.
pub fn a_second() -> RetentionOptions {
    RetentionOptions {
        retention: SECOND,
        deleted_file_retention: SECOND,
        compact: false,
        files_a_commit: 3,
        keep_unacknowledged: false,
        clear_append_only: false,
    }
}

/// Deletes the lease of a killed round, which would otherwise take half a minute to run out.
pub async fn free_the_lease(store: &TestStore, table: &str) {
    let lease = Path::from(format!("{table}/_s3mq/maintainer.json"));
    let _ = store.store.objects().delete(&lease).await;
}

/// A round that compacts files and expires nothing.
pub fn compaction(files_a_commit: usize) -> RetentionOptions {
    let hour = 3_600 * SECOND;
    RetentionOptions {
        retention: hour,
        deleted_file_retention: hour,
        compact: true,
        files_a_commit,
        ..a_second()
    }
}
