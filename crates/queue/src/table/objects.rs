//! Lists and deletes the objects of a table. A table with a week of commits has millions of
//! objects, and a request handles a thousand.

use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt, future};
use object_store::ObjectMeta;
use object_store::path::Path;

use crate::error::CoreError;
use crate::log::announcement;
use crate::log::entries::latest_version;
use crate::log::lake::Lake;

/// A listing of more objects than this continues in several parts at once. Each part costs a page
/// more, and MinIO a scan of the directory.
const LONG_LISTING: usize = 20_000;
/// Into how many parts the log and the data files are each divided.
const PARTS: u64 = 16;
pub(crate) const KEYS_A_DELETE: usize = 1_000;
const DELETES_AT_ONCE: usize = 8;

type Objects = BoxStream<'static, object_store::Result<ObjectMeta>>;

/// The objects below the place of `lake` whose keys come after `after`. The objects of a long
/// listing come in any order.
pub(crate) fn list(lake: &Lake, after: Option<&Path>) -> Objects {
    list_in_parts(lake, after, LONG_LISTING)
}

fn list_in_parts(lake: &Lake, after: Option<&Path>, long: usize) -> Objects {
    let objects = lake.store().objects();
    let listing = match after {
        Some(after) => objects.list_with_offset(Some(lake.prefix().path()), after),
        None => objects.list(Some(lake.prefix().path())),
    };
    let parts = stream::unfold(Some((lake.clone(), listing, 1)), move |state| async move {
        let (lake, mut listing, count) = state?;
        match listing.next().await? {
            Ok(last) if count == long && lake.store().lists_from_an_offset() => {
                let rest = in_parts(&lake, listing, &last.location).await;
                Some((stream::iter([Ok(last)]).chain(rest).boxed(), None))
            }
            object => Some((
                stream::iter([object]).boxed(),
                Some((lake, listing, count + 1)),
            )),
        }
    });
    parts.flatten().boxed()
}

/// The rest of `listing` after the key `last`, listed in several parts at once.
async fn in_parts(lake: &Lake, listing: Objects, last: &Path) -> Objects {
    // An error is harmless here: without cuts, the listing only takes longer.
    let mut cuts = split_keys(lake).await.unwrap_or_default();
    cuts.retain(|cut| cut > last);
    cuts.sort_unstable();
    cuts.dedup();
    let from = |cut| {
        lake.store()
            .objects()
            .list_with_offset(Some(lake.prefix().path()), cut)
    };
    let ends = cuts.iter().cloned().map(Some).chain([None]);
    let parts = [listing]
        .into_iter()
        .chain(cuts.iter().map(from))
        .zip(ends)
        .map(|(part, end)| {
            part.try_take_while(move |object| {
                future::ok(end.as_ref().is_none_or(|end| object.location <= *end))
            })
        });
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
        // No cut names a directory, which SeaweedFS would leave out.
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
    let place = lake.clone();
    let requests = keys.try_chunks(KEYS_A_DELETE).map(move |keys| {
        let lake = place.clone();
        async move {
            let keys = keys
                .map_err(|error| lake.failed(format!("LIST of {}", lake.describe()), &error.1))?;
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

#[cfg(test)]
mod tests {
    use s3mq_server::Server;

    use super::*;
    use crate::Batch;
    use crate::produce::options::ProducerOptions;
    use crate::produce::producer::Producer;
    use crate::storage::{Config, Store};

    #[s3mq_testkit::test]
    async fn a_listing_in_parts_has_each_object_once() {
        let server = Server::start(s3mq_server::Config::in_memory("s3mq"))
            .await
            .unwrap();
        let keys = server.credentials();
        let config = Config::of_server(
            &server.endpoint(),
            "s3mq",
            &keys.access_key,
            &keys.secret_key,
        )
        .unwrap();
        let lake = Lake::new(
            &Store::connect(config).await.unwrap(),
            "queue".parse().unwrap(),
        )
        .unwrap();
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
        let (all, before) = (keys(usize::MAX).await, lake.store().requests().total());
        assert!(all.len() > 80, "{all:?}");
        for long in [1, 30, 50, 70, all.len()] {
            assert_eq!(keys(long).await, all, "in parts after {long} objects");
        }
        assert!(lake.store().requests().total() > before + 3 * PARTS);
    }
}
