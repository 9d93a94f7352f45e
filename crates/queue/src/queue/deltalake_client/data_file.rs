//! Reads a data file with one GET. The library's `ParquetFileReader` would take several requests
//! for it, one after the other.
//!
//! Our consumer's `FileFetch` decodes the answer, and decides whether a file is lost. So both
//! clients count a loss by the same rules.

use bytes::Bytes;
use futures::FutureExt;
use object_store::ObjectStoreExt;

use crate::consume::discovery::PrefetchedBytes;
use crate::consume::fetch::FileFetch;
use crate::consume::received::Received;
use crate::error::CoreError;
use crate::log::lake::Lake;

/// The library's GET of a data file, which is sent once it is awaited. If it brings nothing, the
/// `FileFetch` finds out why.
pub(super) fn request(lake: &Lake, path: &str) -> PrefetchedBytes {
    get(lake.clone(), path.to_owned()).boxed().shared()
}

async fn get(lake: Lake, path: String) -> Option<Bytes> {
    let key = lake.data_key(&path).ok()?;
    let objects = lake.log().root_object_store();
    let answer = objects.get(&key).await.ok()?;
    answer.bytes().await.ok()
}

/// Returns all batches of a file, or its loss.
pub(super) async fn read(file: FileFetch) -> Result<Vec<Received>, CoreError> {
    let mut items = Vec::new();
    let mut rest = Some(Box::new(file));
    while let Some(fetch) = rest {
        let part = fetch.run().await?;
        items.extend(part.received);
        rest = part.rest;
    }
    Ok(items)
}
