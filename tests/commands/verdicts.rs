//! The verdict `lossy`, which doesn't depend on time.

use std::sync::OnceLock;

use crate::support::benches::verdict_of;
use crate::support::gateway::Gateway;
use crate::support::store::Store;

#[test]
fn a_data_file_that_can_not_be_read_makes_a_rate_lossy() {
    let store = Store::start();
    let spoiled = OnceLock::new();
    // The first data file that is fetched lacks the end of its footer in every answer.
    let gateway = Gateway::changing(store.endpoint(), move |head, mut answer| {
        let request = head.lines().next().unwrap();
        let is_data = request.starts_with("GET ")
            && request.contains(".parquet")
            && answer.ends_with(b"PAR1");
        if is_data && spoiled.get_or_init(|| request.to_owned()) == request {
            answer.last_chunk_mut::<8>().unwrap().fill(0);
        }
        answer
    });

    let bench = store
        .s3mq("bench --rate 100 --duration 2 --commit-interval 500ms --warmup-seconds 0 --quiet");
    let bench = bench.env("MINIO_S3_ENDPOINT", &gateway.endpoint()).run();

    bench.exits(3);
    let verdict = verdict_of(&bench, "100");
    bench.check(verdict["outcome"] == "lossy", format_args!("{verdict}"));
}
