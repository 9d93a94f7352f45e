//! The store through which delta-rs and its kernel see a log.
//!
//! A listing may lack entries that were committed while it ran, and the kernel refuses such a log.
//! So each gap of a listing is filled by HEADs.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};

use super::cache::LogCache;
use super::damage::CHECKPOINT_READS;
use super::file_names::{
    checkpoint_name, entry_name, version_of_checkpoint, version_of_entry, version_of_log_file,
};

type Listing = BoxStream<'static, Result<ObjectMeta>>;

#[derive(Debug)]
pub(super) struct KernelStore {
    pub inner: Arc<dyn ObjectStore>,
    pub cache: Option<Arc<LogCache>>,
}

impl KernelStore {
    /// Adds the entries that exist between the files of a sorted listing.
    fn fill_gaps(&self, listing: Listing) -> Listing {
        let objects = self.inner.clone();
        let mut expected = None;
        let runs = listing.and_then(move |listed| {
            let name = listed.location.filename().unwrap_or_default();
            let mut gap = 0..0;
            if let Some(version) = version_of_log_file(name) {
                gap = expected.unwrap_or(version)..version;
                // The other files of a version are listed before its entry.
                expected = match version_of_entry(name) {
                    Some(_) => Some(version + 1),
                    None => Some(version),
                };
            }
            with_entries_before(objects.clone(), listed, gap)
        });
        runs.map_ok(|files| stream::iter(files).map(Ok))
            .try_flatten()
            .boxed()
    }
}

/// The entries of a gap up to the first that is really missing, and then the `listed` file.
async fn with_entries_before(
    objects: Arc<dyn ObjectStore>,
    listed: ObjectMeta,
    gap: Range<u64>,
) -> Result<Vec<ObjectMeta>> {
    let mut files = Vec::new();
    for version in gap {
        let directory = listed.location.parent().unwrap_or_default();
        match objects.head(&directory.join(entry_name(version))).await {
            Ok(entry) => files.push(entry),
            Err(Error::NotFound { .. }) => break,
            Err(error) => return Err(error),
        }
    }
    files.push(listed);
    Ok(files)
}

fn is_checkpoint_in_one_file(key: &Path) -> bool {
    let name = key.filename().unwrap_or_default();
    version_of_checkpoint(name).is_some_and(|version| name == checkpoint_name(version))
}

impl fmt::Display for KernelStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.inner, f)
    }
}

#[async_trait]
impl ObjectStore for KernelStore {
    async fn get_opts(&self, location: &Path, mut options: GetOptions) -> Result<GetResult> {
        if is_checkpoint_in_one_file(location) {
            options.extensions.insert(CHECKPOINT_READS);
        }
        match &self.cache {
            Some(cache) => cache.get(location, options).await,
            None => self.inner.get_opts(location, options).await,
        }
    }

    fn list(&self, prefix: Option<&Path>) -> Listing {
        self.fill_gaps(self.inner.list(prefix))
    }

    fn list_with_offset(&self, prefix: Option<&Path>, offset: &Path) -> Listing {
        self.fill_gaps(self.inner.list_with_offset(prefix, offset))
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.inner.list_with_delimiter(prefix).await
    }

    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        self.inner.put_opts(location, payload, options).await
    }

    async fn put_multipart_opts(
        &self,
        location: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        self.inner.put_multipart_opts(location, options).await
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.inner.delete_stream(locations)
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.inner.copy_opts(from, to, options).await
    }
}
