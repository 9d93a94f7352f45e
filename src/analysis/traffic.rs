//! What a rate asks of a store in its steady state. Requests that are sent once, such as those that
//! open a table or end a stream, are left out, so that a short run predicts a month. docs/cost.md
//! has the method.

use super::{Deployment, Stored};
use crate::model::bill::Loads;
use crate::model::cost::Load;
use crate::model::events::{Purpose, Requests};
use crate::model::result::StepReport;
use crate::model::units::Rate;

/// What a rate sends to a store each second, measured or planned.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Traffic {
    /// The requests of checkpoints count as commits.
    pub(super) loads: Loads,
    /// The GETs of the log that find an entry: first the producers', then the consumers'.
    pub(super) entry_reads: [f64; 2],
    pub(super) messages: f64,
    pub(super) files: Stored,
    pub(super) entries: Stored,
}

impl Traffic {
    /// The steady state of a rate. A process that had too few batches to reach a steady state
    /// counts with its whole run.
    pub(crate) fn measured(step: &StepReport) -> Self {
        let (producer, seconds) = (&step.producer, step.producer.sending_seconds.max(1e-9));
        let mut loads = step.loads.unwrap_or_else(|| loads_by_role(step, seconds));
        loads.commits = loads.commits + Load::per_second(&producer.checkpoint_requests, seconds);

        // One commit of each producer ends its stream.
        let commits = producer.commits.saturating_sub(step.producers.len() as u64);
        let objects = (producer.files + commits).max(1) as f64;
        // Both estimates are too high, so take the lower: the totals include the short first and
        // last batch, and the PUTs include commits that lost a conflict.
        let a_second = (objects / seconds).min(loads.producers().puts);
        let [files, entries] =
            [producer.files, commits].map(|count| a_second * count as f64 / objects);
        let puts = producer
            .running_requests
            .rows
            .iter()
            .find(|row| row.purpose == Purpose::CommitPut);
        let entry_bytes = puts.map_or(0.0, |row| {
            row.bytes_sent as f64 / row.attempts.max(1) as f64
        });
        let entry_reads = |all: &Requests, steady: Load| {
            (all.attempts(Purpose::CommitGetHit) as f64 / producer.commits.max(1) as f64 * entries)
                .min(steady.gets)
        };
        Self {
            loads,
            entry_reads: [
                entry_reads(&producer.running_requests, loads.commits),
                entry_reads(&step.consumer.running_requests, loads.finding_commits),
            ],
            messages: producer.committed as f64 / seconds,
            files: Stored {
                bytes: producer.file_bytes as f64 / seconds,
                objects: files,
            },
            entries: Stored {
                bytes: entries * entry_bytes,
                objects: entries,
            },
        }
    }

    /// The measured traffic, scaled to the average rate if the average is lower.
    pub(super) fn billed(step: &StepReport, deployment: &Deployment) -> Self {
        let (ran, deployment) = (Self::measured(step), deployment.paced_like(step));
        match deployment.billed_rate(step.rate) {
            rate if rate == step.rate => ran,
            rate => ran.changed((&deployment, step.rate), (&deployment, rate)),
        }
    }

    /// What this traffic of a deployment at a rate becomes with another deployment or rate. The
    /// least traffic is calculated; what was sent beyond it, such as missed polls and lost races,
    /// changes in proportion.
    pub(super) fn changed(&self, before: (&Deployment, Rate), after: (&Deployment, Rate)) -> Self {
        let [old, new] =
            [before, after].map(|(deployment, rate)| deployment.least_traffic_at(rate, self));
        let ratio = |new: f64, old: f64| if old > 0.0 { new / old } else { 1.0 };
        let shifted_by = |of: fn(&Loads) -> Load, factor: f64| {
            let excess = of(&self.loads).combine(of(&old.loads), |own, least| own - least);
            of(&new.loads).combine(excess * factor, |least, excess| (least + excess).max(0.0))
        };
        let shifted = |of: fn(&Loads) -> Load| {
            // The LIST of a group commit races with nothing.
            let [old, new] =
                [&old, &new].map(|least| of(&least.loads).puts + of(&least.loads).gets);
            shifted_by(of, ratio(new, old))
        };
        // Consumers poll while no commit comes, too.
        let polls = ratio(
            new.loads.finding_commits.gets.max(after.0.idle_polls()),
            old.loads.finding_commits.gets.max(before.0.idle_polls()),
        );
        let stored = |of: fn(&Self) -> Stored| Stored {
            bytes: of(self).bytes * ratio(of(&new).bytes, of(&old).bytes),
            objects: of(self).objects * ratio(of(&new).objects, of(&old).objects),
        };
        let (files, of_bytes) = (
            stored(|traffic| traffic.files),
            ratio(new.files.bytes, old.files.bytes),
        );
        let data = |of: fn(&Loads) -> Load| Load {
            bytes_sent: of(&self.loads).bytes_sent * of_bytes,
            bytes_received: of(&self.loads).bytes_received * of_bytes,
            ..shifted(of)
        };
        Self {
            loads: Loads {
                uploads: data(|loads| loads.uploads),
                commits: shifted(|loads| loads.commits),
                downloads: data(|loads| loads.downloads),
                finding_commits: shifted_by(|loads| loads.finding_commits, polls),
                subscriptions: shifted(|loads| loads.subscriptions),
            },
            entry_reads: [0, 1].map(|role| {
                self.entry_reads[role] * ratio(new.entry_reads[role], old.entry_reads[role])
            }),
            messages: self.messages * ratio(new.messages, old.messages),
            files,
            entries: stored(|traffic| traffic.entries),
        }
    }

    /// The requests of all roles.
    pub(crate) fn load(&self) -> Load {
        self.loads.total()
    }

    /// The requests that write or read an object: KMS is called for each.
    pub(super) fn kms_loads(&self) -> Loads {
        let calls = |load: Load, gets: f64| Load {
            puts: load.puts,
            gets,
            ..Load::default()
        };
        Loads {
            commits: calls(self.loads.commits, self.entry_reads[0]),
            finding_commits: calls(self.loads.finding_commits, self.entry_reads[1]),
            ..self
                .loads
                .combine(self.loads, |load, _| calls(load, load.gets))
        }
    }
}

/// The loads of an older result, which doesn't record what its requests were for. The sums are
/// right, but the parts are not.
fn loads_by_role(step: &StepReport, seconds: f64) -> Loads {
    let load = |steady: Option<Load>, all| steady.unwrap_or_else(|| Load::per_second(all, seconds));
    let producers = step
        .producers
        .iter()
        .map(|process| &process.account.summary);
    let consumers = step
        .consumers
        .iter()
        .map(|process| &process.account.summary);
    let all: Load = consumers
        .map(|one| load(one.steady_load, &one.running_requests))
        .sum();
    let gets =
        (step.consumer.running_requests.attempts(Purpose::DataGet) as f64 / seconds).min(all.gets);
    Loads {
        commits: producers
            .map(|one| load(one.steady_load, &one.running_requests))
            .sum(),
        downloads: Load {
            gets,
            ..Load::default()
        },
        finding_commits: Load {
            gets: all.gets - gets,
            ..all
        },
        ..Loads::default()
    }
}
