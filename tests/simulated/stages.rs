//! Whether the measuring is right: time that is added to one kind of request shows in the stage
//! that waits for it, and nowhere else.

use std::collections::BTreeMap;

use crate::bench::{Bench, number};

const DELAY_MS: u32 = 60;
/// A commit waits for the next poll, which comes this much later at most.
const POLL_MS: f64 = 3.0;

/// The mean of each stage, in milliseconds. Checks that the means add up to the latency.
fn stages_ms(bench: &Bench) -> BTreeMap<String, f64> {
    let bench = bench.run();
    let consumer = &bench.result["consumer"];
    let mut stages = BTreeMap::new();
    for stage in consumer["stages"].as_array().unwrap() {
        assert_eq!(stage["count"], consumer["latency"]["count"], "{stage}");
        assert_eq!(stage["negative"], 0, "{stage}");
        let name = stage["stage"].as_str().unwrap();
        stages.insert(name.to_owned(), number(stage, "/mean_us") / 1e3);
    }

    let sum_us = 1e3 * stages.values().sum::<f64>();
    bench.has("/consumer/latency/mean_us", sum_us - 1.0..=sum_us + 1.0);
    assert_eq!(stages.len(), 10);
    stages
}

#[test]
fn a_delay_moves_the_stage_that_waits_for_it_and_no_other() {
    const FILES: &str = "*/part-*.parquet";
    const ENTRIES: &str = "*/_delta_log/*.json";
    // The commit interval is longer than two delays, so that nothing queues up behind a delayed
    // request.
    let bench = Bench::at(20, "--duration 1 --commit-interval 200ms --no-hedging")
        .with("--poll fixed --poll-interval-ms 2");
    let delay_ms = f64::from(DELAY_MS);
    let baseline = stages_ms(&bench);

    for (method, key, waiting_stage, most_ms) in [
        ("PUT", FILES, "stored", delay_ms),
        ("PUT", ENTRIES, "discovered", delay_ms),
        // A GET that comes too early is answered a delay later, and only then is the entry asked
        // for again.
        ("GET", ENTRIES, "discovered", 2.0 * delay_ms),
        ("GET", FILES, "fetched", delay_ms),
        ("LIST", "*", "none", 0.0),
    ] {
        let delayed = stages_ms(&bench.clone().delaying(method, key, DELAY_MS));

        for (stage, before_ms) in &baseline {
            let accepted_ms = if stage == waiting_stage {
                delay_ms - POLL_MS..=most_ms + POLL_MS
            } else {
                -POLL_MS..=POLL_MS
            };
            let moved_ms = delayed[stage] - before_ms;
            assert!(
                accepted_ms.contains(&moved_ms),
                "{method} {key}: {stage} moved by {moved_ms:.1} ms"
            );
        }
    }
}
