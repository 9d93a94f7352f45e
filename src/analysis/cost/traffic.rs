//! What a rate asks of a store in its steady state. Requests that are sent once, such as those that
//! open a table or end a stream, are left out, so that a short run predicts a month. docs/cost.md
//! has the method.

use super::{Deployment, Stored};
use crate::model::cost::Load;
use crate::model::cost::bill::Loads;
use crate::model::events::{Purpose, Requests};
use crate::model::result::StepReport;
use crate::model::units::Rate;

/// What a rate sends to a store each second, measured or planned.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traffic {
    /// The requests of checkpoints count as commits.
    pub(in crate::analysis) loads: Loads,
    pub(in crate::analysis) entry_reads: EntryReads,
    pub(in crate::analysis) messages: f64,
    /// The data files that are written.
    pub(in crate::analysis) files: Stored,
    /// The log entries that are written.
    pub(in crate::analysis) entries: Stored,
}

/// The GETs a second that find a log entry. Unlike a GET that finds nothing, each of them may call
/// KMS.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::analysis) struct EntryReads {
    pub(in crate::analysis) producers: f64,
    pub(in crate::analysis) consumers: f64,
}

/// A deployment that runs at a rate.
#[derive(Clone, Copy)]
pub(in crate::analysis) struct Scenario<'a> {
    deployment: &'a Deployment,
    rate: Rate,
}

impl Deployment {
    pub(in crate::analysis) fn at(&self, rate: Rate) -> Scenario<'_> {
        Scenario {
            deployment: self,
            rate,
        }
    }
}

impl Traffic {
    /// The steady state of a rate. A process that had too few batches to reach a steady state
    /// counts with its whole run.
    pub(crate) fn measured(step: &StepReport) -> Self {
        let producer = &step.producer;
        let seconds = producer.sending_seconds.max(1e-9);
        let mut loads = step.loads.unwrap_or_else(|| loads_by_role(step, seconds));
        loads.commits = loads.commits + Load::per_second(&producer.checkpoint_requests, seconds);

        // The commit with which each producer ends its stream doesn't count.
        let commits = producer.commits.saturating_sub(step.producers.len() as u64);
        let objects = (producer.files + commits).max(1) as f64;
        // Both estimates are too high, so take the lower: the totals include the short first and
        // last batch, and the PUTs include commits that lost a conflict.
        let objects_per_second = (objects / seconds).min(loads.producers().puts);
        let files_per_second = objects_per_second * producer.files as f64 / objects;
        let entries_per_second = objects_per_second * commits as f64 / objects;

        Self {
            loads,
            entry_reads: EntryReads::measured(step, &loads, entries_per_second),
            messages: producer.committed as f64 / seconds,
            files: Stored {
                bytes: producer.file_bytes as f64 / seconds,
                objects: files_per_second,
            },
            entries: Stored {
                bytes: entries_per_second * mean_entry_bytes(&producer.running_requests),
                objects: entries_per_second,
            },
        }
    }

    /// The measured traffic, scaled to the average rate if the average is lower.
    pub(in crate::analysis) fn billed(step: &StepReport, deployment: &Deployment) -> Self {
        let measured = Self::measured(step);
        let billed_rate = deployment.billed_rate(step.rate);
        if billed_rate == step.rate {
            return measured;
        }

        let deployment = deployment.paced_like(step);
        measured.projected(deployment.at(step.rate), deployment.at(billed_rate))
    }

    /// Predicts what this traffic, which belongs to the scenario `before`, becomes in the scenario
    /// `after`.
    ///
    /// The least traffic of both scenarios is calculated. What was sent beyond the least traffic,
    /// such as missed polls and lost races, changes in proportion to it.
    pub(in crate::analysis) fn projected(&self, before: Scenario, after: Scenario) -> Self {
        let old = before.deployment.least_traffic_at(before.rate, self);
        let new = after.deployment.least_traffic_at(after.rate, self);

        // Consumers also poll while no commit comes, so they send at least their idle polls.
        let old_polls = old.loads.finding_commits.gets;
        let new_polls = new.loads.finding_commits.gets;
        let poll_growth = growth(
            old_polls.max(before.deployment.idle_polls()),
            new_polls.max(after.deployment.idle_polls()),
        );
        let byte_growth = growth(old.files.bytes, new.files.bytes);

        let projection = Projection {
            sent: self.loads,
            old_least: old.loads,
            new_least: new.loads,
        };
        let loads = Loads {
            uploads: projection.data_load(|loads| loads.uploads, byte_growth),
            commits: projection.load(|loads| loads.commits),
            downloads: projection.data_load(|loads| loads.downloads, byte_growth),
            finding_commits: projection.load_with(|loads| loads.finding_commits, poll_growth),
            subscriptions: projection.load(|loads| loads.subscriptions),
        };
        Self {
            loads,
            entry_reads: self.entry_reads.scaled(old.entry_reads, new.entry_reads),
            messages: self.messages * growth(old.messages, new.messages),
            files: self.files.scaled(old.files, new.files),
            entries: self.entries.scaled(old.entries, new.entries),
        }
    }

    /// The requests of all roles.
    pub(crate) fn load(&self) -> Load {
        self.loads.total()
    }

    /// The requests that call KMS, which are those that write or read an object.
    pub(in crate::analysis) fn kms_loads(&self) -> Loads {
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
    /// Scales the reads for each commit of the whole run to the steady state. The reads can't
    /// exceed the GETs in the steady `loads`.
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

    /// Scales each field by its growth from `old` to `new`.
    fn scaled(self, old: Self, new: Self) -> Self {
        Self {
            producers: self.producers * growth(old.producers, new.producers),
            consumers: self.consumers * growth(old.consumers, new.consumers),
        }
    }
}

impl Stored {
    /// Scales each field by its growth from `old` to `new`.
    fn scaled(self, old: Self, new: Self) -> Self {
        Self {
            bytes: self.bytes * growth(old.bytes, new.bytes),
            objects: self.objects * growth(old.objects, new.objects),
        }
    }
}

/// Carries the requests of an old scenario over to a new one.
struct Projection {
    /// What was really sent in the old scenario.
    sent: Loads,
    old_least: Loads,
    new_least: Loads,
}

/// Selects one field of [`Loads`].
type Part = fn(&Loads) -> Load;

impl Projection {
    /// The new load of a part whose excess grows with its least PUTs and GETs. LISTs don't count,
    /// because the LIST of a group commit races with nothing.
    fn load(&self, part: Part) -> Load {
        let old = part(&self.old_least);
        let new = part(&self.new_least);
        self.load_with(part, growth(old.puts + old.gets, new.puts + new.gets))
    }

    /// Like [`Self::load`], for requests whose bytes grow with the data files.
    fn data_load(&self, part: Part, byte_growth: f64) -> Load {
        let sent = part(&self.sent);
        Load {
            bytes_sent: sent.bytes_sent * byte_growth,
            bytes_received: sent.bytes_received * byte_growth,
            ..self.load(part)
        }
    }

    /// The new least load of a part, plus its old excess times `excess_growth`.
    fn load_with(&self, part: Part, excess_growth: f64) -> Load {
        let excess = part(&self.sent).minus(part(&self.old_least));
        let load = part(&self.new_least) + excess * excess_growth;
        load.at_least_zero()
    }
}

/// The factor that turns `old` into `new`; 1 if `old` is zero.
fn growth(old: f64, new: f64) -> f64 {
    if old > 0.0 { new / old } else { 1.0 }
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

/// The loads of an older result, which doesn't record what its requests were for. The sums are
/// right, but the parts are not.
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
