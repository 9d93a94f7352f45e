//! Runs the commands that measure. `sweep` and `capacity` choose the runs, and a
//! [`Session`] makes each of them through `run`. The `recorder` notes what happens, and
//! `conclusion` takes the answer and the exit code from that record.

mod archive;
mod auto;
pub(crate) mod capacity;
mod conclusion;
mod console;
mod deadlines;
pub(crate) mod duration;
mod earlier;
mod files;
mod fit;
mod growth;
mod problem;
mod recorder;
mod resume;
mod roles;
mod run;
mod session;
mod step;
pub(crate) mod sweep;
mod totals;
mod verdict;

use std::path::PathBuf;

use tokio_util::sync::CancellationToken;

use crate::base::exit::Failure;
use crate::base::units::Rate;
use crate::spec::GivenTiming;
use crate::spec::info::RunInfo;
use crate::spec::options::OutputArgs;
use files::Files;
use problem::Problem;

pub(crate) use console::Console;
pub(crate) use fit::FitOptions;
pub(crate) use recorder::{Beginning, Recorder};
pub(crate) use session::{Session, now};

/// The validated configuration of one sweep.
#[derive(Clone)]
pub(crate) struct Config {
    /// Which of the session's transports carries the messages.
    pub(crate) transport_index: usize,
    /// The number of the repetition; `None` without `--repeat`.
    pub(crate) repetition: Option<u16>,
    /// The rates, in order.
    pub(crate) rates: Vec<Rate>,
    /// Where results and tables are written. The output directory exists.
    pub(crate) output: OutputArgs,
    /// Where producers find the payload file.
    pub(crate) payload_path: Option<PathBuf>,
    /// Set with `--commit-interval fit`. Until the fit is made, `info` has the longest possible
    /// interval.
    pub(crate) fit: Option<FitOptions>,
    /// The description of the run in the result files, which is the same for all rates.
    pub(crate) info: RunInfo,
}

impl Config {
    /// This configuration with its results in a subdirectory. An empty `name` changes nothing.
    fn in_directory(&self, name: &str) -> Self {
        let mut config = self.clone();
        if name.is_empty() {
            return config;
        }
        config.output.output_dir.push(name);
        if let Some(invocation) = &mut config.info.origin.invocation {
            invocation.subdirectory = Some(name.to_owned());
        }
        config
    }

    /// This configuration with another timing.
    fn retimed(&self, timing: GivenTiming) -> Result<Self, Failure> {
        let mut config = self.clone();
        config.info.spec = config.info.spec.resolve(timing)?;
        Ok(config)
    }

    /// Names a run of this sweep in a message: `rate 500 (100 ms)`.
    fn name_of(&self, rate: Rate) -> String {
        self.info.origin.variant.qualify(&format!("rate {rate}"))
    }
}

/// Why a bench ended early.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BenchError {
    /// SIGINT or SIGTERM.
    #[error("interrupted")]
    Interrupted,
    /// SIGINT or SIGTERM during a rate, whose figures so far may be in its partial files.
    #[error("interrupted")]
    CutShort {
        /// Describes the loss, if the run had found one.
        loss: Option<String>,
    },
    /// The transport or the launcher failed, or refused.
    #[error("{}", .0.message)]
    Failed(Failure),
    /// Results can't be written.
    #[error("cannot write results: {0}")]
    Results(#[from] std::io::Error),
    /// A child failed or could not be started.
    #[error("{run}: the {role} {problem}")]
    Role {
        /// The name of the run.
        run: String,
        /// Which child: `preload`, `consumer`, `producer 2 of 6`.
        role: String,
        /// What happened to the child.
        problem: Problem,
    },
    /// Another error ended a run in which a consumer had reported a loss.
    #[error("{error}; before that, {loss}")]
    AfterLoss {
        error: Box<BenchError>,
        /// The name of the run.
        run: String,
        loss: String,
    },
}

impl BenchError {
    pub(crate) fn is_interruption(&self) -> bool {
        match self {
            Self::Interrupted | Self::CutShort { .. } => true,
            Self::AfterLoss { error, .. } => error.is_interruption(),
            _ => false,
        }
    }

    /// Describes the loss that the run had found when it ended, if it had found one.
    pub(crate) fn loss(&self) -> Option<String> {
        match self {
            Self::CutShort { loss } => loss.clone(),
            Self::AfterLoss { run, loss, .. } => Some(format!("{run}: {loss}")),
            Self::Role {
                problem: Problem::Loss(_),
                ..
            } => Some(self.to_string()),
            _ => None,
        }
    }
}

/// Waits for `work`, or drops it as soon as `stop` is cancelled.
async fn unless_stopped<T>(
    stop: &CancellationToken,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, BenchError> {
    match stop.run_until_cancelled(work).await {
        Some(result) => result.map_err(BenchError::Failed),
        None => Err(BenchError::Interrupted),
    }
}
