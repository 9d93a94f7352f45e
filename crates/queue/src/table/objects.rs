//! Lists and deletes the objects of a table, with concurrent requests. A table with a week of
//! commits has millions of objects, and one request handles only a thousand.

use futures::stream::{self, BoxStream, TryChunksError};
use futures::{StreamExt, TryStreamExt, future};
use object_store::ObjectMeta;
use object_store::path::Path;

use crate::error::CoreError;
use crate::log::announcement;
use crate::log::entries::latest_version;
use crate::log::lake::Lake;

/// After this many objects, a listing is split into key ranges that are listed concurrently.
/// Shorter listings aren't split, since each range costs another request, for which MinIO scans the
/// directory.
const LONG_LISTING: usize = 20_000;
/// The number of key ranges into which the log and the data files are each split.
const PARTS: u64 = 16;
pub(crate) const KEYS_PER_DELETE: usize = 1_000;
const DELETES_AT_ONCE: usize = 8;

type Objects = BoxStream<'static, object_store::Result<ObjectMeta>>;

/// Lists the objects below the prefix of `lake`, starting after the key `after`. A long listing is
/// unordered.
pub(crate) fn list(lake: &Lake, after: Option<&Path>) -> Objects {
    list_in_parts(lake, after, LONG_LISTING)
}

/// Lists the first `split_after` objects sequentially, and the rest in concurrent key ranges.
fn list_in_parts(lake: &Lake, after: Option<&Path>, split_after: usize) -> Objects {
    let listing = SingleListing {
        lake: lake.clone(),
        objects: list_in_order(lake, after),
        count: 0,
        split_after,
    };
    let pieces = stream::unfold(Some(listing), |listing| async { listing?.advance().await });
    pieces.flatten().boxed()
}

fn list_in_order(lake: &Lake, after: Option<&Path>) -> Objects {
    let objects = lake.store().objects();
    match after {
        Some(after) => objects.list_with_offset(Some(lake.prefix().path()), after),
        None => objects.list(Some(lake.prefix().path())),
    }
}

/// A listing that hasn't been split into parts yet.
struct SingleListing {
    lake: Lake,
    objects: Objects,
    /// How many objects were listed so far.
    count: usize,
    split_after: usize,
}

impl SingleListing {
    /// One step of `stream::unfold`: returns the next object, and `Some(self)` to continue with.
    /// After `split_after` objects, returns a stream of all remaining objects and `None`.
    async fn advance(mut self) -> Option<(Objects, Option<Self>)> {
        let object = self.objects.next().await?;
        self.count += 1;
        if let Ok(last) = &object
            && self.count == self.split_after
            && self.lake.store().lists_from_an_offset()
        {
            let rest = in_parts(&self.lake, self.objects, &last.location).await;
            return Some((stream::iter([object]).chain(rest).boxed(), None));
        }
        Some((stream::iter([object]).boxed(), Some(self)))
    }
}

/// Continues `listing` after the key `last`, in several key ranges concurrently.
async fn in_parts(lake: &Lake, listing: Objects, last: &Path) -> Objects {
    // Ignore an error: without split points, the listing only takes longer.
    let mut cuts = split_keys(lake).await.unwrap_or_default();
    cuts.retain(|cut| cut > last);
    cuts.sort_unstable();
    cuts.dedup();

    // Each cut ends one part and begins the next.
    let mut parts = Vec::new();
    let mut part = listing;
    for cut in cuts {
        let next_part = list_in_order(lake, Some(&cut));
        let up_to_cut = part.try_take_while(move |object| future::ok(object.location <= cut));
        parts.push(up_to_cut.boxed());
        part = next_part;
    }
    parts.push(part);
    stream::select_all(parts).boxed()
}

/// Keys that divide a table's objects about evenly.
async fn split_keys(lake: &Lake) -> Result<Vec<Path>, CoreError> {
    let Some(oldest) = lake.oldest_version().await? else {
        return Ok(Vec::new());
    };
    let versions = latest_version(lake, oldest).await? - oldest;
    let mut cuts = Vec::new();
    for part in 0..PARTS {
        let version = oldest + versions / PARTS * part;
        // The trailing `-` keeps the split point from naming a directory, which SeaweedFS would
        // leave out of the listing.
        let announced = format!("{}/{version:020}-", announcement::DIRECTORY);
        cuts.push(lake.prefix().join(&announced));
        cuts.push(lake.prefix().join(&format!("part-{part:x}-")));
        cuts.push(lake.entry_key(version));
    }
    Ok(cuts)
}

/// Deletes the objects with these keys, in any order. Returns how many keys there were.
pub(crate) async fn delete_all(
    lake: &Lake,
    keys: BoxStream<'static, object_store::Result<Path>>,
) -> Result<u64, CoreError> {
    let lake = lake.clone();
    let requests = keys.try_chunks(KEYS_PER_DELETE).map(move |keys| {
        let lake = lake.clone();
        async move {
            let keys = keys.map_err(|TryChunksError(_, error)| lake.failed_list(&error))?;
            delete(&lake, stream::iter(keys).map(Ok).boxed()).await
        }
    });
    let deleted = requests.buffer_unordered(DELETES_AT_ONCE).boxed();
    deleted
        .try_fold(0, |total, count| future::ok(total + count))
        .await
}

/// Deletes the objects with these keys, a thousand per request, in the order of `keys` (within a
/// request, the store decides). Objects that don't exist are ignored. Returns how many keys there
/// were.
pub(crate) async fn delete(
    lake: &Lake,
    keys: BoxStream<'static, object_store::Result<Path>>,
) -> Result<u64, CoreError> {
    let deleted = lake.store().objects().delete_stream(keys);
    let deleted = deleted
        .try_fold(0, |count, _| future::ready(Ok(count + 1)))
        .await;
    deleted
        .map_err(|error| lake.failed(format!("DELETE of objects in {}", lake.describe()), &error))
}

/// Deletes one object, if it exists.
pub(crate) async fn delete_one(lake: &Lake, key: Path) -> Result<(), CoreError> {
    delete(lake, stream::iter([Ok(key)]).boxed()).await?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use s3mq_server::Server;

    use super::*;
    use crate::measure::Batch;
    use crate::produce::options::ProducerOptions;
    use crate::produce::producer::Producer;

    #[s3mq_testkit::test]
    async fn a_listing_in_parts_has_each_object_once() {
        let server = Server::start(s3mq_server::Config::in_memory("s3mq"))
            .await
            .unwrap();
        let lake = Lake::on_server(&server, "queue").await;
        for group_commit in [None, Some(std::time::Duration::from_millis(1))] {
            let options = ProducerOptions {
                group_commit,
                ..ProducerOptions::default()
            };
            let mut producer = Producer::open(&lake, options).await.unwrap();
            for batches in 1..=20 {
                producer.append(Batch::from_iter(["x"])).await.unwrap();
                producer
                    .committed()
                    .wait_for(|committed| *committed == batches)
                    .await
                    .unwrap();
            }
            producer.finish().await.unwrap();
        }

        let keys = async |long| {
            let keys = list_in_parts(&lake, None, long).map_ok(|object| object.location);
            let mut keys: Vec<_> = keys.try_collect().await.unwrap();
            keys.sort();
            keys
        };
        let all = keys(usize::MAX).await;
        let before = lake.store().requests().total();
        assert!(all.len() > 80, "{all:?}");

        for long in [1, 30, 50, 70, all.len()] {
            assert_eq!(keys(long).await, all, "in parts after {long} objects");
        }
        assert!(lake.store().requests().total() > before + 3 * PARTS);
    }
}
