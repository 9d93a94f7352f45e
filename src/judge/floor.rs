//! Calculates the latency floor: the lowest latency that the commit interval and the store's round
//! trips allow.

use crate::base::measure::Stage;
use crate::judge::run::Run;
use crate::results::result::StepReport;
use crate::spec::client::Client;
use crate::spec::workload::Arrival;

/// Messages count as spread over the commit interval only if the mean data file has this many.
const MIN_MESSAGES_PER_FILE: u64 = 10;

/// The mean time that a message waits for the commit interval to end. It is part of both the mean
/// latency and its floor.
pub(crate) fn waiting_us(step: &StepReport, interval_us: f64) -> Option<f64> {
    let sealed = step
        .consumer
        .stages
        .iter()
        .find(|stage| stage.stage == Stage::Sealed)?;

    // Backpressure from the store can keep a batch open beyond its interval. That extra wait isn't
    // the interval's fault, so the result is then capped at the usual mean of half an interval.
    let was_held_open =
        sealed.p99_us as f64 > 1.1 * interval_us || step.producer.store_stalls.count > 0;
    let max_wait_us = if was_held_open {
        interval_us / 2.0
    } else {
        interval_us
    };
    Some(sealed.mean_us.min(max_wait_us))
}

/// The minimum time for the four requests that carry a message: the PUT and the GET of its data
/// file and of its log entry. This is less than the sum of their round trips, because they overlap.
/// A consumer may prefetch the data file during the commit, and its poll may reach the store just
/// as the log entry does.
pub(crate) fn overlapped_us(round_trips_us: u64) -> f64 {
    round_trips_us as f64 / 2.0
}

/// The part of a run's floor that is for requests; `None` if its round trips weren't measured. The
/// deltalake library has no such floor, because its requests don't overlap and its commits age.
fn requests_floor_us(step: &StepReport) -> Option<f64> {
    match step.client? {
        Client::S3mq => step.round_trips_us.map(overlapped_us),
        Client::Deltalake => None,
    }
}

impl Run {
    /// The time between two data files of a producer, in seconds: the commit interval, or less if
    /// files were full earlier.
    pub(crate) fn file_interval_seconds(&self) -> f64 {
        let producers = self.measured.producers.len() as u64;
        // One file is subtracted for each producer, because a producer's first and last file may
        // together cover only one interval.
        let files = self
            .measured
            .producer
            .files
            .saturating_sub(producers)
            .max(1);
        let measured = self.measured.producer.sending_seconds * producers as f64 / files as f64;
        match self.info.spec.commit_ms() {
            Some(interval_ms) => measured.min(interval_ms as f64 / 1e3),
            None => measured,
        }
    }

    /// Estimates the lowest value of a latency percentile that the commit interval and the store's
    /// round trips allow, in seconds. Returns `None` if the round trips weren't measured, or if
    /// messages aren't spread evenly over the interval.
    pub(crate) fn floor_seconds(&self, percentile: f64) -> Option<f64> {
        let requests_seconds = requests_floor_us(&self.measured)? / 1e6;
        if self.info.spec.commit_ms().is_none() {
            return Some(requests_seconds);
        }

        let min_messages = MIN_MESSAGES_PER_FILE * self.measured.producer.files;
        let is_spread = self.info.spec.topic.arrival != Arrival::Burst
            && self.measured.producer.committed >= min_messages;
        if !is_spread {
            return None;
        }
        Some(percentile / 100.0 * self.file_interval_seconds() + requests_seconds)
    }

    /// The floor of the mean latency, in microseconds.
    pub(crate) fn mean_floor_us(&self) -> Option<f64> {
        let interval_us = self.info.spec.commit_ms().unwrap_or(0) as f64 * 1e3;
        let wait_us = waiting_us(&self.measured, interval_us)?;
        let requests_us = requests_floor_us(&self.measured)?;
        Some(wait_us + requests_us)
    }
}
