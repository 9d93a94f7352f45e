//! What must hold between the outputs of a bench, and between a bench and its plan.

use std::fs;

use rand::prelude::*;

use super::payloads::{self, RECORDS, Shape};
use super::{
    AMOUNT, Bill, Options, assert_rounds_to, assert_within, capture, named_side, number, pick,
    unwrapped,
};
use crate::generated::seeds;
use crate::support::harness::Finished;

/// How far a bench may lie outside the range of its plan. docs/cost.md states this tolerance.
const TOLERANCE: f64 = 0.1;

#[test]
fn seeds_an_undisturbed_bench_costs_what_its_plan_says() {
    let mut misses = Vec::new();
    for seed in seeds(0..2) {
        let random = &mut SmallRng::seed_from_u64(seed);
        let rate = pick(random, &[8, 100]);
        let mut options =
            Options::draw(random, &[rate]).with("--store-model s3-standard --duration 60");
        // A bench is billed for the records that it sends, which may be only a part of the file.
        if !options.records.is_empty() {
            options = options.sending(payloads::records(random, Shape::Even));
        }

        let plan = options.plan();
        let bench = options.command("bench").run();

        let planned = Bill::of_plan(&plan);
        let counted = number(&bench.exits(0).result(rate), "/result/bill/usd_per_month");
        println!("{counted:.1} for {planned:.1?}");
        let accepted = (1.0 - TOLERANCE) * planned.low..=(1.0 + TOLERANCE) * planned.high;
        if !accepted.contains(&counted) {
            misses.push(seed);
        }

        let summary = &bench.rows("summary.csv")[0];
        let on_kafka: f64 = summary["kafka_estimate_usd_per_month"].parse().unwrap();
        let traffic = number(&plan, "/kafka/traffic_usd_per_month");
        let disks = number(&plan, "/kafka/disks_usd_per_month");
        // The summary rounds to cents.
        if (on_kafka - traffic - disks).abs() > 0.01 * on_kafka + 0.005 {
            println!("{on_kafka} on Kafka for {traffic} + {disks}");
            misses.push(seed);
        }
    }
    assert!(misses.is_empty(), "these seeds fail: {misses:?}");
}

#[test]
fn seeds_a_bench_that_sends_the_whole_payload_file_writes_the_planned_bytes() {
    for seed in seeds(0..2) {
        let random = &mut SmallRng::seed_from_u64(seed);
        let options = Options::default()
            .with(&format!("--rate {RECORDS} --duration 3"))
            .with(pick(
                random,
                &["--commit-interval 100ms", "--commit-interval 250ms"],
            ))
            .with(pick(random, &["", "--producers 3 --group-commit=false"]))
            .with(pick(
                random,
                &["", "--data-compression zstd", "--data-compression lz4"],
            ))
            .with(pick(random, &["", "--schema schema"]))
            .sending(payloads::draw(random));

        let plan = options.plan();
        let bench = options.command("bench").run();

        let written = number(
            &bench.exits(0).result(RECORDS),
            "/result/producer/file_bytes",
        );
        assert_within(0.05, number(&plan, "/file_bytes"), written, "file_bytes");
        assert!(!bench.said().contains("shuffle the file"));
    }
}

#[test]
fn seeds_a_bench_that_sends_a_part_of_the_payload_file_bills_all_of_it() {
    const RATE: usize = 100;
    const SECONDS: usize = 4;
    for seed in seeds(0..2) {
        let random = &mut SmallRng::seed_from_u64(seed);
        let shape = pick(random, &[Shape::Growing, Shape::LargeAtTheEnd]);
        let mut records = payloads::records(random, shape);
        if random.random() {
            records.reverse();
        }
        let sent_bytes: usize = records[..RATE * SECONDS].iter().map(String::len).sum();
        let bytes_per_second = (sent_bytes / SECONDS) as f64;
        let options = Options::default()
            .with(&format!("--rate {RATE} --duration {SECONDS}"))
            .with("--commit-interval 100ms --kafka-replication-factor 3")
            .with(pick(random, &["", "--schema schema"]))
            .sending(records);

        let plan = options.plan();
        let bench = options.command("bench").run();

        let summary = &bench.exits(0).rows("summary.csv")[0];
        let kafka_usd = number(&plan, "/kafka/usd_per_month");
        for (column, expected) in [
            ("megabytes_per_second", bytes_per_second / 1e6),
            ("kafka_estimate_usd_per_month", kafka_usd),
        ] {
            assert_within(0.05, summary[column].parse().unwrap(), expected, column);
        }
        let storage_usd = number(&bench.result(RATE), "/result/bill/parts/storage");
        let planned_usd = number(&plan, "/bill/0/parts/storage");
        assert_within(0.1, storage_usd, planned_usd, "storage");
        assert!(unwrapped(&bench).contains("shuffle the file"));
    }
}

#[test]
fn the_order_of_compressed_records_changes_neither_bill() {
    let mut records = payloads::records(&mut SmallRng::seed_from_u64(1), Shape::Hardening);
    let bills = |records: &[String]| {
        let options = Options::default()
            .with("--rate 100 --duration 4 --commit-interval 100ms --data-compression zstd")
            .sending(records.to_vec());
        let bench = options.command("bench").run();
        let summary = &bench.exits(0).rows("summary.csv")[0];
        let kafka_usd: f64 = summary["kafka_estimate_usd_per_month"].parse().unwrap();
        let storage_usd = number(&bench.result(100), "/result/bill/parts/storage");
        (kafka_usd, storage_usd)
    };

    let (kafka_usd, storage_usd) = bills(&records);
    records.reverse();
    let (reversed_kafka_usd, reversed_storage_usd) = bills(&records);

    assert_within(0.05, reversed_kafka_usd, kafka_usd, "Kafka");
    assert_within(0.05, reversed_storage_usd, storage_usd, "storage");
}

#[test]
fn the_tuned_cluster_lingers_even_if_the_store_commits_at_once() {
    let records = payloads::records(&mut SmallRng::seed_from_u64(1), Shape::Even);
    let tuned_usd = |interval: &str| {
        let options = Options::default()
            .with("--rate 200 --duration 2 --data-compression zstd --kafka-replication-factor 3")
            .with(&format!("--commit-interval {interval}"))
            .sending(records.clone());
        let bench = options.command("bench").run();
        let page = bench.exits(0).read("benchmark-results/report.html");
        capture(&page, &format!("on Kafka, tuned: {AMOUNT}")).to_owned()
    };

    assert_eq!(tuned_usd("auto"), tuned_usd("100ms"));
}

#[test]
fn seeds_all_outputs_of_a_bench_show_the_same_dollars_and_the_same_cheaper_side() {
    let delays = [
        "delay_ms = 1",
        "delay_ms = 400",
        "delay_ms = 400\nuntil = 6",
    ];
    let brokers = [
        "--broker-cost-per-month 20",
        "--broker-cost-per-month 120",
        "--broker-cost-per-month 900",
        "--kafka-replication-factor 3",
        "--prices kafka.toml",
    ];
    for seed in seeds(0..2) {
        let random = &mut SmallRng::seed_from_u64(seed);
        let delay = pick(random, &delays);
        let bench = Options::default()
            .with("--rate 50 --duration 15 --commit-interval 200ms")
            .with(pick(random, &["--message-size 100", "--message-size 10kB"]))
            .with(pick(random, &brokers))
            .command("bench")
            .delaying(&format!("method = 'PUT'\nkey = '*.parquet'\n{delay}"))
            .run();
        // A test server is never called cheaper, so the report gets the result as that of a store.
        let mut result = bench.exits(0).result(50);
        result["run"]["store_traits"]["kind"] = "other".into();
        fs::write(bench.path("benchmark-results/50.json"), result.to_string()).unwrap();

        let answer = unwrapped(&bench.then("report"));
        let markdown = unwrapped(&bench.then("report --markdown")).replace('\\', "");
        let page = bench.read("report.html");

        let cell = capture(&answer, &format!("{AMOUNT} at S3"));
        let places = [
            (&markdown, format!("{AMOUNT} at S3")),
            (&markdown, format!("cost a month: {AMOUNT}")),
            (&page, format!("cost a month: {AMOUNT}")),
            (&page, format!("<b>{AMOUNT}</b>")),
        ];
        for (output, pattern) in places {
            assert_eq!(capture(output, &pattern), cell, "{pattern}");
        }
        let summary = &bench.rows("summary.csv")[0];
        let shown = Bill::parse(cell);
        assert_rounds_to(summary["bill_usd_per_month"].parse().unwrap(), shown.low);
        assert_rounds_to(
            summary["bill_high_usd_per_month"].parse().unwrap(),
            shown.high,
        );

        assert!(!meets_cost_limit(&bench, shown.high - 1.0));
        assert!(meets_cost_limit(&bench, shown.high + 1.0));

        assert_ne!(named_side(&answer), None, "{answer}");
        assert_eq!(named_side(&markdown), named_side(&answer));
        assert_eq!(named_side(&page), named_side(&answer));
    }
}

/// Whether the stored run passes a limit on its cost. A report takes the objective from the record.
fn meets_cost_limit(bench: &Finished, usd: f64) -> bool {
    let file = "benchmark-results/bench.record";
    let mut record = bench.json(file);
    record["objective"] = vec![format!("cost<{usd}")].into();
    fs::write(bench.path(file), record.to_string()).unwrap();
    let answer = unwrapped(&bench.then("report"));
    answer.contains("meets cost <") || answer.contains("may meet cost <")
}
