//! The monthly bill: the traffic of producers and consumers at the store's prices. Some costs arise
//! only once a table is as old as its retention period. A short run can't measure these costs, so
//! they are calculated.

mod checkpoints;
pub(super) mod commits;
pub(super) mod counted;
pub(super) mod doubt;
pub(super) mod monthly;
pub(super) mod saving;

use std::time::Duration;

use super::time::MONTH_SECONDS;
use super::{Deployment, Stored, Traffic};
use crate::base::units::{Rate, Seconds};
use crate::results::cost::Load;
use crate::results::cost::bill::{Bill, Charges};
use crate::spec::GroupCommit;
use crate::spec::client::Client;
use crate::spec::options::DELETED_FILE_RETENTION;
use crate::spec::prices::GIGABYTE;
use s3mq_queue::ConsumerBuilder;
use s3mq_queue::admin::RetentionOptions;
use s3mq_queue::measure::CheckpointCost;

/// The approximate bytes that one data file takes in a checkpoint.
struct FileBytes {
    live: f64,
    removed: f64,
}

const FILE_BYTES: FileBytes = FileBytes {
    live: 22.0,
    removed: 16.0,
};
/// A data file's size in a checkpoint with group commit, which makes file names longer.
const GROUP_FILE_BYTES: FileBytes = FileBytes {
    live: 34.0,
    removed: 27.0,
};
/// The compression ratio of statistics in a checkpoint: compressed size over raw size.
const STATISTICS_SHARE: f64 = 0.2;
/// How long a removed file's tombstone stays in checkpoints, until retention deletes the file.
const REMOVED_FILE_SECONDS: f64 = RetentionOptions::DELETED_FILE_RETENTION.as_secs_f64();
/// After a checkpoint, the table's version must grow by at least this fraction before a producer
/// writes the next one.
const CHECKPOINT_GROWTH: f64 = 0.05;

/// The page size of a LIST response, in keys.
const KEYS_PER_LIST: f64 = 1_000.0;
/// The requests that a round of retention sends even if the table has nothing new. They are for the
/// round's lease, for opening the table, for finding its subscriptions, and for the checkpoint.
const EMPTY_ROUND: Load = Load {
    puts: 4.0,
    gets: 35.0,
    lists: 10.0,
    bytes_sent: 0.0,
    bytes_received: 0.0,
};
/// Like `EMPTY_ROUND`, but for a table whose log is so long that opening it uses GETs instead of
/// LISTs. The remaining LISTs find the subscriptions.
const EMPTY_ROUND_OF_A_LONG_LOG: Load = Load {
    gets: 250.0,
    lists: 5.0,
    ..EMPTY_ROUND
};
/// The fixed requests for truncating a long log; listing the expired entries is counted separately.
/// Retention records the truncation point and its deletions. It also lists the log's first key, and
/// one page that has only partly expired.
const CUT_OF_A_LONG_LOG: Load = Load {
    puts: 2.0,
    gets: 30.0,
    lists: 2.0,
    bytes_sent: 0.0,
    bytes_received: 0.0,
};
/// The requests of an extra checkpoint, with those that decide on it. Its entries are cached.
const EXTRA_CHECKPOINT: Load = Load {
    puts: 2.0,
    gets: 30.0,
    lists: 0.0,
    bytes_sent: 0.0,
    bytes_received: 0.0,
};
/// How many times a retention round lists each new log entry, if the log is short.
const ENTRY_LISTINGS: f64 = 4.0;
/// How many times a retention round reads a checkpoint.
const CHECKPOINT_READS: f64 = 4.0;
/// How many times an extra checkpoint reads the previous one.
const EXTRA_CHECKPOINT_READS: f64 = 2.0;

impl Deployment {
    /// The bill for the `traffic` of a rate.
    pub(crate) fn bill(&self, traffic: &Traffic, rate: Rate) -> Bill {
        let parts = self.charges(traffic);
        let idle_kms_calls = self.subscription_load_after(Duration::MAX);
        let idle_usd_per_month = self.usd_per_month(self.idle_load(), idle_kms_calls);
        Bill {
            usd_per_month: parts.total(),
            parts,
            floor: self.floor(traffic, rate),
            idle_usd_per_month,
        }
    }

    /// All requests of this traffic, with those of retention.
    pub(crate) fn load(&self, traffic: &Traffic) -> Load {
        traffic.load() + self.retention_load(traffic)
    }

    /// All charges for a month of this traffic.
    pub(crate) fn charges(&self, traffic: &Traffic) -> Charges {
        let retention = self.retention_load(traffic);
        Charges {
            retention: self.usd_per_month(retention, retention),
            ..self.charges_without_retention(traffic, self.stored(traffic))
        }
    }

    /// The data files, log entries and checkpoints that accumulate with this traffic.
    pub(crate) fn stored(&self, traffic: &Traffic) -> Stored {
        let copies = 1.0 + traffic.hedged_share;
        let files = Stored {
            bytes: copies * traffic.files.bytes,
            objects: copies * traffic.files.objects,
        };
        let retained = Stored::retained(files, traffic.entries, self.retention_seconds());
        retained + self.checkpoints(traffic)
    }

    /// The minimum cost of this traffic's data files, as [`Bill::floor`] defines it.
    fn floor(&self, traffic: &Traffic, rate: Rate) -> Charges {
        let with_group_commit = Self {
            group_commit: GroupCommit::of_option(Some(self.client == Client::S3mq)),
            ..self.clone()
        };
        let group_commits = with_group_commit.writes_per_second(rate).commits;
        let commits = group_commits.min(traffic.entries.objects);
        let mut least = self.least_traffic(traffic.messages, traffic.files, commits);

        // The minimum cost assumes that producers never read, and that there are no subscriptions.
        least.loads.uploads.gets = 0.0;
        least.loads.commits.gets = 0.0;
        least.loads.commits.lists = 0.0;
        least.entry_reads.producers = 0.0;
        least.loads.subscriptions = Load::default();

        // Even if commits are rare, each consumer polls once a second, or at its idle pace if that
        // is slower.
        let polls = self.all_followers().min(self.idle_polls());
        least.loads.finding_commits.gets = least.loads.finding_commits.gets.max(polls);

        let no_entries = Stored::default();
        let stored = Stored::retained(traffic.files, no_entries, self.retention_seconds());
        self.charges_without_retention(&least, stored)
    }

    fn charges_without_retention(&self, traffic: &Traffic, stored: Stored) -> Charges {
        let loads = traffic.loads;
        let kms_calls = traffic.kms_loads();
        Charges {
            data: self.usd_per_month(loads.data(), kms_calls.data()),
            commits: self.usd_per_month(loads.commits, kms_calls.commits),
            finding_commits: self.usd_per_month(loads.finding_commits, kms_calls.finding_commits),
            subscriptions: self.usd_per_month(loads.subscriptions, kms_calls.subscriptions),
            retention: 0.0,
            storage: stored.bytes / GIGABYTE * self.tariff.prices.storage_gb_month,
            machines: self.tariff.machines_usd(),
        }
    }

    /// The cost of a month of `requests`, and of a call to KMS for each PUT and GET in `kms_calls`.
    pub(super) fn usd_per_month(&self, requests: Load, kms_calls: Load) -> f64 {
        let kms_usd =
            (kms_calls.puts + kms_calls.gets) * self.tariff.kms_per_million.unwrap_or(0.0) / 1e6;
        (self.tariff.prices.usd_per_second(requests) + kms_usd) * MONTH_SECONDS
    }

    /// The requests a second of all consumers while nothing is sent.
    pub(crate) fn idle_load(&self) -> Load {
        let lists = match self.client {
            Client::S3mq => {
                self.all_followers() / ConsumerBuilder::IDLE_LIST_INTERVAL.as_secs_f64()
            }
            Client::Deltalake => 0.0,
        };
        let polls = Load {
            gets: self.idle_polls(),
            lists,
            ..Load::default()
        };
        polls + self.subscription_load_after(Duration::MAX)
    }

    /// The checkpoints that the store holds after a full retention period, or after a month if no
    /// retention is set. Each checkpoint lists all data files.
    pub(crate) fn checkpoints(&self, traffic: &Traffic) -> Stored {
        // The sizes and intervals below are those of s3mq's own checkpoints.
        if self.client.ages() {
            return Stored::default();
        }
        match self.retention {
            Some(retention) => self.checkpoints_at_retention(traffic, retention),
            None => self.checkpoints_after_a_month(traffic),
        }
    }

    /// Counts the checkpoint of each round of retention, and the extra ones between rounds. The
    /// producers' regular checkpoints are left out, because they are rare on a table of this age.
    fn checkpoints_at_retention(&self, traffic: &Traffic, retention: Seconds) -> Stored {
        let rounds = retention.as_f64() / self.seconds_between_rounds(retention);
        let count = rounds * (1.0 + self.extra_checkpoints(traffic, retention).count);
        Stored {
            bytes: count * self.checkpoint_bytes(traffic, retention),
            objects: count * f64::from(self.tables),
        }
    }

    /// The extra checkpoints of one table between two rounds.
    fn extra_checkpoints(&self, traffic: &Traffic, retention: Seconds) -> ExtraCheckpoints {
        if !self.makes_extra_checkpoints {
            return ExtraCheckpoints::default();
        }
        let tables = f64::from(self.tables);
        let stored_files = traffic.files.objects * (retention.as_f64() + REMOVED_FILE_SECONDS);
        let cost = CheckpointCost {
            actions: (stored_files / tables) as u64,
            bytes: (self.checkpoint_bytes(traffic, retention) / tables) as u64,
            retention: retention.as_duration(),
        };
        let commits_per_second = traffic.entries.objects / tables;
        let distance = cost.steady_distance(commits_per_second) as f64;
        let count =
            (commits_per_second * self.seconds_between_rounds(retention) / distance).floor();
        ExtraCheckpoints {
            count,
            covered_entries: count * distance,
        }
    }

    /// Adds up the producers' checkpoints, which get larger and rarer as a table grows.
    fn checkpoints_after_a_month(&self, traffic: &Traffic) -> Stored {
        if self.checkpoint_interval == 0 {
            return Stored::default();
        }
        let interval = self.checkpoint_interval as f64;
        let tables = f64::from(self.tables);
        let last_version = traffic.entries.objects * MONTH_SECONDS / tables;
        let files_per_version = traffic.files.objects / traffic.entries.objects;
        let bytes_per_version = files_per_version * self.file_bytes(traffic).live;

        let mut checkpoints = Stored::default();
        let mut version = interval;
        while version <= last_version {
            checkpoints.bytes += version * bytes_per_version * tables;
            checkpoints.objects += tables;
            version += interval * (version * CHECKPOINT_GROWTH / interval).ceil();
        }
        checkpoints
    }

    /// The bytes per data file in a checkpoint, including the statistics of the file's rows.
    fn file_bytes(&self, traffic: &Traffic) -> FileBytes {
        let mut bytes = if self.has_group_commit(traffic.messages) {
            GROUP_FILE_BYTES
        } else {
            FILE_BYTES
        };
        bytes.live += STATISTICS_SHARE * self.statistics_bytes();
        bytes
    }

    /// The size of one checkpoint, summed over all tables.
    fn checkpoint_bytes(&self, traffic: &Traffic, retention: Seconds) -> f64 {
        let FileBytes { live, removed } = self.file_bytes(traffic);
        traffic.files.objects * (retention.as_f64() * live + REMOVED_FILE_SECONDS * removed)
    }

    /// The requests a second that retention sends once the tables are as old as the retention
    /// period. They are known only for s3mq's own client.
    pub(super) fn retention_load(&self, traffic: &Traffic) -> Load {
        let (Some(retention), Client::S3mq) = (self.retention, self.client) else {
            return Load::default();
        };
        let tables = f64::from(self.tables);
        let pause_seconds = self.seconds_between_rounds(retention);
        let file_lifetime_seconds = retention.as_f64() + DELETED_FILE_RETENTION.as_f64();

        let entries_per_second = traffic.entries.objects / tables;
        let long_log = RetentionOptions::LONG_LOG as f64;

        // Once a table has had enough versions, only one round a day lists its data files.
        let mut listed_files = traffic.files.objects * file_lifetime_seconds / tables;
        if entries_per_second * MONTH_SECONDS >= long_log {
            listed_files *= pause_seconds / RetentionOptions::LISTING_INTERVAL.as_secs_f64();
        }

        let round = Round {
            is_log_long: entries_per_second * retention.as_f64() >= long_log,
            new_entries: entries_per_second * pause_seconds,
            extra: self.extra_checkpoints(traffic, retention),
            expired_entries: entries_per_second * pause_seconds,
            expired_files: traffic.files.objects * pause_seconds / tables,
            listed_files,
            checkpoint_bytes: self.checkpoint_bytes(traffic, retention) / tables,
        };
        let rounds_per_second = tables / pause_seconds;
        round.requests() * rounds_per_second
    }

    fn seconds_between_rounds(&self, retention: Seconds) -> f64 {
        match self.round_interval {
            Some(interval) => interval.as_f64(),
            None => RetentionOptions::pause_for(retention.as_duration()).as_secs_f64(),
        }
    }
}

/// The checkpoints that producers make between two rounds.
#[derive(Default)]
struct ExtraCheckpoints {
    count: f64,
    /// The new entries up to the last of these checkpoints. The round only lists them.
    covered_entries: f64,
}

/// The amount of work for one retention round on one table.
struct Round {
    is_log_long: bool,
    new_entries: f64,
    extra: ExtraCheckpoints,
    expired_entries: f64,
    expired_files: f64,
    /// The data files that the average round lists.
    listed_files: f64,
    checkpoint_bytes: f64,
}

impl Round {
    /// The requests of the round. It commits the removal of expired files, reads the new log
    /// entries for its checkpoint, and lists files to find those to delete. DELETEs are free.
    fn requests(&self) -> Load {
        let listed_entries = if self.is_log_long {
            self.expired_entries + self.extra.covered_entries
        } else {
            self.new_entries * ENTRY_LISTINGS
        };
        let listed_keys = listed_entries + self.listed_files;
        let work = Load {
            puts: (self.expired_files / RetentionOptions::FILES_A_COMMIT as f64).ceil(),
            gets: self.new_entries - self.extra.covered_entries,
            lists: listed_keys / KEYS_PER_LIST,
            bytes_sent: self.checkpoint_bytes,
            bytes_received: self.checkpoint_bytes * CHECKPOINT_READS,
        };
        let extra_checkpoint = Load {
            lists: if self.is_log_long { 0.0 } else { 1.0 },
            bytes_sent: self.checkpoint_bytes,
            bytes_received: self.checkpoint_bytes * EXTRA_CHECKPOINT_READS,
            ..EXTRA_CHECKPOINT
        };
        self.fixed_requests() + work + extra_checkpoint * self.extra.count
    }

    /// The requests that don't grow with the traffic.
    fn fixed_requests(&self) -> Load {
        if !self.is_log_long {
            EMPTY_ROUND
        } else if self.expired_entries > 0.0 {
            EMPTY_ROUND_OF_A_LONG_LOG + CUT_OF_A_LONG_LOG
        } else {
            EMPTY_ROUND_OF_A_LONG_LOG
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::spec::tests::{info_of, rows_of};
    use crate::spec::workload::KeyColumn;
    use s3mq_clock::Anchor;
    use s3mq_queue::Queue;
    use s3mq_queue::admin::s3;
    use s3mq_queue::measure::PreloadOptions;
    use s3mq_queue::storage::Config;
    use s3mq_server::{Faults, Server};

    /// The bill of 1,500 messages a second, of 400 bytes each.
    fn bill(flags: &str) -> Bill {
        let deployment = Deployment::of_flags(&format!("--autocommit-duration-ms 500 {flags}"));
        let sample = Traffic {
            messages: 1.0,
            files: Stored {
                bytes: 400.0,
                objects: 0.0,
            },
            ..Traffic::default()
        };
        let rate = "1500".parse().unwrap();
        deployment.bill(&deployment.least_traffic_at(rate, &sample), rate)
    }

    #[test]
    fn the_floor_has_one_commit_an_interval_and_no_subscription() {
        let Bill { parts, floor, .. } =
            bill("--producers 3 --subscription a,b --subscription-type key_shared --consumers 2");

        // 6 + 2 PUTs and 4 x (6 + 2) GETs a second.
        assert_eq!(floor.data.round(), 104.0);
        assert_eq!(floor.commits.round(), 26.0);
        assert_eq!(floor.finding_commits.round(), 8.0);
        assert_eq!((floor.total() - floor.storage).round(), 139.0);

        assert_eq!(parts.data, floor.data);
        assert!(parts.commits > 3.0 * floor.commits);
        assert!(parts.subscriptions > 0.0);
    }

    #[test]
    fn log_entries_and_checkpoints_are_billed() {
        let gib = |flags| {
            let Bill { parts, floor, .. } = bill(flags);
            (parts.storage - floor.storage) / 0.023
        };
        let entries = 2.0 * MONTH_SECONDS * 800.0 / GIGABYTE;
        assert!((gib("--checkpoint-interval 0") - entries).abs() < 1e-6);
        // Together, checkpoints that grow by a twentieth are about 21 times as large as the last.
        let last = 2.0 * MONTH_SECONDS * FILE_BYTES.live / GIGABYTE;
        assert!(
            (19.0..22.0).contains(&((gib("") - entries) / last)),
            "{}",
            gib("")
        );
        let hourly =
            168.0 * 2.0 * 86_400.0 * (7.0 * FILE_BYTES.live + FILE_BYTES.removed) / GIGABYTE;
        let of_checkpoints = |flags| gib(flags) - entries * 168.0 / 730.0;
        assert!(
            (of_checkpoints("--retention 7d --checkpoint-interval 1000") - hourly).abs() < 1e-6
        );
        // An hour has 7,200 commits, and an extra checkpoint follows each 2,000.
        assert!((of_checkpoints("--retention 7d") - 4.0 * hourly).abs() < 1e-6);
    }

    #[test]
    fn each_checkpoint_has_the_statistics_of_rows() {
        let bytes = Deployment::of_flags("--retention 1d --checkpoint-interval 1000");
        let rows = Deployment {
            rows: Some(rows_of("id", KeyColumn::Omitted)),
            ..bytes.clone()
        };
        let traffic = Traffic {
            files: Stored {
                bytes: 0.0,
                objects: 1.0,
            },
            ..Traffic::default()
        };
        let more = rows.checkpoints(&traffic).bytes - bytes.checkpoints(&traffic).bytes;
        assert_eq!(more, 24.0 * 86_400.0 * 100.0);
    }

    #[s3mq_testkit::test]
    #[ignore = "slow"]
    async fn a_round_of_retention_costs_what_is_calculated() {
        // The rules count the requests of all of a round's connections.
        let rule =
            |method| format!("[[rule]]\nmethod = '{method}'\naction = 'delay'\ndelay_ms = 1\n");
        let faults = Faults::parse(&["PUT", "GET", "LIST"].map(rule).concat()).ok();
        let server = s3mq_server::Config {
            faults,
            ..s3mq_server::Config::in_memory("s3mq")
        };
        let server = Server::start(server).await.unwrap();
        let sent = || {
            let [puts, gets, lists] =
                [0, 1, 2].map(|rule| server.fault_counts()[rule].matched as f64);
            Load {
                puts,
                gets,
                lists,
                ..Load::default()
            }
        };

        let keys = server.credentials();
        let config = Config::of_server(
            &server.endpoint(),
            "s3mq",
            &keys.access_key,
            &keys.secret_key,
        )
        .unwrap();
        let store = s3::connect(config, |_| None).await.unwrap();
        let queue = Queue::at(&store, "t".parse().unwrap()).unwrap();
        let options = RetentionOptions::new(Duration::from_secs(86_400));

        let prices = info_of("").pricing.prices;
        let mut stored_files = 0.0;
        let mut covered_entries = 0.0;
        for versions in [10, 10, 1_100, RetentionOptions::LONG_LOG, 100] {
            // This step only makes the log long. It ends with a checkpoint, and has no round.
            let only_ages = versions == RetentionOptions::LONG_LOG;
            let columns = Vec::new();
            let anchor = Anchor::now();
            let ageing = PreloadOptions {
                versions,
                producers: std::num::NonZeroU16::MIN,
                group_commit: false,
                checkpoint_interval: if only_ages { 2 * versions } else { 0 },
                columns,
                append_to_existing: false,
                anchor,
            };
            queue
                .preload(ageing, || Some(vec![0]), |_| {})
                .await
                .unwrap();
            stored_files += versions as f64;
            if only_ages {
                covered_entries = versions as f64;
                continue;
            }

            let before = sent();
            queue.maintain(&options).await.unwrap();
            let sent = sent().combine(before, |now, then| now - then);

            let is_log_long = stored_files >= RetentionOptions::LONG_LOG as f64;
            let checkpoint_bytes = stored_files * FILE_BYTES.live;
            let round = Round {
                new_entries: covered_entries + versions as f64,
                extra: ExtraCheckpoints {
                    count: 0.0,
                    covered_entries,
                },
                is_log_long,
                expired_entries: 0.0,
                expired_files: 0.0,
                listed_files: if is_log_long { 0.0 } else { stored_files },
                checkpoint_bytes,
            };
            let ratio = prices.usd_per_second(round.requests()) / prices.usd_per_second(sent);
            assert!(
                (0.85..=1.15).contains(&ratio),
                "sent {sent:?}, calculated {:?}",
                round.requests()
            );
        }
    }
}
