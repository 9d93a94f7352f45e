//! The figures against an independent computation, and the results against the published schema.

use serde_json::Value;

use crate::support::oracle::Results;

#[test]
#[ignore = "needs Python"]
fn every_figure_of_a_sweep_is_what_the_raw_values_give() {
    let results = Results::from_bench(
        "--range-start 500 --range-end 1000 --range-step 500 --seconds-to-stream 4 \
         --autocommit-duration-ms 100 --interval-seconds 0.3 --checkpoint-interval 15 --preload-versions 20",
    );
    results.agree_with_the_oracle(&["500", "1000"]);
    results.are_of_the_schema();
}

#[test]
#[ignore = "needs Python"]
fn every_figure_of_several_processes_is_what_their_raw_values_give() {
    for (processes, rate) in [
        ("--producers 3 --consumers 2", "600"),
        (
            concat!(
                "--consumers 2 --payload-file ",
                env!("CARGO_MANIFEST_DIR"),
                "/README.md"
            ),
            "700",
        ),
        (
            "--producers 4 --keys 30 --key-distribution zipf --partition-by key",
            "800",
        ),
        (
            "--consumers 2 --subscription a,b --subscription-type key_shared --keys 30 --nack-rate 0.01",
            "900",
        ),
    ] {
        let results = Results::from_bench(&format!(
            "--rate {rate} --seconds-to-stream 4 --autocommit-duration-ms 100 --interval-seconds 0.3 {processes} \
             --checkpoint-interval 30 --arrival burst"
        ));

        results.agree_with_the_oracle(&[rate]);
        results.are_of_the_schema();
    }
}

/// Histograms are added up, and each process's own stay beside the sum.
#[test]
#[ignore = "needs Python"]
fn the_oracle_finds_a_wrong_figure_of_several_consumers() {
    let results = Results::from_bench(
        "--rate 600 --seconds-to-stream 2 --autocommit-duration-ms 100 --producers 2 --consumers 2",
    );
    let result = &results.json("600")["result"];
    let p99_us = |account: &Value| account["latency"]["p99_us"].as_i64().unwrap();
    let whole = p99_us(&result["consumer"]);
    let own = p99_us(&result["consumers"][1]);
    let seconds = |us: i64| format!("{}.{:06}", us / 1_000_000, us % 1_000_000);

    for (account, us) in [("/result/consumer", whole), ("/result/consumers/1", own)] {
        results.disagree_where(
            "600.json",
            &format!("{account}/latency/p99_us"),
            us * 1003 / 1000,
        );
    }
    let too_high = |us: i64| seconds(us * 1003 / 1000);
    results.disagree_with("600.csv", &seconds(whole), &too_high(whole));
    results.disagree_with("600.consumer-2.csv", &seconds(own), &too_high(own));
    results.disagree_with("600.consumer-1.hlog", "Tag=e2e,", "Tag=other,");
    results.disagree_with("600.hlog", "Tag=e2e,", "Tag=other,");
}

#[test]
#[ignore = "needs Python"]
fn the_figures_of_a_few_messages_are_what_the_raw_values_give() {
    let results = Results::from_bench(
        "--range-start 2 --range-end 2 --range-step 1 --seconds-to-stream 4 --warmup-seconds 0 \
         --autocommit-duration-ms 200 --interval-seconds 0.3",
    );
    let latency = &results.json("2")["result"]["consumer"]["latency"];
    assert_eq!(
        latency["unsupported_percentiles"],
        serde_json::json!([50, 75, 85, 95, 99])
    );
    assert!(
        results.stdout.contains("of 8 measured, too few for a p99"),
        "{}",
        results.stdout
    );
    results.agree_with_the_oracle(&["2"]);
    results.are_of_the_schema();
}

#[test]
#[ignore = "needs Python"]
fn a_message_within_the_warm_up_has_a_readable_result() {
    let results = Results::from_bench(
        "--range-start 1 --range-end 1 --range-step 1 --seconds-to-stream 1 --autocommit-duration-ms 100",
    );

    let consumer = &results.json("1")["result"]["consumer"];
    assert_eq!(consumer["received"], 1);
    assert_eq!(consumer["warmup"], 1);
    results.have_nothing_measured("1");
}

#[test]
#[ignore = "needs Python"]
fn the_oracle_finds_a_wrong_figure_in_any_file() {
    let results = Results::from_bench(
        "--range-start 200 --range-end 200 --range-step 1 --seconds-to-stream 2 --autocommit-duration-ms 100",
    );
    let latency = &results.json("200")["result"]["consumer"]["latency"];
    let p50_us = latency["p50_us"].as_i64().unwrap();
    let max_us = latency["max_us"].as_i64().unwrap();
    let seconds = |us: i64| format!("{}.{:06}", us / 1_000_000, us % 1_000_000);

    results.disagree_where(
        "200.json",
        "/result/consumer/latency/p50_us",
        p50_us * 1003 / 1000,
    );
    results.disagree_with("200.csv", &seconds(p50_us), &seconds(p50_us * 997 / 1000));
    results.disagree_with("summary.csv", &seconds(max_us), &seconds(max_us + 1));
    // A message that was received in the second interval came in the first.
    results.disagree_with("200.intervals.csv", "\n1.000000,", "\n1.000000,1");
    results.disagree_with("200.hlog", "Tag=e2e,", "Tag=other,");
}
