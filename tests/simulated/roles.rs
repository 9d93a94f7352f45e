//! Producers and consumers whose results depend on their timeouts, or on who runs at the same time.

use std::time::Duration;

use object_store::ObjectStoreExt;
use object_store::path::Path;
use s3mq_testkit::S3;
use tokio::time::sleep;

use crate::support::contents::{has_data, keys};
use crate::support::harness::{Finished, files_below};
use crate::support::snapshots::masked;
use crate::world::{self, Running};

#[s3mq_testkit::test]
async fn a_rate_times_its_seconds_is_rounded_once() {
    let store = world::start(S3::default()).await;
    let runs = [("0.5", 4, 2), ("7", 3, 21), ("0.3", 5, 2)].map(|(rate, seconds, messages)| {
        let command =
            format!("producer --lake-path at/{rate} --rate {rate} --seconds-to-stream {seconds}");
        (rate, messages, store.spawn(&command))
    });

    for (rate, messages, running) in runs {
        let producer = running.finish().await;
        producer.exits(0);
        producer.check(
            producer.event("produced")["committed"] == messages,
            format_args!("not {messages} committed"),
        );

        let consumed = store
            .run(&format!("consumer --start earliest --lake-path at/{rate}"))
            .await
            .exits(0)
            .event("consumed");
        assert_eq!(consumed["ended"], "end_of_stream", "{rate}: {consumed}");
        assert_eq!(consumed["received"], messages, "{rate}: {consumed}");
    }
}

#[s3mq_testkit::test]
async fn a_consumer_whose_messages_never_come_gives_up_and_says_how_many_did() {
    let store = world::start(S3::default()).await;
    store
        .run("producer --commit-interval 100ms --lake-path few --rate 100 --messages 30")
        .await
        .exits(0);
    // The only stream has ended. The consumer waits for other streams until the table has been
    // quiet for too long.
    let consumer = store
        .run("consumer --start earliest --lake-path few --expected-messages 50 --drain-timeout-seconds 1")
        .await;
    let consumed = consumer.event("consumed");
    consumer.check(
        consumed["ended"] == "drain_timeout",
        "the event says otherwise",
    );
    consumer.check(consumed["received"] == 30, "the event says otherwise");

    let of_two = store
        .run("consumer --start earliest --lake-path few --producers 2 --drain-timeout-seconds 1")
        .await;
    snapshot!([consumer.failure(1), of_two.failure(1)]);
}

/// A member with short timeouts. If there is only one key, the other member may get all messages.
const IMPATIENT_MEMBER: &str = "consumer --lake-path t --subscription a \
    --subscription-type key_shared --wait-timeout-seconds 10 --drain-timeout-seconds 10";

#[s3mq_testkit::test]
async fn a_member_without_messages_waits_for_the_other_member() {
    // In the second case, the busy member works for 30 s after the producer has ended.
    for work_time_us in [0, 2_000_000] {
        let store = world::start(S3::default()).await;
        let member = format!("{IMPATIENT_MEMBER} --work-time-us {work_time_us}");
        let members = [store.spawn(&member), store.spawn(&member)];
        sleep(Duration::from_secs(5)).await;
        let producer = "producer --lake-path t --rate 1 --messages 30 --keys 1";
        store.run(producer).await.exits(0);

        let mut received = Vec::new();
        for member in members {
            let consumed = member.finish().await.exits(0).event("consumed");
            received.push(consumed["received"].as_u64().unwrap());
        }
        received.sort_unstable();
        assert_eq!(received, [0, 30]);
    }
}

#[s3mq_testkit::test]
async fn all_members_give_up_on_a_producer_that_never_comes() {
    let store = world::start(S3::default()).await;
    let member = format!("{IMPATIENT_MEMBER} --producers 2");
    let members = [store.spawn(&member), store.spawn(&member)];
    let producer = "producer --lake-path t --rate 1 --messages 5 --keys 1";
    store.run(producer).await.exits(0);
    for member in members {
        member.finish().await.exits(1);
    }
    assert!(s3mq_testkit::elapsed() < Duration::from_secs(25));
}

#[s3mq_testkit::test]
async fn the_commits_of_retention_keep_no_member_waiting() {
    let store = world::start(S3::default()).await;
    let member = store.spawn(&format!("{IMPATIENT_MEMBER} --producers 2"));
    let producer = "producer --lake-path t --rate 1 --messages 30 --keys 1";
    store.run(producer).await.exits(0);
    let sent_at = s3mq_testkit::elapsed();

    // Each round expires some of the messages.
    let maintainer = store.spawn("maintain --lake-path t --retention 30s --every 4s");
    member.finish().await.exits(1);
    assert!(s3mq_testkit::elapsed() - sent_at < Duration::from_secs(15));
    maintainer.terminate();
    let rounds = maintainer.finish().await.stdout;
    assert!(rounds.lines().count() >= 2, "{rounds}");
}

#[s3mq_testkit::test]
async fn messages_before_the_start_version_are_not_lost() {
    let store = world::start(S3::default()).await;
    let mut producer = store.spawn(
        "producer --lake-path midway --rate 1000 --messages 50000 --autocommit-duration-ms 20",
    );
    producer
        .wait_for_event("progress", |event| event["messages"].as_u64() > Some(500))
        .await;

    let mut late = store.spawn("consumer --lake-path midway --start latest");
    late.wait_for_event("ready", |_| true).await;
    late.wait_for_progress().await;
    producer.terminate();
    let sent = producer.finish().await.exits(130).event("produced")["committed"].as_u64();
    let second = store.run("consumer --lake-path midway --start 2").await;

    for consumer in [late.finish().await, second] {
        consumer.exits(0);
        let consumed = consumer.event("consumed");
        let stream = &consumed["integrity"]["streams"][0];
        consumer.check(
            consumed["received"].as_u64() < sent,
            "it did not start midway",
        );
        consumer.check(consumed["received"] == stream["received"], stream);
        consumer.check(stream["lost"] == 0, stream);
    }
}

#[s3mq_testkit::test]
async fn a_consumer_that_finds_nothing_but_lost_files_gives_up_too() {
    let store = world::start(S3::default()).await;
    store
        .run("producer --commit-interval 100ms --lake-path gone --rate 100 --messages 30")
        .await
        .exits(0);
    let objects = store.store.objects();
    for key in keys(&store)
        .await
        .into_iter()
        .filter(|key| key.ends_with(".parquet"))
        .map(Path::from)
    {
        let file = objects.get(&key).await.unwrap();
        let mut bytes = file.bytes().await.unwrap().to_vec();
        // The last eight bytes of a Parquet file are its footer's length and its magic number.
        bytes.last_chunk_mut::<8>().unwrap().fill(0);
        objects.put(&key, bytes.into()).await.unwrap();
    }

    let mut errors = Vec::new();
    // Lost messages count towards the expected number. They are reported whether or not the
    // stream's end is read.
    for (expected, ended) in [(30, "expected"), (31, "drain_timeout")] {
        let consumer = format!(
            "consumer --lake-path gone --expected-messages {expected} --drain-timeout-seconds 1"
        );
        let consumer = store.run(&consumer).await;
        // Without the log lines that name each file.
        errors.push(masked(
            &consumer.exits(3).errors(),
            r"! \S+ +(WARN|ERROR) .*\n",
            "",
        ));
        consumer.check(
            consumer.event("consumed")["ended"] == ended,
            "it ended for another reason",
        );
    }

    snapshot!(errors);
}

#[s3mq_testkit::test]
#[ignore = "slow"]
async fn eight_producers_on_one_table_say_what_their_contention_costs() {
    let store = world::start(S3::default()).await;
    let consumer =
        store.spawn("consumer --lake-path crowded --producers 8 --autocommit-duration-ms 50");
    let producers = [0, 1, 2, 3, 4, 5, 6, 7].map(|id| {
        let command = format!(
            "producer --lake-path crowded --rate 100 --seconds-to-stream 5 --autocommit-duration-ms 50 --producer-id {id} \
             --no-hedging --group-commit=false"
        );
        store.spawn(&command)
    });

    let mut conflicts = 0;
    let mut wasted = 0;
    for producer in producers {
        let producer = producer.finish().await;
        producer.exits(0);
        let produced = producer.event("produced");
        let count = |name: &str| produced[name].as_u64().unwrap();
        producer.check(count("committed") == 500, "not all were committed");
        producer.check(
            count("wasted_data_puts") == 0,
            "a data file was stored and not committed",
        );
        // Each retry follows a PUT that lost to another producer's commit. There were no other
        // extra PUTs.
        producer.check(
            count("wasted_commit_puts") == count("commit_retries"),
            "the PUTs on the wire are not those that were sent again",
        );
        producer.check(
            count("conflicts") == count("commit_retries"),
            "a PUT was sent again without a conflict",
        );
        conflicts += count("conflicts");
        wasted += count("wasted_commit_puts");
    }

    let consumer = consumer.finish().await;
    consumer.exits(0);
    consumer.check(
        consumer.event("consumed")["received"] == 4_000,
        "not 4,000 received",
    );
    consumer.check(
        conflicts > 0,
        format_args!("{conflicts} conflicts, {wasted} PUTs wasted"),
    );
    consumer.check(
        wasted > 0,
        format_args!("{conflicts} conflicts, {wasted} PUTs wasted"),
    );
}

/// Two producers and a consumer that knows of one: the rest of the table is no success.
#[s3mq_testkit::test]
async fn an_end_while_another_producer_sends_is_no_success() {
    let store = world::start(S3::default()).await;
    let [short, long] = [0, 1].map(|id| {
        let command =
            "producer --lake-path two --rate 400 --autocommit-duration-ms 50 --messages 200000";
        store.spawn(&format!("{command} --producer-id {id}"))
    });
    // A producer that has committed nothing since the other began could belong to an earlier run.
    sleep(Duration::from_secs(1)).await;
    let end = async |producer: Running| {
        producer.terminate();
        producer.finish().await.exits(130).event("produced")["committed"]
            .as_u64()
            .unwrap()
    };
    let sent = end(short).await;

    // A producer counts as sending for ten of these intervals.
    let consumer = "consumer --start earliest --lake-path two --autocommit-duration-ms 10000";
    let directory = tempfile::tempdir().unwrap();
    let ended = store
        .run(&format!(
            "{consumer} --output-path {}/rows.csv",
            directory.path().display()
        ))
        .await;
    let ended = Finished {
        directory: directory.into(),
        ..ended
    };

    snapshot!([ended.failure(1)]);
    let consumed = ended.event("consumed");
    ended.check(
        consumed["ended"] == "still_sending",
        "the summary is that of a success",
    );
    ended.check(consumed["open_streams"][0]["producer"] == 1, "not named");
    ended.check(
        ended.files() == ["rows.csv.partial"],
        "a result that looks whole",
    );

    let sent = sent + end(long).await;
    let whole = store.run(&format!("{consumer} --producers 2")).await;
    whole
        .exits(0)
        .check(whole.event("consumed")["received"] == sent, "not all came");
}

/// What another producer sends would be in the figures of a bench.
#[s3mq_testkit::test]
async fn a_bench_that_another_producer_sends_to_is_no_success() {
    let store = world::start(S3::default()).await;
    let results = tempfile::tempdir().unwrap();
    let bench = "bench --rate 200 --seconds-to-stream 3 --autocommit-duration-ms 50 --prefix shared --quiet";
    let bench = store.spawn(&format!(
        "{bench} --output-dir {}",
        results.path().display()
    ));
    sleep(Duration::from_secs(2)).await;
    assert!(has_data(&store, "shared/200/").await);

    let _other = store.spawn(
        "producer --lake-path shared/200 --rate 200 --commit-interval 50ms --producer-id 1 --duration 60",
    );
    let finished = bench.finish().await;

    snapshot!([finished.failure(1)]);
    finished.check(
        !files_below(results.path())
            .iter()
            .any(|name| name == "200.json"),
        "it has a result",
    );
}
