//! What the tests of a stalled or unusable store share.

use std::time::Duration;

use serde_json::Value;

use super::harness::{Finished, S3mq};
use super::store::{SECRET_KEY, Store};

/// Short timeouts, so that several attempts of a request fail during a stall of a few seconds.
pub(crate) const IMPATIENT: &str = "--request-timeout-seconds 1 --retry-timeout-seconds 2";
/// A command must report an unusable store within this time.
pub(crate) const LIMIT: Duration = Duration::from_secs(30);

pub(crate) const COMMANDS: [&str; 4] = [
    "bench --range-start 100 --range-end 100 --range-step 100",
    "producer --lake-path queue --rate 100 --messages 100",
    "consumer --lake-path queue --output-path out.csv",
    "check",
];

/// Asserts that every message that the producer committed has arrived, once and in order.
#[track_caller]
pub(crate) fn nothing_is_missing(consumer: &Finished, consumed: &Value, committed: u64) {
    consumer.check(
        consumed["received"] == committed,
        format_args!("not {committed} received"),
    );
    for stream in consumed["integrity"]["streams"].as_array().unwrap() {
        for fault in ["lost", "duplicated", "out_of_order", "beyond_end"] {
            consumer.check(
                stream[fault] == 0,
                format_args!("{fault}: {}", stream[fault]),
            );
        }
    }
}

/// Runs all [`COMMANDS`] at once on a store that `spoil` makes unusable. Each must fail within
/// `limit`, and neither write anything nor print the secret.
pub(crate) fn each_command_fails(limit: Duration, spoil: impl Fn(S3mq) -> S3mq) -> [Finished; 4] {
    let store = Store::start();
    let running = COMMANDS.map(|command| spoil(store.s3mq(command)).spawn());
    let all = running.map(|running| running.finish_within(limit));
    for finished in &all {
        let shows_secret =
            finished.stdout.contains(SECRET_KEY) || finished.stderr.contains(SECRET_KEY);
        finished.exits(1).check(!shows_secret, "it said the secret");
    }
    assert!(
        store.keys().is_empty(),
        "something was written: {:?}",
        store.keys()
    );
    all
}
