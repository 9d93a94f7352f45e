//! What the answer of a bench says about money.

use super::*;
use crate::cost::KafkaSide;
use crate::fixtures::costing;
use crate::report::answer::Answer;
use crate::results::events::Discovery;
use crate::results::result::StepReport;
use crate::spec::TransportKind;
use crate::spec::info::RunInfo;
use crate::spec::kafka::{BatchSample, KafkaBatches, KafkaInfo};
use crate::spec::options::CommitInterval;
use crate::spec::tests::info_of;

fn answer(info: &RunInfo, step: &StepReport) -> Answer {
    Answer::from_steps(&[step], info)
}

/// The run of a topic that was profiled.
fn profiled(flags: &str) -> RunInfo {
    let mut info = info_of(flags);
    info.price_basis.kafka_prices.replicas = 3_u16.try_into().ok();
    info
}

#[test]
fn kafka_is_compared_only_on_request_and_then_with_its_assumptions() {
    let mut unasked = info_of("--retention 7d");
    unasked.price_basis.kafka_prices.retention_days = Some(7.0);
    let unasked = answer(&unasked, &costing(9_000.0));
    assert!(!unasked.to_string().contains("Kafka"), "{unasked}");
    assert_eq!(
        unasked.tone(),
        Some(crate::report::answer::Tone::Good),
        "{unasked}"
    );

    for (flags, usd, words) in [
        ("", 1.0, "uncompressed, kept for a month."),
        (
            "--retention 6h --data-compression zstd --message-size 1024 --compression-ratio 4",
            9_000.0,
            ", compressed 4 to 1, kept for 6 h.",
        ),
    ] {
        let asked = answer(&profiled(flags), &costing(usd));
        let sentences = asked.sentences();
        assert!(sentences.caveats[0].contains(words), "{asked}");
        assert!(
            sentences.remarks[1].contains("3 zones and 3 replicas"),
            "{asked}"
        );
    }
}

#[test]
fn a_given_price_is_compared_with_the_bill() {
    let mut info = profiled("--retention 1d");
    info.pricing.broker_usd_per_month = Some(600.0);
    for (usd, words) in [
        (1_022.0, "MinIO costs $422 a month more than the broker."),
        (100.0, "MinIO costs $500 a month less than the broker."),
        (600.0, "too close to tell"),
        (600.001, "too close to tell"),
    ] {
        let answer = answer(&info, &costing(usd));

        assert!(answer.to_string().contains(words), "{answer}");
        assert!(!answer.to_string().contains("3 zones"), "{answer}");
        assert_eq!(answer.costs_more(), usd >= 600.0, "{answer}");
    }
}

#[test]
fn the_store_has_to_beat_the_tuned_cluster() {
    // 1 MiB/s to one group for a day cost $52 on the tuned cluster, and $195 on the default one.
    for (usd, words) in [
        (40.0, "MinIO costs $12 a month less than a tuned Kafka."),
        (100.0, "depends on the cluster"),
        (
            200.0,
            "its machines and spare disk is under $148 (tuned) or $5 (default)",
        ),
    ] {
        let info = profiled("--retention 1d --message-size 1024");
        let answer = answer(&info, &costing(usd));

        let text = answer.to_string();
        assert!(text.contains(words), "{text}");
        assert!(text.contains("$52 (tuned) to $195 (default)"), "{text}");
        assert_eq!(text.contains("$447"), usd > 52.0, "{text}");
        assert_eq!(answer.costs_more(), usd > 52.0, "{text}");
    }
}

#[test]
fn kafka_is_billed_for_the_topics_codec_whichever_its_client_had() {
    // Uncompressed, the topic costs $195 on the default cluster.
    let topic = "--retention 1d --message-size 1024 --compression-ratio 4";
    for (topics_codec, usd) in [("none", 195.0), ("zstd", 49.0)] {
        for clients_codec in ["none", "zstd", "gzip"] {
            let mut info = info_of(&format!("{topic} --data-compression {topics_codec}"));
            let mut on_store = Run::just_measured(&info, costing(50.0));
            crate::spec::tests::put_on_kafka(&mut info, client_with(clients_codec).unwrap());
            let mut step = costing(0.0);
            step.transport = TransportKind::Kafka;
            let mut on_kafka = Run::just_measured(&info, step);

            crate::judge::costs::pair_runs(&mut on_kafka, &mut [&mut on_store]);

            let in_row = on_kafka.kafka_cost().unwrap();
            let compared = on_store.cost_comparison().unwrap().kafka_cost();
            assert_eq!(in_row, compared);
            let billed = in_row.range().highest;
            assert!(
                (billed / usd - 1.0).abs() < 0.05,
                "{clients_codec}: {billed}"
            );
        }
    }
}

#[test]
fn a_run_on_kafka_is_priced_with_the_batches_of_each_cluster_at_the_average() {
    // The run's 1,024 messages a second have 1 KiB each, and its client shrinks them to a quarter.
    let mut step = costing(0.0);
    step.transport = TransportKind::Kafka;
    step.producer.file_bytes = step.producer.data_bytes / 4;
    let mut info = info_of("--message-size 1024");
    crate::spec::tests::put_on_kafka(&mut info, client_with("zstd").unwrap());
    let samples = [(1, 1_000), (10, 1_900), (900, 92_160)];
    // The bench's header adds a quarter to each batch.
    let with_header = samples.map(|(messages, bytes)| (messages, bytes * 5 / 4));
    let sample = |(messages, bytes)| BatchSample { messages, bytes };
    info.compression.kafka_batches = Some(KafkaBatches {
        partitions: 6,
        store_interval: Some(CommitInterval::Ms(1_000)),
        samples: samples.map(sample).into(),
        samples_with_header: with_header.map(sample).into(),
    });
    let side = KafkaSide::new(&info).counted_in(&step).unwrap();
    let ratio = |cluster, rate| side.messages_on(cluster, rate).ratio().round();

    assert_eq!(ratio(ClusterName::Default, step.rate), 5.0);
    assert_eq!(ratio(ClusterName::Tuned, step.rate), 10.0);
    let of_single_messages = side.messages_on(ClusterName::Default, "50".parse().unwrap());
    assert_eq!(of_single_messages.ratio_in_words(), "1.5 to 1");
}

fn client_with(codec: &str) -> Option<KafkaInfo> {
    let kafka = serde_json::json!({
        "librdkafka_version": "",
        "brokers": 1,
        "partitions": 6,
        "durability": "",
        "replication_factor": 1,
        "settings": { "compression.type": codec },
        "is_durable": false,
    });
    serde_json::from_value(kafka).unwrap()
}

#[test]
fn a_test_server_is_never_cheaper_than_kafka() {
    for broker_usd_per_month in [None, Some(600.0)] {
        let mut info = profiled("--retention 1d");
        info.pricing.broker_usd_per_month = broker_usd_per_month;
        info.environment.store_traits.kind = StoreKind::Embedded;

        let said = answer(&info, &costing(100.0)).to_string();

        assert!(said.contains("test server doesn't decide"), "{said}");
        assert!(!said.contains("less"), "{said}");
    }
}

#[test]
fn kafka_is_estimated_from_the_compressed_bytes_at_the_average() {
    let usd = |info: &RunInfo, step: &StepReport| {
        Run::just_measured(info, step.clone())
            .kafka_cost()
            .map(|cost| cost.range().highest.round())
    };

    let mut info = info_of("--retention 1d --message-size 1024");
    let mut step = costing(0.0);
    assert_eq!(usd(&info, &step), Some(195.0));

    // Nearly all keys have nine digits.
    assert_eq!(
        usd(
            &info_of("--retention 1d --message-size 1024 --keys 999999999"),
            &step
        ),
        Some(201.0)
    );

    step.producer.file_bytes = step.producer.data_bytes / 2;
    assert_eq!(usd(&info, &step), Some(195.0), "only Parquet has shrunk");

    info.spec.topic.compression = s3mq_queue::DataCompression::Zstd;
    info.compression.sampled_compression_ratio = Some(2.0);
    assert_eq!(usd(&info, &step), Some(98.0));

    info.spec.topic.average_rate = "512".parse().ok();
    assert_eq!(usd(&info, &step), Some(49.0));

    // Older results don't have what Kafka's client made of the bytes.
    step.transport = TransportKind::Kafka;
    step.producer.file_bytes = 0;
    info.price_basis.kafka_prices.retention_days = Some(1.0);
    for (codec, estimate) in [("none", Some(98.0)), ("zstd", None)] {
        crate::spec::tests::put_on_kafka(&mut info, client_with(codec).unwrap());
        assert_eq!(usd(&info, &step), estimate, "{codec}");
    }
}

#[test]
fn requests_at_the_average_are_rough_without_a_commit_interval() {
    for (interval, average, is_rough) in [
        ("auto", "512", true),
        ("auto", "1024", false),
        ("100", "512", false),
    ] {
        let mut info = info_of(&format!("--autocommit-duration-ms {interval}"));
        info.spec.topic.average_rate = average.parse().ok();
        assert_eq!(
            answer(&info, &costing(1.0))
                .to_string()
                .contains("a rough estimate"),
            is_rough
        );
    }
}

#[test]
fn the_cost_says_which_requests_it_lacks() {
    let mut step = costing(0.0);
    step.cost.requests_usd_per_month = 79.0;
    let said = answer(&profiled("--retention 1d"), &step).to_string();
    assert!(
        said.contains("$79 for the counted requests, not counting the requests of retention)"),
        "{said}"
    );
    assert!(said.contains("for 1 d"), "{said}");
}

/// A run whose requests cost $79 a month, and whose polls would add $21.
fn notified() -> StepReport {
    let mut step = costing(0.0);
    step.cost.requests_usd_per_month = 79.0;
    step.polling_usd_per_month = Some(21.0);
    step.consumer.discovery = Some(Discovery {
        notified: 9,
        ..Discovery::default()
    });
    step
}

#[test]
fn the_cost_of_notified_consumers_says_that_it_lacks_polls() {
    let mut info = profiled("--retention 1d");
    info.price_basis.priced_store = Some(StoreKind::R2);
    let polled = answer(&info, &costing(79.0)).to_string();
    let notified = answer(&info, &notified()).to_string();
    for words in [
        "includes an estimate of polling",
        "up to $21 for polling",
        "a month: $79 to $100",
    ] {
        assert!(notified.contains(words), "{words}: {notified}");
        assert!(!polled.contains(words), "{words}: {polled}");
    }
}

#[test]
fn the_cheaper_side_is_named_only_if_polling_would_not_change_it() {
    for (broker_usd, words) in [
        (70.0, "at least $9 a month more than the broker"),
        (90.0, "too close to tell"),
        (110.0, "at least $10 a month less than the broker"),
    ] {
        let mut info = info_of("");
        info.pricing.broker_usd_per_month = Some(broker_usd);
        let said = answer(&info, &notified()).to_string();
        assert!(said.contains(words), "{said}");
    }
}

#[test]
fn a_limit_that_only_the_polls_may_exceed_is_undecided_and_does_not_pass() {
    for (limit, mark) in [("cost<70", '✗'), ("cost<90", '?'), ("cost<110", '✓')] {
        let mut info = info_of("");
        info.goals.objective = vec![limit.to_owned()];
        info.price_basis.priced_store = Some(StoreKind::R2);
        let answer = answer(&info, &notified());
        assert_eq!(answer.mark(), mark, "{answer}");
        assert_eq!(
            Run::just_measured(&info, notified()).assessment.passes(),
            mark == '✓'
        );
        assert!(answer.to_string().contains("--poll adaptive"), "{answer}");
    }
}

#[test]
fn a_bucket_key_is_advised_only_for_the_encryption_that_can_have_one() {
    let mut info = info_of("");
    info.price_basis.kms_per_million = Some(3.0);

    let said = answer(&info, &costing(1.0)).to_string();

    assert!(said.contains("With aws:kms, AWS_SSE_BUCKET"), "{said}");
    assert!(said.contains("aws:kms:dsse can't"), "{said}");
}

#[test]
fn the_answer_warns_of_compressible_padding() {
    for (payload, is_warned) in [("text", true), ("random", false)] {
        let info = info_of(&format!(
            "--message-size 1000 --data-compression zstd --payload {payload}"
        ));
        assert_eq!(
            answer(&info, &costing(1.0))
                .to_string()
                .contains("come out too low"),
            is_warned
        );
    }
}
