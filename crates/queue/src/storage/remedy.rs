//! The settings that errors recommend, and the wording of that advice.

use std::fmt;

/// The advice if no endpoint is configured.
pub const ENDPOINT: &str = "configure an endpoint";
/// The advice if no bucket is configured.
pub const BUCKET: &str = "configure a bucket";
/// The advice if the backend needs static credentials, and none are set.
pub const AWS_BACKEND: &str = "use the S3 backend";
/// The advice if requests are signed for the wrong region.
pub const REGION: &str = "configure the bucket's region";
/// The advice if the bucket doesn't exist.
pub const CREATE_BUCKET: &str = "create the bucket first";
/// The advice if the store expects the bucket in the host name.
pub const VIRTUAL_ADDRESSING: &str = "configure virtual addressing";
/// The advice if the server's certificate has an unknown issuer.
pub const TRUST_AUTHORITY: &str = "trust the authority that signed its certificate";
/// How an error names the timeout of one attempt.
pub const REQUEST_TIMEOUT: &str = "(the request timeout)";
/// How an error names the timeout of all attempts of a request together.
pub const RETRY_TIMEOUT: &str = "(the retry timeout)";

/// A change of settings that removes the cause of an error. It displays as the advice that the
/// error's message gives.
///
/// ```no_run
/// # async fn f() -> Result<(), s3mq_queue::Error> {
/// use s3mq_queue::{Queue, Remedy};
///
/// match Queue::open("orders").await {
///     Ok(queue) => println!("connected to {}", queue.url()),
///     Err(error) if error.remedy() == Some(Remedy::Bucket) => eprintln!("set AWS_S3_BUCKET"),
///     Err(error) => return Err(error),
/// }
/// # Ok(()) }
/// ```
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Remedy {
    /// Give the store's endpoint.
    Endpoint,
    /// Give a bucket.
    Bucket,
    /// Give fixed keys, or use the AWS default chain.
    AwsBackend,
    /// Give the region that the bucket is in.
    Region,
    /// Create the bucket.
    CreateBucket,
    /// Put the bucket in the host name.
    VirtualAddressing,
    /// Trust the issuer of the server's certificate.
    TrustAuthority,
    /// Allow one attempt of a request more time.
    RequestTimeout,
    /// Allow all attempts of a request more time.
    RetryTimeout,
    /// Wait longer for a store that doesn't answer.
    StallTimeout,
    /// Allow writing to a table that s3mq didn't create.
    AppendToExisting,
    /// Send no keys to a table that was created without them.
    NoKeys,
    /// Read past versions that remove rows.
    IgnoreRemoves,
    /// Keep messages longer.
    LongerRetention,
    /// Send no due times to a table that was created without them.
    NoDueTimes,
    /// Allow removing messages from an append-only table.
    ClearAppendOnly,
    /// Use another prefix in the bucket.
    OtherPrefix,
    /// Keep messages that a subscription hasn't acknowledged.
    KeepUnacknowledged,
    /// Receive a table's rows instead of its column `data`.
    Rows,
    /// Have the producer add the columns that its table lacks.
    AddColumns,
    /// Use a store that gives the guarantees which a queue needs.
    OtherStore,
    /// Let retention delete messages although a subscription may need them.
    ExpireUnacknowledged,
}

/// A callback with which a program rewords a remedy, for example to name one of its flags. If it
/// returns `None`, the default text is used.
pub(crate) type Wording = fn(Remedy) -> Option<&'static str>;

impl Remedy {
    pub(crate) fn words(self, wording: Wording) -> &'static str {
        wording(self).unwrap_or_else(|| self.library_words())
    }

    pub(crate) fn library_words(self) -> &'static str {
        match self {
            Self::Endpoint => ENDPOINT,
            Self::Bucket => BUCKET,
            Self::AwsBackend => AWS_BACKEND,
            Self::Region => REGION,
            Self::CreateBucket => CREATE_BUCKET,
            Self::VirtualAddressing => VIRTUAL_ADDRESSING,
            Self::TrustAuthority => TRUST_AUTHORITY,
            Self::RequestTimeout => REQUEST_TIMEOUT,
            Self::RetryTimeout => RETRY_TIMEOUT,
            Self::StallTimeout => "set a longer stall timeout",
            Self::OtherStore => "use another store or version",
            Self::AppendToExisting => "set append_to_existing to write there all the same",
            Self::AddColumns => "set add_columns to add it",
            Self::NoKeys => "send no keys, or use another table",
            Self::IgnoreRemoves => {
                "skip_change_commits passes over such versions and any rows that they add; \
                 ignore_removes delivers those rows, and rewritten rows again; to leave \
                 deleted rows out, start from a snapshot, or seek a subscription to one"
            }
            Self::LongerRetention => "set a longer retention",
            Self::NoDueTimes => "send no due times, or use another table",
            Self::ClearAppendOnly => "clear_append_only changes that",
            Self::OtherPrefix => "use another prefix",
            Self::KeepUnacknowledged => "keep_unacknowledged keeps them",
            Self::ExpireUnacknowledged => {
                "repair that, or turn keep_unacknowledged off to expire messages all the same"
            }
            Self::Rows => "the option `rows`",
        }
    }
}

impl fmt::Display for Remedy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.library_words())
    }
}
