//! Delta and Kafka in one command.

use std::process::Command;

use crate::kafka::broker::{Broker, variable};
use crate::support::harness::{Finished, s3mq};

fn both(arguments: &str) -> Finished {
    let flags = [
        "--transport",
        "delta,kafka",
        "--autocommit-duration-ms",
        "100",
    ];
    s3mq(arguments)
        .args(flags)
        .args(["--kafka-bootstrap", &variable("KAFKA_BOOTSTRAP")])
        .run()
}

#[test]
#[ignore = "needs Kafka and Python"]
fn one_bench_gives_one_answer_and_the_oracle_agrees() {
    let broker = Broker::take();
    for group in [
        "",
        "--subscription workers --subscription-type shared --producers 2 --consumers 2",
    ] {
        let bench = both(&format!(
            "bench --rate 1000 --seconds-to-stream 2 --raw-output {group}"
        ));
        let report = s3mq("report --markdown benchmark-results")
            .in_directory_of(bench.exits(0))
            .run();

        for text in [
            &bench.said(),
            &report.exits(0).stdout,
            &bench.read("benchmark-results/report.html"),
        ] {
            bench.check(
                text.contains("one replica without fsync"),
                "the durability isn't compared",
            );
        }

        let mut oracle =
            Command::new(std::env::var("S3MQ_TEST_PYTHON").expect("set S3MQ_TEST_PYTHON"));
        oracle.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/scripts/oracle.py"));
        let said = oracle
            .arg(bench.path("benchmark-results/kafka"))
            .output()
            .unwrap();
        assert!(said.status.success(), "{said:?}");
    }

    broker.has_only(&[]);
}

#[test]
#[ignore = "slow, and needs Kafka"]
fn each_transport_is_repeated_with_its_own_variants_and_compared() {
    let broker = Broker::take();
    let bench = "bench --rate 100 --duration 0.5 --vary data-compression=none,zstd \
                 --vary kafka-config=linger.ms=0,linger.ms=9";
    let old = both(bench);
    let old_results = old.exits(0).path("benchmark-results");
    let new = both(&format!("{bench} --repeat 2"));
    // The compression belongs to the topic, so Kafka has four variants and the store two.
    assert_eq!(new.exits(0).rows("summary.csv").len(), 12);
    let variant = "data-compression-zstd_kafka-config-linger.ms-9_kafka";
    let result = new.json(&format!("benchmark-results/{variant}/2/100.json"));
    assert_eq!(result["run"]["kafka"]["settings"]["linger.ms"], "9");
    let compared = new.then(&format!(
        "compare {} benchmark-results",
        old_results.display()
    ));
    let has_figures = compared.exits(0).stdout.contains("achieved");
    compared.check(has_figures, "no comparison");
    broker.has_only(&[]);
}

#[test]
#[ignore = "needs Kafka"]
fn the_capacity_of_each_is_found() {
    let broker = Broker::take();
    // The last message may be half a second late, and the rate is still sustained.
    let capacity = both("capacity --seconds-to-stream 1 --max-rate 2");
    for side in ["delta", "kafka"] {
        let search = capacity
            .exits(0)
            .read(&format!("capacity-results/{side}/search.csv"));
        capacity.check(search.contains("\n2,"), search);
    }
    assert!(
        capacity
            .read("capacity-results/report.html")
            .contains("one replica without fsync")
    );
    broker.has_only(&[]);
}

#[test]
#[ignore = "needs Kafka"]
fn kafkas_cost_is_estimated_from_the_bytes_that_its_client_compressed() {
    let broker = Broker::take();
    let bench = both(
        "bench --rate 500 --seconds-to-stream 3 --message-size 4KiB --payload text \
         --kafka-config compression.type=lz4",
    );
    for words in [
        "Kafka: cost a month, tuned: $",
        "Kafka: cost a month, default: $",
        "embedded store: would cost a month: ",
        "come out too low",
    ] {
        bench.exits(0).check(bench.said().contains(words), words);
    }
    let file = bench.json("benchmark-results/kafka/500.json");
    let [raw, sent] =
        ["data_bytes", "file_bytes"].map(|name| file["result"]["producer"][name].as_u64().unwrap());
    assert!((1..raw / 2).contains(&sent), "{sent} of {raw}");
    broker.has_only(&[]);
}
