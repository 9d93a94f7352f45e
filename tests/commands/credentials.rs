//! Credentials that expire while real roles run.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

use crate::support::gateway::{Gateway, refusal};
use crate::support::harness::at_once;
use crate::support::processes::children;
use crate::support::store::Store;

#[test]
fn a_bench_whose_credentials_expire_quotes_the_store_and_leaves_no_role() {
    const MESSAGE: &str = "The provided token has expired.";

    // They expire for both roles, for the consumer, or for the producer.
    at_once(["", "GET ", "PUT "], |method| {
        let store = Store::start();
        let expired = Arc::new(AtomicBool::new(false));
        let gateway = Gateway::before(store.endpoint(), {
            let expired = expired.clone();
            move |head| {
                let is_refused = expired.load(SeqCst) && head.starts_with(method);
                is_refused.then(|| refusal("400 Bad Request", "ExpiredToken", MESSAGE))
            }
        });

        let bench = store.s3mq(
            "bench --rate 100 --duration 1h --commit-interval 100ms --warmup-seconds 0 \
             --retry-timeout-seconds 600 --checkpoint-interval 0 --quiet",
        );
        let bench = bench.env("MINIO_S3_ENDPOINT", &gateway.endpoint()).spawn();
        bench.wait_for_rows("benchmark-results/100.csv");
        let roles = children(bench.pid());

        expired.store(true, SeqCst);
        let finished = bench.finish();

        finished.exits(1);
        finished.check(roles.len() == 2, "there were not two roles");
        finished.check(roles.iter().all(|role| role.is_gone()), "a role is left");
        let last = finished.stderr.lines().last().unwrap_or_default();
        finished.check(
            last.contains(&format!("(ExpiredToken: {MESSAGE})")),
            "the store isn't quoted",
        );
    });
}
