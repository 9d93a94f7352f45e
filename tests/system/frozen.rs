//! A frozen process. Messages still become due during the freeze, and the figures show their delay.

use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use crate::support::harness::{S3mq, s3mq};
use crate::support::processes::{children, wait_for};
use crate::support::store::Store;

#[test]
fn messages_that_were_due_while_the_producer_was_frozen_are_late_by_the_schedule() {
    let bench = s3mq(
        "bench --range-start 100 --range-end 100 --range-step 1 --seconds-to-stream 10 --autocommit-duration-ms 100 \
         --warmup-seconds 0 --raw-output --quiet",
    )
    .spawn();
    let producer = wait_for("the producer", || {
        children(bench.pid())
            .into_iter()
            .find(|child| child.command.contains(" producer "))
    });
    bench.wait_for_rows("benchmark-results/100.csv");

    producer.signal(Signal::STOP);
    std::thread::sleep(Duration::from_secs(5));
    producer.signal(Signal::CONT);
    let finished = bench.finish();
    finished.exits(0);

    // The freeze lasts five seconds, at 100 messages a second. The messages of its first four
    // seconds are over a second late.
    let raw = finished.read("benchmark-results/100.raw.csv");
    let late = raw.lines().skip(1).filter(|line| {
        let (due_us, received_us) = line.split_once(',').unwrap();
        received_us.parse::<i64>().unwrap() - due_us.parse::<i64>().unwrap() > 1_000_000
    });
    let late = late.count();
    finished.check(
        (395..=600).contains(&late),
        format_args!("{late} messages more than a second late"),
    );

    finished.check(
        !finished.said().contains("the  stood"),
        "the role has no name",
    );

    let result = finished.result(100);
    let at = |pointer: &str| result.pointer(pointer).and_then(Value::as_u64).unwrap();
    finished.check(at("/result/consumer/received") == 1_000, "not all came");
    let pause = result
        .pointer("/result/producer/resources/longest_pause_seconds")
        .and_then(Value::as_f64);
    finished.check(
        pause > Some(4.5),
        format_args!("it stood still for {pause:?} s"),
    );
    finished.check(
        at("/result/producer/send_delay/max_us") > 4_500_000,
        "the delay is not in send_delay",
    );
    finished.check(
        at("/result/consumer/latency/max_us") > 4_500_000,
        "the delay is not in the latency",
    );

    // Counted from their hand-over, most messages were as fast as ever: that figure alone would
    // hide the freeze.
    let since_due_us = at("/result/consumer/latency/p75_us");
    let since_handover_us = at("/result/consumer/latency_since_handed_over/p75_us");
    finished.check(
        since_due_us > 2_000_000,
        format_args!("p75 is {since_due_us} us since due"),
    );
    finished.check(
        since_handover_us < 1_000_000,
        format_args!("p75 is {since_handover_us} us since the hand-over"),
    );
}

/// The time in which a bench was frozen isn't blamed on the store, whether the store is embedded or
/// separate.
#[test]
fn a_bench_that_stood_still_says_so_and_blames_nobody_else() {
    let store = Store::start();
    let options = "bench --range-start 100 --range-end 100 --range-step 1 --seconds-to-stream 6 --autocommit-duration-ms 100 \
                   --warmup-seconds 0 --drain-timeout-seconds 2 --quiet";
    let benches = [s3mq(options), store.s3mq(options)].map(S3mq::spawn);

    for bench in &benches {
        bench.wait_for_rows("benchmark-results/100.csv");
        bench.signal(Signal::STOP);
    }
    // Beyond the end of the sending, and of the drain.
    std::thread::sleep(Duration::from_secs(10));
    let [embedded, beside] = benches.map(|bench| {
        bench.signal(Signal::CONT);
        bench.finish()
    });

    for bench in [&embedded, &beside] {
        bench.exits(0);
        let result = bench.result(100);
        let result = &result["result"];
        bench.check(
            result["bench_pause_seconds"].as_f64() > Some(8.0),
            "its pause is not in the result",
        );
        bench.check(
            result["verdict"]["outcome"] != "collapsed",
            "it has collapsed",
        );
        bench.check(result["consumer"]["received"] == 600, "not all came");
    }

    let said = "while the bench itself (and an embedded store) stood still for ";
    embedded.check(
        embedded.said().contains(said),
        "the stall is the store's alone",
    );
    beside.check(
        !beside.said().contains("did not answer"),
        "the store is blamed",
    );
}

#[test]
fn a_consumer_of_a_subscription_that_was_frozen_beyond_its_timeout_goes_on() {
    let store = Store::start();
    let consumer = "consumer --lake-path t --subscription a --wait-timeout-seconds 10";
    let mut consumer = store.s3mq(consumer).spawn();
    consumer.wait_for_event("progress", |_| true);
    consumer.signal(Signal::STOP);
    let producer = "producer --lake-path t --rate 10 --duration 11s";
    store.s3mq(producer).run().exits(0);
    consumer.signal(Signal::CONT);
    let consumed = consumer.finish().exits(0).event("consumed");
    assert_eq!(consumed["received"], 110);
}
