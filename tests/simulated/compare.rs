//! The findings of `s3mq compare` and `--repeat`, which depend on the verdicts of the runs.
//! scripts/soak/compare_check.py measures whether a comparison finds what there is to find.

use std::fs;

use serde_json::Value;

use crate::support::benches::{headline, recompute, without_figures};
use crate::support::excerpts::lines_with;
use crate::support::harness::{Finished, s3mq};
use crate::support::snapshots::masked;

const BENCH: &str = "bench --rate 3000 --seconds-to-stream 1 --autocommit-duration-ms 50 --quiet";

/// Writes two sets of results: `before`, and `after` with latencies that are `factor` times as long.
fn two_sets(bench: &Finished, factor: f64) {
    write_five_runs(bench, "before", 1.0);
    write_five_runs(bench, "after", factor);
}

/// Writes results as `--repeat 5` leaves them, with about `factor` times the latencies of `bench`.
fn write_five_runs(bench: &Finished, set: &str, factor: f64) {
    for run in 1..=5 {
        let mut result = bench.result(3000);
        let noise = 1.0 + 0.01 * f64::from(run);
        scale_latencies(&mut result["result"]["consumer"], factor * noise);
        result["run"]["begun"] = format!("2026-01-01T00:0{run}:00Z").into();

        let directory = bench.path(&format!("{set}/{run}"));
        fs::create_dir_all(&directory).unwrap();
        fs::write(directory.join("3000.json"), result.to_string()).unwrap();
    }
}

fn scale_latencies(consumer: &mut Value, factor: f64) {
    for percentile in consumer["percentiles"].as_array_mut().unwrap() {
        scale(&mut percentile["us"], factor);
    }
    for name in ["p50_us", "p99_us"] {
        scale(&mut consumer["latency"][name], factor);
    }
}

fn scale(us: &mut Value, factor: f64) {
    let scaled = us.as_f64().unwrap() * factor;
    *us = Value::from(scaled as u64);
}

#[test]
fn tells_a_difference_from_noise() {
    let mut texts = Vec::new();
    let bench = s3mq(BENCH).run();
    bench.exits(0);
    let compare = |options: &str| bench.then(&format!("compare before after {options}"));
    let finding = |compared: &Finished, figure: &str| {
        let row = compared.stdout.lines().find(|line| line.contains(figure));
        let last_word = row.and_then(|row| row.split_whitespace().last());
        last_word.unwrap_or_default().to_owned()
    };

    two_sets(&bench, 1.015);
    let same = compare("--fail-on p99>10%");
    same.exits(0)
        .check(finding(&same, "p99") == "indistinguishable", "the same");

    two_sets(&bench, 1.5);
    let slower = compare("--fail-on p99>10%");
    slower
        .exits(4)
        .check(finding(&slower, "p99") == "worse", "worse");
    slower.check(
        finding(&slower, "cost") == "indistinguishable",
        "the cost is the same",
    );
    texts.extend([slower.failure(4), lines_with(&same.stdout, "passes")]);
    slower.check(!slower.stdout.contains("passes"), "the gate passes");

    let markdown = compare("--markdown --fail-on p99>10%");
    markdown.exits(4);
    let excerpts =
        ["**", "| 3,000 | p99 |", "- failed"].map(|word| lines_with(&markdown.stdout, word));
    texts.push(without_figures(&excerpts.join("\n")));

    compare("--fail-on p99>60%").exits(0);
    // A figure that is unknown doesn't pass.
    texts.push(compare("--fail-on p99.9>60%").exits(4).errors());

    let faster = bench.then("compare after before --fail-on p99>0%");
    faster
        .exits(0)
        .check(finding(&faster, "p99") == "better", "better");

    // Two runs in each set are too few to show a difference.
    let few = bench.then("compare before/1,before/2 after/1,after/2");
    texts.push(without_figures(&few.exits(0).transcript()));
    let single_runs = bench.then("compare before/1 after/1 --fail-on p99>10%");
    texts.push(single_runs.failure(2));
    let same_run_twice = bench.then("compare before/1,before/1 after");
    texts.push(same_run_twice.failure(2));

    snapshot!(texts);
}

/// A figure that one run doesn't have, and a setting that only some runs have.
#[test]
fn a_figure_missing_from_a_run_fails_the_gate() {
    let mut texts = Vec::new();
    let bench = s3mq(BENCH).run();
    bench.exits(0);
    let compare = |options: &str| bench.then(&format!("compare before after {options}"));
    let change = |run: &str, pointer: &str, value: Value| {
        let mut result = bench.json(&format!("{run}/3000.json"));
        *result.pointer_mut(pointer).unwrap() = value;
        fs::write(bench.path(&format!("{run}/3000.json")), result.to_string()).unwrap();
    };

    two_sets(&bench, 1.0);
    compare("--fail-on p99>10%").exits(0);

    change("after/3", "/result/verdict/outcome", "collapsed".into());
    let collapsed = compare("--fail-on p99>10%");
    texts.push(collapsed.exits(4).errors());

    change("after/3", "/result/verdict/outcome", "lossy".into());
    let lossy = compare("--fail-on p99>10%");
    // The loss comes first.
    texts.extend(lossy.exits(3).stdout.lines().next().map(str::to_owned));
    compare("").exits(0);

    two_sets(&bench, 1.0);
    change("before/1", "/run/keys", 5.into());
    change("after/1", "/run/keys", 5.into());
    texts.push(compare("").failure(2));

    snapshot!(texts);
}

#[test]
fn a_repeated_bench_is_a_set_and_can_be_held_against_another() {
    let mut texts = Vec::new();
    let first = s3mq(BENCH).arg("--repeat=2").run();
    texts.push(without_figures(&first.exits(0).verdict()));
    for run in ["1", "2"] {
        first.read(&format!("benchmark-results/{run}/3000.json"));
    }

    let bench_again = |options: &str| first.then(&format!("{BENCH} {options}"));
    bench_again("--output-dir=new").exits(0);
    let second = bench_again("--repeat=2 --output-dir=new");
    let is_moved = |name: &String| name.starts_with("new/earlier/") && name.ends_with("/3000.json");
    second.exits(0).check(
        second.files().iter().any(is_moved),
        "an older result is gone",
    );

    let compared = first.then("compare benchmark-results new");
    texts.push(masked(
        &lines_with(&compared.exits(0).stdout, "undecided"),
        r"([a-z]\w+) .* % +",
        "$1 [FIGURES] ",
    ));

    first.then("report benchmark-results -o page.html").exits(0);
    texts.push(without_figures(headline(&first.read("page.html"))));
    first.then("report benchmark-results new").exits(0);
    texts.push(without_figures(headline(&first.read("report.html"))));

    snapshot!(texts);
}

#[test]
#[ignore = "needs Python"]
fn scipy_comes_to_the_same_findings() {
    let bench = s3mq(BENCH).run();
    two_sets(bench.exits(0), 1.5);
    recompute(&bench, "compare before after");
}
