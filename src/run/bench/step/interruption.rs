//! Ends an interrupted step within seconds. The schedule is shortened instead of aborted, so that
//! the messages in flight are still measured.

use std::time::Duration;

use tokio::time::timeout;

use super::Step;
use super::state::StepState;
use crate::results::hosts::RateHosts;
use crate::run::bench::BenchError;
use crate::run::bench::problem::Problem;
use crate::run::bench::roles::Roles;
use crate::spec::role::Kind;
use s3mq_clock::Anchor;

/// After an interruption, producers keep sending until their commit interval ends. Longer commit
/// intervals are treated as having this length, so that the bench still stops promptly.
const MAX_LAST_INTERVAL: Duration = Duration::from_secs(1);
/// How long the producers may take to commit the messages that are due.
const COMMIT_GRACE: Duration = Duration::from_secs(1);
/// How long the consumers may take to receive the last messages, after the producers were asked to
/// end.
const RECEIVE_GRACE: Duration = Duration::from_secs(2);
/// How long the processes may take to end once all of them were asked to.
const END_GRACE: Duration = Duration::from_secs(3);
/// How long fetching the consumers' files from workers may take.
const COLLECT_GRACE: Duration = Duration::from_secs(10);

impl Step<'_> {
    /// Shortens the schedule, and waits for the final reports. Fails with
    /// [`BenchError::Interrupted`] if nothing was measured yet, or a process gives no final report.
    pub(super) async fn finish_interrupted(
        &self,
        state: &mut StepState,
        anchor: &Anchor,
    ) -> Result<(), BenchError> {
        let spec = &self.config.info.spec;
        let lead = self.launcher.start_lead();
        let Some(seconds) = state.elapsed_seconds(anchor) else {
            return Err(BenchError::Interrupted);
        };
        if seconds <= spec.timing.warmup_seconds {
            return Err(BenchError::Interrupted);
        }
        state.is_interrupted = true;

        let commit_interval = spec.batch_interval();
        let interval = commit_interval.min(MAX_LAST_INTERVAL).as_secs_f64();
        let end = ((seconds + lead.as_secs_f64()) / interval).ceil() * interval;
        self.end_schedule(&mut state.roles, end).await;
        let until_end = Duration::try_from_secs_f64(end - seconds).unwrap_or_default();
        self.listen_until(state, Roles::have_sent, until_end + COMMIT_GRACE + lead)
            .await?;

        state.roles.ask_to_end(Kind::Producer).await;
        self.listen_until(state, Roles::have_ended, RECEIVE_GRACE + lead)
            .await?;

        state.roles.ask_to_end(Kind::Consumer).await;
        self.listen_until(state, Roles::have_ended, END_GRACE + lead)
            .await?;
        if !state.roles.have_ended() {
            return Err(BenchError::Interrupted);
        }
        Ok(())
    }

    /// Gives the launcher a short time to finish the step and to fetch the consumers' files.
    pub(super) async fn end_interrupted_rate(&self) -> Result<RateHosts, BenchError> {
        // The lead grows with the distance of the hosts.
        let grace = COLLECT_GRACE + 2 * self.launcher.start_lead();
        match timeout(grace, self.launcher.end_rate()).await {
            Ok(Ok(hosts)) => Ok(hosts),
            _ => Err(BenchError::Interrupted),
        }
    }

    /// Records events until `is_done` holds or the timeout `limit` expires. A timeout is not an
    /// error, but a failed process is.
    async fn listen_until(
        &self,
        state: &mut StepState,
        is_done: fn(&Roles) -> bool,
        limit: Duration,
    ) -> Result<(), BenchError> {
        let listening = async {
            while !is_done(&state.roles) {
                let event = state.roles.next().await;
                let index = event.index;
                match state.record(event) {
                    Ok(()) => {}
                    Err(problem @ Problem::Loss(_)) => {
                        let error = self.failed(&state.roles.processes[index].name, problem);
                        return Err(BenchError::CutShort { loss: error.loss() });
                    }
                    Err(_) => return Err(BenchError::Interrupted),
                }
            }
            Ok(())
        };
        timeout(limit, listening).await.unwrap_or(Ok(()))
    }
}
