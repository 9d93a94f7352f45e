//! The outcome of an attempt, noted where the answer is seen, and the error of a request that
//! failed for good.

use std::cell::RefCell;
use std::error::Error;
use std::time::{Duration, UNIX_EPOCH};

use s3mq_clock::wall_us;

use super::error_text::compact;
use super::mismatch::Mismatch;
use super::xml::ErrorBody;

pub(in crate::storage) const NO_SUCH_KEY: &str = "NoSuchKey";

/// Codes of temporary errors, whatever the HTTP status, of a whole request or of one key of a
/// DeleteObjects request. Others, such as `AccessDenied`, are permanent. From S3's "List of error
/// codes".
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

/// Codes of a write for which there is no room: MinIO's, Ceph's, and that of status 507.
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
    /// Why the client and the server can't talk to each other, if that showed.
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
    /// Whether the error code, or status 429, means that the same request may succeed later.
    pub(in crate::storage) fn is_temporary(&self) -> bool {
        self.is_throttled()
            || self
                .code
                .as_deref()
                .is_some_and(|code| RETRYABLE_CODES.contains(&code))
    }

    /// Whether the credentials are valid, but don't allow the request.
    pub(in crate::storage) fn is_denied(&self) -> bool {
        match self.code.as_deref() {
            Some(code) => matches!(code, "AccessDenied" | "Forbidden" | "Unauthorized"),
            None => matches!(self.status, Some(401 | 403)),
        }
    }

    /// Whether the key service failed. MinIO answers 404 for a missing key, which doesn't mean that
    /// the object is missing.
    pub(in crate::storage) fn is_of_kms(&self) -> bool {
        self.code
            .as_deref()
            .is_some_and(|code| code.to_lowercase().starts_with("kms"))
    }

    /// Whether this is a 404 without one of S3's codes for it, as from a gateway that has no route
    /// to the store.
    pub(in crate::storage) fn is_foreign_404(&self) -> bool {
        let is_s3s = self
            .code
            .as_deref()
            .is_some_and(|code| code.starts_with("NoSuch"))
            || self.is_of_kms();
        self.status == Some(404) && !is_s3s
    }

    /// Whether this is a 404 that doesn't prove an object's absence, such as a gateway's or one
    /// with `NoSuchBucket`.
    pub(in crate::storage) fn is_unproven_404(&self) -> bool {
        self.status == Some(404) && self.code.as_deref() != Some(NO_SUCH_KEY) && !self.is_of_kms()
    }

    /// Whether the bucket or the store is full.
    pub(in crate::storage) fn is_full(&self) -> bool {
        self.status == Some(507)
            || self
                .code
                .as_deref()
                .is_some_and(|code| FULL_CODES.contains(&code))
    }

    /// Whether the store throttled the request.
    pub(crate) fn is_throttled(&self) -> bool {
        self.status == Some(429)
            || self
                .code
                .as_deref()
                .is_some_and(|code| THROTTLING_CODES.contains(&code))
    }

    /// The outcome of a DeleteObjects request, from its answer (`DeleteResult`). If several keys
    /// failed, a permanent error takes precedence over a temporary one. A key that didn't exist
    /// counts as deleted.
    pub(in crate::storage) fn from_deletion(status: u16, body: &[u8]) -> Self {
        let body = String::from_utf8_lossy(body);
        let Some(errors) = ErrorBody::from_deletion(&body) else {
            return Self::from_error(status, ErrorBody::of(&body));
        };
        let errors = errors
            .into_iter()
            .map(|error| Self::from_error(status, error));
        let errors = errors.filter(|error| error.code.as_deref() != Some("NoSuchKey"));
        let done = Self {
            status: Some(status),
            is_deleted: true,
            ..Self::default()
        };
        errors.min_by_key(Self::is_temporary).unwrap_or(done)
    }

    fn from_error(
        status: u16,
        ErrorBody {
            code,
            message,
            region,
        }: ErrorBody,
    ) -> Self {
        let [code, message, region] =
            [code, message, region].map(|text| text.as_deref().map(compact));
        Self {
            status: Some(status),
            code,
            message,
            region,
            ..Self::default()
        }
    }

    /// The result of a DeleteObjects request for which the client returned `error`.
    pub(in crate::storage) fn deletion(
        &self,
        error: object_store::Error,
    ) -> object_store::Result<()> {
        let path = String::new();
        let source = self.code_and_message().into();
        match self.code.as_deref() {
            _ if self.is_deleted => Ok(()),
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
        [&self.code, &self.message]
            .into_iter()
            .flatten()
            .map(String::as_str)
            .collect::<Vec<_>>()
            .join(": ")
    }

    /// The outcome of an attempt, from its answer.
    pub(in crate::storage) fn of<'a>(
        status: u16,
        header: impl Fn(&str) -> Option<&'a str>,
        body: &[u8],
    ) -> Self {
        let body = String::from_utf8_lossy(body);
        let date = header("date").and_then(|date| httpdate::parse_http_date(date).ok());
        let date_seconds = date
            .and_then(|date| date.duration_since(UNIX_EPOCH).ok())
            .map(|date| date.as_secs() as i64);
        let error = Self::from_error(status, ErrorBody::of(&body));
        let region = header("x-amz-bucket-region").map(compact).or(error.region);
        Self {
            region: region.filter(|region| !region.is_empty()),
            mismatch: Mismatch::of_answer(status, &body),
            location: header("location").map(str::to_owned),
            clock_offset_seconds: date_seconds.map(|date| date - wall_us().div_euclid(1_000_000)),
            ..error
        }
    }
}

/// Records the outcome of the current attempt, if there is one.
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

/// The store's reason for refusing a request, and what helps.
pub(in crate::storage) fn refusal(method: &str, answer: &Outcome, has_sessions: bool) -> String {
    let mut said = answer.code_and_message();
    if said.is_empty() {
        said = "no reason given".to_owned();
    }
    let status = answer.status.unwrap_or_default();
    // These causes have no code of their own.
    let mentions = |words: [&str; 2]| words.iter().any(|word| said.to_lowercase().contains(word));
    let advice = match method {
        "PUT" if mentions(["content-md5", "checksum"]) => {
            "; if the bucket requires checksums, set AWS_CHECKSUM_ALGORITHM=SHA256"
        }
        "PUT" if mentions(["encrypt", "kms"]) => {
            "; check AWS_SERVER_SIDE_ENCRYPTION, AWS_SSE_KMS_KEY_ID and the permission to \
             use that key"
        }
        _ if !answer.is_denied() => "",
        _ if has_sessions => {
            "; the policy must allow s3express:CreateSession, in ReadWrite mode for a writer"
        }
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
    };
    let verdict = if answer.is_denied() {
        "access denied"
    } else {
        "refused"
    };
    format!("{verdict} (status {status}, {said}){advice}")
}

/// An error and its causes on one line. Each cause is named once, backtraces are left out
/// (delta-rs's kernel adds one), and an S3 error body is reduced to its code and message.
pub fn one_line(error: &(dyn Error + 'static)) -> String {
    // The client's own words around a failed request add nothing.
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
