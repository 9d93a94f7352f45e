//! Subscriptions: consumers that acknowledge, and what is said of them.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};

use serde_json::Value;

use crate::support::harness::{Finished, at_once, s3mq};
use crate::support::processes::wait_for;
use crate::support::store::Store;

fn produce(store: &Store, path: &str, messages: u32) {
    let arguments = format!("producer --lake-path {path} --rate max --messages {messages}");
    store.s3mq(&arguments).run().exits(0);
}

fn stats(store: &Store, path: &str) -> Value {
    let stats = store.s3mq(&format!("stats --json --subscription billing --lake-path {path}")).run();
    stats.exits(0);
    serde_json::from_str(&stats.stdout).unwrap()
}

#[test]
fn acknowledged_messages_are_not_redelivered() {
    let store = Store::start();
    produce(&store, "table", 1_000);
    let consume = |more: &str| {
        let arguments =
            "consumer --lake-path table --subscription billing --max-entries 100 --receiver-queue-size 100";
        let consumer = store.s3mq(&format!("{arguments} {more}")).run();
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
    first.check((300..1_000).contains(&acknowledged), format_args!("{acknowledged} acknowledged"));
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
    second.check(second.event("consumed")["ended"] == "end_of_stream", "it ends once nothing is left");
    second.check(counts(&second)[0] == 1_000 - acknowledged, "the others");
    let stats = stats(&store, "table");
    second.check(stats["backlog"] == 0 && stats["consumers"] == 0, &stats);
    // Without a subscription, a consumer gets all messages.
    let plain = store.s3mq("consumer --lake-path table").run();
    plain.check(plain.event("consumed")["received"] == 1_000, "the plain tail");
}

#[test]
fn a_subscription_is_listed_moved_and_deleted() {
    let store = Store::start();
    produce(&store, "table", 10);
    let subscription =
        |arguments: &str| store.s3mq(&format!("subscription --lake-path table {arguments}")).run();
    subscription("seek --subscription billing --to earliest")
        .exits(2)
        .complains(&["no subscription `billing`"]);
    let consumer = store.s3mq("consumer --lake-path table --subscription billing").run();
    consumer.exits(0);
    assert_eq!(subscription("list").stdout, "billing\n");
    subscription("seek --subscription billing --to earliest").exits(0);
    assert_eq!(stats(&store, "table")["backlog"], 10);
    subscription("seek --subscription billing --to 1/0/1").exits(0);
    assert_eq!(stats(&store, "table")["backlog"], 9);
    subscription("seek --subscription billing --to 1/0/11").exits(1).complains(&["no message 11"]);
    let table = store.s3mq("stats --lake-path table").run();
    table.exits(0).check(table.stdout.contains("billing") && table.stdout.contains("exclusive"), "the table");
    let narrow = store.s3mq("stats --lake-path table").env("COLUMNS", "80").run();
    narrow.exits(0).check(narrow.stdout.contains("(--json has all columns)"), "where the rest is");
    subscription("delete --subscription billing").exits(0);
    assert_eq!(subscription("list").stdout, "");
}

#[test]
fn conflicting_options_are_refused() {
    for (arguments, words) in [
        ("--subscription a/b", ["letters, digits", "--subscription"]),
        ("--subscription a --subscription-type some", ["key_shared", "--subscription-type"]),
        ("--subscription-type shared", ["--subscription <NAME>", "required"]),
        ("--subscription a --receivers 2", ["--receivers 2", "shared"]),
        ("--subscription a --subscription b", ["--subscription", "multiple times"]),
    ] {
        s3mq(&format!("consumer --lake-path x {arguments}")).run().refuses(&words);
    }
    let bench = "bench --rate 10 --consumers 2 --subscription a";
    s3mq(bench).run().refuses(&["--consumers 2", "shared"]);
    let bench = "bench --rate 10 --subscription-type shared --subscription a,b";
    s3mq(&format!("{bench} --subscription a")).run().refuses(&["--subscription a is given twice"]);
    s3mq(&format!("{bench} --consumers 32")).run().refuses(&["each of 2 subscriptions", "65 processes"]);

    let store = Store::start();
    produce(&store, "table", 10);
    let consume = "consumer --lake-path table --subscription a --subscription-type";
    store.s3mq(&format!("{consume} shared")).run().exits(0);
    store.s3mq(&format!("{consume} exclusive")).run().exits(2).complains(&["`a` is shared", "another name"]);
}

#[test]
fn refused_messages_go_to_the_dead_letters() {
    let store = Store::start();
    produce(&store, "table", 20);
    let consumer = store
        .s3mq("consumer --lake-path table --subscription billing --nack-rate 1 --nack-delay-ms 10 --max-redeliveries 2")
        .run();
    consumer.exits(0).check(consumer.stderr.contains("went to `table-dead-letter`"), "it is said");
    let subscription = &consumer.event("consumed")["subscription"];
    consumer.check(subscription["dead_lettered"] == 20 && subscription["redelivered"] == 40, subscription);
    let dead = store.s3mq("consumer --lake-path table-dead-letter --expected-messages 20").run();
    dead.exits(0).check(dead.event("consumed")["unstamped"] == 0, "they are the messages");
    let printed = store.s3mq("receive --lake-path table-dead-letter --format json").run();
    let mut origins = std::collections::BTreeSet::new();
    for line in printed.exits(0).stdout.lines() {
        let dead = &serde_json::from_str::<serde_json::Value>(line).unwrap()["dead_letter"];
        let says_why =
            dead["subscription"] == "billing" && dead["deliveries"] == 3 && dead["reason"].is_string();
        printed.check(says_why, line);
        origins.insert(dead["position"].to_string());
    }
    printed.check(origins.len() == 20, "each has its own position");
}

#[test]
fn consumers_of_a_bench_share_a_subscription() {
    at_once(
        [("shared", "--receivers 2"), ("key_shared", "--keys 64"), ("failover", "")],
        |(subscription_type, more)| {
            let bench = s3mq(
                "bench --rate 2000 --seconds-to-stream 4 --autocommit-duration-ms 50 --quiet --consumers 2",
            )
            .arg("--subscription=billing")
            .arg(format!("--subscription-type={subscription_type}"));
            let bench = more.split_whitespace().fold(bench, |bench, argument| bench.arg(argument)).run();
            bench.exits(0);
            let result = bench.result(2000);
            let consumer = &result["result"]["consumer"];
            bench.check(consumer["received"] == 8_000, "they received all together");
            bench.check(consumer["subscription"]["acknowledged"] == 8_000, "and acknowledged it");
            let streams = consumer["integrity"]["streams"].as_array().unwrap();
            bench.check(
                streams.len() == 1 && streams[0]["lost"] == 0 && streams[0]["duplicated"] == 0,
                consumer,
            );
            bench.check(bench.said().contains("of the waiting was because"), "why nothing was delivered");
        },
    );
}

#[test]
fn a_bench_of_two_subscriptions_is_reported_and_not_taken_for_one_of_one() {
    let bench =
        "bench --rate 200 --seconds-to-stream 1 --autocommit-duration-ms 50 --quiet --subscription billing";
    let two = s3mq(&format!("{bench} --subscription search")).run();
    let result = two.exits(0).result(200);
    two.check(result["result"]["consumer"]["received"] == 400, "each got all");
    let recorded = &result["run"]["subscription"];
    two.check(recorded["name"] == "billing" && recorded["more_names"][0] == "search", recorded);
    two.check(two.read("benchmark-results/report.html").contains("<td>search</td>"), "its row in the report");
    let one = s3mq(&format!("{bench} --resume")).in_directory_of(&two).run();
    one.exits(2).complains(&["another `subscription.more_names`"]);
}

#[test]
fn flags_or_the_variable_replace_the_subscriptions_of_a_file() {
    for (file, flags, variable, names) in [
        ("['a', 'b']", "", "", r#"["a", "b"]"#),
        ("'a'", "", "", r#""a""#),
        ("'a'", "--subscription c", "", r#""c""#),
        ("['a', 'b']", "--subscription c --subscription -1", "e", r#"["c", -1]"#),
        ("['a', 'b']", "", "e,f", r#"["e", "f"]"#),
    ] {
        let bench = s3mq(format!("bench --print-config --config topic.toml {flags}").trim_end())
            .env("S3MQ_SUBSCRIPTION", variable);
        std::fs::write(bench.path("topic.toml"), format!("subscription = {file}")).unwrap();
        let printed = bench.run();
        printed.exits(0).check(printed.stdout.contains(&format!("\nsubscription = {names}\n")), names);
    }
}

#[test]
fn a_role_serves_metrics() {
    let store = Store::start();
    produce(&store, "table", 100);
    // No other test takes a port of this address.
    let address = TcpListener::bind("127.0.0.3:0").unwrap().local_addr().unwrap();
    let arguments =
        format!("consumer --lake-path table --subscription billing --producers 2 --metrics-listen {address}");
    let mut consumer = store.s3mq(&arguments).spawn();
    consumer.wait_for_event("subscription", |event| event["acknowledged"] == 100);
    let ask = || {
        let mut connection = TcpStream::connect(address).unwrap();
        connection.write_all(b"GET /metrics HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n").unwrap();
        let mut answer = String::new();
        connection.read_to_string(&mut answer).unwrap();
        answer
    };
    // The backlog is only counted now and then.
    wait_for("the backlog", || ask().contains("s3mq_subscription_backlog 0").then_some(()));
    let answer = ask();
    for line in [
        "s3mq_messages_total 100",
        "s3mq_subscription_acknowledged_total 100",
        "s3mq_subscription_permits{receiver=\"0\"}",
    ] {
        assert!(answer.contains(line), "no {line} in {answer}");
    }
}
