//! Holds the bytes that a plan calculates for Kafka against those that its client sends.

use std::fs;

use rand::prelude::*;
use serde_json::Value;

use crate::kafka::broker::{Broker, kafka};
use crate::support::harness::s3mq;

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
    let sent = RATE * counted("file_bytes") / counted("committed");
    let plan: Value = serde_json::from_str(&plan.exits(0).stdout).unwrap();
    let planned = plan["kafka"]["ingress_bytes_per_second"].as_f64().unwrap();
    assert!((planned / sent - 1.0).abs() < 0.2, "{planned} for {sent}");
}
