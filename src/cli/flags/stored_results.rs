//! Downloads the results of a run that a command is given as `s3://BUCKET/PATH`.

use std::path::PathBuf;

use tempfile::TempDir;

use crate::base::exit::Failure;
use crate::cli::parsing::entry::flag;
use crate::cli::parsing::given_options::GivenOptions;
use crate::cli::storage::StorageArgs;
use crate::console::advice::quoted;
use crate::run::launch::fleet;
use crate::transport::delta::connect_store;
use s3mq_queue::storage::{Config, LakePath, Prefix};

/// Builds the `s3mq report` command for the results stored at `run`. The command names the store in
/// flags, because the fleet's leader may run in a Kubernetes Pod, whose environment variables the
/// user's shell lacks.
pub(crate) fn report_command(store: &Config, run: &Prefix, given: &GivenOptions) -> String {
    let place = format!("s3://{}/{run}", store.bucket);
    let mut words = vec![format!("s3mq report {}", quoted(&place))];
    if let Some(url) = &store.endpoint {
        words.push(flag("endpoint", url.as_str().trim_end_matches('/')));
    }
    if store.region != "us-east-1" {
        words.push(flag("region", &store.region));
    }
    for name in ["s3-backend", "addressing", "ca-cert", "insecure"] {
        words.extend(given.flags_of(name));
    }
    words.join(" ")
}

/// Temporary copies of stored results, which are deleted when this is dropped.
pub(crate) struct Downloads(Vec<Download>);

struct Download {
    _directory: TempDir,
    path: String,
    /// Where the results are stored, as `s3://BUCKET/KEY`.
    address: String,
}

impl Downloads {
    /// Replaces the paths of the copies in `text` with their addresses, because the copies are gone
    /// when the user reads it.
    pub(crate) fn with_addresses(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for download in &self.0 {
            text = text.replace(&download.path, &download.address);
        }
        text
    }

    /// Like [`Self::with_addresses`], for the message of a failure.
    pub(crate) fn failure_with_addresses(&self, failure: Failure) -> Failure {
        Failure {
            message: self.with_addresses(&failure.message),
            ..failure
        }
    }
}

/// Downloads the results at each `s3://` path to a temporary directory, and replaces the path with
/// that directory.
pub(crate) async fn fetch(
    paths: Vec<&mut PathBuf>,
    storage: &StorageArgs,
) -> Result<Downloads, Failure> {
    let mut downloads = Vec::new();
    for path in paths {
        let Some(text) = path.to_str().filter(|text| text.starts_with("s3://")) else {
            continue;
        };
        let run: LakePath = text
            .parse()
            .map_err(|error| Failure::usage(format!("{text}: {error}")))?;
        let store = connect_store(storage.resolve_lake(&run)?).await?;

        let copy = TempDir::new().map_err(|error| {
            Failure::runtime(format!(
                "cannot download {run}: {error}; set TMPDIR to a writable directory"
            ))
        })?;
        // The copy keeps the run's name, because a report labels each sweep with the name of its
        // directory.
        *path = copy.path().join(path.file_name().unwrap_or_default());
        fleet::download(&store, &run.prefix, path).await?;

        let bucket = &store.config().bucket;
        downloads.push(Download {
            _directory: copy,
            path: path.display().to_string(),
            address: format!("s3://{bucket}/{}", fleet::results_directory(&run.prefix)),
        });
    }
    Ok(Downloads(downloads))
}
