//! The assertions that `s3mq bench` refuses.

use crate::support::harness::s3mq;

const BENCH: &str =
    "bench --range-start 1000 --range-end 2000 --range-step 1000 --seconds-to-stream 1";

#[test]
fn impossible_assertions_are_refused_up_front() {
    let assertions = ["p99<100", "3000:p99<1s", "p99.9<1s"];
    snapshot!(
        assertions.map(|assertion| s3mq(BENCH).arg("--assert").arg(assertion).run().refusal())
    );
}
