//! `s3mq profile` describes a topic, and changes nothing.

use std::fs;

use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};
use rdkafka::message::{Header, OwnedHeaders};
use rdkafka::producer::{BaseRecord, DefaultProducerContext, Producer, ThreadedProducer};
use rdkafka::{Offset, TopicPartitionList};
use toml::Table;

use super::broker::{Broker, TIMEOUT, config, file, variable};
use crate::support::closed_port::closed_address;
use crate::support::harness::{Finished, s3mq};
use crate::support::processes::wait_for;

const HOUR_MS: i64 = 3_600_000;
const DAY_MS: i64 = 24 * HOUR_MS;

fn producer(properties: &[(&str, &str)]) -> ThreadedProducer<DefaultProducerContext> {
    let mut config = config();
    config.extend(
        properties
            .iter()
            .map(|(key, value)| ((*key).to_owned(), (*value).to_owned())),
    );
    config.create().unwrap()
}

fn profile(topic: &str, flags: &str) -> Finished {
    s3mq(&format!(
        "profile --kafka-bootstrap {} --kafka-topic {topic} {flags}",
        variable("KAFKA_BOOTSTRAP")
    ))
    .run()
}

/// Checks that the printed file has these options, and returns all.
#[track_caller]
fn has(profile: &Finished, options: &str) -> Table {
    let printed: Table = profile.exits(0).stdout.parse().unwrap();
    for (key, value) in options.parse::<Table>().unwrap() {
        profile.check(
            printed.get(&key) == Some(&value),
            format_args!("{key} is not {value}"),
        );
    }
    printed
}

#[test]
#[ignore = "slow, and needs Kafka"]
fn a_week_becomes_a_file_that_runs_and_the_broker_stays_as_it_was() {
    let broker = Broker::take();
    let topic = broker.create_topic("orders", 4);
    let writer = producer(&[("compression.type", "lz4"), ("enable.idempotence", "true")]);
    let begun_ms = s3mq_clock::wall_us() / 1000 - 7 * DAY_MS;
    // Records that are sent before the partitions are known may be overtaken.
    writer
        .client()
        .fetch_metadata(Some(&topic), TIMEOUT)
        .unwrap();
    let peak = 9 * HOUR_MS + 1_000_000..10 * HOUR_MS + 1_000_000;
    let times_ms = (0..7 * DAY_MS)
        .step_by(2500)
        .filter(|ms| ms % 10_000 == 0 || peak.contains(&(ms % DAY_MS)));
    for (number, ms) in times_ms.enumerate() {
        let key = (number % 500).to_string();
        let value = format!("{number:0100}");
        let record = BaseRecord::to(&topic).key(&key).payload(&value);
        writer
            .send(record.partition(number as i32 % 4).timestamp(begun_ms + ms))
            .unwrap();
    }
    writer.flush(TIMEOUT).unwrap();

    let consumer = |group: &str| -> BaseConsumer {
        let mut config = config();
        config
            .set("group.id", format!("{topic}-{group}"))
            .set("enable.auto.commit", "false");
        config.set("heartbeat.interval.ms", "100").create().unwrap()
    };
    let members = [consumer("billing"), consumer("billing")];
    let absent = consumer("audit");
    for member in &members {
        member.subscribe(&[&topic]).unwrap();
    }
    wait_for("the group", || {
        for member in &members {
            drop(member.poll(std::time::Duration::ZERO));
        }
        members
            .iter()
            .all(|member| member.assignment().unwrap().count() == 2)
            .then_some(())
    });

    let mut offsets = TopicPartitionList::new();
    let other = broker.create_topic("other", 1);
    offsets
        .add_partition_offset(&topic, 0, Offset::Offset(7))
        .unwrap();
    consumer("abandoned")
        .commit(&offsets, CommitMode::Sync)
        .unwrap();
    offsets
        .set_all_offsets(Offset::Offset(broker.end(&topic) - 7))
        .unwrap();
    absent.commit(&offsets, CommitMode::Sync).unwrap();

    let mut elsewhere = TopicPartitionList::new();
    elsewhere
        .add_partition_offset(&other, 0, Offset::Offset(0))
        .unwrap();
    wait_for("a commit", || {
        consumer("unrelated")
            .commit(&elsewhere, CommitMode::Sync)
            .ok()
    });

    let state = || {
        let committed =
            |group: &BaseConsumer| group.committed_offsets(offsets.clone(), TIMEOUT).unwrap();
        let ends = [0, 1, 2, 3]
            .map(|partition| absent.fetch_watermarks(&topic, partition, TIMEOUT).unwrap());
        (
            broker.new_names(),
            ends,
            [&absent, &members[0]].map(|group| committed(group).to_topic_map()),
        )
    };
    let before = state();

    let plain = profile(&topic, "");
    let printed = has(
        &plain,
        &format!(
            "message-size = '100B'\nkeys = 500\nsubscription = ['{topic}-billing', '{topic}-audit']\nconsumers = 2\n\
             subscription-type = 'key_shared'\nretention = '7d'\nkafka-partitions = 4\nkafka-replication-factor = 1"
        ),
    );
    for (key, rate, tolerance) in [("average-rate", 0.1125, 0.02), ("rate", 0.4, 0.1)] {
        plain.check(
            (printed[key].as_float().unwrap() / rate - 1.0).abs() < tolerance,
            key,
        );
    }
    has(
        &plain,
        "data-compression = 'lz4'\nkafka-config = ['compression.type=lz4']",
    );
    plain.check(printed.contains_key("compression-ratio"), "no ratio");
    plain.check(plain.files().is_empty(), "it wrote a file");

    let warnings = [
        "-abandoned",
        "-audit",
        "fill in `producers`",
        "fill in `slo`",
    ];
    plain.check(
        plain.stderr.lines().count() == warnings.len(),
        "other warnings",
    );
    for (line, words) in plain.stderr.lines().zip(warnings) {
        plain.check(line.contains(words), words);
    }

    let saved = profile(&topic, "--save-payloads orders.bin");
    has(
        &saved,
        "payload-file = 'orders.bin'\ndata-compression = 'lz4'\nkafka-config = ['compression.type=lz4']",
    );
    assert_eq!(state(), before);

    fs::write(saved.path("saved.toml"), &saved.stdout).unwrap();
    fs::write(saved.path("plain.toml"), &plain.stdout).unwrap();
    let kafka = format!(
        "--transport delta,kafka --kafka-bootstrap {}",
        variable("KAFKA_BOOTSTRAP")
    );
    for command in [
        "plan".to_owned(),
        format!("bench {kafka} --rate 20 --duration 1s --commit-interval 100ms"),
    ] {
        for file in ["saved.toml", "plain.toml"] {
            s3mq(&format!("{command} --config {file}"))
                .in_directory_of(&saved)
                .run()
                .exits(0);
        }
    }
    let (_, ends_before, _) = before;
    let (_, ends_after, _) = state();
    assert_eq!(ends_after, ends_before);
}

#[test]
#[ignore = "needs Kafka"]
fn a_compressed_topic_costs_about_the_same_without_its_payloads() {
    let broker = Broker::take();
    let topic = broker.create_topic("zipped", 1);
    let writer = producer(&[("compression.type", "zstd")]);
    let mut random = SmallRng::seed_from_u64(1);
    for _ in 0..10_000 {
        let (id, sku): (u128, u8) = random.random();
        let order = format!(
            r#"{{"order_id": "{id:032x}", "status": "paid", "items": [{{"sku": "SKU-{sku}", "quantity": 1, "currency": "EUR"}}]}}"#
        );
        writer
            .send(BaseRecord::<str, _>::to(&topic).payload(&order))
            .unwrap();
    }
    writer.flush(TIMEOUT).unwrap();

    let bytes = ["", "--save-payloads own.bin"].map(|flags| {
        let profile = profile(&topic, flags);
        fs::write(profile.path("topic.toml"), &profile.exits(0).stdout).unwrap();
        let plan = s3mq("plan --config topic.toml --rate 2k --average-rate 2k --json")
            .in_directory_of(&profile)
            .run();
        let plan: serde_json::Value = serde_json::from_str(&plan.exits(0).stdout).unwrap();
        [
            &plan["file_bytes"],
            &plan["kafka_tuned"]["ingress_bytes_per_second"],
        ]
        .map(|bytes| bytes.as_f64().unwrap())
    });

    let [[estimated_files, estimated_ingress], [files, ingress]] = bytes;
    assert!((estimated_files / files - 1.0).abs() < 0.2, "{bytes:?}");
    // A given ratio leaves out the framing of Kafka's records, which has up to ten bytes each.
    let framing_bytes = (ingress - estimated_ingress) / 2_000.0;
    assert!((0.0..10.0).contains(&framing_bytes), "{bytes:?}");
}

#[test]
#[ignore = "needs Kafka"]
fn warns_of_features_that_a_table_lacks() {
    let broker = Broker::take();
    let [empty, transactional] =
        ["empty", "transactional"].map(|name| broker.create_topic(name, 1));
    let compacted = broker.create_topic_with("compacted", 1, &[("cleanup.policy", "compact")]);
    let writer = producer(&[("transactional.id", &transactional)]);
    let begun_ms = s3mq_clock::wall_us() / 1000 - DAY_MS;
    writer.init_transactions(TIMEOUT).unwrap();
    for _ in 0..4 {
        writer.begin_transaction().unwrap();
        let headers = OwnedHeaders::new().insert(Header {
            key: "trace",
            value: Some("1"),
        });
        writer
            .send(
                BaseRecord::<str, _>::to(&transactional)
                    .payload("paid")
                    .headers(headers)
                    .timestamp(begun_ms),
            )
            .unwrap();
        writer.commit_transaction(TIMEOUT).unwrap();
    }
    wait_for("the markers", || {
        (broker.end(&transactional) == 8).then_some(())
    });

    let writer = producer(&[]);
    writer
        .send(BaseRecord::<_, str>::to(&compacted).key("ann"))
        .unwrap();
    writer.flush(TIMEOUT).unwrap();

    for (topic, words, left_open) in [
        (&empty, &["the topic is empty"][..], "rate"),
        (&transactional, &["in transactions", "have headers"], "keys"),
        (&compacted, &["is compacted", "tombstones"], "retention"),
    ] {
        let profile = profile(topic, "");
        profile.check(
            !has(&profile, "kafka-partitions = 1").contains_key(left_open),
            left_open,
        );
        let text = profile.stdout.replace("\n# ", " ");
        for words in words {
            profile.check(text.contains(words), words);
            profile.check(profile.stderr.contains(words), words);
        }
    }
}

#[test]
#[ignore = "needs Kafka"]
fn the_describe_acl_is_enough_for_the_rates() {
    let broker = Broker::take();
    let topic = broker.create_topic("described", 1);
    let writer = producer(&[]);
    writer
        .send(BaseRecord::<str, _>::to(&topic).payload("secret"))
        .unwrap();
    writer.flush(TIMEOUT).unwrap();

    let as_guest = || {
        let command = s3mq(&format!(
            "profile --kafka-topic {topic} --kafka-properties guest --save-payloads saved"
        ));
        let bootstrap = variable("KAFKA_SECURE_BOOTSTRAP");
        let ca = file("ca.pem");
        let properties = format!(
            "bootstrap.servers={bootstrap}\nsecurity.protocol=SASL_SSL\nssl.ca.location={ca}\nsasl.mechanism=PLAIN\n\
             sasl.username=guest\nsasl.password=guest-secret\n"
        );
        fs::write(command.path("guest"), properties).unwrap();
        command.run()
    };

    as_guest()
        .exits(1)
        .complains(&["Topic authorization failed"]);
    broker.grant(&topic, &["Describe"]);

    let profile = as_guest();
    let printed = has(&profile, "");
    let keys = Vec::from_iter(printed.keys().map(String::as_str));
    assert_eq!(
        keys,
        [
            "average-rate",
            "kafka-partitions",
            "kafka-replication-factor",
            "rate"
        ]
    );
    assert_eq!(profile.files(), ["guest"]);
    profile.check(!profile.stdout.contains("secret"), "a secret is shown");
}

#[test]
fn a_profile_replaces_no_file() {
    let command = format!(
        "profile --kafka-bootstrap {} --kafka-topic orders --save-payloads .",
        closed_address()
    );
    snapshot!([s3mq(&command).run().refusal()]);
}
