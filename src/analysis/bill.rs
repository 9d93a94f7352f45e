//! The bill of a month: the traffic of producers and consumers at the store's prices. The costs of
//! a table that has reached its retention are calculated, since no short run shows them.

use super::cost::{HOURS_A_MONTH, MONTH_SECONDS};
use super::traffic::Traffic;
use super::{Deployment, Stored};
use crate::model::bill::{Bill, Charges, Loads};
use crate::model::config::DELETED_FILE_RETENTION;
use crate::model::cost::{GIGABYTE, Load};
use crate::model::result::StepReport;
use crate::model::units::{Rate, Seconds};
use s3mq_queue::{IDLE_LIST_INTERVAL, RetentionOptions};

/// The approximate bytes in a checkpoint for each live data file, and for each removed file. Group
/// commit has longer names.
const FILE_BYTES: [f64; 2] = [22.0, 16.0];
const GROUP_FILE_BYTES: [f64; 2] = [34.0, 27.0];
/// The share of their size that statistics have in a compressed checkpoint.
const STATISTICS_SHARE: f64 = 0.2;
/// How long checkpoints name a removed file: until a round of retention has deleted it.
const REMOVED_FILE_SECONDS: f64 = RetentionOptions::DELETED_FILE_RETENTION.as_secs_f64();
/// Producers' checkpoints are at least this share of the table's versions apart.
const CHECKPOINT_GROWTH: f64 = 0.05;

/// The keys in one answer to a LIST.
const KEYS_A_LIST: f64 = 1_000.0;
/// A round of retention on a table with nothing new: its lease, opening the table, and its
/// checkpoint.
const EMPTY_ROUND: Load = Load {
    puts: 4.0,
    gets: 20.0,
    lists: 6.0,
    bytes_sent: 0.0,
    bytes_received: 0.0,
};
/// How often a round reads and lists each log entry since the last round, and reads a checkpoint.
const ENTRY_READS: f64 = 3.0;
const ENTRY_LISTINGS: f64 = 4.0;
const CHECKPOINT_READS: f64 = 3.0;

impl Deployment {
    /// The bill of a rate that was run; `None` if the result doesn't record what its requests were
    /// for.
    pub(crate) fn measured_bill(&self, step: &StepReport) -> Option<Bill> {
        let bill = || {
            self.paced_like(step)
                .bill(&Traffic::billed(step, self), self.billed_rate(step.rate))
        };
        step.loads.map(|_| bill())
    }

    /// The dollars a month of a rate that was run, if its roles had sent these `loads`.
    pub(crate) fn usd_with(&self, step: &StepReport, loads: Loads) -> f64 {
        let changed = StepReport {
            loads: Some(loads),
            ..step.clone()
        };
        let traffic = Traffic::billed(&changed, self);
        self.paced_like(step).charges(&traffic).total()
    }

    /// The dollars a month that the roles of a rate would add at most, if they weren't notified. They
    /// would then send the GETs and LISTs of the log that a plan allows at most.
    pub(super) fn polling_usd(&self, step: &StepReport) -> f64 {
        let deployment = self.paced_like(step);
        let sent = Traffic::billed(step, self);
        let least = deployment.least_traffic(sent.messages, sent.files, sent.entries.objects);
        let most = deployment.most_traffic(least);
        let of_the_log = |loads: Loads| loads.commits + loads.finding_commits;
        let lacking = of_the_log(most.loads)
            .combine(of_the_log(sent.loads), |most, sent| (most - sent).max(0.0));
        let polls = Load {
            gets: lacking.gets,
            lists: lacking.lists,
            ..Load::default()
        };
        self.usd_per_month(polls, Load::default())
    }

    /// The bill for the `traffic` of a rate.
    pub(super) fn bill(&self, traffic: &Traffic, rate: Rate) -> Bill {
        let parts = self.charges(traffic);
        let idle_usd_per_month =
            self.usd_per_month(self.idle_load(), self.without_acks().subscriptions());
        Bill {
            usd_per_month: parts.total(),
            parts,
            floor: self.floor(traffic, rate),
            idle_usd_per_month,
        }
    }

    pub(super) fn charges(&self, traffic: &Traffic) -> Charges {
        let (retention, kept_seconds) = (
            self.retention_load(traffic),
            self.retention.map(Seconds::as_f64),
        );
        let stored = Stored::retained(traffic.files, traffic.entries, kept_seconds)
            + self.checkpoints(traffic);
        Charges {
            retention: self.usd_per_month(retention, retention),
            ..self.priced(traffic, stored)
        }
    }

    fn floor(&self, traffic: &Traffic, rate: Rate) -> Charges {
        let together = Self {
            is_group: true,
            ..self.clone()
        };
        let commits = together.steady_files_and_commits(rate)[1].min(traffic.entries.objects);
        let mut least = self.least_traffic(traffic.messages, traffic.files, commits);
        let Loads {
            uploads,
            commits,
            finding_commits,
            subscriptions,
            ..
        } = &mut least.loads;
        (
            uploads.gets,
            commits.gets,
            commits.lists,
            *subscriptions,
            least.entry_reads[0],
        ) = Default::default();
        // One poll a second where commits are rarer, unless consumers poll less often.
        let polls = self.all_followers().min(self.idle_polls());
        finding_commits.gets = finding_commits.gets.max(polls);
        self.priced(
            &least,
            Stored::retained(
                traffic.files,
                Stored::default(),
                self.retention.map(Seconds::as_f64),
            ),
        )
    }

    /// All charges except retention.
    fn priced(&self, traffic: &Traffic, stored: Stored) -> Charges {
        let kms = traffic.kms_loads();
        let usd = |of: fn(&Loads) -> Load| self.usd_per_month(of(&traffic.loads), of(&kms));
        Charges {
            data: usd(|loads| loads.uploads + loads.downloads),
            commits: usd(|loads| loads.commits),
            finding_commits: usd(|loads| loads.finding_commits),
            subscriptions: usd(|loads| loads.subscriptions),
            retention: 0.0,
            storage: stored.bytes / GIGABYTE * self.prices.storage_gb_month,
            machines: self.prices.machines_hour * HOURS_A_MONTH,
        }
    }

    /// The cost of `load` for a month. `of_objects` has the PUTs and GETs that write or read an
    /// object, and so call KMS.
    fn usd_per_month(&self, load: Load, of_objects: Load) -> f64 {
        let kms = (of_objects.puts + of_objects.gets) * self.kms_per_million.unwrap_or(0.0) / 1e6;
        (self.prices.usd_per_second(load) + kms) * MONTH_SECONDS
    }

    /// The part of a month's bill for `traffic` that is for KMS; `None` if the store doesn't call
    /// it.
    pub(super) fn kms_usd(&self, traffic: &Traffic, with_retention: bool) -> Option<f64> {
        let retention = if with_retention {
            self.retention_load(traffic)
        } else {
            Load::default()
        };
        let of_objects = traffic.kms_loads().total() + retention;
        self.kms_per_million
            .map(|_| self.usd_per_month(Load::default(), of_objects))
    }

    /// This deployment with no acknowledgements to save, so that subscriptions only renew their
    /// leases.
    fn without_acks(&self) -> Self {
        let mut without_acks = self.clone();
        without_acks
            .subscription
            .iter_mut()
            .for_each(|(options, _)| options.ack_interval = options.lease);
        without_acks
    }

    /// The requests a second of all consumers while nothing is sent.
    pub(crate) fn idle_load(&self) -> Load {
        let lists = self.all_followers() / IDLE_LIST_INTERVAL.as_secs_f64();
        Load {
            gets: self.idle_polls(),
            lists,
            ..Load::default()
        } + self.without_acks().subscriptions()
    }

    /// The checkpoints that the store holds at the retention or, without one, after a month. Each
    /// lists all data files.
    pub(super) fn checkpoints(&self, traffic: &Traffic) -> Stored {
        let tables = f64::from(self.tables);
        if let Some(kept) = self.retention {
            // Each round of retention makes a checkpoint. On a table of this age, the producers add
            // few more.
            let rounds = kept.as_f64() / round_seconds(kept);
            return Stored {
                bytes: rounds * self.checkpoint_bytes(traffic, kept),
                objects: rounds * tables,
            };
        }
        let (versions, interval) = (
            traffic.entries.objects * MONTH_SECONDS / tables,
            self.checkpoint_interval as f64,
        );
        let bytes_a_version =
            traffic.files.objects / traffic.entries.objects * self.file_bytes()[0];
        let next = |version: &f64| {
            Some(version + interval * (version * CHECKPOINT_GROWTH / interval).ceil())
        };
        let due = std::iter::successors((interval > 0.0).then_some(interval), next);
        due.take_while(|&version| version <= versions)
            .map(|version| Stored {
                bytes: version * bytes_a_version * tables,
                objects: tables,
            })
            .fold(Stored::default(), |all, one| all + one)
    }

    fn file_bytes(&self) -> [f64; 2] {
        let [live, removed] = if self.is_group {
            GROUP_FILE_BYTES
        } else {
            FILE_BYTES
        };
        [live + STATISTICS_SHARE * self.statistics_bytes(), removed]
    }

    /// The size of one checkpoint of each table, together.
    fn checkpoint_bytes(&self, traffic: &Traffic, retention: Seconds) -> f64 {
        let [live, removed] = self.file_bytes();
        traffic.files.objects * (retention.as_f64() * live + REMOVED_FILE_SECONDS * removed)
    }

    /// The requests a second of retention, on tables that have reached it.
    fn retention_load(&self, traffic: &Traffic) -> Load {
        let Some(kept) = self.retention else {
            return Load::default();
        };
        let (seconds, tables) = (round_seconds(kept), f64::from(self.tables));
        let round = Round {
            new_entries: traffic.entries.objects * seconds / tables,
            expired_files: traffic.files.objects * seconds / tables,
            stored_files: traffic.files.objects * (kept.as_f64() + DELETED_FILE_RETENTION.as_f64())
                / tables,
            checkpoint_bytes: self.checkpoint_bytes(traffic, kept) / tables,
        };
        round.requests() * (tables / seconds)
    }
}

fn round_seconds(retention: Seconds) -> f64 {
    RetentionOptions::pause_for(retention.as_duration()).as_secs_f64()
}

/// What a round of retention finds in a table.
struct Round {
    new_entries: f64,
    expired_files: f64,
    stored_files: f64,
    checkpoint_bytes: f64,
}

impl Round {
    /// A round reads the new log entries for its checkpoint, and lists all data files to find
    /// unused ones. DELETEs are free.
    fn requests(&self) -> Load {
        EMPTY_ROUND
            + Load {
                puts: (self.expired_files / RetentionOptions::FILES_A_COMMIT as f64).ceil(),
                gets: self.new_entries * ENTRY_READS,
                lists: (self.new_entries * ENTRY_LISTINGS + self.stored_files) / KEYS_A_LIST,
                bytes_sent: self.checkpoint_bytes,
                bytes_received: self.checkpoint_bytes * CHECKPOINT_READS,
            }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::model::tests::{info_of, rows_of};
    use s3mq_clock::Anchor;
    use s3mq_queue::storage::Config;
    use s3mq_queue::{PreloadOptions, Queue, Writers, command};
    use s3mq_server::{Faults, Server};

    /// The bill of 1,500 messages a second, of 400 bytes each.
    fn bill(flags: &str) -> Bill {
        let deployment =
            Deployment::new(&info_of(&format!("--autocommit-duration-ms 500 {flags}")));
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
        assert_eq!(
            [floor.data, floor.commits, floor.finding_commits].map(f64::round),
            [104.0, 26.0, 8.0]
        );
        assert_eq!((floor.total() - floor.storage).round(), 139.0);
        assert!(
            parts.data == floor.data
                && parts.commits > 3.0 * floor.commits
                && parts.subscriptions > 0.0
        );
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
        let last = 2.0 * MONTH_SECONDS * FILE_BYTES[0] / GIGABYTE;
        assert!(
            (19.0..22.0).contains(&((gib("") - entries) / last)),
            "{}",
            gib("")
        );
        let hourly = 168.0 * 2.0 * 86_400.0 * (7.0 * FILE_BYTES[0] + FILE_BYTES[1]) / GIGABYTE;
        assert!((gib("--retention 7d") - entries * 168.0 / 730.0 - hourly).abs() < 1e-6);
    }

    #[test]
    fn each_checkpoint_has_the_statistics_of_rows() {
        let bytes = Deployment::new(&info_of("--retention 1d"));
        let rows = Deployment {
            rows: Some(rows_of("id", false)),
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
        let store = command::connect(config, |_| None).await.unwrap();
        let queue = Queue::at(&store, "t".parse().unwrap()).unwrap();
        let options = RetentionOptions {
            retention: Duration::from_secs(86_400),
            deleted_file_retention: DELETED_FILE_RETENTION.as_duration(),
            compact: false,
            files_a_commit: RetentionOptions::FILES_A_COMMIT,
            keep_unacknowledged: false,
            clear_append_only: false,
        };
        let (prices, mut stored_files) = (info_of("").prices, 0.0);
        for versions in [10, 10, 1_100] {
            let (columns, anchor) = (Vec::new(), Anchor::now());
            let ageing = PreloadOptions {
                versions,
                checkpoint_interval: 0,
                columns,
                append_to_existing: false,
                anchor,
            };
            let writers = Writers {
                producers: std::num::NonZeroU16::MIN,
                group_commit: false,
            };
            queue
                .preload(ageing, writers, || Some(vec![0]), |_| {})
                .await
                .unwrap();
            let before = sent();
            queue.maintain(&options).await.unwrap();
            let sent = sent().combine(before, |now, then| now - then);
            stored_files += versions as f64;
            let checkpoint_bytes = stored_files * FILE_BYTES[0];
            let round = Round {
                new_entries: versions as f64,
                expired_files: 0.0,
                stored_files,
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
