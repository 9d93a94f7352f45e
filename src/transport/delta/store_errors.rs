//! Converts the store's errors for the command line, adding an exit code and advice on which option
//! to use.

use crate::base::exit::Failure;
use crate::console::advice::may_advise;
use s3mq_queue::admin::s3;
use s3mq_queue::storage::{Config, ConfigError, Store};
use s3mq_queue::{Error, Remedy};

/// Connects to a store. The advice in the store's errors will name s3mq's command-line options.
pub(crate) async fn connect_store(config: Config) -> Result<Store, Error> {
    s3::connect(config, wording).await
}

/// Like [`connect_store`], but errors may suggest `--create-bucket`, so the caller must support
/// that flag.
pub(crate) async fn connect_offering_creation(config: Config) -> Result<Store, Error> {
    s3::connect(config, wording_with_creation).await
}

fn wording_with_creation(remedy: Remedy) -> Option<&'static str> {
    match remedy {
        Remedy::CreateBucket => Some("create it, or give --create-bucket"),
        _ => wording(remedy),
    }
}

/// Words a remedy in terms of the command line's options; `None` if there is no such wording.
fn wording(remedy: Remedy) -> Option<&'static str> {
    Some(match remedy {
        Remedy::Endpoint => "give --endpoint",
        Remedy::Bucket if may_advise("lake-path") => {
            "give --bucket (or --lake-path as s3://BUCKET/PATH)"
        }
        Remedy::Bucket => "give --bucket",
        Remedy::AwsBackend => "use --s3-backend s3 for the AWS default chain",
        Remedy::Region => "give --region",
        Remedy::CreateBucket => "create it, or check its name",
        Remedy::VirtualAddressing => "give --addressing virtual",
        Remedy::TrustAuthority => "give the certificate of the store's CA as --ca-cert",
        Remedy::RequestTimeout => "(--request-timeout-seconds)",
        Remedy::RetryTimeout => "(--retry-timeout-seconds)",
        Remedy::NoKeys if may_advise("key-delimiter") => {
            "give another --lake-path, or leave --key-delimiter (-K) out"
        }
        Remedy::NoKeys => "give another --lake-path, or leave --keys out",
        Remedy::NoDueTimes => "give another --lake-path, or leave --payload-file out",
        Remedy::KeepUnacknowledged => "--keep-unacknowledged keeps them",
        Remedy::ExpireUnacknowledged => {
            "repair that, or give --keep-unacknowledged=false to expire messages all the same"
        }
        Remedy::AppendToExisting => {
            "give another --lake-path, or --append-to-existing to write there all the same"
        }
        Remedy::ClearAppendOnly => "--clear-append-only changes that",
        Remedy::AddColumns => "--add-columns adds it",
        Remedy::OtherPrefix => "give another --prefix",
        Remedy::Rows => "`s3mq receive --rows`",
        _ => return None,
    })
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Self::usage(match error {
            ConfigError::NoCertificates(_) => format!("--ca-cert or --insecure: {error}"),
            ConfigError::NoHostName(_) => format!("--addressing virtual: {error}"),
            _ => error.with_wording(wording).to_string(),
        })
    }
}
