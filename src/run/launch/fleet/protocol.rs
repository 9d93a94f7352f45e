//! The messages between a leader and its workers. The leader never sends a command line, a local
//! path, an address or a secret.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::clocks::{Beacon, BeaconWrites, Probe};
use crate::base::system::machine::CpuUsage;
use crate::results::events::{Event, Requests};
use crate::spec::role::Role;

/// Identifies a role among all the roles that one worker was ordered to start.
pub(super) type RoleId = usize;

/// A message from the leader to a worker.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Order {
    /// Download the payload file, and then send an [`Answer`].
    FetchPayload,
    /// Begin to write these beacons.
    StartBeacons(Vec<Beacon>),
    /// Stop writing the beacons, and then send an [`Answer`].
    FinishBeacons,
    /// Wait for the beacon, read it repeatedly with about `pause` between reads, and then send an
    /// [`Answer`].
    ReadBeacon {
        beacon: Beacon,
        pause: Duration,
    },
    /// Start a role. `offset_us` is how far the worker's clock is ahead of the leader's clock,
    /// `role.anchor`.
    Start {
        id: RoleId,
        role: Box<Role>,
        offset_us: i64,
        has_raw_output: bool,
    },
    Tell(RoleId, WorkerCommand),
    /// Upload the consumers' result files, and then send an [`Answer`].
    SendFiles,
    Leave,
}

/// A serializable call of a method of [`Worker`](crate::run::launch::Worker).
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum WorkerCommand {
    StartAt(i64),
    EndAfter(u64),
    AskToEnd,
    End,
}

/// A message from a worker to the leader.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Report {
    Answer(Answer),
    Event(RoleId, Box<Event>),
    /// A role has ended. The result is its raw wait status, or an error message.
    Ended(RoleId, Result<i32, String>),
    /// The worker is leaving the run, for the given reason.
    Left(String),
}

/// A worker's confirmation that it has carried out an order.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Answer {
    /// The timed reads for [`Order::ReadBeacon`]; empty for other orders.
    pub(super) probes: Vec<Probe>,
    /// The timed writes for [`Order::FinishBeacons`]; empty for other orders.
    pub(super) writes: Vec<BeaconWrites>,
    /// The load during the rate for [`Order::SendFiles`]; `None` for other orders.
    pub(super) cpu: Option<CpuUsage>,
    /// The requests that the worker has sent to the store since its previous answer.
    pub(super) requests: Requests,
}

/// The name of the object that carries the orders to a worker.
pub(super) fn orders_of(worker: Uuid) -> String {
    format!("fleet/{worker}/orders.json")
}

/// The name of the object that carries a worker's reports.
pub(super) fn reports_of(worker: Uuid) -> String {
    format!("fleet/{worker}/reports.json")
}

/// A result file of a role.
pub(super) struct RoleFile {
    /// The name of the file's object in the bucket, relative to the run. It is the same on every
    /// host.
    pub(super) name: String,
    /// The file's path on this host.
    pub(super) path: PathBuf,
}

pub(super) fn files_of(role: &Role) -> Vec<RoleFile> {
    let results = &role.paths.results;
    let paths = [
        ("csv", &results.output_path),
        ("raw.csv", &results.raw_output_path),
        ("hlog", &results.hlog_output_path),
    ];
    let origin_us = role.anchor.origin_us();

    let mut files = Vec::new();
    for (extension, path) in paths {
        if let Some(path) = path {
            files.push(RoleFile {
                name: format!("{FILES}/{origin_us}-{}.{extension}", role.number),
                path: path.clone(),
            });
        }
    }
    files
}

/// The directory to which workers upload result files, for the leader to download.
pub(super) const FILES: &str = "fleet/files";
