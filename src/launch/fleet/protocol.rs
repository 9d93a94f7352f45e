//! What a leader and a worker tell each other. No order holds a command, a local path, an address
//! or a secret.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::clocks::{Beacon, Probe};
use crate::model::config::ConsumerFiles;
use crate::model::events::{Event, Requests};
use crate::model::role::Role;

/// The number of a role among all that its worker got.
pub(super) type RoleId = usize;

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

pub(super) fn orders_of(worker: Uuid) -> String {
    format!("fleet/{worker}/orders.json")
}

pub(super) fn reports_of(worker: Uuid) -> String {
    format!("fleet/{worker}/reports.json")
}

/// The files of a role on this host, as pairs of the name in the run and the local path.
pub(super) fn files_of(role: &Role) -> Vec<(String, PathBuf)> {
    let ConsumerFiles {
        output_path,
        raw_output_path,
        hlog_output_path,
    } = role.paths.results.clone();
    [
        ("csv", output_path),
        ("raw.csv", raw_output_path),
        ("hlog", hlog_output_path),
    ]
    .into_iter()
    .filter_map(|(ending, path)| {
        Some((
            format!(
                "{FILES}/{}-{}.{ending}",
                role.anchor.origin_us(),
                role.number
            ),
            path?,
        ))
    })
    .collect()
}

/// The directory of files on their way to the leader.
pub(super) const FILES: &str = "fleet/files";
