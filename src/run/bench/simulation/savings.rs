//! A change that a plan or an answer recommends saves as much as they predict.

use std::assert_matches;

use super::tables::Bench;
use crate::cost::Change;
use crate::fixtures::plan_of;
use crate::spec::PayloadFile;
use crate::spec::prices::Prices;
use crate::spec::store::StoreKind;
use crate::spec::workload::{PayloadFormat, Records};

const TOLERANCE: f64 = 0.15;

/// A bench on a store that is about as slow as S3 Standard.
fn bench(rate: u32, flags: &str) -> Bench {
    let bench = Bench::at(rate, &format!("--seconds-to-stream 30 {flags}"));
    bench
        .delaying("PUT", "*", 50)
        .delaying("GET", "*.parquet", 20)
}

/// Checks the saving of `before` whose options begin with `option`, and returns its change. `after`
/// is the bench with these options.
#[track_caller]
fn check(
    before: &Bench,
    records: Option<&Records>,
    option: &str,
    after: impl Fn(&str) -> Bench,
) -> Change {
    let ran = before.run();
    ran.says(&ran.savings[0].to_string());
    let saving = *ran
        .savings
        .iter()
        .find(|saving| saving.options().starts_with(option))
        .unwrap();

    let changed = after(&saving.options()).run();
    changed.is("sustained");
    assert_ne!(changed.summary["objective"], "missed");
    let saved = ran.number("/bill/usd_per_month") - changed.number("/bill/usd_per_month");

    let plan = plan_of(&before.info, records, before.rate);
    let planned = plan.saving.unwrap();
    for predicted in [saving, planned] {
        // The plan may recommend another change than the one that was run.
        if predicted.change != saving.change {
            continue;
        }
        let [least, most] = predicted.usd_per_month;
        let accepted = (1.0 - TOLERANCE) * least..=(1.0 + TOLERANCE) * most;
        assert!(accepted.contains(&saved), "${saved}: {predicted}");
    }
    saving.change
}

#[test]
#[ignore = "slow"]
fn kafkas_timing_saves_what_is_said() {
    let with = |options: &str| {
        bench(
            50,
            &format!(
                "--subscription a --subscription-type key_shared --consumers 2 --keys 100 {options}"
            ),
        )
    };
    let change = check(&with(""), None, "--lease-seconds", with);
    assert_eq!(
        change,
        Change::KafkaTiming {
            lease_seconds: 45,
            ack_interval_ms: 5_000
        }
    );
}

#[test]
#[ignore = "slow"]
fn group_commit_saves_what_is_said() {
    let with = |options: &str| {
        bench(
            60,
            &format!("--producers 3 --autocommit-duration-ms 500 {options}"),
        )
    };
    check(&with(""), None, "--group-commit", with);
}

#[test]
#[ignore = "slow"]
fn fewer_producers_save_what_is_said() {
    let with = |options: &str| bench(60, &format!("--autocommit-duration-ms 500 {options}"));
    // Six producers commit together by default, and three don't.
    for (before, producers) in [("--producers 6", 3), ("--producers 3", 2)] {
        assert_eq!(
            check(&with(before), None, "--producers", with),
            Change::FewerProducers { producers }
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_longer_interval_saves_what_is_said_and_meets_the_objective() {
    let with = |options: &str| {
        let mut bench = bench(
            100,
            &options.replace("--commit-interval", "--autocommit-duration-ms"),
        );
        bench.info.goals.objective = vec!["p99<1.5s".to_owned()];
        bench
    };
    let change = check(
        &with("--commit-interval 200ms"),
        None,
        "--commit-interval",
        with,
    );
    assert_matches!(
        change,
        Change::LongerInterval {
            commit_interval_ms: 1_000..1_400
        }
    );
}

#[test]
fn express_saves_what_is_said() {
    let mut before = bench(100, "--message-size 100");
    before.info.environment.store_traits.kind = StoreKind::Aws;
    before.info.price_basis.priced_store = Some(StoreKind::Aws);

    let change = check(&before, None, "--prices", |options| {
        let mut after = bench(100, "--message-size 100");
        after.info.pricing.prices = Prices::named(options.trim_start_matches("--prices "))
            .unwrap()
            .unwrap();
        after
    });

    assert_eq!(change, Change::Express);
}

#[test]
fn compression_saves_what_is_said() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let format = PayloadFormat::Lines;
    let order = |number: u64| {
        let item = |index: u64| {
            format!(
                r#"{{"sku":{},"count":1}}"#,
                (number * 31 + index).pow(3) % 99_991
            )
        };
        format!("[{}]\n", Vec::from_iter((0..100).map(item)).join(","))
    };
    std::fs::write(&file, String::from_iter((0..1_000).map(order))).unwrap();
    let records = Records::read(file.path(), format, None).unwrap();

    let with = |options: &str| {
        let mut bench = Bench::at(200, &format!("--seconds-to-stream 8 {options}"));
        bench.info.spec.topic.payload_file = Some(PayloadFile {
            file: file.path().into(),
            format,
            records: records.count(),
            mean_bytes: records.mean_bytes(),
        });
        bench.info.compression.zstd_share = records.zstd_share(None);
        bench.payload_path = Some(file.path().into());
        bench
    };

    let change = check(&with(""), Some(&records), "--data-compression", with);

    assert_eq!(change, Change::Compression);
}
