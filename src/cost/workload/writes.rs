//! How many data files and commits a workload makes.
//!
//! A producer writes a file in each commit interval in which it has a message, and more if files
//! get full. So a lower rate saves bytes but no requests, unless files were full or intervals
//! become empty.

use std::time::Duration;

use s3mq_queue::measure::GroupRule;

use super::Deployment;
use crate::base::units::{Rate, grouped};
use crate::cost::time::DAY_SECONDS;
use crate::spec::GroupCommit;
use crate::spec::options::{COMPRESSION_WINDOW_BYTES, compresses_too_well};
use crate::spec::store::StoreKind;
use crate::spec::workload::{Arrival, records_per_producer};

/// How many data files and commits all producers write together.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Writes {
    pub(crate) files: f64,
    pub(crate) commits: f64,
}

/// The settings of a plan ask a table for more commits than it takes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct CrowdedTable {
    pub(crate) asked_per_second: f64,
    pub(crate) max_per_second: f64,
}

impl Deployment {
    /// Whether the producers share their commits if they send this many messages a second together.
    pub(crate) fn has_group_commit(&self, per_second: f64) -> bool {
        if self.group_commit != GroupCommit::Auto {
            return self.group_commit == GroupCommit::On;
        }
        let messages = per_second * self.batch_seconds();
        let mut steady_producers = 0;
        for equal_shares in self.shares.chunk_by(|a, b| a == b) {
            let share = equal_shares[0];
            let busy_share =
                self.busy_chance(messages, share) * self.commit_seconds / self.batch_seconds();
            let fills_files = messages * share > self.messages_per_full_file;
            if !fills_files && GroupRule::is_steady(1.0 - busy_share) {
                steady_producers += equal_shares.len();
            }
        }
        let interval = Duration::from_secs_f64(self.commit_seconds);
        GroupRule::pays(steady_producers / usize::from(self.tables), interval)
    }

    /// The commits a second that one table takes on the priced store, as measured on the models of
    /// S3. Other stores are assumed to be like S3 Standard.
    pub(crate) fn max_table_commits(&self, per_second: f64) -> f64 {
        let is_express = self.tariff.priced_store == Some(StoreKind::Express);
        let commits = if is_express { 85.0 } else { 21.0 };
        // A group commit lists the files of the others first.
        if self.has_group_commit(per_second) {
            commits / 2.0
        } else {
            commits
        }
    }

    pub(crate) fn crowded_table(&self, rate: Rate) -> Option<CrowdedTable> {
        let asked_per_second = self.writes_per_second(rate).commits;
        let max_per_second = self.max_table_commits(rate.per_second());
        (asked_per_second.round() > max_per_second).then_some(CrowdedTable {
            asked_per_second,
            max_per_second,
        })
    }

    /// The numbers of data files and commits if all producers together send `messages` in
    /// `seconds`, and the store keeps up.
    pub(crate) fn writes(&self, messages: f64, seconds: f64) -> Writes {
        // The small subtraction keeps a rounding error from adding an interval.
        let intervals = (seconds / self.batch_seconds() - 1e-9).ceil();
        let messages_per_interval = messages / intervals;
        let tables = usize::from(self.tables);

        let mut batches = 0.0;
        let mut files = 0.0;
        for equal_shares in self.shares.chunk_by(|a, b| a == b) {
            let share = equal_shares[0];
            let chance = self.busy_chance(messages_per_interval, share);
            if chance > 0.0 {
                let own_batches = intervals * chance * equal_shares.len() as f64;
                let batch_messages = messages_per_interval * share / chance;
                let full_files = batch_messages / self.messages_per_full_file;
                batches += own_batches;
                files += own_batches * (full_files - 1e-9).ceil().max(1.0);
            }
        }

        let mut commits = 0.0;
        let per_second = messages / seconds;
        if self.has_group_commit(per_second) {
            for table in 0..tables {
                let share = self.shares.iter().skip(table).step_by(tables).sum();
                commits += intervals * self.busy_chance(messages_per_interval, share);
            }
        } else {
            // If files fill up faster than a table takes commits, a commit carries several files.
            let most = self.max_table_commits(per_second) * tables as f64 * seconds;
            commits = files.min(batches.max(most));
        }
        Writes { files, commits }
    }

    /// The time between two batches of a busy producer. Bursts come once a second.
    pub(crate) fn batch_seconds(&self) -> f64 {
        match self.arrival {
            Arrival::Burst => self.commit_seconds.max(1.0),
            Arrival::Uniform | Arrival::Poisson => self.commit_seconds,
        }
    }

    /// The probability that a producer or a table gets any of an interval's `messages`, if it gets
    /// this `share` of all messages.
    pub(crate) fn busy_chance(&self, messages: f64, share: f64) -> f64 {
        match self.arrival {
            Arrival::Poisson if self.takes_turns() => {
                share * capped_poisson_mean(messages, share.recip().round())
            }
            Arrival::Poisson => capped_poisson_mean(messages * share, 1.0),
            _ if self.takes_turns() => (messages * share).min(1.0),
            _ => {
                // Each interval has a whole number of messages, and some intervals have one more.
                let misses_all = (1.0 - share).max(0.0).powf(messages.floor());
                1.0 - misses_all * (1.0 - share * messages.fract())
            }
        }
    }

    /// The numbers of data files and commits in a second of the steady state. They are averaged
    /// over a day, so that a partial commit interval at the end doesn't skew them.
    pub(crate) fn writes_per_second(&self, rate: Rate) -> Writes {
        let daily = self.writes(rate.per_second() * DAY_SECONDS, DAY_SECONDS);
        Writes {
            files: daily.files / DAY_SECONDS,
            commits: daily.commits / DAY_SECONDS,
        }
    }

    /// A warning if the data files at `rate` repeat records of the payload file, and are therefore
    /// unrealistically small.
    pub(crate) fn repeated_records(&self, rate: Rate) -> Option<String> {
        let records = self.records?;
        let per_file = (rate.per_second() / self.writes_per_second(rate).files).round() as u64;
        if self.rows.is_some() {
            self.repeated_rows(records, per_file)
        } else {
            self.repeated_share(records, per_file)
        }
    }

    /// Producers that take turns may each get only a share of the records. A codec finds the
    /// repetitions in a short share, although the whole file is long enough.
    fn repeated_share(&self, records: usize, messages_per_file: u64) -> Option<String> {
        let is_file_long_enough = self.messages.compression_warning.is_none();
        if !self.messages.is_compressed() || !is_file_long_enough || !self.takes_turns() {
            return None;
        }
        let share = records_per_producer(records as u64, self.producers);
        let share_bytes = share as f64 * self.messages.raw_bytes();
        if messages_per_file <= share || share_bytes >= COMPRESSION_WINDOW_BYTES {
            return None;
        }

        let cause = format!(
            "each producer repeats {} records of --payload-file",
            grouped(share)
        );
        let advice = "at least 1 MiB of different records for each producer";
        Some(compresses_too_well(&cause, "--data-compression", advice))
    }

    /// Parquet's dictionaries remove a repeated row, however far back it first occurred.
    fn repeated_rows(&self, records: usize, rows_per_file: u64) -> Option<String> {
        // Messages are assigned round-robin, so each of n producers may see only every nth record.
        let needed = rows_per_file * u64::from(self.producers);
        if rows_per_file <= 1 || records as u64 >= needed {
            return None;
        }

        let cause = format!("--payload-file repeats after record {records}");
        let advice = format!("at least {} different records", grouped(needed));
        Some(compresses_too_well(&cause, "--schema", &advice))
    }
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
    use crate::fixtures::nothing_measured;
    use crate::results::result::StepReport;
    use crate::spec::tests::{info_of, rows_of};
    use crate::spec::workload::KeyColumn;

    fn files_per_second(flags: &str, rate: &str) -> f64 {
        let deployment = Deployment::of_flags(flags);
        deployment.writes_per_second(rate.parse().unwrap()).files
    }

    #[test]
    fn a_producer_without_a_key_in_an_interval_writes_no_file() {
        let flags = "--producers 4 --partition-by key";

        let many_keys = files_per_second(&format!("{flags} --keys 100000"), "4");
        let one_key = files_per_second(&format!("{flags} --keys 1"), "4000");

        // Each of the four messages misses a producer three times out of four.
        let expected = 4.0 * (1.0 - 0.75_f64.powi(4));
        assert!((many_keys - expected).abs() < 0.01, "{many_keys}");
        assert_eq!(one_key, 1.0);
    }

    #[test]
    fn producers_that_take_turns_have_fewer_empty_intervals_than_independent_ones() {
        let flags =
            "--producers 3 --group-commit=false --autocommit-duration-ms 500 --arrival poisson";
        for (shared_by, expected) in [("", 3.888), ("--keys 100000 --partition-by key", 3.166)] {
            let deployment = Deployment::of_flags(&format!("{flags} {shared_by}"));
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
            let mut info = info_of(flags);
            info.spec.topic.features.rows = Some(rows_of("id", KeyColumn::Omitted));
            let rows = Deployment {
                records: Some(5_000),
                ..Deployment::of_run(&info).unwrap()
            };

            let warning = rows.repeated_records(rate.parse().unwrap());

            let advice = warning
                .as_deref()
                .and_then(|warning| warning.split_once("at least ")?.1.split(' ').next());
            assert_eq!(advice, needed, "{rate}, {flags}");
            assert_eq!(
                Deployment { rows: None, ..rows }.repeated_records(rate.parse().unwrap()),
                None
            );
        }
    }

    #[test]
    fn a_producer_repeats_its_share_if_the_producers_divide_the_records_evenly() {
        for (rate, records, flags, repeats) in [
            ("4000", 2_000, "--producers 4 --data-compression zstd", true),
            (
                "1000",
                2_000,
                "--producers 4 --data-compression zstd",
                false,
            ),
            (
                "4000",
                2_001,
                "--producers 4 --data-compression zstd",
                false,
            ),
            (
                "9000",
                8_000,
                "--producers 4 --data-compression zstd",
                false,
            ),
            ("4000", 2_000, "--data-compression zstd", false),
            ("4000", 2_000, "--producers 4", false),
        ] {
            let info = info_of(&format!("--message-size 1000 --payload random {flags}"));
            let deployment = Deployment {
                records: Some(records),
                ..Deployment::of_run(&info).unwrap()
            };

            let warning = deployment.repeated_records(rate.parse().unwrap());

            assert_eq!(warning.is_some(), repeats, "{rate}, {records}, {flags}");
        }
    }

    #[test]
    fn files_and_commits_shrink_only_if_intervals_get_empty_or_files_were_full() {
        let mut step = StepReport {
            rate: "6000".parse().unwrap(),
            ..nothing_measured()
        };
        step.producer.files = 1_000;
        step.producer.sending_seconds = 10.0;

        for (average, flags, expected) in [
            ("1500", "", [1.0, 1.0]),
            ("0.25", "", [0.25, 0.25]),
            ("1", "--arrival poisson", [0.632, 0.632]),
            ("2", "--producers 4 --group-commit", [0.5, 1.0]),
            ("1500", "--message-size 4KiB", [0.333, 0.333]),
            ("1500", "--autocommit-duration-ms auto", [1.0, 1.0]),
            ("20", "--autocommit-duration-ms auto", [0.2, 0.2]),
        ] {
            let deployment = Deployment::of_flags(flags).paced_like(&step);

            let lower = deployment.writes_per_second(average.parse().unwrap());
            let ran = deployment.writes_per_second(step.rate);
            let shares = [lower.files / ran.files, lower.commits / ran.commits]
                .map(|share| (share * 1e3).round() / 1e3);

            assert_eq!(shares, expected, "{average}, {flags}");
        }
    }
}
