//! Checks a run's settings against each other, and fills in the defaults that depend on others.

use std::ops::Range;
use std::time::Duration;

use super::RunSettings;
use crate::model::client::Client;
use crate::model::config::{CommitInterval, FlagConflict, MAX_PROCESSES};
use crate::model::result::TransportKind;
use crate::model::units::Seconds;

/// The settings that `capacity` and `tune` change from run to run. `None` asks for the default,
/// which depends on the other settings.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timing {
    pub(crate) duration: Seconds,
    pub(crate) warmup_seconds: Option<f64>,
    pub(crate) commit_interval: CommitInterval,
    pub(crate) group_commit: Option<bool>,
}

impl Timing {
    /// Sets the duration of runs that may end early to their upper bound, `max`. The default
    /// warm-up is capped at 3 s, since such a run may turn out short.
    pub(crate) fn limit_duration(&mut self, max: Seconds) {
        self.duration = max;
        if self.warmup_seconds.is_none() {
            self.warmup_seconds = Some((max.as_f64() / 10.0).min(3.0));
        }
    }
}

impl RunSettings {
    /// Applies `timing`, resets the settings that `transport` doesn't have, and checks the result.
    pub(crate) fn resolve(
        mut self,
        timing: Timing,
        transport: TransportKind,
    ) -> Result<Self, FlagConflict> {
        let has_tables = transport == TransportKind::Delta;
        if !has_tables {
            self.reset_table_settings();
        }

        self.check_processes(MAX_PROCESSES)?;
        self.subscription.check(self.consumers)?;
        if self.has_subscription() && self.consumer_pause.is_some() {
            return Err(FlagConflict::PauseWithSubscription);
        }

        if has_tables {
            self.resolve_commits(timing)?;
        }
        self.resolve_measured_window(timing)?;
        self.check_consumer_pause()?;
        Ok(self)
    }

    /// Resets the settings that only Delta tables have.
    fn reset_table_settings(&mut self) {
        self.client = Client::default();
        // There is no commit interval, because Kafka's client alone makes the batches.
        self.commit_interval = CommitInterval::Auto;
        self.has_group_commit = false;
        self.checkpoint_interval = 0;
        self.names_default_checkpoint_interval = false;
        self.preload_versions = 0;
        self.retention = None;
        self.subscription = self.subscription.as_group();
        self.consumer_args = self.consumer_args.for_kafka();
    }

    /// Checks that the producers can be divided among the tables, and that there aren't too many
    /// processes.
    pub(crate) fn check_processes(&self, max_processes: u32) -> Result<(), FlagConflict> {
        let producers = self.producers;
        let tables = self.tables;
        if !producers.is_multiple_of(tables) {
            return Err(FlagConflict::UnevenProducers { producers, tables });
        }

        let consumers_per_table = u64::from(self.consumer_groups()) * u64::from(self.members());
        let processes = u64::from(producers) + consumers_per_table * u64::from(tables);
        if processes > max_processes.into() {
            return Err(FlagConflict::TooManyProcesses {
                producers,
                consumers: self.consumers,
                subscriptions: self.subscription.names().count(),
                tables,
                processes,
            });
        }
        Ok(())
    }

    /// Sets the commit interval, and turns group commit on or off.
    fn resolve_commits(&mut self, timing: Timing) -> Result<(), FlagConflict> {
        self.commit_interval = timing.commit_interval;
        let producers_per_table = self.producers / self.tables;
        if producers_per_table > 1 && self.commit_interval == CommitInterval::Auto {
            return Err(FlagConflict::SharedTableWithAuto);
        }

        let pays = group_commit_pays(producers_per_table, self.commit_interval.as_duration());
        self.has_group_commit = self.client == Client::S3mq && timing.group_commit.unwrap_or(pays);
        if self.has_group_commit {
            self.commit_interval.check_group_commit()?;
        }
        Ok(())
    }

    /// Sets the duration, the warm-up and the measured time.
    fn resolve_measured_window(&mut self, timing: Timing) -> Result<(), FlagConflict> {
        let duration_seconds = timing.duration.as_f64();
        let default_warmup = (duration_seconds / 10.0).min(30.0);
        let warmup_seconds = timing.warmup_seconds.unwrap_or(default_warmup);
        if warmup_seconds >= duration_seconds {
            return Err(FlagConflict::WarmupTooLong {
                warmup_seconds,
                duration_seconds,
            });
        }

        let commit_interval = self.commit_interval.as_duration();
        let window = measured_window(warmup_seconds, duration_seconds, commit_interval);
        self.duration = timing.duration;
        self.warmup_seconds = window.start;
        self.measured_seconds = window.end - window.start;
        Ok(())
    }

    /// Checks that a consumer has time to catch up after its pause, and that retention doesn't
    /// expire its messages during the pause.
    fn check_consumer_pause(&self) -> Result<(), FlagConflict> {
        let Some(pause) = self.consumer_pause else {
            return Ok(());
        };
        let max_seconds = self.measured_seconds / 3.0;
        if pause.as_f64() > max_seconds {
            return Err(FlagConflict::PauseTooLong {
                pause,
                max_seconds,
                duration_seconds: self.duration.as_f64(),
            });
        }
        if let Some(retention) = self.retention
            && retention.as_f64() <= pause.as_f64()
        {
            return Err(FlagConflict::PauseOutlastsRetention(pause));
        }
        Ok(())
    }
}

/// Whether group commit is worthwhile for this many producers on one table.
///
/// With P producers, group commit costs P + 2 PUTs and LISTs per interval instead of 2 P, which is
/// a quarter less for four producers. The drawback is that each producer waits for the slowest one.
/// Two or three producers therefore gain only if the time between their separate commits would be
/// shorter than a slow conditional PUT on S3.
fn group_commit_pays(producers: u16, commit_interval: Duration) -> bool {
    const SLOW_PUT: Duration = Duration::from_millis(100);
    match producers {
        0 | 1 => false,
        2 | 3 => commit_interval / u32::from(producers) < SLOW_PUT,
        _ => true,
    }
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
