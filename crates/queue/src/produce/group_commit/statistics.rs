//! Fetches the statistics of other producers' files for the leader. Statistics are too long to be
//! announced in a file's key, so the leader reads them from the file's footer.

use std::time::Duration;

use futures::{StreamExt, stream};
use tokio::time::timeout;

use crate::log::data_files::read_stats;
use crate::log::entry::StoredFile;
use crate::log::lake::Lake;

const GETS_AT_ONCE: usize = 64;
/// How long a commit waits for the statistics.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Fills in the statistics of these files. A file without statistics is still committed, but no
/// query can skip it.
pub(super) async fn fetch(lake: &Lake, files: &mut [StoredFile]) {
    let gets: Vec<_> = files.iter_mut().map(|file| fetch_one(lake, file)).collect();
    let all_ended = stream::iter(gets).buffer_unordered(GETS_AT_ONCE).count();
    if timeout(TIMEOUT, all_ended).await.is_err() {
        tracing::debug!(
            waited = ?TIMEOUT,
            "committing without the statistics of some files"
        );
    }
}

async fn fetch_one(lake: &Lake, file: &mut StoredFile) {
    file.stats = read_stats(lake, &file.path, file.size).await;
}
