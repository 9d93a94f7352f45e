//! Holds the commits of a run or a plan against those that the priced store would take.

use super::deployment::Writes;
use super::{Deployment, Stored, Traffic};
use crate::model::result::{FewerCommits, Outcome, RunInfo, StepReport};
use crate::model::store::StoreKind;
use crate::model::units::Rate;
use crate::model::workload::Arrival;

/// A run may lack this share of its commits. Producers extend an interval by up to a tenth to
/// avoid conflicts.
pub(in crate::analysis) const COMMIT_TOLERANCE: f64 = 0.1;
/// Missing commits are ignored if they would raise the bill by less than this share.
const BILL_TOLERANCE: f64 = 0.03;

/// The commits a second that one table takes on the priced store, as measured on the models of S3.
/// Other stores are assumed to be like S3 Standard.
pub(super) fn max_table_commits(info: &RunInfo) -> f64 {
    let is_express = info.priced_store == Some(StoreKind::Express);
    let commits = if is_express { 85.0 } else { 21.0 };
    // A group commit lists the files of the others first.
    if info.run.has_group_commit {
        commits / 2.0
    } else {
        commits
    }
}

/// The settings of a plan ask a table for more commits than it takes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(in crate::analysis) struct CrowdedTable {
    pub(in crate::analysis) asked_per_second: f64,
    pub(in crate::analysis) max_per_second: f64,
}

impl Deployment {
    pub(in crate::analysis) fn crowded_table(&self, rate: Rate) -> Option<CrowdedTable> {
        let asked_per_second = self.writes_per_second(rate).commits / f64::from(self.tables);
        let max_per_second = self.max_table_commits;
        (asked_per_second.round() > max_per_second).then_some(CrowdedTable {
            asked_per_second,
            max_per_second,
        })
    }

    /// Returns the bill with all commits, if a sustained run made clearly too few.
    pub(in crate::analysis) fn fewer_commits(&self, step: &StepReport) -> Option<FewerCommits> {
        let is_sustained = step.verdict.outcome == Outcome::Sustained;
        if self.has_auto_interval || step.bill.is_none() || !is_sustained {
            return None;
        }
        let seconds = step.producer.sending_seconds;
        let expected = self.expected_writes(step);
        let falls_short =
            (step.producer.commits as f64) < (1.0 - COMMIT_TOLERANCE) * expected.commits;
        if !falls_short {
            return None;
        }

        let traffic = Traffic::measured(step);
        let all = Writes {
            files: traffic.files.objects.max(expected.files / seconds),
            commits: expected.commits / seconds,
        };
        // The bill counts the requests of the steady state, which an early stall doesn't touch.
        let uploads = traffic.loads.uploads.puts;
        let billed = Writes {
            files: uploads,
            commits: uploads * traffic.entries.objects / traffic.files.objects,
        };
        // Missed polls and conflicts come on top of the least bill.
        let overhead_usd = step.total_usd() - self.least_usd(step.rate, &traffic, billed);
        let usd_per_month = self.least_usd(step.rate, &traffic, all) + overhead_usd.max(0.0);
        let matters = usd_per_month > (1.0 + BILL_TOLERANCE) * step.total_usd();
        matters.then_some(FewerCommits {
            measured_per_second: traffic.entries.objects,
            expected_per_second: all.commits,
            usd_per_month,
        })
    }

    /// The fewest files and commits that the run's messages would take on the priced store.
    fn expected_writes(&self, step: &StepReport) -> Writes {
        let seconds = step.producer.sending_seconds;
        let mut writes = Writes {
            files: 0.0,
            commits: 0.0,
        };
        for table in 1..=self.tables {
            let mut files = 0.0;
            let mut most_files: f64 = 0.0;
            for producer in step
                .producers
                .iter()
                .filter(|producer| producer.table == table)
            {
                let messages = producer.account.summary.committed as f64;
                let own_files = self.fewest_busy_intervals(messages, seconds);
                files += own_files;
                most_files = most_files.max(own_files);
            }
            // A payload file may be sorted by key. Then only one table is busy at a time, and on
            // that table only one producer.
            if !self.takes_turns && self.records.is_some() {
                most_files /= f64::from(self.tables);
                files = most_files;
            }

            let asked = if self.has_group_commit {
                most_files
            } else {
                files
            };
            if asked > 0.0 {
                let commits = asked.min(self.max_table_commits * seconds);
                writes.commits += commits;
                writes.files += files * commits / asked;
            }
        }
        writes
    }

    /// In how many commit intervals a producer gets some of its `messages`. If they come at random,
    /// the result is three standard deviations below the mean.
    fn fewest_busy_intervals(&self, messages: f64, seconds: f64) -> f64 {
        let mut intervals = seconds / self.commit_seconds;
        if self.arrival == Arrival::Burst {
            // There is one burst a second.
            intervals = intervals.min(seconds);
        }
        if self.takes_turns && self.arrival != Arrival::Poisson {
            return intervals.min(messages);
        }
        let idle_share = (-messages / intervals).exp();
        let mean = intervals * (1.0 - idle_share);
        (mean - 3.0 * (mean * idle_share).sqrt()).max(0.0)
    }

    /// The least monthly bill for the messages of `traffic`, with these `writes` a second.
    fn least_usd(&self, rate: Rate, traffic: &Traffic, writes: Writes) -> f64 {
        let files = Stored {
            bytes: traffic.files.bytes,
            objects: writes.files,
        };
        let least = self.least_traffic(traffic.messages, files, writes.commits);
        let billed = least.projected(self.at(rate), self.at(self.billed_rate(rate)));
        self.charges(&billed).total()
    }
}
