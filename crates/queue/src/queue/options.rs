//! Opening a [`Queue`]: its URL, the variables, and options by the names of deltalake's
//! `storage_options`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::preflight::Preflights;
use super::prometheus::Registry;
use super::{Error, ErrorKind, Queue, check_duration};
use crate::log::lake::Lake;
use crate::storage::remedy::Wording;
use crate::storage::user_text::{parse_switch, path_warning, printable, trim_file_marks};
use crate::storage::{
    Addressing, Backend, Cause, Config, LakePath, Overrides, Settings, Store, Trust,
    UploadSettings, Variables,
};

/// An option that overrides environment variables.
struct VariableOption {
    /// The option's names, in lower case and without `aws_`. The usual name comes first.
    names: &'static [&'static str],
    /// The variables that the option sets, for both backends.
    variables: &'static [&'static str],
}

const VARIABLE_OPTIONS: [VariableOption; 8] = [
    VariableOption {
        names: &["access_key_id"],
        variables: &["AWS_S3_ACCESS_KEY", "MINIO_S3_ACCESS_KEY"],
    },
    VariableOption {
        names: &["secret_access_key"],
        variables: &["AWS_S3_SECRET_ACCESS_KEY", "MINIO_S3_SECRET_ACCESS_KEY"],
    },
    VariableOption {
        names: &["session_token", "token"],
        variables: &SESSION_TOKENS,
    },
    VariableOption {
        names: &["profile"],
        variables: &["AWS_PROFILE"],
    },
    VariableOption {
        names: &["server_side_encryption"],
        variables: &["AWS_SERVER_SIDE_ENCRYPTION"],
    },
    VariableOption {
        names: &["sse_kms_key_id"],
        variables: &["AWS_SSE_KMS_KEY_ID"],
    },
    VariableOption {
        names: &["sse_bucket_key_enabled"],
        variables: &["AWS_SSE_BUCKET_KEY_ENABLED"],
    },
    VariableOption {
        names: &["checksum_algorithm"],
        variables: &["AWS_CHECKSUM_ALGORITHM"],
    },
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
///
/// ```no_run
/// # async fn f() -> Result<(), s3mq_queue::Error> {
/// use std::time::Duration;
/// use s3mq_queue::Queue;
///
/// let queue = Queue::builder("s3://my-bucket/orders")
///     .option("region", "eu-west-1")
///     .stall_timeout(Duration::from_secs(600))
///     .open()
///     .await?;
/// # Ok(()) }
/// ```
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
        Self {
            url: url.to_owned(),
            options: BTreeMap::new(),
            overrides: Overrides::default(),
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
        let name = name.trim_prefix("aws_");
        self.options.insert(name.to_owned(), value.into());
        self
    }

    /// Sets several [options](QueueBuilder::option).
    ///
    /// ```no_run
    /// # async fn f() -> Result<(), s3mq_queue::Error> {
    /// use s3mq_queue::Queue;
    ///
    /// let options = [("profile", "shop"), ("region", "eu-west-1")];
    /// let queue = Queue::builder("s3://my-bucket/orders").options(options).open().await?;
    /// # Ok(()) }
    /// ```
    pub fn options(
        mut self,
        options: impl IntoIterator<Item = (impl AsRef<str>, impl Into<String>)>,
    ) -> Self {
        for (name, value) in options {
            self = self.option(name, value);
        }
        self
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
        let path = self.parse_url()?;
        let (config, variables) = self.resolve(path.bucket)?;

        let settings = Settings {
            config,
            wording: self.wording,
        };
        let store = Store::connect_with(settings, Arc::new(variables), None).await;
        // The settings were checked above, so an error here means that no credentials were found.
        let store = store.map_err(|error| Error::from_store(ErrorKind::Credentials, error))?;

        // A temporary error is accepted, since it shows that the store exists. The producer or
        // consumer that is opened next retries until the store recovers.
        let is_bucket_checked = match store.admin().diagnose(&path.prefix).await {
            Ok(()) => true,
            Err(error) if error.cause == Cause::Failing => false,
            Err(error) => return Err(Error::from_probe(error)),
        };

        let store = if self.notifications {
            store
        } else {
            store.without_notifications()
        };
        let lake = Lake::new(&store.with_hedging(self.hedging), path.prefix)?;
        Ok(Queue {
            registry: Registry::new(&lake),
            lake,
            preflights: Arc::new(Preflights::on_demand(is_bucket_checked)),
        })
    }

    /// Parses the queue's URL, and refuses local paths and other schemes than `s3`.
    fn parse_url(&self) -> Result<LakePath, Error> {
        let url = trim_file_marks(&self.url);
        let path: LakePath = url
            .parse()
            .map_err(|problem| Error::invalid(format!("the queue's URL {problem}")))?;
        if path.bucket.is_none() && (url.contains(":/") || url.starts_with('/')) {
            return Err(Error::invalid(format!(
                "the queue's URL {:?} must be s3://BUCKET/PATH or a PATH within a bucket",
                printable(url)
            )));
        }
        if let Some(warning) = path_warning(path.prefix.path().as_ref()) {
            tracing::warn!("{warning}");
        }
        Ok(path)
    }

    /// Combines the options, the environment and the URL's `bucket` into the store's configuration.
    fn resolve(&self, bucket: Option<String>) -> Result<(Config, Variables), Error> {
        self.check_timeouts()?;
        let mut draft = DraftConfig {
            overrides: Overrides {
                bucket,
                ..self.overrides.clone()
            },
            variables: self.variables_without_other_credentials()?,
            allows_http: true,
        };
        for (name, value) in &self.options {
            let value = trim_file_marks(value);
            if !value.is_empty() {
                self.apply_option(name, value, &mut draft)?;
            }
        }

        let variables = draft.variables;
        let config = Config::resolve(self.backend(), &draft.overrides, |name| variables.get(name))
            .map_err(|error| Error::from_config(error.with_wording(self.wording)))?;
        if !draft.allows_http
            && let Some(endpoint) = &config.endpoint
            && endpoint.scheme() == "http"
        {
            return Err(Error::invalid(
                "the endpoint has no TLS, and allow_http is false; use https://".into(),
            ));
        }
        UploadSettings::of(&variables).map_err(Error::invalid)?;
        Ok((config, variables))
    }

    /// Whether this option is set. An empty value counts as not set.
    fn has(&self, name: &str) -> bool {
        self.options
            .get(name)
            .is_some_and(|value| !trim_file_marks(value).is_empty())
    }

    fn check_timeouts(&self) -> Result<(), Error> {
        let timeouts = [
            ("request_timeout", self.overrides.request_timeout),
            ("retry_timeout", self.overrides.retry_timeout),
            ("stall_timeout", self.overrides.stall_timeout),
        ];
        for (name, timeout) in timeouts {
            if let Some(timeout) = timeout {
                check_duration(name, timeout, Duration::from_millis(1))?;
            }
        }
        Ok(())
    }

    /// Returns the environment without the credentials that would conflict with the options.
    fn variables_without_other_credentials(&self) -> Result<Variables, Error> {
        if self.has("access_key_id") != self.has("secret_access_key") {
            return Err(Error::invalid(
                "give both of the options access_key_id and secret_access_key, or neither".into(),
            ));
        }

        let mut variables = Variables::default();
        if self.has("access_key_id") {
            // A session token that belongs to other keys would make the store refuse requests.
            for token in SESSION_TOKENS {
                variables.set(token, "");
            }
        } else if self.has("profile") {
            variables.set("AWS_S3_ACCESS_KEY", "");
            variables.set("AWS_S3_SECRET_ACCESS_KEY", "");
        }
        Ok(variables)
    }

    /// Checks one option, and records it in `draft`.
    fn apply_option(&self, name: &str, value: &str, draft: &mut DraftConfig) -> Result<(), Error> {
        let invalid = |problem: &str| Error::invalid(format!("the option {name:?} {problem}"));
        let is_on = || parse_switch(value).ok_or_else(|| invalid("must be true or false"));
        match name {
            "endpoint" | "endpoint_url" | "endpoint_url_s3" => {
                draft.overrides.endpoint = Some(value.to_owned())
            }
            // Options are applied in alphabetical order, so `region` wins if both are given.
            "default_region" | "region" => draft.overrides.region = Some(value.to_owned()),
            "bucket" | "bucket_name" => {
                if let Some(bucket) = &draft.overrides.bucket
                    && bucket != value
                {
                    return Err(invalid("names another bucket than the URL; leave it out"));
                }
                draft.overrides.bucket = Some(value.to_owned());
            }
            "virtual_hosted_style_request" => {
                draft.overrides.addressing = Some(if is_on()? {
                    Addressing::Virtual
                } else {
                    Addressing::Path
                });
            }
            "s3_addressing_style" => {
                draft.overrides.addressing = match value.to_ascii_lowercase().as_str() {
                    "virtual" => Some(Addressing::Virtual),
                    "path" => Some(Addressing::Path),
                    "auto" => None,
                    _ => return Err(invalid("must be virtual, path or auto")),
                };
            }
            "allow_http" => draft.allows_http = is_on()?,
            "allow_invalid_certificates" if is_on()? => draft.overrides.trust = Trust::Anyone,
            "ca_bundle" => {
                let pem = std::fs::read(value)
                    .map_err(|error| invalid(&format!("can't be read: {error}")))?;
                draft.overrides.trust = Trust::Also(pem.into());
            }
            "allow_invalid_certificates" | "conditional_put" | "s3_allow_unsafe_rename" => {}
            "ec2_metadata_disabled" if self.has("access_key_id") => {}
            "timeout" | "connect_timeout" | "max_retries" | "retry_timeout" => tracing::warn!(
                "the option {name:?} is ignored; set the queue's own request_timeout, \
                     retry_timeout or stall_timeout"
            ),
            name => {
                let known = VARIABLE_OPTIONS
                    .iter()
                    .find(|option| option.names.contains(&name));
                let Some(option) = known else {
                    return Err(invalid(&unknown_option_advice()));
                };
                for variable in option.variables {
                    draft.variables.set(variable, value);
                }
            }
        }
        Ok(())
    }

    /// Chooses between the variables of MinIO and those of AWS. MinIO's access key is enough to
    /// choose MinIO, so that a forgotten endpoint doesn't send a MinIO user's messages to AWS.
    fn backend(&self) -> Backend {
        let environment = Variables::default();
        let names_minio = environment.get("MINIO_S3_ENDPOINT").is_some()
            || environment.get("MINIO_S3_ACCESS_KEY").is_some();
        if names_minio && !self.has("profile") {
            Backend::Minio
        } else {
            Backend::S3
        }
    }
}

/// What the options have set so far, on the way to a [`Config`].
struct DraftConfig {
    overrides: Overrides,
    variables: Variables,
    allows_http: bool,
}

/// The advice for an unknown option. Ignoring a misspelt option could choose the wrong store.
fn unknown_option_advice() -> String {
    let names: Vec<_> = OPTIONS
        .into_iter()
        .chain(VARIABLE_OPTIONS.map(|option| option.names[0]))
        .collect();
    format!("is unknown; the options are {}", names.join(", "))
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

        assert!(said("endpiont").contains("endpoint_url"));
        assert!(said("connect_timeout").is_empty());
        for name in OPTIONS {
            assert!(!said(name).contains("is unknown"), "{name}");
        }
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

            assert_eq!(error.kind(), ErrorKind::Invalid, "{error}");
            assert!(error.to_string().contains(name), "{error}");
        }
    }
}
