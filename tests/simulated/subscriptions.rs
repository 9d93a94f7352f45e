//! Consumers of a bench that share a subscription.

use crate::support::harness::s3mq;
use crate::support::snapshots::masked;

#[test]
#[ignore = "slow"]
fn consumers_of_a_bench_share_a_subscription() {
    let cases = [
        ("shared", "--receivers 2"),
        ("key_shared", "--keys 64"),
        ("failover", ""),
    ];
    let reasons = cases.map(|(subscription_type, more)| {
        let bench =
            s3mq("bench --rate 2000 --seconds-to-stream 4 --autocommit-duration-ms 50 --quiet --consumers 2")
                .arg("--subscription=billing")
                .arg(format!("--subscription-type={subscription_type}"));
        let bench = more.split_whitespace().fold(bench, |bench, argument| bench.arg(argument)).run();
        bench.exits(0);
        let result = bench.result(2000);
        let consumer = &result["result"]["consumer"];
        bench.check(consumer["received"] == 8_000, "they received all together");
        bench.check(consumer["subscription"]["acknowledged"] == 8_000, "and acknowledged it");
        let streams = consumer["integrity"]["streams"].as_array().unwrap();
        bench.check(streams.len() == 1 && streams[0]["lost"] == 0 && streams[0]["duplicated"] == 0, consumer);
        let said = bench.said();
        let reason = said.lines().find(|line| line.contains("of the waiting")).expect(&said);
        masked(reason, r"\d[\d.,]*", "[N]")
    });
    snapshot!(reasons);
}
