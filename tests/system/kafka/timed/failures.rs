//! Failures are reported soon, and in one line.

use std::net::TcpListener;
use std::time::Duration;

use rustix::process::Signal;

use crate::kafka::broker::{Broker, as_user, at, kafka, variable};
use crate::support::harness::{at_once, s3mq};

const BENCH: &str = "bench --rate 2 --seconds-to-stream 1 --quiet";
const SOON: Duration = Duration::from_secs(15);

#[test]
#[ignore = "needs Kafka"]
fn each_cause_is_named_and_nothing_is_left() {
    let broker = Broker::take();
    let topic = broker.create_topic("payroll", 1);
    let silent = TcpListener::bind("127.0.0.1:0").unwrap();
    let nobody = variable("KAFKA_PROXY");
    let secure = variable("KAFKA_SECURE_BOOTSTRAP");
    let with = |flags: &str| format!("{BENCH} {flags}");
    let cases = [
        (
            at(&nobody, BENCH),
            ["Connection refused", "--kafka-bootstrap"],
        ),
        (
            at(&silent.local_addr().unwrap().to_string(), BENCH),
            ["cannot reach Kafka", "--kafka-bootstrap"],
        ),
        (
            at(&variable("KAFKA_BEHIND_PROXY"), BENCH),
            [&nobody, "advertised.listeners"],
        ),
        (
            at(&secure, BENCH),
            ["cannot reach Kafka", "security.protocol"],
        ),
        (
            at(&secure, &with("--kafka-config security.protocol=ssl")),
            ["certificate verify", "ssl.ca.location"],
        ),
        (
            as_user("admin", &with("--kafka-config sasl.password=hunter2")),
            ["Authentication failed", "sasl.password"],
        ),
        (
            as_user("guest", BENCH),
            ["authorization failed", "--kafka-topic"],
        ),
        (
            as_user("guest", &with(&format!("--kafka-topic {topic}"))),
            ["authorization failed", &topic],
        ),
        (
            kafka(&with("--kafka-topic missing")),
            ["`missing`", "existing topic"],
        ),
        (
            kafka(&with("--kafka-replication-factor 2")),
            ["only 1 broker", "number of brokers"],
        ),
        (
            kafka(&with("--message-size 2000000")),
            ["too large", "message.max.bytes"],
        ),
        (
            kafka(&with(
                "--message-size 2000000 --kafka-config message.max.bytes=3000000",
            )),
            ["too large", "max.message.bytes"],
        ),
        (
            kafka(&with(
                "--message-size 2000 --kafka-config queue.buffering.max.kbytes=1",
            )),
            ["too large", "max.kbytes"],
        ),
    ];

    at_once(cases, |(command, words)| {
        let failed = command.spawn().finish_within(SOON);

        failed
            .exits(1)
            .complains(&words)
            .check(!failed.stderr.contains("hunter2"), "the password is shown");
        let is_of_listeners = words.contains(&"advertised.listeners");
        failed.check(
            is_of_listeners || !failed.stderr.contains("listeners"),
            "the listeners aren't to blame",
        );
    });

    broker.has_only(&[&topic]);
}

#[test]
#[ignore = "needs Kafka"]
fn an_interrupted_bench_leaves_nothing_or_says_so() {
    let broker = Broker::take();
    let start = || {
        kafka("bench --rate 1000 --seconds-to-stream 50 --subscription workers --consumers 2")
            .spawn()
    };
    let bench = start();
    broker.wait_for_messages();
    bench.signal(Signal::INT);
    bench.finish_within(SOON).exits(130);
    broker.has_only(&[]);

    let bench = start();
    broker.wait_for_messages();
    let bench = broker.while_frozen(|| {
        bench.signal(Signal::INT);
        bench.finish_within(SOON)
    });
    bench.exits(130).check(
        bench.stderr.contains("s3mq clean"),
        "it doesn't say how to clean up",
    );
    kafka("clean --yes").run().exits(0);
}

#[test]
fn wrong_options_are_refused_without_showing_a_secret() {
    let help = s3mq("bench --help")
        .env("S3MQ_KAFKA_CONFIG", "sasl.password=hunter2")
        .run();
    help.exits(0)
        .check(!help.stdout.contains("hunter2"), "the password is shown");

    for (flags, words) in [
        ("", "--kafka-bootstrap"),
        ("--kafka-bootstrap http://127.0.0.1:1", "not a URL"),
        ("--kafka-config lingre.ms=1", "lingre.ms"),
        ("--kafka-config linger.ms=soon", "linger.ms"),
        ("--kafka-config batch.size=1_000_000", "would misread"),
        ("--kafka-config linger.ms=1s", "would misread"),
        ("--kafka-config hunter2", "KEY=VALUE"),
        ("--kafka-config sasl.password hunter2", "KEY=VALUE"),
        ("--kafka-config sasl.pasword=hunter2", "sasl.pasword"),
        ("--kafka-config sasl.password:hunter2", "KEY=VALUE"),
        ("--kafka-config group.id=billing", "group.id"),
        (
            "--kafka-config security.protocol=sasl_ssl --kafka-config sasl.mechanism=AWS_MSK_IAM",
            "with IAM",
        ),
        ("--kafka-properties missing", "--kafka-properties missing"),
        ("--kafka-topic ^orders.*", "--kafka-topic"),
    ] {
        let refused = s3mq(&format!("{BENCH} --transport kafka {flags}")).run();
        refused
            .refuses(&[words])
            .check(!refused.stderr.contains("hunter2"), "the password is shown");
    }
}

#[test]
#[ignore = "slow, and needs Kafka"]
fn a_member_with_a_quiet_partition_does_not_time_out_while_its_group_advances() {
    let broker = Broker::take();
    let topic = broker.create_topic("orders", 2);
    let member = format!(
        "consumer --kafka-topic {topic} --subscription {topic} \
         --wait-timeout-seconds 12 --drain-timeout-seconds 12"
    );
    // All messages have one key, and so go to one partition.
    let producer = format!("producer --kafka-topic {topic} --rate 10 --duration 20s --keys 1");
    at_once([&member, &member, &producer], |command| {
        kafka(command).run().exits(0);
    });
}
