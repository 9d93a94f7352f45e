//! The broker's delays show in the latency, and the client's don't. `just figures kafka` has the
//! fine figures.

use std::time::Duration;

use serde_json::Value;

use crate::kafka::broker::{Broker, account, kafka};

fn ms(result: &Value, figure: &str) -> u64 {
    result["consumer"]["latency"][figure].as_u64().unwrap() / 1000
}

#[test]
#[ignore = "needs Kafka"]
fn a_broker_that_is_frozen_for_five_seconds_shows_in_full() {
    let broker = Broker::take();
    // The send queue is full for most of that time.
    let small = "--kafka-partitions 1 --kafka-config queue.buffering.max.messages=500";
    let bench = kafka(&format!(
        "bench --rate 1000 --seconds-to-stream 9 --warmup-seconds 0 {small}"
    ))
    .spawn();
    broker.wait_for_messages();

    broker.while_frozen(|| std::thread::sleep(Duration::from_secs(5)));

    let result = &bench.finish().exits(0).result(1000)["result"];
    assert_eq!(account(&result["consumer"]), [9000, 0, 0, 0]);
    assert!(ms(result, "max_us") >= 4990, "{result}");
    // Half of the messages were due in the first 4.5 s of the freeze.
    assert!(ms(result, "p50_us") >= 490, "{result}");
    assert!(result["producer"]["store_stalls"]["longest_seconds"].as_f64() > Some(4.9));
}

#[test]
#[ignore = "needs Kafka"]
fn neither_a_joining_group_nor_a_full_fetch_queue_is_latency() {
    let _broker = Broker::take();
    let traps =
        "--consumers 2 --subscription workers --keys 100 --kafka-config queued.min.messages=1";
    let bench = kafka(&format!(
        "bench --rate 500 --seconds-to-stream 2 --warmup-seconds 0 {traps}"
    ))
    .run();
    let result = &bench.exits(0).result(500)["result"];
    // By default, librdkafka pauses for a second when its queue is full, which makes this 850 ms or
    // more.
    assert!(
        ms(result, "p85_us") < 700,
        "{}",
        result["consumer"]["latency"]
    );
}

#[test]
#[ignore = "needs Kafka"]
fn a_consumer_has_caught_up_only_when_it_has_in_every_partition() {
    let _broker = Broker::take();
    let bench = kafka(
        "bench --rate 1000 --seconds-to-stream 6 --warmup-seconds 0 --consumer-pause 2 --keys 100",
    )
    .run();
    let result = &bench.exits(0).result(1000)["result"];
    assert_eq!(account(&result["consumer"]), [6000, 0, 0, 0]);
    assert!(
        ms(result, "max_us") < 1500,
        "{}",
        result["consumer"]["latency"]
    );
}
