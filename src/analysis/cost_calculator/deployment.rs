//! The settings that a bill depends on, and a model of the traffic that they cause. The same model
//! is used for plans, for a bill's minimum cost, and to predict a run's traffic at another rate.
//!
//! A producer writes a file in each commit interval in which it has a message, and more if files
//! get full. So a lower rate saves bytes but no requests, unless files were full or intervals
//! become empty.

use std::time::Duration;

use s3mq_queue::command::{ConsumerSettings, RANGE_BYTES, SubscriptionSettings, ranges_of};
use s3mq_queue::{DataCompression, IDLE_LIST_INTERVAL, SubscriptionType};

use super::Stored;
use super::commits::max_table_commits;
use super::traffic::{EntryReads, Traffic};
use crate::model::config::{CommitInterval, compresses_too_well};
use crate::model::cost::bill::Loads;
use crate::model::cost::{Load, Prices};
use crate::model::result::{RunInfo, StepReport};
use crate::model::store::StoreKind;
use crate::model::units::{Rate, Seconds, grouped};
use crate::model::workload::{Arrival, MAX_BATCH_BYTES, MAX_BATCH_MESSAGES, PartitionBy, RowsInfo};

/// The maximum commits a second on one table when full data files trigger the commits. If files
/// fill up faster, each commit carries several files. This was measured at 200 MB/s on modelled S3
/// Standard.
const MAX_COMMITS_OF_FULL_FILES: f64 = 18.0;
/// The most commit PUTs a second that a producer sends while it races with other producers, on
/// modelled S3 Standard. If it writes files faster, each commit carries several files.
const MAX_RACING_PUTS: f64 = 10.0;
/// The approximate overhead of a data file, in bytes. Messages that are rows use
/// `RowsInfo::footer_bytes` instead.
const FOOTER_BYTES: f64 = 305.0;
/// The approximate size of a log entry that adds one data file, without column statistics. Half of
/// these bytes describe the file.
pub(in crate::analysis) const ENTRY_BYTES: f64 = 800.0;
/// Steady-state rates are averaged over a day, so that a partial commit interval at the end doesn't
/// skew them.
const DAY_SECONDS: f64 = 86_400.0;
/// The mean number of messages per commit interval at which a producer counts as steadily busy.
/// With Poisson arrivals, less than 1 % of its intervals are then empty.
const STEADY_MESSAGES: f64 = 5.0;

// The following figures were counted on the embedded store and SeaweedFS, with commits every 20 ms
// to 2 s.

/// The most misses of a consumer in each commit interval. A miss is a GET of a log entry that
/// doesn't exist yet.
pub(in crate::analysis) const MISSES_PER_INTERVAL: f64 = 6.0;
/// The additional misses of a consumer for each commit that a full batch triggers before the
/// interval ends.
const MISSES_PER_EARLY_COMMIT: f64 = 2.0;
/// The GETs of a nonexistent log entry that a producer sends for each commit of another producer.
pub(in crate::analysis) const PRODUCER_MISSES: f64 = 0.5;

/// A subscription's settings and its number of consumers.
#[derive(Clone, Debug)]
pub(in crate::analysis) struct Subscription {
    pub(in crate::analysis) settings: SubscriptionSettings,
    consumers_per_table: u16,
}

/// How many data files and commits all producers write together.
#[derive(Clone, Copy, Debug)]
pub(in crate::analysis) struct Writes {
    pub(in crate::analysis) files: f64,
    pub(in crate::analysis) commits: f64,
}

/// The inputs of the cost model: the producers, consumers and tables, their options, and the
/// store's prices.
#[derive(Clone, Debug)]
pub(crate) struct Deployment {
    pub(in crate::analysis) arrival: Arrival,
    /// Whether messages are assigned to producers round-robin. Otherwise they are partitioned by
    /// key.
    pub(in crate::analysis) takes_turns: bool,
    pub(in crate::analysis) messages_per_full_file: f64,
    pub(in crate::analysis) rows: Option<RowsInfo>,
    /// How many records the payload file has.
    pub(in crate::analysis) records: Option<usize>,
    /// The number of producers on all tables together.
    pub(in crate::analysis) producers: u16,
    pub(in crate::analysis) tables: u16,
    /// Whether group commit is on.
    pub(in crate::analysis) has_group_commit: bool,
    pub(in crate::analysis) commit_seconds: f64,
    /// Whether the commit interval is `auto`, so that the store's latency determines it.
    pub(in crate::analysis) has_auto_interval: bool,
    /// The number of consumer groups. Each group receives every message.
    pub(in crate::analysis) groups: u16,
    /// The subscription of each group. All groups have the same settings.
    pub(in crate::analysis) subscription: Option<Subscription>,
    /// The time between two polls of an idle consumer.
    pub(in crate::analysis) idle_pause: Duration,
    pub(in crate::analysis) polls_at_fixed_times: bool,
    pub(in crate::analysis) checkpoint_interval: u64,
    /// Whether producers make extra checkpoints if the tables have retention.
    pub(in crate::analysis) makes_extra_checkpoints: bool,
    pub(in crate::analysis) retention: Option<Seconds>,
    pub(in crate::analysis) average_rate: Option<Rate>,
    pub(in crate::analysis) prices: Prices,
    /// The commits a second that one table takes on the priced store.
    pub(in crate::analysis) max_table_commits: f64,
    pub(in crate::analysis) kms_per_million: Option<f64>,
    /// Whether the store is real or modelled S3 Standard, and is billed at S3 Standard's prices.
    pub(in crate::analysis) is_on_s3_standard: bool,
    /// The size of the data files with zstd, as a fraction of their current size; `None` if it is
    /// unknown, or if the files are already compressed.
    pub(in crate::analysis) zstd_share: Option<f64>,
}

impl Deployment {
    pub(crate) fn new(info: &RunInfo) -> Self {
        let run = &info.run;
        let messages_that_fit = (MAX_BATCH_BYTES as f64 / info.mean_bytes_in_batch()).floor();
        let subscribed = run.subscription.settings(ConsumerSettings::default());
        let subscription = subscribed.map(|subscribed| Subscription {
            settings: subscribed.options,
            consumers_per_table: run.consumers,
        });
        let is_compressed = info.message.data_compression != DataCompression::None;

        Self {
            arrival: run.arrival,
            takes_turns: run.partition_by == PartitionBy::RoundRobin,
            messages_per_full_file: messages_that_fit.clamp(1.0, MAX_BATCH_MESSAGES as f64),
            rows: info.rows.clone(),
            records: info.payload_file.as_ref().map(|file| file.records),
            producers: run.producers,
            tables: run.tables,
            has_group_commit: run.has_group_commit,
            commit_seconds: run.commit_interval.as_duration().as_secs_f64(),
            has_auto_interval: run.commit_interval == CommitInterval::Auto,
            groups: run.consumer_groups(),
            subscription,
            idle_pause: info.idle_pause(),
            polls_at_fixed_times: info.polls_at_fixed_times(),
            checkpoint_interval: run.checkpoint_interval,
            makes_extra_checkpoints: run.given_checkpoint_interval().is_none(),
            retention: run.retention,
            average_rate: info.average_rate,
            prices: info.prices.clone(),
            max_table_commits: max_table_commits(info),
            kms_per_million: info.kms_per_million,
            is_on_s3_standard: is_on_s3_standard(info),
            zstd_share: if is_compressed { None } else { info.zstd_share },
        }
    }

    /// Returns a copy in which a commit interval of `auto` is replaced by the mean interval that
    /// `step` measured.
    pub(in crate::analysis) fn paced_like(&self, step: &StepReport) -> Self {
        let mut paced = self.clone();
        if self.has_auto_interval {
            let seconds = step.producer.sending_seconds.max(1e-3);
            let files = step.producer.files.max(1) as f64;
            paced.commit_seconds = seconds * f64::from(self.producers) / files;
        }
        paced
    }

    /// How long messages are kept; `None` if they are kept forever.
    pub(in crate::analysis) fn retention_seconds(&self) -> Option<f64> {
        self.retention.map(Seconds::as_f64)
    }

    /// The message rate for which storage and cost are calculated: the average rate if one is set,
    /// capped at the peak `rate`.
    pub(in crate::analysis) fn billed_rate(&self, rate: Rate) -> Rate {
        self.average_rate.map_or(rate, |average| average.min(rate))
    }

    /// The bytes that a data file's column statistics add to its log entry, and to each checkpoint.
    pub(in crate::analysis) fn statistics_bytes(&self) -> f64 {
        self.rows
            .as_ref()
            .map_or(0.0, |rows| rows.statistics_bytes as f64)
    }

    /// How many other producers each producer shares its table with.
    pub(in crate::analysis) fn other_producers(&self) -> f64 {
        f64::from(self.producers / self.tables - 1)
    }

    /// Whether group commit is worth trying. Several producers must share a table, and each must
    /// have a file in nearly every interval, even at the average rate. Otherwise a producer often
    /// waits in vain for another producer to commit its file.
    pub(crate) fn suits_group_commit(&self, rate: Rate) -> bool {
        let shares_tables = self.producers > self.tables;
        let messages = self.messages_per_producer(self.billed_rate(rate), self.commit_seconds);
        let has_gaps = self.arrival == Arrival::Burst && self.commit_seconds < 1.0;
        shares_tables && messages >= STEADY_MESSAGES && !has_gaps
    }

    /// How many messages each producer gets within `seconds`.
    fn messages_per_producer(&self, rate: Rate, seconds: f64) -> f64 {
        rate.per_second() * seconds / f64::from(self.producers)
    }

    /// How many consumers follow the log of one table. A standby doesn't follow it.
    pub(in crate::analysis) fn followers(&self) -> f64 {
        let groups = f64::from(self.groups);
        if let Some(subscription) = &self.subscription
            && subscription.settings.subscription_type.has_members()
        {
            return groups * f64::from(subscription.consumers_per_table);
        }
        groups
    }

    /// The number of consumers that follow a log, summed over all tables.
    pub(in crate::analysis) fn all_followers(&self) -> f64 {
        self.followers() * f64::from(self.tables)
    }

    /// How often each data file is fetched. Each member of a `key_shared` subscription fetches
    /// every file, because any file may have its keys.
    fn fetches_per_file(&self) -> f64 {
        if let Some(subscription) = &self.subscription
            && subscription.settings.subscription_type == SubscriptionType::KeyShared
        {
            return self.followers();
        }
        f64::from(self.groups)
    }

    /// The GETs a second with which all consumers together poll idle tables.
    pub(in crate::analysis) fn idle_polls(&self) -> f64 {
        self.all_followers() / self.idle_pause.as_secs_f64()
    }

    /// The requests a second that read and save the state of all subscriptions.
    pub(in crate::analysis) fn subscription_load(&self) -> Load {
        let Some(subscription) = &self.subscription else {
            return Load::default();
        };
        let consumers = subscription.consumers_per_table;
        let [puts, gets, lists] = subscription.settings.requests_a_second(consumers);
        let load = Load {
            puts,
            gets,
            lists,
            ..Load::default()
        };
        let subscriptions = f64::from(self.groups) * f64::from(self.tables);
        load * subscriptions
    }

    /// The numbers of data files and commits if all producers together send `messages` in
    /// `seconds`, and the store keeps up.
    pub(in crate::analysis) fn writes(&self, messages: f64, seconds: f64) -> Writes {
        let producers = f64::from(self.producers);
        let tables = f64::from(self.tables);

        let busy_intervals = self.busy_intervals(messages, seconds, producers);
        let messages_per_interval = messages / producers / busy_intervals;
        let full_files_per_interval = messages_per_interval / self.messages_per_full_file;
        let files = busy_intervals * full_files_per_interval.ceil().max(1.0) * producers;

        let commits = if self.has_group_commit {
            self.busy_intervals(messages, seconds, tables) * tables
        } else {
            let regular_commits = busy_intervals * producers;
            let max_commits = regular_commits.max(MAX_COMMITS_OF_FULL_FILES * tables * seconds);
            files.min(max_commits)
        };
        Writes { files, commits }
    }

    /// The expected number of commit intervals within `seconds` in which a given recipient gets at
    /// least one message. `messages` is divided evenly among `recipients` producers or tables.
    fn busy_intervals(&self, messages: f64, seconds: f64, recipients: f64) -> f64 {
        // The small subtraction keeps a rounding error from adding an interval.
        let intervals = (seconds / self.commit_seconds - 1e-9).ceil();
        let messages_each = messages / recipients;
        match self.arrival {
            Arrival::Uniform => intervals.min(messages_each),
            Arrival::Poisson if self.takes_turns => {
                let busy_recipients = capped_poisson_mean(messages / intervals, recipients);
                intervals * busy_recipients / recipients
            }
            Arrival::Poisson => intervals * capped_poisson_mean(messages_each / intervals, 1.0),
            // There is one burst a second.
            Arrival::Burst => intervals.min(messages_each).min(seconds.ceil()),
        }
    }

    /// The numbers of data files and commits in a second of the steady state.
    pub(in crate::analysis) fn writes_per_second(&self, rate: Rate) -> Writes {
        let daily = self.writes(rate.per_second() * DAY_SECONDS, DAY_SECONDS);
        Writes {
            files: daily.files / DAY_SECONDS,
            commits: daily.commits / DAY_SECONDS,
        }
    }

    /// How full the data files are at `rate` with a commit interval of `seconds`, from 0 to 1.
    pub(in crate::analysis) fn file_fill(&self, rate: Rate, seconds: f64) -> f64 {
        let messages = self.messages_per_producer(rate, seconds);
        (messages / self.messages_per_full_file).min(1.0)
    }

    /// A warning if a data file may repeat a row at `rate`. Parquet's dictionaries then make the
    /// file unrealistically small.
    pub(crate) fn repeated_rows(&self, rate: Rate) -> Option<String> {
        let (Some(_), Some(records)) = (&self.rows, self.records) else {
            return None;
        };
        let rows_per_file = (rate.per_second() / self.writes_per_second(rate).files).round() as u64;
        // Messages are assigned round-robin, so each of n producers may see only every nth record.
        let needed = rows_per_file * u64::from(self.producers);
        if rows_per_file <= 1 || records as u64 >= needed {
            return None;
        }

        let cause = format!("--payload-file repeats after record {records}");
        let advice = format!("at least {} different records", grouped(needed));
        Some(compresses_too_well(&cause, "--schema", &advice))
    }

    /// The minimum traffic for the given messages, data files and commits a second. It assumes that
    /// every poll finds a log entry, and that no commit loses a race.
    pub(in crate::analysis) fn least_traffic(
        &self,
        messages: f64,
        files: Stored,
        commits: f64,
    ) -> Traffic {
        let entries = self.log_entries(files, commits);
        let entry_reads = EntryReads {
            // Each producer reads the entries that the other producers of its table commit.
            producers: commits * self.other_producers(),
            consumers: commits * self.followers(),
        };

        let loads = Loads {
            uploads: self.upload_load(files, commits),
            commits: Load {
                puts: commits,
                gets: entry_reads.producers,
                // The producer that makes a group commit first lists the files of the others.
                lists: if self.has_group_commit { commits } else { 0.0 },
                bytes_sent: entries.bytes,
                ..Load::default()
            },
            downloads: self.download_load(files),
            finding_commits: Load {
                gets: entry_reads.consumers,
                ..Load::default()
            },
            subscriptions: self.subscription_load(),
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
    pub(super) fn log_entries(&self, files: Stored, commits: f64) -> Stored {
        let entry_bytes = (files.objects + commits) * ENTRY_BYTES / 2.0;
        Stored {
            bytes: entry_bytes + files.objects * self.statistics_bytes(),
            objects: commits,
        }
    }

    /// The requests with which producers upload `files`.
    fn upload_load(&self, files: Stored, commits: f64) -> Load {
        let mut load = Load {
            puts: files.objects,
            bytes_sent: files.bytes,
            ..Load::default()
        };
        // The producer that makes a group commit reads the footers of the other producers' files,
        // because it needs the statistics of their rows.
        if self.has_group_commit && self.rows.is_some() {
            load.gets = (files.objects - commits).max(0.0);
        }
        load
    }

    /// The requests with which consumers download `files`. A large file takes several range GETs.
    fn download_load(&self, files: Stored) -> Load {
        let bytes_per_file = (files.bytes / files.objects) as u64;
        let ranges_per_file = ranges_of(bytes_per_file, RANGE_BYTES) as f64;
        let fetching_once = Load {
            gets: files.objects * ranges_per_file,
            bytes_received: files.bytes,
            ..Load::default()
        };
        fetching_once * self.fetches_per_file()
    }

    /// Calculates the upper bound of the traffic, by adding the worst case of missed polls and
    /// commit conflicts to the lower bound `least`.
    pub(in crate::analysis) fn most_traffic(&self, least: Traffic) -> Traffic {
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
        most.loads.finding_commits.lists += followers / IDLE_LIST_INTERVAL.as_secs_f64();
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
        if !gets_full || self.has_group_commit {
            return 0.0;
        }

        let commits = least.entries.objects;
        let lost = commits * self.other_producers() / 2.0;
        let spare_puts = MAX_RACING_PUTS * producers - commits;
        lost.min(spare_puts).max(0.0)
    }

    /// The minimum traffic at `rate`. The stored size of a message is inferred from `sample`.
    pub(in crate::analysis) fn least_traffic_at(&self, rate: Rate, sample: &Traffic) -> Traffic {
        let footer_bytes = match &self.rows {
            Some(rows) => rows.footer_bytes as f64,
            None => FOOTER_BYTES,
        };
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

/// Whether a run is on S3 Standard or its model, and uses the prices of S3 Standard.
fn is_on_s3_standard(info: &RunInfo) -> bool {
    let is_real = info.store_traits.kind == StoreKind::Aws;
    let is_modelled = matches!(&info.store_model, Some(model) if model.name == "s3-standard");
    info.priced_store == Some(StoreKind::Aws) && (is_real || is_modelled)
}

/// The mean of min(X, `cap`), where X has a Poisson distribution with this `mean`. It is the sum of
/// the probabilities P(X >= count), for each count from 1 to `cap`.
fn capped_poisson_mean(mean: f64, cap: f64) -> f64 {
    // These are P(X = count) and P(X >= count), starting at a count of 0.
    let mut p_exactly = (-mean).exp();
    let mut p_at_least = 1.0;
    let mut sum = 0.0;
    for count in 1..=cap as u32 {
        p_at_least -= p_exactly;
        p_exactly *= mean / f64::from(count);
        sum += p_at_least;
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::analysis::fixtures::nothing_measured;
    use crate::model::tests::{info_of, rows_of};
    use crate::model::workload::KeyColumn;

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
            let files = deployment.writes_per_second("4.5".parse().unwrap()).files;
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
                rows: Some(rows_of("id", KeyColumn::Omitted)),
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
            let lower = deployment.writes_per_second(average.parse().unwrap());
            let ran = deployment.writes_per_second(step.rate);
            let shares = [lower.files / ran.files, lower.commits / ran.commits]
                .map(|share| (share * 1e3).round() / 1e3);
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
