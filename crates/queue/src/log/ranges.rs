//! Fetches a large data file in several ranges at once, since a single GET is limited by the speed
//! of its one connection.

use std::ops::Range;

use bytes::{Bytes, BytesMut};
use futures::{StreamExt, stream};
use object_store::path::Path;
use object_store::{GetOptions, ObjectMeta, ObjectStore, Result};

use crate::storage::{BodyBuffer, RequestFailed};

/// The size of a range. Each range is billed as a GET, and smaller ones gain little more.
const RANGE_BYTES: u64 = 4 << 20;
const AT_ONCE: usize = 8;

/// How many GETs fetch a file of this size.
pub fn ranges_of(size: u64) -> u64 {
    (size.saturating_add(RANGE_BYTES / 2) / RANGE_BYTES).max(1)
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
    let Some(mut room) = try_allocate(size) else {
        return Ok(None);
    };
    let length = size.div_ceil(count);
    let ranges = (0..count).map(|number| number * length..size.min((number + 1) * length));
    let mut parts = stream::iter(ranges)
        .map(|range| {
            let rest = room.split_off(room.capacity().min(length as usize));
            let buffer = std::mem::replace(&mut room, rest);
            read_range(objects, key, range, buffer)
        })
        .buffered(AT_ONCE);

    let mut file = BytesMut::new();
    let mut first_e_tag = None;
    while let Some(part) = parts.next().await {
        let (object, bytes) = match part {
            Ok(part) => part,
            Err(error) if is_outage(&error) => return Err(error),
            Err(_) => return Ok(None),
        };
        let expected_e_tag = first_e_tag.get_or_insert_with(|| object.e_tag.clone());
        if object.size != size || object.e_tag != *expected_e_tag {
            return Ok(None);
        }
        // The parts are adjacent in one allocation, so this copies nothing.
        file.unsplit(bytes);
    }
    Ok(Some(file.freeze()))
}

/// An empty buffer for `size` bytes; `None` if the log claims a size that no memory holds.
fn try_allocate(size: u64) -> Option<BytesMut> {
    let mut buffer = Vec::new();
    buffer.try_reserve_exact(size.try_into().ok()?).ok()?;
    Some(Bytes::from(buffer).into())
}

async fn read_range(
    objects: &dyn ObjectStore,
    key: &Path,
    range: Range<u64>,
    buffer: BytesMut,
) -> Result<(ObjectMeta, BytesMut)> {
    let body = BodyBuffer::new(buffer);
    let mut options = GetOptions::new().with_range(Some(range));
    options.extensions.insert(body.clone());
    let answer = objects.get_opts(key, options).await?;
    Ok((answer.meta, body.take()))
}

fn is_outage(error: &object_store::Error) -> bool {
    RequestFailed::among_causes(error).is_some_and(|failed| failed.outage.is_some())
}

#[cfg(test)]
mod tests {
    use object_store::ObjectStoreExt;

    use super::*;
    use crate::storage::{Config, Store};

    #[test]
    fn the_buffer_of_a_file_has_room_for_all_of_it() {
        assert_eq!(try_allocate(1_000).unwrap().capacity(), 1_000);
    }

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
