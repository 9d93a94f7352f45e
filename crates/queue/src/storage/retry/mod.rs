//! The one place that decides whether a request is retried, after which pause and until when.
//!
//! Every request of `object_store`'s client goes through [`RetryingStore`], including those of
//! delta-rs and its kernel; the client's own retries are off. The outcome of an attempt is recorded
//! where the answer is seen (`counting`). An outage concerns the whole store, so an answer to any
//! request ends it.
//!
//! A 404 without the code `NoSuchKey` may come from a gateway, so [`absence`] confirms or retries
//! it. Whether a retried conditional PUT met its own object is left to the caller.

mod absence;
mod listing;
pub(super) mod observed_reads;

use std::cell::Cell;
use std::error::Error;
use std::fmt;
use std::future::Future;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;

use async_trait::async_trait;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, TryStreamExt, future, stream};
use object_store::aws::AmazonS3;
use object_store::client::{HttpError, HttpErrorKind};
use object_store::path::Path;
use object_store::{
    CopyOptions, Error as StoreError, GetOptions, GetResult, ListResult, MultipartUpload,
    ObjectMeta, ObjectStore, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
    UploadPart,
};
use s3mq_clock::monotonic_ns;
use s3mq_seam::random;

pub(crate) use self::absence::poll_options;
use self::listing::listing;
use self::observed_reads::{CachedObject, ObservedReads};
use super::answers::mismatch::Mismatch;
use super::answers::outcome::{
    OUTCOME, Outcome, RequestFailed, is_transient, note, one_line, refusal, with_outcome,
};
use super::config::Settings;
use super::connection::ConnectionState;
use super::connection::availability::{Availability, AvailableTime, MIN_PAUSE, WARN_AFTER};
use super::remedy::Remedy;

/// The longest pause before the first retry.
const FIRST_BACKOFF: Duration = Duration::from_millis(10);
/// The longest pause between two attempts. It is short so that the end of an outage is noticed
/// soon.
pub(crate) const MAX_BACKOFF: Duration = Duration::from_secs(1);
/// For how long a 404 that isn't from the store is retried before any request has succeeded.
const FIRST_404S: Duration = Duration::from_secs(3);
/// The most keys of one DeleteObjects request.
const MAX_KEYS_PER_DELETE: usize = 1_000;

tokio::task_local! {
    /// How many attempts were made within [`counting_attempts`].
    static ATTEMPTS: Cell<u32>;
}

/// Runs requests and returns their result and how many attempts they took.
pub(crate) async fn counting_attempts<T>(requests: impl Future<Output = T>) -> (T, u32) {
    let counted = async {
        let done = requests.await;
        (done, ATTEMPTS.with(Cell::get))
    };
    ATTEMPTS.scope(Cell::new(0), counted).await
}

/// Exponential backoff with full jitter: each pause is random, between zero and a maximum that
/// doubles every time. The jitter keeps producers that lost to the same commit from colliding
/// again. The field is the next pause's maximum.
#[derive(Debug)]
pub(crate) struct Backoff(pub Duration);

impl Backoff {
    /// Pauses, and doubles the maximum of the next pause, up to `max`.
    pub(crate) async fn pause(&mut self, max: Duration) {
        tokio::time::sleep(self.0.mul_f64(random::fraction())).await;
        self.0 = (self.0 * 2).min(max);
    }
}

/// A store whose requests are retried.
///
/// A failure is retryable if the same request may succeed a little later: no answer came, the
/// answer was a temporary error (5xx other than 501 and 505, 429, 408, or a code that says so), a
/// body broke off, or a 404 isn't the store's (`absence`). The request is retried for the retry
/// timeout, which only counts time in which the store answers other requests, or until an outage
/// has lasted for the stall timeout. A PUT whose answer was lost is sent again. So a conditional
/// PUT may be answered "exists" because of its own object, and the caller has to read what is
/// there.
#[derive(Clone, Debug)]
pub(super) struct RetryingStore {
    pub(super) inner: Arc<dyn ObjectStore>,
    /// The same store, for listing it page by page.
    pub(super) pages: Arc<AmazonS3>,
    pub(super) state: Arc<ConnectionState>,
    pub(super) config: Arc<Settings>,
    pub(super) reads: Option<ObservedReads>,
    /// The file name of objects that are reported as not found, in any directory.
    pub(super) hidden: Option<&'static str>,
    /// Whether a request has succeeded. Before that, a foreign 404 more likely means a wrong
    /// endpoint.
    pub(super) has_succeeded: Arc<AtomicBool>,
}

impl RetryingStore {
    async fn get(&self, location: Path, options: GetOptions) -> Result<GetResult> {
        if self
            .hidden
            .is_some_and(|hidden| location.filename() == Some(hidden))
        {
            return Err(StoreError::NotFound {
                path: location.to_string(),
                source: "it is hidden".into(),
            });
        }
        let inner = self.inner.clone();
        let is_head = options.head;
        let is_whole = options.range.is_none();
        let reads = self.reads.clone().filter(|_| is_whole && !is_head);
        if let Some(kept) = reads.as_ref().and_then(|reads| reads.take(&location)) {
            return Ok(kept.into());
        }
        let get = async move {
            let result = inner.get_opts(&location, options).await?;
            if is_head {
                return Ok(result);
            }
            let meta = result.meta.clone();
            let range = result.range.clone();
            let attributes = result.attributes.clone();
            let body = result.bytes().await.inspect_err(|_| {
                let _ = OUTCOME.try_with(|noted| noted.borrow_mut().is_cut_off = true);
            })?;
            let read = CachedObject {
                meta,
                range,
                attributes,
                body,
            };
            if let Some(reads) = reads {
                reads.note(location, &read);
            }
            Ok(read.into())
        };
        let Some(ObservedReads { permits, .. }) = self.reads.clone() else {
            return get.await;
        };
        // In a task of its own: the kernel may start one GET and not poll it again until it has
        // read another file, which would wait for the permit of the first GET.
        let task = tokio::spawn(with_outcome(async move {
            let _permit = permits.acquire_owned().await;
            get.await
        }));
        let (result, outcome) = task
            .await
            .map_err(|source| StoreError::JoinError { source })?;
        note(outcome);
        result
    }

    pub(super) async fn retry<T, F>(
        &self,
        method: &str,
        key: &str,
        mut attempt: impl FnMut() -> F,
    ) -> Result<T>
    where
        F: Future<Output = Result<T>>,
    {
        let request = || format!("{method} {key}");
        let availability = &self.state.availability;
        let started_ns = monotonic_ns();
        let _waiting = availability.begin_request();
        let tried = AvailableTime::begin(availability, self.config.stall_timeout);
        let mut stall = pin!(stall(availability, self.config.stall_timeout, request));
        let mut backoff = Backoff(FIRST_BACKOFF);
        let failed = |attempts, outcome, outage, is_retryable, detail: String| {
            let seconds = (monotonic_ns() - started_ns) as f64 / 1e9;
            let text = match attempts {
                ..=1 => detail,
                _ => format!(
                    "{detail} ({}, {attempts} attempts in {seconds:.1} s)",
                    request()
                ),
            };
            RequestFailed {
                text,
                attempts,
                outcome,
                outage,
                is_retryable,
                is_timed_out: false,
            }
        };
        let mut attempts = 0;
        let mut last = Outcome::default();
        let mut retry_timeout = self.config.retry_timeout;
        loop {
            attempts += 1;
            let _ = ATTEMPTS.try_with(|counted| counted.set(counted.get() + 1));
            let attempt_and_pause = async {
                let sent = tokio::time::Instant::now();
                let tried_before = if attempts == 1 {
                    Duration::ZERO
                } else {
                    tried.elapsed()
                };
                let (result, outcome) = with_outcome(attempt()).await;
                // Behind a proxy, a 503 may have no code.
                if method == "GET" && (outcome.is_throttled() || outcome.status == Some(503)) {
                    self.state.throttle.throttled(sent);
                }
                let Err(error) = result else {
                    return Some(result);
                };
                let is_doubtful_404 = is_doubtful_404(method, &error, &outcome);
                let is_retryable = is_retryable(method, &error, &outcome)
                    || (is_doubtful_404
                        && (self.has_succeeded.load(Relaxed) || tried.elapsed() < FIRST_404S));
                last = outcome;
                // An attempt counts for one request timeout at most, so that a long transfer that
                // breaks off is retried too.
                let took = tried.elapsed().saturating_sub(tried_before);
                retry_timeout =
                    retry_timeout.saturating_add(took.saturating_sub(self.config.request_timeout));
                if is_retryable && tried.elapsed() < retry_timeout {
                    tracing::debug!(
                        method,
                        key,
                        attempts,
                        status = last.status,
                        code = last.code.as_deref(),
                        took_ms = took.as_millis(),
                        max_pause_ms = backoff.0.as_millis(),
                        "retrying a request"
                    );
                    backoff.pause(MAX_BACKOFF).await;
                    return None;
                }
                let is_no_answer = is_retryable || last.is_of_kms() || is_doubtful_404;
                Some(Err(with_failed_request(error, is_no_answer, |error| {
                    let is_timed_out = is_timeout(error);
                    let detail = self.describe_failure(method, error, &last);
                    RequestFailed {
                        is_timed_out,
                        ..failed(attempts, last.clone(), None, is_retryable, detail)
                    }
                })))
            };
            tokio::select! {
                biased;
                ended = attempt_and_pause => match ended {
                    None => {}
                    Some(Ok(done)) => {
                        availability.answered();
                        self.has_succeeded.store(true, Relaxed);
                        return Ok(done);
                    }
                    Some(Err(error)) => return Err(error),
                },
                outage = &mut stall => {
                    let (answer, said) = availability.failure();
                    let detail = format!("the store {answer} for {:.0} s{said}", outage.as_secs_f64());
                    let source = Box::new(failed(attempts, last, Some(outage), true, detail));
                    return Err(StoreError::Generic { store: "S3", source });
                }
            }
        }
    }

    /// Says why a request failed for good, and what helps. `last` is its last attempt's outcome.
    fn describe_failure(&self, method: &str, error: &StoreError, last: &Outcome) -> String {
        // The store's own words come first, since the client reports every 409 as an object that
        // exists.
        if let Some(status) = last.status
            && last.is_temporary()
        {
            return format!("the store answers {status}, {}", last.code_and_message());
        }
        if last.is_foreign_404() {
            let code = last
                .code
                .as_ref()
                .map(|code| format!(" ({code})"))
                .unwrap_or_default();
            return format!(
                "a 404 that is not from the store{code}; check the endpoint \
                                 and any gateway in between"
            );
        }
        if last.status.is_some() && (last.code.is_some() || last.is_denied()) {
            return refusal(method, last, self.config.is_directory_bucket());
        }
        let advice = if is_timeout(error) {
            self.timeout_advice()
        } else {
            Mismatch::advice(last.mismatch, self.config.wording)
        };
        one_line(error) + &advice
    }

    /// What to do if attempts time out before the whole answer has come.
    fn timeout_advice(&self) -> String {
        let one = self.config.request_timeout.as_secs_f64();
        let all = self.config.retry_timeout.as_secs_f64();
        format!(
            "; an attempt may go without progress for {one} s {}, and all attempts together \
             {all} s {}",
            self.config.words(Remedy::RequestTimeout),
            self.config.words(Remedy::RetryTimeout)
        )
    }
}

/// Whether an attempt got a 404 that doesn't prove that the object is absent.
fn is_doubtful_404(method: &str, error: &StoreError, outcome: &Outcome) -> bool {
    let reads_as_absent =
        matches!(method, "GET" | "HEAD") && matches!(error, StoreError::NotFound { .. });
    outcome.is_foreign_404() || (reads_as_absent && outcome.is_unproven_404())
}

/// Whether the same request may succeed a little later, with nothing else changed.
fn is_retryable(method: &str, error: &StoreError, outcome: &Outcome) -> bool {
    match outcome.status {
        _ if outcome.is_temporary() => true,
        _ if !matches!(error, StoreError::Generic { .. }) => false,
        None => !outcome.is_out_of_files,
        Some(status) if is_transient(status) => true,
        // The store answered with success, but the client reports an error. The answers to other
        // methods than GET and PUT are XML, which may have been cut off as well.
        Some(200..=299) => {
            outcome.code.is_none() && (outcome.is_cut_off || !matches!(method, "GET" | "PUT"))
        }
        Some(_) => false,
    }
}

/// Whether an attempt timed out.
fn is_timeout(error: &(dyn Error + 'static)) -> bool {
    let causes = std::iter::successors(Some(error), |cause| (*cause).source());
    let mut kinds = causes
        .filter_map(|cause| cause.downcast_ref::<HttpError>())
        .map(HttpError::kind);
    kinds.any(|kind| kind == HttpErrorKind::Timeout)
}

/// Returns the error with a [`RequestFailed`] as its source. Answers such as "not found" are
/// returned unchanged. A failure that only has the status of such an answer becomes a generic
/// error.
fn with_failed_request(
    error: StoreError,
    is_no_answer: bool,
    failed: impl FnOnce(&StoreError) -> RequestFailed,
) -> StoreError {
    match &error {
        StoreError::Generic { store, .. } => StoreError::Generic {
            store,
            source: Box::new(failed(&error)),
        },
        _ if is_no_answer => StoreError::Generic {
            store: "S3",
            source: Box::new(failed(&error)),
        },
        StoreError::PermissionDenied { path, .. } => StoreError::PermissionDenied {
            path: path.clone(),
            source: Box::new(failed(&error)),
        },
        StoreError::Unauthenticated { path, .. } => StoreError::Unauthenticated {
            path: path.clone(),
            source: Box::new(failed(&error)),
        },
        _ => error,
    }
}

/// Waits until the store has answered nothing for `timeout`, and returns how long that outage has
/// lasted. Logs a warning after [`WARN_AFTER`].
pub(super) async fn stall(
    availability: &Availability,
    timeout: Duration,
    request: impl Fn() -> String,
) -> Duration {
    let mut next = WARN_AFTER.min(timeout);
    loop {
        // An outage stands still during an upload, and leaps if the upload fails.
        availability.sleep(next.clamp(MIN_PAUSE, WARN_AFTER)).await;
        let outage = availability.outage();
        if outage >= timeout {
            return outage;
        }
        let next_limit = if outage < WARN_AFTER {
            WARN_AFTER.min(timeout)
        } else {
            timeout
        };
        next = next_limit - outage;
        if outage >= WARN_AFTER && availability.take_warning() {
            let (answer, said) = availability.failure();
            tracing::warn!(
                "the store {answer} for {:.0} s: {}{said}; retrying for another {:.0} s \
                 (the stall timeout)",
                outage.as_secs_f64(),
                request(),
                next.as_secs_f64()
            );
        }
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
        let _download = location
            .as_ref()
            .ends_with(".parquet")
            .then(|| self.state.downloads.clone());
        let get = || self.get_or_confirm_absence(location, options.clone());
        self.retry("GET", location.as_ref(), get).await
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
        self.retry("PUT", location.as_ref(), || {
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
            .map_err(|error| error.1)
            .and_then(move |keys| {
                let store = store.clone();
                async move {
                    let first = keys.first().map(ToString::to_string).unwrap_or_default();
                    let delete = || async {
                        let sent = stream::iter(keys.clone().into_iter().map(Ok)).boxed();
                        let deleted = store
                            .inner
                            .delete_stream(sent)
                            .try_for_each(|_| future::ready(Ok(())));
                        let Err(error) = deleted.await else {
                            return Ok(());
                        };
                        // The client reports a key that didn't exist as an error, and returns only
                        // the first error.
                        OUTCOME.with(|noted| noted.borrow().deletion(error))
                    };
                    store.retry("DELETE", &first, delete).await?;
                    Ok(stream::iter(keys.into_iter().map(Ok)))
                }
            })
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
