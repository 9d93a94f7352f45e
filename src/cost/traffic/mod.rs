//! The requests and bytes that a workload sends to a store in the steady state. One-time requests,
//! such as for opening a table or ending a stream, are left out, so that a short run can predict a
//! month. docs/cost.md describes the method.

pub(super) mod calculated;
pub(super) mod footprint;
mod projection;

use super::Stored;
use crate::results::cost::Load;
use crate::results::cost::bill::Loads;
use crate::results::events::{Purpose, Requests};
use crate::results::result::StepReport;

/// The requests, messages and objects per second of a workload, either measured or planned.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traffic {
    /// The requests by purpose. Requests for checkpoints are included in `commits`.
    pub(crate) loads: Loads,
    pub(crate) entry_reads: EntryReads,
    pub(crate) messages: f64,
    /// The data files that are written each second.
    pub(crate) files: Stored,
    /// The share of the data files whose PUT is hedged. No commit adds the second copy of such a
    /// file, but the copy stays as long as the other files.
    pub(crate) hedged_share: f64,
    /// The log entries that are written each second.
    pub(crate) entries: Stored,
}

/// The GETs a second that find a log entry. Unlike a GET that finds nothing, each of them may call
/// KMS.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct EntryReads {
    pub(crate) producers: f64,
    pub(crate) consumers: f64,
}

impl Traffic {
    /// Extracts the steady-state traffic from a step's report. If a process had too few batches to
    /// reach a steady state, the mean of its whole run is used.
    pub(crate) fn measured(step: &StepReport) -> Self {
        let producer = &step.producer;
        let seconds = producer.sending_seconds.max(1e-9);
        let mut loads = step.loads.unwrap_or_else(|| loads_by_role(step, seconds));
        loads.commits = loads.commits + Load::per_second(&producer.checkpoint_requests, seconds);

        // The commit with which each producer ends its stream doesn't count.
        let commits = producer.commits.saturating_sub(step.producers.len() as u64);
        let objects = (producer.files + commits).max(1) as f64;
        // There are two estimates of the objects written each second. Both are too high, so take
        // the lower. The run's totals include the short first and last batch, and the rate of PUTs
        // includes commits that lost a conflict.
        let objects_per_second = (objects / seconds).min(loads.producers().puts);
        let files_per_second = objects_per_second * producer.files as f64 / objects;
        let entries_per_second = objects_per_second * commits as f64 / objects;
        let hedges = producer.running_requests.attempts(Purpose::HedgedPut);

        Self {
            loads,
            entry_reads: EntryReads::measured(step, &loads, entries_per_second),
            messages: producer.committed as f64 / seconds,
            files: Stored {
                bytes: producer.file_bytes as f64 / seconds,
                objects: files_per_second,
            },
            hedged_share: hedges as f64 / producer.files.max(1) as f64,
            entries: Stored {
                bytes: entries_per_second * mean_entry_bytes(&producer.running_requests),
                objects: entries_per_second,
            },
        }
    }

    /// The requests of all roles.
    pub(crate) fn load(&self) -> Load {
        self.loads.total()
    }

    /// The requests that call KMS, which are those that write or read an object.
    pub(crate) fn kms_loads(&self) -> Loads {
        let mut calls = self.loads.map(|load| Load {
            puts: load.puts,
            gets: load.gets,
            ..Load::default()
        });
        calls.commits.gets = self.entry_reads.producers;
        calls.finding_commits.gets = self.entry_reads.consumers;
        calls
    }
}

impl EntryReads {
    /// Estimates the log entries read per second in the steady state. The whole run's reads per
    /// commit are multiplied by `entries_per_second`, and capped at the GETs in `loads`.
    fn measured(step: &StepReport, loads: &Loads, entries_per_second: f64) -> Self {
        let commits = step.producer.commits.max(1) as f64;
        let hits = |requests: &Requests| requests.attempts(Purpose::CommitGetHit) as f64;
        let producers = hits(&step.producer.running_requests) / commits * entries_per_second;
        let consumers = hits(&step.consumer.running_requests) / commits * entries_per_second;
        Self {
            producers: producers.min(loads.commits.gets),
            consumers: consumers.min(loads.finding_commits.gets),
        }
    }
}

/// The mean size of the log entries that these requests sent.
fn mean_entry_bytes(requests: &Requests) -> f64 {
    let commit_puts = requests
        .rows
        .iter()
        .find(|row| row.purpose == Purpose::CommitPut);
    match commit_puts {
        Some(row) => row.bytes_sent as f64 / row.attempts.max(1) as f64,
        None => 0.0,
    }
}

/// Reconstructs the loads of an older result, which doesn't record the purpose of its requests. The
/// totals of the producers and of the consumers are right, but their breakdown by purpose is not.
fn loads_by_role(step: &StepReport, seconds: f64) -> Loads {
    let mut producers = Load::default();
    for process in &step.producers {
        let summary = &process.account.summary;
        let mean_load = || Load::per_second(&summary.running_requests, seconds);
        producers = producers + summary.steady_load.unwrap_or_else(mean_load);
    }

    let mut consumers = Load::default();
    for process in &step.consumers {
        let summary = &process.account.summary;
        let mean_load = || Load::per_second(&summary.running_requests, seconds);
        consumers = consumers + summary.steady_load.unwrap_or_else(mean_load);
    }

    let all_data_gets = step.consumer.running_requests.attempts(Purpose::DataGet);
    let data_gets = (all_data_gets as f64 / seconds).min(consumers.gets);
    Loads {
        commits: producers,
        downloads: Load {
            gets: data_gets,
            ..Load::default()
        },
        finding_commits: Load {
            gets: consumers.gets - data_gets,
            ..consumers
        },
        ..Loads::default()
    }
}
