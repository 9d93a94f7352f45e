//! Everything that rates run on, from its setup to its release: one transport or two, and a
//! launcher.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::Duration;

use chrono::{DateTime, SecondsFormat};
use tokio_util::sync::CancellationToken;

use super::{Config, Console, OutdatedMark, PreviousResults};
use crate::analysis::Upgrade;
use crate::exit::{Failure, interrupted};
use crate::input::Rereadable;
use crate::launch::Launcher;
use crate::model::run::Timing;
use crate::transport::Transport;

/// How long an interrupted bench goes on storing its results.
const PUBLISH_GRACE: Duration = Duration::from_secs(5);

/// The resources of one command, which all of its sweeps share.
pub(crate) struct Session {
    /// The transports. The first in the list is the transport that is currently measured.
    pub(crate) sides: Vec<Side>,
    pub(crate) launcher: Box<dyn Launcher>,
    /// The timing as the user gave it, without the defaults that depend on other settings.
    pub(crate) given_timing: Timing,
    /// The value of `--poll-interval-ms`. Its default depends on the commit interval.
    pub(crate) given_poll_interval_ms: Option<u64>,
    /// The directory that all results are in or below.
    pub(crate) output_dir: PathBuf,
    /// Converts a result file to the current format when the file is read.
    pub(crate) upgrade: Upgrade,
    /// Whether a rate was finished or resumed.
    pub(crate) has_results: bool,
    /// The directories in which the command has figures, even if only of an interrupted rate.
    pub(crate) directories: Vec<PathBuf>,
    pub(crate) earlier: PreviousResults,
    pub(crate) outdated: OutdatedMark,
    pub(crate) stop: CancellationToken,
    pub(crate) console: Console,
    /// Keeps other benches out of the output directory.
    pub(crate) _output_lock: File,
    /// The temporary copy of a payload that came through a pipe. Dropping it deletes the copy.
    pub(crate) _payload: Option<Rereadable>,
}

/// A transport that is ready.
pub(crate) struct Side {
    /// The transport's configuration, without rates.
    pub(crate) config: Config,
    pub(crate) transport: Box<dyn Transport>,
}

impl Session {
    /// The configuration that the user gave, without rates.
    pub(crate) fn config(&self) -> &Config {
        &self.sides[0].config
    }

    /// The user's configuration, with another timing.
    pub(super) fn config_with(&self, timing: Timing) -> Result<Config, Failure> {
        let mut config = self.config().clone();
        config.info = config
            .info
            .with_timing(timing, self.given_poll_interval_ms)?;
        Ok(config)
    }

    /// Gives the next transport its turn.
    pub(super) fn next_transport(&mut self) {
        self.sides.rotate_left(1);
    }

    pub(super) fn add_result_directory(&mut self, directory: &Path) {
        if self.directories.iter().all(|known| known != directory) {
            self.directories.push(directory.to_owned());
        }
    }

    /// Stores the results and releases everything, even if the command has failed. Returns the
    /// command's `outcome`, or the error of storing if only the storing has failed.
    pub(crate) async fn end<T>(mut self, outcome: Result<T, Failure>) -> Result<T, Failure> {
        if let Err(failure) = &outcome {
            self.outdated.take_back_if_refused(failure);
        }

        let published = self.publish().await;
        self.launcher.end().await;
        for side in self.sides {
            side.transport.release().await;
        }

        if outcome.is_err()
            && let Err(failure) = &published
        {
            tracing::warn!(
                "the results are only in {}: {}",
                self.output_dir.display(),
                failure.message
            );
        }
        let value = outcome?;
        published?;
        Ok(value)
    }

    /// Has the launcher store the output directory. Gives up soon after an interruption.
    async fn publish(&self) -> Result<(), Failure> {
        // A command without results stores nothing, because the directory may have the results of
        // an earlier bench.
        if !self.has_results {
            return Ok(());
        }
        self.launcher.include_results(&self.directories).await;

        let grace_is_over = async {
            self.stop.cancelled().await;
            tokio::time::sleep(PUBLISH_GRACE).await;
        };
        tokio::select! {
            biased;
            published = self.launcher.publish(&self.output_dir) => published,
            () = grace_is_over => Err(interrupted()),
        }
    }
}

/// The current time, as in RFC 3339.
pub(crate) fn now() -> String {
    let now = DateTime::from_timestamp_micros(s3mq_clock::wall_us()).unwrap_or_default();
    now.to_rfc3339_opts(SecondsFormat::Secs, true)
}
