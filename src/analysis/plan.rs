//! Calculates what a bench would send, store and cost, without any request to a store. To find the
//! size of the data files, it encodes one as a producer would. The number of requests is that of a
//! store that keeps up.

use serde::Serialize;

use super::cost::MONTH_SECONDS;
use super::deployment::{ENTRY_BYTES, MISSES_AN_INTERVAL, PRODUCER_MISSES};
use super::kafka_cost::{KafkaCost, KafkaTopic};
use super::saving::spare_seconds;
use super::workload::Workload;
use super::{Deployment, Saving, Stored, Traffic};
use crate::model::bill::Bill;
use crate::model::config::{CommitInterval, OutputArgs};
use crate::model::cost::{Load, Prices};
use crate::model::result::RunInfo;
use crate::model::units::{Rate, Seconds};
use crate::model::workload::{Payload, Records};
use s3mq_queue::{Batch, DataCompression};

/// The plan of a bench.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) rates: Vec<RatePlan>,
    /// The store whose prices are used.
    pub(crate) prices: String,
    pub(crate) repeat: u16,
    /// Where the messages are stored.
    pub(crate) place: &'static str,
    /// Whether the messages stay in the store after the bench.
    pub(crate) keeps_data: bool,
    /// What the PUTs for ageing the tables of a rate cost.
    pub(crate) preload_usd: f64,
    pub(crate) broker_usd: Option<f64>,
    pub(crate) commit_seconds: f64,
    pub(crate) retention_seconds: Option<f64>,
    pub(crate) average_rate: Option<Rate>,
    pub(crate) has_kms: bool,
    pub(crate) kafka: KafkaTopic,
    pub(super) workload: Workload,
}

/// The plan of one rate.
#[derive(Debug, Serialize)]
pub(crate) struct RatePlan {
    pub(crate) rate: Rate,
    pub(crate) messages: u64,
    pub(crate) seconds: f64,
    pub(crate) file_bytes: u64,
    pub(crate) puts: u64,
    /// The minimum and the maximum, as in all pairs below.
    pub(crate) gets: [u64; 2],
    pub(crate) lists: [u64; 2],
    /// What the bench pays for its requests.
    pub(crate) usd: [f64; 2],
    /// The requests at this rate in the steady state. The fields below describe production at the
    /// average rate.
    pub(crate) per_second: [Load; 2],
    /// The requests of producers and consumers, the storage of data files, and machines.
    pub(crate) usd_per_month: [f64; 2],
    pub(crate) bill: [Bill; 2],
    /// The one change that would save most within the objective.
    pub(crate) saving: Option<Saving>,
    /// Data files and log entries.
    pub(crate) stored: Stored,
    pub(crate) checkpoints: Stored,
    pub(crate) replay: Replay,
    /// The estimate of the same topic on Kafka.
    pub(crate) kafka: KafkaCost,
}

/// What it takes a consumer on each table to read all that the retention keeps or, without one, a
/// month's messages.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Replay {
    /// One GET for each log entry and each data file.
    pub(crate) gets: u64,
    pub(crate) bytes: u64,
    pub(crate) seconds: f64,
    /// How many times as fast as the producers the replay is.
    pub(crate) factor: f64,
    pub(crate) usd: f64,
}

impl Replay {
    /// What a consumer is assumed to reach while it reads ahead. docs/cost.md has the reasons.
    pub(crate) const GETS_PER_SECOND: f64 = 2_000.0;
    pub(crate) const BYTES_PER_SECOND: f64 = 500e6;

    /// `written` is what the producers of all `tables` write in a second.
    fn new(written: Stored, kept_seconds: f64, tables: f64, prices: &Prices) -> Self {
        let (gets, bytes) = (written.objects * kept_seconds, written.bytes * kept_seconds);
        let seconds = (gets / Self::GETS_PER_SECOND).max(bytes / Self::BYTES_PER_SECOND) / tables;
        let usd = prices.usd_per_second(Load {
            gets,
            bytes_received: bytes,
            ..Load::default()
        });
        Self {
            gets: gets.round() as u64,
            bytes: bytes.round() as u64,
            seconds,
            factor: kept_seconds / seconds,
            usd,
        }
    }
}

/// The time that a rate takes in addition to streaming, in seconds: starting the roles, emptying
/// the tables.
const SECONDS_BESIDE: f64 = 1.0;
/// The latency that a plan allows for the store with small data files and with full ones, in
/// seconds. On modelled S3 Standard, the p99 exceeds the commit interval by 0.2 s with small
/// files, and by 0.7 s with full ones.
const STORE_SECONDS: f64 = 0.5;
const FULL_FILE_SECONDS: f64 = 1.0;
/// The shortest interval at which a producer hands messages over, in microseconds.
const HAND_OVER_US: i64 = 1_000;

// The following figures were counted on the embedded store and SeaweedFS, with commits every 20 ms
// to 2 s.

/// Commit PUTs that lose their version to another producer when a table is created and when streams
/// end, for each producer of the table but the first.
const LOST_PUTS: f64 = 3.5;
/// GETs of log entries that don't exist yet, of a consumer while it starts and ends.
const MISSES_BESIDE: f64 = 40.0;
/// The most LISTs of a producer or a consumer, not counting the LISTs of group commits and of idle
/// consumers.
const LISTS_A_ROLE: f64 = 5.0;

impl Plan {
    /// The plan for these rates, each run `repeat` times. `records` are the user's own messages, if
    /// any.
    ///
    /// # Errors
    /// If the plan depends on the store, or no data file can be encoded. The text is one line.
    pub(crate) fn new(
        info: &RunInfo,
        records: Option<&Records>,
        rates: &[Rate],
        repeat: u16,
        output: &OutputArgs,
        is_embedded: bool,
    ) -> Result<Self, String> {
        let CommitInterval::Ms(commit_ms) = info.run.commit.autocommit_duration_ms else {
            return Err(
                "how often --commit-interval auto commits depends on the store: give an interval"
                    .to_owned(),
            );
        };
        let commit_seconds = commit_ms as f64 / 1e3;
        let planner = Planner {
            info,
            records,
            deployment: Deployment::new(info),
        };
        let rates = rates
            .iter()
            .map(|&rate| planner.plan(rate))
            .collect::<Result<_, _>>()?;
        // A data file and an entry for each version.
        let preload_puts = 2 * info.run.preload_versions * u64::from(info.run.processes.tables);
        Ok(Self {
            rates,
            prices: info.prices.name.clone(),
            repeat,
            place: if is_embedded {
                "the embedded store"
            } else {
                "the bucket"
            },
            keeps_data: output.keep_data,
            broker_usd: info.broker_usd_per_month,
            commit_seconds,
            average_rate: info.average_rate,
            has_kms: info.kms_per_million.is_some(),
            kafka: KafkaTopic::new(info),
            workload: Workload::new(info),
            preload_usd: preload_puts as f64 * info.prices.put_list_per_million / 1e6,
            retention_seconds: info.run.retention.retention.map(Seconds::as_f64),
        })
    }
}

/// What all rates of a plan share.
struct Planner<'a> {
    info: &'a RunInfo,
    records: Option<&'a Records>,
    deployment: Deployment,
}

impl Planner<'_> {
    fn plan(&self, rate: Rate) -> Result<RatePlan, String> {
        let Self {
            info, deployment, ..
        } = self;
        let (length, billed_rate) = (info.run.seconds_to_stream, deployment.billed_rate(rate));
        let run = self.traffic(rate, length)?;
        let totals = self.totals(run, length.as_f64());
        // Calculate over a day, so that a last, shortened commit interval doesn't matter.
        let steady = |rate| self.traffic(rate, Seconds::whole(86_400));
        let ran = steady(rate)?;
        let billed = if billed_rate == rate {
            ran
        } else {
            steady(billed_rate)?
        };
        let Traffic { files, entries, .. } = billed[0];
        let kept_seconds = deployment.retention.map(Seconds::as_f64);
        let usd_per_month = billed.map(|traffic| {
            let cost = traffic.cost(&info.prices, info.kms_per_million, deployment.idle_pause);
            let retained = deployment
                .retention
                .map(|kept| cost.with_retention(&info.prices, kept, &[], 0.0));
            retained.unwrap_or(cost).usd_per_month()
        });
        let objective = Vec::from_iter(info.objective.iter().filter_map(|one| one.parse().ok()));
        let spare = spare_seconds(&objective, rate, |limit, share| {
            // A longer interval makes larger files, so they count as large as the limit allows.
            let fill = deployment.file_fill(rate, limit.max_seconds()? / share);
            let store_seconds = STORE_SECONDS.max(fill * FULL_FILE_SECONDS);
            Some(share * deployment.commit_seconds + store_seconds)
        });
        Ok(RatePlan {
            rate,
            messages: rate.messages_in(length).max(1),
            seconds: length.as_f64() + SECONDS_BESIDE,
            file_bytes: (run[0].files.bytes * length.as_f64()).round() as u64,
            puts: totals[0].puts as u64,
            gets: totals.map(|totals| totals.gets as u64),
            lists: totals.map(|totals| totals.lists as u64),
            usd: totals.map(|totals| info.prices.usd_per_second(totals)),
            per_second: ran.map(|traffic| traffic.load()),
            usd_per_month,
            bill: billed.map(|traffic| deployment.bill(&traffic, billed_rate)),
            saving: deployment
                .savings(billed[0], Deployment::most_traffic, billed_rate, spare)
                .first()
                .copied(),
            stored: Stored::retained(files, entries, kept_seconds),
            checkpoints: deployment.checkpoints(&billed[0]),
            replay: Replay::new(
                files + entries,
                kept_seconds.unwrap_or(MONTH_SECONDS),
                deployment.tables.into(),
                &info.prices,
            ),
            kafka: KafkaTopic::new(info).cost(kafka_bytes(info, billed_rate, files.bytes)),
        })
    }

    /// The least and the most traffic of a rate that streams for so long, without what is sent
    /// once.
    fn traffic(&self, rate: Rate, length: Seconds) -> Result<[Traffic; 2], String> {
        let deployment = &self.deployment;
        let (messages, seconds) = (rate.messages_in(length).max(1) as f64, length.as_f64());
        let [files, commits] = deployment.files_and_commits(messages, seconds);
        let messages_a_file = (messages / files).round().max(1.0);
        let a_file = file_bytes(self.info, self.records, rate, messages_a_file as u64)? as f64;
        let files = Stored {
            bytes: a_file * messages / messages_a_file / seconds,
            objects: files / seconds,
        };
        let least = deployment.least_traffic(rate.per_second(), files, commits / seconds);
        Ok([least, deployment.most_traffic(least)])
    }

    /// The least and the most requests of a bench with this traffic for `seconds`, with its start
    /// and its end.
    fn totals(&self, [least, most]: [Traffic; 2], seconds: f64) -> [Load; 2] {
        let (deployment, followers) = (&self.deployment, self.deployment.all_followers());
        let (producers, tables) = (
            f64::from(deployment.producers),
            f64::from(deployment.tables),
        );
        // One entry creates the table, and one ends the stream of each producer.
        let (entries, others) = (tables + producers, deployment.other_producers());
        let puts = entries + LOST_PUTS * (producers - tables);
        let gets = entries * (deployment.followers() + others);
        let once = Load {
            puts,
            gets,
            bytes_sent: puts * ENTRY_BYTES,
            ..Load::default()
        };
        let misses =
            MISSES_AN_INTERVAL * SECONDS_BESIDE / deployment.commit_seconds + MISSES_BESIDE;
        let at_most = Load {
            gets: misses * followers + PRODUCER_MISSES * entries * others,
            lists: LISTS_A_ROLE * (producers + followers),
            ..Load::default()
        };
        let least = least.load() * seconds + once;
        // The minimum is lower than the estimate: a producer that has ended, for example, reads no
        // later entries.
        [
            Load {
                gets: least.gets * 0.9,
                ..least
            },
            most.load() * seconds + once + at_most,
        ]
    }
}

/// The bytes a second that Kafka would get: those of the messages, or of the data files if
/// compression makes them smaller.
fn kafka_bytes(info: &RunInfo, rate: Rate, of_files: f64) -> f64 {
    let of_messages = rate.per_second() * (info.mean_message_bytes() + info.mean_key_bytes());
    // Rows are smaller than their JSON even without compression.
    let is_json = info.rows.is_some() && info.message.data_compression == DataCompression::None;
    if is_json {
        of_messages
    } else {
        of_messages.min(of_files)
    }
}

/// The size in bytes of a data file with this many messages.
fn file_bytes(
    info: &RunInfo,
    records: Option<&Records>,
    rate: Rate,
    messages: u64,
) -> Result<u64, String> {
    let producers = u64::from(info.run.processes.producers);
    let mut payload = Payload::with_ratio(
        info.message.message_size,
        info.message.payload,
        info.compression_ratio,
        info.run.arrival.seed,
    );
    let keys = info.run.keys.keys(info.run.arrival.seed);
    let start_us = s3mq_clock::wall_us();
    let table = info.rows.as_ref().map(|rows| &rows.table);
    let mut batch = table.map_or_else(
        || Batch::with_capacity(messages as usize, 0),
        |table| table.batch(),
    );
    let mut handed_over = 0;
    for number in 0..messages {
        let due_us = start_us + rate.due_us(number * producers);
        // With group commits, the data file itself contains the times at which its messages were
        // handed over.
        if info.run.group_commit.is_on() && due_us / HAND_OVER_US != handed_over {
            handed_over = due_us / HAND_OVER_US;
            batch.handed_over_at(due_us);
            batch.sealed_at(due_us);
        }
        match (records, table) {
            (None, _) => batch.push_with(|values| payload.write(due_us, values)),
            (Some(records), Some(table)) => {
                let key = keys.map(|keys| keys.key_at(number));
                table
                    .push(&mut batch, records.message_at(number), due_us, key)
                    .map_err(|error| error.to_string())?;
                continue;
            }
            (Some(records), None) => {
                batch.push(records.message_at(number));
                batch.push_due_us(due_us);
            }
        }
        if let Some(keys) = &keys {
            keys.push(number, &mut batch);
        }
    }
    batch.file_bytes(info.message.data_format())
}
