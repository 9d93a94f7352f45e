//! A bench over many hosts: its options, and what the results say about the hosts.

use clap::{Args, ValueEnum};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::base::system::machine::Machine;
use crate::base::units::{Seconds, count};
use s3mq_queue::storage::{LakePath, Requests};

/// How long a leader waits for its workers, and a worker for its leader.
pub(crate) const JOIN_TIMEOUT: Seconds = Seconds::whole(300);

/// The options of a leader.
#[derive(Clone, Debug, Args)]
pub(crate) struct FleetArgs {
    /// Run the producers and consumers on the hosts where `s3mq worker --run` was started with this
    /// path, and store a copy of the results under it. Each bench needs a new path [default: they
    /// run on this host]
    #[arg(long, value_name = "s3://BUCKET/PATH")]
    pub(crate) run: Option<LakePath>,

    /// Number of workers to wait for
    #[arg(long, value_name = "COUNT", value_parser = count::<u16>(1..))]
    pub(crate) workers: Option<u16>,

    /// How long to wait for the workers
    #[arg(long, value_name = "SECONDS", default_value_t = JOIN_TIMEOUT)]
    pub(crate) join_timeout_seconds: Seconds,
}

/// The only kind of role that a worker takes. A preload counts as a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ValueEnum, strum::Display)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub(crate) enum Side {
    Producer,
    Consumer,
}

/// The hosts of one rate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct FleetReport {
    /// The workers that had a role.
    pub hosts: Vec<HostReport>,
    /// The requests by which the workers and the leader coordinated since the previous rate. No
    /// other figure includes them.
    pub requests: Requests,
    /// The most by which the hosts' clocks can make a latency too high or too low, in microseconds.
    pub uncertainty_us: u64,
}

/// A worker, as it describes itself.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Host {
    /// The worker's name.
    pub name: String,
    /// The worker's machine, with the limit of its memory.
    pub machine: Machine,
    /// The worker's CPU quota, in processors; `None` without one.
    pub cpu_quota: Option<f64>,
    /// The limit of the worker's open files; `None` without one.
    pub max_open_files: Option<u64>,
}

/// A worker's part in a rate.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct HostReport {
    /// The worker.
    #[serde(flatten)]
    pub host: Host,
    /// The names of the worker's roles.
    pub roles: Vec<String>,
    /// How far the worker's clock was taken to be ahead of the leader's, in microseconds. Its times
    /// are corrected by this.
    pub offset_us: i64,
    /// The bounds of the true offset before the rate.
    pub offset_before: Bounds,
    /// The bounds of the true offset after the rate.
    pub offset_after: Bounds,
}

/// How far one clock is ahead of another.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct Bounds {
    /// The lower bound, in microseconds.
    pub min_us: i64,
    /// The upper bound, in microseconds.
    pub max_us: i64,
}
