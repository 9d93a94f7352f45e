//! The rate from which `s3mq plan` calls the store cheaper than Kafka.

use serde_json::Value;

use crate::support::harness::s3mq;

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
            // The rates have two digits.
            let [best, _] = savings(&plan(
                workload,
                0.9 * range["low"].as_f64().unwrap(),
                &rules,
            ));
            let [_, worst] = savings(&plan(
                workload,
                1.02 * range["high"].as_f64().unwrap(),
                &rules,
            ));
            assert!(best < 0.0 && worst > 0.0, "{range}: {best}, {worst}");
        }
    }
}

#[test]
fn a_cluster_in_one_zone_with_a_short_retention_is_always_cheaper() {
    let found = plan("--message-size 10kB --retention 1h", 10.0, "zones = 1");
    assert_eq!(found["break_even"]["ec2"].get("low"), Some(&Value::Null));
}
