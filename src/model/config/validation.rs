//! Checks a run's flags against each other, and fills in the defaults that depend on other flags.

use std::ops::Range;
use std::time::Duration;

use super::{
    CommitArgs, GroupCommitArgs, MAX_LOCAL_PROCESSES, MAX_PROCESSES, ProcessArgs, RunArgs, defaults,
};
use crate::model::result::TransportKind;

impl RunArgs {
    /// Fills in the defaults that depend on other flags, and resets the options that `transport`
    /// doesn't have. Returns an error if flags can't be combined.
    pub(crate) fn validated(mut self, transport: TransportKind) -> Result<Self, String> {
        let has_tables = transport == TransportKind::Delta;
        if !has_tables {
            self.reset_table_options();
        }

        self.check_processes(MAX_PROCESSES)?;
        self.subscription.check(self.processes.consumers)?;
        if self.has_subscription() && self.consumer_pause.is_some() {
            return Err("--consumer-pause is for consumers without --subscription".to_owned());
        }
        let shares_a_table = self.processes.producers > self.processes.tables;
        if has_tables && shares_a_table && self.commit.is_auto() {
            let problem = "--commit-interval auto is for one producer on a table: with several, \
                           the quickest would keep the others from committing; give an interval \
                           such as 100ms";
            return Err(problem.to_owned());
        }

        self.resolve_group_commit()?;
        self.resolve_measured_window()?;
        self.check_consumer_pause()?;
        Ok(self)
    }

    /// Resets the options that only Delta tables have.
    fn reset_table_options(&mut self) {
        // There is no commit interval, because Kafka's client alone makes the batches.
        self.commit = CommitArgs::AUTO;
        self.group_commit = GroupCommitArgs::OFF;
        self.checkpoint.checkpoint_interval = 0;
        self.preload_versions = 0;
        self.retention = defaults();
        self.subscription = self.subscription.as_group();
    }

    /// Checks that the producers can be divided among the tables, and that there aren't too many
    /// processes.
    pub(crate) fn check_processes(&self, max_processes: u32) -> Result<(), String> {
        let ProcessArgs {
            producers,
            consumers,
            tables,
        } = self.processes;
        if producers % tables != 0 {
            return Err(format!(
                "--producers {producers} is not a multiple of --tables {tables}: each table \
                 needs the same number of producers"
            ));
        }

        let consumers_per_table = u64::from(self.consumer_groups()) * u64::from(self.members());
        let processes = u64::from(producers) + consumers_per_table * u64::from(tables);
        if processes > max_processes.into() {
            let subscriptions = match self.subscription.names().count() {
                0 | 1 => String::new(),
                several => format!(" for each of {several} subscriptions"),
            };
            return Err(format!(
                "--producers {producers} and --consumers {consumers}{subscriptions} on each of \
                 --tables {tables} are {processes} processes, and a bench takes \
                 {MAX_LOCAL_PROCESSES} at most, or {MAX_PROCESSES} with --workers"
            ));
        }
        Ok(())
    }

    /// Turns group commit on or off if the user hasn't set `--group-commit`, and checks that the
    /// setting fits the commit interval.
    fn resolve_group_commit(&mut self) -> Result<(), String> {
        if !self.group_commit.is_set() {
            let producers_per_table = self.processes.producers / self.processes.tables;
            self.group_commit = if group_commit_pays(producers_per_table, self.commit.interval()) {
                GroupCommitArgs::ON
            } else {
                GroupCommitArgs::OFF
            };
        }
        self.group_commit.check(&self.commit)
    }

    /// Sets the warm-up and the measured time.
    fn resolve_measured_window(&mut self) -> Result<(), String> {
        let streamed = self.seconds_to_stream.as_f64();
        let warmup = self.warmup_seconds.unwrap_or((streamed / 10.0).min(30.0));
        if warmup >= streamed {
            return Err(format!(
                "--warmup-seconds {warmup} leaves nothing to measure of --duration {streamed}; \
                 shorten the warm-up"
            ));
        }

        let window = measured_window(warmup, streamed, self.commit.interval());
        self.warmup_seconds = Some(window.start);
        self.measured_seconds = window.end - window.start;
        Ok(())
    }

    /// Checks that a consumer has time to catch up after its pause, and that retention doesn't
    /// expire its messages during the pause.
    fn check_consumer_pause(&self) -> Result<(), String> {
        let Some(pause) = self.consumer_pause else {
            return Ok(());
        };
        let max_pause = self.measured_seconds / 3.0;
        if pause.as_f64() > max_pause {
            let streamed = self.seconds_to_stream.as_f64();
            return Err(format!(
                "--consumer-pause {pause} leaves too little time to catch up: the limit is a \
                 third of the measured time, which is {max_pause:.1} s of --duration {streamed}"
            ));
        }
        if let Some(retention) = self.retention()
            && retention.as_f64() <= pause.as_f64()
        {
            return Err(format!(
                "--consumer-pause {pause} is longer than --retention keeps messages: the \
                 consumer would lose some"
            ));
        }
        Ok(())
    }
}

/// Whether this many producers of a table gain by committing together.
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
