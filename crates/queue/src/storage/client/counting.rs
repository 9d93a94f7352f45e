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
use http::header::CONTENT_LENGTH;
use object_store::client::{
    HttpClient, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};

use super::transfer::Sender;
use crate::storage::answers::error_text::is_out_of_files;
use crate::storage::answers::mismatch::Mismatch;
use crate::storage::answers::outcome::{Outcome, note, one_line};
use crate::storage::connection::availability::Failure;
use crate::storage::connection::purpose::{Purpose, Target};
use crate::storage::connection::{ConnectionState, text};
use crate::storage::flow::bandwidth::is_large;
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
struct Cancelled<'a> {
    state: &'a ConnectionState,
    purpose: Purpose,
    target: Target,
    sent: u64,
}

impl Drop for Cancelled<'_> {
    fn drop(&mut self) {
        self.state
            .count_unanswered(self.purpose, self.target, self.sent);
    }
}

impl CountingService {
    /// Learns what an answer's headers say about the store. Returns the length of the body.
    fn note_answer(&self, method: &http::Method, headers: &http::HeaderMap, asked_us: i64) -> u64 {
        self.state.inspect_headers(headers, asked_us);
        if method == http::Method::PUT {
            self.state.note_encryption(headers);
        }
        let length = text(headers, CONTENT_LENGTH).and_then(|length| length.parse().ok());
        length.unwrap_or(0)
    }
}

#[async_trait]
impl HttpService for CountingService {
    async fn call(&self, mut request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let method = request.method().clone();
        let uri = request.uri().clone();
        let sent = request.body().content_length() as u64;
        let target = Target::new(uri.path(), uri.query());
        let upload = if is_large(sent) {
            // The other half of the stall timeout is left for a retry.
            let max_grace = self.stall_timeout / 2;
            let is_data_file = target == Target::DataFile;
            let bandwidth = &self.state.bandwidth;
            Some(bandwidth.upload(sent, is_data_file, max_grace).await)
        } else {
            None
        };
        let grace = upload.as_ref().map(|upload| Arc::new(upload.grace.into()));
        let _excused = grace
            .clone()
            .map(|grace| self.state.availability.excuse(grace));
        request.extensions_mut().insert(Sender {
            state: Some(self.state.clone()),
            grace,
        });
        let asked_us = s3mq_clock::wall_us();
        // A cancelled GET of an entry counts as a miss.
        let purpose = Purpose::of(method.as_str(), uri.path(), uri.query(), Some(404));

        let cancelled = Cancelled {
            state: &self.state,
            purpose,
            target,
            sent,
        };
        let response = self.inner.execute(request).await;
        std::mem::forget(cancelled);
        match (upload, &response) {
            (Some(upload), Ok(answer)) if answer.status().is_success() => upload.succeeded(),
            (Some(upload), Err(error)) if error.kind() == HttpErrorKind::Timeout => {
                upload.timed_out()
            }
            _ => {}
        }
        if let Err(error) = &response
            && is_out_of_files(error)
        {
            // Nothing was sent, so this is no failure of the store.
            note(Outcome {
                is_out_of_files: true,
                ..Outcome::default()
            });
            return response;
        }
        let mismatch = response
            .as_ref()
            .err()
            .and_then(|error| Mismatch::of(error));
        let (status, received) = match &response {
            Ok(response) => {
                let length = self.note_answer(&method, response.headers(), asked_us);
                (Some(response.status().as_u16()), length)
            }
            Err(error) => {
                self.state.availability.failed(Failure::NoAnswer(
                    one_line(error) + &Mismatch::advice(mismatch, self.wording),
                ));
                (None, 0)
            }
        };
        let is_listing = purpose == Purpose::List;
        let (response, outcome) = match response {
            // DeleteObjects is answered with 200 even if some keys could not be deleted.
            Ok(response)
                if is_listing
                    || method == http::Method::POST
                    || response.status().as_u16() >= 300 =>
            {
                inspect_response(response, is_listing).await
            }
            response => (
                response,
                Outcome {
                    status,
                    mismatch,
                    ..Outcome::default()
                },
            ),
        };
        // If the body broke off, the outcome has no status, so that the request is retried. It is
        // counted with the status that came before the body.
        let counted = Outcome {
            status: outcome.status.or(status),
            ..outcome.clone()
        };
        self.state
            .record(method.as_str(), &uri, &counted, [sent, received]);
        note(outcome);
        response
    }
}

/// Reads the body of an answer to find out its outcome, and returns the answer with the same body.
/// The outcome is empty if the body broke off. S3 may answer a listing with 200 and then fail,
/// which `object_store` would read as an empty listing: the status of such an answer is replaced by
/// that of an error.
async fn inspect_response(
    response: HttpResponse,
    is_listing: bool,
) -> (Result<HttpResponse, HttpError>, Outcome) {
    let (mut parts, body) = response.into_parts();
    let body = match body.bytes().await {
        Ok(body) => body,
        Err(error) => return (Err(error), Outcome::default()),
    };
    let header = |name: &str| parts.headers.get(name)?.to_str().ok();
    let status = parts.status.as_u16();
    let mut outcome = if is_listing || status >= 300 {
        Outcome::of(status, header, &body)
    } else {
        Outcome::from_deletion(status, &body)
    };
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
            self.0
                .record(request.method(), &uri, &outcome, [sent, received]);
        }
        Ok(())
    }
}
