//! The flags and environment variables that choose the store.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use futures::future::try_join;
use futures::{FutureExt, TryFutureExt};
use tokio_util::sync::CancellationToken;

use super::failure::Failure;
use super::given_file::{self, cannot_use};
use crate::console::advice::quoted;
use crate::console::terminal::eprint_warning;
use crate::spec::options::{DeadlineArgs, value_name};
use crate::spec::setting::{Setting, SettingArg};
use crate::tools::run_with_grace;
use crate::transport::delta::{connect_offering_creation, connect_store};
use s3mq_queue::admin::s3::{SharedPreflight, check_before_cleanup, check_store, ensure_bucket};
use s3mq_queue::storage::{
    Addressing, Backend, Config, ConfigError, LakePath, Needs, Overrides, Prefix, Store, Trust,
    UploadSettings,
};

/// Which kind of store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum BackendArg {
    /// A built-in S3 server (bench only)
    Embedded,
    /// MinIO or another S3-compatible server: MINIO_S3_ENDPOINT, MINIO_S3_BUCKET,
    /// MINIO_S3_ACCESS_KEY, MINIO_S3_SECRET_ACCESS_KEY
    Minio,
    /// AWS S3, or the store of AWS_ENDPOINT_URL: the standard AWS_* variables and profiles, or
    /// AWS_S3_BUCKET, AWS_S3_ACCESS_KEY, AWS_S3_SECRET_ACCESS_KEY
    S3,
}

/// The store, for every command that needs one.
#[derive(Clone, Debug, Args)]
pub struct StorageArgs {
    /// Kind of store [default: minio if MINIO_S3_ENDPOINT is set, s3 if a bucket is given. A bench
    /// with neither starts the embedded store]
    #[arg(long, value_enum)]
    pub s3_backend: Option<BackendArg>,

    /// URL of the S3 server: http://HOST:PORT, https://HOST or, behind a reverse proxy,
    /// https://HOST/PATH
    #[arg(long, value_name = "URL")]
    pub endpoint: Option<String>,

    /// Bucket name
    ///
    /// If the bucket requires encryption headers, set AWS_SERVER_SIDE_ENCRYPTION (AES256 or
    /// aws:kms) and, for a key of your own, AWS_SSE_KMS_KEY_ID. If it requires checksums, set
    /// AWS_CHECKSUM_ALGORITHM=SHA256.
    #[arg(long, value_name = "NAME")]
    pub bucket: Option<String>,

    /// Region that requests are signed for [default: MINIO_S3_REGION or, for s3, AWS_REGION,
    /// AWS_DEFAULT_REGION or the profile, else us-east-1]
    #[arg(long, value_name = "NAME")]
    pub region: Option<String>,

    /// Path-style or virtual-hosted-style requests [default: path with an endpoint, else virtual]
    #[arg(long, value_enum)]
    pub addressing: Option<Addressing>,

    /// Also trust the CA certificates in this PEM file [default for AWS: AWS_CA_BUNDLE, or the
    /// profile's ca_bundle]
    #[arg(long, value_name = "FILE", conflicts_with = "insecure")]
    pub ca_cert: Option<PathBuf>,

    /// Skip TLS certificate verification
    #[arg(long)]
    pub insecure: bool,

    /// Create the bucket if it doesn't exist
    #[arg(long)]
    pub create_bucket: bool,

    /// Disable hedged requests (a second copy of an unusually slow GET or data PUT)
    #[arg(long, setting = Setting::NoHedging)]
    pub no_hedging: bool,

    /// Timeouts.
    #[command(flatten)]
    pub deadlines: DeadlineArgs,
}

/// Upper limits of the timeouts during the preflight. They are short so that an unreachable store
/// is reported quickly. No run has started yet, so there is no reason to wait out a stall.
const PREFLIGHT_REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
const PREFLIGHT_RETRY_TIMEOUT: Duration = Duration::from_secs(12);
/// How long the preflight may go on after a signal, so that it deletes its test objects.
const CLEANUP_GRACE: Duration = Duration::from_millis(500);

impl StorageArgs {
    /// The backend from `--s3-backend`, or else the one inferred from other flags and variables.
    pub fn backend(&self) -> BackendArg {
        self.backend_of(self.bucket.as_deref())
    }

    fn backend_of(&self, bucket: Option<&str>) -> BackendArg {
        if let Some(backend) = self.s3_backend {
            return backend;
        }
        if variable("MINIO_S3_ENDPOINT").is_some() {
            return BackendArg::Minio;
        }
        if bucket.is_none() {
            return BackendArg::Embedded;
        }
        // MinIO's access key alone also selects MinIO, so that a user who forgets to set the
        // endpoint doesn't send messages to AWS.
        if variable("MINIO_S3_ACCESS_KEY").is_some() {
            return BackendArg::Minio;
        }
        BackendArg::S3
    }

    /// Refuses flags and variables that configure an external store. Call this when the embedded
    /// store is used.
    pub fn refuse_other_store(&self) -> Result<(), Failure> {
        let flags = [
            ("--endpoint", self.endpoint.is_some()),
            ("--bucket", self.bucket.is_some()),
            ("--addressing", self.addressing.is_some()),
            ("--ca-cert", self.ca_cert.is_some()),
            ("--insecure", self.insecure),
        ];
        if let Some((flag, _)) = flags.iter().find(|(_, given)| *given) {
            let needed = if self.s3_backend.is_some() {
                "--s3-backend minio or s3"
            } else {
                "--bucket"
            };
            return Err(Failure::usage(format!(
                "{flag} goes with {needed}; the embedded store has its own"
            )));
        }
        if self.s3_backend.is_some() {
            return Ok(());
        }

        // Variables of another store are refused, because the user who set them would believe that
        // the bench had measured that store.
        let store_variables = [
            ("MINIO_S3_BUCKET", "set that too"),
            ("MINIO_S3_ACCESS_KEY", "set that too"),
            ("MINIO_S3_SECRET_ACCESS_KEY", "set that too"),
            ("AWS_S3_BUCKET", "give --s3-backend s3"),
        ];
        for (name, remedy) in store_variables {
            if variable(name).is_some() {
                return Err(Failure::usage(format!(
                    "{name} is set and MINIO_S3_ENDPOINT is not; {remedy}, or --s3-backend \
                     embedded to bench the embedded store"
                )));
            }
        }
        Ok(())
    }

    /// The flags that make another command use the same store.
    pub fn flags(&self) -> Vec<String> {
        let given = [
            ("--s3-backend", self.s3_backend.as_ref().map(value_name)),
            ("--endpoint", self.endpoint.clone()),
            ("--bucket", self.bucket.clone()),
            ("--region", self.region.clone()),
            ("--addressing", self.addressing.as_ref().map(value_name)),
            (
                "--ca-cert",
                self.ca_cert.as_ref().map(|path| path.display().to_string()),
            ),
            (
                "--request-timeout-seconds",
                Some(self.deadlines.request_timeout_seconds.to_string()),
            ),
            (
                "--retry-timeout-seconds",
                Some(self.deadlines.retry_timeout_seconds.to_string()),
            ),
            (
                "--stall-timeout-seconds",
                Some(self.deadlines.stall_timeout_seconds.to_string()),
            ),
        ];

        let mut flags = Vec::new();
        for (flag, value) in given {
            if let Some(value) = value {
                flags.push(format!("{flag}={value}"));
            }
        }
        if self.insecure {
            flags.push("--insecure".to_owned());
        }
        if self.no_hedging {
            flags.push("--no-hedging".to_owned());
        }
        flags
    }

    /// The configuration of a store that isn't embedded. `bucket` is the one in the lake path, if
    /// there is one.
    pub fn resolve(&self, bucket: Option<&str>) -> Result<Config, Failure> {
        let backend = match self.backend_of(bucket.or(self.bucket.as_deref())) {
            BackendArg::Minio => Backend::Minio,
            BackendArg::S3 => Backend::S3,
            BackendArg::Embedded => {
                return Err(Failure::usage(
                    "a store is needed: give --bucket or an s3:// path, or set MINIO_S3_ENDPOINT \
                     (the embedded store is within `s3mq bench` only; `s3mq serve` starts one \
                     and prints its variables)",
                ));
            }
        };
        let bucket = match (bucket, self.bucket.as_deref()) {
            (Some(path), Some(flag)) if path != flag => {
                return Err(Failure::usage(format!(
                    "--lake-path names the bucket `{path}`, --bucket `{flag}`"
                )));
            }
            (path, flag) => path.or(flag).map(str::to_owned),
        };
        UploadSettings::from_env().map_err(Failure::usage)?;

        let overrides = Overrides {
            endpoint: self.endpoint.clone(),
            bucket,
            region: self.region.clone(),
            addressing: self.addressing,
            request_timeout: Some(self.deadlines.request_timeout_seconds.as_duration()),
            retry_timeout: Some(self.deadlines.retry_timeout_seconds.as_duration()),
            stall_timeout: Some(self.deadlines.stall_timeout_seconds.as_duration()),
            trust: self.trust()?,
        };
        Config::resolve(backend, &overrides, variable).map_err(|error| {
            match (error, &self.ca_cert) {
                (ConfigError::Authorities(problem), Some(path)) => {
                    cannot_use("--ca-cert", path, &problem)
                }
                (error, _) => error.into(),
            }
        })
    }

    /// Fails if a file that these options name can't be read.
    pub(crate) fn check_files(&self) -> Result<(), Failure> {
        self.trust()?;
        Ok(())
    }

    /// Which TLS certificates to accept. Reads `--ca-cert`.
    fn trust(&self) -> Result<Trust, Failure> {
        match &self.ca_cert {
            Some(path) => given_file::read("--ca-cert", path, |pem| {
                Ok::<_, !>(Trust::Also(pem.as_bytes().into()))
            }),
            None if self.insecure => Ok(Trust::Anyone),
            None => Ok(Trust::System),
        }
    }

    /// The configuration of the store that a lake path is on.
    pub fn resolve_lake(&self, path: &LakePath) -> Result<Config, Failure> {
        self.resolve(path.bucket.as_deref())
    }
}

/// Runs the preflight, which checks that the store does what the queue depends on, and connects.
/// Creates the bucket if `create_bucket` is set.
pub async fn connect(
    config: Config,
    prefix: &Prefix,
    create_bucket: bool,
    report: impl FnMut(&'static str),
) -> Result<Store, s3mq_queue::Error> {
    connect_for(Needs::Delete, config, prefix, create_bucket, report).await
}

/// Like [`connect`] for a process that may have fewer permissions.
pub async fn connect_for(
    needs: Needs,
    config: Config,
    prefix: &Prefix,
    create_bucket: bool,
    report: impl FnMut(&'static str),
) -> Result<Store, s3mq_queue::Error> {
    let preflight_store = connect_for_preflight(&config, create_bucket).await?;
    let is_versioned = check_store(needs, &preflight_store, prefix, report).await?;
    if is_versioned {
        eprint_warning(&lifecycle_advice(&preflight_store, prefix).await);
    }

    let store = connect_store(config).await?;
    store.learn_from(&preflight_store);
    Ok(store)
}

/// A connection to a store that hasn't passed its preflight yet.
pub(crate) struct UncheckedStore {
    pub store: Store,
    /// The checks, which run once they are awaited.
    pub preflight: SharedPreflight,
    /// The same checks, followed by the deletion of their test objects.
    with_cleanup: SharedPreflight,
}

impl UncheckedStore {
    /// Like [`connect_for`], for a short command that opens its table during the preflight.
    pub(crate) async fn open(
        needs: Needs,
        config: Config,
        prefix: Prefix,
        args: &StorageArgs,
    ) -> Result<Self, s3mq_queue::Error> {
        let preflight_store = connect_for_preflight(&config, args.create_bucket).await?;
        let store = connect_store(config).await?.with_hedging(!args.no_hedging);
        let learner = store.clone();
        let checks = async move {
            let checked = check_before_cleanup(needs, &preflight_store, &prefix).await?;
            if checked.is_versioned {
                eprint_warning(&lifecycle_advice(&preflight_store, &prefix).await);
            }
            learner.learn_from(&preflight_store);
            Ok(checked)
        };
        let checks = checks.boxed().shared();
        let with_cleanup = checks.clone().and_then(|checked| async {
            // Messages may be committed by now, and a failed command would be run again.
            if let Err(error) = checked.cleanup.await {
                eprint_warning(&format!("the preflight's test objects stay: {error}"));
            }
            Ok(())
        });
        Ok(Self {
            store,
            preflight: checks.map_ok(drop).boxed().shared(),
            with_cleanup: with_cleanup.boxed().shared(),
        })
    }

    /// Runs a command's `work` beside the preflight and its cleanup. If both fail, the preflight's
    /// error is returned, since it names the cause.
    pub(crate) async fn run<T>(
        &self,
        stop: &CancellationToken,
        work: impl Future<Output = Result<T, Failure>>,
    ) -> Result<T, Failure> {
        let checks = run_with_grace(CLEANUP_GRACE, stop, self.with_cleanup.clone());
        let (_, outcome) = try_join(checks.map(Option::transpose), work.map(Ok)).await?;
        outcome
    }
}

/// Connects with the preflight's short timeouts, and creates the bucket if `create_bucket` is set.
async fn connect_for_preflight(
    config: &Config,
    create_bucket: bool,
) -> Result<Store, s3mq_queue::Error> {
    if config.trust == Trust::Anyone {
        eprint_warning(
            "--insecure: TLS certificates are not verified, so anyone on the path can read the \
             messages",
        );
    }

    let preflight_store = connect_offering_creation(config.with_timeouts(
        config.request_timeout.min(PREFLIGHT_REQUEST_TIMEOUT),
        config.retry_timeout.min(PREFLIGHT_RETRY_TIMEOUT),
        config.stall_timeout.min(PREFLIGHT_RETRY_TIMEOUT),
    ))
    .await?;
    if create_bucket {
        ensure_bucket(&preflight_store).await?;
    }
    Ok(preflight_store)
}

/// The warning for a versioned bucket. It has lifecycle rules only for a queue of s3mq's own, since
/// they destroy the old versions of everything below their prefix.
async fn lifecycle_advice(store: &Store, prefix: &Prefix) -> String {
    let problem = "the bucket is versioned, so what s3mq deletes or overwrites stays, is paid for, \
                   and slows the store down";
    if let Ok(queue) = s3mq_queue::Queue::at(store, prefix.clone())
        && queue.is_created_by_s3mq().await.unwrap_or(false)
    {
        return format!(
            "{problem}; {}",
            lifecycle_rules(&store.config().bucket, prefix)
        );
    }
    format!(
        "{problem}; use a bucket without versioning, or run `s3mq check --prefix` with the path of \
         an existing queue to get lifecycle rules for it"
    )
}

/// A cursor gets a rule of its own, since it is overwritten every second.
fn lifecycle_rules(bucket: &str, prefix: &Prefix) -> String {
    let table = quoted(&format!("{prefix}/")).into_owned();
    let state = quoted(&format!("{prefix}/_s3mq/")).into_owned();
    format!(
        "add lifecycle rules with NoncurrentVersionExpiration and ExpiredObjectDeleteMarker, after \
         which a deleted message or queue can be recovered for only 7 days (MinIO: mc ilm rule add \
         --prefix {table} --noncurrent-expire-days 7 --expire-delete-marker ALIAS/{bucket}; mc ilm \
         rule add --prefix {state} --noncurrent-expire-newer 1 ALIAS/{bucket})"
    )
}

/// The value of an environment variable; `None` if it is unset or empty.
pub fn variable(name: &str) -> Option<String> {
    s3mq_seam::variable(name).filter(|value| !value.is_empty())
}
