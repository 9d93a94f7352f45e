//! The store through which the library's producer writes.
//!
//! It passes each request to the shared connection, and does two more things:
//!
//! - It times the PUT of each log entry.
//! - It keeps a failed upload of a data file for the producer, and lets it look successful to the
//!   library. The library would otherwise try to abort the finished upload, which prints a panic.

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use deltalake_core::logstore::LogStoreRef;
use futures::stream::BoxStream;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
    UploadPart,
};
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::log::lake::Lake;

/// The first upload of a data file that has failed. It must be checked before each commit.
#[derive(Clone, Debug, Default)]
pub(super) struct FailedUpload(Arc<Mutex<Option<Error>>>);

impl FailedUpload {
    pub(super) fn take(&self) -> Option<Error> {
        self.0.lock().take()
    }

    /// Keeps the error of an upload, and returns a success in its place.
    fn hide(&self, result: Result<PutResult>) -> PutResult {
        match result {
            Ok(stored) => stored,
            Err(error) => {
                self.0.lock().get_or_insert(error);
                PutResult {
                    e_tag: None,
                    version: None,
                    extensions: Default::default(),
                }
            }
        }
    }
}

/// Gets the duration of each successful PUT of a log entry, in microseconds.
pub(super) type PutTimes = mpsc::UnboundedSender<i64>;

/// The log of `lake`, as the library's producer reaches it.
pub(super) fn log_store(
    lake: &Lake,
    failed_upload: FailedUpload,
    put_times_us: PutTimes,
) -> LogStoreRef {
    lake.log_through(Arc::new(ProducerStore {
        inner: lake.store().objects().clone(),
        failed_upload,
        put_times_us,
    }))
}

#[derive(Debug)]
struct ProducerStore {
    inner: Arc<dyn ObjectStore>,
    failed_upload: FailedUpload,
    put_times_us: PutTimes,
}

impl ProducerStore {
    /// Sends the conditional PUT of a log entry.
    async fn commit(
        &self,
        key: &Path,
        entry: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        let sent = Instant::now();
        let stored = self.inner.put_opts(key, entry, options).await?;
        let _ = self.put_times_us.send(sent.elapsed().as_micros() as i64);
        Ok(stored)
    }
}

fn is_data_file(key: &Path) -> bool {
    let directory = key.parent().unwrap_or_default();
    directory.filename() != Some("_delta_log")
}

impl fmt::Display for ProducerStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.inner, f)
    }
}

#[async_trait]
impl ObjectStore for ProducerStore {
    async fn put_opts(
        &self,
        key: &Path,
        payload: PutPayload,
        options: PutOptions,
    ) -> Result<PutResult> {
        if options.mode == PutMode::Create {
            return self.commit(key, payload, options).await;
        }
        let result = self.inner.put_opts(key, payload, options).await;
        if is_data_file(key) {
            return Ok(self.failed_upload.hide(result));
        }
        result
    }

    async fn put_multipart_opts(
        &self,
        key: &Path,
        options: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        let inner = self.inner.put_multipart_opts(key, options).await?;
        if !is_data_file(key) {
            return Ok(inner);
        }
        Ok(Box::new(LargeDataFile {
            inner,
            failed_upload: self.failed_upload.clone(),
        }))
    }

    async fn get_opts(&self, key: &Path, options: GetOptions) -> Result<GetResult> {
        self.inner.get_opts(key, options).await
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list(prefix)
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        self.inner.list_with_offset(prefix, offset)
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.inner.list_with_delimiter(prefix).await
    }

    fn delete_stream(
        &self,
        keys: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        self.inner.delete_stream(keys)
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.inner.copy_opts(from, to, options).await
    }
}

/// A data file that the library writes in parts. The connection sends them all in `complete`.
#[derive(Debug)]
struct LargeDataFile {
    inner: Box<dyn MultipartUpload>,
    failed_upload: FailedUpload,
}

#[async_trait]
impl MultipartUpload for LargeDataFile {
    fn put_part(&mut self, part: PutPayload) -> UploadPart {
        self.inner.put_part(part)
    }

    async fn complete(&mut self) -> Result<PutResult> {
        let result = self.inner.complete().await;
        Ok(self.failed_upload.hide(result))
    }

    async fn abort(&mut self) -> Result<()> {
        self.inner.abort().await
    }
}
