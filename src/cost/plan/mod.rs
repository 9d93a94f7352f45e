//! Calculates what a workload would send, store and cost, without any request to a store. To find
//! the size of the data files, it encodes one as a producer would. The number of requests is that
//! of a store that keeps up.

mod break_even;
mod file_sizes;
mod sent_part;

use serde::Serialize;

pub(crate) use self::break_even::{BreakEven, Crossing, MAX_BYTES_PER_SECOND};
use self::file_sizes::FileSizes;
pub(crate) use self::sent_part::whole_file_factor;
use super::time::MONTH_SECONDS;
use super::traffic::calculated::{ENTRY_BYTES, MISSES_PER_INTERVAL, PRODUCER_MISSES};
use super::workload::writes::CrowdedTable;
use super::{
    ClusterCost, ClusterName, CostComparison, Deployment, KafkaSide, LatencyLimit, PricedTraffic,
    Saving, Stored, Traffic,
};
use crate::base::units::{Rate, Seconds};
use crate::results::cost::Load;
use crate::results::cost::bill::Bill;
use crate::spec::TableSpec;
use crate::spec::info::RunInfo;
use crate::spec::options::CommitInterval;
use crate::spec::prices::Prices;
use crate::spec::variant::Variant;
use crate::spec::workload::Records;

/// The plan of one variant.
#[derive(Debug)]
pub(crate) struct Plan {
    pub(crate) info: RunInfo,
    table: TableSpec,
    pub(crate) variant: Variant,
    /// The plans of the rates, lowest rate first.
    pub(crate) rates: Vec<RatePlan>,
    /// `None` if the user gave Kafka's price, or if the search failed.
    pub(crate) break_even: Option<BreakEven>,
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
    /// Whether the producers share their commits at this rate.
    pub(crate) group_commit: bool,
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
    #[serde(skip)]
    pub(crate) crowded_table: Option<CrowdedTable>,
    #[serde(skip)]
    pub(crate) costs: CostComparison,
    billed_rate: Rate,
    /// The estimate for the user's own cluster, or else for the default one.
    pub(crate) kafka: ClusterCost,
    /// `None` if the user has described a cluster, or given its price.
    kafka_tuned: Option<ClusterCost>,
    /// The commit interval, under the name that it has in `summary.csv`.
    autocommit_duration_ms: CommitInterval,
    /// The varied options, as in `summary.csv`.
    variant: String,
}

/// The effort of reading all stored messages again, with one consumer. Without a retention, these
/// are the messages of a month.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Replay {
    /// One GET for each log entry and each data file.
    pub(crate) gets: u64,
    pub(crate) bytes: u64,
    pub(crate) seconds: f64,
    /// The speed of the replay, as a multiple of the producers' rate.
    pub(crate) factor: f64,
    pub(crate) usd: f64,
}

impl Replay {
    /// The throughput that is assumed for a consumer that reads ahead. BENCHMARKS.md explains the
    /// values.
    pub(crate) const GETS_PER_SECOND: f64 = 2_000.0;
    pub(crate) const BYTES_PER_SECOND: f64 = 500e6;

    /// `written` is what the producers write in a second.
    fn new(written: Stored, kept_seconds: f64, prices: &Prices) -> Self {
        let gets = written.objects * kept_seconds;
        let bytes = written.bytes * kept_seconds;
        let seconds = (gets / Self::GETS_PER_SECOND).max(bytes / Self::BYTES_PER_SECOND);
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

/// In a long sweep, data files share a sample if they differ by less than this factor.
const BUCKET_RATIO: f64 = 1.01;
/// A plan with up to this many rates shares no samples, because nearly equal rates can compress
/// very differently.
const MAX_EXACT_RATES: usize = 100;
/// A search or a chart encodes a data file whenever the rate has doubled, and scales it in between.
const COARSE_BUCKET_RATIO: f64 = 2.0;

/// The time that a rate takes in addition to streaming, in seconds: starting the roles, emptying
/// the tables.
const OVERHEAD_SECONDS: f64 = 1.0;
/// The time that a small fleet on a fast store adds to each rate, in seconds. Most of it is the two
/// comparisons of clocks, and the waits for the workers' polls.
const COORDINATION_SECONDS: f64 = 12.0;
/// The latency that a plan allows for the store with small data files and with full ones, in
/// seconds. On modelled S3 Standard, the p99 exceeds the commit interval by 0.2 s with small
/// files, and by 0.7 s with full ones.
const STORE_SECONDS: f64 = 0.5;
const FULL_FILE_SECONDS: f64 = 1.0;

// The following figures were counted on the embedded store and SeaweedFS, with commits every 20 ms
// to 2 s.

/// The number of commit PUTs that lose a race, for each producer of a table beyond the first.
/// Producers race when they create the table, and when they end their streams.
const LOST_PUTS: f64 = 3.5;
/// How often a consumer asks for a log entry that doesn't exist yet, while it starts and ends.
const START_AND_END_MISSES: f64 = 40.0;
/// The most LISTs of a producer or a consumer, not counting the LISTs of group commits and of idle
/// consumers.
const LISTS_PER_ROLE: f64 = 7.0;

/// About how long a bench takes for one sustained rate.
pub(crate) fn run_seconds(info: &RunInfo) -> f64 {
    let mut seconds = info.spec.timing.duration.as_f64() + OVERHEAD_SECONDS;
    if info.environment.workers.is_some() {
        seconds += COORDINATION_SECONDS;
    }
    seconds
}

/// Why a bench can't be planned. Each message fits on one line.
#[derive(Debug, thiserror::Error)]
pub(crate) enum PlanError {
    #[error("how often --commit-interval auto commits depends on the store: give an interval")]
    AutoInterval,
    /// The sample of a data file can't be made.
    #[error("{0}")]
    Encoding(String),
}

impl Plan {
    /// Plans these rates. `records` are the user's own messages, if any. An advised saving keeps
    /// within the `limits`.
    ///
    /// # Errors
    /// If the plan depends on the store, or no data file can be encoded.
    pub(crate) fn new(
        info: &RunInfo,
        table: &TableSpec,
        records: Option<&Records>,
        rates: &[Rate],
        limits: &[LatencyLimit],
    ) -> Result<Self, PlanError> {
        if table.commit_interval == CommitInterval::Auto {
            return Err(PlanError::AutoInterval);
        }

        let bucket_ratio = (rates.len() > MAX_EXACT_RATES).then_some(BUCKET_RATIO);
        let planner = Planner::new(info, table, records, bucket_ratio);
        // The answer quotes the highest rate. That rate is planned first, so that its file is
        // encoded and not scaled from the file of another rate.
        let mut rate_plans = Vec::with_capacity(rates.len());
        for &rate in rates.iter().rev() {
            rate_plans.push(planner.plan(rate, limits)?);
        }
        rate_plans.reverse();

        let searcher = Planner::new(info, table, records, Some(COARSE_BUCKET_RATIO));
        Ok(Self {
            info: info.clone(),
            table: table.clone(),
            variant: info.origin.variant.clone(),
            rates: rate_plans,
            break_even: BreakEven::find(&searcher),
        })
    }

    /// The fewest PUTs that preload the table of one rate: a data file and a log entry for each version.
    pub(crate) fn preload_puts(&self) -> u64 {
        2 * self.table.preload_versions
    }

    /// The costs of this workload at other average rates.
    pub(crate) fn costs_at(
        &self,
        records: Option<&Records>,
        rates: &[Rate],
    ) -> Result<Vec<CostComparison>, PlanError> {
        let planner = Planner::new(&self.info, &self.table, records, Some(COARSE_BUCKET_RATIO));
        rates.iter().map(|&rate| planner.costs(rate)).collect()
    }
}

impl RatePlan {
    /// The range of the requests a second: `4-11`.
    pub(crate) fn requests_in_words(&self) -> String {
        let [least, most] = self.per_second;
        format!("{:.0}-{:.0}", least.requests(), most.requests().ceil())
    }
}

/// What all rates of a plan share.
struct Planner<'a> {
    info: &'a RunInfo,
    commit_interval: CommitInterval,
    file_sizes: FileSizes<'a>,
    deployment: Deployment,
    kafka: KafkaSide,
}

/// The lower and the upper bound of a planned quantity. A plan doesn't know how many polls will
/// miss, or how many commits will lose a race.
#[derive(Clone, Copy)]
struct Estimate<T> {
    least: T,
    most: T,
}

impl<T> Estimate<T> {
    /// Converts both bounds, and returns them as the pair that a [`RatePlan`] holds.
    fn pair<U>(&self, convert: impl Fn(&T) -> U) -> [U; 2] {
        [convert(&self.least), convert(&self.most)]
    }
}

impl<'a> Planner<'a> {
    fn new(
        info: &'a RunInfo,
        table: &'a TableSpec,
        records: Option<&'a Records>,
        bucket_ratio: Option<f64>,
    ) -> Self {
        Self {
            info,
            commit_interval: table.commit_interval,
            file_sizes: FileSizes::new(info, table, records, bucket_ratio),
            deployment: Deployment::new(info, table),
            kafka: KafkaSide::new(info),
        }
    }

    /// The costs of both sides at an average `rate`.
    fn costs(&self, rate: Rate) -> Result<CostComparison, PlanError> {
        let least = self.steady_traffic(rate)?.least;
        Ok(CostComparison {
            store: PricedTraffic::of_plan(&self.deployment, rate, least),
            kafka: self.kafka.clone(),
        })
    }

    fn plan(&self, rate: Rate, limits: &[LatencyLimit]) -> Result<RatePlan, PlanError> {
        let info = self.info;
        let deployment = &self.deployment;

        // The billed traffic comes first, so that its file isn't scaled from the bench's file,
        // whose size depends on the duration.
        let billed_rate = deployment.billed_rate(rate);
        let costs = self.costs(billed_rate)?;
        let billed = self.with_most(costs.store.traffic);
        let peak = self.steady_traffic(rate)?;

        let duration = info.spec.timing.duration;
        let bench = self.traffic(rate, duration)?;
        let requests = self.bench_requests(bench, duration.as_f64());

        let Traffic { files, entries, .. } = billed.least;
        let kept_seconds = deployment.retention_seconds();

        Ok(RatePlan {
            rate,
            messages: rate.messages_in(duration).max(1),
            seconds: run_seconds(info),
            file_bytes: (bench.least.files.bytes * duration.as_f64()).round() as u64,
            puts: requests.least.puts as u64,
            gets: requests.pair(|total| total.gets as u64),
            lists: requests.pair(|total| total.lists as u64),
            usd: requests.pair(|&total| info.pricing.prices.usd_per_second(total)),
            per_second: peak.pair(|traffic| deployment.load(traffic)),
            crowded_table: deployment.crowded_table(rate),
            usd_per_month: billed.pair(|traffic| self.usd_per_month(traffic)),
            bill: billed.pair(|traffic| deployment.bill(traffic, billed_rate)),
            saving: self.largest_saving(rate, &costs.store, limits),
            stored: Stored::retained(files, entries, kept_seconds),
            checkpoints: deployment.checkpoints(&billed.least),
            replay: Replay::new(
                files + entries,
                kept_seconds.unwrap_or(MONTH_SECONDS),
                &info.pricing.prices,
            ),
            billed_rate,
            kafka: self.kafka.cost_on(&self.kafka.cluster, billed_rate),
            kafka_tuned: costs.kafka_cost().on(ClusterName::Tuned).cloned(),
            costs,
            autocommit_duration_ms: self.commit_interval,
            group_commit: deployment.has_group_commit(rate.per_second()),
            variant: info.origin.variant.to_text(),
        })
    }

    /// The traffic of a rate in the steady state. It is calculated over a day, so that a last,
    /// shortened commit interval doesn't matter.
    fn steady_traffic(&self, rate: Rate) -> Result<Estimate<Traffic>, PlanError> {
        self.traffic(rate, Seconds::whole(86_400))
    }

    /// The traffic of a rate that streams for `duration`, without the requests that are sent once.
    fn traffic(&self, rate: Rate, duration: Seconds) -> Result<Estimate<Traffic>, PlanError> {
        let deployment = &self.deployment;
        let messages = rate.messages_in(duration).max(1) as f64;
        let seconds = duration.as_f64();
        let writes = deployment.writes(messages, seconds);

        let messages_per_file = (messages / writes.files).round().max(1.0);
        let bytes_per_file = self.file_sizes.bytes(rate, messages_per_file)?;
        let files = Stored {
            bytes: bytes_per_file * messages / messages_per_file / seconds,
            objects: writes.files / seconds,
        };

        let least = deployment.least_traffic(rate.per_second(), files, writes.commits / seconds);
        Ok(self.with_most(least))
    }

    fn with_most(&self, least: Traffic) -> Estimate<Traffic> {
        let most = self.deployment.most_traffic(least);
        Estimate { least, most }
    }

    /// All requests of a bench that has this traffic for `seconds`, including its start and its
    /// end. The loads are totals, and not per second.
    fn bench_requests(&self, traffic: Estimate<Traffic>, seconds: f64) -> Estimate<Load> {
        let deployment = &self.deployment;
        let producers = f64::from(deployment.producers);
        let other_producers = deployment.other_producers();
        let followers = deployment.all_followers();

        // One entry creates the table, and one ends the stream of each producer.
        let entries = 1.0 + producers;
        let puts = entries + LOST_PUTS * other_producers;
        let start_and_end = Load {
            puts,
            gets: entries * (followers + other_producers),
            bytes_sent: puts * ENTRY_BYTES,
            ..Load::default()
        };

        let mut least = traffic.least.load() * seconds + start_and_end;
        // Some of these GETs may never be sent. For example, a producer that has ended reads no
        // later entries.
        least.gets *= 0.9;

        let idle_misses = MISSES_PER_INTERVAL * OVERHEAD_SECONDS / deployment.commit_seconds;
        let consumer_misses = (idle_misses + START_AND_END_MISSES) * followers;
        let producer_misses = PRODUCER_MISSES * entries * other_producers;
        let possible_extra = Load {
            gets: consumer_misses + producer_misses,
            lists: LISTS_PER_ROLE * (producers + followers),
            ..Load::default()
        };
        let most = traffic.most.load() * seconds + start_and_end + possible_extra;

        Estimate { least, most }
    }

    /// The value of [`RatePlan::usd_per_month`] for this traffic.
    fn usd_per_month(&self, traffic: &Traffic) -> f64 {
        let prices = &self.info.pricing.prices;
        let mut cost = traffic.cost(
            prices,
            self.info.price_basis.kms_per_million,
            self.deployment.idle_pause,
        );
        if let Some(retention) = self.deployment.retention {
            // No round of retention has run, so this changes only the cost of storage.
            cost = cost.with_retention(prices, retention, &[], 0.0);
        }
        cost.usd_per_month()
    }

    /// The change that would save most on the `billed` traffic, within the limits at `rate`.
    fn largest_saving(
        &self,
        rate: Rate,
        billed: &PricedTraffic,
        limits: &[LatencyLimit],
    ) -> Option<Saving> {
        if self.info.origin.fit.is_some() {
            // The fit has used up the time that the objective allows.
            return billed.savings(Some(0.0)).first().copied();
        }
        let mut spare_seconds = Vec::new();
        for &limit in limits {
            if limit.rate.is_some_and(|only| only != rate) {
                continue;
            }
            if limit.rules_out(self.deployment.commit_seconds) {
                return None;
            }
            spare_seconds.push(limit.spare_seconds(self.expected_latency_seconds(limit, rate)));
        }
        let least_spare = spare_seconds.into_iter().reduce(f64::min);
        billed.savings(least_spare).first().copied()
    }

    /// The expected value of the latency that `limit` is about: the wait for the commit, plus an
    /// allowance for the store.
    fn expected_latency_seconds(&self, limit: LatencyLimit, rate: Rate) -> f64 {
        // A longer interval makes larger files, which take the store longer. So the allowance is
        // for the files of the longest interval that the limit permits.
        let longest_interval = limit.max_seconds / limit.share_of_interval;
        let fill = self.deployment.file_fill(rate, longest_interval);
        let store_seconds = STORE_SECONDS.max(fill * FULL_FILE_SECONDS);
        limit.share_of_interval * self.deployment.commit_seconds + store_seconds
    }
}
