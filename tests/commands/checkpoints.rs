//! `s3mq checkpoint` when it fails or is interrupted, and checkpoints that are damaged.

use std::net::TcpListener;

use rustix::process::Signal;

use crate::support::messages::send;
use crate::support::processes::wait_for;
use crate::support::store::Store;

#[test]
fn sigint_ends_a_checkpoint_whose_store_is_silent() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let checkpoint = Store::start()
        .s3mq("checkpoint --lake-path queue --at-version 3 --stall-timeout-seconds 3600");
    let checkpoint = checkpoint.env("MINIO_S3_ENDPOINT", &endpoint).spawn();
    // The command handles signals by the time of its first request.
    listener.set_nonblocking(true).unwrap();
    let _connection = wait_for("a request", || listener.accept().ok());
    checkpoint.signal(Signal::INT);
    checkpoint.finish().exits(130).complains(&["interrupted"]);
}

#[test]
fn a_failed_checkpoint_says_what_it_sent() {
    let store = Store::start();
    store
        .s3mq("preload --lake-path short --versions 2 --quiet")
        .run()
        .exits(0);
    let checkpoint = store
        .s3mq("checkpoint --lake-path short --at-version 99")
        .run();
    snapshot!([checkpoint.failure(1)]);
    let requests = checkpoint.event("failed")["requests"].clone();
    checkpoint.check(
        requests.as_array().is_some_and(|rows| !rows.is_empty()),
        "it does not say what it sent",
    );
}

#[test]
fn a_damaged_checkpoint_gets_one_warning() {
    let store = Store::start();
    send(&store, "", "a\n").exits(0);
    let checkpoint = store.s3mq("checkpoint --lake-path t --at-version 1");
    checkpoint.run().exits(0);
    assert_eq!(store.spoil(".checkpoint.parquet"), 1);

    for command in ["receive --start snapshot", "maintain --retention 1d"] {
        let finished = store.s3mq(&format!("{command} --lake-path t")).run();
        let warnings = finished.exits(0).stderr.matches("is damaged").count();
        finished.check(warnings == 1, format_args!("{warnings} warnings"));
    }
}
