//! What can go wrong with a store, in one line that says what to do about it.

use std::error::Error;

use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use url::{Position, Url};

use super::answers::error_text::{compact, is_out_of_files};
use super::answers::mismatch::Mismatch;
use super::answers::outcome::{Outcome, RequestFailed, is_transient, one_line, refusal};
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
    /// A request met temporary errors for the retry timeout.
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

    /// The timeout that ran out.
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
        Self::other(format!(
            "{} {fault}; {}",
            config.describe(),
            remedy.words(config.wording)
        ))
        .with(remedy)
    }

    fn with(self, remedy: Remedy) -> Self {
        Self {
            remedy: Some(remedy),
            ..self
        }
    }

    /// Converts an error of the AWS SDK.
    pub(super) fn from_sdk<E>(config: &Settings, method: &str, error: &SdkError<E>) -> Self
    where
        E: ProvideErrorMetadata + Error + 'static,
    {
        let place = config.describe();
        let unreachable = |detail: &str, mismatch: Option<Mismatch>| {
            let advice = mismatch.map_or(CHECK.to_owned(), |mismatch| {
                mismatch.words(config.wording).to_owned()
            });
            let text = format!("the store does not answer: {detail}; {advice} ({place})");
            Self {
                cause: Cause::Unreachable,
                remedy: mismatch.map(Mismatch::remedy),
                message: text,
            }
        };
        if is_out_of_files(error) {
            return Self::out_of_files();
        }
        if matches!(
            error,
            SdkError::DispatchFailure(_) | SdkError::TimeoutError(_)
        ) {
            return unreachable(&one_line(error), Mismatch::of(error));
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
            return unreachable(&format!("status {status}"), answer.mismatch);
        }
        let is_no_error = !body.is_empty() && !body.contains("<Error>") && answer.code.is_none();
        if is_no_error && matches!(status, 200..=299 | 404 | 405) {
            let kind = header("content-type")
                .map(|kind| format!(", {}", compact(kind)))
                .unwrap_or_default();
            return Self::no_s3_server(&place, &format!("answers {status}{kind}"));
        }
        Self::from_answer(config, &answer).unwrap_or_else(|| match status {
            status if is_transient(status) || answer.is_temporary() => Self::new(
                Cause::Failing,
                format!("{place} fails: {}", one_line(error)),
            ),
            _ if answer.code.is_some() || answer.is_denied() => Self::other(format!(
                "{method} on {place}: {}",
                refusal(method, &answer, false)
            )),
            _ => Self::other(format!("{place}: {}", one_line(error))),
        })
    }

    /// Converts an error of `object_store`; `what` describes the request.
    pub(super) fn from_request(config: &Settings, what: &str, error: &object_store::Error) -> Self {
        let outcome = RequestFailed::among_causes(error).map(|failed| &failed.outcome);
        outcome
            .and_then(|outcome| Self::from_answer(config, outcome))
            .unwrap_or_else(|| Self {
                remedy: outcome
                    .and_then(|outcome| outcome.mismatch)
                    .map(Mismatch::remedy),
                ..Self::new(
                    Cause::new(error),
                    format!("{what} on {}: {}", config.describe(), one_line(error)),
                )
            })
    }

    /// A probe got no answer within the stall timeout.
    pub(super) fn silent(config: &Settings) -> Self {
        let seconds = config.stall_timeout.as_secs_f64();
        let place = config.describe();
        let detail = format!("timed out after {seconds} s (the stall timeout)");
        Self::new(
            Cause::Unreachable,
            format!("the store does not answer: {detail}; {CHECK} ({place})"),
        )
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
        Self::other(format!(
            "the store is in another region than requests are signed for ({detail}); {} ({})",
            config.words(Remedy::Region),
            config.describe()
        ))
        .with(Remedy::Region)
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
        let host = target
            .as_ref()
            .map(|target| &target[..Position::AfterPort])
            .unwrap_or_default();
        // A redirect within the same host leads to a login page.
        let is_here = config
            .endpoint
            .as_ref()
            .is_some_and(|own| &own[..Position::AfterPort] == host);
        if host.is_empty() || is_here {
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
        let place = &config.describe();
        if answer.is_out_of_files {
            return Some(Self::out_of_files());
        }
        let code = answer.code.as_deref().unwrap_or_default();
        let message = answer.message.as_deref().unwrap_or_default();
        let said = if message.is_empty() {
            code.to_owned()
        } else {
            format!("{code}: {message}")
        };
        let redirect = answer.status.filter(|status| (300..400).contains(status));
        // Some stores name their region in every error, and accept a request that is signed for any
        // region.
        if let Some(region) = answer
            .region
            .as_ref()
            .filter(|region| **region != config.region)
            && (redirect.is_some() || code == "AuthorizationHeaderMalformed")
        {
            return Some(Self::wrong_region(config, &format!("it is in {region}")));
        }
        if redirect.is_some()
            && let Some(location) = &answer.location
            && !location.is_empty()
        {
            return Some(Self::redirected(config, location));
        }
        // On AWS, some kinds of credentials renew themselves.
        let renewing = if config.is_aws() {
            "; credentials from a profile, SSO or an instance role renew themselves"
        } else {
            ""
        };
        let text = match code {
            "AuthorizationHeaderMalformed" if message.contains("region") => {
                return Some(Self::wrong_region(config, message));
            }
            "PermanentRedirect" | "IllegalLocationConstraintException" | "InvalidRegionName" => {
                return Some(Self::wrong_region(config, &said));
            }
            "NoSuchBucket" => {
                return Some(
                    Self::other(format!(
                        "no {place}; {}",
                        config.words(Remedy::CreateBucket)
                    ))
                    .with(Remedy::CreateBucket),
                );
            }
            "SecondLevelDomainForbidden" | "VirtualHostDomainRequired" => {
                return Some(
                    Self::other(format!(
                        "{place} wants the bucket in the host's name ({said}); {}",
                        config.words(Remedy::VirtualAddressing)
                    ))
                    .with(Remedy::VirtualAddressing),
                );
            }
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
            "ExpiredToken" | "ExpiredTokenException" | "TokenRefreshRequired" => format!(
                "the credentials for {place} have expired ({said}); renew them and start \
                 again{renewing}"
            ),
            // Signatures contain the time, which the store compares with its own clock.
            "RequestTimeTooSkewed" => {
                let by = match answer.clock_offset_seconds {
                    Some(seconds @ 1..) => format!("{seconds} s behind the store's"),
                    Some(seconds @ ..0) => format!("{} s ahead of the store's", -seconds),
                    Some(0) | None => "too far from the store's".to_owned(),
                };
                format!("this host's clock is {by} ({code}); set it right ({place})")
            }
            _ => {
                let status = redirect?;
                let said = if said.is_empty() {
                    said
                } else {
                    format!(" ({said})")
                };
                return Some(
                    Self::other(format!(
                        "{place} answers {status}{said}, a redirect that doesn't say where to; \
                     check the endpoint, and on AWS {}",
                        config.words(Remedy::Region)
                    ))
                    .with(Remedy::Region),
                );
            }
        };
        Some(Self::new(Cause::Credentials, text))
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
            ("InvalidRegionName", "", Some(Remedy::Region)),
        ] {
            let body = format!(
                "<Error><Code>{code}</Code><Message>No.</Message><Region>{region}</Region></Error>"
            );
            let diagnosis = StoreError::from_answer(
                &settings(config.clone()),
                &Outcome::of(400, |_| None, body.as_bytes()),
            )
            .unwrap();
            assert_eq!(diagnosis.remedy, remedy, "{body}");
            assert!(
                remedy.is_none() || diagnosis.message.contains(region),
                "{diagnosis}"
            );
        }
    }
}
