//! Whether the measuring is right: time that is added to one kind of request shows in the stage
//! that waits for it, and nowhere else.

use s3mq_queue::admin::s3::measure_round_trips;
use s3mq_queue::storage::Trip;

use super::tables::{Bench, Finished};
use crate::transport::delta::floor;

const DELAY_MS: u32 = 60;
/// The resolution of the simulated clock.
const ERROR_MS: f64 = 1.0;

/// The commit interval is longer than two delays, so that nothing queues up behind a delayed
/// request. A commit and a poll of the same instant may come in either order, so the poll interval
/// must not exceed the allowed error.
fn bench() -> Bench {
    let flags =
        "--seconds-to-stream 2 --autocommit-duration-ms 200 --poll fixed --poll-interval-ms 1";
    Bench::at(100, flags).unhedged()
}

/// The name and the mean of each stage, in milliseconds. Checks that they add up to the latency.
fn stages(finished: &Finished) -> Vec<(&str, f64)> {
    let consumer = &finished.result["consumer"];
    let mut stages = Vec::new();
    for stage in consumer["stages"].as_array().unwrap() {
        assert_eq!(stage["count"], consumer["latency"]["count"], "{stage}");
        assert_eq!(stage["negative"], 0, "{stage}");
        let name = stage["stage"].as_str().unwrap();
        let mean_ms = stage["mean_us"].as_f64().unwrap() / 1e3;
        stages.push((name, mean_ms));
    }

    let sum_us = stages.iter().map(|(_, ms)| ms * 1e3).sum::<f64>();
    finished.has("/consumer/latency/mean_us", sum_us - 1.0..=sum_us + 1.0);
    assert_eq!(stages.len(), 10);
    stages
}

#[test]
#[ignore = "slow"]
fn a_delay_moves_the_stage_that_waits_for_it_and_no_other() {
    struct Case {
        method: &'static str,
        key: &'static str,
        waiting_stage: &'static str,
        most_ms: f64,
    }
    let delay = f64::from(DELAY_MS);
    let cases = [
        Case {
            method: "PUT",
            key: "*/part-*.parquet",
            waiting_stage: "stored",
            most_ms: delay,
        },
        Case {
            method: "PUT",
            key: "*/_delta_log/*.json",
            waiting_stage: "discovered",
            most_ms: delay,
        },
        // A GET that comes too early is answered a delay later, and only then is the entry asked
        // for again.
        Case {
            method: "GET",
            key: "*/_delta_log/*.json",
            waiting_stage: "discovered",
            most_ms: 2.0 * delay,
        },
        Case {
            method: "GET",
            key: "*/part-*.parquet",
            waiting_stage: "fetched",
            most_ms: delay,
        },
        Case {
            method: "LIST",
            key: "*",
            waiting_stage: "none",
            most_ms: 0.0,
        },
    ];
    let baseline = bench().run();

    for Case {
        method,
        key,
        waiting_stage,
        most_ms,
    } in cases
    {
        let delayed = bench().delaying(method, key, DELAY_MS).run();

        for ((stage, before_ms), (_, after_ms)) in
            stages(&baseline).into_iter().zip(stages(&delayed))
        {
            let accepted_ms = if stage == waiting_stage {
                delay - ERROR_MS..=most_ms + ERROR_MS
            } else {
                -ERROR_MS..=ERROR_MS
            };
            let moved_ms = after_ms - before_ms;
            assert!(
                accepted_ms.contains(&moved_ms),
                "{method} {key}: {stage} moved by {moved_ms:.1} ms"
            );
        }
    }
}

/// Nagle's algorithm at the store: a small answer waits for the client's delayed acknowledgement,
/// some 40 ms.
#[test]
fn delayed_small_responses_are_diagnosed() {
    // A store that is slow at everything doesn't get this diagnosis.
    for (methods, is_recognised) in [("'GET'", true), ("['GET', 'PUT']", false)] {
        let bench = bench().rule(&format!(
            "method = {methods}\naction = 'delay'\ndelay_ms = 41"
        ));

        let trips = s3mq_testkit::run(async {
            let (_server, config) = bench.serve().await;
            let store = crate::transport::delta::connect_store(config)
                .await
                .unwrap();
            let prefix = "t".parse().unwrap();
            measure_round_trips(
                &[Trip::Put, Trip::Get],
                &store,
                &prefix,
                5,
                1024,
                std::future::pending(),
            )
            .await
        });
        let advice = floor::advice(&trips.unwrap().unwrap());

        assert_eq!(
            advice.is_some_and(|advice| advice.contains("TCP_NODELAY")),
            is_recognised,
            "{methods}"
        );
    }
}
