//! Holds the commits of a run against those that the priced store would take.

use super::monthly::counted_usd;
use crate::base::units::Rate;
use crate::cost::workload::writes::Writes;
use crate::cost::{Deployment, Stored, Traffic};
use crate::results::result::{FewerCommits, Outcome, StepReport};
use crate::spec::GroupCommit;
use crate::spec::info::PricedFit;
use crate::spec::workload::Arrival;

/// A run may lack this share of its commits. Producers extend an interval by up to a tenth to
/// avoid conflicts.
pub(crate) const COMMIT_TOLERANCE: f64 = 0.1;
/// Missing commits are ignored if they would raise the bill by less than this share.
const BILL_TOLERANCE: f64 = 0.03;

impl Deployment {
    /// Returns the bill with all commits, if a sustained run made clearly too few. With a
    /// `priced_fit` that is shorter than the run's interval, all commits are those of that fit.
    pub(crate) fn fewer_commits(
        &self,
        step: &StepReport,
        priced_fit: Option<PricedFit>,
    ) -> Option<FewerCommits> {
        let is_sustained = step.verdict.outcome == Outcome::Sustained;
        if self.has_auto_interval || step.bill.is_none() || !is_sustained {
            return None;
        }
        let priced_fit =
            priced_fit.filter(|fit| (fit.interval_ms as f64 / 1e3) < self.commit_seconds);
        let priced = priced_fit.map_or_else(|| self.clone(), |fit| self.with_fit(fit));
        let seconds = step.producer.sending_seconds;
        let expected = priced.expected_writes(step);
        let falls_short =
            (step.producer.commits as f64) < (1.0 - COMMIT_TOLERANCE) * expected.commits;
        if !falls_short && priced_fit.is_none() {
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
        let overhead_usd = counted_usd(step) - self.least_usd(step.rate, &traffic, billed);
        let usd_per_month = priced.least_usd(step.rate, &traffic, all) + overhead_usd.max(0.0);
        let matters = usd_per_month > (1.0 + BILL_TOLERANCE) * counted_usd(step);
        matters.then_some(FewerCommits {
            measured_per_second: traffic.entries.objects,
            expected_per_second: all.commits,
            usd_per_month,
            priced_fit,
        })
    }

    fn with_fit(&self, fit: PricedFit) -> Self {
        let mut fitted = self.clone();
        fitted.commit_seconds = fit.interval_ms as f64 / 1e3;
        if fit.group_commit.is_some() {
            fitted.group_commit = GroupCommit::of_option(fit.group_commit);
        }
        fitted
    }

    /// The fewest files and commits that the run's messages would take on the priced store.
    fn expected_writes(&self, step: &StepReport) -> Writes {
        let seconds = step.producer.sending_seconds;
        let per_second = step.rate.per_second();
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
                let own_files = self.fewest_busy_intervals(step, messages);
                files += own_files;
                most_files = most_files.max(own_files);
            }
            // A payload file may be sorted by key. Then only one table is busy at a time, and on
            // that table only one producer.
            if !self.takes_turns() && self.records.is_some() {
                most_files /= f64::from(self.tables);
                files = most_files;
            }

            let asked = if self.has_group_commit(per_second) {
                most_files
            } else {
                files
            };
            if asked > 0.0 {
                let commits = asked.min(self.max_table_commits(per_second) * seconds);
                writes.commits += commits;
                writes.files += files * commits / asked;
            }
        }
        writes
    }

    /// In how many commit intervals a producer gets some of its `messages`. If they come at random,
    /// the result is three standard deviations below the mean.
    fn fewest_busy_intervals(&self, step: &StepReport, messages: f64) -> f64 {
        if messages == 0.0 {
            return 0.0;
        }
        let all_messages = step.producer.committed as f64;
        let intervals = step.producer.sending_seconds / self.batch_seconds();
        let chance = self
            .busy_chance(all_messages / intervals, messages / all_messages)
            .min(1.0);
        let mean = intervals * chance;
        if self.takes_turns() && self.arrival != Arrival::Poisson {
            return mean;
        }
        (mean - 3.0 * (mean * (1.0 - chance)).sqrt()).max(0.0)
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
