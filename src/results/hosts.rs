//! Facts about the hosts that run roles. A local bench has one such host. A fleet has its workers,
//! and never its leader.

use std::collections::BTreeSet;
use std::fmt;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::fleet::FleetReport;
use super::result::StepReport;
use crate::base::system::machine::{CpuUsage, MachineLoad};

/// The idle store's median times for the requests that carry a message.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct RoundTrips {
    /// A PUT and a conditional PUT.
    pub(crate) producer_us: u64,
    /// Two GETs.
    pub(crate) consumer_us: u64,
}

impl RoundTrips {
    pub(crate) fn total_us(self) -> u64 {
        self.producer_us + self.consumer_us
    }
}

/// How one host reaches the store. Each host has its own endpoint and variables.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct StoreAccess {
    pub(crate) round_trips: Option<RoundTrips>,
    pub(crate) is_on_loopback: bool,
    pub(crate) unsigned_payload: bool,
    pub(crate) calls_kms: bool,
    /// The store's address and the settings of uploads, in words.
    pub(crate) description: String,
}

/// What a launcher has measured on one host.
pub(crate) struct HostFacts {
    /// `None` for the bench's own host.
    pub(crate) worker: Option<String>,
    pub(crate) access: StoreAccess,
    pub(crate) cpu: Option<CpuUsage>,
}

/// The hosts that ran the roles of a rate.
#[derive(Default)]
pub(crate) struct RateHosts {
    pub(crate) hosts: Vec<HostFacts>,
    pub(crate) fleet: Option<FleetReport>,
}

/// For how long a pause of the bench process may have delayed messages. A fleet's leader runs
/// neither a role nor the store, so its pause delays no message.
pub(crate) fn delaying_pause_seconds(bench_pause_seconds: f64, fleet: Option<&FleetReport>) -> f64 {
    if fleet.is_some() {
        0.0
    } else {
        bench_pause_seconds
    }
}

/// What was measured on a worker that ran a role.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub(crate) struct WorkerReport {
    /// The worker's name.
    pub(crate) name: String,
    /// How busy the worker's machine was, if that is known.
    pub(crate) machine_load: Option<MachineLoad>,
    /// Like the result's `round_trips_us`, for this worker alone.
    pub(crate) round_trips_us: Option<u64>,
    /// Whether the worker reached the measured store without a network.
    pub(crate) is_on_loopback: bool,
}

/// The load of a host of either kind.
#[derive(Clone, Copy)]
pub(crate) struct HostLoad<'a> {
    /// `None` for the bench's own host.
    pub(crate) worker: Option<&'a str>,
    pub(crate) load: MachineLoad,
}

/// Some hosts, as a sentence names them. Without a worker, that is the bench's own host.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct HostNames {
    workers: BTreeSet<String>,
}

impl HostNames {
    pub(crate) fn of_workers<'a>(names: impl IntoIterator<Item = &'a str>) -> Self {
        Self {
            workers: names.into_iter().map(str::to_owned).collect(),
        }
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.workers.extend(other.workers.iter().cloned());
    }

    pub(crate) fn is_local(&self) -> bool {
        self.workers.is_empty()
    }

    pub(crate) fn possessive(&self) -> &'static str {
        if self.workers.len() > 1 {
            "their"
        } else {
            "its"
        }
    }
}

impl fmt::Display for HostNames {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match Vec::from_iter(&self.workers).as_slice() {
            [] => write!(f, "this machine"),
            [only] => write!(f, "worker {only}"),
            [first, second] => write!(f, "workers {first} and {second}"),
            [first, second, rest @ ..] => {
                write!(f, "workers {first}, {second} and {} more", rest.len())
            }
        }
    }
}

impl StepReport {
    pub(crate) fn host_names(&self) -> HostNames {
        let workers = self.fleet.iter().flat_map(|fleet| &fleet.hosts);
        HostNames::of_workers(workers.map(|worker| worker.host.name.as_str()))
    }

    /// The hosts of this run whose load meets a `condition`.
    pub(crate) fn hosts_with(&self, condition: fn(MachineLoad) -> bool) -> Vec<HostLoad<'_>> {
        let mut hosts = Vec::new();
        if let Some(load) = self.machine_load {
            hosts.push(HostLoad { worker: None, load });
        }
        for worker in &self.workers {
            if let Some(load) = worker.machine_load {
                hosts.push(HostLoad {
                    worker: Some(&worker.name),
                    load,
                });
            }
        }
        hosts.retain(|host| condition(host.load));
        hosts
    }

    pub(crate) fn has_host_with(&self, condition: fn(MachineLoad) -> bool) -> bool {
        !self.hosts_with(condition).is_empty()
    }

    /// The worker that ran the role of this name; `None` for the bench's own host.
    pub(crate) fn worker_of(&self, role: &str) -> Option<&str> {
        let mut workers = self.fleet.as_ref()?.hosts.iter();
        let worker = workers.find(|worker| worker.roles.iter().any(|name| name == role))?;
        Some(&worker.host.name)
    }
}
