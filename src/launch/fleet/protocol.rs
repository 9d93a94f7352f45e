//! What a leader and a worker tell each other. No order holds a command, a local path, an address
//! or a secret.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::clocks::{Beacon, Probe};
use crate::model::events::{Event, Requests};
use crate::model::role::Role;

/// Identifies a role among all the roles that one worker was ordered to start.
pub(super) type RoleId = usize;

/// A message from the leader to a worker.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Order {
    /// Fetch the payload file. The worker answers.
    FetchPayload,
    /// Read this beacon, with about this pause between reads. The worker answers.
    ReadBeacon {
        beacon: Beacon,
        pause: Duration,
    },
    /// Start a role. The worker's clock is `offset_us` ahead of the role's anchor.
    Start {
        id: RoleId,
        role: Box<Role>,
        offset_us: i64,
        has_raw_output: bool,
    },
    Tell(RoleId, WorkerCommand),
    /// Store the files of the consumers. The worker answers.
    SendFiles,
    Leave,
}

/// The calls of a [`Worker`](crate::launch::Worker), in the form in which they cross the bucket.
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
    /// A role has ended with this wait status, or this problem.
    Ended(RoleId, Result<i32, String>),
    /// The worker ends for this reason.
    Left(String),
}

/// Says that an order was carried out.
#[derive(Serialize, Deserialize)]
pub(super) struct Answer {
    /// The reads of a beacon, if that was the order.
    pub(super) probes: Vec<Probe>,
    /// The worker's requests since its last answer.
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
    /// The file's name in the run, which is the same on every host.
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

/// The directory of files on their way to the leader.
pub(super) const FILES: &str = "fleet/files";
