//! Every message is accounted for.

use super::broker::{Broker, account, kafka};
use crate::support::harness::at_once;

pub(super) const GROUP: &str =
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
        assert_eq!(
            member["integrity"]["streams"].as_array().unwrap().len(),
            4 * 4
        );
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
fn a_consumer_with_several_clients_goes_on_after_its_pause() {
    let _broker = Broker::take();
    let bench = "bench --rate 500 --seconds-to-stream 3 --warmup-seconds 0 --consumer-pause 1";
    let bench = kafka(&format!("{bench} --kafka-partitions 50 --keys 1000")).run();
    assert_eq!(
        account(&bench.exits(0).result(500)["result"]["consumer"]),
        [1500, 0, 0, 0]
    );
}

#[test]
#[ignore = "needs Kafka"]
fn nothing_is_lost_in_any_shape_of_a_bench() {
    let broker = Broker::take();
    let shapes = [
        ("--consumers 2 --payload-file events", 1000),
        ("--payload-file events --schema schema --keys 5", 500),
        (
            "--consumers 2 --subscription spare --kafka-partitions 1",
            500,
        ),
        (
            "--consumers 2 --subscription billing --subscription search",
            1000,
        ),
        (
            "--producers 2 --kafka-config acks=1 --kafka-config compression.codec=zstd",
            500,
        ),
        (
            "--kafka-config queue.buffering.max.messages=1 --kafka-config linger.ms=0",
            500,
        ),
    ];

    at_once(shapes, |(flags, received)| {
        let bench = kafka(&format!(
            "bench --rate 500 --seconds-to-stream 1 --warmup-seconds 0 {flags}"
        ));
        std::fs::write(bench.path("events"), "{\"id\":1}\n{}\n").unwrap();
        let schema = r#"{"type":"struct","fields":[{"name":"id","type":"long","nullable":true,"metadata":{}}]}"#;
        std::fs::write(bench.path("schema"), schema).unwrap();

        let result = bench.run().exits(0).result(500);

        let consumer = &result["result"]["consumer"];
        assert_eq!(result["run"].get("rows"), None, "{flags}");
        assert_eq!(account(consumer), [received, 0, 0, 0], "{flags}");
        assert_eq!(consumer["latency"]["count"], received, "{flags}");
    });

    broker.has_only(&[]);
}

#[test]
#[ignore = "needs Kafka"]
fn a_second_trial_measures_only_its_own_messages() {
    let broker = Broker::take();
    let topic = broker.create_topic("trial", 3);
    let produce = |messages: u64| {
        let producer = format!("producer --kafka-topic {topic} --rate 1000 --messages {messages}");
        kafka(&producer).run().exits(0);
    };
    produce(200);

    let mut consumer = kafka(&format!("consumer --kafka-topic {topic}")).spawn();
    consumer.wait_for_event("ready", |_| true);
    produce(300);

    let finished = consumer.finish();
    assert_eq!(
        account(&finished.exits(0).event("consumed")),
        [300, 0, 0, 0]
    );
    let note = "skipping 200 messages of a producer that had ended";
    finished.check(finished.stderr.contains(note), note);
}
