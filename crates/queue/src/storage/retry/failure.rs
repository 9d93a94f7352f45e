//! Classifies a failed attempt as retryable or permanent, and builds the error for the user.

use object_store::Error;
use object_store::client::{HttpError, HttpErrorKind};

use crate::storage::answers::mismatch::Mismatch;
use crate::storage::answers::outcome::{
    Authorization, Outcome, RequestFailed, describe_refusal, is_transient, one_line,
};
use crate::storage::config::Settings;
use crate::storage::remedy::Remedy;

/// Whether an attempt got a 404 that doesn't prove that the object is absent.
pub(super) fn is_doubtful_404(method: &str, error: &Error, outcome: &Outcome) -> bool {
    let reads_as_absent =
        matches!(method, "GET" | "HEAD") && matches!(error, Error::NotFound { .. });
    outcome.is_foreign_404() || (reads_as_absent && outcome.is_unproven_404())
}

/// Whether the same request may succeed a little later, with nothing else changed.
pub(super) fn is_retryable(method: &str, error: &Error, outcome: &Outcome) -> bool {
    if outcome.is_temporary() {
        return true;
    }
    // The other kinds of error are definite answers, such as "not found" or "denied".
    if !matches!(error, Error::Generic { .. }) {
        return false;
    }
    match outcome.status {
        None => {
            let is_invalid = network_error(error) == Some(HttpErrorKind::InvalidRequest);
            !is_invalid && !outcome.is_out_of_files
        }
        // The store answered with success, but the client reports an error. A retry helps if the
        // body was cut off. For a GET, `is_cut_off` records that; for an XML response, it is
        // assumed.
        Some(200..=299) => {
            let is_xml = !matches!(method, "GET" | "PUT");
            outcome.code.is_none() && (outcome.is_cut_off || is_xml)
        }
        Some(status) => is_transient(status),
    }
}

/// How an attempt's connection failed, if it did. Unlike the error's text, this holds no URL.
pub(super) fn network_error(error: &(dyn std::error::Error + 'static)) -> Option<HttpErrorKind> {
    std::iter::successors(Some(error), |cause| (*cause).source())
        .find_map(|cause| cause.downcast_ref::<HttpError>())
        .map(HttpError::kind)
}

/// Whether an attempt timed out.
pub(super) fn is_timeout(error: &(dyn std::error::Error + 'static)) -> bool {
    std::iter::successors(Some(error), |cause| (*cause).source())
        .filter_map(|cause| cause.downcast_ref::<HttpError>())
        .any(|cause| cause.kind() == HttpErrorKind::Timeout)
}

/// Says why a request failed for good, and what helps. `last` is its last attempt's outcome.
pub(super) fn describe(config: &Settings, method: &str, error: &Error, last: &Outcome) -> String {
    // Prefer the store's own code and message, since `object_store` reports every 409 as "already
    // exists".
    if let Some(status) = last.status
        && last.is_temporary()
    {
        return format!("the store answers {status}, {}", last.code_and_message());
    }
    if last.is_foreign_404() {
        let code = match &last.code {
            Some(code) => format!(" ({code})"),
            None => String::new(),
        };
        return format!(
            "a 404 that is not from the store{code}; check the endpoint and any gateway in between"
        );
    }
    if last.status.is_some() && (last.code.is_some() || last.is_denied()) {
        let authorization = if config.is_directory_bucket() {
            Authorization::PerSession
        } else {
            Authorization::PerRequest
        };
        return describe_refusal(method, last, authorization);
    }
    let advice = if is_timeout(error) {
        timeout_advice(config)
    } else {
        Mismatch::advice(last.mismatch, config.wording)
    };
    one_line(error) + &advice
}

/// The advice to the user if attempts time out before the response is complete.
fn timeout_advice(config: &Settings) -> String {
    let request_seconds = config.request_timeout.as_secs_f64();
    let retry_seconds = config.retry_timeout.as_secs_f64();
    format!(
        "; an attempt may go without progress for {request_seconds} s {}, and all attempts \
         together {retry_seconds} s {}",
        config.words(Remedy::RequestTimeout),
        config.words(Remedy::RetryTimeout)
    )
}

/// Replaces `error` by a generic error, which no caller takes for a definite answer.
pub(super) fn generic_error(error: &Error, failed: RequestFailed) -> Error {
    let store = match error {
        Error::Generic { store, .. } => store,
        _ => "S3",
    };
    Error::Generic {
        store,
        source: Box::new(failed),
    }
}

/// Returns the same kind of error with a [`RequestFailed`] as its source. Ordinary answers, such as
/// "not found", are returned unchanged.
pub(super) fn with_source(error: Error, failed: impl FnOnce(&Error) -> RequestFailed) -> Error {
    match &error {
        Error::Generic { .. } => generic_error(&error, failed(&error)),
        Error::PermissionDenied { path, .. } => Error::PermissionDenied {
            path: path.clone(),
            source: Box::new(failed(&error)),
        },
        Error::Unauthenticated { path, .. } => Error::Unauthenticated {
            path: path.clone(),
            source: Box::new(failed(&error)),
        },
        _ => error,
    }
}
