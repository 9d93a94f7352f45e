//! Producers and consumers on their own, against `s3mq serve`.

use rustix::process::Signal;
use serde_json::Value;

use crate::support::harness::{Finished, Running};
use crate::support::processes::{children, wait_for};
use crate::support::store::Store;

/// What a consumer that reads from the start until the stream's end has received, whole.
#[track_caller]
fn received(store: &Store, lake_path: &str) -> Value {
    let consumer = store.s3mq("consumer --lake-path").arg(lake_path).run();
    consumer.exits(0);
    let consumed = consumer.event("consumed");
    consumer.check(consumed["ended"] == "end_of_stream", "it did not end with the stream");
    consumed["received"].clone()
}

#[track_caller]
fn produce(store: &Store, arguments: &str) -> Finished {
    let producer = store.s3mq(&format!("producer --autocommit-duration-ms 100 {arguments}")).run();
    producer.exits(0);
    producer
}

#[test]
fn a_rate_times_its_seconds_is_rounded_once() {
    let store = Store::start();
    let runs = [("0.5", 4, 2), ("7", 3, 21), ("0.3", 5, 2)].map(|(rate, seconds, messages)| {
        let command = format!("producer --lake-path at/{rate} --rate {rate} --seconds-to-stream {seconds}");
        (rate, messages, store.s3mq(&command).spawn())
    });
    for (rate, messages, running) in runs {
        let producer = running.finish();
        producer.exits(0);
        producer.check(
            producer.event("produced")["committed"] == messages,
            format_args!("not {messages} committed"),
        );
        assert_eq!(received(&store, &format!("at/{rate}")), messages, "at {rate} a second");
    }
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
    producer.check(produced["send_delay"].is_null(), "there is no schedule to be late for");
    assert_eq!(received(&store, "fast"), 100_000);
}

#[test]
fn messages_have_the_size_that_was_asked_for() {
    let store = Store::start();
    for payload in ["text", "random"] {
        let path = format!("sized/{payload}");
        let arguments =
            format!("--lake-path {path} --rate 2000 --messages 1000 --message-size 100 --payload {payload}");
        let producer = produce(&store, &arguments);
        let bytes = producer.event("produced")["file_bytes"].as_u64();
        // Neither compressed nor folded: the bytes are there.
        producer.check(bytes >= Some(1000 * 100), format_args!("{bytes:?} bytes for 1,000 messages of 100"));
        assert_eq!(received(&store, &path), 1000);
    }
}

#[test]
fn compressed_files_are_smaller_and_the_size_of_their_messages_is_said() {
    let store = Store::start();
    for (compression, at_most) in [("lz4", 60_000), ("zstd", 50_000)] {
        let path = format!("compressed/{compression}");
        let arguments = format!(
            "--lake-path {path} --rate 2000 --messages 1000 --message-size 100 --data-compression {compression}"
        );
        let producer = produce(&store, &arguments);
        let produced = producer.event("produced");
        producer.check(produced["data_bytes"] == 100_000, "1,000 messages of 100 bytes");
        producer.check(produced["file_bytes"].as_u64() < Some(at_most), &produced["file_bytes"]);
        assert_eq!(received(&store, &path), 1000);
    }
}

#[test]
fn a_consumer_may_be_started_before_the_table_exists() {
    let store = Store::start();
    let mut consumer = store.s3mq("consumer --lake-path s3://s3mq/later --output-path out/later.csv").spawn();
    consumer.wait_for_event("ready", |_| true);
    produce(&store, "--lake-path later --rate 100 --messages 50");
    let consumer = consumer.finish();
    consumer.exits(0);
    consumer.check(consumer.event("consumed")["received"] == 50, "not all were received");
    consumer.check(consumer.files() == ["out/later.csv"], "expected one result file");
}

#[test]
fn a_consumer_ends_with_the_messages_it_expects() {
    let store = Store::start();
    produce(&store, "--lake-path some --rate max --messages 500");
    produce(&store, "--lake-path some --rate max --messages 500 --producer-id 1");
    for expected in [500, 1000] {
        let consumer = store.s3mq(&format!("consumer --lake-path some --expected-messages {expected}")).run();
        consumer.exits(0);
        let consumed = consumer.event("consumed");
        consumer.check(consumed["ended"] == "expected", "it ended for another reason");
        consumer.check(consumed["received"] == expected, format_args!("not {expected} received"));
    }
}

#[test]
fn a_consumer_whose_messages_never_come_gives_up_and_says_how_many_did() {
    let store = Store::start();
    produce(&store, "--lake-path few --rate 100 --messages 30");
    // The only stream has ended. The consumer waits for other streams until the table has been quiet for too long.
    let consumer =
        store.s3mq("consumer --lake-path few --expected-messages 50 --drain-timeout-seconds 1").run();
    consumer.exits(1).complains(&["30 of 50 messages", "--drain-timeout-seconds"]);
    let consumed = consumer.event("consumed");
    consumer.check(
        consumed["ended"] == "drain_timeout" && consumed["received"] == 30,
        "the event says otherwise",
    );

    let consumer = store.s3mq("consumer --lake-path few --producers 2 --drain-timeout-seconds 1").run();
    consumer.exits(1).complains(&["after 30 messages", "--drain-timeout-seconds"]);
}

#[test]
fn a_consumer_that_starts_at_the_latest_version_receives_only_what_comes_then() {
    let store = Store::start();
    produce(&store, "--lake-path live --rate 100 --messages 10");
    let mut consumer = store.s3mq("consumer --lake-path live --start latest").spawn();
    consumer.wait_for_event("ready", |_| true);
    produce(&store, "--lake-path live --rate 100 --messages 7 --producer-id 1");
    let consumer = consumer.finish();
    consumer.exits(0);
    consumer.check(consumer.event("consumed")["received"] == 7, "not 7 received");
}

#[test]
fn a_consumer_that_starts_at_a_version_receives_what_is_there_from_it_on() {
    let store = Store::start();
    // Version 0 creates the table; then each producer commits one version of messages and its end.
    for producer in 0..3 {
        produce(&store, &format!("--lake-path log --rate max --messages 5 --producer-id {producer}"));
    }
    for (version, producers, messages) in [(0, 3, 15), (3, 2, 10), (5, 1, 5)] {
        let command = format!("consumer --lake-path log --start {version} --producers {producers}");
        let consumer = store.s3mq(&command).run();
        consumer.exits(0);
        let consumed = consumer.event("consumed");
        consumer.check(consumed["received"] == messages, format_args!("not {messages} received"));
        consumer.check(consumed["first_version"] == version, format_args!("it did not start at {version}"));
    }
}

#[test]
fn messages_before_the_start_version_are_not_lost() {
    let store = Store::start();
    let mut producer = store
        .s3mq("producer --lake-path midway --rate 1000 --messages 50000 --autocommit-duration-ms 20")
        .spawn();
    producer.wait_for_event("progress", |event| event["messages"].as_u64() > Some(500));
    let mut late = store.s3mq("consumer --lake-path midway --start latest").spawn();
    late.wait_for_event("ready", |_| true);
    late.wait_for_progress();
    producer.signal(Signal::TERM);
    let sent = producer.finish().exits(130).event("produced")["committed"].as_u64();
    let second = store.s3mq("consumer --lake-path midway --start 2").run();
    for consumer in [late.finish(), second] {
        consumer.exits(0);
        let consumed = consumer.event("consumed");
        let stream = &consumed["integrity"]["streams"][0];
        consumer.check(consumed["received"].as_u64() < sent, "it did not start midway");
        consumer.check(consumed["received"] == stream["received"] && stream["lost"] == 0, stream);
    }
}

#[test]
fn a_consumer_that_finds_nothing_but_lost_files_gives_up_too() {
    let store = Store::start();
    produce(&store, "--lake-path gone --rate 100 --messages 30");
    assert!(store.spoil(".parquet") > 0, "no data file to spoil");
    // Lost messages count towards the expected number. They are reported whether or not the stream's end is read.
    for (expected, ended) in [(30, "expected"), (31, "drain_timeout")] {
        let consumer =
            format!("consumer --lake-path gone --expected-messages {expected} --drain-timeout-seconds 1");
        // Without the log lines that name each file.
        let consumer = store.s3mq(&consumer).env("RUST_LOG", "off").run();
        consumer.exits(3).complains(&["30 lost"]);
        consumer.check(consumer.event("consumed")["ended"] == ended, "it ended for another reason");
    }
}

#[test]
fn two_producers_that_start_at_once_share_a_table_and_lose_nothing() {
    let store = Store::start();
    let consumer = store.s3mq("consumer --lake-path shared --producers 2").spawn();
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
    let start_us = s3mq_clock::wall_us() + 700_000;
    let consumer =
        "consumer --lake-path parts --producers 3 --autocommit-duration-ms 50 --raw-output-path raw.csv";
    let consumer = store.s3mq(consumer).spawn();
    let producers = [1, 2, 3].map(|number| {
        let command = format!(
            "producer --lake-path parts --rate 500 --seconds-to-stream 1 --autocommit-duration-ms 50 \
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
    let due_us = raw.lines().skip(1).map(|line| line.split_once(',').unwrap().0.parse::<i64>().unwrap());
    let mut due_us: Vec<_> = due_us.collect();
    due_us.sort_unstable();
    assert_eq!(due_us, (0..500).map(|index| start_us + index * 2_000).collect::<Vec<_>>());
}

#[test]
fn a_producer_that_is_not_told_a_start_has_none() {
    let store = Store::start();
    for (line, said) in [("", "``"), ("soon\n", "`soon`"), ("-5\n", "`-5`")] {
        let producer =
            store.s3mq("producer --lake-path queue --rate 1 --messages 1 --start-on-stdin --quiet");
        producer.stdin_of(line).run().exits(1).complains(&["--start-on-stdin", said, "Unix microseconds"]);
    }
}

#[test]
fn eight_producers_on_one_table_say_what_their_contention_costs() {
    let store = Store::start();
    let consumer =
        store.s3mq("consumer --lake-path crowded --producers 8 --autocommit-duration-ms 50").spawn();
    let producers = [0, 1, 2, 3, 4, 5, 6, 7].map(|id| {
        let command = format!(
            "producer --lake-path crowded --rate 100 --seconds-to-stream 5 --autocommit-duration-ms 50 --producer-id {id} --no-hedging"
        );
        store.s3mq(&command).spawn()
    });
    let (mut conflicts, mut wasted) = (0, 0);
    for producer in producers {
        let producer = producer.finish();
        producer.exits(0);
        let produced = producer.event("produced");
        let count = |name: &str| produced[name].as_u64().unwrap();
        producer.check(count("committed") == 500, "not all were committed");
        producer.check(count("wasted_data_puts") == 0, "a data file was stored and not committed");
        // Each retry follows a PUT that lost to another producer's commit. There were no other extra PUTs.
        producer.check(
            count("wasted_commit_puts") == count("commit_retries"),
            "the PUTs on the wire are not those that were sent again",
        );
        producer
            .check(count("conflicts") == count("commit_retries"), "a PUT was sent again without a conflict");
        conflicts += count("conflicts");
        wasted += count("wasted_commit_puts");
    }
    let consumer = consumer.finish();
    consumer.exits(0);
    consumer.check(consumer.event("consumed")["received"] == 4_000, "not 4,000 received");
    consumer.check(conflicts > 0 && wasted > 0, format_args!("{conflicts} conflicts, {wasted} PUTs wasted"));
}

/// Two producers and a consumer that knows of one: the rest of the table is no success.
#[test]
fn an_end_while_another_producer_sends_is_no_success() {
    let store = Store::start();
    let [short, long] = [0, 1].map(|id| {
        let command = "producer --lake-path two --rate 400 --autocommit-duration-ms 50 --messages 200000";
        let mut producer = store.s3mq(&format!("{command} --producer-id {id}")).spawn();
        producer.wait_for_progress();
        producer
    });
    // A producer that has committed nothing since the other began could belong to an earlier run, so the two commit in
    // turn.
    let versions = || store.keys().iter().filter(|key| key.contains("/_delta_log/")).count();
    for waiting in [&long, &short] {
        waiting.signal(Signal::STOP);
        let before = versions();
        wait_for("commits of the other", || (versions() > before + 3).then_some(()));
        waiting.signal(Signal::CONT);
    }
    let end = |producer: Running| {
        producer.signal(Signal::TERM);
        producer.finish().exits(130).event("produced")["committed"].as_u64().unwrap()
    };
    let sent = end(short);
    // A producer counts as sending for ten of these intervals.
    let consumer = "consumer --lake-path two --autocommit-duration-ms 10000";
    let ended = store.s3mq(consumer).arg("--output-path=rows.csv").run();
    ended.exits(1).complains(&["producer 1 (epoch ", "--producers 2"]);
    let consumed = ended.event("consumed");
    ended.check(consumed["ended"] == "still_sending", "the summary is that of a success");
    ended.check(consumed["open_streams"][0]["producer"] == 1, "not named");
    ended.check(ended.files() == ["rows.csv.partial"], "a result that looks whole");
    let sent = sent + end(long);
    let whole = store.s3mq(&format!("{consumer} --producers 2")).run();
    whole.exits(0).check(whole.event("consumed")["received"] == sent, "not all came");
}

/// What another producer sends would be in the figures of a bench.
#[test]
fn a_bench_that_another_producer_sends_to_is_no_success() {
    let store = Store::start();
    let bench = store
        .s3mq("bench --rate 200 --seconds-to-stream 3 --autocommit-duration-ms 50 --prefix shared --quiet")
        .spawn();
    wait_for("the table", || store.keys().iter().any(|key| key.ends_with(".parquet")).then_some(()));
    // The bench must not end before the other one has started.
    let own = children(bench.pid()).into_iter().find(|child| child.command.contains(" producer ")).unwrap();
    own.signal(Signal::STOP);
    let versions = || store.keys().iter().filter(|key| key.contains("/_delta_log/")).count();
    let before = versions();
    let other = "producer --lake-path shared/200 --rate 200 --autocommit-duration-ms 50 --producer-id 1";
    let _other = store.s3mq(other).arg("--seconds-to-stream=60").spawn();
    wait_for("commits of the other", || (versions() > before + 3).then_some(()));
    own.signal(Signal::CONT);
    let finished = bench.finish();
    finished.exits(1).complains(&["rate 200", "another producer"]);
    finished.check(!finished.files().iter().any(|name| name.ends_with("/200.json")), "it has a result");
}

/// A producer that was killed and started again leaves an epoch that never ends.
#[test]
fn an_epoch_that_was_left_open_before_is_a_warning() {
    let store = Store::start();
    let command = "producer --lake-path again --rate 400 --autocommit-duration-ms 50 --messages";
    let killed = store.s3mq(&format!("{command} 100000")).spawn();
    wait_for("a commit", || store.keys().iter().any(|key| key.ends_with("01.json")).then_some(()));
    killed.signal(Signal::KILL);
    killed.finish();
    // No pause is needed. The epochs are told apart because the first committed nothing after the second had begun.
    store.s3mq(&format!("{command} 400")).run().exits(0);
    let ended = store.s3mq("consumer --lake-path again --autocommit-duration-ms 50").run();
    ended.exits(0);
    ended.check(ended.stderr.contains("warning: ") && ended.stderr.contains("never ended"), "no warning");
}
