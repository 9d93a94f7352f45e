//! Checks how every exporter shows a rate at which nothing was measured.

use super::log_age_table::log_age_table;
use super::*;
use crate::base::measure::{Percentiles, Sample};
use crate::fixtures::nothing_measured;
use crate::results::files::{Hlog, HlogSum, rate_json};
use crate::spec::tests::info_of;

fn text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap()
}

#[test]
fn what_was_not_measured_is_empty_null_or_a_dash() {
    let info = info_of("--warmup-seconds=1");
    let steps = [crate::judge::Run::just_measured(&info, nothing_measured())];

    let json: serde_json::Value =
        serde_json::from_slice(&rate_json(&info, &steps[0].measured)).unwrap();
    let result = &json["result"];
    for field in [
        "/consumer/latency",
        "/consumer/last_version",
        "/producer/achieved_rate",
        "/producer/send_delay",
        "/producer/commit_time",
        "/consumer/cold_open_seconds",
        "/rss_growth/producer",
    ] {
        assert!(result.pointer(field).unwrap().is_null(), "{field}");
    }

    // A number that isn't finite would be written as null too, so only the expected fields may be
    // null.
    let unmeasured = [
        "requests_usd_per_million_messages",
        "retention_usd_per_month",
    ];
    for (name, dollars) in result["cost"].as_object().unwrap() {
        assert_eq!(
            dollars.is_null(),
            unmeasured.contains(&name.as_str()),
            "{name}: {dollars}"
        );
    }

    let summary = text(summary_csv(&steps));
    let mut lines = summary
        .lines()
        .map(|line| line.split(',').collect::<Vec<_>>());
    let header = lines.next().unwrap();
    let row = lines.next().unwrap();
    for (name, field) in header.into_iter().zip(row) {
        let unmeasured = [
            "achieved_rate",
            "p50",
            "p75",
            "p85",
            "p95",
            "p99",
            "max",
            "mean",
            "handed_over_p50",
            "handed_over_p99",
            "send_delay_p99",
            "commit_p50",
            "commit_p99",
            "discovered_p50",
            "discovered_p99",
            "consumer_cold_open",
            "recovery",
            "commits_notified",
            "round_trips",
            "clock_uncertainty",
            "pause_caught_up",
            "catch_up_factor",
            "p99_low",
            "p99_high",
            "catch_up_full_speed",
            "pause_messages_per_second",
            "producer_rss_growth",
            "consumer_rss_growth",
            "producer_peak_rss_bytes",
            "consumer_peak_rss_bytes",
            "store_model",
            "faults",
            "store_server",
            "store",
            "begun",
            "megabytes_per_second",
            "objective",
            "kafka_estimate_usd_per_month",
            "kafka_tuned_usd_per_month",
            "bill_usd_per_month",
            "bill_floor_usd_per_month",
            "variant",
            "bill_with_all_commits_usd_per_month",
        ]
        .contains(&name);
        assert_eq!(field.is_empty(), unmeasured, "{name}: {field}");
    }

    let ages = log_age_table(0, &steps);
    let cells: Vec<_> = ages.lines().nth(2).unwrap().split_whitespace().collect();
    assert_eq!(cells, ["1", "-", "0.0", "-", "0", "-", "-", "-"]);

    let mut hlog = Hlog::new(Vec::new()).unwrap();
    hlog.write_interval(5_000_000, 1_000_000, &Sample::default())
        .unwrap();
    let mut sum = HlogSum::default();
    sum.add("1.hlog", hlog.into_inner()).unwrap();
    assert_eq!(sum.into_latencies_by_tag().len(), 0);

    assert_eq!(
        text(intervals_csv(&Percentiles::default(), &[]))
            .lines()
            .count(),
        1
    );
}
