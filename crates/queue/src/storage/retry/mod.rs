//! The one place that decides whether a request is retried, after which pause and until when.
//!
//! Every request of `object_store`'s client goes through [`RetryingStore`], including those of
//! delta-rs and its kernel; the client's own retries are off. [`attempts`] has the loop, and
//! [`failure`] judges each failed attempt by the outcome that `counting` has noted. An outage
//! concerns the whole store, so an answer to any request ends it.
//!
//! A 404 without the code `NoSuchKey` may come from a gateway, so [`absence`] confirms or retries
//! it. A retried conditional PUT may conflict with its own earlier attempt; the caller has to check
//! for that.

mod absence;
mod attempts;
mod backoff;
mod body;
mod failure;
mod listing;
pub(super) mod observed_reads;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use async_trait::async_trait;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt, future, stream};
use object_store::aws::AmazonS3;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result, UploadPart,
};

pub(crate) use self::absence::poll_options;
pub(crate) use self::attempts::counting_attempts;
pub(crate) use self::backoff::{Backoff, MAX_BACKOFF};
pub(crate) use self::body::RangeBuffer;
use self::body::read_body;
use self::listing::listing;
use self::observed_reads::ObservedReads;
use super::answers::outcome::{OUTCOME, note, with_outcome};
use super::client::payload_hash::{PayloadHash, PayloadHasher};
use super::config::Settings;
use super::connection::ConnectionState;
use crate::blocking::offload;

/// The most keys of one DeleteObjects request.
const MAX_KEYS_PER_DELETE: usize = 1_000;

/// An extension of a request whose caller can do without some retries.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum GiveUp {
    /// After this many failed reads in a row.
    AfterFailedReads(u32),
    /// At a 409, with which S3 answers a conditional PUT that has met another.
    OnConflict,
}

/// A store whose requests are retried.
///
/// A failure is retryable if the same request may succeed a little later:
///
/// - No answer came, or a body broke off.
/// - The answer was a temporary error: 5xx other than 501 and 505, 429, 408, or a code for one.
/// - A 404 may not have come from the store ([`absence`]).
///
/// A request is retried until the retry timeout, or until an outage has lasted for the stall
/// timeout. The retry timeout counts only the time in which the store answers other requests.
///
/// A PUT whose response was lost is sent again. So a conditional PUT may fail with "already exists"
/// because its first attempt succeeded. The caller has to read the object to find out.
#[derive(Clone, Debug)]
pub(super) struct RetryingStore {
    pub(super) inner: Arc<dyn ObjectStore>,
    /// The same store, for listing it page by page.
    pub(super) pages: Arc<AmazonS3>,
    pub(super) state: Arc<ConnectionState>,
    pub(super) config: Arc<Settings>,
    pub(super) reads: Option<ObservedReads>,
    /// `None` if neither a signature nor a checksum needs the hash of an upload.
    pub(super) hasher: Option<PayloadHasher>,
    /// The file names of objects that are neither found nor listed, in any directory.
    pub(super) hidden: Arc<[String]>,
    /// Whether any request has succeeded. Until then, a 404 that isn't from the store more likely
    /// means a wrong endpoint than a gateway's temporary failure.
    pub(super) has_succeeded: Arc<AtomicBool>,
}

impl RetryingStore {
    fn hides(&self, key: &Path) -> bool {
        self.hidden.iter().any(|name| key.filename() == Some(name))
    }

    /// Sends one GET or HEAD. The whole body is read here, so that the request can be retried if
    /// the body breaks off.
    async fn get_once(&self, location: Path, options: GetOptions) -> Result<GetResult> {
        if self.hides(&location) {
            return Err(Error::NotFound {
                path: location.to_string(),
                source: "it is hidden".into(),
            });
        }

        let is_head = options.head;
        let reads_whole_object = options.range.is_none() && !is_head;
        let reads = if reads_whole_object {
            self.reads.clone()
        } else {
            None
        };
        if let Some(reads) = &reads
            && let Some(kept) = reads.take(&location)
        {
            return Ok(kept.into());
        }

        let inner = self.inner.clone();
        let get = async move {
            let buffer = options.extensions.get().cloned();
            let result = inner.get_opts(&location, options).await?;
            if is_head {
                return Ok(result);
            }
            let read = read_body(result, buffer).await?;
            if let Some(reads) = reads {
                reads.note(location, &read);
            }
            Ok(read.into())
        };
        let Some(ObservedReads { permits, .. }) = self.reads.clone() else {
            return get.await;
        };

        // Spawn the GET to avoid a deadlock. The kernel may start one GET and not poll it again
        // until it has read another file, whose GET would wait for the first GET's permit.
        let task = s3mq_seam::spawn(with_outcome(async move {
            let _permit = permits.acquire_owned().await;
            get.await
        }));
        let (result, outcome) = task.await.map_err(|source| Error::JoinError { source })?;
        note(outcome);
        result
    }

    /// Deletes keys with one DeleteObjects request, which is retried. Returns the keys.
    async fn delete_chunk(self, keys: Vec<Path>) -> Result<Vec<Path>> {
        let first = keys.first().map(ToString::to_string).unwrap_or_default();
        self.retry("DELETE", &first, || self.delete_once(keys.clone()))
            .await?;
        Ok(keys)
    }

    async fn delete_once(&self, keys: Vec<Path>) -> Result<()> {
        let keys = stream::iter(keys.into_iter().map(Ok)).boxed();
        let deleted = self
            .inner
            .delete_stream(keys)
            .try_for_each(|_| future::ready(Ok(())));
        let Err(error) = deleted.await else {
            return Ok(());
        };
        // Use the recorded outcome instead of `error`. `object_store` reports a key that didn't
        // exist as an error, and returns only the first error.
        OUTCOME.with(|noted| noted.borrow().deletion_result(error))
    }
}

impl fmt::Display for RetryingStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.inner.fmt(f)
    }
}

#[async_trait]
impl ObjectStore for RetryingStore {
    async fn get_opts(&self, location: &Path, options: GetOptions) -> Result<GetResult> {
        let is_parquet = location.as_ref().ends_with(".parquet");
        let _download = is_parquet.then(|| self.state.downloads.clone());
        let get = || self.get_or_confirm_absence(location, options.clone());
        let give_up = options.extensions.get().copied();
        self.retry_unless(give_up, "GET", location.as_ref(), get)
            .await
    }

    async fn put_opts(
        &self,
        location: &Path,
        payload: PutPayload,
        mut options: PutOptions,
    ) -> Result<PutResult> {
        if let object_store::PutMode::Update(version) = &mut options.mode
            && self.state.takes_bare_etags.load(Relaxed)
        {
            super::checks::etags::unquote(version);
        }
        if let Some(hasher) = self.hasher.clone()
            && options.extensions.get::<PayloadHash>().is_none()
        {
            let body = payload.clone();
            let hash = offload(body.content_length(), move || hasher.hash(&body)).await?;
            options.extensions.insert(hash);
        }
        let give_up = options.extensions.get().copied();
        self.retry_unless(give_up, "PUT", location.as_ref(), || {
            self.inner
                .put_opts(location, payload.clone(), options.clone())
        })
        .await
    }

    /// Buffers the parts and sends them in one PUT, since a single part can't be retried.
    async fn put_multipart_opts(
        &self,
        location: &Path,
        _: PutMultipartOptions,
    ) -> Result<Box<dyn MultipartUpload>> {
        Ok(Box::new(OnePut {
            store: self.clone(),
            location: location.clone(),
            parts: Vec::new(),
        }))
    }

    fn delete_stream(
        &self,
        locations: BoxStream<'static, Result<Path>>,
    ) -> BoxStream<'static, Result<Path>> {
        let store = self.clone();
        locations
            .try_chunks(MAX_KEYS_PER_DELETE)
            .map_err(|stream::TryChunksError(_, error)| error)
            .and_then(move |keys| store.clone().delete_chunk(keys))
            .map_ok(|keys| stream::iter(keys.into_iter().map(Ok)))
            .try_flatten()
            .boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        listing(self, prefix, None)
    }

    fn list_with_offset(
        &self,
        prefix: Option<&Path>,
        offset: &Path,
    ) -> BoxStream<'static, Result<ObjectMeta>> {
        listing(self, prefix, Some(offset))
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let place = prefix.map(ToString::to_string).unwrap_or_default();
        self.retry("LIST", &place, || self.inner.list_with_delimiter(prefix))
            .await
    }

    async fn copy_opts(&self, from: &Path, to: &Path, options: CopyOptions) -> Result<()> {
        self.retry("COPY", to.as_ref(), || {
            self.inner.copy_opts(from, to, options.clone())
        })
        .await
    }
}

/// A multipart upload that is sent as one PUT.
#[derive(Debug)]
struct OnePut {
    store: RetryingStore,
    location: Path,
    parts: Vec<PutPayload>,
}

#[async_trait]
impl MultipartUpload for OnePut {
    fn put_part(&mut self, part: PutPayload) -> UploadPart {
        self.parts.push(part);
        async { Ok(()) }.boxed()
    }

    async fn complete(&mut self) -> Result<PutResult> {
        let body: PutPayload = std::mem::take(&mut self.parts)
            .into_iter()
            .flatten()
            .collect();
        self.store
            .put_opts(&self.location, body, PutOptions::default())
            .await
    }

    async fn abort(&mut self) -> Result<()> {
        self.parts.clear();
        Ok(())
    }
}

#[cfg(test)]
mod tests;
