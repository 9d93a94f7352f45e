//! Makes one run: has the transport prepare a topic and the launcher start consumers and producers
//! on it, and stores the results, so that a later failure loses none of them.

use tokio_util::sync::CancellationToken;

use super::step::{Measurement, Step};
use super::{BenchError, Config, Console, Files, Recorder, earlier, unless_stopped};
use crate::base::units::Rate;
use crate::console::terminal::{print_json, print_verbatim};
use crate::judge::Run;
use crate::report::summary_json;
use crate::results::files::prepare_directory;
use crate::results::groups::loss_cause;
use crate::results::result::FaultCount;
use crate::results::timeline::WholeTimeline;
use crate::run::launch::Launcher;
use crate::transport::Transport;

/// One rate of a sweep, and all that it takes to measure it.
pub(super) struct RunTask<'a> {
    pub(super) config: &'a Config,
    pub(super) rate: Rate,
    pub(super) transport: &'a dyn Transport,
    pub(super) launcher: &'a dyn Launcher,
    /// Interrupts the run when it is cancelled.
    pub(super) stop: &'a CancellationToken,
    pub(super) console: &'a mut Console,
    pub(super) recorder: &'a mut Recorder,
}

impl RunTask<'_> {
    /// Makes the run, and records what became of it.
    pub(super) async fn execute(mut self) -> Result<Run, BenchError> {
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

    async fn measure_and_clean_up(&mut self) -> Result<Run, BenchError> {
        prepare_directory(&self.config.output.output_dir)?;
        let topic = self.prepare_topic().await?;
        let step = self.measure(topic).await?;
        if !self.config.output.keep_data {
            self.clean_up_topic().await?;
        }
        let publishing = self
            .launcher
            .publish(self.recorder.output_dir(), self.recorder.record());
        unless_stopped(self.stop, publishing).await?;
        Ok(step)
    }

    /// Prepares the empty table or Kafka topic of a rate, and returns its name.
    async fn prepare_topic(&self) -> Result<String, BenchError> {
        let spec = &self.config.info.spec;
        let topic = unless_stopped(self.stop, self.transport.prepare(spec, self.rate)).await?;
        if self.config.output.keep_data && self.config.info.spec.kafka().is_some() {
            // The user needs the topic's name, since it is random.
            let rate = self.rate;
            print_verbatim(&format!("rate {rate}: keeping topic/run {topic}"));
        }
        Ok(topic)
    }

    /// Deletes the data of a finished rate.
    async fn clean_up_topic(&self) -> Result<(), BenchError> {
        let spec = &self.config.info.spec;
        let cleaned = unless_stopped(self.stop, self.transport.clean_up(spec, self.rate)).await;
        if matches!(cleaned, Err(BenchError::Interrupted)) {
            self.transport.abandon(spec, self.rate).await;
        }
        cleaned
    }

    /// Runs the rate over its empty table and writes its files.
    async fn measure(&mut self, topic: String) -> Result<Run, BenchError> {
        let config = self.config;
        let rate = self.rate;
        let directory = &config.output.output_dir;
        let files = Files::new(directory, rate, config.info.spec.all_consumers());
        earlier::discard_partial(directory, &[rate])?;

        let faults_before = self.transport.faults();
        self.console.run_started(&config.info);
        let mut step = Step {
            config,
            rate,
            topic,
            launcher: self.launcher,
            files: &files,
            stop: self.stop,
            console: self.console,
        };
        let measured = step.run().await;
        let faults = FaultCount::since(self.transport.faults(), &faults_before);

        let written = match measured {
            Ok(Measurement {
                mut report,
                timeline,
            }) => {
                report.faults = faults;
                let run = Run::just_measured(&config.info, report);
                self.console
                    .step_ended(&config.name_of(rate), &run, &timeline.rows);
                self.write_results(&files, run, &timeline)
            }
            Err(error) => {
                self.console.step_failed(&config.name_of(rate), &faults);
                Err(error)
            }
        };
        if written.is_err() && !config.output.keep_data {
            self.transport.abandon(&config.info.spec, rate).await;
        }
        written
    }

    /// Writes the files of the rate. The files of an interrupted rate stay partial, and replace no
    /// earlier results.
    fn write_results(
        &mut self,
        files: &Files,
        run: Run,
        timeline: &WholeTimeline,
    ) -> Result<Run, BenchError> {
        let config = self.config;
        let report = &run.measured;
        files.write(&config.info, report, timeline)?;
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
        self.recorder.finish_run(config, &run)?;
        if config.output.json {
            print_json(&summary_json(&run));
        }
        Ok(run)
    }
}
