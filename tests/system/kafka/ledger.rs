//! Every message is accounted for.

use rdkafka::Offset;
use rustix::process::Signal;
use serde_json::json;

use super::broker::{Broker, account, kafka};
use crate::support::harness::at_once;
use crate::support::processes::{children, wait_for};

const GROUP: &str =
    "bench --rate 2000 --producers 4 --kafka-partitions 12 --consumers 3 --subscription workers";

#[test]
#[ignore = "needs Kafka"]
fn a_group_of_three_gets_each_message_of_four_producers_once() {
    let broker = Broker::take();
    let bench = kafka(&format!("{GROUP} --seconds-to-stream 2 --keys 1000")).run();
    let result = &bench.exits(0).result(2000)["result"];
    assert_eq!(account(&result["consumer"]), [4000, 0, 0, 0]);
    // Each member had its four partitions from the first message on, and no others.
    for member in result["consumers"].as_array().unwrap() {
        assert_eq!(member["integrity"]["streams"].as_array().unwrap().len(), 4 * 4);
    }
    broker.has_only(&[]);
}

#[test]
#[ignore = "needs Kafka"]
fn a_crash_of_the_broker_loses_and_doubles_nothing() {
    let broker = Broker::take();
    // As long as the broker may take to start.
    let patient = "--kafka-config session.timeout.ms=120000 --drain-timeout-seconds 120";
    let bench = kafka(&format!("{GROUP} --seconds-to-stream 4 {patient}")).spawn();
    broker.wait_for_messages();
    broker.crash_and_restart();
    let bench = bench.finish_within(crate::support::harness::DEADLINE);
    let result = &bench.exits(0).result(2000)["result"];
    assert_eq!(account(&result["consumer"]), [8000, 0, 0, 0]);
    assert!(result["producer"]["store_stalls"]["count"].as_u64() > Some(0));
    broker.has_only(&[]);
}

#[test]
#[ignore = "needs Kafka"]
fn duplicates_after_a_rebalance_are_counted() {
    let broker = Broker::take();
    let impatient = "--kafka-config session.timeout.ms=2000";
    let bench = kafka(&format!("{GROUP} --seconds-to-stream 6 --keys 1000 --raw-output {impatient}")).spawn();
    broker.wait_for_messages();
    // Take two members at different times, since one may just have committed all that it had.
    let members: Vec<_> =
        children(bench.pid()).into_iter().filter(|one| one.command.contains("consumer")).collect();
    for member in &members[..2] {
        member.signal(Signal::STOP);
        std::thread::sleep(std::time::Duration::from_millis(300));
    }
    let is_sending = || children(bench.pid()).iter().any(|one| one.command.contains("producer"));
    wait_for("the producers' end", || (!is_sending()).then_some(()));
    members.iter().for_each(|member| member.signal(Signal::CONT));
    let bench = bench.finish();
    let rows =
        |member| bench.read(&format!("benchmark-results/2000.consumer-{member}.raw.csv")).lines().count();
    let delivered: u64 = (1..=3).map(|member| rows(member) as u64 - 1).sum();
    let result = &bench.exits(3).result(2000)["result"];
    assert_eq!(account(&result["consumer"]), [delivered, 0, delivered - 12_000, 0]);
    broker.has_only(&[]);
}

#[test]
#[ignore = "needs Kafka"]
fn records_that_are_deleted_under_a_paused_consumer_are_lost() {
    let broker = Broker::take();
    let pausing =
        "bench --rate 500 --seconds-to-stream 12 --warmup-seconds 0 --consumer-pause 4 --kafka-partitions 1";
    let bench = kafka(pausing).spawn();
    let topic = broker.wait_for_messages();
    // The pause lasts from message 2,000 to 4,000.
    wait_for("the middle of the pause", || (broker.end(&topic) > 3000).then_some(()));
    broker.delete_records(&topic, Offset::Offset(3001));
    let consumer = &bench.finish().exits(3).result(500)["result"]["consumer"];
    let [received, lost, duplicated, out_of_order] = account(consumer);
    assert_eq!((received + lost, duplicated, out_of_order), (6000, 0, 0));
    // The first record is a marker.
    assert_eq!(consumer["integrity"]["streams"][0]["first_lost"], json!([[3000 - lost, 2999]]));
}

#[test]
#[ignore = "needs Kafka"]
fn a_consumer_with_several_clients_goes_on_after_its_pause() {
    let _broker = Broker::take();
    let bench = "bench --rate 500 --seconds-to-stream 3 --warmup-seconds 0 --consumer-pause 1";
    let bench = kafka(&format!("{bench} --kafka-partitions 50 --keys 1000")).run();
    assert_eq!(account(&bench.exits(0).result(500)["result"]["consumer"]), [1500, 0, 0, 0]);
}

#[test]
#[ignore = "needs Kafka"]
fn the_next_consumer_of_a_group_goes_on_and_notices_what_was_deleted() {
    let broker = Broker::take();
    let topic = broker.create_topic("orders", 1);
    kafka(&format!("producer --kafka-topic {topic} --rate max --messages 3000")).run().exits(0);
    let consume = |group: &str, flags: &str| {
        kafka(&format!("consumer --kafka-topic {topic} --subscription {topic}-{group} {flags}")).run()
    };
    let begin = |group| account(&consume(group, "--expected-messages 100").exits(0).event("consumed"))[0];
    let [prompt, late, _] = ["prompt", "late", "latest"].map(begin);
    assert_eq!(account(&consume("prompt", "").exits(0).event("consumed")), [3000 - prompt, 0, 0, 0]);

    broker.delete_records(&topic, Offset::Offset(2001));
    assert_eq!(account(&consume("late", "").exits(3).event("consumed")), [1000, 2000 - late, 0, 0]);
    let newcomer = kafka(&format!("consumer --kafka-topic {topic}")).run();
    assert_eq!(account(&newcomer.exits(0).event("consumed")), [1000, 0, 0, 0]);

    broker.delete_records(&topic, Offset::End);
    let latest = consume("latest", "--wait-timeout-seconds 2");
    latest.exits(3).check(latest.stderr.contains("deleted unread"), "the loss isn't named");
    // An application may have a group of the very name.
    let [prompt, late, latest] = ["prompt", "late", "latest"].map(|group| format!("{topic}-{group}-s3mq"));
    broker.has_only(&[&topic, &prompt, &late, &latest]);
}

#[test]
#[ignore = "needs Kafka"]
fn nothing_is_lost_in_any_shape_of_a_bench() {
    let broker = Broker::take();
    let shapes = [
        ("--consumers 2 --payload-file events", 1000),
        ("--payload-file events --schema schema --keys 5", 500),
        ("--consumers 2 --subscription spare --kafka-partitions 1", 500),
        ("--consumers 2 --subscription billing --subscription search", 1000),
        ("--tables 2 --producers 2 --kafka-config acks=1 --kafka-config compression.codec=zstd", 500),
        ("--kafka-config queue.buffering.max.messages=1 --kafka-config linger.ms=0", 500),
    ];
    at_once(shapes, |(flags, received)| {
        let bench = kafka(&format!("bench --rate 500 --seconds-to-stream 1 --warmup-seconds 0 {flags}"));
        std::fs::write(bench.path("events"), "{\"id\":1}\n{}\n").unwrap();
        let schema =
            r#"{"type":"struct","fields":[{"name":"id","type":"long","nullable":true,"metadata":{}}]}"#;
        std::fs::write(bench.path("schema"), schema).unwrap();
        let result = bench.run().exits(0).result(500);
        let consumer = &result["result"]["consumer"];
        assert_eq!(result["run"].get("rows"), None, "{flags}");
        assert_eq!(account(consumer), [received, 0, 0, 0], "{flags}");
        assert_eq!(consumer["latency"]["count"], received, "{flags}");
    });
    broker.has_only(&[]);
}
