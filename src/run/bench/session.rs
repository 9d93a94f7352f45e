//! Everything that a command's runs need, from its setup to its release: the transports, a launcher
//! and the record.

use std::fs::File;
use std::sync::Arc;
use std::time::Duration;

use chrono::{DateTime, SecondsFormat};
use tokio_util::sync::CancellationToken;

use super::run::RunTask;
use super::{Beginning, BenchError, Config, Console, Recorder, earlier, unless_stopped};
use crate::base::exit::{Failure, interrupted};
use crate::base::input::Rereadable;
use crate::base::units::Rate;
use crate::judge::Run;
use crate::results::Experiment;
use crate::run::launch::Launcher;
use crate::spec::GivenTiming;
use crate::transport::Transport;

/// How long an interrupted bench goes on storing its results.
const PUBLISH_GRACE: Duration = Duration::from_secs(5);

/// The resources of one command, which all of its sweeps share.
pub(crate) struct Session {
    /// The configuration of each variant, still without a subdirectory. There is at least one.
    pub(crate) variants: Vec<Config>,
    pub(crate) transports: Vec<Box<dyn Transport>>,
    pub(crate) launcher: Box<dyn Launcher>,
    pub(crate) recorder: Recorder,
    /// The timing as the user gave it, without the defaults that depend on other settings.
    /// `capacity` changes it from run to run.
    pub(crate) given_timing: GivenTiming,
    pub(crate) stop: CancellationToken,
    pub(crate) console: Console,
    /// Keeps other benches out of the output directory.
    pub(crate) _output_lock: File,
    /// The temporary copies of payloads that came through a pipe. Dropping them deletes the copies.
    pub(crate) _payloads: Vec<Arc<Rereadable>>,
}

impl Session {
    /// The configuration of the first variant.
    pub(super) fn config(&self) -> &Config {
        &self.variants[0]
    }

    /// Checks and records the planned `sweeps`, and makes room for their results. All variants are
    /// checked now, so that none fails after the others have run for a long time.
    pub(super) async fn prepare(
        &mut self,
        sweeps: &[Config],
        beginning: Beginning,
    ) -> Result<(), Failure> {
        earlier::check(self.recorder.output_dir(), sweeps)?;
        for config in &self.variants {
            self.check_topics(config).await?;
            // A fleet gets no rehearsal here, because its workers have credentials of their own.
            if self.variants.len() > 1 && config.info.environment.workers.is_none() {
                let transport = &self.transports[config.transport_index];
                let rehearsal = transport.rehearse(&config.info, config.output.cleanup());
                unless_stopped(&self.stop, rehearsal).await?;
            }
        }

        self.recorder.plan(sweeps);
        let output_dir = self.recorder.output_dir();
        earlier::warn_of_foreign_summary(output_dir, self.recorder.record());
        self.recorder
            .make_room(beginning)
            .map_err(BenchError::Results)?;
        self.recorder.save().map_err(BenchError::Results)?;
        Ok(())
    }

    /// Fails if the rates of `config` would harm anyone else's data.
    pub(super) async fn check_topics(&self, config: &Config) -> Result<(), BenchError> {
        let transport = &self.transports[config.transport_index];
        unless_stopped(
            &self.stop,
            transport.check(&config.info.spec, &config.rates),
        )
        .await
    }

    /// Measures one rate.
    pub(super) async fn run(&mut self, config: &Config, rate: Rate) -> Result<Run, BenchError> {
        let task = RunTask {
            config,
            rate,
            transport: &*self.transports[config.transport_index],
            launcher: &*self.launcher,
            stop: &self.stop,
            console: &mut self.console,
            recorder: &mut self.recorder,
        };
        Box::pin(task.execute()).await
    }

    /// The command's record so far, with the results that it has on the disk.
    pub(crate) fn experiment(&self) -> Result<Experiment, Failure> {
        let record = self.recorder.record().clone();
        Experiment::load(self.recorder.output_dir(), record).map_err(Failure::runtime_from)
    }

    /// Ends the command, whose runs had the result `ran`. Prints the answer, stores the results and
    /// releases everything, even after a failure. Returns how the command exits.
    pub(crate) async fn end(mut self, ran: Result<(), Failure>) -> Result<(), Failure> {
        let outcome = self.conclude(ran);
        let published = self.publish().await;
        self.launcher.end().await;
        for transport in self.transports {
            transport.release().await;
        }

        if outcome.is_err()
            && let Err(failure) = &published
        {
            tracing::warn!(
                "the results are only in {}: {}",
                self.recorder.output_dir().display(),
                failure.message
            );
        }
        outcome.and(published)
    }

    /// Has the launcher store the record and the results. Gives up soon after an interruption.
    async fn publish(&self) -> Result<(), Failure> {
        let record = self.recorder.record();
        if !self.recorder.is_saved() {
            return Ok(());
        }
        let grace_is_over = async {
            self.stop.cancelled().await;
            tokio::time::sleep(PUBLISH_GRACE).await;
        };
        tokio::select! {
            biased;
            published = self.launcher.publish(self.recorder.output_dir(), record) => published,
            () = grace_is_over => Err(interrupted()),
        }
    }
}

/// The current time, as in RFC 3339.
pub(crate) fn now() -> String {
    let now = DateTime::from_timestamp_micros(s3mq_clock::wall_us()).unwrap_or_default();
    now.to_rfc3339_opts(SecondsFormat::Secs, true)
}
