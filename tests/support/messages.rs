//! Runs `s3mq send` and `s3mq receive` on the table `t`.

use std::process::Command;

use super::harness::{Finished, S3mq, s3mq_via};
use super::store::Store;

/// A lease that a consumer keeps although a busy machine holds it up.
pub(crate) const LONG_LEASE: &str = "--lease-seconds=45";

/// A script that sends a line and a half. The sender holds the pipe's writing end itself, so its
/// input never ends.
pub(crate) const ENDLESS_SEND: &str = "mkfifo pipe; exec 0<>pipe; printf 'a\\nhalf' >&0; \
    exec \"$0\" send --lake-path t --commit-interval 10ms";

pub(crate) fn send(store: &Store, options: &str, input: &str) -> Finished {
    store
        .s3mq(&format!("send --lake-path t {options}"))
        .stdin_of(input)
        .run()
}

/// `s3mq receive` with these options. A subscription gets [`LONG_LEASE`], unless the options name a
/// lease.
pub(crate) fn receive(store: &Store, options: &str) -> S3mq {
    let needs_lease = options.contains("--subscription") && !options.contains("--lease-seconds");
    let lease = if needs_lease { LONG_LEASE } else { "" };
    store.s3mq(&format!("receive --lake-path t {options} {lease}"))
}

/// Runs `s3mq receive`, which must succeed, and returns its standard output.
#[track_caller]
pub(crate) fn received(store: &Store, options: &str) -> String {
    receive(store, options).run().exits(0).stdout.clone()
}

/// A shell script in which `$0` is s3mq.
pub(crate) fn shell(store: &Store, script: &str) -> S3mq {
    store.reached_by(s3mq_via(&["/bin/sh", "-c", script, crate::PROGRAM], ""))
}

/// `s3mq` as a plain [`Command`], so that a test can set up the standard streams itself.
pub(crate) fn with_streams(store: &Store, arguments: &str) -> Command {
    let mut command = Command::new(crate::PROGRAM);
    command
        .args(arguments.split_whitespace())
        .env_clear()
        .envs(store.variables());
    command
}
