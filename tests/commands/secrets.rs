//! Secrets pass between processes in the environment, and are never printed, whatever fails.

use std::fs;
use std::sync::{Arc, OnceLock};

use crate::support::TRACE_EVERYTHING;
use crate::support::closed_port::{closed_address, closed_endpoint};
use crate::support::gateway::{Gateway, refusal};
use crate::support::processes::{children, wait_for};
use crate::support::store::{SECRET_KEY, Store};

#[test]
fn a_bench_keeps_its_secret() {
    let store = Store::start();
    let seen = Arc::new(OnceLock::new());
    // No data file gets through until the test has seen the roles, so they can't end before.
    let gateway = Gateway::before(store.endpoint(), {
        let seen = seen.clone();
        move |head| {
            if head.contains(".parquet") {
                seen.wait();
            }
            None
        }
    });

    let command = "bench --range-start 100 --range-end 100 --range-step 1 --seconds-to-stream 1 \
                   --autocommit-duration-ms 100 --raw-output --verbose";
    // The loudest log, of every library too.
    let bench = store
        .s3mq(command)
        .env("RUST_LOG", TRACE_EVERYTHING)
        .env("MINIO_S3_ENDPOINT", &gateway.endpoint())
        .spawn();
    let children = wait_for("both children", || {
        let children = children(bench.pid());
        (children.len() == 2).then_some(children)
    });
    seen.set(()).unwrap();

    for child in &children {
        assert!(
            child.command.contains("--endpoint"),
            "not a role's command: {}",
            child.command
        );
        assert!(
            !child.command.contains(SECRET_KEY),
            "the secret is on a command line: {}",
            child.command
        );
    }

    let finished = bench.finish();
    finished.exits(0);
    finished.check(
        !finished.stdout.contains(SECRET_KEY),
        "standard output says the secret",
    );
    finished.check(
        !finished.stderr.contains(SECRET_KEY),
        "standard error says the secret",
    );
    for name in finished.files() {
        let bytes = fs::read(finished.path(&name)).unwrap();
        let said = String::from_utf8_lossy(&bytes).contains(SECRET_KEY);
        finished.check(!said, format_args!("{name} has the secret"));
    }
}

/// Provokes every failure that involves secrets, with the most verbose log.
#[test]
fn errors_do_not_leak_secrets() {
    const SECRET: &str = "wJalrXUtnFEMI-a-secret-that-nobody-may-see";
    const TOKEN: &str = "FwoGZXIvYXdzE-a-token-that-nobody-may-see";
    let store = Store::start();
    let refusing = Gateway::alone(|_| {
        refusal(
            "403 Forbidden",
            "ExpiredToken",
            "The provided token has expired.",
        )
    });
    let commands = [
        "check",
        "bench --range-start 1 --range-end 1 --range-step 1 --seconds-to-stream 1 --verbose",
        "producer --lake-path queue --rate 1 --messages 1",
        "producer --lake-path queue --rate 1 --messages 1 --no-preflight",
        "consumer --lake-path queue",
        "consumer --lake-path queue --no-preflight",
        "preload --lake-path queue --versions 1",
        "checkpoint --lake-path queue --at-version 1",
    ];
    let with_password = format!("http://user:password@{}", closed_address());

    // A wrong key, one that has expired, one that nobody listens to, a value that isn't an
    // endpoint.
    for (endpoint, exit_code) in [
        (store.endpoint(), 1),
        (refusing.endpoint().as_str(), 1),
        (closed_endpoint().as_str(), 1),
        (with_password.as_str(), 2),
    ] {
        let runs = commands.map(|command| {
            let deadlines =
                "--request-timeout-seconds 1 --retry-timeout-seconds 1 --stall-timeout-seconds 1";
            let command = store
                .s3mq(&format!(
                    "{command} {deadlines} --s3-backend s3 --bucket s3mq --endpoint {endpoint}"
                ))
                .env("RUST_LOG", TRACE_EVERYTHING)
                .env("RUST_BACKTRACE", "1");
            // Give the keys where AWS's default chain finds them.
            command
                .env("AWS_ACCESS_KEY_ID", "nobody")
                .env("AWS_SECRET_ACCESS_KEY", SECRET)
                .env("AWS_SESSION_TOKEN", TOKEN)
                .spawn()
        });

        for run in runs {
            let finished = run.finish();
            finished.exits(exit_code);
            finished.check(!finished.stderr.is_empty(), "it is silent");
            for secret in [SECRET, TOKEN, SECRET_KEY, "user:password"] {
                let said = finished.stdout.contains(secret) || finished.stderr.contains(secret);
                finished.check(!said, format_args!("`{secret}` was said"));
            }
        }
    }
}
