//! Fetches a large data file in several ranges at once, since a single GET is limited by the speed
//! of its one connection.

use bytes::Bytes;
use futures::{StreamExt, stream};
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore, Result};

use crate::storage::{RangeBuffer, RequestFailed};

/// The size of a range that messages wait for. Each range is billed as a GET, and smaller ones gain
/// little more.
pub(crate) const RANGE_BYTES: u64 = 4 << 20;
/// The size of a range in a backlog. It is larger, because a backlog fetches many files at once
/// anyway. With twice the connections, their buffers would take a consumer beyond 512 MiB.
pub(super) const BACKLOG_RANGE_BYTES: u64 = 8 << 20;
const AT_ONCE: usize = 8;

/// How many GETs fetch a file of this size.
pub(crate) fn ranges_of(size: u64, range_bytes: u64) -> u64 {
    (size.saturating_add(range_bytes / 2) / range_bytes).max(1)
}

/// Fetches an object of `size` bytes in `count` ranges.
///
/// Returns `None` if the answers aren't parts of one object of this size, as when the log is wrong
/// or the store refuses ranges. A plain GET then has to decide. Only an outage is an error.
pub(super) async fn read_ranges(
    objects: &dyn ObjectStore,
    key: &Path,
    size: u64,
    count: u64,
) -> Result<Option<Bytes>> {
    let length = size.div_ceil(count);
    let buffer = RangeBuffer::new(size, length);
    let mut options = GetOptions::new();
    options.extensions.insert(buffer.clone());
    let ranges = (0..count).map(|number| number * length..size.min((number + 1) * length));
    let mut answers = stream::iter(ranges)
        .map(|range| objects.get_opts(key, options.clone().with_range(Some(range))))
        .buffered(AT_ONCE);

    let mut first_e_tag = None;
    while let Some(answer) = answers.next().await {
        let object = match answer {
            Ok(answer) => answer.meta,
            Err(error) if is_outage(&error) => return Err(error),
            Err(_) => return Ok(None),
        };
        let expected_e_tag = first_e_tag.get_or_insert_with(|| object.e_tag.clone());
        if object.size != size || object.e_tag != *expected_e_tag {
            return Ok(None);
        }
    }
    Ok(Some(buffer.take()))
}

fn is_outage(error: &object_store::Error) -> bool {
    RequestFailed::among_causes(error).is_some_and(|failed| failed.outage.is_some())
}

#[cfg(test)]
mod tests {
    use object_store::ObjectStoreExt;

    use super::*;
    use crate::storage::{Config, Store};

    #[s3mq_testkit::test]
    async fn ranges_give_the_whole_object_or_nothing() {
        use s3mq_testkit::{ACCESS_KEY, BUCKET, S3, SECRET_KEY};

        // Some ranges break off, and are fetched again.
        let cut = "method = 'GET'\nevery = 7\naction = 'truncate'\nbytes = 5";
        let server = S3::default().rule(cut).start().await;
        let config = Config::of_server(&server.endpoint(), BUCKET, ACCESS_KEY, SECRET_KEY).unwrap();
        let store = Store::connect(config).await.unwrap();
        let body = Bytes::from_iter(0..=250);
        store
            .objects()
            .put(&"a".into(), body.clone().into())
            .await
            .unwrap();
        let read = async |key: &str, size, count| {
            read_ranges(store.objects().as_ref(), &key.into(), size, count)
                .await
                .unwrap()
        };

        for count in 2..12 {
            assert_eq!(read("a", 251, count).await.unwrap(), body, "{count} ranges");
        }

        for (key, size) in [("a", 250), ("a", 252), ("a", 1 << 50), ("absent", 251)] {
            assert_eq!(read(key, size, 3).await, None, "{key} of {size} bytes");
        }
    }
}
