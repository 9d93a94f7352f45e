//! Where the store is and how to talk to it: the one configuration that both clients are built
//! from.

mod address;
mod aws;
mod given;
pub(super) mod lake_path;
#[cfg(test)]
mod tests;
mod trust;
pub(super) mod uploads;
pub(crate) mod user_text;
pub(super) mod variables;

use std::ops::Deref;
use std::time::Duration;

use url::{Host, Url};

use self::address::{Address, USUAL_DOMAIN, is_aws_s3, zone_of};
pub(super) use self::aws::{login_command, profiles, source_profiles};
use self::given::{GivenStore, parse_endpoint, validate_bucket};
pub use self::trust::Trust;
use self::trust::resolve_trust;
use super::remedy::{Remedy, Wording};

/// The kind of store, which decides which environment variables configure it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Backend {
    /// MinIO or any other S3-compatible server: `MINIO_S3_*`, path-style requests.
    Minio,
    /// AWS S3, or any store that the standard `AWS_*` variables or a profile point to.
    S3,
}

/// How requests are signed.
#[derive(Clone, PartialEq, Eq)]
pub enum Credentials {
    /// A fixed pair of keys. The instance metadata service is never asked. If the pair comes from
    /// the environment, `MINIO_S3_SESSION_TOKEN` or `AWS_S3_SESSION_TOKEN` goes with it.
    Static {
        /// Access key id.
        access_key: String,
        /// Secret access key.
        secret_key: String,
    },
    /// The AWS default chain: variables, profiles, SSO, web identity, instance metadata.
    Chain,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Static { access_key, .. } => write!(f, "Static({access_key}, secret redacted)"),
            Self::Chain => f.write_str("Chain"),
        }
    }
}

/// Values that take precedence over the environment.
#[derive(Clone, Debug, Default)]
pub struct Overrides {
    /// Base URL of the server.
    pub endpoint: Option<String>,
    /// Bucket name.
    pub bucket: Option<String>,
    /// Region that requests are signed for. On AWS, the region of a directory bucket follows from
    /// its name.
    pub region: Option<String>,
    /// By default the bucket is in the path if an endpoint is given, else in the host's name. On
    /// AWS, a name with dots is always in the path, and a directory bucket's name is always in the
    /// host's name.
    pub addressing: Option<Addressing>,
    /// [`Config::request_timeout`]; 30 s when absent.
    pub request_timeout: Option<Duration>,
    /// [`Config::retry_timeout`]; 60 s when absent.
    pub retry_timeout: Option<Duration>,
    /// [`Config::stall_timeout`]; 120 s when absent.
    pub stall_timeout: Option<Duration>,
    /// Which server certificates are trusted.
    pub trust: Trust,
}

/// Where requests have the bucket's name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[cfg_attr(feature = "clap", derive(clap::ValueEnum))]
pub enum Addressing {
    /// In the path: `https://HOST/BUCKET/KEY`
    Path,
    /// In the host's name: `https://BUCKET.HOST/KEY`
    Virtual,
}

/// A validated description of one bucket on one store.
#[derive(Clone, Debug)]
pub struct Config {
    /// The kind of store.
    pub backend: Backend,
    /// Base URL of the server; `None` for the region's ordinary endpoint at `amazonaws.com`.
    pub endpoint: Option<Url>,
    /// Whether requests have the bucket's name in the path or in the host's name.
    pub addressing: Addressing,
    /// Bucket name.
    pub bucket: String,
    /// Region that requests are signed for; servers other than AWS usually accept any.
    pub region: String,
    /// How requests are signed.
    pub credentials: Credentials,
    /// Longest a single attempt may take, without the time in which its body is moving.
    pub request_timeout: Duration,
    /// Longest that a request is retried, all attempts together, while the store answers other
    /// requests.
    pub retry_timeout: Duration,
    /// Longest outage, in which the store answers no request, before a role gives up.
    pub stall_timeout: Duration,
    /// Which server certificates are trusted.
    pub trust: Trust,
}

/// A [`Config`], and the wording of errors.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub config: Config,
    pub wording: Wording,
}

impl Settings {
    pub(super) fn words(&self, remedy: Remedy) -> &'static str {
        remedy.words(self.wording)
    }
}

impl Deref for Settings {
    type Target = Config;

    fn deref(&self) -> &Config {
        &self.config
    }
}

/// What is wrong with the configuration.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
pub enum ConfigError {
    /// A variable that the backend needs isn't set. The fields are its name and the alternative to
    /// setting it.
    #[error("{0} is not set; set it, or {1}")]
    Missing(&'static str, &'static str),
    /// Only one of the access key and the secret key is set. The fields are the variable that is
    /// set and the one that isn't.
    #[error("{0} is set but {1} is not; set both, or neither to use the AWS default chain")]
    HalfAKey(&'static str, &'static str),
    /// The endpoint isn't a usable URL. The fields are the endpoint without its credentials, and
    /// what is wrong with it.
    #[error("the endpoint `{0}` {1}; give it as http://HOST:PORT or https://HOST")]
    Endpoint(String, String),
    /// Trust in certificates is configured for an endpoint without TLS.
    #[error("{0} has no certificate to trust; leave that setting out, or use https://")]
    NoCertificates(Url),
    /// Virtual addressing needs a host name to put the bucket before, and the endpoint has an IP
    /// address.
    #[error("virtual addressing needs a host name, but {0} has an IP address; give a name instead")]
    NoHostName(Url),
    /// The certificate authorities can't be read.
    #[error("cannot use the certificate authorities: {0}")]
    Authorities(String),
    /// The bucket's name breaks S3's naming rules.
    #[error(
        "`{0}` is not a bucket name: 3 to 63 of a-z, 0-9, `-` and `.`, beginning and ending \
         with a letter or digit"
    )]
    Bucket(String),
}

impl ConfigError {
    pub(crate) fn remedy(&self) -> Option<Remedy> {
        match self {
            Self::Missing("MINIO_S3_ENDPOINT", _) | Self::Endpoint(..) => Some(Remedy::Endpoint),
            Self::Missing("MINIO_S3_BUCKET" | "AWS_S3_BUCKET", _) => Some(Remedy::Bucket),
            Self::Missing("MINIO_S3_ACCESS_KEY" | "MINIO_S3_SECRET_ACCESS_KEY", _) => {
                Some(Remedy::AwsBackend)
            }
            _ => None,
        }
    }

    /// Rewords the remedy, so that the errors of the `s3mq` command name its flags.
    #[doc(hidden)]
    #[must_use]
    pub fn with_wording(self, wording: Wording) -> Self {
        match (self.remedy(), self) {
            (Some(remedy), Self::Missing(variable, _)) => {
                Self::Missing(variable, remedy.words(wording))
            }
            (_, error) => error,
        }
    }
}

impl Config {
    /// Resolves the configuration of a backend from the overrides first and then the environment,
    /// or names the variable that is missing or the value that is malformed.
    ///
    /// - `minio` reads `MINIO_S3_{ENDPOINT,BUCKET,ACCESS_KEY,SECRET_ACCESS_KEY,REGION}`.
    /// - `s3` reads `AWS_S3_{BUCKET,ACCESS_KEY,SECRET_ACCESS_KEY}`. It takes the endpoint, region,
    ///   CA bundle, FIPS and dual-stack settings from the standard `AWS_*` variables or the
    ///   profile.
    ///
    /// Line endings and byte order marks around a variable's value are ignored. An empty variable
    /// counts as not set.
    pub fn resolve(
        backend: Backend,
        overrides: &Overrides,
        environment: impl Fn(&str) -> Option<String>,
    ) -> Result<Self, ConfigError> {
        let variable = |name: &str| variables::value_in(&environment(name)?);
        let mut overrides = overrides.clone();
        if backend == Backend::Minio && overrides.region.is_none() {
            overrides.region = variable("MINIO_S3_REGION");
        }
        let GivenStore {
            endpoint,
            bucket,
            credentials,
            aws,
        } = match backend {
            Backend::Minio => GivenStore::read_minio(&overrides, variable)?,
            Backend::S3 => GivenStore::read_s3(&overrides, variable)?,
        };

        let endpoint = endpoint.as_deref().map(parse_endpoint).transpose()?;
        let trust = resolve_trust(endpoint.as_ref(), &overrides.trust, &aws)?;
        let bucket = validate_bucket(bucket)?;
        let Address {
            endpoint,
            addressing,
            region,
        } = Address::resolve(&bucket, endpoint, &overrides, &aws)?;
        if let Some(url) = &endpoint
            && addressing == Addressing::Virtual
            && !matches!(url.host(), Some(Host::Domain(_)))
        {
            return Err(ConfigError::NoHostName(url.clone()));
        }
        Ok(Self {
            backend,
            endpoint,
            addressing,
            bucket,
            region,
            credentials,
            request_timeout: overrides.request_timeout.unwrap_or(Duration::from_secs(30)),
            retry_timeout: overrides.retry_timeout.unwrap_or(Duration::from_secs(60)),
            stall_timeout: overrides.stall_timeout.unwrap_or(Duration::from_secs(120)),
            trust,
        })
    }

    /// A bucket on an S3-compatible server with fixed keys, with the default region and timeouts.
    /// Fails like [`Config::resolve`].
    pub fn of_server(
        endpoint: &str,
        bucket: &str,
        access_key: &str,
        secret_key: &str,
    ) -> Result<Self, ConfigError> {
        let overrides = Overrides {
            endpoint: Some(endpoint.to_owned()),
            bucket: Some(bucket.to_owned()),
            ..Overrides::default()
        };
        Self::resolve(Backend::Minio, &overrides, |name| match name {
            "MINIO_S3_ACCESS_KEY" => Some(access_key.to_owned()),
            "MINIO_S3_SECRET_ACCESS_KEY" => Some(secret_key.to_owned()),
            _ => None,
        })
    }

    /// The same configuration with other timeouts.
    pub fn with_timeouts(
        &self,
        request_timeout: Duration,
        retry_timeout: Duration,
        stall_timeout: Duration,
    ) -> Self {
        Self {
            request_timeout,
            retry_timeout,
            stall_timeout,
            ..self.clone()
        }
    }

    /// Whether the bucket is the first segment of the path rather than part of the host name.
    pub(super) fn path_style(&self) -> bool {
        self.addressing == Addressing::Path
    }

    /// The endpoint, with the bucket before the host's name if addressing is virtual. If no endpoint
    /// is configured, a directory bucket gets the endpoint of its zone, and other buckets `None`.
    pub(super) fn bucket_endpoint(&self) -> Option<String> {
        let Some(mut url) = self.endpoint.clone() else {
            let zone = zone_of(&self.bucket)?;
            return Some(format!(
                "https://{}.s3express-{zone}.{}.{USUAL_DOMAIN}",
                self.bucket, self.region
            ));
        };
        if self.addressing == Addressing::Virtual {
            // `Config::resolve` refuses virtual addressing without a host name.
            let host = format!("{}.{}", self.bucket, url.host_str().unwrap_or_default());
            let _ = url.set_host(Some(&host));
        }
        Some(url.as_str().trim_end_matches('/').to_owned())
    }

    /// The URL of requests about the bucket itself, if there is a [`Config::bucket_endpoint`].
    pub(super) fn bucket_url(&self) -> String {
        let path = if self.path_style() { &self.bucket } else { "" };
        format!("{}/{path}", self.bucket_endpoint().unwrap_or_default())
    }

    /// Whether the endpoint has the bucket's name in its path or its host. This isn't refused,
    /// because a reverse proxy may have the same name as the bucket.
    pub(super) fn has_bucket_in_endpoint(&self) -> bool {
        let Some(url) = &self.endpoint else {
            return false;
        };
        let is_in_path = url.path().split('/').any(|segment| segment == self.bucket);
        let host = url.host_str().unwrap_or_default();
        is_in_path || host.starts_with(&format!("{}.", self.bucket))
    }

    /// Whether the bucket belongs to S3 Express One Zone, by its name.
    pub fn is_directory_bucket(&self) -> bool {
        zone_of(&self.bucket).is_some()
    }

    /// Whether the store is AWS's, by its host.
    pub fn is_aws(&self) -> bool {
        self.endpoint.as_ref().is_none_or(is_aws_s3)
    }

    pub(super) fn plain_http(&self) -> bool {
        self.endpoint
            .as_ref()
            .is_some_and(|url| url.scheme() == "http")
    }

    /// Whether bodies are left out of the signature. They are left out with TLS and on loopback,
    /// since hashing a body costs more than sending it. They are also left out in directory buckets.
    pub fn unsigned_payload(&self) -> bool {
        !self.plain_http()
            || self.is_directory_bucket()
            || self.endpoint.as_ref().is_some_and(is_loopback)
    }

    pub(super) fn connect_timeout(&self) -> Duration {
        self.request_timeout.min(Duration::from_secs(5))
    }

    /// A short description of the store for messages: its endpoint and bucket, and a note if its
    /// certificate isn't checked.
    pub fn describe(&self) -> String {
        let unchecked = if self.trust == Trust::Anyone {
            ", certificates not checked"
        } else {
            ""
        };
        match &self.endpoint {
            Some(endpoint) => {
                let endpoint = endpoint.as_str().trim_end_matches('/');
                format!("bucket `{}` at {endpoint}{unchecked}", self.bucket)
            }
            None => format!(
                "bucket `{}` on AWS S3 in {}{unchecked}",
                self.bucket, self.region
            ),
        }
    }
}

fn is_loopback(url: &Url) -> bool {
    match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    }
}
