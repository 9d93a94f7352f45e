//! Checks a run's settings against each other, and fills in the defaults that depend on others.

use std::ops::Range;
use std::time::Duration;

use super::{GroupCommit, RunSpec};
use crate::base::units::Seconds;
use crate::spec::options::{CommitInterval, FlagConflict, MAX_PROCESSES};

/// The settings that `capacity` and a fit change from run to run. `None` asks for the default,
/// which depends on the other settings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GivenTiming {
    pub(crate) duration: Seconds,
    pub(crate) warmup_seconds: Option<f64>,
    /// The default warm-up, if it doesn't follow from `duration`.
    pub(crate) usual_warmup_seconds: Option<f64>,
    pub(crate) commit_interval: CommitInterval,
    pub(crate) group_commit: Option<bool>,
    pub(crate) poll_interval_ms: Option<u64>,
}

impl GivenTiming {
    /// Sets the duration of runs that may end early to their upper bound, `max`. The default
    /// warm-up is capped at 3 s, since such a run may turn out short.
    pub(crate) fn limit_duration(&mut self, max: Seconds) {
        self.duration = max;
        self.usual_warmup_seconds = Some((max.as_f64() / 10.0).min(3.0));
    }
}

impl RunSpec {
    /// Applies `timing` with the defaults that follow from it, and checks the result.
    pub(crate) fn resolve(mut self, timing: GivenTiming) -> Result<Self, FlagConflict> {
        self.check_processes(MAX_PROCESSES)?;
        if let Some(subscription) = self.subscription() {
            subscription.check(self.topic.consumers)?;
            if self.topic.consumer_pause.is_some() {
                return Err(FlagConflict::PauseWithSubscription);
            }
        }
        self.resolve_commits(timing)?;
        self.resolve_measured_window(timing)?;
        self.check_consumer_pause()?;
        Ok(self)
    }

    /// Checks that there aren't too many processes.
    pub(crate) fn check_processes(&self, max_processes: u32) -> Result<(), FlagConflict> {
        let producers = self.topic.producers;
        let all_consumers = u64::from(self.consumer_groups()) * u64::from(self.members());
        let processes = u64::from(producers) + all_consumers;
        if processes > max_processes.into() {
            return Err(FlagConflict::TooManyProcesses {
                producers,
                consumers: self.consumers(),
                subscriptions: self.subscription_names().len(),
                processes,
            });
        }
        Ok(())
    }

    /// Sets a table's commit interval and poll interval, and its choice of group commit.
    fn resolve_commits(&mut self, timing: GivenTiming) -> Result<(), FlagConflict> {
        let interval = timing.commit_interval;
        let producers = self.topic.producers;
        if let Some(table) = self.table_mut() {
            if producers > 1 && interval == CommitInterval::Auto {
                return Err(FlagConflict::SharedTableWithAuto);
            }
            table.commit_interval = interval;
            table.set_poll_interval(timing.poll_interval_ms);
        }
        if let Some(queue) = self.queue_mut() {
            queue.group_commit = GroupCommit::of_option(timing.group_commit);
            if queue.group_commit == GroupCommit::On {
                interval.check_group_commit()?;
            }
        }
        Ok(())
    }

    /// Sets the duration, the warm-up and the measured time.
    fn resolve_measured_window(&mut self, timing: GivenTiming) -> Result<(), FlagConflict> {
        let duration_seconds = timing.duration.as_f64();
        self.timing.duration = timing.duration;
        let usual_warmup = timing.usual_warmup_seconds;
        let default_warmup = usual_warmup
            .unwrap_or(usual_warmup_seconds(duration_seconds))
            .max(self.joining_time().as_secs_f64());
        let warmup_seconds = timing.warmup_seconds.unwrap_or(default_warmup);
        if warmup_seconds >= duration_seconds {
            return Err(FlagConflict::WarmupTooLong {
                warmup_seconds,
                duration_seconds,
            });
        }

        let window = measured_window(warmup_seconds, duration_seconds, self.batch_interval());
        self.timing.warmup_seconds = window.start;
        self.timing.measured_seconds = window.end - window.start;
        Ok(())
    }

    /// The first part of the run, in which its producers may still be joining their group. It
    /// leaves half of a short run to measure.
    pub(crate) fn joining_time(&self) -> Duration {
        let half = self.timing.duration.as_duration() / 2;
        self.time_to_join().unwrap_or_default().min(half)
    }

    /// Checks that a consumer has time to catch up after its pause, and that retention doesn't
    /// expire its messages during the pause.
    fn check_consumer_pause(&self) -> Result<(), FlagConflict> {
        let Some(pause) = self.topic.consumer_pause else {
            return Ok(());
        };
        let max_seconds = self.timing.measured_seconds / 3.0;
        if pause.as_f64() > max_seconds {
            return Err(FlagConflict::PauseTooLong {
                pause,
                max_seconds,
                duration_seconds: self.timing.duration.as_f64(),
            });
        }
        if let Some(retention) = self.retention()
            && retention.as_f64() <= pause.as_f64()
        {
            return Err(FlagConflict::PauseOutlastsRetention(pause));
        }
        Ok(())
    }
}

/// The default warm-up of a run of this length, if no producer has to join a group.
pub(crate) fn usual_warmup_seconds(duration_seconds: f64) -> f64 {
    (duration_seconds / 10.0).min(30.0)
}

/// The part of a run that is measured, in seconds after its first message. It consists of whole
/// commit intervals, because a message's latency depends on its place in the interval: the first
/// message waits longest for the commit, the last one not at all. If there is no whole interval
/// after the warm-up, all the time after the warm-up is measured.
fn measured_window(warmup: f64, streamed: f64, commit_interval: Duration) -> Range<f64> {
    let interval = commit_interval.as_secs_f64();
    // Rounding errors may put the quotient slightly above or below a whole number.
    const TOLERANCE: f64 = 1e-9;
    let first = (warmup / interval - TOLERANCE).ceil();
    let last = (streamed / interval + TOLERANCE).floor();
    if first < last {
        first * interval..last * interval
    } else {
        warmup..streamed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_commit_intervals_are_measured_where_there_are_any() {
        let window = |warmup, streamed, interval_ms| {
            let window = measured_window(warmup, streamed, Duration::from_millis(interval_ms));
            let ms = |seconds: f64| (seconds * 1e3).round() as u64;
            (ms(window.start), ms(window.end))
        };
        assert_eq!(window(0.8, 8.0, 1000), (1000, 8000));
        assert_eq!(window(0.0, 8.5, 1000), (0, 8000));
        assert_eq!(window(0.3, 3.0, 100), (300, 3000));
        assert_eq!(window(30.0, 300.0, 7), (30_002, 299_999));
        // No whole interval fits after the warm-up.
        assert_eq!(window(2.9, 3.0, 1000), (2900, 3000));
        assert_eq!(window(0.1, 1.0, 60_000), (100, 1000));
    }
}
