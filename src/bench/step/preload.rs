//! Ages the tables of a rate before it is measured.

use super::{Step, idle_message, idle_timeout};
use crate::bench::BenchError;
use crate::bench::deadlines::{IdleTimeout, Ticks};
use crate::bench::problem::{ended_early, failure};
use crate::launch::{Worker, WorkerEvent};
use crate::model::events::Event;
use crate::model::role::Kind;
use s3mq_clock::Anchor;

impl Step<'_> {
    /// Preloads the tables if that is asked for, each in a process of its own, so that the memory
    /// and connections that it takes are free again before the measurement begins. Returns the
    /// version that the consumers of each table start at; `None` without a preload.
    pub(super) async fn preload(&mut self) -> Result<Vec<Option<u64>>, BenchError> {
        let versions = self.config.info.run.preload_versions;
        let mut first_versions = vec![None; self.topics.len()];
        for (number, first_version) in (1..).zip(&mut first_versions).filter(|_| versions > 0) {
            self.console.started(
                &format!("rate {}, preload", self.rate),
                versions,
                "versions",
            );
            let mut child = self.start(&self.role(Kind::Preload, number, &Anchor::now(), &[]))?;
            let preloaded = self.listen_to_preload(&mut *child).await;
            child.end().await;
            *first_version = Some(preloaded? + 1);
        }
        Ok(first_versions)
    }

    /// Reads the events of a preload until it is finished. Returns the last version.
    async fn listen_to_preload(&mut self, child: &mut dyn Worker) -> Result<u64, BenchError> {
        let limit = idle_timeout(self.config);
        let (mut ticks, mut idle) = (Ticks::begin(), IdleTimeout::new(limit));
        let problem = loop {
            let event = tokio::select! {
                biased;
                () = self.stop.cancelled() => return Err(BenchError::Interrupted),
                event = child.next() => event.map_err(|error| self.failed("preload", format!("failed: {error}")))?,
                _ = ticks.next() => if idle.tick() { break idle_message(limit).into() } else { continue },
            };
            idle.reset();
            match event {
                WorkerEvent::Event(Event::Failed {
                    error, exit_code, ..
                }) => {
                    break failure(&error, exit_code);
                }
                WorkerEvent::Event(Event::Progress { messages, .. }) => {
                    self.console.preload_progress(messages)
                }
                WorkerEvent::Event(Event::Preloaded {
                    last_version,
                    checkpoints,
                    seconds,
                }) => {
                    self.console
                        .preload_ended(last_version, checkpoints, seconds);
                    return Ok(last_version);
                }
                WorkerEvent::Event(_) => {}
                WorkerEvent::Ended(status) => break ended_early(status),
            }
        };
        Err(self.failed("preload", problem))
    }
}
