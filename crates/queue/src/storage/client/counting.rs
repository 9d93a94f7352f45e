//! Counts every attempt on the wire, beneath both clients' retries.
//!
//! `object_store` sends through [`CountingService`], the AWS SDK reports through
//! [`CountingInterceptor`]. Bodies are counted by their declared length: a transfer that breaks off
//! halfway counts as whole. Headers and TLS are not counted.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use aws_sdk_s3::config::interceptors::FinalizerInterceptorContextRef;
use aws_sdk_s3::config::{ConfigBag, Intercept, RuntimeComponents};
use aws_sdk_s3::error::BoxError;
use object_store::client::{
    HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};

use super::transfer::RequestContext;
use crate::storage::answers::error_text::is_out_of_files;
use crate::storage::answers::mismatch::Mismatch;
use crate::storage::answers::outcome::{Outcome, note, one_line};
use crate::storage::connection::availability::Failure;
use crate::storage::connection::purpose::{Purpose, Target};
use crate::storage::connection::{BodyBytes, ConnectionState, content_length};
use crate::storage::flow::bandwidth::{Uploading, is_large};
use crate::storage::remedy::Wording;

/// Makes `object_store`'s HTTP client count its requests.
#[derive(Debug)]
pub(in crate::storage) struct CountingService {
    pub(in crate::storage) inner: HttpClient,
    pub(in crate::storage) state: Arc<ConnectionState>,
    pub(in crate::storage) wording: Wording,
    pub(in crate::storage) stall_timeout: Duration,
}

/// Counts an attempt that is cancelled before its answer: the store bills it all the same.
struct CancelGuard<'a> {
    state: &'a ConnectionState,
    purpose: Purpose,
    target: Target,
    sent: u64,
}

impl Drop for CancelGuard<'_> {
    fn drop(&mut self) {
        self.state
            .count_unanswered(self.purpose, self.target, self.sent);
    }
}

impl CountingService {
    /// Waits until a large upload may begin. Returns `None` at once for a small body.
    async fn begin_upload(&self, bytes: u64, target: Target) -> Option<Uploading<'_>> {
        if !is_large(bytes) {
            return None;
        }
        let bandwidth = &self.state.bandwidth;
        let turn = if target == Target::DataFile {
            bandwidth.wait_for_turn().await
        } else {
            None
        };
        // The upload's timeout is extended by at most half the stall timeout, which leaves time for
        // a retry.
        let max_grace = self.stall_timeout / 2;
        Some(bandwidth.begin_upload(bytes, turn, max_grace))
    }

    /// Updates the connection's state from the headers of a response.
    fn note_answer(&self, method: &http::Method, headers: &http::HeaderMap, asked_us: i64) {
        self.state.inspect_headers(headers, asked_us);
        if method == http::Method::PUT {
            self.state.note_encryption(headers);
        }
    }

    /// Counts an attempt that got no answer, and returns its outcome.
    fn note_no_answer(
        &self,
        method: &http::Method,
        uri: &http::Uri,
        sent: u64,
        error: &HttpError,
    ) -> Outcome {
        if is_out_of_files(error) {
            // Nothing was sent, so this is no failure of the store.
            return Outcome {
                is_out_of_files: true,
                ..Outcome::default()
            };
        }
        let mismatch = Mismatch::of(error);
        let text = one_line(error) + &Mismatch::advice(mismatch, self.wording);
        self.state.availability.failed(Failure::NoAnswer(text));

        let outcome = Outcome {
            mismatch,
            ..Outcome::default()
        };
        let bytes = BodyBytes { sent, received: 0 };
        self.state.record(method.as_str(), uri, &outcome, bytes);
        outcome
    }
}

#[async_trait]
impl HttpService for CountingService {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let method = request.method().clone();
        let uri = request.uri().clone();
        let sent = request.body().content_length() as u64;
        let target = Target::new(uri.path(), uri.query());

        let upload = self.begin_upload(sent, target).await;
        let grace = upload.as_ref().map(|upload| Arc::new(upload.grace.into()));
        let _excused = grace
            .clone()
            .map(|grace| self.state.availability.excuse(grace));
        request.extensions_mut().insert(RequestContext {
            state: Some(self.state.clone()),
            grace,
        });
        let asked_us = s3mq_clock::wall_us();
        // A cancelled GET of an entry counts as a miss.
        let purpose = Purpose::of(method.as_str(), uri.path(), uri.query(), Some(404));

        let cancel_guard = CancelGuard {
            state: &self.state,
            purpose,
            target,
            sent,
        };
        let response = self.inner.execute(request).await;
        std::mem::forget(cancel_guard);
        if let Some(upload) = upload {
            end_upload(upload, &response);
        }

        let response = match response {
            Ok(response) => response,
            Err(error) => {
                note(self.note_no_answer(&method, &uri, sent, &error));
                return Err(error);
            }
        };
        self.note_answer(&method, response.headers(), asked_us);
        let status = response.status().as_u16();
        let received = content_length(response.headers()).unwrap_or(0);
        let (response, outcome) = inspect_response(response, &method, purpose).await;

        // If the body was cut off, `outcome` has no status, so that the request is retried. The
        // request counters still use the status from the response's head.
        let counted = Outcome {
            status: outcome.status.or(Some(status)),
            ..outcome.clone()
        };
        let bytes = BodyBytes { sent, received };
        self.state.record(method.as_str(), &uri, &counted, bytes);
        note(outcome);
        response
    }
}

/// Ends a large upload, and updates the bandwidth estimate if it succeeded or timed out.
fn end_upload(upload: Uploading<'_>, response: &Result<HttpResponse, HttpError>) {
    match response {
        Ok(answer) if answer.status().is_success() => upload.succeeded(),
        Err(error) if error.kind() == HttpErrorKind::Timeout => upload.timed_out(),
        _ => {}
    }
}

/// Returns an answer together with its outcome. A body that may hold an error is read and put back.
/// The outcome is empty if that body broke off.
async fn inspect_response(
    response: HttpResponse,
    method: &http::Method,
    purpose: Purpose,
) -> (Result<HttpResponse, HttpError>, Outcome) {
    let status = response.status().as_u16();
    let is_listing = purpose == Purpose::List;
    // DeleteObjects, which is a POST, is answered with 200 even if some keys could not be deleted.
    let may_hold_error = is_listing || method == http::Method::POST || status >= 300;
    if !may_hold_error {
        let outcome = Outcome {
            status: Some(status),
            ..Outcome::default()
        };
        return (Ok(response), outcome);
    }

    let (mut parts, body) = response.into_parts();
    let body = match body.bytes().await {
        Ok(body) => body,
        Err(error) => return (Err(error), Outcome::default()),
    };
    let header = |name: &str| parts.headers.get(name)?.to_str().ok();
    let mut outcome = if is_listing || status >= 300 {
        Outcome::of(status, header, &body)
    } else {
        Outcome::from_deletion(status, &body)
    };

    // S3 may answer a listing with status 200 and an error in the body. `object_store` would read
    // that as an empty listing, so replace the status by an error status.
    if is_listing && parts.status.is_success() && outcome.code.is_some() {
        parts.status = if outcome.is_temporary() {
            http::StatusCode::INTERNAL_SERVER_ERROR
        } else {
            http::StatusCode::BAD_REQUEST
        };
        outcome.status = Some(parts.status.as_u16());
    }
    (Ok(HttpResponse::from_parts(parts, body.into())), outcome)
}

/// Makes the AWS SDK's client count its requests.
#[derive(Debug)]
pub(in crate::storage) struct CountingInterceptor(pub(in crate::storage) Arc<ConnectionState>);

#[aws_smithy_runtime_api::client::interceptors::dyn_dispatch_hint]
impl Intercept for CountingInterceptor {
    fn name(&self) -> &'static str {
        "CountingInterceptor"
    }

    fn read_after_attempt(
        &self,
        context: &FinalizerInterceptorContextRef<'_>,
        _components: &RuntimeComponents,
        _config: &mut ConfigBag,
    ) -> Result<(), BoxError> {
        if let Some(request) = context.request()
            && let Ok(uri) = request.uri().parse::<http::Uri>()
        {
            let sent = request.body().content_length().unwrap_or(0);
            let response = context.response();
            let status = response.map(|response| response.status().as_u16());
            let received = response
                .and_then(|response| response.headers().get("content-length")?.parse().ok())
                .unwrap_or(0);
            let outcome = Outcome {
                status,
                ..Outcome::default()
            };
            let bytes = BodyBytes { sent, received };
            self.0.record(request.method(), &uri, &outcome, bytes);
        }
        Ok(())
    }
}
