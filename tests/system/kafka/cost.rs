//! Holds the bytes that a plan calculates for Kafka against those of a real client and broker.

use std::fs;
use std::path::Path;

use rand::prelude::*;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use serde_json::Value;

use crate::kafka::broker::{Broker, TIMEOUT, config, file, kafka};
use crate::support::harness::{files_below, s3mq};

/// Over 1 MiB of orders, whose field names compress only in a batch of several.
fn orders() -> String {
    let mut random = SmallRng::seed_from_u64(1);
    let mut lines = String::new();
    for number in 1_000_000..1_006_000 {
        let (customer, cents, sku): (u32, u16, u8) = random.random();
        lines += &format!(
            r#"{{"order_id": {number}, "customer_id": {customer}, "status": "paid", "currency": "EUR", "cents": {cents}, "country": "DE", "channel": "web", "payment_method": "invoice", "items": [{{"sku": "SKU-{sku}", "quantity": 1}}]}}"#
        );
        lines.push('\n');
    }
    lines
}

/// At 1,900 messages a second, a plan expects batches of ten. The bench's client closes its batches
/// by that count, so that a busy machine doesn't lengthen them.
#[test]
#[ignore = "needs Kafka"]
fn a_plan_has_the_bytes_that_the_client_sends_in_such_batches() {
    const RATE: f64 = 1_900.0;
    let _broker = Broker::take();
    let workload = format!("--rate {RATE} --duration 3 --payload-file orders");
    let bench = kafka(&format!(
        "bench {workload} --kafka-config compression.type=zstd \
         --kafka-config batch.num.messages=10 --kafka-config linger.ms=1000"
    ));
    fs::write(bench.path("orders"), orders()).unwrap();

    let bench = bench.run();
    let plan = s3mq(&format!("plan {workload} --data-compression zstd --json"))
        .in_directory_of(&bench)
        .run();

    let result = bench.exits(0).result(RATE);
    let counted = |name: &str| result["result"]["producer"][name].as_f64().unwrap();
    // A broker doesn't store the request around a batch, which has about 60 bytes.
    let sent = RATE * (counted("file_bytes") / counted("committed") - 60.0 / 10.0);
    let plan: Value = serde_json::from_str(&plan.exits(0).stdout).unwrap();
    let planned = plan["kafka"]["ingress_bytes_per_second"].as_f64().unwrap();
    assert!((planned / sent - 1.0).abs() < 0.2, "{planned} for {sent}");
}

/// The size of all log segments of a topic.
fn log_bytes(topic: &str) -> u64 {
    let data = file("data");
    let mut bytes = 0;
    for name in files_below(Path::new(&data)) {
        if name.starts_with(&format!("{topic}-")) && name.ends_with(".log") {
            bytes += fs::metadata(format!("{data}/{name}")).unwrap().len();
        }
    }
    bytes
}

/// A plain client closes its batches at ten messages, as a plan expects at 1,900 messages a second.
#[test]
#[ignore = "needs Kafka"]
fn a_plan_has_the_bytes_of_the_brokers_log() {
    const MESSAGES: u32 = 1_000;
    let broker = Broker::take();
    for size in [17, 400, 10_000] {
        for keys in ["", "--keys 1000"] {
            let topic = broker.create_topic(&format!("log{size}x{}", keys.len()), 1);
            let mut config = config();
            config
                .set("batch.num.messages", "10")
                .set("linger.ms", "10000");
            let producer: BaseProducer = config.create().unwrap();
            let value = vec![b'x'; size];
            for number in 0..MESSAGES {
                let key = number.to_string();
                let mut record = BaseRecord::to(&topic).payload(&value);
                if !keys.is_empty() {
                    record = record.key(&key);
                }
                producer.send(record).unwrap();
            }
            producer.flush(TIMEOUT).unwrap();

            let workload = format!("--message-size {size} --kafka-partitions 1 {keys}");
            let plan = s3mq(&format!("plan --json --rate 1900 {workload}")).run();

            let plan: Value = serde_json::from_str(&plan.exits(0).stdout).unwrap();
            let planned = plan["kafka"]["ingress_bytes_per_second"].as_f64().unwrap() / 1_900.0;
            let logged = log_bytes(&topic) as f64 / f64::from(MESSAGES);
            assert!(
                (planned / logged - 1.0).abs() < 0.02,
                "{workload}: {planned} for {logged}"
            );
        }
    }
}
