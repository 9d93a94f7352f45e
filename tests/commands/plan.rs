//! How `s3mq plan` compares the store with Kafka.

use serde_json::Value;

use crate::support::benches::json_lines;
use crate::support::harness::{Finished, s3mq};

/// The plan of a workload at this rate, with these lines under `[kafka]` in its prices.
fn plan(workload: &str, rate: f64, kafka: &str) -> Value {
    let plan = s3mq(&format!(
        "plan --json --prices prices.toml --rate {rate} {workload}"
    ));
    std::fs::write(plan.path("prices.toml"), format!("[kafka]\n{kafka}")).unwrap();
    serde_json::from_str(&plan.run().exits(0).stdout).unwrap()
}

/// How much the store saves at the lower and at the upper end of its bill.
fn savings(plan: &Value) -> [f64; 2] {
    let parts = ["traffic_usd_per_month", "disks_usd_per_month"];
    let kafka: f64 = parts
        .iter()
        .map(|part| plan["kafka"][part].as_f64().unwrap())
        .sum();
    [0, 1].map(|end| kafka - plan["bill"][end]["usd_per_month"].as_f64().unwrap())
}

#[test]
fn the_cheaper_side_changes_at_the_break_even() {
    for workload in [
        "--message-size 1kB --retention 1d",
        "--message-size 400B --producers 3 --commit-interval 600ms --group-commit --retention 7d \
         --compression-ratio 1.5 --data-compression zstd",
    ] {
        let found = plan(&format!("{workload} --average-rate 5"), 20.0, "");

        for hosting in ["ec2", "msk"] {
            let rules = format!("rules = '{hosting}'");
            let range = &found["break_even"][hosting];
            let rate_below = 0.97 * range["low"].as_f64().unwrap();
            let rate_above = 1.02 * range["high"].as_f64().unwrap();

            let [best, _] = savings(&plan(workload, rate_below, &rules));
            let [_, worst] = savings(&plan(workload, rate_above, &rules));

            assert!(best < 0.0, "{range}: {best}, {worst}");
            assert!(worst > 0.0, "{range}: {best}, {worst}");
        }
    }
}

#[test]
fn a_cluster_in_one_zone_with_a_short_retention_is_always_cheaper() {
    let found = plan("--message-size 10kB --retention 1h", 10.0, "zones = 1");
    assert_eq!(found["break_even"]["ec2"].get("low"), Some(&Value::Null));
}

const MACHINES: &str = "name = 'our MinIO'\nas_of = 2027-01-08\nput_list_per_million = 0\n\
                        get_per_million = 0\nstorage_gb_month = 0\nmachines_hour = 1.4\n";

/// Plans messages of 1 kB, in a directory with some price files.
fn run(options: &str) -> Finished {
    let plan = s3mq(&format!("plan --message-size 1kB {options}"));
    for (name, text) in [
        ("tiered.toml", "[kafka]\ntiered_storage = true"),
        ("empty.toml", "[kafka]"),
        ("one-zone.toml", "[kafka]\nzones = 1"),
        ("machines.toml", MACHINES),
        (
            "both.toml",
            &format!("{MACHINES}[kafka]\nbetween_zones_gb = 0"),
        ),
    ] {
        std::fs::write(plan.path(name), text).unwrap();
    }
    plan.run()
}

fn transcript(options: &str) -> String {
    run(options).exits(0).transcript()
}

#[test]
fn the_store_is_compared_with_two_clusters() {
    let plans = [
        "--rate 5k",
        "--rate 400 --kafka-config compression.type=zstd",
        "--rate 24k --average-rate 200 --retention 7d",
        "--rate 20 --retention 1d --data-compression zstd --compression-ratio 4",
        "--rates 20,200,2k --average-rate 1k --retention 7d",
        "--rate 2k --retention 7d --subscription billing,audit --kafka-replication-factor 1",
    ];
    snapshot!(plans.map(transcript));
}

#[test]
fn verbose_adds_the_clusters_the_break_evens_and_what_else_to_try() {
    let plans = [
        "--rate 400",
        "--rate 20 --retention 1d --data-compression zstd --compression-ratio 4",
        "--rate 2k --retention 7d --subscription billing,audit --kafka-replication-factor 1",
        "--rate 5 --retention 1d --commit-interval 20ms",
        "--rate 1500 --retention 7d --slo p99<9s",
        "--rate 5k --retention 7d --prices both.toml",
        "--rate 5k --retention 1h --prices one-zone.toml",
    ];
    snapshot!(plans.map(|options| transcript(&format!("{options} --verbose"))));
}

#[test]
fn a_range_that_contains_the_other_amount_names_no_winner() {
    let plans = [
        "--rate 600 --retention 7d",
        "--rate 115 --retention 7d --prices empty.toml",
        "--rate 1500 --retention 7d --slo cost<55",
    ];
    snapshot!(plans.map(transcript));
}

#[test]
fn the_users_own_cluster_replaces_the_pair() {
    let plans = [
        "--rate 5k --retention 7d --prices tiered.toml",
        "--rate 5k --retention 7d --prices empty.toml",
        "--rate 5k --retention 7d --prices both.toml",
        "--rate 5k --retention 7d --prices r2 --broker-cost-per-month 50",
    ];
    snapshot!(plans.map(transcript));
}

#[test]
fn a_price_file_says_that_kafka_is_priced_on_aws() {
    snapshot!([transcript(
        "--rate 5k --retention 7d --prices machines.toml"
    )]);
}

#[test]
fn an_unfair_comparison_has_figures_only_in_its_json() {
    for options in [
        "--prices r2",
        "--prices own-machines=4x0.35 --kafka-replication-factor 3",
        "--data-compression zstd",
        "--data-compression zstd --payload random",
    ] {
        let plan = run(&format!(
            "--rate 5k --json --verbose --chart cost.svg {options}"
        ));

        let json = json_lines(plan.exits(0)).remove(0);
        assert_eq!(json["cheaper"], Value::Null);
        assert!(json["kafka"]["disks_usd_per_month"].is_f64(), "{json}");
        assert!(json["break_even"].is_object(), "{json}");
        for text in [plan.stderr.replace("\n  ", " "), plan.read("cost.svg")] {
            assert!(text.contains("To compare the costs, give"), "{text}");
            for words in ["tuned", "cheaper", "break-even", "less"] {
                assert!(!text.contains(words), "{words}: {text}");
            }
        }
    }
}

#[test]
fn only_settings_that_can_meet_the_objective_get_a_break_even() {
    let plans = [
        "--rate 1500 --retention 7d --slo p99<1s",
        "--rate 1500 --retention 7d --slo p99<1s --commit-interval 600ms,5s",
        "--rate 1500 --retention 7d --slo p99<1s --commit-interval 2s,5s",
        "--rate 5 --retention 1d --commit-interval 20ms",
        "--rate 1500 --retention 7d --slo cost<9000",
        "--rate 1500 --retention 7d --slo p99<9s --slo cost<9000",
    ];
    snapshot!(plans.map(transcript));
}

#[test]
fn only_a_plan_can_vary_its_prices() {
    let options = "--rate 1k --retention 1d --vary prices=s3-standard,s3-express";

    let plan = run(&format!("{options} --chart cost.svg"));
    let bench = s3mq(&format!("bench {options}")).run();

    let chart = plan.exits(0).read("cost.svg");
    assert_eq!(chart.matches(r#"class="series""#).count(), 4);
    assert_eq!(chart.matches(r#"class="pin break_even""#).count(), 2);
    assert!(chart.contains("this topic: 1,000/s"));
    assert!(!chart.contains("MB/s"));
    // Each line has a marker at its end, and one in the legend.
    assert_eq!(chart.matches(r#"class="marker""#).count(), 8);
    snapshot!([plan.transcript(), bench.refusal()]);
}

#[test]
fn a_chart_replaces_no_file_of_another_kind() {
    let plan = run("--rate 1k --chart machines.toml");

    assert_eq!(plan.read("machines.toml"), MACHINES);
    snapshot!([plan.failure(2)]);
}

#[test]
fn a_lone_producer_is_not_told_to_use_group_commit() {
    let plan =
        run("--rate 10 --commit-interval 100ms --producers 2 --group-commit --prices r2 --verbose");

    let advice = "(--producers 1 --group-commit=false)";
    plan.exits(0).check(plan.stdout.contains(advice), advice);
}

#[test]
fn each_block_of_a_wide_table_names_its_variants() {
    let varied = "--vary producers=3,4 --vary data-compression=none,zstd --compression-ratio 4";
    snapshot!([transcript(&format!(
        "--rate 1k --retention 1d --commit-interval 500ms {varied}"
    ))]);
}

#[test]
fn checkpoints_are_named_for_the_highest_rate_at_which_they_are_costly() {
    let plans = [
        "--rate 100 --retention 365d",
        "--rates 10,100,10k --retention 365d",
    ];
    snapshot!(plans.map(transcript));
}

#[test]
fn a_longer_linger_spreads_the_header_of_kafkas_batches() {
    let message_bytes = |linger: &str| {
        let workload = format!("--kafka-config {linger}");
        let ingress = &plan(&workload, 100.0, "")["kafka"]["ingress_bytes_per_second"];
        ingress.as_f64().unwrap() / 100.0
    };

    // A record of 17 bytes takes 24, and the header of a batch 61.
    assert_eq!(message_bytes("linger.ms=5"), 24.0 + 61.0);
    assert_eq!(
        message_bytes("queue.buffering.max.ms=95ms").floor(),
        24.0 + 6.0
    );

    let misread = s3mq("plan --rate 100 --kafka-config linger.ms=1s").run();
    misread.exits(2).complains(&["linger.ms", "milliseconds"]);
}
