//! Keys from a `credential_process`, which is a real program whose keys expire by the real clock.

use std::fs;
use std::path::Path;
use std::time::Duration;

use crate::support::TRACE_EVERYTHING;
use crate::support::excerpts::lines_with;
use crate::support::harness::S3mq;
use crate::support::snapshots::masked;
use crate::support::store::{ACCESS_KEY, SECRET_KEY, Store};

/// Makes the default chain of a command find keys that are good for `seconds`, by a process that
/// notes each call and, once a file `refuse` is there, gives none.
fn with_process(command: S3mq, seconds: u32) -> S3mq {
    let script = format!(
        "echo >> calls\nif [ -e refuse ]; then echo no keys today >&2; exit 1; fi\n\
         at=$(/bin/date -u -d '+{seconds} seconds' +%Y-%m-%dT%H:%M:%SZ)\n\
         printf '{{\"Version\":1,\"AccessKeyId\":\"{ACCESS_KEY}\",\"SecretAccessKey\":\"{SECRET_KEY}\",\
         \"SessionToken\":\"a-token-that-nobody-may-see\",\"Expiration\":\"%s\"}}' \"$at\"\n"
    );
    fs::create_dir_all(command.path(".aws")).unwrap();
    fs::write(command.path("keys.sh"), script).unwrap();
    let process = command.path("keys.sh").display().to_string();
    fs::write(
        command.path(".aws/config"),
        format!("[default]\ncredential_process = /bin/sh {process}\n"),
    )
    .unwrap();
    command
}

fn calls(path: &Path) -> usize {
    fs::read_to_string(path).map_or(0, |text| text.lines().count())
}

#[test]
fn credentials_are_renewed_while_a_run_goes_on() {
    let store = Store::start();
    let bench = store.s3mq(
        "bench --s3-backend s3 --bucket s3mq --range-start 100 --range-end 100 --range-step 1 --seconds-to-stream 6 \
         --autocommit-duration-ms 100 --quiet --endpoint",
    );
    let bench = with_process(bench.arg(store.endpoint()), 3)
        .env("RUST_LOG", TRACE_EVERYTHING)
        .spawn();
    bench.wait_for_rows("benchmark-results/100.csv");
    let before = calls(&bench.path("calls"));
    let finished = bench.finish();
    finished.exits(0);
    let renewed = calls(&finished.path("calls")) - before;
    // Two roles, each at least twice.
    finished.check(renewed >= 4, format_args!("renewed {renewed} times"));
    for secret in [SECRET_KEY, "a-token-that-nobody-may-see"] {
        let said = finished.stdout.contains(secret) || finished.stderr.contains(secret);
        finished.check(!said, format_args!("`{secret}` was said"));
    }
}

#[test]
fn credentials_that_can_not_be_renewed_are_used_to_their_end_and_named() {
    let store = Store::start();
    let producer = store.s3mq(
        "producer --s3-backend s3 --bucket s3mq --lake-path queue --rate 100 --seconds-to-stream 50 \
         --autocommit-duration-ms 100 --endpoint",
    );
    let mut producer = with_process(producer.arg(store.endpoint()), 14).spawn();
    producer.wait_for_progress();

    fs::write(producer.path("refuse"), "").unwrap();
    let before = calls(&producer.path("calls"));
    let finished = producer.finish_within(Duration::from_secs(40));
    finished.exits(1);

    // While the keys were still valid, the command kept running and tried to renew them now and
    // then.
    let asked = calls(&finished.path("calls")) - before;
    finished.check(
        (2..=40).contains(&asked),
        format_args!("asked {asked} times"),
    );

    let warnings = lines_with(&finished.stderr, "renewed yet");
    // Any request may be the first one after the keys have expired. A commit adds a clause.
    let last = finished.stderr.lines().last().unwrap();
    let last = last.trim_end_matches("; the log can't be read, so the commit may have succeeded");
    let error = masked(
        last,
        "^error: .*(the credentials could not)",
        "error: [REQUEST] $1",
    );
    snapshot!([warnings.lines().next().unwrap(), &error]);
}
