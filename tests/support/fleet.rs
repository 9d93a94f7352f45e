//! The hosts of a fleet.

use std::time::Duration;

use super::harness::{Finished, S3mq};
use super::store::Store;

pub(crate) const RUN: &str = "s3://s3mq/runs/a";
/// Within this time, the loss of a host ends a run.
pub(crate) const LOSS: Duration = Duration::from_secs(40);

pub(crate) fn worker(store: &Store, name: &str) -> S3mq {
    store
        .s3mq(&format!("worker --run {RUN} --name {name}"))
        .env_remove("MINIO_S3_BUCKET")
        .env("TMPDIR", ".")
}

pub(crate) fn leader(store: &Store, command: &str) -> S3mq {
    store
        .s3mq(&format!("{command} --run {RUN} --workers 2"))
        .env_remove("MINIO_S3_BUCKET")
}

/// Runs the command that a leader has printed as its last line, and checks that it writes the
/// report and names the stored files. Returns the command's arguments.
#[track_caller]
pub(crate) fn fetch_report(store: &Store, leader: &Finished) -> String {
    let last_line = leader.stdout.lines().last().unwrap_or_default();
    let arguments = last_line.trim().strip_prefix("s3mq ").expect(last_line);

    let report = store.s3mq(arguments).run();

    report.exits(0).read("report.html");
    let stored_csv = format!("CSV: {RUN}/_s3mq/results/");
    report.check(report.stdout.contains(&stored_csv), "the CSV's address");
    arguments.to_owned()
}
