//! A verdict and an orderly stop behind a gateway, which needs real sockets.

use crate::support::answers::before_an_unsorted_store;
use crate::support::store::Store;

#[test]
fn a_store_that_lists_in_another_order_sustains_a_bench() {
    let store = Store::start();
    let gateway = before_an_unsorted_store(&store);
    let bench = store.s3mq("bench --rate 100 --duration 1s --commit-interval 50ms --checkpoint-interval 5 --arrival burst --quiet");
    let bench = bench.env("MINIO_S3_ENDPOINT", &gateway.endpoint()).run();
    let verdict = &bench.exits(0).result(100)["result"]["verdict"];
    bench.check(verdict["outcome"] == "sustained", verdict);
    bench.check(bench.received("100") == 100, verdict);
}

#[test]
fn a_producer_makes_checkpoints_on_a_store_that_lists_in_another_order() {
    let store = Store::start();
    let gateway = before_an_unsorted_store(&store);
    let through_gateway = |command: &str| {
        store
            .s3mq(command)
            .env("MINIO_S3_ENDPOINT", &gateway.endpoint())
    };

    let producer = "producer --lake-path queue --rate 200 --seconds-to-stream 1h --autocommit-duration-ms 50 --checkpoint-interval 4";
    let mut producer = through_gateway(producer).spawn();
    // The second checkpoint starts from the first.
    for _ in 0..2 {
        producer.wait_for_event("mark", |mark| mark["outcome"] == "made");
    }
    producer.signal(rustix::process::Signal::TERM);
    let produced = producer.finish();

    produced.exits(130);
    let summary = produced.event("produced");
    produced.check(summary["checkpoints"]["made"].as_u64() > Some(1), &summary);
    produced.check(summary["checkpoints"]["failed"] == 0, &summary);

    let committed = &summary["committed"];
    for start in ["earliest", "0"] {
        let consumed =
            through_gateway(&format!("consumer --lake-path queue --start {start}")).run();
        consumed.exits(0);
        let summary = consumed.event("consumed");
        consumed.check(summary["received"] == *committed, &summary);
        consumed.check(summary["lost_files"] == 0, &summary);
    }
}
