//! The settings that a bill depends on, and the traffic that follows from them. This one model
//! gives a plan, a bill's minimum cost, and a run's traffic at another rate.
//!
//! A producer writes a file in each commit interval in which it has a message, and more if files
//! get full. So between one message an interval and full files, a lower rate saves bytes and no
//! request.

use s3mq_queue::command::{RANGE_BYTES, ranges_of};
use std::time::Duration;

use super::Stored;
use super::traffic::Traffic;
use crate::model::bill::Loads;
use crate::model::config::{CommitInterval, PollPolicy, compresses_too_well};
use crate::model::cost::{Load, Prices};
use crate::model::result::{RunInfo, StepReport};
use crate::model::store::StoreKind;
use crate::model::units::{Rate, Seconds, grouped};
use crate::model::workload::{Arrival, MAX_BATCH_BYTES, MAX_BATCH_MESSAGES, PartitionBy, RowsInfo};
use s3mq_queue::command::{ConsumerSettings, SubscriptionSettings};
use s3mq_queue::{DataCompression, IDLE_LIST_INTERVAL, SubscriptionType};

/// Full files share their commits beyond this many a second, as measured at 200 MB/s on modelled S3
/// Standard.
const COMMITS_OF_FULL_FILES: f64 = 18.0;
/// The approximate bytes of a data file besides its messages, unless the messages are rows.
const FOOTER_BYTES: f64 = 305.0;
/// About the size of a log entry with one data file, of which half is for that file. Statistics of
/// rows add to that.
pub(super) const ENTRY_BYTES: f64 = 800.0;
/// The steady state is calculated over a day, so that a last, shortened commit interval doesn't
/// matter.
const DAY_SECONDS: f64 = 86_400.0;
/// With this many random arrivals per interval on average, less than 1 % of a producer's intervals
/// are empty.
const STEADY_MESSAGES: f64 = 5.0;

// The following figures were counted on the embedded store and SeaweedFS, with commits every 20 ms
// to 2 s.

/// The most misses of a consumer in each commit interval. A miss is a GET of a log entry that
/// doesn't exist yet.
pub(super) const MISSES_AN_INTERVAL: f64 = 6.0;
/// A consumer's misses for each further commit within an interval.
const MISSES_AN_EARLY_COMMIT: f64 = 2.0;
/// A producer's misses for each log entry of another producer.
pub(super) const PRODUCER_MISSES: f64 = 0.5;

/// Producers, consumers and tables with their options, on a store with its prices.
#[derive(Clone, Debug)]
pub(crate) struct Deployment {
    pub(super) arrival: Arrival,
    /// Whether the producers get the messages in turn. Otherwise each has its own keys.
    pub(super) takes_turns: bool,
    pub(super) messages_a_full_file: f64,
    pub(super) rows: Option<RowsInfo>,
    /// How many records the payload file has.
    pub(super) records: Option<usize>,
    /// The number of producers on all tables together.
    pub(super) producers: u16,
    pub(super) tables: u16,
    pub(super) is_group: bool,
    pub(super) commit_seconds: f64,
    /// Whether the store sets the pace of commits.
    pub(super) is_auto: bool,
    /// How often each message is delivered.
    pub(super) groups: u16,
    /// A subscription's settings, and its number of consumers on each table. All subscriptions are
    /// alike.
    pub(super) subscription: Option<(SubscriptionSettings, u16)>,
    pub(super) idle_pause: Duration,
    pub(super) polls_at_fixed_times: bool,
    pub(super) checkpoint_interval: u64,
    pub(super) retention: Option<Seconds>,
    pub(super) average_rate: Option<Rate>,
    pub(super) prices: Prices,
    pub(super) kms_per_million: Option<f64>,
    /// Whether the store is S3 Standard or its model, at its own prices.
    pub(super) is_on_s3_standard: bool,
    /// The share of the data files' bytes that zstd would leave; `None` if it is unknown, or the
    /// files are compressed.
    pub(super) zstd_share: Option<f64>,
}

impl Deployment {
    pub(crate) fn new(info: &RunInfo) -> Self {
        let (run, messages) = (
            &info.run,
            (MAX_BATCH_BYTES as f64 / info.mean_bytes_in_batch()).floor(),
        );
        let subscribed = run.subscription.settings(ConsumerSettings::default());
        Self {
            arrival: run.arrival.arrival,
            takes_turns: run.keys.partition_by == PartitionBy::RoundRobin,
            messages_a_full_file: messages.clamp(1.0, MAX_BATCH_MESSAGES as f64),
            rows: info.rows.clone(),
            records: info.payload_file.as_ref().map(|file| file.records),
            producers: run.processes.producers,
            tables: run.processes.tables,
            is_group: run.group_commit.is_on(),
            commit_seconds: run.commit.interval().as_secs_f64(),
            is_auto: run.commit.autocommit_duration_ms == CommitInterval::Auto,
            groups: run.consumer_groups(),
            subscription: subscribed
                .map(|subscribed| (subscribed.options, run.processes.consumers)),
            idle_pause: info.idle_pause(),
            polls_at_fixed_times: info.poll.poll == PollPolicy::Fixed,
            checkpoint_interval: run.checkpoint.checkpoint_interval,
            retention: run.retention.retention,
            average_rate: info.average_rate,
            prices: info.prices.clone(),
            kms_per_million: info.kms_per_million,
            is_on_s3_standard: info.priced_store == Some(StoreKind::Aws)
                && (info.store_traits.kind == StoreKind::Aws
                    || info
                        .store_model
                        .as_ref()
                        .is_some_and(|model| model.name == "s3-standard")),
            zstd_share: info
                .zstd_share
                .filter(|_| info.message.data_compression == DataCompression::None),
        }
    }

    /// This deployment with the commit interval that a run measured, if the interval is `auto`.
    pub(super) fn paced_like(&self, step: &StepReport) -> Self {
        let measured = step.producer.sending_seconds.max(1e-3) * f64::from(self.producers)
            / step.producer.files.max(1) as f64;
        Self {
            commit_seconds: if self.is_auto {
                measured
            } else {
                self.commit_seconds
            },
            ..self.clone()
        }
    }

    /// The rate for which storage and cost are calculated. An average can't exceed the peak, so it
    /// is capped at `rate`.
    pub(super) fn billed_rate(&self, rate: Rate) -> Rate {
        self.average_rate.map_or(rate, |average| average.min(rate))
    }

    /// What the statistics of a data file add to its log entry, and to each checkpoint.
    pub(super) fn statistics_bytes(&self) -> f64 {
        self.rows
            .as_ref()
            .map_or(0.0, |rows| rows.statistics_bytes as f64)
    }

    /// How many other producers each producer shares its table with.
    pub(super) fn other_producers(&self) -> f64 {
        f64::from(self.producers / self.tables - 1)
    }

    /// Whether several producers share a table, and each has a file in nearly every interval also
    /// at the average rate. Otherwise a producer often waits in vain for another one to commit its
    /// file.
    pub(crate) fn suits_group_commit(&self, rate: Rate) -> bool {
        let messages =
            self.billed_rate(rate).per_second() * self.commit_seconds / f64::from(self.producers);
        let has_gaps = self.arrival == Arrival::Burst && self.commit_seconds < 1.0;
        self.producers > self.tables && messages >= STEADY_MESSAGES && !has_gaps
    }

    /// The consumers that follow the log of a table. Standbys don't.
    pub(super) fn followers(&self) -> f64 {
        let members = self
            .subscription
            .as_ref()
            .filter(|(options, _)| options.subscription_type.has_members());
        f64::from(self.groups) * members.map_or(1.0, |&(_, members)| members.into())
    }

    /// The consumers that follow a log, on all tables together.
    pub(super) fn all_followers(&self) -> f64 {
        self.followers() * f64::from(self.tables)
    }

    /// How often each data file is fetched. To find its keys, each member of a `key_shared`
    /// subscription fetches all.
    fn fetches(&self) -> f64 {
        match &self.subscription {
            Some((options, _)) if options.subscription_type == SubscriptionType::KeyShared => {
                self.followers()
            }
            _ => self.groups.into(),
        }
    }

    /// The GETs a second of all consumers while no commit comes.
    pub(super) fn idle_polls(&self) -> f64 {
        self.all_followers() / self.idle_pause.as_secs_f64()
    }

    /// The requests a second for the state of all subscriptions.
    pub(super) fn subscriptions(&self) -> Load {
        let Some((options, members)) = &self.subscription else {
            return Load::default();
        };
        let [puts, gets, lists] = options.requests_a_second(*members);
        Load {
            puts,
            gets,
            lists,
            ..Load::default()
        } * (f64::from(self.groups) * f64::from(self.tables))
    }

    /// The numbers of data files and commits if all producers together send `messages` in
    /// `seconds`, and the store keeps up.
    pub(super) fn files_and_commits(&self, messages: f64, seconds: f64) -> [f64; 2] {
        let (producers, tables) = (f64::from(self.producers), f64::from(self.tables));
        let intervals = (seconds / self.commit_seconds - 1e-9).ceil();
        // The number of commit intervals in which one of so many equal shares has a message.
        let busy = |shares: f64| match self.arrival {
            Arrival::Uniform => intervals.min(messages / shares),
            Arrival::Poisson if self.takes_turns => {
                intervals * mean_up_to(messages / intervals, shares) / shares
            }
            Arrival::Poisson => intervals * mean_up_to(messages / shares / intervals, 1.0),
            Arrival::Burst => intervals.min(messages / shares).min(seconds.ceil()),
        };
        let an_interval = messages / producers / busy(producers);
        let files =
            busy(producers) * (an_interval / self.messages_a_full_file).ceil().max(1.0) * producers;
        let commits =
            files.min((busy(producers) * producers).max(COMMITS_OF_FULL_FILES * tables * seconds));
        [
            files,
            if self.is_group {
                busy(tables) * tables
            } else {
                commits
            },
        ]
    }

    /// The numbers of data files and commits in a second of the steady state.
    pub(super) fn steady_files_and_commits(&self, rate: Rate) -> [f64; 2] {
        self.files_and_commits(rate.per_second() * DAY_SECONDS, DAY_SECONDS)
            .map(|count| count / DAY_SECONDS)
    }

    /// How full the data files are at `rate` with a commit interval of `seconds`, from 0 to 1.
    pub(super) fn file_fill(&self, rate: Rate, seconds: f64) -> f64 {
        let messages = rate.per_second() * seconds / f64::from(self.producers);
        (messages / self.messages_a_full_file).min(1.0)
    }

    /// A warning if a data file may repeat a row at `rate`. Parquet's dictionaries then make the
    /// file unrealistically small.
    pub(crate) fn repeated_rows(&self, rate: Rate) -> Option<String> {
        let records = self.rows.as_ref().and(self.records)?;
        let rows_a_file =
            (rate.per_second() / self.steady_files_and_commits(rate)[0]).round() as u64;
        // Producers take turns, so each may get only its share of the records.
        let needed = rows_a_file * u64::from(self.producers);
        (rows_a_file > 1 && (records as u64) < needed).then(|| {
            let advice = format!("at least {} different records", grouped(needed));
            compresses_too_well(
                &format!("--payload-file repeats after record {records}"),
                "--schema",
                &advice,
            )
        })
    }

    /// The least traffic for so many messages, data files and commits a second: no poll misses, and
    /// no commit loses a race.
    pub(super) fn least_traffic(&self, messages: f64, files: Stored, commits: f64) -> Traffic {
        let bytes =
            (files.objects + commits) * ENTRY_BYTES / 2.0 + files.objects * self.statistics_bytes();
        let entries = Stored {
            bytes,
            objects: commits,
        };
        // The producer that commits for all reads the statistics of the others' rows from their
        // files.
        let reads_footers = self.is_group && self.rows.is_some();
        let footer_reads = if reads_footers {
            (files.objects - commits).max(0.0)
        } else {
            0.0
        };
        let ranges = ranges_of((files.bytes / files.objects) as u64, RANGE_BYTES) as f64;
        let none = Load::default();
        // Each producer reads the entries that the others of its table commit.
        let entry_reads = [commits * self.other_producers(), commits * self.followers()];
        let loads = Loads {
            uploads: Load {
                puts: files.objects,
                gets: footer_reads,
                bytes_sent: files.bytes,
                ..none
            },
            commits: Load {
                puts: commits,
                gets: entry_reads[0],
                // The producer that commits for all lists their files before each commit.
                lists: if self.is_group { commits } else { 0.0 },
                bytes_sent: entries.bytes,
                ..none
            },
            downloads: Load {
                gets: files.objects * ranges,
                bytes_received: files.bytes,
                ..none
            } * self.fetches(),
            finding_commits: Load {
                gets: entry_reads[1],
                ..none
            },
            subscriptions: self.subscriptions(),
        };
        Traffic {
            loads,
            entry_reads,
            messages,
            files,
            entries,
        }
    }

    /// The `least` traffic, and the most polls that may miss.
    pub(super) fn most_traffic(&self, least: Traffic) -> Traffic {
        let (intervals, followers) = (self.commit_seconds.recip(), self.all_followers());
        // Full batches are committed before their interval ends, and consumers wait for each of
        // those too.
        let early = (least.files.objects / f64::from(self.producers) - intervals).max(0.0);
        let misses = (MISSES_AN_INTERVAL * intervals + MISSES_AN_EARLY_COMMIT * early) * followers;
        let mut most = least;
        most.loads.commits.puts += self.lost_commits(&least);
        most.loads.commits.gets *= 1.0 + PRODUCER_MISSES;
        most.loads.finding_commits.gets += misses.max(self.idle_polls());
        most.loads.finding_commits.lists += followers / IDLE_LIST_INTERVAL.as_secs_f64();
        most
    }

    /// The commit PUTs a second that may lose their version. Producers avoid each other by ending
    /// an interval up to a tenth later, but their batches can get full at the same moment. Each
    /// producer then loses to all that came before it.
    fn lost_commits(&self, least: &Traffic) -> f64 {
        /// What a racing producer sends in a second on modelled S3 Standard. Further files share
        /// its commits.
        const MAX_PUTS: f64 = 10.0;
        let (producers, commits) = (f64::from(self.producers), least.entries.objects);
        let gets_full =
            1.1 * least.messages * self.commit_seconds / producers > self.messages_a_full_file;
        let lost = (commits * self.other_producers() / 2.0)
            .min(MAX_PUTS * producers - commits)
            .max(0.0);
        if gets_full && !self.is_group {
            lost
        } else {
            0.0
        }
    }

    /// The least traffic at `rate`, with messages that take as much room in a data file as those of
    /// `sample`.
    pub(super) fn least_traffic_at(&self, rate: Rate, sample: &Traffic) -> Traffic {
        let footer_bytes = self
            .rows
            .as_ref()
            .map_or(FOOTER_BYTES, |rows| rows.footer_bytes as f64);
        let message_bytes = (sample.files.bytes - sample.files.objects * footer_bytes).max(0.0)
            / sample.messages.max(1e-9);
        let [objects, commits] = self.steady_files_and_commits(rate);
        let files = Stored {
            bytes: objects * footer_bytes + rate.per_second() * message_bytes,
            objects,
        };
        self.least_traffic(rate.per_second(), files, commits)
    }
}

/// The mean of a Poisson variable of mean `mean` that is cut off at `most`.
fn mean_up_to(mean: f64, most: f64) -> f64 {
    let (mut exactly, mut more, mut sum) = ((-mean).exp(), 1.0, 0.0);
    for count in 1..=most as u32 {
        more -= exactly;
        sum += more;
        exactly *= mean / f64::from(count);
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::fixtures::nothing_measured;
    use crate::model::tests::{info_of, rows_of};

    impl Default for Deployment {
        fn default() -> Self {
            Self::new(&info_of(""))
        }
    }

    #[test]
    fn producers_that_take_turns_have_fewer_empty_intervals_than_independent_ones() {
        let flags =
            "--producers 3 --group-commit=false --autocommit-duration-ms 500 --arrival poisson";
        for (shared_by, expected) in [("", 3.888), ("--keys 100 --partition-by key", 3.166)] {
            let deployment = Deployment::new(&info_of(&format!("{flags} {shared_by}")));
            let [files, _] = deployment.steady_files_and_commits("4.5".parse().unwrap());
            assert!((files - expected).abs() < 0.005, "{files}");
        }
    }

    #[test]
    fn rows_repeat_if_a_data_file_spans_more_of_them_than_there_are() {
        for (rate, flags, needed) in [
            ("5000", "", None),
            ("10000", "", Some("10,000")),
            ("10000", "--producers 4", Some("10,000")),
            ("10000", "--autocommit-duration-ms 100", None),
            ("2097152", "", Some("524,288")),
        ] {
            let info = RunInfo {
                rows: Some(rows_of("id", false)),
                ..info_of(flags)
            };
            let rows = Deployment {
                records: Some(5_000),
                ..Deployment::new(&info)
            };
            let warning = rows.repeated_rows(rate.parse().unwrap());
            let advice = warning
                .as_deref()
                .and_then(|warning| warning.split_once("at least ")?.1.split(' ').next());
            assert_eq!(advice, needed, "{rate}, {flags}");
            assert_eq!(
                Deployment { rows: None, ..rows }.repeated_rows(rate.parse().unwrap()),
                None
            );
        }
    }

    #[test]
    fn files_and_commits_shrink_only_if_intervals_get_empty_or_files_were_full() {
        let mut step = StepReport {
            rate: "6000".parse().unwrap(),
            ..nothing_measured()
        };
        (step.producer.files, step.producer.sending_seconds) = (1_000, 10.0);
        for (average, flags, expected) in [
            ("1500", "", [1.0, 1.0]),
            ("0.25", "", [0.25, 0.25]),
            ("1", "--arrival poisson", [0.632, 0.632]),
            ("2", "--producers 4 --group-commit", [0.5, 1.0]),
            ("1500", "--message-size 4KiB", [0.333, 0.333]),
            ("1500", "--autocommit-duration-ms auto", [1.0, 1.0]),
            ("20", "--autocommit-duration-ms auto", [0.2, 0.2]),
        ] {
            let deployment = Deployment::new(&info_of(flags)).paced_like(&step);
            let [lower, ran] = [average.parse().unwrap(), step.rate]
                .map(|rate| deployment.steady_files_and_commits(rate));
            let shares = [0, 1].map(|count| (lower[count] / ran[count] * 1e3).round() / 1e3);
            assert_eq!(shares, expected, "{average}, {flags}");
        }
    }

    #[test]
    fn producers_with_full_batches_may_lose_commits() {
        for (flags, rate, lost) in [
            ("--producers 3", "200000", 12.0),
            ("--producers 3", "10000", 0.0),
            ("--producers 3", "50000", 6.0),
            ("", "50000", 0.0),
        ] {
            let deployment = Deployment::new(&info_of(&format!(
                "--message-size 1000 --autocommit-duration-ms 500 {flags}"
            )));
            let least = deployment.least_traffic_at(rate.parse().unwrap(), &Traffic::default());
            assert_eq!(deployment.lost_commits(&least), lost, "{rate}/s {flags}");
        }
    }
}
