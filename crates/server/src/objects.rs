//! Helpers for the operations on objects: receiving bodies, reading byte ranges, and checking the
//! preconditions of reads.

use std::ops::Range as Span;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures::StreamExt;
use http::HeaderMap;
use http::header::ETAG;
use s3s::dto::*;
use s3s::{S3Error, S3Result, s3_error};

use super::blob::{Object as Stored, ObjectInfo};
use super::budget::{Budget, Chunk};
use super::service::Service;
use super::store::{failed, matches, precondition_failed};

/// The largest buffer that is allocated for a body before its first bytes arrive.
const MAX_RESERVED_BYTES: u64 = 64 << 20;

/// An object whose bytes are ready to be read.
pub(super) struct OpenObject {
    pub(super) object: Arc<Stored>,
    /// The byte range of the object that `body` contains.
    pub(super) span: Span<u64>,
    pub(super) body: StreamingBlob,
}

impl Service {
    /// Looks up an object and opens the requested range of its bytes.
    pub(super) async fn read(
        &self,
        bucket: &str,
        key: &str,
        range: Option<Range>,
        conditions: &ReadConditions,
    ) -> S3Result<OpenObject> {
        let mut object = self.store.object(bucket, key)?;
        loop {
            conditions.check(&object.info)?;
            let span = span(range, object.info.size)?;
            match object.blob.read(span.clone()).await {
                Ok(body) => return Ok(OpenObject { object, span, body }),
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                    // The object was replaced or removed between look-up and opening: use the
                    // current one.
                    let current = self.store.object(bucket, key)?;
                    if Arc::ptr_eq(&current, &object) {
                        return Err(unreadable(error));
                    }
                    object = current;
                }
                Err(error) => return Err(unreadable(error)),
            }
        }
    }
}

/// The conditional headers of a read.
#[derive(Default)]
pub(super) struct ReadConditions {
    pub(super) if_match: Option<ETagCondition>,
    pub(super) if_none_match: Option<ETagCondition>,
    pub(super) if_modified_since: Option<Timestamp>,
    pub(super) if_unmodified_since: Option<Timestamp>,
}

impl ReadConditions {
    /// Checks the conditions in the order of RFC 9110, in which an ETag takes precedence over a
    /// time.
    pub(super) fn check(&self, info: &ObjectInfo) -> S3Result<()> {
        let modified = Timestamp::from(whole_seconds(info.modified));
        let is_expected = match (&self.if_match, &self.if_unmodified_since) {
            (Some(wanted), _) => matches(wanted, info),
            (None, Some(time)) => modified <= *time,
            (None, None) => true,
        };
        if !is_expected {
            return Err(precondition_failed());
        }
        let is_known = match (&self.if_none_match, &self.if_modified_since) {
            (Some(known), _) => matches(known, info),
            (None, Some(time)) => modified <= *time,
            (None, None) => false,
        };
        if is_known {
            let mut error = s3_error!(NotModified);
            let tag = etag(info)
                .to_http_header()
                .map_err(S3Error::internal_error)?;
            error.set_headers(HeaderMap::from_iter([(ETAG, tag)]));
            return Err(error);
        }
        Ok(())
    }
}

pub(super) fn etag(info: &ObjectInfo) -> ETag {
    ETag::Strong(info.etag.clone())
}

/// A time in whole seconds, as in HTTP dates.
fn whole_seconds(time: SystemTime) -> SystemTime {
    let since_epoch = time
        .duration_since(SystemTime::UNIX_EPOCH)
        .unwrap_or_default();
    SystemTime::UNIX_EPOCH + Duration::from_secs(since_epoch.as_secs())
}

/// Resolves a request's `Range` header against the object's size.
fn span(range: Option<Range>, size: u64) -> S3Result<Span<u64>> {
    match range {
        None => Ok(0..size),
        // S3 refuses every range of an empty object, whereas `s3s` would accept a suffix range.
        Some(_) if size == 0 => Err(s3_error!(InvalidRange)),
        Some(range) => Ok(range.check(size)?),
    }
}

/// Refuses a request for a version. S3 calls the only version of an unversioned object `null`.
pub(super) fn check_no_version(version: Option<&str>) -> S3Result<()> {
    match version {
        None | Some("null") => Ok(()),
        Some(_) => Err(s3_error!(NotImplemented, "Versions are not implemented.")),
    }
}

pub(super) fn unreadable(error: impl std::fmt::Display) -> S3Error {
    tracing::warn!("an object cannot be read: {error}");
    s3_error!(InternalError, "The object cannot be read: {error}")
}

/// Receives a body of at most `max_bytes` into a buffer of exactly its size. This is deliberately
/// not zero-copy: each frame is a slice of the connection's read buffer, and would keep that whole
/// buffer alive.
pub(super) async fn receive(
    body: Option<StreamingBlob>,
    length: Option<i64>,
    max_bytes: u64,
    budget: &Arc<Budget>,
) -> S3Result<Chunk> {
    let mut held = budget.take(0).map_err(failed)?;
    let Some(mut body) = body else {
        return Ok(Chunk {
            bytes: Bytes::new(),
            _held: Arc::new(held),
        });
    };
    let expected = length.and_then(|length| u64::try_from(length).ok());
    if expected.is_some_and(|length| length > max_bytes) {
        discard(body).await;
        return Err(too_large());
    }
    // Reserve memory for the `Content-Length` now. Any further bytes are reserved as they arrive.
    if let Err(error) = held.grow(expected.unwrap_or_default()) {
        let error = failed(error);
        discard(body).await;
        return Err(error);
    }

    let capacity = expected.unwrap_or_default().min(MAX_RESERVED_BYTES);
    let mut bytes = Vec::with_capacity(capacity as usize);
    while let Some(frame) = body.next().await {
        let frame = frame
            .map_err(|error| s3_error!(IncompleteBody, "The body did not come whole: {error}"))?;
        let size = (bytes.len() + frame.len()) as u64;
        if size > max_bytes {
            discard(body).await;
            return Err(too_large());
        }
        if expected.is_none_or(|length| size > length)
            && let Err(error) = held.grow(frame.len() as u64)
        {
            let error = failed(error);
            discard(body).await;
            return Err(error);
        }
        bytes.extend_from_slice(&frame);
    }
    if expected.is_some_and(|length| length != bytes.len() as u64) {
        return Err(s3_error!(IncompleteBody));
    }
    // Only a body of unknown length, or of more than MAX_RESERVED_BYTES, has unused capacity.
    bytes.shrink_to_fit();
    Ok(Chunk {
        bytes: Bytes::from(bytes),
        _held: Arc::new(held),
    })
}

/// How many bytes of a refused request's body are drained. If the connection closed while the
/// client was still sending, the client might never read the error response.
const MAX_DROPPED_BYTES: u64 = 64 << 20;
/// Draining a refused request's body stops if the client sends nothing for this long.
const DRAIN_IDLE_TIMEOUT: Duration = Duration::from_millis(250);

/// Reads and discards the body of a refused request.
pub(super) async fn discard(mut body: StreamingBlob) {
    let mut dropped_bytes = 0;
    while dropped_bytes < MAX_DROPPED_BYTES
        && let Ok(Some(Ok(frame))) = tokio::time::timeout(DRAIN_IDLE_TIMEOUT, body.next()).await
    {
        dropped_bytes += frame.len() as u64;
    }
}

pub(super) fn too_large() -> S3Error {
    s3_error!(
        EntityTooLarge,
        "The object is larger than this server allows; --max-object-mib raises the limit."
    )
}
