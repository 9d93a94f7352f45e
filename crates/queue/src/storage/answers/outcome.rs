//! The outcome of an attempt, and the error of a request that failed for good.
//!
//! `object_store` doesn't pass on an answer's status and code. So the HTTP layer beneath it notes
//! them in a task-local variable, where the retry loop above it reads them.

use std::cell::RefCell;
use std::error::Error;
use std::time::{Duration, UNIX_EPOCH};

use s3mq_clock::wall_us;

use super::error_text::{compact, excerpt, without_middle};
use super::mismatch::Mismatch;
use super::xml::ErrorBody;

pub(in crate::storage) const NO_SUCH_KEY: &str = "NoSuchKey";

/// Codes of temporary errors, from S3's "List of error codes". They count whatever the HTTP status
/// is, both for a whole request and for one key of a DeleteObjects request. Other codes, such as
/// `AccessDenied`, are permanent.
const RETRYABLE_CODES: [&str; 6] = [
    "ConditionalRequestConflict",
    "InternalError",
    "OperationAborted",
    "RequestTimeout",
    "RequestTimeoutException",
    "ServiceUnavailable",
];
/// Codes of throttling: S3's own, and those that AWS's SDKs treat as such.
const THROTTLING_CODES: [&str; 9] = [
    "BandwidthLimitExceeded",
    "RequestLimitExceeded",
    "RequestThrottled",
    "SlowDown",
    "ThrottledException",
    "Throttling",
    "ThrottlingException",
    "TooManyRequests",
    "TooManyRequestsException",
];

/// Codes for a full store or bucket: MinIO's, Ceph's, and the code that goes with status 507.
const FULL_CODES: [&str; 4] = [
    "XMinioAdminBucketQuotaExceeded",
    "XMinioStorageFull",
    "QuotaExceeded",
    "InsufficientStorage",
];

tokio::task_local! {
    /// The outcome of the current attempt.
    pub(in crate::storage) static OUTCOME: RefCell<Outcome>;
}

/// The outcome of one HTTP attempt.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// The HTTP status; `None` if no answer came, or if the body of an error or a listing broke
    /// off.
    pub status: Option<u16>,
    /// S3's error code and message, if the answer has them.
    pub code: Option<String>,
    pub message: Option<String>,
    /// The `Location` header: the target of a redirect.
    pub location: Option<String>,
    /// The region of the bucket or the store, if the answer names it.
    pub region: Option<String>,
    /// The mismatch of protocol or certificate that made the attempt fail, if there was one.
    pub mismatch: Option<Mismatch>,
    /// How far the store's clock, by its `Date` header, is ahead of this host's, in seconds.
    pub clock_offset_seconds: Option<i64>,
    /// Whether the body of a GET broke off.
    pub is_cut_off: bool,
    /// Whether nothing was sent, because this process or the system can't open another file.
    pub is_out_of_files: bool,
    /// Whether this was a DeleteObjects request after which none of its keys exists.
    pub is_deleted: bool,
}

impl Outcome {
    /// Whether the store couldn't deliver an object. MinIO cuts off the download of an object that is
    /// corrupt on its drive, or answers `SlowDownRead` if it notices the damage in time.
    pub(in crate::storage) fn is_failed_read(&self) -> bool {
        self.is_cut_off || self.code.as_deref() == Some("SlowDownRead")
    }

    fn has_code_among(&self, codes: &[&str]) -> bool {
        self.code
            .as_deref()
            .is_some_and(|code| codes.contains(&code))
    }

    pub(in crate::storage) fn is_redirect(&self) -> bool {
        matches!(self.status, Some(300..400))
    }

    /// Whether the error code, or status 429, means that the same request may succeed later.
    pub(in crate::storage) fn is_temporary(&self) -> bool {
        self.is_throttled() || self.has_code_among(&RETRYABLE_CODES)
    }

    /// Whether the credentials are valid, but don't allow the request.
    pub(in crate::storage) fn is_denied(&self) -> bool {
        match self.code.as_deref() {
            Some(code) => matches!(code, "AccessDenied" | "Forbidden" | "Unauthorized"),
            None => matches!(self.status, Some(401 | 403)),
        }
    }

    /// Whether the key management service failed. MinIO answers 404 for a missing encryption key,
    /// which doesn't mean that the object is missing.
    pub(in crate::storage) fn is_kms_failure(&self) -> bool {
        self.code
            .as_deref()
            .is_some_and(|code| code.to_lowercase().starts_with("kms"))
    }

    /// Whether this is a 404 without one of S3's codes for it, as from a gateway that has no route
    /// to the store.
    pub(in crate::storage) fn is_foreign_404(&self) -> bool {
        let code = self.code.as_deref().unwrap_or_default();
        let is_from_store = code.starts_with("NoSuch") || self.is_kms_failure();
        self.status == Some(404) && !is_from_store
    }

    /// Whether this is a 404 that doesn't prove an object's absence, such as a gateway's or one
    /// with `NoSuchBucket`.
    pub(in crate::storage) fn is_unproven_404(&self) -> bool {
        self.status == Some(404)
            && self.code.as_deref() != Some(NO_SUCH_KEY)
            && !self.is_kms_failure()
    }

    /// Whether the bucket or the store is full.
    pub(in crate::storage) fn is_full(&self) -> bool {
        self.status == Some(507) || self.has_code_among(&FULL_CODES)
    }

    /// Whether the store throttled the request.
    pub(crate) fn is_throttled(&self) -> bool {
        self.status == Some(429) || self.has_code_among(&THROTTLING_CODES)
    }

    /// The outcome of a DeleteObjects request, from its answer (`DeleteResult`). If several keys
    /// failed, a permanent error takes precedence over a temporary one. A key that didn't exist
    /// counts as deleted.
    pub(in crate::storage) fn from_deletion(status: u16, body: &[u8]) -> Self {
        let body = String::from_utf8_lossy(body);
        let Some(errors) = ErrorBody::from_deletion(&body) else {
            return Self::from_error(status, ErrorBody::of(&body));
        };
        let worst_error = errors
            .into_iter()
            .map(|error| Self::from_error(status, error))
            .filter(|error| error.code.as_deref() != Some(NO_SUCH_KEY))
            .min_by_key(Self::is_temporary);
        worst_error.unwrap_or(Self {
            status: Some(status),
            is_deleted: true,
            ..Self::default()
        })
    }

    fn from_error(status: u16, error: ErrorBody) -> Self {
        Self {
            status: Some(status),
            code: error.code.as_deref().map(excerpt),
            message: error.message.as_deref().map(excerpt),
            region: error.region.as_deref().map(excerpt),
            ..Self::default()
        }
    }

    /// The result of a DeleteObjects request for which the client returned `error`.
    pub(in crate::storage) fn deletion_result(
        &self,
        error: object_store::Error,
    ) -> object_store::Result<()> {
        if self.is_deleted {
            return Ok(());
        }
        let path = String::new();
        let source = self.code_and_message().into();
        match self.code.as_deref() {
            None => Err(error),
            Some("AccessDenied") => Err(object_store::Error::PermissionDenied { path, source }),
            Some(_) => Err(object_store::Error::Generic {
                store: "S3",
                source,
            }),
        }
    }

    /// The error code and message, as far as the answer has them.
    pub(in crate::storage) fn code_and_message(&self) -> String {
        match (&self.code, &self.message) {
            (Some(code), Some(message)) => format!("{code}: {message}"),
            (Some(text), None) | (None, Some(text)) => text.clone(),
            (None, None) => String::new(),
        }
    }

    /// The outcome of an attempt, from its answer.
    pub(in crate::storage) fn of<'a>(
        status: u16,
        header: impl Fn(&str) -> Option<&'a str>,
        body: &[u8],
    ) -> Self {
        let body = String::from_utf8_lossy(body);
        let error = Self::from_error(status, ErrorBody::of(&body));
        let region = header("x-amz-bucket-region").map(excerpt).or(error.region);
        Self {
            region: region.filter(|region| !region.is_empty()),
            mismatch: Mismatch::of_answer(status, &body),
            location: header("location").map(excerpt),
            clock_offset_seconds: header("date").and_then(clock_offset_seconds),
            ..error
        }
    }
}

/// How far a `Date` header is ahead of this host's clock.
fn clock_offset_seconds(date: &str) -> Option<i64> {
    let date = httpdate::parse_http_date(date).ok()?;
    let store_seconds = date.duration_since(UNIX_EPOCH).ok()?.as_secs() as i64;
    Some(store_seconds - wall_us().div_euclid(1_000_000))
}

/// Records the outcome of the current attempt. Does nothing outside [`with_outcome`].
pub(in crate::storage) fn note(outcome: Outcome) {
    let _ = OUTCOME.try_with(|noted| *noted.borrow_mut() = outcome);
}

/// Runs an attempt and returns its result and its [`Outcome`].
pub(in crate::storage) async fn with_outcome<T>(attempt: impl Future<Output = T>) -> (T, Outcome) {
    let noted = async {
        let result = attempt.await;
        (result, OUTCOME.with(RefCell::take))
    };
    OUTCOME.scope(RefCell::default(), noted).await
}

/// A request that failed for good. Its text has the method and the key if there was more than one
/// attempt.
#[derive(Debug, thiserror::Error)]
#[error("{text}")]
pub(crate) struct RequestFailed {
    pub(in crate::storage) text: String,
    pub attempts: u32,
    /// The outcome of the last attempt.
    pub outcome: Outcome,
    /// How long the store had answered nothing, if the request was given up for that reason.
    pub outage: Option<Duration>,
    /// Whether the last failure was retryable: the request was given up, but might have succeeded
    /// later.
    pub is_retryable: bool,
    /// Whether the last attempt took longer than the request timeout.
    pub is_timed_out: bool,
}

impl RequestFailed {
    /// Whether `error` comes from an object that the store kept failing to read, outside an outage.
    pub(crate) fn is_unreadable(error: &(dyn std::error::Error + 'static)) -> bool {
        Self::among_causes(error).is_some_and(|failed| {
            failed.outcome.is_failed_read() && !failed.is_timed_out && failed.outage.is_none()
        })
    }

    /// The failed request among the causes of an error.
    pub(crate) fn among_causes<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a Self> {
        std::iter::successors(Some(error), |cause| (*cause).source())
            .find_map(|cause| cause.downcast_ref())
    }
}

/// Whether an answer of this status means that the same request may succeed later. 501 (not
/// implemented) and 505 (HTTP version not supported) never will.
pub(in crate::storage) fn is_transient(status: u16) -> bool {
    matches!(status, 408 | 429 | 500 | 502..=504 | 506..)
}

/// When the store checks its policy, which decides what permission a denied request lacks.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::storage) enum Authorization {
    PerRequest,
    /// A directory bucket checks its policy when a session is created.
    PerSession,
}

/// The store's reason for refusing a request, and what helps.
pub(in crate::storage) fn describe_refusal(
    method: &str,
    answer: &Outcome,
    authorization: Authorization,
) -> String {
    let mut said = answer.code_and_message();
    if said.is_empty() {
        said = "no reason given".to_owned();
    }
    let status = answer.status.unwrap_or_default();
    let advice = advice_on_refusal(method, answer, authorization);
    let verdict = if answer.is_denied() {
        "access denied"
    } else {
        "refused"
    };
    format!("{verdict} (status {status}, {said}){advice}")
}

/// The advice to append to a refusal; empty if there is none.
fn advice_on_refusal(method: &str, answer: &Outcome, authorization: Authorization) -> &'static str {
    // These causes have no error code of their own, so the text has to show them.
    let said = answer.code_and_message().to_lowercase();
    if method != "PUT" && (answer.is_kms_failure() || said.contains("kms:")) {
        return "; the object's KMS key must be enabled, and the policies must allow kms:Decrypt";
    }
    if method == "PUT" {
        if said.contains("content-md5") || said.contains("checksum") {
            return "; if the bucket requires checksums, set AWS_CHECKSUM_ALGORITHM=SHA256";
        }
        if said.contains("encrypt") || said.contains("kms") {
            return "; check AWS_SERVER_SIDE_ENCRYPTION, AWS_SSE_KMS_KEY_ID and the permission to \
                    use that key";
        }
    }
    if !answer.is_denied() {
        return "";
    }
    if authorization == Authorization::PerSession {
        return "; the policy must allow s3express:CreateSession, in ReadWrite mode for a writer";
    }
    match method {
        "PUT" => {
            "; the policy must allow s3:PutObject there, and if it requires encryption, set \
             AWS_SERVER_SIDE_ENCRYPTION"
        }
        "GET" => {
            "; the policy must allow s3:GetObject there, and s3:ListBucket to see that a \
             key is absent"
        }
        "LIST" => "; the policy must allow s3:ListBucket for that prefix",
        "DELETE" => "; the policy must allow s3:DeleteObject there",
        _ => "; the policy must allow that",
    }
}

/// An error and its causes on one line. Each cause is named once, backtraces are left out
/// (delta-rs's kernel adds one), and an S3 error body is reduced to its code and message.
///
/// The middle of a very long text is left out, because a store may answer with a whole web page.
pub fn one_line(error: &(dyn Error + 'static)) -> String {
    const MAX_BYTES: usize = 800;
    without_middle(with_causes(error), MAX_BYTES)
}

/// The text of [`one_line`], at its full length.
fn with_causes(error: &(dyn Error + 'static)) -> String {
    // The words that `object_store` puts around a failed request add nothing.
    if error.is::<object_store::Error>()
        && let Some(failed) = RequestFailed::among_causes(error)
    {
        return compact(&failed.to_string());
    }
    let mut text = compact(&error.to_string());
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_text = compact(&cause.to_string());
        if !text.contains(&cause_text) {
            text = format!("{text}: {cause_text}");
        }
        source = cause.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_denial_by_kms_gets_advice_about_the_key() {
        let advice = |message: &str| {
            let body =
                format!("<Error><Code>AccessDenied</Code><Message>{message}</Message></Error>");
            let answer = Outcome::of(403, |_| None, body.as_bytes());
            advice_on_refusal("GET", &answer, Authorization::PerRequest)
        };
        let role = "arn:aws:sts::123456789012:assumed-role/orders-consumer/i-0123456789abcdef0";
        assert!(advice(&format!("User: {role} may not perform: kms:Decrypt")).contains("KMS key"));
        assert!(advice("no access to the bucket kms-logs").contains("s3:GetObject"));
    }

    #[derive(Debug, thiserror::Error)]
    #[error("outer: {0}")]
    struct Outer(#[source] std::io::Error);

    #[test]
    fn causes_are_said_once_and_on_one_line() {
        let error = Outer(std::io::Error::other("a\n  cause"));
        assert_eq!(one_line(&error), "outer: a cause");
    }

    #[test]
    fn a_backtrace_is_left_out() {
        let error = Outer(std::io::Error::other(
            "a cause\n   0: std::backtrace::create\n             at lib.rs:331:13\n",
        ));
        assert_eq!(one_line(&error), "outer: a cause");
        assert_eq!(compact("at 10: none"), "at 10: none");
    }
}
