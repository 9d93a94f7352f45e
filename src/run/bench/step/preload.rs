//! Fills a step's table with a history of versions before the measurement begins.

use super::{Step, idle_timeout};
use crate::console::process::child::ChildEvent;
use crate::results::events::Event;
use crate::run::bench::BenchError;
use crate::run::bench::deadlines::{IdleTimeout, Ticks};
use crate::run::bench::problem::Problem;
use crate::run::launch::Worker;
use crate::spec::role::Kind;
use s3mq_clock::Anchor;

impl Step<'_> {
    /// Preloads the table if `--preload-versions` is set. The preload runs in a separate process,
    /// so that its memory and connections are released before the measurement begins.
    ///
    /// Returns the version that the consumers start at; `None` without a preload.
    pub(super) async fn preload(&mut self) -> Result<Option<u64>, BenchError> {
        let table = self.config.info.spec.table();
        let versions = table.map_or(0, |table| table.preload_versions);
        if versions == 0 {
            return Ok(None);
        }

        let label = format!("rate {}, preload", self.rate);
        self.console.start_progress(&label, versions, "versions");
        let role = self.role(Kind::Preload, 1, &Anchor::now(), None);
        let mut child = self.start(&role)?;
        let preloaded = self.listen_to_preload(&mut *child).await;
        child.end().await;
        let last_version = preloaded?;
        Ok(Some(last_version + 1))
    }

    /// Reads the events of a preload until it is finished. Returns the last version.
    async fn listen_to_preload(&mut self, child: &mut dyn Worker) -> Result<u64, BenchError> {
        let limit = idle_timeout(self.config);
        let mut ticks = Ticks::begin();
        let mut idle = IdleTimeout::new(limit);
        let problem = loop {
            let received = tokio::select! {
                biased;
                () = self.stop.cancelled() => return Err(BenchError::Interrupted),
                received = child.next() => received,
                _ = ticks.next() => {
                    let has_timed_out = idle.tick();
                    if has_timed_out {
                        break Problem::Silent(limit);
                    }
                    continue;
                }
            };
            idle.reset();

            let event = match received {
                Ok(ChildEvent::Event(event)) => event,
                Ok(ChildEvent::Ended(status)) => break Problem::from_early_exit(status),
                Err(error) => break Problem::Failed(error.to_string()),
            };
            match event {
                Event::Failed {
                    error, exit_code, ..
                } => break Problem::from_failure(error, exit_code),
                Event::Signalled => break Problem::Interrupted,
                Event::Progress { messages, .. } => self.console.preload_progress(messages),
                Event::Preloaded {
                    last_version,
                    checkpoints,
                    seconds,
                } => {
                    self.console
                        .preload_ended(last_version, checkpoints, seconds);
                    return Ok(last_version);
                }
                _ => {}
            }
        };
        Err(self.failed("preload", problem))
    }
}
