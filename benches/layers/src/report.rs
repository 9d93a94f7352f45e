//! The results file. `schemas/layers.schema.json` describes each field.

use serde::{Deserialize, Serialize};

use super::args::Args;
use super::figures::{Comparison, Metric, Row};
use super::job::{Job, Layer, Outcome};
use s3mq::cli::VERSION;
use s3mq::layers::Machine;
use s3mq_queue::deltalake_client::deltalake_version;
use s3mq_queue::storage::Store;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Report {
    pub(super) build: Build,
    pub(super) machine: Machine,
    pub(super) store: String,
    pub(super) store_server: Option<String>,
    pub(super) job: JobInfo,
    pub(super) round_trip: Vec<RoundTripRow>,
    /// A row for each measured layer and metric, ordered by layer and then by metric.
    pub(super) layers: Vec<Row>,
    /// A row for each pair of measured layers and each metric, ordered by pair and then by metric.
    pub(super) comparisons: Vec<Comparison>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Build {
    pub(super) version: String,
    pub(super) rustc: String,
    pub(super) rustflags: String,
    pub(super) deltalake: String,
    pub(super) object_store: String,
    pub(super) aws_sdk_s3: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct JobInfo {
    pub(super) message_bytes: usize,
    payload: String,
    data_encoding: String,
    unsigned_payload: bool,
    pub(super) flood_messages: u64,
    pub(super) batch_messages: u64,
    paced_messages: u64,
    pub(super) rate: f64,
    pub(super) autocommit_duration_ms: f64,
    warmup_seconds: f64,
    least_seconds: f64,
    shortest_flood_seconds: f64,
    pub(super) rounds: u16,
    pub(super) poll_interval_ms: f64,
    max_inflight_batches: usize,
    max_batches_ahead: usize,
}

/// The latency of one kind of request, measured with one request at a time.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct RoundTripRow {
    /// `before` or `after` the rounds.
    pub(super) when: String,
    pub(super) body_bytes: usize,
    pub(super) request: String,
    pub(super) count: usize,
    pub(super) p50_us: u64,
    pub(super) p99_us: u64,
}

/// Two layers that are compared. The upper layer is given as a multiple of the lower layer.
struct Pair {
    upper: Layer,
    lower: Layer,
}

const PAIRS: [Pair; 7] = [
    // The cost of the queue.
    Pair {
        upper: Layer::Queue,
        lower: Layer::Raw,
    },
    // The cost of the whole stack.
    Pair {
        upper: Layer::Service,
        lower: Layer::Raw,
    },
    // The cost of the harness.
    Pair {
        upper: Layer::Service,
        lower: Layer::Queue,
    },
    // The difference between the two HTTP clients.
    Pair {
        upper: Layer::RawSdk,
        lower: Layer::Raw,
    },
    // The cost of each type of subscription.
    Pair {
        upper: Layer::Exclusive,
        lower: Layer::Queue,
    },
    Pair {
        upper: Layer::KeyShared,
        lower: Layer::Queue,
    },
    // The cost of single calls.
    Pair {
        upper: Layer::SingleCalls,
        lower: Layer::Exclusive,
    },
];

/// The outcomes of all rounds of a job, by layer.
#[derive(Debug)]
pub(super) struct Rounds {
    pub(super) job: Job,
    pub(super) outcomes: [Vec<Outcome>; Layer::COUNT],
}

impl Rounds {
    pub(super) fn shortest_seconds(&self) -> f64 {
        self.outcomes
            .iter()
            .flatten()
            .map(|run| run.seconds)
            .fold(f64::INFINITY, f64::min)
    }
}

impl Report {
    pub(super) fn new(
        args: &Args,
        store: &Store,
        round_trip: Vec<RoundTripRow>,
        flood: &Rounds,
        paced: &Rounds,
    ) -> Self {
        let store_times = StoreTimes::new(&round_trip, &flood.job, &paced.job);
        let layers = layer_rows(args, flood, paced, &store_times);
        let comparisons = compare_pairs(&layers);
        Self {
            build: Build::this(),
            machine: Machine::this(),
            store: store.config().describe(),
            store_server: store.server(),
            job: JobInfo::new(args, store, flood, paced),
            round_trip,
            layers,
            comparisons,
        }
    }
}

impl Build {
    /// The build of this program.
    fn this() -> Self {
        Self {
            version: VERSION.to_owned(),
            rustc: env!("S3MQ_BUILD_RUSTC").to_owned(),
            rustflags: env!("S3MQ_BUILD_RUSTFLAGS").to_owned(),
            deltalake: deltalake_version().to_owned(),
            object_store: env!("S3MQ_BUILD_OBJECT_STORE").to_owned(),
            aws_sdk_s3: aws_sdk_s3::meta::PKG_VERSION.to_owned(),
        }
    }
}

impl JobInfo {
    fn new(args: &Args, store: &Store, flood: &Rounds, paced: &Rounds) -> Self {
        Self {
            message_bytes: args.message.bytes(),
            payload: format!("{:?}", args.message.payload).to_lowercase(),
            data_encoding: format!("{:?}", args.producer.data_encoding).to_lowercase(),
            unsigned_payload: store.config().unsigned_payload(),
            flood_messages: flood.job.messages,
            batch_messages: args.batch_messages,
            paced_messages: paced.job.messages,
            rate: args.rate.per_second(),
            autocommit_duration_ms: args.autocommit_duration_ms as f64,
            warmup_seconds: args.warmup().as_secs_f64(),
            least_seconds: args.seconds.as_f64(),
            shortest_flood_seconds: flood.shortest_seconds(),
            rounds: args.rounds,
            poll_interval_ms: args.poll_interval_ms as f64,
            max_inflight_batches: flood.job.max_inflight(),
            max_batches_ahead: flood.job.max_ahead(),
        }
    }
}

/// A row for each metric of each layer that has figures.
fn layer_rows(args: &Args, flood: &Rounds, paced: &Rounds, store_times: &StoreTimes) -> Vec<Row> {
    let half_interval_us = args.commit_interval().as_secs_f64() * 1e6 / 2.0;
    let mut rows = Vec::new();
    for layer in args.layers() {
        if !layer.has_figures() {
            continue;
        }
        for metric in Metric::ALL {
            let rounds = if metric.is_from_flood() { flood } else { paced };
            let values = rounds.outcomes[layer as usize]
                .iter()
                .map(|outcome| metric.value(outcome, half_interval_us))
                .collect();
            let store_share = |median| store_times.share_of(metric, median);
            rows.push(Row::new(layer, metric, values, store_share));
        }
    }
    rows
}

/// Compares each of the [`PAIRS`] metric by metric, if both of its layers have rows.
fn compare_pairs(rows: &[Row]) -> Vec<Comparison> {
    let mut comparisons = Vec::new();
    for pair in PAIRS {
        let upper_rows = rows.iter().filter(|row| row.layer == pair.upper);
        let lower_rows = rows.iter().filter(|row| row.layer == pair.lower);
        for (upper, lower) in upper_rows.zip(lower_rows) {
            comparisons.push(Comparison::new(upper, lower));
        }
    }
    comparisons
}

/// How long the store's own round trips take for one batch of each job.
struct StoreTimes {
    paced_batch_us: f64,
    flood_batch_us: f64,
    flood_batch_messages: f64,
}

impl StoreTimes {
    fn new(round_trips: &[RoundTripRow], flood: &Job, paced: &Job) -> Self {
        // The GET of a log entry isn't measured, so the GET of a paced batch stands in for it.
        let entry_bytes = paced.batch_bytes();
        Self {
            paced_batch_us: batch_us(round_trips, paced.batch_bytes(), entry_bytes),
            flood_batch_us: batch_us(round_trips, flood.batch_bytes(), entry_bytes),
            flood_batch_messages: flood.batch_messages() as f64,
        }
    }

    /// The fraction of a measured time that one batch's round trips to the store account for. For a
    /// latency, the measured time is `value`. For throughput, it is the time per batch at `value`
    /// messages a second.
    ///
    /// Returns `None` for processor time, which excludes the store, and for a latency that isn't
    /// above zero.
    fn share_of(&self, metric: Metric, value: f64) -> Option<f64> {
        match metric {
            Metric::MessagesPerSecond => {
                Some(self.flood_batch_us * value / (self.flood_batch_messages * 1e6))
            }
            Metric::CpuUsPerMessage | Metric::PacedCpuUsPerMessage => None,
            _ if value > 0.0 => Some(self.paced_batch_us / value),
            _ => None,
        }
    }
}

/// The total of a batch's round trips in microseconds: the PUT of its data (`body_bytes`), the
/// conditional PUT, and the reader's GETs of the log entry (about `entry_bytes`) and of the data.
fn batch_us(round_trips: &[RoundTripRow], body_bytes: usize, entry_bytes: usize) -> f64 {
    mean_p50_us(round_trips, "PUT", body_bytes)
        + mean_p50_us(round_trips, "conditional PUT", body_bytes)
        + mean_p50_us(round_trips, "GET", entry_bytes)
        + mean_p50_us(round_trips, "GET", body_bytes)
}

/// The mean of a request's p50 before and after the rounds, or zero if it wasn't measured.
fn mean_p50_us(round_trips: &[RoundTripRow], request: &str, body_bytes: usize) -> f64 {
    let times_us: Vec<_> = round_trips
        .iter()
        .filter(|trip| trip.request == request && trip.body_bytes == body_bytes)
        .map(|trip| trip.p50_us as f64)
        .collect();
    times_us.iter().sum::<f64>() / times_us.len().max(1) as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trip(when: &str, body_bytes: usize, request: &str, p50_us: u64) -> RoundTripRow {
        RoundTripRow {
            when: when.to_owned(),
            body_bytes,
            request: request.to_owned(),
            count: 1,
            p50_us,
            p99_us: p50_us,
        }
    }

    #[test]
    fn a_batchs_round_trips_are_the_mean_of_before_and_after() {
        let mut trips = Vec::new();
        for (when, times) in [("before", 1), ("after", 3)] {
            trips.push(trip(when, 10, "GET", 100 * times));
            trips.push(trip(when, 10, "absent GET", 7));
            trips.push(trip(when, 1_000, "PUT", 1_000 * times));
            trips.push(trip(when, 1_000, "conditional PUT", 50 * times));
            trips.push(trip(when, 1_000, "GET", 500 * times));
        }
        assert_eq!(
            batch_us(&trips, 1_000, 10),
            2_000.0 + 100.0 + 200.0 + 1_000.0
        );
    }
}
