//! Opening a [`Queue`]: its URL, the variables, and options by the names of deltalake's
//! `storage_options`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::prometheus::Registry;
use super::{Error, ErrorKind, Queue, check_duration};
use crate::log::lake::Lake;
use crate::storage::remedy::Wording;
use crate::storage::{
    Addressing, Backend, Cause, Config, LakePath, Overrides, Settings, Store, Trust,
    UploadSettings, Variables,
};

/// Options that stand for variables: their names in lower case without `aws_`, and the variables of
/// both backends.
const AS_VARIABLES: [(&[&str], &[&str]); 8] = [
    (
        &["access_key_id"],
        &["AWS_S3_ACCESS_KEY", "MINIO_S3_ACCESS_KEY"],
    ),
    (
        &["secret_access_key"],
        &["AWS_S3_SECRET_ACCESS_KEY", "MINIO_S3_SECRET_ACCESS_KEY"],
    ),
    (&["session_token", "token"], &SESSION_TOKENS),
    (&["profile"], &["AWS_PROFILE"]),
    (&["server_side_encryption"], &["AWS_SERVER_SIDE_ENCRYPTION"]),
    (&["sse_kms_key_id"], &["AWS_SSE_KMS_KEY_ID"]),
    (&["sse_bucket_key_enabled"], &["AWS_SSE_BUCKET_KEY_ENABLED"]),
    (&["checksum_algorithm"], &["AWS_CHECKSUM_ALGORITHM"]),
];
const SESSION_TOKENS: [&str; 2] = ["AWS_S3_SESSION_TOKEN", "MINIO_S3_SESSION_TOKEN"];
/// The usual names of the other options.
const OPTIONS: [&str; 8] = [
    "endpoint_url",
    "region",
    "bucket",
    "virtual_hosted_style_request",
    "s3_addressing_style",
    "allow_http",
    "allow_invalid_certificates",
    "ca_bundle",
];

/// How a [`Queue`] reaches its store.
#[derive(Clone)]
#[must_use]
pub struct QueueBuilder {
    url: String,
    options: BTreeMap<String, String>,
    overrides: Overrides,
    hedging: bool,
    notifications: bool,
    wording: Wording,
}

impl QueueBuilder {
    pub(super) fn new(url: &str) -> Self {
        let (options, overrides) = Default::default();
        Self {
            url: url.to_owned(),
            options,
            overrides,
            hedging: true,
            notifications: true,
            wording: |_| None,
        }
    }

    /// Sets an option by its name in deltalake's `storage_options`, in any letter case, with or
    /// without `aws_`. Opening refuses other names than these.
    ///
    /// | option | value |
    /// |---|---|
    /// | `endpoint_url`, `endpoint` | `http://HOST:PORT` or `https://HOST` |
    /// | `access_key_id`, `secret_access_key`, `session_token` | fixed credentials |
    /// | `profile` | a profile of the AWS configuration |
    /// | `region`, `default_region` | the region that requests are signed for |
    /// | `bucket`, `bucket_name` | the bucket, if the URL names none |
    /// | `virtual_hosted_style_request`, `s3_addressing_style` | `true` or `false`; `virtual`, `path` or `auto` |
    /// | `allow_http` | `false` refuses an endpoint without TLS |
    /// | `allow_invalid_certificates` | `true` skips the verification of certificates |
    /// | `ca_bundle` | a PEM file of further certificate authorities |
    /// | `server_side_encryption`, `sse_kms_key_id`, `sse_bucket_key_enabled`, `checksum_algorithm` | for buckets that require them |
    /// | `conditional_put`, `s3_allow_unsafe_rename` | ignored: a commit is always a conditional PUT |
    /// | `timeout`, `connect_timeout`, `max_retries`, `retry_timeout` | ignored with a warning: this builder has its own |
    /// | `ec2_metadata_disabled` | ignored beside fixed credentials |
    pub fn option(mut self, name: impl AsRef<str>, value: impl Into<String>) -> Self {
        let name = name.as_ref().to_ascii_lowercase();
        self.options.insert(
            name.strip_prefix("aws_").unwrap_or(&name).to_owned(),
            value.into(),
        );
        self
    }

    /// Sets several [options](QueueBuilder::option).
    pub fn options(
        self,
        options: impl IntoIterator<Item = (impl AsRef<str>, impl Into<String>)>,
    ) -> Self {
        options
            .into_iter()
            .fold(self, |builder, (name, value)| builder.option(name, value))
    }

    /// The time limit for an attempt of a request that makes no progress; 30 s by default.
    pub fn request_timeout(mut self, timeout: Duration) -> Self {
        self.overrides.request_timeout = Some(timeout);
        self
    }

    /// How long a request is retried while the store answers other requests; 60 s by default.
    pub fn retry_timeout(mut self, timeout: Duration) -> Self {
        self.overrides.retry_timeout = Some(timeout);
        self
    }

    /// How long to wait for a store that answers nothing; 120 s by default.
    pub fn stall_timeout(mut self, timeout: Duration) -> Self {
        self.overrides.stall_timeout = Some(timeout);
        self
    }

    /// Whether an unusually slow GET or data PUT is sent a second time; it is by default.
    pub fn hedging(self, hedging: bool) -> Self {
        Self { hedging, ..self }
    }

    /// Whether the store's notifications are used if it has any (MinIO); they are by default.
    pub fn notifications(self, notifications: bool) -> Self {
        Self {
            notifications,
            ..self
        }
    }

    /// Sets how errors name options, so that the Python package can name its own.
    #[doc(hidden)]
    pub fn wording(self, wording: Wording) -> Self {
        Self { wording, ..self }
    }

    /// Connects; see [`Queue::open`].
    pub async fn open(self) -> Result<Queue, Error> {
        let path: LakePath = self
            .url
            .parse()
            .map_err(|problem| Error::invalid(format!("the queue's URL {problem}")))?;
        if path.bucket.is_none() && (self.url.contains(":/") || self.url.starts_with('/')) {
            return Err(Error::invalid(format!(
                "the queue's URL {:?} must be s3://BUCKET/PATH or a PATH within a bucket",
                self.url
            )));
        }
        let (config, variables) = self.resolve(path.bucket)?;
        let store = Store::connect_with(
            Settings {
                config,
                wording: self.wording,
            },
            Arc::new(variables),
            None,
        )
        .await;
        // The settings are valid, so what fails is the search for credentials.
        let store = store.map_err(|error| Error::from_store(ErrorKind::Credentials, error))?;
        match store.admin().diagnose(&path.prefix).await {
            // The store is there. Temporary errors are waited out by whatever is opened next.
            Err(error) if error.cause != Cause::Failing => return Err(Error::from_probe(error)),
            _ => {}
        }
        let store = if self.notifications {
            store
        } else {
            store.without_notifications()
        };
        let lake = Lake::new(&store.with_hedging(self.hedging), path.prefix)?;
        Ok(Queue {
            registry: Registry::new(&lake),
            lake,
            preflights: Arc::default(),
        })
    }

    /// The configuration for a URL with this bucket.
    fn resolve(&self, bucket: Option<String>) -> Result<(Config, Variables), Error> {
        let Overrides {
            request_timeout,
            retry_timeout,
            stall_timeout,
            ..
        } = self.overrides;
        let timeouts = [
            ("request_timeout", request_timeout),
            ("retry_timeout", retry_timeout),
            ("stall_timeout", stall_timeout),
        ];
        for (name, timeout) in timeouts {
            timeout.map_or(Ok(()), |timeout| {
                check_duration(name, timeout, Duration::from_millis(1))
            })?;
        }
        let (mut overrides, mut variables) = (
            Overrides {
                bucket,
                ..self.overrides.clone()
            },
            Variables::default(),
        );
        let has = |name: &str| {
            self.options
                .get(name)
                .is_some_and(|value| !value.is_empty())
        };
        if has("access_key_id") != has("secret_access_key") {
            return Err(Error::invalid(
                "give both of the options access_key_id and secret_access_key, or neither".into(),
            ));
        }
        if has("access_key_id") {
            // A session token that belongs to other keys would make the store refuse requests.
            SESSION_TOKENS
                .iter()
                .for_each(|token| variables.set(token, ""));
        } else if has("profile") {
            ["AWS_S3_ACCESS_KEY", "AWS_S3_SECRET_ACCESS_KEY"]
                .iter()
                .for_each(|key| variables.set(key, ""));
        }
        let mut allows_http = true;
        for (name, value) in self.options.iter().filter(|(name, _)| has(name)) {
            let invalid = |problem: &str| Error::invalid(format!("the option {name:?} {problem}"));
            let is_on = || parse_switch(value).ok_or_else(|| invalid("must be true or false"));
            match name.as_str() {
                "endpoint" | "endpoint_url" | "endpoint_url_s3" => {
                    overrides.endpoint = Some(value.clone())
                }
                // `region` sorts later, and wins.
                "default_region" | "region" => overrides.region = Some(value.clone()),
                "bucket" | "bucket_name"
                    if overrides
                        .bucket
                        .as_ref()
                        .is_some_and(|named| named != value) =>
                {
                    return Err(invalid("names another bucket than the URL; leave it out"));
                }
                "bucket" | "bucket_name" => overrides.bucket = Some(value.clone()),
                "virtual_hosted_style_request" => {
                    overrides.addressing = Some(if is_on()? {
                        Addressing::Virtual
                    } else {
                        Addressing::Path
                    });
                }
                "s3_addressing_style" => {
                    overrides.addressing = match value.to_ascii_lowercase().as_str() {
                        "virtual" => Some(Addressing::Virtual),
                        "path" => Some(Addressing::Path),
                        "auto" => None,
                        _ => return Err(invalid("must be virtual, path or auto")),
                    };
                }
                "allow_http" => allows_http = is_on()?,
                "allow_invalid_certificates" if is_on()? => overrides.trust = Trust::Anyone,
                "ca_bundle" => {
                    let pem = std::fs::read(value)
                        .map_err(|error| invalid(&format!("can't be read: {error}")))?;
                    overrides.trust = Trust::Also(pem.into());
                }
                "allow_invalid_certificates" | "conditional_put" | "s3_allow_unsafe_rename" => {}
                "ec2_metadata_disabled" if has("access_key_id") => {}
                "timeout" | "connect_timeout" | "max_retries" | "retry_timeout" => tracing::warn!(
                    "the option {name:?} is ignored; set the queue's own request_timeout, retry_timeout or stall_timeout"
                ),
                name => {
                    let known = AS_VARIABLES.iter().find(|(names, _)| names.contains(&name));
                    let (_, targets) = known.ok_or_else(|| invalid(&unknown()))?;
                    targets
                        .iter()
                        .for_each(|variable| variables.set(variable, value));
                }
            }
        }
        // A forgotten endpoint must not send a MinIO user's messages to AWS.
        let is_minio =
            ["MINIO_S3_ENDPOINT", "MINIO_S3_ACCESS_KEY"].map(|name| Variables::default().get(name));
        let backend = if is_minio != [None, None] && !has("profile") {
            Backend::Minio
        } else {
            Backend::S3
        };
        let config = Config::resolve(backend, &overrides, |name| variables.get(name))
            .map_err(|error| Error::from_config(error.with_wording(self.wording)))?;
        if !allows_http
            && config
                .endpoint
                .as_ref()
                .is_some_and(|url| url.scheme() == "http")
        {
            return Err(Error::invalid(
                "the endpoint has no TLS, and allow_http is false; use https://".into(),
            ));
        }
        UploadSettings::of(&variables).map_err(Error::invalid)?;
        Ok((config, variables))
    }
}

/// The advice for an unknown option. Ignoring a misspelt option could choose the wrong store.
fn unknown() -> String {
    let names: Vec<_> = OPTIONS
        .into_iter()
        .chain(AS_VARIABLES.map(|(names, _)| names[0]))
        .collect();
    format!("is unknown; the options are {}", names.join(", "))
}

/// Parses a boolean in any spelling that deltalake accepts.
fn parse_switch(value: &str) -> Option<bool> {
    match value.to_ascii_lowercase().as_str() {
        "1" | "true" | "on" | "yes" | "y" => Some(true),
        "0" | "false" | "off" | "no" | "n" => Some(false),
        _ => None,
    }
}

/// Shows no values of options: some are secrets.
impl fmt::Debug for QueueBuilder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("QueueBuilder")
            .field("url", &self.url)
            .field("options", &self.options.keys())
            .finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn builder() -> QueueBuilder {
        Queue::builder("").options([
            ("AWS_ENDPOINT_URL", "http://127.0.0.1:1"),
            ("aws_access_key_id", "key"),
            ("secret_access_key", "very-secret"),
        ])
    }

    #[test]
    fn options_are_taken_by_the_names_of_deltalake() {
        let builder = builder().options([
            ("region", "eu-west-1"),
            ("AWS_DEFAULT_REGION", "us-west-2"),
            ("allow_http", "True"),
            ("token", "very-secret-token"),
            ("aws_server_side_encryption", "AES256"),
            ("conditional_put", "etag"),
        ]);
        let (config, variables) = builder.resolve(Some("bucket".to_owned())).unwrap();
        assert_eq!(config.describe(), "bucket `bucket` at http://127.0.0.1:1");
        assert_eq!(config.region, "eu-west-1");
        assert_eq!(
            variables.get("AWS_S3_SESSION_TOKEN").unwrap(),
            "very-secret-token"
        );
        let uploads = UploadSettings::of(&variables).unwrap().describe().unwrap();
        assert_eq!(uploads, "AWS_SERVER_SIDE_ENCRYPTION=AES256");
        assert!(!format!("{builder:?} {config:?} {variables:?}").contains("very-secret"));
    }

    #[test]
    fn an_unknown_option_is_answered_with_those_that_exist() {
        let said = |name| {
            let resolved = builder()
                .option(name, "x")
                .resolve(Some("bucket".to_owned()));
            resolved
                .err()
                .map(|error| error.to_string())
                .unwrap_or_default()
        };
        assert!(said("endpiont").contains("endpoint_url") && said("connect_timeout").is_empty());
        assert!(
            OPTIONS
                .iter()
                .all(|name| !said(name).contains("is unknown"))
        );
    }

    #[test]
    fn a_wrong_option_is_refused_by_name() {
        for (name, value) in [
            ("endpiont", "x"),
            ("allow_http", "false"),
            ("allow_http", "perhaps"),
            ("secret_access_key", ""),
            ("bucket", "another"),
        ] {
            let error = builder()
                .option(name, value)
                .resolve(Some("bucket".to_owned()))
                .unwrap_err();
            assert!(
                error.kind() == ErrorKind::Invalid && error.to_string().contains(name),
                "{error}"
            );
        }
    }
}
