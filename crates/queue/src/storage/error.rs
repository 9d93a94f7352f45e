//! What can go wrong with a store, in one line that says what to do about it.

use std::error::Error;

use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};
use url::{Position, Url};

use super::config::Config;
use super::error_text::{compact, is_out_of_files};
use super::mismatch::Mismatch;
use super::outcome::{Outcome, RequestFailed, is_not_now, one_line, refusal};
use super::remedy::Remedy;

/// A failure of the store; its text is one line.
#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    /// The store answers with a temporary error.
    #[error("{0}")]
    Failing(String),
    /// The store refuses the credentials or, because of a wrong clock, the signature. No request succeeds until that is
    /// fixed.
    #[error("{0}")]
    Credentials(String),
    /// Anything else.
    #[error("{0}")]
    Other(String),
}

/// A failure of the store, with what [`StorageError`] has no field for.
#[derive(Debug)]
pub(crate) struct Diagnosis {
    pub error: StorageError,
    pub remedy: Option<Remedy>,
    /// Whether no answer came.
    pub is_unreachable: bool,
}

impl From<StorageError> for Diagnosis {
    fn from(error: StorageError) -> Self {
        Self { error, remedy: None, is_unreachable: false }
    }
}

/// What to do about an endpoint that doesn't answer, if nothing more is known.
pub(crate) const CHECK: &str = "check the endpoint";

impl Diagnosis {
    fn other(text: String) -> Self {
        StorageError::Other(text).into()
    }

    fn with(self, remedy: Remedy) -> Self {
        Self { remedy: Some(remedy), ..self }
    }

    /// Converts an error of the AWS SDK.
    pub(super) fn from_sdk<E>(config: &Config, method: &str, error: &SdkError<E>) -> Self
    where
        E: ProvideErrorMetadata + Error + 'static,
    {
        let place = config.describe();
        let unreachable = |detail: &str, mismatch: Option<Mismatch>| {
            let advice = mismatch.map_or(CHECK.to_owned(), |mismatch| mismatch.to_string());
            let text = format!("the store does not answer: {detail}; {advice} ({place})");
            Self {
                error: StorageError::Other(text),
                remedy: mismatch.map(Mismatch::remedy),
                is_unreachable: true,
            }
        };
        if is_out_of_files(error) {
            return Self::out_of_files();
        }
        if matches!(error, SdkError::DispatchFailure(_) | SdkError::TimeoutError(_)) {
            return unreachable(&one_line(error), Mismatch::of(error));
        }
        let Some(response) = error.raw_response() else {
            return Self::other(format!("{place}: {}", one_line(error)));
        };
        let header = |name: &str| response.headers().get(name);
        let (status, body) = (response.status().as_u16(), response.body().bytes().unwrap_or_default());
        let answer = Outcome::of(status, header, body);
        let body = String::from_utf8_lossy(body);
        if answer.mismatch.is_some() {
            return unreachable(&format!("status {status}"), answer.mismatch);
        }
        let is_no_error = !body.is_empty() && !body.contains("<Error>") && answer.code.is_none();
        if is_no_error && matches!(status, 200..=299 | 404 | 405) {
            let kind = header("content-type").map(|kind| format!(", {}", compact(kind))).unwrap_or_default();
            return Self::no_s3_server(&place, &format!("answers {status}{kind}"));
        }
        Self::of_answer(config, &answer).unwrap_or_else(|| match status {
            status if is_not_now(status) || answer.is_temporary() => {
                StorageError::Failing(format!("{place} fails: {}", one_line(error))).into()
            }
            _ if answer.code.is_some() || answer.is_denied() => {
                Self::other(format!("{method} on {place}: {}", refusal(method, &answer, false)))
            }
            _ => Self::other(format!("{place}: {}", one_line(error))),
        })
    }

    /// Converts an error of `object_store`; `what` describes the request.
    pub(super) fn of_request(config: &Config, what: &str, error: &object_store::Error) -> Self {
        let outcome = RequestFailed::among_causes(error).map(|failed| &failed.outcome);
        outcome.and_then(|outcome| Self::of_answer(config, outcome)).unwrap_or_else(|| Self {
            remedy: outcome.and_then(|outcome| outcome.mismatch).map(Mismatch::remedy),
            ..Self::other(format!("{what} on {}: {}", config.describe(), one_line(error)))
        })
    }

    fn out_of_files() -> Self {
        Self::other(
            "this process can't open another file or connection; raise the limit (ulimit -n)".to_owned(),
        )
    }

    fn no_s3_server(place: &str, how: &str) -> Self {
        Self::other(format!(
            "what answers at {place} is no S3 server (it {how}); check the endpoint, its path too"
        ))
    }

    fn wrong_region(place: &str, detail: &str) -> Self {
        Self::other(format!(
            "the store is in another region than requests are signed for ({detail}); {} ({place})",
            Remedy::Region
        ))
        .with(Remedy::Region)
    }

    /// The error for a refusal whose cause is known from the status, code or headers of the answer. Its text says what to
    /// do.
    fn of_answer(config: &Config, answer: &Outcome) -> Option<Self> {
        let place = &config.describe();
        if answer.is_out_of_files {
            return Some(Self::out_of_files());
        }
        let code = answer.code.as_deref().unwrap_or_default();
        let message = answer.message.as_deref().unwrap_or_default();
        let said = if message.is_empty() { code.to_owned() } else { format!("{code}: {message}") };
        let redirect = answer.status.filter(|status| (300..400).contains(status));
        // Some stores name their region in every error, and answer one that is signed for any region.
        if let Some(region) = answer.region.as_ref().filter(|region| **region != config.region)
            && (redirect.is_some() || code == "AuthorizationHeaderMalformed")
        {
            return Some(Self::wrong_region(place, &format!("it is in {region}")));
        }
        let location = answer.location.as_deref().filter(|location| !location.is_empty());
        if let Some(location) = location.filter(|_| redirect.is_some()) {
            let scheme = if location.starts_with("//") { "http:" } else { "" };
            let target = Url::parse(&format!("{scheme}{location}"));
            let host = target.as_ref().map(|target| &target[..Position::AfterPort]).unwrap_or_default();
            // A redirect within the same host leads to a login page.
            let is_here = config.endpoint.as_ref().is_some_and(|own| &own[..Position::AfterPort] == host);
            if host.is_empty() || is_here {
                return Some(Self::no_s3_server(place, &format!("redirects to {location}")));
            }
            return Some(Self::other(format!(
                "{place} redirects to {host}, where signed requests are not sent; if the store is there, give that as \
                 the endpoint"
            )));
        }
        // On AWS, some kinds of credentials renew themselves.
        let renewing = match config.is_aws() {
            true => "; those of a profile, SSO or an instance role renew themselves",
            false => "",
        };
        let text = match code {
            "AuthorizationHeaderMalformed" if message.contains("region") => {
                return Some(Self::wrong_region(place, message));
            }
            "PermanentRedirect" | "IllegalLocationConstraintException" | "InvalidRegionName" => {
                return Some(Self::wrong_region(place, &said));
            }
            "NoSuchBucket" => {
                return Some(
                    Self::other(format!("no {place}; {}", Remedy::CreateBucket)).with(Remedy::CreateBucket),
                );
            }
            "SecondLevelDomainForbidden" | "VirtualHostDomainRequired" => {
                return Some(
                    Self::other(format!(
                        "{place} wants the bucket in the host's name ({said}); {}",
                        Remedy::VirtualAddressing
                    ))
                    .with(Remedy::VirtualAddressing),
                );
            }
            "InvalidToken" | "InvalidTokenId" => format!(
                "the store rejects the credentials ({said}): temporary keys for {place} need their token in \
                 AWS_SESSION_TOKEN, MINIO_S3_SESSION_TOKEN or AWS_S3_SESSION_TOKEN, beside the access key"
            ),
            "InvalidAccessKeyId" | "SignatureDoesNotMatch" | "AuthorizationHeaderMalformed" => {
                format!(
                    "the store rejects the credentials ({said}): check the access key and the secret key for {place}"
                )
            }
            "ExpiredToken" | "ExpiredTokenException" | "TokenRefreshRequired" => format!(
                "the credentials for {place} have expired ({said}); renew them and start again{renewing}"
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
                let said = if said.is_empty() { said } else { format!(" ({said})") };
                return Some(Self::other(format!(
                    "{place} answers {status}{said}, a redirect that doesn't say where to; check the endpoint, and \
                     on AWS {}",
                    Remedy::Region
                )).with(Remedy::Region));
            }
        };
        Some(StorageError::Credentials(text).into())
    }
}

impl StorageError {
    /// The error for a failed request whose cause is known and won't go away by itself.
    pub(crate) fn of_failure(config: &Config, error: &(dyn Error + 'static)) -> Option<Self> {
        Some(Diagnosis::of_answer(config, &RequestFailed::among_causes(error)?.outcome)?.error)
    }

    /// The error for a failed request; `what` describes the request.
    pub(crate) fn of_request(config: &Config, what: &str, error: &object_store::Error) -> Self {
        Diagnosis::of_request(config, what, error).error
    }

    pub(super) fn from_object_store(error: object_store::Error) -> Self {
        Self::Other(one_line(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_that_renew_themselves_are_advised_where_there_are_any() {
        let answer = Outcome { code: Some("ExpiredToken".to_owned()), ..Outcome::default() };
        let expired = |config: &Config| Diagnosis::of_answer(config, &answer).unwrap().error.to_string();
        let server = Config::of_server("http://127.0.0.1:9000", "bucket", "key", "secret").unwrap();
        assert!(!expired(&server).contains("SSO"));
        assert!(expired(&Config { endpoint: None, ..server }).contains("SSO"));
    }

    #[test]
    fn a_wrong_region_is_known_by_the_field_that_names_the_right_one() {
        let config = Config::of_server("http://127.0.0.1:9000", "bucket", "key", "secret").unwrap();
        for (code, region, remedy) in [
            ("AuthorizationHeaderMalformed", "garage", Some(Remedy::Region)),
            ("AuthorizationHeaderMalformed", "us-east-1", None),
            ("InvalidAccessKeyId", "garage", None),
            ("InvalidRegionName", "", Some(Remedy::Region)),
        ] {
            let body =
                format!("<Error><Code>{code}</Code><Message>No.</Message><Region>{region}</Region></Error>");
            let diagnosis =
                Diagnosis::of_answer(&config, &Outcome::of(400, |_| None, body.as_bytes())).unwrap();
            assert_eq!(diagnosis.remedy, remedy, "{body}");
            assert!(remedy.is_none() || diagnosis.error.to_string().contains(region), "{}", diagnosis.error);
        }
    }
}
