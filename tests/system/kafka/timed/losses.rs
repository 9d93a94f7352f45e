//! Lost and duplicated messages are counted exactly.

use rdkafka::Offset;
use rustix::process::Signal;
use serde_json::json;

use crate::kafka::broker::{Broker, account, kafka};
use crate::kafka::ledger::GROUP;
use crate::support::processes::{children, wait_for};

#[test]
#[ignore = "needs Kafka"]
fn duplicates_after_a_rebalance_are_counted() {
    let broker = Broker::take();
    let impatient = "--kafka-config session.timeout.ms=2000";
    let bench = kafka(&format!(
        "{GROUP} --seconds-to-stream 6 --keys 1000 --raw-output {impatient}"
    ))
    .spawn();
    broker.wait_for_messages();

    // Take two members at different times, since one may just have committed all that it had.
    let members: Vec<_> = children(bench.pid())
        .into_iter()
        .filter(|one| one.command.contains("consumer"))
        .collect();
    for member in &members[..2] {
        member.signal(Signal::STOP);
        std::thread::sleep(std::time::Duration::from_millis(300));
    }
    let is_sending = || {
        children(bench.pid())
            .iter()
            .any(|one| one.command.contains("producer"))
    };
    wait_for("the producers' end", || (!is_sending()).then_some(()));
    for member in &members {
        member.signal(Signal::CONT);
    }
    let bench = bench.finish();

    let rows = |member| {
        bench
            .read(&format!("benchmark-results/2000.consumer-{member}.raw.csv"))
            .lines()
            .count()
    };
    let delivered: u64 = (1..=3).map(|member| rows(member) as u64 - 1).sum();
    let result = &bench.exits(3).result(2000)["result"];
    assert_eq!(
        account(&result["consumer"]),
        [delivered, 0, delivered - 12_000, 0]
    );
    broker.has_only(&[]);
}

#[test]
#[ignore = "needs Kafka"]
fn records_that_are_deleted_under_a_paused_consumer_are_lost() {
    let broker = Broker::take();
    let pausing = "bench --rate 500 --seconds-to-stream 12 --warmup-seconds 0 --consumer-pause 4 --kafka-partitions 1";
    let bench = kafka(pausing).spawn();
    let topic = broker.wait_for_messages();

    // The pause lasts from message 2,000 to 4,000.
    wait_for("the middle of the pause", || {
        (broker.end(&topic) > 3000).then_some(())
    });
    broker.delete_records(&topic, Offset::Offset(3001));

    let consumer = &bench.finish().exits(3).result(500)["result"]["consumer"];
    let [received, lost, duplicated, out_of_order] = account(consumer);
    assert_eq!(received + lost, 6000);
    assert_eq!(duplicated, 0);
    assert_eq!(out_of_order, 0);
    // The first record is a marker.
    assert_eq!(
        consumer["integrity"]["streams"][0]["first_lost"],
        json!([[3000 - lost, 2999]])
    );
}

#[test]
#[ignore = "needs Kafka"]
fn the_next_consumer_of_a_group_goes_on_and_notices_what_was_deleted() {
    let broker = Broker::take();
    let topic = broker.create_topic("orders", 1);
    kafka(&format!(
        "producer --kafka-topic {topic} --rate max --messages 3000"
    ))
    .run()
    .exits(0);
    let consume = |group: &str, flags: &str| {
        kafka(&format!(
            "consumer --kafka-topic {topic} --subscription {topic}-{group} {flags}"
        ))
        .run()
    };
    let begin = |group| {
        let consumer = consume(group, "--expected-messages 100");
        let [received, ..] = account(&consumer.exits(0).event("consumed"));
        received
    };

    let [prompt, late, _] = ["prompt", "late", "latest"].map(begin);
    assert_eq!(
        account(&consume("prompt", "").exits(0).event("consumed")),
        [3000 - prompt, 0, 0, 0]
    );

    broker.delete_records(&topic, Offset::Offset(2001));
    assert_eq!(
        account(&consume("late", "").exits(3).event("consumed")),
        [1000, 2000 - late, 0, 0]
    );
    let newcomer = kafka(&format!("consumer --kafka-topic {topic} --start earliest")).run();
    assert_eq!(
        account(&newcomer.exits(0).event("consumed")),
        [1000, 0, 0, 0]
    );

    broker.delete_records(&topic, Offset::End);
    let latest = consume("latest", "--wait-timeout-seconds 2");
    latest.exits(3).check(
        latest.stderr.contains("deleted unread"),
        "the loss isn't named",
    );

    // An application may have a group of the very name.
    let [prompt, late, latest] =
        ["prompt", "late", "latest"].map(|group| format!("{topic}-{group}-s3mq"));
    broker.has_only(&[&topic, &prompt, &late, &latest]);
}
