//! Producers and consumers on their own, against `s3mq serve`.

use rustix::process::Signal;
use serde_json::Value;

use crate::support::harness::Finished;
use crate::support::processes::wait_for;
use crate::support::store::Store;

/// What a consumer that reads from the start until the stream's end has received, whole.
#[track_caller]
fn received(store: &Store, lake_path: &str) -> Value {
    let consumer = store
        .s3mq("consumer --start earliest --lake-path")
        .arg(lake_path)
        .run();
    consumer.exits(0);
    let consumed = consumer.event("consumed");
    consumer.check(
        consumed["ended"] == "end_of_stream",
        "it did not end with the stream",
    );
    consumed["received"].clone()
}

#[track_caller]
fn produce(store: &Store, arguments: &str) -> Finished {
    let producer = store
        .s3mq(&format!(
            "producer --autocommit-duration-ms 100 {arguments}"
        ))
        .run();
    producer.exits(0);
    producer
}

#[test]
fn a_single_message_does_not_wait_for_its_commit_interval() {
    let store = Store::start();
    // An hour, of which the deadline of these tests is a minute.
    store
        .s3mq("producer --lake-path one --rate 5 --messages 1 --autocommit-duration-ms 3600000")
        .run()
        .exits(0);
    assert_eq!(received(&store, "one"), 1);
}

#[test]
fn without_a_schedule_all_messages_are_sent_as_fast_as_the_queue_takes_them() {
    let store = Store::start();
    let producer = produce(&store, "--lake-path fast --rate max --messages 100000");
    let produced = producer.event("produced");
    producer.check(produced["committed"] == 100_000, "not all were committed");
    producer.check(
        produced["send_delay"].is_null(),
        "there is no schedule to be late for",
    );
    assert_eq!(received(&store, "fast"), 100_000);
}

#[test]
fn messages_have_the_size_that_was_asked_for() {
    let store = Store::start();
    for payload in ["text", "random"] {
        let path = format!("sized/{payload}");
        let arguments = format!(
            "--lake-path {path} --rate 2000 --messages 1000 --message-size 100 --payload {payload}"
        );
        let producer = produce(&store, &arguments);
        let bytes = producer.event("produced")["file_bytes"].as_u64();
        // Neither compressed nor folded: the bytes are there.
        producer.check(
            bytes >= Some(1000 * 100),
            format_args!("{bytes:?} bytes for 1,000 messages of 100"),
        );
        assert_eq!(received(&store, &path), 1000);
    }
}

#[test]
fn compressed_files_are_smaller_and_the_size_of_their_messages_is_said() {
    let store = Store::start();
    for (compression, at_most) in [("lz4", 60_000), ("zstd", 50_000)] {
        let path = format!("compressed/{compression}");
        let arguments = format!(
            "--lake-path {path} --rate 2000 --messages 1000 --message-size 100 --payload text \
             --data-compression {compression}"
        );
        let producer = produce(&store, &arguments);
        let produced = producer.event("produced");
        producer.check(
            produced["data_bytes"] == 100_000,
            "1,000 messages of 100 bytes",
        );
        producer.check(
            produced["file_bytes"].as_u64() < Some(at_most),
            &produced["file_bytes"],
        );
        assert_eq!(received(&store, &path), 1000);
    }
}

#[test]
fn a_consumer_may_be_started_before_the_table_exists() {
    let store = Store::start();
    let mut consumer = store
        .s3mq("consumer --lake-path s3://s3mq/later --output-path out/later.csv")
        .spawn();
    consumer.wait_for_event("ready", |_| true);
    produce(&store, "--lake-path later --rate 100 --messages 50");
    let consumer = consumer.finish();
    consumer.exits(0);
    consumer.check(
        consumer.event("consumed")["received"] == 50,
        "not all were received",
    );
    consumer.check(
        consumer.files() == ["out/later.csv"],
        "expected one result file",
    );
}

#[test]
fn a_consumer_ends_with_the_messages_it_expects() {
    let store = Store::start();
    produce(&store, "--lake-path some --rate max --messages 500");
    produce(
        &store,
        "--lake-path some --rate max --messages 500 --producer-id 1",
    );
    for expected in [500, 1000] {
        let consumer = store
            .s3mq(&format!(
                "consumer --lake-path some --expected-messages {expected}"
            ))
            .run();
        consumer.exits(0);
        let consumed = consumer.event("consumed");
        consumer.check(
            consumed["ended"] == "expected",
            "it ended for another reason",
        );
        consumer.check(
            consumed["received"] == expected,
            format_args!("not {expected} received"),
        );
    }
}

#[test]
fn a_consumer_that_starts_at_the_latest_version_receives_only_what_comes_then() {
    let store = Store::start();
    produce(&store, "--lake-path live --rate 100 --messages 10");
    let mut consumer = store
        .s3mq("consumer --lake-path live --start latest")
        .spawn();
    consumer.wait_for_event("ready", |_| true);
    produce(
        &store,
        "--lake-path live --rate 100 --messages 7 --producer-id 1",
    );
    let consumer = consumer.finish();
    consumer.exits(0);
    consumer.check(
        consumer.event("consumed")["received"] == 7,
        "not 7 received",
    );
}

#[test]
fn a_consumer_that_starts_at_a_version_receives_what_is_there_from_it_on() {
    let store = Store::start();
    // Version 0 creates the table; then each producer commits one version of messages and its end.
    for producer in 0..3 {
        let command =
            "producer --lake-path log --rate max --messages 5 --commit-interval 1h --producer-id";
        store.s3mq(command).arg(producer.to_string()).run().exits(0);
    }
    for (version, producers, messages) in [(0, 3, 15), (3, 2, 10), (5, 1, 5)] {
        let command = format!("consumer --lake-path log --start {version} --producers {producers}");
        let consumer = store.s3mq(&command).run();
        consumer.exits(0);
        let consumed = consumer.event("consumed");
        consumer.check(
            consumed["received"] == messages,
            format_args!("not {messages} received"),
        );
        consumer.check(
            consumed["first_version"] == version,
            format_args!("it did not start at {version}"),
        );
    }
}

#[test]
fn two_producers_that_start_at_once_share_a_table_and_lose_nothing() {
    let store = Store::start();
    let consumer = store
        .s3mq("consumer --start earliest --lake-path shared --producers 2")
        .spawn();
    let producers = [0, 1].map(|id| {
        let command = format!(
            "producer --lake-path shared --rate 500 --seconds-to-stream 2 --autocommit-duration-ms 20 --producer-id {id}"
        );
        store.s3mq(&command).spawn()
    });
    for producer in producers {
        producer.finish().exits(0);
    }
    let consumer = consumer.finish();
    consumer.exits(0);
    let consumed = consumer.event("consumed");
    consumer.check(consumed["received"] == 2000, "not 2,000 received");
    consumer.check(consumed["lost_files"] == 0, "files were lost");
}

/// Together, the producers send what a single producer would have sent.
#[test]
fn producers_with_a_share_each_keep_one_schedule() {
    let store = Store::start();
    // The producers are late for this start, and keep its schedule all the same.
    let start_us = s3mq_clock::wall_us();
    let consumer = "consumer --start earliest --lake-path parts --producers 3 --autocommit-duration-ms 50 --raw-output-path raw.csv";
    let consumer = store.s3mq(consumer).spawn();

    let producers = [1, 2, 3].map(|number| {
        let command = format!(
            "producer --lake-path parts --rate 500 --seconds-to-stream 1 --autocommit-duration-ms 200 \
             --start-on-stdin --schedule-share {number}/3 --producer-id {number}"
        );
        store.s3mq(&command).stdin_of(format!("{start_us}\n")).spawn()
    });

    let planned = producers.map(|producer| {
        let producer = producer.finish();
        producer.exits(0);
        producer.event("produced")["planned"].as_u64().unwrap()
    });
    assert_eq!(planned, [167, 167, 166]);

    let consumer = consumer.finish();
    consumer.exits(0);
    let raw = consumer.read("raw.csv");
    let due_us = raw
        .lines()
        .skip(1)
        .map(|line| line.split_once(',').unwrap().0.parse::<i64>().unwrap());
    let mut due_us: Vec<_> = due_us.collect();
    due_us.sort_unstable();
    let schedule: Vec<_> = (0..500).map(|index| start_us + index * 2_000).collect();
    assert_eq!(due_us, schedule);
}

#[test]
fn a_producer_that_is_not_told_a_start_has_none() {
    let store = Store::start();
    let producer = "producer --lake-path queue --rate 1 --messages 1 --start-on-stdin --quiet";
    snapshot!(
        ["", "soon\n", "-5\n"].map(|line| store.s3mq(producer).stdin_of(line).run().failure(1))
    );
}

/// A producer that was killed and started again leaves an epoch that never ends.
#[test]
fn an_epoch_that_was_left_open_before_is_a_warning() {
    let store = Store::start();
    let command = "producer --lake-path again --rate 400 --autocommit-duration-ms 50 --messages";
    let killed = store.s3mq(&format!("{command} 100000")).spawn();
    wait_for("a commit", || {
        store
            .keys()
            .iter()
            .any(|key| key.ends_with("01.json"))
            .then_some(())
    });
    killed.signal(Signal::KILL);
    killed.finish();
    // No pause is needed. The epochs are told apart because the first committed nothing after the
    // second had begun.
    store.s3mq(&format!("{command} 400")).run().exits(0);
    let ended = store
        .s3mq("consumer --start earliest --lake-path again --autocommit-duration-ms 50")
        .run();
    snapshot!([ended.exits(0).errors()]);
}

#[test]
fn progress_and_a_summary_can_replace_the_events() {
    let store = Store::start();
    for (role, summary) in [
        (
            "producer --rate 4k --messages 200",
            "Sent 200 of 200 messages",
        ),
        (
            "consumer --start earliest",
            "Received 200 messages, which is all that",
        ),
        ("consumer --expected-messages 1", " messages.\n"),
    ] {
        let role = store
            .s3mq(&format!("{role} --lake-path shown --progress"))
            .run();
        assert_eq!(role.exits(0).stdout, "");
        role.check(role.stderr.contains(summary), summary);
    }
}
