//! Makes one run: has the transport prepare topics and the launcher start consumers and producers
//! on them, and stores the results, so that a later failure loses none of them.

use tokio_util::sync::CancellationToken;

use super::step::{Measurement, Step};
use super::{BenchError, Config, Console, Files, Recorder, earlier, unless_stopped};
use crate::files::prepare_directory;
use crate::launch::Launcher;
use crate::model::groups::loss_cause;
use crate::model::result::{FaultCount, StepReport};
use crate::model::units::Rate;
use crate::output;
use crate::terminal::console::{print_json, print_verbatim};
use crate::transport::Transport;

/// One rate of a sweep, and all that it takes to measure it.
pub(super) struct Run<'a> {
    pub(super) config: &'a Config,
    pub(super) rate: Rate,
    pub(super) transport: &'a dyn Transport,
    pub(super) launcher: &'a dyn Launcher,
    /// Interrupts the run when it is cancelled.
    pub(super) stop: &'a CancellationToken,
    pub(super) console: &'a mut Console,
    pub(super) recorder: &'a mut Recorder,
}

impl Run<'_> {
    /// Makes the run, and records what became of it.
    pub(super) async fn execute(mut self) -> Result<StepReport, BenchError> {
        self.recorder.begin_run(self.config, self.rate)?;
        let transport = self.transport;
        let outcome = tokio::select! {
            biased;
            outcome = self.measure_and_clean_up() => outcome,
            failure = transport.superseded() => Err(BenchError::Failed(failure)),
        };
        if let Err(error) = &outcome {
            self.recorder.abort_run(error);
        }
        outcome
    }

    async fn measure_and_clean_up(&mut self) -> Result<StepReport, BenchError> {
        prepare_directory(&self.config.output.output_dir)?;
        let topics = self.prepare_topics().await?;
        let step = self.measure(topics).await?;
        if !self.config.output.keep_data {
            self.clean_up_topics().await?;
        }
        let publishing = self
            .launcher
            .publish(self.recorder.output_dir(), self.recorder.record());
        unless_stopped(self.stop, publishing).await?;
        Ok(step)
    }

    /// Prepares the empty tables or Kafka topics of a rate, and returns their names.
    async fn prepare_topics(&self) -> Result<Vec<String>, BenchError> {
        let run = &self.config.info.settings;
        let topics = unless_stopped(self.stop, self.transport.prepare(run, self.rate)).await?;
        if self.config.output.keep_data && self.config.info.environment.kafka.is_some() {
            // The user needs the topics' names, since they are random.
            let names = topics.join(", ");
            let rate = self.rate;
            print_verbatim(&format!("rate {rate}: keeping topic/run {names}"));
        }
        Ok(topics)
    }

    /// Deletes the data of a finished rate.
    async fn clean_up_topics(&self) -> Result<(), BenchError> {
        let run = &self.config.info.settings;
        let cleaned = unless_stopped(self.stop, self.transport.clean_up(run, self.rate)).await;
        if matches!(cleaned, Err(BenchError::Interrupted)) {
            self.transport.abandon(run, self.rate).await;
        }
        cleaned
    }

    /// Runs the rate over its empty tables and writes its files.
    async fn measure(&mut self, topics: Vec<String>) -> Result<StepReport, BenchError> {
        let config = self.config;
        let rate = self.rate;
        let directory = &config.output.output_dir;
        let files = Files::new(directory, rate, config.info.settings.all_consumers());
        earlier::discard_partial(directory, &[rate])?;

        let faults_before = self.transport.faults();
        self.console.run_started(&config.info);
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
                measurement.report.faults = faults;
                self.console.step_ended(
                    &config.name_of(rate),
                    &measurement.report,
                    &measurement.timeline.rows,
                );
                self.write_results(&files, measurement)
            }
            Err(error) => {
                self.console.step_failed(&config.name_of(rate), &faults);
                Err(error)
            }
        };
        if written.is_err() && !config.output.keep_data {
            self.transport.abandon(&config.info.settings, rate).await;
        }
        written
    }

    /// Writes the files of the rate. The files of an interrupted rate stay partial, and replace no
    /// earlier results.
    fn write_results(
        &mut self,
        files: &Files,
        measurement: Measurement,
    ) -> Result<StepReport, BenchError> {
        let config = self.config;
        let Measurement { report, timeline } = measurement;
        files.write(&config.info, &report, &timeline)?;
        if report.producer.interrupted {
            let mut loss = None;
            if report.is_lossy() {
                let reason = loss_cause(&report.consumer, &report.subscriptions);
                loss = Some(format!("{}: {reason}", config.name_of(self.rate)));
            }
            return Err(BenchError::CutShort { loss });
        }

        earlier::discard_finished(&config.output.output_dir, &[self.rate])?;
        files.promote()?;
        self.recorder.finish_run(config, &report)?;
        if config.output.json {
            print_json(&output::summary_json(&config.info, &report));
        }
        Ok(report)
    }
}
