//! Fetches data files before their commit is found, which takes a round trip out of the latency.
//!
//! A file's name comes from a notification, or is guessed if the table has only one producer. The
//! guess is possible because the UUID in `part-UUID.parquet` is derived from the epoch and the
//! first sequence number. A prefetched file is delivered only if the log adds it.

use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use object_store::path::Path;

use crate::log::data_files::predictable_name;
use crate::log::entry::{Entry, ProducerEpoch};
use crate::log::lake::Lake;
use crate::storage::Created;
use crate::table::key_forms::is_data_file;

/// Limits on prefetched files, which don't count towards the consumer's in-flight limits.
const MAX_FILES: usize = 64;
const MAX_BYTES: u64 = 4 << 20;
/// A prefetched file is dropped once this many versions have passed without adding it.
const MAX_VERSIONS: u64 = 8;
/// The most GETs for one predicted file. Without a limit, each poll of an idle table would cost two
/// requests.
const MAX_GUESSES: u32 = 4;
/// A producer counts as the only producer after this many commits in a row. Two in a row are common
/// among several producers.
const ALONE_AFTER: u32 = 5;
/// File names are guessed only if the usual GET latency reaches this threshold. On a faster store,
/// guessing costs more than it gains.
const SLOW_GET: Duration = Duration::from_millis(3);

/// The shared result of a prefetch: the file, or `None` if it wasn't there or the GET failed.
pub(crate) type PrefetchedBytes = Shared<BoxFuture<'static, Option<Bytes>>>;

#[derive(Debug)]
pub(super) struct FilePrefetcher {
    lake: Lake,
    max_bytes: u64,
    files: Vec<PrefetchedFile>,
    /// The latest version that was read.
    version: u64,
    /// The producer of the latest data file.
    producer: Option<ProducerEpoch>,
    /// How many commits in a row `producer` has made.
    in_a_row: u32,
    predicted: Option<PredictedFile>,
}

/// The file that a table's only producer will probably store next.
#[derive(Debug)]
struct PredictedFile {
    /// The file's key, with the size of the producer's last file.
    object: Created,
    /// How many more GETs may be sent for the file.
    guesses_left: u32,
}

#[derive(Debug)]
struct PrefetchedFile {
    object: Created,
    after_version: u64,
    body: PrefetchedBytes,
}

impl FilePrefetcher {
    /// Creates a prefetcher that holds at most `max_bytes`. Zero turns prefetching off.
    pub(super) fn new(lake: Lake, max_bytes: u64) -> Self {
        let max_bytes = max_bytes.min(MAX_BYTES);
        Self {
            lake,
            max_bytes,
            files: Vec::new(),
            version: 0,
            producer: None,
            in_a_row: 0,
            predicted: None,
        }
    }

    /// Starts to fetch an object if it is a data file, isn't fetched yet, and there is room.
    /// Returns whether it did.
    pub(super) fn start(&mut self, object: Created) -> bool {
        // Forget the GETs that have ended without a file.
        self.files
            .retain(|file| file.body.clone().now_or_never() != Some(None));
        let free_bytes =
            self.max_bytes - self.files.iter().map(|file| file.object.size).sum::<u64>();
        let is_wanted = self.files.len() < MAX_FILES
            && object.size < free_bytes
            && is_data_file(&self.lake.relative(&object.key))
            && self.files.iter().all(|file| file.object.key != object.key);
        if !is_wanted {
            return false;
        }

        let lake = self.lake.clone();
        let Created { key, size } = object.clone();
        // Dropping the set ends the download.
        let mut download = tokio::task::JoinSet::new();
        download.spawn(async move { lake.read_data_file(&key, size).await });
        let body = async move {
            match download.join_next().await {
                Some(Ok(Ok(file))) => file,
                _ => None,
            }
        };
        self.files.push(PrefetchedFile {
            object,
            after_version: self.version,
            body: body.boxed().shared(),
        });
        true
    }

    /// Requests the file that the next commit probably adds.
    pub(super) fn guess(&mut self) {
        if let Some(mut prediction) = self.predicted.take()
            && prediction.guesses_left > 0
        {
            if self.start(prediction.object.clone()) {
                prediction.guesses_left -= 1;
            }
            self.predicted = Some(prediction);
        }
    }

    /// Records that `version` was read: drops stale prefetches, and predicts the next data file.
    pub(super) fn passed(&mut self, version: u64, entry: &Entry) {
        self.version = version;
        self.files
            .retain(|file| version < file.after_version + MAX_VERSIONS);
        if entry.end.is_some() {
            self.predicted = None;
        }

        let Some(add) = entry.adds.last() else { return };
        let before = std::mem::replace(&mut self.producer, add.origin.map(|origin| origin.by));
        self.in_a_row = if before == self.producer {
            self.in_a_row.saturating_add(1)
        } else {
            1
        };
        let is_only_producer = self.in_a_row >= ALONE_AFTER;
        let is_worth_guessing = is_only_producer && self.lake.store().usual_get() >= Some(SLOW_GET);
        self.predicted = None;
        if is_worth_guessing
            && let Some(last) = add.origin
            && add.path == predictable_name(last.by, last.first_seq)
        {
            let name = predictable_name(last.by, last.first_seq.saturating_add(last.rows));
            let object = Created {
                key: self.lake.prefix().join(&name),
                size: add.size,
            };
            self.predicted = Some(PredictedFile {
                object,
                guesses_left: MAX_GUESSES,
            });
        }
    }

    /// Hands over the GET of a file that the log has added at `path`, if one was sent.
    pub(super) fn take(&mut self, path: &str) -> Option<PrefetchedBytes> {
        let is_it = |key: &Path| self.lake.relative(key) == path;
        let index = self.files.iter().position(|file| is_it(&file.object.key))?;
        Some(self.files.remove(index).body)
    }
}
