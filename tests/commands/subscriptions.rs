//! Subscriptions: consumers that acknowledge, and what is said of them.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use serde_json::Value;

use crate::support::excerpts::lines_with;
use crate::support::harness::{Finished, s3mq};
use crate::support::messages::LONG_LEASE;
use crate::support::processes::wait_for;
use crate::support::snapshots::masked;
use crate::support::store::Store;

fn produce(store: &Store, path: &str, messages: u32) {
    let arguments = format!(
        "producer --lake-path {path} --rate max --messages {messages} --commit-interval 1h"
    );
    store.s3mq(&arguments).run().exits(0);
}

fn stats(store: &Store, path: &str) -> Value {
    let stats = store
        .s3mq(&format!(
            "stats --json --subscription billing --lake-path {path}"
        ))
        .run();
    stats.exits(0);
    serde_json::from_str(&stats.stdout).unwrap()
}

#[test]
fn acknowledged_messages_are_not_redelivered() {
    let store = Store::start();
    produce(&store, "table", 1_000);
    let consume = |more: &str| {
        let arguments = "consumer --lake-path table --subscription billing --max-entries 100 --receiver-queue-size 100";
        let consumer = store
            .s3mq(&format!("{arguments} {LONG_LEASE} {more}"))
            .run();
        consumer.exits(0);
        consumer
    };
    let counts = |consumer: &Finished| {
        let consumed = consumer.event("consumed");
        let subscription = &consumed["subscription"];
        ["acknowledged", "redelivered"].map(|name| subscription[name].as_u64().unwrap())
    };

    let first = consume("--expected-messages 300 --raw-output-path raw.csv");
    let [acknowledged, _] = counts(&first);
    first.check(
        (300..1_000).contains(&acknowledged),
        format_args!("{acknowledged} acknowledged"),
    );
    let rows = first.read("raw.csv");
    first.check(
        rows.starts_with("due_us,received_us,version,file,message,redeliveries,generation\n"),
        &rows[..100],
    );
    first.check(
        rows.lines().count() as u64 > acknowledged,
        "each message has its row before it is acknowledged",
    );
    assert_eq!(stats(&store, "table")["backlog"], 1_000 - acknowledged);

    let second = consume("");
    second.check(
        second.event("consumed")["ended"] == "end_of_stream",
        "it ends once nothing is left",
    );
    let [acknowledged_later, _] = counts(&second);
    second.check(acknowledged_later == 1_000 - acknowledged, "the others");
    let stats = stats(&store, "table");
    second.check(stats["backlog"] == 0, &stats);
    second.check(stats["consumers"] == 0, &stats);

    // Without a subscription, a consumer gets all messages.
    let plain = store
        .s3mq("consumer --start earliest --lake-path table")
        .run();
    plain.check(
        plain.event("consumed")["received"] == 1_000,
        "the plain tail",
    );
}

#[test]
fn a_subscription_is_listed_moved_and_deleted() {
    let store = Store::start();
    produce(&store, "table", 10);
    let subscription = |arguments: &str| {
        store
            .s3mq(&format!("subscription --lake-path table {arguments}"))
            .run()
    };

    let missing = subscription("seek --subscription billing --to earliest").failure(2);

    let consumer = store
        .s3mq("consumer --lake-path table --subscription billing")
        .arg(LONG_LEASE)
        .run();
    consumer.exits(0);
    assert_eq!(subscription("list").stdout, "billing\n");

    subscription("seek --subscription billing --to earliest").exits(0);
    assert_eq!(stats(&store, "table")["backlog"], 10);
    subscription("seek --subscription billing --to 1/0/1").exits(0);
    assert_eq!(stats(&store, "table")["backlog"], 9);
    let beyond = subscription("seek --subscription billing --to 1/0/11").failure(1);

    let table = store.s3mq("stats --lake-path table").run();
    let narrow = store
        .s3mq("stats --lake-path table")
        .env("COLUMNS", "80")
        .run();
    let [table, narrow] = [table, narrow].map(|stats| {
        let text = stats.exits(0).transcript();
        let text = masked(&text, r" +\d+ s ", "   [AGE] ");
        masked(&text, r"\(.* data files?\)", "[FILES]")
    });
    snapshot!([missing, beyond, table, narrow]);

    subscription("delete --subscription billing").exits(0);
    assert_eq!(subscription("list").stdout, "");
}

#[test]
fn conflicting_options_are_refused() {
    let of_consumer = [
        "--subscription a/b",
        "--subscription a --subscription-type some",
        "--subscription-type shared",
        "--subscription a --receivers 2",
        "--subscription a --subscription b",
    ]
    .map(|options| {
        s3mq(&format!("consumer --lake-path x {options}"))
            .run()
            .refusal()
    });

    let of_bench = [
        "--consumers 2 --subscription a",
        "--subscription-type shared --subscription a,b --subscription a",
        "--subscription-type shared --subscription a,b --consumers 32",
    ]
    .map(|options| s3mq(&format!("bench --rate 10 {options}")).run().refusal());

    let store = Store::start();
    produce(&store, "table", 10);
    let consume = "consumer --lake-path table --subscription a --subscription-type";
    store
        .s3mq(&format!("{consume} shared {LONG_LEASE}"))
        .run()
        .exits(0);
    let of_another_type = store.s3mq(&format!("{consume} exclusive")).run().failure(2);

    snapshot!(
        of_consumer
            .into_iter()
            .chain(of_bench)
            .chain([of_another_type])
    );
}

#[test]
fn refused_messages_go_to_the_dead_letters() {
    let store = Store::start();
    produce(&store, "table", 20);

    let arguments = "consumer --lake-path table --subscription billing --nack-rate 1 --nack-delay-ms 10 --max-redeliveries 2";
    let consumer = store.s3mq(arguments).arg(LONG_LEASE).run();

    snapshot!([lines_with(&consumer.exits(0).stderr, "table-dead-letter")]);
    let subscription = &consumer.event("consumed")["subscription"];
    consumer.check(subscription["dead_lettered"] == 20, subscription);
    consumer.check(subscription["redelivered"] == 40, subscription);

    let dead = store
        .s3mq("consumer --lake-path table-dead-letter --expected-messages 20")
        .run();
    dead.exits(0).check(
        dead.event("consumed")["unstamped"] == 0,
        "they are the messages",
    );

    let printed = store
        .s3mq("receive --lake-path table-dead-letter --format json")
        .run();
    let mut origins = std::collections::BTreeSet::new();
    for line in printed.exits(0).stdout.lines() {
        let dead = &serde_json::from_str::<serde_json::Value>(line).unwrap()["dead_letter"];
        printed.check(dead["subscription"] == "billing", line);
        printed.check(dead["deliveries"] == 3, line);
        printed.check(dead["reason"].is_string(), line);
        origins.insert(dead["position"].to_string());
    }
    printed.check(origins.len() == 20, "each has its own position");
}

#[test]
fn a_bench_of_two_subscriptions_is_reported_and_not_taken_for_one_of_one() {
    let bench = "bench --rate 200 --seconds-to-stream 1 --autocommit-duration-ms 50 --quiet --subscription billing";
    let two = s3mq(&format!("{bench} {LONG_LEASE} --subscription search")).run();
    let result = two.exits(0).result(200);
    two.check(
        result["result"]["consumer"]["received"] == 400,
        "each got all",
    );
    let recorded = &result["run"]["subscription"];
    two.check(recorded["name"] == "billing", recorded);
    two.check(recorded["more_names"][0] == "search", recorded);
    two.check(
        two.read("benchmark-results/report.html")
            .contains("<td>search</td>"),
        "its row in the report",
    );
    let one = s3mq(&format!("{bench} {LONG_LEASE} --resume"))
        .in_directory_of(&two)
        .run();
    snapshot!([one.failure(2)]);
}

#[test]
fn flags_or_the_variable_replace_the_subscriptions_of_a_file() {
    for (file, flags, variable, names) in [
        ("['a', 'b']", "", "", r#"["a", "b"]"#),
        ("'a'", "", "", r#""a""#),
        ("'a'", "--subscription c", "", r#""c""#),
        (
            "['a', 'b']",
            "--subscription c --subscription -1",
            "e",
            r#"["c", -1]"#,
        ),
        ("['a', 'b']", "", "e,f", r#"["e", "f"]"#),
    ] {
        let bench = s3mq(format!("bench --print-config --config topic.toml {flags}").trim_end())
            .env("S3MQ_SUBSCRIPTION", variable);
        std::fs::write(bench.path("topic.toml"), format!("subscription = {file}")).unwrap();
        let printed = bench.run();
        printed.exits(0).check(
            printed
                .stdout
                .contains(&format!("\nsubscription = {names}\n")),
            names,
        );
    }
}

#[test]
fn a_role_serves_metrics() {
    let store = Store::start();
    produce(&store, "table", 100);
    // No other test takes a port of this address.
    let address = TcpListener::bind("127.0.0.3:0")
        .unwrap()
        .local_addr()
        .unwrap();

    let arguments = format!(
        "consumer --lake-path table --subscription billing --producers 2 --metrics-listen {address}"
    );
    let mut consumer = store.s3mq(&arguments).arg(LONG_LEASE).spawn();
    consumer.wait_for_event("subscription", |event| event["acknowledged"] == 100);

    let ask = || {
        let mut connection = TcpStream::connect(address).unwrap();
        connection
            .write_all(b"GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n")
            .unwrap();
        let mut answer = String::new();
        connection.read_to_string(&mut answer).unwrap();
        answer
    };

    // The backlog is only counted now and then.
    wait_for("the backlog", || {
        ask().contains("s3mq_subscription_backlog 0").then_some(())
    });
    let answer = ask();

    for line in [
        "s3mq_messages_total 100",
        "s3mq_subscription_acknowledged_total 100",
        "s3mq_subscription_permits{receiver=\"0\"}",
    ] {
        assert!(answer.contains(line), "no {line} in {answer}");
    }
}
