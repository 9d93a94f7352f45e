//! Why results can't be read back from their files.

use std::fmt::Display;
use std::path::{Path, PathBuf};

/// Why results can't be read. Each message fits on one line.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ReadError {
    #[error("cannot read {path}: {reason}")]
    Unreadable { path: PathBuf, reason: String },
    #[error("{0} is a file; give the directory of the results")]
    NotADirectory(PathBuf),
    #[error("{0} has no results of `s3mq bench`")]
    NoResults(PathBuf),
    #[error("{directory} has no results, since {reason}")]
    NoFinishedRun { directory: PathBuf, reason: String },
    #[error("there are no results of `s3mq bench`")]
    NothingToAnswer,
    /// A file has the name of a result, but s3mq didn't write it.
    #[error("{0} is no result of `s3mq bench`")]
    ForeignFile(PathBuf),
    /// A file is valid JSON, but doesn't have the fields of a result.
    #[error("{path} is no result of `s3mq bench`: {error}")]
    Malformed {
        path: PathBuf,
        error: serde_json::Error,
    },
    #[error(
        "{0} is of another bench than the runs beside it; name the directory of each run that \
         you mean"
    )]
    RunOfAnotherBench(PathBuf),
    #[error("{0} is given twice")]
    GivenTwice(PathBuf),
    #[error(
        "these results are of Delta and of Kafka; compare their directories `delta`, or `kafka`"
    )]
    MixedTransports,
    #[error(
        "the objective of {0} limits the cost, but the cost of the client deltalake holds only at \
         the pace of its run; measure again without that limit"
    )]
    CostOfAgingClient(PathBuf),
}

impl ReadError {
    pub(crate) fn unreadable(path: &Path, reason: impl Display) -> Self {
        Self::Unreadable {
            path: path.to_owned(),
            reason: reason.to_string(),
        }
    }
}
