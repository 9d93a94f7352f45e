//! What can go wrong with a store, in one line that says what to do about it.

use std::error::Error;

use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use url::{Position, Url};

use super::answers::error_text::{compact, is_out_of_files, network_cause};
use super::answers::mismatch::Mismatch;
use super::answers::outcome::{
    Authorization, Outcome, RequestFailed, describe_refusal, is_transient, one_line,
};
use super::config::Settings;
use super::remedy::Remedy;

/// A failure of the store; its text is one line.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub(crate) struct StoreError {
    pub cause: Cause,
    pub remedy: Option<Remedy>,
    pub message: String,
}

/// Why the store failed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    /// The store refuses the credentials or, because of a wrong clock, the signature.
    Credentials,
    /// The store answered a probe with a temporary error.
    Failing,
    /// The store didn't answer a probe.
    Unreachable,
    /// The store answered nothing for the stall timeout.
    Stalled,
    /// The last attempt took longer than the request timeout.
    TimedOut,
    /// A request kept failing with temporary errors until the retry timeout ran out.
    Temporary,
    /// A request was refused, or the cause isn't known.
    Other,
}

impl Cause {
    /// Why the request behind this error was given up.
    pub(crate) fn new(error: &(dyn Error + 'static)) -> Self {
        match RequestFailed::among_causes(error) {
            Some(failed) if failed.outage.is_some() => Self::Stalled,
            Some(failed) if failed.is_timed_out => Self::TimedOut,
            Some(failed) if failed.is_retryable => Self::Temporary,
            _ => Self::Other,
        }
    }

    /// The timeout that ran out, as the setting to raise; `None` if the cause is no timeout.
    pub(crate) fn timeout(self) -> Option<Remedy> {
        match self {
            Self::Stalled => Some(Remedy::StallTimeout),
            Self::TimedOut => Some(Remedy::RequestTimeout),
            Self::Temporary => Some(Remedy::RetryTimeout),
            _ => None,
        }
    }
}

/// What to do about an endpoint that doesn't answer, if nothing more is known.
pub(crate) const CHECK: &str = "check the endpoint";

impl StoreError {
    pub(crate) fn new(cause: Cause, message: String) -> Self {
        Self {
            cause,
            remedy: None,
            message,
        }
    }

    pub(crate) fn other(message: String) -> Self {
        Self::new(Cause::Other, message)
    }

    /// The store has a fault that rules out a queue.
    pub(super) fn unsuitable(config: &Settings, fault: &str) -> Self {
        let remedy = Remedy::OtherStore;
        let advice = config.words(remedy);
        let message = format!("{} {fault}; {advice}", config.describe());
        Self::with_remedy(remedy, message)
    }

    /// An error that a change of settings removes.
    fn with_remedy(remedy: Remedy, message: String) -> Self {
        Self {
            cause: Cause::Other,
            remedy: Some(remedy),
            message,
        }
    }

    /// Converts an error of the AWS SDK.
    pub(super) fn from_sdk<E>(config: &Settings, method: &str, error: &SdkError<E>) -> Self
    where
        E: ProvideErrorMetadata + Error + 'static,
    {
        let place = config.describe();
        if is_out_of_files(error) {
            return Self::out_of_files();
        }
        if matches!(
            error,
            SdkError::DispatchFailure(_) | SdkError::TimeoutError(_)
        ) {
            let cause = one_line(network_cause(error));
            return Self::unreachable(config, &cause, Mismatch::of(error));
        }
        let Some(response) = error.raw_response() else {
            return Self::other(format!("{place}: {}", one_line(error)));
        };

        let header = |name: &str| response.headers().get(name);
        let status = response.status().as_u16();
        let body = response.body().bytes().unwrap_or_default();
        let answer = Outcome::of(status, header, body);
        let body = String::from_utf8_lossy(body);
        if answer.mismatch.is_some() {
            return Self::unreachable(config, &format!("status {status}"), answer.mismatch);
        }

        let has_foreign_body =
            !body.is_empty() && !body.contains("<Error>") && answer.code.is_none();
        if has_foreign_body && matches!(status, 200..=299 | 404 | 405) {
            let how = match header("content-type") {
                Some(content_type) => format!("answers {status}, {}", compact(content_type)),
                None => format!("answers {status}"),
            };
            return Self::no_s3_server(&place, &how);
        }

        if let Some(known) = Self::from_answer(config, &answer) {
            return known;
        }
        if is_transient(status) || answer.is_temporary() {
            let message = format!("{place} fails: {}", one_line(error));
            return Self::new(Cause::Failing, message);
        }
        if answer.code.is_some() || answer.is_denied() {
            let refusal = describe_refusal(method, &answer, Authorization::PerRequest);
            return Self::other(format!("{method} on {place}: {refusal}"));
        }
        Self::other(format!("{place}: {}", one_line(error)))
    }

    /// Converts an error of `object_store`; `what` describes the request.
    pub(super) fn from_request(config: &Settings, what: &str, error: &object_store::Error) -> Self {
        let mut remedy = None;
        if let Some(failed) = RequestFailed::among_causes(error) {
            if let Some(known) = Self::from_answer(config, &failed.outcome) {
                return known;
            }
            remedy = failed.outcome.mismatch.map(Mismatch::remedy);
        }
        Self {
            cause: Cause::new(error),
            remedy,
            message: format!("{what} on {}: {}", config.describe(), one_line(error)),
        }
    }

    /// A probe got no answer within the stall timeout.
    pub(super) fn probe_timed_out(config: &Settings) -> Self {
        let seconds = config.stall_timeout.as_secs_f64();
        let detail = format!("timed out after {seconds} s (the stall timeout)");
        Self::unreachable(config, &detail, None)
    }

    /// The store doesn't answer. A `mismatch` of protocols or certificates gives better advice.
    fn unreachable(config: &Settings, detail: &str, mismatch: Option<Mismatch>) -> Self {
        let place = config.describe();
        let advice = match mismatch {
            Some(mismatch) => mismatch.words(config.wording),
            None => CHECK,
        };
        Self {
            cause: Cause::Unreachable,
            remedy: mismatch.map(Mismatch::remedy),
            message: format!("the store does not answer: {detail}; {advice} ({place})"),
        }
    }

    fn out_of_files() -> Self {
        Self::other(
            "this process can't open another file or connection; raise the limit (ulimit -n)"
                .to_owned(),
        )
    }

    fn no_s3_server(place: &str, how: &str) -> Self {
        Self::other(format!(
            "the server at {place} is not an S3 server (it {how}); check the endpoint, \
             including its path"
        ))
    }

    fn wrong_region(config: &Settings, detail: &str) -> Self {
        let message = format!(
            "the store is in another region than requests are signed for ({detail}); {} ({})",
            config.words(Remedy::Region),
            config.describe()
        );
        Self::with_remedy(Remedy::Region, message)
    }

    /// The error for a redirect to `location`.
    fn redirected(config: &Settings, location: &str) -> Self {
        let place = config.describe();
        let scheme = if location.starts_with("//") {
            "http:"
        } else {
            ""
        };
        let target = Url::parse(&format!("{scheme}{location}"));
        let host = match &target {
            Ok(target) => &target[..Position::AfterPort],
            Err(_) => "",
        };
        // A redirect within the same host leads to a login page.
        let is_same_host = config
            .endpoint
            .as_ref()
            .is_some_and(|own| &own[..Position::AfterPort] == host);
        if host.is_empty() || is_same_host {
            return Self::no_s3_server(&place, &format!("redirects to {location}"));
        }
        Self::other(format!(
            "{place} redirects to {host}, where signed requests are not sent; if the store is \
             there, give that as the endpoint"
        ))
    }

    /// The error for a refusal whose cause is known from the status, code or headers of the answer.
    /// Its text says what to do.
    pub(super) fn from_answer(config: &Settings, answer: &Outcome) -> Option<Self> {
        if answer.is_out_of_files {
            return Some(Self::out_of_files());
        }
        if let Some(region) = correct_region(config, answer) {
            return Some(Self::wrong_region(config, &format!("it is in {region}")));
        }
        if answer.is_redirect()
            && let Some(location) = &answer.location
            && !location.is_empty()
        {
            return Some(Self::redirected(config, location));
        }
        Self::from_addressing_code(config, answer)
            .or_else(|| Self::from_credentials_code(config, answer))
            .or_else(|| Self::from_redirect_without_target(config, answer))
    }

    /// The error for a code that says that the request went to the wrong region, bucket or host.
    fn from_addressing_code(config: &Settings, answer: &Outcome) -> Option<Self> {
        let place = config.describe();
        let said = store_words(answer);
        let message = answer.message.as_deref().unwrap_or_default();
        let error = match answer.code.as_deref()? {
            "AuthorizationHeaderMalformed" if message.contains("region") => {
                Self::wrong_region(config, message)
            }
            "PermanentRedirect" | "IllegalLocationConstraintException" | "InvalidRegionName" => {
                Self::wrong_region(config, &said)
            }
            "NoSuchBucket" => {
                let advice = config.words(Remedy::CreateBucket);
                Self::with_remedy(Remedy::CreateBucket, format!("no {place}; {advice}"))
            }
            // With the bucket twice in its URL, a LIST looks like a GET of a missing key.
            "NoSuchKey" if config.has_bucket_in_endpoint() => {
                let text = format!(
                    "{place} answers 404 ({said}); the endpoint seems to include the bucket's \
                     name, so try it without that name"
                );
                Self::with_remedy(Remedy::Endpoint, text)
            }
            "SecondLevelDomainForbidden" | "VirtualHostDomainRequired" => {
                let advice = config.words(Remedy::VirtualAddressing);
                let text =
                    format!("{place} wants the bucket in the host's name ({said}); {advice}");
                Self::with_remedy(Remedy::VirtualAddressing, text)
            }
            _ => return None,
        };
        Some(error)
    }

    /// The error for a code that says that the store rejects the credentials or the signature.
    fn from_credentials_code(config: &Settings, answer: &Outcome) -> Option<Self> {
        let code = answer.code.as_deref()?;
        let place = config.describe();
        let said = store_words(answer);
        let text = match code {
            "InvalidToken" | "InvalidTokenId" => format!(
                "the store rejects the credentials ({said}): temporary keys for {place} \
                 need their token in AWS_SESSION_TOKEN, MINIO_S3_SESSION_TOKEN or \
                 AWS_S3_SESSION_TOKEN, beside the access key"
            ),
            "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "AuthorizationHeaderMalformed" => {
                format!(
                    "the store rejects the credentials ({said}): check the access key and \
                     the secret key for {place}"
                )
            }
            "ExpiredToken" | "ExpiredTokenException" | "TokenRefreshRequired" => {
                let renewing = if config.is_aws() {
                    "; credentials from a profile, SSO or an instance role renew themselves"
                } else {
                    ""
                };
                format!(
                    "the credentials for {place} have expired ({said}); renew them and start \
                     again{renewing}"
                )
            }
            // Signatures contain the time, which the store compares with its own clock.
            "RequestTimeTooSkewed" => {
                let offset = match answer.clock_offset_seconds {
                    Some(seconds @ 1..) => format!("{seconds} s behind the store's"),
                    Some(seconds @ ..0) => format!("{} s ahead of the store's", -seconds),
                    Some(0) | None => "too far from the store's".to_owned(),
                };
                format!("this host's clock is {offset} ({code}); set it right ({place})")
            }
            _ => return None,
        };
        Some(Self::new(Cause::Credentials, text))
    }

    /// The error for a redirect that names neither a location nor a region.
    fn from_redirect_without_target(config: &Settings, answer: &Outcome) -> Option<Self> {
        if !answer.is_redirect() {
            return None;
        }
        let status = answer.status?;
        let place = config.describe();
        let mut said = store_words(answer);
        if !said.is_empty() {
            said = format!(" ({said})");
        }
        let message = format!(
            "{place} answers {status}{said}, a redirect that doesn't say where to; \
             check the endpoint, and on AWS {}",
            config.words(Remedy::Region)
        );
        Some(Self::with_remedy(Remedy::Region, message))
    }
}

/// The store's region, if the request failed because it was signed for another region.
fn correct_region<'a>(config: &Settings, answer: &'a Outcome) -> Option<&'a str> {
    let region = answer.region.as_deref()?;
    // A different region alone proves nothing. Some stores name their region in every error, and
    // accept a request that is signed for any region.
    let may_be_the_cause =
        answer.is_redirect() || answer.code.as_deref() == Some("AuthorizationHeaderMalformed");
    (may_be_the_cause && region != config.region).then_some(region)
}

/// The answer's error code, followed by its message unless the message is empty.
fn store_words(answer: &Outcome) -> String {
    let code = answer.code.as_deref().unwrap_or_default();
    match answer.message.as_deref() {
        None | Some("") => code.to_owned(),
        Some(message) => format!("{code}: {message}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::Config;

    fn settings(config: Config) -> Settings {
        Settings {
            config,
            wording: |_| None,
        }
    }

    #[test]
    fn credentials_that_renew_themselves_are_advised_where_there_are_any() {
        let answer = Outcome {
            code: Some("ExpiredToken".to_owned()),
            ..Outcome::default()
        };
        let expired = |config: &Config| {
            StoreError::from_answer(&settings(config.clone()), &answer)
                .unwrap()
                .message
        };
        let server = Config::of_server("http://127.0.0.1:9000", "bucket", "key", "secret").unwrap();
        assert!(!expired(&server).contains("SSO"));
        assert!(
            expired(&Config {
                endpoint: None,
                ..server
            })
            .contains("SSO")
        );
    }

    #[test]
    fn a_wrong_region_is_known_by_the_field_that_names_the_right_one() {
        let config = Config::of_server("http://127.0.0.1:9000", "bucket", "key", "secret").unwrap();
        for (code, region, remedy) in [
            (
                "AuthorizationHeaderMalformed",
                "garage",
                Some(Remedy::Region),
            ),
            ("AuthorizationHeaderMalformed", "us-east-1", None),
            ("InvalidAccessKeyId", "garage", None),
        ] {
            let body = format!(
                "<Error><Code>{code}</Code><Message>No.</Message><Region>{region}</Region></Error>"
            );
            let outcome = Outcome::of(400, |_| None, body.as_bytes());

            let diagnosis = StoreError::from_answer(&settings(config.clone()), &outcome).unwrap();

            assert_eq!(diagnosis.remedy, remedy, "{body}");
            if remedy.is_some() {
                assert!(diagnosis.message.contains(region), "{diagnosis}");
            }
        }
    }

    #[test]
    fn an_invalid_region_is_reported_in_the_words_of_the_store() {
        let config = Config::of_server("http://127.0.0.1:9000", "bucket", "key", "secret").unwrap();
        let body =
            "<Error><Code>InvalidRegionName</Code><Message>No.</Message><Region></Region></Error>";
        let outcome = Outcome::of(400, |_| None, body.as_bytes());

        let diagnosis = StoreError::from_answer(&settings(config), &outcome).unwrap();

        assert_eq!(diagnosis.remedy, Some(Remedy::Region));
        let words = "another region than requests are signed for (InvalidRegionName: No";
        assert!(diagnosis.message.contains(words), "{diagnosis}");
    }
}
