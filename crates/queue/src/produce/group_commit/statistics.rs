//! The statistics of others' files, which are too long for a key. The leader reads them from the files' footers.

use std::time::Duration;

use futures::{StreamExt, stream};
use tokio::time::timeout;

use crate::data::parquet_file::statistics_in;
use crate::log::entry::StoredFile;
use crate::log::lake::Lake;

/// How much of a file is read. It holds the footer of some hundreds of columns.
const END_BYTES: u64 = 64 << 10;
const GETS_AT_ONCE: usize = 64;
/// How long a commit waits for them.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Fills in the statistics of these files. One that gets none is committed all the same: then no query skips it.
pub(super) async fn fetch(lake: &Lake, files: &mut [StoredFile]) {
    let gets: Vec<_> = files.iter_mut().map(|file| fetch_one(lake, file)).collect();
    let _ = timeout(TIMEOUT, stream::iter(gets).buffer_unordered(GETS_AT_ONCE).count()).await;
}

async fn fetch_one(lake: &Lake, file: &mut StoredFile) {
    let end = lake.read_end_of_file(&lake.prefix().join(&file.path), file.size, END_BYTES).await;
    file.stats = end.ok().flatten().and_then(|end| statistics_in(&end));
}
