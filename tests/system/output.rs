//! What a bench cleans up within its grace period after a signal.

use rustix::process::Signal;

use crate::support::processes::{children, wait_for};
use crate::support::store::Store;

const SWEEP: &str = "bench --range-start 200 --range-end 400 --range-step 200 --seconds-to-stream 3600 \
                     --autocommit-duration-ms 100 --warmup-seconds 0 --quiet";

#[test]
fn a_bench_that_ends_early_leaves_nothing_in_the_store() {
    let store = Store::start();
    let has_data = || store.keys().iter().any(|key| key.ends_with(".parquet"));

    for (signal, code) in [(Signal::INT, 130), (Signal::KILL, 1)] {
        let bench = store.s3mq(SWEEP).spawn();
        let producer = wait_for("the producer", || {
            children(bench.pid())
                .into_iter()
                .find(|child| child.command.contains(" producer "))
        });
        wait_for("data", || has_data().then_some(()));

        match signal {
            Signal::INT => bench.signal(signal),
            _ => producer.signal(signal),
        }

        bench.finish().exits(code);
        assert_eq!(store.keys(), Vec::<String>::new());
    }

    // With `--keep-data`, the data stays.
    let bench = store.s3mq(SWEEP).arg("--keep-data").spawn();
    wait_for("data", || has_data().then_some(()));
    bench.signal(Signal::INT);
    bench.finish().exits(130);
    assert!(has_data());
}
