//! Predicts how traffic changes at another rate, or with another deployment. docs/cost.md has the
//! method.

use super::calculated::PRODUCER_MISSES;
use super::{EntryReads, Traffic};
use crate::base::units::Rate;
use crate::cost::{Deployment, Stored};
use crate::results::cost::Load;
use crate::results::cost::bill::Loads;
use crate::results::result::StepReport;

/// A deployment together with the message rate at which it runs.
#[derive(Clone, Copy)]
pub(crate) struct Scenario<'a> {
    deployment: &'a Deployment,
    rate: Rate,
    /// How many times larger the data files are than those of the traffic that is scaled.
    file_factor: f64,
}

impl Scenario<'_> {
    fn has_group_commit(self) -> bool {
        self.deployment.has_group_commit(self.rate.per_second())
    }

    /// The minimum traffic, with messages like those of `sample`.
    fn least_traffic(self, sample: &Traffic) -> Traffic {
        let sample = sample.with_larger_files(self.file_factor);
        self.deployment.least_traffic_at(self.rate, &sample)
    }
}

impl Deployment {
    pub(crate) fn at(&self, rate: Rate) -> Scenario<'_> {
        Scenario {
            deployment: self,
            rate,
            file_factor: 1.0,
        }
    }
}

impl Traffic {
    /// The traffic that the bill is based on: the measured traffic, scaled down to the average rate
    /// if that is below the step's rate, and scaled to the whole payload file.
    pub(crate) fn billed(step: &StepReport, deployment: &Deployment) -> Self {
        let mut measured = Self::measured(step);
        let file_factor = step.whole_file_factor.unwrap_or(1.0);

        // A bench's log entries carry the times of its messages, which can make them ten times as
        // large as those of production. So their size is calculated, as in a plan.
        measured.entries = deployment.log_entries(measured.files, measured.entries.objects);

        let billed_rate = deployment.billed_rate(step.rate);
        if billed_rate == step.rate && file_factor == 1.0 {
            return measured;
        }

        let deployment = deployment.paced_like(step);
        let mut as_run = deployment.clone();
        if file_factor != 1.0 {
            let fitting = as_run.messages_per_full_file / as_run.messages.size_factor_in(step);
            as_run.messages_per_full_file = fitting.max(1.0);
        }
        let billed = Scenario {
            file_factor,
            ..deployment.at(billed_rate)
        };
        measured.projected(as_run.at(step.rate), billed)
    }

    /// The same requests, with data files that are `factor` times as large.
    pub(in crate::cost) fn with_larger_files(mut self, factor: f64) -> Self {
        self.files.bytes *= factor;
        self.loads.uploads.bytes_sent *= factor;
        self.loads.downloads.bytes_received *= factor;
        self
    }

    /// Scales this traffic from the scenario `before`, in which it occurred, to the scenario
    /// `after`.
    ///
    /// The model calculates the minimum traffic of both scenarios. Requests beyond the minimum,
    /// such as missed polls and lost commit races, are scaled by the same factor as the minimum.
    pub(crate) fn projected(&self, before: Scenario, after: Scenario) -> Self {
        let old = before.least_traffic(self);
        let new = after.least_traffic(self);

        // Consumers poll even without commits, so their GETs never drop below the idle polling
        // rate.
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
        let mut commits = projection.load(|loads| loads.commits);
        // A group's members hardly miss an entry, so their traffic doesn't show how often they would
        // on their own.
        if before.has_group_commit() && !after.has_group_commit() {
            commits.gets += PRODUCER_MISSES * new.entry_reads.producers;
        }
        let loads = Loads {
            uploads: projection.data_load(|loads| loads.uploads, byte_growth),
            commits,
            downloads: projection.data_load(|loads| loads.downloads, byte_growth),
            finding_commits: projection
                .load_with_excess(|loads| loads.finding_commits, poll_growth),
            subscriptions: projection.load(|loads| loads.subscriptions),
        };
        Self {
            loads,
            entry_reads: self.entry_reads.scaled(old.entry_reads, new.entry_reads),
            messages: self.messages * growth(old.messages, new.messages),
            files: self.files.scaled(old.files, new.files),
            hedged_share: self.hedged_share,
            entries: self.entries.scaled(old.entries, new.entries),
        }
    }
}

impl EntryReads {
    /// Multiplies each field by that field's ratio `new / old`.
    fn scaled(self, old: Self, new: Self) -> Self {
        Self {
            producers: self.producers * growth(old.producers, new.producers),
            consumers: self.consumers * growth(old.consumers, new.consumers),
        }
    }
}

impl Stored {
    /// Multiplies each field by that field's ratio `new / old`.
    fn scaled(self, old: Self, new: Self) -> Self {
        Self {
            bytes: self.bytes * growth(old.bytes, new.bytes),
            objects: self.objects * growth(old.objects, new.objects),
        }
    }
}

/// Predicts a new scenario's requests from the actual requests of an old scenario, and from the
/// modelled minimum of both.
struct Projection {
    /// The requests that were actually sent in the old scenario.
    sent: Loads,
    old_least: Loads,
    new_least: Loads,
}

/// Selects one field of [`Loads`].
type LoadSelector = fn(&Loads) -> Load;

impl Projection {
    /// Predicts the load of one kind of request, such as commits. Requests beyond the modelled
    /// minimum are scaled in proportion to the minimum PUTs and GETs. LISTs don't affect the scale,
    /// because the LIST of a group commit can't lose a race.
    fn load(&self, select: LoadSelector) -> Load {
        let old = select(&self.old_least);
        let new = select(&self.new_least);
        self.load_with_excess(select, growth(old.puts + old.gets, new.puts + new.gets))
    }

    /// Like [`Self::load`], but for uploads or downloads of data files, whose bytes are multiplied
    /// by `byte_growth`.
    fn data_load(&self, select: LoadSelector, byte_growth: f64) -> Load {
        let sent = select(&self.sent);
        Load {
            bytes_sent: sent.bytes_sent * byte_growth,
            bytes_received: sent.bytes_received * byte_growth,
            ..self.load(select)
        }
    }

    /// Predicts the load of one kind of request. The old scenario sent more than its modelled
    /// minimum, because of missed polls or conflicts. That excess is multiplied by `excess_growth`,
    /// and added to the new scenario's minimum.
    fn load_with_excess(&self, select: LoadSelector, excess_growth: f64) -> Load {
        let excess = select(&self.sent).minus(select(&self.old_least));
        let load = select(&self.new_least) + excess * excess_growth;
        load.at_least_zero()
    }
}

/// The factor that turns `old` into `new`; 1 if `old` is zero.
fn growth(old: f64, new: f64) -> f64 {
    if old > 0.0 { new / old } else { 1.0 }
}
