//! On a cluster that others use, their data stays, and secrets stay secret.

use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{
    BaseProducer, BaseRecord, DefaultProducerContext, Producer, ThreadedProducer,
};
use rustix::process::Signal;

use super::broker::{Broker, TIMEOUT, account, as_user, config, kafka};
use crate::support::TRACE_EVERYTHING;
use crate::support::processes::{children, wait_for};

#[test]
#[ignore = "needs Kafka"]
fn one_topic_is_enough_and_the_messages_of_others_are_ignored() {
    let broker = Broker::take();
    let topic = broker.create_topic("shared", 2);
    broker.grant(&topic, &["Read", "Write"]);

    let bench = format!("bench --rate 500 --seconds-to-stream 2 --quiet --kafka-topic {topic}");
    let in_group = format!("{bench} --subscription workers");
    let denied = as_user("guest", &in_group).spawn();
    let mut benches = [as_user("guest", &bench).spawn(), kafka(&in_group).spawn()];

    let other: BaseProducer = config().create().unwrap();
    // SAFETY: rdkafka only passes the name's bytes on to C.
    #[allow(
        unsafe_code,
        invalid_from_utf8_unchecked,
        reason = "a client in C can send such a name"
    )]
    let latin1 = unsafe { str::from_utf8_unchecked(b"cl\xe9") };
    wait_for("the benches", || {
        let record = || BaseRecord::<str, str>::to(&topic);
        let with = |key, value: Option<&str>| {
            record().headers(OwnedHeaders::new().insert(Header { key, value }))
        };
        let odd = [
            with("s3mq", Some("short")),
            with("s3mq", None),
            with(latin1, Some("1")),
        ];
        for record in [record(), record().payload("1700000000.000000")]
            .into_iter()
            .chain(odd)
        {
            other.send(record).unwrap();
        }
        benches
            .iter_mut()
            .all(|bench| bench.has_ended())
            .then_some(())
    });
    other.flush(TIMEOUT).unwrap();

    for bench in benches {
        let consumer = &bench.finish().exits(0).result(500)["result"]["consumer"];
        assert_eq!(account(consumer), [1000, 0, 0, 0]);
        assert_eq!(consumer["received"].as_u64(), Some(1000));
    }
    denied
        .finish()
        .exits(1)
        .complains(&["Group authorization failed", "--subscription"]);
    broker.has_only(&[&topic]);
}

#[test]
#[ignore = "needs Kafka"]
fn a_bench_names_the_properties_of_a_service_that_it_goes_without() {
    let _broker = Broker::take();
    let bench = kafka("bench --rate 100 --duration 1 --quiet --kafka-properties service.conf");
    let text = "transactional.id=orders\ntopic.auto.offset.reset=latest\nlinger.ms=7\n";
    std::fs::write(bench.path("service.conf"), text).unwrap();

    let bench = bench.run();

    let names = "transactional.id and auto.offset.reset";
    bench.exits(0).check(bench.stderr.contains(names), names);
    let result = bench.result(100);
    assert_eq!(account(&result["result"]["consumer"]), [100, 0, 0, 0]);
    assert_eq!(result["run"]["kafka"]["settings"]["linger.ms"], "7");
}

#[test]
#[ignore = "needs Kafka"]
fn the_transactions_and_settings_of_a_topics_owner_stop_no_run() {
    let broker = Broker::take();
    let topic = broker.create_topic_with(
        "owned",
        1,
        &[("max.message.bytes", "65536"), ("compression.type", "zstd")],
    );
    let in_bursts = "--rate 1000 --message-size 200 --payload text --arrival burst";
    kafka(&format!(
        "producer --kafka-topic {topic} {in_bursts} --messages 1000"
    ))
    .run()
    .exits(0);

    let owner: ThreadedProducer<DefaultProducerContext> =
        config().set("transactional.id", &topic).create().unwrap();
    owner.init_transactions(TIMEOUT).unwrap();
    owner.begin_transaction().unwrap();
    owner
        .send(BaseRecord::<str, str>::to(&topic).payload("open"))
        .unwrap();
    owner.flush(TIMEOUT).unwrap();

    let bench = kafka(&format!(
        "bench --kafka-topic {topic} {in_bursts} --seconds-to-stream 1"
    ))
    .run();
    assert_eq!(
        account(&bench.exits(0).result(1000)["result"]["consumer"]),
        [1000, 0, 0, 0]
    );
    bench.check(
        bench.stderr.contains("with Kafka's compression.type=zstd"),
        "no warning of the padding",
    );
    bench.check(
        !bench.stderr.contains("statistics"),
        "the client's limit can't be watched",
    );

    // The error must come before the Delta side runs.
    let both = kafka(&format!(
        "bench --transport delta --kafka-topic {topic} --rate 1 --message-size 2000000"
    ))
    .run();
    both.exits(1).check(
        both.stderr.contains("error: cannot write to the topic"),
        "Kafka wasn't tried out",
    );
    both.check(
        !both.files().iter().any(|name| name.ends_with(".json")),
        "a rate was run",
    );

    let end = broker.end(&topic);
    owner.commit_transaction(TIMEOUT).unwrap();
    wait_for("the commit marker", || {
        (broker.end(&topic) > end).then_some(())
    });
    let member = kafka(&format!(
        "consumer --kafka-topic {topic} --subscription {topic}"
    ))
    .run();
    assert_eq!(account(&member.exits(0).event("consumed")), [1000, 0, 0, 0]);
}

#[test]
#[ignore = "needs Kafka"]
fn results_have_the_settings_and_nothing_has_the_password() {
    let broker = Broker::take();
    let flags =
        "--kafka-config sasl.mechanism=SCRAM-SHA-512 --kafka-config queue.buffering.max.ms=2";
    let bench = as_user(
        "admin",
        &format!("bench --rate 2000 --seconds-to-stream 4 --verbose {flags}"),
    );
    let bench = bench.args([
        "--kafka-config",
        "sasl.password=admin-secret",
        "--kafka-config",
        "debug=conf,security",
    ]);

    let bench = bench.env("RUST_LOG", TRACE_EVERYTHING).spawn();
    broker.wait_for_messages();
    let mut texts: Vec<_> = children(bench.pid())
        .into_iter()
        .map(|child| child.command)
        .collect();
    assert_eq!(texts.len(), 2);
    let bench = bench.finish();
    texts.extend(
        bench
            .files()
            .iter()
            .filter(|name| *name != "kcat.conf")
            .map(|name| bench.read(name)),
    );

    for text in texts.iter().chain([&bench.stdout, &bench.stderr]) {
        assert!(!text.contains("admin-secret"), "{text}");
    }
    bench.check(
        bench.stderr.contains("librdkafka"),
        "the client logged nothing",
    );

    let kafka = &bench.exits(0).result(2000)["run"]["kafka"];
    let settings = ["acks", "enable.idempotence", "linger.ms", "sasl.mechanism"]
        .map(|key| &kafka["settings"][key]);
    assert_eq!(settings, ["all", "true", "2", "SCRAM-SHA-512"]);
    assert_eq!(kafka["durability"], "one replica without fsync");
    assert_eq!(kafka["is_durable"], false);
}

#[test]
#[ignore = "needs Kafka"]
fn check_leaves_nothing_and_clean_takes_only_what_a_bench_has_left() {
    let broker = Broker::take();
    let check = kafka("check").run();
    check.exits(0).check(
        check.stdout.contains("one replica without fsync"),
        "no durability",
    );
    broker.has_only(&[]);

    let running = kafka("bench --rate 200 --seconds-to-stream 50 --kafka-partitions 1").spawn();
    let in_use = broker.wait_for_messages();
    let of_others = broker.create_topic("s3mq-bench-results", 1);
    kafka("bench --rate 100 --seconds-to-stream 1 --subscription workers --keep-data")
        .run()
        .exits(0);
    assert_eq!(broker.new_names().len(), 4);
    kafka("clean --yes").run().exits(0);
    broker.has_only(&[&in_use, &of_others]);
    running.signal(Signal::INT);
    running.finish().exits(130);
}
