//! The sweep. For each rate, it has a transport prepare topics and a launcher start consumers and
//! producers on them, and writes the results when the rate is finished.

mod auto;
pub(crate) mod both;
pub(crate) mod capacity;
mod conclusion;
mod console;
mod deadlines;
pub(crate) mod duration;
mod earlier;
mod files;
mod growth;
pub(crate) mod intervals;
mod problem;
mod resume;
mod roles;
pub(crate) mod runs;
mod session;
#[cfg(test)]
pub(crate) mod simulation;
mod step;
mod totals;
pub(crate) mod tune;
mod turns;
mod verdict;

use std::path::{Path, PathBuf};

use tokio_util::sync::CancellationToken;

use crate::exit::{Failure, interrupted};
use crate::launch::Launcher;
use crate::model::config::OutputArgs;
use crate::model::result::{FaultCount, RunInfo, StepReport};
use crate::model::units::Rate;
use crate::output::console::{print_json, print_verbatim};
use crate::output::{self, PartialFile};
use crate::transport::Transport;
use files::Files;

pub(crate) use console::Console;
pub(crate) use earlier::{OutdatedMark, PreviousResults};
pub(crate) use resume::refuse_other_intervals;
pub(crate) use session::{Session, Side, now};
use step::{Measurement, Step};

/// The file that lists the rates of a sweep.
const SUMMARY: &str = "summary.csv";

/// The validated configuration of a bench.
#[derive(Clone)]
pub(crate) struct Config {
    /// The rates, in order.
    pub(crate) rates: Vec<Rate>,
    /// Where results and tables are written. The output directory exists.
    pub(crate) output: OutputArgs,
    /// The store's share of the latency floor: [`StepReport::round_trips_us`].
    pub(crate) round_trips_us: Option<u64>,
    /// Where producers find the payload file.
    pub(crate) payload_path: Option<PathBuf>,
    /// The description of the run in the result files, which is the same for all rates.
    pub(crate) info: RunInfo,
}

impl Config {
    /// This configuration with its results in a subdirectory.
    fn in_directory(&self, name: &str) -> Self {
        let mut config = self.clone();
        config.output.output_dir.push(name);
        if let Some(invocation) = &mut config.info.invocation {
            invocation.subdirectory = Some(name.to_owned());
        }
        config
    }
}

/// Why a bench ended early.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BenchError {
    /// SIGINT or SIGTERM.
    #[error("interrupted")]
    Interrupted,
    /// SIGINT or SIGTERM during a rate, whose figures so far are in its partial files.
    #[error("interrupted")]
    CutShort,
    /// The transport or the launcher failed, or refused.
    #[error("{}", .0.message)]
    Failed(Failure),
    /// Results can't be written.
    #[error("cannot write results: {0}")]
    Results(#[from] std::io::Error),
    /// A child failed or could not be started.
    #[error("rate {rate}: the {role} {problem}")]
    Role {
        /// At which rate.
        rate: Rate,
        /// Which child: `preload`, `consumer`, `producer 2 of 6`.
        role: String,
        /// What happened to the child.
        problem: problem::Problem,
    },
}

impl Session {
    /// Runs the rates of `config`, and adds the finished ones to `steps`, which holds the results
    /// in the same directory.
    async fn sweep(&mut self, config: &Config, steps: &mut Vec<StepReport>) -> Result<(), Failure> {
        let has_several_transports = self.sides.len() > 1;
        self.console.transport = has_several_transports.then(|| config.info.transport());
        if config.info.has_listed_interval() {
            self.console.interval = Some(config.info.run.commit_interval);
        }
        let mut sweep = Sweep {
            config,
            transport: &*self.sides[0].transport,
            launcher: &*self.launcher,
            output_dir: &self.output_dir,
            stop: &self.stop,
            console: &mut self.console,
            steps,
            earlier: &mut self.earlier,
        };
        let swept = sweep.run().await;

        self.has_results |= !steps.is_empty();
        if !steps.is_empty() || matches!(swept, Err(BenchError::CutShort)) {
            self.add_result_directory(&config.output.output_dir);
        }
        if self.directories.is_empty() && matches!(swept, Err(BenchError::Interrupted)) {
            let message =
                "interrupted before a measured message had arrived, so there is no report";
            return Err(Failure {
                message: message.to_owned(),
                ..interrupted()
            });
        }
        Ok(swept?)
    }
}

/// A sweep: its configuration, the resources that it needs, and the results so far.
pub(crate) struct Sweep<'a> {
    /// The configuration.
    pub(crate) config: &'a Config,
    /// What carries the messages.
    pub(crate) transport: &'a dyn Transport,
    /// Where the roles run.
    pub(crate) launcher: &'a dyn Launcher,
    /// The directory that the launcher stores after each rate: the configuration's output
    /// directory, or a directory above it.
    pub(crate) output_dir: &'a Path,
    /// Interrupts the sweep when it is cancelled.
    pub(crate) stop: &'a CancellationToken,
    /// Prints the progress and the results.
    pub(crate) console: &'a mut Console,
    /// The finished rates whose files are in the output directory, lowest first. The sweep adds its
    /// own, even if it fails later.
    pub(crate) steps: &'a mut Vec<StepReport>,
    /// The results of earlier benches, which the first finished rate replaces.
    pub(crate) earlier: &'a mut PreviousResults,
}

impl Sweep<'_> {
    /// Runs the sweep.
    pub(crate) async fn run(&mut self) -> Result<(), BenchError> {
        let transport = self.transport;
        let checking = transport.check(&self.config.info.run, &self.config.rates);
        unless_stopped(self.stop, checking).await?;

        tokio::select! {
            swept = self.run_rates() => swept,
            failure = transport.superseded() => Err(BenchError::Failed(failure)),
        }
    }

    /// Runs the rates in order. The results are stored after each rate, so that a later failure
    /// loses none of them.
    async fn run_rates(&mut self) -> Result<(), BenchError> {
        output::prepare_directory(&self.config.output.output_dir)?;
        let seconds_per_rate = self.config.info.run.duration.as_f64();
        self.console
            .sweep_started(self.config.rates.len(), seconds_per_rate);
        if !self.steps.is_empty() {
            self.write_summary()?;
        }

        for &rate in &self.config.rates {
            let topics = self.prepare_topics(rate).await?;
            let step = self.run_rate(rate, topics).await?;
            self.add_step(step);
            self.write_summary()?;
            if !self.config.output.keep_data {
                self.clean_up_topics(rate).await?;
            }
            unless_stopped(self.stop, self.launcher.publish(self.output_dir)).await?;
        }
        Ok(())
    }

    /// Prepares the empty tables or Kafka topics of a rate, and returns their names.
    async fn prepare_topics(&self, rate: Rate) -> Result<Vec<String>, BenchError> {
        let run = &self.config.info.run;
        let topics = unless_stopped(self.stop, self.transport.prepare(run, rate)).await?;
        if self.config.output.keep_data && self.config.info.kafka.is_some() {
            // The user needs the topics' names, since they are random.
            let names = topics.join(", ");
            print_verbatim(&format!("rate {rate}: keeping topic/run {names}"));
        }
        Ok(topics)
    }

    /// Deletes the data of a finished rate.
    async fn clean_up_topics(&self, rate: Rate) -> Result<(), BenchError> {
        let run = &self.config.info.run;
        let cleaned = unless_stopped(self.stop, self.transport.clean_up(run, rate)).await;
        if matches!(cleaned, Err(BenchError::Interrupted)) {
            self.transport.abandon(run, rate).await;
        }
        cleaned
    }

    /// Adds a finished rate, which replaces an earlier result of the same rate.
    fn add_step(&mut self, step: StepReport) {
        self.steps.retain(|earlier| earlier.rate != step.rate);
        self.steps.push(step);
        self.steps.sort_by_key(|step| step.rate);
    }

    /// Writes the summary of the finished rates.
    fn write_summary(&self) -> std::io::Result<()> {
        let path = self.config.output.output_dir.join(SUMMARY);
        let csv = output::summary_csv(&self.config.info, self.steps);
        PartialFile::write_whole(&path, &csv)
    }

    /// Runs one rate over its empty tables and writes its files.
    async fn run_rate(
        &mut self,
        rate: Rate,
        topics: Vec<String>,
    ) -> Result<StepReport, BenchError> {
        let config = self.config;
        let directory = &config.output.output_dir;
        let files = Files::new(directory, rate, config.info.run.all_consumers());
        earlier::discard_partial(directory, &[rate])?;

        let faults_before = self.transport.faults();
        let mut step = Step {
            config,
            rate,
            topics,
            launcher: self.launcher,
            files: &files,
            stop: self.stop,
            console: self.console,
        };
        let measured = step.run().await;
        let faults = FaultCount::since(self.transport.faults(), &faults_before);

        let written = match measured {
            Ok(mut measurement) => {
                measurement.report.faults = faults.clone();
                self.write_results(&files, measurement)
            }
            Err(error) => Err(error),
        };
        if let Err(error) = &written {
            if !matches!(error, BenchError::CutShort) {
                self.console.step_failed(rate, &faults);
            }
            if !config.output.keep_data {
                self.transport.abandon(&config.info.run, rate).await;
            }
        }
        written
    }

    /// Writes the files of a rate, and prints its result. The files of an interrupted rate stay
    /// partial, and replace no earlier results.
    fn write_results(
        &mut self,
        files: &Files,
        measurement: Measurement,
    ) -> Result<StepReport, BenchError> {
        let config = self.config;
        let Measurement { report, timeline } = measurement;
        files.write(&config.info, &report, &timeline)?;
        if report.producer.interrupted {
            self.console.step_ended(&report, &timeline.rows);
            return Err(BenchError::CutShort);
        }

        self.earlier.discard()?;
        earlier::discard_finished(&config.output.output_dir, &[report.rate])?;
        files.promote()?;

        self.console.step_ended(&report, &timeline.rows);
        if config.output.json {
            print_json(&output::summary_json(&config.info, &report));
        }
        Ok(report)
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
