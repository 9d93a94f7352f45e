//! A change that a bench advises saves as much as it says.

use regex::Regex;

use crate::bench::Bench;

const BILL: &str = "/bill/usd_per_month";

/// Checks that `before` advises options that begin with `expected`, and that its saving comes about
/// if they are added to `unchanged`.
#[track_caller]
fn check(before: &Bench, unchanged: &Bench, expected: &str) {
    let ran = before.run();
    let text = ran.text();
    let advice = Regex::new(r"\(([^()]*)\) would save about \$([\d,]+) a month").unwrap();
    let Some(advice) = advice.captures(&text) else {
        panic!("no advice\n{}", ran.finished);
    };
    let options = advice[1].replace("a directory bucket", "--prices s3-express");
    let promised_usd: f64 = advice[2].replace(',', "").parse().unwrap();
    assert!(options.starts_with(expected), "{options}");

    let changed = unchanged.with(&options).run();

    changed.is("sustained");
    let saved_usd = ran.number(BILL) - changed.number(BILL);
    assert!(
        (saved_usd / promised_usd - 1.0).abs() <= 0.15,
        "{options} saves ${saved_usd}, and not ${promised_usd}"
    );
}

/// A bench on a store that is about as slow as S3 Standard.
fn bench(rate: u32, flags: &str) -> Bench {
    Bench::at(rate, &format!("--duration 30 --prices s3-standard {flags}"))
        .delaying("PUT", "*", 50)
        .delaying("GET", "*.parquet", 20)
}

#[test]
#[ignore = "slow"]
fn kafkas_timing_saves_what_is_said() {
    let members = "--subscription a --subscription-type key_shared --consumers 2 --keys 100";
    let bench = bench(50, members);
    check(&bench, &bench, "--lease-seconds 45 --ack-interval-ms 5000");
}

#[test]
#[ignore = "slow"]
fn group_commit_and_fewer_producers_save_what_is_said() {
    let bench = bench(60, "--commit-interval 500ms");
    let five = bench.with("--producers 5");
    check(&five.with("--group-commit=false"), &five, "--group-commit");
    // Six producers commit together by default, and three don't.
    check(&bench.with("--producers 6"), &bench, "--producers 3");
    check(&bench.with("--producers 3"), &bench, "--producers 2");
}

#[test]
#[ignore = "slow"]
fn a_longer_interval_saves_what_is_said_and_meets_the_objective() {
    let bench = bench(100, "--slo p99<1.5s");
    let before = bench.with("--commit-interval 200ms");
    check(&before, &bench, "--commit-interval 1");
}

#[test]
fn express_saves_what_is_said() {
    let flags = "--duration 15 --store-model s3-standard --message-size 100";
    let bench = Bench::at(10, flags);
    check(&bench, &bench, "--prices s3-express");
}

#[test]
fn compression_saves_what_is_said() {
    let mut orders = String::new();
    for number in 0..200_u64 {
        for index in 0..500 {
            let sku = (number * 503 + index).pow(3) % 99_991;
            orders += &format!(r#"{{"sku":{sku},"count":1}},"#);
        }
        orders += "\n";
    }
    let bench = Bench::at(40, "--duration 8 --prices s3-standard").file("payload-file", orders);
    check(&bench, &bench, "--data-compression zstd");
}
