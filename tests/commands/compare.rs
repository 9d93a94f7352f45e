//! `s3mq bench --repeat`, `s3mq compare` and `--baseline`. Whether it finds what there is to find is measured by
//! scripts/compare_check.py.

use std::fs;

use serde_json::Value;

use crate::decide::recompute;
use crate::support::harness::{EARLY, Finished, s3mq};

const BENCH: &str = "bench --rate 3000 --seconds-to-stream 1 --autocommit-duration-ms 50 --quiet";

/// Results of five runs, as `--repeat 5` leaves them, and of five more whose latencies are `factor` times as long.
fn two_sets(bench: &Finished, factor: f64) {
    for set in ["before", "after"] {
        for run in 1..=5 {
            fs::create_dir_all(bench.path(&format!("{set}/{run}"))).unwrap();
            let mut result = bench.result(3000);
            // Runs differ by themselves.
            let factor = if set == "after" { factor } else { 1.0 } * (1.0 + 0.01 * f64::from(run));
            for percentile in result["result"]["consumer"]["percentiles"].as_array_mut().unwrap() {
                percentile["us"] = ((percentile["us"].as_f64().unwrap() * factor) as u64).into();
            }
            for name in ["p50_us", "p99_us"] {
                let us = &mut result["result"]["consumer"]["latency"][name];
                *us = ((us.as_f64().unwrap() * factor) as u64).into();
            }
            result["run"]["begun"] = format!("2026-01-01T00:0{run}:00Z").into();
            fs::write(bench.path(&format!("{set}/{run}/3000.json")), result.to_string()).unwrap();
        }
    }
}

#[test]
fn tells_a_difference_from_noise() {
    let bench = s3mq(BENCH).run();
    bench.exits(0);
    let compare =
        |options: &str| s3mq(&format!("compare before after {options}")).in_directory_of(&bench).run();
    let finding = |compared: &Finished, figure: &str| {
        let row = compared.stdout.lines().find(|line| line.contains(figure)).map(str::to_owned);
        row.and_then(|row| Some(row.split_whitespace().last()?.to_owned())).unwrap_or_default()
    };
    two_sets(&bench, 1.015);
    let same = compare("--fail-on p99>10%");
    same.exits(0).check(finding(&same, "p99") == "indistinguishable", "the same");

    two_sets(&bench, 1.5);
    let slower = compare("--fail-on p99>10%");
    slower.exits(4).check(finding(&slower, "p99") == "worse", "worse");
    slower.check(finding(&slower, "cost") == "indistinguishable", "the cost is the same");
    slower.complains(&["rate 3000: 'p99>10%' fails: p99 changed by +50."]);
    slower.check(
        same.stdout.contains("comparison passes") && !slower.stdout.contains("passes"),
        "which gate passes",
    );
    let markdown = compare("--markdown --fail-on p99>10%");
    for words in ["the second is worse in p50, p99.**", "\n| 3000 | p99 | ", "\n- failed: rate 3000: 'p99"] {
        markdown.exits(4).check(markdown.stdout.contains(words), words);
    }
    compare("--fail-on p99>60%").exits(0);
    // A figure that is unknown doesn't pass.
    compare("--fail-on p99.9>60%").exits(4).check(slower.stderr.contains("--fail-on"), "why");
    let faster = s3mq("compare after before --fail-on p99>0%").in_directory_of(&bench).run();
    faster.exits(0).check(finding(&faster, "p99") == "better", "better");

    // Two runs in each set are too few to show a difference.
    let few = s3mq("compare before/1,before/2 after/1,after/2").in_directory_of(&bench).run();
    few.exits(0)
        .check(few.stdout.contains("can't tell") && few.stdout.contains("--repeat 5"), "too few runs");
    s3mq("compare before/1 after/1 --fail-on p99>10%").in_directory_of(&bench).run().exits(2).complains(&[
        "--fail-on",
        "5 runs",
        "before/1 has 1",
    ]);
    s3mq("compare before/1,before/1 after")
        .in_directory_of(&bench)
        .run()
        .exits(2)
        .complains(&["given twice"]);
}

/// A figure that one run doesn't have, and a setting that only some runs have.
#[test]
fn a_figure_missing_from_a_run_fails_the_gate() {
    let bench = s3mq(BENCH).run();
    bench.exits(0);
    let compare =
        |options: &str| s3mq(&format!("compare before after {options}")).in_directory_of(&bench).run();
    let change = |run: &str, pointer: &str, value: Value| {
        let mut result = bench.json(&format!("{run}/3000.json"));
        *result.pointer_mut(pointer).unwrap() = value;
        fs::write(bench.path(&format!("{run}/3000.json")), result.to_string()).unwrap();
    };
    two_sets(&bench, 1.0);
    compare("--fail-on p99>10%").exits(0);
    change("after/3", "/result/verdict/outcome", "collapsed".into());
    let collapsed = compare("--fail-on p99>10%");
    collapsed.exits(4).check(collapsed.stderr.contains("the rate collapsed in a run"), "why");
    change("after/3", "/result/verdict/outcome", "lossy".into());
    let lossy = compare("--fail-on p99>10%");
    lossy.exits(3).check(lossy.stdout.starts_with("rate 3000: 1 of 5 new runs lost"), "the loss isn't first");
    compare("").exits(0);
    two_sets(&bench, 1.0);
    change("before/1", "/run/keys", 5.into());
    change("after/1", "/run/keys", 5.into());
    compare("").exits(2).complains(&["keys: 5 or not set"]);
}

#[test]
fn runs_that_were_made_differently_are_refused() {
    let first = s3mq(BENCH).run();
    first.exits(0);
    let second =
        s3mq(BENCH).arg("--message-size=100").arg("--output-dir=other").in_directory_of(&first).run();
    second.exits(0);
    let compare = |options: &str| {
        s3mq(&format!("compare benchmark-results other {options}")).in_directory_of(&first).run()
    };
    compare("").exits(2).complains(&["--message-size (bytes): 17 before, 100 after", "--force"]);
    let forced = compare("--force");
    forced.exits(0).check(forced.stdout.contains("made differently: --message-size"), "what is different");
    s3mq("compare benchmark-results nothing").in_directory_of(&first).run().exits(2).complains(&["nothing"]);
}

#[test]
fn a_repeated_bench_is_a_set_and_can_be_held_against_another() {
    let bench = || s3mq(BENCH).arg(EARLY);
    let first = bench().arg("--repeat=2").run();
    first.exits(0).check(first.verdict().contains("in 2 of 2 runs"), "sustained in both runs");
    for run in ["1", "2"] {
        first.read(&format!("benchmark-results/{run}/3000.json"));
    }
    let again = bench().arg("--output-dir=new").in_directory_of(&first).run();
    again.exits(0);
    let second = bench()
        .args(["--repeat=2", "--output-dir=new"])
        .arg("--baseline=benchmark-results")
        .in_directory_of(&first)
        .run();
    second.exits(0).check(second.stdout.contains("can't tell"), "the comparison");
    second.check(!second.files().contains(&"new/3000.json".to_owned()), "an older result is still there");
    bench()
        .arg("--baseline=benchmark-results")
        .in_directory_of(&first)
        .run()
        .exits(2)
        .complains(&["--baseline", "--output-dir"]);
    bench()
        .args(["--baseline=benchmark-results", "--output-dir=other", "--message-size=99"])
        .in_directory_of(&first)
        .run()
        .exits(2)
        .check(!first.files().iter().any(|file| file.starts_with("other/3000")), "it ran all the same");
    bench()
        .args(["--baseline=benchmark-results", "--fail-on=p99>10%", "--output-dir=other"])
        .in_directory_of(&first)
        .run()
        .exits(2)
        .complains(&["5 runs", "the baseline has 2 and this bench has 1"]);
    s3mq("report benchmark-results -o page.html").in_directory_of(&first).run().exits(0);
    first.check(
        first.read("page.html").contains("sustains 3,000 messages/s in 2 of 2 runs."),
        "the report of both runs",
    );
    s3mq("report benchmark-results new").in_directory_of(&first).run().exits(0);
    first.check(first.read("report.html").contains(">Too few runs to compare “new” with"), "the comparison");
}

#[test]
fn a_baseline_that_lacks_later_settings_is_compared_and_one_with_other_values_is_not() {
    let bench = s3mq(BENCH).run();
    let compare = |change: fn(&mut serde_json::Map<String, Value>)| {
        let mut result = bench.result(3000);
        result["run"]["poll"] = "adaptive".into();
        result["run"]["begun"] = "2026-01-01T00:00:00Z".into();
        change(result["run"].as_object_mut().unwrap());
        fs::create_dir_all(bench.path("before")).unwrap();
        fs::write(bench.path("before/3000.json"), result.to_string()).unwrap();
        s3mq("compare before benchmark-results").in_directory_of(&bench).run()
    };
    compare(|run| run.retain(|name, _| name != "notifications" && name != "hedging")).exits(0);
    compare(|run| run["hedging"] = false.into()).exits(2).complains(&["hedging"]);
}

#[test]
#[ignore = "needs Python"]
fn scipy_comes_to_the_same_findings() {
    let bench = s3mq(BENCH).run();
    two_sets(bench.exits(0), 1.5);
    recompute(&bench, "compare before after");
}
