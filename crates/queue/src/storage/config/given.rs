//! Reads and checks the endpoint, the bucket and the keys that a user has given.

use url::Url;

use super::aws::AwsSettings;
use super::user_text::{printable, redact_address};
use super::{ConfigError, Credentials, Overrides};
use crate::storage::remedy::Remedy;

/// What the overrides and the environment say about a store, before it is validated.
pub(super) struct GivenStore {
    pub(super) endpoint: Option<String>,
    pub(super) bucket: String,
    pub(super) credentials: Credentials,
    pub(super) aws: AwsSettings,
}

impl GivenStore {
    pub(super) fn read_minio(
        overrides: &Overrides,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, ConfigError> {
        let endpoint = match &overrides.endpoint {
            Some(endpoint) => endpoint.clone(),
            None => require(&variable, "MINIO_S3_ENDPOINT", Remedy::Endpoint)?,
        };
        let bucket = match &overrides.bucket {
            Some(bucket) => bucket.clone(),
            None => require(&variable, "MINIO_S3_BUCKET", Remedy::Bucket)?,
        };
        let credentials = Credentials::Static {
            access_key: require(&variable, "MINIO_S3_ACCESS_KEY", Remedy::AwsBackend)?,
            secret_key: require(&variable, "MINIO_S3_SECRET_ACCESS_KEY", Remedy::AwsBackend)?,
        };
        Ok(Self {
            endpoint: Some(endpoint),
            bucket,
            credentials,
            aws: AwsSettings::default(),
        })
    }

    pub(super) fn read_s3(
        overrides: &Overrides,
        variable: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, ConfigError> {
        let aws = AwsSettings::read(&variable);
        let credentials = aws_credentials(&variable)?;
        let bucket = match &overrides.bucket {
            Some(bucket) => bucket.clone(),
            None => require(&variable, "AWS_S3_BUCKET", Remedy::Bucket)?,
        };
        Ok(Self {
            endpoint: overrides.endpoint.clone().or(aws.endpoint.clone()),
            bucket,
            credentials,
            aws,
        })
    }
}

/// Reads a variable that must be set. The error offers `alternative` in place of setting it.
fn require(
    variable: impl Fn(&str) -> Option<String>,
    name: &'static str,
    alternative: Remedy,
) -> Result<String, ConfigError> {
    variable(name).ok_or(ConfigError::Missing(name, alternative.library_words()))
}

/// The fixed keys of the S3 backend, or the default chain if neither key is set.
fn aws_credentials(variable: impl Fn(&str) -> Option<String>) -> Result<Credentials, ConfigError> {
    const ACCESS: &str = "AWS_S3_ACCESS_KEY";
    const SECRET: &str = "AWS_S3_SECRET_ACCESS_KEY";
    match (variable(ACCESS), variable(SECRET)) {
        (Some(access_key), Some(secret_key)) => Ok(Credentials::Static {
            access_key,
            secret_key,
        }),
        (None, None) => Ok(Credentials::Chain),
        (Some(_), None) => Err(ConfigError::HalfAKey(ACCESS, SECRET)),
        (None, Some(_)) => Err(ConfigError::HalfAKey(SECRET, ACCESS)),
    }
}

pub(super) fn parse_endpoint(text: &str) -> Result<Url, ConfigError> {
    let refusal =
        |problem: &str| ConfigError::Endpoint(printable(&redact_address(text)), problem.to_owned());
    if !text.contains("://") {
        return Err(refusal("has no scheme"));
    }
    let url = Url::parse(text).map_err(|error| refusal(&format!("is not a URL ({error})")))?;
    if !matches!(url.scheme(), "http" | "https") {
        return Err(refusal("is neither http nor https"));
    }
    if url.host().is_none() {
        return Err(refusal("has no host"));
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(refusal(
            "carries credentials, which belong in the access-key variables",
        ));
    }
    if url.query().is_some() || url.fragment().is_some() {
        return Err(refusal("has a query or fragment"));
    }
    Ok(url)
}

/// Checks a bucket's name against S3's rules:
/// <https://docs.aws.amazon.com/AmazonS3/latest/userguide/bucketnamingrules.html>
pub(super) fn validate_bucket(bucket: String) -> Result<String, ConfigError> {
    let is_alphanumeric = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit();
    let is_allowed = |c: char| is_alphanumeric(c) || c == '-' || c == '.';
    let is_well_formed = (3..=63).contains(&bucket.len())
        && bucket.chars().all(is_allowed)
        && bucket.starts_with(is_alphanumeric)
        && bucket.ends_with(is_alphanumeric)
        && !bucket.contains("..");
    if is_well_formed {
        Ok(bucket)
    } else {
        Err(ConfigError::Bucket(printable(&bucket)))
    }
}
