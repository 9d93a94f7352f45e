//! Calculates the least and the most traffic of a workload. The same model is used for plans, for a
//! bill's minimum cost, and to predict a run's traffic at another rate.

use s3mq_queue::ConsumerBuilder;

use super::{EntryReads, Traffic};
use crate::base::units::Rate;
use crate::cost::{Deployment, Stored};
use crate::results::cost::Load;
use crate::results::cost::bill::Loads;
use crate::spec::workload::footer_bytes;

/// The most commit PUTs a second that a producer sends while it races with other producers, on
/// modelled S3 Standard. If it writes files faster, each commit carries several files.
const MAX_RACING_PUTS: f64 = 10.0;
/// The approximate size of a log entry that adds one data file, without column statistics. Half of
/// these bytes describe the file.
pub(crate) const ENTRY_BYTES: f64 = 800.0;

// The following figures were counted on the embedded store and SeaweedFS, with commits every 20 ms
// to 2 s.

/// The most misses of a consumer in each commit interval. A miss is a GET of a log entry that
/// doesn't exist yet.
pub(crate) const MISSES_PER_INTERVAL: f64 = 6.0;
/// The additional misses of a consumer for each commit that a full batch triggers before the
/// interval ends.
const MISSES_PER_EARLY_COMMIT: f64 = 2.0;
/// The GETs of a nonexistent log entry that a producer sends for each commit of another producer.
pub(crate) const PRODUCER_MISSES: f64 = 0.5;

impl Deployment {
    /// The minimum traffic for the given messages, data files and commits a second. It assumes that
    /// every poll finds a log entry, and that no commit loses a race.
    pub(crate) fn least_traffic(&self, messages: f64, files: Stored, commits: f64) -> Traffic {
        let entries = self.log_entries(files, commits);
        let entry_reads = EntryReads {
            // Each producer reads the entries that the other producers of its table commit.
            producers: commits * self.other_producers(),
            consumers: commits * self.followers(),
        };

        let loads = Loads {
            uploads: self.upload_load(messages, files, commits),
            commits: Load {
                puts: commits,
                gets: entry_reads.producers,
                // The producer that makes a group commit first lists the files of the others.
                lists: if self.has_group_commit(messages) {
                    commits
                } else {
                    0.0
                },
                bytes_sent: entries.bytes,
                ..Load::default()
            },
            downloads: self.download_load(files),
            finding_commits: Load {
                gets: entry_reads.consumers,
                ..Load::default()
            },
            subscriptions: self.subscription_load(messages),
        };
        Traffic {
            loads,
            entry_reads,
            messages,
            files,
            hedged_share: 0.0,
            entries,
        }
    }

    /// The log entries with which this many `commits` add `files`.
    pub(crate) fn log_entries(&self, files: Stored, commits: f64) -> Stored {
        let entry_bytes = (files.objects + commits) * ENTRY_BYTES / 2.0;
        Stored {
            bytes: entry_bytes + files.objects * self.statistics_bytes(),
            objects: commits,
        }
    }

    /// The requests with which producers upload `files`.
    fn upload_load(&self, messages: f64, files: Stored, commits: f64) -> Load {
        let mut load = Load {
            puts: files.objects,
            bytes_sent: files.bytes,
            ..Load::default()
        };
        // The producer that makes a group commit reads the footers of the other producers' files,
        // because it needs the statistics of their rows.
        if self.has_group_commit(messages) && self.rows.is_some() {
            load.gets = (files.objects - commits).max(0.0);
        }
        load
    }

    /// The requests with which consumers download `files`. A large file takes several range GETs.
    fn download_load(&self, files: Stored) -> Load {
        let bytes_per_file = (files.bytes / files.objects) as u64;
        let ranges_per_file = ConsumerBuilder::gets_for(bytes_per_file) as f64;
        let fetching_once = Load {
            gets: files.objects * ranges_per_file,
            bytes_received: files.bytes,
            ..Load::default()
        };
        fetching_once * self.fetches_per_file()
    }

    /// Calculates the upper bound of the traffic, by adding the worst case of missed polls and
    /// commit conflicts to the lower bound `least`.
    pub(crate) fn most_traffic(&self, least: Traffic) -> Traffic {
        let followers = self.all_followers();
        let intervals = self.commit_seconds.recip();
        // Full batches are committed before their interval ends, and consumers poll for each of
        // these early commits too.
        let early_commits = (least.files.objects / f64::from(self.producers) - intervals).max(0.0);
        let misses_each = MISSES_PER_INTERVAL * intervals + MISSES_PER_EARLY_COMMIT * early_commits;
        let misses = misses_each * followers;

        let mut most = least;
        most.loads.commits.puts += self.lost_commits(&least);
        most.loads.commits.gets *= 1.0 + PRODUCER_MISSES;
        most.loads.finding_commits.gets += misses.max(self.idle_polls());
        most.loads.finding_commits.lists +=
            followers / ConsumerBuilder::IDLE_LIST_INTERVAL.as_secs_f64();
        most
    }

    /// The commit PUTs a second that may fail because another producer took the version first.
    /// Producers avoid conflicts by extending an interval by up to a tenth, but their batches can
    /// still fill up at the same moment. Each producer then loses once to every producer ahead of
    /// it.
    fn lost_commits(&self, least: &Traffic) -> f64 {
        let producers = f64::from(self.producers);
        let largest_batch = 1.1 * least.messages * self.commit_seconds / producers;
        let gets_full = largest_batch > self.messages_per_full_file;
        if !gets_full || self.has_group_commit(least.messages) {
            return 0.0;
        }

        let commits = least.entries.objects;
        let lost = commits * self.other_producers() / 2.0;
        let spare_puts = MAX_RACING_PUTS * producers - commits;
        lost.min(spare_puts).max(0.0)
    }

    /// The minimum traffic at `rate`. The stored size of a message is inferred from `sample`.
    pub(crate) fn least_traffic_at(&self, rate: Rate, sample: &Traffic) -> Traffic {
        let footer_bytes = footer_bytes(self.rows.as_ref()) as f64;
        let payload_bytes = (sample.files.bytes - sample.files.objects * footer_bytes).max(0.0);
        let bytes_per_message = payload_bytes / sample.messages.max(1e-9);

        let writes = self.writes_per_second(rate);
        let files = Stored {
            bytes: writes.files * footer_bytes + rate.per_second() * bytes_per_message,
            objects: writes.files,
        };
        self.least_traffic(rate.per_second(), files, writes.commits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn producers_with_full_batches_may_lose_commits() {
        for (flags, rate, lost) in [
            ("--producers 3", "200000", 9.0),
            ("--producers 3", "10000", 0.0),
            ("--producers 3", "50000", 6.0),
            ("", "50000", 0.0),
        ] {
            let deployment = Deployment::of_flags(&format!(
                "--message-size 1000 --autocommit-duration-ms 500 {flags}"
            ));
            let least = deployment.least_traffic_at(rate.parse().unwrap(), &Traffic::default());
            assert_eq!(deployment.lost_commits(&least), lost, "{rate}/s {flags}");
        }
    }
}
